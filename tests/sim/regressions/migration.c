// SPDX-License-Identifier: MIT
/* Regression scenarios in which a thin volume migrates to the second pool. */
#include "mdm/core/state/sideline.h"
#include "tests/sim/admin/regroup.h"
#include "tests/sim/admin/sideline.h"
#include "tests/sim/regressions/steps.h"

static void with_fuller_target(struct capacity *k)
{
	step_add_thick(k, k->c->pool[1], step_share(k, 30));
	step_add_thin(k);
	step_grow(k, step_share(k, 15));
}

static bool has_migration_table(struct sim_cluster *c)
{
	MDM_EACH_MIGRATION(sim_mdm_state(c->mdm), source, m)
		if (m->table)
			return true;
	return false;
}

static bool is_regrouped(struct sim_cluster *c)
{
	return regroup_idle(c);
}

static void start_migration(struct capacity *k)
{
	orders_steer(k, step_volume(k, THIN), PB__MIGRATE_ACTION__MIGRATE_START);
	step_await(k, has_migration_table, "the start of the migration");
}

/* The volume must be able to grow in every PG, until its target is reported full. */
static void grow_during_migration(struct capacity *k)
{
	uint64_t usable = step_share(k, 100);
	const Pb__CapacityUse *target;

	ASH_COVER_IF("pool_has_more_pgs_than_extents",
		     ash_map_pool(k->c->map, k->c->pool[0])->pg_count > usable);
	start_migration(k);
	orders_steer(k, step_volume(k, THIN), PB__MIGRATE_ACTION__MIGRATE_PAUSE);
	step_grow(k, usable / 4);
	capacity_pass(k, REPORTS_NS);
	step_grow(k, capacity_status(k, k->c->pool[1])->capacity->free / ASH_CHUNK_BYTES);
	capacity_pass(k, REPORTS_NS);
	step_fill(k);
	capacity_pass(k, REPORTS_NS);
	target = capacity_status(k, k->c->pool[1])->capacity;
	if (target->used + target->reserved_thick + target->reserved_migration > target->usable)
		sim_fail(k->w, PROMISE_FIT, "a volume grows although its target is full");
}

static void outgrow_target_with_reports_held(struct capacity *k, uint64_t held_ns)
{
	start_migration(k);
	orders_steer(k, step_volume(k, THIN), PB__MIGRATE_ACTION__MIGRATE_PAUSE);
	capacity_pass(k, REPORTS_NS);
	reports_hold(k, ~0U, held_ns, true);
	step_grow(k, step_share(k, 80));
	orders_steer(k, step_volume(k, THIN), PB__MIGRATE_ACTION__MIGRATE_RESUME);
	capacity_pass(k, 30 * SIM_S);
	charges_check(k);
}

/* The moves must not take the target's spare on the strength of outdated reports. */
static void outgrow_target_unreported(struct capacity *k)
{
	outgrow_target_with_reports_held(k, 60 * SIM_S);
}

/* Nor once the reports arrive: the thick volume's unwritten space is no part of the spare. */
static void outgrow_target(struct capacity *k)
{
	outgrow_target_with_reports_held(k, 5 * SIM_S);
}

/* Nor may the rebuild bring more of the volume there: the spare is for the target's own PGs. */
static void outgrow_target_and_lose_sds(struct capacity *k)
{
	COMMAND(pool_set, CMD_POOL_SET, CmdPoolSet, POOL_SET);

	pool_set.pool = k->c->pool[1];
	pool_set.has_spare = true;
	pool_set.spare_pct = 50;
	capacity_order(k, &cmd);
	outgrow_target(k);
	step_kill(k, 1);
	capacity_pass(k, 30 * SIM_S);
	charges_check_claim(k, k->c->pool[1]);
}

static void split_and_grow(struct capacity *k)
{
	Pb__CmdPoolSet set = PB__CMD_POOL_SET__INIT;

	set.pg_count = SIM_PGS_MAX;
	step_set_pool(k, &set);
	step_await(k, is_regrouped, "the PG split");
	grow_during_migration(k);
}

static bool target_device_is_sidelined(struct sim_cluster *c)
{
	return mdm_is_sidelined(mdm_device(sim_mdm_state(c->mdm), c->sds[0].device[1]));
}

/* A replica moves within its server only while another is the primary, even a sidelined one. */
static void migrate_to_sidelined_device(struct capacity *k)
{
	sideline_hold(k->c, k->c->sds[0].device[1]);
	step_await(k, target_device_is_sidelined, "the sideline");
	start_migration(k);
	step_await(k, is_regrouped, "the migration");
	ASH_COVER_IF("sideline_outlasts_migration", target_device_is_sidelined(k->c));
	sideline_readmit(k->c, k->c->sds[0].device[1]);
}

const struct regression regressions_of_migration[] = {
	{.name = "migrating_volume_grows_in_a_small_pool",
	 .marks = {"other_pool_limits_growth", "pool_has_more_pgs_than_extents",
		   "thin_volume_fills_pool"},
	 .shape = {.sdss = 2, .pools = 2, .pg_count = SIM_PGS_MAX},
	 .prepare = with_fuller_target,
	 .provoke = grow_during_migration},
	{.name = "migrating_volume_grows_after_a_split",
	 .marks = {"other_pool_limits_growth", "pool_has_more_pgs_than_extents",
		   "thin_volume_fills_pool"},
	 .shape = {.sdss = 2, .pools = 2},
	 .prepare = with_fuller_target,
	 .provoke = split_and_grow},
	{.name = "migrating_volume_outgrows_its_target_unreported",
	 .marks = {"move_awaits_usage_report"},
	 .shape = {.sdss = 2, .pools = 2},
	 .prepare = with_fuller_target,
	 .provoke = outgrow_target_unreported},
	{.name = "migrating_volume_outgrows_its_target",
	 .marks = {"outgrown_migration_waits"},
	 .shape = {.sdss = 2, .pools = 2},
	 .prepare = with_fuller_target,
	 .provoke = outgrow_target},
	{.name = "migrating_volume_outgrows_unequal_sites",
	 .marks = {"outgrown_migration_waits", "share_stops_move_to_roomy_device"},
	 .shape = {.sdss = 3, .pools = 2, .sites = 2},
	 .prepare = with_fuller_target,
	 .provoke = outgrow_target},
	{.name = "outgrown_migration_loses_an_sds",
	 .marks = {"rebuild_avoids_outgrown_pool"},
	 .shape = {.sdss = 3, .pools = 2, .sites = 2},
	 .prepare = with_fuller_target,
	 .provoke = outgrow_target_and_lose_sds},
	{.name = "sideline_and_migration_disagree_on_a_primary",
	 .marks = {"move_needs_sidelined_primary", "sideline_outlasts_migration"},
	 .shape = {.sdss = 3, .pools = 2},
	 .prepare = with_fuller_target,
	 .provoke = migrate_to_sidelined_device},
	{0},
};
