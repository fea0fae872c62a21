// SPDX-License-Identifier: MIT
#include "common/attr/tables.h"
#include "proto/mgmt/objects.pb-c.h"

/* clang-format off */
static const struct ash_attr attrs[] = {
	{"name", ASH_ATTR_NAME, "Unique among protection domains", .flags = ASH_ATTR_REQUIRED,
	 .option = "name", .stored = "name", .input = "domain_add.name", .patch = "rename.name"},
	{0},
};

const struct ash_attr_table ash_domain_table = {
	"protection-domain", "protection-domains",
	"SDSs, fault sets and pools that belong together. Data never leaves its protection domain",
	&pb__domain__descriptor, NULL, attrs};
/* clang-format on */
