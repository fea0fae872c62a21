/* SPDX-License-Identifier: MIT */
#include "tests/sim/run.h"

#include <stdlib.h>
#include <string.h>

#include "tests/sim/admin/policy.h"
#include "tests/sim/admin/regroup.h"
#include "tests/sim/admin/retention.h"
#include "tests/sim/capacity/capacity.h"
#include "tests/sim/checks/room.h"
#include "tests/sim/faults/cancel_steps.h"
#include "tests/sim/faults/integrity.h"
#include "tests/sim/faults/lost_chunk.h"
#include "tests/sim/faults/multipath.h"
#include "tests/sim/faults/scrub.h"
#include "tests/sim/load/greedy.h"
#include "tests/sim/run_int.h"
#include "tests/sim/run_shape.h"

#define DRAINS_MAX 3
#define LONG_FACTOR 8
#define WORK_WITHIN_S 600 /* for the faults and the load, which pauses between its I/Os */
#define AT_REST_WITHIN (120 * SIM_S)
#define BALANCED_WITHIN (300 * SIM_S) /* devices that were accused often wait longest */

struct run *the_run;

static bool opened_all(struct sim_cluster *c)
{
	return load_open(the_run->load);
}

static bool worked(struct sim_cluster *c)
{
	return faults_over(the_run->faults) && load_done(the_run->load) >= the_run->ops;
}

static bool all_injected(struct sim_cluster *c)
{
	return faults_over(the_run->faults);
}

static bool drained(struct sim_cluster *c)
{
	return load_drained(the_run->load);
}

/* The MDM knows the present opening of every device: nothing that happened is still to be noticed.
 */
static bool devices_known(struct sim_cluster *c)
{
	for (unsigned i = 0; i < c->shape.sdss; i++)
		for (unsigned r = 0; r < c->sds[i].reactors; r++)
			if (sim_disks_gone(c->sds[i].reactor[r].p))
				return false;
	for (unsigned i = 0; i < c->shape.sdss; i++)
		for (unsigned d = 0; d < c->shape.disks; d++) {
			uint64_t id = c->sds[i].device[d];
			const struct ash_map_device *dev = ash_map_device(c->map, id);
			const struct sds_store *store = sim_store(&c->sds[i], id);

			if (id && (!dev || !store || dev->state != PB__DEVICE_STATE__DEVICE_UP ||
				   sds_store_label(store)->incarnation != dev->incarnation ||
				   dev->sweep_below))
				return false;
		}
	return true;
}

static bool nothing_out(struct sim_cluster *c)
{
	return !checks_buffers_out(the_run->checks);
}

/* Servers of which nothing is asked tick seldom: whatever keeps one awake is a leftover, too. */
static bool all_asleep(struct sim_cluster *c)
{
	struct sds_stats stats;

	for (unsigned i = 0; i < c->shape.sdss; i++)
		for (unsigned r = 0; r < c->sds[i].reactors; r++) {
			sds_stats(c->sds[i].reactor[r].core, &stats);
			if (!stats.resting)
				return false;
		}
	return true;
}

bool at_rest(struct sim_cluster *c)
{
	for (unsigned i = 0; i < c->shape.sdss; i++)
		if (!c->sds[i].p || c->sds[i].p->paused ||
		    c->sds[i].reactor[c->sds[i].reactors - 1].p->paused)
			return false;
	for (unsigned i = 0; i < c->shape.sdcs; i++)
		if (!c->sdc[i].p)
			return false;
	if (!change_idle(the_run->change) || ash_map_next_fence(c->map, 0) ||
	    ash_map_next_tombstone(c->map, 0) || !snapshots_idle(the_run->snapshots) ||
	    !regroup_idle(c))
		return false;
	return load_idle(the_run->load) && load_open(the_run->load) && devices_known(c) &&
	       sim_all_in_sync(c);
}

static bool idle(struct sim_cluster *c)
{
	return load_idle(the_run->load);
}

