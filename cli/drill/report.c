// SPDX-License-Identifier: MIT
/* The report of a drill, for people and for programs. */
#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "cli/drill/stored.h"
#include "common/base/size.h"

void drill_title(const struct drill_plan *p, char *buf, size_t room)
{
	const struct drill_kind_info *k = &drill_kinds[p->kind];

	if (p->rehearsed)
		snprintf(buf, room, "Rehearsal of the loss of %s \"%s\"",
			 ash_drill_noun((Pb__DrillKind)p->kind), p->name);
	else
		snprintf(buf, room, "%s \"%s\" %s", k->title, p->name,
			 p->silenced ? "goes silent" : k->fate);
}

const char *drill_verdict(const struct drill_story *s, const struct drill_facts *f)
{
	if (f->passed || f->whys)
		return f->passed ? "PASSED" : "FAILED";
	return s->stored && !atomic_load(&cli_stopped) ? "ABORTED" : "INTERRUPTED";
}

static void when(uint64_t unix_s, char *buf, size_t room)
{
	time_t t = (time_t)unix_s;
	struct tm tm;

	*buf = '\0';
	if (gmtime_r(&t, &tm))
		strftime(buf, room, "%Y-%m-%d %H:%M:%S UTC", &tm);
}

/* ---------------------------------------------------------------- people */

static void text_marks(FILE *out, const struct drill_story *s)
{
	for (int i = 0; i < MARKS; i++)
		if (s->rec->mark[i])
			fprintf(out, "  %+8.1f s  %s\n", drill_after_fault(s, s->rec->mark[i]),
				drill_mark_words(s->plan->rehearsed, (enum drill_mark)i));
	fputc('\n', out);
}

static json_t *phases_json(const struct drill_facts *f)
{
	json_t *rows = json_array();

	for (int i = 0; i < DRILL_PHASES; i++)
		if (f->phase[i].name)
			json_array_append_new(rows, drill_phase_json(&f->phase[i]));
	return rows;
}

static void text_phases(FILE *out, const struct drill_facts *f)
{
	static const struct cli_col cols[] = {
		{"PHASE", "phase", CLI_COL_TEXT},
		{"SECONDS", "seconds", CLI_COL_DECIMAL},
		{"IOPS", "iops", CLI_COL_NUMBER},
		{"P99 ms", "p99_ms", CLI_COL_DECIMAL},
		{"COPIED/s", "copy_bytes_per_s", CLI_COL_SIZE},
		{0},
	};
	json_t *rows = phases_json(f);

	cli_table(out, rows, cols);
	fputc('\n', out);
	json_decref(rows);
}

static void text_checked(FILE *out, const struct drill_story *s)
{
	char size[24];

	fprintf(out, "%llu I/Os, ", (unsigned long long)s->ios);
	fprintf(out, s->errors ? "%llu FAILED, " : "none failed, ", (unsigned long long)s->errors);
	fprintf(out, "%s read back; ", ash_size_format(s->read_back, size, sizeof(size)));
	fprintf(out, s->wrong ? "%llu sector%s WRONG\n" : "no data lost or corrupted\n",
		ASH_PLURAL((unsigned long long)s->wrong));
}

