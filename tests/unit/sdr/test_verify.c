// SPDX-License-Identifier: MIT
/* Verification between two sites: slices, repairs, and what happens between a slice's steps. */
#include "mdm/core/apply/replication/verification.h"
#include "tests/unit/sdr/pair.h"
#include "tests/unit/sdr/slices.h"

static void start(struct site *s)
{
	assert_int_equal(site_order(s, OP(VERIFY), NULL), 0);
}

static uint64_t verify(struct site *s)
{
	start(s);
	while (site_group(s)->verification)
		assert_int_equal(conclude(compare(s), true, true), 0);
	return site_group(s)->verified->differing_bytes;
}

static void corrupt(struct site *s, const char *name, size_t block)
{
	site_corrupt(s, mdm_volume(s->c.st, named(s, name))->layer, block, 666);
}

static const Pb__PointVolume *newest_entry(const struct site *s)
{
	return ash_group_newest(site_group(s))->volumes[0];
}

static void assert_no_hidden_volumes(const struct site *s)
{
	assert_null(site_group(s)->reader);
	MDM_EACH(s->c.st, PB__KIND__KIND_VOLUME, Pb__Volume, vol)
		assert_int_equal(vol->owner, 0);
}

static void add_second_volume(void)
{
	assert_int_equal(change_member(a, OP(ADD_VOLUMES), site_add_volume(a, "w"), 0), 0);
	assert_replicates(a);
}

static void a_difference_is_repaired_without_a_request(void **state)
{
	assert_int_equal(verify(a), 0);
	corrupt(b, "v", 0);
	corrupt(b, "v", 2);
	assert_int_equal(verify(a), 2 * ASH_BLOCK_BYTES);
	assert_int_equal(newest_entry(a)->n_repairs, 2);
	assert_true(newest_entry(b)->differs);
	assert_int_equal(site_group(b)->verified->differing_bytes, 2 * ASH_BLOCK_BYTES);
	assert_no_hidden_volumes(a);
	assert_no_hidden_volumes(b);

	start(a);
	assert_false(slice_is_next(a));
	site_settle(a);
	assert_int_equal(value(b, "v"), 1);
	assert_false(newest_entry(a)->differs || newest_entry(b)->differs);
	assert_int_equal(verify(a), 0);
}

static void a_difference_that_only_one_site_records_is_repaired(void **state)
{
	for (int at_target = 0; at_target < 2; at_target++) {
		corrupt(b, "v", 1);
		start(a);
		assert_int_equal(conclude(compare(a), at_target, !at_target), 0);
		assert_replicates(a);
		assert_no_hidden_volumes(a);
	}
}

static void a_cancelled_pass_keeps_its_findings(void **state)
{
	struct slice slice;

	corrupt(b, "v", 1);
	start(a);
	slice = compare(a);
	assert_int_equal(site_order(a, OP(CANCEL_VERIFY), NULL), 0);
	start(a);
	assert_int_equal(conclude(slice, false, true), 0);
	assert_null(site_group(a)->verified);
	assert_int_equal(site_group(a)->verification->offset, 0);
	assert_replicates(a);
}

static void a_request_reads_again_what_a_scheduled_pass_has_passed(void **state)
{
	Pb__CmdSdr schedule = PB__CMD_SDR__INIT;

	add_second_volume();
	schedule.op = SDR_OP(VERIFY);
	schedule.group = site_group(a)->id;
	assert_int_equal(site_daemon_command(a, &schedule), 0);
	assert_int_equal(conclude(compare(a), true, true), 0);
	corrupt(b, site_group(a)->members[0]->key == site_group(a)->verification->key ? "v" : "w",
		1);
	assert_int_equal(verify(a), ASH_BLOCK_BYTES);
}

static void a_failover_carries_the_repair(void **state)
{
	corrupt(b, "v", 3);
	verify(a);
	start(a);
	assert_int_equal(site_order(a, OP(FAILOVER), NULL), 0);
	assert_false(slice_is_next(a));
	site_settle(a);
	assert_null(site_group(a)->verification);
	assert_int_equal(site_read(b, named(b, "v")).block[3], 0);
	assert_replicates(b);
	assert_int_equal(verify(b), 0);
}

