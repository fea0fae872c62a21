// SPDX-License-Identifier: MIT
#include "tests/sim/admin/drill_outlook.h"

#include <sys/param.h>

#include "common/base/pb.h"
#include "common/shared/chunk_pg.h"
#include "mdm/core/control/drills/drill_predict.h"
#include "mdm/core/state/drills/drills.h"
#include "mdm/core/state/sideline.h"
#include "simulate/predict.h"
#include "tests/sim/admin/drills.h"
#include "tests/sim/checks/claims.h"
#include "tests/sim/checks/exposure.h"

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

static bool is_target(const struct sim_sds *s, unsigned disk, const Pb__Drill *d)
{
	for (size_t i = 0; i < d->n_targets; i++)
		if (d->targets[i]->sds == s->id &&
		    (!d->targets[i]->device || d->targets[i]->device == s->device[disk]))
			return true;
	return false;
}

/* The oldest generation of the PGs that the drill would reduce to one replica, or UINT64_MAX. */
static uint64_t exposed_since(struct sim_cluster *c, const Pb__Drill *d)
{
	uint64_t oldest = UINT64_MAX;

	SIM_EACH_GROUP(c, g) {
		struct pieces p = pieces_of_row(c, sim_row(c, g));
		unsigned left = 0;

		for (unsigned i = 0; i < p.count; i++)
			left += !is_target(&c->sds[p.at[i].sds], p.at[i].disk, d);
		if (left == 1 && p.count > 1)
			oldest = MIN(oldest, sim_row(c, g)->gen);
	}
	return oldest;
}

static const char *compare_predictions(struct sim_cluster *c, const struct outlook_watch *o,
				       const Pb__Drill *d)
{
	uint64_t since = exposed_since(c, d);

	/* A newer row may be a move since the plan; compare_with_run() then objects to a fault. */
	if (!d->last_copy && since <= o->before_plan)
		return "its plan promises redundancy, but a PG would have one replica";
	if (!d->last_copy && o->what_if_last_replica && since == UINT64_MAX)
		return "its plan promises redundancy, and what-if does not";
	if (o->what_if != OUTCOME(REBUILDS) && d->rebuildable)
		return "its plan promises a rebuild, and what-if does not";
	/* A plan also heeds the codes of chunks that are yet to be sealed. */
	if (o->what_if == OUTCOME(REBUILDS) && !d->rebuildable && !o->seals)
		return "what-if promises a rebuild, and its plan does not";
	return NULL;
}

/* What-if does not count on such a device, but a rebuild takes it if there is no other. */
static bool has_leaving_device(const struct mdm_state *st)
{
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->leaving)
			return true;
	return false;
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
	if (o->exposed && (o->what_if_last_replica ? !o->lost_redundancy && !o->had_last_replica
						   : o->lost_redundancy))
		return "what-if was wrong about PGs with one replica";
	if (o->what_if == OUTCOME(TOO_FEW_UNITS) && rebuilt && !o->drains)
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
	if (d->spec->rehearsal) { /* what-if describes a real loss */
		*o = (struct outlook_watch){.drill = d->id, .before_plan = mdm_state_version(st)};
		return;
	}
	if (d->id != o->drill) {
		*o = (struct outlook_watch){.drill = d->id,
					    .drains = has_leaving_device(st),
					    .layout = hash_layout(st),
					    .before_plan = o->before_plan};
		if (d->state == MDM_DRILL_STATE(BASELINE) && lacks_only(st, NULL))
			predict_loss(c, d, o);
		if (o->predicted)
			fail_if(c, d, compare_predictions(c, o, d));
	}
	o->before_plan = mdm_state_version(st); /* no drill is admitted while one runs */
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

void outlook_watch_commit(struct sim_cluster *c, struct outlook_watch *o)
{
	const struct mdm_state *st = sim_mdm_state(c->mdm);
	const Pb__Drill *d = st ? mdm_drill_running(st) : NULL;

	if (!d || d->id != o->drill || !o->predicted || o->exposed)
		return;
	SIM_EACH_GROUP(c, g) {
		const struct ash_row *row = sim_row(c, g);

		for (unsigned i = 0; i < row->replicas; i++) {
			const Pb__Device *dev = mdm_device(st, row->replica[i].device);

			o->had_last_replica |= row->replica[i].state == ASH_REPLICA_ABSENT && dev &&
					       mdm_drill_hits(d, dev) &&
					       pieces_of_row(c, row).count == 1;
		}
	}
}

void outlook_compare(struct sim_cluster *c, const struct outlook_watch *o, const Pb__Drill *d)
{
	if (o->drill != d->id)
		return;
	c->w->n.drill_outlooks += o->predicted || o->exposed;
	c->w->n.drill_outlooks_disturbed += o->exposed && d->state != MDM_DRILL_STATE(PASSED);
	fail_if(c, d, compare_with_run(c, o, d));
}
