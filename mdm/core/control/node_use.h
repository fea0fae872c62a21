/* SPDX-License-Identifier: MIT */
/*
 * The extents of each node (a volume or a layer), summed per pool. The SDSs of a large system
 * report tens of millions of entries, so the sums follow the reports instead of being computed on
 * demand.
 */
#ifndef ASHLAR_MDM_CORE_CONTROL_NODE_USE_H
#define ASHLAR_MDM_CORE_CONTROL_NODE_USE_H

#include "mdm/core/control/control.h"

/* Takes the list of nodes from a device's report, if it has one. */
void node_use_take(struct mdm_service *svc, struct svc_dev *d, const Pb__DeviceStats *from);
/* For groups_count(): the device has a replica with data in migration table @table. */
void node_use_add_replica(struct svc_pool *table, const struct svc_dev *d);
/* After groups_count(): the sums include exactly the devices that count. */
void node_use_recount(struct mdm_service *svc);
/* After groups_count(): the factor that turns the pool's reported totals into its full usage. */
double node_use_weight(struct mdm_service *svc, uint64_t pool);
/* The same without deducting what new replicas have received: an upper bound for other counts. */
double node_use_replica_weight(struct mdm_service *svc, const Pb__Pool *pool);
/* The same for one device's part of such a count; 0 if the usage is estimated without it. */
double node_use_sample_weight(struct mdm_service *svc, const Pb__Pool *pool,
			      const struct svc_dev *d);
/*
 * The bytes that the usage includes for what stale replicas have missed, if that is extrapolated
 * from less than @least_sample bytes; else 0.
 */
uint64_t node_use_doubtful(struct mdm_service *svc, const Pb__Pool *pool, uint64_t least_sample);
/* What node_use_replica_weight() adds to the raw bytes of migrating vtrees, to which it does not
 * apply. */
int64_t node_use_moving_excess(struct mdm_service *svc, const Pb__Pool *pool);
/* Whether they show missing, surplus or partial replicas, so that the usage is an estimate. */
bool node_use_is_scaled(struct mdm_service *svc, const Pb__Pool *pool);

#endif
