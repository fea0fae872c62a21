// SPDX-License-Identifier: MIT
/* ashlar drill history, show and abort: the records of the MDM, for people and for programs. */
#include "cli/drill/stored.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "cli/snapshot/snapshot.h"
#include "common/base/pb.h"
#include "common/base/size.h"
#include "common/map/loss.h"

/* ---------------------------------------------------------------- what the current map adds */

static bool has_tested_a_loss(const Pb__Drill *d)
{
	return ash_drill_phase(d, PB__DRILL_PHASE_KIND__PHASE_FAILOVER) &&
	       !ash_drill_rebalances(d->spec);
}

/* Only a newer measurement displaces that of @d, so a pool with neither has got none from it. */
static bool is_measured_since(const Pb__Pool *pool, const Pb__Drill *d)
{
	for (size_t i = 0; i < pool->n_calibrations; i++)
		if (pool->calibrations[i]->drill >= d->id ||
		    pool->calibrations[i]->unix_ms > d->started_unix_ms)
			return true;
	return false;
}

/* Return: their names, or null unless @d is a rehearsal that has ended. */
static json_t *uncalibrated_pools(const Pb__Drill *d, const Pb__Map *map)
{
	json_t *names;

	if (!map || !d->rehearsal || !has_tested_a_loss(d) || ash_drill_is_running(d))
		return json_null();
	names = json_array();
	for (size_t i = 0; i < d->rehearsal->n_copies; i++) {
		const Pb__Pool *pool =
			cli_find(map->pools, map->n_pools, d->rehearsal->copies[i]->pool);

		if (pool && !pool->table && !is_measured_since(pool, d))
			json_array_append_new(names, cli_json_text(pool->name));
	}
	return names;
}

static struct ash_loss loss_of(const Pb__DrillSpec *spec)
{
	switch (spec->kind) {
	case PB__DRILL_KIND__DRILL_SDS:
		return (struct ash_loss){PB__FAILURE_KIND__FAILURE_SDS, spec->target};
	case PB__DRILL_KIND__DRILL_FAULT_SET:
		return (struct ash_loss){PB__FAILURE_KIND__FAILURE_FAULT_SET, spec->target};
	case PB__DRILL_KIND__DRILL_SITE:
		return (struct ash_loss){PB__FAILURE_KIND__FAILURE_SITE, ash_site_id(spec->name)};
	default:
		return (struct ash_loss){0};
	}
}

/* A built-in fault leaves the MDMs on the target's servers running. Return: a constant. */
static json_t *real_loss_ends_quorum(const Pb__Drill *d, const Pb__Map *map)
{
	struct ash_losses *losses;
	bool keeps;

	if (!map || !d->spec->builtin || !has_tested_a_loss(d))
		return json_null();
	losses = ash_losses_new(map);
	keeps = ash_loss_keeps_quorum(losses, loss_of(d->spec), NULL);
	ash_losses_free(losses);
	return json_boolean(!keeps);
}

/* ---------------------------------------------------------------- programs */

static json_t *seconds(uint64_t ms)
{
	return json_real((double)ms / 1e3);
}

static json_t *text_or_null(const char *text)
{
	return *text ? cli_json_text(text) : json_null();
}

/* Times in a report count from the fault, or without one from the start. */
static json_t *after_fault(const Pb__Drill *d, uint64_t at_ms)
{
	const Pb__DrillPhase *fault = ash_drill_phase(d, PB__DRILL_PHASE_KIND__PHASE_FAILOVER);

	return json_real(((double)at_ms - (fault ? (double)fault->begin_ms : 0)) / 1e3);
}

/* A phase that is shorter than the period of the reports may have got none. */
static json_t *io_json(const Pb__DrillIo *io, uint64_t duration_ms)
{
	if (!io)
		return json_null();
	return json_pack("{s:o, s:o, s:o, s:o, s:o}", "ios", cli_json_number(io->ops), "failed_ios",
			 cli_json_number(io->errors), "iops",
			 cli_json_known(io->ops || duration_ms >= 1000, io->iops), "p99_ms",
			 io->ops ? json_real(io->p99_us / 1e3) : json_null(), "stall_ms",
			 cli_json_number(io->stall_ms));
}

