/* SPDX-License-Identifier: MIT */
/*
 * Device store: stubs and shards of sealed chunks. docs/internals/formats.md has the layout.
 *
 * A stub is a chunk of its layer's twin. Every function of store.h that takes or lists nodes treats
 * it like a chunk without an extent, whose visible blocks are ASH_BLK_DATA: it has a stamp, and
 * every change leaves it unsettled. Shards have an index of their own, which only this header sees.
 *
 * Context: as in store.h.
 */
#ifndef ASHLAR_SDS_CORE_STORE_SEAL_H
#define ASHLAR_SDS_CORE_STORE_SEAL_H

#include "sds/core/store/store.h"

/* ------------------------------------------------------------ stubs */

#define SDS_TWIN_BIT (1ULL << 63)

static inline uint64_t sds_twin(uint64_t layer)
{
	return layer | SDS_TWIN_BIT;
}

static inline bool sds_is_twin(uint64_t node)
{
	return (node & SDS_TWIN_BIT) != 0;
}

/* The layer of a twin; any other node itself. */
static inline uint64_t sds_twin_layer(uint64_t node)
{
	return node & ~SDS_TWIN_BIT;
}

#define SDS_STUB_FRAMES 16U
#define SDS_STUB_SHARDS 10U
#define SDS_STUB_BYTES 88U /* encoded */

/**
 * struct sds_stub - what replaces the data of a sealed chunk. It has no padding.
 * @visible:  blocks that the shards supply; never empty.
 * @seal:     random ID of this encoding of the chunk; never 0.
 * @checksum: of the shards' checksums.
 * @device:   Device.number of the holder of each of the @k + @m shards; the rest are 0.
 * @frame_sectors: length of each frame in units of 512 bytes; 0 = no such frame.
 * @codec, @flags: stored for the caller, not interpreted.
 */
struct sds_stub {
	uint64_t visible[ASH_CHUNK_BLOCKS / 64];
	uint64_t seal;
	uint32_t checksum;
	uint16_t device[SDS_STUB_SHARDS];
	uint8_t frame_sectors[SDS_STUB_FRAMES];
	uint8_t k, m, codec, flags;
	uint32_t reserved; /* 0 */
};

#define SHARD_MIN_BYTES (16U * 1024U) /* k is lowered until a shard has so much */

/* The size of all frames. */
static inline uint32_t sds_stub_stream_bytes(const struct sds_stub *stub)
{
	uint32_t sectors = 0;

	for (unsigned i = 0; i < SDS_STUB_FRAMES; i++)
		sectors += stub->frame_sectors[i];
	return sectors * ASH_SECTOR_BYTES;
}

/* The k, at most @k, that a stream of that size gets. */
static inline unsigned sds_stub_data_shards(uint32_t stream_bytes, unsigned k)
{
	unsigned most = stream_bytes / SHARD_MIN_BYTES;

	return (k < most ? k : most) ?: 1;
}

/* Checks @visible, @seal, @k >= 1, @k + @m, unused devices and @reserved. Pure. */
bool sds_stub_valid(const struct sds_stub *stub);
/* A little-endian form for messages and hashes. Decoding returns 0, or -EBADMSG if not valid. */
void sds_stub_encode(const struct sds_stub *stub, uint8_t out[SDS_STUB_BYTES]);
int sds_stub_decode(const uint8_t in[SDS_STUB_BYTES], struct sds_stub *ret_stub);

/*
 * Stubs change through sds_store_submit(), under an exclusive lock of the chunk. Each change is
 * durable when it is done. @gen, @shrunk_at and @stamp_exact apply as usual.
 *
 * SDS_STORE_STUB: @node is the twin. Creates or replaces the whole stub from op->stub, which is
 *	held until done. @first_block and @blocks are ignored; @existed is set.
 *	-ENOSPC: no mark table can be added, even from kept extents. -EINVAL: not valid, or no twin.
 *
 * SDS_STORE_STRIP: @node is the layer. All data and bad blocks of the chunk become inherited, its
 *	zero marks move to a mark table, and its extent is freed. Of op->stub only @seal is read.
 *	@first_block and @blocks are ignored. It succeeds if the chunk has no extent.
 *	-ESTALE: the twin has no stub of that seal, or one that does not show each of those blocks;
 *	nothing was changed. A strip is therefore never durable before its stub.
 *	With op->building that is not checked: a replica being built may have stale blocks.
 *
 * SDS_STORE_DISCARD, PRUNE, UNDO and DROP of a twin clear visible bits, and free an empty stub.
 * READ, WRITE, ZERO, MASK and BAD of a twin fail with -EINVAL, as does a twin among @sources.
 */

