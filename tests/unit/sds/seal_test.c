// SPDX-License-Identifier: MIT
/* A primary's scan, jobs and reports, with a real store and map but no peers. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/base/crc.h"
#include "common/base/gate.h"
#include "sds/core/store/retain.h"
#include "tests/unit/rule_switch.h"
#include "tests/unit/sds/floors.h"
#include "tests/unit/sds/seal_rig.h"

/* ------------------------------------------------------------ candidates */

static void chunks_become_due_oldest_first_and_a_write_resets_the_age(void **state)
{
	struct rig *r = *state;

	for (uint64_t chunk = 3; chunk > 0; chunk--) {
		write_chunk(r, chunk);
		run(r, 5);
	}
	run(r, AFTER_S - 20);
	assert_int_equal(use(r)->due, 0);
	write_chunk(r, 3);
	run(r, 20);
	assert_int_equal(use(r)->due, 2);
	assert_int_equal(use(r)->hot_bytes, 3 * ASH_CHUNK_BYTES);
	assert_int_equal(next(r, SEAL_OVERLAY)->chunk, 2);
}

static void a_failover_keeps_the_ages(void **state)
{
	struct rig *r = *state;

	r->x->row.primary = 1;
	new_row(r->x, ++r->version);
	write_chunk(r, CHUNK);
	run(r, AFTER_S + 2);
	assert_int_equal(report(r)->n_uses, 0);
	r->x->row.primary = 0;
	other_leaves(r->x, r->version + 1);
	publish(r);
	assert_int_equal(use(r)->due, 1);
}

static void a_request_covers_only_earlier_writes(void **state)
{
	struct rig *r = *state;

	write_chunk(r, 1);
	r->volume.seal_request = r->version + 1;
	publish(r);
	assert_int_equal(use(r)->request, r->version);
	write_chunk(r, 2);
	assert_int_equal(use(r)->requested, 1);
	write_chunk(r, 1);
	assert_int_equal(use(r)->requested, 0);
}

static void a_thick_or_opted_out_volume_is_unsealed(void **state)
{
	struct rig *r = *state;

	add_stub(r, 1, 7);
	write_chunk(r, 2);
	run(r, AFTER_S + 2);
	for (unsigned thick = 0; thick < 2; thick++) {
		r->volume.thin = !thick;
		r->volume.no_seal = !thick;
		publish(r);
		assert_int_equal(use(r)->due, 0);
		assert_int_equal(use(r)->to_unseal, 1);
		assert_int_equal(next(r, SEAL_RECODE)->chunk, 1);
	}
}

static void a_migration_unseals_only_in_the_target(void **state)
{
	Pb__MigrationTable table = PB__MIGRATION_TABLE__INIT;
	struct rig *r = *state;

	add_stub(r, CHUNK, 7);
	table.vtree = NODE;
	table.source = POOL;
	table.target = r->sealing.own_pool = POOL + 1;
	r->pool.table = &table;
	r->sealing.erasure_code = "";
	for (unsigned arrived = 0; arrived < r->x->row.replicas; arrived++) {
		publish(r);
		assert_int_equal(use(r)->to_unseal, 1);
		assert_null(next(r, SEAL_RECODE));
		r->device[arrived].pool = table.target;
	}
	publish(r);
	run(r, 2);
	assert_non_null(next(r, SEAL_RECODE));
}

/* The target's code may leave no place for one shard of the old code. */
static void a_paused_migration_recodes_only_for_a_drain(void **state)
{
	Pb__MigrationTable table = PB__MIGRATION_TABLE__INIT;
	Pb__Migration migration = PB__MIGRATION__INIT, *migrations = &migration;
	struct rig *r = *state;

	add_stub(r, CHUNK, 7);
	table.vtree = migration.vtree = NODE;
	table.source = table.target = migration.table = r->sealing.own_pool = POOL;
	migration.paused = true;
	r->pool.table = &table;
	r->pool.migrations = &migrations;
	r->pool.n_migrations = 1;
	r->sealing.erasure_code = "2+2";
	publish(r);
	assert_int_equal(use(r)->misplaced, 1);
	assert_null(next(r, SEAL_RECODE));
	r->device[5].leaving = true;
	publish(r);
	run(r, 2);
	assert_non_null(next(r, SEAL_RECODE));
}

