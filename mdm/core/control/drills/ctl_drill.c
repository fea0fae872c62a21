// SPDX-License-Identifier: MIT
/* The course of the running drill: its phases, the end of its fault, and what makes it fail. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/base/plural.h"
#include "mdm/core/apply/drills/drills.h"
#include "mdm/core/control/drills/drill_predict.h"
#include "mdm/core/control/drills/drills.h"
#include "mdm/core/control/sealing/sealing.h"
#include "mdm/core/control/sideline.h"
#include "mdm/core/state/gate.h"

#define STATE MDM_DRILL_STATE
#define PHASE MDM_DRILL_PHASE
#define SAVE_MS 5000
#define GAP_MAX_MS 60000    /* the most that a leader change adds to a drill's age */
#define ATTENDED_MS 10000   /* without a query from the CLI */
#define BLOCKED_MS 10000    /* of a rebuild that cannot go on */
#define BLOCKED_END_MS 4000 /* the same at the end of the outage; as for NO_PLACE */
#define ROOM_MS 100
#define RETURN_SOON_MS 5000 /* for the targets after a real failure, which may have hit them */

/* ---------------------------------------------------------------- the working copy */

static void run_free(struct drill_run *r)
{
	if (!r)
		return;
	drill_measure_end(r);
	ash_pb_free(r->d);
	free(r->target);
	free(r);
}

static void drill_forget(struct mdm_service *svc)
{
	run_free(drills_of(svc)->run);
}

static struct drill_run *run_load(struct mdm_service *svc, const Pb__Drill *stored)
{
	uint64_t unix_ms = svc_unix_ms(svc),
		 saved_ms = stored->started_unix_ms + stored->elapsed_ms;
	struct drill_run *r = ash_xcalloc(1, sizeof(*r));

	r->d = ash_pb_clone(stored);
	r->d->elapsed_ms += unix_ms > saved_ms ? MIN(unix_ms - saved_ms, GAP_MAX_MS) : 0;
	r->loaded_ms = r->d->elapsed_ms;
	r->tick_ns = r->attended_ns = svc_now(svc);
	r->loaded = svc_real_now(svc);
	r->changed_version = svc->st->version;
	r->inherited = stored->n_phases;
	r->lacked_room = stored->lacked_room;
	r->target = ash_xcalloc(stored->n_targets + 1, sizeof(*r->target));
	drill_measure_begin(r);
	return r;
}

struct drill_run *drill_current(struct mdm_service *svc)
{
	const Pb__Drill *stored = svc_serves(svc) ? mdm_drill_running(svc->st) : NULL;
	struct drill_run *r = drills_of(svc)->run;

	if (r && (!stored || stored->id != r->d->id)) {
		/* An abort can end a drill at any point; the polls would end its fault later. */
		if (r->d->spec->builtin && r->d->state == STATE(OUTAGE) && svc_serves(svc))
			drill_fault_prompt(svc, r, true);
		run_free(r);
		r = drills_of(svc)->run = NULL;
	}
	if (!stored)
		return NULL;
	if (!r)
		r = drills_of(svc)->run = run_load(svc, stored);
	r->d->state = MAX(r->d->state, stored->state);
	if (*stored->abort_reason) {
		mdm_set_string(&r->d->abort_reason, stored->abort_reason);
		r->d->abort_cause = stored->abort_cause;
	}
	return r;
}

void drill_save(struct mdm_service *svc, struct drill_run *r)
{
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdDrill c = PB__CMD_DRILL__INIT;

	drill_measure_sum(svc, r);
	c.op = MDM_DRILL_OP(UPDATE);
	c.id = r->d->id;
	c.drill = r->d;
	cmd.c_case = PB__COMMAND__C_DRILL;
	cmd.drill = &c;
	r->unsaved = false;
	r->save_ns = svc_now(svc) + SAVE_MS * SVC_MS;
	proposer_submit(svc, PROPOSER_DRILL, &cmd, NULL, NULL);
}

/* ---------------------------------------------------------------- decisions */

static void want(struct drill_run *r, Pb__DrillState state)
{
	r->unsaved |= state > r->d->state;
	r->d->state = MAX(r->d->state, state);
}

static bool is_abandoned(const struct drill_run *r)
{
	return r->d->spec->attended && r->tick_ns > r->attended_ns + ATTENDED_MS * SVC_MS;
}

