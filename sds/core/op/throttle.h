/* SPDX-License-Identifier: MIT */
/*
 * Connects operations to the pool's policies (base/pace.h). The sender of a step holds a range
 * lock, so a receiver delays it only briefly, and only under latency-target. Its reply delays the
 * session's next step instead.
 */
#ifndef ASHLAR_SDS_CORE_OP_THROTTLE_H
#define ASHLAR_SDS_CORE_OP_THROTTLE_H

#include "sds/core/op/op.h"

/* The receiver's last request to a resync session. A change of policy voids it. */
struct sds_throttle {
	uint64_t until_ns, epoch;
	uint32_t window; /* 0: none */
};

/* Passes op->sop to the store. A held step looks to its caller like one on a slow disk. */
void sds_throttle_submit(struct sds_op *op);
/* With every tick and completion: starts the steps for which @dev has room. */
void sds_throttle_run(struct sds_dev *dev);
/* Passes held steps to the store: those that the policy allows, or @all. */
void sds_throttle_release(struct sds_dev *dev, bool all);

/* Receiver: accounts for @op and sets ASH_F_THROTTLE in op->reply if a limit applies. */
void sds_throttle_reply(struct sds_op *op);
/* Receiver: the ASH_F_THROTTLE value for a new session on pg->built; 0: no limit. */
uint64_t sds_throttle_initial(struct sds_pg *pg);

/* Sender: takes over the request in a successful @reply. */
void sds_throttle_update(struct sds_throttle *t, const struct sds_pg *pg,
			 const struct ash_hdr *reply);
/* Sender: whether a session with @in_flight steps may begin another. */
bool sds_throttle_allows(const struct sds_throttle *t, const struct sds_pg *pg, unsigned in_flight);

#endif
