// SPDX-License-Identifier: MIT
/* ashlar snapshot, volume clone and volume delete */
#include "cli/snapshot/snapshot.h"

#include <stdarg.h>
#include <string.h>
#include <sys/random.h>
#include <time.h>

#include "cli/core/resolve.h"
#include "cli/core/settings.h"
#include "cli/objects/labels.h"
#include "cli/transfer/verbs.h"
#include "common/base/clean.h"
#include "common/base/real_name.h"
#include "common/base/units.h"

#define RESENDS 3

Pb__Reply *cli_change_named(const struct cli_args *a, Pb__Command__CCase c_case, void *body,
			    char *volume, char *name, struct ash_error *ret_err)
{
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__Admin admin = PB__ADMIN__INIT;
	Pb__Request req = PB__REQUEST__INIT;

	cmd.c_case = c_case;
	cmd.snapshot = body; /* bodies share one place */
	admin.command = &cmd;
	admin.volume = volume;
	admin.name = name;
	req.r_case = PB__REQUEST__R_ADMIN;
	req.admin = &admin;
	return cli_ask(a, NULL, &req, false, ret_err);
}

int cli_show_outcome(const struct cli_args *a, Pb__Reply *reply, const struct ash_error *err,
		     const char *fmt, ...)
{
	char text[400];
	va_list ap;
	int code;

	if (!reply)
		return cli_fail(a, err);
	va_start(ap, fmt);
	vsnprintf(text, sizeof(text), fmt, ap);
	va_end(ap);
	code = cli_show_change(a, reply, text);
	pb__reply__free_unpacked(reply, NULL);
	return code;
}

Pb__Reply *cli_change_once(const struct cli_args *a, Pb__Command__CCase c_case, void *body,
			   uint64_t *request, char *name, struct ash_error *ret_err)
{
	int resends = getentropy(request, sizeof(*request)) ? 0 : RESENDS;
	char *volume = cli_text(a, "volume");
	Pb__Reply *reply = cli_change_named(a, c_case, body, volume, name, ret_err);

	while (!reply && ret_err->code == ASH_E_UNREACHABLE && resends-- && cli_pause(a)) {
		struct ash_error err;

		reply = cli_change_named(a, c_case, body, volume, name, &err);
		if (err.code != ASH_E_UNREACHABLE) /* the first says whether it was sent */
			*ret_err = err;
	}
	return reply;
}

static int usage(const struct cli_args *a, const char *problem)
{
	struct ash_error err =
		ash_error_make(ASH_E_USAGE, "%s; example: `%s`", problem, a->verb->example);

	return cli_fail(a, &err);
}

/* ---------------------------------------------------------------- secure snapshots */

#define SECURE_UNTIL                                                                               \
	.name = "secure-until", .type = CLI_TIME, .arg = "DATE", .ends = true,                     \
	.help = "the same until a time or the end of a day, in UTC"

static struct ash_error read_secure_period(const struct cli_args *a, uint64_t *ret_s)
{
	uint64_t until = cli_number(a, "secure-until"), now;
	struct ash_error err = ash_error_ok();
	Pb__Reply *status;

	*ret_s = cli_number(a, "secure-for");
	if (!cli_given(a, "secure-until"))
		return err;
	if (*ret_s)
		return ash_error_make(ASH_E_USAGE, "give either --secure-for or --secure-until");
	/* The period is irrevocable, so it must not depend on this host's clock. */
	status = cli_query_layout(a, "status", &err);
	if (!status)
		return err;
	now = status->query->clock ? status->query->clock->unix_ms / 1000 : (uint64_t)time(NULL);
	pb__reply__free_unpacked(status, NULL);
	if (until <= now)
		return ash_error_make(ASH_E_USAGE, "--secure-until %s is in the past",
				      cli_text(a, "secure-until"));
	*ret_s = until - now;
	return err;
}

