/* SPDX-License-Identifier: MIT */
/* The log command of feature drills, and what other commands have to do about a drill. */
#ifndef ASHLAR_MDM_CORE_APPLY_DRILLS_H
#define ASHLAR_MDM_CORE_APPLY_DRILLS_H

#include "mdm/core/apply/apply.h"
#include "mdm/core/state/drills/drills.h"

MDM_VERB(drill);

/* apply_drill.c */
Pb__Drills *mdm_drills_touch(struct mdm_state *st);
/* Unless @d has it already, or has too many. */
void mdm_drill_add_problem(Pb__Drill *d, const char *text);
/* After a recovery or restore of the MDMs: ends the running drill, and starts none for past
 * windows.
 */
void mdm_drills_recover(struct mdm_state *st);

/* apply_drill_schedule.c */
struct ash_error mdm_check_drill_schedule(const struct mdm_state *st, const Pb__CmdDrill *c);
void mdm_apply_drill_schedule(struct mdm_state *st, const Pb__CmdDrill *c);
/* Restarts the schedules whose last window is far in the future, after a wrong clock. */
void mdm_drill_schedules_restart(struct mdm_state *st);

/* apply_drill_effects.c */
/* Refuses to remove, move or reinstall what a built-in fault has only silenced. */
struct ash_error mdm_check_drill_use(const struct mdm_state *st, const Pb__Command *cmd);
/* Names the running drill in the events from @first_seq on that it explains. */
void mdm_drill_mark_events(struct mdm_state *st, uint64_t first_seq);
/* Raises an event for each fault set or site whose last SDSs are among the failed @sdss. */
void mdm_tell_units_down(struct mdm_state *st, Pb__Sds *const *sdss, size_t count);

#endif