static json_t *phases_json(const Pb__Drill *d)
{
	json_t *rows = json_array();

	for (size_t i = 0; i < d->n_phases; i++) {
		const Pb__DrillPhase *p = d->phases[i];

		if (d->spec->rehearsal && p->kind == PB__DRILL_PHASE_KIND__PHASE_FAILOVER)
			continue;
		json_array_append_new(rows,
				      json_pack("{s:s, s:o, s:o, s:o, s:o, s:o}", "phase",
						ash_drill_phase_name(p->kind), "begin_seconds",
						after_fault(d, p->begin_ms), "seconds",
						seconds(p->duration_ms), "applications",
						io_json(p->apps, p->duration_ms), "load",
						io_json(p->load, p->duration_ms), "copied_bytes",
						cli_json_number(p->copied_bytes)));
	}
	return rows;
}

static json_t *volumes_json(const Pb__Drill *d)
{
	json_t *rows = json_array();

	for (size_t i = 0; i < d->n_volumes; i++) {
		const Pb__DrillVolume *v = d->volumes[i];

		json_array_append_new(
			rows,
			json_pack("{s:o, s:o, s:o, s:b, s:o, s:o, s:f, s:o}", "id",
				  cli_json_number(v->volume), "name", cli_json_text(v->name),
				  "stall_ms", cli_json_number(v->stall_ms), "estimated",
				  v->estimated, "baseline_iops", cli_json_number(v->baseline_iops),
				  "iops", cli_json_number(v->iops), "p99_ms", v->p99_us / 1e3,
				  "failed_ios", cli_json_number(v->errors)));
	}
	return rows;
}

static json_t *policies_json(const Pb__Drill *d)
{
	json_t *rows = json_array();

	for (size_t i = 0; i < d->n_policies; i++) {
		const Pb__DrillPolicy *p = d->policies[i];

		json_array_append_new(rows,
				      json_pack("{s:o, s:o, s:o, s:o}", "pool",
						cli_json_text(p->pool_name), "changed_seconds",
						p->at_ms ? after_fault(d, p->at_ms) : json_null(),
						"rebuild", ash_json_policy(p->rebuild),
						"grace_seconds", seconds(p->grace_ms)));
	}
	return rows;
}

static json_t *samples_json(const Pb__Drill *d)
{
	json_t *rows = json_array();

	for (size_t i = 0; i < d->n_samples; i++) {
		const Pb__DrillSample *s = d->samples[i];

		json_array_append_new(rows,
				      json_pack("{s:o, s:o, s:f, s:o, s:o, s:o}", "seconds",
						after_fault(d, i * (uint64_t)d->sample_ms), "iops",
						cli_json_number(s->iops), "p99_ms", s->p99_us / 1e3,
						"stall_ms", cli_json_number(s->stall_ms),
						"degraded_pgs", cli_json_number(s->degraded_pgs),
						"copied_bytes", cli_json_number(s->copied_bytes)));
	}
	return rows;
}

static json_t *prediction_json(const Pb__DrillPrediction *p)
{
	if (!p)
		return json_null();
	return json_pack("{s:o, s:o, s:b, s:o, s:o, s:o}", "rebuild_seconds",
			 seconds(p->rebuild_ms), "rebuild_bytes", cli_json_number(p->rebuild_bytes),
			 "complete", p->complete, "application_percent",
			 cli_json_known(p->app_percent, p->app_percent), "bottleneck",
			 text_or_null(p->bottleneck), "basis", text_or_null(p->basis));
}

static json_t *load_json(const Pb__DrillLoad *l)
{
	if (!l)
		return json_null();
	return json_pack("{s:o, s:o, s:o, s:o, s:o}", "workload", cli_json_text(l->workload), "ios",
			 cli_json_number(l->ios), "failed_ios", cli_json_number(l->errors),
			 "wrong_sectors", cli_json_number(l->wrong_sectors), "read_back_bytes",
			 cli_json_number(l->verified_bytes));
}

