// SPDX-License-Identifier: MIT
#include "sds/shell/scan.h"

#include <errno.h>
#include <glob.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/clean.h"
#include "common/base/list.h"
#include "common/base/log.h"
#include "common/io/host/state_file.h"
#include "common/io/reactor/aside.h"
#include "sds/shell/open_disk.h"
#include "sds/shell/relabel.h"

#define SEC_NS 1000000000ull
#define WAIT_MIN_NS (2 * SEC_NS)
#define WAIT_MAX_NS (60 * SEC_NS)
#define RENAMED_NS SEC_NS /* a disk that has only changed its name is found by then */

struct seen {
	struct ash_list link;
	char *path;
	int error; /* of the last try, to tell of each only once */
	bool handed, trying;
	bool literal; /* not only a match of a wildcard */
	int relabel_error;
	uint64_t next_ns, wait_ns;
	uint64_t unrecognized_ns; /* since when it has been; 0: it is not */
};

/* One try, by a thread that knows neither the scan nor what was seen: it may outlive both. */
struct look {
	struct ash_aside aside;
	struct sds_scan *scan;
	struct seen *seen;
	char *path;
	uint64_t now_ns;
	char state_dir[ASH_STATE_PATH_BYTES];
	bool was_held, identify, literal;
	struct sds_traces traces;
	struct sds_relabel relabel;
	int result, fd;
	char message[512];
};

struct pattern {
	char *text;
	bool literal;
};

struct sds_scan {
	struct ash_reactor *r;
	void (*found)(void *arg, struct ash_disk *disk, const char *path);
	const struct sds_scan_judge *judge;
	const char *state_dir;
	void *arg;
	struct ash_list seen;
	struct pattern *pattern;
	size_t patterns;
	unsigned running;
};

struct sds_scan *sds_scan_new(struct ash_reactor *r,
			      void (*found)(void *arg, struct ash_disk *disk, const char *path),
			      void *arg)
{
	struct sds_scan *scan = ash_xcalloc(1, sizeof(*scan));

	scan->r = r;
	scan->found = found;
	scan->arg = arg;
	ash_list_init(&scan->seen);
	return scan;
}

void sds_scan_set_judge(struct sds_scan *scan, const struct sds_scan_judge *judge,
			const char *state_dir)
{
	scan->state_dir = state_dir;
	scan->judge = judge;
}

void sds_scan_free(struct sds_scan *scan)
{
	if (!scan)
		return;
	while (!ash_list_empty(&scan->seen)) {
		struct seen *s = ash_container_of(scan->seen.next, struct seen, link);

		ash_list_remove(&s->link);
		free(s->path);
		free(s);
	}
	for (size_t i = 0; i < scan->patterns; i++)
		free(scan->pattern[i].text);
	free(scan->pattern);
	free(scan);
}

static bool add(struct sds_scan *scan, const char *text, bool literal)
{
	for (size_t i = 0; i < scan->patterns; i++)
		if (scan->pattern[i].literal == literal && !strcmp(scan->pattern[i].text, text))
			return false;
	scan->pattern = ash_xrealloc(scan->pattern, (scan->patterns + 1) * sizeof(*scan->pattern));
	scan->pattern[scan->patterns++] = (struct pattern){ash_xstrdup(text), literal};
	return true;
}

bool sds_scan_add(struct sds_scan *scan, const char *path)
{
	return add(scan, path, true);
}

void sds_scan_add_pattern(struct sds_scan *scan, const char *pattern)
{
	add(scan, pattern, !strpbrk(pattern, "*?[\\"));
}

static struct seen *seen_of(struct sds_scan *scan, const char *path)
{
	struct seen *s;

	ash_list_each(l, &scan->seen) {
		s = ash_container_of(l, struct seen, link);
		if (!strcmp(s->path, path))
			return s;
	}
	s = ash_xcalloc(1, sizeof(*s));
	s->path = ash_xstrdup(path);
	s->wait_ns = WAIT_MIN_NS;
	ash_list_push_back(&scan->seen, &s->link);
	return s;
}

