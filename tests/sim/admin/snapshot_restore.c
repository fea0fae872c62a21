// SPDX-License-Identifier: MIT
/*
 * Takes a volume from its clients and gives them a snapshot's contents instead: by a revert, or by
 * deleting the volume and mapping a clone. The history then continues from the snapshot's image.
 * With a retention, the revert or the deletion may be undone instead, and the history goes on.
 */
#include <string.h>

#include "common/base/err.h"
#include "mdm/core/state/state.h"
#include "tests/sim/admin/retention.h"
#include "tests/sim/admin/snapshots_int.h"

static const struct ash_map_volume *volume_of(const struct snapshots *x)
{
	return ash_map_volume_by_node(x->c->map, x->c->volume_node[x->restore.from->slot]);
}

static bool is_user(const struct snapshots *x, unsigned sdc)
{
	unsigned slot = x->restore.from->slot;

	return x->c->shape.shared[slot] || x->c->shape.mapped_to[slot] == sdc;
}

static void again(void *arg, int code, uint64_t id)
{
	struct snapshots *x = arg;

	sim_in(x->c->w, &x->restore.next, (code ? 50 : 2) * SIM_MS);
}

static void end(struct snapshots *x)
{
	x->restore.from->users--;
	if (sim_chance(x->c->w, 600))
		snapshots_leave_fork(x, x->restore.from);
	x->restore.step = RESTORE_IDLE;
	change_unlock(x->change);
}

/* A volume that has left its vtree and returned cannot be reverted to its earlier snapshots. */
static bool crosses_lineages(const struct snapshots *x)
{
	const struct mdm_state *st = sim_mdm_state(x->c->mdm);
	const Pb__Volume *vol = st ? mdm_volume(st, volume_of(x)->id) : NULL;
	const Pb__Volume *from = st ? mdm_volume(st, x->restore.from->id) : NULL;

	return vol && from && vol->lineage != from->lineage;
}

/* Only that or a lack of space ends the attempt. The request id makes repeating it safe. */
static void answered(void *arg, int code, uint64_t id)
{
	struct snapshots *x = arg;
	struct restore *r = &x->restore;

	sim_trace(x->c->w, "event=restore from=%s step=%d code=%d", r->from->name, r->step, code);
	if (r->step == CLONE && code == ASH_E_CAPACITY) {
		end(x);
		return;
	}
	if (r->step == REVERT && !code && retention_is_on(x->c) && sim_chance(x->c->w, 600))
		r->former = retention_former(x->c, volume_of(x)->id, r->version);
	if (r->former) {
		r->step = UNDO;
		again(x, 0, 0);
		return;
	}
	if (r->step == REVERT && !code) {
		image_restore(r->from->image);
		x->c->w->n.reverts++;
	}
	if (!code || code == ASH_E_CAPACITY ||
	    (r->step == REVERT && code == ASH_E_INVALID && crosses_lineages(x)))
		r->step = r->step == CLONE ? DETACH : ATTACH;
	again(x, code, 0);
}

static void ask_clone(struct snapshots *x)
{
	Pb__SnapshotDef def = PB__SNAPSHOT_DEF__INIT, *defs = &def;
	Pb__CmdSnapshot body = PB__CMD_SNAPSHOT__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;

	def.volume = x->restore.from->id;
	def.name = x->restore.clone;
	body.n_defs = 1;
	body.defs = &defs;
	body.clone = true;
	body.request = x->restore.request;
	cmd.c_case = PB__COMMAND__C_SNAPSHOT;
	cmd.snapshot = &body;
	sim_admin_ask(x->c, &cmd, answered, x);
}

static void ask_revert(struct snapshots *x)
{
	Pb__CmdRevert body = PB__CMD_REVERT__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;

	body.volume = volume_of(x)->id;
	body.source = x->restore.from->id;
	body.request = x->restore.request;
	cmd.c_case = PB__COMMAND__C_REVERT;
	cmd.revert = &body;
	sim_admin_ask(x->c, &cmd, answered, x);
}

static void undo_answered(void *arg, int code, uint64_t id)
{
	struct snapshots *x = arg;
	bool is_final = code == ASH_E_NOT_FOUND || code == ASH_E_CAPACITY;

	sim_trace(x->c->w, "event=undo_revert code=%d", code);
	x->c->w->n.reverts_undone += !code;
	x->c->w->n.gave_way += is_final;
	if (is_final)
		image_restore(x->restore.from->image);
	if (!code || is_final)
		x->restore.step = ATTACH;
	again(x, code, 0);
}

static void ask_undo(struct snapshots *x)
{
	Pb__CmdRevert body = PB__CMD_REVERT__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;

	body.volume = volume_of(x)->id;
	body.former = x->restore.former;
	body.request = x->restore.request + 2;
	cmd.c_case = PB__COMMAND__C_REVERT;
	cmd.revert = &body;
	sim_admin_ask(x->c, &cmd, undo_answered, x);
}

