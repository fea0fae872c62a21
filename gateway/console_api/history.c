// SPDX-License-Identifier: MIT
#include "gateway/console_api/history.h"

#include <math.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/clean.h"

#define TIERS 3
#define POINTS 750 /* per tier: an hour, a day and a month, and a little more */
#define FORECAST_MIN_S 600
#define FORECAST_MAX_S (7 * 86400ll)
#define FORECAST_PARTS 5
#define AGE_MAX_S (3650 * 86400ll)

enum { IOPS, BYTES, MEAN, P99, IO_VALUES };
enum {
	TAKEN = 2 * IO_VALUES,
	USABLE,
	COPIED,
	DEGRADED = COPIED + GW_COPY_KINDS,
	UNAVAILABLE,
	VALUES
};

static const int64_t step_s[TIERS] = {5, 120, 3600};
/* Also the order in the saved file; new columns go at the end. */
static const char *const columns[1 + VALUES] = {
	"age",	      "readIops",    "readBytes",  "readMeanUs", "readP99Us", "writeIops",
	"writeBytes", "writeMeanUs", "writeP99Us", "taken",	 "usable",    "rebuild",
	"rebalance",  "migration",   "degraded",   "unavailable"};

struct point {
	int64_t time_s;
	float value[VALUES]; /* NAN: unknown */
};

/*
 * Histograms are summed until a step ends, so a point has the true p99 of its whole step. Degraded
 * and unavailable data are the step's peak, so a short outage stays visible.
 */
struct tier {
	struct point ring[POINTS];
	size_t next, count;
	struct gw_history_sample sum;
	unsigned samples;
	int64_t last_s;
};

struct series {
	uint64_t id;
	int64_t active_s; /* its last I/O */
	struct tier tier[];
};

struct gw_history {
	struct series *series[GW_HISTORY_RECENT_SERIES];
	size_t count;
	bool recent;
};

static unsigned tiers_of(const struct gw_history *h)
{
	return h->recent ? 1 : TIERS;
}

struct gw_history *gw_history_new(void)
{
	return ash_xcalloc(1, sizeof(struct gw_history));
}

struct gw_history *gw_history_new_recent(void)
{
	struct gw_history *h = gw_history_new();

	h->recent = true;
	return h;
}

void gw_history_free(struct gw_history *h)
{
	for (size_t i = 0; i < h->count; i++)
		free(h->series[i]);
	free(h);
}

static struct series *find(const struct gw_history *h, uint64_t id)
{
	for (size_t i = 0; i < h->count; i++)
		if (h->series[i]->id == id)
			return h->series[i];
	return NULL;
}

static struct series *find_or_add(struct gw_history *h, uint64_t id)
{
	struct series *s = find(h, id);

	if (s || h->count == (h->recent ? GW_HISTORY_RECENT_SERIES : GW_HISTORY_SERIES))
		return s;
	s = ash_xcalloc(1, sizeof(*s) + tiers_of(h) * sizeof(*s->tier));
	s->id = id;
	h->series[h->count++] = s;
	return s;
}

bool gw_history_is_active(const struct gw_history *h, uint64_t id, int64_t now_s)
{
	const struct series *s = find(h, id);

	return s && now_s - s->active_s < step_s[0] * POINTS;
}

void gw_history_prune(struct gw_history *h, bool (*keep)(const void *arg, uint64_t id),
		      const void *arg)
{
	for (size_t i = h->count; i-- > 0;) {
		if (keep(arg, h->series[i]->id))
			continue;
		free(h->series[i]);
		memmove(&h->series[i], &h->series[i + 1], (--h->count - i) * sizeof(void *));
	}
}

/* ---------------------------------------------------------------- recording */

static float per_second(uint64_t amount, uint64_t ms)
{
	return ms ? (float)((double)amount * 1000 / (double)ms) : NAN;
}

static void summarize_io(const struct gw_history_io *io, uint64_t ms, float value[IO_VALUES])
{
	Pb__IoCounter c = PB__IO_COUNTER__INIT;

	c.ops = io->ops;
	c.latency_us = io->latency_us;
	c.buckets = (uint64_t *)io->buckets;
	c.n_buckets = ASH_IOSTAT_BUCKETS;
	value[IOPS] = per_second(io->ops, ms);
	value[BYTES] = per_second(io->bytes, ms);
	value[MEAN] = io->ops ? (float)ash_iostat_mean_us(&c) : NAN;
	value[P99] = io->ops ? (float)ash_iostat_p99_us(&c) : NAN;
}

static struct point summarize(const struct tier *t)
{
	struct point p = {.time_s = t->last_s};