/* ------------------------------------------------------------ one path */

static void tell(struct seen *s, int rv, const char *why)
{
	bool usual = rv == -EBUSY || rv == -ENOENT || rv == -ENODATA;

	if (rv != s->error && !(rv == -EBUSY && s->handed))
		ash_log(usual ? ASH_LOG_INFO : ASH_LOG_WARN,
			"event=disk_not_opened path=%s error=%d why=\"%s\"", s->path, -rv, why);
	s->error = rv;
}

static bool is_unrecognized(int error)
{
	return error == -ENODATA || error == -EBADMSG || error == -EEXIST;
}

static void look(struct ash_aside *a)
{
	struct look *l = ash_container_of(a, struct look, aside);

	l->result = sds_lock_ours(l->path, l->was_held, &l->fd, l->message, sizeof(l->message));
	/* That may read 64 MiB, and a wildcard may match every disk of the host. */
	if (l->identify && is_unrecognized(l->result) &&
	    (l->literal || sds_is_recorded_medium(l->state_dir, l->path)))
		sds_read_traces(l->state_dir, l->path, l->result == -EEXIST ? l->message : NULL,
				&l->traces);
}

static void drop(struct ash_aside *a)
{
	struct look *l = ash_container_of(a, struct look, aside);

	if (l->fd >= 0)
		close(l->fd);
	free(l->path);
	free(l);
}

/* Looked at again later, and more and more seldom. */
static void let_rest(struct seen *s, uint64_t now_ns)
{
	s->next_ns = now_ns + s->wait_ns;
	s->wait_ns = s->wait_ns * 2 < WAIT_MAX_NS ? s->wait_ns * 2 : WAIT_MAX_NS;
}

static void relabel(struct ash_aside *a)
{
	struct look *l = ash_container_of(a, struct look, aside);

	l->result = sds_relabel(l->state_dir, l->path, &l->relabel, l->message, sizeof(l->message));
}

static void relabelled(struct ash_aside *a)
{
	struct look *l = ash_container_of(a, struct look, aside);
	unsigned long long device = l->relabel.label.device;
	struct seen *s = l->seen;

	l->scan->running--;
	s->trying = false;
	if (!l->result) {
		ash_log(ASH_LOG_WARN, "event=label_rebuilt path=%s device=%llu", s->path, device);
		s->next_ns = 0;
	} else if (l->result != s->relabel_error) {
		ash_log(ASH_LOG_ERROR, "event=label_not_rebuilt path=%s device=%llu why=\"%s\"",
			s->path, device, l->message);
	}
	s->relabel_error = l->result;
	drop(a);
}

/* Return: a thread has taken @l over, to rebuild the disk's label. */
static bool judge(struct sds_scan *scan, struct look *l)
{
	const struct sds_traces *t = &l->traces;

	if (l->now_ns < l->seen->unrecognized_ns + RENAMED_NS)
		l->traces.anonymous.count = 0;
	if (!(t->owners.count + t->media.count + t->tables.count + t->anonymous.count) ||
	    !scan->judge->unrecognized(scan->arg, l->path, &l->traces, &l->relabel))
		return false;
	l->aside = (struct ash_aside){.work = relabel, .done = relabelled, .drop = drop};
	if (ash_aside_start(scan->r, &l->aside))
		return false;
	l->seen->trying = true;
	scan->running++;
	return true;
}

static void looked(struct ash_aside *a)
{
	struct look *l = ash_container_of(a, struct look, aside);
	struct sds_scan *scan = l->scan;
	struct seen *s = l->seen;
	struct ash_error err = {0};
	struct ash_disk *disk = NULL;
	uint64_t now_ns = l->now_ns;
	int rv = l->result;

	scan->running--;
	s->trying = false;
	if (rv)
		tell(s, rv, l->message);
	if (is_unrecognized(rv))
		let_rest(s, now_ns);
	if (!is_unrecognized(rv))
		s->unrecognized_ns = 0;
	else if (!s->unrecognized_ns)
		s->unrecognized_ns = now_ns;
	if (judge(scan, l))
		return;
	drop(a); /* the reactor takes the same lock in this very turn */
	if (rv)
		return;
	rv = ash_reactor_disk_open(scan->r, s->path, 0, -1, &disk, &err);
	if (rv) {
		tell(s, rv, err.message);
		return;
	}
	s->error = 0;
	let_rest(s, now_ns);
	s->handed = true;
	scan->found(scan->arg, disk, s->path);
}

