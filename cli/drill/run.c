// SPDX-License-Identifier: MIT
/* A drill as its CLI sees it: the plan, the verified load and the report. */
#include "cli/drill/run.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>
#include <unistd.h>

#include "cli/drill/run_int.h"
#include "common/base/clean.h"
#include "common/base/gate.h"
#include "common/base/pb.h"
#include "common/base/size.h"

#define SLICE_MS 100
#define PAUSE_MS 50 /* between two questions to the MDM */
#define SIZE_BYTES (256ull << 20)
#define FLUSH_EVERY 1000 /* writes */
#define SETTLE_MS 5000
#define LOAD_END_S 60 /* for its last I/Os */

static uint32_t seconds_of(const struct cli_args *a, const char *option, uint32_t otherwise)
{
	return cli_given(a, option) ? (uint32_t)cli_number(a, option) : otherwise;
}

void drill_say(const struct drill *d, const char *text)
{
	uint64_t fault = d->rec.mark[MARK_FAULT];

	if (fault)
		fprintf(stderr, "%+7.1f s  %s\n", (double)(load_now_ns() - fault) / 1e9, text);
	else
		fprintf(stderr, "           %s\n", text);
}

void drill_trouble(struct drill *d, const char *text)
{
	drill_say(d, text);
	if (!*d->story.trouble)
		snprintf(d->story.trouble, sizeof(d->story.trouble), "%s", text);
}

/* ---------------------------------------------------------------- what will happen */

/* The MDM records one drill at a time, and --force may add a second fault to an external one. */
static bool can_record(const struct drill *d, const Pb__Map *map, const Pb__QueryReply *status)
{
	const Pb__Drill *other = ash_drill_running(status->drills);

	if (other && !other->spec->builtin && !*other->abort_reason && cli_given(d->a, "force")) {
		fputs("ashlar: another drill is running, so this one will not be stored\n", stderr);
		return false;
	}
	return d->rebalance ? ash_gate_has(ASH_GATE_OF(map->system), ASH_GATE_REHEARSALS)
			    : map->system->features & ASH_GATE_DRILLS;
}

/* Asks of the MDM only what it knows: an older one would ignore the other fields. */
static void complete_spec(struct drill *d)
{
	if (d->overrides && d->rebalance)
		d->spec.builtin = d->spec.rehearsal = true;
	d->spec.cued = d->overrides && !d->spec.builtin;
	d->spec.tuning = d->overrides || d->spec.rehearsal ? d->tuning : NULL;
	if (!d->tuning || d->plan.rehearsed || !d->overrides)
		return;
	*(d->rebalance ? &d->plan.rebalance : &d->plan.rebuild) = *d->tuning->candidates[0];
	if (!d->rebalance && d->plan.kind != DRILL_DEVICE)
		d->plan.grace_s = ASH_DRILL_TRIAL_GRACE_MS / 1000;
}

/* @ret_load: a refusal that only concerns the load. */
static struct ash_error plan_once(struct drill *d, struct ash_error *ret_load)
{
	const struct cli_args *a = d->a;
	const char *pool = cli_given(a, "pool") ? cli_text(a, "pool") : NULL;
	enum drill_kind kind = (enum drill_kind)cli_number(a, "kind");
	struct ash_error err;
	Pb__Reply *map = drill_query(a, "map", 0, a->timeout_ms, &err), *status = NULL,
		  *mdms = NULL;

