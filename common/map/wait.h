/* SPDX-License-Identifier: MIT */
/* Whether background work has reached its goal, from one status of the MDM leader. */
#ifndef ASHLAR_COMMON_MAP_WAIT_H
#define ASHLAR_COMMON_MAP_WAIT_H

#include "common/base/err.h"
#include "proto/mgmt/admin.pb-c.h"

/* Starts as zeros. Each function adds to it. */
struct ash_wait {
	char pending[ASH_ERROR_TEXT]; /* what is being waited for; "" when nothing is */
	uint64_t pgs_done, pgs_left, bytes_per_s, seconds_left;
};

void ash_wait_pending(struct ash_wait *w, const char *fmt, ...)
	__attribute__((format(printf, 2, 3)));
void ash_wait_add_work(struct ash_wait *w, const Pb__Work *work);

/* Until sealed chunks are known to have all their shards. @s may be NULL. */
void ash_wait_shards(struct ash_wait *w, const Pb__SealStatus *s);
/* The first reason about lost data, which ash_wait_healthy() does not wait for; or "". */
const char *ash_wait_loss(const Pb__QueryReply *status);
void ash_wait_healthy(struct ash_wait *w, const Pb__QueryReply *status);
void ash_wait_rebalanced(struct ash_wait *w, const Pb__QueryReply *status);
/* How long those two must hold before they can be trusted. */
uint64_t ash_wait_settle_ms(const Pb__System *system);

/* These fail if another command has changed the goal. @name is of a device or SDS that exists. */
struct ash_error ash_wait_removal(struct ash_wait *w, const Pb__QueryReply *status,
				  const char *name, bool leaving);
struct ash_error ash_wait_maintenance(struct ash_wait *w, const Pb__QueryReply *status,
				      const Pb__Sds *sds, bool entering);
/* Follows ash_wait_maintenance() of all SDSs that are leaving maintenance. */
void ash_wait_resynced(struct ash_wait *w, const Pb__QueryReply *status);

/* Comes last: a new leader, or a tie-breaker, lists no work because it knows of none. */
void ash_wait_reports(struct ash_wait *w, const Pb__QueryReply *status);

/* PGs that lack a replica, including those whose SDS is in maintenance. */
uint32_t ash_pgs_lacking_replica(const Pb__QueryReply *status);

#endif
