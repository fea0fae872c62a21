// SPDX-License-Identifier: MIT
/* ashlar snapshot-policy */
#include <stdlib.h>

#include "cli/snapshot/snapshot.h"

#define LEVELS_MAX 6
#define ACTION(name) PB__SNAPSHOT_POLICY_ACTION__SNAPSHOT_POLICY_##name
#define POLICY                                                                                     \
	CLI_NAME_OPT("snapshot-policy", "name of the policy"), .alias = "policy|name",             \
							       .required = true, .bare = true
#define EVERY CLI_DURATION("every", 1, "interval, such as 15m or 1h"), .alias = "interval"
#define KEEP                                                                                       \
	.name = "keep", .type = CLI_TEXT, .arg = "N[,N...]",                                       \
	.help = "snapshots to retain, per level"
#define READ_ONLY_HELP "its snapshots allow only read-only mappings"
#define SECURE_HELP "its snapshots cannot be deleted or changed before they expire"

static const struct cli_opt create_opts[] = {
	{CLI_NEW_NAME("name of the new policy")},
	{EVERY, .required = true},
	{KEEP, .required = true},
	{.name = "read-only", .type = CLI_FLAG, .help = READ_ONLY_HELP},
	{.name = "secure", .type = CLI_FLAG, .help = SECURE_HELP},
	{0},
};

static const struct cli_opt set_opts[] = {
	{POLICY},
	{CLI_NAME_OPT("new-name", "rename the policy")},
	{EVERY},
	{KEEP},
	{CLI_TOGGLE("paused", "take no snapshots")},
	{CLI_TOGGLE("read-only", READ_ONLY_HELP)},
	{CLI_TOGGLE("secure", SECURE_HELP)},
	{0},
};

static const struct cli_opt add_opts[] = {
	{POLICY},
	{CLI_NAME_OPT("volume", "volume to snapshot"), .required = true, .bare = true},
	{0},
};

static const struct cli_opt remove_opts[] = {
	{POLICY},
	{CLI_NAME_OPT("volume", "volume to take out"), .required = true, .bare = true},
	{.name = "delete-snapshots",
	 .type = CLI_FLAG,
	 .help = "delete its snapshots, except mapped, locked and secure ones"},
	{0},
};

static const struct cli_opt name_opts[] = {{POLICY}, {0}};

static int send_policy(const struct cli_args *a, Pb__CmdSnapshotPolicy *c, const char *done)
{
	char *policy = c->action == ACTION(CREATE) ? (char *)"" : cli_text(a, "snapshot-policy");
	char *volume = cli_has(a, "volume") ? cli_text(a, "volume") : (char *)"";
	struct ash_error err;
	Pb__Reply *reply =
		cli_change_named(a, PB__COMMAND__C_SNAPSHOT_POLICY, c, volume, policy, &err);

	if (*volume)
		return cli_show_outcome(a, reply, &err, "volume \"%s\" %s snapshot policy \"%s\"",
					volume, done, policy);
	return cli_show_outcome(a, reply, &err, "snapshot policy \"%s\" %s",
				*policy ? policy : c->name, done);
}

static bool parse_keep(const char *text, Pb__CmdSnapshotPolicy *c)
{
	while (*text) {
		char *end;
		long long count = strtoll(text, &end, 10);

		if (count < 1 || count > UINT32_MAX || c->n_keep == LEVELS_MAX ||
		    (*end && (*end != ',' || !end[1])))
			return false;
		c->keep[c->n_keep++] = (uint32_t)count;
		text = *end ? end + 1 : end;
	}
	return true;
}

static int configure(const struct cli_args *a)
{
	Pb__CmdSnapshotPolicy c = PB__CMD_SNAPSHOT_POLICY__INIT;
	bool create = a->verb->opts == create_opts;
	uint32_t keep[LEVELS_MAX];
	struct ash_error err;

	c.action = create ? ACTION(CREATE) : ACTION(SET);
	c.name = cli_text(a, create ? "name" : "new-name");
	c.interval_s = cli_number(a, "every");
	c.keep = keep;
	c.paused = cli_toggle(a, "paused");
	c.read_only = cli_toggle(a, "read-only");
	c.secure = cli_toggle(a, "secure");
	if (!parse_keep(cli_text(a, "keep"), &c))
		err = ash_error_make(ASH_E_USAGE,
				     "--keep %.100s: expected 1 to %d counts, such as 24 or 24,7,4",
				     cli_text(a, "keep"), LEVELS_MAX);
	else if (!*c.name && !c.interval_s && !c.n_keep && !c.paused && !c.read_only && !c.secure)
		err = ash_error_make(ASH_E_USAGE, "nothing to change; example: `%s`",
				     a->verb->example);
	else
		return send_policy(a, &c, create ? "created" : "changed");
	return cli_fail(a, &err);
}

static int add_volume(const struct cli_args *a)
{
	Pb__CmdSnapshotPolicy c = PB__CMD_SNAPSHOT_POLICY__INIT;

	c.action = ACTION(ADD_VOLUME);
	return send_policy(a, &c, "added to");
}

static int remove_volume(const struct cli_args *a)
{
	Pb__CmdSnapshotPolicy c = PB__CMD_SNAPSHOT_POLICY__INIT;

	c.action = ACTION(REMOVE_VOLUME);
	c.delete_snapshots = cli_given(a, "delete-snapshots");
	return send_policy(a, &c, "removed from");
}

