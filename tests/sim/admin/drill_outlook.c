// SPDX-License-Identifier: MIT
#include "tests/sim/admin/drill_outlook.h"

#include <sys/param.h>

#include "common/base/pb.h"
#include "common/shared/chunk_pg.h"
#include "mdm/core/control/drill_predict.h"
#include "mdm/core/control/drills.h"
#include "mdm/core/state/drills.h"
#include "mdm/core/state/sideline.h"
#include "simulate/predict.h"
#include "tests/sim/admin/drills.h"
#include "tests/sim/checks/claims.h"
#include "tests/sim/checks/exposure.h"
#include "tests/sim/cluster/mdm_int.h"

#define OUTCOME(name) PB__FAILURE_OUTCOME__OUTCOME_##name

static void predict_loss(struct sim_cluster *c, const Pb__Drill *d, struct outlook_watch *o)
{
	Pb__QueryReply *status = claims_status(c);
	Pb__Prediction **list = NULL;
	Pb__Map *map;

	if (!status)
		return;
	map = mdm_map_for(sim_mdm_state(c->mdm), MDM_FOR_ADMIN, 0, 0);
	o->version = map->version;
	predict_survey(&(struct predict_cluster){.map = map, .status = status}, &list);
	for (Pb__Prediction **p = list; p && *p; p++)
		for (size_t i = 0; (*p)->target == drill_loss(d->spec).id && i < (*p)->n_pools;
		     i++) {
			o->predicted = true;
			o->what_if = MAX(o->what_if, (*p)->pools[i]->outcome);
			o->what_if_last_replica |= (*p)->pools[i]->last_replica_pgs > 0;
		}
	for (size_t i = 0; i < map->n_pools; i++)
		o->seals |= ash_pool_sealing(map->pools[i]).in_use;
	predict_survey_free(list);
	ash_pb_free(map);
	ash_pb_free(status);
}

/* What-if describes the present placement, which a rebalance may change until the fault. */
static void follow_rebalance(struct sim_cluster *c, const Pb__Drill *d, struct outlook_watch *o)
{
	struct outlook_watch now = {0};

	predict_loss(c, d, &now);
	if (!now.predicted)
		return;
	o->what_if_last_replica = now.what_if_last_replica;
	o->version = now.version;
}

static void look_at_data(struct sim_cluster *c, struct outlook_watch *o)
{
	struct exposure e = exposure_of(c);

	o->exposed = true;
	for (unsigned i = 0; i < c->shape.pools; i++) {
		o->lost_redundancy |= !e.replicas[i].of[SCOPE_SERVER];
		o->lost_shard_margin |= !e.shards[i].of[SCOPE_SERVER];
	}
}

/* Operators may add, remove or move devices, or change a pool's replicas, during a drill. */
static uint64_t hash_layout(const struct mdm_state *st)
{
	uint64_t hash = 0;

	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		hash = ash_mix64(hash ^ dev->id) + 2 * mdm_unit_of(st, dev->id) + dev->leaving;
	MDM_EACH(st, PB__KIND__KIND_POOL, Pb__Pool, pool)
		hash = ash_mix64(hash ^ pool->id) + 8 * pool->n_sites +
		       2 * ash_pool_replicas(pool) + pool->had_volume;
	return hash;
}

/* Whether nothing is missing but the targets of @d. With @d NULL, whether nothing is. */
static bool lacks_only(const struct mdm_state *st, const Pb__Drill *d)
{
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (!(d && mdm_drill_hits(d, dev)) &&
		    (!mdm_device_usable(st, dev) || mdm_is_sidelined(dev)))
			return false;
	MDM_EACH(st, PB__KIND__KIND_POOL, Pb__Pool, pool) {
		const struct mdm_rows *rows = mdm_rows(st, pool->id);

		for (const struct mdm_row *row = rows->row; row < rows->row + rows->pg_count;
		     row++) {
			unsigned count = 0;

			for (unsigned i = 0; i < row->replicas; i++)
				count += row->replica[i].state == ASH_REPLICA_IN_SYNC ||
					 (d && mdm_drill_hits(
						       d, mdm_device(st, row->replica[i].device)));
			if (pool->had_volume && count < mdm_row_required(pool, row))
				return false;
		}
	}
	return true;
}

