// SPDX-License-Identifier: MIT
/* A flush reaches every device that may hold what was written, and no other. */
#include <errno.h>
#include <string.h>

#include "common/shared/chunk_pg.h"
#include "tests/unit/sdc/core_rig.h"

static bool all_flushed(void)
{
	return fake_all_flushed(&f);
}

static uint64_t flushes(void)
{
	return f.sds[0].flushes + f.sds[1].flushes + f.sds[2].flushes;
}

static void test_write_through_devices_get_no_flush(void **state)
{
	assert_int_equal(wr(0, a, 4 << 20), 0);
	assert_int_equal(flush_all(), 0);
	assert_int_equal(flushes(), 0);
}

static void make_write_back(bool shared)
{
	for (int s = 0; s < FAKE_SDSS; s++)
		f.write_back[s] = true;
	f.shared = shared;
	fake_commit(&f, true);
	fake_run(&f, FAKE_MS, NULL);
}

static void test_flush_reaches_each_sds_once_then_only_those_written_to(void **state)
{
	make_write_back(false);
	assert_int_equal(wr(0, a, 4 << 20), 0);
	assert_int_equal(flush_all(), 0);
	assert_int_equal(flushes(), 3);
	assert_true(all_flushed());
	assert_int_equal(flush_all(), 0);
	assert_int_equal(flushes(), 3);
	assert_int_equal(wr(0, a, 4096), 0);
	assert_int_equal(flush_all(), 0);
	assert_int_equal(flushes(), 4);
	assert_true(all_flushed());
}

static void test_a_shared_volume_flushes_everybody_always(void **state)
{
	make_write_back(true);
	for (int i = 1; i < 4; i++) {
		assert_int_equal(flush_all(), 0);
		assert_int_equal(flushes(), 3 * i);
	}
}

static void test_sharing_is_confirmed_once_an_mdm_is_reachable(void **state)
{
	uint64_t opens = f.opens, calls;

	f.unaware = f.shared = true;
	fake_commit(&f, true);
	fake_run(&f, f.latency_ns + 1, NULL);
	fake_ctl_set(&f, false);
	fake_run(&f, 3000 * FAKE_MS, NULL);
	assert_true(f.unaware);
	fake_ctl_set(&f, true);
	fake_run(&f, 3000 * FAKE_MS, NULL);
	assert_false(f.unaware);
	assert_int_equal(f.opens, opens);
	calls = f.ctl_calls;
	fake_run(&f, 3000 * FAKE_MS, NULL);
	assert_int_equal(f.ctl_calls, calls);
}

static void test_a_write_through_primary_with_a_write_back_second_is_flushed(void **state)
{
	f.write_back[1] = true; /* second copy of what SDS 0 leads */
	fake_commit(&f, true);
	fake_run(&f, FAKE_MS, NULL);
	assert_int_equal(flush_all(), 0);
	assert_int_equal(f.sds[0].flushes, 1);
	assert_int_equal(f.sds[1].flushes, 1);
	assert_int_equal(f.sds[2].flushes, 0);
}

static int moves_left;

/* The primary of a PG moves before the SDS flushes, and nobody tells the client. */
static enum fake_act move_at_flush(struct fake *fk, int sds, const struct ash_hdr *h)
{
	uint32_t pg = ash_chunk_pg(0, 0, 4, FAKE_PGS);

	if (h->op == ASH_OP_FLUSH && fk->row[pg].primary == sds && moves_left-- > 0)
		fake_move(fk, pg, (sds + 1) % FAKE_SDSS, false);
	return FAKE_SERVE;
}

static void test_flush_follows_a_primary_that_moved_unseen(void **state)
{
	make_write_back(false);
	for (int k = 0; k < 10; k++) {
		/* After the first whole round only this PG is asked for. */
		assert_int_equal(wr(0, a, 4096), 0);
		moves_left = 1;
		f.hook = move_at_flush;
		assert_int_equal(flush_all(), 0);
		assert_true(all_flushed());
	}
}

