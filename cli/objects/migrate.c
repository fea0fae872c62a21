// SPDX-License-Identifier: MIT
/* ashlar volume migrate, and the list of migrations. */
#include "cli/objects/migrate.h"

#include <string.h>

const struct cli_opt cli_migrate_opts[] = {
	{CLI_NAME_OPT("volume", "volume to move, with its snapshots and clones"), .required = true,
	 .bare = true},
	{CLI_NAME_OPT("pool", "target pool, in the same protection domain")},
	{.name = "allow-unencrypted",
	 .type = CLI_FLAG,
	 .help = "leave a pool that requires encryption for one that does not"},
	{.name = "pause", .type = CLI_FLAG, .help = "stop copying"},
	{.name = "resume", .type = CLI_FLAG, .help = "continue a paused migration"},
	{.name = "cancel", .type = CLI_FLAG, .help = "move the data back to the source pool"},
	{CLI_WAIT(CLI_GOAL_MIGRATED, "wait until the migration has ended")},
	{0},
};

static const struct {
	const char *option, *done;
} actions[] = {
	[PB__MIGRATE_ACTION__MIGRATE_START] = {"pool", "requested"},
	[PB__MIGRATE_ACTION__MIGRATE_PAUSE] = {"pause", "paused"},
	[PB__MIGRATE_ACTION__MIGRATE_RESUME] = {"resume", "resumed"},
	[PB__MIGRATE_ACTION__MIGRATE_CANCEL] = {"cancel", "cancelled"},
};

static struct ash_error read_action(const struct cli_args *a, Pb__MigrateAction *ret_action)
{
	unsigned given = 0;

	for (unsigned i = 0; i < sizeof(actions) / sizeof(actions[0]); i++) {
		if (!cli_given(a, actions[i].option))
			continue;
		*ret_action = (Pb__MigrateAction)i;
		given++;
	}
	if (given != 1)
		return ash_error_make(ASH_E_USAGE, "volume migrate: give exactly one of --pool, "
						   "--pause, --resume and --cancel");
	if (cli_given(a, "pause") && cli_given(a, "wait"))
		return ash_error_make(ASH_E_USAGE, "--wait and --pause are mutually exclusive");
	return ash_error_ok();
}

int cli_volume_migrate(const struct cli_args *a)
{
	Pb__CmdMigrate c = PB__CMD_MIGRATE__INIT;
	struct ash_error err = read_action(a, &c.action);

	if (ash_failed(&err))
		return cli_fail(a, &err);
	c.allow_unencrypted = cli_given(a, "allow-unencrypted");
	return cli_command(a, PB__COMMAND__C_MIGRATE, &c, "migration of volume \"%s\" %s",
			   cli_text(a, "volume"), actions[c.action].done);
}

/* ---------------------------------------------------------------- --wait */

static struct ash_error describe(const Pb__MigrationStatus *m, struct cli_progress *p)
{
	if (!strcmp(m->state, "paused"))
		return ash_error_make(ASH_E_STATE, "the migration was paused");
	p->pgs_done = m->pgs - m->pgs_left;
	p->pgs_left = m->pgs_left;
	p->bytes_per_s = m->bytes_per_s;
	p->seconds_left = m->seconds_left;
	if (*m->waiting)
		snprintf(p->pending, sizeof(p->pending), "%s", m->waiting);
	else
		snprintf(p->pending, sizeof(p->pending), "moving %s to %s", m->volume,
			 strcmp(m->state, "cancelling") ? m->target_name : m->source_name);
	return ash_error_ok();
}

void cli_migrate_subject(const struct cli_args *a, const Pb__Map *map, uint64_t *ret_volume,
			 uint64_t *ret_pool)
{
	const Pb__Volume *vol = cli_volume_named(map, cli_text(a, "volume"));
	const Pb__Pool *pool;

	if (!vol)
		return;
	*ret_volume = vol->id;
	if (!cli_find_pool(map, cli_text(a, "pool"), cli_pool_domain_name(map, vol->pool), &pool)
		     .code)
		*ret_pool = pool->id;
}

struct ash_error cli_migrate_progress(uint64_t volume, uint64_t pool, const Pb__QueryReply *status,
				      const Pb__Map *map, struct cli_progress *p)
{
	const Pb__Volume *vol = cli_find(map->volumes, map->n_volumes, volume);

	if (!vol)
		return ash_error_make(ASH_E_STATE, "the volume was deleted");
	for (size_t i = 0; i < status->n_migrations; i++)
		if (status->migrations[i]->vtree == vol->vtree)
			return describe(status->migrations[i], p);
	if (pool && vol->pool != pool)
		return ash_error_make(ASH_E_STATE,
				      "the migration was cancelled; volume \"%s\" is in storage "
				      "pool \"%s\"",
				      vol->name, cli_pool_name(map, vol->pool));
	return ash_error_ok();
}

/* ---------------------------------------------------------------- the list */

static const struct cli_col cols[] = {
	{"VOLUME", "volume", CLI_COL_TEXT},	     {"FROM", "source_pool", CLI_COL_TEXT},
	{"TO", "target_pool", CLI_COL_TEXT},	     {"STATE", "state", CLI_COL_TEXT},
	{"DONE %", "percent", CLI_COL_NUMBER},	     {"LEFT", "bytes_left", CLI_COL_SIZE},
	{"PER SECOND", "bytes_per_s", CLI_COL_SIZE}, {"TIME LEFT", "seconds_left", CLI_COL_SECONDS},
	{"WAITING FOR", "waiting", CLI_COL_TEXT},    {0},
};

const struct cli_object cli_migration_object = {
	.view = &ash_migration_view,
	.from = "status",
	.noun = "migration",
	.key = "migrations",
	.cols = cols,
};
