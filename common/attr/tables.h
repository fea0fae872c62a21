/* SPDX-License-Identifier: MIT */
/* The attribute tables that several programs use. Each has a file in tables/. */
#ifndef ASHLAR_COMMON_ATTR_TABLES_H
#define ASHLAR_COMMON_ATTR_TABLES_H

#include "common/attr/attr.h"
#include "common/base/gate.h"
#include "common/base/role.h"

/* A figure of the object's status. */
#define ASH_FIGURE(name, what, path, help) name, ASH_ATTR_NUMBER, help, what, .reported = path

#define ASH_ROLE_CHOICES "|" ASH_USER_ROLE_CHOICES		/* by enum ash_user_role */
#define ASH_IDENTITY_CHOICES "|mdm|sds|sdc|gateway|script||sdr" /* by enum ash_identity_kind */

#define ASH_TARGET_PROTOCOLS "|iscsi|nvme-tcp" /* by pb.TargetProtocol */

#define ASH_IP_TEXT_MAX 45 /* of an IPv6 address that ends in an IPv4 one */

/* A user's password, at creation and when it is reset. */
#define ASH_PASSWORD_COLUMNS                                                                       \
	"password", ASH_ATTR_TEXT, "The new password",                                             \
		.min = ASH_PASSWORD_MIN_BYTES, .max = ASH_PASSWORD_MAX_BYTES,                      \
		.flags = ASH_ATTR_REQUIRED | ASH_ATTR_WRITE_ONLY | ASH_ATTR_BY_CODE
#define ASH_TEMPORARY_COLUMNS                                                                      \
	"temporary_password", ASH_ATTR_BOOL, "The password allows nothing but changing it",        \
		ASH_DEFAULT(false), .input = "/access.user.temporary"

extern const struct ash_attr_table ash_system_table, ash_mdm_table, ash_encryption_table;
extern const struct ash_attr_table ash_domain_table, ash_fault_set_table;
extern const struct ash_attr_table ash_sds_table, ash_sds_address_table;
extern const struct ash_attr_table ash_device_table, ash_cache_table;
extern const struct ash_attr ash_cache_statistics[]; /* of pb.CacheStats */
extern const struct ash_attr_table ash_peer_table;
extern const struct ash_attr_table ash_floating_portal_table;
extern const struct ash_attr_table ash_pool_table;
extern const struct ash_attr ash_policy_attrs[]; /* of pb.Policy */
extern const struct ash_attr_table ash_replication_group_table;
extern const struct ash_attr ash_replication_member_attrs[];
extern const struct ash_attr_table ash_volume_table;
extern const struct ash_attr_table ash_snapshot_policy_table;
extern const struct ash_attr_table ash_sdc_table;
extern const struct ash_attr_table ash_mapping_table;
extern const struct ash_attr_table ash_target_node_table, ash_host_group_table;
extern const struct ash_attr ash_initiator_attrs[], ash_refused_login_attrs[];
extern const struct ash_attr_table ash_user_table, ash_api_key_table, ash_join_token_table;
extern const struct ash_attr_table ash_exception_table, ash_syslog_server_table;

/* clang-format off */
#define ASH_INITIATOR_NAME \
	{"name", ASH_ATTR_TEXT, "IQN or host NQN", .flags = ASH_ATTR_REQUIRED, .min = 1, .max = 223, \
	 .stored = "name"}
#define ASH_CHAP_NAMES \
	{"chap_user", ASH_ATTR_TEXT, "Its CHAP name; null for its IQN", .flags = ASH_ATTR_NULLABLE, \
	 .max = 223, .stored = "user"}, \
	{"target_chap_user", ASH_ATTR_TEXT, "The target's CHAP name; null for the target's IQN", \
	 .flags = ASH_ATTR_NULLABLE, .max = 223, .feature = ASH_GATE_TARGET_OPTIONS, \
	 .stored = "target_user"}

#define ASH_SEALING_FIGURE(name, unit, field, help) \
	{name, ASH_ATTR_NUMBER, help, unit, ASH_DEFAULT(0), .reported = "sealing." field}

/* The rows of a pb.SealStatus, for pools and volumes. */
#define ASH_SEALING_FIGURES(states) \
	{"sealing", ASH_ATTR_CHOICE, "The state of sealing", .choices = (states), ASH_DEFAULT(0), \
	 .reported = "sealing.state"}, \
	{"hot_bytes", ASH_ATTR_NUMBER, "Mirrored data, where sealing is in use", ASH_UNIT_BYTES, \
	 .reported = "sealing.hot_bytes"}, \
	ASH_SEALING_FIGURE("sealed_bytes", ASH_UNIT_BYTES, "sealed_bytes", "Sealed data, before compression"), \
	ASH_SEALING_FIGURE("shard_bytes", ASH_UNIT_BYTES, "shard_bytes", "Raw size of its shards"), \
	{"shard_percent", ASH_ATTR_NUMBER, "Raw size of the shards relative to the sealed data", \
	 ASH_UNIT_PERCENT, ASH_ATTR_NULLABLE, .reported = "sealing.raw_percent"}, \
	ASH_SEALING_FIGURE("sealed_chunks", ASH_UNIT_NONE, "sealed_chunks", "Chunks that are sealed"), \
	ASH_SEALING_FIGURE("due_chunks", ASH_UNIT_NONE, "due_chunks", "Chunks that wait to be sealed"), \
	ASH_SEALING_FIGURE("unseal_chunks", ASH_UNIT_NONE, "unseal_chunks", "Chunks that wait to be unsealed"), \
	ASH_SEALING_FIGURE("misplaced_chunks", ASH_UNIT_NONE, "misplaced_chunks", \
			   "Chunks that await the present code or cold pool"), \
	ASH_SEALING_FIGURE("degraded_chunks", ASH_UNIT_NONE, "degraded_chunks", \
			   "Readable chunks that lack a shard"), \
	ASH_SEALING_FIGURE("at_risk_chunks", ASH_UNIT_NONE, "at_risk_chunks", \
			   "Degraded chunks that cannot lose another shard"), \
	ASH_SEALING_FIGURE("unavailable_chunks", ASH_UNIT_NONE, "unavailable_chunks", \
			   "Chunks that are unreadable until a device returns"), \
	ASH_SEALING_FIGURE("lost_chunks", ASH_UNIT_NONE, "lost_chunks", "Chunks with too many destroyed shards")
/* clang-format on */

#endif