/* @layer may also be its twin. @ret_stub may be NULL. Return: the chunk has a stub. */
bool sds_store_stub(const struct sds_store *store, uint64_t layer, uint64_t chunk,
		    struct sds_stub *ret_stub);
/* Whether the device has any stub. Costs one load, so that the I/O path can ask first. */
bool sds_store_has_stubs(const struct sds_store *store);
/* As sds_store_next(), for stubs only; skips the extent table. ret_info->node is the twin. */
bool sds_store_next_stub(const struct sds_store *store, uint64_t *cursor, unsigned *look,
			 struct sds_chunk_info *ret_info, struct sds_stub *ret_stub);
/* Calls @fn for each layer that has stubs here, with the number of their visible blocks. */
void sds_store_stub_use(const struct sds_store *store,
			void (*fn)(void *arg, uint64_t layer, uint64_t stubs, uint64_t blocks),
			void *arg);

/*
 * Whether the blocks of an entry were changed since the last call, or since the store was opened.
 * @entry is the cursor that sds_store_next() returned with the chunk, minus one.
 */
bool sds_store_take_touched(struct sds_store *store, uint64_t entry);

/* ------------------------------------------------------------ shards */

#define SDS_SHARD_BLOCKS_MAX 258U /* all frames of an incompressible chunk, with k = 1 */

/* @layer is not a twin, @chunk fits 32 bits, @seal is not 0, @position < SDS_STUB_SHARDS. */
struct sds_shard_key {
	uint64_t layer, chunk, seal;
	uint8_t position;
};

/**
 * struct sds_shard_info - one shard.
 * @gen:      the highest PG generation with which it was put.
 * @checksum: CRC32C of all its blocks.
 * @doubt, @note: see sds_store_shard_doubt() and sds_store_shard_note().
 * @damaged:  a read, the compactor, a cache or a salvage found it unreadable or wrong. A put clears
 *            it, and so does an uncached read of the whole shard that succeeds.
 */
struct sds_shard_info {
	struct sds_shard_key key;
	uint64_t gen;
	uint32_t checksum;
	uint16_t blocks, doubt;
	uint8_t note;
	bool damaged;
};

enum sds_shard_kind {
	SDS_SHARD_PUT = 1,
	SDS_SHARD_READ = 2,
	SDS_SHARD_FREE = 3,
};

/**
 * struct sds_shard_op - one operation; the caller's memory, held until done like a sds_store_op.
 *
 * No lock is needed: any operations on one shard may overlap. A read that has begun returns the
 * shard's blocks even if it is freed, replaced or moved meanwhile.
 *
 * PUT writes @blocks blocks past the caches. The shard and its generation are durable when it is
 * done. An existing shard of that key is replaced, and keeps the higher generation.
 * READ reads @blocks blocks from @first_block on. If that is the whole shard, it is verified.
 * FREE is durable when it is done.
 *
 * @data:     4 KiB aligned; @buf_index is its registered buffer, or -1.
 * @gen:      PUT: given. READ: filled.
 * @checksum: PUT: CRC32C of @data, which the caller has verified. READ: filled, of the whole shard.
 * @doubt:    FREE: 0, or the tag that the shard must still have.
 * @all:      PUT: is of class SDS_SPACE_REPAIR, not SDS_SPACE_SHARDS.
 * @uncached: READ: neither served from clean cache lines nor added to a cache.
 * @disk_reads: READ, filled after -EIO or -EBADMSG: the disk has just completed a read, so the
 *            damage is local to the shard.
 * @done:     never called from within the submit. Status 0;
 *            -EINVAL the key or the range is not valid;
 *            -ENOENT READ, FREE: no such shard;
 *            -ESTALE FREE: its tag is not @doubt;
 *            -ENOSPC PUT: nothing was changed;
 *            -EBADMSG READ: the checksum is wrong, or the data is known to be lost;
 *            -EIO medium error; after a PUT nothing was changed;
 *            -ENODEV the store has failed or is closing.
 */
