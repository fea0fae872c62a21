// SPDX-License-Identifier: MIT
/* Users and API keys. */
#include <string.h>

#include "common/tls/api_key.h"
#include "gateway/v1/resources/security/access.h"

/* ---------------------------------------------------------------- users */

static bool load_users(struct v1_call *c, struct gw_table *table)
{
	Pb__Reply *reply = v1_access_list(c, PB__ACCESS_LIST__LIST_USERS);

	if (!reply)
		return false;
	v1_insert_all(table, &ash_user_view, &(struct ash_facts){.access = reply->access});
	ash_pb_free(reply);
	return true;
}

static bool add_password(struct v1_call *c, Pb__Request *req)
{
	const char *password = v1_text(c, "password");

	v1_set_bytes(&req->access->password, password, strlen(password));
	return v1_require_cluster_user(c, req);
}

/* clang-format off */
#define SET_USER "/access.op=ACCESS_USER_SET /access.user.name=$name"

static const struct v1_action user_actions[] = {
	{"reset-password", "Set the user's password, and end their sessions",
	 ASH_ATTRS({ASH_PASSWORD_COLUMNS}, {ASH_TEMPORARY_COLUMNS}), SET_USER, .prepare = add_password,
	 .id = "resetUserPassword"},
	{0},
};

const struct v1_resource v1_user = {
	V1_VIEW(ash_user_view),
	.load = load_users,
	.keeps_sample = true,
	.create = V1_ACTION(.help = "Create a user", .request = "/access.op=ACCESS_USER_CREATE",
			    .prepare = add_password),
	.patch = V1_ACTION(.help = "Change a user's role", .request = SET_USER,
			   .prepare = v1_require_cluster_user),
	.remove = V1_ACTION(.help = "Delete a user, and end their sessions",
			    .request = "/access.op=ACCESS_USER_DELETE /access.user.name=$name",
			    .prepare = v1_require_cluster_user),
	.actions = user_actions,
};
/* clang-format on */

/* ---------------------------------------------------------------- API keys */

static bool load_keys(struct v1_call *c, struct gw_table *table)
{
	Pb__Reply *reply;

	if (!(v1_features(c) & ASH_GATE_API_KEYS)) /* an older MDM does not know the list */
		return true;
	reply = v1_access_list(c, PB__ACCESS_LIST__LIST_API_KEYS);
	if (!reply)
		return false;
	v1_insert_all(table, &ash_api_key_view, &(struct ash_facts){.access = reply->access});
	ash_pb_free(reply);
	return true;
}

static bool generate_key(struct v1_call *c, Pb__Request *req)
{
	uint8_t hash[ASH_DIGEST_BYTES];
	char text[ASH_API_KEY_TEXT];

	ash_api_key_generate(text, hash);
	v1_set_bytes(&req->access->api_key->hash, hash, sizeof(hash));
	gw_set_text(c->result, "key", text);
	return v1_require_cluster_user(c, req);
}

static bool show_key_once(struct v1_call *c)
{
	return v1_withhold_secret(c, "key");
}

/* clang-format off */
const struct v1_resource v1_api_key = {
	V1_VIEW(ash_api_key_view),
	.load = load_keys,
	.create = V1_ACTION(.help = "Create an API key", .request = "/access.op=ACCESS_API_KEY_CREATE",
			    .feature = ASH_GATE_API_KEYS, .prepare = generate_key,
			    .finish = show_key_once,
			    .result = ASH_ATTRS({"key", ASH_ATTR_TEXT,
						 "The secret; null in a repeat with the same idempotency key",
						 .flags = ASH_ATTR_NULLABLE})),
	.remove = V1_ACTION(.help = "Revoke an API key at once, on every gateway",
			    .request = "/access.op=ACCESS_API_KEY_DELETE /access.api_key.id=$id",
			    .feature = ASH_GATE_API_KEYS, .prepare = v1_require_cluster_user),
};
/* clang-format on */