void drill_report_text(FILE *out, const struct drill_story *s, const struct drill_facts *f)
{
	char title[200], time[40], size[24], policy[CLI_POLICY_TEXT];

	drill_title(s->plan, title, sizeof(title));
	when(s->unix_s, time, sizeof(time));
	fprintf(out, "%s: %s\n", title, drill_verdict(s, f));
	for (size_t i = 0; i < f->whys; i++)
		fprintf(out, "  - %s\n", f->why[i]);
	if (s->stored && *s->stored->abort_reason && !f->whys)
		cli_line(out, "  - ", s->stored->abort_reason);
	fprintf(out, "System \"%s\", pool \"%s\", %s; verified load: %s\n", s->system,
		s->plan->pool, time, s->workload);
	fprintf(out, "Rebuild policy %s, grace period %u s\n",
		cli_policy_text(&s->plan->rebuild, policy), s->plan->grace_s);
	fprintf(out, "Rebalance policy %s\n\n", cli_policy_text(&s->plan->rebalance, policy));
	text_marks(out, s);
	text_phases(out, f);
	fprintf(out, "Longest I/O       %.0f ms, started %.1f s after the %s\n", f->longest_ms,
		f->longest_at_s, s->plan->rehearsed ? "baseline" : "fault");
	fprintf(out, "Longest stall     %.1f s\n", f->silent_ms / 1e3);
	fprintf(out, "Baseline IOPS     %.0f (±%.0f %%)\n", f->normal_iops, f->noise_percent);
	fprintf(out,
		"IOPS dip          %.0f %% in the worst second; below %d %% of baseline "
		"for %.1f s\n",
		f->dip_percent, DRILL_LOW_PERCENT, f->low_s);
	fprintf(out, "Degraded          %u of %u PGs, for %.1f s\n", f->exposed_pgs, s->rec->pgs,
		f->exposed_s);
	if (f->unserved_s > 0)
		fprintf(out, "Unavailable       some PGs, for %.1f s\n", f->unserved_s);
	fprintf(out, "Recovery traffic  %s\n",
		ash_size_format(f->copied_bytes, size, sizeof(size)));
	fputs("Checked           ", out);
	text_checked(out, s);
	if (!s->stored)
		return;
	fprintf(out, "\nStored as drill %llu, with the applications' own I/O:\n",
		(unsigned long long)s->stored->id);
	drill_stored_figures(out, s->stored, s->map);
}

/* ---------------------------------------------------------------- programs */

static json_t *marks_json(const struct drill_story *s)
{
	json_t *marks = json_object();

	for (int i = 0; i < MARKS; i++)
		json_object_set_new(marks, drill_mark_key[i],
				    s->rec->mark[i]
					    ? json_real(drill_after_fault(s, s->rec->mark[i]))
					    : json_null());
	return marks;
}

static json_t *timeline_json(const struct drill_story *s)
{
	const struct load_series *load = s->series;
	json_t *at = json_array(), *iops = json_array(), *p99 = json_array(), *max = json_array();

	for (size_t i = 0; i < load->count; i++) {
		const struct load_sample *x = &load->sample[i];

		json_array_append_new(
			at, json_real(drill_after_fault(s, load->start_ns + i * load->slice_ns)));
		json_array_append_new(iops, json_real(x->ops * 1e9 / (double)load->slice_ns));
		json_array_append_new(p99, json_real((double)x->p99 / 1e6));
		json_array_append_new(max, json_real((double)x->max / 1e6));
	}
	return json_pack("{s:o, s:o, s:o, s:o}", "seconds", at, "iops", iops, "p99_ms", p99,
			 "max_ms", max);
}

static json_t *copies_json(const struct drill_story *s)
{
	json_t *at = json_array(), *one = json_array(), *none = json_array();
	const struct drill_record *r = s->rec;

	for (size_t i = 0; i < r->looks; i++) {
		const struct drill_look *l = &r->look[i];

		if (i && i + 1 < r->looks && l->degraded == l[-1].degraded &&
		    l->failed == l[-1].failed)
			continue;
		json_array_append_new(at, json_real(drill_after_fault(s, l->at_ns)));
		json_array_append_new(one, json_integer(l->degraded));
		json_array_append_new(none, json_integer(l->failed));
	}
	return json_pack("{s:o, s:o, s:o}", "seconds", at, "one_copy_pgs", one, "no_copy_pgs",
			 none);
}