/* The log command chooses the verdict. */
static void want_end(struct drill_run *r)
{
	want(r, r->d->spec->attended && !is_abandoned(r) ? STATE(VERIFYING) : STATE(PASSED));
}

static void abort_because(struct drill_run *r, const char *prefix, const char *why)
{
	char text[MDM_DRILL_TEXT_BYTES + 40];

	snprintf(text, sizeof(text), "%s%s", prefix, why);
	ash_reword(text);
	if (!*r->d->abort_reason) {
		mdm_set_string(&r->d->abort_reason, text);
		r->unsaved = true;
	}
	if (drill_phase_now(r)->kind == PHASE(BASELINE))
		want_end(r);
	else if (r->d->spec->builtin || is_abandoned(r))
		want(r, STATE(RECOVERING)); /* otherwise its CLI restores the target first */
}

static __attribute__((format(printf, 2, 3))) void problem(struct drill_run *r, const char *fmt, ...)
{
	char text[MDM_DRILL_TEXT_BYTES];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(text, sizeof(text), fmt, ap);
	va_end(ap);
	mdm_drill_add_problem(r->d, text);
	r->unsaved = true;
}

static void judge_applications(struct mdm_service *svc, struct drill_run *r)
{
	Pb__Drill *d = r->d;
	uint32_t limit_ms = d->spec->max_stall_ms;
	uint64_t errors = 0;

	if (d->n_problems || mdm_drill_met_failure(d))
		return;
	for (size_t i = 1; i < d->n_phases && !d->phases[0]->apps->errors; i++)
		errors += d->phases[i]->apps->errors;
	if (d->stall_ms > limit_ms)
		problem(r, "an I/O of volume \"%s\" took longer than the limit of %g s",
			drill_worst_volume(svc, r), limit_ms / 1e3);
	else if (r->load_stall_ms > limit_ms && d->spec->builtin)
		problem(r, "an I/O of the verified load took longer than the limit of %g s",
			limit_ms / 1e3);
	else if (errors)
		problem(r, "I/Os of applications failed");
	if (d->n_problems && d->spec->builtin && d->state == STATE(OUTAGE))
		abort_because(r, "", d->problems[0]);
}

/* ---------------------------------------------------------------- phases */

/* @up: whether all targets are in service; otherwise whether none is. */
static bool all_targets(struct mdm_service *svc, const struct drill_run *r, bool up)
{
	for (size_t i = 0; i < r->d->n_targets; i++) {
		const Pb__Sds *sds = mdm_sds(svc->st, r->d->targets[i]->sds);

		if (sds && !r->d->targets[i]->device &&
		    (up ? !sds->up || svc_is_silent(svc, sds->id) : sds->up))
			return false;
	}
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (mdm_drill_hits(r->d, dev) &&
		    (dev->state == PB__DEVICE_STATE__DEVICE_UP && !dev->rehearsed) != up)
			return false;
	return !up || !r->rehearsal.view.extra;
}

static bool is_redundant(const struct drill_run *r)
{
	const struct drill_view *v = &r->view;

	return !v->degraded && !v->unavailable && !v->lacks_shards &&
	       v->shards_as_of >= r->changed_version;
}

static void follow_outage(struct mdm_service *svc, struct drill_run *r)
{
	const struct drill_view *v = &r->view;
	bool gone = all_targets(svc, r, false);
	/* A command may stop only a part of the target, or what it stops may restart by itself. */
	bool partial = r->d->spec->cued && !gone && r->cue != PB__DRILL_CUE__CUE_START &&
		       drill_phase_now(r)->kind > PHASE(FAILOVER);

	if (r->d->spec->kind == MDM_DRILL_KIND(MDM)) {
		if (r->inherited || drill_lost_member(svc))
			drill_phase_begin(r, PHASE(DEGRADED));
		return;
	}
	if (!gone && !partial)
		r->changed_version = svc->st->version + 1;
	/* The copies of a rebalance that the fault has met are not the start of the rebuild. */
	if (drill_phase_now(r)->kind == PHASE(DEGRADED) &&
	    (v->rebuilding > r->rebuilding || v->repairs_shards))
		drill_phase_begin(r, PHASE(REBUILD));
	r->rebuilding = v->rebuilding;
	if (v->degraded || v->unavailable || v->lacks_shards || gone)
		drill_phase_begin(r, PHASE(DEGRADED));
	if (drill_phase_now(r)->kind > PHASE(FAILOVER) && is_redundant(r) &&
	    (!v->on_target || partial))
		drill_phase_begin(r, PHASE(REBUILT));
}

