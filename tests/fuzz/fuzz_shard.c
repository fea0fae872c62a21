// SPDX-License-Identifier: MIT
/*
 * Sealed data: an encoded stub, then the stream that its holders return. Short streams repeat, so
 * that small inputs reach every frame. The same bytes are also sealed as a chunk, and read back.
 */
#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/bitmap.h"
#include "common/base/clean.h"
#include "common/base/crc.h"
#include "sds/core/shard/codec.h"
#include "tests/fuzz/fuzz.h"

#define SEALED_BLOCKS 20u

static struct shard_codec *codec;
static uint8_t chunk[ASH_CHUNK_BYTES], out[ASH_CHUNK_BYTES], area[SHARD_AREA_BYTES];
static uint32_t crc[ASH_CHUNK_BLOCKS];

static void repeat(uint8_t *to, size_t bytes, const uint8_t *data, size_t size)
{
	for (size_t at = 0; at < bytes; at += size)
		memcpy(to + at, data, MIN(size, bytes - at));
}

static void decode(const struct sds_stub *stub, const uint8_t *data, size_t size)
{
	struct shard_span span = shard_locate(stub, stub->visible);
	ash_auto_free uint8_t *stream = ash_xcalloc(1, span.end - span.begin);

	FUZZ_CHECK(span.begin < span.end && span.end <= stub->k * shard_bytes(stub));
	FUZZ_CHECK(shard_offset(stub, stub->k + stub->m - 1U) + shard_bytes(stub) <= sizeof(area));
	repeat(stream, span.end - span.begin, data, size);
	if (shard_unpack(codec, stub, stream, stub->visible, 0, out, crc))
		return;
	for (size_t b = 0; b < ASH_CHUNK_BLOCKS; b++)
		FUZZ_CHECK(!ash_bit_get(stub->visible, b) ||
			   ash_crc32c(out + b * ASH_BLOCK_BYTES, ASH_BLOCK_BYTES) == crc[b]);
}

static void round_trip(const struct sds_stub *stub, const uint8_t *data, size_t size)
{
	struct shard_encoder e = {.data = chunk,
				  .crc = crc,
				  .blocks = {(stub->visible[0] & ((1u << SEALED_BLOCKS) - 1)) | 1},
				  .seal = stub->seal,
				  .k = stub->k,
				  .m = stub->m,
				  .compress = stub->codec,
				  .area = area};
	int err;

	repeat(chunk, SEALED_BLOCKS * ASH_BLOCK_BYTES, data, size);
	ash_crc32c_pieces(chunk, 0, SEALED_BLOCKS * ASH_BLOCK_BYTES, crc);
	while ((err = shard_encode_step(codec, &e)) == -EINPROGRESS)
		continue;
	FUZZ_CHECK(!err);
	if (e.stub.k > 1)
		memset(area, 0, (size_t)e.m * shard_bytes(&e.stub));
	FUZZ_CHECK(!shard_rebuild(&e.stub, area, ((1u << e.stub.k) - 1) << e.m));
	FUZZ_CHECK(!shard_unpack(codec, &e.stub, area, e.blocks, 0, out, crc));
	for (size_t at = 0; at < SEALED_BLOCKS * ASH_BLOCK_BYTES; at += ASH_BLOCK_BYTES)
		FUZZ_CHECK(!ash_bit_get(e.blocks, at / ASH_BLOCK_BYTES) ||
			   !memcmp(out + at, chunk + at, ASH_BLOCK_BYTES));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct sds_stub stub;

	if (!codec)
		codec = shard_codec_new();
	if (size <= SDS_STUB_BYTES || sds_stub_decode(data, &stub) || !shard_stub_usable(&stub))
		return 0;
	decode(&stub, data + SDS_STUB_BYTES, size - SDS_STUB_BYTES);
	round_trip(&stub, data + SDS_STUB_BYTES, size - SDS_STUB_BYTES);
	return 0;
}
