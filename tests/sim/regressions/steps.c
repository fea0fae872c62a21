// SPDX-License-Identifier: MIT
#include "tests/sim/regressions/steps.h"

#define WITHIN_S 300
#define LONG_GRACE_MS 3600000
#define SNAPSHOT_NAME "snapshot"

void step_await(struct capacity *k, bool (*done)(struct sim_cluster *c), const char *what)
{
	if (!sim_run_until(k->c, done, WITHIN_S * SIM_S))
		sim_fail(k->w, "liveness", "%s takes more than %u s", what, WITHIN_S);
}

static uint64_t order(struct capacity *k, Pb__Command *cmd)
{
	return k->w->failed ? 0 : sim_admin(k->c, cmd, NULL);
}

/* ---------------------------------------------------------------- the pool */

void step_set_pool(struct capacity *k, Pb__CmdPoolSet *set)
{
	Pb__Command cmd = PB__COMMAND__INIT;

	set->pool = k->c->pool[0];
	cmd.c_case = PB__COMMAND__C_POOL_SET;
	cmd.pool_set = set;
	order(k, &cmd);
}

void step_set_spare(struct capacity *k, uint32_t pct)
{
	Pb__CmdPoolSet set = PB__CMD_POOL_SET__INIT;

	set.has_spare = true;
	set.spare_pct = pct;
	step_set_pool(k, &set);
}

void step_set_advised_spare(struct capacity *k)
{
	uint32_t pct = k->w->failed ? 0 : capacity_advised_spare(k, k->c->pool[0]);

	if (pct)
		step_set_spare(k, pct);
}

void step_set_replicas(struct capacity *k, uint32_t replicas)
{
	Pb__CmdPoolSet set = PB__CMD_POOL_SET__INIT;
	Pb__PoolLayout layout = PB__POOL_LAYOUT__INIT;

	layout.replicas = replicas;
	set.layout = &layout;
	step_set_pool(k, &set);
}

void step_postpone_rebuilds(struct capacity *k)
{
	Pb__CmdPoolSet set = PB__CMD_POOL_SET__INIT;

	set.rebuild_grace_ms = LONG_GRACE_MS;
	step_set_pool(k, &set);
}

uint64_t step_share(struct capacity *k, unsigned pct)
{
	if (k->w->failed)
		return 0;
	return capacity_status(k, k->c->pool[0])->capacity->usable * pct / 100 / ASH_CHUNK_BYTES;
}

/* ---------------------------------------------------------------- volumes */

const Pb__Volume *step_volume(struct capacity *k, const char *name)
{
	static const Pb__Volume none = PB__VOLUME__INIT;
	const Pb__Volume *vol =
		mdm_find_name(capacity_state(k), PB__KIND__KIND_VOLUME, name, 0, NULL);

	return vol ?: &none;
}

static void map_volume(struct capacity *k, uint64_t volume)
{
	COMMAND(map, CMD_MAP, CmdMap, MAP);

	map.volume = volume;
	map.sdc = k->c->sdc[0].id;
	order(k, &cmd);
}

static void add_volume(struct capacity *k, uint64_t pool, bool thin, uint64_t chunks)
{
	COMMAND(volume_add, CMD_VOLUME_ADD, CmdVolumeAdd, VOLUME_ADD);

	volume_add.name = (char *)(thin ? THIN : THICK);
	volume_add.pool = pool;
	volume_add.thin = thin;
	volume_add.size = chunks * ASH_CHUNK_BYTES;
	map_volume(k, order(k, &cmd));
}

void step_add_thin(struct capacity *k)
{
	add_volume(k, k->c->pool[0], true, step_share(k, 300));
}

void step_add_thick(struct capacity *k, uint64_t pool, uint64_t chunks)
{
	add_volume(k, pool, false, chunks);
}

void step_take_snapshot(struct capacity *k)
{
	Pb__SnapshotDef def = PB__SNAPSHOT_DEF__INIT, *defs = &def;
	COMMAND(snapshot, CMD_SNAPSHOT, CmdSnapshot, SNAPSHOT);

	def.volume = step_volume(k, THIN)->id;
	def.name = (char *)SNAPSHOT_NAME;
	snapshot.n_defs = 1;
	snapshot.defs = &defs;
	order(k, &cmd);
}

void step_delete_snapshot(struct capacity *k)
{
	COMMAND(remove, CMD_REMOVE, CmdRemove, REMOVE);

	remove.kind = PB__KIND__KIND_VOLUME;
	remove.id = step_volume(k, SNAPSHOT_NAME)->id;
	order(k, &cmd);
}

void step_grow(struct capacity *k, uint64_t chunks)
{
	struct written result = writer_write(k, THIN, k->cursor[0], chunks);

	k->cursor[0] += result.chunks;
	if (result.refused)
		sim_fail(k->w, PROMISE_FREE, "chunk %llu gets ENOSPC although the pool has room",
			 (unsigned long long)result.refused_chunk);
}

void step_fill(struct capacity *k)
{
	struct written result =
		writer_write(k, THIN, k->cursor[0], step_volume(k, THIN)->size / ASH_CHUNK_BYTES);

	k->cursor[0] += result.chunks;
	ASH_COVER_IF("thin_volume_fills_pool", result.refused);
	charges_check(k);
}

/* ---------------------------------------------------------------- failures */

static bool mdm_knows_who_runs(struct sim_cluster *c)
{
	const struct mdm_state *st = sim_mdm_state(c->mdm);

	if (!st)
		return false;
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (mdm_device_usable(st, dev) != (sim_sds_of_device(c, dev->id, NULL)->p != NULL))
			return false;
	return true;
}

void step_kill(struct capacity *k, unsigned sdss)
{
	k->lost |= sdss;
	for (unsigned i = 0; i < k->c->shape.sdss && !k->w->failed; i++)
		if (sdss >> i & 1)
			sim_sds_kill(&k->c->sds[i], false);
	step_await(k, mdm_knows_who_runs, "the detection of a dead SDS");
}

void step_restart(struct capacity *k, unsigned sdss)
{
	k->lost &= ~sdss;
	for (unsigned i = 0; i < k->c->shape.sdss && !k->w->failed; i++)
		if (sdss >> i & 1)
			sim_sds_start(&k->c->sds[i]);
	step_await(k, mdm_knows_who_runs, "the start of an SDS");
}

void step_lose(struct capacity *k, unsigned sdss)
{
	promise_before_loss(k, sdss);
	if (!k->covered)
		sim_fail(k->w, "setup", "the spare does not cover the loss");
	step_kill(k, sdss);
}
