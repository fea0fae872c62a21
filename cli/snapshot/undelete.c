// SPDX-License-Identifier: MIT
/* ashlar volume list-deleted, undelete and purge */
#include <inttypes.h>
#include <string.h>

#include "cli/server/agents.h"
#include "cli/snapshot/snapshot.h"
#include "common/base/pb.h"
#include "common/map/replication/replication.h"

#define DELETED CLI_NAME_OPT("volume", "the last deleted volume of this name"), .bare = true
#define ID                                                                                         \
	.name = "id", .type = CLI_NUMBER, .arg = "ID", .min = 1,                                   \
	.help = "instead of a name: an id from `ashlar volume list-deleted`"
#define DELETION                                                                                   \
	.name = "deletion", .type = CLI_NUMBER, .arg = "NUMBER", .min = 1,                         \
	.help = "instead of a name: all that one command has deleted"

const struct cli_opt cli_undelete_opts[] = {
	{DELETED},
	{ID},
	{DELETION},
	{CLI_NAME_OPT("name", "restore it under another name"), .alias = "new-name"},
	{.name = "in-place",
	 .type = CLI_FLAG,
	 .help = "with --id: put overwritten data back into its unmapped volume"},
	{0},
};

const struct cli_opt cli_purge_opts[] = {
	{CLI_NAME_OPT("volume", "the only deleted volume of this name"), .bare = true},
	{ID},
	{DELETION},
	{0},
};

static bool purges(const struct cli_args *a)
{
	return a->verb->opts == cli_purge_opts;
}

static struct ash_error send_undelete(const struct cli_args *a, uint64_t id)
{
	Pb__CmdUndelete c = PB__CMD_UNDELETE__INIT;
	struct ash_error err = ash_error_ok();
	cli_auto_reply Pb__Reply *reply = NULL;
	struct cli_args step = *a;

	c.volume = id;
	c.purge = purges(a);
	step.deadline_ms = cli_now_ms() + a->timeout_ms;
	reply = cli_change(&step, PB__COMMAND__C_UNDELETE, &c, &err);
	return reply ? ash_error_ok() : err;
}

/* A volume that fails, as for its name, does not hold back the others. */
static int whole_deletion(const struct cli_args *a)
{
	struct ash_error err = ash_error_ok(), first = err;
	cli_auto_reply Pb__Reply *reply = cli_query(a, "map", &err);
	json_auto_t *ids = json_array();

	if (!reply)
		return cli_fail(a, &err);
	for (size_t i = 0; i < reply->query->map->n_deleted_volumes; i++) {
		const Pb__Volume *vol = reply->query->map->deleted_volumes[i];

		if (vol->deleted_version != cli_number(a, "deletion"))
			continue;
		err = send_undelete(a, vol->id);
		if (ash_failed(&err) && !ash_failed(&first)) {
			first = err;
			ash_error_wrap(&first, "deleted volume %" PRIu64 ": ", vol->id);
		}
		if (err.code == ASH_E_UNREACHABLE)
			break;
		if (ash_failed(&err))
			continue;
		json_array_append_new(ids, cli_json_number(vol->id));
		if (!a->json)
			fprintf(a->out, "volume \"%s\" %s\n", vol->name,
				purges(a) ? "purged" : "restored");
	}
	if (!ash_failed(&first) && !json_array_size(ids))
		first = ash_error_make(
			ASH_E_NOT_FOUND,
			"nothing of deletion %s is retained; see `ashlar volume list-deleted`",
			cli_text(a, "deletion"));
	if (ash_failed(&first))
		return cli_fail(a, &first);
	return a->json ? cli_show_json(a, json_pack("{s:O}", "ids", ids)) : cli_written(a);
}

static struct ash_error check_in_place(const Pb__Map *map, const Pb__Volume *former)
{
	const Pb__Volume *vol =
		former ? cli_find(map->volumes, map->n_volumes, former->contents_of) : NULL;
	const Pb__Mapping *m = vol ? ASH_PB_FIND(map, mappings, volume, vol->id) : NULL;

