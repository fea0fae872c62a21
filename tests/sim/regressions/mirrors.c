// SPDX-License-Identifier: MIT
/* Regression scenarios in mirrored pools: rebuilds, sites and snapshot merges. */
#include "tests/sim/checks/exposure.h"
#include "tests/sim/regressions/steps.h"
#include "tests/sim/world/medium.h"

#define FIRST_SDS 0x1
#define SECOND_SITE 0xa /* of up to five SDSs */
#define WITHIN (300 * SIM_S)

static void with_thin_data(struct capacity *k)
{
	step_set_advised_spare(k);
	step_add_thin(k);
	step_grow(k, step_share(k, 30));
}

/* ---------------------------------------------------------------- rebuilds */

static void with_thick_data(struct capacity *k)
{
	step_set_advised_spare(k);
	step_add_thick(k, k->c->pool[0], step_share(k, 70));
	promise_write(k, step_volume(k, THICK), 0, step_share(k, 70));
	step_add_thin(k);
}

static void fill_until(struct capacity *k, bool (*done)(struct sim_cluster *c))
{
	uint64_t until = k->w->now + WITHIN;

	do {
		step_fill(k);
		capacity_pass(k, 20 * SIM_MS);
		if (k->w->now > until)
			sim_fail(k->w, PROMISE_REBUILD,
				 "thin writes keep replicas from being built");
	} while (!k->w->failed && !done(k->c));
}

/* Thick data that arrives must not raise the device's limit, which already includes it. */
static void fill_during_rebuild(struct capacity *k)
{
	orders_set_pace(k, k->c->pool[0], true);
	step_lose(k, FIRST_SDS);
	fill_until(k, sim_all_in_sync);
}

static void with_spent_spare(struct capacity *k)
{
	with_thin_data(k);
	step_lose(k, FIRST_SDS);
	step_await(k, sim_all_in_sync, "the rebuild");
}

static bool first_sds_has_half_its_share(struct sim_cluster *c)
{
	unsigned held = 0;

	SIM_EACH_GROUP(c, g) {
		struct pieces p = pieces_of_row(c, sim_row(c, g));

		for (unsigned i = 0; i < p.count; i++)
			held += p.at[i].sds == 0;
	}
	return 2 * held * c->shape.sdss >= c->shape.pg_count * c->shape.replicas;
}

/* The remaining replicas of a device must not grow into the share of one that has left. */
static void fill_while_replicas_move_back(struct capacity *k)
{
	step_fill(k);
	step_restart(k, FIRST_SDS);
	fill_until(k, first_sds_has_half_its_share);
}

/* The first volume places the PGs, so it must fit on the devices that are up. */
static void add_first_volume_with_sds_down(struct capacity *k)
{
	uint64_t chunks = step_share(k, 90);
	COMMAND(volume_add, CMD_VOLUME_ADD, CmdVolumeAdd, VOLUME_ADD);

	volume_add.name = (char *)THICK;
	volume_add.pool = k->c->pool[0];
	volume_add.size = chunks * ASH_CHUNK_BYTES;
	step_kill(k, FIRST_SDS);
	if (capacity_order(k, &cmd))
		sim_fail(k->w, PROMISE_FIT,
			 "a first volume is admitted against devices that are down");
	step_restart(k, FIRST_SDS);
	promise_completion(k);
	step_add_thick(k, k->c->pool[0], chunks);
	promise_write(k, step_volume(k, THICK), 0, chunks);
}

/* ---------------------------------------------------------------- sites */

static bool all_have_two_replicas(struct sim_cluster *c)
{
	SIM_EACH_GROUP(c, g)
		if (pieces_of_row(c, sim_row(c, g)).count != 2)
			return false;
	return true;
}

static void with_one_site_left(struct capacity *k)
{
	with_thin_data(k);
	step_kill(k, SECOND_SITE);
	step_await(k, all_have_two_replicas, "the rebuild at the surviving site");
}

/* With one replica per site, the SDS's stale replicas are never resynced, and must not count. */
static void drop_to_two_replicas_during_restart(struct capacity *k)
{
	step_postpone_rebuilds(k);
	step_kill(k, FIRST_SDS);
	step_set_replicas(k, 2);
	step_restart(k, FIRST_SDS);
	step_fill(k);
}

/* Every PG then has enough replicas, but the smaller site must still be able to mirror them. */
static void drop_to_two_replicas(struct capacity *k)
{
	step_set_replicas(k, 2);
	capacity_pass(k, REPORTS_NS);
	step_fill(k);
}

/* ---------------------------------------------------------------- merges */