static void a_wider_code_waits_for_enough_holders(void **state)
{
	struct rig *r = *state;

	add_stub(r, CHUNK, 7);
	r->sealing.erasure_code = "5+2";
	r->sds[6].up = false;
	publish(r);
	assert_int_equal(use(r)->misplaced, 1);
	assert_null(next(r, SEAL_RECODE));
	r->sds[6].up = true;
	publish(r);
	assert_int_equal(use(r)->due, 1);
	assert_non_null(next(r, SEAL_RECODE));
}

static void a_chunk_is_not_read_for_a_code_too_narrow_to_gain(void **state)
{
	struct rig *r = *state;

	fill(r->x, 1);
	for (unsigned first = 0; first < ASH_CHUNK_BLOCKS; first += BLOCKS)
		submit(r, (struct sds_store_op){.kind = SDS_STORE_WRITE,
						.node = NODE,
						.chunk = CHUNK,
						.first_block = first,
						.blocks = BLOCKS,
						.data = r->x->data,
						.crc = r->x->crc});
	for (unsigned i = 3; i < SERVERS; i++)
		r->sds[i].up = false;
	publish(r);
	run(r, AFTER_S + 5);
	assert_non_null(next(r, SEAL_OVERLAY));
	seal_dispatch(&r->x->s, r->x->w.now_ns);
	assert_null(next(r, SEAL_OVERLAY));
	assert_int_equal(r->x->s.seal->jobs, 0);
	assert_int_equal(use(r)->no_holder, 1);
}

/* It cannot be sealed, so a request that waited for it would never end. */
static void a_new_code_unseals_a_chunk_with_a_bad_block(void **state)
{
	struct rig *r = *state;

	add_stub(r, CHUNK, 7);
	submit(r, (struct sds_store_op){
			  .kind = SDS_STORE_BAD, .node = NODE, .chunk = CHUNK, .blocks = 1});
	r->sealing.erasure_code = "5+2";
	publish(r);
	assert_int_equal(use(r)->misplaced, 1);
	assert_int_equal(use(r)->due, 0);
	assert_int_equal(next(r, SEAL_RECODE)->chunk, CHUNK);
}

static void a_refused_write_makes_young_chunks_due(void **state)
{
	struct rig *r = *state;

	write_chunk(r, CHUNK);
	assert_int_equal(use(r)->due, 0);
	assert_true(seal_op_events.starved(&r->x->pg, NODE));
	assert_int_equal(use(r)->due, 1);
	assert_int_equal(use(r)->overwrites_delayed, 1);
	run(r, 30);
	assert_int_equal(use(r)->due, 0);
}

static void writes_do_not_wait_long_if_nothing_can_be_sealed(void **state)
{
	struct rig *r = *state;

	assert_true(seal_op_events.starved(&r->x->pg, NODE));
	run(r, 6);
	assert_false(seal_op_events.starved(&r->x->pg, NODE));
}

static void the_memory_limit_stops_only_new_stubs(void **state)
{
	struct rig *r = *state;

	add_stub(r, 2, 7);
	write_chunk(r, 1);
	write_chunk(r, 2);
	r->sealing.memory_bytes = 1;
	publish(r);
	run(r, AFTER_S + 2);
	assert_true(report(r)->memory_limited);
	assert_int_equal(r->x->dev.seal->work[SEAL_OVERLAY].queue.count, 1);
	assert_int_equal(next(r, SEAL_OVERLAY)->chunk, 2);
}

static void the_default_memory_limit_is_a_quarter_of_the_servers(void **state)
{
	struct rig *r = *state;
	struct sds_seal_stats held;

	add_stub(r, 2, 7);
	sds_store_seal_stats(r->x->dev.store, &held);
	assert_false(report(r)->memory_limited);
	assert_int_equal(r->stats.seal_memory_percent, 0);

	r->x->s.cfg.memory_bytes = 4 * 2 * held.entry_bytes;
	publish(r);
	assert_false(report(r)->memory_limited);
	assert_int_equal(r->stats.seal_memory_percent, 50);

	r->x->s.cfg.memory_bytes = 4 * held.entry_bytes;
	publish(r);
	assert_true(report(r)->memory_limited);
	assert_int_equal(r->stats.seal_memory_percent, 100);

	r->sealing.memory_bytes = 10 * held.entry_bytes;
	publish(r);
	assert_false(report(r)->memory_limited);
	assert_int_equal(r->stats.seal_memory_percent, 10);
}

