// SPDX-License-Identifier: MIT
/* Frames: compression, the geometry of the stream, and the steps of the encoder. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <zstd.h>

#include "common/base/bitmap.h"
#include "sds/core/shard/codec_int.h"
#include "sds/core/store/checksum.h"

/* The encoder's steps. */
#define STEP_PARITY SHARD_FRAMES
#define STEP_VERIFY_PARITY (STEP_PARITY + 1)
#define STEP_VERIFY_FRAMES (STEP_VERIFY_PARITY + 1)
#define STEP_END (STEP_VERIFY_FRAMES + SHARD_FRAMES)

struct shard_codec {
	ZSTD_CCtx *compressor;
	ZSTD_DCtx *decompressor;
	uint64_t streams; /* frames that the compressor has begun */
	uint8_t scratch[FRAME_DATA_BYTES];
};

/* The compressor allocates its workspace on first use. */
static bool warm_up(struct shard_codec *codec)
{
	uint8_t out[ASH_SECTOR_BYTES];

	return !ZSTD_isError(ZSTD_compressCCtx(codec->compressor, out, sizeof(out), codec->scratch,
					       sizeof(codec->scratch), 1));
}

struct shard_codec *shard_codec_new(void)
{
	struct shard_codec *codec = calloc(1, sizeof(*codec));

	if (!codec)
		return NULL;
	codec->compressor = ZSTD_createCCtx();
	codec->decompressor = ZSTD_createDCtx();
	if (codec->compressor && codec->decompressor && warm_up(codec))
		return codec;
	shard_codec_free(codec);
	return NULL;
}

void shard_codec_free(struct shard_codec *codec)
{
	if (!codec)
		return;
	ZSTD_freeCCtx(codec->compressor);
	ZSTD_freeDCtx(codec->decompressor);
	free(codec);
}

/* ------------------------------------------------------------ geometry */

static uint32_t frame_offset(const struct sds_stub *stub, unsigned frame)
{
	uint32_t sectors = 0;

	for (unsigned i = 0; i < frame; i++)
		sectors += stub->frame_sectors[i];
	return sectors * ASH_SECTOR_BYTES;
}

static uint32_t bytes_of(unsigned blocks)
{
	return (uint32_t)__builtin_popcount(blocks) * ASH_BLOCK_BYTES;
}

bool shard_stub_usable(const struct sds_stub *stub)
{
	if (!sds_stub_valid(stub) || stub->m > SHARD_PARITY_MAX)
		return false;
	for (unsigned i = 0; i < SHARD_FRAMES; i++)
		if (stub->frame_sectors[i] > SHARD_FRAME_MAX_BYTES / ASH_SECTOR_BYTES ||
		    (!stub->frame_sectors[i] && shard_frame_blocks(stub->visible, i)))
			return false;
	return true;
}

uint32_t shard_offset(const struct sds_stub *stub, unsigned position)
{
	return stub->k == 1 ? 0 : position * shard_bytes(stub);
}

struct shard_span shard_locate(const struct sds_stub *stub, const uint64_t *blocks)
{
	unsigned first = 0, end = SHARD_FRAMES;

	while (first < end && !shard_frame_blocks(blocks, first))
		first++;
	assert(first < end);
	while (!shard_frame_blocks(blocks, end - 1))
		end--;
	return (struct shard_span){frame_offset(stub, first) / ASH_BLOCK_BYTES * ASH_BLOCK_BYTES,
				   roundup(frame_offset(stub, end), ASH_BLOCK_BYTES)};
}

/* ------------------------------------------------------------ decoding */

static const uint8_t *decompress(struct shard_codec *codec, const uint8_t *payload,
				 uint32_t payload_bytes, uint32_t bytes)
{
	ash_le32 magic;

	/* The library would also accept its legacy formats, whose decoders allocate. */
	memcpy(&magic, payload, sizeof(magic));
	if (ash_get32(magic) != ZSTD_MAGICNUMBER ||
	    ZSTD_findFrameCompressedSize(payload, payload_bytes) != payload_bytes ||
	    ZSTD_decompressDCtx(codec->decompressor, codec->scratch, bytes, payload,
				payload_bytes) != bytes)
		return NULL;
	return codec->scratch;
}