/* Says what is not at rest. */
static void explain(struct run *r)
{
	struct sim_cluster *c = r->c;
	const struct hist_op *op = hist_oldest(c->history);
	char text[512];
	int n = 0;

	text[0] = 0;
	if (!snapshots_idle(r->snapshots))
		n = snprintf(text, sizeof(text), " snapshots are busy");
	else if (!regroup_idle(c))
		n = snprintf(text, sizeof(text), " a migration or split has not ended");
	else if (!change_idle(r->change))
		n = snprintf(text, sizeof(text), " a change of a volume has not ended");
	else if (ash_map_next_fence(c->map, 0) || ash_map_next_tombstone(c->map, 0))
		n = snprintf(text, sizeof(text), " a fence or tombstone is pending");
	else if (!load_open(r->load))
		n = snprintf(text, sizeof(text), " a volume is not open");
	else if (!devices_known(c))
		n = snprintf(text, sizeof(text),
			     " a device is not open as the map says, or not swept");
	else if (!sim_all_in_sync(c))
		n = snprintf(text, sizeof(text), " a PG lacks a replica or is being handed over");
	SIM_EACH_GROUP(c, pg) {
		const struct ash_row *row = sim_row(c, pg);

		for (unsigned i = 0; i < row->replicas && n < 300; i++)
			if (row->replica[i].state != ASH_REPLICA_IN_SYNC ||
			    row->primary == ASH_NO_PRIMARY) {
				n += snprintf(text + n, sizeof(text) - (size_t)n,
					      " pg%u:dev%llu=%u/p%u", pg,
					      (unsigned long long)row->replica[i].device,
					      row->replica[i].state, row->primary);
			}
	}
	sim_fail(&r->w, "liveness",
		 "not at rest %llu s after the last fault: %u I/Os in flight%s%s",
		 (unsigned long long)(AT_REST_WITHIN / SIM_S), hist_in_flight(c->history),
		 op ? ", the oldest of client " : "",
		 op ? (char[]){(char)('0' + op->client), 0} : "");
	snprintf(r->w.verdict + strlen(r->w.verdict), sizeof(r->w.verdict) - strlen(r->w.verdict),
		 "%s", text);
}

/* While groups had one copy, more could be written than there is room for twice. Then somebody has
 * to delete something, which is what the MDM's status says. */
static void make_room(struct run *r, bool again)
{
	load_pause(r->load, false);
	if (again)
		load_drain_again(r->load);
	else
		load_drain(r->load);
	if (!sim_run_until(r->c, drained, 100 * SIM_S) && !r->w.failed)
		sim_fail(&r->w, "liveness", "the full pool is not drained within 100 s");
	load_pause(r->load, true);
}

static bool within(struct run *r, bool (*done)(struct sim_cluster *c), uint64_t ns)
{
	/* A drain frees about half. With a small site down, the pool takes several times its size.
	 */
	for (unsigned drains = 0;; drains++) {
		if (r->w.failed || sim_run_until(r->c, done, ns) || r->w.failed)
			return true;
		if (drains == DRAINS_MAX || !room_is_out(r->c))
			return false;
		make_room(r, drains > 0);
	}
}

void rest(struct run *r)
{
	if (!within(r, at_rest, AT_REST_WITHIN))
		explain(r);
}

static bool none_away(struct sim_cluster *c)
{
	return upkeep_end(the_run->upkeep);
}

static void end_maintenance(struct run *r)
{
	if (!r->w.failed && !sim_run_until(r->c, none_away, 30 * SIM_S) && !r->w.failed)
		sim_fail(&r->w, "liveness", "a maintenance cannot be ended");
}

static bool made_good(struct sim_cluster *c)
{
	return loss_made_good(the_run->loss);
}

/* What one that is lost for good held is made anew on the others; then it comes back after all. */
static void without_lost(struct run *r)
{
	if (!within(r, made_good, AT_REST_WITHIN))
		sim_fail(&r->w, "liveness", "not in sync without the lost SDS after %llu s",
			 (unsigned long long)(AT_REST_WITHIN / SIM_S));
	if (!r->w.failed)
		loss_return(r->loss);
}

