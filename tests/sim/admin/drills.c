// SPDX-License-Identifier: MIT
#include "tests/sim/admin/drills.h"

#include <stdlib.h>
#include <string.h>

#include "mdm/core/state/drills/drills.h"
#include "tests/sim/admin/drill_outlook.h"
#include "tests/sim/admin/rehearsals.h"
#include "tests/sim/checks/room.h"
#include "tests/sim/cluster/layout.h"

#define LOOK_NS (20 * SIM_MS)
#define FILLING_PCT 2	  /* of a device, open to thin volumes: with less, a drill gives way */
#define DRILLS_MAX 4	  /* among the real faults */
#define PATIENCE_S 120	  /* for the recovery */
#define DEADLINE_MAX_S 40 /* of a fault */
#define ABORT_WITHIN (2 * SIM_S)  /* of a crash */
#define OLD_ONES_END (13 * SIM_S) /* connections to hosts that lost power, at the latest */
#define DEPOSED_LEADS (5 * SIM_S) /* a leader that was cut off may confirm a fault for so long */
#define SLOW_CLOCK(ns) ((ns)*5 / 4 + SIM_S)

/* The fault of one reactor. Only the time in which that could run counts. */
struct watch {
	uint64_t drill, limit_ns, lasted_ns, unwanted_ns;
};

struct drills {
	struct sim_cluster *c;
	struct checks *checks;
	struct faults *faults; /* NULL: none are to be aimed */
	struct sim_event next, look;
	struct watch watch[SIM_SDS_MAX][SIM_REACTORS_MAX];
	unsigned asking, begun;
	uint64_t struck, judged; /* the last drill with a fault in force; with a verdict */
	uint64_t until;
	struct outlook_watch outlook;
	struct rehearsal_watch rehearsal;
	uint64_t filling_ns; /* when a device last had less than FILLING_PCT */
};

static struct drills *current; /* for sim_run_until() */

/* NULL also while no MDM leads. */
static const Pb__Drill *find(const struct drills *x, uint64_t id)
{
	const struct mdm_state *st = sim_mdm_state(x->c->mdm);
	const Pb__Drills *all = st ? mdm_drills(st) : NULL;

	for (size_t i = all ? all->n_drills : 0; i-- > 0;)
		if (!id || all->drills[i]->id == id)
			return all->drills[i];
	return NULL;
}

static const Pb__Drill *newest(const struct drills *x)
{
	return find(x, 0);
}

static bool is_target(const Pb__Drill *d, const struct sim_sds *s)
{
	for (size_t i = 0; i < d->n_targets; i++)
		if (d->targets[i]->sds == s->id)
			return true;
	return false;
}

/* ------------------------------------------------------------ how long faults last */

static void aim_fault(struct drills *x, struct sim_sds *target)
{
	struct sim_world *w = x->c->w;
	uint64_t ns = sim_below(w, sim_chance(w, 500) ? SIM_S : 12 * SIM_S);

	if (!x->faults || !sim_chance(w, 700))
		return;
	if (sim_chance(w, 300))
		faults_aim(x->faults, target, ns);
	else
		faults_hasten(x->faults, ns);
}

static void note_begin(struct drills *x, struct sim_sds *s, struct watch *watch, uint64_t id)
{
	const Pb__Drill *d = find(x, id);
	struct sim_world *w = x->c->w;

	*watch = (struct watch){.drill = id, .limit_ns = SLOW_CLOCK(DEADLINE_MAX_S * SIM_S)};
	if (!d)
		return;
	watch->limit_ns = SLOW_CLOCK(d->spec->deadline_s * SIM_S);
	if (d->spec->rehearsal)
		sim_fail(w, "drill", "a rehearsal has silenced %s", s->host.name);
	if (!is_target(d, s))
		sim_fail(w, "drill", "%s is no target of drill %llu", s->host.name,
			 (unsigned long long)id);
	if (id == x->struck)
		return;
	x->struck = id;
	x->begun++;
	w->n.drill_devices += d->spec->kind == PB__DRILL_KIND__DRILL_DEVICE;
	w->n.drill_sdss += d->spec->kind == PB__DRILL_KIND__DRILL_SDS;
	w->n.drill_fault_sets += d->spec->kind == PB__DRILL_KIND__DRILL_FAULT_SET;
	w->n.drill_sites += d->spec->kind == PB__DRILL_KIND__DRILL_SITE;
	aim_fault(x, s);
}

