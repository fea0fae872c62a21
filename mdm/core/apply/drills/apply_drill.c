// SPDX-License-Identifier: MIT
/* The records of drills. A drill's state only advances, whichever command comes first. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "mdm/core/apply/agents/servers.h"
#include "mdm/core/apply/drills/drills.h"
#include "mdm/core/apply/replication/replication.h"
#include "mdm/core/state/gate.h"

#define STATE MDM_DRILL_STATE
#define OP MDM_DRILL_OP
#define PHASES (MDM_DRILL_PHASE(RECOVERED) + 1)

Pb__Drills *mdm_drills_touch(struct mdm_state *st)
{
	if (!st->secrets->drills)
		st->secrets->drills = ash_pb_clone(mdm_drills(st));
	return st->secrets->drills;
}

void mdm_drill_add_problem(Pb__Drill *d, const char *text)
{
	for (size_t i = 0; i < d->n_problems; i++)
		if (!strcmp(d->problems[i], text))
			return;
	if (d->n_problems >= ASH_DRILL_PROBLEMS)
		return;
	d->problems = mdm_list_grow(d->problems, d->n_problems);
	d->problems[d->n_problems++] = ash_xstrdup(text);
}

/* ---------------------------------------------------------------- checks */

static struct ash_error check_range(const char *field, const char *what, uint32_t value,
				    uint32_t min, uint32_t max, const char *unit)
{
	if (value >= min && value <= max)
		return ash_error_ok();
	return ash_error_invalid(field, "%s of %u %s is outside %u to %u %s", what, value, unit,
				 min, max, unit);
}

static struct ash_error check_times(const Pb__DrillSpec *s)
{
	struct ash_error err =
		check_range("before_s", "a baseline", s->before_s, 1, ASH_DRILL_BEFORE_MAX_S, "s");

	if (!ash_failed(&err))
		err = check_range("outage_s", "an outage", s->outage_s, 0, ASH_DRILL_OUTAGE_MAX_S,
				  "s");
	if (!ash_failed(&err))
		err = check_range("patience_s", "a recovery timeout", s->patience_s, 1,
				  ASH_DRILL_PATIENCE_MAX_S, "s");
	if (!ash_failed(&err))
		err = check_range("max_stall_ms", "a stall limit", s->max_stall_ms, 1,
				  ASH_DRILL_MAX_STALL_MAX_MS, "ms");
	if (ash_failed(&err) || !s->builtin)
		return err;
	if (s->outage_s > s->deadline_s)
		return ash_error_invalid("deadline_s|outage_s",
					 "an outage of %u s does not fit a deadline of %u s",
					 s->outage_s, s->deadline_s);
	return check_range("deadline_s", "a deadline", s->deadline_s, 1, ASH_DRILL_DEADLINE_MAX_S,
			   "s");
}

static struct ash_error check_start(const struct mdm_state *st, const Pb__CmdDrill *c)
{
	const Pb__Drill *running = mdm_drill_running(st);
	const Pb__DrillSpec *s = c->drill ? c->drill->spec : NULL;
	const Pb__DrillSchedule *schedule =
		c->schedule ? mdm_drill_schedule(st, c->schedule->name) : NULL;
	struct ash_error err;

	if (!s || (unsigned)s->kind > MDM_DRILL_KIND(SITE))
		return ash_error_invalid("kind", "the kind of drill is missing or unknown");
	err = mdm_check_rehearsal(st, s);
	if (ash_failed(&err))
		return err;
	if (!s->builtin && !s->attended)
		return ash_error_invalid("builtin", "a drill without a built-in fault needs a CLI "
						    "that runs its commands");
	if (s->builtin && c->force && !ash_drill_rebalances(s))
		return ash_error_invalid("force", "a built-in fault cannot be forced");
	if (c->schedule &&
	    (!schedule || schedule->paused || schedule->slot_unix_s >= c->schedule->slot_unix_s))
		return ash_error_make(ASH_E_STALE, "the schedule has changed");
	if (running && !c->force)
		return ash_error_make(ASH_E_STATE,
				      "another drill is running: %s %" PRIu64
				      " of %s \"%s\", started by %s; wait for it, or run `ashlar "
				      "drill abort`",
				      ash_drill_word(running), running->id,
				      ash_drill_noun(running->spec->kind), running->spec->name,
				      running->started_by);
	if (mdm_server_records(st)->n_holds && !c->force)
		return mdm_check_no_hold(st);
	return check_times(s);
}

