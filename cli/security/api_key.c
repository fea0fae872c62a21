// SPDX-License-Identifier: MIT
/* ashlar api-key */
#include "common/tls/api_key.h"
#include "cli/core/settings.h"
#include "cli/security/access.h"

static const struct cli_opt create_opts[] = {
	{CLI_NEW_NAME("of the key, as shown in the audit log")},
	{.name = "expires", .period = CLI_PERIOD_PROTECTION},
	{0},
};

CLI_SETTINGS(create_settings, ash_api_key_table, ASH_FOR_CREATE, "/access.api_key", create_opts);

static const struct cli_opt delete_opts[] = {
	{CLI_SUBJECT("api-key", "key to delete")},
	{0},
};

static int create(const struct cli_args *a)
{
	Pb__AccessChange change = PB__ACCESS_CHANGE__INIT;
	Pb__Request req = PB__REQUEST__INIT;
	Pb__ApiKey key = PB__API_KEY__INIT;
	cli_auto_request Pb__Request *owner = NULL;
	struct ash_error err = cli_settings_fill(a, &key, &owner);
	uint8_t hash[ASH_DIGEST_BYTES];
	char text[ASH_API_KEY_TEXT];
	Pb__Reply *reply;
	uint64_t id;

	if (ash_failed(&err))
		return cli_fail(a, &err);
	ash_api_key_generate(text, hash);
	key.hash = (ProtobufCBinaryData){sizeof(hash), hash};
	change.op = PB__ACCESS_OP__ACCESS_API_KEY_CREATE;
	change.api_key = &key;
	req.r_case = PB__REQUEST__R_ACCESS;
	req.access = &change;
	reply = cli_access_ask(a, &req, PB__REPLY__R_ADMIN, &err);
	if (!reply)
		return cli_fail(a, &err);
	id = reply->admin->id;
	pb__reply__free_unpacked(reply, NULL);
	if (a->json)
		return cli_show_json(
			a, json_pack("{s:o, s:s}", "id", cli_json_number(id), "key", text));
	cli_line(a->out, "", text);
	return cli_written(a);
}

static int delete_key(const struct cli_args *a)
{
	Pb__AccessChange change = PB__ACCESS_CHANGE__INIT;
	Pb__ApiKey key = PB__API_KEY__INIT;

	key.name = cli_text(a, "api-key");
	change.op = PB__ACCESS_OP__ACCESS_API_KEY_DELETE;
	change.api_key = &key;
	return cli_access_change(a, &change, "API key \"%s\" deleted", key.name);
}

static int list(const struct cli_args *a)
{
	static const struct cli_col cols[] = {
		{"NAME", "name", CLI_COL_TEXT},
		{"ROLE", "role", CLI_COL_TEXT},
		{"CREATED", "created", CLI_COL_TEXT},
		{"CREATED BY", "created_by", CLI_COL_TEXT},
		{"EXPIRES", "expires", CLI_COL_TEXT},
		{"EXPIRED", "expired", CLI_COL_FLAG},
		{0},
	};

	return cli_access_list(a, PB__ACCESS_LIST__LIST_API_KEYS, "api_keys", &ash_api_key_view,
			       cols);
}

const struct cli_verb cli_api_key_verbs[] = {
	{"api-key", "create", "Print a new key for a program that uses the gateway",
	 "The key is shown only once. Send it in the header \"Authorization: Bearer KEY\".",
	 "ashlar api-key create csi --role FrontendConfig --expires 90d", create_settings.opts,
	 create, NULL},
	{"api-key", "list", "List API keys, without their secrets", NULL, "ashlar api-key list",
	 cli_list_opts, list, NULL},
	{"api-key", "delete", "Revoke an API key at once, on every gateway", NULL,
	 "ashlar api-key delete csi", delete_opts, delete_key, NULL},
	{0},
};