static bool complete(struct sim_cluster *c)
{
	return upkeep_over(the_run->upkeep) && fleet_complete(the_run->fleet);
}

static bool balanced(struct sim_cluster *c)
{
	return at_rest(c) && fleet_balanced(c);
}

/* What was not added yet is added now; then copies and primaries find their places. */
void even_out(struct run *r)
{
	if (!within(r, complete, BALANCED_WITHIN))
		sim_fail(&r->w, "liveness", "devices cannot be removed or added");
	rest(r);
	if (!within(r, balanced, BALANCED_WITHIN))
		sim_fail(&r->w, "balance", "copies are not where they belong after %llu s",
			 (unsigned long long)(BALANCED_WITHIN / SIM_S));
}

static void no_strays(struct run *r)
{
	if (!r->w.failed && !sim_run_until(r->c, loss_no_strays, 60 * SIM_S) && !r->w.failed)
		sim_fail(&r->w, "leftovers",
			 "a device holds chunks of groups without a part in them");
}

void read_everything(struct run *r)
{
	if (r->w.failed)
		return;
	sim_trace(&r->w, "event=read_all");
	load_read_all(r->load);
	if (!sim_run_until(r->c, idle, AT_REST_WITHIN) && !r->w.failed)
		explain(r);
}

void settle(void)
{
	even_out(the_run);
}

void read_all(void)
{
	read_everything(the_run);
}

static void on_stopped(void *arg)
{
	((struct run *)arg)->stopped++;
}

struct stop_item {
	struct sim_item item;
	struct run *r;
	struct sdc *sdc;
};

static void stop_run(struct sim_item *item)
{
	struct stop_item *s = sim_container(item, struct stop_item, item);

	sdc_stop(s->sdc, on_stopped, s->r);
	free(s);
}

static void stop_drop(struct sim_item *item)
{
	free(sim_container(item, struct stop_item, item));
}

static void stop(struct run *r, struct sim_proc *p, struct sdc *sdc)
{
	struct stop_item *s = calloc(1, sizeof(*s));

	s->item = (struct sim_item){.run = stop_run, .drop = stop_drop};
	s->r = r;
	s->sdc = sdc;
	sim_proc_push(p, &s->item);
}

static bool all_stopped(struct sim_cluster *c)
{
	return the_run->stopped == c->shape.sdss + sim_sdcs(c);
}

/* An orderly end: volumes closed, SDSs stopped. */
static void wind_up(struct run *r)
{
	struct sim_cluster *c = r->c;

	if (r->w.failed)
		return;
	load_close_all(r->load);
	if (!sim_run_until(c, idle, 60 * SIM_S) && !r->w.failed)
		sim_fail(&r->w, "liveness", "volumes do not close within 60 s");
	for (unsigned i = 0; i < sim_sdcs(c) && !r->w.failed; i++)
		stop(r, c->sdc[i].p, c->sdc[i].core);
	for (unsigned i = 0; i < c->shape.sdss && !r->w.failed; i++)
		sim_sds_stop(&c->sds[i], on_stopped, r);
	if (!r->w.failed && !sim_run_until(c, all_stopped, 60 * SIM_S) && !r->w.failed)
		sim_fail(&r->w, "liveness", "processes do not stop within 60 s");
}

static void secure(struct run *r, const struct sim_run_opts *opts)
{
	if (!r->security.c && ((opts->seed % 3 == 0 && !opts->canary) || opts->encryption))
		security_start(&r->security, r->c);
	if (opts->encryption)
		encryption_start(&r->encryption, r->c);
}

static unsigned length_of(const struct sim_run_opts *opts)
{
	return opts->long_seeds ? LONG_FACTOR : 1;
}

