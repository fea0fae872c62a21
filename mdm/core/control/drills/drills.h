/* SPDX-License-Identifier: MIT */
/*
 * The leader's part of drills. It measures every drill in a working copy of the record, and
 * replicates that at each phase and every few seconds, so that a new leader continues it. It also
 * orders, supervises and ends built-in faults, and cues the CLI's external commands. See
 * docs/internals/drills.md.
 */
#ifndef ASHLAR_MDM_CORE_CONTROL_DRILLS_H
#define ASHLAR_MDM_CORE_CONTROL_DRILLS_H

#include "common/map/loss.h"
#include "mdm/core/control/control.h"
#include "mdm/core/control/hooks.h"
#include "mdm/core/state/drills/drills.h"

#define DRILL_SETTLE_S 10	      /* after the baseline, for reports that are missing */
#define DRILL_RETURN_MS 60000	      /* for the targets to come back */
#define DRILL_BY_SCHEDULE "schedule:" /* begins pb.Drill.started_by */

/* The redundancy of the pools that hold data, as of map @version. */
struct drill_view {
	uint64_t version;
	uint32_t degraded, unavailable;
	uint32_t on_target;		/* PGs with an in-sync replica there */
	uint32_t rebuilding, resyncing; /* degraded PGs that build elsewhere, and on the target */
	uint32_t unexplained;		/* degraded PGs that lack more than the target's replicas */
	uint32_t awaiting;		/* PGs that lack a replica since their pool keeps more */
	bool lacks_shards, repairs_shards, shards_unavailable;
	uint64_t blocked_chunks; /* to repair, in pools that have too few devices with room */
	uint64_t shards_as_of;	 /* UINT64_MAX without sealed data */
};

#define DRILL_AWAITING                                                                             \
	"PGs await a further replica, since a migration or a setting has raised their number"

/* What the leader knows of one pb.DrillTarget of a built-in fault. */
struct drill_target {
	uint64_t polled_ns; /* with the fault in force; 0 = not yet */
	Pb__FaultEnd ended;
};

struct drill_tally {
	uint64_t ops, errors, buckets[ASH_IOSTAT_BUCKETS];
};

/* The PGs with an in-sync replica on the target of a rehearsal, as of map @version. */
struct rehearsal_view {
	uint64_t version;
	uint32_t pending, copying, extra;   /* see struct rehearsed_row */
	uint32_t sources[ASH_DRILL_COPIES]; /* devices that are sending */
};

struct rehearsal_slice {
	uint64_t begin_ms; /* 0: its policy is not in force yet */
	uint64_t warm_ms;  /* the end of its warm-up */
	uint64_t scanned_before, budget_bytes;
};

/* The arrays are like pb.DrillRehearsal.copies. */
struct rehearsal_run {
	struct rehearsal_view view;
	struct rehearsal_slice slice;
	Pb__DrillTrial *trial[ASH_DRILL_COPIES]; /* being measured; in the working copy */
	uint64_t ticked_ms, progress_ms;
};

/* The running drill. Times in ms count from its start. */
struct drill_run {
	Pb__Drill *d; /* the working copy; its state is the one that the leader wants */
	struct ash_real_time loaded; /* when this leader began to follow it, */
	uint64_t loaded_ms;	     /* and how old it was then */
	uint64_t due_ns;	     /* when its baseline was found complete; 0 before */
	uint64_t tick_ns;	     /* of the last look */
	uint64_t attended_ns;	     /* its CLI was last heard */
	uint64_t save_ns, ask_ns, order_ns;
	uint64_t changed_version; /* at which the targets last went or came */
	uint64_t member_lost_ns;
	uint64_t room_ns, blocked_ns; /* of the next look at the space; since when it is lacking */
	uint64_t blocked_chunks;      /* of the view at the last look */
	uint64_t harmed_ms;	      /* when data was last unavailable, or possibly so */
	uint64_t bad_device;	      /* a survivor that has reported a new read error */
	uint64_t awaiting_pool;	      /* of a primary at which a write has waited for room */
	uint32_t rebuilding;	      /* of the view before */
	Pb__DrillCue cue;
	bool unsaved, inherited;
	bool lacked_room; /* already at its fault: it was forced, so a filling pool does not end it
			   */
	struct drill_view view;
	struct drill_target *target; /* like d->targets */
	struct rehearsal_run rehearsal;
	/* drill_measure.c */
	struct ash_htab volumes;
	struct ash_htab clients;   /* by mapping: its client reports its own I/O */
	struct ash_htab recorders; /* by mapping: its client reports only its stalls */
	uint64_t observed_ms;	   /* of the current phase */
	uint64_t slowest_ms;	   /* no I/O that was reported in that phase took so long */
	uint32_t load_stall_ms;
	uint32_t guaranteed_volumes; /* that this leader has seen */
	struct drill_tally second;   /* of the next sample */
	Pb__DrillSample sample;
};

