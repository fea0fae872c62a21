/* SPDX-License-Identifier: MIT */
/* What a pool can hold, from the capacities of its devices and the sizes of its volumes. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/clean.h"
#include "common/base/coverage.h"
#include "common/base/htab.h"
#include "common/map/map.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/index.h"
#include "mdm/core/state/migration/tables.h"
#include "mdm/core/state/sites.h"
#include "mdm/core/state/snapshots/vtree.h"
#include "mdm/core/state/sums.h"

struct unit {
	uint64_t id, bytes;
	uint64_t largest_sds, largest_device;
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

/* What remains of @cap->data if @unit loses @bytes. */
static uint64_t without(const Pb__Pool *pool, struct unit *units, const struct mdm_capacity *cap,
			struct unit *unit, uint64_t bytes)
{
	uint64_t rest;

	unit->bytes -= bytes;
	rest = replicated(pool, units, cap->units, cap->raw - bytes);
	unit->bytes += bytes;
	return rest;
}

/* A unit that the layout cannot do without still rebuilds one of its SDSs, or of its devices. */
static uint64_t largest_part(const struct unit *unit)
{
	if (unit->largest_sds < unit->bytes)
		return unit->largest_sds;
	return unit->largest_device < unit->bytes ? unit->largest_device : 0;
}

/* What remains of @cap->data after the worst loss at @site that can be rebuilt. */
static uint64_t after_worst_loss(const Pb__Pool *pool, struct unit *units,
				 const struct mdm_capacity *cap, unsigned site)
{
	bool all_needed = cap->site_units[site] == 1 || cap->units <= ash_pool_replicas(pool);
	struct unit *largest = NULL;
	uint64_t rest = cap->data;

	for (struct unit *u = units; u < units + cap->units; u++) {
		if (u->site != site)
			continue;
		if (all_needed)
			rest = least(rest, without(pool, units, cap, u, largest_part(u)));
		else if (!largest || u->bytes > largest->bytes)
			largest = u;
	}
	return largest ? without(pool, units, cap, largest, largest->bytes) : rest;
}

/* After the loss of the other site, each PG gets a second replica at @site if it has two units. */
static uint64_t after_site_loss(const Pb__Pool *pool, const struct unit *units,
				const struct mdm_capacity *cap, unsigned site)
{
	uint64_t bytes = 0, largest = 0;

	if (pool->n_sites != 2 || mdm_pool_per_site(pool) < 2 || cap->site_units[site] < 2)
		return cap->data;
	for (const struct unit *u = units; u < units + cap->units; u++) {
		if (u->site != site)
			continue;
		bytes += u->bytes;
		largest = MAX(largest, u->bytes);
	}
	return least(bytes / 2, bytes - largest);
}

/* A stretched pool rebuilds within a site, so a unit's share of its site counts, not of the pool.
 */
static void find_spare_needed(const Pb__Pool *pool, struct unit *units, struct mdm_capacity *cap)
{
	uint64_t rest = cap->data, data_mib = cap->data >> 20, lost_mib;

	for (unsigned site = 0; site < MDM_SITES_MAX; site++)
		rest = least(rest, after_worst_loss(pool, units, cap, site));
	for (unsigned site = 0; site < MDM_SITES_MAX; site++) {
		uint64_t alone = after_site_loss(pool, units, cap, site);

		cap->spare_for_site |= alone + ASH_CHUNK_BYTES < rest;
		rest = least(rest, alone);
	}
	ASH_COVER_IF("spare_is_sized_for_site", cap->spare_for_site);
	lost_mib = (cap->data - rest) >> 20;
	if (!lost_mib)
		return;
	cap->spare_needed_pct = (uint32_t)((lost_mib * 100 + data_mib - 1) / data_mib);
	cap->spare_needed = (uint64_t)((double)cap->raw / (double)data_mib * (double)lost_mib);
}

static void add_device(struct unit *unit, const Pb__Device *dev, struct ash_htab *sds_bytes)
{
	uint64_t bytes = (uintptr_t)ash_htab_get(sds_bytes, dev->sds) + dev->capacity;

	if (bytes && ash_htab_put(sds_bytes, dev->sds, (void *)(uintptr_t)bytes))
		abort();
	unit->bytes += dev->capacity;
	unit->largest_sds = MAX(unit->largest_sds, bytes);
	unit->largest_device = MAX(unit->largest_device, dev->capacity);
}