/* A rebalance may have given the target replicas since the plan. The MDM then injects no fault. */
static bool would_proceed(struct sim_cluster *c, const Pb__Drill *d)
{
	struct ash_error err = drill_check_plan(c->mdm->member[c->mdm->leader].svc, d);

	return !ash_failed(&err);
}

static const char *compare_predictions(struct sim_cluster *c, const struct outlook_watch *o,
				       const Pb__Drill *d)
{
	if (o->what_if_last_replica && !d->last_copy && would_proceed(c, d))
		return "its plan promises redundancy, and what-if does not";
	if (o->what_if != OUTCOME(REBUILDS) && d->rebuildable)
		return "its plan promises a rebuild, and what-if does not";
	/* A plan also heeds the codes of chunks that are yet to be sealed. */
	if (o->what_if == OUTCOME(REBUILDS) && !d->rebuildable && !o->seals)
		return "what-if promises a rebuild, and its plan does not";
	return NULL;
}

static const char *compare_with_run(struct sim_cluster *c, const struct outlook_watch *o,
				    const Pb__Drill *d)
{
	bool rebuilt = ash_drill_phase(d, MDM_DRILL_PHASE(REBUILT));

	if (!d->last_copy && o->lost_redundancy)
		return "its plan promised redundancy, but a PG had one replica";
	if (!d->last_copy && o->lost_shard_margin && !drills_may_meet_damage(c))
		return "its plan promised redundancy, but a chunk had no shard to spare";
	if (!o->predicted || o->changed)
		return NULL;
	if (o->exposed && o->what_if_last_replica != o->lost_redundancy)
		return "what-if was wrong about PGs with one replica";
	if (o->what_if == OUTCOME(TOO_FEW_UNITS) && rebuilt)
		return "what-if saw too few fault units, but its rebuild completed";
	if (o->what_if == OUTCOME(REBUILDS) && drills_was_blocked(sim_mdm_state(c->mdm), d))
		return "what-if promised a rebuild, but it was blocked";
	return NULL;
}

static void fail_if(struct sim_cluster *c, const Pb__Drill *d, const char *why)
{
	if (why)
		sim_fail(c->w, "drill", "drill %llu contradicts its outlook: %s",
			 (unsigned long long)d->id, why);
}

void outlook_watch(struct sim_cluster *c, struct outlook_watch *o)
{
	const struct mdm_state *st = sim_mdm_state(c->mdm);
	const Pb__Drill *d = st ? mdm_drill_running(st) : NULL;

	if (!d)
		return;
	if (d->id != o->drill) {
		*o = (struct outlook_watch){.drill = d->id, .layout = hash_layout(st)};
		if (d->state == MDM_DRILL_STATE(BASELINE) && lacks_only(st, NULL))
			predict_loss(c, d, o);
		if (o->predicted)
			fail_if(c, d, compare_predictions(c, o, d));
	}
	if (d->state > MDM_DRILL_STATE(OUTAGE))
		return;
	o->changed |= o->layout != hash_layout(st);
	if (o->predicted && !o->exposed && o->version != mdm_state_version(st) &&
	    !ash_drill_phase(d, MDM_DRILL_PHASE(DEGRADED)) && lacks_only(st, NULL))
		follow_rebalance(c, d, o);
	if (!o->exposed && !o->changed && ash_drill_phase(d, MDM_DRILL_PHASE(DEGRADED)) &&
	    !ash_drill_phase(d, MDM_DRILL_PHASE(REBUILT)) && lacks_only(st, d))
		look_at_data(c, o);
}

void outlook_compare(struct sim_cluster *c, const struct outlook_watch *o, const Pb__Drill *d)
{
	if (o->drill != d->id)
		return;
	c->w->n.drill_outlooks += o->predicted || o->exposed;
	c->w->n.drill_outlooks_disturbed += o->exposed && d->state != MDM_DRILL_STATE(PASSED);
	fail_if(c, d, compare_with_run(c, o, d));
}