static void a_failover_waits_for_a_pass_that_has_found_differences(void **state)
{
	add_second_volume();
	corrupt(b, "v", 3);
	corrupt(b, "w", 3);
	start(a);
	assert_int_equal(conclude(compare(a), true, true), 0);
	assert_int_equal(site_order(a, OP(FAILOVER), NULL), ASH_E_STATE);
	assert_int_equal(conclude(compare(a), true, true), 0);
	assert_int_equal(site_order(a, OP(FAILOVER), NULL), 0);
	site_settle(a);
	assert_int_equal(site_read(b, named(b, "v")).block[3], 0);
	assert_int_equal(site_read(b, named(b, "w")).block[3], 0);
}

static void a_pass_waits_for_the_point_of_an_added_volume(void **state)
{
	assert_int_equal(change_member(a, OP(ADD_VOLUMES), site_add_volume(a, "w"), 0), 0);
	start(a);
	while (ash_group_point(site_group(a), site_group(a)->common)->n_volumes < 2) {
		assert_false(slice_is_next(a));
		assert_true(site_step(a));
	}
	assert_true(slice_is_next(a));
}

static void removing_a_volume_before_its_repair_warns(void **state)
{
	const struct mdm_state *st = a->c.st;

	corrupt(b, "v", 1);
	verify(a);
	assert_int_equal(change_member(a, OP(REMOVE_VOLUMES), named(a, "v"), 0), 0);
	assert_string_equal(st->events[st->events_count - 2]->code, "REPLICATION_COPY_UNREPAIRED");
}

static void a_failback_does_not_build_on_a_point_that_differs(void **state)
{
	corrupt(b, "v", 3);
	start(a);
	conclude(compare(a), false, true);
	assert_int_equal(forced(b, OP(PROMOTE), 0), 0);
	site_settle(a);
	assert_int_equal(forced(a, OP(FAILBACK), 0), 0);
	site_settle(a);
	assert_replicates(b);
}

static void a_data_loss_voids_the_running_slice(void **state)
{
	struct slice slice;

	start(a);
	slice = compare(a);
	mdm_note_loss(a->c.st, a->c.pool);
	assert_int_equal(conclude(slice, false, true), ASH_E_STALE);
	assert_false(slice_is_next(a));
	assert_replicates(a);
	assert_int_equal(verify(a), 0);
}

static void slices_and_cycles_alternate(void **state)
{
	add_second_volume();
	start(a);
	a->unix_ms += 3600000;
	assert_int_equal(conclude(compare(a), true, true), 0);
	assert_false(slice_is_next(a));
	assert_true(site_step(a));
	assert_false(slice_is_next(a));
	assert_true(site_step(a));
	a->unix_ms += 3600000;
	assert_int_equal(conclude(compare(a), true, true), 0);
	assert_null(site_group(a)->verification);
}

static void a_pass_completes_when_its_last_volume_is_removed(void **state)
{
	const Pb__ReplicationGroup *g = site_group(a);

	add_second_volume();
	start(a);
	conclude(compare(a), true, true);
	change_member(a, OP(REMOVE_VOLUMES),
		      g->members[g->members[0]->key == g->verification->key]->volume, 0);
	assert_replicates(a);
	assert_int_equal(conclude(compare(a), true, true), 0);
	assert_true(g->verified && site_group(b)->verified);

	start(a);
	change_member(a, OP(REMOVE_VOLUMES), g->members[0]->volume, 0);
	assert_null(g->verification);
}

static void repairs_survive_a_restore(void **state)
{
	Pb__Replication *backup = ash_pb_clone(mdm_replication(a->c.st));

	corrupt(b, "v", 1);
	start(a);
	conclude(compare(a), false, true);
	restore(a, backup);
	ash_pb_free(backup);
	assert_int_equal(newest_entry(a)->n_repairs, 1);
	assert_replicates(a);
}

