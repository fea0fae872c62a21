/* SPDX-License-Identifier: MIT */
/*
 * The contents of shards. The data blocks of each 64 KiB of a chunk form a frame. The concatenated
 * frames, the stream, are cut into k equal shards of whole blocks, and m parity shards follow.
 * docs/internals/formats.md has the layout.
 *
 * An area holds all shards of one chunk: see shard_offset(). Its data shards are the stream.
 * Masks of shards have bit i for position i; bitmaps of blocks cover a whole chunk.
 *
 * Pure. Apart from shard_codec_new(), only zstd allocates, when the compression level changes.
 * Stubs must have passed shard_stub_usable(); nothing in a shard is trusted.
 */
#ifndef ASHLAR_SDS_CORE_SHARD_CODEC_H
#define ASHLAR_SDS_CORE_SHARD_CODEC_H

#include "sds/core/store/sealing/store_seal.h"

#define SHARD_FRAME_BLOCKS 16u
#define SHARD_FRAMES (ASH_CHUNK_BLOCKS / SHARD_FRAME_BLOCKS)
#define SHARD_FRAME_MAX_BYTES (SHARD_FRAME_BLOCKS * ASH_BLOCK_BYTES + ASH_SECTOR_BYTES)
#define SHARD_PARITY_MAX 3u
/* From this level on, a step compresses so much of a frame. It then takes about as long as at 1. */
#define SHARD_SLOW_LEVEL 5u
#define SHARD_PIECE_BYTES (16u * 1024u)
/* Enough for every code: 2+3 needs the most. */
#define SHARD_AREA_BYTES ((2 + SHARD_PARITY_MAX) * (SHARD_FRAMES / 2 * SHARD_FRAME_MAX_BYTES))

/* In frame headers. In sds_stub.codec: the setting, even if no frame gained from it. */
enum shard_compression { SHARD_RAW = 0, SHARD_ZSTD = 1 };

struct shard_codec; /* compression contexts and scratch memory of one thread */

struct shard_codec *shard_codec_new(void); /* NULL without memory */
void shard_codec_free(struct shard_codec *codec);

/* ------------------------------------------------------------ geometry */

/* sds_stub_valid(), and the code and the frame lengths are possible. */
bool shard_stub_usable(const struct sds_stub *stub);
/* Of each shard; whole blocks. */
static inline uint32_t shard_bytes(const struct sds_stub *stub)
{
	uint32_t stripe = stub->k * ASH_BLOCK_BYTES;

	return (sds_stub_stream_bytes(stub) + stripe - 1) / stripe * ASH_BLOCK_BYTES;
}
/* Of a shard in an area. With k = 1, all positions share one copy. */
uint32_t shard_offset(const struct sds_stub *stub, unsigned position);

/* Bytes [begin, end) of the stream, or of each shard. */
struct shard_span {
	uint32_t begin, end;
};

/* The bits of a chunk's bitmap that belong to one frame. */
static inline unsigned shard_frame_blocks(const uint64_t *blocks, unsigned frame)
{
	unsigned first = frame * SHARD_FRAME_BLOCKS;

	return (uint16_t)(blocks[first / 64] >> first % 64);
}

/* The smallest range of the stream, in whole blocks, with the frames of @blocks (not empty). */
struct shard_span shard_locate(const struct sds_stub *stub, const uint64_t *blocks);

/* ------------------------------------------------------------ encoding */

#define SHARD_STUB_TAGGED 1U /* in sds_stub.flags: its frames have tagged checksums */

/**
 * struct shard_encoder - one chunk being encoded. The caller zeroes all from @stub on.
 * @data, @crc: of the whole chunk, with the clients' checksums. Unchanged until the last step.
 * @blocks: those to seal; not empty.
 * @k: the most data shards; @m <= SHARD_PARITY_MAX.
 * @level: of zstd; 0 means 1.
 * @area: SHARD_AREA_BYTES; receives the shards.
 * @stub: the result, without holders.
 */
struct shard_encoder {
	const uint8_t *data;
	const uint32_t *crc;
	uint64_t blocks[ASH_CHUNK_BLOCKS / 64];
	uint64_t seal;
	uint8_t k, m, level;
	bool compress;
	bool tags; /* the frames get tagged checksums (store/checksum.h) */
	uint8_t *area;
	struct sds_stub stub;
	unsigned step;		     /* 0 before the first */
	uint32_t consumed, produced; /* of a frame that is compressed in pieces */
	uint64_t stream;	     /* its number in the codec */
};

/**
 * shard_encode_step() - does about one frame's work. Encoders may share a codec between steps.
 *
 * One that is interrupted within a frame compresses that frame again, in a single step.
 * The last steps recover data shards from parity, decode every frame, and compare checksums.
 * Return: -EINPROGRESS; 0, complete and verified; -EBADMSG, the result does not match @crc.
 */
int shard_encode_step(struct shard_codec *codec, struct shard_encoder *encoder);
/*
 * The same steps, but only until the stub has the length of each frame. @area needs room for just
 * the frames. Return: more steps are needed.
 */
bool shard_measure_step(struct shard_codec *codec, struct shard_encoder *encoder);

/* ------------------------------------------------------------ decoding */

/**
 * shard_unpack() - decompresses and verifies @blocks, which the stub must show.
 * @stream: the bytes of shard_locate(stub, blocks).
 * @data, @crc: begin at block @first. Only @blocks are written, also after an error.
 * Return: 0; -EBADMSG.
 */
int shard_unpack(struct shard_codec *codec, const struct sds_stub *stub, const uint8_t *stream,
		 const uint64_t *blocks, unsigned first, uint8_t *data, uint32_t *crc);
/* The same, but removes the blocks that it has verified from @blocks. @data may be NULL. */
void shard_unpack_intact(struct shard_codec *codec, const struct sds_stub *stub,
			 const uint8_t *stream, uint64_t *blocks, unsigned first, uint8_t *data,
			 uint32_t *crc);

/*
 * Computes the data shards that are not among the k or more in @have. @area may hold just the same
 * @bytes of each shard, one after the other.
 */
void shard_recover(const struct sds_stub *stub, uint8_t *area, unsigned have, uint32_t bytes);

/**
 * shard_rebuild() - computes all other shards from k whole ones, without recompressing.
 * Return: 0; -EBADMSG, they are not the shards that the stub's checksum describes.
 */
int shard_rebuild(const struct sds_stub *stub, uint8_t *area, unsigned have);

#endif
