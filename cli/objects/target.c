// SPDX-License-Identifier: MIT
/* ashlar target: the verbs that change publications and target nodes. */
#include "cli/objects/target.h"

#include <stdlib.h>
#include <string.h>

#include "cli/core/settings.h"
#include "cli/snapshot/snapshot.h"
#include "common/base/clean.h"
#include "common/base/password.h"
#include "common/io/host/file.h"

#define SECRET_FILE_BYTES 1024

/* As cli_change(), where --node names the SDC. */
static Pb__Reply *change(const struct cli_args *a, Pb__Command *cmd, struct ash_error *ret_err)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Admin admin = PB__ADMIN__INIT;

	admin.command = cmd;
	if (cli_has(a, "volume"))
		admin.volume = cli_text(a, "volume");
	admin.sdc = cli_text(a, "node");
	req.r_case = PB__REQUEST__R_ADMIN;
	req.admin = &admin;
	return cli_ask(a, NULL, &req, false, ret_err);
}

/* ---------------------------------------------------------------- publish */

static const struct cli_opt publish_opts[] = {
	{CLI_SUBJECT("volume", "unmapped volume")},
	{.name = "protocol",
	 .type = CLI_CHOICE,
	 .choices = "iscsi|nvme-tcp",
	 .help = "a volume uses one protocol",
	 .required = true},
	{.name = "initiator",
	 .type = CLI_TEXT,
	 .arg = "NAME",
	 .help = "IQN or host NQN that may use it",
	 .required = true,
	 .many = true},
	{.name = "secret-file",
	 .type = CLI_TEXT,
	 .arg = "FILE",
	 .help = "CHAP secret or DHHC-1 key of these initiators; - is standard input"},
	{.name = "target-secret-file",
	 .type = CLI_TEXT,
	 .arg = "FILE",
	 .help = "the same for the target, for mutual authentication"},
	{.name = "chap-user",
	 .type = CLI_TEXT,
	 .arg = "NAME",
	 .help = "CHAP name of these initiators (default: their IQN)"},
	{.name = "target-chap-user",
	 .type = CLI_TEXT,
	 .arg = "NAME",
	 .help = "CHAP name of the target, for mutual authentication (default: its IQN)"},
	{.name = "physical-block",
	 .type = CLI_CHOICE,
	 .choices = "512|4096",
	 .help = "iSCSI: bytes per physical block, by which hosts align (default: 512)"},
	{.name = "naa",
	 .type = CLI_CHOICE,
	 .choices = "6|3",
	 .help = "iSCSI: format of the disk's identifier; 3 is locally assigned (default: 6)"},
	{.name = "read-only", .type = CLI_FLAG, .help = "refuse writes from all initiators"},
	{.name = "insecure",
	 .type = CLI_FLAG,
	 .help = "allow no secret on a secure cluster, and drop earlier secrets that are not given"},
	{0},
};

/* Keeps the first line, without what editors add invisibly. */
static struct ash_error clean_secret(const char *option, ProtobufCBinaryData *secret)
{
	char *text = (char *)secret->data;
	size_t bom = secret->len >= strlen(ASH_BOM) ? ash_bom_bytes(text) : 0, end = bom, rest;

	for (; end < secret->len && text[end] != '\n' && text[end] != '\r'; end++)
		if (iscntrl((unsigned char)text[end]))
			return ash_error_make(
				ASH_E_USAGE,
				"--%s: the secret contains a control character; save the file as plain UTF-8, not UTF-16",
				option);
	if (end == bom)
		return ash_error_make(ASH_E_USAGE, "--%s: the first line of the file is empty",
				      option);
	for (rest = end; rest < secret->len && isspace((unsigned char)text[rest]);)
		rest++;
	if (rest < secret->len)
		fprintf(stderr, "ashlar: warning: --%s: only the first line is the secret\n",
			option);
	secret->len = end - bom;
	memmove(text, text + bom, secret->len);
	if (ash_password_has_outer_space(text, secret->len))
		fprintf(stderr,
			"ashlar: warning: --%s: the secret begins or ends with white space, which the host must send too\n",
			option);
	return ash_error_ok();
}

/* The caller frees @ret_secret->data. */
static struct ash_error read_secret(const struct cli_args *a, const char *option,
				    ProtobufCBinaryData *ret_secret)
{
	const char *path = cli_text(a, option);
	int result;

	if (!cli_given(a, option))
		return ash_error_ok();
	result = ash_file_read(path, SECRET_FILE_BYTES, &ret_secret->data, &ret_secret->len);
	if (result) /* without the path, which may be the secret itself by mistake */
		return ash_error_make(ASH_E_USAGE, "--%s: cannot read the file: %s", option,
				      strerror(-result));
	if (!ret_secret->len)
		return ash_error_make(ASH_E_USAGE, "--%s: %s is empty", option, path);
	return clean_secret(option, ret_secret);
}