static json_t *guarantees_json(const Pb__DrillGuarantees *g)
{
	if (!g)
		return json_null();
	return json_pack("{s:b, s:o, s:o, s:o, s:o}", "held", !g->missed_seconds, "volumes",
			 cli_json_number(g->volumes), "missed_seconds",
			 cli_json_number(g->missed_seconds), "failover_seconds",
			 cli_json_number(g->failover_seconds), "worst_volume",
			 text_or_null(g->worst_volume));
}

static json_t *seconds_or_null(uint64_t ms)
{
	return ms ? seconds(ms) : json_null();
}

static const char *pool_of(const Pb__DrillRehearsal *r, const Pb__DrillTrial *t)
{
	for (size_t i = 0; i < r->n_copies; i++)
		if (r->copies[i]->pool == t->pool)
			return r->copies[i]->pool_name;
	return "";
}

static json_t *trials_json(const Pb__DrillRehearsal *r)
{
	json_t *rows = json_array();
	char policy[CLI_POLICY_TEXT];

	for (size_t i = 0; i < r->n_trials; i++) {
		const Pb__DrillTrial *t = r->trials[i];

		cli_policy_text(t->policy ?: &(Pb__Policy)PB__POLICY__INIT, policy);
		json_array_append_new(
			rows,
			json_pack("{s:o, s:s, s:o, s:o, s:o, s:o, s:o}", "pool",
				  cli_json_text(pool_of(r, t)), "policy", policy,
				  "measured_seconds", seconds(t->measured_ms), "copy_bytes_per_s",
				  cli_json_known(t->measured_ms,
						 t->copied_bytes * 1000 / (t->measured_ms ?: 1)),
				  "projected_seconds", seconds_or_null(t->projected_ms),
				  "applications", io_json(t->apps, t->measured_ms), "load",
				  io_json(t->load, t->measured_ms)));
	}
	return rows;
}

/* The sums over the pools. */
static Pb__DrillCopy whole_copy(const Pb__DrillRehearsal *r)
{
	Pb__DrillCopy sum = PB__DRILL_COPY__INIT;

	for (size_t i = 0; i < r->n_copies; i++) {
		sum.bytes += r->copies[i]->bytes;
		sum.shard_bytes += r->copies[i]->shard_bytes;
	}
	return sum;
}

static json_t *rehearsal_json(const Pb__DrillRehearsal *r)
{
	if (!r)
		return json_null();
	return json_pack("{s:o, s:o, s:o, s:o}", "bytes", cli_json_number(whole_copy(r).bytes),
			 "unrehearsed_shard_bytes", cli_json_number(whole_copy(r).shard_bytes),
			 "projected_seconds", seconds_or_null(r->projected_ms), "trials",
			 trials_json(r));
}

static json_t *summary_json(const Pb__Drill *d)
{
	json_t *problems = json_array(), *all;

	for (size_t i = 0; i < d->n_problems; i++)
		json_array_append_new(problems, cli_json_text(d->problems[i]));
	all = json_pack("{s:o, s:s, s:o, s:b, s:s, s:o, s:o, s:o, s:o, s:o}", "id",
			cli_json_number(d->id), "kind", ash_drill_kind_name(d->spec->kind),
			"target", cli_json_text(d->spec->name), "builtin", d->spec->builtin,
			"state", ash_drill_state_name(d->state), "started_by",
			cli_json_text(d->started_by), "started",
			ash_json_time(d->started_unix_ms / 1000), "seconds", seconds(d->elapsed_ms),
			"abort_reason", text_or_null(d->abort_reason), "problems", problems);
	json_object_update_new(all,
			       json_pack("{s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o}", "stall_ms",
					 cli_json_number(d->stall_ms), "degraded_seconds",
					 seconds(d->degraded_ms), "unavailable_seconds",
					 seconds(d->unavailable_ms), "degraded_pgs",
					 cli_json_number(d->degraded_pgs), "rebuild_seconds",
					 d->rebuild_ms ? seconds(d->rebuild_ms) : json_null(),
					 "rebuild_bytes", cli_json_number(d->rebuild_bytes),
					 "copied_bytes", cli_json_number(d->copied_bytes),
					 "prediction", prediction_json(d->prediction)));
	json_object_set_new(all, "guarantees", guarantees_json(d->guarantees));
	json_object_set_new(all, "rehearse", json_boolean(d->spec->rehearsal));
	json_object_set_new(all, "rehearsal", rehearsal_json(d->rehearsal));
	return all;
}

