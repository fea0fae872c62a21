/* SPDX-License-Identifier: MIT */
/*
 * The format of MDM backups and of the map that an SDS saves: a sequence of records, each a header
 * (magic, length, CRC32C; little-endian) and a packed pb.Map. The first is a full map and the rest
 * are deltas. Pure; any thread. Allocation failure is fatal.
 */
#ifndef ASHLAR_COMMON_MAP_MAP_FILE_H
#define ASHLAR_COMMON_MAP_MAP_FILE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/mgmt/objects.pb-c.h"

/* The largest map, of 2 GiB, and the deltas that may follow it until an SDS compacts the file. */
#define ASH_MAP_FILE_MAX_BYTES ((size_t)5 << 30)

/* Zero-initialise; free @data. */
struct ash_map_file {
	uint8_t *data;
	size_t bytes;
};

void ash_map_file_add(struct ash_map_file *file, const Pb__Map *map);
void ash_map_file_add_packed(struct ash_map_file *file, const uint8_t *packed, size_t bytes);
/* Appends bytes of another map file. */
void ash_map_file_append(struct ash_map_file *file, const uint8_t *data, size_t bytes);

/**
 * ash_map_file_replay() - the full map after the last intact record.
 * @ret_used: length of the intact records.
 * Return: a sorted map with a system, for pb__map__free_unpacked(); NULL if there is none.
 */
Pb__Map *ash_map_file_replay(const struct ash_map_file *file, size_t *ret_used);

/* The id of an object of any kind, and the order by it for qsort() on pointers to objects. */
uint64_t ash_map_pb_id(const void *object);
int ash_map_pb_compare(const void *a, const void *b);

/* The functions below take maps that own their memory. @map must be sorted by id and stays so. */

/* Moves the objects and rows of @from into @map, replacing those with the same id. */
void ash_map_pb_merge(Pb__Map *map, Pb__Map *from);
/* Removes every object that @listed has. Removing a pool removes its rows. */
void ash_map_pb_subtract(Pb__Map *map, const Pb__Map *listed);
void ash_map_pb_remove(Pb__Map *map, Pb__Kind kind, uint64_t id);
/* NULL if there is no such object. */
void *ash_map_pb_find(const Pb__Map *map, Pb__Kind kind, uint64_t id);
/* The field of pb.Map that lists the objects of @kind; NULL if there is none. */
const ProtobufCFieldDescriptor *ash_map_pb_field(Pb__Kind kind);

#endif
