// SPDX-License-Identifier: MIT
#include "tests/sim/admin/regroup.h"

#include "mdm/core/state/migration/tables.h"

#define ORDERED_PGS_MAX 128 /* automatic growth can exceed it */

static void ignore_answer(void *arg, int code, uint64_t id)
{
}

void regroup_split(struct sim_cluster *c)
{
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdPoolSet set = PB__CMD_POOL_SET__INIT;

	set.pool = c->pool[sim_below(c->w, c->shape.pools)];
	set.pg_count = ash_map_pool(c->map, set.pool)->pg_count << sim_between(c->w, 1, 2);
	if (set.pg_count > ORDERED_PGS_MAX)
		set.pg_count = ORDERED_PGS_MAX;
	cmd.c_case = PB__COMMAND__C_POOL_SET;
	cmd.pool_set = &set;
	sim_trace(c->w, "event=pg_split pool=%llu count=%u", (unsigned long long)set.pool,
		  set.pg_count);
	sim_admin_ask(c, &cmd, ignore_answer, NULL);
}

static void order(struct sim_cluster *c, const Pb__Volume *vol, Pb__MigrateAction action)
{
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdMigrate migrate = PB__CMD_MIGRATE__INIT;

	migrate.volume = vol->id;
	migrate.action = action;
	migrate.pool = c->pool[vol->pool == c->pool[0]];
	cmd.c_case = PB__COMMAND__C_MIGRATE;
	cmd.migrate = &migrate;
	sim_trace(c->w, "event=migrate volume=%s action=%d", vol->name, (int)action);
	sim_admin_ask(c, &cmd, ignore_answer, NULL);
}

/* A pause that was asked for can take effect much later. */
static void on_resume(struct sim_event *event)
{
	struct regroup *r = sim_container(event, struct regroup, resume);
	const struct mdm_state *st = sim_mdm_state(r->c->mdm);

	sim_in(r->c->w, &r->resume, sim_between(r->c->w, SIM_S, 3 * SIM_S));
	if (!st)
		return;
	MDM_EACH_MIGRATION(st, source, m)
		if (m->paused && mdm_vtree_volume(st, m->vtree))
			order(r->c, mdm_vtree_volume(st, m->vtree),
			      PB__MIGRATE_ACTION__MIGRATE_RESUME);
}

void regroup_migrate(struct regroup *r)
{
	struct sim_cluster *c = r->c;
	const struct mdm_state *st = sim_mdm_state(c->mdm);
	const struct ash_map_volume *known =
		ash_map_volume_by_node(c->map, c->volume_node[sim_below(c->w, c->shape.volumes)]);
	const Pb__Volume *vol = st && known ? mdm_volume(st, known->id) : NULL;

	if (!vol)
		return;
	if (!mdm_migration(mdm_pool(st, vol->pool), vol->vtree))
		order(c, vol, PB__MIGRATE_ACTION__MIGRATE_START);
	else
		order(c, vol,
		      (Pb__MigrateAction)sim_below(c->w, PB__MIGRATE_ACTION__MIGRATE_CANCEL + 1));
	if (!sim_scheduled(&r->resume))
		sim_in(c->w, &r->resume, SIM_S);
}

bool regroup_idle(const struct sim_cluster *c)
{
	const struct mdm_state *st = sim_mdm_state(c->mdm);

	if (!st)
		return false;
	MDM_EACH(st, PB__KIND__KIND_POOL, Pb__Pool, pool)
		if (pool->n_migrations || pool->pg_goal)
			return false;
	return true;
}

void regroup_init(struct regroup *r, struct sim_cluster *c)
{
	*r = (struct regroup){.c = c, .resume.fn = on_resume};
}
