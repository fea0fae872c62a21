/* SPDX-License-Identifier: MIT */
/* The memory that the index entries of stubs and shards may take on one SDS. */
#ifndef ASHLAR_SDS_CORE_SHARD_MEMORY_LIMIT_H
#define ASHLAR_SDS_CORE_SHARD_MEMORY_LIMIT_H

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

/* What a holder compares with it: the device's entries, times the devices of its SDS. */
uint64_t shard_memory_held(const struct sds_dev *dev);

#endif
