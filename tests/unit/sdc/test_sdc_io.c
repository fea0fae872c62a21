// SPDX-License-Identifier: MIT
/* What the data client does with memory and ranges: pieces, order, checksums. */
#include <errno.h>
#include <string.h>

#include "common/shared/chunk_pg.h"
#include "sdc/core/sdc_int.h"
#include "tests/unit/sdc/core_rig.h"

/* ------------------------------------------------------------ plain I/O */

static void test_write_over_chunk_borders_reads_back(void **state)
{
	assert_int_equal(wr((1 << 20) - 1536, a, 2 << 20), 0);
	assert_int_equal(rd((1 << 20) - 1536, b, 2 << 20), 0);
	assert_memory_equal(a, b, 2 << 20);
	assert_memory_equal(f.store + (1 << 20) - 1536, a, 2 << 20);
}

static void test_scattered_memory_is_gathered_and_filled(void **state)
{
	struct fake_io io = {0};

	io.iov[0] = (struct iovec){a, 512};
	io.iov[1] = (struct iovec){NULL, 0};
	io.iov[2] = (struct iovec){a + 4096, 8192 - 512};
	io.iov[3] = (struct iovec){a + 65536, 1 << 20};
	io.io.iov = io.iov;
	io.io.iovcnt = 4;
	fake_submit(vol, &io, SDC_WRITE, 512 * 1024, NULL, 8192 + (1 << 20));
	fake_run(&f, LONG, &io.done);
	assert_int_equal(io.status, 0);
	assert_memory_equal(f.store + 512 * 1024, a, 512);
	assert_memory_equal(f.store + 512 * 1024 + 512, a + 4096, 8192 - 512);
	assert_memory_equal(f.store + 512 * 1024 + 8192, a + 65536, 1 << 20);
	io.iov[0].iov_base = b;
	io.iov[2].iov_base = b + 4096;
	io.iov[3].iov_base = b + 65536;
	fake_submit(vol, &io, SDC_READ, 512 * 1024, NULL, 8192 + (1 << 20));
	fake_run(&f, LONG, &io.done);
	assert_int_equal(io.status, 0);
	assert_memory_equal(b, a, 512);
	assert_int_equal(b[512], 0xee);
	assert_memory_equal(b + 4096, a + 4096, 8192 - 512);
	assert_memory_equal(b + 65536, a + 65536, 1 << 20);
	assert_int_equal(b[65536 + (1 << 20)], 0xee);
}

static void test_impossible_ranges_are_refused(void **state)
{
	assert_int_equal(rd(0, b, 100), -EINVAL);
	assert_int_equal(rd(100, b, 512), -EINVAL);
	assert_int_equal(rd(FAKE_BYTES - 512, b, 1024), -EINVAL);
	assert_int_equal(rd(UINT64_MAX - 511, b, 512), -EINVAL);
	assert_int_equal(rd(0, b, 0), -EINVAL);
	assert_int_equal(fake_io(&f, vol, 99, 0, b, 512, LONG), -EINVAL);
	assert_int_equal(rd(FAKE_BYTES - 512, b, 512), 0);
}

static void test_discard_and_zeroes_read_as_zeros(void **state)
{
	assert_int_equal(wr(0, a, 3 << 20), 0);
	assert_int_equal(fake_io(&f, vol, SDC_DISCARD, 4096, NULL, 2 << 20, LONG), 0);
	assert_int_equal(fake_io(&f, vol, SDC_WRITE_ZEROES, (2 << 20) + 8192, NULL, 512, LONG), 0);
	assert_int_equal(rd(0, b, 3 << 20), 0);
	memset(a + 4096, 0, 2 << 20);
	memset(a + (2 << 20) + 8192, 0, 512);
	assert_memory_equal(a, b, 3 << 20);
}

/* ------------------------------------------------------------ order */

static void test_overlapping_writes_go_one_after_the_other(void **state)
{
	struct fake_io io[40] = {0};

	for (int i = 0; i < 40; i++)
		fake_submit(vol, &io[i], i % 5 == 4 ? SDC_WRITE_ZEROES : SDC_WRITE,
			    (uint64_t)(i % 7) * 512, i % 5 == 4 ? NULL : a + i * 8192, 4096);
	for (int i = 0; i < 40; i++) {
		fake_run(&f, LONG, &io[i].done);
		assert_int_equal(io[i].status, 0);
	}
	/* #39 is a zero at 4 * 512 and the last of all. */
	memset(b, 0, 4096);
	assert_memory_equal(f.store + 4 * 512, b, 4096);
	assert_true(stats().held_overlaps > 20);
}