/* Return: the frame's blocks, packed and not yet verified; NULL if it is not that frame. */
static const uint8_t *frame_open(struct shard_codec *codec, const struct sds_stub *stub,
				 unsigned number, const uint8_t *frame, struct frame_header *ret_h)
{
	const uint8_t *payload = frame + sizeof(*ret_h);
	uint32_t payload_bytes, bytes;

	memcpy(ret_h, frame, sizeof(*ret_h));
	payload_bytes = ash_get32(ret_h->payload_bytes);
	bytes = bytes_of(ash_get16(ret_h->blocks));
	if (ash_get64(ret_h->seal) != stub->seal || ret_h->number != number ||
	    howmany(sizeof(*ret_h) + payload_bytes, ASH_SECTOR_BYTES) !=
		    stub->frame_sectors[number])
		return NULL;
	if (ret_h->compression == SHARD_ZSTD)
		return decompress(codec, payload, payload_bytes, bytes);
	return ret_h->compression == SHARD_RAW && payload_bytes == bytes ? payload : NULL;
}

/* Return: block @i of an open frame; NULL if it is absent or does not match its checksum. */
static const uint8_t *frame_block(const struct frame_header *h, const uint8_t *packed, unsigned i,
				  uint32_t *ret_crc)
{
	unsigned present = ash_get16(h->blocks);
	const uint8_t *block = packed + bytes_of(present & ((1u << i) - 1));

	if (!(present >> i & 1))
		return NULL;
	*ret_crc = ash_crc32c(block, ASH_BLOCK_BYTES);
	return sds_checksum_matches(ash_get32(h->crc[i]), *ret_crc, block, ASH_BLOCK_BYTES) ? block
											    : NULL;
}

void shard_unpack_intact(struct shard_codec *codec, const struct sds_stub *stub,
			 const uint8_t *stream, uint64_t *blocks, unsigned first, uint8_t *data,
			 uint32_t *crc)
{
	uint32_t begin = shard_locate(stub, blocks).begin;

	for (unsigned number = 0; number < SHARD_FRAMES; number++) {
		unsigned wanted = shard_frame_blocks(blocks, number);
		struct frame_header h;
		const uint8_t *packed;

		if (!wanted)
			continue;
		assert(!(wanted & ~shard_frame_blocks(stub->visible, number)));
		packed = frame_open(codec, stub, number,
				    stream + (frame_offset(stub, number) - begin), &h);
		for (; wanted; wanted &= wanted - 1) {
			unsigned i = (unsigned)__builtin_ctz(wanted);
			uint32_t found = 0;
			const uint8_t *block = packed ? frame_block(&h, packed, i, &found) : NULL;
			size_t to = number * SHARD_FRAME_BLOCKS + i - first;

			if (!block)
				continue;
			ash_bit_clear(blocks, number * SHARD_FRAME_BLOCKS + i);
			if (!data)
				continue;
			memcpy(data + to * ASH_BLOCK_BYTES, block, ASH_BLOCK_BYTES);
			crc[to] = found;
		}
	}
}

int shard_unpack(struct shard_codec *codec, const struct sds_stub *stub, const uint8_t *stream,
		 const uint64_t *blocks, unsigned first, uint8_t *data, uint32_t *crc)
{
	uint64_t left[ASH_CHUNK_BLOCKS / 64];

	memcpy(left, blocks, sizeof(left));
	shard_unpack_intact(codec, stub, stream, left, first, data, crc);
	for (unsigned w = 0; w < ASH_CHUNK_BLOCKS / 64; w++)
		if (left[w])
			return -EBADMSG;
	return 0;
}

