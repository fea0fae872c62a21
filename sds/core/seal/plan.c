// SPDX-License-Identifier: MIT
#include "sds/core/seal/plan.h"

#include <sys/param.h>

#define FRAMES_PER_WORD (64 / SHARD_FRAME_BLOCKS)
#define FRAME_MASK ((1ULL << SHARD_FRAME_BLOCKS) - 1)
#define GAIN_MIN_DIVISOR 16U /* a smaller saving is not worth slower reads and overwrites */
#define EARLY_DIVISOR 288U   /* five minutes of a day */
#define SMALL_ROUND_NS 60000000000ULL /* the least time in which all chunks are resealed */
#define SMALL_PAUSE_MAX_NS 1000000000ULL

struct seal_health seal_health_of(const struct sds_stub *stub, const struct seal_holders *holders)
{
	unsigned destroyed = holders->damaged | holders->gone;
	struct seal_health health = {.missing = destroyed | holders->lost | holders->away};

	health.margin = stub->m - __builtin_popcount(health.missing);
	health.lost = __builtin_popcount(destroyed) > stub->m;
	health.repair = health.margin >= 0 ? destroyed | holders->lost : 0;
	return health;
}

/* With a cold pool, an early seal would move recent data to the slow devices. */
uint64_t seal_earliest_ns(const struct ash_sealing *sealing)
{
	if (sealing->cold)
		return sealing->after_ns;
	return MIN(sealing->after_ns / EARLY_DIVISOR, SEAL_SPARSE_AFTER_NS);
}

/*
 * Scattered writes come back to a chunk before it is cold, so an overlay that has collected enough
 * of them waits only for a pause. That spares the chunks that are being filled or rewritten.
 */
uint64_t seal_after_ns(const struct ash_sealing *sealing, const struct seal_overlay *overlay)
{
	bool enough = overlay->blocks >= SEAL_SMALL_BLOCKS;

	if (sealing->cold)
		return sealing->after_ns;
	if (overlay->small)
		return enough ? seal_earliest_ns(sealing) : SEAL_NEVER;
	if (overlay->blocks >= SEAL_SPARSE_BLOCKS)
		return sealing->after_ns;
	if (overlay->restarts_small && enough)
		return seal_earliest_ns(sealing);
	return overlay->frozen ? MIN(sealing->after_ns, SEAL_SPARSE_AFTER_NS) : sealing->after_ns;
}

/*
 * Such a reseal frees a few cells, but its old shards stay for seconds. Under uniform writes many
 * chunks are due at once, and without a limit their shards would take twice the space.
 */
uint64_t seal_small_pause_ns(uint64_t stubs)
{
	return MIN(SMALL_ROUND_NS / MAX(stubs, 1), SMALL_PAUSE_MAX_NS);
}

bool seal_is_outdated(const struct sds_stub *stub, const struct ash_sealing *sealing,
		      unsigned widest)
{
	return stub->m != sealing->parity_shards || (stub->codec != 0) != sealing->compression ||
	       stub->k > sealing->data_shards ||
	       (stub->k < widest &&
		stub->k < sds_stub_data_shards(sds_stub_stream_bytes(stub), widest));
}

static uint32_t uncompressed_bytes(const struct sds_stub *stub)
{
	uint32_t bytes = SHARD_FRAMES * ASH_SECTOR_BYTES; /* the frames' headers */

	for (unsigned i = 0; i < ASH_CHUNK_BLOCKS / 64; i++)
		bytes += (uint32_t)__builtin_popcountll(stub->visible[i]) * ASH_BLOCK_BYTES;
	return bytes;
}

uint64_t seal_coded_bytes(uint32_t stream_bytes, const struct ash_sealing *sealing)
{
	unsigned k = sds_stub_data_shards(stream_bytes, sealing->data_shards);

	return (uint64_t)(k + sealing->parity_shards) * ASH_BLOCK_BYTES *
	       howmany(stream_bytes, k * ASH_BLOCK_BYTES);
}

uint64_t seal_narrowed_bytes(const struct sds_stub *stub, const struct ash_sealing *sealing)
{
	uint64_t raw = seal_raw_bytes(stub);

	if (stub->k >= sealing->data_shards || stub->m != sealing->parity_shards)
		return 0;
	return raw - MIN(raw, seal_coded_bytes(sds_stub_stream_bytes(stub), sealing));
}

uint64_t seal_growth_bytes(const struct sds_stub *stub, const struct ash_sealing *sealing,
			   unsigned foreign)
{
	uint64_t after = seal_raw_bytes(stub);
	uint64_t held = after - (uint64_t)__builtin_popcount(foreign) * shard_bytes(stub);

	if (seal_is_outdated(stub, sealing, sealing->data_shards)) {
		uint32_t stream = stub->codec && !sealing->compression
					  ? uncompressed_bytes(stub)
					  : sds_stub_stream_bytes(stub);

		after = seal_coded_bytes(stream, sealing);
	}
	return after - MIN(after, held);
}

bool seal_is_wasteful(const struct sds_stub *stub, const uint64_t *live, bool eager)
{
	uint32_t bytes = 0, waste = 0;

	for (unsigned i = 0; i < SHARD_FRAMES; i++) {
		uint64_t bits =
			live[i / FRAMES_PER_WORD] >> i % FRAMES_PER_WORD * SHARD_FRAME_BLOCKS;
		uint32_t blocks = (bits & FRAME_MASK) == FRAME_MASK
					  ? SHARD_FRAME_BLOCKS
					  : (uint32_t)__builtin_popcountll(bits & FRAME_MASK);
		uint32_t frame = stub->frame_sectors[i] * ASH_SECTOR_BYTES;
		uint32_t most = blocks ? blocks * ASH_BLOCK_BYTES + ASH_SECTOR_BYTES : 0;

		bytes += frame;
		waste += frame - MIN(frame, most);
	}
	return waste >= SHARD_MIN_BYTES && waste >= bytes / (eager ? 8 : 2);
}

uint64_t seal_raw_bytes(const struct sds_stub *stub)
{
	return (uint64_t)(stub->k + stub->m) * shard_bytes(stub);
}

bool seal_beats_mirrors(uint64_t raw_bytes, const struct ash_sealing *sealing, unsigned replicas)
{
	uint64_t mirrored = (uint64_t)replicas * ASH_CHUNK_BYTES;

	return sealing->cold || raw_bytes <= mirrored - mirrored / GAIN_MIN_DIVISOR;
}

bool seal_gains(const struct sds_stub *stub, const struct ash_sealing *sealing, unsigned replicas)
{
	return seal_beats_mirrors(seal_raw_bytes(stub), sealing, replicas);
}

bool seal_may_gain(unsigned blocks, unsigned k, const struct ash_sealing *sealing,
		   unsigned replicas)
{
	uint64_t least = (uint64_t)blocks * ASH_BLOCK_BYTES * (k + sealing->parity_shards) / k;

	return sealing->compression || seal_beats_mirrors(least, sealing, replicas);
}