/* The end of the protection as the MDM has recorded it; null if it cannot be asked. */
static json_t *secure_until(const struct cli_args *a, const char *name)
{
	struct ash_error err;
	Pb__Reply *reply = cli_query_volume(a, "map", name, &err);
	uint64_t until = 0;

	if (!reply)
		return json_null();
	for (size_t i = 0; i < reply->query->map->n_volumes; i++)
		if (!strcmp(reply->query->map->volumes[i]->name, name))
			until = reply->query->map->volumes[i]->secure_until_unix_s;
	pb__reply__free_unpacked(reply, NULL);
	return ash_json_time(until);
}

static void print_secure(const struct cli_args *a, const char *name, uint64_t seconds)
{
	json_t *until = secure_until(a, name);
	char period[ASH_QUANTITY_TEXT];

	fprintf(a->out, "secure for %s", ash_duration_format(seconds, period));
	if (json_is_string(until))
		fprintf(a->out, ", until %s", json_string_value(until));
	fputc('\n', a->out);
	json_decref(until);
}

/* ---------------------------------------------------------------- create, clone */

static const struct cli_opt create_opts[] = {
	{CLI_NEW_NAME("name of the snapshot; for a group one per volume, or a suffix"),
	 .many = true},
	{CLI_NAME_OPT("volume", "source; repeat it for a consistency group"), .required = true,
	 .many = true},
	{.name = "read-only",
	 .type = CLI_FLAG,
	 .valued = true,
	 .help = "allow only read-only mappings"},
	{CLI_PROTECTION("secure-for", 1,
			"forbid deletion and changes for this long, such as 30d; irrevocable")},
	{SECURE_UNTIL},
	{CLI_LABEL_OPT},
	{0},
};

static int show_created(const struct cli_args *a, const Pb__CmdSnapshot *c, const Pb__AdminReply *r)
{
	json_t *list;

	if (!a->json) {
		for (size_t i = 0; i < c->n_defs; i++)
			fprintf(a->out, "%s \"%s\" of \"%s\" created\n",
				c->clone ? "clone" : "snapshot", c->defs[i]->name,
				c->defs[i]->volume_name);
		if (c->n_defs > 1)
			fprintf(a->out, "consistency group %llu\n", (unsigned long long)r->id);
		if (c->secure_s)
			print_secure(a, c->defs[0]->name, c->secure_s);
		return cli_written(a);
	}
	list = json_array();
	for (size_t i = 0; i < c->n_defs; i++)
		json_array_append_new(
			list, json_pack("{s:o, s:s, s:s}", "id", cli_json_number(r->ids[i]), "name",
					c->defs[i]->name, "parent", c->defs[i]->volume_name));
	return cli_show_json(a, json_pack("{s:o, s:s, s:o, s:o, s:o*}", "id",
					  cli_json_number(r->ids[0]), "note", "", "group",
					  cli_json_number(r->id), "volumes", list, "secure_until",
					  c->secure_s ? secure_until(a, c->defs[0]->name) : NULL));
}

static int send_snapshot(const struct cli_args *a, Pb__CmdSnapshot *c)
{
	cli_auto_labels struct cli_labels labels = {0};
	struct ash_error err = cli_labels_read(a, "label", &labels);
	Pb__Reply *reply = NULL;
	int code;

	for (size_t i = 0; i < c->n_defs; i++) {
		c->defs[i]->labels = labels.list;
		c->defs[i]->n_labels = labels.count;
	}
	if (!ash_failed(&err))
		reply = cli_change_once(a, PB__COMMAND__C_SNAPSHOT, c, &c->request, (char *)"",
					&err);
	if (!reply)
		return cli_fail(a, &err);
	if (reply->r_case == PB__REPLY__R_ADMIN && reply->admin->n_ids == c->n_defs) {
		code = show_created(a, c, reply->admin);
	} else {
		err = ash_error_make(ASH_E_NOT_FOUND,
				     "a new snapshot was deleted right after its creation");
		code = cli_fail(a, &err);
	}
	pb__reply__free_unpacked(reply, NULL);
	return code;
}

