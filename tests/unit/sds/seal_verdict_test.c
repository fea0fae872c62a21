// SPDX-License-Identifier: MIT
/* A primary's verdicts on the shards that holders ask about. */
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

static enum ash_shard_verdict ask(struct rig *r, uint64_t seal, uint32_t holder, uint64_t gen)
{
	struct shard_claim claim = {
		.layer = NODE, .chunk = CHUNK, .seal = seal, .gen = gen, .holder = holder};

	return seal_judge(&r->x->s, &claim);
}

static enum ash_shard_verdict ask_about_orphan(struct rig *r)
{
	return ask(r, SEAL + 1, 1, EPOCH);
}

static void only_the_named_shard_is_live(void **state)
{
	struct rig *r = *state;

	assert_int_equal(ask(r, SEAL, 1, EPOCH), ASH_SHARD_DEAD);
	add_stub(r, CHUNK, 7);
	assert_int_equal(ask(r, SEAL, 1, EPOCH), ASH_SHARD_LIVE);
	assert_int_equal(ask(r, SEAL, 2, EPOCH), ASH_SHARD_DEAD);
	assert_int_equal(ask_about_orphan(r), ASH_SHARD_DEAD);
}

/* A holder frees a shard at the second of two dead verdicts that are SHARD_CONFIRM_NS apart. */
static void no_second_verdict_comes_before_the_label(void **state)
{
	struct rig *r = *state;

	add_stub(r, CHUNK, 7);
	assert_int_equal(ask_about_orphan(r), ASH_SHARD_DEAD);
	r->x->s.port->turn_ns = r->x->w.now_ns += SHARD_CONFIRM_NS;
	assert_int_equal(ask_about_orphan(r), ASH_SHARD_UNSURE);
	assert_int_equal(ask(r, SEAL, 1, EPOCH), ASH_SHARD_LIVE);
	for (unsigned steps = 0; sds_store_label_lag_ns(r->x->dev.store); steps++) {
		assert_true(steps < 1000);
		sds_store_pulse(r->x->dev.store);
		assert_int_equal(ask_about_orphan(r), ASH_SHARD_UNSURE); /* also during the write */
		if (!simworld_step(&r->x->w))
			r->x->s.port->turn_ns = r->x->w.now_ns += 100 * MS;
	}
	assert_int_equal(ask_about_orphan(r), ASH_SHARD_DEAD);
}

static void a_later_generation_is_not_judged(void **state)
{
	assert_int_equal(ask(*state, SEAL, 1, EPOCH + 1), ASH_SHARD_UNSURE);
}

static void a_chunk_with_a_job_is_not_judged(void **state)
{
	struct seal_job *job = start_seal_job(*state);

	assert_int_equal(ask_about_orphan(*state), ASH_SHARD_UNSURE);
	seal_job_end(job, -ECANCELED);
	assert_int_equal(ask_about_orphan(*state), ASH_SHARD_DEAD);
}

static void a_chunk_with_a_change_in_flight_is_not_judged(void **state)
{
	struct rig *r = *state;

	begin_change(r->x, 0, 1)->range.node = chain_lock_key(&r->x->s, NODE);
	assert_int_equal(ask_about_orphan(r), ASH_SHARD_UNSURE);
}

static void a_new_primary_judges_only_when_it_is_ready(void **state)
{
	struct rig *r = *state;

	r->x->pg.ready_ns = UINT64_MAX;
	pg_enter(&r->x->pg, PG_AWAITING_LEASES);
	assert_int_equal(ask_about_orphan(r), ASH_SHARD_UNSURE);
	end_startup(r->x);
	assert_int_equal(ask_about_orphan(r), ASH_SHARD_DEAD);
	r->x->row.primary = 1;
	third_copy(r->x, ASH_REPLICA_IN_SYNC, EPOCH + 1);
	assert_int_equal(ask_about_orphan(r), ASH_SHARD_UNSURE);
	r->x->row.primary = 0;
	other_leaves(r->x, EPOCH + 2);
	assert_int_equal(ask_about_orphan(r), ASH_SHARD_UNSURE);
}

static void a_primary_whose_change_failed_does_not_judge(void **state)
{
	struct rig *r = *state;

	pg_leave(&r->x->pg);
	assert_int_equal(ask_about_orphan(r), ASH_SHARD_UNSURE);
}

static void a_last_replica_frees_shards_only_if_space_is_short(void **state)
{
	struct rig *r = *state;

	add_stub(r, CHUNK, 7);
	other_leaves(r->x, EPOCH + 1);
	assert_int_equal(ask_about_orphan(r), ASH_SHARD_UNSURE);
	floors_set(r->x->dev.store, (struct floors){.pressure = FLOOR_ALL});
	assert_int_equal(ask_about_orphan(r), ASH_SHARD_DEAD);
	assert_int_equal(ask(r, SEAL, 1, EPOCH), ASH_SHARD_LIVE);
}

/* The primary of a tiered pool never feels the pressure of its cold pool. */
static void a_full_holder_keeps_no_shards_for_a_stale_replica(void **state)
{
	Pb__HeartbeatReply reply = PB__HEARTBEAT_REPLY__INIT;
	uint64_t free_bytes = 100 << 20;
	struct rig *r = *state;
	uint32_t number = 2;

	r->device[1].capacity = 1 << 30;
	publish(r);
	other_leaves(r->x, EPOCH + 2);
	reply.holder_numbers = &number;
	reply.holder_free_bytes = &free_bytes;
	reply.n_holder_numbers = reply.n_holder_free_bytes = 1;
	shard_heartbeat_reply(&r->x->s, &reply);
	assert_int_equal(ask(r, SEAL, number, EPOCH), ASH_SHARD_UNSURE);
	free_bytes = 10 << 20;
	shard_heartbeat_reply(&r->x->s, &reply);
	assert_int_equal(ask(r, SEAL, number, EPOCH), ASH_SHARD_DEAD);
}

static void shards_stay_for_a_stale_replica_unless_space_is_short(void **state)
{
	struct rig *r = *state;

	third_copy(r->x, ASH_REPLICA_ABSENT, EPOCH + 1);
	r->x->row.replica[2].left_gen = EPOCH + 1;
	new_row(r->x, EPOCH + 2);
	assert_int_equal(ask_about_orphan(r), ASH_SHARD_UNSURE);
	/* It may have been promotable until the row's last change, but no longer. */
	assert_int_equal(ask(r, SEAL, 1, EPOCH + 1), ASH_SHARD_UNSURE);
	assert_int_equal(ask(r, SEAL, 1, EPOCH + 2), ASH_SHARD_DEAD);
	floors_set(r->x->dev.store, (struct floors){.pressure = FLOOR_ALL});
	assert_int_equal(ask_about_orphan(r), ASH_SHARD_DEAD);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		TEST(only_the_named_shard_is_live),
		TEST(no_second_verdict_comes_before_the_label),
		TEST(a_later_generation_is_not_judged),
		TEST(a_chunk_with_a_job_is_not_judged),
		TEST(a_chunk_with_a_change_in_flight_is_not_judged),
		TEST(a_new_primary_judges_only_when_it_is_ready),
		TEST(a_primary_whose_change_failed_does_not_judge),
		TEST(a_last_replica_frees_shards_only_if_space_is_short),
		TEST(a_full_holder_keeps_no_shards_for_a_stale_replica),
		TEST(shards_stay_for_a_stale_replica_unless_space_is_short),
	};

	if (argc > 1 && !disable_rule(argv[1]))
		return 2;
	return cmocka_run_group_tests(tests, NULL, NULL);
}
