/* SPDX-License-Identifier: MIT */
/*
 * The usage of pools and migration tables: the sum of the latest figure of each PG. It is estimated
 * only while a PG has no figure, or a device's SDS is older than 0.6.0.
 */
#ifndef ASHLAR_MDM_CORE_CONTROL_PG_USAGE_H
#define ASHLAR_MDM_CORE_CONTROL_PG_USAGE_H

#include "mdm/core/control/control.h"

void pg_usage_take(struct mdm_service *svc, struct svc_dev *d, const Pb__DeviceStats *from);
/* For groups_count(), after the rows have changed. */
void pg_usage_follow_rows(struct mdm_service *svc);

/* The sums over the pool's devices, and over the thick volumes that a pool or table places. */
const struct device_totals *pg_usage_devices(struct mdm_service *svc, uint64_t pool);
const struct thick_totals *pg_usage_thick(struct mdm_service *svc, uint64_t table);
bool pg_usage_is_exact(struct mdm_service *svc, const Pb__Pool *table);
/* Of the PGs of a pool or table. */
struct ash_usage pg_usage_of(struct mdm_service *svc, const Pb__Pool *table);
/* The mirrors of a migration @table that are on the devices of @pool. */
struct ash_usage pg_usage_in(struct mdm_service *svc, const Pb__Pool *table, const Pb__Pool *pool);
/* Return: false if the size of that PG's replicas is not known. */
bool pg_usage_replica_bytes(struct mdm_service *svc, uint64_t table, uint32_t pg,
			    uint64_t *ret_bytes);

/* ---------------------------------------------------------------- usage_estimate.c */

/* From the devices' totals and the seal reports. All mirrors count as thin. */
struct ash_usage usage_estimate_pool(struct mdm_service *svc, const Pb__Pool *pool);
/* From the use by layer. @pool: only the mirrors on its devices; 0 = everything. */
struct ash_usage usage_estimate_vtree(struct mdm_service *svc, uint64_t vtree, uint64_t pool);
/* Exempts @stubs average stubs of @u from sealing. */
void usage_exempt(struct ash_usage *u, uint64_t stubs);
/* Splits the mirrors of @u into thin and thick, by the thick heads that @table places. */
void usage_estimate_heads(struct mdm_service *svc, const Pb__Pool *table, struct ash_usage *u);

#endif