/* Their set-up waits for commands, so it precedes the faults. */
static void set_up_daemons(struct run *r, const struct sim_run_opts *opts)
{
	if (!r->w.failed && opts->targets)
		r->targets = targets_new(r->c, r->load, r->change);
	if (r->w.failed || !opts->agents)
		return;
	security_start(&r->security, r->c);
	r->agents = agents_new(r->c, r->checks);
}

static void start_operators(struct run *r, const struct sim_run_opts *opts, uint64_t faults_ns)
{
	if (r->drills)
		drills_start(r->drills, r->faults);
	if (r->snapshots)
		snapshots_start(r->snapshots, r->faults);
	if (r->sealing)
		sealing_start(r->sealing, r->faults);
	if (r->w.failed)
		return;
	if (r->targets)
		targets_start(r->targets, r->faults);
	if (r->agents)
		agents_start(r->agents, r->faults);
	if (opts->write_minimum)
		write_minimum_start(&r->write_minimum, r->c);
	if (opts->classes)
		classes_start(&r->classes, r->c, r->load);
	if (opts->upgrade)
		upgrade_start(&r->upgrade, r->c, r->faults, faults_ns);
}

static void begin(struct run *r, const struct sim_run_opts *opts)
{
	struct sim_world *w = &r->w;
	struct sim_shape shape =
		opts->regression ? regression_shape(opts->regression) : draw_shape(w, opts);
	struct load_opts load = {.ops = r->ops};
	struct fault_opts faults;

	load.depth = (unsigned)sim_between(w, 1, shape.style == STYLE_PINNED ? 10 : 6);
	load.lie = opts->canary == SIM_CANARY_LIE;
	draw_schedule(w, &shape, opts, &faults);
	faults.count *= length_of(opts);
	if (!few_kinds(opts->kinds))
		w->uptime_ns = draw_uptime_ns(w);
	r->c = sim_cluster_new(w, &shape);
	w->n.two_pools += shape.pools > 1;
	w->n.two_domains += shape.domains > 1;
	if (w->failed)
		return;
	if (opts->bad_links || (opts->kinds & 1ull << FAULT_LINK_CUT &&
				(few_kinds(opts->kinds) || sim_chance(w, 350))))
		multipath_set_up(r->c);
	/* About as long as the faults last. */
	load.think_ns = faults.count * faults.gap_ns * load.depth * shape.volumes / (r->ops + 1);
	if (opts->regression)
		faults.count = 0;
	r->load = load_new(r->c, &load);
	r->checks = checks_new(r->c, r->load);
	for (unsigned i = 0; i < shape.sdcs; i++)
		load_start(r->load, &r->c->sdc[i]);
	if (!sim_run_until(r->c, opened_all, 30 * SIM_S) && !w->failed)
		sim_fail(w, "liveness", "volumes are not open after 30 s");
	r->change = change_new(r->c, r->load);
	if (r->retains)
		retention_start(r->c);
	set_up_daemons(r, opts);
	if (!w->failed && opts->nearest)
		nearest_start(&r->nearest, r->c);
	if (!w->failed && opts->sideline)
		sideline_start(&r->sideline, r->c, r->checks);
	if (!w->failed && opts->kinds & 1ull << FAULT_LOSS)
		r->loss = loss_new(r->c, r->checks, r->load);
	faults.loss = r->loss;
	excuses_start(&r->excuses, r->c);
	r->fleet = faults.fleet = fleet_new(r->c);
	r->upkeep = faults.upkeep = upkeep_new(r->c, r->checks);
	if (!w->failed && opts->kinds & 1ull << FAULT_POLICY && sim_chance(w, 700))
		policy_change(r->c);
	if (!w->failed && opts->kinds & 1ull << FAULT_SNAPSHOTS &&
	    (few_kinds(opts->kinds) || r->retains || sim_chance(w, 600)))
		r->snapshots = snapshots_new(r->c, r->load, r->change,
					     opts->kinds & 1ull << FAULT_MDM_LOSS);
	if (!w->failed && has_caches(opts))
		r->caches = caches_new(r->c, r->checks);
	if (!w->failed && opts->sealing)
		r->sealing = sealing_new(r->c, r->checks, opts->kinds);
	if (!w->failed && opts->drills)
		r->drills = drills_new(r->c, r->checks, faults.count * faults.gap_ns);
	faults.drills = opts->drills;
	r->faults = faults_new(r->c, r->load, r->checks, r->change, &faults);
	start_operators(r, opts, faults.count * faults.gap_ns);
	r->c->fabric.bad_links = opts->bad_links;
	r->c->fabric.canary_repl = opts->canary == SIM_CANARY_REPL;
	r->c->fabric.canary_queue = opts->canary == SIM_CANARY_QUEUE;
	if (r->c->fabric
		    .canary_repl) /* it tests the history, which the flush check would precede */
		r->c->fabric.on_message = NULL;
	secure(r, opts);
}