/* Of the big ones only a few pieces are under way at a time; what comes meanwhile stays in order,
 * all the same, and what overlaps nothing passes them by. */
static void test_nothing_overtakes_the_rest_of_a_big_change(void **state)
{
	struct sdc_cfg cfg = {.name = "x", .session = 5, .requests = 16};
	struct fake_io io[7] = {0};
	struct fake g;
	struct sdc_vol *v;

	fake_init(&g, 3);
	fake_sdc(&g, &cfg);
	v = fake_open(&g);
	memset(b, 7, 4 << 20);
	fake_submit(v, &io[0], SDC_DISCARD, 0, NULL, FAKE_BYTES - (1 << 20));
	fake_submit(v, &io[1], SDC_WRITE, 6 << 20, a, 4096);
	fake_submit(v, &io[2], SDC_WRITE, FAKE_BYTES - 4096, a, 4096); /* beside it */
	fake_submit(v, &io[3], SDC_WRITE, 3 << 20, b, 4 << 20);
	fake_submit(v, &io[4], SDC_WRITE, (6 << 20) + 4096, a, 4096);
	fake_submit(v, &io[5], SDC_WRITE_ZEROES, (6 << 20) + 512, NULL, 512);
	fake_submit(v, &io[6], SDC_READ, 0, b + (4 << 20) - 512, 512);
	fake_run(&g, LONG, &io[2].done);
	assert_false(io[0].done);
	for (int i = 0; i < 7; i++) {
		fake_run(&g, LONG, &io[i].done);
		assert_int_equal(io[i].status, 0);
	}
	assert_memory_equal(g.store + (6 << 20), b, 512);
	memset(b, 0, 512);
	assert_memory_equal(g.store + (6 << 20) + 512, b, 512);
	assert_memory_equal(g.store + (6 << 20) + 1024, b + 1024, 3072);
	assert_memory_equal(g.store + (6 << 20) + 4096, a, 4096);
	assert_memory_equal(g.store + FAKE_BYTES - 4096, a, 4096);
	fake_close(&g, v);
	fake_done(&g);
}

static void test_a_big_discard_does_not_block_small_io(void **state)
{
	struct fake_io big[8] = {0}, small = {0};

	/* 8 x 8 pieces of 64 requests, all slow. */
	for (int i = 0; i < 8; i++)
		fake_submit(vol, &big[i], SDC_DISCARD, 0, NULL, FAKE_BYTES);
	fake_submit(vol, &small, SDC_READ, 0, b, 512);
	fake_run(&f, LONG, &small.done);
	assert_int_equal(small.status, 0);
	assert_false(big[7].done);
	for (int i = 0; i < 8; i++)
		fake_run(&f, LONG, &big[i].done);
}

static void test_more_io_than_requests_all_end(void **state)
{
	static struct fake_io io[1000];

	memset(io, 0, sizeof(io));
	for (int i = 0; i < 1000; i++)
		fake_submit(vol, &io[i], SDC_WRITE, (uint64_t)i * 4096, a + i * 512, 4096);
	for (int i = 0; i < 1000; i++) {
		fake_run(&f, LONG, &io[i].done);
		assert_int_equal(io[i].status, 0);
	}
	assert_true(stats().queued > 0);
	for (int i = 0; i < 1000; i++)
		assert_memory_equal(f.store + i * 4096, a + i * 512, 4096);
}

/* ------------------------------------------------------------ several volumes */

#define HUNG_CHUNKS 6

static enum fake_act hang(struct fake *fk, int sds, const struct ash_hdr *h)
{
	return h->offset < HUNG_CHUNKS * ASH_CHUNK_BYTES ? FAKE_LOSE : FAKE_SERVE;
}

static void read_hung(struct sdc_vol *v, struct fake_io *io, int n, int chunk)
{
	for (int i = 0; i < n; i++)
		fake_submit(v, &io[i], SDC_READ,
			    (uint64_t)chunk * ASH_CHUNK_BYTES + (uint64_t)i * 512, b, 512);
}

