/* SPDX-License-Identifier: MIT */
/* Turns the devices' counters of copied bytes into differences. Pure; not thread-safe. */
#ifndef ASHLAR_GATEWAY_CONSOLE_API_COPIES_H
#define ASHLAR_GATEWAY_CONSOLE_API_COPIES_H

#include "common/base/htab.h"
#include "proto/mgmt/admin.pb-c.h"

enum gw_copy { GW_COPY_REBUILD, GW_COPY_REBALANCE, GW_COPY_MIGRATION, GW_COPY_KINDS };

/* Zeroed memory is an empty set of counters. */
struct gw_copies {
	struct ash_htab by_device;
};

/*
 * Takes the counters of @status. They belong to the SDSs, so they continue through a change of the
 * MDM leader. A device that was unknown, or has not been reported for @gap_ms, only sets its base.
 */
void gw_copies_take(struct gw_copies *copies, const Pb__QueryReply *status, uint64_t now_ms,
		    uint64_t gap_ms);
/* Adds what @device has copied between the last two calls of gw_copies_take(). */
void gw_copies_add(const struct gw_copies *copies, uint64_t device, uint64_t bytes[GW_COPY_KINDS]);
void gw_copies_done(struct gw_copies *copies);

#endif
