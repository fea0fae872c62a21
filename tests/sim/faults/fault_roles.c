/* SPDX-License-Identifier: MIT */
/* What an evening-out of primaries does, without rhyme or reason. */
#include "tests/sim/faults/faults_int.h"

#define BATCH_MAX 64

static uint64_t device_in_sync(struct sim_world *w, const struct ash_row *row)
{
	uint64_t device = 0;
	unsigned seen = 0;

	for (unsigned i = 0; i < row->replicas; i++)
		if (i != row->primary && row->replica[i].state == ASH_REPLICA_IN_SYNC &&
		    sim_below(w, ++seen) == 0)
			device = row->replica[i].device;
	return device;
}

static void propose(struct faults *f, unsigned permille)
{
	const struct ash_map_pool *pool =
		ash_map_pool(f->c->map, f->c->pool[sim_below(f->c->w, f->c->shape.pools)]);
	Pb__PgChange change[BATCH_MAX], *list[BATCH_MAX];
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdPgBatch batch = PB__CMD_PG_BATCH__INIT;

	for (uint32_t pg = 0; pg < pool->pg_count && batch.n_changes < BATCH_MAX; pg++) {
		const struct ash_row *row = &pool->rows[pg];
		Pb__PgChange *c = &change[batch.n_changes];
		uint64_t device;

		if (!sim_chance(f->c->w, permille) || row->primary == ASH_NO_PRIMARY ||
		    !(device = device_in_sync(f->c->w, row)))
			continue;
		pb__pg_change__init(c);
		c->action = PB__PG_ACTION__PG_HANDOVER;
		c->pool = pool->id;
		c->pg = pg;
		c->expect_gen = row->gen;
		c->device = device;
		list[batch.n_changes++] = c;
	}
	if (!batch.n_changes)
		return;
	batch.changes = list;
	cmd.c_case = PB__COMMAND__C_PG_BATCH;
	cmd.pg_batch = &batch;
	sim_mdm_propose(f->c->mdm, &cmd);
}

static void on_roles(struct sim_event *event)
{
	struct faults *f = sim_container(event, struct faults, roles);
	struct sim_world *w = f->c->w;

	propose(f, (unsigned)sim_between(w, 50, 1000));
	if (w->now < f->roles_until)
		sim_in(w, &f->roles, sim_between(w, 5 * SIM_MS, 300 * SIM_MS));
}

void fault_move_roles(struct faults *f)
{
	struct sim_world *w = f->c->w;

	f->roles_until = w->now + sim_below(w, 3 * SIM_S);
	if (!sim_scheduled(&f->roles))
		sim_in(w, &f->roles, 1);
}

/* ------------------------------------------------------------ a short reign */

/* Who has just been handed the role leaves the row, as one does whose disk fails. */
static void on_short_reign(struct sim_event *event)
{
	struct faults *f = sim_container(event, struct faults, reign.end);
	struct sim_world *w = f->c->w;
	const struct ash_row *row = sim_row(f->c, f->reign.group);
	struct sim_sds *s = sim_sds_of_device(f->c, f->reign.device, NULL);
	Pb__PgChange c = PB__PG_CHANGE__INIT, *list = &c;
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdPgBatch batch = PB__CMD_PG_BATCH__INIT;

	if (row->primary == ASH_NO_PRIMARY || row->replica[row->primary].device != f->reign.device)
		return;
	c.action = PB__PG_ACTION__PG_DROP;
	c.pool = sim_pool_of_group(f->c, f->reign.group);
	c.pg = f->reign.group % SIM_PGS_MAX;
	c.expect_gen = row->gen;
	c.device = f->reign.device;
	c.reason = (char *)"a short reign";
	batch.n_changes = 1;
	batch.changes = &list;
	cmd.c_case = PB__COMMAND__C_PG_BATCH;
	cmd.pg_batch = &batch;
	if (s && s->ctl)
		sim_ctl_deafen(s->ctl, w->now + sim_below(w, 500 * SIM_MS));
	sim_mdm_propose(f->c->mdm, &cmd);
}

/* Its predecessor hears of both changes at once, so only that it leads again. */
static void short_reign(struct faults *f, uint32_t group, const struct ash_row *row,
			const struct ash_row *old)
{
	struct sim_world *w = f->c->w;
	struct sim_sds *s = sim_sds_of_device(f->c, old->replica[old->primary].device, NULL);

	if (sim_scheduled(&f->reign.end) || !sim_chance(w, 100) || !s || !s->ctl)
		return;
	sim_trace(w, "event=short_reign pg=%u", group);
	f->reign.group = group;
	f->reign.device = row->replica[row->primary].device;
	sim_ctl_deafen(s->ctl, w->now + 5 * SIM_MS + sim_below(w, 50 * SIM_MS));
	sim_in(w, &f->reign.end, sim_between(w, SIM_MS, 10 * SIM_MS));
}

static uint8_t state_in(const struct ash_row *row, uint64_t device)
{
	for (unsigned i = 0; i < row->replicas; i++)
		if (row->replica[i].device == device)
			return row->replica[i].state;
	return ASH_REPLICA_ABSENT;
}

/* Another leads, and the old one is in sync still. */
void fault_roles_row(struct faults *f, uint32_t group, const struct ash_row *row,
		     const struct ash_row *old)
{
	if (row->primary == ASH_NO_PRIMARY || old->primary == ASH_NO_PRIMARY)
		return;
	if (row->replica[row->primary].device == old->replica[old->primary].device ||
	    state_in(row, old->replica[old->primary].device) != ASH_REPLICA_IN_SYNC)
		return;
	f->c->w->n.role_handed++;
	if (f->left)
		short_reign(f, group, row, old);
}

void fault_roles_init(struct faults *f)
{
	f->roles.fn = on_roles;
	f->reign.end.fn = on_short_reign;
}

void fault_roles_cancel(struct faults *f)
{
	sim_cancel(f->c->w, &f->roles);
	sim_cancel(f->c->w, &f->reign.end);
}