/* ------------------------------------------------------------ encoding */

/* Return: the frame's blocks without gaps. Fills in their checksums. */
static const uint8_t *pack(struct shard_codec *codec, const struct shard_encoder *e,
			   struct frame_header *h)
{
	size_t first = (size_t)h->number * SHARD_FRAME_BLOCKS;
	const uint8_t *data = e->data + first * ASH_BLOCK_BYTES;
	unsigned blocks = ash_get16(h->blocks);
	bool gaps = blocks & (blocks + 1);
	uint8_t *to = codec->scratch;

	for (; blocks; blocks &= blocks - 1, to += ASH_BLOCK_BYTES) {
		size_t i = (size_t)__builtin_ctz(blocks);
		const uint8_t *block = data + i * ASH_BLOCK_BYTES;
		uint32_t crc = e->crc[first + i];

		h->crc[i] =
			ash_put32(e->tags ? sds_checksum_tagged(crc, block, ASH_BLOCK_BYTES) : crc);
		if (gaps)
			memcpy(to, block, ASH_BLOCK_BYTES);
	}
	return gaps ? codec->scratch : data;
}

/* Return: as compress_frame(). Each piece ends a zstd block, but may refer to the earlier ones. */
static int compress_piece(struct shard_codec *codec, struct shard_encoder *e, ZSTD_outBuffer out,
			  ZSTD_inBuffer in)
{
	ZSTD_CCtx *c = codec->compressor;
	bool last = in.size - e->consumed <= SHARD_PIECE_BYTES;
	size_t left;

	if (!e->consumed) {
		e->stream = ++codec->streams;
		ZSTD_CCtx_reset(c, ZSTD_reset_session_only);
		ZSTD_CCtx_setParameter(c, ZSTD_c_compressionLevel, e->level);
		ZSTD_CCtx_setPledgedSrcSize(c, in.size);
	}
	in.pos = e->consumed;
	in.size = last ? in.size : in.pos + SHARD_PIECE_BYTES;
	out.pos = e->produced;
	left = ZSTD_compressStream2(c, &out, &in, last ? ZSTD_e_end : ZSTD_e_flush);
	e->consumed = (uint32_t)in.pos;
	e->produced = (uint32_t)out.pos;
	if (left)
		return 0;
	return last ? (int)out.pos : -EINPROGRESS;
}

/* Return: the compressed size; 0 if it does not fit; -EINPROGRESS. */
static int compress_frame(struct shard_codec *codec, struct shard_encoder *e, ZSTD_outBuffer out,
			  ZSTD_inBuffer in)
{
	size_t bytes;

	if (e->level >= SHARD_SLOW_LEVEL && in.size > SHARD_PIECE_BYTES &&
	    (!e->consumed || e->stream == codec->streams))
		return compress_piece(codec, e, out, in);
	codec->streams++;
	bytes = ZSTD_compressCCtx(codec->compressor, out.dst, out.size, in.src, in.size,
				  MAX(e->level, 1));
	return ZSTD_isError(bytes) ? 0 : (int)bytes;
}

/* Return: the frame is complete. */
static bool encode_frame(struct shard_codec *codec, struct shard_encoder *e, unsigned number)
{
	unsigned blocks = shard_frame_blocks(e->blocks, number);
	struct frame_header h = {.seal = ash_put64(e->seal),
				 .number = (uint8_t)number,
				 .blocks = ash_put16((uint16_t)blocks)};
	uint8_t *frame = e->area + frame_offset(&e->stub, number), *payload = frame + sizeof(h);
	const uint8_t *packed = pack(codec, e, &h);
	size_t bytes = bytes_of(blocks), padded;
	/* A result that saves no sector does not fit. */
	ZSTD_outBuffer out = {payload, bytes - sizeof(h), 0};
	int compressed =
		e->compress ? compress_frame(codec, e, out, (ZSTD_inBuffer){packed, bytes, 0}) : 0;

	if (compressed == -EINPROGRESS)
		return false;
	e->consumed = e->produced = 0;
	if (compressed) {
		h.compression = SHARD_ZSTD;
		bytes = (size_t)compressed;
	} else {
		memcpy(payload, packed, bytes);
	}
	h.payload_bytes = ash_put32((uint32_t)bytes);
	memcpy(frame, &h, sizeof(h));
	padded = roundup(sizeof(h) + bytes, ASH_SECTOR_BYTES);
	memset(payload + bytes, 0, padded - sizeof(h) - bytes);
	e->stub.frame_sectors[number] = (uint8_t)(padded / ASH_SECTOR_BYTES);
	return true;
}