	summarize_io(&t->sum.io[0], t->sum.io_ms, p.value);
	summarize_io(&t->sum.io[1], t->sum.io_ms, p.value + IO_VALUES);
	p.value[TAKEN] = t->sum.has_capacity ? (float)t->sum.taken_bytes : NAN;
	p.value[USABLE] = t->sum.has_capacity ? (float)t->sum.usable_bytes : NAN;
	p.value[DEGRADED] = t->sum.has_capacity ? (float)t->sum.degraded_bytes : NAN;
	p.value[UNAVAILABLE] = t->sum.has_capacity ? (float)t->sum.unavailable_bytes : NAN;
	for (unsigned kind = 0; kind < GW_COPY_KINDS; kind++)
		p.value[COPIED + kind] = per_second(t->sum.copied_bytes[kind], t->sum.copy_ms);
	return p;
}

static void push(struct tier *t, struct point p)
{
	t->ring[t->next] = p;
	t->next = (t->next + 1) % POINTS;
	t->count += t->count < POINTS;
}

static void accumulate(struct gw_history_sample *sum, const struct gw_history_sample *s)
{
	sum->io_ms += s->io_ms;
	for (unsigned op = 0; op < 2; op++) {
		sum->io[op].ops += s->io[op].ops;
		sum->io[op].bytes += s->io[op].bytes;
		sum->io[op].latency_us += s->io[op].latency_us;
		for (unsigned i = 0; i < ASH_IOSTAT_BUCKETS; i++)
			sum->io[op].buckets[i] += s->io[op].buckets[i];
	}
	sum->copy_ms += s->copy_ms;
	for (unsigned kind = 0; kind < GW_COPY_KINDS; kind++)
		sum->copied_bytes[kind] += s->copied_bytes[kind];
	if (s->has_capacity) {
		sum->has_capacity = true;
		sum->taken_bytes = s->taken_bytes;
		sum->usable_bytes = s->usable_bytes;
		sum->degraded_bytes = MAX(sum->degraded_bytes, s->degraded_bytes);
		sum->unavailable_bytes = MAX(sum->unavailable_bytes, s->unavailable_bytes);
	}
}

void gw_history_add(struct gw_history *h, uint64_t id, int64_t now_s,
		    const struct gw_history_sample *sample)
{
	struct series *s = find_or_add(h, id);

	if (s && (sample->io[0].ops || sample->io[1].ops))
		s->active_s = now_s;
	for (unsigned i = 0; s && i < tiers_of(h); i++) {
		struct tier *t = &s->tier[i];

		if (t->samples && now_s / step_s[i] != t->last_s / step_s[i]) {
			push(t, summarize(t));
			memset(&t->sum, 0, sizeof(t->sum));
			t->samples = 0;
		}
		accumulate(&t->sum, sample);
		t->samples++;
		t->last_s = now_s;
	}
}

/* ---------------------------------------------------------------- reading */

/* Oldest first; the unfinished step is last. False after that. */
static bool point_at(const struct tier *t, size_t index, struct point *ret_point)
{
	if (index < t->count)
		*ret_point = t->ring[(t->next + POINTS - t->count + index) % POINTS];
	else if (index == t->count && t->samples)
		*ret_point = summarize(t);
	else
		return false;
	return true;
}

static json_t *rows_json(const struct tier *t, int64_t now_s, int64_t span_s)
{
	json_t *rows = json_array();
	struct point p;

	for (size_t i = 0; point_at(t, i, &p); i++) {
		json_t *row;

		if (now_s - p.time_s > span_s)
			continue;
		row = json_pack("[I]", (json_int_t)(now_s - p.time_s));
		for (unsigned v = 0; v < VALUES; v++)
			json_array_append_new(row, isnan(p.value[v])
							   ? json_null()
							   : json_integer(llroundf(p.value[v])));
		json_array_append_new(rows, row);
	}
	return rows;
}

json_t *gw_history_json(const struct gw_history *h, uint64_t id, int64_t now_s, int64_t span_s)
{
	const struct series *s = find(h, id);
	json_t *names = json_array();
	unsigned tier = 0;

	while (tier + 1 < tiers_of(h) && span_s > step_s[tier] * POINTS)
		tier++;
	for (unsigned i = 0; i <= VALUES; i++)
		json_array_append_new(names, json_string(columns[i]));
	return json_pack("{s:I, s:o, s:o}", "step", (json_int_t)step_s[tier], "columns", names,
			 "rows", s ? rows_json(&s->tier[tier], now_s, span_s) : json_array());
}

/* Of the points from @from_s to @to_s. */
static struct gw_forecast fit(const struct tier *t, int64_t from_s, int64_t to_s)
{
	double n = 0, mean_x = 0, mean_y = 0, xx = 0, xy = 0;
	int64_t first_s = 0, last_s = 0;
	struct point p;

