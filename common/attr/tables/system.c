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
	{"rdma_traffic_class", ASH_ATTR_NUMBER,
	 "RoCE traffic class: 4 times the DSCP, plus 2 for ECN; 0 keeps each port's default",
	 .max = 255, .feature = ASH_GATE_TRAFFIC_CLASSES, .option = "rdma-traffic-class",
	 .stored = "rdma_traffic_class", .patch = "marking.rdma_traffic_class",
	 .label = "RoCE traffic class"},
	{"tcp_dscp", ASH_ATTR_NUMBER, "DSCP of data, heartbeats and Raft over TCP",
	 .max = 63, .feature = ASH_GATE_TRAFFIC_CLASSES, .option = "tcp-dscp",
	 .stored = "tcp_dscp", .patch = "marking.tcp_dscp", .label = "TCP DSCP"},
	{0},
};

const struct ash_attr_table ash_system_table = {
	"system", "systems", "The cluster as a whole", &pb__system__descriptor, NULL, attrs};
/* clang-format on */
