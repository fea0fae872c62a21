/* SPDX-License-Identifier: MIT */
/* The attribute tables that several programs use. Each has a file in tables/. */
#ifndef ASHLAR_COMMON_ATTR_TABLES_H
#define ASHLAR_COMMON_ATTR_TABLES_H

#include "common/attr/attr.h"
#include "common/base/gate.h"
#include "common/base/role.h"
#include "proto/mgmt/ashlar.pb-c.h"

/* A figure of the object's status. */
#define ASH_FIGURE(name, what, path, help) name, ASH_ATTR_NUMBER, help, what, .reported = path

#define ASH_ROLE_CHOICES "|" ASH_USER_ROLE_CHOICES		/* by enum ash_user_role */
#define ASH_IDENTITY_CHOICES "|mdm|sds|sdc|gateway|script||sdr" /* by enum ash_identity_kind */

#define ASH_IP_TEXT_MAX 45 /* of an IPv6 address that ends in an IPv4 one */

/* A user's password, at creation and when it is reset. */
#define ASH_PASSWORD_COLUMNS                                                                       \
	"password", ASH_ATTR_TEXT, "The new password",                                             \
		.min = ASH_PASSWORD_MIN_BYTES, .max = ASH_PASSWORD_MAX_BYTES,                      \
		.flags = ASH_ATTR_REQUIRED | ASH_ATTR_WRITE_ONLY | ASH_ATTR_BY_CODE
#define ASH_TEMPORARY_COLUMNS                                                                      \
	"temporary_password", ASH_ATTR_BOOL, "The password allows nothing but changing it",        \
		ASH_DEFAULT(false), .input = "/access.user.temporary"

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
extern const struct ash_attr_table ash_target_node_table;
extern const struct ash_attr_table ash_user_table, ash_api_key_table, ash_join_token_table;
extern const struct ash_attr_table ash_exception_table, ash_syslog_server_table;

#endif
