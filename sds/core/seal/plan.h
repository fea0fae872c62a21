/* SPDX-License-Identifier: MIT */
/* Decides what a chunk needs. Pure. Masks have bit i for the shard at position i. */
#ifndef ASHLAR_SDS_CORE_SEAL_PLAN_H
#define ASHLAR_SDS_CORE_SEAL_PLAN_H

#include "common/map/sealing/sealing.h"
#include "sds/core/shard/codec.h"

#define SEAL_SPARSE_BLOCKS (ASH_CHUNK_BLOCKS / 4)
#define SEAL_SPARSE_AFTER_NS 300000000000ULL
#define SEAL_SMALL_BLOCKS 16U /* fewer cells are not worth encoding their chunk again */
#define SEAL_NEVER UINT64_MAX

struct seal_overlay {
	unsigned blocks; /* of data */
	bool small;	 /* they are in cells */
	bool frozen;
	bool restarts_small; /* after a seal, the next writes would take cells and no extent */
};

/* The shards of one stub, by the state of their holders. */
struct seal_holders {
	unsigned draining, away, lost, gone; /* see enum ash_shard_state */
	unsigned damaged;
	unsigned shedding;  /* the holder is too full */
	unsigned foreign;   /* it is outside the pool that should hold them */
	unsigned misplaced; /* they exceed the limit of a server, fault set or site */
};

struct seal_health {
	unsigned missing;
	unsigned repair; /* to be rebuilt; none if too few are left */
	int margin;	 /* how many more may go missing; negative: the chunk is unavailable */
	bool lost;	 /* no returning device can make it available */
};

struct seal_health seal_health_of(const struct sds_stub *stub, const struct seal_holders *holders);

/* The age at which the overlay is sealed, or SEAL_NEVER. */
uint64_t seal_after_ns(const struct ash_sealing *sealing, const struct seal_overlay *overlay);
/* No overlay is sealed at a lower age. */
uint64_t seal_earliest_ns(const struct ash_sealing *sealing);
/* The pause between two reseals of small overlays by a primary that leads @stubs. */
uint64_t seal_small_pause_ns(uint64_t stubs);
/* Whether a new seal with at most @widest data shards would have another code or compression. */
bool seal_is_outdated(const struct sds_stub *stub, const struct ash_sealing *sealing,
		      unsigned widest);
/*
 * What the chunk will add to the shard pool of @sealing once it has that code and the positions
 * @foreign have moved there. Savings from compression are not anticipated.
 */
uint64_t seal_growth_bytes(const struct sds_stub *stub, const struct ash_sealing *sealing,
			   unsigned foreign);
/*
 * Whether sealing only the blocks @live would free half of the stub's shards; with @eager, an
 * eighth. Never true of a stub that has just been made from @live.
 */
bool seal_is_wasteful(const struct sds_stub *stub, const uint64_t *live, bool eager);
/* What the chunk takes because it has fewer data shards than @sealing would give it. */
uint64_t seal_narrowed_bytes(const struct sds_stub *stub, const struct ash_sealing *sealing);
/* The bytes of all its shards. */
uint64_t seal_raw_bytes(const struct sds_stub *stub);
/* The same for a new seal of such a stream. */
uint64_t seal_coded_bytes(uint32_t stream_bytes, const struct ash_sealing *sealing);
bool seal_beats_mirrors(uint64_t raw_bytes, const struct ash_sealing *sealing, unsigned replicas);
/* Whether the stub is better than an extent on each of @replicas devices. */
bool seal_gains(const struct sds_stub *stub, const struct ash_sealing *sealing, unsigned replicas);
/* The same before the chunk is read: false only if @blocks in @k data shards cannot be better. */
bool seal_may_gain(unsigned blocks, unsigned k, const struct ash_sealing *sealing,
		   unsigned replicas);

#endif
