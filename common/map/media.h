/* SPDX-License-Identifier: MIT */
/* The media type of devices and pools, with overrides applied. */
#ifndef ASHLAR_COMMON_MAP_MEDIA_H
#define ASHLAR_COMMON_MAP_MEDIA_H

#include <stdbool.h>
#include <string.h>

#include "common/base/cause.h"
#include "common/base/gate.h"
#include "proto/mgmt/objects.pb-c.h"

/* The device's override, else its pool's, else as detected. MEDIA_UNSET until it was opened. */
static inline Pb__Media ash_device_media(const Pb__Device *dev, const Pb__Pool *pool)
{
	if (dev->media)
		return dev->media;
	return pool && pool->media ? pool->media : dev->detected_media;
}

/* The override, else a mask of its devices' types: 0 without devices, both bits if mixed. */
static inline unsigned ash_pool_media(const Pb__Pool *pool, Pb__Device *const *devices,
				      size_t count)
{
	unsigned mask = pool->media;

	for (size_t i = 0; i < count && !pool->media; i++)
		if (devices[i]->pool == pool->id)
			mask |= ash_device_media(devices[i], pool);
	return mask;
}

/* Of its last failure. */
static inline enum ash_cause ash_device_cause(const Pb__Device *dev)
{
	return ash_cause_of(ASH_MESSAGE_FAILURE, dev->cause, dev->failure);
}

/* Whether the device has failed for want of its write-back cache, and not for its disk. */
static inline bool ash_device_lacks_cache(const Pb__Device *dev)
{
	return dev->state == PB__DEVICE_STATE__DEVICE_FAILED && dev->cache &&
	       dev->cache->state == PB__CACHE_STATE__CACHE_FAILED &&
	       !strcmp(dev->cache->error, dev->failure);
}

/* The same, if the map has forgotten that cache: it was removed by force. */
static inline bool ash_device_lacks_former_cache(const Pb__Device *dev)
{
	return dev->state == PB__DEVICE_STATE__DEVICE_FAILED && !ash_device_lacks_cache(dev) &&
	       (ash_device_cause(dev) == ASH_CAUSE_CACHE_LOST ||
		ash_device_cause(dev) == ASH_CAUSE_CACHE_DAMAGED);
}

/* How an SDS reports a disk that it opens only after `ashlar device accept-rollback`. */
#define ASH_METADATA_DAMAGED "its metadata is damaged"

static inline bool ash_device_is_damaged(const Pb__Device *dev)
{
	return dev->state == PB__DEVICE_STATE__DEVICE_FAILED &&
	       ash_device_cause(dev) == ASH_CAUSE_METADATA_DAMAGED;
}

/* Whether a report of that damage replaces the reason for which the device failed first. */
static inline bool ash_damage_replaces_failure(uint64_t features, enum ash_cause cause)
{
	return (features & ASH_GATE_DEVICE_DETAILS) && (features & ASH_GATE_LABEL_WITNESSES) &&
	       cause == ASH_CAUSE_METADATA_DAMAGED;
}

/* How an SDS reports a write-back cache that keeps its device closed until it is abandoned. */
#define ASH_CACHE_DAMAGED "its table or the metadata in it is damaged"

static inline bool ash_cache_is_damaged(const Pb__DeviceCache *share)
{
	return ash_cause_of(ASH_MESSAGE_FAILURE, share->cause, share->error) ==
	       ASH_CAUSE_CACHE_DAMAGED;
}

/* Of a Pb__Media or such a mask. */
static inline const char *ash_media_name(unsigned media)
{
	static const char *const names[] = {"unknown", "ssd", "hdd", "mixed"};

	return names[media < 4 ? media : 0];
}

#endif
