/* SPDX-License-Identifier: MIT */
/* Repairs a block from the other layers of its chunk. */
#ifndef ASHLAR_SDS_CORE_OP_READ_LAYERS_H
#define ASHLAR_SDS_CORE_OP_READ_LAYERS_H

#include "common/base/hash.h"
#include "sds/core/op/op.h"

/* WITNESS_BLOCK_FILLED and WITNESS_BLOCK_REPLACED are noted for each witness separately. */
static inline struct sds_block_run run_at_witness(uint64_t device, struct sds_block_run run)
{
	run.node ^= ash_hash64(&device, sizeof(device));
	return run;
}

#endif
