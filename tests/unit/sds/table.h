/* SPDX-License-Identifier: MIT */
/* A store's table and index without its device: to look things up in, however large. */
#ifndef ASHLAR_TESTS_UNIT_SDS_TABLE_H
#define ASHLAR_TESTS_UNIT_SDS_TABLE_H

#include "sds/core/store/store.h"

struct sds_store *table_new(uint32_t extents);
void table_free(struct sds_store *s);
/* Return: false if the chunk is there already. */
bool table_put(struct sds_store *s, uint64_t node, uint64_t chunk);
void table_drop(struct sds_store *s, uint64_t node, uint64_t chunk);
/* Marks it as possibly different from other copies. */
void table_mark(struct sds_store *s, uint64_t node, uint64_t chunk);
/* Does all jobs: stamps, in memory only, and drops of what is not there. */
void table_turn(struct sds_store *s);
/* Also of a store with a device: as after a crash. */
void table_forget_checksums(struct sds_store *s);

#endif