static int delete_policy(const struct cli_args *a)
{
	Pb__CmdSnapshotPolicy c = PB__CMD_SNAPSHOT_POLICY__INIT;

	c.action = ACTION(DELETE);
	return send_policy(a, &c, "deleted");
}

/* ---------------------------------------------------------------- list, show */

static const struct cli_col cols[] = {
	{"NAME", "name", CLI_COL_TEXT},
	{"STATE", "state", CLI_COL_TEXT},
	{"EVERY", "every_seconds", CLI_COL_SECONDS},
	{"KEEP", "keep", CLI_COL_TEXT},
	{"SNAPSHOTS", "snapshots", CLI_COL_NUMBER},
	{"NEXT", "next", CLI_COL_TEXT},
	{"VOLUMES", "volumes", CLI_COL_LIST},
	{0},
};

static const struct cli_col show_cols[] = {
	{"Name", "name", CLI_COL_TEXT},
	{"State", "state", CLI_COL_TEXT},
	{"Every", "every_seconds", CLI_COL_SECONDS},
	{"Keep", "keep", CLI_COL_TEXT},
	{"Read-only", "read_only", CLI_COL_FLAG},
	{"Secure", "secure", CLI_COL_FLAG},
	{"Volumes", "volumes", CLI_COL_LIST},
	{"Snapshots", "snapshots", CLI_COL_NUMBER},
	{"  last", "last", CLI_COL_TEXT},
	{"  next", "next", CLI_COL_TEXT},
	{"Failures", "failures", CLI_COL_NUMBER},
	{"  last", "last_failure", CLI_COL_TEXT},
	{"  error", "last_error", CLI_COL_TEXT},
	{0},
};

static json_t *keep_text(const Pb__SnapshotPolicy *p)
{
	char text[LEVELS_MAX * 12] = "";
	size_t at = 0;

	for (size_t i = 0; i < p->n_keep && i < LEVELS_MAX; i++)
		at += (size_t)snprintf(text + at, sizeof(text) - at, "%s%u", i ? "," : "",
				       p->keep[i]);
	return json_string(text);
}

static json_t *row(const struct cli_facts *f, const void *object)
{
	const Pb__SnapshotPolicy *p = object;
	json_t *volumes = CLI_NAMES(f->map, volumes, source_policy, p->id, cli_volume_name, id);
	const char *state = *p->error ? "failing" : "active";
	json_t *r = json_object();
	uint64_t next = 0;

	if (!p->paused && p->interval_s && json_array_size(volumes))
		next = (p->slot_unix_s / p->interval_s + 1) * p->interval_s;
	json_object_set_new(r, "id", cli_json_number(p->id));
	json_object_set_new(r, "name", cli_json_text(p->name));
	json_object_set_new(r, "state", json_string(p->paused ? "paused" : state));
	json_object_set_new(r, "every_seconds", cli_json_number(p->interval_s));
	json_object_set_new(r, "keep", keep_text(p));
	json_object_set_new(r, "read_only", json_boolean(p->read_only));
	json_object_set_new(r, "secure", json_boolean(p->secure));
	json_object_set_new(r, "volumes", volumes);
	json_object_set_new(r, "snapshots",
			    json_integer(CLI_COUNT(f->map, volumes, policy, p->id)));
	json_object_set_new(r, "last", cli_json_unix_time(p->published_unix_s));
	json_object_set_new(r, "next", cli_json_unix_time(next));
	json_object_set_new(r, "failures", cli_json_number(p->failures));
	json_object_set_new(r, "last_failure", cli_json_unix_time(p->failed_unix_s));
	json_object_set_new(r, "last_error", cli_json_text(p->error));
	return r;
}

static const struct cli_object object = {
	CLI_IN_MAP(snapshot_policies),
	.noun = "snapshot policy",
	.option = "snapshot-policy",
	.key = "snapshot_policies",
	.cols = cols,
	.field_cols = show_cols,
	.row = row,
};

const struct cli_verb cli_snapshot_policy_verbs[] = {
	{"snapshot-policy", "create", "Create a snapshot schedule",
	 "The policy snapshots its volumes as one consistency group. --every 1h --keep 24,7,4 retains\n"
	 "24 hourly, 7 daily and 4 weekly snapshots. Add volumes with `snapshot-policy add-volume`.",
	 "ashlar snapshot-policy create hourly --every 1h --keep 24,7", create_opts, configure,
	 NULL},
	{"snapshot-policy", "list", "List snapshot policies", NULL, "ashlar snapshot-policy list",
	 cli_list_opts, cli_list, &object},
	{"snapshot-policy", "show", "Show a snapshot policy", NULL,
	 "ashlar snapshot-policy show hourly", name_opts, cli_show, &object},
	{"snapshot-policy", "set", "Change, pause or resume a snapshot policy",
	 "A new --keep applies to existing snapshots at once.",
	 "ashlar snapshot-policy set hourly --paused on", set_opts, configure, NULL},
	{"snapshot-policy", "add-volume", "Add a volume to a snapshot policy", NULL,
	 "ashlar snapshot-policy add-volume hourly v1", add_opts, add_volume, NULL},
	{"snapshot-policy", "remove-volume", "Take a volume out of a snapshot policy",
	 "Its remaining snapshots no longer expire.",
	 "ashlar snapshot-policy remove-volume hourly v1", remove_opts, remove_volume, NULL},
	{"snapshot-policy", "delete", "Delete a snapshot policy without volumes", NULL,
	 "ashlar snapshot-policy delete hourly", name_opts, delete_policy, NULL},
	{0},
};
