/* SPDX-License-Identifier: MIT */
/* The memory that the index entries of stubs, shards and small overlays may take on one SDS. */
#ifndef ASHLAR_SDS_CORE_SHARD_MEMORY_LIMIT_H
#define ASHLAR_SDS_CORE_SHARD_MEMORY_LIMIT_H

#include <sys/param.h>

#include "sds/core/base/context.h"

struct sds_dev;

/* RAM caches may take half of the server's memory, and the checksum cache takes an eighth. */
#define SHARD_MEMORY_DIVISOR 4

/* The limit for a pool with these settings, whose memory_bytes is 0 unless it was set. */
static inline uint64_t shard_memory_limit(const struct sds *s, const struct ash_sealing *sealing)
{
	if (sealing->memory_bytes)
		return sealing->memory_bytes;
	return s->cfg.memory_bytes / SHARD_MEMORY_DIVISOR ?: ASH_SEAL_MEMORY_DEFAULT_BYTES;
}

/*
 * Small overlays may exceed the limit by half. Without them a scattered write takes 1 MiB, whose
 * entry needs almost as much memory, so refusing them is the last resort.
 */
static inline uint64_t shard_memory_ceiling(uint64_t limit_bytes)
{
	return limit_bytes + limit_bytes / 2;
}

/* How far entries of @bytes in all are from stopping new seals, which they do at the limit. */
static inline uint64_t shard_memory_charge(uint64_t bytes, uint64_t overlay_bytes)
{
	return MAX(bytes - overlay_bytes, bytes - bytes / 3);
}

/* What a holder compares with it: the device's entries, times the devices of its SDS. */
uint64_t shard_memory_held(const struct sds_dev *dev);

#endif
