// SPDX-License-Identifier: MIT
#include "common/attr/tables.h"
#include "proto/mgmt/access.pb-c.h"

/* clang-format off */
static const struct ash_attr attrs[] = {
	{"name", ASH_ATTR_NAME, "Unique among API keys; the audit log shows it",
	 .flags = ASH_ATTR_REQUIRED, .option = "name", .stored = "name",
	 .input = "/access.api_key.name"},
	{"role", ASH_ATTR_CHOICE, "What the key may do; no more than its creator may",
	 .flags = ASH_ATTR_REQUIRED, .choices = ASH_ROLE_CHOICES, .option = "role", .stored = "role",
	 .input = "/access.api_key.role"},
	{"lifetime_seconds", ASH_ATTR_NUMBER,
	 "Its lifetime from its creation, unlimited if not given. Null if it never expires",
	 ASH_UNIT_S, ASH_ATTR_NULLABLE, .min = 1, .max = ASH_API_KEY_LIFETIME_MAX_S,
	 .option = "expires", .stored = "lifetime_s", .input = "/access.api_key.lifetime_s"},
	ASH_TENANT_ID("/access.api_key"),
	{0},
};

const struct ash_attr_table ash_api_key_table = {
	"api-key", "api-keys", "A bearer token for a program, in a secured cluster",
	&pb__api_key__descriptor, NULL, attrs};
/* clang-format on */