static bool is_bounded(const Pb__Drill *d)
{
	return d->n_phases <= PHASES && d->n_samples <= ASH_DRILL_SAMPLES &&
	       d->n_volumes <= ASH_DRILL_VOLUMES && d->n_policies <= ASH_DRILL_POLICIES &&
	       d->n_problems <= ASH_DRILL_PROBLEMS;
}

static struct ash_error check_running(const struct mdm_state *st, const Pb__CmdDrill *c)
{
	const Pb__Drill *d = c->id ? mdm_drill(st, c->id) : mdm_drill_running(st);

	if (!d && c->id)
		return ash_error_make(ASH_E_NOT_FOUND,
				      "there is no drill %" PRIu64 "; see `ashlar drill history`",
				      c->id);
	if (!d)
		return ash_error_make(ASH_E_STATE, "no drill is running");
	if (c->op == OP(FINISH))
		return d->spec->attended ? ash_error_ok()
					 : ash_error_make(ASH_E_STATE,
							  "no CLI attends drill %" PRIu64, d->id);
	if (!ash_drill_is_running(d))
		return ash_error_make(ASH_E_STATE, "drill %" PRIu64 " has ended: %s", d->id,
				      ash_drill_state_name(d->state));
	if (c->op == OP(UPDATE) && (!c->drill || !is_bounded(c->drill) ||
				    !mdm_rehearsal_is_valid(d->spec, c->drill->rehearsal)))
		return ash_error_make(ASH_E_INVALID, "the drill's record is missing or too large");
	if ((c->op == OP(INJECT) || c->op == OP(RESTORED)) && d->spec->builtin)
		return ash_error_make(ASH_E_STATE, "the MDM controls the fault of drill %" PRIu64,
				      d->id);
	if (c->op == OP(INJECT) && *d->abort_reason)
		return ash_error_make(ASH_E_STATE, "drill %" PRIu64 " was aborted: %s", d->id,
				      d->abort_reason);
	return ash_error_ok();
}

static bool is_about_schedule(Pb__DrillOp op)
{
	return op == OP(SCHEDULE_CREATE) || op == OP(SCHEDULE_SET) || op == OP(SCHEDULE_DELETE) ||
	       op == OP(SKIP);
}

static struct ash_error drill_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdDrill *c = body;

	if ((unsigned)c->op > OP(LOANS))
		return ash_error_make(ASH_E_INVALID, "unknown drill operation %d", (int)c->op);
	if (c->op == OP(LOANS))
		return mdm_gate_require(st, ASH_GATE_REHEARSALS, "recording a loan");
	if (c->n_lent_pools)
		return ash_error_invalid("lent_pools", "only the MDM records loans");
	if (is_about_schedule(c->op))
		return mdm_check_drill_schedule(st, c);
	return c->op == OP(START) ? check_start(st, c) : check_running(st, c);
}

/* ---------------------------------------------------------------- states */

static void tell(struct mdm_state *st, const Pb__Drill *d, Pb__Severity severity, const char *code,
		 const char *what, const char *why)
{
	const struct mdm_kind_info *info = mdm_kind_info(mdm_drill_target_kind(d->spec->kind));
	char object[128];

	mdm_event(st, severity, code, 0, "", "%s %" PRIu64 " of %s \"%s\" %s%s%s",
		  ash_drill_word(d), d->id, ash_drill_noun(d->spec->kind), d->spec->name, what,
		  *why ? ": " : "", why);
	snprintf(object, sizeof(object), "%s:%s", info ? info->tag : "site", d->spec->name);
	mdm_set_string(&st->events[st->events_count - 1]->object, object);
	st->events[st->events_count - 1]->drill = d->id;
}

