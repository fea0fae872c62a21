/* SPDX-License-Identifier: MIT */
/* Roles of users and scripts. The MDM's permission table defines what they may do. */
#ifndef ASHLAR_COMMON_BASE_ROLE_H
#define ASHLAR_COMMON_BASE_ROLE_H

#include <strings.h>

/* Stored in the MDM's log. */
enum ash_user_role {
	ASH_USER_NO_ROLE = 0,
	ASH_USER_MONITOR = 1,
	ASH_USER_FRONTEND_CONFIG = 2,
	ASH_USER_BACKEND_CONFIG = 3,
	ASH_USER_CONFIGURE = 4,
	ASH_USER_ADMINISTRATOR = 5,
	ASH_USER_SECURITY = 6,
	ASH_USER_SUPERUSER = 7,
	ASH_USER_ROLES
};

/* In order, starting with ASH_USER_MONITOR. */
#define ASH_USER_ROLE_CHOICES                                                                      \
	"Monitor|FrontendConfig|BackendConfig|Configure|Administrator|Security|SuperUser"

#define ASH_PASSWORD_MIN_BYTES 8
#define ASH_PASSWORD_MAX_BYTES 256
#define ASH_SESSION_MAX_S 86400
#define ASH_TICKET_BYTES 64
#define ASH_API_KEY_BYTES 32
#define ASH_API_KEY_LIFETIME_MAX_S (3660 * 86400ull)

static inline const char *ash_role_name(unsigned role)
{
	static const char *const names[] = {"none",	     "Monitor",	  "FrontendConfig",
					    "BackendConfig", "Configure", "Administrator",
					    "Security",	     "SuperUser"};

	return role < ASH_USER_ROLES ? names[role] : "unknown";
}

/* Ignores case. ASH_USER_NO_ROLE if @name is unknown. */
static inline enum ash_user_role ash_role_parse(const char *name)
{
	for (enum ash_user_role role = ASH_USER_MONITOR; role < ASH_USER_ROLES; role++)
		if (!strcasecmp(name, ash_role_name(role)))
			return role;
	return ASH_USER_NO_ROLE;
}

#endif
