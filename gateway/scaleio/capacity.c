// SPDX-License-Identifier: MIT
/*
 * Capacity as ScaleIO divides it. In use includes the unwritten parts of thick volumes. Spare is
 * whatever volumes cannot get: the pool's spare, the reserve for moving data, and capacity that
 * has no counterpart in other fault units.
 */
#include "common/map/map.h"
#include "common/map/replicas.h"
#include "gateway/scaleio/scaleio_int.h"

static uint64_t take(uint64_t *left, uint64_t wanted)
{
	uint64_t got = wanted < *left ? wanted : *left;

	*left -= got;
	return got;
}

struct api_capacity api_pool_capacity(const struct gw_request *r, const Pb__Pool *pool)
{
	static const Pb__CapacityUse none = PB__CAPACITY_USE__INIT;
	const Pb__PoolStatus *status = gw_sample_pool(r->sample, pool->id);
	const Pb__CapacityUse *use = status && status->capacity ? status->capacity : &none;
	uint64_t replicas = ash_pool_replicas(pool), taken = use->usable - use->free;
	uint64_t free = replicas * use->free, down = 0, failed = 0, cut_off;
	struct api_capacity c = {.max = status && status->is_quota ? use->raw : 0};

	GW_EACH(r->view, GW_KIND(DEVICE), o) {
		const Pb__Device *d = o->pb;

		if (d->pool != pool->id)
			continue;
		c.max += d->capacity;
		down += d->state == PB__DEVICE_STATE__DEVICE_DOWN ? d->capacity : 0;
		failed += d->state == PB__DEVICE_STATE__DEVICE_FAILED ? d->capacity : 0;
	}
	cut_off = down ? (uint64_t)((unsigned __int128)free * down / (c.max - failed)) : 0;
	c.spare = c.max;
	c.in_use = take(&c.spare, replicas * (taken > use->used ? taken : use->used));
	c.unused = take(&c.spare, free - cut_off);
	c.unreachable = take(&c.spare, cut_off + failed);
	return c;
}

struct api_capacity api_device_capacity(const struct gw_request *r, const Pb__Device *device)
{
	const struct gw_object *pool = gw_view_find(r->view, GW_KIND(POOL), device->pool);
	const Pb__DeviceStats *stats = gw_sample_device(r->sample, device->id);
	uint32_t kept_pct = pool ? ash_kept_pct(((const Pb__Pool *)pool->pb)->spare_pct) : 0;
	struct api_capacity c = {.max = device->capacity};
	uint64_t left = c.max, free;

	/* It has not reported to this MDM leader. */
	if (!stats) {
		c.unreachable = c.max;
		return c;
	}
	c.in_use = take(&left, stats->used);
	free = take(&left, stats->free > stats->kept ? stats->free - stats->kept : 0);
	*(device->state == PB__DEVICE_STATE__DEVICE_UP ? &c.unused : &c.unreachable) = free;
	c.spare = take(&left, c.max / 100 * kept_pct + c.max % 100 * kept_pct / 100);
	c.in_use += left;
	return c;
}