struct sds_shard_op {
	uint8_t kind;
	bool all, uncached, disk_reads;
	uint16_t first_block, blocks, doubt;
	struct sds_shard_key key;
	uint64_t gen;
	uint32_t checksum;
	int32_t buf_index;
	uint8_t *data;
	void (*done)(struct sds_shard_op *op, int status);
	void *owner;
	struct sds_store_op base; /* the store's, */
	uint64_t priv[6];	  /* and so is this */
};

void sds_store_shard_submit(struct sds_store *store, struct sds_shard_op *op);

/* From memory. A shard appears shortly before its put is done. @ret_info may be NULL. */
bool sds_store_shard_lookup(const struct sds_store *store, const struct sds_shard_key *key,
			    struct sds_shard_info *ret_info);
/* The shards of one chunk, of any seal and position. Return: how many were filled, <= @room. */
unsigned sds_store_shards_of(const struct sds_store *store, uint64_t layer, uint64_t chunk,
			     struct sds_shard_info *out, unsigned room);
/* As sds_store_next(). A shard keeps its place in this order for as long as it exists. */
bool sds_store_shard_next(const struct sds_store *store, uint64_t *cursor, unsigned *look,
			  struct sds_shard_info *ret_info);
/*
 * Tags a shard, in memory only, before its primary is asked about it. A put resets the tag to 0
 * when it is submitted. Use a new tag for each question, so that a late answer frees nothing.
 * Return: false if the shard does not exist, or a put of it is in flight.
 */
bool sds_store_shard_doubt(struct sds_store *store, const struct sds_shard_key *key, uint16_t tag);
/* One byte of memory per shard for the holder's schedule; 0 after a put and after opening. */
bool sds_store_shard_note(struct sds_store *store, const struct sds_shard_key *key, uint8_t note);
/* Where a block of the shard is on the disk at present. Return: false if there is no such block. */
bool sds_store_shard_offset(const struct sds_store *store, const struct sds_shard_key *key,
			    unsigned block, uint64_t *ret_offset_bytes);
/* Calls @fn for each layer that has shards here. */
void sds_store_shard_use(const struct sds_store *store,
			 void (*fn)(void *arg, uint64_t layer, uint64_t shards, uint64_t blocks),
			 void *arg);
uint64_t sds_store_shards_of_layer(const struct sds_store *store, uint64_t layer);

/*
 * sds_store_drop_node() of a layer also frees its stubs and its shards; a put that is in flight may
 * still add one. sds_store_pulse() drives the compactor, which empties sparse shard extents.
 */

/* ------------------------------------------------------------ space */

/* Whether no more is free than the floor of SDS_SPACE_PRESSURE. */
bool sds_store_pressed(const struct sds_store *store);
/* Bytes that puts could still take, with the holes in shard extents. @all: as in the operation. */
uint64_t sds_store_shard_room_bytes(const struct sds_store *store, bool all);

/* In sds_store_stats, `used` includes @shard_extents, and `mark_tables` the shard tables. */
struct sds_seal_stats {
	uint64_t stubs, sealed_bytes; /* the latter of their visible blocks */
	uint64_t shards, shard_bytes, shard_extents;
	uint64_t damaged;	  /* shards */
	uint64_t entry_bytes;	  /* memory of stubs, shards and small chunks, with indexes */
	uint64_t overlay_bytes;	  /* the small chunks' part of that */
	uint64_t compacted_bytes; /* since it was opened */
};

void sds_store_seal_stats(const struct sds_store *store, struct sds_seal_stats *ret_stats);

#endif
