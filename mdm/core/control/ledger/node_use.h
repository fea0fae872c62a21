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
/* After groups_count(): the sums include exactly the devices that count. */
void node_use_recount(struct mdm_service *svc);
/*
 * @layer is about to leave the map, because its data is in layer->merge_into. The SDSs' lists may
 * name it for another minute, and room_allocated() counts it for the other layer until then.
 */
void node_use_note_merged(struct mdm_service *svc, const Pb__Layer *layer);
/* Drops the notes of the merged layers that no list names any more. */
void node_use_forget_merged(struct mdm_service *svc);
/* An estimate of one replica of the node. @pool: only its part on those devices; 0 = all. */
uint64_t node_use_bytes(struct mdm_service *svc, uint64_t node, uint64_t pool);
/* The extents that migration @table, or with 0 any table, has on the devices of @pool. */
uint64_t node_use_moving(struct mdm_service *svc, uint64_t pool, uint64_t table);
/* The replicas with data that an average PG has on the devices that count. */
double node_use_replicas(struct mdm_service *svc, const Pb__Pool *table);

#endif
