// SPDX-License-Identifier: MIT
/* Holders: which are chosen, what they accept, and when they free a shard. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "tests/sim/selftest/shard_rig.h"
#include "tests/unit/rule_switch.h"
#include "tests/unit/sds/floors.h"

#define ALL 0x3fu /* of 4+2 */
#define QUIET_NS (20 * SIM_S)

static struct sds *primary(void)
{
	return rig->node[0].s;
}

/* ------------------------------------------------------------ freeing */

static void seal_and_confirm(void)
{
	seal(SAMPLE_TEXT, 4, 2);
	run_for(QUIET_NS);
	assert_int_equal(rig->claims, 6);
	assert_int_equal(shards_held(), 6);
	rig->verdict = ASH_SHARD_DEAD;
	run_for(QUIET_NS);
	assert_int_equal(rig->claims, 6);
}

static void hint(unsigned positions)
{
	shard_hint(primary(), LAYER, CHUNK, &rig->stub, positions);
	sim_proc_kick(rig->node[0].p);
}

static void orphans_are_kept_until_the_primary_is_sure(void **state)
{
	rig->verdict = ASH_SHARD_UNSURE;
	encode(SAMPLE_TEXT, 4, 2);
	assert_int_equal(put(1 << 3), 0);
	run_until(rig->claims == 5);
	assert_true(holds(3));
	assert_true(rig->claim.layer == LAYER && rig->claim.chunk == CHUNK &&
		    rig->claim.seal == rig->stub.seal && rig->claim.gen == GEN &&
		    rig->claim.holder == 4 && rig->claim.position == 3 && !rig->claim.damaged);
	rig->verdict = ASH_SHARD_DEAD;
	run_until(!holds(3));
}

/* As after a crash in which the primary's disk has lost the record of a new stub. */
static void a_verdict_that_is_revoked_within_a_second_frees_nothing(void **state)
{
	seal_and_confirm();
	hint(1);
	run_until(rig->claims == 7);
	run_for(1200 * SIM_MS);
	rig->verdict = ASH_SHARD_LIVE;
	run_for(QUIET_NS);
	assert_int_equal(shards_held(), 6);
}

static void a_full_holder_needs_the_second_verdict_too(void **state)
{
	seal_and_confirm();
	floors_keep(rig->node[1].dev->store, FLOOR_ALL);
	hint(1 << 1);
	run_until(!holds(1));
	assert_int_equal(rig->claims, 8);
}

static void a_hint_frees_just_its_shards(void **state)
{
	seal_and_confirm();
	hint(1 | 1 << 2);
	run_for(QUIET_NS);
	each_position(i, ALL)
		assert_int_equal(holds(i), i != 0 && i != 2);
}

static void a_lost_hint_is_made_up_for(void **state)
{
	seal_and_confirm();
	cut_off(2, true);
	hint(ALL);
	run_for(QUIET_NS);
	assert_int_equal(shards_held(), 1);
	cut_off(2, false);
	run_until(!shards_held());
}

static void a_new_generation_has_shards_checked_again(void **state)
{
	seal_and_confirm();
	rig->row.gen = rig->version + 1;
	rig_publish();
	run_until(!shards_held());
}

static void a_scrub_has_shards_checked_again(void **state)
{
	Pb__Scrub scrub = PB__SCRUB__INIT;

	seal_and_confirm();
	scrub.run = 1;
	rig->pool.scrub = &scrub;
	rig_publish();
	run_until(!shards_held());
}

/* The primary has answered, but the holder's question stays open for a second. */
static void delay_an_answer(unsigned node, enum ash_shard_verdict verdict)
{
	unsigned claims = rig->claims;

	rig->verdict = verdict;
	sim_net_hold(&rig->fabric, &rig->host[0], &rig->host[node], rig->w.now + 1500 * SIM_MS);
	run_until(rig->claims > claims);
}

/* Node 2 makes the request, so that it overtakes the answer of node 0. */
static struct shard_request *request_elsewhere(void)
{
	sim_proc_kick(rig->node[2].p);
	return request(ASH_SHARD_SEAL);
}

static void connect_and_put_one(void)
{
	encode(SAMPLE_TEXT, 4, 2);
	assert_int_equal(put(1 << 1), 0);
	run_for(QUIET_NS);
	assert_int_equal(put(1 << 1), 0);
}

