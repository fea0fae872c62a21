// SPDX-License-Identifier: MIT
/* ashlar peer */
#include <poll.h>
#include <string.h>
#include <unistd.h>

#include "cli/core/settings.h"
#include "cli/replication/replication.h"
#include "cli/snapshot/snapshot.h"
#include "common/map/replication/replication.h"

#define OP(name) PB__PEER_OP__PEER_##name
#define TOKEN_BYTES 4096
#define NEXT_LINE_MS 200
#define PAIRING_MS 15000
#define PEER CLI_SUBJECT("peer", "name of the peer")

static const struct cli_opt token_opts[] = {
	{CLI_NAME_OPT("name", "what to call the other cluster (default: its system name)")},
	{0},
};

static const struct cli_opt add_opts[] = {
	{CLI_NEW_NAME("what to call the cluster that made the token")},
	{0},
};
CLI_SETTINGS(add_settings, ash_peer_table, ASH_FOR_CREATE, "peer", add_opts, .lenient = true);

static const struct cli_opt set_opts[] = {
	{PEER},
	{CLI_NAME_OPT("new-name", "rename the peer"), .attr = "name"},
	{.name = "address",
	 .type = CLI_TEXT,
	 .arg = "HOST:PORT",
	 .many = true,
	 .adapted = true,
	 .help = "of one of its daemons; or auto, to learn them from the peer"},
	{0},
};
CLI_SETTINGS(set_settings, ash_peer_table, ASH_FOR_PATCH, "peer", set_opts, .lenient = true);

static const struct cli_opt name_opts[] = {{PEER}, {0}};

static Pb__Reply *send_peer(const struct cli_args *a, Pb__CmdPeer *c, struct ash_error *ret_err)
{
	return cli_change_named(a, PB__COMMAND__C_PEER, c, (char *)"",
				cli_has(a, "peer") ? cli_text(a, "peer") : (char *)"", ret_err);
}

static int make_token(const struct cli_args *a)
{
	Pb__CmdPeer c = PB__CMD_PEER__INIT;
	struct ash_error err;
	Pb__Reply *reply;
	json_t *token;

	c.op = OP(TOKEN);
	c.name = cli_text(a, "name");
	reply = send_peer(a, &c, &err);
	if (!reply)
		return cli_fail(a, &err);
	token = cli_json_text(reply->r_case == PB__REPLY__R_ADMIN ? reply->admin->note : "");
	pb__reply__free_unpacked(reply, NULL);
	if (a->json)
		return cli_show_json(a, json_pack("{s:o}", "token", token));
	cli_line(a->out, "", json_string_value(token));
	json_decref(token);
	return cli_written(a);
}

/* The reason while the peer is not connected, else code 0. */
static struct ash_error look_at_pairing(const struct cli_args *a, uint64_t id)
{
	struct ash_error err;
	Pb__Reply *reply = cli_replication_query(a, &err);
	const Pb__PeerStatus *p =
		reply ? ASH_PB_FIND(reply->query->replication, peers, id, id) : NULL;

	if (reply && (!p || strcmp(p->state, "connected") != 0))
		err = ash_error_make(ASH_E_STATE, "%s",
				     p && *p->error ? p->error : "no answer yet");
	pb__reply__free_unpacked(reply, NULL);
	return err;
}

static struct ash_error await_pairing(const struct cli_args *a, uint64_t id)
{
	struct cli_args step = cli_within(a, PAIRING_MS);
	struct ash_error err;

	do
		err = look_at_pairing(&step, id);
	while (ash_failed(&err) && cli_pause(&step));
	if (ash_failed(&err))
		ash_error_wrap(
			&err,
			"the peer was added, but is not paired yet (see `ashlar peer list`): ");
	return err;
}

/*
 * A token may be wrapped over several lines; the MDM removes the white space. Its addresses follow
 * the "@". After a line of those, or on a terminal, the end of the input is not waited for.
 */
