/* SPDX-License-Identifier: MIT */
/*
 * Digests of a volume's contents. A chunk's digest is that of its blocks' digests. Blocks of zeros
 * count as holes, so the result does not depend on what is allocated.
 */
#ifndef ASHLAR_SDR_CORE_DIGEST_H
#define ASHLAR_SDR_CORE_DIGEST_H

#include <stdbool.h>
#include <stddef.h>

#include "common/base/identity.h"
#include "proto/mgmt/sdr_link.pb-c.h"
#include "proto/wire/wire.h"

typedef void sdr_hash_fn(const void *data, size_t bytes, uint8_t ret_digest[ASH_DIGEST_BYTES]);

/* Zeroed, it describes a chunk of zeros. */
struct sdr_chunk {
	uint8_t block[ASH_CHUNK_BLOCKS][ASH_DIGEST_BYTES];
};

/* The range is made of whole blocks of one chunk; @offset is in the volume. */
void sdr_chunk_add(struct sdr_chunk *chunk, sdr_hash_fn *hash, uint64_t offset, const void *data,
		   uint64_t bytes);
void sdr_chunk_add_unreadable(struct sdr_chunk *chunk, uint64_t offset, uint64_t bytes);
bool sdr_chunk_is_empty(const struct sdr_chunk *chunk);
bool sdr_block_is_empty(const struct sdr_chunk *chunk, size_t block);
bool sdr_block_is_unreadable(const struct sdr_chunk *chunk, size_t block);

/* Whether the peer's @batch, which may be NULL, continues a volume of @size at @offset. */
bool sdr_digests_are_valid(const Pb__Digests *batch, uint64_t offset, uint64_t size);

#endif
