// SPDX-License-Identifier: MIT
#include "tests/sim/admin/drill_outlook.h"

#include <sys/param.h>

#include "common/base/pb.h"
#include "mdm/core/control/drill_predict.h"
#include "mdm/core/state/drills.h"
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

static void look_at_data(struct sim_cluster *c, struct outlook_watch *o)
{
	struct exposure e = exposure_of(c);

	o->exposed = true;
	for (unsigned i = 0; i < c->shape.pools; i++) {
		o->lost_redundancy |= !e.replicas[i].of[SCOPE_SERVER];
		o->lost_shard_margin |= !e.shards[i].of[SCOPE_SERVER];
	}
}

void outlook_watch(struct sim_cluster *c, struct outlook_watch *o)
{
	const struct mdm_state *st = sim_mdm_state(c->mdm);
	const Pb__Drill *d = st ? mdm_drill_running(st) : NULL;

	if (d && d->id != o->drill) {
		*o = (struct outlook_watch){.drill = d->id};
		if (d->state == MDM_DRILL_STATE(BASELINE))
			predict_loss(c, d, o);
	}
	if (d && !o->exposed && d->state == MDM_DRILL_STATE(OUTAGE) &&
	    ash_drill_phase(d, MDM_DRILL_PHASE(DEGRADED)))
		look_at_data(c, o);
}

static const char *find_contradiction(struct sim_cluster *c, const struct outlook_watch *o,
				      const Pb__Drill *d)
{
	bool rebuilt = ash_drill_phase(d, MDM_DRILL_PHASE(REBUILT));

	if (!d->last_copy && o->lost_redundancy)
		return "its plan promised redundancy, but a PG had one replica";
	if (!d->last_copy && o->lost_shard_margin && !drills_may_meet_damage(c))
		return "its plan promised redundancy, but a chunk had no shard to spare";
	if (!o->predicted)
		return NULL;
	if (o->what_if_last_replica && !d->last_copy)
		return "its plan promised redundancy, and what-if did not";
	if (o->what_if == OUTCOME(TOO_FEW_UNITS) && (rebuilt || d->rebuildable))
		return "what-if saw too few fault units, but its rebuild was planned or completed";
	/* A plan also heeds the codes of chunks that are yet to be sealed. */
	if (o->what_if == OUTCOME(REBUILDS) && !d->rebuildable && !o->seals)
		return "what-if promised a rebuild, and its plan did not";
	if (o->what_if == OUTCOME(REBUILDS) && drills_was_blocked(sim_mdm_state(c->mdm), d))
		return "what-if promised a rebuild, but it was blocked";
	return NULL;
}

void outlook_compare(struct sim_cluster *c, const struct outlook_watch *o, const Pb__Drill *d)
{
	const char *why;

	if (o->drill != d->id || d->state != MDM_DRILL_STATE(PASSED))
		return;
	why = find_contradiction(c, o, d);
	if (why)
		sim_fail(c->w, "drill", "drill %llu contradicts its outlook: %s",
			 (unsigned long long)d->id, why);
}
