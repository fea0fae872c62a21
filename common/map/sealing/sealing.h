/* SPDX-License-Identifier: MIT */
/* A pool's sealing settings and the state of shard holders, as the MDM and the SDSs read them. */
#ifndef ASHLAR_COMMON_MAP_SEALING_H
#define ASHLAR_COMMON_MAP_SEALING_H

#include <stdbool.h>
#include <stdint.h>

#include "proto/mgmt/objects.pb-c.h"

#define ASH_CODE_SHARDS_MAX 10U /* k + m */
#define ASH_DEVICE_NUMBER_MAX 65535U
#define ASH_SEAL_AFTER_DEFAULT_S 86400U
#define ASH_SEAL_MEMORY_DEFAULT_BYTES (8ull << 30)
#define ASH_COMPRESSION_LEVEL_DEFAULT 1U
#define ASH_COMPRESSION_LEVEL_MAX 9U

/**
 * struct ash_sealing - how the chunks that a pool or migration table places are to be sealed.
 * @data_shards: k; 0 if sealing is off, and all chunks are to be unsealed.
 * @parity_shards: m. Without an erasure code, k is 1 and there are as many shards as replicas.
 * @shards_per_fault_set: the most of one chunk. A server holds at most one.
 * @shards_per_site: the most of one chunk; 0 = no limit.
 * @compression_level: zstd's, for new seals.
 * @cold: @shard_pool is a cold pool.
 * @in_use: sealed chunks may exist, and the MDM needs a pb.SealReport from every primary.
 * @closed: outside the window, chunks are sealed only on request or under space pressure.
 * @shard_pool: whose devices are to hold the shards.
 * @memory_bytes: per SDS; above it no more chunks are sealed.
 */
struct ash_sealing {
	uint8_t data_shards, parity_shards;
	uint8_t shards_per_fault_set, shards_per_site;
	uint8_t compression_level;
	bool compression, cold, in_use, closed;
	uint64_t shard_pool;
	uint64_t after_ns;
	uint64_t memory_bytes;
};

/* What is to become of the chunks of one layer. */
struct ash_seal_goal {
	struct ash_sealing sealing; /* @data_shards is also 0 if the layer is thick or opted out */
	uint64_t table;		    /* that places the layer */
	uint64_t request;	    /* see pb.Volume.seal_request */
	bool paused;		    /* its migration is paused */
};

/* Only a device that is OK takes new shards. */
enum ash_shard_state {
	ASH_SHARDS_OK,
	ASH_SHARDS_DRAIN, /* readable, but to be moved: leaving, or in protected maintenance */
	ASH_SHARDS_AWAY,  /* missing, but expected back: not repaired yet */
	ASH_SHARDS_LOST,  /* missing, and to be repaired; the device may still return */
	ASH_SHARDS_GONE,  /* destroyed: the device is not in the map */
};

/* The facts that decide the state of a device that is in the map. */
struct ash_shard_holder {
	bool up, failed, leaving, shards_lost;
	Pb__Maintenance maintenance;
};

/* Instant maintenance counts as away even while the server is up: it may stop at any time. */
enum ash_shard_state ash_shard_state(const struct ash_shard_holder *holder);

/* Parses "K+M". Return: 0; -EINVAL; -ERANGE if K or M is 0, or their sum is too large. */
int ash_code_parse(const char *text, unsigned *ret_data, unsigned *ret_parity);

/* Stands for the name of a site in ash_map_site(); 0 for "". */
uint64_t ash_site_hash(const char *site);

struct ash_sealing ash_pool_sealing(const Pb__Pool *pool);

#endif