/* It led no more when it flushed, so that the other copy was not asked, and leads again before the
 * client hears of either. */
static void test_a_group_that_was_away_for_a_moment_is_flushed_again(void **state)
{
	uint32_t pg = ash_chunk_pg(0, 0, 4, FAKE_PGS);
	int home = f.row[pg].primary;
	struct fake_io io = {0};

	make_write_back(false);
	assert_int_equal(flush_all(), 0);
	assert_int_equal(wr(0, a, 4096), 0);
	moves_left = 1;
	f.hook = move_at_flush;
	fake_submit(vol, &io, SDC_FLUSH, 0, NULL, 0);
	while (moves_left > 0)
		fake_run(&f, 100, NULL);
	f.hook = NULL;
	assert_int_equal(f.flushed[0], 1 << home);
	fake_move(&f, pg, home, true);
	fake_run(&f, FAKE_SEC, &io.done);
	assert_true(io.done);
	assert_int_equal(io.status, 0);
	assert_true(f.flushed[0] & 1 << (home + 1) % FAKE_SDSS);
}

static int late;

static enum fake_act loses_one_flush(struct fake *fk, int sds, const struct ash_hdr *h)
{
	if (h->op != ASH_OP_FLUSH || sds != late)
		return FAKE_SERVE;
	late = -1;
	return FAKE_LOSE;
}

/* A copy has joined since one server answered, and another one answers last. Nobody asked the first
 * again, and the flush had no end. */
static void test_a_flush_ends_though_an_answer_is_old(void **state)
{
	uint32_t pg = ash_chunk_pg(0, 0, 4, FAKE_PGS);
	uint64_t latency = f.latency_ns, answered;
	int home = f.row[pg].primary;
	struct fake_io io = {0};

	make_write_back(false);
	late = (home + 1) % FAKE_SDSS;
	f.hook = loses_one_flush;
	answered = f.sds[home].flushes;
	fake_submit(vol, &io, SDC_FLUSH, 0, NULL, 0);
	while (f.sds[home].flushes == answered)
		fake_run(&f, 100, NULL);
	f.latency_ns = 1; /* the map overtakes the answer */
	fake_move(&f, pg, home, true);
	fake_run(&f, 1000, NULL);
	f.latency_ns = latency;
	fake_run(&f, 60 * FAKE_SEC, &io.done);
	assert_true(io.done);
	assert_int_equal(io.status, 0);
	assert_true(f.sds[home].flushes > answered + 1);
}

static int slow;

static enum fake_act never_flushes(struct fake *fk, int sds, const struct ash_hdr *h)
{
	return h->op == ASH_OP_FLUSH && sds == slow ? FAKE_LOSE : FAKE_SERVE;
}

/* The old primary has not flushed, and stays as the second copy. The new one has answered before it
 * knew that it has to ask there. */
static void test_a_group_handed_over_during_a_flush_is_durable_on_both_copies(void **state)
{
	uint32_t pg = ash_chunk_pg(0, 0, 4, FAKE_PGS);
	struct fake_io io = {0};
	int next = (f.row[pg].primary + 2) % FAKE_SDSS; /* whose second copies are here */
	uint64_t chunk = 1;

	while (f.row[ash_chunk_pg(0, chunk, 4, FAKE_PGS)].primary != next)
		chunk++;
	slow = f.row[pg].primary;
	make_write_back(false);
	assert_int_equal(flush_all(), 0);
	assert_int_equal(wr(0, a, 4096), 0);
	assert_int_equal(wr(chunk * ASH_CHUNK_BYTES, a, 4096), 0);
	f.hook = never_flushes;
	fake_submit(vol, &io, SDC_FLUSH, 0, NULL, 0);
	fake_run(&f, 10 * FAKE_MS, &io.done);
	assert_false(io.done);
	assert_int_equal(f.sds[next].flushes, 2);
	assert_int_equal(f.flushed[0] & 1 << slow, 0);
	fake_move(&f, pg, next, true);
	fake_run(&f, FAKE_SEC, &io.done);
	assert_true(io.done);
	assert_int_equal(io.status, 0);
	assert_true(f.flushed[0] & 1 << next);
	assert_true(f.flushed[0] & 1 << slow);
}