static void follow_rehearsal(struct drill_run *r)
{
	const struct rehearsal_view *v = &r->rehearsal.view;

	if (v->copying || !v->pending)
		drill_phase_begin(r, PHASE(REBUILD));
	if (!v->pending)
		drill_phase_begin(r, PHASE(REBUILT));
}

static void follow_maintenance(struct mdm_service *svc, struct drill_run *r)
{
	uint64_t sds = r->d->spec->target;

	drill_phase_begin(r, PHASE(REBUILD));
	if (!maintain_left(svc, PB__KIND__KIND_SDS, sds) &&
	    !seal_shards_to_protect(svc, PB__KIND__KIND_SDS, sds))
		drill_phase_begin(r, PHASE(REBUILT));
}

/* A device that was accused or sidelined during the fault would otherwise wait for minutes. */
static void begin_rejoin(struct mdm_service *svc, struct drill_run *r)
{
	char why[MDM_DRILL_TEXT_BYTES];

	if (r->d->spec->cued && ash_drill_outage_failed(r->d, why, sizeof(why)))
		problem(r, "%s", why);
	drill_phase_begin(r, PHASE(REJOIN));
	r->changed_version = svc->st->version;
	if (r->d->spec->rehearsal)
		return;
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (mdm_drill_hits(r->d, dev))
			sideline_retry_soon(svc, dev);
	if (!r->d->spec->builtin)
		return;
	drill_fault_prompt(svc, r, true);
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (mdm_drill_hits(r->d, dev))
			svc_dev(svc, dev->id)->readd_ns = svc_dev(svc, dev->id)->readd_ms = 0;
}

/* ---------------------------------------------------------------- states */

static void on_predicted(struct mdm_service *svc, uint64_t id, const Pb__DrillPrediction *p)
{
	struct drill_run *r = drill_current(svc);

	if (!r || r->d->id != id || r->d->prediction)
		return;
	r->d->prediction = ash_pb_clone(p);
	r->unsaved = true;
}

void drill_begin_fault(struct mdm_service *svc, struct drill_run *r)
{
	if (drill_phase_now(r)->kind != PHASE(BASELINE))
		return;
	drill_phase_begin(r, PHASE(FAILOVER));
	r->lacked_room =
		!r->d->spec->builtin && room_known(svc) && drill_check_room(svc, r->d).code;
	r->d->lacked_room = r->lacked_room && mdm_gate_enabled(svc->st, ASH_GATE_REHEARSALS);
	if (ash_drill_rehearses_loss(r->d->spec))
		rehearsal_begin(svc, r);
	if (r->d->n_targets && !ash_drill_rebalances(r->d->spec))
		drill_predict(svc, r->d, on_predicted);
}

static void in_baseline(struct mdm_service *svc, struct drill_run *r)
{
	const Pb__DrillSpec *s = r->d->spec;
	uint64_t due_ms = MAX(s->before_s * 1000ull, r->loaded_ms);
	struct ash_error err;

	if (r->d->elapsed_ms < due_ms)
		return;
	r->due_ns = r->due_ns ?: r->tick_ns;
	err = drill_check_builtin(svc, r->d, r->due_ns);
	if (!ash_failed(&err))
		err = drill_check_plan(svc, r->d);
	if (!ash_failed(&err) && r->d->phases[0]->apps->stall_ms > s->max_stall_ms)
		err = ash_error_make(ASH_E_STATE, "applications already exceed the stall limit");
	if (!ash_failed(&err))
		want(r, STATE(OUTAGE));
	else if (err.code != ASH_E_STALE || r->d->elapsed_ms >= due_ms + DRILL_SETTLE_S * 1000ull)
		abort_because(r, s->rehearsal ? "nothing was copied: " : "no fault was injected: ",
			      err.message);
}

/* A pool that lacks a fault unit or a site is expected to wait for the target. */
static bool lacks_space(struct mdm_service *svc, const Pb__Drill *d)
{
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool)
		if ((d->spec->rehearsal ? svc_pool(svc, pool->id)->no_extra
					: svc_pool(svc, pool->id)->stuck) &&
		    (d->rebuildable ||
		     (!pool->table && !drill_pool_outlook(svc->st, d, pool).lacks_units)))
			return true;
	return false;
}

