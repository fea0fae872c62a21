// SPDX-License-Identifier: MIT
/* The shard codec: frames, parity, and what it refuses. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/bitmap.h"
#include "common/base/clean.h"
#include "common/base/prng.h"
#include "common/map/sealing/sealing.h"
#include "sds/core/shard/codec_int.h"
#include "tests/unit/sds/shard_sample.h"

static struct shard_codec *codec;
static uint8_t out[ASH_CHUNK_BYTES], area[SHARD_AREA_BYTES];
static uint32_t out_crc[ASH_CHUNK_BLOCKS];

static const struct {
	unsigned k, m;
} codes[] = {{1, 1}, {1, 2}, {2, 1}, {2, 2}, {2, 3}, {3, 2}, {4, 2}, {7, 3}, {8, 2}};
#define CODES (sizeof(codes) / sizeof(codes[0]))

/* The located bytes are copied, so that a sanitizer sees any access beyond them. */
static int unpack(const struct sds_stub *stub, const uint8_t *from, const uint64_t *blocks,
		  unsigned first)
{
	struct shard_span span = shard_locate(stub, blocks);
	ash_auto_free uint8_t *stream = ash_xcalloc(1, span.end - span.begin);

	memcpy(stream, from + span.begin, span.end - span.begin);
	return shard_unpack(codec, stub, stream, blocks, first, out, out_crc);
}

static void any_blocks_of_any_chunk_read_back(void **state)
{
	struct ash_prng rng;

	ash_prng_seed(&rng, 1);
	for (unsigned round = 1; round <= 2 * CODES * SAMPLE_KINDS; round++) {
		ash_auto_free struct sample *x =
			sample_new(round / CODES % SAMPLE_KINDS, round, codes[round % CODES].k,
				   codes[round % CODES].m);
		unsigned first = (unsigned)ash_prng_below(&rng, ASH_CHUNK_BLOCKS);
		uint64_t wanted[4] = {0};

		for (unsigned thin = round % 5 * 2; thin; thin--)
			for (unsigned i = 0; i < 4; i++)
				x->e.blocks[i] &= ash_prng_next(&rng);
		ash_bit_set(x->e.blocks, first);
		x->e.compress = round % 7 != 0;
		x->e.level = (uint8_t)(round % 11 % 10);
		assert_int_equal(sample_encode(x, codec), 0);
		assert_true(shard_stub_usable(&x->e.stub));
		assert_memory_equal(x->e.stub.visible, x->e.blocks, sizeof(wanted));
		assert_int_equal(unpack(&x->e.stub, x->area, x->e.blocks, 0), 0);
		assert_true(sample_matches(x, x->e.blocks, 0, out, out_crc));

		for (unsigned b = first; b < first + 40 && b < ASH_CHUNK_BLOCKS; b += 3)
			ash_bits_assign(wanted, b, 1, ash_bit_get(x->e.blocks, b));
		memset(out, 0xee, sizeof(out));
		assert_int_equal(unpack(&x->e.stub, x->area, wanted, first), 0);
		assert_true(sample_matches(x, wanted, first, out, out_crc));
		assert_int_equal(out[ASH_BLOCK_BYTES], 0xee);
	}
}

static void every_level_reads_back_and_slow_ones_take_small_steps(void **state)
{
	for (uint8_t level = 1; level <= ASH_COMPRESSION_LEVEL_MAX; level++) {
		ash_auto_free struct sample *x = sample_new(SAMPLE_TEXT, 1, 4, 2);
		unsigned steps = 1;

		x->e.level = level;
		while (shard_measure_step(codec, &x->e))
			steps++;
		assert_int_equal(steps, level < SHARD_SLOW_LEVEL
						? SHARD_FRAMES
						: ASH_CHUNK_BYTES / SHARD_PIECE_BYTES);
		assert_int_equal(sample_encode(x, codec), 0);
		assert_in_range(sds_stub_stream_bytes(&x->e.stub), 1, ASH_CHUNK_BYTES / 4 * 3);
		assert_int_equal(unpack(&x->e.stub, x->area, x->e.blocks, 0), 0);
		assert_true(sample_matches(x, x->e.blocks, 0, out, out_crc));
	}
}

