/* SPDX-License-Identifier: MIT */
/* What op_read.c and read_layers.c ask read_repair.c. */
#ifndef ASHLAR_SDS_CORE_OP_READ_INT_H
#define ASHLAR_SDS_CORE_OP_READ_INT_H

#include "sds/core/base/verdict.h"
#include "sds/core/op/op.h"

/* Whether the last store read returned unverified blocks that another replica can confirm. */
bool read_needs_comparison(const struct sds_op *op);
bool read_can_repair(const struct sds_op *op);
/* Whether a stale replica on an open device of another SDS is not among the first @refusals. */
bool read_has_unasked_stale(const struct sds_op *op, unsigned refusals);

/* FACT_CURRENT or 0, for block @i on op->read.witness. */
unsigned read_witness_fact(const struct sds_op *op, const struct block_case *c, unsigned i,
			   bool is_dirty);
/* These concern op->copy, the read's READ_COPY. */
void read_prepare_copy(struct sds_preq *preq);
bool read_reply_is_intact(const struct sds_op *op, const struct ash_msg *m);
bool read_copy_is_overdue(const struct sds_op *op);
void read_cancel_copy(struct sds_op *op);
/* Durably changes blocks of the read's range, from its @at-th on. A write takes the read's data. */
void read_store_repair(struct sds_op *op, unsigned kind, uint16_t at, uint16_t blocks,
		       void (*stored)(struct sds_op *op, int status));
/* Writes the single block in the read's buffer to the disk, and ends the read. */
void read_rewrite_block(struct sds_op *op);
/* Ends a read that no source has repaired. @is_lost: other replicas were asked. */
void read_give_up(struct sds_op *op, bool is_lost);

#endif
