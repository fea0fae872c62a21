// SPDX-License-Identifier: MIT
/* The workload: what comes next, and what came of it. */
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "common/base/clean.h"
#include "sdc/load/load.h"

uint64_t load_now_ns(void)
{
	struct timespec ts;

	clock_gettime(CLOCK_MONOTONIC, &ts);
	return (uint64_t)ts.tv_sec * 1000000000u + (uint64_t)ts.tv_nsec;
}

/* Greater than any of an earlier run, so that a check can tell newer from older. */
static uint64_t first_seq(void)
{
	struct timespec ts;

	clock_gettime(CLOCK_REALTIME, &ts);
	return ((uint64_t)ts.tv_sec * 1000 + (uint64_t)ts.tv_nsec / 1000000) << 20;
}

void load_say(const char *fmt, ...)
{
	char text[600];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(text, sizeof(text), fmt, ap);
	va_end(ap);
	fprintf(stderr, "%s: %s\n", program_invocation_short_name, text);
}

/* ------------------------------------------------------------ begin and end */

static void completed(struct load_slot *s, int status);

static uint64_t read_bytes(const struct load_opts *o)
{
	return o->read_bs ? o->read_bs : o->bs;
}

/* How many units are used of @bytes, and how long one is. */
static uint64_t units_of(const struct load_opts *o, uint64_t bytes, uint64_t *ret_unit_bytes)
{
	uint64_t r = read_bytes(o), small = r < o->bs ? r : o->bs, big = r < o->bs ? o->bs : r;

	if (o->size && o->size < bytes)
		bytes = o->size;
	*ret_unit_bytes = small;
	return bytes / big * (big / small);
}

static int check_sizes(const struct load *l, const struct load_opts *o)
{
	uint64_t r = read_bytes(o), big = r < o->bs ? o->bs : r;
	uint64_t blocks = l->units * l->unit_bytes / big;

	if (big % l->unit_bytes) {
		load_say(
			"reads of %llu and writes of %llu bytes: one must be a multiple of the other",
			(unsigned long long)r, (unsigned long long)o->bs);
		return 2;
	}
	if (blocks >= 2ull * o->qd)
		return 0;
	load_say(
		"%llu blocks of %llu bytes are too few for a queue depth of %u; use a bigger volume, "
		"smaller blocks or less depth",
		(unsigned long long)blocks, (unsigned long long)big, o->qd);
	return 2;
}

static void init_slots(struct load *l, const struct load_opts *o)
{
	uint64_t room = read_bytes(o) > o->bs ? read_bytes(o) : o->bs;

	l->slot = ash_xcalloc(o->qd, sizeof(*l->slot));
	for (uint32_t i = 0; i < o->qd; i++) {
		l->slot[i].load = l;
		l->slot[i].done = completed;
		l->slot[i].data = aligned_alloc(4096, (room + 4095) & ~4095ull);
		if (!l->slot[i].data)
			abort();
		load_pattern(l->slot[i].data, 0, room, 1 + i);
	}
}

int load_init(struct load *l, const struct load_opts *o, struct load_engine *e, uint64_t bytes,
	      uint64_t ops)
{
	int code;

	memset(l, 0, sizeof(*l));
	l->o = o;
	l->engine = e;
	l->ack_fd = -1;
	l->units = units_of(o, bytes, &l->unit_bytes);
	code = check_sizes(l, o);
	if (code)
		return code;
	l->next_seq = first_seq();
	ash_prng_seed(&l->rng, o->seed);
	l->last = o->verify ? ash_xcalloc(l->units, sizeof(*l->last)) : NULL;
	l->busy = o->verify ? ash_xcalloc(l->units, 1) : NULL;
	for (int i = 0; i < 3; i++)
		ash_hist_init(&l->side[i].hist);
	init_slots(l, o);
	if (o->ack_log && (l->ack_fd = load_ack_open(o->ack_log, o->bs)) < 0)
		return 2;
	l->ops_left = ops;
	return 0;
}

void load_done(struct load *l)
{
	for (uint32_t i = 0; l->slot && i < l->o->qd; i++)
		free(l->slot[i].data);
	free(l->slot);
	free(l->last);
	free(l->busy);
	load_series_free(&l->series);
	if (l->ack_fd > 0)
		close(l->ack_fd);
	l->slot = NULL;
	l->last = NULL;
	l->busy = NULL;
	l->ack_fd = -1;
}

