// SPDX-License-Identifier: MIT
/* A primary's requests, with holders that fail in every way. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/bitmap.h"
#include "tests/sim/selftest/shard_rig.h"
#include "tests/unit/rule_switch.h"

#define ALL 0x3fu /* of 4+2 */

static struct sds *primary(void)
{
	return rig->node[0].s;
}

static int fetch(unsigned positions, unsigned avoid)
{
	memset(rig->area, 0xee, sizeof(rig->area));
	shard_fetch(primary(), request(ASH_SHARD_REPAIR), &rig->stub, positions, avoid, rig->area);
	if (wait_done())
		return rig->status;
	each_position(i, positions)
		assert_int_equal(memcmp(rig->area + shard_offset(&rig->stub, i),
					rig->sample->area + shard_offset(&rig->stub, i),
					shard_bytes(&rig->stub)),
				 0);
	return 0;
}

static void set_up(unsigned servers, bool up)
{
	each_position(i, servers)
		rig->sds[i].up = up;
	rig_publish();
}

static void a_read_fetches_only_its_frames(void **state)
{
	seal(SAMPLE_RANDOM, 4, 2);
	assert_int_equal(read_blocks(81, 3), 0);
	for (unsigned i = 0; i < NODES; i++)
		assert_int_equal(disk_reads(i), i == 1 ? 17 * ASH_BLOCK_BYTES : 0);
	for (unsigned first = 0; first < ASH_CHUNK_BLOCKS - 40; first += 13)
		assert_int_equal(read_blocks(first, 40), 0);
	assert_int_equal(read_blocks(0, ASH_CHUNK_BLOCKS), 0);
	assert_int_equal(disk_reads(4) + disk_reads(5) + shard_degraded_reads(primary()), 0);
}

static void own_devices_need_no_connection_to_another_server(void **state)
{
	encode(SAMPLE_TEXT, 2, 1);
	rig->stub.device[1] = NODES;
	assert_int_equal(put(1), 0);
	assert_int_equal(read_blocks(0, 16), 0);
	assert_int_equal(sim_net_conns(rig->node[0].p), 0);
	/* The other reactor is reached like a peer, but is none for replication. */
	assert_int_equal(put(2), 0);
	assert_int_equal(read_blocks(0, ASH_CHUNK_BLOCKS), 0);
	assert_true(holds(1));
	assert_null(peer_get(primary(), primary()->self, 1));
	assert_null(peer_find(primary(), primary()->self, 1));
}

static void copies_of_over_a_mebibyte_travel_in_two_parts(void **state)
{
	seal(SAMPLE_RANDOM, 1, 2);
	assert_int_equal(shard_bytes(&rig->stub), SDS_SHARD_BLOCKS_MAX * ASH_BLOCK_BYTES);
	assert_int_equal(read_blocks(0, ASH_CHUNK_BLOCKS), 0);
	assert_int_equal(disk_reads(1) + disk_reads(2), 0);
	corrupt(0, ASH_CHUNK_BLOCKS);
	assert_int_equal(read_blocks(250, 6), 0);
	assert_int_equal(rig->damaged, 1);
	assert_int_equal(fetch(1, 3), 0);
}

static void any_two_holders_may_be_down(void **state)
{
	seal(SAMPLE_MIXED, 4, 2);
	for (unsigned down = 0; down <= ALL; down++) {
		if (count_of(down) != 2)
			continue;
		set_up(down, false);
		for (unsigned first = 0; first < ASH_CHUNK_BLOCKS; first += 32)
			assert_int_equal(read_blocks(first + down % 16, 16), 0);
		assert_int_equal(read_blocks(0, ASH_CHUNK_BLOCKS), 0);
		assert_int_equal(fetch(down, 0), 0);
		set_up(down, true);
	}
	assert_int_equal(rig->damaged, 0);
}

static void a_degraded_read_fetches_the_same_range_of_k_shards(void **state)
{
	seal(SAMPLE_RANDOM, 4, 2);
	set_up(1 << 1, false);
	assert_int_equal(read_blocks(81, 3), 0);
	for (unsigned i = 0; i < NODES; i++)
		assert_int_equal(disk_reads(i), 0x1d >> i & 1 ? 17 * ASH_BLOCK_BYTES : 0);
	assert_int_equal(shard_degraded_reads(primary()), 1);
}

