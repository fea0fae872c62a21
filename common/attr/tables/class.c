// SPDX-License-Identifier: MIT
#include "common/attr/tables.h"
#include "common/map/classes.h"
#include "common/shared/limiter.h"

/* clang-format off */
#define INPUT(field) .input = "service_class." field, .patch = "service_class." field
#define SETTING(field) .stored = "" field, INPUT(field)
#define RATE(least) ASH_ATTR_NULLABLE, .min = (least), .max = ASH_LIMIT_MAX
#define LIMIT(field, least) RATE(least), .stored = "limits." field, INPUT(field)

static const struct ash_attr attrs[] = {
	{"name", ASH_ATTR_NAME, "Unique among the classes", .flags = ASH_ATTR_REQUIRED,
	 .option = "name", SETTING("name")},
	{"iops_limit", ASH_ATTR_NUMBER, "IOPS limit of each mapping", ASH_UNIT_PER_S,
	 LIMIT("iops", ASH_LIMIT_IOPS_MIN), .option = "iops-limit", .label = "IOPS limit"},
	{"bandwidth_limit_bytes", ASH_ATTR_NUMBER, "Bandwidth limit of each mapping",
	 ASH_UNIT_BYTES_PER_S, LIMIT("bytes_per_s", ASH_LIMIT_BYTES_MIN), .option = "bandwidth-limit",
	 .label = "Bandwidth limit"},
	{"iops_per_gib", ASH_ATTR_NUMBER, "IOPS limit per GiB of volume size", ASH_UNIT_PER_S,
	 LIMIT("iops_per_gib", 1), .option = "iops-per-gib", .label = "IOPS per GiB"},
	{"bandwidth_per_gib_bytes", ASH_ATTR_NUMBER, "Bandwidth limit per GiB of volume size",
	 ASH_UNIT_BYTES_PER_S, LIMIT("bytes_per_s_per_gib", 1024), .option = "bandwidth-per-gib",
	 .label = "Bandwidth per GiB"},
	{"burst_iops", ASH_ATTR_NUMBER, "IOPS limit during a burst", ASH_UNIT_PER_S,
	 RATE(ASH_LIMIT_IOPS_MIN), SETTING("burst_iops"), .option = "burst-iops", .label = "Burst IOPS"},
	{"burst_bandwidth_bytes", ASH_ATTR_NUMBER, "Bandwidth limit during a burst",
	 ASH_UNIT_BYTES_PER_S, RATE(ASH_LIMIT_BYTES_MIN), SETTING("burst_bytes_per_s"),
	 .option = "burst-bandwidth", .label = "Burst bandwidth"},
	{"burst_seconds", ASH_ATTR_NUMBER, "Length of a burst after a rest", ASH_UNIT_S, .min = 1,
	 .max = ASH_CLASS_BURST_MAX_S, ASH_DEFAULT(ASH_CLASS_BURST_DEFAULT_S),
	 SETTING("burst_seconds"), .option = "burst-seconds", .label = "Burst length"},
	{"weight", ASH_ATTR_NUMBER, "Relative share of busy devices", .min = 1,
	 .max = ASH_CLASS_WEIGHT_MAX, ASH_DEFAULT(1), SETTING("weight"), .option = "weight",
	 .label = "Weight"},
	{"min_iops", ASH_ATTR_NUMBER, "Guaranteed IOPS of each volume", ASH_UNIT_PER_S,
	 ASH_ATTR_NULLABLE, .min = ASH_LIMIT_IOPS_MIN, .max = ASH_CLASS_MIN_IOPS_MAX,
	 SETTING("min_iops"), .option = "min-iops", .label = "Minimum IOPS"},
	{0},
};

const struct ash_attr_table ash_class_table = {
	"class", "classes", "A service class: the limits, bursts, weight and minimum of its volumes",
	&pb__service_class__descriptor, NULL, attrs};
/* clang-format on */
