// SPDX-License-Identifier: MIT
/* What the map says about the volume: size, limits; and what is in its blocks. */
#include <errno.h>
#include <string.h>

#include "tests/unit/sdc/core_rig.h"

static int changes;
static void on_change(void *arg)
{
	changes++;
}

static void test_resize_and_read_only_arrive_with_the_map(void **state)
{
	struct sdc_vol_info info;

	changes = 0;
	sdc_vol_watch(vol, on_change, NULL);
	f.size = 4 << 20;
	fake_commit(&f, true);
	fake_run(&f, FAKE_MS, NULL);
	assert_int_equal(changes, 1);
	assert_int_equal(wr(4 << 20, a, 512), -EINVAL);
	f.size = FAKE_BYTES;
	f.read_only = true;
	fake_commit(&f, true);
	fake_run(&f, FAKE_MS, NULL);
	assert_int_equal(changes, 2);
	sdc_vol_info(vol, &info);
	assert_int_equal(info.size_bytes, FAKE_BYTES);
	assert_true(info.read_only);
	assert_int_equal(rd(4 << 20, b, 512), 0);
	assert_int_equal(wr(4 << 20, a, 512), -EROFS);
}

/* Keeps 8 I/Os going for @ns; returns how many ended. */
static uint64_t rate_of(uint64_t ns, uint64_t bytes)
{
	struct fake_io io[8] = {0};
	uint64_t end = f.now + ns, n = 0;

	while (f.now < end) {
		for (int i = 0; i < 8; i++)
			if (io[i].done || !io[i].io.kind) {
				n += io[i].done;
				fake_submit(vol, &io[i], SDC_READ, (uint64_t)i << 20, a, bytes);
			}
		fake_run(&f, 5 * FAKE_MS, NULL);
	}
	for (int i = 0; i < 8; i++)
		fake_run(&f, LONG, &io[i].done);
	return n;
}

static void test_limits_hold_within_one_percent(void **state)
{
	uint64_t n;

	f.limits.iops = 200;
	fake_commit(&f, true);
	fake_run(&f, 20 * FAKE_SEC, NULL); /* idle time is not saved up */
	n = rate_of(20 * FAKE_SEC, 4096);
	assert_in_range(n, 3960, 4040);
	f.limits.iops = 0;
	f.limits.bytes_per_s = 2 << 20;
	fake_commit(&f, true);
	n = rate_of(20 * FAKE_SEC, 65536);
	assert_in_range(n, 632, 652);
	f.limits.bytes_per_s = 0;
	fake_commit(&f, true);
	n = rate_of(FAKE_SEC, 4096);
	assert_true(n > 1000);
}

/* The client knows it, too. */
static void tell(void)
{
	fake_commit(&f, true);
	fake_run(&f, FAKE_MS, NULL);
}

/* Puts so many reads into the queue of a volume that does 10 a second, of which a few go at once.
 */
static void fill_queue(struct fake_io *io, int count)
{
	f.limits.iops = 10;
	tell();
	for (int i = 0; i < count; i++)
		fake_submit(vol, &io[i], SDC_READ, (uint64_t)i * 4096, a, 4096);
	fake_run(&f, 50 * FAKE_MS, NULL);
	assert_true(io[0].done && !io[count - 1].done);
}

static int ended(const struct fake_io *io, int count, int status)
{
	int n = 0;

	for (int i = 0; i < count; i++)
		n += io[i].done && io[i].status == status;
	return n;
}

static void test_a_limit_that_changes_counts_for_what_waits(void **state)
{
	struct fake_io io[300] = {0};

	fill_queue(io, 300);
	f.limits.iops = 100;
	tell();
	fake_run(&f, FAKE_SEC, NULL);
	assert_in_range(ended(io, 300, 0), 100, 115);
	f.limits.iops = 0;
	tell();
	fake_run(&f, 50 * FAKE_MS, NULL);
	assert_int_equal(ended(io, 300, 0), 300);
}

static void test_a_limit_by_size_grows_with_the_volume(void **state)
{
	struct sdc_vol_info info;

	f.limits.iops_per_gib = 1 << 20;
	f.size = 4 << 20;
	tell();
	sdc_vol_info(vol, &info);
	assert_int_equal(info.iops_limit, 4096);
	f.size = 8 << 20;
	tell();
	sdc_vol_info(vol, &info);
	assert_int_equal(info.iops_limit, 8192);
	assert_int_equal(info.bytes_per_s_limit, 0);
}