static void a_put_voids_a_late_answer(void **state)
{
	connect_and_put_one();
	delay_an_answer(1, ASH_SHARD_DEAD);
	rig->verdict = ASH_SHARD_LIVE;
	shard_put(rig->node[2].s, request_elsewhere(), &rig->stub, 1 << 1, GEN + 7,
		  rig->sample->area);
	assert_int_equal(wait_done(), 0);
	run_for(QUIET_NS);
	assert_true(holds(1));
	assert_int_equal(rig->claim.gen, GEN + 7);
}

static void a_hint_voids_a_late_answer(void **state)
{
	connect_and_put_one();
	delay_an_answer(1, ASH_SHARD_LIVE);
	rig->verdict = ASH_SHARD_DEAD;
	sim_proc_kick(rig->node[2].p);
	shard_hint(rig->node[2].s, LAYER, CHUNK, &rig->stub, 1 << 1);
	run_until(!holds(1));
}

static void more_orphans_than_one_batch_are_freed(void **state)
{
	rig->verdict = ASH_SHARD_UNSURE;
	encode(SAMPLE_ZEROS, 1, 1);
	for (unsigned i = 0; i < 300; i++) {
		rig->stub.seal++;
		assert_int_equal(put(3), 0);
	}
	assert_int_equal(shards_held(), 600);
	rig->verdict = ASH_SHARD_DEAD;
	run_until(!shards_held());
}

static void known_damage_is_reported_with_the_checks(void **state)
{
	encode(SAMPLE_TEXT, 4, 2);
	assert_int_equal(put(1 << 1), 0);
	run_for(QUIET_NS);
	corrupt(1, 0);
	shard_verify(primary(), request(ASH_SHARD_SCRUB), &rig->stub, 1 << 1);
	assert_int_equal(wait_done(), 0);
	run_until(rig->claim.damaged);
}

/* ------------------------------------------------------------ admission */

static void a_leaving_device_serves_reads_and_refuses_puts(void **state)
{
	seal(SAMPLE_TEXT, 4, 2);
	rig->device[1].leaving = true;
	rig_publish();
	assert_int_equal(read_blocks(0, ASH_CHUNK_BLOCKS), 0);
	assert_int_equal(shard_degraded_reads(primary()), 0);
	encode(SAMPLE_TEXT, 4, 2);
	assert_int_equal(put(ALL), -EAGAIN);
	assert_int_equal(rig->request.failed, 1 << 1);
	assert_false(holds(1));
}

static int put_as(enum ash_shard_work work)
{
	rig->stub.seal++;
	shard_put(primary(), request(work), &rig->stub, 1 << 1, GEN, rig->sample->area);
	return wait_done();
}

static void only_repairs_and_urgent_seals_take_the_spare(void **state)
{
	encode(SAMPLE_RANDOM, 1, 1);
	floors_keep(rig->node[1].dev->store, FLOOR_ALL);
	assert_int_equal(put_as(ASH_SHARD_SEAL), -EAGAIN);
	assert_int_equal(put_as(ASH_SHARD_MOVE), -EAGAIN);
	assert_int_equal(put_as(ASH_SHARD_URGENT), 0);
	assert_int_equal(put_as(ASH_SHARD_REPAIR), 0);
}

static void the_memory_limit_stops_seals_but_not_repairs(void **state)
{
	Pb__Sealing sealing = PB__SEALING__INIT;

	seal(SAMPLE_TEXT, 4, 2);
	sealing.memory_bytes = 1;
	rig->pool.sealing = &sealing;
	rig_publish();
	assert_int_equal(put_as(ASH_SHARD_URGENT), -EAGAIN);
	assert_int_equal(put_as(ASH_SHARD_REPAIR), 0);
}

static void a_tombstone_waits_for_puts_and_none_follows(void **state)
{
	const struct sds_dev *dev = rig->node[1].dev;

	encode(SAMPLE_TEXT, 4, 2);
	shard_put(primary(), request(ASH_SHARD_SEAL), &rig->stub, 1 << 1, GEN, rig->sample->area);
	run_until(dev->ops);
	rig->deleted = true;
	rig_publish();
	assert_true(shard_layer_busy(dev, LAYER));
	assert_false(shard_layer_busy(dev, LAYER + 1));
	assert_int_equal(shard_puts_running(dev), 1);
	assert_int_equal(wait_done(), 0);
	assert_false(shard_layer_busy(dev, LAYER));
	assert_int_equal(put(ALL), -EAGAIN);
	assert_int_equal(shards_held(), 1);
}