/* ------------------------------------------------------------ missing shards */

static void the_most_exposed_chunk_is_repaired_first(void **state)
{
	struct rig *r = *state;

	for (uint64_t chunk = 0; chunk < 20; chunk++)
		add_stub(r, chunk, chunk == 11 ? 2 : 6);
	r->sds[5].up = r->sds[6].up = false;
	publish(r);
	assert_int_equal(use(r)->degraded, 20);
	assert_null(next(r, SEAL_REPAIR));

	r->device[5].shards_lost = r->device[6].shards_lost = true;
	publish(r);
	assert_int_equal(use(r)->to_repair, 20);
	assert_int_equal(use(r)->by_margin[0], 1);
	assert_int_equal(use(r)->by_margin[1], 19);
	assert_int_equal(next(r, SEAL_REPAIR)->chunk, 11);
	assert_int_equal(report(r)->as_of, r->version);
}

/* Return: whether a pass has begun within 0.3 s. */
static bool counts_again_soon(struct rig *r)
{
	struct seal_device *sd = r->x->dev.seal;
	uint64_t number = sd->pass.number;

	r->x->s.port->turn_ns = r->x->w.now_ns += 300 * MS;
	r->x->s.ticked = true;
	seal_tick(&r->x->s, r->x->w.now_ns);
	seal_scan_turn(&r->x->s, r->x->w.now_ns);
	return sd->pass.number != number;
}

static void a_short_repair_is_reported_before_the_next_count(void **state)
{
	struct rig *r = *state;
	struct seal_device *sd;

	add_stub(r, CHUNK, 7);
	report(r);
	sd = r->x->dev.seal;
	sd->pass.ended_ns = r->x->w.now_ns;
	sd->news = sd->work[SEAL_REPAIR].succeeded = true;
	assert_false(counts_again_soon(r));
	seal_report_end(&r->x->s, &r->stats);
	seal_report_begin(&r->x->dev, &r->stats, false);
	assert_true(counts_again_soon(r));
}

static void damage_is_remembered_for_as_long_as_its_stub(void **state)
{
	struct rig *r = *state;

	add_stub(r, CHUNK, 7);
	assert_true(seal_damage_add(&r->x->dev, NODE, CHUNK, SEAL + 1, 0x3f));
	assert_true(seal_damage_add(&r->x->dev, NODE, CHUNK, SEAL, 0x3));
	assert_int_equal(use(r)->to_repair, 1);
	assert_null(seal_damage_find(r->x->dev.seal, NODE, CHUNK, SEAL + 1));

	r->device[3].id = r->device[4].id = r->device[5].id = 0;
	publish(r);
	assert_int_equal(use(r)->lost, 1);
	assert_null(next(r, SEAL_REPAIR));
}

static void assert_survives(struct rig *r, unsigned servers, unsigned units,
			    uint64_t underprotected)
{
	const Pb__SealUse *u = use(r);

	assert_int_equal(u->survival->servers, servers);
	assert_int_equal(u->survival->units, units);
	assert_int_equal(u->underprotected, underprotected);
}

static void a_report_says_what_the_chunks_survive(void **state)
{
	struct rig *r = *state;

	add_stub(r, 1, 7);
	assert_survives(r, 2, 2, 0);
	r->sds[4].fault_set = r->sds[5].fault_set = 99;
	publish(r);
	assert_survives(r, 2, 1, 1);
	r->sealing.shards_per_fault_set = 2;
	publish(r);
	assert_survives(r, 2, 1, 0);
	r->sds[1].up = false;
	publish(r);
	assert_survives(r, 1, 0, 0);
	r->sealing.erasure_code = "8+2";
	publish(r);
	assert_int_equal(use(r)->narrowed_bytes, ASH_CHUNK_BYTES / 2 / 4);
}

