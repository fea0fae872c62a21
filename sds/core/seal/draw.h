/* SPDX-License-Identifier: MIT */
/*
 * Estimates a sum over chunks from a priority sample (Duffield, Lund and Thorup, 2007). Chunks are
 * read in ascending order of a random rank, which favours large ones, and any prefix of that order
 * is a valid sample. Pure.
 */
#ifndef ASHLAR_SDS_CORE_SEAL_DRAW_H
#define ASHLAR_SDS_CORE_SEAL_DRAW_H

#include <stdint.h>

#define DRAW_ALL UINT32_MAX

/* @plain_bytes is the chunk's raw size if it does not compress, and is never 0. */
struct draw_item {
	uint32_t weight;
	uint32_t plain_bytes;
	uint32_t mirrored_bytes, shard_bytes; /* the outcome; one of them is 0 */
};

struct draw_result {
	uint64_t mirrored_bytes, shard_bytes;
	uint64_t error_bytes; /* the standard error of their sum */
};

/* @weight is at least 2. */
static inline uint32_t draw_rank(uint32_t random, uint32_t weight)
{
	return random / weight;
}

/*
 * @next_rank: of the first chunk that was not tried; DRAW_ALL if there is none.
 * @plain_bytes: of all chunks, including those that could not be read.
 */
struct draw_result draw_estimate(const struct draw_item *items, uint32_t count, uint32_t next_rank,
				 uint64_t plain_bytes);

#endif