static size_t read_token(char token[TOKEN_BYTES])
{
	struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};
	size_t length = 0;

	while (length < TOKEN_BYTES) {
		const char *addresses = memchr(token, '@', length);
		bool may_end =
			(addresses && memchr(addresses, '\n', length - (addresses - token))) ||
			(length && isatty(STDIN_FILENO));
		ssize_t got = poll(&input, 1, may_end ? NEXT_LINE_MS : -1) > 0
				      ? read(STDIN_FILENO, token + length, TOKEN_BYTES - length)
				      : 0;

		if (got <= 0)
			break;
		length += (size_t)got;
	}
	return length;
}

/* Text after the token, such as a message from ssh, begins at a line with several words. */
static size_t token_length(const char *text, size_t length)
{
	const char *addresses = memchr(text, '@', length);
	size_t line = 0, words = 0;

	for (size_t i = addresses ? (size_t)(addresses - text) : length; i < length; i++) {
		if (text[i] == '\n') {
			line = i;
			words = 0;
		} else if (line && text[i] > ' ' && strchr(" \t\n", text[i - 1]) && text[i - 1] &&
			   ++words > 1) {
			return line;
		}
	}
	return length;
}

static int add_peer(const struct cli_args *a)
{
	Pb__CmdPeer c = PB__CMD_PEER__INIT;
	char token[TOKEN_BYTES] = "";
	struct cli_args fresh = *a;
	cli_auto_request Pb__Request *owner = NULL;
	struct ash_error err = cli_settings_fill(a, &c, &owner);
	Pb__Reply *reply;
	size_t length;

	if (ash_failed(&err))
		return cli_fail(a, &err);
	if (isatty(STDIN_FILENO))
		fputs("Token from `ashlar peer token` on the other cluster: ", stderr);
	length = token_length(token, read_token(token));
	if (!length) {
		err = ash_error_make(ASH_E_USAGE, "no token on standard input; example: `%s`",
				     a->verb->example);
		return cli_fail(a, &err);
	}
	fresh.deadline_ms = cli_now_ms() + a->timeout_ms;
	c.op = OP(ADD);
	c.token = (ProtobufCBinaryData){length, (uint8_t *)token};
	reply = send_peer(&fresh, &c, &err);
	if (reply && reply->r_case == PB__REPLY__R_ADMIN)
		err = await_pairing(&fresh, reply->admin->id);
	if (ash_failed(&err)) {
		pb__reply__free_unpacked(reply, NULL);
		reply = NULL;
	}
	return cli_show_outcome(a, reply, &err, "paired with peer \"%s\"", c.name);
}

static int set_peer(const struct cli_args *a)
{
	const struct cli_value *addresses = cli_value(a, "address");
	Pb__CmdPeer c = PB__CMD_PEER__INIT;
	cli_auto_request Pb__Request *owner = NULL;
	struct ash_error err = cli_settings_fill(a, &c, &owner);

	if (ash_failed(&err))
		return cli_fail(a, &err);
	c.op = OP(SET);
	c.has_addresses = cli_given(a, "address");
	if (strcmp(cli_text(a, "address"), "auto") != 0) {
		c.addresses = addresses->list;
		c.n_addresses = addresses->count;
	}
	if (cli_settings_given(a, &set_settings))
		return cli_show_outcome(a, send_peer(a, &c, &err), &err, "peer \"%s\" changed",
					cli_text(a, "peer"));
	err = ash_error_make(ASH_E_USAGE, "nothing to change; example: `%s`", a->verb->example);
	return cli_fail(a, &err);
}

static int remove_peer(const struct cli_args *a)
{
	Pb__CmdPeer c = PB__CMD_PEER__INIT;
	struct ash_error err;

	c.op = OP(REMOVE);
	return cli_show_outcome(a, send_peer(a, &c, &err), &err, "peer \"%s\" removed",
				cli_text(a, "peer"));
}