	if (map)
		status = drill_query(a, "status", 0, a->timeout_ms, &err);
	if (status)
		mdms = drill_query(a, "mdm", 0, a->timeout_ms, &err);
	if (mdms) {
		snprintf(d->system, sizeof(d->system), "%s", map->query->map->system->name);
		err = drill_plan_make(map->query->map, kind, cli_text(a, "name"), pool,
				      cli_text(a, "protection-domain"), status->query->leader,
				      &d->plan);
		d->recorded = d->spec.builtin || can_record(d, map->query->map, status->query);
		d->overrides = d->recorded && ash_gate_has(ASH_GATE_OF(map->query->map->system),
							   ASH_GATE_REHEARSALS);
		if (!ash_failed(&err) && !cli_given(a, "force") && !d->spec.builtin) {
			err = drill_plan_check(&d->plan, map->query->map, status->query,
					       mdms->query);
			if (ash_failed(&err))
				ash_error_wrap(&err, "drill refused (--force overrides): ");
		}
		if (!ash_failed(&err) && !cli_given(a, "force") && !cli_given(a, "no-load"))
			*ret_load = drill_plan_check_load(&d->plan, status->query,
							  d->scratch.size_bytes);
	}
	if (map)
		pb__reply__free_unpacked(map, NULL);
	if (status)
		pb__reply__free_unpacked(status, NULL);
	if (mdms)
		pb__reply__free_unpacked(mdms, NULL);
	return err;
}

/* The MDM knows of other drills, and judges a built-in fault itself. */
static struct ash_error ask_mdm(struct drill *d, FILE *out)
{
	struct ash_error err;

	d->spec.name = d->plan.name;
	if (d->plan.kind != DRILL_FAULT_SET && d->plan.kind != DRILL_SITE)
		d->spec.target = d->plan.target[0].id;
	if (!d->tuning)
		drill_fit_deadline(d->a, &d->spec);
	err = d->recorded ? drill_link_check(d->a, &d->spec, out) : ash_error_ok();
	if (err.code == ASH_E_STATE && !d->spec.builtin)
		ash_error_wrap(&err, "drill refused (--force overrides): ");
	return err;
}

static bool can_heal(const struct drill *d)
{
	return d->plan.kind != DRILL_MDM && d->plan.healable;
}

static const char *why_no_rebuild(const struct drill *d)
{
	return d->plan.narrows ? "a rebuild would rewrite sealed chunks with fewer data shards"
			       : "too few fault units or sites remain for a rebuild";
}

static struct ash_error check_tuning(const struct drill *d)
{
	if (d->plan.other_pools)
		return ash_error_make(
			ASH_E_STATE,
			"\"%s\" has devices outside pool \"%s\", whose copying would distort "
			"the result; choose another target, or `drill tune device`",
			d->plan.name, d->plan.pool);
	if (!d->plan.rehearsed && !can_heal(d))
		return ash_error_make(ASH_E_STATE, "cannot tune with \"%s\": without it, %s",
				      d->plan.name, why_no_rebuild(d));
	return ash_error_ok();
}

/* What is about to settle by itself, like an MDM that has just started, is waited for. */
static struct ash_error make_plan(struct drill *d)
{
	const struct timespec pause = {.tv_nsec = 4 * PAUSE_MS * 1000000L};
	uint64_t end_ms = cli_now_ms() + SETTLE_MS;
	struct ash_error load = ash_error_ok(), err = plan_once(d, &load);

	while (err.code == ASH_E_STATE && cli_now_ms() < end_ms) {
		nanosleep(&pause, NULL);
		drill_plan_done(&d->plan);
		err = plan_once(d, &load);
	}
	d->plan.silenced = d->spec.builtin;
	d->plan.rehearsed = d->spec.rehearsal;
	/* A built-in fault spares a site's MDMs, which come last. */
	while (d->spec.builtin && d->plan.targets && d->plan.target[d->plan.targets - 1].is_mdm)
		d->plan.targets--;
	complete_spec(d);
	if (!ash_failed(&err) && d->tuning)
		err = check_tuning(d);
	if (!ash_failed(&err))
		err = ask_mdm(d, NULL);
	return ash_failed(&err) ? err : load;
}