static void look_at(struct drills *x, struct sim_sds *s, unsigned reactor)
{
	const struct sim_reactor *r = &s->reactor[reactor];
	uint64_t id = s->p && reactor < s->reactors ? sds_fault_drill(r->core) : 0;
	struct watch *watch = &x->watch[s->index][reactor];
	const Pb__Drill *d = id ? find(x, id) : NULL;

	if (!id) {
		watch->drill = 0;
		return;
	}
	if (id != watch->drill)
		note_begin(x, s, watch, id);
	if (r->p->paused)
		return;
	watch->lasted_ns += LOOK_NS;
	watch->unwanted_ns += d && d->state != PB__DRILL_STATE__DRILL_OUTAGE ? LOOK_NS : 0;
	if (watch->lasted_ns > watch->limit_ns)
		sim_fail(x->c->w, "drill", "the fault of %s outlasts its deadline", s->host.name);
	if (watch->unwanted_ns > SLOW_CLOCK(ASH_DRILL_ORPHAN_MS * SIM_MS) + DEPOSED_LEADS)
		sim_fail(x->c->w, "drill", "the fault of %s outlasts its drill", s->host.name);
}

/* ------------------------------------------------------------ verdicts */

static bool had_event(const struct mdm_state *st, const Pb__Drill *d, const char *code)
{
	for (size_t i = 0; i < st->events_count; i++)
		if (st->events[i]->drill == d->id && !strcmp(st->events[i]->code, code))
			return true;
	return false;
}

bool drills_was_blocked(const struct mdm_state *st, const Pb__Drill *d)
{
	return had_event(st, d, "NO_PLACE") && !had_event(st, d, "PLACE_FOUND");
}

/* NULL if the record and the events of @d agree that it has passed. */
static const char *why_not_passed(const struct mdm_state *st, const Pb__Drill *d)
{
	uint64_t errors = 0;

	for (size_t i = 1; i < d->n_phases && !d->phases[0]->apps->errors; i++)
		errors += d->phases[i]->apps->errors;
	if (errors)
		return "I/Os failed";
	if (d->stall_ms > d->spec->max_stall_ms)
		return "an I/O exceeded its stall limit";
	if (d->unavailable_ms)
		return "data was unavailable";
	if (d->rebuildable && drills_was_blocked(st, d))
		return "its rebuild was blocked";
	if (d->spec->rehearsal && d->degraded_ms)
		return "it was a rehearsal, and data was degraded";
	if (d->rebuildable && !d->spec->outage_s && !d->spec->tuning &&
	    !ash_drill_phase(d, MDM_DRILL_PHASE(REBUILT)))
		return "its rebuild did not complete";
	return ash_drill_phase(d, MDM_DRILL_PHASE(RECOVERED)) ? NULL : "nothing recovered";
}

void drills_judge(struct sim_cluster *c, const Pb__Drill *d)
{
	bool passed = d->state == PB__DRILL_STATE__DRILL_PASSED;
	const char *why = passed ? why_not_passed(sim_mdm_state(c->mdm), d) : NULL;
	struct sim_world *w = c->w;

	w->n.drills_passed += passed;
	w->n.drills_aborted += d->state == PB__DRILL_STATE__DRILL_ABORTED;
	w->n.drill_rebuilds += d->rebuild_ms != 0;
	w->n.rehearsals_passed += passed && d->spec->rehearsal;
	w->n.rehearsals_failed_beside += d->spec->rehearsal && mdm_drill_met_failure(d);
	w->n.drill_trials +=
		ash_drill_is_trial(d->spec) && ash_drill_phase(d, MDM_DRILL_PHASE(FAILOVER));
	w->n.rehearsal_slices += d->rehearsal ? d->rehearsal->slice : 0;
	sim_trace(w, "event=drill_verdict drill=%llu state=%s reason=\"%s\"",
		  (unsigned long long)d->id, ash_drill_state_name(d->state),
		  d->n_problems ? d->problems[0] : d->abort_reason);
	if (why)
		sim_fail(w, "drill", "drill %llu has passed although %s", (unsigned long long)d->id,
			 why);
}

static void count_verdict(struct drills *x)
{
	const Pb__Drill *d = find(x, x->judged + 1);

	if (!d || ash_drill_is_running(d))
		return;
	x->judged = d->id;
	drills_judge(x->c, d);
	outlook_compare(x->c, &x->outlook, d);
}

