// SPDX-License-Identifier: MIT
/*
 * The roles that may call each operation, for the OpenAPI document. The MDM decides;
 * test_api_contract.py calls every operation with every role and compares the outcomes with these.
 */
#include <fnmatch.h>
#include <string.h>

#include "common/base/clean.h"
#include "gateway/v1/v1.h"

#define ROLE(name) (1u << ASH_USER_##name)

enum {
	SUPER = ROLE(SUPERUSER),
	SECURITY = SUPER | ROLE(SECURITY),
	ADMIN = SUPER | ROLE(ADMINISTRATOR),
	FRONTEND = ADMIN | ROLE(CONFIGURE) | ROLE(FRONTEND_CONFIG),
	BACKEND = ADMIN | ROLE(CONFIGURE) | ROLE(BACKEND_CONFIG),
	EVERYONE = FRONTEND | BACKEND | SECURITY | ROLE(MONITOR),
};

/* Patterns of METHOD:PATH. The first match counts. */
static const struct {
	unsigned roles;
	const char *patterns;
} rules[] = {
	{ADMIN | SECURITY, "*:users* *:api-keys* *:audit-records* get:exceptions*"},
	{ADMIN | SECURITY, "get:directories* get:directory-grants*"},
	{SECURITY, "*:directories* *:directory-grants*"},
	{EVERYONE, "get:* *:session* post:targets/actions/generate-secret"},
	{EVERYONE & ~ROLE(MONITOR), "*:alerts*"},
	{FRONTEND | BACKEND, "post:drills/*/abort"},
	{SUPER, "post:mdms/actions/back-up"},
	{BACKEND, "post:mdms/*-leadership post:mdms/*-address"},
	{ADMIN, "*:mdms* *:drills* *:drill-schedules* post:agents/*/set-mdm-count"},
	{ADMIN, "post:agents/*/upload-release"},
	{ADMIN, "post:restores/actions/all"},
	{FRONTEND, "post:backup-targets/*/verify post:restores*"},
	{ADMIN, "*:backup-targets* *:tenants* *:classes*"},
	{ADMIN | SECURITY, "*:peers*"},
	{SUPER, "*:clock* post:servers/*replace* post:servers/*remov* post:agents/*/accept"},
	{SECURITY, "*:security* *:encryption* *:credentials* *:join-tokens* *:exceptions* "
		   "*:syslog-servers* *:agents*"},
	{FRONTEND, "*:volumes* *:deleted-volumes* *:snapshot-policies* *:transfers* *:sdcs* "
		   "*:mappings* *:targets* *:target-nodes* *:replication-groups* *:host-groups* "
		   "*:floating-portals*"},
	{BACKEND, "*:pools* *:protection-domains* *:fault-sets* *:sdss* *:sds-addresses* "
		  "*:devices* *:caches* *:system* *:servers* *:cluster-operations* *:disks* "
		  "*:scrubs*"},
};

static unsigned roles_of(const char *operation)
{
	for (size_t i = 0; i < sizeof(rules) / sizeof(rules[0]); i++) {
		ash_auto_free char *copy = ash_xstrdup(rules[i].patterns);
		char *rest = copy, *pattern;

		while ((pattern = strsep(&rest, " ")))
			if (!fnmatch(pattern, operation, 0))
				return rules[i].roles;
	}
	return 0;
}

json_t *v1_roles(const char *method, const char *path)
{
	json_t *names = json_array();
	char operation[200];
	unsigned roles;

	snprintf(operation, sizeof(operation), "%s:%s", method, gw_after(path, V1_PREFIX));
	roles = roles_of(operation);
	for (unsigned role = 1; role < ASH_USER_ROLES; role++)
		if (roles >> role & 1)
			json_array_append_new(names, json_string(ash_role_name(role)));
	return names;
}
