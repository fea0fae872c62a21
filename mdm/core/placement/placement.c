/* SPDX-License-Identifier: MIT */
#include "mdm/core/placement/placement.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/clean.h"
#include "mdm/core/placement/placement_int.h"

static int by_id(const void *a, const void *b)
{
	const struct plan_dev *x = a, *y = b;

	return x->id < y->id ? -1 : x->id > y->id;
}

static int by_u64(const void *a, const void *b)
{
	uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

	return x < y ? -1 : x > y;
}

static uint32_t unit_index(const struct plan *p, uint64_t id)
{
	uint32_t from = 0, to = p->units;

	while (from < to) {
		uint32_t mid = from + (to - from) / 2;

		if (p->unit[mid].id < id)
			from = mid + 1;
		else
			to = mid;
	}
	return from;
}

static uint32_t dev_index(const struct plan *p, uint64_t id)
{
	struct plan_dev key = {.id = id}, *found = NULL;

	if (id)
		found = bsearch(&key, p->dev, p->devs, sizeof(*p->dev), by_id);
	return found ? (uint32_t)(found - p->dev) : PLAN_NONE;
}

static void load_devices(struct plan *p, const struct mdm_place_device *devices, size_t count)
{
	uint64_t *ids = ash_xcalloc(count, sizeof(*ids));

	p->devs = (uint32_t)count;
	p->dev = ash_xcalloc(count, sizeof(*p->dev));
	p->unit = ash_xcalloc(count, sizeof(*p->unit));
	for (size_t i = 0; i < count; i++)
		ids[i] = devices[i].unit;
	qsort(ids, count, sizeof(*ids), by_u64);
	for (size_t i = 0; i < count; i++)
		if (!i || ids[i] != ids[i - 1])
			p->unit[p->units++].id = ids[i];
	free(ids);
	for (size_t i = 0; i < count; i++) {
		struct plan_dev *d = &p->dev[i];

		d->id = devices[i].id;
		d->weight = devices[i].capacity >> 20 ? devices[i].capacity >> 20 : 1;
		if (devices[i].leaving)
			d->weight = 0;
		d->unit = unit_index(p, devices[i].unit);
		p->unit[d->unit].weight += d->weight;
		p->unit[d->unit].site = devices[i].site;
	}
	qsort(p->dev, p->devs, sizeof(*p->dev), by_id);
}

/* A row with both copies in one unit (units were joined) has to let one go. */
static void load_rows(struct plan *p, const struct mdm_place_row *rows)
{
	uint32_t places = p->replicas * p->pgs;

	p->at = ash_xcalloc(places, sizeof(*p->at));
	p->fresh = ash_xcalloc(places, sizeof(*p->fresh));
	for (uint32_t i = 0; i < places; i++)
		p->at[i] = PLAN_NONE;
	for (uint32_t i = 0; i < places; i++) {
		uint32_t d = dev_index(p, rows[i / p->replicas].device[i % p->replicas]);

		if (d != PLAN_NONE && !plan_fits(p, i, d))
			d = PLAN_NONE;
		p->at[i] = d;
		if (d != PLAN_NONE)
			p->dev[d].have++;
	}
	p->was = ash_xcalloc(places, sizeof(*p->was));
	memcpy(p->was, p->at, places * sizeof(*p->was));
}

/* What has to be made after all: exchanges may have brought a copy back to where it was. */
static int64_t count_moves(struct plan *p)
{
	int64_t moves = 0;

	for (uint32_t i = 0; i < p->replicas * p->pgs; i++) {
		const uint32_t *was = &p->was[i - i % p->replicas];

		p->fresh[i] = true;
		for (uint32_t k = 0; k < p->replicas; k++)
			p->fresh[i] &= p->at[i] != was[k];
		moves += p->fresh[i];
	}
	return moves;
}

