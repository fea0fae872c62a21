/* SPDX-License-Identifier: MIT */
/* Compares what the stubs of two replicas make a chunk read as, without reading the shards. */
#ifndef ASHLAR_SDS_CORE_OP_STUB_DETAIL_H
#define ASHLAR_SDS_CORE_OP_STUB_DETAIL_H

#include "sds/core/store/sealing/store_seal.h"

#define STUB_DETAIL_WORDS (ASH_CHUNK_BLOCKS / 64)
/* In the mark of a twin's HASH. Releases before 0.5.0 ignore it, and send only the hash. */
#define STUB_DETAIL_WANTED (1ULL << 63)

/* The reply to that request. @overlay: the layer's data and bad blocks. @zeros: its zero marks. */
struct stub_detail {
	struct ash_wire_blockhash hash;
	uint8_t stub[SDS_STUB_BYTES]; /* encoded; zeros if there is none */
	ash_le64 overlay[STUB_DETAIL_WORDS], zeros[STUB_DETAIL_WORDS];
	ash_le64 was_clean; /* 1: the device was opened after a clean stop */
};
_Static_assert(sizeof(struct stub_detail) == 176, "the size is part of the protocol");

struct stub_detail stub_detail_of(const struct sds_store *store, uint64_t twin, uint64_t chunk);
/* Return: all zeros if there is none. */
struct sds_stub stub_detail_stub(const struct stub_detail *detail);
/*
 * Finds the blocks that the other replica's stub may supply or lack differently, by its @reply.
 * The blocks of its overlay are left to the comparison of the overlays.
 */
void stub_detail_compare(const struct stub_detail *here, const void *reply, size_t bytes,
			 uint64_t ret_blocks[STUB_DETAIL_WORDS]);

#endif
