// SPDX-License-Identifier: MIT
/*
 * Quotas for any replica count, with or without sites. Devices fill evenly until their fault unit
 * has one replica of every PG, or their site has its limit.
 */
#include <assert.h>
#include <stdlib.h>

#include "common/base/clean.h"
#include "mdm/core/placement/placement_int.h"

#define BISECTIONS 100
#define EPSILON 1e-6 /* a share this close to a whole number is that number */

static double least(double a, double b)
{
	return a < b ? a : b;
}

/* Replicas per PG in fault unit @u at @level replicas per PG and MiB. */
static double unit_load(const struct plan *p, uint32_t u, double level)
{
	return least(level * (double)p->unit[u].weight, 1);
}

/* The same for one site, ignoring its limit, or for the pool if @site is PLAN_NONE. */
static double load(const struct plan *p, uint32_t site, double level)
{
	double of_site[MDM_SITES_MAX] = {0}, sum = 0;

	for (uint32_t u = 0; u < p->units; u++)
		of_site[p->unit[u].site] += unit_load(p, u, level);
	if (site != PLAN_NONE)
		return of_site[site];
	for (unsigned s = 0; s < MDM_SITES_MAX; s++)
		sum += least(of_site[s], p->per_site);
	return sum;
}

/* The lowest level with that load. At level 1 every unit is full, as weights are at least 1. */
static double level_for(const struct plan *p, uint32_t site, double wanted)
{
	double low = 0, high = 1;

	for (unsigned i = 0; i < BISECTIONS; i++) {
		double middle = (low + high) / 2;

		if (load(p, site, middle) < wanted)
			low = middle;
		else
			high = middle;
	}
	return high;
}

static void shares(struct plan *p)
{
	double pool = level_for(p, PLAN_NONE, p->replicas), level[MDM_SITES_MAX];

	for (uint32_t s = 0; s < MDM_SITES_MAX; s++)
		level[s] = least(pool, level_for(p, s, p->per_site));
	for (uint32_t i = 0; i < p->devs; i++) {
		struct plan_dev *d = &p->dev[i];
		const struct plan_unit *unit = &p->unit[d->unit];
		double share = 0;

		if (d->weight)
			share = p->pgs * unit_load(p, d->unit, level[unit->site]) *
				(double)d->weight / (double)unit->weight;
		d->lo = (uint32_t)(share + EPSILON);
		d->hi = d->lo + (share - d->lo > EPSILON);
		d->rest = d->hi > d->lo ? (uint64_t)((share - d->lo) * UINT32_MAX) : 0;
	}
}

struct totals {
	int64_t pool, site[MDM_SITES_MAX];
};

static void adjust(struct plan *p, struct totals *t, struct plan_dev *d, int64_t by)
{
	d->quota = (uint32_t)(d->quota + by);
	p->unit[d->unit].quota = (uint32_t)(p->unit[d->unit].quota + by);
	t->site[p->unit[d->unit].site] += by;
	t->pool += by;
}

/* Whether @more replicas on @d would exceed the limit of its fault unit, its site or the pool. */
static bool exceeds(const struct plan *p, const struct totals *t, const struct plan_dev *d,
		    unsigned more)
{
	const struct plan_unit *unit = &p->unit[d->unit];

	return unit->quota + more > p->pgs ||
	       t->site[unit->site] + more > (int64_t)p->per_site * p->pgs ||
	       t->pool + more > (int64_t)p->replicas * p->pgs;
}

/* A device keeps its count if that is a rounding of its share, so that nothing moves needlessly. */
void plan_general_quotas(struct plan *p)
{
	struct plan_dev **order;
	struct totals t = {0};

	shares(p);
	order = plan_by_rest(p);
	for (uint32_t i = 0; i < p->devs; i++)
		adjust(p, &t, order[i], order[i]->lo);
	for (unsigned pass = 0; pass < 2; pass++)
		for (uint32_t i = 0; i < p->devs; i++) {
			struct plan_dev *d = order[i];

			if (d->quota < d->hi && (pass || d->have >= d->hi) && !exceeds(p, &t, d, 1))
				adjust(p, &t, d, 1);
		}
	assert(t.pool <= (int64_t)p->replicas * p->pgs);
	free(order);
}
