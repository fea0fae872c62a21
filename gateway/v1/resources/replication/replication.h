/* SPDX-License-Identifier: MIT */
/* What the resources of replication share. */
#ifndef ASHLAR_GATEWAY_V1_RESOURCES_REPLICATION_H
#define ASHLAR_GATEWAY_V1_RESOURCES_REPLICATION_H

#include "gateway/v1/v1.h"

/* peer.c. Asks the MDM for the status, and calls @insert with it unless the feature is off. */
bool v1_load_replication(struct v1_call *c, struct gw_table *table,
			 void (*insert)(struct gw_table *table,
					const Pb__ReplicationStatus *status));

extern const struct v1_resource v1_peer, v1_replication_daemon, v1_replication_group;
extern const struct v1_operation v1_pairing;

/* replication_operations.c. Their subject is a group, and the goal a point, a pass or 0. */
extern const struct v1_operation v1_replication_sync, v1_replication_full_copy,
	v1_replication_verify, v1_replication_failover, v1_replication_failback;

#endif