static unsigned holders_of_lost_chunks(struct rig *r)
{
	const Pb__SealReport *sent = report(r);
	unsigned count = 0;

	for (size_t i = 0; i < sent->n_named; i++)
		count += sent->named[i]->of_lost;
	return count;
}

static void a_chunk_with_damaged_shards_is_lost_only_after_a_salvage(void **state)
{
	struct rig *r = *state;

	add_stub(r, CHUNK, 7);
	assert_true(seal_damage_add(&r->x->dev, NODE, CHUNK, SEAL, 0x7));
	assert_int_equal(use(r)->lost, 0);
	assert_int_equal(use(r)->by_margin[0], 1);
	assert_int_equal(holders_of_lost_chunks(r), 0);
	assert_non_null(next(r, SEAL_REPAIR));
	seal_damage_salvaged(&r->x->dev, NODE, CHUNK, SEAL);
	assert_int_equal(use(r)->lost, 1);
	assert_int_equal(holders_of_lost_chunks(r), 6);
	assert_null(next(r, SEAL_REPAIR));
	run(r, 30);
	assert_non_null(next(r, SEAL_REPAIR));
	seal_damage_clear(r->x->dev.seal, NODE, CHUNK, SEAL, 0x7);
	assert_int_equal(holders_of_lost_chunks(r), 0);
}

static void shards_leave_a_draining_device_and_a_crowded_fault_set(void **state)
{
	struct rig *r = *state;

	add_stub(r, 1, 7);
	add_stub(r, 2, 6);
	r->device[6].leaving = true;
	publish(r);
	assert_int_equal(use(r)->to_move, 1);
	assert_int_equal(next(r, SEAL_MOVE)->chunk, 2);

	r->device[6].leaving = false;
	r->sds[4].fault_set = r->sds[5].fault_set = 99;
	publish(r);
	assert_int_equal(use(r)->misplaced, 1);
	assert_int_equal(report(r)->most_per_unit, 2);
	assert_int_equal(next(r, SEAL_MOVE)->chunk, 1);
	assert_int_equal(use(r)->degraded, 0);

	r->sds[3].fault_set = 99; /* more than the parity covers */
	publish(r);
	assert_int_equal(use(r)->degraded, 1);
	assert_int_equal(next(r, SEAL_REPAIR)->chunk, 1);
}

static void a_recheck_is_not_done_before_the_shards_are_verified(void **state)
{
	struct rig *r = *state;

	add_stub(r, 1, 7);
	add_stub(r, 2, 6);
	r->device[6].recheck = r->version + 1;
	publish(r);
	assert_int_equal(report(r)->rechecked, 0);
	seal_recheck_advance(&r->x->dev, r->x->w.now_ns);
	assert_int_equal(r->x->dev.seal->work[SEAL_VERIFY].queue.count, 1);
	assert_int_equal(next(r, SEAL_VERIFY)->chunk, 2);
	seal_recheck_advance(&r->x->dev, r->x->w.now_ns);
	assert_int_equal(report(r)->rechecked, 0);

	seal_queue_pop(&r->x->dev.seal->work[SEAL_VERIFY].queue);
	seal_recheck_advance(&r->x->dev, r->x->w.now_ns);
	assert_int_equal(report(r)->rechecked, r->version);
}

/* Plays the jobs of a recheck. Return: how many stubs they have verified. */
static unsigned finish_recheck(struct rig *r)
{
	struct seal_queue *queue = &r->x->dev.seal->work[SEAL_VERIFY].queue;
	unsigned verified = 0;

	seal_recheck_advance(&r->x->dev, r->x->w.now_ns);
	for (; queue->count; verified++)
		seal_queue_pop(queue);
	seal_recheck_advance(&r->x->dev, r->x->w.now_ns);
	return verified;
}

static void a_restarted_holder_is_rechecked_until_the_cluster_is_upgraded(void **state)
{
	struct rig *r = *state;

	add_stub(r, 1, 7);
	add_stub(r, 2, 6);
	sds_store_mark(r->x->dev.store, 2);
	assert_true(sds_store_equal(r->x->dev.store, sds_twin(NODE), 2, 2));
	assert_int_equal(use(r)->survival->servers, 2);
	for (unsigned upgraded = 0; upgraded < 2; upgraded++) {
		r->system.features |= upgraded ? ASH_GATE_TAGGED_CHECKSUMS : 0;
		r->device[6].incarnation++;
		publish(r);
		assert_int_equal(use(r)->survival->servers, upgraded ? 2 : 1);
		assert_int_equal(finish_recheck(r), !upgraded);
		assert_int_equal(use(r)->survival->servers, 2);
	}
}