void mdm_capacity_of(const struct mdm_state *st, const Pb__Pool *pool, uint32_t spare_pct,
		     uint64_t (*unit_of)(void *arg, const Pb__Device *dev), void *arg,
		     struct mdm_capacity *ret_cap)
{
	struct mdm_capacity cap = {0};
	struct unit *units = ash_xcalloc(st->table[PB__KIND__KIND_SDS].count + 1, sizeof(*units));
	struct ash_htab sds_bytes = {0};
	size_t count = 0, i = 0;

	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		uint64_t unit;

		if (dev->pool != pool->id || dev->state == PB__DEVICE_STATE__DEVICE_ADDING ||
		    dev->leaving)
			continue;
		unit = unit_of(arg, dev);
		if (!unit)
			continue;
		/* The devices of a server mostly follow each other. */
		if (i >= count || units[i].id != unit)
			for (i = 0; i < count && units[i].id != unit; i++)
				;
		if (i == count) {
			int site = mdm_pool_site(pool, mdm_site_of_unit(st, unit));

			assert(count <= st->table[PB__KIND__KIND_SDS].count);
			units[count++] =
				(struct unit){.id = unit, .site = site < 0 ? 0 : (unsigned)site};
			cap.site_units[units[i].site]++;
		}
		add_device(&units[i], dev, &sds_bytes);
		cap.raw += dev->capacity;
		cap.devices++;
	}
	cap.units = (uint32_t)count;
	/* Exactly: else the share of one of four equal units comes out below a quarter of all. */
	cap.spare = cap.raw / 100 * spare_pct + cap.raw % 100 * spare_pct / 100;
	cap.data = replicated(pool, units, count, cap.raw);
	cap.usable = cap.data / 100 * (100 - spare_pct);
	cap.writable = cap.data / 100 * (100 - ash_kept_pct(spare_pct));
	find_spare_needed(pool, units, &cap);
	ash_htab_done(&sds_bytes);
	free(units);
	*ret_cap = cap;
}

static void add_volume(const Pb__Volume *vol, struct mdm_capacity *cap)
{
	if (mdm_volume_provisioned(vol))
		*(vol->thin ? &cap->thin : &cap->thick) += vol->size;
}

static struct mdm_capacity count_volumes(const struct mdm_state *st, const Pb__Pool *pool)
{
	struct mdm_capacity cap = {0};

	MDM_EACH(st, PB__KIND__KIND_VOLUME, Pb__Volume, vol)
		if (mdm_volume_counts_in(st, vol, pool->id))
			add_volume(vol, &cap);
	return cap;
}

static void add_arriving(const struct mdm_state *st, const Pb__Pool *source, uint64_t vtree,
			 struct mdm_capacity *cap)
{
	MDM_EACH_BY(st, MDM_VOLUMES_BY_VTREE, vtree, Pb__Volume, vol)
		if (vol->pool == source->id)
			add_volume(vol, cap);
}

void mdm_capacity_add_volumes(const struct mdm_state *st, const Pb__Pool *pool,
			      struct mdm_capacity *cap)
{
	struct mdm_capacity sum = {0};

	if (mdm_sums_add_volumes(st, pool->id, &sum)) {
		MDM_EACH_MIGRATION(st, source, m)
			if (m->target == pool->id && source->id != pool->id)
				add_arriving(st, source, m->vtree, &sum);
		ASH_ASSERT_SLOW(sum.thin == count_volumes(st, pool).thin &&
				sum.thick == count_volumes(st, pool).thick);
	} else {
		sum = count_volumes(st, pool);
	}
	cap->thin += sum.thin;
	cap->thick += sum.thick;
}

/* The object's devices count in fault unit @to, or not at all if that is 0. */
struct object {
	const struct mdm_state *st;
	int kind;
	uint64_t id, to;
};