static void encoders_that_interrupt_each_other_finish(void **state)
{
	for (unsigned kind = 0; kind < SAMPLE_KINDS; kind++) {
		ash_auto_free struct sample *a = sample_new(kind, 1, 4, 2);
		ash_auto_free struct sample *b = sample_new(SAMPLE_TEXT, 2, 4, 2);
		int left_a = -EINPROGRESS, left_b = -EINPROGRESS;

		a->e.level = 9;
		b->e.level = kind % 2 ? 9 : 1;
		for (unsigned step = 0; left_a || left_b; step++) {
			assert_in_range(step, 0, 100);
			left_a = left_a ? shard_encode_step(codec, &a->e) : 0;
			left_b = left_b ? shard_encode_step(codec, &b->e) : 0;
			assert_true(left_a != -EBADMSG && left_b != -EBADMSG);
		}
	}
}

static void any_k_shards_rebuild_the_others(void **state)
{
	for (unsigned c = 2; c < CODES; c++) {
		ash_auto_free struct sample *x =
			sample_new(SAMPLE_MIXED, c, codes[c].k, codes[c].m);
		const struct sds_stub *stub = &x->e.stub;
		unsigned shards = codes[c].k + codes[c].m;
		size_t bytes;

		assert_int_equal(sample_encode(x, codec), 0);
		assert_int_equal(stub->k, codes[c].k);
		bytes = shard_bytes(stub);
		for (unsigned have = 0; have < 1u << shards; have++) {
			if (__builtin_popcount(have) != stub->k)
				continue;
			memset(area, 0xee, shards * bytes);
			for (unsigned i = 0; i < shards; i++)
				if (have >> i & 1)
					memcpy(area + i * bytes, x->area + i * bytes, bytes);
			assert_int_equal(shard_rebuild(stub, area, have), 0);
			assert_int_equal(memcmp(area, x->area, shards * bytes), 0);
			area[(size_t)__builtin_ctz(have) * bytes + have] ^= 1;
			assert_int_equal(shard_rebuild(stub, area, have), -EBADMSG);
		}
	}
}

static uint8_t multiply(unsigned a, unsigned b)
{
	unsigned product = 0;

	for (; b; b >>= 1, a = a << 1 ^ (a & 0x80 ? 0x11d : 0))
		product ^= b & 1 ? a : 0;
	return (uint8_t)product;
}

static uint8_t divide(unsigned a, unsigned b)
{
	unsigned quotient = 0;

	while (multiply(quotient, b) != a)
		quotient++;
	return (uint8_t)quotient;
}

/* Stored shards depend on it, whatever a later version of the library does. */
static void the_format_is_as_documented(void **state)
{
	ash_auto_free struct sample *x = sample_new(SAMPLE_RANDOM, 0x0807060504030201, 4, 2);
	const uint8_t header[] = {1, 2, 3, 4, 5, 6, 7, 8, 1, SHARD_RAW, 0xff, 0xff, 0, 0, 1, 0};
	const uint8_t *second = x->area + SHARD_FRAME_MAX_BYTES;
	size_t bytes = 65 * ASH_BLOCK_BYTES;

	assert_int_equal(sample_encode(x, codec), 0);
	assert_int_equal(shard_bytes(&x->e.stub), bytes);
	assert_memory_equal(second, header, sizeof(header));
	assert_memory_equal(second + sizeof(header), x->crc + 16, 64);
	assert_memory_equal(second + 80, x->data + FRAME_DATA_BYTES, FRAME_DATA_BYTES);
	for (size_t at = 0; at < bytes; at += 1009)
		for (unsigned i = 4; i < 6; i++) {
			uint8_t sum = 0;

			for (unsigned j = 0; j < 4; j++)
				sum ^= divide(x->area[j * bytes + at], i ^ j);
			assert_int_equal(x->area[i * bytes + at], sum);
		}
}

