// SPDX-License-Identifier: MIT
#include "sdr/core/digest.h"

#include <string.h>

#define UNREADABLE 0xff /* every byte of the digest */

static bool is_all(const void *data, size_t bytes, uint8_t value)
{
	const uint8_t *first = data;

	return *first == value && !memcmp(first, first + 1, bytes - 1);
}

static uint8_t *digest_at(struct sdr_chunk *chunk, uint64_t offset)
{
	return chunk->block[offset % ASH_CHUNK_BYTES / ASH_BLOCK_BYTES];
}

void sdr_chunk_add(struct sdr_chunk *chunk, sdr_hash_fn *hash, uint64_t offset, const void *data,
		   uint64_t bytes)
{
	for (uint64_t at = 0; at < bytes; at += ASH_BLOCK_BYTES) {
		const uint8_t *block = (const uint8_t *)data + at;

		if (!is_all(block, ASH_BLOCK_BYTES, 0))
			hash(block, ASH_BLOCK_BYTES, digest_at(chunk, offset + at));
	}
}

void sdr_chunk_add_unreadable(struct sdr_chunk *chunk, uint64_t offset, uint64_t bytes)
{
	for (uint64_t at = 0; at < bytes; at += ASH_BLOCK_BYTES)
		memset(digest_at(chunk, offset + at), UNREADABLE, ASH_DIGEST_BYTES);
}

bool sdr_chunk_is_empty(const struct sdr_chunk *chunk)
{
	return is_all(chunk, sizeof(*chunk), 0);
}

bool sdr_block_is_empty(const struct sdr_chunk *chunk, size_t block)
{
	return is_all(chunk->block[block], ASH_DIGEST_BYTES, 0);
}

bool sdr_block_is_unreadable(const struct sdr_chunk *chunk, size_t block)
{
	return is_all(chunk->block[block], ASH_DIGEST_BYTES, UNREADABLE);
}

bool sdr_digests_are_valid(const Pb__Digests *batch, uint64_t offset, uint64_t size)
{
	uint64_t next = offset / ASH_CHUNK_BYTES;

	if (!batch || batch->end % ASH_CHUNK_BYTES || batch->end > size ||
	    (batch->end <= offset && batch->end != size) ||
	    batch->digests.len != batch->n_chunks * ASH_DIGEST_BYTES)
		return false;
	for (size_t i = 0; i < batch->n_chunks; i++) {
		if (batch->chunks[i] < next || batch->chunks[i] >= batch->end / ASH_CHUNK_BYTES)
			return false;
		next = batch->chunks[i] + 1;
	}
	return true;
}
