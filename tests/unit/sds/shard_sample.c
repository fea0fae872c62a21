// SPDX-License-Identifier: MIT
#include "tests/unit/sds/shard_sample.h"

#include <errno.h>
#include <string.h>

#include "common/base/bitmap.h"
#include "common/base/clean.h"
#include "common/base/crc.h"
#include "common/base/prng.h"

static void fill_block(uint8_t *block, enum sample_kind kind, struct ash_prng *rng)
{
	static const uint64_t masks[] = {[SAMPLE_RANDOM] = UINT64_MAX,
					 [SAMPLE_TEXT] = 0x0707070707070707,
					 [SAMPLE_ZEROS] = 0};
	uint64_t mask = masks[kind == SAMPLE_MIXED ? ash_prng_below(rng, SAMPLE_MIXED) : kind];

	for (size_t at = 0; at < ASH_BLOCK_BYTES; at += sizeof(mask)) {
		uint64_t word = ash_prng_next(rng) & mask;

		memcpy(block + at, &word, sizeof(word));
	}
}

struct sample *sample_new(enum sample_kind kind, uint64_t seed, unsigned k, unsigned m)
{
	struct sample *x = ash_xcalloc(1, sizeof(*x));
	struct ash_prng rng;

	ash_prng_seed(&rng, seed);
	for (size_t b = 0; b < ASH_CHUNK_BLOCKS; b++)
		fill_block(x->data + b * ASH_BLOCK_BYTES, kind, &rng);
	ash_crc32c_pieces(x->data, 0, ASH_CHUNK_BYTES, x->crc);
	x->e = (struct shard_encoder){.data = x->data,
				      .crc = x->crc,
				      .seal = seed,
				      .k = (uint8_t)k,
				      .m = (uint8_t)m,
				      .compress = true,
				      .area = x->area};
	memset(x->e.blocks, 0xff, sizeof(x->e.blocks));
	return x;
}

int sample_encode(struct sample *x, struct shard_codec *codec)
{
	int err;

	x->e.step = 0;
	do
		err = shard_encode_step(codec, &x->e);
	while (err == -EINPROGRESS);
	for (unsigned i = 0; i < x->e.stub.k + x->e.stub.m; i++)
		x->e.stub.device[i] = (uint16_t)(i + 1);
	return err;
}

bool sample_matches(const struct sample *x, const uint64_t *blocks, unsigned first,
		    const uint8_t *data, const uint32_t *crc)
{
	for (size_t b = first; b < ASH_CHUNK_BLOCKS; b++)
		if (ash_bit_get(blocks, b) &&
		    (crc[b - first] != x->crc[b] ||
		     memcmp(data + (b - first) * ASH_BLOCK_BYTES, x->data + b * ASH_BLOCK_BYTES,
			    ASH_BLOCK_BYTES) != 0))
			return false;
	return true;
}
