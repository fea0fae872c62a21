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
	{0},
};

const struct ash_attr_table ash_system_table = {
	"system", "systems", "The cluster as a whole", &pb__system__descriptor, NULL, attrs};
/* clang-format on */
