/* SPDX-License-Identifier: MIT */
/* What a pool can hold, from the capacities of its devices and the sizes of its volumes. */
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/map/map.h"
#include "mdm/core/state/vtree.h"

struct unit {
	uint64_t id, bytes;
};

/* Two copies in different fault units: one unit larger than all others cannot be filled. */
static uint64_t mirrored(const struct unit *units, size_t count, uint32_t spare_pct)
{
	uint64_t total = 0, largest = 0;

	for (size_t i = 0; i < count; i++) {
		total += units[i].bytes;
		if (units[i].bytes > largest)
			largest = units[i].bytes;
	}
	if (largest > total - largest)
		total = 2 * (total - largest);
	return total / 2 / 100 * (100 - spare_pct);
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
		if (i == count)
			units[count++].id = unit;
		units[i].bytes += dev->capacity;
		if (units[i].bytes > cap.largest_unit)
			cap.largest_unit = units[i].bytes;
		cap.raw += dev->capacity;
		cap.devices++;
	}
	cap.units = (uint32_t)count;
	/* Exactly: else the share of one of four equal units comes out below a quarter of all. */
	cap.spare = cap.raw / 100 * spare_pct + cap.raw % 100 * spare_pct / 100;
	cap.usable = mirrored(units, count, spare_pct);
	cap.writable = mirrored(units, count, ash_kept_pct(spare_pct));
	free(units);
	MDM_EACH(st, PB__KIND__KIND_VOLUME, Pb__Volume, vol) {
		if (vol->pool != pool->id || !mdm_volume_provisioned(vol))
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
