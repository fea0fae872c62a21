/* SPDX-License-Identifier: MIT */
/* What a pool can hold, from the capacities of its devices and the sizes of its volumes. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/map/map.h"
#include "mdm/core/state/sites.h"
#include "mdm/core/state/tables.h"
#include "mdm/core/state/vtree.h"

struct unit {
	uint64_t id, bytes;
	unsigned site;
};

static uint64_t least(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

/* A fault unit holds at most one replica of the data, and a site at most its limit. */
static bool fits(const Pb__Pool *pool, const struct unit *units, size_t count, uint64_t data)
{
	uint64_t at_site[MDM_SITES_MAX] = {0}, total = 0;

	for (size_t i = 0; i < count; i++)
		at_site[units[i].site] += least(units[i].bytes, data);
	for (unsigned s = 0; s < MDM_SITES_MAX; s++)
		total += least(at_site[s], mdm_pool_per_site(pool) * data);
	return total >= ash_pool_replicas(pool) * data;
}

/* The most data whose replicas fit, without any spare. */
static uint64_t replicated(const Pb__Pool *pool, const struct unit *units, size_t count,
			   uint64_t raw)
{
	uint64_t low = 0, high = raw / ash_pool_replicas(pool);

	if (fits(pool, units, count, high))
		return high;
	while (high - low > 1) {
		uint64_t middle = low + (high - low) / 2;

		if (fits(pool, units, count, middle))
			low = middle;
		else
			high = middle;
	}
	return low;
}

bool mdm_capacity_shortfall(const Pb__Pool *pool, const struct mdm_capacity *cap,
			    char buf[MDM_SHORTFALL_BYTES])
{
	for (size_t s = 0; s < pool->n_sites; s++)
		if (!cap->site_units[s]) {
			snprintf(buf, MDM_SHORTFALL_BYTES, "no device at site \"%s\"",
				 pool->sites[s]);
			return true;
		}
	snprintf(buf, MDM_SHORTFALL_BYTES, "devices in %u fault unit%s, but %s replicas need %s",
		 cap->units, cap->units == 1 ? "" : "s", mdm_replicas_word(pool),
		 mdm_replicas_word(pool));
	return cap->units < ash_pool_replicas(pool);
}

void mdm_capacity(const struct mdm_state *st, const Pb__Pool *pool, uint32_t spare_pct,
		  struct mdm_capacity *ret_cap)
{
	mdm_capacity_without(st, pool, spare_pct, PB__KIND__KIND_NONE, 0, ret_cap);
}

struct object {
	const struct mdm_state *st;
	int kind;
	uint64_t id;
};

static bool belongs(void *arg, const Pb__Device *dev)
{
	const struct object *o = arg;

	return mdm_belongs(o->st, dev, o->kind, o->id);
}

void mdm_capacity_without(const struct mdm_state *st, const Pb__Pool *pool, uint32_t spare_pct,
			  int kind, uint64_t id, struct mdm_capacity *ret_cap)
{
	struct object o = {st, kind, id};

	mdm_capacity_but(st, pool, spare_pct, belongs, &o, ret_cap);
}

/* The devices that are @gone count in fault unit @to, or not at all if that is 0. */
static void add_up(const struct mdm_state *st, const Pb__Pool *pool, uint32_t spare_pct,
		   bool (*gone)(void *arg, const Pb__Device *dev), void *arg, uint64_t to,
		   struct mdm_capacity *ret_cap)
{
	struct mdm_capacity cap = {0};
	struct unit *units = ash_xcalloc(st->table[PB__KIND__KIND_SDS].count + 1, sizeof(*units));
	size_t count = 0;
	uint64_t data;

	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		uint64_t unit = mdm_unit_of(st, dev->id);
		size_t i;

		/* A device that is down for a while keeps counting: what it holds is promised. */
		if (dev->pool != pool->id || dev->state == PB__DEVICE_STATE__DEVICE_ADDING ||
		    dev->state == PB__DEVICE_STATE__DEVICE_FAILED || dev->leaving)
			continue;
		if (gone(arg, dev))
			unit = to;
		if (!unit)
			continue;
		for (i = 0; i < count && units[i].id != unit; i++)
			;
		if (i == count) {
			int site = mdm_pool_site(pool, mdm_site_of_unit(st, unit));

			units[count++] =
				(struct unit){.id = unit, .site = site < 0 ? 0 : (unsigned)site};
			cap.site_units[units[i].site]++;
		}
		units[i].bytes += dev->capacity;
		if (units[i].bytes > cap.largest_unit)
			cap.largest_unit = units[i].bytes;
		cap.raw += dev->capacity;
		cap.devices++;
	}
	cap.units = (uint32_t)count;
	/* Exactly: else the share of one of four equal units comes out below a quarter of all. */
	cap.spare = cap.raw / 100 * spare_pct + cap.raw % 100 * spare_pct / 100;
	data = replicated(pool, units, count, cap.raw);
	cap.usable = data / 100 * (100 - spare_pct);
	cap.writable = data / 100 * (100 - ash_kept_pct(spare_pct));
	free(units);
	MDM_EACH(st, PB__KIND__KIND_VOLUME, Pb__Volume, vol) {
		if (!mdm_volume_counts_in(st, vol, pool->id) || !mdm_volume_provisioned(vol))
			continue;
		if (vol->thin)
			cap.thin += vol->size;
		else
			cap.thick += vol->size;
	}
	*ret_cap = cap;
}

void mdm_capacity_but(const struct mdm_state *st, const Pb__Pool *pool, uint32_t spare_pct,
		      bool (*gone)(void *arg, const Pb__Device *dev), void *arg,
		      struct mdm_capacity *ret_cap)
{
	add_up(st, pool, spare_pct, gone, arg, 0, ret_cap);
}

void mdm_capacity_moved(const struct mdm_state *st, const Pb__Pool *pool, int kind, uint64_t id,
			uint64_t unit, struct mdm_capacity *ret_cap)
{
	struct object o = {st, kind, id};

	add_up(st, pool, pool->spare_pct, belongs, &o, unit, ret_cap);
}