/* A rehearsal and an outage prove different things, so neither makes up for the other's failure. */
static bool would_hide_failure(const Pb__Drill *last, const Pb__Drill *d)
{
	return last && last->state == STATE(FAILED) && d->state != STATE(FAILED) &&
	       last->spec->rehearsal != d->spec->rehearsal;
}

static void note_verdict(struct mdm_state *st, const Pb__Drill *d)
{
	if (!ash_drill_phase(d, MDM_DRILL_PHASE(FAILOVER)))
		return;
	MDM_EACH(st, PB__KIND__KIND_FAULT_SET, Pb__FaultSet, set) {
		bool hit = d->spec->kind == MDM_DRILL_KIND(SITE) ? !strcmp(set->site, d->spec->name)
								 : set->id == d->spec->target;

		/* After a restore, the SDSs' maps may know more than the backup. */
		if (!hit || set->last_drill >= d->id ||
		    would_hide_failure(mdm_drill(st, set->last_drill), d))
			continue;
		set->last_drill = d->id;
		set->last_drill_unix_s = st->unix_ms / 1000;
		mdm_set_string(&set->last_drill_verdict, ash_drill_state_name(d->state));
		mdm_touch(st, PB__KIND__KIND_FAULT_SET, set);
	}
}

static void drop_buckets(Pb__DrillIo *io)
{
	if (!io)
		return;
	free(io->buckets);
	io->buckets = NULL;
	io->n_buckets = 0;
}

void mdm_drill_drop_buckets(Pb__Drill *d)
{
	for (size_t i = 0; i < d->n_phases; i++)
		drop_buckets(d->phases[i]->apps);
	for (size_t i = 0; d->rehearsal && i < d->rehearsal->n_trials; i++)
		drop_buckets(d->rehearsal->trials[i]->apps);
}

static void conclude(struct mdm_state *st, Pb__Drill *d)
{
	Pb__Drills *all = mdm_drills_touch(st);

	mdm_drill_drop_buckets(d);
	if (d->n_problems) {
		d->state = STATE(FAILED);
		all->failed++;
		tell(st, d, PB__SEVERITY__SEV_ERROR, "DRILL_FAILED", "failed", d->problems[0]);
	} else if (*d->abort_reason) {
		d->state = STATE(ABORTED);
		all->aborted++;
		tell(st, d, PB__SEVERITY__SEV_WARNING, "DRILL_ABORTED", "was aborted",
		     d->abort_reason);
	} else {
		d->state = STATE(PASSED);
		all->passed++;
		tell(st, d, PB__SEVERITY__SEV_INFO, "DRILL_PASSED", "passed", "");
	}
	note_verdict(st, d);
}

/* Any verdict in @to stands for the end of the drill. */
static void advance(struct mdm_state *st, Pb__Drill *d, Pb__DrillState to)
{
	if ((unsigned)to <= (unsigned)d->state)
		return;
	if (d->state == STATE(OUTAGE))
		tell(st, d, PB__SEVERITY__SEV_INFO, "DRILL_OUTAGE_ENDED",
		     d->spec->rehearsal ? "ends its copy" : "ends its fault", d->abort_reason);
	if (to == STATE(OUTAGE) && d->spec->rehearsal)
		tell(st, d, PB__SEVERITY__SEV_INFO, "DRILL_OUTAGE_STARTED", "begins its copy",
		     "redundancy stays intact");
	else if (to == STATE(OUTAGE))
		tell(st, d, PB__SEVERITY__SEV_WARNING, "DRILL_OUTAGE_STARTED", "injects its fault",
		     "");
	if ((unsigned)to >= STATE(PASSED))
		conclude(st, d);
	else
		d->state = to;
}

static void set_abort_reason(const struct mdm_state *st, Pb__Drill *d, const char *reason)
{
	if (*d->abort_reason)
		return;
	mdm_set_string(&d->abort_reason, reason);
	d->abort_cause = mdm_stored_cause(st, ASH_CAUSE_OTHER);
}

