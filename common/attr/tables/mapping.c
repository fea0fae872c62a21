// SPDX-License-Identifier: MIT
/* Clients, and the mappings of volumes to them. */
#include "common/attr/tables.h"
#include "common/shared/limiter.h"
#include "proto/mgmt/objects.pb-c.h"

/* clang-format off */
static const struct ash_attr sdc[] = {
	{"name", ASH_ATTR_NAME, "Unique among the clients", .flags = ASH_ATTR_REQUIRED,
	 .option = "name", .stored = "name", .input = "sdc_add.name", .patch = "rename.name"},
	{"guid", ASH_ATTR_UUID, "Any new UUID, which the client gets as ASHLAR_SDC_GUID",
	 .flags = ASH_ATTR_REQUIRED | ASH_ATTR_FILTER,
	 .option = "guid", .stored = "guid", .input = "sdc_add.guid", .label = "GUID"},
	{"address", ASH_ATTR_TEXT, "Free-form location, for display only", .flags = ASH_ATTR_NULLABLE,
	 .option = "address", .stored = "address", .input = "sdc_add.address", .label = "Location"},
	{"site", ASH_ATTR_NAME, "Its site, for nearest reads; by default that of an SDS on its host",
	 .flags = ASH_ATTR_NULLABLE, .feature = ASH_GATE_LOCALITY,
	 .option = "site", .stored = "site", .patch = "site.site"},
	ASH_TENANT_ID("sdc_add"),
	{"common", ASH_ATTR_BOOL, "Let every tenant map volumes to it", ASH_DEFAULT(false),
	 .feature = ASH_GATE_TENANTS, .option = "common", .stored = "common", .input = "sdc_add.common",
	 .patch = "sdc_common.common", .label = "Common to all tenants"},
	{0},
};

#define LIMIT(field, least) \
	ASH_ATTR_NULLABLE, .min = (least), .max = ASH_LIMIT_MAX, .stored = "limits." field, \
	.input = "map.limits." field, .patch = "map_set.limits." field, .present = "map_set.has_" field

static const struct ash_attr mapping[] = {
	{"volume_id", ASH_ATTR_ID, "The volume", .flags = ASH_ATTR_REQUIRED, .refers = "volume",
	 .stored = "volume", .input = "map.volume"},
	{"sdc_id", ASH_ATTR_ID, "The client that may open it", .flags = ASH_ATTR_REQUIRED,
	 .refers = "sdc", .stored = "sdc", .input = "map.sdc"},
	{"read_only", ASH_ATTR_BOOL, "Refuse writes, also those of a client that has it open",
	 .flags = ASH_ATTR_FILTER, ASH_DEFAULT(false),
	 .option = "read-only", .stored = "read_only", .input = "map.read_only",
	 .patch = "map_set.read_only", .label = "Read-only"},
	{"shared", ASH_ATTR_BOOL,
	 "Allow several clients (cluster file system, live migration). A patch can only end sharing",
	 .flags = ASH_ATTR_FILTER, ASH_DEFAULT(false),
	 .option = "shared", .stored = "shared", .input = "map.shared",
	 .patch = "!map_set.exclusive"},
	{"probe", ASH_ATTR_BOOL, "Let a kernel client's host scan for partitions, labels, LVM and RAID",
	 .feature = ASH_GATE_MAPPING_PROBE, .option = "probe", .input = "map.probe",
	 .patch = "map_set.probe"},
	{"iops_limit", ASH_ATTR_NUMBER, "IOPS limit", ASH_UNIT_PER_S,
	 LIMIT("iops", ASH_LIMIT_IOPS_MIN), .option = "iops-limit", .label = "IOPS"},
	{"bandwidth_limit_bytes", ASH_ATTR_NUMBER, "Bandwidth limit", ASH_UNIT_BYTES_PER_S,
	 LIMIT("bytes_per_s", ASH_LIMIT_BYTES_MIN), .option = "bandwidth-limit", .label = "Bandwidth"},
	{"iops_per_gib", ASH_ATTR_NUMBER, "IOPS limit per GiB of volume size", ASH_UNIT_PER_S,
	 LIMIT("iops_per_gib", 1), .option = "iops-per-gib", .label = "IOPS per GiB"},
	{"bandwidth_per_gib_bytes", ASH_ATTR_NUMBER, "Bandwidth limit per GiB of volume size",
	 ASH_UNIT_BYTES_PER_S, LIMIT("bytes_per_s_per_gib", 1024), .option = "bandwidth-per-gib",
	 .label = "Bandwidth per GiB"},
	{0},
};

const struct ash_attr_table ash_sdc_table = {
	"sdc", "sdcs", "A client host", &pb__sdc__descriptor, NULL, sdc};

const struct ash_attr_table ash_mapping_table = {
	"mapping", "mappings", "The right of a client to open a volume, with its limits",
	&pb__mapping__descriptor, NULL, mapping};
/* clang-format on */
