// SPDX-License-Identifier: MIT
#include "mdm/core/control/ledger/purge_plan.h"

#include <sys/param.h>

#include "common/base/clean.h"
#include "mdm/core/apply/snapshots/vtree.h"
#include "mdm/core/control/ledger/node_use.h"
#include "mdm/core/control/sealing/sealing.h"
#include "mdm/core/state/migration/tables.h"
#include "mdm/core/state/sealing/sealing.h"

static int by_deletion(const void *left, const void *right)
{
	const Pb__Volume *a = *(void *const *)left, *b = *(void *const *)right;

	if (a->deleted_version != b->deleted_version)
		return a->deleted_version < b->deleted_version ? -1 : 1;
	return a->id < b->id ? -1 : a->id > b->id;
}

struct mdm_objects purge_plan_volumes(const struct mdm_state *st, const Pb__Pool *pool,
				      struct purge_scope scope)
{
	struct mdm_objects list = {0};

	MDM_EACH(st, PB__KIND__KIND_DELETED_VOLUME, Pb__Volume, vol)
		if (vol->purgeable && vol->id != scope.spared &&
		    (!pool || vol->vtree == scope.arriving ||
		     mdm_volume_counts_in(st, vol, pool->id) ||
		     mdm_pool_has_holder(mdm_pool(st, vol->pool), pool->id)))
			mdm_objects_add(&list, vol);
	if (list.count)
		qsort((void *)list.obj, list.count, sizeof(*list.obj), by_deletion);
	return list;
}

struct layer_use {
	uint32_t kept_readers, kept_children; /* volumes that stay, and layers that those read */
	size_t turn;	     /* of the last purge that lets go of it, from 1; 0: none holds it */
	uint64_t below;	     /* the bytes of its descendants */
	bool leads_to_thick; /* a thick volume ends in it, or would after the merges */
};

struct survey {
	struct mdm_service *svc;
	const Pb__Pool *pool;
	struct purge_scope scope;
	struct ash_htab turns; /* by volume */
	struct purge_plan *plan;
};

/* With @arrives, also what a migration has yet to bring. */
static uint64_t bytes_of(const struct survey *s, const Pb__Layer *layer, bool arrives)
{
	const Pb__Pool *home = mdm_pool(s->svc->st, layer->pool);
	uint64_t bytes = node_use_bytes(s->svc, layer->id, arrives ? 0 : s->pool->id);
	struct seal_counts sealed = {0};

	seal_counts_add_node(s->svc, &sealed, layer->id);
	if (arrives)
		return bytes + sealed.sealed_bytes;
	if (sealed.shard_bytes && ash_pool_sealing(home).shard_pool == s->pool->id)
		bytes += sealed.shard_bytes / ash_pool_replicas(s->pool);
	return bytes;
}

static bool is_arriving(const struct survey *s, const Pb__Layer *layer)
{
	const Pb__Migration *m = mdm_migration(mdm_pool(s->svc->st, layer->pool), layer->vtree);

	return layer->vtree == s->scope.arriving ||
	       (m && (m->cancelled ? layer->pool : m->target) == s->pool->id);
}

/* Return: the vtree has a thick volume, which reserves again what its other layers hold. */
static bool count_readers(const struct survey *s, uint64_t vtree, const struct ash_htab *by_layer)
{
	bool thick = false;

	MDM_EACH_BY(s->svc->st, MDM_VOLUMES_BY_VTREE, vtree, Pb__Volume, vol) {
		struct layer_use *use = ash_htab_get(by_layer, vol->layer);

		if (use) {
			use->kept_readers++;
			use->leads_to_thick |= !vol->thin;
		}
		thick |= !vol->thin;
	}
	MDM_EACH_BY(s->svc->st, MDM_DELETED_BY_VTREE, vtree, Pb__Volume, vol) {
		struct layer_use *use = ash_htab_get(by_layer, vol->layer);
		size_t turn = (uintptr_t)ash_htab_get(&s->turns, vol->id);

		use->kept_readers += !turn;
		use->turn = MAX(use->turn, turn);
	}
	return thick;
}

