/* SPDX-License-Identifier: MIT */
/* Read-only views of feature drills, and of fault sets and sites that are down as a whole. */
#ifndef ASHLAR_MDM_CORE_STATE_DRILLS_H
#define ASHLAR_MDM_CORE_STATE_DRILLS_H

#include "common/map/drills/course.h"
#include "mdm/core/state/hooks.h"
#include "mdm/core/state/state.h"

#define MDM_DRILL_KIND(name) PB__DRILL_KIND__DRILL_##name
#define MDM_DRILL_PHASE(name) PB__DRILL_PHASE_KIND__PHASE_##name
#define MDM_DRILL_OP(name) PB__DRILL_OP__DRILL_##name

#define MDM_DRILL_TEXT_BYTES 300 /* of a reason or problem */
/* Begins the abort reason of a drill that something else has failed beside. */
#define MDM_DRILL_FAILURE "real failure: "

/* Never NULL. */
const Pb__Drills *mdm_drills(const struct mdm_state *st);
/* These return NULL if there is none. */
Pb__Drill *mdm_drill(const struct mdm_state *st, uint64_t id);
Pb__DrillSchedule *mdm_drill_schedule(const struct mdm_state *st, const char *name);

/* Whether @r, which may be NULL, fits @spec and the limits. */
bool mdm_rehearsal_is_valid(const Pb__DrillSpec *spec, const Pb__DrillRehearsal *r);

/* The rebuild policy that @d measures in @pool with a real fault, or NULL. */
Pb__Policy *mdm_drill_trial_policy(const Pb__Drill *d, uint64_t pool);

/* The kind of object that pb.DrillSpec.target names; KIND_NONE for a site. */
int mdm_drill_target_kind(Pb__DrillKind kind);
/* Whether @d takes the whole SDS away. */
bool mdm_drill_hits_sds(const Pb__Drill *d, uint64_t sds);
bool mdm_drill_hits_pool(const struct mdm_state *st, const Pb__Drill *d, uint64_t pool);
bool mdm_drill_met_failure(const Pb__Drill *d);
/* Whether the running drill @d explains the event or health reason @code about @object. */
bool mdm_drill_causes(const struct mdm_state *st, const Pb__Drill *d, const char *code,
		      const char *object);
/* The fault set that the next drill of @s takes away, after @last; NULL if none has devices. */
const Pb__FaultSet *mdm_drill_next_fault_set(const struct mdm_state *st, const Pb__DrillSchedule *s,
					     uint64_t last);

/* The number of its SDSs if it has several and all are down, none for maintenance; otherwise 0. */
unsigned mdm_fault_set_down(const struct mdm_state *st, const Pb__FaultSet *set);
unsigned mdm_site_down(const struct mdm_state *st, const char *site);

#endif