	if (!former)
		return ash_error_make(
			ASH_E_NOT_FOUND,
			"no deleted volume with that id is retained; see `ashlar volume list-deleted`");
	if (!vol)
		return ash_error_make(
			ASH_E_INVALID,
			"\"%s\" is not the former data of an existing volume; omit --in-place",
			former->name);
	if (m)
		return ash_error_make(ASH_E_IN_USE,
				      "volume \"%s\" is mapped to SDC \"%s\"; unmap it first",
				      vol->name, cli_sdc_name(map, m->sdc));
	return ash_error_ok();
}

static int in_place(const struct cli_args *a)
{
	struct ash_error err = ash_error_ok();
	cli_auto_reply Pb__Reply *before = cli_query(a, "map", &err);
	const Pb__Map *map = before ? before->query->map : NULL;
	const Pb__Volume *former =
		map ? ASH_PB_FIND(map, deleted_volumes, id, cli_number(a, "id")) : NULL;
	Pb__CmdRevert c = PB__CMD_REVERT__INIT;
	Pb__Reply *reply;

	if (map)
		err = check_in_place(map, former);
	if (!former || ash_failed(&err))
		return cli_fail(a, &err);
	c.volume = former->contents_of;
	c.former = former->id;
	reply = cli_change_once(a, PB__COMMAND__C_REVERT, &c, &c.request, (char *)"", &err);
	return cli_show_outcome(a, reply, &err, "volume \"%s\" has its former data again",
				cli_volume_name(map, c.volume));
}

static const char *usage_problem(const struct cli_args *a)
{
	if (cli_given(a, "volume") + cli_given(a, "id") + cli_given(a, "deletion") != 1)
		return "give either a volume or --id, or else --deletion";
	if (purges(a))
		return NULL;
	if (cli_given(a, "in-place") && (!cli_given(a, "id") || cli_given(a, "name")))
		return "--in-place needs --id, and takes no --name";
	return cli_given(a, "deletion") && cli_given(a, "name") ? "--deletion takes no --name"
								: NULL;
}

/* The reply has no name, and a purged volume has none to look up afterwards. */
static int by_id(const struct cli_args *a, Pb__CmdUndelete *c)
{
	struct ash_error err = ash_error_ok();
	cli_auto_reply Pb__Reply *before = cli_query(a, "map", &err);
	const char *done = c->purge ? "purged" : "restored";
	const Pb__Volume *vol;

	if (!before)
		return cli_fail(a, &err);
	vol = ASH_PB_FIND(before->query->map, deleted_volumes, id, c->volume);
	if (!vol) /* the MDM refuses it, unless it has only just been deleted */
		return cli_command(a, PB__COMMAND__C_UNDELETE, c, "volume %" PRIu64 " %s",
				   c->volume, done);
	return cli_command(a, PB__COMMAND__C_UNDELETE, c, "volume \"%s\" %s", vol->name, done);
}

int cli_volume_undelete(const struct cli_args *a)
{
	Pb__CmdUndelete c = PB__CMD_UNDELETE__INIT;

	if (usage_problem(a)) {
		struct ash_error err = ash_error_make(ASH_E_USAGE, "%s; example: `%s`",
						      usage_problem(a), a->verb->example);

		return cli_fail(a, &err);
	}
	if (cli_given(a, "deletion"))
		return whole_deletion(a);
	if (!purges(a) && cli_given(a, "in-place"))
		return in_place(a);
	c.volume = cli_number(a, "id");
	c.purge = purges(a);
	if (!c.purge)
		c.name = cli_text(a, "name");
	if (c.volume && !*c.name && !a->json)
		return by_id(a, &c);
	return cli_command(a, PB__COMMAND__C_UNDELETE, &c, "volume \"%s\" %s",
			   *c.name ? c.name : cli_text(a, "volume"),
			   c.purge ? "purged" : "restored");
}

static const struct cli_col cols[] = {
	{"NAME", "name", CLI_COL_TEXT},
	{"ID", "id", CLI_COL_NUMBER},
	{"POOL", "pool", CLI_COL_TEXT},
	{"SIZE", "size_bytes", CLI_COL_SIZE},
	{"RETAINED UNTIL", "retained_until", CLI_COL_TEXT},
	{"PURGEABLE", "purgeable", CLI_COL_FLAG},
	{"DELETION", "deletion", CLI_COL_NUMBER},
	{0},
};

const struct cli_object cli_deleted_object = {.view = &ash_deleted_volume_view,
					      .volumes_by = "",
					      .noun = "deleted volume",
					      .key = "deleted_volumes",
					      .cols = cols};
