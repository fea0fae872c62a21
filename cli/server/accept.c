// SPDX-License-Identifier: MIT
/* ashlar server accept, agents and forget; ashlar system set */
#include <strings.h>

#include "cli/core/terminal.h"
#include "cli/server/agents.h"
#include "common/base/clean.h"

#define SETUP_S 180

static const struct cli_col cols[] = {
	{"NAME", "name", CLI_COL_TEXT},
	{"ADDRESS", "address", CLI_COL_TEXT},
	{"STATE", "state", CLI_COL_TEXT},
	{"ROLES", "roles", CLI_COL_LIST},
	{"INSTALLED", "installed_version", CLI_COL_TEXT},
	{"MODULE", "loaded_module", CLI_COL_TEXT},
	{"NEEDS RESTART", "needs_restart", CLI_COL_LIST},
	{"PROBLEM", "problem", CLI_COL_TEXT},
	{0},
};

int cli_server_agents(const struct cli_args *a)
{
	struct ash_error err;
	cli_auto_reply Pb__Reply *reply = cli_agents(a, false, &err);
	json_t *rows;
	int code;

	if (!reply)
		return cli_fail(a, &err);
	rows = cli_view_rows(&ash_agent_view, reply->query);
	if (a->json)
		return cli_show_json(a, json_pack("{s:o, s:o}", "agents", rows, "mdm_count",
						  ash_json_nonzero(reply->query->mdm_count)));
	code = cli_show_list(a, "agents", rows, cols);
	if (!code && reply->query->mdm_count)
		fprintf(a->out, "The quorum grows by itself up to %u.\n", reply->query->mdm_count);
	return code ? code : cli_written(a);
}

/* ---------------------------------------------------------------- accept */

const struct cli_opt cli_server_accept_opts[] = {
	{CLI_SERVERS("pending server to accept"), .bare = true},
	{.name = "all", .type = CLI_FLAG, .help = "every pending server"},
	{.name = "fingerprint",
	 .type = CLI_TEXT,
	 .arg = "HEX",
	 .many = true,
	 .help = "accept only the servers that `ashlar join` printed these for; asks nothing"},
	{.name = "no-mdm", .type = CLI_FLAG, .help = "never make it a member of the quorum"},
	{.name = "reinstalled",
	 .type = CLI_FLAG,
	 .help = "it takes over the SDS of its name with its disks, and replaces its MDM"},
	{CLI_DOMAIN("for its SDS (default: the only one)")},
	{CLI_NAME_OPT("fault-set", "for its SDS (default: none)")},
	{.name = "no-wait", .type = CLI_FLAG, .help = "do not wait until its daemons have joined"},
	{0},
};

static bool has_fingerprint(const Pb__AgentStatus *s, const char *wanted)
{
	char text[ASH_AGENT_FINGERPRINT_TEXT];

	return !strcasecmp(ash_agent_fingerprint(&s->agent->key, text), wanted);
}

static bool is_chosen(const struct cli_args *a, const Pb__AgentStatus *s)
{
	const struct cli_value *wanted = cli_value(a, "fingerprint");
	bool matches = !wanted->count;

	for (size_t i = 0; i < wanted->count; i++)
		matches |= has_fingerprint(s, wanted->list[i]);
	return matches && cli_agent_is_selected(a, s) &&
	       (!s->agent->accepted || wanted->count || cli_given(a, "server"));
}

/* Every name and fingerprint that was given must belong to a server that is chosen. */
static struct ash_error check_choice(const struct cli_args *a, const Pb__QueryReply *q)
{
	const struct cli_value *wanted = cli_value(a, "fingerprint"),
			       *names = cli_value(a, "server");
	struct ash_error err = cli_agents_check_selection(a, q);

	for (size_t i = 0; i < names->count && !ash_failed(&err); i++)
		if (!is_chosen(a, cli_agent_named(q, names->list[i])))
			err = ash_error_make(ASH_E_DENIED, "server \"%s\" has another fingerprint",
					     names->list[i]);
	for (size_t i = 0; i < wanted->count && !ash_failed(&err); i++) {
		bool found = false;

		for (size_t k = 0; k < q->n_agents; k++)
			found |= has_fingerprint(q->agents[k], wanted->list[i]);
		if (!found)
			err = ash_error_make(ASH_E_NOT_FOUND, "no server has the fingerprint %.64s",
					     wanted->list[i]);
	}
	return err;
}

static struct ash_error confirm(const struct cli_args *a, const Pb__QueryReply *q)
{
	static const struct cli_col pending_cols[] = {
		{"NAME", "name", CLI_COL_TEXT},
		{"ADDRESS", "address", CLI_COL_TEXT},
		{"ROLES", "roles", CLI_COL_LIST},
		{"FINGERPRINT", "fingerprint", CLI_COL_TEXT},
		{0},
	};
	ash_auto_facts struct ash_facts facts = {0};
	json_auto_t *rows = json_array();