struct svc_drills {
	struct drill_run *run;
	uint64_t since_ns, schedule_ns;
};

CONTROLLER_STATE(drills, svc_drills)

/* ---------------------------------------------------------------- drill_check.c */

/* What the loss of the targets means now, for all pools and for one. */
struct ash_drill_outlook drill_outlook(struct mdm_service *svc, const Pb__Drill *d);
struct ash_outlook drill_pool_outlook(const struct mdm_state *st, const Pb__Drill *d,
				      const Pb__Pool *pool);
/* Fills in the targets, the outlook and the defaults of @d, whose spec names its target. */
struct ash_error drill_plan(struct mdm_service *svc, Pb__Drill *d);
/* Fails if the cluster has changed so that the plan's promises no longer hold. */
struct ash_error drill_check_plan(struct mdm_service *svc, const Pb__Drill *d);
/*
 * Whether the cluster is healthy, and keeps all data available without the targets of @d.
 * ASH_E_STALE: that is not known yet. An SDS that was not heard after @since_ns may be dead.
 */
struct ash_error drill_check_cluster(struct mdm_service *svc, uint64_t since_ns);
struct ash_error drill_check_targets(struct mdm_service *svc, const Pb__Drill *d);
/* The checks of a built-in drill, at its start and again before its fault. */
struct ash_error drill_check_builtin(struct mdm_service *svc, const Pb__Drill *d,
				     uint64_t since_ns);
/* The longest grace period of the pools that @d hits. */
uint32_t drill_grace_s(const struct mdm_state *st, const Pb__Drill *d);
/* Updates @view, whose version is 0 at first. */
void drill_look(struct mdm_service *svc, const Pb__Drill *d, struct drill_view *view);
/* An MDM that the leader cannot reach, or NULL. */
const Pb__MdmMember *drill_lost_member(struct mdm_service *svc);

/* ---------------------------------------------------------------- drill_room.c */

/* The figures that an outlook needs. */
Pb__CapacityUse drill_pool_use(struct mdm_service *svc, const Pb__Pool *pool);
/* A pool that the drill hits, and in which writes lack room or are about to; else NULL. */
const Pb__Pool *drill_find_filling_pool(struct mdm_service *svc, const struct drill_run *r);
/*
 * After the fault: whether a target in @pool (0: any) is still expected to give its space back. One
 * that is up counts as lost while its peers do not reach it, or during a long back-off.
 */
bool drill_awaits_space(struct mdm_service *svc, const struct drill_run *r, uint64_t pool);
/* A pool in which @cmd needs the space of the targets; NULL if there is none. */
const Pb__Pool *drill_find_needed_pool(struct mdm_service *svc, const Pb__Drill *d,
				       const Pb__Command *cmd);

/* ---------------------------------------------------------------- drill_measure.c */

/* The current phase. There is one from drill_measure_begin() on. */
static inline Pb__DrillPhase *drill_phase_now(const struct drill_run *r)
{
	return r->d->phases[r->d->n_phases - 1];
}