/* Some shards may wait for room while others are still being rebuilt. */
static bool shard_repair_is_stuck(struct drill_run *r)
{
	uint64_t before = r->blocked_chunks;

	r->blocked_chunks = r->view.blocked_chunks;
	return r->d->rebuildable && r->blocked_chunks && r->blocked_chunks >= before;
}

static void watch_room(struct mdm_service *svc, struct drill_run *r)
{
	char why[MDM_DRILL_TEXT_BYTES];
	const Pb__Pool *pool;

	if (r->tick_ns < r->room_ns)
		return;
	r->room_ns = r->tick_ns + ROOM_MS * SVC_MS;
	if (shard_repair_is_stuck(r) ||
	    (!r->view.rebuilding && !r->rehearsal.view.copying && lacks_space(svc, r->d)))
		r->blocked_ns = r->blocked_ns ?: r->tick_ns;
	else
		r->blocked_ns = 0;
	pool = r->lacked_room ? NULL : drill_find_filling_pool(svc, r);
	if (!pool)
		return;
	snprintf(why, sizeof(why), "storage pool \"%s\" is nearly full without the target",
		 pool->name);
	abort_because(r, "", why);
}

struct ash_error drill_give_way(struct mdm_service *svc, const Pb__Command *cmd)
{
	struct drill_run *r = drill_current(svc);
	char why[MDM_DRILL_TEXT_BYTES];
	const Pb__Pool *pool;

	if (!r || r->d->state == STATE(BASELINE) || r->lacked_room || mdm_drill_met_failure(r->d) ||
	    (r->d->state > STATE(OUTAGE) && all_targets(svc, r, true) && room_known(svc) &&
	     !drill_awaits_space(svc, r, 0)))
		return ash_error_ok();
	pool = drill_find_needed_pool(svc, r->d, cmd);
	if (!pool)
		return ash_error_ok();
	snprintf(why, sizeof(why), "a request needs the target's space in storage pool \"%s\"",
		 pool->name);
	if (r->d->state == STATE(OUTAGE))
		abort_because(r, "", why);
	return ash_error_make(ASH_E_STATE,
			      "storage pool \"%s\" has the space once the target of drill %" PRIu64
			      " is back; retry shortly",
			      pool->name, r->d->id);
}

/* Return: whether the rebuild has been blocked for @ms, which fails the drill. */
static bool judge_rebuild(struct drill_run *r, uint64_t ms)
{
	if (!r->blocked_ns || r->tick_ns < r->blocked_ns + ms * SVC_MS ||
	    mdm_drill_met_failure(r->d))
		return false;
	problem(r, "the rebuild was blocked: no device in another fault unit had room");
	return true;
}

static bool deadline_has_passed(const struct drill_run *r)
{
	for (size_t i = 0; i < r->d->n_targets; i++)
		if (r->target[i].ended == PB__FAULT_END__FAULT_END_DEADLINE)
			return true;
	return ash_drill_is_late(r->d);
}

static bool is_scheduled(const Pb__Drill *d)
{
	return !strncmp(d->started_by, DRILL_BY_SCHEDULE, strlen(DRILL_BY_SCHEDULE));
}

static void miss_deadline(struct drill_run *r)
{
	problem(r,
		"the rebuild was not complete by the deadline of %u s; raise the deadline or the window, or set an outage",
		r->d->spec->deadline_s);
}

/* A window lasts a day at most, and a sound rebuild can take longer. */
static bool outlasts_window(const struct drill_run *r)
{
	return is_scheduled(r->d) && drill_phase_now(r)->kind == PHASE(REBUILD) &&
	       r->d->rebuild_bytes && !r->blocked_ns;
}

static bool outage_is_over(struct drill_run *r)
{
	enum ash_outage outage = ash_drill_outage(r->d, deadline_has_passed(r));

	if (outage == ASH_OUTAGE_UNDETECTED)
		problem(r, "the cluster did not detect the fault within %" PRIu64 " s",
			ash_drill_since_ms(r->d, PHASE(FAILOVER)) / 1000);
	else if (outage == ASH_OUTAGE_UNREBUILT && outlasts_window(r))
		abort_because(r, "",
			      "its window ended during the rebuild; lengthen the window, choose a "
			      "faster policy, or set an outage");
	else if (outage == ASH_OUTAGE_UNREBUILT)
		miss_deadline(r);
	return outage != ASH_OUTAGE_GOES_ON;
}