static const struct cli_col cols[] = {
	{"NAME", "name", CLI_COL_TEXT},	       {"STATE", "state", CLI_COL_TEXT},
	{"RTT MS", "rtt_ms", CLI_COL_DECIMAL}, {"LIMIT/S", "bandwidth_limit", CLI_COL_SIZE},
	{"GROUPS", "groups", CLI_COL_NUMBER},  {"CONTROL", "remote_control", CLI_COL_FLAG},
	{"POOLS", "pools", CLI_COL_LIST},      {"ADDRESSES", "addresses", CLI_COL_LIST},
	{"ERROR", "error", CLI_COL_TEXT},      {0},
};

static int list_peers(const struct cli_args *a)
{
	struct ash_error err;
	Pb__Reply *reply = cli_replication_query(a, &err);
	json_t *rows;

	if (!reply)
		return cli_fail(a, &err);
	rows = cli_view_rows(&ash_peer_view, reply->query);
	pb__reply__free_unpacked(reply, NULL);
	return cli_list_rows(a, rows);
}

static const struct cli_col show_cols[] = {
	{"Name", "name", CLI_COL_TEXT},
	{"System", "system", CLI_COL_TEXT},
	{"State", "state", CLI_COL_TEXT},
	{"  error", "error", CLI_COL_TEXT},
	{"  round trip in ms", "rtt_ms", CLI_COL_DECIMAL},
	{"Addresses", "addresses", CLI_COL_LIST},
	{"Bandwidth limit per second", "bandwidth_limit", CLI_COL_SIZE},
	{"Has remote control", "remote_control", CLI_COL_FLAG},
	{"Storage pools", "pools", CLI_COL_LIST},
	{"Replication groups", "replication_groups", CLI_COL_LIST},
	{0},
};

/* NULL if there is none. */
static json_t *describe_peer(const Pb__ReplicationStatus *status, const char *name)
{
	ash_auto_facts struct ash_facts facts = {.replication = status};

	for (size_t i = 0; i < status->n_peers; i++)
		if (!strcmp(status->peers[i]->name, name))
			return ash_view_one(&ash_peer_view, &facts, ASH_CLI, status->peers[i]);
	return NULL;
}

static int show_peer(const struct cli_args *a)
{
	struct ash_error err;
	Pb__Reply *reply = cli_replication_query(a, &err);
	json_t *r = reply ? describe_peer(reply->query->replication, cli_text(a, "peer")) : NULL;

	if (reply && !r)
		err = ash_error_make(ASH_E_NOT_FOUND,
				     "there is no peer \"%s\"; see `ashlar peer list`",
				     cli_text(a, "peer"));
	pb__reply__free_unpacked(reply, NULL);
	return r ? cli_show_object(a, r, show_cols) : cli_fail(a, &err);
}

static const struct cli_object object = {
	.noun = "peer", .option = "peer", .key = "peers", .cols = cols};

const struct cli_verb cli_peer_verbs[] = {
	{"peer", "token", "Print a token with which another cluster can pair with this one",
	 "The token works once, within 24 hours. Both clusters must run ashlar-sdr.",
	 "ashlar peer token", token_opts, make_token, NULL},
	{"peer", "add", "Pair with the cluster whose token is on standard input",
	 "Afterwards each cluster can replicate volumes to the other. To pair again, repeat it with the\n"
	 "same name.",
	 "ashlar peer add paris", add_settings.opts, add_peer, NULL},
	{"peer", "list", "List peer clusters", NULL, "ashlar peer list", cli_list_opts, list_peers,
	 &object},
	{"peer", "show", "Show a peer cluster and its replication groups", NULL,
	 "ashlar peer show paris", name_opts, show_peer, NULL},
	{"peer", "set", "Change a peer's name, bandwidth limit, addresses or rights", NULL,
	 "ashlar peer set paris --bandwidth-limit 100Mbit", set_settings.opts, set_peer, NULL},
	{"peer", "remove", "Remove a peer that has no replication groups",
	 "It can no longer connect. Remove this cluster on the peer too.",
	 "ashlar peer remove paris", name_opts, remove_peer, NULL},
	{0},
};