static void a_sidelined_holder_is_read_only_when_it_is_needed(void **state)
{
	static Pb__Sideline sideline = PB__SIDELINE__INIT;

	seal(SAMPLE_RANDOM, 4, 2);
	sideline.stage = PB__SIDELINE_STAGE__SIDELINE_ACTIVE;
	rig->device[1].sideline = &sideline;
	rig_publish();
	assert_int_equal(read_blocks(0, ASH_CHUNK_BLOCKS), 0);
	set_up(1 << 0, false);
	assert_int_equal(read_blocks(0, ASH_CHUNK_BLOCKS), 0);
	assert_int_equal(disk_reads(1), 0);
	set_up(1 << 4, false);
	assert_int_equal(read_blocks(81, 3), 0);
	assert_true(disk_reads(1) > 0);
}

static void a_hung_holder_delays_only_the_first_read(void **state)
{
	uint64_t begun_ns, end_ns;

	seal(SAMPLE_RANDOM, 4, 2);
	begun_ns = rig->w.now;
	end_ns = begun_ns + 10 * SIM_S;
	sim_disk_stick(rig->node[1].disk, end_ns);
	cut_off(4, true);
	assert_int_equal(read_blocks(81, 3), 0);
	assert_in_range(rig->w.now - begun_ns, 500 * SIM_MS, 700 * SIM_MS);
	begun_ns = rig->w.now;
	assert_int_equal(read_blocks(81, 3), 0);
	assert_in_range(rig->w.now - begun_ns, 0, 100 * SIM_MS);
	assert_int_equal(rig->damaged, 0);

	run_until(rig->w.now > end_ns);
	assert_int_equal(read_blocks(81, 3), 0);
	assert_int_equal(read_blocks(81, 3), 0);
	assert_int_equal(shard_degraded_reads(primary()), 2);
}

static void unavailable_shards_are_not_lost(void **state)
{
	seal(SAMPLE_RANDOM, 4, 2);
	corrupt(1, 20);
	rig->device[2].number = 0;
	rig_publish();
	cut_off(3, true);
	assert_int_equal(read_blocks(80, 16), -EAGAIN);
	assert_int_equal(rig->request.failed, 1 << 3);
	assert_int_equal(read_blocks(0, 16), 0);
	cut_off(3, false);
	run_until(read_blocks(80, 16) != -EAGAIN);
	assert_int_equal(rig->status, 0);
	assert_int_equal(rig->request.destroyed, 1 << 1 | 1 << 2);
	assert_int_equal(rig->damaged, 1 << 1);
}

static void unreachable_holders_are_reported_as_silent(void **state)
{
	seal(SAMPLE_RANDOM, 4, 2);
	each_position(i, 7 << 1)
		cut_off(i, true);
	assert_int_equal(read_blocks(80, 16), -EAGAIN);
	run_for(SIM_S);
	for (unsigned i = 1; i < 6; i++) {
		const struct sds_peer *peer = peer_find(primary(), rig->sds[i].id, 0);

		assert_int_equal(peer->shared && peer_silent(peer, sds_now(primary())), i <= 3);
	}
}

static uint64_t offset_of(unsigned position, unsigned block)
{
	const struct sds_shard_key key = {LAYER, CHUNK, rig->stub.seal, (uint8_t)position};
	uint64_t offset;

	assert_true(sds_store_shard_offset(rig->node[position].dev->store, &key, block, &offset));
	return offset;
}

static void make_unreadable(unsigned position, unsigned block)
{
	sim_disk_medium_error(rig->node[position].disk, offset_of(position, block));
}

static void two_corrupt_shards_are_decoded_around_and_three_are_an_error(void **state)
{
	seal(SAMPLE_RANDOM, 4, 2);
	corrupt(1, 20);
	corrupt(4, 20);
	assert_int_equal(read_blocks(80, 16), 0);
	assert_int_equal(rig->damaged, 1 << 1 | 1 << 4);
	each_position(i, 1 << 1 | 1 << 2 | 1 << 4) /* three flipped bits may still be decodable */
		make_unreadable(i, 20);
	assert_int_equal(read_blocks(80, 16), -ENODATA);
	assert_int_equal(fetch(1 << 1, 0), -ENODATA);
	assert_int_equal(rig->request.destroyed, 1 << 1 | 1 << 2 | 1 << 4);
}

