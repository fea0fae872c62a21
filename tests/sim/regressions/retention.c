// SPDX-License-Identifier: MIT
/* Regression scenarios in pools that retain what is deleted. */
#include "tests/sim/admin/retention.h"
#include "mdm/core/state/snapshots/vtree.h"
#include "tests/sim/regressions/steps.h"

#define DAY_S 86400
#define WAITS_MOST_NS (150 * SIM_S)

static size_t count_deleted(struct capacity *k)
{
	return capacity_state(k)->table[PB__KIND__KIND_DELETED_VOLUME].count;
}

static bool remove_object(struct capacity *k, Pb__Kind kind, uint64_t id)
{
	COMMAND(remove, CMD_REMOVE, CmdRemove, REMOVE);

	remove.kind = kind;
	remove.id = id;
	remove.force = kind == PB__KIND__KIND_VOLUME;
	return capacity_order(k, &cmd);
}

static const Pb__CapacityUse *use_at_rest(struct capacity *k, unsigned pool)
{
	capacity_pass(k, REPORTS_NS);
	return capacity_status(k, k->c->pool[pool])->capacity;
}

static void expect_chunks(struct capacity *k, const char *what, uint64_t bytes, uint64_t chunks)
{
	if (bytes != chunks * ASH_CHUNK_BYTES)
		sim_fail(k->w, PROMISE_FREE, "%s is %llu KiB, and not %llu MiB", what,
			 (unsigned long long)bytes >> 10, (unsigned long long)chunks);
}

/* ---------------------------------------------------------------- a promised retention */

static void replace_thick_unreported(struct capacity *k)
{
	Pb__CmdPoolSet set = PB__CMD_POOL_SET__INIT;
	uint64_t chunks = step_share(k, 60);
	COMMAND(volume_add, CMD_VOLUME_ADD, CmdVolumeAdd, VOLUME_ADD);

	set.has_undelete = true;
	set.undelete_s = DAY_S;
	step_set_pool(k, &set);
	step_add_thick(k, k->c->pool[0], chunks);
	capacity_pass(k, REPORTS_NS);
	reports_hold(k, ~0U, 5 * SIM_S, true);
	writer_write(k, THICK, 0, chunks);
	remove_object(k, PB__KIND__KIND_VOLUME, step_volume(k, THICK)->id);
	ASH_COVER_IF("volume_is_retained_unreported", count_deleted(k) && reports_are_late(k));
	volume_add.name = (char *)THICK;
	volume_add.pool = k->c->pool[0];
	volume_add.size = chunks * ASH_CHUNK_BYTES;
	capacity_order(k, &cmd);
	charges_check_claim(k, k->c->pool[0]);
}

/* ---------------------------------------------------------------- migrations */

static bool is_migrating(struct sim_cluster *c)
{
	MDM_EACH_MIGRATION(sim_mdm_state(c->mdm), source, m)
		if (m->table)
			return true;
	return false;
}

/* An SDS that is down holds the migration up. */
static void take_reservation(struct capacity *k)
{
	const Pb__CapacityUse *target;
	COMMAND(pool_set, CMD_POOL_SET, CmdPoolSet, POOL_SET);

	retention_start(k->c);
	step_postpone_rebuilds(k);
	pool_set.pool = k->c->pool[1];
	pool_set.rebuild_grace_ms = 3600 * 1000;
	capacity_order(k, &cmd);
	step_add_thin(k);
	step_grow(k, step_share(k, 60));
	capacity_pass(k, REPORTS_NS);
	orders_steer(k, step_volume(k, THIN), PB__MIGRATE_ACTION__MIGRATE_START);
	step_await(k, is_migrating, "the start of the migration");
	step_kill(k, 1);
	remove_object(k, PB__KIND__KIND_VOLUME, step_volume(k, THIN)->id);
	target = use_at_rest(k, 1);
	ASH_COVER_IF("deleted_volume_migrates", count_deleted(k) && is_migrating(k->c));
	if (target->free < target->usable / 100 * 95)
		sim_fail(k->w, PROMISE_FREE,
			 "a deleted volume's reservation does not count as free");
	step_add_thick(k, k->c->pool[1], step_share(k, 85));
}

