// SPDX-License-Identifier: MIT
#include "common/attr/tables.h"
#include "proto/mgmt/security.pb-c.h"

#define DAY_S 86400ull

/* clang-format off */
static const struct ash_attr attrs[] = {
	{"kind", ASH_ATTR_CHOICE, "What it enrols", .flags = ASH_ATTR_REQUIRED,
	 .choices = ASH_IDENTITY_CHOICES, .option = "kind", .stored = "kind",
	 .input = "/security.token.kind"},
	{"name", ASH_ATTR_NAME,
	 "The only holder that it admits; without one, any new SDS, SDC, server or client",
	 .flags = ASH_ATTR_NULLABLE, .option = "name", .stored = "name",
	 .input = "/security.token.name"},
	{"role", ASH_ATTR_CHOICE, "Of a script", .flags = ASH_ATTR_NULLABLE, .choices = ASH_ROLE_CHOICES,
	 .option = "role", .stored = "role", .input = "/security.token.role"},
	{"uses_left", ASH_ATTR_NUMBER, "How many nodes it can enrol", .flags = ASH_ATTR_ALWAYS_SENT,
	 .min = 1, .max = 65536, ASH_DEFAULT(1), .option = "uses", .stored = "uses_left",
	 .input = "/security.token.uses_left"},
	{"adopt", ASH_ATTR_BOOL, "In permissive mode, also admit existing nodes that never enrolled",
	 ASH_DEFAULT(false), .option = "adopt", .stored = "adopt", .input = "/security.token.adopt"},
	{"replace", ASH_ATTR_BOOL, "Also displace the holder of that name if it is still running",
	 ASH_DEFAULT(false), .option = "replace", .stored = "replace",
	 .input = "/security.token.replace"},
	{"lifetime_seconds", ASH_ATTR_NUMBER, "Its lifetime from its creation", ASH_UNIT_S,
	 ASH_ATTR_WRITE_ONLY | ASH_ATTR_BY_CODE, .min = 1, .max = 366 * DAY_S, ASH_DEFAULT(DAY_S),
	 .option = "ttl"},
	ASH_TENANT_ID("/security.token"),
	{0},
};

const struct ash_attr_table ash_join_token_table = {
	"join-token", "join-tokens", "Lets a node or script enrol. Only usable tokens are shown",
	&pb__join_token__descriptor, NULL, attrs};
/* clang-format on */