static Pb__Reply *send_publish(const struct cli_args *a, const Pb__Initiator *common,
			       struct ash_error *ret_err)
{
	const struct cli_value *names = cli_value(a, "initiator");
	ash_auto_free Pb__Initiator *initiators = ash_xcalloc(names->count, sizeof(*initiators));
	ash_auto_free Pb__Initiator **list = ash_xcalloc(names->count, sizeof(void *));
	Pb__CmdPublish c = PB__CMD_PUBLISH__INIT;

	for (size_t i = 0; i < names->count; i++) {
		initiators[i] = *common;
		initiators[i].name = names->list[i];
		list[i] = &initiators[i];
	}
	c.protocol = cli_number(a, "protocol") ? PB__TARGET_PROTOCOL__TARGET_NVME_TCP
					       : PB__TARGET_PROTOCOL__TARGET_ISCSI;
	c.initiators = list;
	c.n_initiators = names->count;
	c.read_only = cli_given(a, "read-only");
	if (cli_given(a, "physical-block"))
		c.physical_block_bytes = cli_number(a, "physical-block") ? 4096 : 512;
	if (cli_given(a, "naa"))
		c.naa = cli_number(a, "naa") ? 3 : 6;
	c.insecure = cli_given(a, "insecure");
	return cli_change(a, PB__COMMAND__C_PUBLISH, &c, ret_err);
}

static int publish(const struct cli_args *a)
{
	Pb__Initiator common = PB__INITIATOR__INIT;
	struct ash_error err = read_secret(a, "secret-file", &common.secret);
	Pb__Reply *reply = NULL;
	int code;

	common.user = cli_text(a, "chap-user");
	common.target_user = cli_text(a, "target-chap-user");
	if (!ash_failed(&err))
		err = read_secret(a, "target-secret-file", &common.target_secret);
	if (!ash_failed(&err))
		reply = send_publish(a, &common, &err);
	free(common.secret.data);
	free(common.target_secret.data);
	if (!reply)
		return cli_fail(a, &err);
	code = cli_target_show_published(a, reply->r_case == PB__REPLY__R_ADMIN ? reply->admin->note
										: "");
	pb__reply__free_unpacked(reply, NULL);
	return code;
}

/* ---------------------------------------------------------------- unpublish, move */

static const struct cli_opt unpublish_opts[] = {
	{CLI_SUBJECT("volume", "published volume")},
	{.name = "initiator",
	 .type = CLI_TEXT,
	 .arg = "NAME",
	 .help = "withdraw it only from this initiator",
	 .many = true},
	{0},
};

static int unpublish(const struct cli_args *a)
{
	Pb__CmdUnpublish c = PB__CMD_UNPUBLISH__INIT;

	c.initiators = cli_value(a, "initiator")->list;
	c.n_initiators = cli_value(a, "initiator")->count;
	return cli_command(a, PB__COMMAND__C_UNPUBLISH, &c, "volume \"%s\" unpublished%s",
			   cli_text(a, "volume"), c.n_initiators ? " from these initiators" : "");
}

static const struct cli_opt move_opts[] = {
	{CLI_SUBJECT("volume", "published volume")},
	{CLI_NAME_OPT("node", "target node that is to own it"), .bare = true},
	{.name = "unpin", .type = CLI_FLAG, .help = "instead, let the MDM place it again"},
	{0},
};

static int move(const struct cli_args *a)
{
	Pb__CmdTargetMove c = PB__CMD_TARGET_MOVE__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;
	struct ash_error err;

	if (cli_given(a, "node") == cli_given(a, "unpin")) {
		err = ash_error_make(ASH_E_USAGE, "target move: give either --node or --unpin");
		return cli_fail(a, &err);
	}
	cmd.c_case = PB__COMMAND__C_TARGET_MOVE;
	cmd.target_move = &c;
	return cli_show_outcome(
		a, change(a, &cmd, &err), &err, "volume \"%s\" %s%s", cli_text(a, "volume"),
		cli_given(a, "unpin") ? "unpinned" : "pinned to target node ", cli_text(a, "node"));
}

/* ---------------------------------------------------------------- nodes */