static void test_flush_waits_for_a_dead_primary_until_it_is_replaced(void **state)
{
	uint32_t pg = ash_chunk_pg(0, 0, 4, FAKE_PGS);
	struct fake_io io = {0}, more = {0};
	int dead = f.row[pg].primary;

	make_write_back(false);
	assert_int_equal(wr(0, a, 4096), 0);
	fake_sds_kill(&f, dead);
	fake_submit(vol, &io, SDC_FLUSH, 0, NULL, 0);
	fake_run(&f, 10 * FAKE_SEC, &io.done);
	assert_false(io.done);
	fake_submit(vol, &more, SDC_FLUSH, 0, NULL, 0);
	for (uint32_t i = 0; i < FAKE_PGS; i++)
		if (f.row[i].primary == dead)
			fake_move(&f, i, (dead + 1) % FAKE_SDSS, true);
	fake_run(&f, FAKE_SEC, &io.done);
	assert_int_equal(io.status, 0);
	fake_run(&f, FAKE_SEC, &more.done);
	assert_int_equal(more.status, 0);
	assert_true(all_flushed());
}

static void test_a_failed_flush_is_told_and_not_forgotten(void **state)
{
	make_write_back(false);
	assert_int_equal(flush_all(), 0);
	assert_int_equal(wr(0, a, 4096), 0);
	set_hook(1, ASH_OP_FLUSH, FAKE_STATUS + ASH_ST_MEDIUM);
	assert_int_equal(flush_all(), -EIO);
	assert_false(all_flushed());
	assert_int_equal(flush_all(), 0);
	assert_true(all_flushed());
}

/* All copies of the group lost power; the primary is another, so that the client hears of it. */
static void pg_goes_cold(uint32_t pg, bool push)
{
	fake_move(&f, pg, (f.row[pg].primary + 1) % FAKE_SDSS, push);
	f.cold_at[pg] = f.row[pg].gen;
	fake_run(&f, FAKE_MS, NULL);
}

static void go_cold(uint64_t offset, bool push)
{
	pg_goes_cold(ash_chunk_pg(f.first_pg, offset / ASH_CHUNK_BYTES, 4, FAKE_PGS), push);
}

static void test_a_flush_tells_of_lost_caches_once(void **state)
{
	make_write_back(false);
	assert_int_equal(flush_all(), 0);
	assert_int_equal(wr(0, a, 4096), 0);
	go_cold(0, true);
	assert_int_equal(flush_all(), -EIO);
	assert_int_equal(flush_all(), 0);
	assert_int_equal(wr(0, a, 4096), 0);
	assert_int_equal(flush_all(), 0);
}

static void test_a_flush_tells_of_a_loss_in_each_pg_of_a_small_volume(void **state)
{
	rig_teardown(state);
	fake_init(&f, 1);
	f.first_pg = FAKE_PGS / 2;
	fake_sdc(&f, NULL);
	vol = fake_open(&f);
	make_write_back(false);
	for (uint64_t offset = 0; offset < FAKE_BYTES; offset += ASH_CHUNK_BYTES) {
		/* Twice, because a single write between flushes would get FUA. */
		assert_int_equal(wr(offset, a, 4096), 0);
		assert_int_equal(wr(offset, a, 4096), 0);
		go_cold(offset, true);
		assert_int_equal(flush_all(), -EIO);
		assert_int_equal(flush_all(), 0);
	}
}