/* A PG's primary has arrived in the target, while a secondary is still in the source. */
static bool straddles_pools(struct sim_cluster *c)
{
	const struct mdm_state *st = sim_mdm_state(c->mdm);

	MDM_EACH_MIGRATION(st, source, m) {
		const struct mdm_rows *rows = m->table ? mdm_rows(st, m->table) : NULL;

		for (uint32_t pg = 0; rows && pg < rows->pg_count; pg++) {
			const struct mdm_row *row = &rows->row[pg];

			if (!row->primary ||
			    mdm_device(st, row->replica[row->primary - 1].device)->pool !=
				    m->target)
				continue;
			for (unsigned i = 0; i < row->replicas; i++)
				if (mdm_device(st, row->replica[i].device)->pool == source->id)
					return true;
		}
	}
	return false;
}

/* One pool's standing barrier must not hold the writes that the other one refuses. */
static void fill_during_migration(struct capacity *k, unsigned full)
{
	struct written result;

	retention_start(k->c);
	step_add_thick(k, k->c->pool[!full], 1);
	remove_object(k, PB__KIND__KIND_VOLUME, step_volume(k, THICK)->id);
	step_add_thin(k);
	orders_steer(k, step_volume(k, THIN), PB__MIGRATE_ACTION__MIGRATE_START);
	step_await(k, straddles_pools, "the move of a primary");
	orders_steer(k, step_volume(k, THIN), PB__MIGRATE_ACTION__MIGRATE_PAUSE);
	step_add_thick(k, k->c->pool[full], use_at_rest(k, full)->free / ASH_CHUNK_BYTES);
	capacity_pass(k, REPORTS_NS);
	for (uint64_t chunk = 0; chunk < 64 && !k->w->failed; chunk++) {
		result = writer_write(k, THIN, chunk, 1);
		if (result.timed_out)
			sim_fail(k->w, "liveness", "a write waits for a purge in another pool");
		ASH_COVER_IF("full_pool_refuses_migrating_volume",
			     result.refused && straddles_pools(k->c));
	}
	capacity_pass(k, REPORTS_NS);
	if (!count_deleted(k))
		sim_fail(k->w, PROMISE_FREE, "a pool with room has purged a deleted volume");
}

static void fill_source(struct capacity *k)
{
	fill_during_migration(k, 0);
}

static void fill_target(struct capacity *k)
{
	fill_during_migration(k, 1);
}

/* ---------------------------------------------------------------- snapshots */

static void count_overwritten_data(struct capacity *k)
{
	uint64_t chunks = step_share(k, 10);

	retention_start(k->c);
	step_add_thin(k);
	step_grow(k, 3 * chunks);
	step_take_snapshot(k);
	writer_fill(k, THIN, 2 * chunks, 2 * chunks); /* half of that is new */
	expect_chunks(k, "the purgeable space", use_at_rest(k, 0)->purgeable, 0);
	step_delete_snapshot(k);
	expect_chunks(k, "the purgeable space", use_at_rest(k, 0)->purgeable, chunks);
	writer_fill(k, THIN, 0, chunks);
	expect_chunks(k, "the used space", use_at_rest(k, 0)->used, 4 * chunks);
	ASH_COVER_IF("deleted_snapshot_is_retained", count_deleted(k));
	retention_end(k->c);
	promise_completion(k);
	expect_chunks(k, "the used space", use_at_rest(k, 0)->used, 4 * chunks);
	expect_chunks(k, "the purgeable space", use_at_rest(k, 0)->purgeable, 0);
}

static void count_thick_snapshot(struct capacity *k)
{
	Pb__SnapshotDef def = PB__SNAPSHOT_DEF__INIT, *defs = &def;
	uint64_t chunks = step_share(k, 10);
	const Pb__CapacityUse *use;
	COMMAND(snapshot, CMD_SNAPSHOT, CmdSnapshot, SNAPSHOT);

	retention_start(k->c);
	step_add_thick(k, k->c->pool[0], 3 * chunks);
	writer_write(k, THICK, 0, 2 * chunks);
	def.volume = step_volume(k, THICK)->id;
	def.name = (char *)"snapshot";
	snapshot.n_defs = 1;
	snapshot.defs = &defs;
	capacity_order(k, &cmd);
	writer_write(k, THICK, 0, chunks);
	step_delete_snapshot(k);
	use = use_at_rest(k, 0);
	expect_chunks(k, "the taken space", use->usable - use->free, 3 * chunks);
	ASH_COVER_IF("deleted_snapshot_is_retained", count_deleted(k));
}

