// SPDX-License-Identifier: MIT
/*
 * Restores a detached volume with the commands of transfers. An import first moves it to a new,
 * empty vtree; a second replacement then moves it onto a clone of the snapshot, as deduplication
 * does. A thick volume makes only the second. Sometimes a writer intervenes, and the MDM must
 * refuse.
 */
#include "common/base/err.h"
#include "tests/sim/admin/snapshots_int.h"

static void answered(void *arg, int code, uint64_t id);

static void ask(struct snapshots *x, Pb__Command__CCase c_case, void *body)
{
	Pb__Command cmd = PB__COMMAND__INIT;

	cmd.c_case = c_case;
	cmd.domain_add = body; /* a union */
	sim_admin_ask(x->c, &cmd, answered, x);
}

/* Each attempt has its own name. The MDM removes the results of lost replies with their lease. */
static char *new_name(struct snapshots *x)
{
	snprintf(x->replace.name, sizeof(x->replace.name), "transfer%u", ++x->transfer_names);
	return x->replace.name;
}

static void add_sdc(struct snapshots *x)
{
	Pb__CmdSdcAdd c = PB__CMD_SDC_ADD__INIT;
	uint8_t guid[16];

	sim_draw_bytes(x->c->w, guid, sizeof(guid));
	c.name = new_name(x);
	c.guid = (ProtobufCBinaryData){sizeof(guid), guid};
	c.temporary = true;
	ask(x, PB__COMMAND__C_SDC_ADD, &c);
}

static void derive(struct snapshots *x, uint64_t source, bool clone)
{
	Pb__SnapshotDef def = PB__SNAPSHOT_DEF__INIT, *defs = &def;
	Pb__CmdSnapshot c = PB__CMD_SNAPSHOT__INIT;

	def.volume = source;
	def.name = new_name(x);
	c.n_defs = 1;
	c.defs = &defs;
	c.owner = x->replace.sdc;
	c.clone = clone;
	c.before_replacement = !clone;
	ask(x, PB__COMMAND__C_SNAPSHOT, &c);
}

static void hold(struct snapshots *x)
{
	derive(x, x->replace.volume, false);
}

static void add_target(struct snapshots *x)
{
	const struct ash_map_volume *vol = ash_map_volume(x->c->map, x->replace.volume);
	Pb__CmdVolumeAdd c = PB__CMD_VOLUME_ADD__INIT;

	if (!x->replace.outbound) {
		derive(x, x->restore.from->id, true);
		return;
	}
	c.name = new_name(x);
	c.owner = x->replace.sdc;
	c.pool = vol->pool;
	c.size = SIM_SECTOR * 2048UL;
	c.thin = true;
	ask(x, PB__COMMAND__C_VOLUME_ADD, &c);
}

static void map_writer(struct snapshots *x)
{
	Pb__CmdMap c = PB__CMD_MAP__INIT;

	c.volume = x->replace.volume;
	c.sdc = x->reader.sdc.id;
	ask(x, PB__COMMAND__C_MAP, &c);
}

static void unmap_writer(struct snapshots *x)
{
	Pb__CmdUnmap c = PB__CMD_UNMAP__INIT;

	c.volume = x->replace.volume;
	c.sdc = x->reader.sdc.id;
	ask(x, PB__COMMAND__C_UNMAP, &c);
}

static void commit(struct snapshots *x)
{
	Pb__CmdRevert c = PB__CMD_REVERT__INIT;

	c.volume = x->replace.volume;
	c.source = x->replace.target;
	c.unchanged_since = x->replace.held;
	c.request = x->restore.request + 2 * x->replace.target;
	c.replace = c.delete_source = true;
	c.deduplicate = !x->replace.outbound;
	ask(x, PB__COMMAND__C_REVERT, &c);
}

static void remove_sdc(struct snapshots *x)
{
	Pb__CmdRemove c = PB__CMD_REMOVE__INIT;

	c.kind = PB__KIND__KIND_SDC;
	c.id = x->replace.sdc;
	c.force = true;
	ask(x, PB__COMMAND__C_REMOVE, &c);
}

static void on_next(struct sim_event *event)
{
	static void (*const steps[])(struct snapshots * x) = {
		[REPLACE_BEGIN] = add_sdc,	[REPLACE_HOLD] = hold,
		[REPLACE_TARGET] = add_target,	[REPLACE_MAP] = map_writer,
		[REPLACE_UNMAP] = unmap_writer, [REPLACE_COMMIT] = commit,
		[REPLACE_END] = remove_sdc,
	};
	struct snapshots *x = sim_container(event, struct snapshots, replace.next);

	steps[x->replace.step](x);
}

/* 0 if the lease has expired meanwhile, which the next step finds. */
static uint64_t created(const struct snapshots *x)
{
	const struct ash_map_volume *vol = ash_map_volume_by_name(x->c->map, x->replace.name);

	return vol ? vol->id : 0;
}

static enum replace_step after_success(struct snapshots *x, uint64_t id)
{
	struct replace *r = &x->replace;

	switch (r->step) {
	case REPLACE_BEGIN:
		r->sdc = id;
		return REPLACE_HOLD;
	case REPLACE_HOLD:
		r->held = created(x);
		return REPLACE_TARGET;
	case REPLACE_TARGET:
		r->target = created(x);
		r->raced = sim_chance(x->c->w, 150);
		return r->raced ? REPLACE_MAP : REPLACE_COMMIT;
	case REPLACE_COMMIT:
		if (r->raced)
			sim_fail(x->c->w, "snapshot",
				 "a volume was replaced despite a later writer");
		x->c->w->n.replacements++;
		r->restored = !r->outbound;
		r->outbound = false;
		return r->restored ? REPLACE_END : REPLACE_HOLD;
	default:
		return r->step + 1;
	}
}

static void answered(void *arg, int code, uint64_t id)
{
	struct snapshots *x = arg;
	struct replace *r = &x->replace;

	sim_cluster_follow(x->c);
	sim_trace(x->c->w, "event=replace step=%d outbound=%d code=%d", r->step, r->outbound, code);
	if (r->step == REPLACE_END && (!code || code == ASH_E_NOT_FOUND)) {
		restore_resume(x, ash_map_volume(x->c->map, r->volume), r->restored);
		return;
	}
	if ((r->step == REPLACE_MAP && code == ASH_E_EXISTS) ||
	    (r->step == REPLACE_UNMAP && code == ASH_E_NOT_FOUND))
		code = 0; /* the first reply was lost */
	if (!code)
		r->step = after_success(x, id);
	else if (r->sdc && code != ASH_E_STATE && code != ASH_E_UNREACHABLE)
		r->step = REPLACE_END;
	sim_in(x->c->w, &r->next, (code ? 50 : 2) * SIM_MS);
}

void replace_start(struct snapshots *x, uint64_t volume)
{
	x->replace = (struct replace){.next.fn = on_next,
				      .volume = volume,
				      .outbound = !x->c->shape.thick[x->restore.from->slot]};
	sim_in(x->c->w, &x->replace.next, 1);
}
