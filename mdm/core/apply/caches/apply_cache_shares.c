// SPDX-License-Identifier: MIT
/* Which device has which share of a cache. */
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/map/media.h"
#include "mdm/core/apply/caches/caches.h"
#include "mdm/core/state/gate.h"

Pb__Cache *mdm_cache_of(const struct mdm_state *st, const Pb__Device *dev)
{
	const Pb__Sds *sds = mdm_sds(st, dev->sds);

	for (size_t i = 0; dev->cache && i < sds->n_caches; i++)
		if (sds->caches[i]->id == dev->cache->id)
			return sds->caches[i];
	return NULL;
}

bool mdm_cache_wanted(const struct mdm_state *st, const Pb__Device *dev)
{
	return !dev->cache && !dev->leaving && dev->state != PB__DEVICE_STATE__DEVICE_FAILED &&
	       ash_device_media(dev, mdm_pool(st, dev->pool)) == PB__MEDIA__MEDIA_HDD;
}

static uint64_t used_shares(const struct mdm_state *st, const Pb__Cache *cache)
{
	uint64_t used = 0;

	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->cache && mdm_bytes_equal(&dev->cache->uuid, &cache->uuid))
			used |= 1ULL << dev->cache->share % 64;
	return used;
}

unsigned mdm_cache_users(const struct mdm_state *st, const Pb__Cache *cache)
{
	unsigned count = 0;

	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		count += mdm_cache_serves(cache, dev);
	return count;
}

unsigned mdm_cache_free_shares(const struct mdm_state *st, const Pb__Cache *cache)
{
	return cache->shares - (unsigned)__builtin_popcountll(used_shares(st, cache));
}

Pb__Cache *mdm_cache_new(struct mdm_state *st, Pb__Sds *sds, const ProtobufCBinaryData *uuid,
			 const char *path)
{
	Pb__Cache *cache = ash_xcalloc(1, sizeof(*cache));

	pb__cache__init(cache);
	cache->id = mdm_new_id(st);
	mdm_set_bytes(&cache->uuid, uuid->data, uuid->len);
	mdm_set_string(&cache->path, path);
	sds->caches = ash_xrealloc(sds->caches, (sds->n_caches + 1) * sizeof(Pb__Cache *));
	sds->caches[sds->n_caches++] = cache;
	mdm_touch(st, PB__KIND__KIND_SDS, sds);
	return cache;
}

void mdm_cache_attach(struct mdm_state *st, const Pb__Cache *cache, Pb__Device *dev)
{
	Pb__DeviceCache *share = ash_xcalloc(1, sizeof(*share));

	pb__device_cache__init(share);
	share->id = cache->id;
	share->share = (uint32_t)__builtin_ctzll(~used_shares(st, cache));
	share->shares = cache->shares;
	share->format = !cache->bytes;
	share->force = cache->force;
	mdm_set_bytes(&share->uuid, cache->uuid.data, cache->uuid.len);
	mdm_set_string(&share->path, cache->path);
	dev->cache = share;
	mdm_cache_order(st, dev, cache->mode);
}

void mdm_cache_order(struct mdm_state *st, Pb__Device *dev, Pb__CacheMode mode)
{
	Pb__DeviceCache *share = dev->cache;

	share->mode = mode;
	share->order = st->making;
	share->bound |= mode == PB__CACHE_MODE__CACHE_WRITE_BACK;
	/* A device that has failed for its cache cannot report on the new order. */
	if (share->state != PB__CACHE_STATE__CACHE_FAILED ||
	    dev->state != PB__DEVICE_STATE__DEVICE_FAILED) {
		share->state = PB__CACHE_STATE__CACHE_PENDING;
		mdm_set_string(&share->error, "");
		share->cause = ASH_CAUSE_UNSTATED;
	}
	mdm_touch(st, PB__KIND__KIND_DEVICE, dev);
}

void mdm_cache_detach(struct mdm_state *st, Pb__Device *dev)
{
	if (!dev->cache)
		return;
	ash_pb_free(dev->cache);
	dev->cache = NULL;
	mdm_touch(st, PB__KIND__KIND_DEVICE, dev);
}

static void forget_cache(struct mdm_state *st, Pb__Sds *sds, size_t at)
{
	mdm_event(st, PB__SEVERITY__SEV_INFO, "CACHE_REMOVED", PB__KIND__KIND_SDS, sds->name,
		  "cache %s of SDS \"%s\" was removed", sds->caches[at]->path, sds->name);
	ash_pb_free(sds->caches[at]);
	for (sds->n_caches--; at < sds->n_caches; at++)
		sds->caches[at] = sds->caches[at + 1];
	mdm_touch(st, PB__KIND__KIND_SDS, sds);
}

static void hand_out(struct mdm_state *st, const Pb__Sds *sds, const Pb__Cache *cache)
{
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->sds == sds->id && mdm_cache_wanted(st, dev) &&
		    mdm_cache_free_shares(st, cache))
			mdm_cache_attach(st, cache, dev);
}

void mdm_caches_settle(struct mdm_state *st, uint64_t sds_id)
{
	Pb__Sds *sds = mdm_sds(st, sds_id);

	for (size_t i = sds->n_caches; i-- > 0;) {
		const Pb__Cache *cache = sds->caches[i];

		if (!cache->mode && !mdm_cache_users(st, cache))
			forget_cache(st, sds, i);
		else if (cache->mode && cache->automatic)
			hand_out(st, sds, cache);
	}
}

/* Whether another device has reported the same failure, with the same consequence. */
static bool failure_is_known(const struct mdm_state *st, const Pb__Device *dev)
{
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, other)
		if (other->cache && other->cache->id == dev->cache->id &&
		    other->cache->state == PB__CACHE_STATE__CACHE_FAILED &&
		    other->state == dev->state)
			return mdm_gate_enabled(st, ASH_GATE_CACHE_RECOVERY);
	return false;
}

void mdm_cache_failed(struct mdm_state *st, Pb__Device *dev, enum ash_cause cause,
		      const char *error)
{
	Pb__DeviceCache *share = dev->cache;

	if (share->state != PB__CACHE_STATE__CACHE_FAILED && !failure_is_known(st, dev))
		mdm_event(st,
			  dev->state == PB__DEVICE_STATE__DEVICE_FAILED ? PB__SEVERITY__SEV_ERROR
									: PB__SEVERITY__SEV_WARNING,
			  "CACHE_FAILED", PB__KIND__KIND_DEVICE, dev->name,
			  "device \"%s\" cannot use cache %s of SDS \"%s\": %s", dev->name,
			  share->path, mdm_name(st, PB__KIND__KIND_SDS, dev->sds), error);
	share->state = PB__CACHE_STATE__CACHE_FAILED;
	mdm_set_string(&share->error, error);
	share->cause = mdm_stored_cause(st, cause);
	mdm_touch(st, PB__KIND__KIND_DEVICE, dev);
}