void plan_index_places(struct plan *p)
{
	uint32_t sum = 0;

	if (!p->first) {
		p->first = ash_xcalloc(p->devs + 1, sizeof(*p->first));
		p->places = ash_xcalloc(2 * (size_t)p->pgs, sizeof(*p->places));
	}
	memset(p->first, 0, (p->devs + 1) * sizeof(*p->first));
	for (uint32_t i = 0; i < 2 * p->pgs; i++)
		if (p->at[i] != PLAN_NONE)
			p->first[p->at[i]]++;
	for (uint32_t d = 0; d <= p->devs; d++) {
		sum += p->first[d];
		p->first[d] = sum; /* one past the last; filled from the back */
	}
	for (uint32_t i = 2 * p->pgs; i-- > 0;)
		if (p->at[i] != PLAN_NONE)
			p->places[--p->first[p->at[i]]] = i;
}

void plan_shuffle(struct plan *p, uint32_t *list, uint32_t count)
{
	for (uint32_t i = count; i > 1; i--) {
		uint32_t k = (uint32_t)ash_prng_below(&p->rng, i), swap = list[k];

		list[k] = list[i - 1];
		list[i - 1] = swap;
	}
}

static bool enough_units(const struct plan *p)
{
	uint32_t at_site[MDM_SITES_MAX] = {0}, n = 0;

	for (uint32_t u = 0; u < p->units; u++)
		n += p->unit[u].weight > 0 && at_site[p->unit[u].site]++ < p->per_site;
	return n >= p->replicas;
}

static void plan_done(struct plan *p)
{
	free(p->dev);
	free(p->unit);
	free(p->at);
	free(p->was);
	free(p->fresh);
	free(p->first);
	free(p->places);
}

static int64_t plan_pairs(struct plan *p)
{
	int64_t moves;

	plan_quotas(p);
	plan_fill(p);
	plan_spread(p);
	moves = count_moves(p);
	plan_primaries(p);
	return moves;
}

static int64_t plan_general(struct plan *p)
{
	int64_t moves;

	plan_general_quotas(p);
	plan_general_fill(p);
	moves = count_moves(p);
	plan_general_primaries(p);
	return moves;
}

/* Every place has a device, within the limits of its fault unit and its site. */
static bool is_separated(const struct plan *p)
{
	for (uint32_t i = 0; i < p->replicas * p->pgs; i++)
		if (p->at[i] == PLAN_NONE || !plan_fits(p, i, p->at[i]))
			return false;
	return true;
}

/* Each device's count matches its places, and a leaving device has none. */
static bool is_counted(const struct plan *p)
{
	uint32_t *places = ash_xcalloc(p->devs, sizeof(*places));
	bool exact = true;

	for (uint32_t i = 0; i < p->replicas * p->pgs; i++)
		places[p->at[i]]++;
	for (uint32_t d = 0; d < p->devs; d++)
		exact &= places[d] == p->dev[d].have && (p->dev[d].weight || !places[d]);
	free(places);
	return exact;
}

int64_t mdm_placement_plan(struct mdm_place_rule rule, const struct mdm_place_device *devices,
			   size_t count, struct mdm_place_row *rows, uint32_t pgs, uint64_t seed)
{
	struct plan p = {.pgs = pgs,
			 .replicas = rule.replicas,
			 .per_site = mdm_place_per_site(rule.replicas, rule.sites),
			 .preferred = rule.preferred};
	int64_t moves;

	ash_prng_seed(&p.rng, seed);
	load_devices(&p, devices, count);
	if (!enough_units(&p) || !pgs) {
		plan_done(&p);
		return -EINVAL;
	}
	load_rows(&p, rows);
	moves = rule.replicas == 2 && !rule.sites ? plan_pairs(&p) : plan_general(&p);
	ASH_ASSERT_SLOW(is_separated(&p));
	ASH_ASSERT_SLOW(is_counted(&p));
	memset(rows, 0, pgs * sizeof(*rows));
	for (uint32_t i = 0; i < p.replicas * pgs; i++)
		rows[i / p.replicas].device[i % p.replicas] = p.dev[p.at[i]].id;
	plan_done(&p);
	return moves;
}

/* ---------------------------------------------------------------- order of fresh groups */

struct keyed {
	uint64_t key; /* when its turn comes, of 2^32 per round of all groups */
	struct mdm_place_row row;
};