static void tell_plan(struct drill *d, FILE *out)
{
	char title[200], size[24];

	drill_title(&d->plan, title, sizeof(title));
	fprintf(out, "Drill: %s\n", title);
	if (!cli_given(d->a, "no-start-check") && !d->spec.builtin)
		fputs("  0. check the start command by running it on the healthy target\n", out);
	fprintf(out, "  1. load on a new volume of %s in pool \"%s\": %s\n",
		ash_size_format(d->scratch.size_bytes, size, sizeof(size)), d->plan.pool,
		d->workload);
	if (d->spec.builtin) {
		fputs("  2. ", out);
		ask_mdm(d, out);
		return;
	}
	for (size_t i = 0; i < d->plan.targets; i++)
		fprintf(out, "  2. stop: %s\n", d->stop[i]);
	if (cli_given(d->a, "outage"))
		fprintf(out, "  3. wait %u s\n", seconds_of(d->a, "outage", 0));
	else if (d->plan.kind == DRILL_MDM)
		fprintf(out,
			d->plan.leads ? "  3. wait until another MDM has been leader for %d s\n"
				      : "  3. wait %d s; another MDM is already leader\n",
			ASH_DRILL_MDM_OUTAGE_S);
	else if (can_heal(d))
		fprintf(out, "  3. wait for the rebuild, which starts %u s after the fault\n",
			d->plan.grace_s);
	else
		fprintf(out, "  3. wait %d s; %s\n", ASH_DRILL_UNHEALABLE_S, why_no_rebuild(d));
	for (size_t i = 0; i < d->plan.targets; i++)
		fprintf(out, "  4. start: %s\n", d->start[i]);
	fputs("  5. wait for the resync, verify all written data, delete the volume\n", out);
	if (d->plan.pgs)
		fprintf(out,
			"Clients may stall for a few seconds. %u PG%s will be degraded until recovery completes;\n"
			"a second failure during that time can make them unavailable.\n",
			ASH_PLURAL(d->plan.pgs));
	if (d->plan.shards)
		fputs("Sealed chunks will lack shards too; recovery includes their repair.\n", out);
}

static char **maintenance_command(const struct drill *d, const char *verb)
{
	char **list = ash_xcalloc(1, sizeof(*list)), arguments[160];

	snprintf(arguments, sizeof(arguments), "sds %s --sds %s", verb, d->plan.name);
	list[0] = drill_self_command(d->a, arguments);
	return list;
}

static struct ash_error find_commands(struct drill *d)
{
	struct ash_error err;

	if (d->spec.builtin)
		return ash_error_ok();
	if (d->rebalance) {
		d->stop = maintenance_command(d, "enter-maintenance --protected");
		d->start = maintenance_command(d, "exit-maintenance");
		return ash_error_ok();
	}
	err = drill_means_load(d->a, &d->means);
	if (!ash_failed(&err))
		err = drill_means_commands(&d->means, &d->plan, "stop", &d->stop);
	if (!ash_failed(&err))
		err = drill_means_commands(&d->means, &d->plan, "start", &d->start);
	return err;
}

/* Start commands are idempotent, so a typo or a missing SSH key shows before it can do harm. */
static struct ash_error check_start(const struct drill *d)
{
	struct ash_error err;

	if (d->rebalance || d->spec.builtin || cli_given(d->a, "no-start-check"))
		return ash_error_ok();
	drill_say(d, "checking the start command");
	err = drill_act(d->start, d->plan.targets);
	if (ash_failed(&err))
		ash_error_wrap(
			&err,
			"nothing was stopped (--no-start-check overrides): the start command ");
	return err;
}

struct ash_error drill_prepare(struct drill *d)
{
	const struct cli_args *a = d->a;
	const char *workload = cli_given(a, "workload") ? cli_text(a, "workload") : "randrw";
	struct ash_error err;

	if (d->rebalance && cli_number(a, "kind") != DRILL_SDS)
		return ash_error_make(ASH_E_USAGE, "drill tune: --rebalance needs the kind sds");
	err = drill_check_usage(a, d->tuning);
	if (ash_failed(&err))
		return err;
	d->spec = drill_spec_of(a);
	d->opts = (struct load_opts){.mdms = a->mdms,
				     .verify = true,
				     .flush_every = FLUSH_EVERY,
				     .slice_ms = SLICE_MS,
				     .runtime_s = 1u << 30};
	bench_profile_use(bench_profile(workload), &d->opts);
	if (cli_given(a, "queue-depth"))
		d->opts.qd = (uint32_t)cli_number(a, "queue-depth");
	snprintf(d->workload, sizeof(d->workload), "%s, queue depth %u",
		 bench_profile(workload)->help, d->opts.qd);
	d->scratch.size_bytes = cli_given(a, "size") ? cli_number(a, "size") : SIZE_BYTES;
	err = make_plan(d);
	if (!ash_failed(&err))
		err = find_commands(d);
	if (!ash_failed(&err) && cli_given(a, "report") && !cli_given(a, "dry-run"))
		err = drill_report_folder(cli_text(a, "report"));
	return err;
}