static unsigned unreadable_blocks(void)
{
	unsigned count = 0;

	for (unsigned b = 0; b < ASH_CHUNK_BLOCKS; b++)
		count += ash_bit_get(rig->request.unreadable, b);
	return count;
}

static int scrub(void)
{
	shard_verify(primary(), request(ASH_SHARD_SCRUB), &rig->stub, shard_all(&rig->stub));
	return wait_done();
}

/* Every shard is damaged, and several of them within one frame, but no stripe more than m times. */
static void stripes_with_k_good_blocks_are_decoded(void **state)
{
	static const uint8_t codes[][2] = {{2, 1}, {4, 2}, {1, 1}, {1, 2}, {4, 1}};

	for (unsigned i = 0; i < 2 * sizeof(codes) / sizeof(*codes); i++) {
		unsigned k = codes[i / 2][0], m = codes[i / 2][1], last;

		seal(i % 2 ? SAMPLE_TEXT : SAMPLE_RANDOM, k, m);
		last = shard_bytes(&rig->stub) / ASH_BLOCK_BYTES - 1;
		for (unsigned p = 0; p < k + m; p++)
			sim_disk_rot(rig->node[p].disk, offset_of(p, 1 + p / m));
		make_unreadable(0, last);
		make_unreadable(1, 0);
		assert_int_equal(read_blocks(0, ASH_CHUNK_BLOCKS), 0);
		assert_int_equal(read_blocks(3, 1), 0);
		assert_int_equal(scrub(), 0);
		assert_int_equal(rig->request.destroyed, shard_all(&rig->stub));
		assert_int_equal(unreadable_blocks(), 0);
	}
}

static void long_runs_of_corrupt_blocks_are_decoded_around(void **state)
{
	seal(SAMPLE_TEXT, 2, 1);
	for (unsigned b = 0; b < 10; b++) {
		sim_disk_rot(rig->node[0].disk, offset_of(0, b));
		sim_disk_rot(rig->node[1].disk, offset_of(1, 20 + b));
	}
	assert_int_equal(read_blocks(0, ASH_CHUNK_BLOCKS), 0);
}

static void a_bad_sector_beside_a_missing_shard_costs_only_its_stripe(void **state)
{
	seal(SAMPLE_RANDOM, 2, 1);
	make_unreadable(0, 20);
	set_up(1 << 2, false);
	assert_int_equal(read_blocks(0, ASH_CHUNK_BLOCKS), -EAGAIN);
	assert_int_equal(unreadable_blocks(), 2); /* a frame's header shifts its blocks */
	assert_int_equal(rig->request.useless, 1 << 2);
	rig->device[2].number = 0;
	rig_publish();
	assert_int_equal(read_blocks(16, 16), -ENODATA);
	assert_false(rig->request.may_return);
	assert_int_equal(read_blocks(21, 100), 0);
	assert_int_equal(scrub(), 0);
	assert_int_equal(unreadable_blocks(), 2);

	for (unsigned b = 0; b < shard_bytes(&rig->stub) / ASH_BLOCK_BYTES; b++)
		make_unreadable(0, b);
	assert_int_equal(read_blocks(16, 16), -ENODATA);
	assert_false(rig->request.may_return);
}

static bool is_read(void *arg, unsigned kind, uint64_t offset, uint64_t bytes)
{
	return kind == ASH_DISK_READ;
}

static void a_shard_may_return_while_its_disk_fails_all_reads(void **state)
{
	seal(SAMPLE_RANDOM, 2, 1);
	rig->device[2].number = 0;
	rig_publish();
	sim_disk_fail(rig->node[0].disk, is_read, NULL);
	assert_int_equal(read_blocks(16, 16), -ENODATA);
	assert_true(rig->request.may_return);
	sim_disk_fail(rig->node[0].disk, NULL, NULL);
	assert_int_equal(read_blocks(16, 16), 0);
}

static void a_shard_that_was_stored_wrongly_is_singled_out(void **state)
{
	uint8_t *byte;

	seal(SAMPLE_RANDOM, 4, 2);
	byte = rig->sample->area + shard_offset(&rig->stub, 2) + 30000;
	*byte ^= 1;
	assert_int_equal(put(1 << 2), 0);
	*byte ^= 1;
	assert_int_equal(read_blocks(0, ASH_CHUNK_BLOCKS), 0);
	assert_int_equal(rig->damaged, 1 << 2);
	assert_int_equal(fetch(1 << 0, 1 << 0), 0);
	assert_int_equal(rig->request.destroyed, 1 << 2);
	/* With only k left, nothing can replace it. */
	set_up(3 << 4, false);
	assert_int_equal(read_blocks(0, ASH_CHUNK_BLOCKS), -EAGAIN);
}

