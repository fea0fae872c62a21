// SPDX-License-Identifier: MIT
#include "common/attr/tables.h"
#include "proto/mgmt/objects.pb-c.h"

/* clang-format off */
static const struct ash_attr attrs[] = {
	{"name", ASH_ATTR_NAME, "Unique within the protection domain", .flags = ASH_ATTR_REQUIRED,
	 .option = "name", .stored = "name", .input = "fault_set_add.name", .patch = "rename.name"},
	{"protection_domain_id", ASH_ATTR_ID, "The protection domain of its SDSs",
	 .flags = ASH_ATTR_REQUIRED, .refers = "protection-domain",
	 .stored = "domain", .input = "fault_set_add.domain"},
	{"site", ASH_ATTR_NAME, "Its site, for stretched pools", .flags = ASH_ATTR_NULLABLE,
	 .feature = ASH_GATE_REPLICAS, .option = "site", .stored = "site",
	 .input = "fault_set_add.site", .patch = "site.site"},
	{0},
};

const struct ash_attr_table ash_fault_set_table = {
	"fault-set", "fault-sets",
	"SDSs that may fail together, such as a rack. The replicas of a PG are in different fault sets",
	&pb__fault_set__descriptor, NULL, attrs};
/* clang-format on */
