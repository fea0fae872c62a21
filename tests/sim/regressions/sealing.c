// SPDX-License-Identifier: MIT
/* Regression scenarios for the capacity of pools with erasure codes. */
#include "tests/sim/regressions/steps.h"

#define NEVER_COLD_S 86400
#define SEALED_CHUNKS 48
#define NARROWED_WITHIN_S 300

/* The code has two data shards, and needs every fault set of these shapes. */
static void with_code(struct capacity *k)
{
	Pb__PoolSealing sealing = PB__POOL_SEALING__INIT;
	Pb__CmdPoolSet set = PB__CMD_POOL_SET__INIT;

	sealing.has_erasure_code = true;
	sealing.erasure_code = (char *)(k->c->shape.replicas == 3 ? "2+2" : "2+1");
	sealing.after_s = NEVER_COLD_S;
	set.sealing = &sealing;
	step_set_pool(k, &set);
	step_set_advised_spare(k);
	step_add_thin(k);
}

static void with_sealed_data(struct capacity *k)
{
	with_code(k);
	k->cursor[0] = writer_fill(k, THIN, 0, SEALED_CHUNKS).chunks;
	if (!k->w->failed)
		sealed_seal_all(k, THIN);
}

static void reboot_server(struct capacity *k)
{
	sealed_survive(k, THIN, &k->c->sds[0], REBOOT);
}

/* Its sibling must not take shards until it has no room for writes. */
static void lose_disk(struct capacity *k)
{
	sealed_survive(k, THIN, &k->c->sds[0], DEAD_DISK);
}

/* When it returns, the others are above the mean, but must stay open for the wider shards. */
static void lose_server(struct capacity *k)
{
	sealed_survive(k, THIN, &k->c->sds[0], DEAD_SERVER);
}

static void mirror_beyond_code(struct capacity *k)
{
	const Pb__CapacityUse *use;

	writer_write(k, THIN, 0, step_share(k, 115));
	capacity_pass(k, REPORTS_NS);
	use = capacity_status(k, k->c->pool[0])->capacity;
	if (use->used > use->usable)
		sim_fail(k->w, PROMISE_FREE, "the status shows more used than usable space");
}

static void await_narrowing(struct capacity *k)
{
	for (unsigned s = 0; !k->w->failed; s++) {
		const Pb__PoolStatus *pool = capacity_status(k, k->c->pool[0]);

		if (pool->capacity->narrowed_shards && !pool->degraded_pgs &&
		    pool->sealing->current && !pool->sealing->degraded_chunks)
			return;
		if (s == NARROWED_WITHIN_S)
			sim_fail(k->w, "liveness", "the chunks are not narrowed within %u s", s);
		capacity_pass(k, SIM_S);
	}
}

/* The rebuild spends the spare, so the larger shards need the space that the code could not use. */
static void lose_small_fault_set(struct capacity *k)
{
	uint64_t usable = step_share(k, 100);

	step_lose(k, 1U << 1);
	await_narrowing(k);
	if (step_share(k, 100) <= usable)
		sim_fail(k->w, PROMISE_FREE,
			 "the growth of narrow chunks comes out of the free space");
}

/* The pool then lacks a site, and must not count as full. */
static void lose_disks_of_site(struct capacity *k)
{
	struct sim_sds *site[] = {&k->c->sds[1], &k->c->sds[3]};

	sim_disk_pull(site[0]->disk[0], true);
	step_grow(k, 8);
	await_narrowing(k);
	sim_disk_pull(site[1]->disk[0], true);
	step_grow(k, 8);
	capacity_pass(k, REPORTS_NS);
	step_grow(k, 16);
	for (unsigned i = 0; i < 2 && !k->w->failed; i++) {
		sim_disk_pull(site[i]->disk[0], false);
		sim_sds_scan(site[i]);
	}
	step_await(k, sim_all_in_sync, "the resync of the site");
}

const struct regression regressions_of_sealing[] = {
	{.name = "sealed_pool_during_a_reboot",
	 .marks = {"sealed_data_is_overwritten_without_server"},
	 .shape = {.sdss = 3, .sealing = true},
	 .prepare = with_code,
	 .provoke = reboot_server},
	{.name = "sealed_pool_loses_a_disk",
	 .marks = {"smallest_unit_gets_shard_limit"},
	 .shape = {.sdss = 3, .disks = 2, .sealing = true},
	 .prepare = with_code,
	 .provoke = lose_disk},
	{.name = "sealed_pool_loses_servers",
	 .marks = {"narrow_chunks_outlast_failure"},
	 .shape = {.sdss = 3, .sealing = true},
	 .prepare = with_code,
	 .provoke = lose_server},
	{.name = "mirrors_fill_more_than_the_code_can",
	 .marks = {"mirrors_exceed_code_capacity"},
	 .shape = {.sdss = 4, .fault_sets = 3, .sealing = true},
	 .prepare = with_code,
	 .provoke = mirror_beyond_code},
	{.name = "narrow_chunks_on_unequal_fault_sets",
	 .marks = {"narrow_chunks_exceed_spare"},
	 .shape = {.sdss = 4, .fault_sets = 3, .sealing = true},
	 .prepare = with_sealed_data,
	 .provoke = lose_small_fault_set},
	{.name = "narrow_chunks_in_a_pool_without_a_site",
	 .marks = {"narrow_chunks_without_enough_units"},
	 .shape = {.sdss = 4, .sites = 2, .replicas = 3, .sealing = true},
	 .prepare = with_sealed_data,
	 .provoke = lose_disks_of_site},
	{0},
};