/* The first abort ends the fault, and the drill watches the recovery. Another one stops that. */
static void abort_drill(struct mdm_state *st, Pb__Drill *d, const char *reason)
{
	bool again = *d->abort_reason;

	set_abort_reason(st, d, *reason ? reason : "no reason given");
	if (d->state == STATE(OUTAGE) && d->spec->builtin)
		advance(st, d, STATE(RECOVERING));
	else if (d->state == STATE(OUTAGE) && !again)
		return; /* only its CLI can restore the target */
	else if (d->spec->attended && d->state != STATE(VERIFYING) && !again)
		advance(st, d, STATE(VERIFYING));
	else
		advance(st, d, STATE(ABORTED));
}

void mdm_drill_yield_to_policy(struct mdm_state *st, const Pb__CmdPoolSet *c)
{
	Pb__Drill *d = mdm_drill_running(st);
	const Pb__DrillTuning *t = d ? d->spec->tuning : NULL;
	char why[MDM_DRILL_TEXT_BYTES];

	if (!t || t->pool != c->pool || !(t->rebalance ? c->rebalance : c->rebuild) ||
	    d->state > STATE(OUTAGE) || *d->abort_reason)
		return;
	snprintf(why, sizeof(why), "the %s policy of storage pool \"%s\" was changed",
		 t->rebalance ? "rebalance" : "rebuild", mdm_pool(st, c->pool)->name);
	abort_drill(st, d, why);
	mdm_rehearsal_settle(st);
}

void mdm_drill_yield_to_fewer_replicas(struct mdm_state *st, const Pb__Pool *pool)
{
	Pb__Drill *d = mdm_drill_running(st);
	char why[MDM_DRILL_TEXT_BYTES];

	if (!d || !d->spec->rehearsal || d->state > STATE(OUTAGE) || *d->abort_reason ||
	    !mdm_drill_hits_pool(st, d, pool->id))
		return;
	snprintf(why, sizeof(why), "the replica count of storage pool \"%s\" was lowered",
		 pool->name);
	abort_drill(st, d, why);
	mdm_rehearsal_settle(st);
}

void mdm_drills_recover(struct mdm_state *st)
{
	Pb__Drill *d = mdm_drill_running(st);
	const Pb__Drills *all = mdm_drills(st);

	if (d) {
		set_abort_reason(st, d, "the MDM was recovered or restored");
		advance(st, d, STATE(ABORTED));
	}
	mdm_rehearsal_settle(st);
	for (size_t i = 0; i < all->n_schedules; i++)
		all->schedules[i]->slot_unix_s = st->unix_ms / 1000;
	MDM_EACH(st, PB__KIND__KIND_FAULT_SET, Pb__FaultSet, set)
		if (set->last_drill > mdm_drills(st)->last_id)
			mdm_drills_touch(st)->last_id = set->last_drill;
}

/* ---------------------------------------------------------------- operations */

/* A fault set's last report stays while any other one can go. */
static Pb__Drill *least_needed(const struct mdm_state *st, const Pb__Drills *all)
{
	for (size_t i = 0; i + ASH_DRILL_REPORTS / 2 < all->n_drills; i++) {
		const Pb__FaultSet *set = mdm_fault_set(st, all->drills[i]->spec->target);

		if (!set || set->last_drill != all->drills[i]->id)
			return all->drills[i];
	}
	return all->drills[0];
}

static uint64_t start(struct mdm_state *st, const Pb__CmdDrill *c)
{
	Pb__DrillSchedule *schedule =
		c->schedule ? mdm_drill_schedule(st, c->schedule->name) : NULL;
	Pb__Drill fresh = PB__DRILL__INIT, *d = mdm_drill_running(st);
	Pb__Drills *all = mdm_drills_touch(st);
	char what[MDM_DRILL_TEXT_BYTES];

	if (d) {
		set_abort_reason(st, d, "another drill was started with --force");
		advance(st, d, STATE(ABORTED));
	}
	if (all->n_drills >= ASH_DRILL_REPORTS)
		MDM_LIST_DROP(all, drills, least_needed(st, all));
	fresh.id = ++all->last_id;
	fresh.spec = c->drill->spec;
	fresh.started_by = c->drill->started_by;
	fresh.started_unix_ms = st->unix_ms;
	fresh.targets = c->drill->targets;
	fresh.n_targets = c->drill->n_targets;
	fresh.rebuildable = c->drill->rebuildable;
	fresh.last_copy = c->drill->last_copy;
	fresh.first_event = st->next_event;
	d = MDM_LIST_ADD(all, drills, &fresh);
	if (schedule) {
		schedule->slot_unix_s = c->schedule->slot_unix_s;
		schedule->last_fault_set = d->spec->target;
		schedule->last_drill = d->id;
		mdm_set_string(&schedule->skipped, "");
	}
	snprintf(what, sizeof(what), "was started by %s", d->started_by);
	tell(st, d, PB__SEVERITY__SEV_INFO, "DRILL_STARTED", what, "");
	return d->id;
}