/* ---------------------------------------------------------------- load */

static void *load_thread(void *arg)
{
	struct drill *d = arg;

	load_run(&d->load);
	atomic_store(&d->load_ended, true);
	return NULL;
}

static int load_begin(struct drill *d)
{
	struct load_opts o = d->opts;
	uint64_t *last = NULL;
	int code;

	o.volume = d->scratch.volume;
	o.guid = d->scratch.guid;
	d->engine = load_engine_ashlar;
	code = d->engine.open(&d->engine, &o, d->opts.qd, &d->volume_bytes);
	if (code)
		return code;
	d->engine_open = true;
	drill_say(d, "prefilling the volume");
	code = load_fill(&d->load, &d->opts, &d->engine, d->volume_bytes, &cli_stopped, &last);
	if (!code)
		code = load_init(&d->load, &d->opts, &d->engine, d->volume_bytes, UINT64_MAX);
	if (code) {
		free(last);
		return code;
	}
	load_known(&d->load, last);
	d->load.observe = drill_phase_observe;
	d->load.observe_arg = &d->rec;
	d->load.stop = &d->load_stop;
	d->running = !pthread_create(&d->thread, NULL, load_thread, d);
	return d->running ? 0 : 4;
}

static void read_back(struct drill *d)
{
	static struct load back;

	if (atomic_load(&cli_stopped))
		return;
	drill_say(d, "verifying all written data");
	d->story.read_back_done =
		!load_read_back(&back, &d->opts, &d->load, d->volume_bytes, &cli_stopped);
	d->story.read_back = back.side[LOAD_READ].bytes;
	d->story.errors += back.errors;
	d->story.wrong += back.mismatches;
}

/* Ends the load. Without an end to its I/O the volume cannot be closed, so it is left open then. */
static void stop_load(struct drill *d)
{
	struct timespec end;

	atomic_store(&d->load_stop, true);
	clock_gettime(CLOCK_REALTIME, &end);
	end.tv_sec += LOAD_END_S;
	d->running = pthread_timedjoin_np(d->thread, NULL, &end) != 0;
	d->engine_open = !d->running;
}

static void load_end(struct drill *d)
{
	stop_load(d);
	/* If it still runs it waits: its counters stand still. */
	d->story.ios = d->load.side[LOAD_READ].ops + d->load.side[LOAD_WRITE].ops;
	d->story.errors = d->load.errors;
	d->story.wrong = d->load.mismatches;
	if (d->running)
		drill_trouble(d, "in-flight I/O did not complete");
	else
		read_back(d);
}

/* ---------------------------------------------------------------- following the MDM */

/* An older MDM would fail a built-in trial at its deadline. */
static bool ends_trial_itself(const struct drill *d)
{
	return d->tuning && d->spec.builtin && !d->spec.tuning;
}

static uint32_t rebuild_limit_s(const struct drill *d)
{
	return d->plan.grace_s + seconds_of(d->a, "patience", ASH_DRILL_PATIENCE_S);
}

const char *drill_enough(struct drill *d)
{
	if (atomic_load(&d->load_ended) && !*d->story.trouble)
		drill_trouble(d, "the workload stopped early");
	if (atomic_load(&cli_stopped))
		return "the command was interrupted";
	if (atomic_load(&d->load_ended))
		return "the verified load has stopped";
	if (*d->story.trouble)
		return d->story.trouble;
	return atomic_load(&d->link.aborted) ? "the MDM has aborted the drill" : NULL;
}

