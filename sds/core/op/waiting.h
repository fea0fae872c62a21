/* SPDX-License-Identifier: MIT */
/*
 * Requests that wait for a device or a replica.
 *
 * A connection pauses when the reactor runs out of operations or buffers, and it carries requests
 * for all pools. A waiting request is therefore set aside: it moves to a separate budget, and the
 * pools get replacements. Its sender receives progress notices, so that it suspects no fault.
 */
#ifndef ASHLAR_SDS_CORE_OP_WAITING_H
#define ASHLAR_SDS_CORE_OP_WAITING_H

#include "sds/core/op/op.h"

/* Return: false if the budget, or its volume's part of it, is used up. */
bool waiting_set_aside(struct sds_op *op);
/* Whether a client's request that could not be set aside should be sent again later. */
bool waiting_is_refused(const struct sds_op *op);
/* A request that has waited is returned to its client, which will send it again. */
void waiting_keep_place(const struct sds_op *op);
/* Return: when the client first sent this request; 0 if it is new. */
uint64_t waiting_take_place(const struct sds_op *op);
void waiting_leave_flow(struct sds_op *op);
/* An operation that was set aside is freed. */
void waiting_end(struct sds_op *op);
/* Before a RETRY that is due to earlier requests in the queue of @dev, which may be NULL. */
void waiting_excuse_retry(struct sds_session *ses, uint64_t tag, const struct sds_dev *dev);
void waiting_tick(struct sds *s, uint64_t now);

#endif