struct member {
	Pb__SnapshotDef def;
	char name[2 * (ASH_NAME_MAX + 1)];
};

static int create(const struct cli_args *a)
{
	const struct cli_value *volumes = cli_value(a, "volume"), *names = cli_value(a, "name");
	ash_auto_free struct member *members = ash_xcalloc(volumes->count, sizeof(*members));
	ash_auto_free Pb__SnapshotDef **defs = ash_xcalloc(volumes->count, sizeof(*defs));
	Pb__CmdSnapshot c = PB__CMD_SNAPSHOT__INIT;
	struct ash_error err = read_secure_period(a, &c.secure_s);

	if (ash_failed(&err))
		return cli_fail(a, &err);
	if (names->count != 1 && names->count != volumes->count)
		return usage(a, "give one name, or one for each --volume");
	for (size_t i = 0; i < volumes->count; i++) {
		struct member *m = &members[i];
		char suffix[ASH_NAME_MAX + 2];

		snprintf(suffix, sizeof(suffix), "-%s", names->text);
		if (!ash_name_derive(volumes->list[i], NULL, suffix, m->name))
			snprintf(m->name, sizeof(m->name), "%s%s", volumes->list[i], suffix);
		pb__snapshot_def__init(&m->def);
		m->def.volume_name = volumes->list[i];
		m->def.name = names->count == volumes->count ? names->list[i] : m->name;
		defs[i] = &m->def;
	}
	c.defs = defs;
	c.n_defs = volumes->count;
	c.read_only = cli_given(a, "read-only");
	return send_snapshot(a, &c);
}

const struct cli_opt cli_clone_opts[] = {
	{CLI_NAME_OPT("volume", "source snapshot or volume"), .alias = "snapshot", .required = true,
	 .bare = true},
	{CLI_NEW_NAME("name of the clone")},
	{CLI_NAME_OPT("class", "service class (default: that of the source)")},
	{CLI_LABEL_OPT},
	{0},
};

int cli_volume_clone(const struct cli_args *a)
{
	Pb__SnapshotDef def = PB__SNAPSHOT_DEF__INIT, *defs = &def;
	Pb__CmdSnapshot c = PB__CMD_SNAPSHOT__INIT;
	struct ash_error err = cli_resolve_ids(a, "class", &c.class_id);

	if (ash_failed(&err))
		return cli_fail(a, &err);
	def.volume_name = cli_text(a, "volume");
	def.name = cli_text(a, "name");
	c.defs = &defs;
	c.n_defs = 1;
	c.clone = true;
	return send_snapshot(a, &c);
}

/* ---------------------------------------------------------------- revert, set */

static struct ash_error find_snapshot(const struct cli_args *a, const char *name, uint64_t *ret_id)
{
	struct ash_error err;
	Pb__Reply *reply = cli_query_volume(a, "map", name, &err);

	if (!reply)
		return err;
	err = ash_error_make(ASH_E_NOT_FOUND,
			     "there is no snapshot \"%s\"; see `ashlar snapshot list`", name);
	for (size_t i = 0; i < reply->query->map->n_volumes; i++) {
		const Pb__Volume *v = reply->query->map->volumes[i];

		if (v->type != PB__VOLUME_TYPE__VOLUME_SNAPSHOT || strcmp(v->name, name))
			continue;
		*ret_id = v->id;
		err = ash_error_ok();
	}
	pb__reply__free_unpacked(reply, NULL);
	return err;
}

static const struct cli_opt revert_opts[] = {
	{CLI_SUBJECT("snapshot", "contents to restore")},
	{CLI_NAME_OPT("volume", "volume to overwrite"), .required = true},
	{CLI_FORCE("allow --volume to be a snapshot")},
	{0},
};