static int by_primary(const void *a, const void *b)
{
	return by_u64(&((const struct keyed *)a)->row.device[0],
		      &((const struct keyed *)b)->row.device[0]);
}

static int by_key(const void *a, const void *b)
{
	const struct keyed *x = a, *y = b;

	if (x->key != y->key)
		return x->key < y->key ? -1 : 1;
	return by_u64(&x->row.device[0], &y->row.device[0]);
}

/* Rows one after the other, while some wait because the one before them has the same primary. All
 * that wait have one and the same. */
struct line {
	struct mdm_place_row *row, *held;
	uint32_t rows, helds;
};

static void put(struct line *l, struct mdm_place_row row)
{
	l->row[l->rows++] = row;
}

static bool is_last(const struct line *l, uint64_t primary)
{
	return l->rows && l->row[l->rows - 1].device[0] == primary;
}

/* One that waited, if it can stand here now. */
static void put_held(struct line *l)
{
	if (l->helds && !is_last(l, l->held[0].device[0]))
		put(l, l->held[--l->helds]);
}

static void add_row(struct line *l, struct mdm_place_row row)
{
	if (is_last(l, row.device[0]))
		put_held(l);
	if (is_last(l, row.device[0])) {
		assert(!l->helds || l->held[0].device[0] == row.device[0]);
		l->held[l->helds++] = row;
		return;
	}
	put(l, row);
	put_held(l);
}

/* The last row stands before the first. */
static void close_ring(struct line *l)
{
	uint64_t first = l->row[0].device[0];

	if (l->rows < 2 || !is_last(l, first))
		return;
	if (l->helds && l->held[0].device[0] != first)
		put_held(l);
	else
		l->held[l->helds++] = l->row[--l->rows];
}

/* Neighbours with one primary, left over where the turns meet, part: each time in one pass. */
static void part_neighbours(struct mdm_place_row *rows, uint32_t pgs)
{
	struct line l = {.row = ash_xcalloc(pgs, sizeof(*l.row)),
			 .held = ash_xcalloc(pgs, sizeof(*l.held))};
	uint32_t n = 0;

	for (uint32_t i = 0; i < pgs; i++)
		add_row(&l, rows[i]);
	close_ring(&l);
	/* What still waits goes between two others. */
	for (uint32_t i = 0; i < l.rows; i++) {
		uint64_t before = l.row[i ? i - 1 : l.rows - 1].device[0];

		if (l.helds && l.held[0].device[0] != before &&
		    l.held[0].device[0] != l.row[i].device[0])
			rows[n++] = l.held[--l.helds];
		rows[n++] = l.row[i];
	}
	while (l.helds)
		rows[n++] = l.held[--l.helds];
	assert(n == pgs);
	free(l.row);
	free(l.held);
}

int64_t mdm_placement_fresh(struct mdm_place_rule rule, const struct mdm_place_device *devices,
			    size_t count, struct mdm_place_row *ret_rows, uint32_t pgs,
			    uint64_t seed)
{
	struct keyed *k;
	int64_t moves;

	memset(ret_rows, 0, pgs * sizeof(*ret_rows));
	moves = mdm_placement_plan(rule, devices, count, ret_rows, pgs, seed);
	if (moves < 0)
		return moves;
	k = ash_xcalloc(pgs, sizeof(*k));
	for (uint32_t i = 0; i < pgs; i++)
		k[i].row = ret_rows[i];
	qsort(k, pgs, sizeof(*k), by_primary);
	for (uint32_t i = 0, end; i < pgs; i = end) {
		for (end = i; end < pgs && k[end].row.device[0] == k[i].row.device[0]; end++)
			;
		/* The j-th of n turns of one device comes after (j + 1/2) / n of the round. */
		for (uint32_t j = i; j < end; j++)
			k[j].key = ((2ull * (j - i) + 1) << 32) / (2ull * (end - i));
	}
	qsort(k, pgs, sizeof(*k), by_key);
	for (uint32_t i = 0; i < pgs; i++)
		ret_rows[i] = k[i].row;
	free(k);
	part_neighbours(ret_rows, pgs);
	return moves;
}
