/* SPDX-License-Identifier: MIT */
/* Damages and reads single blocks of a pair's chunk. */
#ifndef ASHLAR_TESTS_UNIT_SDS_WITNESS_BLOCKS_H
#define ASHLAR_TESTS_UNIT_SDS_WITNESS_BLOCKS_H

#include "tests/unit/sds/sealed_pair.h"
#include "tests/unit/sds/store_tamper.h"

static inline struct sds_block_id block_id(unsigned block)
{
	return (struct sds_block_id){NODE, CHUNK, (uint16_t)block};
}

/* Changes the disk behind the store's back. */
static inline void put_block(struct side *x, unsigned block, uint8_t with)
{
	fill(x, with);
	simdisk_poke(x->disk, tamper_offset(x->dev.store, block_id(block)), x->data);
}

static inline void lose_checksum(struct side *x, unsigned block)
{
	tamper_lose_checksum(x->dev.store, block_id(block));
}

static inline void make_unverified(struct side *x, unsigned block, uint8_t with)
{
	put_block(x, block, with);
	lose_checksum(x, block);
}

static inline int read_status(struct pair *p, unsigned block)
{
	return pair_request(p, ASH_OP_READ, block * ASH_BLOCK_BYTES, ASH_BLOCK_BYTES, 0);
}

#endif
