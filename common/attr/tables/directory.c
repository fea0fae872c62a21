// SPDX-License-Identifier: MIT
#include "common/attr/tables.h"
#include "common/base/ldap.h"
#include "proto/mgmt/directory.pb-c.h"

/* clang-format off */
#define FIXED(field) .stored = (field), .input = "/access.directory." field
#define SETTING(field) FIXED(field), .patch = "/access.directory." field
#define GRANT(field) .stored = (field), .input = "/access.directory_grant." field
#define DN .flags = ASH_ATTR_REQUIRED, .min = 1, .max = ASH_LDAP_DN_MAX

static const struct ash_attr directory[] = {
	{"name", ASH_ATTR_NAME, "Its users log in as USER@NAME", .flags = ASH_ATTR_REQUIRED,
	 .max = ASH_LDAP_NAME_MAX, .option = "name", FIXED("name")},
	{"urls", ASH_ATTR_TEXT, "Its servers: ldaps://HOST[:PORT], or ldap://HOST[:PORT] for StartTLS",
	 .flags = ASH_ATTR_REQUIRED | ASH_ATTR_LIST, .min = 1, .max = ASH_LDAP_URL_MAX,
	 .max_items = ASH_LDAP_URLS_MAX, .label = "URLs", .option = "url", SETTING("urls")},
	{"ca_certificates", ASH_ATTR_TEXT, "The CAs of the servers' certificates, in PEM format",
	 .flags = ASH_ATTR_REQUIRED, .min = 1, .max = ASH_LDAP_CA_MAX, .label = "CA certificates",
	 .option = "ca-file", SETTING("ca_certificates")},
	{"bind_dn", ASH_ATTR_TEXT, "The service account, which reads users and groups", DN,
	 .label = "Bind DN", .option = "bind-dn", SETTING("bind_dn")},
	{"password", ASH_ATTR_TEXT,
	 "The service account's password. A change of urls, ca_certificates or bind_dn needs it again",
	 .flags = ASH_ATTR_REQUIRED | ASH_ATTR_WRITE_ONLY | ASH_ATTR_BY_CODE | ASH_ATTR_PATCH_BY_CODE,
	 .min = 1, .max = ASH_PASSWORD_MAX_BYTES, .label = "Bind password"},
	{"base_dn", ASH_ATTR_TEXT, "The subtree that contains the users", DN, .label = "Base DN",
	 .option = "base", SETTING("base_dn")},
	{"schema", ASH_ATTR_CHOICE, "The kind of server; ad is Active Directory", .choices = "ldap|ad",
	 ASH_DEFAULT(0), .label = "Schema", .option = "schema", FIXED("schema")},
	{"user_attribute", ASH_ATTR_TEXT,
	 "The attribute with the login name; initially uid, or sAMAccountName in Active Directory",
	 .min = 1, .max = ASH_LDAP_ATTRIBUTE_MAX, .label = "User attribute", .option = "user-attribute",
	 SETTING("user_attribute")},
	{"timeout_seconds", ASH_ATTR_NUMBER, "Time that a server has for a login, before the next is tried",
	 ASH_UNIT_S, ASH_ATTR_ALWAYS_SENT, .min = 1, .max = 60, ASH_DEFAULT(4),
	 .label = "Server timeout", .option = "server-timeout", SETTING("timeout_s")},
	{"recheck_seconds", ASH_ATTR_NUMBER, "Interval at which known users are looked up again",
	 ASH_UNIT_S, ASH_ATTR_ALWAYS_SENT, .min = 1, .max = 86400, ASH_DEFAULT(300),
	 .label = "Recheck interval", .option = "recheck", SETTING("recheck_s")},
	{0},
};

const struct ash_attr_table ash_directory_table = {
	"directory", "directories", "An LDAP or Active Directory service whose users can log in",
	&pb__directory__descriptor, NULL, directory};

static const struct ash_attr grant[] = {
	{"directory_id", ASH_ATTR_ID, "Its directory", .flags = ASH_ATTR_REQUIRED, .refers = "directory",
	 GRANT("directory_id")},
	{"group_dn", ASH_ATTR_TEXT, "The group's distinguished name", DN, .label = "Group DN",
	 .option = "group", GRANT("group_dn")},
	{"role", ASH_ATTR_CHOICE, "What its members may do", .flags = ASH_ATTR_REQUIRED,
	 .choices = "|Monitor|FrontendConfig|BackendConfig|Configure|Administrator|Security",
	 .option = "role", GRANT("role")},
	ASH_TENANT_ID("/access.directory_grant"),
	{"priority", ASH_ATTR_NUMBER, "Of a user's grants, the lowest number counts, and then the oldest",
	 .flags = ASH_ATTR_ALWAYS_SENT, .min = 1, .max = 1000, ASH_DEFAULT(100), .option = "priority",
	 GRANT("priority")},
	{0},
};

const struct ash_attr_table ash_directory_grant_table = {
	"directory-grant", "directory-grants", "Gives the members of a directory's group a role",
	&pb__directory_grant__descriptor, NULL, grant};
/* clang-format on */