void load_known(struct load *l, uint64_t *last)
{
	free(l->last);
	l->last = last;
}

/* The largest write up to 1 MiB that the range is a multiple of. */
static uint64_t fill_bytes(const struct load_opts *o, uint64_t unit_bytes, uint64_t span)
{
	for (uint64_t b = 1 << 20; b > unit_bytes; b /= 2)
		if (b % unit_bytes == 0 && span % b == 0 && span / b >= 2ull * o->qd)
			return b;
	return unit_bytes;
}

int load_fill(struct load *l, const struct load_opts *o, struct load_engine *e, uint64_t bytes,
	      atomic_bool *stop, uint64_t **ret_last)
{
	struct load_opts fill = {.writes = true, .verify = o->verify, .seed = o->seed};
	uint64_t unit_bytes, span = units_of(o, bytes, &unit_bytes) * unit_bytes;
	int code;

	fill.qd = o->qd < 8 ? o->qd : 8;
	fill.read_bs = unit_bytes;
	fill.bs = fill_bytes(&fill, unit_bytes, span);
	code = load_init(l, &fill, e, span, span / fill.bs);
	if (!code) {
		l->stop = stop;
		load_run(l);
		code = l->errors || l->ops_left ? 1 : 0;
		if (ret_last) {
			*ret_last = l->last;
			l->last = NULL;
		}
	}
	load_done(l);
	l->o = o;
	return code;
}

int load_read_back(struct load *l, const struct load_opts *o, struct load *before, uint64_t bytes,
		   atomic_bool *stop)
{
	struct load_opts back = {.reads = true, .verify = true, .bs = before->unit_bytes};
	uint64_t span = before->units * before->unit_bytes;
	int code;

	back.qd = o->qd < 8 ? o->qd : 8;
	back.read_bs = fill_bytes(&back, before->unit_bytes, span);
	code = load_init(l, &back, before->engine, span, span / back.read_bs);
	if (!code) {
		load_known(l, before->last);
		before->last = NULL;
		l->stop = stop;
		load_run(l);
		code = l->errors || l->mismatches || l->ops_left ? 1 : 0;
	}
	load_done(l);
	l->o = o;
	return code;
}

/* ------------------------------------------------------------ what comes next */

static uint64_t bytes_of(const struct load *l, const struct load_slot *s)
{
	return s->kind == LOAD_FLUSH ? 0 : (s->kind == LOAD_READ ? read_bytes(l->o) : l->o->bs);
}

static uint64_t offset_of(const struct load *l, const struct load_slot *s)
{
	return s->kind == LOAD_FLUSH ? 0 : s->unit * l->unit_bytes;
}

static void mark(struct load *l, const struct load_slot *s, uint8_t busy)
{
	if (l->busy && s->kind != LOAD_FLUSH)
		memset(l->busy + s->unit, busy, bytes_of(l, s) / l->unit_bytes);
}

static bool pick_place(struct load *l, struct load_slot *s)
{
	uint64_t n = bytes_of(l, s) / l->unit_bytes;

	for (int tries = 0; tries < 64; tries++) {
		if (l->o->random) {
			s->unit = ash_prng_below(&l->rng, l->units / n) * n;
		} else {
			s->unit = (l->cursor + n - 1) / n * n;
			if (s->unit + n > l->units)
				s->unit = 0;
			l->cursor = s->unit + n;
		}
		if (!l->busy || !memchr(l->busy + s->unit, 1, n))
			return true;
	}
	return false;
}

static void pick_kind(struct load *l, struct load_slot *s)
{
	const struct load_opts *o = l->o;

	if (o->reads && o->writes)
		s->kind = ash_prng_below(&l->rng, 100) < o->rwmix ? LOAD_READ : LOAD_WRITE;
	else
		s->kind = o->reads ? LOAD_READ : LOAD_WRITE;
}