static void with_two_full_layers(struct capacity *k)
{
	struct written result;

	step_set_spare(k, 0);
	step_add_thin(k);
	step_grow(k, step_share(k, 50));
	step_take_snapshot(k);
	/* Above a snapshot, single blocks would share extents. */
	result = writer_fill(k, THIN, k->cursor[0], step_share(k, 100));
	ASH_COVER_IF("thin_volume_fills_pool", result.refused);
}

/* The returning device has no room for the merged layer unless it frees the other as it goes. */
static void merge_during_restart(struct capacity *k)
{
	const struct sim_sds *survivor = &k->c->sds[1];
	uint64_t head = step_volume(k, THIN)->layer, until = k->w->now + WITHIN;
	uint64_t parent = ash_map_layer(k->c->map, head)->parent->id;
	const struct sds_store *store = sim_store(survivor, survivor->device[0]);

	step_postpone_rebuilds(k);
	step_kill(k, FIRST_SDS);
	step_delete_snapshot(k);
	while (!k->w->failed && sds_store_chunks_of(store, head) &&
	       sds_store_chunks_of(store, parent)) {
		capacity_pass(k, SIM_S);
		if (k->w->now > until)
			sim_fail(k->w, "liveness", "the last replica does not merge its layers");
	}
	step_restart(k, FIRST_SDS);
	step_await(k, sim_all_in_sync, "the resync of the full device");
}

static void with_snapshot(struct capacity *k)
{
	step_add_thin(k);
	step_grow(k, 8);
	step_take_snapshot(k);
}

/* The client has written the first block of each extent. */
static void wear_second_blocks(struct sim_disk *disk)
{
	uint8_t page[SIM_PAGE];

	for (uint64_t at = 0; at < sim_disk_bytes(disk); at += SIM_PAGE) {
		sim_disk_peek(disk, at, page);
		if (page[0] == CAPACITY_FILL && sim_page_is_uniform(page))
			sim_disk_wear(disk, at + SIM_PAGE);
	}
}

/* No replica has data for the worn block, yet the resync must move its chunk. */
static void merge_into_worn_block(struct capacity *k)
{
	for (unsigned i = 0; i < k->c->shape.sdss; i++)
		wear_second_blocks(k->c->sds[i].disk[0]);
	writer_fill(k, THIN, 0, 1);
	step_delete_snapshot(k);
}

const struct regression regressions_of_mirrors[] = {
	{.name = "thick_data_arrives_once",
	 .marks = {"limited_device_builds_thick_data", "thin_volume_fills_pool"},
	 .shape = {.sdss = 4},
	 .prepare = with_thick_data,
	 .provoke = fill_during_rebuild},
	{.name = "pool_fills_as_replicas_leave",
	 .marks = {"limited_device_has_strays", "thin_volume_fills_pool"},
	 .shape = {.sdss = 4},
	 .prepare = with_spent_spare,
	 .provoke = fill_while_replicas_move_back},
	{.name = "first_volume_with_an_sds_down",
	 .marks = {"first_volume_overfills_running_devices"},
	 .shape = {.sdss = 3},
	 .provoke = add_first_volume_with_sds_down},
	{.name = "stretched_pool_loses_a_site",
	 .marks = {"spare_is_sized_for_site", "surviving_site_takes_writes"},
	 .shape = {.sdss = 6, .sites = 2, .replicas = 3, .disk_bytes = 512ULL << 20},
	 .provoke = orders_survive_site_loss},
	{.name = "fewer_replicas_as_a_site_fails",
	 .marks = {"stale_replica_at_full_site", "thin_volume_fills_pool"},
	 .shape = {.sdss = 4, .sites = 2, .replicas = 3},
	 .prepare = with_one_site_left,
	 .provoke = drop_to_two_replicas_during_restart},
	{.name = "pgs_lack_a_site_without_a_plan",
	 .marks = {"pg_lacks_site_without_plan", "thin_volume_fills_pool"},
	 .shape = {.sdss = 5, .sites = 2, .replicas = 3},
	 .prepare = with_one_site_left,
	 .provoke = drop_to_two_replicas},
	{.name = "full_replica_returns_after_a_merge",
	 .marks = {"resync_replaces_merged_chunk", "thin_volume_fills_pool"},
	 .shape = {.sdss = 2, .pg_count = 16},
	 .prepare = with_two_full_layers,
	 .provoke = merge_during_restart},
	{.name = "block_unwritable_on_all_replicas",
	 .marks = {"resync_moves_unwritable_chunk"},
	 .shape = {.sdss = 2},
	 .prepare = with_snapshot,
	 .provoke = merge_into_worn_block},
	{0},
};
