// SPDX-License-Identifier: MIT
/*
 * Publishes the map to the reactors through liburcu. Revisions form a list that the hub extends and
 * each reactor follows, because a core must act on every change in order. Readers keep a revision
 * across turns and sleeps, so they hold counted references instead of read-side critical sections.
 * Each revision holds one on its successor; they are therefore freed oldest first.
 */
#include <stdlib.h>
#define URCU_INLINE_SMALL_FUNCTIONS
#include <urcu/pointer.h>
#include <urcu/ref.h>

#include "common/base/clean.h"
#include "common/map/map_revision.h"
#include "sds/core/group_int.h"
#include "sds/core/layers_int.h"

/* liburcu's atomics are inline assembly, whose ordering ThreadSanitizer cannot see. */
#ifdef __SANITIZE_THREAD__
#include <sanitizer/tsan_interface.h>
#define ANNOTATE_RELEASE(ref) __tsan_release(ref)
#define ANNOTATE_ACQUIRE(ref) __tsan_acquire(ref)
#else
#define ANNOTATE_RELEASE(ref) ((void)0)
#define ANNOTATE_ACQUIRE(ref) ((void)0)
#endif

struct group_map {
	struct urcu_ref ref;
	struct group_map *next;
	struct ash_map_revision *revision;
	Pb__Map *update; /* what it was made from */
};

struct group_map *group_map_new(void)
{
	struct group_map *map = ash_xcalloc(1, sizeof(*map));

	urcu_ref_init(&map->ref);
	map->revision = ash_map_revision_first();
	return map;
}

struct group_map *group_map_get(struct group_map *map)
{
	urcu_ref_get(&map->ref);
	return map;
}

static void release(struct urcu_ref *ref)
{
	struct group_map *map = ash_container_of(ref, struct group_map, ref), *next;

	ANNOTATE_ACQUIRE(ref);
	next = map->next;
	ash_map_revision_free(map->revision);
	pb__map__free_unpacked(map->update, NULL);
	free(map);
	if (next)
		group_map_put(next);
}

void group_map_put(struct group_map *map)
{
	ANNOTATE_RELEASE(&map->ref);
	urcu_ref_put(&map->ref, release);
}

int group_map_publish(struct group_map **newest, const Pb__Map *update)
{
	struct group_map *old = *newest, *map;
	struct ash_map_revision *revision;
	int result = ash_map_revision_next(old->revision, update, &revision);

	if (result <= 0)
		return result;
	map = ash_xcalloc(1, sizeof(*map));
	urcu_ref_init(&map->ref);
	map->revision = revision;
	map->update = ash_pb_clone(update);
	*newest = group_map_get(map);
	rcu_assign_pointer(old->next, map);
	group_map_put(old);
	return result;
}

void group_map_advance(struct group_map **current, struct sds *core)
{
	struct group_map *old = *current, *map = group_map_get(rcu_dereference(old->next));

	mdm_adopt_map(core, map->revision, map->update);
	*current = map;
	group_map_put(old);
}