static void a_move_copies_and_a_repair_decodes(void **state)
{
	seal(SAMPLE_TEXT, 4, 2);
	assert_int_equal(fetch(1 << 5, 0), 0);
	for (unsigned i = 0; i < NODES; i++)
		assert_int_equal(disk_reads(i), i == 5 ? shard_bytes(&rig->stub) : 0);
	corrupt(5, 0);
	assert_int_equal(fetch(1 << 5, 0), 0);
	assert_int_equal(rig->damaged, 1 << 5);
}

static int verify(void)
{
	shard_verify(primary(), request(ASH_SHARD_SCRUB), &rig->stub, ALL);
	return wait_done();
}

static void verification_tells_damage_from_absence_and_a_put_heals(void **state)
{
	encode(SAMPLE_TEXT, 4, 2);
	assert_int_equal(put(ALL & ~1u), 0);
	corrupt(4, 7);
	cut_off(2, true);
	assert_int_equal(verify(), 0);
	assert_int_equal(rig->request.destroyed, 1 | 1 << 4);
	assert_int_equal(rig->request.failed, 1 << 2);
	assert_int_equal(put(1 | 1 << 4), 0);
	assert_int_equal(verify(), 0);
	assert_int_equal(rig->request.destroyed, 0);
}

static void a_put_names_the_holders_that_did_not_store_their_shards(void **state)
{
	encode(SAMPLE_TEXT, 4, 2);
	sim_disk_stick(rig->node[0].disk, rig->w.now + 10 * SIM_S);
	cut_off(3, true);
	assert_int_equal(put(ALL), -EAGAIN);
	assert_int_equal(rig->request.failed, 1 | 1 << 3);
	each_position(i, ALL & ~rig->request.failed)
		assert_true(holds(i));
}

static void a_cancelled_request_leaves_the_callers_memory_alone(void **state)
{
	const uint64_t blocks[4] = {UINT64_MAX, UINT64_MAX};

	seal(SAMPLE_TEXT, 4, 2);
	memset(rig->area, 0xee, sizeof(rig->area));
	shard_fetch(primary(), request(ASH_SHARD_REPAIR), &rig->stub, 3, 0, rig->area);
	shard_cancel(&rig->request);
	shard_read(primary(), request(ASH_SHARD_CLIENT), &rig->stub, blocks, 0, rig->area,
		   rig->crc);
	shard_cancel(&rig->request);
	run_until(shard_rests(primary()));
	assert_int_equal(rig->status, -EINPROGRESS);
	assert_true(rig->area[0] == 0xee &&
		    !memcmp(rig->area, rig->area + 1, sizeof(rig->area) - 1));
}

static void count_success(struct shard_request *r, int status)
{
	assert_int_equal(status, 0);
	++*(unsigned *)r->owner;
}

static void more_degraded_reads_than_memory_all_complete(void **state)
{
	static struct shard_request requests[100];
	const struct shard_budget *streams, *areas;
	const uint64_t blocks[4] = {1, 0, 0, 1};
	unsigned done = 0;

	seal(SAMPLE_RANDOM, 4, 2);
	set_up(1 << 1, false);
	streams = &primary()->shards->budget[RANK_UNPACED][MEM_STREAM];
	areas = &primary()->shards->budget[RANK_UNPACED][MEM_AREA];
	for (unsigned i = 0; i < 100; i++) {
		requests[i] = (struct shard_request){
			.layer = LAYER, .chunk = CHUNK, .done = count_success, .owner = &done};
		shard_read(primary(), &requests[i], &rig->stub, blocks, 0, rig->data, rig->crc);
	}
	assert_false(ash_list_empty(&streams->waiters));
	sim_proc_kick(rig->node[0].p);
	run_until(!ash_list_empty(&areas->waiters));
	run_until(done == 100 || streams->used > streams->limit || areas->used > areas->limit);
	assert_int_equal(done, 100);
	assert_true(sample_matches(rig->sample, blocks, 0, rig->data, rig->crc));
}

