/* SPDX-License-Identifier: MIT */
/*
 * Connects operations to their device's queue (base/queue.h).
 *
 * A client's request or a paced step waits before its range lock and fence, so it delays nothing
 * else. A peer's request waits with its lock, which preserves the primary's order, but before the
 * store and its journal.
 */
#ifndef ASHLAR_SDS_CORE_OP_ADMIT_H
#define ASHLAR_SDS_CORE_OP_ADMIT_H

#include "sds/core/op/op.h"

/* op_lock() in the turn of a client's request, after fence_client(), or of a runner's step. */
void op_admit(struct sds_op *op, bool shared);
/* The same for an operation that was parked. */
void op_readmit(struct sds_op *op);
/* Passes op->sop to the store, after waiting for its turn unless it has had one. */
void admit_io(struct sds_op *op);
void admit_io_end(struct sds_op *op);
/* The operation ends, is parked or is stalled: it no longer holds back its volume's others. */
void admit_withdraw(struct sds_op *op);
/* Gives up the operation's flow. */
void admit_leave(struct sds_op *op);

void admit_turn(struct sds *s);
void admit_tick(struct sds_dev *dev, uint64_t now);
void admit_device_freeing(struct sds_dev *dev);

#endif