/* A primary with an old map may still read the layer. */
static void the_shards_of_a_deleted_layer_do_not_count_as_lost(void **state)
{
	encode(SAMPLE_TEXT, 4, 2);
	assert_int_equal(read_blocks(0, 1), -ENODATA);
	rig->deleted = true;
	rig_publish();
	rig->damaged = 0;
	assert_int_equal(read_blocks(0, 1), -EAGAIN);
	assert_int_equal(rig->damaged, 0);
}

static void note_freed(struct sds_shard_op *op, int err)
{
	assert_int_equal(err, 0);
	*(bool *)op->owner = true;
}

static void a_shard_that_is_deleted_under_a_queued_read_is_not_lost(void **state)
{
	struct sds_dev *dev = rig->node[1].dev;
	const uint64_t blocks[4] = {0, 1 << 17};
	bool freed = false;
	struct sds_shard_op op = {.kind = SDS_SHARD_FREE, .done = note_freed, .owner = &freed};

	seal(SAMPLE_RANDOM, 4, 2);
	dev->queue.paused = true;
	shard_read(primary(), request(ASH_SHARD_CLIENT), &rig->stub, blocks, 0, rig->data,
		   rig->crc);
	run_until(dev->queue.queued);
	rig->deleted = true;
	rig_publish();
	op.key = (struct sds_shard_key){LAYER, CHUNK, rig->stub.seal, 1};
	sds_store_shard_submit(dev->store, &op);
	run_until(freed);
	dev->queue.paused = false;
	assert_int_equal(wait_done(), 0); /* from the other shards */
	assert_int_equal(rig->request.failed, 1 << 1);
	assert_int_equal(rig->damaged, 0);
}

static void count_success(struct shard_request *r, int status)
{
	assert_int_equal(status, 0);
	++*(unsigned *)r->owner;
}

/* Return: the seconds that 16 puts of 260 KiB take, while a client reads from the same device. */
static uint64_t seconds_for_puts(enum ash_shard_work work)
{
	struct shard_request requests[16];
	struct sds_stub stub = rig->stub;
	uint64_t begun_ns = rig->w.now;
	unsigned done = 0;

	for (unsigned i = 0; i < 16; i++) {
		requests[i] = (struct shard_request){
			.layer = LAYER, .work = work, .done = count_success, .owner = &done};
		stub.seal = sim_rand(&rig->w);
		shard_put(primary(), &requests[i], &stub, 1 << 1, GEN, rig->sample->area);
	}
	while (done < 16) {
		assert_int_equal(read_blocks(81, 1), 0);
		run_for(100 * SIM_MS);
		/* The others wait at the primary. */
		assert_in_range(shard_puts_running(rig->node[1].dev), 0, 2);
	}
	assert_int_equal(shard_degraded_reads(primary()), 0);
	return (rig->w.now - begun_ns) / SIM_S;
}

static void background_work_follows_the_holders_policies(void **state)
{
	Pb__Policy rebuild = PB__POLICY__INIT, rebalance = PB__POLICY__INIT;

	seal(SAMPLE_RANDOM, 4, 2);
	rebuild.kind = rebalance.kind = PB__POLICY_KIND__POLICY_FAVOR_APP;
	rebuild.concurrent_per_device = rebalance.concurrent_per_device = 1;
	rebuild.bw_kib_per_s = 520;
	rebalance.bw_kib_per_s = 260;
	rig->pool.rebuild = &rebuild;
	rig->pool.rebalance = &rebalance;
	rig_publish();
	assert_int_equal(read_blocks(81, 1), 0);
	assert_in_range(seconds_for_puts(ASH_SHARD_REPAIR), 7, 8);
	assert_in_range(seconds_for_puts(ASH_SHARD_MOVE), 14, 16);
	assert_in_range(seconds_for_puts(ASH_SHARD_SEAL), 3, 4);
	assert_int_equal(seconds_for_puts(ASH_SHARD_URGENT), 0);
}

static void verification_has_a_scrub_budget_of_its_own(void **state)
{
	Pb__Scrub scrub = PB__SCRUB__INIT;
	uint64_t begun_ns;

	seal(SAMPLE_RANDOM, 4, 2);
	scrub.bw_kib_per_s = 130;
	rig->pool.scrub = &scrub;
	rig_publish();
	begun_ns = rig->w.now;
	for (unsigned i = 0; i < 4; i++) {
		shard_verify(primary(), request(ASH_SHARD_SCRUB), &rig->stub, 1 << 1);
		assert_int_equal(wait_done(), 0);
		assert_int_equal(rig->request.failed, 0);
		assert_true(sds_scrub_may(&rig->node[1].dev->scrub.plan, sds_now(rig->node[1].s),
					  true));
	}
	assert_in_range(rig->w.now - begun_ns, 5 * SIM_S, 8 * SIM_S);
}

