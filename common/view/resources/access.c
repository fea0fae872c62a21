// SPDX-License-Identifier: MIT
/* Users, API keys, join tokens, exceptions, and the audit log with its syslog servers. */
#include "common/view/views.h"

static json_t *short_id(const struct ash_subject *s)
{
	const ProtobufCBinaryData *hash = &((const Pb__JoinToken *)s->object)->hash;

	return hash->len < 4 ? json_string("")
			     : json_sprintf("%02x%02x%02x%02x", hash->data[0], hash->data[1],
					    hash->data[2], hash->data[3]);
}

/* `ashlar whoami` also shows callers without a role. */
ASH_GET_TEXT(role, Pb__User, ash_role_name(o->role));
ASH_WHEN(is_for_sdc, Pb__AccessException, o->sdc);

/* clang-format off */
static const struct ash_attr user[] = {
	{ASH_AMEND("role"), .get = role},
	{"directory_id", ASH_ATTR_ID, "The directory that has the user; null for a local user",
	 .flags = ASH_ATTR_NULLABLE, .stored = "shadow.directory_id", .cli = "directory_id"},
	{0},
};

ASH_VIEW(ash_user_view, user, &ash_user_table, .list = ASH_LIST(access, users), .id = "id");

static const struct ash_attr api_key[] = {
	{"created_unix_s", ASH_ATTR_NUMBER, "Time of creation", ASH_UNIT_UNIX_S,
	 .stored = "created_unix_s", .cli = "created"},
	{"created_by", ASH_ATTR_TEXT, "Its creator, as an actor of the audit log",
	 .flags = ASH_ATTR_FILTER, .stored = "created_by"},
	{"expires_unix_s", ASH_ATTR_NUMBER, "In cluster time", ASH_UNIT_UNIX_S, ASH_ATTR_NULLABLE,
	 .stored = "expires_unix_s", .cli = "expires"},
	{"expired", ASH_ATTR_BOOL, "It is no longer accepted", .flags = ASH_ATTR_FILTER,
	 .stored = "expired"},
	{0},
};

ASH_VIEW(ash_api_key_view, api_key, &ash_api_key_table, .list = ASH_LIST(access, api_keys), .id = "id");

static const struct ash_attr join_token[] = {
	{"expires_unix_ms", ASH_ATTR_NUMBER, "In cluster time", ASH_UNIT_UNIX_MS,
	 .stored = "expires_unix_ms", .cli = "expires"},
	{"short_id", ASH_ATTR_TEXT, "Its id in `ashlar token list`", .flags = ASH_ATTR_FILTER,
	 .get = short_id, .cli = "id"},
	{0},
};

ASH_VIEW(ash_join_token_view, join_token, &ash_join_token_table, .list = ASH_LIST(security, tokens));

static const struct ash_attr exception[] = {
	{ASH_CLI_ONLY("sdc", TEXT), .when = is_for_sdc, .stored = "sdc_name"},
	{0},
};

ASH_VIEW(ash_exception_view, exception, &ash_exception_table, .list = ASH_LIST(access, exceptions));

static const struct ash_attr syslog_server[] = {
	{"error", ASH_ATTR_TEXT, "Why the MDM leader cannot send to it", .flags = ASH_ATTR_NULLABLE,
	 .stored = "error"},
	{0},
};

ASH_VIEW(ash_syslog_server_view, syslog_server, &ash_syslog_server_table,
	 .list = ASH_LIST(access, syslog));

#define TEXT(name, help) {name, ASH_ATTR_TEXT, help, .flags = ASH_ATTR_FILTER, .stored = (name)}

/* The view, which is that of a change, lacks the first two rows. */
const struct ash_attr ash_recent_audit_fields[] = {
	{"id", ASH_ATTR_ID, "Null for logins, logouts and denials", .flags = ASH_ATTR_NULLABLE,
	 .stored = "seq"},
	{"denied", ASH_ATTR_BOOL, "The request was refused", .stored = "denied"},
	{ASH_CLI_ONLY("seq", NUMBER), .flags = ASH_ATTR_NULLABLE, .stored = "seq"},
	{ASH_CLI_ONLY("time", NUMBER), .unit = ASH_UNIT_UNIX_MS, .stored = "unix_ms"},
	{"time_unix_ms", ASH_ATTR_NUMBER, "In cluster time", ASH_UNIT_UNIX_MS, .stored = "unix_ms",
	 .cli = "unix_ms"},
	TEXT("actor", "Such as user:alice or api-key:csi"),
	TEXT("source", "The actor's IP address"),
	{"via", ASH_ATTR_TEXT, "The gateway", .flags = ASH_ATTR_NULLABLE | ASH_ATTR_FILTER, .stored = "via"},
	TEXT("action", "Such as volume_add"),
	{ASH_CLI_ONLY("result", CHOICE), .choices = "ok|denied", .stored = "denied"},
	{"detail", ASH_ATTR_TEXT, "The parameters, or why it was denied", .stored = "detail"},
	{0},
};

ASH_VIEW(ash_audit_record_view, ash_recent_audit_fields + 2, .list = ASH_LIST(access, audit),
	 .table = {"audit-record", "audit-records", "One of the last 10,000 changes; ids count up without gaps",
		   &pb__audit_record__descriptor});
/* clang-format on */
