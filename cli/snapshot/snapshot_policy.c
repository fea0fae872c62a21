// SPDX-License-Identifier: MIT
/* ashlar snapshot-policy */
#include <stdlib.h>
#include <string.h>

#include "cli/backup/backup.h"
#include "cli/core/settings.h"
#include "cli/core/terminal.h"
#include "cli/snapshot/snapshot.h"
#include "common/base/pb.h"
#include "common/base/plural.h"
#include "common/base/units.h"
#include "common/map/schedule.h"

#define LEVELS_MAX 6
#define ACTION(name) PB__SNAPSHOT_POLICY_ACTION__SNAPSHOT_POLICY_##name
#define POLICY                                                                                     \
	CLI_NAME_OPT("snapshot-policy", "name of the policy"), .alias = "policy|name",             \
							       .required = true, .bare = true
#define EVERY .name = "every", .alias = "interval", .period = CLI_PERIOD_INTERVAL
#define AT(text)                                                                                   \
	.name = "at", .type = CLI_TEXT, .arg = "TIME", .attr = "schedule", .adapted = true,        \
	.help = "time of day, such as 02:00 or \"sun 02:00\"" text
#define ZONE                                                                                       \
	.name = "zone", .type = CLI_TEXT, .arg = "ZONE", .alias = "time-zone|timezone",            \
	.help = "time zone of --at, such as Europe/Berlin (default UTC)"
#define KEEP .name = "keep", .arg = "N[,N...]", .adapted = true
#define BACKUP_TO                                                                                  \
	CLI_NAME_OPT("backup-to", "backup target for its snapshots, or none"), .adapted = true
#define BACKUP_KEEP .name = "backup-keep", .arg = "N[,N...]", .adapted = true
#define BACKUP_MAX_AGE .name = "backup-max-age", .period = CLI_PERIOD_INTERVAL
#define FLAG(option) .name = (option), .type = CLI_FLAG, .valued = true

static const struct cli_opt create_opts[] = {
	{CLI_NEW_NAME("name of the new policy")},
	{EVERY},
	{KEEP},
	{FLAG("paused")},
	{FLAG("read-only")},
	{FLAG("secure")},
	{AT("")},
	{ZONE},
	{BACKUP_TO},
	{BACKUP_KEEP},
	{BACKUP_MAX_AGE},
	{0},
};
CLI_SETTINGS(create_settings, ash_snapshot_policy_table, ASH_FOR_CREATE, "snapshot_policy",
	     create_opts);

static const struct cli_opt set_opts[] = {
	{POLICY},
	{CLI_NAME_OPT("new-name", "rename the policy"), .attr = "name"},
	{EVERY},
	{KEEP},
	{AT("; or none")},
	{ZONE},
	{BACKUP_TO},
	{BACKUP_KEEP},
	{BACKUP_MAX_AGE},
	{.name = "yes", .type = CLI_FLAG, .help = "do not ask before --keep deletes snapshots"},
	{0},
};
CLI_SETTINGS(set_settings, ash_snapshot_policy_table, ASH_FOR_PATCH, "snapshot_policy", set_opts);

