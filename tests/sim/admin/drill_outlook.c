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

static struct what_if ask_what_if(const struct mdm_state *st, const Pb__DrillSpec *spec,
				  const Pb__QueryReply *status)
{
	Pb__Map *map = mdm_map_for(st, MDM_FOR_ADMIN, 0, 0);
	struct what_if w = {.version = map->version};
	Pb__Prediction **list = NULL;

	predict_survey(&(struct predict_cluster){.map = map, .status = status}, &list);
	for (Pb__Prediction **p = list; p && *p; p++)
		for (size_t i = 0; (*p)->target == drill_loss(spec).id && i < (*p)->n_pools; i++) {
			w.target = (*p)->target;
			w.outcome = MAX(w.outcome, (*p)->pools[i]->outcome);
			w.last_replica |= (*p)->pools[i]->last_replica_pgs > 0;
		}
	for (size_t i = 0; i < map->n_pools; i++)
		w.seals |= ash_pool_sealing(map->pools[i]).in_use;
	predict_survey_free(list);
	ash_pb_free(map);
	return w;
}

static struct what_if predict_loss(struct sim_cluster *c, const Pb__DrillSpec *spec)
{
	Pb__QueryReply *status = claims_status(c);
	struct what_if w = {0};

	if (status)
		w = ask_what_if(sim_mdm_state(c->mdm), spec, status);
	ash_pb_free(status);
	return w;
}

/* Of the PGs that may hold data. */
struct target_pgs {
	bool in_sync;	   /* one still counts on the target */
	bool last_replica; /* one has lost the target's replica, and has only one other */
};

static struct target_pgs look_at_target(struct sim_cluster *c, const Pb__Drill *d)
{
	struct target_pgs t = {0};

	SIM_EACH_GROUP(c, g) {
		const struct ash_map_pool *table = ash_map_pool(c->map, sim_pool_of_group(c, g));
		const struct ash_row *row = sim_row(c, g);

		if (!table || !(table->had_volume || table->vtree))
			continue;
		for (const struct ash_replica *r = row->replica; r < row->replica + row->replicas;
		     r++) {
			const Pb__Device *dev = mdm_device(sim_mdm_state(c->mdm), r->device);

			if (!dev || !mdm_drill_hits(d, dev))
				continue;
			t.in_sync |= r->state == ASH_REPLICA_IN_SYNC;
			t.last_replica |=
				r->state == ASH_REPLICA_ABSENT && pieces_of_row(c, row).count == 1;
		}
	}
	return t;
}

static void look_at_data(struct sim_cluster *c, const Pb__Drill *d, struct outlook_watch *o)
{
	struct exposure e = exposure_of(c);

	o->exposed = true;
	o->fully_exposed = !look_at_target(c, d).in_sync;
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
				       const struct what_if *asked, const Pb__Drill *d)
{
	uint64_t since = exposed_since(c, d);

	/* A newer row may be a move since the plan; compare_with_run() then objects to a fault. */
	if (!d->last_copy && since <= o->before_plan)
		return "its plan promises redundancy, but a PG would have one replica";
	if (!d->last_copy && o->what_if.last_replica && since == UINT64_MAX)
		return "its plan promises redundancy, and what-if does not";
	/* The plan was made at some point between the two predictions. */
	if (asked->target != o->what_if.target || asked->outcome != o->what_if.outcome)
		return NULL;
	if (o->what_if.outcome != OUTCOME(REBUILDS) && d->rebuildable)
		return "its plan promises a rebuild, and what-if does not";
	/* A plan also heeds the codes of chunks that are yet to be sealed. */
	if (o->what_if.outcome == OUTCOME(REBUILDS) && !d->rebuildable && !o->what_if.seals &&
	    !asked->seals)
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
	if (!o->what_if.target || o->changed)
		return NULL;
	if (o->miscounted || (o->lost_redundancy && !o->what_if.last_replica))
		return "what-if was wrong about PGs with one replica";
	if (o->what_if.outcome == OUTCOME(TOO_FEW_UNITS) && rebuilt && !o->drains)
		return "what-if saw too few fault units, but its rebuild completed";
	if (o->what_if.outcome == OUTCOME(REBUILDS) && drills_was_blocked(sim_mdm_state(c->mdm), d))
		return "what-if promised a rebuild, but it was blocked";
	return NULL;
}