static void split_under_an_unflushed_write(void **state, uint32_t *ret_pg)
{
	uint64_t chunk = 0;

	rig_teardown(state);
	fake_init(&f, 1);
	f.unsplit = true;
	fake_sdc(&f, NULL);
	vol = fake_open(&f);
	make_write_back(false);
	/* The fake SDSs know only the final PGs, so the chunk must keep its number. */
	while ((*ret_pg = ash_chunk_pg(0, chunk, 4, FAKE_PGS)) >= FAKE_PGS / 2)
		chunk++;
	assert_int_equal(wr(chunk * ASH_CHUNK_BYTES, a, 4096), 0);
	f.unsplit = false;
	f.layout++;
	fake_commit(&f, false);
	for (uint32_t pg = 0; pg < FAKE_PGS; pg++)
		f.row[pg].gen = f.version;
	fake_commit(&f, true);
	fake_run(&f, FAKE_MS, NULL);
}

static void test_after_a_split_only_a_loss_of_the_volumes_pgs_fails_a_flush(void **state)
{
	uint32_t pg;

	split_under_an_unflushed_write(state, &pg);
	pg_goes_cold(pg + FAKE_PGS / 2, true);
	assert_int_equal(flush_all(), 0);
	split_under_an_unflushed_write(state, &pg);
	pg_goes_cold(pg, true);
	assert_int_equal(flush_all(), -EIO);
}

/* The client has missed a migration and its cancellation. */
static void test_a_flush_tells_of_a_loss_in_a_table_that_the_volume_has_left(void **state)
{
	make_write_back(false);
	assert_int_equal(flush_all(), 0);
	assert_int_equal(wr(0, a, 4096), 0);
	f.left_cold_at = f.version + 1;
	fake_commit(&f, true);
	fake_run(&f, FAKE_MS, NULL);
	assert_int_equal(flush_all(), -EIO);
	assert_int_equal(flush_all(), 0);
}

static void test_a_loss_spares_what_was_flushed_on_write_through_devices(void **state)
{
	assert_int_equal(wr(0, a, 4096), 0);
	assert_int_equal(flush_all(), 0);
	make_write_back(false);
	go_cold(0, true);
	assert_int_equal(flush_all(), 0);
}

static enum fake_act delay_second_chunk(struct fake *fake, int sds, const struct ash_hdr *h)
{
	return h->offset == ASH_CHUNK_BYTES ? FAKE_STATUS + ASH_ST_RETRY : FAKE_SERVE;
}

static void test_a_flush_fails_after_a_split_write_lost_its_first_part(void **state)
{
	struct fake_io io = {0};

	make_write_back(false);
	f.hook = delay_second_chunk;
	fake_submit(vol, &io, SDC_WRITE, ASH_CHUNK_BYTES - 4096, a, 8192);
	fake_run(&f, FAKE_SEC, NULL);
	go_cold(0, true);
	assert_int_equal(flush_all(), -EIO);
	assert_false(io.done);
	f.hook = NULL;
	fake_run(&f, FAKE_SEC, &io.done);
	assert_true(io.done);
	assert_int_equal(io.status, 0);
	assert_int_equal(flush_all(), -EIO);
	assert_int_equal(flush_all(), 0);
}

static void test_lost_caches_without_unflushed_writes_are_no_error(void **state)
{
	make_write_back(false);
	assert_int_equal(wr(0, a, 4096), 0);
	assert_int_equal(flush_all(), 0);
	assert_int_equal(wr(5 << 20, a, 4096), 0);
	go_cold(0, true);
	assert_int_equal(flush_all(), 0);
}

static void test_a_write_with_fua_is_not_lost_with_the_caches(void **state)
{
	struct fake_io io = {0};

	make_write_back(false);
	assert_int_equal(flush_all(), 0);
	io.io.fua = true;
	fake_submit(vol, &io, SDC_WRITE, 0, a, 4096);
	fake_run(&f, FAKE_SEC, &io.done);
	assert_int_equal(io.status, 0);
	go_cold(0, true);
	assert_int_equal(flush_all(), 0);
}