static void inject_regression(struct run *r, const struct sim_run_opts *opts)
{
	const struct integrity t = {r->c, r->load, r->checks, settle, read_all};

	if (!opts->regression || opts->canary == SIM_CANARY_IDLE || r->w.failed)
		return;
	opts->regression->inject(&(struct loaded_cluster){r->c, r->load, r->checks, r->faults, &t});
	r->ops = 0; /* the scenario has driven the load */
}

static void saturate_during_faults(struct run *r)
{
	if (r->w.failed || !r->c->shape.greedy)
		return;
	greedy_set(r->c, r->load, true);
	sim_run_until(r->c, all_injected, 30 * SIM_S);
	greedy_set(r->c, r->load, false);
}

static void work(struct run *r)
{
	saturate_during_faults(r);
	if (!r->w.failed && !sim_run_until(r->c, worked, r->work_s * SIM_S) && !r->w.failed)
		sim_fail(&r->w, "liveness", "%llu of %llu I/Os after %u s",
			 (unsigned long long)load_done(r->load), (unsigned long long)r->ops,
			 r->work_s);
	/* A full pool gets well without it, too. */
	if (sim_chance(&r->w, 300))
		load_drain(r->load);
	if (!r->w.failed && !sim_run_until(r->c, drained, 100 * SIM_S) && !r->w.failed)
		sim_fail(&r->w, "liveness", "the full pool is not drained within 100 s");
	if (r->w.failed)
		return;
	snapshots_stop(r->snapshots);
	nearest_stop(&r->nearest);
	sideline_calm(&r->sideline);
	write_minimum_calm(&r->write_minimum);
	sealing_calm(r->sealing);
	r->c->fabric.bad_links = false;
	faults_heal(r->faults);
	caches_calm(r->caches);
	load_pause(r->load, true);
	upgrade_finish(&r->upgrade, r->load, r->change);
	classes_calm(&r->classes);
	agents_calm(r->agents);
	encryption_finish(&r->encryption);
	security_finish(&r->security);
	end_maintenance(r);
	drills_finish(r->drills);
	without_lost(r);
	targets_finish(r->targets);
	scrub_readmit_worn_out(r->c, at_rest);
	even_out(r);
	if (r->retains) {
		retention_end(r->c);
		even_out(r);
	}
	no_strays(r);
	sealing_settle(r->sealing);
	/* The SDSs learn with their next heartbeat that a migration's reservation has ended. */
	if (!r->w.failed && !sim_run_until(r->c, room_is_even, 300 * SIM_MS) && !r->w.failed)
		sim_fail(&r->w, "room", "a device is full while the pool is not");
	if (!r->w.failed && r->kinds == 1ull << FAULT_LINK_CUT)
		multipath_check_failover(r->c, r->load);
	run_scenarios_at_rest(r);
	caches_remove(r->caches);
	even_out(r);
	no_strays(r);
}

static bool merged(struct sim_cluster *c)
{
	return snapshots_idle(the_run->snapshots);
}