static void a_pass_and_the_last_result_survive_a_restore(void **state)
{
	Pb__Replication *backup = ash_pb_clone(mdm_replication(a->c.st));

	add_second_volume();
	corrupt(b, "v", 1);
	verify(a);
	assert_replicates(a);
	start(a);
	assert_int_equal(conclude(compare(a), true, true), 0);
	restore(a, backup);
	ash_pb_free(backup);
	assert_int_equal(site_group(a)->verified->differing_bytes, ASH_BLOCK_BYTES);
	assert_true(site_group(a)->verification->requested);
	assert_int_equal(site_group(a)->verification->number, 2);
	assert_int_equal(site_group(a)->verification->offset, 0);
}

static void request_full_copy(void)
{
	Pb__CmdReplication c = empty();

	c.full = true;
	assert_int_equal(site_order(a, OP(SYNC), &c), 0);
}

static void only_a_requested_full_copy_can_be_withdrawn(void **state)
{
	assert_int_equal(site_order(a, OP(CANCEL_FULL), NULL), ASH_E_STATE);
	corrupt(b, "v", 1);
	verify(a);
	request_full_copy();
	assert_int_equal(site_order(b, OP(CANCEL_FULL), NULL), ASH_E_STATE);
	assert_int_equal(site_order(a, OP(CANCEL_FULL), NULL), 0);
	assert_true(ash_point_volume_is_base(newest_entry(a)));
	assert_replicates(a);

	request_full_copy();
	mdm_note_loss(a->c.st, a->c.pool);
	assert_int_equal(site_order(a, OP(CANCEL_FULL), NULL), ASH_E_STATE);
}

static void malformed_results_are_refused(void **state)
{
	struct slice slice;

	corrupt(b, "v", 1);
	start(a);
	slice = compare(a);
	slice.own->differences[0]->bytes = SITE_VOLUME_BYTES;
	assert_int_equal(conclude(slice, true, true), ASH_E_INVALID);
	assert_false(newest_entry(a)->differs || newest_entry(b)->differs);
}

static void batches_must_ascend_within_the_volume(void **state)
{
	const uint64_t mib = ASH_CHUNK_BYTES;
	Pb__Digests batch = PB__DIGESTS__INIT;
	uint8_t digests[2 * ASH_DIGEST_BYTES];
	uint64_t chunks[] = {2, 3};

	batch.chunks = chunks;
	batch.n_chunks = 2;
	batch.digests = (ProtobufCBinaryData){sizeof(digests), digests};
	batch.end = 4 * mib;
	assert_true(sdr_digests_are_valid(&batch, 2 * mib, 8 * mib));
	assert_false(sdr_digests_are_valid(NULL, 0, 8 * mib));
	assert_false(sdr_digests_are_valid(&batch, 3 * mib, 8 * mib));
	assert_false(sdr_digests_are_valid(&batch, 0, 3 * mib));
	for (chunks[1] = 2; chunks[1] <= 4; chunks[1] += 2)
		assert_false(sdr_digests_are_valid(&batch, 0, 8 * mib));
	batch.n_chunks = 0;
	assert_false(sdr_digests_are_valid(&batch, 0, 8 * mib));
	batch.digests.len = 0;
	assert_false(sdr_digests_are_valid(&batch, 4 * mib, 8 * mib));
	assert_true(sdr_digests_are_valid(&batch, 4 * mib, 4 * mib));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_difference_is_repaired_without_a_request),
		TEST(a_difference_that_only_one_site_records_is_repaired),
		TEST(a_cancelled_pass_keeps_its_findings),
		TEST(a_request_reads_again_what_a_scheduled_pass_has_passed),
		TEST(a_failover_carries_the_repair),
		TEST(a_failover_waits_for_a_pass_that_has_found_differences),
		TEST(a_pass_waits_for_the_point_of_an_added_volume),
		TEST(removing_a_volume_before_its_repair_warns),
		TEST(a_failback_does_not_build_on_a_point_that_differs),
		TEST(a_data_loss_voids_the_running_slice),
		TEST(slices_and_cycles_alternate),
		TEST(a_pass_completes_when_its_last_volume_is_removed),
		TEST(repairs_survive_a_restore),
		TEST(a_pass_and_the_last_result_survive_a_restore),
		TEST(only_a_requested_full_copy_can_be_withdrawn),
		TEST(malformed_results_are_refused),
		cmocka_unit_test(batches_must_ascend_within_the_volume),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