static void name_clone(struct snapshots *x)
{
	snprintf(x->restore.clone, sizeof(x->restore.clone), "clone%u",
		 (unsigned)x->c->w->n.clones + 1);
}

static void slip_ended(struct snapshots *x, bool returned)
{
	x->restore.step = returned ? ATTACH : CLONE;
	if (!returned)
		name_clone(x);
	again(x, 0, 0);
}

/* Return: a command is in flight. */
static bool unmap_next(struct snapshots *x, const struct ash_map_volume *vol)
{
	Pb__CmdUnmap body = PB__CMD_UNMAP__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;

	for (unsigned i = 0; i < x->c->shape.sdcs; i++)
		if (ash_map_mapping(x->c->map, vol->node, x->c->sdc[i].id))
			body.sdc = x->c->sdc[i].id;
	if (!body.sdc)
		return false;
	body.volume = vol->id;
	body.force = sim_chance(x->c->w, 500);
	cmd.c_case = PB__COMMAND__C_UNMAP;
	cmd.unmap = &body;
	sim_admin_ask(x->c, &cmd, again, x);
	return true;
}

static void adopt_clone(struct snapshots *x)
{
	struct restore *r = &x->restore;
	struct sim_cluster *c = x->c;
	unsigned slot = r->from->slot;

	memcpy(c->volume_name[slot], r->clone, sizeof(r->clone));
	c->volume_node[slot] = ash_map_volume_by_name(c->map, r->clone)->node;
	c->shape.thick[slot] = false;
	image_restore(r->from->image);
	c->w->n.clones++;
}

static void detach(struct snapshots *x)
{
	const struct ash_map_volume *vol = volume_of(x);
	struct restore *r = &x->restore;
	bool closed = true;

	for (unsigned i = 0; i < x->c->shape.sdcs; i++)
		load_revoke(x->load, i, r->from->slot);
	if (vol && r->clone[0]) {
		snapshots_ask_remove(x, vol->id, again);
		return;
	}
	if (vol && unmap_next(x, vol))
		return;
	for (unsigned i = 0; i < x->c->shape.sdcs; i++)
		closed &= load_revoked(x->load, i, r->from->slot);
	if (closed && vol && slip_volume(x, vol->id, slip_ended))
		return;
	if (closed && r->clone[0])
		adopt_clone(x);
	if (closed)
		r->step = r->clone[0] ? ATTACH : REVERT;
	again(x, 0, 0);
}

static void attach(struct snapshots *x)
{
	const struct ash_map_volume *vol = volume_of(x);
	Pb__CmdMap map = PB__CMD_MAP__INIT;

	for (unsigned i = 0; i < x->c->shape.sdcs; i++) {
		if (!is_user(x, i) || ash_map_mapping(x->c->map, vol->node, x->c->sdc[i].id))
			continue;
		map.volume = vol->id;
		map.sdc = x->c->sdc[i].id;
		map.shared = x->c->shape.shared[x->restore.from->slot];
		snapshots_ask_map(x, &map, again);
		return;
	}
	for (unsigned i = 0; i < x->c->shape.sdcs; i++)
		if (is_user(x, i))
			load_grant(x->load, i, x->restore.from->slot);
	end(x);
}

static void on_next(struct sim_event *event)
{
	struct snapshots *x = sim_container(event, struct snapshots, restore.next);

	if (x->restore.step == CLONE)
		ask_clone(x);
	else if (x->restore.step == DETACH)
		detach(x);
	else if (x->restore.step == REVERT && x->restore.replaces)
		replace_start(x, volume_of(x)->id);
	else if (x->restore.step == REVERT)
		ask_revert(x);
	else if (x->restore.step == UNDO)
		ask_undo(x);
	else
		attach(x);
}

void restore_resume(struct snapshots *x, const struct ash_map_volume *vol, bool restored)
{
	struct restore *r = &x->restore;
	bool moved = x->c->volume_node[r->from->slot] != vol->node;

	x->c->volume_node[r->from->slot] = vol->node;
	r->replaces = false;
	if (restored) {
		image_restore(r->from->image);
		r->step = ATTACH;
	} else if (moved) {
		name_clone(x);
		r->step = CLONE;
	}
	again(x, 0, 0);
}

void restore_start(struct snapshots *x, struct snapshot *from)
{
	struct restore *r = &x->restore;
	struct sim_world *w = x->c->w;

	if (x->c->volume_history[from->slot] != from->history || !change_lock(x->change))
		return;
	from->users++;
	*r = (struct restore){
		.step = sim_chance(w, 500) ? CLONE : DETACH, .next.fn = on_next, .from = from};
	r->request = sim_rand(w) | 1;
	r->version = ash_map_version(x->c->map);
	r->replaces = r->request & 2;
	if (r->step == CLONE)
		name_clone(x);
	again(x, 0, 0);
}
