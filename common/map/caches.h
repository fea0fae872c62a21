/* SPDX-License-Identifier: MIT */
/* The state of a cache as administrators see it, which follows from its devices' shares. */
#ifndef ASHLAR_COMMON_MAP_CACHES_H
#define ASHLAR_COMMON_MAP_CACHES_H

#include "common/base/err.h"
#include "proto/mgmt/session.pb-c.h"

/* A cache shows the highest state of its shares. */
enum ash_share_state {
	ASH_SHARE_NONE,
	ASH_SHARE_ACTIVE,
	ASH_SHARE_OFFLINE,
	ASH_SHARE_PENDING,
	ASH_SHARE_DRAINING,
	ASH_SHARE_REMOVING,
	ASH_SHARE_FAILED,
};

#define ASH_SHARE_STATES "unused|active|offline|pending|draining|removing|failed"

enum ash_share_state ash_share_state(const Pb__Device *dev);
const char *ash_share_state_name(enum ash_share_state state);

static inline bool ash_device_uses_cache(const Pb__Device *dev, uint64_t cache)
{
	return dev->cache && dev->cache->id == cache;
}

/* @error points into a device, or is NULL. @stats are known if they have bytes. */
struct ash_cache_sum {
	enum ash_share_state state;
	const char *error;
	bool encrypted;
	Pb__CacheStats stats;
};

#define ASH_CACHE_SUM_INIT ((struct ash_cache_sum){.stats = PB__CACHE_STATS__INIT})

/* Here and below, @dev uses the cache, and its @stats may be NULL. */
void ash_cache_sum_add(struct ash_cache_sum *sum, const Pb__Device *dev,
		       const Pb__DeviceStats *stats);
/* The same for any device of an SDS with a RAM cache. False if it has no part of that. */
bool ash_cache_sum_add_ram(struct ash_cache_sum *sum, const Pb__Device *dev,
			   const Pb__DeviceStats *stats);
/* With one decimal; negative without reads. */
double ash_cache_hit_percent(const Pb__CacheStats *stats);

/**
 * struct ash_cache_wait - what the shares of a cache have yet to do. Starts as zeros.
 * @pending: "" when every device has carried out its orders.
 * @unused: the cache failed before it was formatted.
 */
struct ash_cache_wait {
	char pending[ASH_ERROR_TEXT];
	uint64_t shares_left, dirty_bytes;
	bool unused;
};

/* Fails if the share has failed or cannot drain. */
struct ash_error ash_cache_wait_add(struct ash_cache_wait *w, const Pb__Device *dev,
				    const Pb__DeviceStats *stats);

/* Fails unless @dev can be taken to have lost the cache, which is at @path. */
struct ash_error ash_cache_check_lost(const Pb__Device *dev, const char *path);

#endif
