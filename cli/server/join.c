// SPDX-License-Identifier: MIT
/* ashlar join */
#include "cli/server/local.h"

static struct ash_error read_token(const struct cli_args *a, struct ash_token *ret_token)
{
	const char *text = cli_text(a, "token");
	char line[ASH_TOKEN_TEXT];

	if (!strcmp(text, "-"))
		text = fgets(line, sizeof(line), stdin);
	if (!text || ash_token_parse(text, ret_token) || ret_token->kind != ASH_ID_SERVER)
		return ash_error_make(ASH_E_USAGE,
				      "expected the token that `ashlar init` or `ashlar "
				      "token create --kind server` printed");
	return ash_error_ok();
}

/* The settings are written last, so that a refused token leaves the server as it was. */
static int join(const struct cli_args *a)
{
	static const struct cli_col cols[] = {
		{"Server", "name", CLI_COL_TEXT},
		{"Address", "address", CLI_COL_TEXT},
		{"Fingerprint", "fingerprint", CLI_COL_TEXT},
		{0},
	};
	struct local_server s = {.command = cli_given(a, "adopt") ? "join --adopt" : "join"};
	char fingerprint[ASH_AGENT_FINGERPRINT_TEXT];
	struct ash_token token = {0};
	struct ash_error err = read_token(a, &token);
	int code;

	if (!ash_failed(&err))
		err = local_prepare(a, &s, cli_text(a, "name"), a->mdms ? a->mdms : token.mdms);
	if (!ash_failed(&err) && !cli_given(a, "adopt"))
		err = local_check_ports(a, &s, false);
	if (!ash_failed(&err))
		err = local_register(a, &s, &token);
	if (!ash_failed(&err))
		err = local_configure(&s);
	if (!ash_failed(&err))
		err = local_record(&s, &token);
	if (!ash_failed(&err))
		err = local_start_agent();
	if (ash_failed(&err))
		return cli_fail(a, &err);
	ash_agent_fingerprint(&(ProtobufCBinaryData){sizeof(s.key), s.key}, fingerprint);
	code = cli_show_object(a,
			       json_pack("{s:s, s:s, s:s}", "name", s.name, "address", s.ip,
					 "fingerprint", fingerprint),
			       cols);
	if (!code && !a->json)
		fprintf(a->out, "\nTo admit it, run `ashlar server accept %s` on an MDM host.\n",
			s.name);
	return code ? code : cli_written(a);
}

static const struct cli_opt opts[] = {
	{.name = "token",
	 .type = CLI_TEXT,
	 .arg = "TOKEN",
	 .required = true,
	 .bare = true,
	 .help = "of kind server; --token - reads it from standard input"},
	{CLI_NAME_OPT("name", "of this server and its daemons (default: the host name)")},
	{LOCAL_ADDRESS_OPT("for its daemons (default: the one that reaches the MDM)")},
	{LOCAL_CONSOLE_OPT},
	{.name = "adopt",
	 .type = CLI_FLAG,
	 .help = "this server already runs daemons of the cluster; leave them as they are"},
	{0},
};

const struct cli_verb cli_join_verbs[] = {
	{"join", "", "Add this server to a cluster",
	 "Run it as root. It enrols and starts the agent. The server gets nothing until an\n"
	 "administrator accepts it. The command is safe to repeat.",
	 "ashlar join TOKEN", opts, join, NULL},
	{0},
};