static void cut_into_shards(struct shard_encoder *e)
{
	uint32_t stream = sds_stub_stream_bytes(&e->stub);

	e->stub.k = (uint8_t)sds_stub_data_shards(stream, e->k);
	memset(e->area + stream, 0, e->stub.k * shard_bytes(&e->stub) - stream);
	e->stub.checksum = parity_encode(&e->stub, e->area);
}

static bool frame_matches(struct shard_codec *codec, const struct shard_encoder *e, unsigned number)
{
	struct frame_header h;
	const uint8_t *packed =
		frame_open(codec, &e->stub, number, e->area + frame_offset(&e->stub, number), &h);

	for (unsigned left = shard_frame_blocks(e->blocks, number); left; left &= left - 1) {
		unsigned i = (unsigned)__builtin_ctz(left);
		uint32_t found = 0;

		if (!packed || !frame_block(&h, packed, i, &found) ||
		    found != e->crc[number * SHARD_FRAME_BLOCKS + i])
			return false;
	}
	return true;
}

static bool step_is_empty(const struct shard_encoder *e)
{
	if (e->step < STEP_PARITY)
		return !shard_frame_blocks(e->blocks, e->step);
	return e->step >= STEP_VERIFY_FRAMES && e->step < STEP_END &&
	       !shard_frame_blocks(e->blocks, e->step - STEP_VERIFY_FRAMES);
}

static void skip_empty_steps(struct shard_encoder *e)
{
	while (step_is_empty(e))
		e->step++;
}

static void encode_begin(struct shard_encoder *e)
{
	assert(e->k && e->m <= SHARD_PARITY_MAX && e->k + e->m <= SDS_STUB_SHARDS);
	e->stub = (struct sds_stub){.seal = e->seal,
				    .m = e->m,
				    .codec = e->compress ? SHARD_ZSTD : SHARD_RAW,
				    .flags = e->tags ? SHARD_STUB_TAGGED : 0};
	memcpy(e->stub.visible, e->blocks, sizeof(e->blocks));
	skip_empty_steps(e);
	assert(e->step < STEP_PARITY);
}

bool shard_measure_step(struct shard_codec *codec, struct shard_encoder *e)
{
	assert(e->step < STEP_PARITY);
	if (!e->step)
		encode_begin(e);
	if (encode_frame(codec, e, e->step)) {
		e->step++;
		skip_empty_steps(e);
	}
	return e->step < STEP_PARITY;
}

int shard_encode_step(struct shard_codec *codec, struct shard_encoder *e)
{
	bool good = true;

	assert(e->step < STEP_END);
	if (e->step < STEP_PARITY) {
		shard_measure_step(codec, e);
		return -EINPROGRESS;
	}
	if (e->step == STEP_PARITY)
		cut_into_shards(e);
	else if (e->step == STEP_VERIFY_PARITY)
		good = parity_verify(&e->stub, e->area, codec->scratch);
	else
		good = frame_matches(codec, e, e->step - STEP_VERIFY_FRAMES);
	if (!good)
		return -EBADMSG;
	e->step++;
	skip_empty_steps(e);
	return e->step < STEP_END ? -EINPROGRESS : 0;
}