json_t *drill_stored_json(const Pb__Drill *d, const Pb__Map *map)
{
	json_t *all = summary_json(d);

	json_object_update_new(
		all, json_pack("{s:o, s:o, s:b, s:o, s:o, s:o, s:o, s:o}", "deadline_seconds",
			       cli_json_known(d->spec->deadline_s, d->spec->deadline_s),
			       "max_stall_ms", cli_json_number(d->spec->max_stall_ms),
			       "without_redundancy", d->last_copy, "phases", phases_json(d),
			       "volumes", volumes_json(d), "policies", policies_json(d), "load",
			       load_json(d->load), "samples", samples_json(d)));
	json_object_set_new(all, "real_loss_ends_quorum", real_loss_ends_quorum(d, map));
	json_object_set_new(all, "uncalibrated_pools", uncalibrated_pools(d, map));
	return all;
}

/* ---------------------------------------------------------------- people */

static void table(FILE *out, json_t *rows, const struct cli_col *cols)
{
	cli_table(out, rows, cols);
	fputc('\n', out);
	json_decref(rows);
}

static void text_tables(FILE *out, const Pb__Drill *d)
{
	struct cli_col phase_cols[] = {
		{"PHASE", "phase", CLI_COL_TEXT},
		{"SECONDS", "seconds", CLI_COL_DECIMAL},
		{"COPIED", "copied_bytes", CLI_COL_SIZE},
		{"APP IOPS", "applications.iops", CLI_COL_NUMBER},
		{"P99 ms", "applications.p99_ms", CLI_COL_DECIMAL},
		{"STALL ms", "applications.stall_ms", CLI_COL_NUMBER},
		{d->load ? "LOAD IOPS" : NULL, "load.iops", CLI_COL_NUMBER},
		{"P99 ms", "load.p99_ms", CLI_COL_DECIMAL},
		{0},
	};
	static const struct cli_col volume_cols[] = {
		{"WORST-HIT VOLUME", "name", CLI_COL_TEXT},
		{"STALL ms", "stall_ms", CLI_COL_NUMBER},
		{"IOPS BEFORE", "baseline_iops", CLI_COL_NUMBER},
		{"IOPS SINCE", "iops", CLI_COL_NUMBER},
		{"P99 ms", "p99_ms", CLI_COL_DECIMAL},
		{"FAILED", "failed_ios", CLI_COL_NUMBER},
		{"ESTIMATED", "estimated", CLI_COL_FLAG},
		{0},
	};
	struct cli_col trial_cols[] = {
		{"POOL", "pool", CLI_COL_TEXT},
		{"POLICY", "policy", CLI_COL_TEXT},
		{"MEASURED s", "measured_seconds", CLI_COL_DECIMAL},
		{"COPIED/s", "copy_bytes_per_s", CLI_COL_SIZE},
		{"PROJECTED s", "projected_seconds", CLI_COL_DECIMAL},
		{"APP IOPS", "applications.iops", CLI_COL_NUMBER},
		{"P99 ms", "applications.p99_ms", CLI_COL_DECIMAL},
		{d->load && d->spec->tuning ? "LOAD IOPS" : NULL, "load.iops", CLI_COL_NUMBER},
		{"P99 ms", "load.p99_ms", CLI_COL_DECIMAL},
		{0},
	};

	table(out, phases_json(d), phase_cols);
	if (d->rehearsal && d->rehearsal->n_trials > 1)
		table(out, trials_json(d->rehearsal), trial_cols);
	if (d->n_volumes)
		table(out, volumes_json(d), volume_cols);
}