/* A device that is down for a while keeps counting: what it holds is promised. */
static uint64_t unit_unless_failed(void *arg, const Pb__Device *dev)
{
	const struct object *o = arg;

	if (dev->state == PB__DEVICE_STATE__DEVICE_FAILED)
		return 0;
	return mdm_belongs(o->st, dev, o->kind, o->id) ? o->to : mdm_unit_of(o->st, dev->id);
}

static uint64_t unit_if_up(void *arg, const Pb__Device *dev)
{
	const struct object *o = arg;

	return mdm_device_usable(o->st, dev) ? mdm_unit_of(o->st, dev->id) : 0;
}

static uint64_t unit_even_if_failed(void *arg, const Pb__Device *dev)
{
	const struct object *o = arg;

	return mdm_unit_of(o->st, dev->id);
}

static struct mdm_capacity count_devices(const struct mdm_state *st, const Pb__Pool *pool,
					 uint32_t spare_pct, bool failed_too)
{
	struct mdm_capacity cap;

	mdm_capacity_of(st, pool, spare_pct, failed_too ? unit_even_if_failed : unit_unless_failed,
			&(struct object){.st = st}, &cap);
	return cap;
}

static bool is_same(const struct mdm_capacity *a, struct mdm_capacity b)
{
	return a->raw == b.raw && a->data == b.data && a->usable == b.usable &&
	       a->spare_needed == b.spare_needed && a->units == b.units &&
	       !memcmp(a->site_units, b.site_units, sizeof(b.site_units));
}

/* Every volume creation asks for this several times. */
static struct mdm_capacity sum_devices(const struct mdm_state *st, const Pb__Pool *pool,
				       uint32_t spare_pct, bool failed_too)
{
	struct mdm_device_sums *sums = mdm_sums_of_devices(st, pool);

	if (!sums || spare_pct != pool->spare_pct)
		return count_devices(st, pool, spare_pct, failed_too);
	if (!sums->counted[failed_too])
		sums->capacity[failed_too] = count_devices(st, pool, spare_pct, failed_too);
	sums->counted[failed_too] = true;
	ASH_ASSERT_SLOW(is_same(&sums->capacity[failed_too],
				count_devices(st, pool, spare_pct, failed_too)));
	return sums->capacity[failed_too];
}

void mdm_capacity(const struct mdm_state *st, const Pb__Pool *pool, uint32_t spare_pct,
		  struct mdm_capacity *ret_cap)
{
	*ret_cap = sum_devices(st, pool, spare_pct, false);
	mdm_capacity_add_volumes(st, pool, ret_cap);
}

void mdm_capacity_promised(const struct mdm_state *st, const Pb__Pool *pool,
			   struct mdm_capacity *ret_cap)
{
	uint64_t data;

	mdm_capacity(st, pool, pool->spare_pct, ret_cap);
	if (!pool->had_volume || !mdm_gate_enabled(st, ASH_GATE_LEDGER))
		return;
	data = sum_devices(st, pool, pool->spare_pct, true).data;
	data = MAX(data, pool->raw_before_loss / ash_pool_replicas(pool));
	ret_cap->usable = least(data / 100 * (100 - pool->spare_pct), ret_cap->data);
}

void mdm_capacity_without(const struct mdm_state *st, const Pb__Pool *pool, uint32_t spare_pct,
			  int kind, uint64_t id, struct mdm_capacity *ret_cap)
{
	mdm_capacity_of(st, pool, spare_pct, unit_unless_failed, &(struct object){st, kind, id, 0},
			ret_cap);
	mdm_capacity_add_volumes(st, pool, ret_cap);
}

void mdm_capacity_moved(const struct mdm_state *st, const Pb__Pool *pool, int kind, uint64_t id,
			uint64_t unit, struct mdm_capacity *ret_cap)
{
	mdm_capacity_of(st, pool, pool->spare_pct, unit_unless_failed,
			&(struct object){st, kind, id, unit}, ret_cap);
	mdm_capacity_add_volumes(st, pool, ret_cap);
}

void mdm_capacity_up(const struct mdm_state *st, const Pb__Pool *pool, struct mdm_capacity *ret_cap)
{
	mdm_capacity_of(st, pool, pool->spare_pct, unit_if_up, &(struct object){.st = st}, ret_cap);
}