/* One that its outage or its window cuts short is a sample, and passes. */
static bool rehearsal_is_over(struct mdm_service *svc, struct drill_run *r)
{
	const Pb__DrillSpec *s = r->d->spec;
	Pb__DrillPhaseKind phase = drill_phase_now(r)->kind;
	bool late = deadline_has_passed(r);

	if (phase == PHASE(REBUILT))
		return ash_drill_since_ms(r->d, phase) >= ASH_DRILL_REBUILT_MS;
	if (r->d->elapsed_ms >=
	    MAX(r->rehearsal.progress_ms, r->loaded_ms) + s->patience_s * 1000ull)
		problem(r, "the copy made no progress for %u s", s->patience_s);
	else if (late && phase == PHASE(FAILOVER))
		problem(r, "no copy began by the deadline of %u s", s->deadline_s);
	else if (late && !s->outage_s && !is_scheduled(r->d))
		miss_deadline(r);
	else if (!late && s->tuning)
		return phase == PHASE(REBUILD) && !rehearsal_next_slice(svc, r);
	else if (!late)
		return s->outage_s &&
		       ash_drill_since_ms(r->d, PHASE(REBUILD)) >= s->outage_s * 1000ull;
	return true;
}

/*
 * Because the target's replicas are stale, one real failure can make data unavailable. The report
 * must cover that outage, also before the failure is declared and until clients have resumed.
 */
static bool is_harming(struct mdm_service *svc, struct drill_run *r)
{
	bool harming = r->view.unavailable || r->view.shards_unavailable;

	MDM_EACH(svc->st, PB__KIND__KIND_SDS, Pb__Sds, sds)
		harming |= sds->up && svc_is_silent(svc, sds->id);
	if (harming)
		r->harmed_ms = r->d->elapsed_ms;
	return r->harmed_ms && r->d->elapsed_ms < r->harmed_ms + ASH_DRILL_AFTER_MS;
}

/* Its data is redundant meanwhile, so a slow return fails no trial. */
static bool is_leaving_maintenance(struct mdm_service *svc, const Pb__Drill *d)
{
	const Pb__Sds *sds = mdm_sds(svc->st, d->spec->target);

	return ash_drill_rebalances(d->spec) && sds &&
	       (sds->trial_maintenance || sds->maintenance_ends) &&
	       ash_drill_since_ms(d, PHASE(REJOIN)) < d->spec->patience_s * 1000ull;
}

static void in_recovery(struct mdm_service *svc, struct drill_run *r, bool failure)
{
	const Pb__DrillSpec *s = r->d->spec;
	uint64_t age_ms = ash_drill_since_ms(r->d, PHASE(REJOIN));
	bool back = all_targets(svc, r, true) && (s->builtin || !drill_lost_member(svc));
	bool harming = is_harming(svc, r) && failure;

	if (!back)
		r->changed_version = svc->st->version;
	if (r->view.resyncing)
		drill_phase_begin(r, PHASE(RESYNC));
	if (back && is_redundant(r) && (failure || !is_leaving_maintenance(svc, r->d)))
		drill_phase_begin(r, PHASE(RECOVERED));
	if (!s->builtin && !s->cued && !is_abandoned(r))
		return; /* its CLI decides */
	if (harming && age_ms < s->patience_s * 1000ull)
		return;
	if (drill_phase_now(r)->kind == PHASE(RECOVERED)) {
		if (ash_drill_since_ms(r->d, PHASE(RECOVERED)) < ASH_DRILL_AFTER_MS &&
		    !*r->d->abort_reason)
			return;
		if (back && drill_awaits_space(svc, r, 0))
			return;
	} else if (failure) {
		if (!back && age_ms < RETURN_SOON_MS)
			return;
	} else if (!back && age_ms >= DRILL_RETURN_MS && (!s->cued || is_abandoned(r))) {
		problem(r, "the target did not return within %d s", DRILL_RETURN_MS / 1000);
	} else if (age_ms >= s->patience_s * 1000ull) {
		problem(r, "the data was not in sync %u s after the fault had ended",
			s->patience_s);
	} else {
		return;
	}
	want_end(r);
}

