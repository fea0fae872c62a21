/* SPDX-License-Identifier: MIT */
/* Repairs a block from the other layers of its chunk. */
#ifndef ASHLAR_SDS_CORE_OP_READ_LAYERS_H
#define ASHLAR_SDS_CORE_OP_READ_LAYERS_H

#include "common/base/hash.h"
#include "sds/core/base/verdict.h"
#include "sds/core/op/op.h"

/* WITNESS_BLOCK_FILLED and WITNESS_BLOCK_REPLACED are noted for each witness separately. */
static inline struct sds_block_run run_at_witness(uint64_t device, struct sds_block_run run)
{
	run.node ^= ash_hash64(&device, sizeof(device));
	return run;
}

/* The replica op->read.witness has not repaired the read's single block from the same layer. */
void layers_note_replica(struct sds_op *op, bool lacks);
/* Whether there is any place to search for the read's blocks. */
bool layers_may_help(const struct sds_op *op);
/*
 * Takes over the read of a single block, whose buffer it overwrites. For an unverified block it
 * searches only the replica that was noted last.
 */
void layers_search(struct sds_op *op, enum block_condition condition);
/* For a read with a request in flight. Return: that is a request of the search. */
bool layers_tick(struct sds_op *op);

#endif