	/* Welford's method: sums of squares of petabytes would lose the slope to rounding. */
	for (size_t i = 0; point_at(t, i, &p); i++) {
		double x = (double)(p.time_s - to_s), dx = x - mean_x;

		if (isnan(p.value[TAKEN]) || p.time_s < from_s || p.time_s > to_s)
			continue;
		if (n++ == 0)
			first_s = p.time_s;
		last_s = p.time_s;
		mean_x += dx / n;
		mean_y += (p.value[TAKEN] - mean_y) / n;
		xx += dx * (x - mean_x);
		xy += dx * (p.value[TAKEN] - mean_y);
	}
	return (struct gw_forecast){xx > 0 ? xy / xx : 0, last_s - first_s};
}

static int by_value(const void *a, const void *b)
{
	return (*(const double *)a > *(const double *)b) -
	       (*(const double *)a < *(const double *)b);
}

/* The median slope of the parts of the last @span_s, which a single step does not move. */
static double typical_slope(const struct tier *t, int64_t now_s, int64_t span_s)
{
	double slopes[FORECAST_PARTS] = {0};
	size_t count = 0;

	for (int64_t i = 0; i < FORECAST_PARTS; i++) {
		struct gw_forecast part = fit(t, now_s - span_s * (i + 1) / FORECAST_PARTS,
					      now_s - span_s * i / FORECAST_PARTS);

		if (part.basis_s)
			slopes[count++] = part.bytes_per_s;
	}
	qsort(slopes, count, sizeof(*slopes), by_value);
	return slopes[count ? (count - 1) / 2 : 0];
}

bool gw_history_forecast(const struct gw_history *h, uint64_t id, int64_t now_s,
			 struct gw_forecast *ret_forecast)
{
	const struct series *s = find(h, id);
	const struct tier *tier = NULL;
	struct gw_forecast best = {0};
	double typical;

	for (unsigned i = 0; s && i < tiers_of(h); i++) {
		struct gw_forecast f = fit(&s->tier[i], now_s - FORECAST_MAX_S, now_s);

		if (f.basis_s <= best.basis_s)
			continue;
		best = f;
		tier = &s->tier[i];
	}
	if (!tier || best.basis_s < FORECAST_MIN_S)
		return false;
	/* Growth that most of the period does not show was a step, such as an import. */
	typical = typical_slope(tier, now_s, best.basis_s);
	if (best.bytes_per_s > 0 && typical < best.bytes_per_s / 4)
		best.bytes_per_s = typical;
	*ret_forecast = best;
	return true;
}

/* ---------------------------------------------------------------- saving */

json_t *gw_history_save(const struct gw_history *h, int64_t now_s)
{
	json_t *saved = json_array();

	for (size_t i = 0; i < h->count; i++) {
		json_t *tiers = json_array();

		for (unsigned t = 0; t < tiers_of(h); t++)
			json_array_append_new(tiers,
					      rows_json(&h->series[i]->tier[t], now_s, AGE_MAX_S));
		json_array_append_new(saved,
				      json_pack("{s:I, s:o}", "id", (json_int_t)h->series[i]->id,
						"tiers", tiers));
	}
	return saved;
}

static void load_tier(struct tier *t, const json_t *rows, int64_t saved_s)
{
	json_int_t previous_age = AGE_MAX_S;
	const json_t *row;
	size_t i;

	json_array_foreach(rows, i, row) {
		json_int_t age = json_integer_value(json_array_get(row, 0));
		struct point p;

		if (!json_is_integer(json_array_get(row, 0)) || age < 0 || age > previous_age)
			continue;
		previous_age = age;
		p.time_s = saved_s - age;
		for (unsigned v = 0; v < VALUES; v++) {
			const json_t *value = json_array_get(row, 1 + v);
			json_int_t number = json_is_integer(value) ? json_integer_value(value) : -1;

			p.value[v] = number >= 0 && number < 1ll << 62 ? (float)number : NAN;
		}
		push(t, p);
	}
}

void gw_history_load(struct gw_history *h, const json_t *saved, int64_t saved_s)
{
	const json_t *entry;
	size_t i;

	json_array_foreach(saved, i, entry) {
		const json_t *id = json_object_get(entry, "id");
		struct series *s = json_is_integer(id) && !find(h, json_integer_value(id))
					   ? find_or_add(h, json_integer_value(id))
					   : NULL;

		for (unsigned t = 0; s && t < tiers_of(h); t++)
			load_tier(&s->tier[t], json_array_get(json_object_get(entry, "tiers"), t),
				  saved_s);
	}
}