static bool is_rehearsing(const struct drills *x)
{
	const Pb__Drill *d = newest(x);

	return d && d->spec->rehearsal && d->state == PB__DRILL_STATE__DRILL_OUTAGE;
}

static void note_rehearsal(struct drills *x)
{
	const Pb__Drill *d = newest(x);

	if (!is_rehearsing(x) || d->id == x->struck)
		return;
	x->struck = d->id;
	x->begun++;
	for (struct sim_sds *s = x->c->sds; s < x->c->sds + x->c->shape.sdss; s++)
		if (s->id == d->targets[0]->sds)
			aim_fault(x, s);
}

static void on_look(struct sim_event *event)
{
	struct drills *x = sim_container(event, struct drills, look);

	for (unsigned i = 0; i < x->c->shape.sdss; i++)
		for (unsigned r = 0; r < SIM_REACTORS_MAX; r++)
			look_at(x, &x->c->sds[i], r);
	if (room_is_nearly_out(x->c, FILLING_PCT))
		x->filling_ns = x->c->w->now;
	note_rehearsal(x);
	rehearsals_look(x->c, &x->rehearsal);
	count_verdict(x);
	outlook_watch(x->c, &x->outlook);
	sim_in(x->c->w, &x->look, LOOK_NS);
}

static bool any_fault(const struct drills *x)
{
	for (const struct sim_sds *s = x->c->sds; s < x->c->sds + x->c->shape.sdss; s++)
		for (unsigned r = 0; s->p && r < s->reactors; r++)
			if (sds_fault_drill(s->reactor[r].core))
				return true;
	return is_rehearsing(x);
}

/* ------------------------------------------------------------ the operator */

static void answered(void *arg, int code, uint64_t id)
{
	((struct drills *)arg)->asking--;
}

static void ask(struct drills *x, Pb__DrillOp op, Pb__DrillSpec *spec)
{
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdDrill body = PB__CMD_DRILL__INIT;
	Pb__Drill drill = PB__DRILL__INIT;

	drill.spec = spec;
	body.op = op;
	body.drill = spec ? &drill : NULL;
	cmd.c_case = PB__COMMAND__C_DRILL;
	cmd.drill = &body;
	if (spec)
		outlook_ask(x->c, &x->outlook, spec);
	x->asking++;
	sim_admin_ask(x->c, &cmd, answered, x);
}

Pb__DrillSpec drills_draw_spec(struct sim_cluster *c)
{
	const struct sim_sds *s = &c->sds[sim_below(c->w, c->shape.sdss)];
	uint64_t device = s->device[sim_below(c->w, c->shape.disks)];
	unsigned set = c->shape.fault_set_of[s->index];
	unsigned kind = (unsigned)sim_below(c->w, c->shape.sites ? 4 : 3);
	Pb__DrillSpec spec = PB__DRILL_SPEC__INIT;

	spec.builtin = true;
	spec.before_s = 1;
	spec.outage_s = sim_chance(c->w, 400) ? 0 : (uint32_t)sim_between(c->w, 1, 14);
	spec.deadline_s = DEADLINE_MAX_S;
	spec.patience_s = PATIENCE_S;
	spec.max_stall_ms = 30000;
	if (kind == 0 && device) {
		spec.kind = PB__DRILL_KIND__DRILL_DEVICE;
		spec.target = device;
	} else if (kind == 1) {
		spec.kind = PB__DRILL_KIND__DRILL_FAULT_SET;
		spec.target = c->fault_set[set];
	} else if (kind == 3) {
		spec.kind = PB__DRILL_KIND__DRILL_SITE;
		spec.name = layout_site_name(&c->shape, set);
	} else {
		spec.target = s->id;
	}
	if (c->shape.rehearses && spec.kind != PB__DRILL_KIND__DRILL_SITE)
		rehearsals_draw(c, &spec);
	return spec;
}

/* Some reach their deadline or their stall limit. */
static void start_any(struct drills *x)
{
	Pb__DrillSpec spec = drills_draw_spec(x->c);
	struct sim_world *w = x->c->w;

	if (sim_chance(w, 250))
		spec.deadline_s = spec.outage_s + (uint32_t)sim_between(w, 1, 8);
	if (sim_chance(w, 200))
		spec.max_stall_ms = (uint32_t)sim_between(w, 300, 3000);
	ask(x, PB__DRILL_OP__DRILL_START, &spec);
}