void drill_measure_begin(struct drill_run *r);
void drill_measure_end(struct drill_run *r);
/* Advances the drill's clock, closes samples and asks the clients for their I/O. */
void drill_measure_tick(struct mdm_service *svc, struct drill_run *r, uint64_t now);
/* Does nothing unless @kind comes after the current phase. */
void drill_phase_begin(struct drill_run *r, Pb__DrillPhaseKind kind);
/* Brings the figures of the working copy up to date. */
void drill_measure_sum(struct mdm_service *svc, struct drill_run *r);
/* The volume with the longest stall since the fault. */
const char *drill_worst_volume(struct mdm_service *svc, struct drill_run *r);

/* Adds @io to *@sum, which may be NULL. */
void drill_io_add(Pb__DrillIo **sum, const Pb__VolumeIo *io);
/* Sets the rate and the p99 of I/Os within @ms, none of which took @slowest_ms (0: not known). */
void drill_io_sum(Pb__DrillIo *io, uint64_t ms, uint64_t slowest_ms);

void drill_take_client_io(struct mdm_service *svc, uint64_t sdc, const Pb__ClientIo *report);

/* ---------------------------------------------------------------- drill_fault.c */

/* Answers a poll. */
void drill_fault_order(struct mdm_service *svc, const Pb__FaultPoll *poll, Pb__FaultOrder *order);
/* Asks the targets to poll that have yet to begin the fault, or with @all every one. */
void drill_fault_prompt(struct mdm_service *svc, struct drill_run *r, bool all);
/* Whether something other than the drill has failed. If so, @buf says what. */
bool drill_find_failure(struct mdm_service *svc, struct drill_run *r,
			char buf[MDM_DRILL_TEXT_BYTES]);
/* Whether the fault has to end for another reason than a failure. If so, @buf says why. */
bool drill_find_obstacle(struct mdm_service *svc, const struct drill_run *r,
			 char buf[MDM_DRILL_TEXT_BYTES]);

/* ---------------------------------------------------------------- drill_rehearsal.c */

/* Refuses what cannot be rehearsed or tuned, and completes the spec of a tuning. */
struct ash_error rehearsal_plan(const struct mdm_state *st, const Pb__Drill *d);
/* Whether every pool has a fault unit for the extra replicas. */
struct ash_error rehearsal_check_units(const struct mdm_state *st, const Pb__Drill *d);
/* Records what is to be copied. */
void rehearsal_begin(struct mdm_service *svc, struct drill_run *r);
/* Updates the view and the trials. After drill_measure_tick(). */
void rehearsal_tick(struct mdm_service *svc, struct drill_run *r);
/* Takes a tuning to its next slice when that is due. Return: false after the last one. */
bool rehearsal_next_slice(struct mdm_service *svc, struct drill_run *r);
/* Reports of a device of @pool, and of an application. They do nothing in other drills. */
void rehearsal_take_copied(struct drill_run *r, uint64_t pool, uint64_t copied_bytes,
			   uint64_t scanned_bytes);
void rehearsal_take_io(struct drill_run *r, const Pb__VolumeIo *io);
/* Brings the trials' figures up to date. After rehearsal_begin(). */
void rehearsal_sum(struct drill_run *r);
void rehearsal_tell_work(const struct drill_run *r, Pb__QueryReply *q);

/* ---------------------------------------------------------------- ctl_drill.c */

/* NULL unless this MDM leads and a drill runs. Valid until the next command is applied. */
struct drill_run *drill_current(struct mdm_service *svc);
/* Begins the phase of the fault, unless it has begun. */
void drill_begin_fault(struct mdm_service *svc, struct drill_run *r);
/* Proposes the working copy. */
void drill_save(struct mdm_service *svc, struct drill_run *r);

/* ---------------------------------------------------------------- drill_schedule.c */

void drill_schedule_tick(struct mdm_service *svc, uint64_t now);
/* Refuses a schedule that has no fault set, or that lacks a needed acceptance. */
struct ash_error drill_schedule_check(struct mdm_service *svc, const Pb__DrillSchedule *s);

/* ---------------------------------------------------------------- drill_status.c */

/* Adds the running drill and the schedules, and marks the reasons that the drill causes. */
void drill_status(struct mdm_service *svc, Pb__QueryReply *q);

#endif