/* Swapped arguments must not destroy the snapshot that was to be restored. */
static struct ash_error check_revert_target(const struct cli_args *a)
{
	const char *target = cli_text(a, "volume");
	uint64_t id;
	struct ash_error err = find_snapshot(a, target, &id);

	if (ash_failed(&err))
		return err.code == ASH_E_NOT_FOUND ? ash_error_ok() : err;
	return ash_error_make(ASH_E_STATE,
			      "this would overwrite snapshot \"%s\"; swap the names to restore "
			      "it, or add --force",
			      target);
}

static int revert(const struct cli_args *a)
{
	Pb__CmdRevert c = PB__CMD_REVERT__INIT;
	char *name = cli_text(a, "snapshot");
	struct ash_error err = cli_given(a, "force") ? ash_error_ok() : check_revert_target(a);
	Pb__Reply *reply;

	if (ash_failed(&err))
		return cli_fail(a, &err);
	reply = cli_change_once(a, PB__COMMAND__C_REVERT, &c, &c.request, name, &err);
	return cli_show_outcome(a, reply, &err, "volume \"%s\" reverted to \"%s\"",
				cli_text(a, "volume"), name);
}

static const struct cli_opt set_opts[] = {
	{CLI_SUBJECT("snapshot", "snapshot to change")},
	{.name = "read-only"},
	{CLI_PROTECTION("secure-for", 1, "forbid deletion and changes for at least this long")},
	{SECURE_UNTIL},
	{0},
};
CLI_SETTINGS(set_settings, ash_volume_table, ASH_FOR_PATCH, "snapshot_set", set_opts);

static int set(const struct cli_args *a)
{
	Pb__CmdSnapshotSet c = PB__CMD_SNAPSHOT_SET__INIT;
	char *name = cli_text(a, "snapshot");
	cli_auto_request Pb__Request *owner = NULL;
	struct ash_error err = cli_settings_fill(a, &c, &owner);
	Pb__Reply *reply;
	int code;

	if (!ash_failed(&err))
		err = read_secure_period(a, &c.secure_s);
	if (ash_failed(&err))
		return cli_fail(a, &err);
	if (!cli_settings_given(a, &set_settings) && !c.secure_s)
		return usage(a, "nothing to change");
	reply = cli_change_named(a, PB__COMMAND__C_SNAPSHOT_SET, &c, name, name, &err);
	code = cli_show_outcome(a, reply, &err, "snapshot \"%s\" changed", name);
	if (!code && c.secure_s && !a->json)
		print_secure(a, name, c.secure_s);
	return code;
}

static const struct cli_opt rename_opts[] = {
	{CLI_RENAME_FROM("snapshot")},
	{CLI_RENAME_TO},
	{0},
};

static int rename_snapshot(const struct cli_args *a)
{
	Pb__CmdVolumeSet c = PB__CMD_VOLUME_SET__INIT;
	const char *name = cli_text(a, "snapshot");
	struct ash_error err = find_snapshot(a, name, &c.volume);

	if (ash_failed(&err))
		return cli_fail(a, &err);
	c.name = cli_text(a, "name");
	return cli_command(a, PB__COMMAND__C_VOLUME_SET, &c, "snapshot \"%s\" renamed to \"%s\"",
			   name, c.name);
}

/* ---------------------------------------------------------------- delete */

static const struct cli_opt delete_opts[] = {
	{CLI_NAME_OPT("snapshot", "name to delete"), .alias = "name", .bare = true},
	{.name = "group",
	 .type = CLI_NUMBER,
	 .arg = "ID",
	 .min = 1,
	 .help = "delete this consistency group instead"},
	{CLI_DELETE_MODE},
	{CLI_FORCE("unmap it first if it is mapped")},
	{CLI_PURGE},
	{0},
};

