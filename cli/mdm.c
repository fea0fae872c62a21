// SPDX-License-Identifier: MIT
/* ashlar mdm */
#include "cli/cli.h"

static const struct cli_col cols[] = {
	{"NAME", "name", CLI_COL_TEXT},
	{"ROLE", "role", CLI_COL_TEXT},
	{"STATE", "state", CLI_COL_TEXT},
	{"REACHABLE", "reachable", CLI_COL_FLAG},
	{"ADDRESS", "client_address", CLI_COL_TEXT},
	{"RAFT", "raft_address", CLI_COL_TEXT},
	{0},
};

static const struct cli_col show_cols[] = {
	{"Name", "name", CLI_COL_TEXT},
	{"Id", "id", CLI_COL_NUMBER},
	{"Role", "role", CLI_COL_TEXT},
	{"State", "state", CLI_COL_TEXT},
	{"Reachable", "reachable", CLI_COL_FLAG},
	{"Address", "client_address", CLI_COL_TEXT},
	{"Raft address", "raft_address", CLI_COL_TEXT},
	{"Applied log index", "applied", CLI_COL_NUMBER},
	{"Join blocked by", "why", CLI_COL_TEXT},
	{0},
};

static const struct cli_opt show_opts[] = {
	{CLI_NEW_NAME("MDM to show")},
	{0},
};

static json_t *row(const struct cli_facts *f, const void *object)
{
	const Pb__MdmStatus *m = object;
	bool tb = m->role == PB__MDM_ROLE__MDM_TIE_BREAKER;

	return json_pack(
		"{s:o, s:o, s:s, s:o, s:b, s:o, s:o, s:o, s:o}", "id", cli_json_number(m->id),
		"name", cli_json_text(m->name), "role", tb ? "tie-breaker" : "manager", "state",
		cli_json_text(m->state), "reachable", m->reachable, "client_address",
		cli_json_text(m->client_address), "raft_address", cli_json_text(m->raft_address),
		"applied", cli_json_number(m->applied), "why", cli_json_text(m->why));
}

static const struct cli_object object = {
	CLI_IN_REPLY("mdm", mdms), .noun = "MDM", .option = "name", .key = "mdms", .cols = cols,
	.field_cols = show_cols,   .row = row};

/* ---------------------------------------------------------------- verbs */

static const struct cli_opt transfer_opts[] = {
	{CLI_NAME_OPT("to", "who shall lead (default: the one that is most up to date)"),
	 .bare = true},
	{0},
};

#define DRY_RUN                                                                                    \
	{                                                                                          \
		.name = "dry-run", .type = CLI_FLAG, .help = "only say whether it can be done"     \
	}

static const struct cli_opt remove_opts[] = {
	{CLI_NEW_NAME("who goes")},
	DRY_RUN,
	{0},
};
static const struct cli_opt add_opts[] = {
	{CLI_NEW_NAME("as it was started")},
	{.name = "address",
	 .type = CLI_TEXT,
	 .arg = "IP:PORT",
	 .help = "where its clients reach it",
	 .required = true},
	{.name = "raft",
	 .type = CLI_TEXT,
	 .arg = "IP:PORT",
	 .help = "where MDMs reach it",
	 .required = true},
	{.name = "tie-breaker", .type = CLI_FLAG, .help = "it was started as one"},
	DRY_RUN,
	{0},
};
static const struct cli_opt replace_opts[] = {
	{CLI_NEW_NAME("who goes; it may be dead")},
	{.name = "with",
	 .type = CLI_TEXT,
	 .arg = CLI_MEMBER_ARG,
	 .help = "who comes, in the same role",
	 .required = true},
	DRY_RUN,
	{0},
};
static const struct cli_opt switch_opts[] = {
	{.name = "to",
	 .type = CLI_CHOICE,
	 .choices = "1|3|5",
	 .help = "how many there are to be",
	 .required = true},
	{.name = "add-mdm",
	 .type = CLI_TEXT,
	 .arg = CLI_MEMBER_ARG,
	 .help = "a metadata manager that comes",
	 .many = true},
	{.name = "add-tb",
	 .type = CLI_TEXT,
	 .arg = CLI_MEMBER_ARG,
	 .help = "a tie-breaker that comes",
	 .many = true},
	{CLI_NAME_OPT("remove", "who goes"), .many = true},
	DRY_RUN,
	{0},
};

static const struct cli_opt recover_opts[] = {
	{.name = "address",
	 .type = CLI_TEXT,
	 .arg = "IP:PORT",
	 .help = "where clients reach the one that is left",
	 .required = true},
	{CLI_NAME_OPT("lost-sds", "a data server that is lost for good, too"), .many = true},
	{CLI_NAME_OPT("lost-device", "a disk that is lost, of a server that is not"), .many = true},
	{0},
};

const struct cli_verb cli_mdm_verbs[] = {
	{"mdm", "list", "Lists the metadata managers, and which one leads", NULL, "ashlar mdm list",
	 cli_list_opts, cli_list, &object},
	{"mdm", "show", "Show an MDM", NULL, "ashlar mdm show mdm1", show_opts, cli_show, &object},
	{"mdm", "switch", "Makes a cluster of 1, 3 or 5 metadata managers out of another",
	 "Those who come run already and belong to no system. They are asked first, get the whole\n"
	 "state, and vote when all of them have it; then the others go. The system works meanwhile.\n"
	 "What is begun goes on although this command, or the leading MDM, ends.",
	 "ashlar mdm switch --to 3 --add-mdm mdm2=10.0.0.2:6611/10.0.0.2:9011 --add-tb "
	 "tb1=10.0.0.3:6611/10.0.0.3:9011",
	 switch_opts, cli_mdm_switch, NULL},
	{"mdm", "replace", "Takes in a metadata manager in place of another one",
	 "The old one may be dead, as long as more than half of all run. The new one may have its\n"
	 "name and addresses.",
	 "ashlar mdm replace --name mdm2 --with mdm4=10.0.0.4:6611/10.0.0.4:9011", replace_opts,
	 cli_mdm_replace, NULL},
	{"mdm", "add", "Takes in a running ashlar-mdm that belongs to no system", NULL,
	 "ashlar mdm add --name mdm3 --address 10.0.0.3:6611 --raft 10.0.0.3:9011", add_opts,
	 cli_mdm_add, NULL},
	{"mdm", "remove", "Takes a metadata manager out of the system", NULL,
	 "ashlar mdm remove --name mdm3", remove_opts, cli_mdm_remove, NULL},
	{"mdm", "transfer", "Hands leadership to another metadata manager", NULL,
	 "ashlar mdm transfer --to mdm2", transfer_opts, cli_mdm_transfer, NULL},
	{"mdm", "recover",
	 "Lets one metadata manager go on alone when the others are lost for good",
	 "Only when more than half of them are, with their disks: else start those that are left. It\n"
	 "first asks every data server whether it knows of changes that this one lacks, and changes\n"
	 "nothing if so. The lost ones count no more, even if they come back; 'ashlar mdm switch'\n"
	 "takes in new ones afterwards.",
	 "ashlar mdm recover --address 10.0.0.3:6611", recover_opts, cli_mdm_recover, NULL},
	{0},
};