static void on_phase(void *arg, Pb__DrillPhaseKind kind, uint64_t age_ms)
{
	struct drill *d = arg;
	enum drill_mark m = (enum drill_mark)(kind - 1);
	uint64_t ns = load_now_ns() - age_ms * 1000000, restored_ns = d->rec.mark[MARK_RETURN];

	/* cues.c marks its commands. An MDM that does not lead has no failover. */
	if (d->rec.mark[m] || (d->stop && (m == MARK_FAULT || m == MARK_RETURN)) ||
	    (m == MARK_NOTICED && d->plan.kind == DRILL_MDM && !d->plan.leads))
		return;
	for (int i = 0; i < (int)m; i++)
		ns = d->rec.mark[i] >= ns ? d->rec.mark[i] + 1 : ns;
	if (m < MARK_RETURN && restored_ns && ns >= restored_ns)
		return;
	d->rec.mark[m] = ns;
	if (!d->rebalance)
		drill_say(d, drill_mark_words(d->spec.rehearsal, m));
}

static const char *on_pause(void *arg)
{
	const struct timespec pause = {.tv_nsec = PAUSE_MS * 1000000L};
	struct drill *d = arg;
	uint64_t fault_ns = d->rec.mark[MARK_FAULT];

	nanosleep(&pause, NULL);
	drill_watch_look(&d->watch);
	d->timed_out |= ends_trial_itself(d) && fault_ns && !d->rec.mark[MARK_REBUILT] &&
			!d->rec.mark[MARK_RETURN] &&
			load_now_ns() >= fault_ns + rebuild_limit_s(d) * 1000000000ull;
	return d->timed_out ? "the trial has timed out" : drill_enough(d);
}

static void on_slice(void *arg, int candidate)
{
	drill_slices_switch(&((struct drill *)arg)->rec.slices, candidate, load_now_ns());
}

static void follow(struct drill *d)
{
	struct drill_follower f = {
		.phase = on_phase, .pause = on_pause, .arg = d, .slice = on_slice};
	struct ash_error err;

	if (d->stop) {
		f.obey = drill_obey;
		f.lost_s = ASH_DRILL_NOTICE_S + d->spec.outage_s +
			   seconds_of(d->a, "patience", ASH_DRILL_PATIENCE_S);
	}
	if (d->stand_in)
		f.fetch = drill_stand_in_fetch;
	err = drill_follow(&d->link, &f);
	if (ash_failed(&err))
		drill_trouble(d, err.message);
	drill_restore(d);
}

/* ---------------------------------------------------------------- the report */

static int report(struct drill *d)
{
	const struct cli_args *a = d->a;
	struct drill_facts facts = d->facts;
	struct ash_error err = ash_error_ok();

	if (cli_given(a, "report"))
		err = drill_report_save(cli_text(a, "report"), &d->story, &facts);
	if (a->json) {
		if (cli_show_json(a, drill_report_json(&d->story, &facts)))
			return 4;
	} else {
		fputc('\n', a->out);
		drill_report_text(a->out, &d->story, &facts);
		if (cli_given(a, "report") && !ash_failed(&err))
			fprintf(a->out, "\nReport: %s/report.txt, report.json, chart.svg\n",
				cli_text(a, "report"));
		if (cli_written(a))
			return 4;
	}
	if (ash_failed(&err)) {
		fprintf(stderr, "ashlar: %s\n", err.message);
		return 1;
	}
	return facts.passed ? 0 : 1;
}

/* The plan was checked before others could see that we are here. */
static struct ash_error still_alone(const struct drill *d)
{
	struct ash_error err;
	Pb__Reply *map = drill_query(d->a, "map", 0, d->a->timeout_ms, &err);

	if (map && !cli_given(d->a, "force"))
		err = drill_plan_alone(map->query->map, d->scratch.sdc);
	if (map)
		pb__reply__free_unpacked(map, NULL);
	return err;
}

static int refuse(const struct drill *d, const struct ash_error *err)
{
	if (!d->tuning)
		return cli_fail(d->a, err);
	cli_line(stderr, "ashlar: ", err->message);
	return 1;
}

static struct ash_error announce(struct drill *d)
{
	d->spec.load_volume = d->scratch.volume_id;
	if (ends_trial_itself(d))
		d->spec.deadline_s =
			MIN(rebuild_limit_s(d) + ASH_DRILL_NOTICE_S, ASH_DRILL_DEADLINE_MAX_S);
	return d->recorded ? drill_link_start(&d->link, d->a, &d->spec) : ash_error_ok();
}