static void the_reseal_for_tags_waits_for_a_recheck(void **state)
{
	struct rig *r = *state;

	add_stub(r, CHUNK, 7);
	r->system.features |= ASH_GATE_TAGGED_CHECKSUMS;
	r->device[1].recheck = r->version + 1;
	publish(r);
	assert_int_equal(use(r)->due, 0);
	assert_int_equal(finish_recheck(r), 1);
	assert_int_equal(use(r)->due, 1);
}

static void recent_shards_are_verified_when_their_holder_returns(void **state)
{
	struct rig *r = *state;
	const struct seal_queue *queue;

	r->system.features |= ASH_GATE_TAGGED_CHECKSUMS; /* or all shards are rechecked */
	add_stub(r, 1, 7);
	add_stub(r, 2, 6);
	report(r);
	queue = &r->x->dev.seal->work[SEAL_VERIFY].queue;
	assert_int_equal(queue->count, 0);
	r->sds[6].up = false;
	publish(r);
	report(r);
	assert_int_equal(queue->count, 0);
	sds_store_mark(r->x->dev.store, 2);
	assert_true(sds_store_equal(r->x->dev.store, sds_twin(NODE), 2, 2));
	r->sds[6].up = true;
	r->device[6].incarnation++;
	publish(r);
	report(r);
	assert_int_equal(queue->count, 1);
	assert_int_equal(next(r, SEAL_VERIFY)->chunk, 2);
}

static bool stays_dirty(struct rig *r)
{
	struct sds_chunk_info info;

	sds_store_mark(r->x->dev.store, 2);
	r->x->pg.equal = 2;
	r->x->dev.equal_ns = 1;
	equal_tick(&r->x->s, r->x->w.now_ns);
	assert_true(sds_store_lookup(r->x->dev.store, sds_twin(NODE), 1, &info));
	return info.unsettled;
}

static void a_stub_stays_dirty_while_a_holder_is_away(void **state)
{
	struct rig *r = *state;

	equal_init(&r->x->s);
	add_stub(r, 1, 7);
	r->sds[1].up = false;
	publish(r);
	assert_true(stays_dirty(r));
	r->sds[1].up = true;
	publish(r);
	assert_false(stays_dirty(r));
}

/* ------------------------------------------------------------ jobs and reports */

static void a_report_waits_for_the_commits_of_older_maps(void **state)
{
	struct rig *r = *state;
	struct seal_job *job = start_seal_job(r);

	assert_true(seal_job_may_seal(job));
	r->volume.no_seal = true;
	publish(r);
	assert_true(report(r)->as_of < r->version);
	seal_job_end(job, 0);
	assert_int_equal(report(r)->as_of, r->version);
}

static void a_commit_obeys_the_newest_map(void **state)
{
	struct rig *r = *state;
	struct seal_job *job = start_seal_job(r);

	r->volume.no_seal = true;
	publish(r);
	assert_false(seal_job_may_seal(job));
	r->volume.no_seal = false;
	r->device[2].leaving = true;
	publish(r);
	assert_false(seal_job_may_seal(job));
	r->device[2].leaving = false;
	r->device[2].recheck = r->version + 1;
	publish(r);
	assert_false(seal_job_may_seal(job));
	r->device[2].recheck = 0;
	publish(r);
	assert_true(seal_job_may_seal(job));
}

static void a_repair_preempts_a_seal_that_waits(void **state)
{
	struct rig *r = *state;
	struct seal_job *job = start_seal_job(r);

	job->phase = JOB_WAIT;
	job->request.work = ASH_SHARD_SEAL;
	add_stub(r, CHUNK, 7);
	r->sds[5].up = false;
	r->device[5].shards_lost = true;
	publish(r);
	run(r, 2);
	seal_dispatch(&r->x->s, r->x->w.now_ns);
	job = seal_job_find(&r->x->s, NODE, CHUNK);
	assert_int_equal(job->kind, SEAL_REPAIR);
	assert_int_equal(job->stub.device[5], 7);
}