static void text_rebuild(FILE *out, const Pb__Drill *d)
{
	const Pb__DrillPrediction *p = d->prediction;
	char size[24];

	ash_size_format(d->rebuild_bytes, size, sizeof(size));
	if (d->rebuild_ms)
		fprintf(out, "Rebuild           %s in %.1f s\n", size, (double)d->rebuild_ms / 1e3);
	else if (ash_drill_phase(d, PB__DRILL_PHASE_KIND__PHASE_REBUILD))
		fprintf(out, "Rebuild           %s, not complete\n", size);
	else
		fputs("Rebuild           none\n", out);
	if (!p)
		return;
	fprintf(out, "Predicted         %s in %.1f s%s",
		ash_size_format(p->rebuild_bytes, size, sizeof(size)), (double)p->rebuild_ms / 1e3,
		p->complete ? "" : ", not complete");
	if (d->n_policies && d->policies[d->n_policies - 1]->at_ms)
		fputs(", before the policy changed", out);
	else if (d->rebuild_ms && d->rebuild_bytes < p->rebuild_bytes / 5 * 4)
		fputs(", for fully written chunks; the data was sparse", out);
	else if (d->rebuild_ms && p->rebuild_ms)
		fprintf(out, "; the rebuild took %.0f %% of that",
			100 * (double)d->rebuild_ms / (double)p->rebuild_ms);
	fputc('\n', out);
	if (*p->basis)
		fprintf(out, "Based on          %s\n", p->basis);
}

static void text_calibration(FILE *out, const Pb__Drill *d, const Pb__Map *map)
{
	json_t *pools = uncalibrated_pools(d, map);

	for (size_t i = 0; i < json_array_size(pools); i++)
		fprintf(out,
			"Not calibrated    pool \"%s\": the copy was too short or was disturbed, so predictions do not use it; see docs/failures/rehearsals.md\n",
			json_string_value(json_array_get(pools, i)));
	json_decref(pools);
}

static void text_quorum(FILE *out, const Pb__Drill *d, const Pb__Map *map)
{
	if (json_is_true(real_loss_ends_quorum(d, map)))
		fprintf(out,
			"Warning           the real loss of %s \"%s\" would end the MDM quorum, and I/O could not fail over; this %s does not test that; see `ashlar rebuild what-if`\n",
			ash_drill_noun(d->spec->kind), d->spec->name,
			d->spec->rehearsal ? "rehearsal" : "drill");
}

static void text_rehearsal(FILE *out, const Pb__Drill *d, const Pb__Map *map)
{
	const Pb__DrillRehearsal *r = d->rehearsal;
	Pb__DrillCopy all = whole_copy(r);
	char size[24];

	if (!d->rebuild_ms && r->projected_ms)
		fprintf(out, "Projected         %s in %.1f s, at the rate of this sample\n",
			ash_size_format(all.bytes, size, sizeof(size)),
			(double)r->projected_ms / 1e3);
	if (all.shard_bytes)
		fprintf(out,
			"Sealed data       the repair of %s of shards is predicted, not measured\n",
			ash_size_format(all.shard_bytes, size, sizeof(size)));
	text_calibration(out, d, map);
	fputs("Not tested        failure detection and failover; a drill with --builtin --outage 5 tests them\n",
	      out);
}

static void text_guarantees(FILE *out, const Pb__DrillGuarantees *g)
{
	if (g && g->missed_seconds)
		fprintf(out,
			"Guarantees        missed for %" PRIu64 " s after the failover, %" PRIu64
			" s of it by volume \"%s\"\n",
			g->missed_seconds, g->worst_seconds, g->worst_volume);
	else if (g)
		fprintf(out,
			"Guarantees        held for %u volume%s, apart from %" PRIu64
			" s in the failover\n",
			ASH_PLURAL(g->volumes), g->failover_seconds);
}