/* Deletes the snapshots meanwhile. The overwrite needs room, and replicas that stay. */
static void with_lost_chunk(struct run *r)
{
	if (!r->sealing || r->w.failed || !(r->kinds & 1ull << FAULT_BITROT) || has_worn_disks(r) ||
	    room_is_short(r->c) || !sim_chance(&r->w, 500) || !lost_chunk_make(r->c, r->load))
		return;
	if (r->snapshots)
		snapshots_delete_all(r->snapshots);
	lost_chunk_overwrite(r->c, r->load, merged);
	/* Its holders' errors count for an hour, and nothing defers their eviction any more. */
	scrub_readmit_sick_disks(r->c, at_rest);
	rest(r);
}

/* Snapshots have survived everything; without them each volume is down to one layer. */
static void end_snapshots(struct run *r)
{
	const struct ash_map_volume *vol = NULL;

	if (!r->snapshots || r->w.failed)
		return;
	snapshots_verify_all(r->snapshots);
	rest(r);
	if (r->w.failed)
		return;
	checks_compare_copies(r->checks);
	with_lost_chunk(r);
	snapshots_delete_all(r->snapshots);
	even_out(r);
	no_strays(r);
	while ((vol = ash_map_next_volume(r->c->map, vol ? vol->id : 0))) {
		const struct ash_map_layer *layer = ash_map_layer(r->c->map, vol->layer);

		if (layer && layer->parent)
			sim_fail(&r->w, "leftovers", "%s has several layers and no snapshot",
				 vol->name);
	}
}

static void end_caches(struct run *r)
{
	if (!caches_finish(r->caches))
		return;
	even_out(r);
	no_strays(r);
}

static void add_outcome(const struct sim_world *w, struct sim_outcome *o)
{
	o->failed = w->failed;
	o->failed_at_ns = w->failed_at;
	o->hash += w->hash;
	o->events += w->events;
	o->sim_ns += w->now;
	o->mdm_recoveries[0] += w->mdm_recoveries[0];
	o->mdm_recoveries[1] += w->mdm_recoveries[1];
#define ADD(name) o->n.name += w->n.name;
	SIM_ALL_COUNTERS(ADD)
	ADD(secondary_reads)
	ADD(encrypted_messages)
	ADD(demoted_paths)
#undef ADD
	cancel_steps_add(&o->n.steps, &w->n.steps);
	snprintf(o->check, sizeof(o->check), "%s", w->check);
	snprintf(o->verdict, sizeof(o->verdict), "%s", w->verdict);
}

static bool run_faults(const struct sim_run_opts *opts, struct sim_outcome *outcome)
{
	struct run *r = calloc(1, sizeof(*r));

	if (!r)
		abort();
	the_run = r;
	sim_world_init(&r->w, opts->seed);
	r->w.tracing = opts->trace;
	r->w.cancels_steps = opts->cancel_steps;
	r->ops = opts->ops * length_of(opts);
	r->work_s = WORK_WITHIN_S * length_of(opts);
	r->kinds = opts->kinds;
	r->closes = has_closing_scenarios(opts);
	r->retains = has_retention(opts);
	begin(r, opts);
	inject_regression(r, opts);
	work(r);
	if (!r->snapshots)
		with_lost_chunk(r);
	end_snapshots(r);
	end_caches(r);
	sealing_reverse(r->sealing);
	read_everything(r);
	sealing_settle(r->sealing);
	if (!r->w.failed)
		checks_compare_copies(r->checks);
	if (!r->w.failed)
		checks_leftovers(r->checks);
	read_everything(r);
	if (!r->w.failed && !sim_run_until(r->c, nothing_out, 5 * SIM_S) && !r->w.failed)
		sim_fail(&r->w, "leak", "%zu buffers are out at rest",
			 checks_buffers_out(r->checks));
	policy_end_scrub(r->c);
	if (!r->w.failed && !sim_run_until(r->c, all_asleep, 30 * SIM_S) && !r->w.failed)
		sim_fail(&r->w, "leftovers", "a server of which nothing is asked does not rest");
	if (!r->w.failed)
		checks_maps(r->checks);
	for (unsigned i = 0; i < sim_sdcs(r->c); i++)
		sim_sdc_count(&r->c->sdc[i]);
	wind_up(r);
	add_outcome(&r->w, outcome);
	if (r->w.failed)
		return false; /* whatever is broken shall not be taken apart */
	agents_free(r->agents);
	sealing_free(r->sealing);
	drills_free(r->drills);
	faults_free(r->faults);
	caches_free(r->caches);
	loss_free(r->loss);
	excuses_stop(&r->excuses);
	fleet_free(r->fleet);
	upkeep_free(r->upkeep);
	change_free(r->change);
	checks_free(r->checks);
	for (unsigned i = 0; i < sim_sdcs(r->c); i++)
		sim_sdc_kill(&r->c->sdc[i]);
	targets_free(r->targets);
	load_free(r->load);
	sim_cluster_free(r->c);
	snapshots_free(r->snapshots);
	sim_world_done(&r->w);
	free(r);
	return true;
}