/* Whether the vtree of volume @id has members that are related to it only by deduplication. */
static bool has_other_lineage(const Pb__Map *map, uint64_t id)
{
	const Pb__Volume *named = NULL;

	for (size_t i = 0; i < map->n_volumes; i++)
		if (map->volumes[i]->id == id)
			named = map->volumes[i];
	for (size_t i = 0; named && i < map->n_volumes; i++)
		if (map->volumes[i]->vtree == named->vtree &&
		    map->volumes[i]->lineage != named->lineage)
			return true;
	return false;
}

static int send_delete(const struct cli_args *a, Pb__Command__CCase c_case, void *body,
		       const char *name)
{
	static const char *const scopes[] = {" deleted", " and its descendants deleted",
					     ": descendants deleted", " and its vtree deleted"};
	bool is_group = cli_has(a, "group") && cli_given(a, "group");
	const char *scope = scopes[cli_number(a, "mode")];
	Pb__Reply *before = NULL, *reply;
	struct ash_error err;
	uint64_t id;

	if (cli_number(a, "mode") == PB__DELETE_MODE__DELETE_WHOLE_VTREE && !is_group && !a->json) {
		before = cli_query_volume(a, "map", name, &err);
		if (!before)
			return cli_fail(a, &err);
	}
	reply = cli_change(a, c_case, body, &err);
	id = reply && reply->r_case == PB__REPLY__R_ADMIN ? reply->admin->id : 0;
	if (before && has_other_lineage(before->query->map, id))
		scope = " and its relatives deleted; volumes that share its vtree only through "
			"deduplication remain";
	pb__reply__free_unpacked(before, NULL);
	return cli_show_outcome(a, reply, &err, "%s \"%s\"%s",
				is_group ? "consistency group" : a->verb->noun, name, scope);
}

static int delete_selected(const struct cli_args *a, Pb__CmdVolumeDelete *c, const char *name)
{
	c->mode = (Pb__DeleteMode)cli_number(a, "mode");
	c->force = cli_given(a, "force");
	c->purge = cli_given(a, "purge");
	return send_delete(a, PB__COMMAND__C_VOLUME_DELETE, c, name);
}

int cli_volume_delete(const struct cli_args *a)
{
	Pb__CmdVolumeDelete c = PB__CMD_VOLUME_DELETE__INIT;
	Pb__CmdRemove plain = PB__CMD_REMOVE__INIT;

	if (cli_number(a, "mode") || cli_given(a, "purge"))
		return delete_selected(a, &c, cli_text(a, "volume"));
	/* The plain form works without the snapshots feature. */
	plain.kind = PB__KIND__KIND_VOLUME;
	plain.force = cli_given(a, "force");
	return send_delete(a, PB__COMMAND__C_REMOVE, &plain, cli_text(a, "volume"));
}

/* `snapshot delete` with the name of the source must not destroy the source. */
static int delete_snapshot(const struct cli_args *a)
{
	Pb__CmdVolumeDelete c = PB__CMD_VOLUME_DELETE__INIT;
	const char *name = cli_text(a, "snapshot");
	struct ash_error err;

	if (cli_given(a, "snapshot") == cli_given(a, "group"))
		return usage(a, "give either a snapshot or --group");
	c.group = cli_number(a, "group");
	if (c.group)
		return delete_selected(a, &c, cli_text(a, "group"));
	err = find_snapshot(a, name, &c.volume);
	return ash_failed(&err) ? cli_fail(a, &err) : delete_selected(a, &c, name);
}

static const struct cli_opt list_opts[] = {
	{CLI_FILTER("volume", "parent", "only the snapshots of this volume"), .bare = true},
	{CLI_FILTER_POOL},
	{CLI_FILTER_DOMAIN},
	{CLI_NAMES_ONLY},
	{CLI_FILTER_LABEL},
	{0},
};

static const struct cli_opt show_opts[] = {
	{CLI_SUBJECT("snapshot", "name to look up")},
	{0},
};