static void test_only_a_write_is_durable_by_its_fua(void **state)
{
	static const uint8_t kinds[] = {SDC_WRITE_ZEROES, SDC_DISCARD};

	make_write_back(false);
	assert_int_equal(flush_all(), 0);
	for (size_t i = 0; i < sizeof(kinds); i++) {
		struct fake_io io = {.io.fua = true};

		fake_submit(vol, &io, kinds[i], 0, NULL, 4096);
		fake_run(&f, FAKE_SEC, &io.done);
		assert_int_equal(io.status, 0);
		assert_int_equal(flush_all(), 0);
		assert_true(all_flushed());
	}
}

/* The client misses the map in which the volume was shared. */
static void test_a_flush_covers_what_another_client_wrote_in_between(void **state)
{
	make_write_back(false);
	assert_int_equal(flush_all(), 0);
	f.flushed[0] = 0;
	fake_commit(&f, false);
	make_write_back(false);
	assert_int_equal(flush_all(), 0);
	assert_true(all_flushed());
}

static void pairs(int count)
{
	for (int i = 0; i < count; i++) {
		assert_int_equal(wr((uint64_t)i * ASH_CHUNK_BYTES, a, 4096), 0);
		assert_int_equal(flush_all(), 0);
		assert_true(all_flushed());
	}
}

static void test_writes_with_a_flush_behind_each_are_durable_without_it(void **state)
{
	uint64_t before;

	make_write_back(false);
	pairs(4); /* the first asks everybody, and it takes some to see the pattern */
	before = flushes();
	pairs(RIG_BYTES / ASH_CHUNK_BYTES);
	assert_int_equal(flushes(), before);
	/* Two writes before a flush: the second is an ordinary one, and so are those that follow.
	 */
	for (int i = 1; i < 3; i++) {
		assert_int_equal(wr(0, a, 4096), 0);
		assert_int_equal(wr(0, b, 4096), 0);
		assert_false(all_flushed());
		assert_int_equal(flush_all(), 0);
		assert_true(all_flushed());
		assert_int_equal(flushes(), before + (uint64_t)i);
	}
}

static void test_a_shared_volume_is_flushed_after_each_write(void **state)
{
	make_write_back(true);
	pairs(8);
	assert_int_equal(flushes(), 24);
}

/* The news comes with the answer to the flush itself. */
static void test_lost_caches_heard_of_from_a_data_server_are_told(void **state)
{
	make_write_back(false);
	assert_int_equal(flush_all(), 0);
	assert_int_equal(wr(0, a, 4096), 0);
	go_cold(0, false);
	assert_int_equal(flush_all(), -EIO);
}

/* A flush waits for a dead primary; the group comes back cold. All that wait hear of it. */
static void test_a_flush_under_way_tells_of_lost_caches(void **state)
{
	uint32_t pg = ash_chunk_pg(0, 0, 4, FAKE_PGS);
	struct fake_io io = {0}, more = {0};
	int dead = f.row[pg].primary;

	make_write_back(false);
	assert_int_equal(flush_all(), 0);
	assert_int_equal(wr(0, a, 4096), 0);
	fake_sds_kill(&f, dead);
	fake_submit(vol, &io, SDC_FLUSH, 0, NULL, 0);
	fake_run(&f, FAKE_SEC, &io.done);
	assert_false(io.done);
	fake_submit(vol, &more, SDC_FLUSH, 0, NULL, 0);
	for (uint32_t i = 0; i < FAKE_PGS; i++)
		if (f.row[i].primary == dead) {
			fake_move(&f, i, (dead + 1) % FAKE_SDSS, true);
			f.cold_at[i] = f.row[i].gen;
		}
	fake_run(&f, FAKE_SEC, &more.done);
	assert_int_equal(io.status, -EIO);
	assert_int_equal(more.status, -EIO);
	assert_int_equal(flush_all(), 0);
}

