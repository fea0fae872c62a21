/* SPDX-License-Identifier: MIT */
/* A chunk of generated data and its shards. */
#ifndef ASHLAR_TESTS_UNIT_SDS_SHARD_SAMPLE_H
#define ASHLAR_TESTS_UNIT_SDS_SHARD_SAMPLE_H

#include "sds/core/shard/codec.h"

enum sample_kind { SAMPLE_RANDOM, SAMPLE_TEXT, SAMPLE_ZEROS, SAMPLE_MIXED, SAMPLE_KINDS };

struct sample {
	struct shard_encoder e; /* for all blocks, with compression */
	uint8_t data[ASH_CHUNK_BYTES];
	uint32_t crc[ASH_CHUNK_BLOCKS];
	uint8_t area[SHARD_AREA_BYTES];
};

/* Not yet encoded. The seal ID is @seed, which must not be 0. Release it with free(). */
struct sample *sample_new(enum sample_kind kind, uint64_t seed, unsigned k, unsigned m);
/* Runs all steps, and numbers the holders from 1. Return: the last step's result. */
int sample_encode(struct sample *sample, struct shard_codec *codec);
/* Whether @data and @crc, which begin at block @first, have the sample's @blocks. */
bool sample_matches(const struct sample *sample, const uint64_t *blocks, unsigned first,
		    const uint8_t *data, const uint32_t *crc);

#endif