void drill_stored_figures(FILE *out, const Pb__Drill *d, const Pb__Map *map)
{
	const Pb__DrillPhase *fault = ash_drill_phase(d, PB__DRILL_PHASE_KIND__PHASE_FAILOVER);
	char policy[CLI_POLICY_TEXT];

	text_tables(out, d);
	if (!fault)
		return;
	if (d->n_volumes)
		fprintf(out, "Applications      stalled for at most %.1f s; the limit is %g s\n",
			d->stall_ms / 1e3, d->spec->max_stall_ms / 1e3);
	else
		fputs("Applications      had no I/O\n", out);
	text_guarantees(out, d->guarantees);
	if (ash_drill_rebalances(d->spec))
		return;
	text_rebuild(out, d);
	if (d->rehearsal)
		text_rehearsal(out, d, map);
	text_quorum(out, d, map);
	for (size_t i = 0; i < d->n_policies; i++) {
		const Pb__DrillPolicy *p = d->policies[i];

		fprintf(out, "Policy            %s in \"%s\", grace period %g s",
			cli_policy_text(p->rebuild ?: &(Pb__Policy)PB__POLICY__INIT, policy),
			p->pool_name, p->grace_ms / 1e3);
		if (p->at_ms)
			fprintf(out, ", from %+.1f s",
				((double)p->at_ms - (double)fault->begin_ms) / 1e3);
		fputc('\n', out);
	}
}

void drill_stored_text(FILE *out, const Pb__Drill *d, const Pb__Map *map)
{
	json_t *started = ash_json_time(d->started_unix_ms / 1000);
	char text[400], size[24];

	snprintf(text, sizeof(text), "%s %" PRIu64 " of %s \"%s\": %s",
		 d->spec->rehearsal ? "Rehearsal" : "Drill", d->id, ash_drill_noun(d->spec->kind),
		 d->spec->name, ash_drill_state_name(d->state));
	cli_line(out, "", text);
	for (size_t i = 0; i < d->n_problems; i++)
		cli_line(out, "  - ", d->problems[i]);
	if (*d->abort_reason && (!d->n_problems || strcmp(d->abort_reason, d->problems[0]) != 0))
		cli_line(out, "  - aborted: ", d->abort_reason);
	fprintf(out, "Started %s by %s; ", json_string_value(started) ?: "-", d->started_by);
	json_decref(started);
	if (ash_drill_rebalances(d->spec))
		fputs("protected maintenance, to measure a rebalance policy\n\n", out);
	else if (d->spec->rehearsal)
		fputs("the target keeps its replicas in sync\n\n", out);
	else if (d->spec->builtin)
		fprintf(out, "built-in fault with a deadline of %u s\n\n", d->spec->deadline_s);
	else
		fprintf(out, "%s fault by external commands\n\n",
			ash_drill_kind_name(d->spec->kind));
	drill_stored_figures(out, d, map);
	if (d->degraded_ms)
		fprintf(out, "Degraded          %u PG%s, for %.1f s\n", ASH_PLURAL(d->degraded_pgs),
			(double)d->degraded_ms / 1e3);
	if (d->unavailable_ms)
		fprintf(out, "Unavailable       some data, for %.1f s\n",
			(double)d->unavailable_ms / 1e3);
	if (!ash_drill_is_running(d) && !ash_drill_phase(d, PB__DRILL_PHASE_KIND__PHASE_RECOVERED))
		fputs("Incomplete        these figures end before the cluster had recovered\n",
		      out);
	if (d->load)
		fprintf(out,
			"Verified load     %" PRIu64 " I/Os, %" PRIu64
			" failed, %s read back, %" PRIu64 " sectors wrong\n",
			d->load->ios, d->load->errors,
			ash_size_format(d->load->verified_bytes, size, sizeof(size)),
			d->load->wrong_sectors);
}

static struct ash_error save(const char *dir, const char *name, const Pb__Drill *d,
			     const Pb__Map *map, bool json)
{
	json_t *all = json ? drill_stored_json(d, map) : NULL;
	char path[4096];
	bool bad = true;
	FILE *out;

	snprintf(path, sizeof(path), "%.4000s/%s", dir, name);
	out = fopen(path, "we");
	if (out && json)
		json_dumpf(all, out, JSON_INDENT(1) | JSON_PRESERVE_ORDER | JSON_REAL_PRECISION(6));
	else if (out)
		drill_stored_text(out, d, map);
	json_decref(all);
	if (out) {
		bad = ferror(out);
		bad |= fclose(out) != 0;
	}
	return bad ? ash_error_make(ASH_E_INVALID, "cannot write %.300s: %s", path, strerror(errno))
		   : ash_error_ok();
}

