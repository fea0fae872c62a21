// SPDX-License-Identifier: MIT
#include "common/map/caches.h"

#include <stdio.h>

#include "common/base/size.h"
#include "common/map/media.h"

static bool is_up(const Pb__Device *dev)
{
	return dev->state == PB__DEVICE_STATE__DEVICE_UP;
}

enum ash_share_state ash_share_state(const Pb__Device *dev)
{
	if (!dev->cache)
		return ASH_SHARE_NONE;
	if (dev->cache->state == PB__CACHE_STATE__CACHE_FAILED)
		return ASH_SHARE_FAILED;
	if (!dev->cache->mode)
		return ASH_SHARE_REMOVING;
	if (!is_up(dev))
		return ASH_SHARE_OFFLINE;
	if (dev->cache->state == PB__CACHE_STATE__CACHE_DRAINING)
		return ASH_SHARE_DRAINING;
	return dev->cache->state == PB__CACHE_STATE__CACHE_ACTIVE ? ASH_SHARE_ACTIVE
								  : ASH_SHARE_PENDING;
}

const char *ash_share_state_name(enum ash_share_state state)
{
	static const char *const names[] = {"unused",	"active",   "offline", "pending",
					    "draining", "removing", "failed"};

	return names[state];
}

/* ---------------------------------------------------------------- sums */

static void add_stats(Pb__CacheStats *sum, const Pb__CacheStats *s)
{
	sum->bytes += s->bytes;
	sum->used_bytes += s->used_bytes;
	sum->dirty_bytes += s->dirty_bytes;
	sum->drained_bytes += s->drained_bytes;
	sum->read_hits += s->read_hits;
	sum->read_misses += s->read_misses;
	sum->write_hits += s->write_hits;
	sum->write_misses += s->write_misses;
	sum->errors += s->errors;
	sum->kept_bytes += s->kept_bytes;
	sum->dropped_bytes += s->dropped_bytes;
}

void ash_cache_sum_add(struct ash_cache_sum *sum, const Pb__Device *dev,
		       const Pb__DeviceStats *stats)
{
	if (ash_share_state(dev) > sum->state)
		sum->state = ash_share_state(dev);
	if (*dev->cache->error)
		sum->error = dev->cache->error;
	sum->encrypted |= dev->cache->encrypted;
	if (!is_up(dev) || !stats || !stats->ssd_cache)
		return;
	add_stats(&sum->stats, stats->ssd_cache);
	if (stats->ssd_cache->stalled) {
		sum->state = ASH_SHARE_FAILED;
		sum->error = "it does not answer";
	}
}

bool ash_cache_sum_add_ram(struct ash_cache_sum *sum, const Pb__Device *dev,
			   const Pb__DeviceStats *stats)
{
	if (!is_up(dev) || !stats || !stats->ram_cache)
		return false;
	add_stats(&sum->stats, stats->ram_cache);
	if (sum->stats.bytes)
		sum->state = ASH_SHARE_ACTIVE;
	return true;
}

double ash_cache_hit_percent(const Pb__CacheStats *stats)
{
	uint64_t reads = stats->read_hits + stats->read_misses;
	uint64_t permille = reads ? stats->read_hits * 1000 / reads : 0;

	return reads ? (double)permille / 10 : -1;
}

/* ---------------------------------------------------------------- changes */

/* The share keeps its error until the reopened device has reported. */
static bool is_being_salvaged(const Pb__Device *dev)
{
	return ash_cache_is_damaged(dev->cache) &&
	       (dev->cache->abandon == dev->incarnation || is_up(dev));
}

/* A device that has failed for its cache keeps the error, which names a path, until it opens. */
static bool has_failed_at_former_path(const Pb__Device *dev)
{
	const char *path = strstr(dev->cache->error, ": /");
	size_t length = strlen(dev->cache->path);

	return path && dev->cache->bound && !dev->cache->format &&
	       (strncmp(path + 2, dev->cache->path, length) != 0 || path[2 + length] != ':');
}

static struct ash_error check_share(struct ash_cache_wait *w, const Pb__Device *dev,
				    const Pb__DeviceStats *stats)
{
	enum ash_share_state state = ash_share_state(dev);

	if (is_being_salvaged(dev)) {
		snprintf(w->pending, sizeof(w->pending), "salvaging device \"%s\"", dev->name);
		return ash_error_ok();
	}
	if (state == ASH_SHARE_FAILED && has_failed_at_former_path(dev)) {
		snprintf(w->pending, sizeof(w->pending),
			 "device \"%s\" has not found the SSD at %s yet", dev->name,
			 dev->cache->path);
		return ash_error_ok();
	}
	if (state == ASH_SHARE_FAILED) {
		w->unused = dev->cache->format;
		return ash_error_make(ASH_E_STATE, "device \"%s\" cannot use the cache: %s",
				      dev->name, dev->cache->error);
	}
	if (*dev->cache->error)
		return ash_error_make(ASH_E_STATE, "draining to device \"%s\" is held up: %s",
				      dev->name, dev->cache->error);
	if (!is_up(dev))
		snprintf(w->pending, sizeof(w->pending), "device \"%s\" is not up", dev->name);
	else if (!*w->pending)
		snprintf(w->pending, sizeof(w->pending), "waiting for device \"%s\"", dev->name);
	if (is_up(dev) && state != ASH_SHARE_PENDING && stats && stats->ssd_cache)
		w->dirty_bytes += stats->ssd_cache->dirty_bytes;
	return ash_error_ok();
}

struct ash_error ash_cache_wait_add(struct ash_cache_wait *w, const Pb__Device *dev,
				    const Pb__DeviceStats *stats)
{
	struct ash_error err;
	char size[24];

	if (ash_share_state(dev) <= ASH_SHARE_ACTIVE)
		return ash_error_ok();
	w->shares_left++;
	err = check_share(w, dev, stats);
	if (w->dirty_bytes)
		snprintf(w->pending, sizeof(w->pending), "draining, %s left",
			 ash_size_format(w->dirty_bytes, size, sizeof(size)));
	return err;
}

struct ash_error ash_cache_check_lost(const Pb__Device *dev, const char *path)
{
	if (!dev->cache->bound || dev->state == PB__DEVICE_STATE__DEVICE_FAILED ||
	    dev->cache->state == PB__CACHE_STATE__CACHE_FAILED)
		return ash_error_ok();
	return ash_error_make(ASH_E_STATE,
			      "device \"%s\" has not lost cache %s; nothing was removed", dev->name,
			      path);
}