static void test_volumes_that_hang_leave_something_to_others(void **state)
{
	static struct fake_io io[HUNG_CHUNKS][100];
	struct sdc_vol *hung[HUNG_CHUNKS];
	struct fake_io more = {0};

	memset(io, 0, sizeof(io));
	f.hook = hang;
	for (int i = 0; i < HUNG_CHUNKS; i++) {
		hung[i] = fake_twin(vol);
		read_hung(hung[i], io[i], 100, i);
	}
	fake_run(&f, 10 * FAKE_MS, NULL);
	fake_submit(vol, &more, SDC_READ, HUNG_CHUNKS * ASH_CHUNK_BYTES, b, 4096);
	fake_run(&f, 10 * FAKE_MS, &more.done);
	assert_true(more.done);
	f.hook = NULL;
	for (int i = 0; i < HUNG_CHUNKS; i++)
		fake_close(&f, hung[i]);
}

/* It was the only one, and had taken all that there was. */
static void test_a_volume_that_is_opened_later_finds_a_request(void **state)
{
	static struct fake_io io[100];
	struct fake_io more = {0};
	struct sdc_vol *late;

	memset(io, 0, sizeof(io));
	f.hook = hang;
	read_hung(vol, io, 100, 0);
	fake_run(&f, 10 * FAKE_MS, NULL);
	late = fake_twin(vol);
	fake_submit(late, &more, SDC_READ, HUNG_CHUNKS * ASH_CHUNK_BYTES, b, 4096);
	fake_run(&f, 10 * FAKE_MS, &more.done);
	assert_true(more.done);
	f.hook = NULL;
	fake_close(&f, late);
}

/* What it has under way does not end, but others give back what they had. */
static void test_a_volume_that_was_held_back_goes_on_when_others_end(void **state)
{
	static struct fake_io io[HUNG_CHUNKS][100];
	struct sdc_vol *other = fake_twin(vol);
	struct fake_io more = {0};

	memset(io, 0, sizeof(io));
	f.hook = hang;
	read_hung(other, io[0], 100, 0);
	read_hung(vol, io[1], 30, 1);
	fake_submit(vol, &more, SDC_READ, HUNG_CHUNKS * ASH_CHUNK_BYTES, b, 4096);
	fake_run(&f, 10 * FAKE_MS, &more.done);
	assert_false(more.done);
	sdc_vol_die(other, -EIO, "of a test");
	fake_run(&f, 10 * FAKE_MS, &more.done);
	assert_true(more.done);
	f.hook = NULL;
	fake_close(&f, other);
}

#define SCATTERED (300u * 1024)

static void write_scattered(struct sdc_vol *v, struct fake_io *io, uint64_t offset)
{
	io->iov[0] = (struct iovec){a, 4096};
	io->iov[1] = (struct iovec){a + 8192, SCATTERED - 4096};
	io->io.iov = io->iov;
	io->io.iovcnt = 2;
	fake_submit(v, io, SDC_WRITE, offset, NULL, SCATTERED);
}

/* Memory in several pieces is copied before it is sent. What nobody can take now must not have all
 * the buffers for that. */
static void test_writes_that_nobody_takes_leave_buffers_to_others(void **state)
{
	static struct fake_io parked[21];
	const uint32_t healthy = ash_chunk_pg(0, 7, ONE_PG_SHIFT, FAKE_PGS);
	struct fake_io more = {0};

	memset(parked, 0, sizeof(parked));
	for (uint32_t pg = 0; pg < FAKE_PGS; pg++)
		if (pg != healthy)
			fake_move(&f, pg, -1, true);
	fake_run(&f, FAKE_SEC, NULL);
	for (unsigned i = 0; i < 21; i++)
		write_scattered(vol, &parked[i], i / 3 * ASH_CHUNK_BYTES + i % 3 * SCATTERED);
	write_scattered(vol, &more, 7 * ASH_CHUNK_BYTES);
	fake_run(&f, FAKE_SEC, &more.done);
	assert_true(more.done);
	for (uint32_t pg = 0; pg < FAKE_PGS; pg++)
		if (pg != healthy)
			fake_move(&f, pg, 0, true);
	for (unsigned i = 0; i < 21; i++) {
		fake_run(&f, LONG, &parked[i].done);
		assert_int_equal(parked[i].status, 0);
	}
	assert_memory_equal(f.store + ASH_CHUNK_BYTES + 4096, a + 8192, SCATTERED - 4096);
}