static void update(struct mdm_state *st, const Pb__Drill *measured)
{
	Pb__Drills *all = mdm_drills_touch(st);
	Pb__Drill *old = all->drills[all->n_drills - 1], next = *measured;

	next.id = old->id;
	next.spec = old->spec;
	next.state = old->state;
	next.started_unix_ms = old->started_unix_ms;
	if (*old->abort_reason) {
		next.abort_reason = old->abort_reason;
		next.abort_cause = old->abort_cause;
	}
	all->drills[all->n_drills - 1] = ash_pb_clone(&next);
	ash_pb_free(old);
	advance(st, all->drills[all->n_drills - 1], measured->state);
}

/* The result of the load is kept even if the drill has ended without it. */
static void finish(struct mdm_state *st, Pb__Drill *d, const Pb__CmdDrill *c)
{
	if (c->load && !d->load) {
		Pb__DrillLoad totals = *c->load;

		totals.n_phases = totals.n_problems = totals.n_trials = 0;
		d->load = *totals.workload ? ash_pb_clone(&totals) : NULL;
		for (size_t i = 0; i < c->load->n_phases; i++) {
			Pb__DrillPhase *phase = ash_drill_phase(d, c->load->phases[i]->kind);

			if (phase && !phase->load)
				phase->load = ash_pb_clone(c->load->phases[i]->load);
		}
		for (size_t i = 0;
		     d->rehearsal && i < MIN(c->load->n_trials, d->rehearsal->n_trials); i++)
			if (!d->rehearsal->trials[i]->load)
				d->rehearsal->trials[i]->load = ash_pb_clone(c->load->trials[i]);
		for (size_t i = 0; i < c->load->n_problems; i++)
			mdm_drill_add_problem(d, c->load->problems[i]);
	}
	if (!ash_drill_is_running(d))
		return;
	set_abort_reason(st, d, c->reason);
	if ((d->spec->builtin || d->spec->cued) && d->state != STATE(VERIFYING))
		set_abort_reason(st, d, "its CLI has ended it early");
	advance(st, d, STATE(PASSED));
}

static void record_loans(struct mdm_state *st, const Pb__CmdDrill *c)
{
	Pb__Drills *all = mdm_drills_touch(st);

	free(all->lent_pools);
	all->n_lent_pools = c->n_lent_pools;
	all->lent_pools = ash_xcalloc(c->n_lent_pools + 1, sizeof(*all->lent_pools));
	for (size_t i = 0; i < c->n_lent_pools; i++)
		all->lent_pools[i] = c->lent_pools[i];
}

static void drill_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdDrill *c = body;
	Pb__Drill *d = c->id ? mdm_drill(st, c->id) : mdm_drill_running(st);

	if (is_about_schedule(c->op)) {
		mdm_apply_drill_schedule(st, c);
		return;
	}
	if (c->op == OP(LOANS)) {
		record_loans(st, c);
		return;
	}
	res->id = c->op == OP(START) ? start(st, c) : d->id;
	if (c->op == OP(ABORT))
		abort_drill(st, d, c->reason);
	else if (c->op == OP(INJECT))
		advance(st, d, STATE(OUTAGE));
	else if (c->op == OP(RESTORED))
		advance(st, d, STATE(RECOVERING));
	else if (c->op == OP(FINISH))
		finish(st, d, c);
	else if (c->op == OP(UPDATE))
		update(st, c->drill);
	mdm_rehearsal_settle(st);
}

const struct mdm_verb mdm_verb_drill = {drill_check, drill_apply};