static void conclude(struct drill *d)
{
	d->story.interrupted =
		atomic_load(&cli_stopped) || (atomic_load(&d->link.aborted) && !d->timed_out);
	drill_facts_find(&d->story, &d->facts);
	d->story.stored = d->stored = drill_link_conclude(&d->link, &d->story, &d->facts);
	d->map_after = d->stored ? drill_stored_map(d->a, d->stored) : NULL;
	d->story.map = d->map_after ? d->map_after->query->map : NULL;
	if (!d->stored || !*d->stored->abort_reason || d->timed_out)
		return;
	d->facts.passed = false;
	if (!(d->tuning && d->plan.rehearsed) && (!d->rec.mark[MARK_FAULT] || d->tuning))
		cli_line(stderr, "ashlar: the drill was aborted: ", d->stored->abort_reason);
}

int drill_execute(struct drill *d)
{
	uint64_t bytes = d->scratch.size_bytes;
	struct ash_error err;
	int code;

	err = check_start(d);
	if (!ash_failed(&err))
		err = drill_watch_begin(&d->watch, d->a, &d->rec);
	if (!ash_failed(&err) && d->stop && !d->spec.cued)
		err = drill_stand_in_begin(d);
	if (!ash_failed(&err))
		err = cli_scratch_make_temporary(d->a, "drill", d->plan.pool, d->plan.domain, bytes,
						 &d->scratch);
	if (!ash_failed(&err))
		err = still_alone(d);
	if (ash_failed(&err))
		return refuse(d, &err);
	code = load_begin(d);
	if (code && d->load.errors && d->a->json && !d->tuning)
		cli_show_json(d->a, json_pack("{s:o}", "prefill_errors",
					      cli_json_number(d->load.errors)));
	if (code)
		return code;
	d->story = (struct drill_story){
		.plan = &d->plan,
		.rec = &d->rec,
		.series = &d->load.series,
		.workload = d->workload,
		.system = d->system,
		.unix_s = (uint64_t)time(NULL),
		.max_stall_ms = seconds_of(d->a, "max-stall", 10) * 1000,
		.builtin = d->spec.builtin,
	};
	err = announce(d);
	if (ash_failed(&err)) {
		stop_load(d);
		return refuse(d, &err);
	}
	drill_say(d, "workload started");
	follow(d);
	load_end(d);
	drill_watch_events(&d->watch);
	conclude(d);
	return d->rec.mark[MARK_FAULT] ? 0 : 1;
}

void drill_clean_up(struct drill *d)
{
	if (d->engine_open)
		d->engine.close(&d->engine);
	cli_scratch_remove(d->a, &d->scratch);
	if (!d->running)
		load_done(&d->load);
	drill_watch_end(&d->watch);
	free(d->rec.look);
	free(d->stand_in);
	ash_pb_free(d->stored);
	ash_pb_free(d->map_after);
	json_decref(d->rec.events);
	drill_commands_free(d->stop, d->plan.targets);
	drill_commands_free(d->start, d->plan.targets);
	drill_means_done(&d->means);
	drill_plan_done(&d->plan);
	if (d->guard >= 0) /* it shall try once more */
		close(d->guard);
}

int drill_run(const struct cli_args *a)
{
	static struct drill d;
	struct ash_error err;
	int code = 0;

	d.a = a;
	d.guard = -1;
	cli_log_less();
	if (cli_given(a, "no-load") || cli_given(a, "detach"))
		return drill_run_unloaded(a);
	err = drill_prepare(&d);
	if (ash_failed(&err)) {
		code = cli_fail(a, &err);
	} else {
		tell_plan(&d, a->json || !cli_given(a, "dry-run") ? stderr : a->out);
		if (!cli_given(a, "dry-run")) {
			cli_stop_catch(DRILL_STOPPING, false);
			code = drill_execute(&d);
			if (!code)
				code = report(&d);
		}
	}
	drill_clean_up(&d);
	return code;
}