static void count_failure(struct shard_request *r, int status)
{
	assert_true(status == -EAGAIN && r->failed == 1 << 1);
	++*(unsigned *)r->owner;
}

static void puts_that_wait_for_a_hung_holder_fail_together(void **state)
{
	struct shard_request requests[16];
	uint64_t begun_ns = rig->w.now;
	unsigned done = 0;

	encode(SAMPLE_TEXT, 4, 2);
	cut_off(1, true);
	for (unsigned i = 0; i < 16; i++) {
		requests[i] = (struct shard_request){.layer = LAYER,
						     .work = ASH_SHARD_SEAL,
						     .done = count_failure,
						     .owner = &done};
		shard_put(primary(), &requests[i], &rig->stub, 1 << 1, GEN, rig->sample->area);
	}
	run_until(done == 16);
	assert_in_range(rig->w.now - begun_ns, 0, 3 * SIM_S);
}

static void note_result(const struct transfer_order *order, enum transfer_result result)
{
	rig->status = (int)result;
}

static void malformed_requests_fail_without_effect(void **state)
{
	const struct transfer_order good = {.op = ASH_OP_SHARD_GET,
					    .key = {LAYER, CHUNK, 1, 1},
					    .device = rig->device[1].id,
					    .span = {0, ASH_BLOCK_BYTES},
					    .to = rig->data,
					    .done = note_result};
	struct transfer_order bad[6] = {good, good, good, good, good, good};

	seal(SAMPLE_TEXT, 4, 2);
	bad[0].key.layer = sds_twin(LAYER);
	bad[1].key.position = SDS_STUB_SHARDS;
	bad[2].key.chunk = 1ull << 32;
	bad[3].work = ASH_SHARD_WORKS;
	bad[4].flags = 0x8000;
	bad[5].key.seal = 0;
	for (unsigned i = 0; i <= 6; i++) {
		request(ASH_SHARD_CLIENT);
		transfer_start(primary()->shards, i < 6 ? &bad[i] : &good);
		assert_int_equal(wait_done(), i < 6 ? TRANSFER_FAILED : TRANSFER_OK);
	}
}

/* ------------------------------------------------------------ the choice */

static struct ash_sealing code(unsigned k, unsigned m, unsigned per_set, unsigned per_site)
{
	return (struct ash_sealing){.data_shards = (uint8_t)k,
				    .parity_shards = (uint8_t)m,
				    .shards_per_fault_set = (uint8_t)per_set,
				    .shards_per_site = (uint8_t)per_site,
				    .shard_pool = POOL};
}

static void form_fault_sets(unsigned count)
{
	for (unsigned i = 0; i < SERVERS; i++)
		rig->sds[i].fault_set = rig->set[i % count].id;
	rig_publish();
}

static void the_width_follows_servers_fault_sets_and_sites(void **state)
{
	struct ash_sealing wide = code(8, 2, 1, 0), doubled = code(4, 2, 2, 0);

	assert_int_equal(shard_widest(primary(), &wide), 5);
	assert_int_equal(shard_widest(primary(), &doubled), 4);
	form_fault_sets(3);
	assert_int_equal(shard_widest(primary(), &wide), 1);
	assert_int_equal(shard_widest(primary(), &doubled), 4);
	rig->set[0].site = rig->set[1].site = "north";
	rig->set[2].site = "south";
	doubled.shards_per_site = 2;
	rig_publish();
	assert_int_equal(shard_widest(primary(), &doubled), 2);
	rig->sds[2].up = false;
	rig->device[5].leaving = true;
	rig_publish();
	assert_int_equal(shard_widest(primary(), &doubled), 0);
}