static enum fake_act lose_first_chunks(struct fake *fk, int sds, const struct ash_hdr *h)
{
	return h->offset < 7 * ASH_CHUNK_BYTES ? FAKE_LOSE : FAKE_SERVE;
}

/* Or takes, and does not answer: another volume's disks may be well. */
static void test_writes_without_an_answer_leave_buffers_to_other_volumes(void **state)
{
	static struct fake_io lost[21];
	struct sdc_vol *other = fake_twin(vol);
	struct fake_io more = {0};

	memset(lost, 0, sizeof(lost));
	f.hook = lose_first_chunks;
	for (unsigned i = 0; i < 21; i++)
		write_scattered(other, &lost[i], i / 3 * ASH_CHUNK_BYTES + i % 3 * SCATTERED);
	fake_run(&f, 10 * FAKE_MS, NULL);
	write_scattered(vol, &more, 7 * ASH_CHUNK_BYTES);
	fake_run(&f, 10 * FAKE_MS, &more.done);
	assert_true(more.done);
	f.hook = NULL;
	fake_close(&f, other);
}

/* ------------------------------------------------------------ checksums */

static int scribbles;
static void scribble(struct fake *fk)
{
	if (scribbles-- > 0)
		a[100]++;
}

static void test_memory_that_changes_is_sent_from_a_copy(void **state)
{
	assert_int_equal(wr(0, a, 512), 0);
	scribbles = 1000;
	f.on_transmit = scribble;
	assert_int_equal(wr(0, a, 4096), 0);
	f.on_transmit = NULL;
	assert_int_equal(stats().retries, 2);
	assert_int_equal(stats().checksum_errors, 0);
	assert_memory_equal(f.store + 200, a + 200, 4096 - 200);
}

static void test_a_damaged_read_is_repeated(void **state)
{
	assert_int_equal(wr(0, a, 1 << 20), 0);
	for (int i = 1; i < 7; i++) {
		set_hook(i, ASH_OP_READ, FAKE_ROT);
		memset(b, 0, 1 << 20);
		assert_int_equal(rd(0, b, 1 << 20), 0);
		assert_memory_equal(a, b, 1 << 20);
	}
	assert_int_equal(stats().checksum_errors, 21);
	/* Damaged for ever: an error, never the data. */
	set_hook(1 << 20, ASH_OP_READ, FAKE_ROT);
	assert_int_equal(rd(0, b, 4096), -EIO);
}

static void test_writes_wait_for_each_other_only_if_they_share_a_sector(void **state)
{
	static const struct {
		uint64_t offset;
		bool waits;
	} seconds[] = {{4096, false}, {4608, true}, {11776, true}, {12288, false}};

	for (size_t i = 0; i < sizeof(seconds) / sizeof(seconds[0]); i++) {
		struct fake_io first = {0}, second = {0};
		uint64_t held = stats().held_overlaps;

		fake_submit(vol, &first, SDC_WRITE, 8192, a, 4096);
		fake_submit(vol, &second, SDC_WRITE, seconds[i].offset, a, 4096);
		fake_run(&f, FAKE_SEC, NULL);
		assert_true(first.done && second.done);
		assert_int_equal(stats().held_overlaps - held, seconds[i].waits);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		RIG_TEST(test_write_over_chunk_borders_reads_back),
		RIG_TEST(test_scattered_memory_is_gathered_and_filled),
		RIG_TEST(test_impossible_ranges_are_refused),
		RIG_TEST(test_discard_and_zeroes_read_as_zeros),
		RIG_TEST(test_overlapping_writes_go_one_after_the_other),
		RIG_TEST(test_nothing_overtakes_the_rest_of_a_big_change),
		RIG_TEST(test_a_big_discard_does_not_block_small_io),
		RIG_TEST(test_more_io_than_requests_all_end),
		RIG_TEST(test_volumes_that_hang_leave_something_to_others),
		RIG_TEST(test_a_volume_that_is_opened_later_finds_a_request),
		RIG_TEST(test_a_volume_that_was_held_back_goes_on_when_others_end),
		RIG_TEST(test_writes_that_nobody_takes_leave_buffers_to_others),
		RIG_TEST(test_writes_without_an_answer_leave_buffers_to_other_volumes),
		RIG_TEST(test_memory_that_changes_is_sent_from_a_copy),
		RIG_TEST(test_a_damaged_read_is_repeated),
		RIG_TEST(test_writes_wait_for_each_other_only_if_they_share_a_sector),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
