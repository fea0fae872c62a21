// SPDX-License-Identifier: MIT
/*
 * Purgeable volumes are deleted volumes that are kept only while nothing else needs their place.
 * They give way here to what the replicated state shows. For space, see ledger_give_way.c.
 */
#include "mdm/core/apply/snapshots/purgeable.h"

#include "mdm/core/apply/snapshots/vtree.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/index.h"
#include "mdm/core/state/migration/tables.h"

#define DELETED PB__KIND__KIND_DELETED_VOLUME

/* ---------------------------------------------------------------- the pool's setting */

struct ash_error mdm_check_purgeable(const struct mdm_state *st, bool asked)
{
	return asked ? mdm_gate_require(st, ASH_GATE_OPERATORS, "a purgeable retention")
		     : ash_error_ok();
}

void mdm_purgeable_stored(Pb__Pool *pool, bool has_period, bool asked)
{
	if (has_period)
		pool->undelete_purgeable = asked && pool->undelete_s;
	else if (pool->undelete_purgeable && !pool->undelete_s)
		pool->undelete_s = MDM_PURGEABLE_DEFAULT_S;
}

/* ---------------------------------------------------------------- purging */

/* Frees @list, and adds the vtrees that must be settled to @vtrees. */
static void remove_all(struct mdm_state *st, struct mdm_objects *list, const char *why,
		       struct ash_htab *vtrees)
{
	const Pb__Volume *first;

	mdm_objects_sort(list);
	first = list->count ? list->obj[0] : NULL;
	if (list->count == 1)
		mdm_event(st, PB__SEVERITY__SEV_INFO, "VOLUME_PURGED", PB__KIND__KIND_VOLUME,
			  first->name, "deleted volume \"%s\" was purged early: %s", first->name,
			  why);
	else if (list->count)
		mdm_event(st, PB__SEVERITY__SEV_INFO, "VOLUME_PURGED", PB__KIND__KIND_VOLUME,
			  first->name, "deleted volume \"%s\" and %zu more were purged early: %s",
			  first->name, list->count - 1, why);
	for (size_t i = 0; i < list->count; i++) {
		const Pb__Volume *vol = list->obj[i];

		mdm_count(vtrees, vol->vtree);
		mdm_remove(st, DELETED, vol->id);
	}
	free(list->obj);
}

static void purge(struct mdm_state *st, struct mdm_objects *list, const char *why)
{
	struct ash_htab vtrees = {0};

	remove_all(st, list, why, &vtrees);
	if (vtrees.count)
		mdm_vtrees_settle(st, &vtrees);
}

void mdm_purge_listed(struct mdm_state *st, const uint64_t *ids, size_t count, const char *why)
{
	struct mdm_objects list = {0};

	for (size_t i = 0; i < count; i++) {
		Pb__Volume *vol = mdm_deleted_volume(st, ids[i]);

		if (vol && vol->purgeable)
			mdm_objects_add(&list, vol);
	}
	purge(st, &list, why);
}

void mdm_purge_pool(struct mdm_state *st, uint64_t pool, const char *why)
{
	struct mdm_objects list = {0};

	MDM_EACH(st, DELETED, Pb__Volume, vol)
		if (vol->purgeable && vol->pool == pool)
			mdm_objects_add(&list, vol);
	purge(st, &list, why);
}

static void list_by(const struct mdm_state *st, enum mdm_index index, uint64_t key,
		    struct mdm_objects *list)
{
	MDM_EACH_BY(st, index, key, Pb__Volume, vol)
		if (vol->purgeable)
			mdm_objects_add(list, vol);
}

void mdm_purge_by(struct mdm_state *st, enum mdm_index index, uint64_t key, const char *why)
{
	struct mdm_objects list = {0};

	list_by(st, index, key, &list);
	purge(st, &list, why);
}

/* ---------------------------------------------------------------- in the way of a vtree */

/* The layers that volumes at the depth limit read, less those that a volume ends in. */
static struct ash_htab find_full_chains(const struct mdm_state *st, uint64_t vtree)
{
	struct ash_htab depths = {0}, chains = {0};

	MDM_EACH_BY(st, MDM_LAYERS_BY_VTREE, vtree, Pb__Layer, l)
		if (ash_htab_put(
			    &depths, l->id,
			    (void *)((uintptr_t)ash_htab_get(&depths, l->parent) + !l->merge_into)))
			abort();
	MDM_EACH_BY(st, MDM_VOLUMES_BY_VTREE, vtree, Pb__Volume, vol) {
		if ((uintptr_t)ash_htab_get(&depths, vol->layer) < MDM_VTREE_DEPTH_MAX)
			continue;
		for (const Pb__Layer *l = mdm_layer(st, vol->layer);
		     l && !ash_htab_get(&chains, l->id); l = mdm_layer(st, l->parent))
			mdm_count(&chains, l->id);
	}
	MDM_EACH_BY(st, MDM_VOLUMES_BY_VTREE, vtree, Pb__Volume, vol)
		if (ash_htab_get(&chains, vol->layer))
			mdm_count(&chains, vol->layer);
	ash_htab_done(&depths);
	return chains;
}

/* The oldest purgeable volume that keeps a layer of such a chain from being merged, or NULL. */
static Pb__Volume *find_too_deep(const struct mdm_state *st, uint64_t vtree)
{
	struct ash_htab chains = find_full_chains(st, vtree);
	Pb__Volume *oldest = NULL;

	MDM_EACH_BY(st, MDM_DELETED_BY_VTREE, vtree, Pb__Volume, vol) {
		const Pb__Layer *l = chains.count ? mdm_layer(st, vol->layer) : NULL;

		if (!vol->purgeable || (oldest && oldest->deleted_version <= vol->deleted_version))
			continue;
		while (l && !ash_htab_get(&chains, l->id))
			l = mdm_layer(st, l->parent);
		/* A higher count means that a volume ends there. */
		if (l && (uintptr_t)ash_htab_get(&chains, l->id) == 1)
			oldest = vol;
	}
	ash_htab_done(&chains);
	return oldest;
}

bool mdm_purge_obstacles(struct mdm_state *st, struct ash_htab *vtrees)
{
	struct mdm_objects deep = {0}, migrating = {0};
	uint64_t vtree;
	bool any;

	for (size_t at = 0; ash_htab_next(vtrees, &at, &vtree);) {
		const Pb__Volume *deleted = mdm_index_at(st, MDM_DELETED_BY_VTREE, vtree, 0);
		const Pb__Migration *m;
		Pb__Volume *vol = NULL;

		if (!deleted)
			continue;
		m = mdm_migration(mdm_pool(st, deleted->pool), vtree);
		/* Without a volume, nobody could resume it, and it holds space in two pools. */
		if (m && m->paused && !mdm_index_count(st, MDM_VOLUMES_BY_VTREE, vtree))
			list_by(st, MDM_DELETED_BY_VTREE, vtree, &migrating);
		else if (mdm_index_count(st, MDM_LAYERS_BY_VTREE, vtree) >= MDM_VTREE_DEPTH_MAX)
			vol = find_too_deep(st, vtree);
		if (vol)
			mdm_objects_add(&deep, vol);
	}
	any = deep.count || migrating.count;
	remove_all(st, &deep, "the vtree has reached its limit of layers", vtrees);
	remove_all(st, &migrating, "the vtree has a paused migration, and no volume left", vtrees);
	return any;
}