static void a_replacement_respects_the_holders_that_stay(void **state)
{
	const struct ash_sealing sealing = code(4, 2, 2, 0);

	form_fault_sets(3); /* servers 0, 3 and 6; 1 and 4; 2 and 5 */
	encode(SAMPLE_TEXT, 4, 2);
	assert_int_equal(shard_misplaced(primary(), &sealing, &rig->stub), 0);
	assert_int_equal(shard_choose(primary(), &sealing, &rig->stub, 1 << 1), 1 << 1);
	assert_int_equal(rig->stub.device[1], 2);
	assert_int_equal(shard_choose(primary(), &sealing, &rig->stub, 1 << 3), 0);
	assert_int_equal(rig->stub.device[3], 7);
	assert_true(shard_may_move(primary(), &sealing, &rig->stub, 0, 4));
	assert_false(
		shard_may_move(primary(), &sealing, &rig->stub, 1, 4)); /* a third in its set */
	assert_false(shard_may_move(primary(), &sealing, &rig->stub, 3, NODES)); /* on server 0 */

	rig->stub.device[1] = NODES; /* on the server of position 0 */
	assert_int_equal(shard_misplaced(primary(), &sealing, &rig->stub), 1 << 1);
	rig->device[0].leaving = true;
	rig->device[5].pool = POOL + 1;
	rig_publish();
	assert_int_equal(shard_misplaced(primary(), &sealing, &rig->stub), 1 | 1 << 5);
}

static void holders_are_drawn_by_free_space(void **state)
{
	const struct sds_stub on_both = {.k = 1, .m = 1, .device = {2, 3}};
	const struct ash_sealing sealing = code(1, 0, 1, 0);
	uint32_t numbers[NODES + 1] = {1, 2, 3, 4, 5, 6, 7, 8, 1 << 16 | 1};
	uint64_t free_bytes[NODES + 1] = {[1] = 30 << 20, [2] = 10 << 20, [NODES] = 90 << 20};
	Pb__HeartbeatReply reply = PB__HEARTBEAT_REPLY__INIT;
	unsigned drawn[NODES + 1] = {0};

	reply.holder_numbers = numbers;
	reply.holder_free_bytes = free_bytes;
	reply.n_holder_numbers = reply.n_holder_free_bytes = NODES + 1;
	shard_heartbeat_reply(primary(), &reply);
	rig->device[2].shed_shards = true; /* it keeps its share of new seals */
	rig_publish();
	for (unsigned i = 0; i < 4000; i++) {
		struct sds_stub stub = {.k = 1};

		assert_int_equal(shard_choose(primary(), &sealing, &stub, 1), 0);
		drawn[stub.device[0]]++;
	}
	assert_in_range(drawn[2], 2850, 3150);
	assert_in_range(drawn[3], 850, 1150);
	/* Of two holders that shed, the one with less free space goes first. */
	assert_int_equal(shard_fullest(primary(), &sealing, &on_both, 3), 2);
}

static void a_holder_that_failed_is_avoided_for_a_while(void **state)
{
	const struct ash_sealing sealing = code(5, 2, 1, 0);

	encode(SAMPLE_TEXT, 4, 2);
	cut_off(3, true);
	assert_int_equal(put(ALL), -EAGAIN);
	assert_int_equal(shard_widest(primary(), &sealing), 4);
	run_until(shard_widest(primary(), &sealing) == 5);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, rig_setup, rig_teardown)

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		TEST(orphans_are_kept_until_the_primary_is_sure),
		TEST(a_verdict_that_is_revoked_within_a_second_frees_nothing),
		TEST(a_full_holder_needs_the_second_verdict_too),
		TEST(a_hint_frees_just_its_shards),
		TEST(a_lost_hint_is_made_up_for),
		TEST(a_new_generation_has_shards_checked_again),
		TEST(a_scrub_has_shards_checked_again),
		TEST(a_put_voids_a_late_answer),
		TEST(a_hint_voids_a_late_answer),
		TEST(more_orphans_than_one_batch_are_freed),
		TEST(known_damage_is_reported_with_the_checks),
		TEST(a_leaving_device_serves_reads_and_refuses_puts),
		TEST(only_repairs_and_urgent_seals_take_the_spare),
		TEST(the_memory_limit_stops_seals_but_not_repairs),
		TEST(a_tombstone_waits_for_puts_and_none_follows),
		TEST(the_shards_of_a_deleted_layer_do_not_count_as_lost),
		TEST(a_shard_that_is_deleted_under_a_queued_read_is_not_lost),
		TEST(background_work_follows_the_holders_policies),
		TEST(verification_has_a_scrub_budget_of_its_own),
		TEST(puts_that_wait_for_a_hung_holder_fail_together),
		TEST(malformed_requests_fail_without_effect),
		TEST(the_width_follows_servers_fault_sets_and_sites),
		TEST(a_replacement_respects_the_holders_that_stay),
		TEST(holders_are_drawn_by_free_space),
		TEST(a_holder_that_failed_is_avoided_for_a_while),
	};

	if (argc > 1 && !disable_rule(argv[1]))
		return 2;
	return cmocka_run_group_tests(tests, NULL, NULL);
}