/* The MDMs are out of reach, and @what makes disks with volatile caches of all. */
static void volatile_disks_heard_of_from_a_data_server(uint64_t *what)
{
	uint32_t pg = ash_chunk_pg(0, 0, 4, FAKE_PGS);
	struct fake_io io = {0};
	uint64_t old = f.version;

	assert_int_equal(wr(0, a, 4096), 0);
	assert_int_equal(flush_all(), 0);
	assert_int_equal(flushes(), 0);
	f.ctl_up = false;
	*what = 8;
	fake_commit(&f, false);
	fake_move(&f, pg, (f.row[pg].primary + 1) % FAKE_SDSS, false);
	assert_int_equal(wr(0, b, 4096), 0);
	fake_submit(vol, &io, SDC_FLUSH, 0, NULL, 0);
	fake_run(&f, FAKE_SEC, &io.done);
	assert_false(io.done); /* the servers know more than we do */
	/* An MDM that has not heard of the disks yet is no help. */
	f.ctl_up = true;
	*what = 0;
	f.version = old;
	fake_commit(&f, true);
	fake_run(&f, FAKE_MS, NULL);
	assert_int_equal(wr(0, a, 4096), 0);
	assert_int_equal(f.flushed[0], 0);
	*what = 8;
	f.version = f.row[pg].gen;
	for (int s = 0; s < FAKE_SDSS; s++)
		f.write_back[s] = true;
	assert_int_equal(flush_all(), 0);
	assert_true(io.done);
	assert_true(f.flushed[0] & 1 << f.row[pg].primary);
}

static void test_new_volatile_disks_are_flushed_before_the_mdm_tells(void **state)
{
	volatile_disks_heard_of_from_a_data_server(&f.disks);
}

/* The same disks, whose caches were switched on while they were closed. */
static void test_disks_that_became_volatile_are_flushed_before_the_mdm_tells(void **state)
{
	volatile_disks_heard_of_from_a_data_server(&f.opened);
}

/* More volumes wait for a flush than there are requests set aside for that. */
static void test_flushes_that_hang_do_not_hold_up_others(void **state)
{
	static struct fake_io io[40];
	struct sdc_vol *hung[40];
	uint64_t chunk = 0;

	memset(io, 0, sizeof(io));
	make_write_back(false);
	assert_int_equal(flush_all(), 0);
	slow = 0;
	f.hook = never_flushes;
	for (int i = 0; i < 40; i++) {
		hung[i] = fake_twin(vol);
		fake_submit(hung[i], &io[i], SDC_FLUSH, 0, NULL, 0);
	}
	while (f.row[ash_chunk_pg(0, chunk, 4, FAKE_PGS)].primary == slow)
		chunk++;
	assert_int_equal(wr(chunk * ASH_CHUNK_BYTES, a, 4096), 0);
	assert_int_equal(fake_io(&f, vol, SDC_FLUSH, 0, NULL, 0, 10 * FAKE_MS), 0);
	assert_false(io[0].done);
	f.hook = NULL;
	for (int i = 0; i < 40; i++)
		fake_close(&f, hung[i]);
}

static void test_flush_waits_for_a_pg_without_a_primary(void **state)
{
	uint32_t pg = ash_chunk_pg(0, 0, 4, FAKE_PGS);
	int home = f.row[pg].primary;
	struct fake_io io = {0};

	make_write_back(false);
	assert_int_equal(wr(0, a, 4096), 0);
	fake_move(&f, pg, -1, true);
	fake_run(&f, FAKE_MS, NULL);
	fake_submit(vol, &io, SDC_FLUSH, 0, NULL, 0);
	fake_run(&f, FAKE_SEC, &io.done);
	assert_false(io.done);
	fake_move(&f, pg, home, true);
	fake_run(&f, FAKE_SEC, &io.done);
	assert_true(io.done);
	assert_true(all_flushed());
}