static void a_small_read_passes_those_that_wait_for_memory(void **state)
{
	static struct shard_request requests[100];
	const uint64_t blocks[4] = {1, 0, 0, 1ULL << 63};
	struct shard_disk *holder;
	unsigned done = 0;

	seal(SAMPLE_RANDOM, 4, 2);
	holder = disk_of(rig->node[1].s->shards, rig->node[1].dev);
	rig->node[1].dev->queue.paused = true;
	holder->budget[RANK_UNPACED].limit = ASH_CHUNK_BYTES;
	for (unsigned i = 0; i < 100; i++) {
		requests[i] = (struct shard_request){
			.layer = LAYER, .chunk = CHUNK, .done = count_success, .owner = &done};
		shard_read(primary(), &requests[i], &rig->stub, blocks, 0, rig->area, rig->crc);
	}
	sim_proc_kick(rig->node[0].p);
	run_until(!ash_list_empty(&holder->queue[ASH_SHARD_CLIENT]));
	rig->node[1].dev->queue.paused = false;
	sim_disk_serialize(rig->node[1].disk, 10 * SIM_MS);
	assert_int_equal(read_blocks(81, 1), 0);
	assert_in_range(done, 0, 8);
	run_until(done == 100);
}

static void reads_wait_for_holders_that_make_progress(void **state)
{
	static struct shard_request requests[60];
	const uint64_t blocks[4] = {0, 1 << 17};
	unsigned done = 0;

	seal(SAMPLE_RANDOM, 4, 2);
	set_up(1 << 4 | 1 << 5, false);
	sim_disk_serialize(rig->node[1].disk, 100 * SIM_MS);
	for (unsigned i = 0; i < 60; i++) {
		requests[i] = (struct shard_request){
			.layer = LAYER, .chunk = CHUNK, .done = count_success, .owner = &done};
		shard_read(primary(), &requests[i], &rig->stub, blocks, 0, rig->data, rig->crc);
	}
	sim_proc_kick(rig->node[0].p);
	run_until(done == 60);
	assert_true(sample_matches(rig->sample, blocks, 0, rig->data, rig->crc));
}

static void shards_use_a_connection_of_their_own(void **state)
{
	struct sds_peer *peer;

	seal(SAMPLE_TEXT, 4, 2);
	peer = peer_find(primary(), rig->sds[1].id, 0);
	assert_int_equal(peer->shard.state, LINK_UP);
	assert_int_equal(peer->data.state, LINK_IDLE);
	assert_int_equal(rig->node[1].s->peers_made, 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, rig_setup, rig_teardown)

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		TEST(a_read_fetches_only_its_frames),
		TEST(own_devices_need_no_connection_to_another_server),
		TEST(copies_of_over_a_mebibyte_travel_in_two_parts),
		TEST(any_two_holders_may_be_down),
		TEST(a_degraded_read_fetches_the_same_range_of_k_shards),
		TEST(a_sidelined_holder_is_read_only_when_it_is_needed),
		TEST(a_hung_holder_delays_only_the_first_read),
		TEST(unavailable_shards_are_not_lost),
		TEST(unreachable_holders_are_reported_as_silent),
		TEST(two_corrupt_shards_are_decoded_around_and_three_are_an_error),
		TEST(stripes_with_k_good_blocks_are_decoded),
		TEST(long_runs_of_corrupt_blocks_are_decoded_around),
		TEST(a_bad_sector_beside_a_missing_shard_costs_only_its_stripe),
		TEST(a_shard_may_return_while_its_disk_fails_all_reads),
		TEST(a_shard_that_was_stored_wrongly_is_singled_out),
		TEST(a_move_copies_and_a_repair_decodes),
		TEST(verification_tells_damage_from_absence_and_a_put_heals),
		TEST(a_put_names_the_holders_that_did_not_store_their_shards),
		TEST(a_cancelled_request_leaves_the_callers_memory_alone),
		TEST(more_degraded_reads_than_memory_all_complete),
		TEST(a_small_read_passes_those_that_wait_for_memory),
		TEST(reads_wait_for_holders_that_make_progress),
		TEST(shards_use_a_connection_of_their_own),
	};

	if (argc > 1 && !disable_rule(argv[1]))
		return 2;
	return cmocka_run_group_tests(tests, NULL, NULL);
}