static void small_streams_get_fewer_data_shards(void **state)
{
	static const unsigned blocks[] = {1, 7, 8, 12, 16}, k[] = {1, 1, 2, 3, 4};
	ash_auto_free struct sample *x = sample_new(SAMPLE_RANDOM, 1, 4, 2);

	for (unsigned i = 0; i < 5; i++) {
		memset(x->e.blocks, 0, sizeof(x->e.blocks));
		ash_bits_assign(x->e.blocks, 32, blocks[i], true);
		assert_int_equal(sample_encode(x, codec), 0);
		assert_int_equal(x->e.stub.k, k[i]);
		assert_int_equal(x->e.stub.m, 2);
	}
}

static void compression_is_used_only_where_it_is_on_and_gains(void **state)
{
	ash_auto_free struct sample *text = sample_new(SAMPLE_TEXT, 1, 1, 1);
	ash_auto_free struct sample *noise = sample_new(SAMPLE_RANDOM, 1, 1, 1);

	assert_int_equal(sample_encode(text, codec), 0);
	assert_in_range(shard_bytes(&text->e.stub), 1, ASH_CHUNK_BYTES / 2);
	text->e.compress = false;
	assert_int_equal(sample_encode(text, codec), 0);
	assert_int_equal(text->e.stub.codec, SHARD_RAW);
	assert_int_equal(shard_bytes(&text->e.stub), SDS_SHARD_BLOCKS_MAX * ASH_BLOCK_BYTES);
	assert_int_equal(sample_encode(noise, codec), 0);
	assert_int_equal(noise->e.stub.codec, SHARD_ZSTD);
	assert_int_equal(shard_bytes(&noise->e.stub), SDS_SHARD_BLOCKS_MAX * ASH_BLOCK_BYTES);
}

/* Shards are padded with zeros, not with what another volume has left in the area. */
static void nothing_of_the_area_leaks_into_shards(void **state)
{
	ash_auto_free struct sample *x = sample_new(SAMPLE_MIXED, 1, 4, 2);

	assert_int_equal(sample_encode(x, codec), 0);
	memset(area, 0xee, sizeof(area));
	x->e.area = area;
	assert_int_equal(sample_encode(x, codec), 0);
	assert_int_equal(memcmp(area, x->area, (size_t)6 * shard_bytes(&x->e.stub)), 0);
}

static void the_encoder_notices_corruption_between_its_steps(void **state)
{
	for (unsigned position = 0; position < 5; position++) {
		ash_auto_free struct sample *x = sample_new(SAMPLE_TEXT, 1, 2, 3);
		int err;

		while (!x->e.stub.k)
			assert_int_equal(shard_encode_step(codec, &x->e), -EINPROGRESS);
		assert_int_equal(x->e.step, SHARD_FRAMES + 1);
		x->area[shard_offset(&x->e.stub, position + 1) - 1] ^= 4;
		while ((err = shard_encode_step(codec, &x->e)) == -EINPROGRESS)
			continue;
		assert_int_equal(err, -EBADMSG);
	}
}

static void the_encoder_refuses_data_that_its_checksums_do_not_match(void **state)
{
	ash_auto_free struct sample *x = sample_new(SAMPLE_TEXT, 1, 4, 2);

	x->data[ASH_CHUNK_BYTES - 1] ^= 1;
	assert_int_equal(sample_encode(x, codec), -EBADMSG);
}

