// SPDX-License-Identifier: MIT
/* The range discard: what it skips, and its order among the client's other changes. */
#include <errno.h>
#include <string.h>

#include "common/base/gate.h"
#include "tests/unit/sdc/core_rig.h"

#define MIB (1ull << 20)
#define CHUNKS (FAKE_BYTES / MIB)

static unsigned sent[ASH_OP_LIST_UNUSED + 1];
static enum fake_act act_on[ASH_OP_LIST_UNUSED + 1];

static enum fake_act on_request(struct fake *fake, int sds, const struct ash_hdr *h)
{
	if (h->op > ASH_OP_LIST_UNUSED)
		return FAKE_SERVE;
	sent[h->op]++;
	return act_on[h->op];
}

static void start(uint64_t features, bool lists_short_discards)
{
	fake_init(&f, 1);
	f.features = features;
	f.hook = on_request;
	fake_sdc(&f, &(struct sdc_cfg){.name = "sdc1",
				       .session = 77,
				       .requests = 64,
				       .lists_short_discards = lists_short_discards});
	vol = fake_open(&f);
	memset(a, 'a', sizeof(a));
	memset(sent, 0, sizeof(sent));
	memset(act_on, 0, sizeof(act_on));
}

static int setup(void **state)
{
	start(ASH_GATE_LARGE_CLUSTERS, true);
	return 0;
}

static int discard_all(void)
{
	return fake_io(&f, vol, SDC_DISCARD, 0, NULL, FAKE_BYTES, LONG);
}

static size_t written_bytes(void)
{
	size_t count = 0;

	for (size_t i = 0; i < FAKE_BYTES; i++)
		count += f.store[i] != 0;
	return count;
}

static void only_used_chunks_get_a_request(void **state)
{
	for (f.listed_chunks_max = 0; f.listed_chunks_max <= 3; f.listed_chunks_max++) {
		sent[ASH_OP_DISCARD] = 0;
		assert_int_equal(wr(0, a, 8192), 0);
		assert_int_equal(wr(4 * MIB - 4096, a, 8192), 0);
		assert_int_equal(wr(FAKE_BYTES - 8192, a, 8192), 0);
		assert_int_equal(fake_io(&f, vol, SDC_DISCARD, 512, NULL, FAKE_BYTES - 1536, LONG),
				 0);
		assert_int_equal(sent[ASH_OP_DISCARD], 4);
		assert_int_equal(written_bytes(), 512 + 1024);
	}
	assert_int_equal(stats().skipped_chunks, 4 * (CHUNKS - 4));
}

static void an_unused_range_costs_a_request_per_device(void **state)
{
	struct fake_io io = {0};

	assert_int_equal(discard_all(), 0);
	assert_in_range(sent[ASH_OP_LIST_USED], 1, FAKE_SDSS);
	assert_int_equal(fake_io(&f, vol, SDC_WRITE_ZEROES, 0, NULL, FAKE_BYTES, LONG), 0);
	assert_int_equal(sent[ASH_OP_DISCARD] + sent[ASH_OP_WRITE_ZEROES], 0);
	io.io.no_unmap = true;
	fake_submit(vol, &io, SDC_WRITE_ZEROES, 0, NULL, FAKE_BYTES);
	fake_run(&f, LONG, &io.done);
	assert_int_equal(io.status, 0);
	assert_int_equal(sent[ASH_OP_WRITE_ZEROES], CHUNKS);
}

static void an_earlier_write_that_no_sds_has_executed_is_discarded(void **state)
{
	struct fake_io write = {0}, discard = {0};

	act_on[ASH_OP_WRITE] = FAKE_STATUS + ASH_ST_RETRY;
	fake_submit(vol, &write, SDC_WRITE, 3 * MIB, a, 4096);
	fake_submit(vol, &discard, SDC_DISCARD, 0, NULL, FAKE_BYTES);
	fake_run(&f, FAKE_SEC, NULL);
	assert_true(sent[ASH_OP_LIST_USED] && !discard.done);
	act_on[ASH_OP_WRITE] = FAKE_SERVE;
	fake_run(&f, LONG, &discard.done);
	assert_true(write.done && !write.status && !discard.status);
	assert_int_equal(sent[ASH_OP_DISCARD], 1);
	assert_int_equal(written_bytes(), 0);
}

static void a_later_write_waits_for_the_listing_and_stays(void **state)
{
	struct fake_io write = {0}, discard = {0};

	assert_int_equal(wr(5 * MIB, a, 8192), 0);
	act_on[ASH_OP_LIST_USED] = FAKE_STATUS + ASH_ST_RETRY;
	fake_submit(vol, &discard, SDC_DISCARD, MIB, NULL, FAKE_BYTES - MIB);
	fake_submit(vol, &write, SDC_WRITE, 5 * MIB, a, 4096);
	assert_int_equal(wr(0, a, 512), 0);
	assert_int_equal(rd(5 * MIB, b, 512), 0);
	assert_false(write.done);
	act_on[ASH_OP_LIST_USED] = FAKE_SERVE;
	fake_run(&f, LONG, &write.done);
	assert_true(discard.done && !discard.status && !write.status);
	assert_int_equal(written_bytes(), 512 + 4096);
}

static void a_failed_listing_skips_nothing(void **state)
{
	act_on[ASH_OP_LIST_USED] = FAKE_STATUS + ASH_ST_INVALID;
	assert_int_equal(discard_all(), 0);
	assert_int_equal(sent[ASH_OP_DISCARD], CHUNKS);
}

static void it_ends_with_its_volume(void **state)
{
	struct fake_io discard = {0};

	act_on[ASH_OP_LIST_USED] = FAKE_LOSE;
	fake_submit(vol, &discard, SDC_DISCARD, 0, NULL, FAKE_BYTES);
	fake_run(&f, 100 * FAKE_MS, NULL);
	sdc_abort(vol);
	fake_run(&f, LONG, &discard.done);
	assert_int_equal(discard.status, -ESHUTDOWN);
	assert_int_equal(sent[ASH_OP_DISCARD], 0);
}

static void a_close_lets_it_finish(void **state)
{
	struct fake_io discard = {0};

	f.listed_chunks_max = 1;
	assert_int_equal(wr(6 * MIB, a, 4096), 0);
	fake_submit(vol, &discard, SDC_DISCARD, 0, NULL, FAKE_BYTES);
	fake_close(&f, vol);
	vol = NULL;
	assert_int_equal(discard.status, 0);
	assert_int_equal(sent[ASH_OP_DISCARD], 1);
}

static void older_clusters_and_short_ranges_are_not_asked(void **state)
{
	for (unsigned upgraded = 0; upgraded < 2; upgraded++) {
		start(upgraded ? ASH_GATE_LARGE_CLUSTERS : 0, !upgraded);
		assert_int_equal(discard_all(), 0);
		assert_int_equal(sent[ASH_OP_LIST_USED], 0);
		assert_int_equal(sent[ASH_OP_DISCARD], CHUNKS);
		rig_teardown(state);
	}
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, rig_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(only_used_chunks_get_a_request),
		TEST(an_unused_range_costs_a_request_per_device),
		TEST(an_earlier_write_that_no_sds_has_executed_is_discarded),
		TEST(a_later_write_waits_for_the_listing_and_stays),
		TEST(a_failed_listing_skips_nothing),
		TEST(it_ends_with_its_volume),
		TEST(a_close_lets_it_finish),
		cmocka_unit_test(older_clusters_and_short_ranges_are_not_asked),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
