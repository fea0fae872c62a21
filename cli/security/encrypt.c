// SPDX-License-Identifier: MIT
/* ashlar security encrypt, and its part of `ashlar security status`. */
#include "cli/security/security.h"
#include "common/base/clean.h"
#include "common/map/paths/keyring.h"

/* ---------------------------------------------------------------- status */

static long long count_of(const json_t *value, const char *key)
{
	return json_integer_value(json_object_get(value, key));
}

void cli_encryption_summary(json_t *status)
{
	const json_t *e = json_object_get(status, "encryption");
	const char *policy = json_string_value(json_object_get(e, "policy"));

	if (!policy) {
		json_object_set_new(status, "encryption_summary", json_string("off"));
		return;
	}
	json_object_set_new(
		status, "encryption_summary",
		json_sprintf(
			"%s%s; %lld data connections are encrypted, %lld are not", policy,
			json_is_true(json_object_get(e, "trust_rdma")) ? ", RDMA is trusted" : "",
			count_of(e, "encrypted_connections"),
			count_of(e, "plaintext_connections") + count_of(e, "trusted_connections")));
}

void cli_encryption_print(FILE *out, const json_t *e, bool enforced)
{
	const char *policy = json_string_value(json_object_get(e, "policy"));

	if (!policy)
		return;
	cli_security_print_lines(
		out, "Clients that may use plaintext:", json_object_get(e, "exceptions"));
	cli_security_print_lines(out, "Encryption pending:", json_object_get(e, "pending"));
	if (enforced)
		cli_security_print_lines(out,
					 strcmp(policy, "required") != 0
						 ? "Before `ashlar security encrypt required`:"
						 : "At risk, because encryption is required:",
					 json_object_get(e, "blockers"));
}

/* ---------------------------------------------------------------- the verb */

static struct ash_error find_sdcs(const Pb__Map *map, const struct cli_value *names, uint64_t *ids)
{
	for (size_t i = 0; i < names->count; i++) {
		for (size_t k = 0; k < map->n_sdcs; k++)
			if (!strcmp(map->sdcs[k]->name, names->list[i]))
				ids[i] = map->sdcs[k]->id;
		if (!ids[i])
			return ash_error_make(ASH_E_NOT_FOUND,
					      "there is no SDC \"%s\"; see `ashlar sdc list`",
					      names->list[i]);
	}
	return ash_error_ok();
}

static struct ash_error send_change(const struct cli_args *a, Pb__CmdEncryption *change)
{
	const struct cli_value *add = cli_value(a, "except");
	const struct cli_value *remove = cli_value(a, "remove-exception");
	ash_auto_free uint64_t *ids = ash_xcalloc(add->count + remove->count + 1, sizeof(*ids));
	Pb__CmdEncryption command = *change;
	struct ash_error err;
	Pb__Reply *reply = cli_query_layout(a, "map", &err);

	if (!reply)
		return err;
	command.add_exceptions = ids;
	command.n_add_exceptions = add->count;
	command.remove_exceptions = ids + add->count;
	command.n_remove_exceptions = remove->count;
	command.force = cli_given(a, "force");
	err = find_sdcs(reply->query->map, add, command.add_exceptions);
	if (!ash_failed(&err))
		err = find_sdcs(reply->query->map, remove, command.remove_exceptions);
	pb__reply__free_unpacked(reply, NULL);
	if (!ash_failed(&err))
		pb__reply__free_unpacked(cli_change(a, PB__COMMAND__C_ENCRYPTION, &command, &err),
					 NULL);
	return err;
}

/* The refusal has room for only some of the names. */
static void list_blockers(const struct cli_args *a)
{
	struct ash_error err;
	Pb__Reply *reply = cli_security_status(a, &err);
	const Pb__EncryptionStatus *s = reply ? reply->security->encryption : NULL;

	for (size_t i = 0; s && reply->security->mode == PB__SECURITY_MODE__SECURITY_ENFORCED &&
			   i < s->n_blockers;
	     i++)
		cli_line(stderr, "  - ", s->blockers[i]);
	pb__reply__free_unpacked(reply, NULL);
}

int cli_security_encrypt(const struct cli_args *a)
{
	Pb__CmdEncryption change = PB__CMD_ENCRYPTION__INIT;
	cli_auto_request Pb__Request *owner = NULL;
	struct ash_error err = ash_error_ok();
	int code;

	if (cli_settings_given(a, &cli_encrypt_settings))
		err = cli_settings_fill(a, &change, &owner);
	else if (!cli_given(a, "except") && !cli_given(a, "remove-exception"))
		err = ash_error_make(ASH_E_USAGE,
				     "give off, preferred or required, or another setting; `ashlar "
				     "security status` shows the current ones");
	if (!ash_failed(&err))
		err = send_change(a, &change);
	if (err.code == ASH_E_STATE && !a->json) {
		code = cli_fail(a, &err);
		list_blockers(a);
		return code;
	}
	if (!ash_failed(&err) && !cli_given(a, "no-wait"))
		err = cli_security_wait(a, CLI_PENDING_ENCRYPTION);
	return cli_security_report(a, err, false);
}

static const struct cli_opt own_opts[] = {
	{.name = "policy", .bare = true},
	{CLI_NAME_OPT("except", "let this SDC use plaintext if it cannot encrypt"), .many = true},
	{CLI_NAME_OPT("remove-exception", "end the exception of this SDC"), .many = true},
	{CLI_FORCE("even if that cuts senders off")},
	{.name = "no-wait", .type = CLI_FLAG, .help = "return before every SDS has confirmed"},
	{0},
};

struct cli_settings cli_encrypt_settings;

__attribute__((constructor)) static void init_settings(void)
{
	cli_settings_init(&cli_encrypt_settings, ash_encryption_table.attrs, ASH_FOR_PATCH,
			  "encryption", own_opts);
}