/*
 * Return: whether something has failed beside the fault, now or before. With external commands,
 * only a trial is watched for that, since its policy would govern the real rebuild too.
 */
static bool supervise(struct mdm_service *svc, struct drill_run *r)
{
	char why[MDM_DRILL_TEXT_BYTES];

	if (is_abandoned(r))
		abort_because(r, "", "its CLI is gone");
	if (!r->d->spec->builtin && !(r->d->spec->tuning && r->d->state == STATE(OUTAGE)))
		return mdm_drill_met_failure(r->d);
	if (r->d->spec->builtin && drill_find_obstacle(svc, r, why) &&
	    r->d->state <= STATE(OUTAGE)) {
		abort_because(r, "", why);
	} else if (!r->d->spec->forced && drill_find_failure(svc, r, why)) {
		if (!*r->d->abort_reason)
			r->d->abort_cause = mdm_stored_cause(svc->st, ASH_CAUSE_REAL_FAILURE);
		abort_because(r, MDM_DRILL_FAILURE, why);
		return true;
	}
	return mdm_drill_met_failure(r->d);
}

static void give_cue(struct drill_run *r)
{
	const char *refusal = ash_drill_baseline_refusal(r->d, is_redundant(r));

	if (refusal && drill_phase_now(r)->kind == PHASE(BASELINE))
		abort_because(r, "", refusal);
	r->cue = ash_drill_cue(r->d, is_redundant(r));
}

static void step(struct mdm_service *svc, struct drill_run *r, uint64_t now)
{
	bool builtin = r->d->spec->builtin, rehearsal = ash_drill_rehearses_loss(r->d->spec),
	     failure;

	drill_look(svc, r->d, &r->view);
	drill_measure_tick(svc, r, now);
	if (rehearsal)
		rehearsal_tick(svc, r);
	if (mdm_drill_running(svc->st)->state == STATE(OUTAGE) && r->d->state == STATE(OUTAGE))
		drill_begin_fault(svc, r);
	failure = supervise(svc, r);
	judge_applications(svc, r);
	if (r->d->state == STATE(BASELINE) && builtin)
		in_baseline(svc, r);
	if (r->d->state == STATE(OUTAGE) && drill_phase_now(r)->kind != PHASE(BASELINE)) {
		if (rehearsal)
			follow_rehearsal(r);
		else if (ash_drill_rebalances(r->d->spec))
			follow_maintenance(svc, r);
		else
			follow_outage(svc, r);
		watch_room(svc, r);
		if (builtin && (judge_rebuild(r, BLOCKED_MS) ||
				(rehearsal ? rehearsal_is_over(svc, r) : outage_is_over(r))))
			want(r, STATE(RECOVERING));
		else if (builtin && now >= r->order_ns) {
			r->order_ns = now + ASH_DRILL_POLL_MS * SVC_MS;
			drill_fault_prompt(svc, r, false);
		}
	}
	if (r->d->spec->cued)
		give_cue(r);
	if (r->d->state != STATE(RECOVERING))
		return;
	if (drill_phase_now(r)->kind < PHASE(REJOIN)) {
		judge_rebuild(r, BLOCKED_END_MS);
		begin_rejoin(svc, r);
	}
	in_recovery(svc, r, failure);
}

static void ctl_drill(struct mdm_service *svc, uint64_t now)
{
	struct drill_run *r = drill_current(svc);

	drills_of(svc);
	drill_schedule_tick(svc, now);
	if (!r)
		return;
	now = MAX(now, r->tick_ns); /* it may have been loaded within this tick */
	r->tick_ns = now;
	if (r->d->state < STATE(VERIFYING)) {
		step(svc, r, now);
	} else if (is_abandoned(r)) {
		abort_because(r, "", "its CLI is gone");
		want_end(r);
	}
	if (!proposer_in_flight(svc, PROPOSER_DRILL) && (r->unsaved || now >= r->save_ns))
		drill_save(svc, r);
}

static void drills_start(struct mdm_service *svc)
{
	drills_of(svc)->since_ns = svc_now(svc);
}

const struct controller drills_controller = {
	.state_bytes = sizeof(struct svc_drills),
	.start = drills_start,
	.release = drill_forget,
	.tick = ctl_drill,
	.report = drill_status,
	.part = REPORT_LAST,
};