/* Return: how many moves have started. */
static unsigned start_moves(struct rig *r)
{
	unsigned started;

	seal_dispatch(&r->x->s, r->x->w.now_ns);
	started = seal_jobs_of(&r->x->dev, SEAL_MOVE);
	for (unsigned i = 0; i < SEAL_JOBS; i++)
		if (r->x->s.seal->job[i])
			seal_job_end(r->x->s.seal->job[i], -ESTALE);
	return started;
}

/* Each of 7 primaries may move 2% / 7 of 50 MiB per second: a shard of 128 KiB in 0.9 s. */
static void shedding_is_paced_but_a_drain_is_not(void **state)
{
	struct rig *r = *state;

	for (uint64_t chunk = 1; chunk <= 3; chunk++)
		add_stub(r, chunk, 7);
	r->device[5].capacity = 50 << 20;
	r->device[5].shed_shards = true;
	publish(r);
	run(r, 2);
	assert_int_equal(start_moves(r), 1);
	assert_int_equal(start_moves(r), 0);
	run(r, 1);
	assert_int_equal(start_moves(r), 1);

	r->device[5].leaving = true;
	publish(r);
	run(r, 2);
	assert_int_equal(start_moves(r), 3);
}

/* Return: whether the chunk's job goes on after a write during its encoding. */
static bool outlasts_write(struct rig *r)
{
	struct seal_job *job;

	seal_dispatch(&r->x->s, r->x->w.now_ns);
	job = seal_job_find(&r->x->s, NODE, CHUNK);
	assert_non_null(job);
	while (job->phase != JOB_ENCODE) {
		if (!ash_timers_run(r->x->s.port->timers, r->x->w.now_ns))
			assert_true(simworld_step(&r->x->w));
	}
	job->task.changed = true;
	seal_job_encode(job);
	if (!seal_job_find(&r->x->s, NODE, CHUNK))
		return false;
	seal_job_end(job, -ESTALE);
	return true;
}

static void a_write_cancels_a_first_seal_but_not_a_recode(void **state)
{
	struct sds_stub stub = {.visible = {1},
				.seal = SEAL,
				.k = 1,
				.m = 1,
				.device = {1, 2},
				.frame_sectors = {9}};
	struct rig *r = *state;

	r->x->w.port.bufs = ash_bufs_new(32U << 20);
	write_chunk(r, CHUNK);
	run(r, AFTER_S + 2);
	assert_false(outlasts_write(r));
	submit(r, (struct sds_store_op){.kind = SDS_STORE_STUB,
					.node = sds_twin(NODE),
					.chunk = CHUNK,
					.stub = &stub});
	run(r, 4);
	assert_true(outlasts_write(r));
}

/* Encodes the chunk for a recode that gains nothing. Return: the phase that follows. */
static enum seal_phase recode(struct rig *r)
{
	static uint32_t crc[ASH_CHUNK_BLOCKS];
	struct seal_job *job = start_seal_job(r);
	enum seal_phase phase;

	job->kind = SEAL_RECODE;
	assert_true(sds_store_stub(r->x->dev.store, NODE, CHUNK, &job->old));
	memset(job->input.data, 7, ASH_CHUNK_BYTES);
	for (unsigned i = 0; i < ASH_CHUNK_BLOCKS; i++)
		crc[i] = ash_crc32c(job->input.data, ASH_BLOCK_BYTES);
	job->encoder = (struct shard_encoder){.data = job->input.data,
					      .crc = crc,
					      .k = 1,
					      .m = 1,
					      .seal = SEAL + 1,
					      .area = seal_job_area(job)};
	memset(job->encoder.blocks, 0xff, sizeof(job->encoder.blocks));
	for (job->phase = JOB_ENCODE; job->phase == JOB_ENCODE;)
		seal_job_encode(job);
	phase = job->phase;
	if (phase == JOB_SHARDS)
		seal_job_end(job, -ESTALE);
	while (seal_job_find(&r->x->s, NODE, CHUNK))
		if (!ash_timers_run(r->x->s.port->timers, r->x->w.now_ns))
			assert_true(simworld_step(&r->x->w));
	return phase;
}

