// SPDX-License-Identifier: MIT
#include "common/attr/tables.h"
#include "proto/mgmt/access.pb-c.h"

/* clang-format off */
static const struct ash_attr attrs[] = {
	{"name", ASH_ATTR_NAME, "Unique among users", .flags = ASH_ATTR_REQUIRED | ASH_ATTR_USER_NAME,
	 .option = "user", .stored = "name", .input = "/access.user.name"},
	{"role", ASH_ATTR_CHOICE, "What the user may do. A change applies to existing sessions too",
	 .flags = ASH_ATTR_REQUIRED, .choices = ASH_ROLE_CHOICES, .option = "role", .stored = "role",
	 .input = "/access.user.role", .patch = "/access.user.role"},
	{ASH_PASSWORD_COLUMNS},
	{ASH_TEMPORARY_COLUMNS, .option = "temporary", .stored = "temporary"},
	ASH_TENANT_ID("/access.user"),
	{0},
};

const struct ash_attr_table ash_user_table = {
	"user", "users", "A person who logs in to a secured cluster", &pb__user__descriptor, NULL,
	attrs};
/* clang-format on */
