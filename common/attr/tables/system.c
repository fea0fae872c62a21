// SPDX-License-Identifier: MIT
#include "common/attr/tables.h"
#include "common/map/thresholds.h"

/* clang-format off */
static const struct ash_attr attrs[] = {
	{"name", ASH_ATTR_NAME, "The cluster's name", .option = "name", .stored = "name",
	 .patch = "rename.name"},
	{"alert_high_percent", ASH_ATTR_NUMBER,
	 "Usage that raises a warning, in pools without thresholds of their own",
	 ASH_UNIT_PERCENT, .min = 1, .max = 98, .feature = ASH_GATE_SETTINGS,
	 ASH_DEFAULT(ASH_ALERT_HIGH_PCT), .option = "high", .patch = "thresholds.high_pct",
	 .label = "Warning at"},
	{"alert_critical_percent", ASH_ATTR_NUMBER, "Usage that raises a critical alert in those pools",
	 ASH_UNIT_PERCENT, .min = 2, .max = 99, .feature = ASH_GATE_SETTINGS,
	 ASH_DEFAULT(ASH_ALERT_CRITICAL_PCT), .option = "critical",
	 .patch = "thresholds.critical_pct", .label = "Critical at"},
	{"uuid", ASH_ATTR_UUID, "Its identity", .stored = "uuid"},
	{"lease_ms", ASH_ATTR_NUMBER, "Duration of read leases", ASH_UNIT_MS, .stored = "lease_ms"},
	{"fail_after_ms", ASH_ATTR_NUMBER, "Silence after which an SDS is down", ASH_UNIT_MS,
	 .stored = "fail_after_ms"},
	{"features", ASH_ATTR_TEXT, "The enabled features", .flags = ASH_ATTR_LIST},
	{"created_features", ASH_ATTR_TEXT, "Those that it had from the start", .flags = ASH_ATTR_LIST},
	{"shutdown_left_seconds", ASH_ATTR_NUMBER, "At most this long remains of a pending shutdown",
	 ASH_UNIT_S, ASH_ATTR_NULLABLE, .stored = "shutdown_left_s"},
	{"map_version", ASH_ATTR_NUMBER, "Grows with every change of the cluster map"},
	{"mdm_count", ASH_ATTR_NUMBER, "Number of MDMs"},
	{"protection_domain_count", ASH_ATTR_NUMBER, "Number of protection domains"},
	{"sds_count", ASH_ATTR_NUMBER, "Number of SDSs"},
	{"device_count", ASH_ATTR_NUMBER, "Number of devices"},
	{"pool_count", ASH_ATTR_NUMBER, "Number of pools"},
	{"volume_count", ASH_ATTR_NUMBER, "Number of volumes, snapshots and clones"},
	{"sdc_count", ASH_ATTR_NUMBER, "Number of SDCs"},
	{0},
};

const struct ash_attr_table ash_system_table = {
	"system", "systems", "The cluster as a whole", &pb__system__descriptor, NULL, attrs};
/* clang-format on */
