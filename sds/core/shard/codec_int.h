/* SPDX-License-Identifier: MIT */
/* What frames.c and parity.c share. */
#ifndef ASHLAR_SDS_CORE_SHARD_CODEC_INT_H
#define ASHLAR_SDS_CORE_SHARD_CODEC_INT_H

#include "sds/core/shard/codec.h"

#define FRAME_DATA_BYTES (SHARD_FRAME_BLOCKS * ASH_BLOCK_BYTES)

/* The payload follows: the blocks of @blocks in order, and then zeros up to a sector boundary. */
struct frame_header {
	ash_le64 seal;
	uint8_t number;
	uint8_t compression; /* enum shard_compression */
	ash_le16 blocks;
	ash_le32 payload_bytes;
	ash_le32 crc[SHARD_FRAME_BLOCKS]; /* by the block's place in the frame; 0 if it is absent */
};
_Static_assert(sizeof(struct frame_header) == 80, "frame header is 80 bytes");
_Static_assert(SHARD_FRAMES == SDS_STUB_FRAMES, "a stub has the length of each frame");

/* Computes the parity shards from the data shards. Return: the stub's checksum. */
uint32_t parity_encode(const struct sds_stub *stub, uint8_t *area);
/* Whether decoding with each parity shard reproduces the data. @scratch: FRAME_DATA_BYTES. */
bool parity_verify(const struct sds_stub *stub, uint8_t *area, uint8_t *scratch);

#endif