static void a_recode_that_finds_no_room_for_mirrors_takes_its_reserved_shards(void **state)
{
	struct rig *r = *state;

	r->x->w.port.bufs = ash_bufs_new(32U << 20);
	add_stub(r, CHUNK, 7);
	r->sealing.erasure_code = "1+1";
	publish(r);
	floors_keep(r->x->dev.store, FLOOR_ALL);
	assert_int_equal(recode(r), JOB_STEP);
	assert_int_equal(recode(r), JOB_SHARDS);
}

static void a_last_replica_unseals_nothing_while_the_other_is_back(void **state)
{
	struct rig *r = *state;

	r->x->w.port.bufs = ash_bufs_new(32U << 20);
	add_stub(r, CHUNK, 7);
	floors_keep(r->x->dev.store, FLOOR_ALL); /* ends the job that begins */
	other_leaves(r->x, EPOCH + 1);
	for (unsigned down = 0; down < 2; down++) {
		r->device[1].state =
			down ? PB__DEVICE_STATE__DEVICE_DOWN : PB__DEVICE_STATE__DEVICE_UP;
		publish(r);
		seal_job_unseal(start_seal_job(r));
		assert_int_equal(r->x->s.seal->jobs, down);
	}
	while (r->x->s.seal->jobs)
		if (!ash_timers_run(r->x->s.port->timers, r->x->w.now_ns))
			assert_true(simworld_step(&r->x->w));
}

static void a_report_is_void_while_a_pg_is_not_ready(void **state)
{
	struct rig *r = *state;

	r->x->pg.blocked = true;
	assert_int_equal(report(r)->as_of, 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		TEST(chunks_become_due_oldest_first_and_a_write_resets_the_age),
		TEST(a_failover_keeps_the_ages),
		TEST(a_request_covers_only_earlier_writes),
		TEST(a_thick_or_opted_out_volume_is_unsealed),
		TEST(a_migration_unseals_only_in_the_target),
		TEST(a_paused_migration_recodes_only_for_a_drain),
		TEST(a_wider_code_waits_for_enough_holders),
		TEST(a_chunk_is_not_read_for_a_code_too_narrow_to_gain),
		TEST(a_new_code_unseals_a_chunk_with_a_bad_block),
		TEST(a_refused_write_makes_young_chunks_due),
		TEST(writes_do_not_wait_long_if_nothing_can_be_sealed),
		TEST(the_memory_limit_stops_only_new_stubs),
		TEST(the_default_memory_limit_is_a_quarter_of_the_servers),
		TEST(the_most_exposed_chunk_is_repaired_first),
		TEST(a_short_repair_is_reported_before_the_next_count),
		TEST(damage_is_remembered_for_as_long_as_its_stub),
		TEST(a_report_says_what_the_chunks_survive),
		TEST(a_chunk_with_damaged_shards_is_lost_only_after_a_salvage),
		TEST(shards_leave_a_draining_device_and_a_crowded_fault_set),
		TEST(a_recheck_is_not_done_before_the_shards_are_verified),
		TEST(a_restarted_holder_is_rechecked_until_the_cluster_is_upgraded),
		TEST(the_reseal_for_tags_waits_for_a_recheck),
		TEST(recent_shards_are_verified_when_their_holder_returns),
		TEST(a_stub_stays_dirty_while_a_holder_is_away),
		TEST(a_report_waits_for_the_commits_of_older_maps),
		TEST(a_commit_obeys_the_newest_map),
		TEST(a_repair_preempts_a_seal_that_waits),
		TEST(shedding_is_paced_but_a_drain_is_not),
		TEST(a_write_cancels_a_first_seal_but_not_a_recode),
		TEST(a_recode_that_finds_no_room_for_mirrors_takes_its_reserved_shards),
		TEST(a_last_replica_unseals_nothing_while_the_other_is_back),
		TEST(a_report_is_void_while_a_pg_is_not_ready),
	};

	if (argc > 1 && !disable_rule(argv[1]))
		return 2;
	return cmocka_run_group_tests(tests, NULL, NULL);
}