/* The PG is not dirty yet when the news of the loss arrives. */
static void test_a_loss_that_overtakes_an_acknowledgement_fails_the_flush(void **state)
{
	uint32_t pg = ash_chunk_pg(0, 0, 4, FAKE_PGS);
	uint64_t latency = f.latency_ns, served;
	int home = f.row[pg].primary;
	struct fake_io io = {0};

	make_write_back(false);
	assert_int_equal(wr(0, a, 4096), 0);
	assert_int_equal(flush_all(), 0);
	served = f.sds[home].served;
	fake_submit(vol, &io, SDC_WRITE, 0, a, 4096);
	while (f.sds[home].served == served)
		fake_run(&f, 100, NULL);
	f.latency_ns = 1;
	f.cold_at[pg] = f.version + 1;
	fake_move(&f, pg, home, true);
	fake_run(&f, 1000, NULL);
	assert_false(io.done);
	f.latency_ns = latency;
	fake_run(&f, FAKE_SEC, &io.done);
	assert_int_equal(io.status, 0);
	assert_int_equal(f.sds[home].served, served + 1);
	assert_int_equal(flush_all(), -EIO);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		RIG_TEST(test_write_through_devices_get_no_flush),
		RIG_TEST(test_flush_reaches_each_sds_once_then_only_those_written_to),
		RIG_TEST(test_a_shared_volume_flushes_everybody_always),
		RIG_TEST(test_a_write_through_primary_with_a_write_back_second_is_flushed),
		RIG_TEST(test_flush_follows_a_primary_that_moved_unseen),
		RIG_TEST(test_a_flush_ends_though_an_answer_is_old),
		RIG_TEST(test_a_group_that_was_away_for_a_moment_is_flushed_again),
		RIG_TEST(test_a_group_handed_over_during_a_flush_is_durable_on_both_copies),
		RIG_TEST(test_flush_waits_for_a_dead_primary_until_it_is_replaced),
		RIG_TEST(test_a_failed_flush_is_told_and_not_forgotten),
		RIG_TEST(test_a_flush_tells_of_lost_caches_once),
		RIG_TEST(test_a_flush_tells_of_a_loss_in_each_pg_of_a_small_volume),
		RIG_TEST(test_after_a_split_only_a_loss_of_the_volumes_pgs_fails_a_flush),
		RIG_TEST(test_a_flush_tells_of_a_loss_in_a_table_that_the_volume_has_left),
		RIG_TEST(test_a_loss_spares_what_was_flushed_on_write_through_devices),
		RIG_TEST(test_sharing_is_confirmed_once_an_mdm_is_reachable),
		RIG_TEST(test_lost_caches_without_unflushed_writes_are_no_error),
		RIG_TEST(test_a_flush_fails_after_a_split_write_lost_its_first_part),
		RIG_TEST(test_a_write_with_fua_is_not_lost_with_the_caches),
		RIG_TEST(test_only_a_write_is_durable_by_its_fua),
		RIG_TEST(test_a_flush_covers_what_another_client_wrote_in_between),
		RIG_TEST(test_writes_with_a_flush_behind_each_are_durable_without_it),
		RIG_TEST(test_a_shared_volume_is_flushed_after_each_write),
		RIG_TEST(test_lost_caches_heard_of_from_a_data_server_are_told),
		RIG_TEST(test_a_flush_under_way_tells_of_lost_caches),
		RIG_TEST(test_flushes_that_hang_do_not_hold_up_others),
		RIG_TEST(test_new_volatile_disks_are_flushed_before_the_mdm_tells),
		RIG_TEST(test_disks_that_became_volatile_are_flushed_before_the_mdm_tells),
		RIG_TEST(test_flush_waits_for_a_pg_without_a_primary),
		RIG_TEST(test_a_loss_that_overtakes_an_acknowledgement_fails_the_flush),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