static void fail_if(struct sim_cluster *c, const Pb__Drill *d, const char *why)
{
	if (why)
		sim_fail(c->w, "drill", "drill %llu contradicts its outlook: %s",
			 (unsigned long long)d->id, why);
}

void outlook_ask(struct sim_cluster *c, struct outlook_watch *o, const Pb__DrillSpec *spec)
{
	o->asked = spec->rehearsal ? (struct what_if){0} : predict_loss(c, spec);
}

void outlook_watch(struct sim_cluster *c, struct outlook_watch *o)
{
	const struct mdm_state *st = sim_mdm_state(c->mdm);
	const Pb__Drill *d = st ? mdm_drill_running(st) : NULL;

	if (!d)
		return;
	if (d->spec->rehearsal) { /* what-if describes a real loss */
		*o = (struct outlook_watch){
			.c = c, .drill = d->id, .before_plan = mdm_state_version(st)};
		return;
	}
	if (d->id != o->drill) {
		struct what_if asked = o->asked;

		*o = (struct outlook_watch){.c = c,
					    .drill = d->id,
					    .drains = has_leaving_device(st),
					    .layout = hash_layout(st),
					    .before_plan = o->before_plan};
		if (d->state == MDM_DRILL_STATE(BASELINE) && lacks_only(st, NULL))
			o->what_if = predict_loss(c, d->spec);
		if (o->what_if.target)
			fail_if(c, d, compare_predictions(c, o, &asked, d));
	}
	o->before_plan = mdm_state_version(st); /* no drill is admitted while one runs */
	if (d->state > MDM_DRILL_STATE(OUTAGE))
		return;
	o->changed |= o->layout != hash_layout(st);
	if (!o->fully_exposed && !o->changed && ash_drill_phase(d, MDM_DRILL_PHASE(DEGRADED)) &&
	    !ash_drill_phase(d, MDM_DRILL_PHASE(REBUILT)) && lacks_only(st, d))
		look_at_data(c, d, o);
}

/*
 * What-if describes one placement. Moves change that at any time, and the target may leave its PGs
 * one by one. So the map that decides the matter is compared with what-if for the map before it.
 */
static void on_commit(void *arg)
{
	struct outlook_watch *o = arg;
	const struct mdm_state *st = sim_mdm_state(o->c->mdm);
	const Pb__Drill *d = st ? mdm_drill_running(st) : NULL;
	struct target_pgs t;
	struct what_if next;

	if (!d || d->id != o->drill || d->state > MDM_DRILL_STATE(OUTAGE) || !o->what_if.target ||
	    o->counted || o->what_if.version == mdm_state_version(st))
		return;
	o->changed |= o->layout != hash_layout(st);
	if (o->changed || !lacks_only(st, d))
		return;
	t = look_at_target(o->c, d);
	if (t.last_replica || !t.in_sync) {
		o->counted = true;
		o->miscounted = o->what_if.version + 1 == mdm_state_version(st) &&
				o->what_if.last_replica != t.last_replica;
		return;
	}
	/* Replicas are counted in the map alone. */
	next = ask_what_if(st, d->spec, &(Pb__QueryReply)PB__QUERY_REPLY__INIT);
	o->what_if.last_replica = next.last_replica;
	o->what_if.version = next.version;
}

void outlook_begin(struct sim_cluster *c, struct outlook_watch *o)
{
	*o = (struct outlook_watch){.c = c, .before_plan = ash_map_version(c->map)};
	c->commit_watch[2] = (struct sim_commit_watch){on_commit, o};
}

void outlook_end(struct sim_cluster *c)
{
	c->commit_watch[2].fn = NULL;
}

void outlook_compare(struct sim_cluster *c, const struct outlook_watch *o, const Pb__Drill *d)
{
	if (o->drill != d->id)
		return;
	c->w->n.drill_outlooks += o->what_if.target || o->exposed;
	c->w->n.drill_outlooks_disturbed += o->exposed && d->state != MDM_DRILL_STATE(PASSED);
	fail_if(c, d, compare_with_run(c, o, d));
}