static void with_overwritten_snapshot(struct capacity *k)
{
	uint64_t chunks = step_share(k, 40);

	retention_start(k->c);
	step_postpone_rebuilds(k);
	step_add_thin(k);
	step_grow(k, chunks);
	step_take_snapshot(k);
	writer_fill(k, THIN, 0, chunks);
	step_delete_snapshot(k);
	capacity_pass(k, REPORTS_NS);
}

/* Writes more than fits beside the snapshot. A client may give up sooner, and begins again. */
static struct written outgrow_snapshot(struct capacity *k)
{
	uint64_t chunks = step_share(k, 40), until = k->w->now + WAITS_MOST_NS;
	struct written result;

	do
		result = writer_fill(k, THIN, k->cursor[0], chunks);
	while (result.timed_out && !result.refused && k->w->now < until);
	if (k->w->now >= until)
		sim_fail(k->w, "liveness", "writes wait for a merge that cannot proceed");
	return result;
}

/* A last replica copies nothing at first. */
static void write_during_pause(struct capacity *k)
{
	uint64_t begun_ns;

	step_kill(k, 1);
	begun_ns = k->w->now;
	if (outgrow_snapshot(k).refused)
		sim_fail(k->w, PROMISE_FREE, "writes get ENOSPC before the merge has made room");
	ASH_COVER_IF("writes_outwait_paused_merge", k->w->now > begun_ns + 30 * SIM_S);
}

static void maintain(struct capacity *k, Pb__Maintenance mode)
{
	COMMAND(maintain, CMD_MAINTAIN, CmdMaintain, MAINTAIN);

	maintain.kind = PB__KIND__KIND_SDS;
	maintain.id = k->c->sds[0].id;
	maintain.mode = mode;
	capacity_order(k, &cmd);
}

/* Nor while the other is in maintenance, which has no end that writes could wait for. */
static void write_during_maintenance(struct capacity *k)
{
	bool refused;

	maintain(k, PB__MAINTENANCE__MAINTENANCE_INSTANT);
	capacity_pass(k, REPORTS_NS);
	refused = outgrow_snapshot(k).refused;
	ASH_COVER_IF("blocked_merge_ends_wait", refused && !count_deleted(k));
	maintain(k, PB__MAINTENANCE__MAINTENANCE_NONE);
}

const struct regression regressions_of_retention[] = {
	{.name = "retained_thick_volume_is_unreported",
	 .marks = {"volume_is_retained_unreported"},
	 .shape = {.sdss = 2},
	 .provoke = replace_thick_unreported},
	{.name = "deleted_volume_migrates_to_a_filling_pool",
	 .marks = {"deleted_volume_migrates"},
	 .shape = {.sdss = 3, .pools = 2},
	 .provoke = take_reservation},
	{.name = "full_source_refuses_a_migrating_volume",
	 .marks = {"full_pool_refuses_migrating_volume"},
	 .shape = {.sdss = 3, .pools = 2},
	 .provoke = fill_source},
	{.name = "full_target_refuses_a_migrating_volume",
	 .marks = {"full_pool_refuses_migrating_volume"},
	 .shape = {.sdss = 3, .pools = 2},
	 .provoke = fill_target},
	{.name = "deleted_snapshot_counts_as_free",
	 .marks = {"deleted_snapshot_is_retained"},
	 .shape = {.sdss = 3},
	 .provoke = count_overwritten_data},
	{.name = "deleted_thick_snapshot_counts_as_free",
	 .marks = {"deleted_snapshot_is_retained"},
	 .shape = {.sdss = 2},
	 .provoke = count_thick_snapshot},
	{.name = "writes_wait_for_a_paused_merge",
	 .marks = {"writes_outwait_paused_merge"},
	 .shape = {.sdss = 2},
	 .prepare = with_overwritten_snapshot,
	 .provoke = write_during_pause},
	{.name = "writes_fail_behind_a_blocked_merge",
	 .marks = {"blocked_merge_ends_wait"},
	 .shape = {.sdss = 2},
	 .prepare = with_overwritten_snapshot,
	 .provoke = write_during_maintenance},
	{0},
};