const struct cli_verb cli_snapshot_verbs[] = {
	{"snapshot", "create", "Snapshot a volume or a consistency group",
	 "A snapshot is crash-consistent and copies no data. It is a volume: `ashlar volume` maps\n"
	 "and resizes it. A writable mapping changes it; --read-only prevents that.\n"
	 "With several volumes and one name, the snapshots are called VOLUME-NAME.",
	 "ashlar snapshot create --volume v1 --name s1", create_opts, create, NULL},
	{"snapshot", "list", "List snapshots",
	 "RECLAIMABLE is the most that deleting only this snapshot can free.",
	 "ashlar snapshot list", list_opts, cli_list_labelled, &cli_snapshot_object},
	{"snapshot", "show", "Show a snapshot", NULL, "ashlar snapshot show s1", show_opts,
	 cli_show, &cli_snapshot_object},
	{"snapshot", "set", "Protect a snapshot", NULL, "ashlar snapshot set s1 --read-only on",
	 set_settings.opts, set, NULL},
	{"snapshot", "rename", "Rename a snapshot", NULL,
	 "ashlar snapshot rename s1 before-upgrade", rename_opts, rename_snapshot, NULL},
	{"snapshot", "clone", "Create a thin, writable clone of a snapshot",
	 "The same as `ashlar volume clone`.", "ashlar snapshot clone s1 vm1", cli_clone_opts,
	 cli_volume_clone, NULL},
	{"snapshot", "revert", "Replace a volume's contents with a snapshot's",
	 "The volume must be unmapped. All snapshots remain, including newer ones. The present\n"
	 "contents are kept if the pool has an undelete retention, and are otherwise lost.",
	 "ashlar snapshot revert s1 --volume v1", revert_opts, revert, NULL},
	{"snapshot", "delete", "Delete a snapshot or a consistency group",
	 "Other snapshots and clones keep their contents. Space returns in the background; see\n"
	 "`ashlar snapshot merges`.",
	 "ashlar snapshot delete s1", delete_opts, delete_snapshot, NULL},
	{"snapshot", "diff", "List the ranges that changed between two snapshots",
	 "Without --from, lists all ranges with data.", "ashlar snapshot diff s2 --from s1",
	 cli_diff_opts, cli_snapshot_diff, NULL},
	{"snapshot", "export", "Write a snapshot or an increment as a checksummed stream",
	 "--timeout applies to each request to the MDM, not to the transfer.",
	 "ashlar snapshot export s2 --from s1 --output s2.stream", cli_export_opts,
	 cli_snapshot_export, NULL},
	{"snapshot", "import", "Restore an exported stream",
	 "A full stream creates the volume. An increment needs it unmapped, with the base snapshot.\n"
	 "Nothing changes unless the whole stream is intact.",
	 "ashlar snapshot import v1 --input s2.stream", cli_import_opts, cli_snapshot_import, NULL},
	{"snapshot", "verify", "Check that exported streams are intact and form a chain",
	 "Needs no cluster.", "ashlar snapshot verify s1.stream s2.stream", cli_chain_verify_opts,
	 cli_snapshot_verify, NULL},
	{"snapshot", "restore", "Restore the newest state of a chain of exported streams",
	 "Each block is written once, so the pool needs room only for the result. To go back to a snapshot\n"
	 "in the cluster, see `ashlar snapshot revert --help`.",
	 "ashlar snapshot restore v1 s1.stream s2.stream", cli_chain_restore_opts,
	 cli_snapshot_restore, NULL},
	{"snapshot", "transfers", "List the running exports, imports, diffs and copies",
	 "End one with `ashlar sdc remove NAME --force`.", "ashlar snapshot transfers", NULL,
	 cli_snapshot_transfers, NULL},
	{"snapshot", "merges", "Show the progress of merges after deletions",
	 "A merge in state waiting has freed its space, and ends once all replicas are in sync.",
	 "ashlar snapshot merges", NULL, cli_list, &cli_merge_object},
	{0},
};