static void on_next(struct sim_event *event)
{
	struct drills *x = sim_container(event, struct drills, next);
	const Pb__Drill *d = newest(x);
	struct sim_world *w = x->c->w;

	if (d && ash_drill_is_running(d)) {
		if (sim_chance(w, 30))
			ask(x, PB__DRILL_OP__DRILL_ABORT, NULL);
	} else if (!x->asking && x->begun < DRILLS_MAX) {
		start_any(x);
	}
	sim_in(w, &x->next, sim_between(w, 100 * SIM_MS, SIM_S));
}

/* ------------------------------------------------------------ life */

static bool in_force(struct sim_cluster *c)
{
	return any_fault(current);
}

static bool waited(struct sim_cluster *c)
{
	return c->w->now >= current->until;
}

static void wait_for(struct drills *x, uint64_t ns)
{
	x->until = x->c->w->now + ns;
	if (!x->c->w->failed)
		sim_run_until(x->c, waited, 2 * ns + SIM_S);
}

static void shorten_grace(struct sim_cluster *c, uint64_t pool)
{
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdPoolSet set = PB__CMD_POOL_SET__INIT;

	set.pool = pool;
	set.rebuild_grace_ms = (uint32_t)sim_between(c->w, 1, 60) * 100;
	cmd.c_case = PB__COMMAND__C_POOL_SET;
	cmd.pool_set = &set;
	sim_admin(c, &cmd, NULL);
}

struct drills *drills_new(struct sim_cluster *c, struct checks *checks, uint64_t load_ns)
{
	struct drills *x = calloc(1, sizeof(*x));

	if (!x)
		abort();
	*x = (struct drills){.c = c, .checks = checks, .next.fn = on_next, .look.fn = on_look};
	outlook_begin(c, &x->outlook);
	current = x;
	for (unsigned i = 0; i < c->shape.pools; i++)
		shorten_grace(c, c->pool[i]);
	sim_in(c->w, &x->look, LOOK_NS);
	sim_in(c->w, &x->next, 0);
	if (sim_chance(c->w, 800) && sim_run_until(c, in_force, 10 * SIM_S)) {
		uint64_t undisturbed_ns =
			sim_below(c->w, sim_chance(c->w, 600) ? SIM_S : 12 * SIM_S);

		load_go_on(checks_load(checks), undisturbed_ns + load_ns);
		wait_for(x, undisturbed_ns);
	}
	return x;
}

void drills_start(struct drills *x, struct faults *faults)
{
	x->faults = faults;
}

void drills_free(struct drills *x)
{
	if (!x)
		return;
	outlook_end(x->c);
	sim_cancel(x->c->w, &x->next);
	sim_cancel(x->c->w, &x->look);
	free(x);
}

static bool ended(struct sim_cluster *c)
{
	const Pb__Drill *d = newest(current);

	return sim_mdm_state(c->mdm) && !current->asking && !(d && ash_drill_is_running(d)) &&
	       !any_fault(current);
}

static void await_end(struct drills *x)
{
	uint64_t most_ns = 2 * SLOW_CLOCK((DEADLINE_MAX_S + PATIENCE_S) * SIM_S);

	if (!x->c->w->failed && !sim_run_until(x->c, ended, most_ns) && !x->c->w->failed)
		sim_fail(x->c->w, "drill", "a drill has not ended after %llu s",
			 (unsigned long long)(most_ns / SIM_S));
}

void drills_finish(struct drills *x)
{
	if (!x)
		return;
	x->faults = NULL;
	sim_cancel(x->c->w, &x->next);
	await_end(x);
	wait_for(x, SIM_S); /* a start that had no answer may still be in the log */
	await_end(x);
}

/* ------------------------------------------------------------ one drill alone */

static uint64_t count_timeouts(const struct sim_cluster *c)
{
	struct sds_store_stats stats;
	uint64_t sum = 0;

	for (const struct sim_sds *s = c->sds; s < c->sds + c->shape.sdss; s++)
		for (unsigned d = 0; d < c->shape.disks; d++) {
			if (!sim_store(s, s->device[d]))
				continue;
			sds_store_stats(sim_store(s, s->device[d]), &stats);
			sum += stats.tally.ill[SDS_ILL_TIMEOUT];
		}
	return sum;
}

static bool in_outage(const struct drills *x)
{
	return newest(x) && newest(x)->state == PB__DRILL_STATE__DRILL_OUTAGE;
}

static bool released(struct sim_cluster *c)
{
	return !any_fault(current);
}