static void test_flushes_do_not_wait_for_limits(void **state)
{
	struct fake_io io[50] = {0};

	f.write_back[0] = f.write_back[1] = f.write_back[2] = true;
	fill_queue(io, 50);
	assert_int_equal(fake_io(&f, vol, SDC_FLUSH, 0, NULL, 0, 50 * FAKE_MS), 0);
	assert_true(ended(io, 50, 0) < 5);
	fake_close(&f, vol);
	vol = NULL;
}

/* A close waits for what was begun, and not for a limit; a volume that is gone fails what waits. */
static void test_the_end_does_not_wait_for_limits(void **state)
{
	struct fake_io io[50] = {0}, more[50] = {0};
	uint64_t begun;

	fill_queue(io, 50);
	begun = f.now;
	fake_close(&f, vol);
	assert_true(f.now - begun < FAKE_SEC);
	assert_int_equal(ended(io, 50, 0), 50);
	vol = fake_open(&f);
	fill_queue(more, 50);
	f.mapped = false;
	tell();
	fake_run(&f, 50 * FAKE_MS, NULL);
	assert_int_equal(ended(more, 50, 0) + ended(more, 50, -ESHUTDOWN), 50);
	assert_true(ended(more, 50, -ESHUTDOWN) > 40);
}

static void test_a_limit_is_no_reason_for_a_time_out(void **state)
{
	struct sdc_cfg cfg = {.name = "x", .session = 5, .io_timeout_ms = 1000};
	struct fake_io io[50] = {0};
	struct fake g;
	struct sdc_vol *v;

	fake_init(&g, 3);
	g.limits.iops = 10;
	fake_sdc(&g, &cfg);
	v = fake_open(&g);
	for (int i = 0; i < 50; i++)
		fake_submit(v, &io[i], SDC_READ, (uint64_t)i * 4096, a, 4096);
	fake_run(&g, 6 * FAKE_SEC, NULL);
	assert_int_equal(ended(io, 50, 0), 50);
	fake_close(&g, v);
	fake_done(&g);
}

struct status {
	bool done;
	int status;
	unsigned n;
	struct sdc_extent ext[16];
};

static void on_status(void *arg, int status, const struct sdc_extent *ext, unsigned n)
{
	struct status *s = arg;

	s->done = true;
	s->status = status;
	s->n = n;
	for (unsigned i = 0; i < n && i < 16; i++)
		s->ext[i] = ext[i];
}

static void test_block_status_merges_over_chunks(void **state)
{
	struct status s = {0};

	assert_int_equal(wr((1 << 20) - 8192, a, 16384), 0);
	sdc_block_status(vol, 512, (4 << 20) - 1024, on_status, &s);
	fake_run(&f, LONG, &s.done);
	assert_int_equal(s.status, 0);
	assert_int_equal(s.n, 3);
	assert_int_equal(s.ext[0].bytes, (1 << 20) - 8192 - 512);
	assert_false(s.ext[0].data);
	assert_int_equal(s.ext[1].bytes, 16384);
	assert_true(s.ext[1].data);
	assert_int_equal(s.ext[2].bytes, (4 << 20) - 512 - (1 << 20) - 8192);
	assert_false(s.ext[2].data);
	memset(&s, 0, sizeof(s));
	sdc_block_status(vol, FAKE_BYTES, 512, on_status, &s);
	fake_run(&f, LONG, &s.done);
	assert_int_equal(s.status, -EINVAL);
}

static void test_a_drill_hears_of_an_error_just_before_a_close(void **state)
{
	Pb__Push push = PB__PUSH__INIT;

	push.p_case = PB__PUSH__P_REPORT_IO;
	f.ctl.events->on_push(f.ctl.owner, &push);
	set_hook(1, ASH_OP_WRITE, FAKE_STATUS + ASH_ST_NOSPACE);
	assert_int_equal(wr(0, a, 4096), -ENOSPC);
	fake_close(&f, vol);
	vol = NULL;
	fake_run(&f, FAKE_SEC, NULL);
	assert_int_equal(f.reported_errors, 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		RIG_TEST(test_resize_and_read_only_arrive_with_the_map),
		RIG_TEST(test_limits_hold_within_one_percent),
		RIG_TEST(test_a_limit_that_changes_counts_for_what_waits),
		RIG_TEST(test_a_limit_by_size_grows_with_the_volume),
		RIG_TEST(test_flushes_do_not_wait_for_limits),
		RIG_TEST(test_the_end_does_not_wait_for_limits),
		RIG_TEST(test_a_limit_is_no_reason_for_a_time_out),
		RIG_TEST(test_block_status_merges_over_chunks),
		RIG_TEST(test_a_drill_hears_of_an_error_just_before_a_close),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
