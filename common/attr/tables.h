/* SPDX-License-Identifier: MIT */
/* The attribute tables that several programs use. Each has a file in tables/. */
#ifndef ASHLAR_COMMON_ATTR_TABLES_H
#define ASHLAR_COMMON_ATTR_TABLES_H

#include "common/attr/attr.h"
#include "common/base/gate.h"
#include "proto/mgmt/ashlar.pb-c.h"

/* A figure of the object's status. */
#define ASH_FIGURE(name, what, path, help) name, ASH_ATTR_NUMBER, help, what, .reported = path

extern const struct ash_attr_table ash_system_table, ash_mdm_table;
extern const struct ash_attr_table ash_domain_table, ash_fault_set_table;
extern const struct ash_attr_table ash_sds_table, ash_sds_address_table;
extern const struct ash_attr_table ash_device_table, ash_cache_table;
extern const struct ash_attr ash_cache_statistics[]; /* of pb.CacheStats */
extern const struct ash_attr_table ash_peer_table;
extern const struct ash_attr_table ash_pool_table;
extern const struct ash_attr_table ash_replication_group_table;
extern const struct ash_attr ash_replication_member_attrs[];
extern const struct ash_attr_table ash_volume_table;
extern const struct ash_attr_table ash_snapshot_policy_table;
extern const struct ash_attr_table ash_sdc_table;
extern const struct ash_attr_table ash_mapping_table;

#endif
