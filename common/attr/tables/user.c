// SPDX-License-Identifier: MIT
#include "common/attr/tables.h"

/* clang-format off */
static const struct ash_attr attrs[] = {
	{"name", ASH_ATTR_NAME, "Unique among users", .flags = ASH_ATTR_REQUIRED | ASH_ATTR_USER_NAME,
	 .stored = "name", .input = "/access.user.name"},
	{"role", ASH_ATTR_CHOICE, "What the user may do; a change applies to existing sessions too",
	 .flags = ASH_ATTR_REQUIRED, .choices = ASH_ROLE_CHOICES, .stored = "role",
	 .input = "/access.user.role", .patch = "/access.user.role"},
	{ASH_PASSWORD_COLUMNS},
	{ASH_TEMPORARY_COLUMNS, .stored = "temporary"},
	{0},
};

const struct ash_attr_table ash_user_table = {
	"user", "users", "A person who logs in to a secured cluster", &pb__user__descriptor, NULL,
	attrs};
/* clang-format on */