	for (size_t i = 0; i < q->n_agents; i++)
		if (is_chosen(a, q->agents[i]) && !q->agents[i]->agent->accepted)
			json_array_append_new(
				rows, ash_view_one(&ash_agent_view, &facts, ASH_CLI, q->agents[i]));
	if (cli_given(a, "fingerprint") || (!json_array_size(rows) && cli_given(a, "server")))
		return ash_error_ok();
	if (!json_array_size(rows))
		return ash_error_make(ASH_E_NOT_FOUND,
				      "no server is pending; run `ashlar join TOKEN` on one");
	if (!cli_is_interactive(a))
		return ash_error_make(ASH_E_USAGE, "without a terminal, pass each fingerprint that "
						   "`ashlar join` printed as --fingerprint");
	cli_table(a->out, rows, pending_cols);
	fflush(a->out);
	return cli_ask_yes("Are these the fingerprints that `ashlar join` printed?")
		       ? ash_error_ok()
		       : ash_error_make(ASH_E_STATE, "no server was accepted");
}

/* The key names the server, so that none can take its place after the question. */
static struct ash_error accept_chosen(const struct cli_args *a, const Pb__QueryReply *q)
{
	struct ash_error err = ash_error_ok();

	for (size_t i = 0; i < q->n_agents && !ash_failed(&err); i++) {
		Pb__CmdAgent c = PB__CMD_AGENT__INIT;
		struct cli_args step = cli_step(a, SETUP_S);

		c.op = PB__AGENT_CHANGE__CHANGE_ACCEPT;
		c.name = q->agents[i]->agent->name;
		c.key = q->agents[i]->agent->key;
		c.mdm_eligible = !cli_given(a, "no-mdm");
		c.reinstalled = cli_given(a, "reinstalled");
		if (is_chosen(a, q->agents[i]) && !q->agents[i]->agent->accepted)
			err = cli_agent_change(&step, &c);
	}
	return err;
}

/* A repeat for a server that is already accepted waits for its daemons too. */
static struct ash_error await_chosen(const struct cli_args *a, const struct cli_args *step,
				     const Pb__QueryReply *q)
{
	ash_auto_free Pb__AgentStatus **list = ash_xcalloc(q->n_agents + 1, sizeof(void *));
	Pb__QueryReply others = PB__QUERY_REPLY__INIT;

	others.agents = list;
	for (size_t i = 0; i < q->n_agents; i++)
		if (!is_chosen(a, q->agents[i]))
			list[others.n_agents++] = q->agents[i];
	return cli_agents_wait(step, &others);
}

int cli_server_accept(const struct cli_args *a)
{
	struct ash_error err = ash_error_ok();
	cli_auto_reply Pb__Reply *reply = NULL;
	struct cli_args step;

	if (cli_given(a, "server") ? cli_given(a, "all")
				   : !cli_given(a, "all") && !cli_given(a, "fingerprint"))
		err = ash_error_make(ASH_E_USAGE,
				     "name the servers, or give --all or --fingerprint");
	else
		reply = cli_agents(a, false, &err);
	if (reply)
		err = check_choice(a, reply->query);
	if (reply && !ash_failed(&err))
		err = confirm(a, reply->query);
	if (reply && !ash_failed(&err))
		err = accept_chosen(a, reply->query);
	step = cli_step(a, SETUP_S);
	if (reply && !ash_failed(&err) && !cli_given(a, "no-wait"))
		err = await_chosen(a, &step, reply->query);
	step = cli_step(a, SETUP_S);
	return ash_failed(&err) ? cli_fail(a, &err) : cli_server_agents(&step);
}

/* ---------------------------------------------------------------- forget, set */

const struct cli_opt cli_server_forget_opts[] = {
	{CLI_SUBJECT("server", "pending or accepted server")},
	{0},
};

int cli_server_forget(const struct cli_args *a)
{
	Pb__CmdAgent c = PB__CMD_AGENT__INIT;

	c.op = PB__AGENT_CHANGE__CHANGE_REMOVE;
	c.name = cli_text(a, "server");
	return cli_command(a, PB__COMMAND__C_AGENT, &c, "the agent of server \"%s\" was revoked",
			   c.name);
}

const struct cli_opt cli_system_set_opts[] = {
	{.name = "mdm-count",
	 .type = CLI_CHOICE,
	 .choices = "1|3|5",
	 .required = true,
	 .help = "the quorum grows by itself up to this size; it never shrinks"},
	{0},
};

int cli_system_set(const struct cli_args *a)
{
	Pb__CmdAgent c = PB__CMD_AGENT__INIT;

	c.op = PB__AGENT_CHANGE__CHANGE_MDM_COUNT;
	c.mdm_count = 2 * (uint32_t)cli_number(a, "mdm-count") + 1;
	return cli_command(a, PB__COMMAND__C_AGENT, &c, "the quorum grows by itself up to %u",
			   c.mdm_count);
}