/* Locking fails while anybody holds the disk, this process included: so one in use is left alone.
 */
static void try_path(struct sds_scan *scan, struct seen *s, uint64_t now_ns)
{
	struct look *l;

	if (s->trying || now_ns < s->next_ns || ash_reactor_disk_is_open(scan->r, s->path))
		return;
	l = ash_xcalloc(1, sizeof(*l));
	l->aside = (struct ash_aside){.work = look, .done = looked, .drop = drop};
	l->scan = scan;
	l->seen = s;
	l->path = ash_xstrdup(s->path);
	l->now_ns = now_ns;
	l->was_held = s->error == -EBUSY;
	l->literal = s->literal;
	l->identify = scan->judge && scan->judge->misses_disk(scan->arg);
	if (l->identify)
		snprintf(l->state_dir, sizeof(l->state_dir), "%s", scan->state_dir);
	l->fd = -1;
	if (ash_aside_start(scan->r, &l->aside)) {
		drop(&l->aside);
		return; /* the next round tries again */
	}
	s->trying = true;
	scan->running++;
}

/* ------------------------------------------------------------ rounds */

/* Once per pattern: it may well match later, when a disk is plugged in. */
static void warn_no_match(struct sds_scan *scan, const char *pattern)
{
	struct seen *s = seen_of(scan, pattern);

	if (!s->error)
		ash_log(ASH_LOG_WARN, "event=devices_no_match pattern=\"%s\"", pattern);
	s->error = -ENOENT;
}

static void try_pattern(struct sds_scan *scan, struct pattern pattern, uint64_t now_ns)
{
	glob_t g;

	/* A plain path is not looked at by glob(), which would wait for a disk that hangs. */
	if (pattern.literal) {
		struct seen *s = seen_of(scan, pattern.text);

		s->literal = true;
		try_path(scan, s, now_ns);
		return;
	}
	if (glob(pattern.text, GLOB_NOSORT, NULL, &g) == 0)
		for (size_t i = 0; i < g.gl_pathc; i++)
			try_path(scan, seen_of(scan, g.gl_pathv[i]), now_ns);
	else
		warn_no_match(scan, pattern.text);
	globfree(&g);
}

unsigned sds_scan_run(struct sds_scan *scan, uint64_t now_ns)
{
	unsigned soon = 0;

	for (size_t i = 0; i < scan->patterns; i++)
		try_pattern(scan, scan->pattern[i], now_ns);
	ash_list_each(l, &scan->seen) {
		const struct seen *s = ash_container_of(l, struct seen, link);

		soon += s->trying || (s->error == -EBUSY && !s->handed);
	}
	return soon;
}

unsigned sds_scan_running(const struct sds_scan *scan)
{
	return scan->running;
}

void sds_scan_retry(struct sds_scan *scan, const char *path)
{
	seen_of(scan, path)->next_ns = 0;
}

void sds_scan_retry_unrecognized(struct sds_scan *scan)
{
	ash_list_each(l, &scan->seen) {
		struct seen *s = ash_container_of(l, struct seen, link);

		if (is_unrecognized(s->error)) {
			s->next_ns = 0;
			s->wait_ns = WAIT_MIN_NS;
		}
	}
}

void sds_scan_reset_backoff(struct sds_scan *scan)
{
	ash_list_each(l, &scan->seen) {
		struct seen *s = ash_container_of(l, struct seen, link);

		s->next_ns = 0;
		s->wait_ns = WAIT_MIN_NS;
	}
}