static void no_flipped_bit_yields_wrong_data(void **state)
{
	const uint64_t blocks[4] = {0x00350000};

	for (enum sample_kind kind = SAMPLE_RANDOM; kind <= SAMPLE_TEXT; kind++) {
		ash_auto_free struct sample *x = sample_new(kind, 1, 1, 1);
		unsigned refused = 0;

		memcpy(x->e.blocks, blocks, sizeof(blocks));
		assert_int_equal(sample_encode(x, codec), 0);
		for (unsigned bit = 0; bit < 8 * 4000; bit += bit < 8 * 100 ? 1 : 61) {
			x->area[bit / 8] ^= (uint8_t)(1u << bit % 8);
			if (unpack(&x->e.stub, x->area, blocks, 0))
				refused++;
			else
				assert_true(sample_matches(x, blocks, 0, out, out_crc));
			x->area[bit / 8] ^= (uint8_t)(1u << bit % 8);
		}
		assert_true(refused > 700);
	}
}

static void a_tagged_frame_refuses_another_block_with_the_same_crc(void **state)
{
	static const uint8_t polynomial[] = {0xf1, 0x76, 0xec, 0x05, 0x01};
	const uint64_t first_block[4] = {1};

	for (unsigned tags = 0; tags < 2; tags++) {
		ash_auto_free struct sample *x = sample_new(SAMPLE_RANDOM, 1, 4, 2);

		x->e.tags = tags;
		assert_int_equal(sample_encode(x, codec), 0);
		assert_int_equal(unpack(&x->e.stub, x->area, first_block, 0), 0);
		assert_true(sample_matches(x, first_block, 0, out, out_crc));
		for (size_t i = 0; i < sizeof(polynomial); i++)
			x->area[1000 + i] ^= polynomial[i];
		assert_int_equal(unpack(&x->e.stub, x->area, first_block, 0), tags ? -EBADMSG : 0);
	}
}

static void frames_of_another_seal_or_place_are_refused(void **state)
{
	ash_auto_free struct sample *x = sample_new(SAMPLE_RANDOM, 1, 4, 2);
	const uint64_t first_block[4] = {1};
	struct sds_stub other;

	assert_int_equal(sample_encode(x, codec), 0);
	other = x->e.stub;
	other.seal++;
	assert_int_equal(unpack(&other, x->area, first_block, 0), -EBADMSG);
	assert_int_equal(unpack(&x->e.stub, x->area + SHARD_FRAME_MAX_BYTES, first_block, 0),
			 -EBADMSG);
}

static void impossible_stubs_are_not_usable(void **state)
{
	ash_auto_free struct sample *x = sample_new(SAMPLE_TEXT, 1, 4, 2);
	struct sds_stub stub;

	assert_int_equal(sample_encode(x, codec), 0);
	stub = x->e.stub;
	stub.frame_sectors[3] = 0;
	assert_false(shard_stub_usable(&stub));
	stub.frame_sectors[3] = 130;
	assert_false(shard_stub_usable(&stub));
	stub = x->e.stub;
	stub.k = 2;
	stub.m = 4;
	assert_false(shard_stub_usable(&stub));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(any_blocks_of_any_chunk_read_back),
		cmocka_unit_test(every_level_reads_back_and_slow_ones_take_small_steps),
		cmocka_unit_test(encoders_that_interrupt_each_other_finish),
		cmocka_unit_test(any_k_shards_rebuild_the_others),
		cmocka_unit_test(the_format_is_as_documented),
		cmocka_unit_test(small_streams_get_fewer_data_shards),
		cmocka_unit_test(compression_is_used_only_where_it_is_on_and_gains),
		cmocka_unit_test(nothing_of_the_area_leaks_into_shards),
		cmocka_unit_test(the_encoder_notices_corruption_between_its_steps),
		cmocka_unit_test(the_encoder_refuses_data_that_its_checksums_do_not_match),
		cmocka_unit_test(no_flipped_bit_yields_wrong_data),
		cmocka_unit_test(a_tagged_frame_refuses_another_block_with_the_same_crc),
		cmocka_unit_test(frames_of_another_seal_or_place_are_refused),
		cmocka_unit_test(impossible_stubs_are_not_usable),
	};
	int failed;

	codec = shard_codec_new();
	failed = cmocka_run_group_tests(tests, NULL, NULL);
	shard_codec_free(codec);
	return failed;
}