static void issue(struct load *l, struct load_slot *s)
{
	const struct load_opts *o = l->o;

	s->fua = false;
	s->flying = true;
	if (o->flush_every && l->writes_since_flush >= o->flush_every) {
		l->writes_since_flush = 0;
		s->kind = LOAD_FLUSH;
	} else {
		pick_kind(l, s);
		/* With room for at least two per slot a free place is found. */
		while (!pick_place(l, s))
			;
	}
	if (s->kind == LOAD_WRITE) {
		s->fua = o->fua;
		s->seq = ++l->next_seq;
		l->writes_since_flush++;
		if (o->verify || o->ack_log)
			load_pattern(s->data, offset_of(l, s), o->bs, s->seq);
	}
	l->ops_left--;
	mark(l, s, 1);
	l->in_flight++;
	s->begun_ns = load_now_ns();
	l->engine->submit(l->engine, s, offset_of(l, s), bytes_of(l, s));
}

static void start(void *arg)
{
	struct load *l = arg;

	l->start_ns = load_now_ns();
	l->end_ns = l->start_ns + l->o->runtime_s * 1000000000ull;
	load_series_begin(&l->series, l->start_ns, l->o->slice_ms);
	for (uint32_t i = 0; i < l->o->qd && l->ops_left; i++)
		issue(l, &l->slot[i]);
}

void load_run(struct load *l)
{
	l->engine->run(l->engine, start, l);
}

/* ------------------------------------------------------------ what came of it */

static void tell_mismatch(struct load *l, uint64_t offset, uint64_t got, uint64_t want)
{
	if (l->mismatches++ < 20)
		load_say("WRONG DATA at byte %llu: found write %llu, expected %llu%s",
			 (unsigned long long)offset, (unsigned long long)got,
			 (unsigned long long)want,
			 got == UINT64_MAX ? " (damaged or misplaced)" : "");
}

static void verify(struct load *l, const struct load_slot *s)
{
	uint64_t begin = offset_of(l, s);

	for (uint64_t at = 0; at < bytes_of(l, s); at += 512) {
		uint64_t want = l->last[(begin + at) / l->unit_bytes], got;

		if (!want)
			continue; /* not written by this run: nobody knows what is right */
		got = load_sector(s->data + at, begin + at);
		if (got != want)
			tell_mismatch(l, begin + at, got, want);
	}
}

static void account(struct load *l, const struct load_slot *s, int status, uint64_t now)
{
	static const char *const name[] = {"read", "write", "flush"};
	struct load_side *side = &l->side[s->kind];

	load_series_add(&l->series, now - s->begun_ns, bytes_of(l, s), status != 0);
	if (status) {
		l->errors++;
		if (!l->first_error) {
			l->first_error = status;
			load_say("%s at byte %llu failed: %s", name[s->kind],
				 (unsigned long long)offset_of(l, s), strerror(-status));
		}
		return;
	}
	if (l->observe)
		l->observe(l->observe_arg, s->begun_ns, now - s->begun_ns);
	side->ops++;
	side->bytes += bytes_of(l, s);
	ash_hist_add(&side->hist, now - s->begun_ns);
}

/* What is where now. */
static void remember(struct load *l, const struct load_slot *s, int status)
{
	uint64_t seq = status ? 0 : s->seq; /* after an error nobody knows */

	if (!status && l->ack_fd >= 0)
		load_ack_put(l->ack_fd, offset_of(l, s) / l->o->bs, s->seq);
	for (uint64_t i = 0; l->last && i < l->o->bs / l->unit_bytes; i++)
		l->last[s->unit + i] = seq;
}

static bool go_on(const struct load *l, uint64_t now)
{
	if ((l->stop && atomic_load_explicit(l->stop, memory_order_relaxed)) || !l->ops_left ||
	    l->errors > 100)
		return false;
	return l->ops_left < UINT64_MAX / 2 || now < l->end_ns;
}

static void completed(struct load_slot *s, int status)
{
	struct load *l = s->load;
	uint64_t now = load_now_ns();

	load_series_pass(&l->series, now, l->slot, l->o->qd);
	l->in_flight--;
	s->flying = false;
	account(l, s, status, now);
	if (s->kind == LOAD_WRITE)
		remember(l, s, status);
	if (l->last && s->kind == LOAD_READ && !status)
		verify(l, s);
	mark(l, s, 0);
	if (go_on(l, now)) {
		issue(l, s);
		return;
	}
	l->stop_ns = now;
	if (l->in_flight == 0)
		l->engine->finish(l->engine);
}
