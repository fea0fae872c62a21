/* SPDX-License-Identifier: MIT */
/*
 * Immutable revisions of the map, which several threads can read. A revision shares all unchanged
 * objects with its predecessor. Each reader has a view: an ordinary map that borrows the objects of
 * one revision. Pools and their rows stay private to the view, since peers supply rows too.
 *
 * The caller provides publication and reclamation. Allocation failure is fatal.
 */
#ifndef ASHLAR_COMMON_MAP_MAP_REVISION_H
#define ASHLAR_COMMON_MAP_MAP_REVISION_H

#include "common/map/map.h"

struct ash_map_revision;

/* The empty map, which corresponds to a view from ash_map_new(). */
struct ash_map_revision *ash_map_revision_first(void);

/**
 * ash_map_revision_next() - apply @pb to a copy of the newest revision, while others read it.
 * Return: 1 and *ret_next; 0 if @pb is not newer; -EINVAL or -ESTALE as ash_map_apply().
 */
int ash_map_revision_next(struct ash_map_revision *newest, const Pb__Map *pb,
			  struct ash_map_revision **ret_next);

/* Oldest first, and only when no view is at it. Any thread. */
void ash_map_revision_free(struct ash_map_revision *revision);

/* Moves @view from the preceding revision to @next, which was made from @pb. */
void ash_map_adopt(struct ash_map *view, const struct ash_map_revision *next, const Pb__Map *pb,
		   const struct ash_map_watch *watch);

#endif