/* A layer that stays is merged with its only child, which frees at most the smaller of the two. */
static void survey_vtree(const struct survey *s, uint64_t vtree)
{
	const struct mdm_state *st = s->svc->st;
	size_t count = mdm_index_count(st, MDM_LAYERS_BY_VTREE, vtree), at = 0;
	ash_auto_free struct layer_use *uses = ash_xcalloc(count, sizeof(*uses));
	struct ash_htab by_layer = {0};
	bool thick;

	MDM_EACH_BY(st, MDM_LAYERS_BY_VTREE, vtree, Pb__Layer, layer)
		if (ash_htab_put(&by_layer, layer->id, &uses[at++]))
			abort();
	thick = count_readers(s, vtree, &by_layer);
	while (at-- > 0) {
		const Pb__Layer *layer = mdm_index_at(st, MDM_LAYERS_BY_VTREE, vtree, at);
		struct layer_use *use = &uses[at], *parent = ash_htab_get(&by_layer, layer->parent);
		bool stays = use->kept_readers || use->kept_children;
		uint64_t here = bytes_of(s, layer, false);
		uint64_t bytes = is_arriving(s, layer) ? MAX(here, bytes_of(s, layer, true)) : here;

		if (use->turn && (!stays || thick))
			s->plan->most[use->turn] += bytes;
		else if (use->turn && !use->kept_readers && use->kept_children == 1)
			s->plan->most[use->turn] += MIN(bytes, use->below);
		if (use->turn && !stays) {
			s->plan->certain += here;
			s->plan->reserved += bytes - here;
		}
		use->leads_to_thick &= use->kept_readers + use->kept_children == 1;
		if (use->turn && use->leads_to_thick)
			s->plan->thick += here;
		if (!parent)
			continue;
		parent->below += use->below + bytes;
		parent->kept_children += stays;
		parent->leads_to_thick |= use->leads_to_thick;
		if (!stays)
			parent->turn = MAX(parent->turn, use->turn);
	}
	ash_htab_done(&by_layer);
}

struct purge_plan purge_plan_make(struct mdm_service *svc, const Pb__Pool *pool,
				  struct purge_scope scope)
{
	struct purge_plan plan = {.volumes = purge_plan_volumes(svc->st, pool, scope)};
	struct survey s = {.svc = svc, .pool = pool, .scope = scope, .plan = &plan};
	Pb__Volume *const *volumes = (Pb__Volume **)plan.volumes.obj;
	struct ash_htab vtrees = {0};

	plan.most = ash_xcalloc(plan.volumes.count + 1, sizeof(*plan.most));
	for (size_t i = 0; i < plan.volumes.count; i++)
		if (ash_htab_put(&s.turns, volumes[i]->id, (void *)(uintptr_t)(i + 1)))
			abort();
	for (size_t i = 0; i < plan.volumes.count; i++)
		if (mdm_count(&vtrees, volumes[i]->vtree) == 1)
			survey_vtree(&s, volumes[i]->vtree);
	for (size_t i = 0; i < plan.volumes.count; i++)
		plan.most[i + 1] += plan.most[i];
	ash_htab_done(&vtrees);
	ash_htab_done(&s.turns);
	return plan;
}

/* A device's count is as old as its last scan, so the use by layer limits the sum. */
uint64_t purge_plan_overlap(struct mdm_service *svc, const Pb__Pool *pool)
{
	uint64_t counted = 0, most = 0;

	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->pool == pool->id && mdm_device_usable(svc->st, dev))
			counted += svc_dev(svc, dev->id)->ledger.mergeable;
	if (!counted)
		return 0;
	MDM_EACH(svc->st, PB__KIND__KIND_LAYER, Pb__Layer, layer)
		if (layer->merges_on_purge)
			most += node_use_bytes(svc, layer->id, pool->id);
	return MIN(counted, most);
}

void purge_plan_done(struct purge_plan *plan)
{
	free((void *)plan->volumes.obj);
	free(plan->most);
}
