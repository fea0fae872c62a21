// SPDX-License-Identifier: MIT
#include "tests/sim/admin/retention.h"

#include "common/base/err.h"
#include "mdm/core/state/snapshots/vtree.h"

static void set_retention(struct sim_cluster *c, bool on)
{
	Pb__CmdPoolSet set = PB__CMD_POOL_SET__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;

	set.has_undelete = !on;
	set.undelete_purgeable = on ? PB__TOGGLE__TOGGLE_ON : PB__TOGGLE__TOGGLE_KEEP;
	cmd.c_case = PB__COMMAND__C_POOL_SET;
	cmd.pool_set = &set;
	for (unsigned i = 0; i < c->shape.pools; i++) {
		set.pool = c->pool[i];
		sim_admin_insist(c, &cmd, 0);
	}
}

void retention_start(struct sim_cluster *c)
{
	set_retention(c, true);
}

static uint64_t first_deleted(struct sim_cluster *c)
{
	while (!sim_mdm_state(c->mdm) && sim_step(c->w))
		;
	MDM_EACH(sim_mdm_state(c->mdm), PB__KIND__KIND_DELETED_VOLUME, Pb__Volume, vol)
		return vol->id;
	return 0;
}

void retention_end(struct sim_cluster *c)
{
	Pb__CmdUndelete purge = PB__CMD_UNDELETE__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;

	set_retention(c, false);
	purge.purge = true;
	cmd.c_case = PB__COMMAND__C_UNDELETE;
	cmd.undelete = &purge;
	while (!c->w->failed && (purge.volume = first_deleted(c)))
		sim_admin_insist(c, &cmd, ASH_E_NOT_FOUND);
}

bool retention_is_on(struct sim_cluster *c)
{
	const struct mdm_state *st = sim_mdm_state(c->mdm);

	return st && mdm_pool(st, c->pool[0])->undelete_purgeable;
}

uint64_t retention_former(struct sim_cluster *c, uint64_t volume, uint64_t version)
{
	MDM_EACH(sim_mdm_state(c->mdm), PB__KIND__KIND_DELETED_VOLUME, Pb__Volume, vol)
		if (vol->contents_of == volume && vol->deleted_version > version)
			return vol->id;
	return 0;
}

void retention_ask_undelete(struct sim_cluster *c, uint64_t volume,
			    void (*done)(void *arg, int code, uint64_t id), void *arg)
{
	Pb__CmdUndelete undelete = PB__CMD_UNDELETE__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;

	undelete.volume = volume;
	cmd.c_case = PB__COMMAND__C_UNDELETE;
	cmd.undelete = &undelete;
	sim_admin_ask(c, &cmd, done, arg);
}