static void crash_another(struct drills *x)
{
	struct sim_cluster *c = x->c;
	struct sim_sds *s = &c->sds[sim_below(c->w, c->shape.sdss)];
	bool down[SIM_SDS_MAX] = {false};

	sim_trace(c->w, "event=crash_in_drill sds=%s target=%d", s->host.name,
		  is_target(newest(x), s));
	if (is_target(newest(x), s))
		return;
	down[s->index] = true;
	checks_going_down(x->checks, down, false);
	sim_sds_kill(s, false);
	if (!sim_run_until(c, released, ABORT_WITHIN) && !c->w->failed)
		sim_fail(c->w, "drill", "the crash of %s has not ended the fault", s->host.name);
	c->w->n.drill_crashes++;
	if (newest(x) && newest(x)->spec->rehearsal) {
		wait_for(x, 3 * SIM_S);
		rehearsals_check_served(c);
	}
	sim_sds_start_in(s, sim_below(c->w, SIM_S));
}

static void lose_mdms(struct drills *x)
{
	uint64_t most_ns = SLOW_CLOCK(ASH_DRILL_ORPHAN_MS * SIM_MS);
	bool is_rehearsal = is_rehearsing(x);
	struct sim_cluster *c = x->c;

	sim_mdm_unreachable(c->mdm, c->w->now + most_ns, sim_chance(c->w, 500));
	if (is_rehearsal)
		return; /* it has no fault to end */
	if (!sim_run_until(c, released, most_ns) && !c->w->failed)
		sim_fail(c->w, "drill", "a fault lasts although no MDM can be reached");
	c->w->n.drill_orphans++;
}

/* Return: whether the drill must still pass. */
static bool disturb(struct drills *x)
{
	struct sim_cluster *c = x->c;

	/* A rehearsal waits for neither a detection nor a grace period. */
	wait_for(x, sim_below(c->w, is_rehearsing(x) ? SIM_S : 4 * SIM_S));
	if (c->w->failed || !in_outage(x))
		return true;
	switch (sim_below(c->w, 5)) {
	case 0:
		crash_another(x);
		return false;
	case 1:
		lose_mdms(x);
		return false;
	case 2:
		sim_mdm_failover(c->mdm, false);
		return false;
	default:
		return true;
	}
}

/*
 * A drill rightly ends when it exposes a damaged block. scrub_moves_on() destroys some blocks on
 * every replica, and counts that only as moved_damaged.
 */
bool drills_may_meet_damage(const struct sim_cluster *c)
{
	const struct sim_counters *n = &c->w->n;

	return n->medium_error || n->bitrot || n->rot_while_down || n->ssd_bad_line ||
	       n->shard_damage || n->moved_damaged;
}

void drills_alone(struct drills *x)
{
	struct sim_cluster *c = x->c;
	Pb__DrillSpec spec = drills_draw_spec(c);
	uint64_t timeouts = count_timeouts(c);
	uint64_t refusals = c->w->n.nospace_seen + c->w->n.short_io_timeout;
	const Pb__Drill *d;
	uint64_t asked_ns;
	bool must_pass;

	load_flush_all(checks_load(x->checks));
	wait_for(x, OLD_ONES_END);
	if (c->w->failed)
		return;
	load_go_on(checks_load(x->checks), 15 * SIM_S);
	asked_ns = c->w->now;
	x->rehearsal = (struct rehearsal_watch){0};
	ask(x, PB__DRILL_OP__DRILL_START, &spec);
	must_pass = sim_run_until(c, in_force, 5 * SIM_S) && disturb(x);
	await_end(x);
	sim_mdm_heal(c->mdm);
	load_pause(checks_load(x->checks), true);
	d = newest(x);
	if (c->w->failed || !must_pass)
		return;
	if (d->state != PB__DRILL_STATE__DRILL_PASSED && !drills_may_meet_damage(c) &&
	    c->w->n.nospace_seen + c->w->n.short_io_timeout == refusals &&
	    !(!d->n_problems && strcasestr(d->abort_reason, "nearly full") &&
	      x->filling_ns >= asked_ns))
		sim_fail(c->w, "drill", "an undisturbed drill has %s: %s",
			 ash_drill_state_name(d->state),
			 d->n_problems ? d->problems[0] : d->abort_reason);
	if (d->spec->rehearsal && c->w->n.nospace_seen + c->w->n.short_io_timeout == refusals)
		rehearsals_check_undisturbed(c, &x->rehearsal);
	if (count_timeouts(c) > timeouts)
		sim_fail(c->w, "drill", "a drill has counted against a disk's error budget");
}