static bool run_capacity(const struct sim_run_opts *opts, struct sim_outcome *outcome)
{
	struct sim_world *w = calloc(1, sizeof(*w));
	bool mixed = opts->layout == LAYOUT_PAIRS && opts->seed % 3 == 0;

	if (!w)
		abort();
	sim_world_init(w, opts->seed);
	w->tracing = opts->trace;
	if (opts->regression)
		regression_run_capacity(w, opts->regression, opts->canary != SIM_CANARY_IDLE);
	else if (opts->drills)
		capacity_run_drills(w, layout_of(opts), opts->sealing, opts->rehearsals);
	else if (opts->layout == LAYOUT_SITES && !opts->sealing && opts->seed % 4 == 1)
		capacity_run_site_loss(w);
	else
		capacity_run(w, mixed ? LAYOUT_MIXED : opts->layout,
			     opts->caches || opts->seed % 5 == 1, opts->sealing,
			     has_retention(opts));
	add_outcome(w, outcome);
	if (w->failed)
		return false;
	sim_world_done(w);
	free(w);
	return true;
}

static bool has_capacity_run(const struct sim_run_opts *opts)
{
	if (opts->capacity != SIM_CAPACITY_SOME)
		return true;
	if (opts->drills)
		return !opts->canary && opts->seed % 4 == 0;
	return !opts->canary && !opts->sealing && !opts->nearest && !opts->sideline &&
	       !opts->upgrade && !opts->classes && !opts->targets && !opts->agents &&
	       !opts->encryption && !few_kinds(opts->kinds) && opts->seed % 8 == 0;
}

static bool run_regression(const struct sim_run_opts *opts, struct sim_outcome *outcome)
{
	/* No fault is drawn, but with this kind the SDSs scan for disks that have returned. */
	const struct sim_run_opts own = {.seed = opts->seed,
					 .ops = opts->ops,
					 .trace = opts->trace,
					 .canary = opts->canary,
					 .regression = opts->regression,
					 .kinds = 1ULL << FAULT_PULL_DISK};
	bool passed;

	regression_begin(own.regression);
	passed = own.regression->inject ? run_faults(&own, outcome) : run_capacity(&own, outcome);
	snprintf(outcome->missing_mark, sizeof(outcome->missing_mark), "%s",
		 regression_missing_mark() ?: "");
	return passed;
}

bool sim_run(const struct sim_run_opts *opts, struct sim_outcome *ret_outcome)
{
	*ret_outcome = (struct sim_outcome){.seed = opts->seed};
	if (opts->regression)
		return run_regression(opts, ret_outcome);
	if (opts->capacity != SIM_CAPACITY_ONLY && !run_faults(opts, ret_outcome))
		return false;
	return !has_capacity_run(opts) || run_capacity(opts, ret_outcome);
}