Pb__Reply *drill_stored_map(const struct cli_args *a, const Pb__Drill *d)
{
	struct ash_error err;
	Pb__Reply *reply;

	if (!d->spec->builtin)
		return NULL;
	reply = drill_query(a, "map", 0, a->timeout_ms, &err);
	if (!reply)
		cli_line(
			stderr,
			"ashlar: warning: the report does not cover the MDM quorum or the calibration: ",
			err.message);
	return reply;
}

int drill_stored_show(const struct cli_args *a, const Pb__Drill *d)
{
	const char *dir = cli_text(a, "report");
	Pb__Reply *now = drill_stored_map(a, d);
	const Pb__Map *map = now ? now->query->map : NULL;
	struct ash_error err = *dir ? drill_report_folder(dir) : ash_error_ok();
	int code;

	if (*dir && !ash_failed(&err))
		err = save(dir, "report.txt", d, map, false);
	if (*dir && !ash_failed(&err))
		err = save(dir, "report.json", d, map, true);
	if (!a->json)
		drill_stored_text(a->out, d, map);
	code = a->json ? cli_show_json(a, drill_stored_json(d, map)) : cli_written(a);
	ash_pb_free(now);
	if (ash_failed(&err))
		cli_line(stderr, "ashlar: ", err.message);
	return code ?: ash_failed(&err);
}

/* ---------------------------------------------------------------- verbs */

Pb__Reply *drill_stored_query(const struct cli_args *a, const char *what, uint64_t id,
			      struct ash_error *ret_err)
{
	Pb__Reply *reply = drill_query(a, what, id, a->timeout_ms, ret_err);

	if (!reply && ret_err->code == ASH_E_INVALID)
		*ret_err = ash_error_make(ASH_E_UNSUPPORTED,
					  "this MDM does not store drills; update the MDMs first");
	if (!reply || (reply->query->drills &&
		       (strcmp(what, "drill") != 0 || reply->query->drills->n_drills)))
		return reply;
	ash_pb_free(reply);
	*ret_err = ash_error_make(ASH_E_INTERNAL, "incomplete MDM reply to \"%s\"", what);
	return NULL;
}

int drill_list_stored(const struct cli_args *a)
{
	static const struct cli_col cols[] = {
		{"ID", "id", CLI_COL_NUMBER},
		{"STARTED", "started", CLI_COL_TEXT},
		{"KIND", "kind", CLI_COL_TEXT},
		{"TARGET", "target", CLI_COL_TEXT},
		{"REHEARSAL", "rehearse", CLI_COL_FLAG},
		{"STATE", "state", CLI_COL_TEXT},
		{"STALL ms", "stall_ms", CLI_COL_NUMBER},
		{"DEGRADED s", "degraded_seconds", CLI_COL_DECIMAL},
		{"REBUILD s", "rebuild_seconds", CLI_COL_DECIMAL},
		{"BY", "started_by", CLI_COL_TEXT},
		{0},
	};
	struct ash_error err;
	Pb__Reply *reply = drill_stored_query(a, "drills", 0, &err);
	json_t *rows;

	if (!reply)
		return cli_fail(a, &err);
	rows = json_array();
	for (size_t i = 0; i < reply->query->drills->n_drills; i++)
		json_array_append_new(rows, summary_json(reply->query->drills->drills[i]));
	ash_pb_free(reply);
	return cli_show_list(a, "drills", rows, cols);
}

int drill_show(const struct cli_args *a)
{
	struct ash_error err;
	Pb__Reply *reply = drill_stored_query(a, "drill", cli_number(a, "id"), &err);
	int code;

	if (!reply)
		return cli_fail(a, &err);
	code = drill_stored_show(a, reply->query->drills->drills[0]);
	ash_pb_free(reply);
	return code;
}

int drill_abort(const struct cli_args *a)
{
	Pb__CmdDrill c = PB__CMD_DRILL__INIT;

	c.op = PB__DRILL_OP__DRILL_ABORT;
	c.id = cli_number(a, "id");
	c.reason = cli_text(a, "reason");
	return cli_command(a, PB__COMMAND__C_DRILL, &c,
			   "drill aborted; `ashlar drill show` follows the recovery");
}