static const struct cli_opt node_opts[] = {
	{CLI_SUBJECT("node", "name of the node's SDC")},
	{0},
};

static const struct cli_opt add_node_opts[] = {
	{.name = "node", .alias = "name", .bare = true},
	{0},
};

CLI_SETTINGS(add_node_settings, ash_target_node_table, ASH_FOR_CREATE, "target_node",
	     add_node_opts);

static int change_node(const struct cli_args *a, Pb__TargetNodeOp op, const char *done)
{
	Pb__CmdTargetNode c = PB__CMD_TARGET_NODE__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;
	cli_auto_request Pb__Request *owner = NULL;
	struct ash_error err =
		cli_settings_of(a->verb) ? cli_settings_fill(a, &c, &owner) : ash_error_ok();
	Pb__Reply *reply;

	if (ash_failed(&err))
		return cli_fail(a, &err);
	c.op = op;
	cmd.c_case = PB__COMMAND__C_TARGET_NODE;
	cmd.target_node = &c;
	reply = change(a, &cmd, &err);
	/* Scripts stop the node next. */
	if (reply && op == PB__TARGET_NODE_OP__NODE_DRAIN && reply->r_case == PB__REPLY__R_ADMIN &&
	    *reply->admin->note) {
		err = ash_error_make(ASH_E_STATE, "target node \"%s\" is still draining: %s",
				     cli_text(a, "node"), reply->admin->note);
		pb__reply__free_unpacked(reply, NULL);
		reply = NULL;
	}
	return cli_show_outcome(a, reply, &err, "target node \"%s\" %s", cli_text(a, "node"), done);
}

static int add_node(const struct cli_args *a)
{
	return change_node(a, PB__TARGET_NODE_OP__NODE_ADD, "added");
}

static int remove_node(const struct cli_args *a)
{
	return change_node(a, PB__TARGET_NODE_OP__NODE_REMOVE, "removed");
}

static int drain_node(const struct cli_args *a)
{
	return change_node(a, PB__TARGET_NODE_OP__NODE_DRAIN, "drained");
}

static int resume_node(const struct cli_args *a)
{
	return change_node(a, PB__TARGET_NODE_OP__NODE_RESUME, "resumed");
}

static const struct cli_opt list_opts[] = {
	{CLI_NAMES_ONLY},
	{0},
};

static const struct cli_opt show_opts[] = {
	{CLI_SUBJECT("volume", "published volume")},
	{0},
};

const struct cli_verb cli_target_verbs[] = {
	{"target", "publish", "Publish a volume over iSCSI or NVMe/TCP",
	 "Only the named initiators see it. Repeat the command to add initiators or to change their\n"
	 "secrets. It prints the commands to run on the host.",
	 "ashlar target publish v1 --protocol iscsi --initiator iqn.2004-10.com.example:host1",
	 publish_opts, publish, NULL},
	{"target", "unpublish", "Withdraw a published volume and close its sessions",
	 "The data stays. When the last initiator goes, the persistent reservations are deleted.",
	 "ashlar target unpublish v1", unpublish_opts, unpublish, NULL},
	{"target", "list", "List published volumes", NULL, "ashlar target list", list_opts,
	 cli_target_list, NULL},
	{"target", "show", "Show a published volume and how to connect to it", NULL,
	 "ashlar target show v1", show_opts, cli_target_show, NULL},
	{"target", "move", "Move a published volume to another target node",
	 "I/O in flight completes, then initiators reconnect. The volume stays pinned there until\n"
	 "the node stops, fails or is drained.",
	 "ashlar target move v1 sdt2", move_opts, move, NULL},
	{"target", "add-node", "Allow an SDC to run ashlar-sdt",
	 "Target nodes receive the secrets of all initiators and can be given any published volume.",
	 "ashlar target add-node sdt1", add_node_settings.opts, add_node, NULL},
	{"target", "remove-node", "Remove a target node that owns no volume", NULL,
	 "ashlar target remove-node sdt1", node_opts, remove_node, NULL},
	{"target", "list-nodes", "List target nodes", NULL, "ashlar target list-nodes", list_opts,
	 cli_target_list_nodes, NULL},
	{"target", "drain-node", "Move all volumes off a target node",
	 "It gets none back until it is resumed, unless every other node fails.",
	 "ashlar target drain-node sdt1", node_opts, drain_node, NULL},
	{"target", "resume-node", "Let a drained target node own volumes again", NULL,
	 "ashlar target resume-node sdt1", node_opts, resume_node, NULL},
	{0},
};