json_t *drill_report_json(const struct drill_story *s, const struct drill_facts *f)
{
	json_t *why = json_array(), *hit = json_array(), *all;

	for (size_t i = 0; i < f->whys; i++)
		json_array_append_new(why, cli_json_text(f->why[i]));
	for (size_t i = 0; i < s->plan->targets; i++)
		json_array_append_new(hit, cli_json_text(s->plan->target[i].name));
	all = json_pack("{s:s, s:s, s:o, s:o, s:s, s:o, s:s, s:s, s:o}", "kind",
			drill_kinds[s->plan->kind].name, "name", s->plan->name, "hit", hit,
			"system", cli_json_text(s->system), "pool", s->plan->pool, "unix_s",
			cli_json_number(s->unix_s), "workload", s->workload, "verdict",
			drill_verdict(s, f), "why", why);
	json_object_update_new(all,
			       json_pack("{s:f, s:f, s:f, s:f, s:f, s:f}", "longest_io_ms",
					 f->longest_ms, "no_io_ms", f->silent_ms, "normal_iops",
					 f->normal_iops, "noise_percent", f->noise_percent,
					 "dip_percent", f->dip_percent, "low_seconds", f->low_s));
	json_object_update_new(all, json_pack("{s:f, s:f, s:i, s:i, s:o}", "one_copy_seconds",
					      f->exposed_s, "no_copy_seconds", f->unserved_s,
					      "one_copy_pgs", (int)f->exposed_pgs, "pgs",
					      (int)s->rec->pgs, "copied_bytes",
					      cli_json_number(f->copied_bytes)));
	json_object_update_new(all, json_pack("{s:o, s:o, s:o, s:o, s:o, s:o, s:o}", "ios",
					      cli_json_number(s->ios), "failed_ios",
					      cli_json_number(s->errors), "wrong_sectors",
					      cli_json_number(s->wrong), "read_back_bytes",
					      cli_json_number(s->read_back), "marks", marks_json(s),
					      "load", timeline_json(s), "copies", copies_json(s)));
	json_object_update_new(all, json_pack("{s:o, s:o, s:i, s:o}", "rebuild",
					      ash_json_policy(&s->plan->rebuild), "rebalance",
					      ash_json_policy(&s->plan->rebalance), "grace_seconds",
					      (int)s->plan->grace_s, "phases", phases_json(f)));
	json_object_set_new(all, "rehearse", json_boolean(s->plan->rehearsed));
	json_object_set_new(all, "drill",
			    s->stored ? drill_stored_json(s->stored, s->map) : json_null());
	json_object_set_new(all, "events",
			    s->rec->events ? json_incref(s->rec->events) : json_array());
	return all;
}

/* ---------------------------------------------------------------- files */

enum form { TEXT, JSON, CHART };

static int save(const char *path, enum form form, const struct drill_story *s,
		const struct drill_facts *f)
{
	FILE *out = fopen(path, "we");
	bool bad;

	if (!out)
		return -errno;
	if (form == TEXT)
		drill_report_text(out, s, f);
	if (form == CHART)
		drill_chart(out, s, f);
	if (form == JSON) {
		json_t *all = drill_report_json(s, f);

		json_dumpf(all, out, JSON_INDENT(1) | JSON_PRESERVE_ORDER | JSON_REAL_PRECISION(6));
		json_decref(all);
	}
	bad = ferror(out);
	return fclose(out) || bad ? -EIO : 0;
}

struct ash_error drill_report_folder(const char *dir)
{
	char inside[4096];

	snprintf(inside, sizeof(inside), "%.4000s/.", dir); /* a file may have that name */
	if ((mkdir(dir, 0777) && errno != EEXIST) || access(inside, W_OK | X_OK))
		return ash_error_make(ASH_E_INVALID,
				      "--report: cannot write to directory %.300s: %s", dir,
				      strerror(errno));
	return ash_error_ok();
}

struct ash_error drill_report_save(const char *dir, const struct drill_story *s,
				   const struct drill_facts *f)
{
	static const struct {
		const char *name;
		enum form form;
	} files[] = {{"report.txt", TEXT}, {"report.json", JSON}, {"chart.svg", CHART}};
	char path[4096];

	for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++) {
		int err;

		snprintf(path, sizeof(path), "%.4000s/%s", dir, files[i].name);
		err = save(path, files[i].form, s, f);
		if (err)
			return ash_error_make(ASH_E_INVALID, "cannot write %.300s: %s", path,
					      strerror(-err));
	}
	return ash_error_ok();
}