static const struct cli_opt rename_opts[] = {
	{CLI_RENAME_FROM("snapshot-policy"), .alias = "policy"},
	{CLI_RENAME_TO},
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

static bool parse_keep(const char *text, uint32_t keep[LEVELS_MAX], size_t *levels)
{
	while (*text) {
		char *end;
		long long count = strtoll(text, &end, 10);

		if (count < 1 || count > UINT32_MAX || *levels == LEVELS_MAX ||
		    (*end && (*end != ',' || !end[1])))
			return false;
		keep[(*levels)++] = (uint32_t)count;
		text = *end ? end + 1 : end;
	}
	return true;
}

static const Pb__SnapshotPolicy *find_policy(const Pb__Map *map, const char *name)
{
	for (size_t i = 0; i < map->n_snapshot_policies; i++)
		if (!strcmp(map->snapshot_policies[i]->name, name))
			return map->snapshot_policies[i];
	return NULL;
}

ASH_RELATION(mappings, map, mappings, o->volume);

/* How many of its snapshots @policy would delete with the retention of @c. */
static size_t count_expiring(const Pb__Map *map, const Pb__SnapshotPolicy *policy,
			     const Pb__CmdSnapshotPolicy *c)
{
	ash_auto_facts struct ash_facts facts = {.map = map};
	size_t count = 0;

	for (size_t i = 0; i < map->n_volumes; i++) {
		const Pb__Volume *v = map->volumes[i];

		if (v->policy != policy->id || v->locked || v->secure_until_unix_s)
			continue;
		count += !ash_facts_related(&facts, &mappings, v->id).count &&
			 policy->published - v->policy_seq >
				 ash_schedule_lifetime(c->keep, c->n_keep, v->policy_seq);
	}
	return count;
}

/* ": every 1 day at 02:00 Europe/Berlin" */
static void describe_timing(uint64_t interval_s, const Pb__Schedule *schedule, char *text,
			    size_t room)
{
	json_t *at = ash_json_schedule(schedule);
	char every[ASH_QUANTITY_TEXT];

	ash_duration_format(interval_s, every);
	if (schedule)
		snprintf(text, room, ": every %s at %s %s", every, json_string_value(at),
			 schedule->zone);
	else
		snprintf(text, room, ": every %s", every);
	json_decref(at);
}

/* @policy: the present settings, in @map; NULL for a new policy. */
static int send_settings(const struct cli_args *a, Pb__CmdSnapshotPolicy c, const Pb__Map *map,
			 const Pb__SnapshotPolicy *policy)
{
	const Pb__Schedule *schedule = policy ? policy->schedule : NULL;
	size_t expiring = policy && c.n_keep ? count_expiring(map, policy, &c) : 0;
	struct ash_error err = ash_error_ok();
	char timing[200] = "", text[300];
	struct cli_schedule given;
	struct cli_args step = *a;
	int code;

	if (cli_given(a, "at") || cli_given(a, "zone")) {
		err = cli_schedule_read(a, schedule, &given);
		c.schedule = &given.pb;
		schedule = *given.pb.zone_rule ? &given.pb : NULL;
	}
	snprintf(text, sizeof(text), "--keep %.100s deletes %zu snapshot%s for good. Continue?",
		 cli_text(a, "keep"), ASH_PLURAL(expiring));
	if (!ash_failed(&err) && expiring && !cli_confirm(&step, text))
		err = ash_error_make(ASH_E_STATE, "cancelled; the policy is unchanged");
	if (ash_failed(&err))
		return cli_fail(a, &err);
	if (c.interval_s || (policy && c.schedule))
		describe_timing(c.interval_s ? c.interval_s : policy->interval_s, schedule, timing,
				sizeof(timing));
	snprintf(text, sizeof(text), "%s%s", c.action == ACTION(CREATE) ? "created" : "changed",
		 timing);
	code = send_policy(&step, &c, text);
	if (!code && expiring)
		fprintf(stderr, "ashlar: note: the new --keep deletes %zu snapshot%s\n",
			ASH_PLURAL(expiring));
	return code;
}

static int change_settings(const struct cli_args *a, const Pb__CmdSnapshotPolicy *c)
{
	const char *name = cli_text(a, "snapshot-policy");
	const Pb__SnapshotPolicy *policy;
	struct ash_error err;
	Pb__Reply *reply = cli_query(a, "map", &err);
	int code;

	if (!reply)
		return cli_fail(a, &err);
	policy = find_policy(reply->query->map, name);
	err = ash_error_make(
		ASH_E_NOT_FOUND,
		"there is no snapshot policy \"%s\"; see `ashlar snapshot-policy list`", name);
	code = policy ? send_settings(a, *c, reply->query->map, policy) : cli_fail(a, &err);
	pb__reply__free_unpacked(reply, NULL);
	return code;
}

static struct ash_error read_backup_options(const struct cli_args *a, Pb__CmdSnapshotPolicy *c)
{
	const char *name = cli_text(a, "backup-to"), *keep = cli_text(a, "backup-keep");
	struct ash_error err = ash_error_ok();
	Pb__BackupTarget *target = NULL;

	c->has_backup_target = *name != '\0';
	c->has_backup_keep = *keep != '\0';
	if (!parse_keep(keep, c->backup_keep, &c->n_backup_keep))
		return ash_error_make(ASH_E_USAGE,
				      "--backup-keep %.100s: expected 1 to %d counts, such as 7,4",
				      keep, LEVELS_MAX);
	if (*name && strcmp(name, "none") != 0)
		target = cli_backup_target(a, name, &err);
	c->backup_target = target ? target->id : 0;
	ash_pb_free(target);
	return err;
}

static int configure(const struct cli_args *a)
{
	Pb__CmdSnapshotPolicy c = PB__CMD_SNAPSHOT_POLICY__INIT;
	bool create = a->verb->opts == create_settings.opts;
	cli_auto_request Pb__Request *owner = NULL;
	struct ash_error err = cli_settings_fill(a, &c, &owner);
	uint32_t keep[LEVELS_MAX], backup_keep[LEVELS_MAX];

	c.backup_keep = backup_keep;
	if (!ash_failed(&err))
		err = read_backup_options(a, &c);
	if (ash_failed(&err))
		return cli_fail(a, &err);
	c.action = create ? ACTION(CREATE) : ACTION(SET);
	c.keep = keep;
	if (!parse_keep(cli_text(a, "keep"), keep, &c.n_keep))
		err = ash_error_make(ASH_E_USAGE,
				     "--keep %.100s: expected 1 to %d counts, such as 24 or 24,7,4",
				     cli_text(a, "keep"), LEVELS_MAX);
	else if (!create && !cli_settings_given(a, &set_settings) && !cli_given(a, "zone"))
		err = ash_error_make(ASH_E_USAGE, "nothing to change; example: `%s`",
				     a->verb->example);
	else
		return create ? send_settings(a, c, NULL, NULL) : change_settings(a, &c);
	return cli_fail(a, &err);
}

static int rename_policy(const struct cli_args *a)
{
	Pb__CmdSnapshotPolicy c = PB__CMD_SNAPSHOT_POLICY__INIT;
	char done[100];

	c.action = ACTION(SET);
	c.name = cli_text(a, "name");
	snprintf(done, sizeof(done), "renamed to \"%s\"", c.name);
	return send_policy(a, &c, done);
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
	{"AT", "at", CLI_COL_TEXT},
	{"ZONE", "zone", CLI_COL_TEXT},
	{0},
};

static const struct cli_col show_cols[] = {
	{"Name", "name", CLI_COL_TEXT},
	{"State", "state", CLI_COL_TEXT},
	{"Every", "every_seconds", CLI_COL_SECONDS},
	{"  at", "at", CLI_COL_TEXT},
	{"  time zone", "zone", CLI_COL_TEXT},
	{"Keep", "keep", CLI_COL_TEXT},
	{"Read-only", "read_only", CLI_COL_FLAG},
	{"Secure", "secure", CLI_COL_FLAG},
	{"Backup target", "backup_target", CLI_COL_TEXT},
	{"  keep", "backup_keep", CLI_COL_TEXT},
	{"  overdue after", "backup_max_age_seconds", CLI_COL_SECONDS},
	{"Volumes", "volumes", CLI_COL_LIST},
	{"Snapshots", "snapshots", CLI_COL_NUMBER},
	{"  last", "last", CLI_COL_TEXT},
	{"  next", "next", CLI_COL_TEXT},
	{"Failures", "failures", CLI_COL_NUMBER},
	{"  last", "last_failure", CLI_COL_TEXT},
	{"  error", "last_error", CLI_COL_TEXT},
	{0},
};

static const struct cli_object object = {
	.view = &ash_snapshot_policy_view,
	.volumes_by = "",
	.with_status = true,
	.noun = "snapshot policy",
	.option = "snapshot-policy",
	.key = "snapshot_policies",
	.cols = cols,
	.field_cols = show_cols,
};

const struct cli_verb cli_snapshot_policy_verbs[] = {
	{"snapshot-policy", "create", "Create a snapshot schedule",
	 "The policy snapshots its volumes as one consistency group. --every 1h --keep 24,7,4 retains\n"
	 "24 hourly, 7 daily and 4 weekly snapshots. Add volumes with `snapshot-policy add-volume`.\n"
	 "--every daily --at 02:00 --zone Europe/Berlin follows local time. --every also takes hourly\n"
	 "and weekly.",
	 "ashlar snapshot-policy create hourly --every 1h --keep 24,7", create_settings.opts,
	 configure, NULL},
	{"snapshot-policy", "list", "List snapshot policies", NULL, "ashlar snapshot-policy list",
	 cli_list_opts, cli_list, &object},
	{"snapshot-policy", "show", "Show a snapshot policy", NULL,
	 "ashlar snapshot-policy show hourly", name_opts, cli_show, &object},
	{"snapshot-policy", "set", "Change, pause or resume a snapshot policy",
	 "A smaller --keep deletes existing snapshots at once, and they cannot be undeleted. On a terminal\n"
	 "the command asks first.",
	 "ashlar snapshot-policy set hourly --paused on", set_settings.opts, configure, NULL},
	{"snapshot-policy", "rename", "Rename a snapshot policy", NULL,
	 "ashlar snapshot-policy rename hourly databases", rename_opts, rename_policy, NULL},
	{"snapshot-policy", "add-volume", "Add a volume to a snapshot policy", NULL,
	 "ashlar snapshot-policy add-volume hourly v1", add_opts, add_volume, NULL},
	{"snapshot-policy", "remove-volume", "Take a volume out of a snapshot policy",
	 "Its remaining snapshots no longer expire.",
	 "ashlar snapshot-policy remove-volume hourly v1", remove_opts, remove_volume, NULL},
	{"snapshot-policy", "delete", "Delete a snapshot policy without volumes", NULL,
	 "ashlar snapshot-policy delete hourly", name_opts, delete_policy, NULL},
	{0},
};
