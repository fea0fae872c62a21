// SPDX-License-Identifier: MIT
/* Small chunks: their space, their requests, their relocations, and what damage does to them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "sds/core/store/small_int.h"
#include "tests/unit/rule_switch.h"
#include "tests/unit/sds/store_cases.h"

#define EXTENTS 40U

static struct {
	struct rig r;
	enum sds_small_policy policy;
	uint64_t floor, room;
	unsigned reads, data_writes, journal_writes;
	unsigned deepest;    /* the most requests in flight */
	bool unreadable;     /* all reads of data fail */
	uint64_t unwritable; /* the next write of data there fails */
} t;

static enum sds_small_policy policy(void *arg, uint64_t node, uint64_t chunk)
{
	assert_false(t.r.store->closing);
	return t.policy;
}

static uint64_t floor_of(void *arg, enum sds_space_class class)
{
	assert_false(t.r.store->closing);
	return class == SDS_SPACE_PRESSURE ? 0 : t.floor;
}

static int watch(void *arg, const struct ash_disk_op *op)
{
	const struct sds_geo *geo = &t.r.store->label.geo;
	bool write = op->kind == ASH_DISK_WRITE;

	t.reads += op->kind == ASH_DISK_READ && op->offset >= geo->journal_offset;
	if (t.r.store->inflight_count > t.deepest)
		t.deepest = t.r.store->inflight_count;
	t.data_writes += write && op->offset >= geo->data_offset;
	t.journal_writes +=
		write && op->offset >= geo->journal_offset && op->offset < geo->table_offset;
	if (t.unreadable && op->kind == ASH_DISK_READ && op->offset >= geo->data_offset)
		return -EIO;
	if (!write || !t.unwritable || op->offset < t.unwritable)
		return 0;
	t.unwritable = 0;
	return -EIO;
}

static void configure(void)
{
	sds_store_set_policy(t.r.store, policy, NULL);
	sds_store_set_floor(t.r.store, floor_of, NULL);
	simdisk_set_fault(t.r.disk, watch, NULL);
}

static void cut(void)
{
	simdisk_set_fault(t.r.disk, NULL, NULL);
	reopen(&t.r);
	configure();
}

static void start(bool write_back, bool upgraded)
{
	const struct sds_format_params geometry = {.journal_blocks = 256, .extents = EXTENTS};

	memset(&t, 0, sizeof(t));
	t.policy = SDS_SMALL_NEW;
	rig_init(&t.r, 42, (EXTENTS + 6ULL) << 20, write_back);
	assert_int_equal(rig_format(&t.r, &geometry), 0);
	assert_int_equal(rig_open(&t.r), 0);
	configure();
	if (upgraded)
		sds_store_note_incompat(t.r.store, SDS_INCOMPAT_SMALL);
	rig_idle(&t.r, 1);
}

static int finish(void **state)
{
	rig_done(&t.r);
	return 0;
}

static struct sds_store_stats stats(void)
{
	struct sds_store_stats st;

	sds_store_stats(t.r.store, &st);
	return st;
}

static struct sds_chunk_info info_of(uint64_t chunk)
{
	struct sds_chunk_info info;

	assert_true(sds_store_lookup(t.r.store, 1, chunk, &info));
	return info;
}

static uint64_t offset_of(uint64_t chunk, unsigned block)
{
	uint64_t offset;

	assert_true(sds_store_block_offset(t.r.store, 1, chunk, block, &offset));
	return offset;
}

/* Round by round, so that no two cells of a chunk are adjacent. */
static void scatter(unsigned chunks, unsigned blocks)
{
	for (unsigned i = 0; i < blocks; i++)
		for (unsigned chunk = 0; chunk < chunks; chunk++)
			assert_int_equal(put(&t.r, chunk, 1 + 3 * i, 1, (uint8_t)(chunk + i)), 0);
}

static void expect_scattered(unsigned chunk, unsigned blocks)
{
	for (unsigned i = 0; i < blocks; i++) {
		expect(&t.r, chunk, 3 * i, 1, -1);
		expect(&t.r, chunk, 1 + 3 * i, 1, (uint8_t)(chunk + i));
	}
}

static void note_use(void *arg, uint64_t node, uint64_t extents)
{
	*(uint64_t *)arg += extents;
}

static void scattered_writes_cost_their_own_size(void **state)
{
	uint64_t extents = 0;

	start(true, true);
	scatter(200, 10);
	assert_int_equal(rig_flush(&t.r), 0);
	for (unsigned round = 0; round < 2; round++, cut()) {
		assert_int_equal(stats().cells, 2000);
		assert_int_equal(stats().small_chunks, 200);
		assert_in_range(stats().used, 8, 9);
		assert_int_equal(info_of(7).bytes, 10 * ASH_BLOCK_BYTES);
		for (unsigned chunk = 0; chunk < 200; chunk += 33)
			expect_scattered(chunk, 10);
	}
	sds_store_node_use(t.r.store, note_use, &extents);
	assert_int_equal(extents, 8);
}

static void the_use_of_many_layers_is_no_more_than_the_total(void **state)
{
	uint64_t extents = 0;

	start(true, true);
	for (uint64_t node = 1; node <= 30; node++) {
		fill(&t.r, 10, 1);
		assert_int_equal(rig_op(&t.r, SDS_STORE_WRITE, node, 0, 1, 10), 0);
	}
	assert_int_equal(stats().cells, 300);
	sds_store_node_use(t.r.store, note_use, &extents);
	assert_int_equal(extents, 2);
}

static void a_write_takes_one_data_and_one_journal_request(void **state)
{
	start(false, true);
	scatter(1, 12);
	for (unsigned round = 0; round < 2; round++) { /* a first write, then an overwrite */
		rig_idle(&t.r, 1);
		t.reads = t.data_writes = t.journal_writes = 0;
		assert_int_equal(put(&t.r, 0, 99, 1, 9), 0);
		assert_int_equal(t.reads, 0);
		assert_int_equal(t.data_writes, 1);
		assert_int_equal(t.journal_writes, 1);
	}
}

static void no_chunk_is_small_before_the_label_says_so(void **state)
{
	start(false, false);
	assert_int_equal(rig_op(&t.r, SDS_STORE_MASK, 1, 9, 0, 1), 0); /* adds a mark table */
	rig_idle(&t.r, 1);
	sds_store_note_incompat(t.r.store, SDS_INCOMPAT_SMALL);
	assert_int_equal(put(&t.r, 0, 5, 1, 1), 0);
	assert_false(info_of(0).small);
	rig_idle(&t.r, 1);
	assert_int_equal(put(&t.r, 1, 5, 1, 1), 0);
	assert_true(info_of(1).small);
}

static void the_policy_and_the_form_choose(void **state)
{
	static const bool small[][3] = {[SDS_SMALL_NEVER] = {false, true, false},
					[SDS_SMALL_COPIES] = {false, true, false},
					[SDS_SMALL_NEW] = {true, true, false}};
	uint64_t chunk = 0;

	start(false, true);
	for (t.policy = SDS_SMALL_NEVER; t.policy <= SDS_SMALL_NEW; t.policy++)
		for (t.r.form = SDS_FORM_AUTO; t.r.form <= SDS_FORM_EXTENT; t.r.form++, chunk++) {
			assert_int_equal(put(&t.r, chunk, 5, 1, 1), 0);
			assert_int_equal(info_of(chunk).small, small[t.policy][t.r.form]);
		}
}

static void dense_hot_and_sequential_chunks_grow(void **state)
{
	start(true, true);
	scatter(2, 24);
	assert_true(info_of(0).small);
	assert_int_equal(put(&t.r, 0, 200, 1, 1), 0);
	assert_false(info_of(0).small);

	assert_int_equal(put(&t.r, 2, 10, SDS_SMALL_BLOCKS_MAX, 2), 0);
	assert_int_equal(rig_op(&t.r, SDS_STORE_MASK, 1, 2, 100, 5), 0);
	assert_true(info_of(2).small);
	assert_int_equal(put(&t.r, 2, 200, 1, 1), 0);
	assert_false(info_of(2).small);

	for (unsigned i = 0; i <= 33; i++) {
		assert_true(!i || info_of(3).small);
		assert_int_equal(put(&t.r, 3, 9, 1, (uint8_t)i), 0);
	}
	assert_false(info_of(3).small);

	for (unsigned block = 0; block < 4; block++)
		assert_int_equal(put(&t.r, 4, block, 1, (uint8_t)(50 + block)), 0);
	assert_false(info_of(4).small);

	assert_int_equal(rig_close(&t.r), 0);
	cut();
	expect_scattered(0, 24);
	expect(&t.r, 2, 10, SDS_SMALL_BLOCKS_MAX, 2);
	assert_false(t.r.op.unknown);
	expect(&t.r, 2, 100, 1, -1);
	assert_int_equal(t.r.state[0], ASH_BLK_ZERO);
	expect(&t.r, 3, 9, 1, 33);
	expect(&t.r, 4, 0, 4, 50);
	assert_int_equal(stats().cells, 24);
}

static uint64_t room(void *arg, enum sds_space_class class)
{
	return t.room;
}

static void a_hot_chunk_grows_only_within_the_limit(void **state)
{
	start(true, true);
	assert_int_equal(put(&t.r, 0, 9, 1, 0), 0);
	sds_store_set_room(t.r.store, room);
	for (unsigned i = 0; i < 40; i++)
		assert_int_equal(put(&t.r, 0, 9, 1, (uint8_t)i), 0);
	assert_true(info_of(0).small);
	t.room = 2;
	assert_int_equal(put(&t.r, 0, 9, 1, 40), 0);
	assert_false(info_of(0).small);
	expect(&t.r, 0, 9, 1, 40);
}

static void sparse_extents_shrink_after_the_upgrade(void **state)
{
	start(true, false);
	t.r.gen = t.r.shrunk_at = 7;
	scatter(30, 5);
	assert_int_equal(rig_op(&t.r, SDS_STORE_MASK, 1, 3, 100, 5), 0);
	assert_int_equal(put(&t.r, 30, 0, 49, 3), 0);
	rig_idle(&t.r, 600);
	assert_int_equal(stats().used, 31);

	sds_store_note_incompat(t.r.store, SDS_INCOMPAT_SMALL);
	rig_idle(&t.r, 600);
	cut();
	assert_int_equal(stats().used, 2);
	assert_false(info_of(30).small);
	assert_true(info_of(3).small && info_of(3).unsettled && info_of(3).stamp == 7);
	for (unsigned chunk = 0; chunk < 30; chunk++)
		expect_scattered(chunk, 5);
	expect(&t.r, 3, 104, 1, -1);
	assert_int_equal(t.r.state[0], ASH_BLK_ZERO);
}

static void a_closing_store_does_not_ask_its_owner_for_space(void **state)
{
	start(true, false);
	scatter(30, 5);
	sds_store_note_incompat(t.r.store, SDS_INCOMPAT_SMALL);
	for (unsigned seconds = 0; !t.r.store->smalls->tidy.busy;) {
		if (simworld_step(&t.r.w))
			continue;
		assert_true(++seconds < 60);
		t.r.w.port.turn_ns = t.r.w.now_ns += 1000000000ULL;
		sds_store_pulse(t.r.store);
	}
	assert_int_equal(rig_close(&t.r), 0);
	cut();
	for (unsigned chunk = 0; chunk < 30; chunk++)
		expect_scattered(chunk, 5);
}

static void an_unverified_block_keeps_its_extent(void **state)
{
	uint64_t page;

	start(false, false);
	scatter(1, 2);
	page = sds_csum_offset(t.r.store, sds_index_find(t.r.store, 1, 0));
	assert_int_equal(rig_close(&t.r), 0);
	simdisk_rot(t.r.disk, page, 9000);
	cut();
	sds_store_note_incompat(t.r.store, SDS_INCOMPAT_SMALL);
	rig_idle(&t.r, 600);
	assert_int_equal(rig_op(&t.r, SDS_STORE_READ, 1, 0, 1, 1), 0);
	assert_true(t.r.op.unknown);
}

static void holes_are_given_back(void **state)
{
	start(false, true);
	scatter(320, 8);
	for (unsigned chunk = 0; chunk < 320; chunk++)
		if (chunk % 10)
			assert_int_equal(rig_op(&t.r, SDS_STORE_DROP, 1, chunk, 0, 0), 0);
	assert_in_range(stats().used, 10, 11);
	rig_idle(&t.r, 200);
	assert_in_range(stats().used, 1, 3);
	cut();
	for (unsigned chunk = 0; chunk < 320; chunk += 10)
		expect_scattered(chunk, 8);
}

static void a_hard_disk_gathers_the_cells_of_idle_chunks(void **state)
{
	uint64_t moved;

	start(false, true);
	simdisk_handle(t.r.disk)->rotational = true;
	scatter(100, 6);
	rig_idle(&t.r, 600);
	for (unsigned chunk = 0; chunk < 100; chunk++) {
		assert_int_equal(offset_of(chunk, 16) - offset_of(chunk, 1), 5 * ASH_BLOCK_BYTES);
		expect_scattered(chunk, 6);
	}
	moved = stats().moved_cells;
	rig_idle(&t.r, 600);
	assert_int_equal(stats().moved_cells, moved);
	assert_in_range(stats().used, 3, 4);
}

static void a_growth_does_not_flood_a_hard_disk(void **state)
{
	start(false, true);
	simdisk_handle(t.r.disk)->rotational = true;
	t.r.form = SDS_FORM_SMALL;
	scatter(SDS_SWATH_GAP_BLOCKS + 2, 60); /* too far apart to be read together */
	t.r.form = SDS_FORM_EXTENT;
	t.deepest = t.data_writes = 0;
	assert_int_equal(put(&t.r, 0, 255, 1, 1), 0);
	assert_int_equal(stats().grown, 1);
	assert_in_range(t.deepest, 16, 40);
	assert_int_equal(t.data_writes, 2); /* the growth's, and the new block's */
	cut();
	expect_scattered(0, 60);
	expect_scattered(1, 60);
}

static void a_full_device_refuses_new_blocks_but_no_overwrite(void **state)
{
	start(true, true);
	scatter(30, 6);
	t.floor = EXTENTS;
	assert_int_equal(sds_store_write_needs(t.r.store, 1, 0, 2, 1), SDS_NEEDS_CELLS);
	assert_int_equal(put(&t.r, 0, 2, 1, 1), -ENOSPC);
	assert_true(t.r.op.first_only);
	assert_int_equal(sds_store_write_needs(t.r.store, 1, 0, 1, 1), SDS_NEEDS_NOTHING);
	for (unsigned round = 0; round < 8; round++)
		scatter(30, 6);
	assert_int_equal(stats().used, 1);
	expect_scattered(0, 6);
}

static void a_failed_overwrite_keeps_the_old_block(void **state)
{
	start(false, true);
	scatter(1, 9);
	t.unwritable = offset_of(0, 1);
	assert_int_equal(put(&t.r, 0, 1, 4, 77), -EIO);
	expect_scattered(0, 9);
	assert_int_equal(put(&t.r, 0, 100, 1, 77), 0);
	assert_true(offset_of(0, 100) - offset_of(0, 1) >= ASH_CHUNK_BYTES);
	cut();
	expect_scattered(0, 9);
}

static void a_damaged_cell_is_named_and_survives_growth_as_damaged(void **state)
{
	struct sds_block_id ill;
	uint32_t cursor = 0, crc;

	start(false, true);
	scatter(1, 3);
	simdisk_rot(t.r.disk, offset_of(0, 4), 5);
	assert_int_equal(rig_op(&t.r, SDS_STORE_READ, 1, 0, 0, 8), -EBADMSG);
	assert_int_equal(t.r.op.bad_block, 4);
	crc = t.r.crc[4];
	for (unsigned round = 0; round < 2; round++, cursor = 0) {
		assert_true(sds_store_next_ill(t.r.store, &cursor, &ill));
		assert_true(ill.node == 1 && ill.chunk == 0 && ill.block == 4);
		assert_false(sds_store_next_ill(t.r.store, &cursor, &ill));
		assert_int_equal(put(&t.r, 0, 100, 100, 1), 0);
		assert_false(info_of(0).small);
	}
	assert_int_equal(rig_op(&t.r, SDS_STORE_READ, 1, 0, 4, 1), -EBADMSG);
	assert_int_equal(t.r.crc[0], crc);
	expect(&t.r, 0, 7, 1, 2);
	assert_int_equal(put(&t.r, 0, 4, 1, 1), 0);
	assert_false(sds_store_next_ill(t.r.store, &cursor, &ill));
}

static void a_damaged_cell_stays_damaged_after_growth_and_a_crash(void **state)
{
	start(false, true);
	scatter(1, 3);
	simdisk_rot(t.r.disk, offset_of(0, 4), 5);
	assert_int_equal(put(&t.r, 0, 100, 100, 1), 0);
	assert_false(info_of(0).small);
	reopen(&t.r);
	assert_int_equal(rig_op(&t.r, SDS_STORE_READ, 1, 0, 4, 1), -EBADMSG);
}

/* The cell still holds what another node wrote, and no crash makes that pass. */
static void a_lost_write_never_exposes_the_former_owner(void **state)
{
	uint8_t former[ASH_BLOCK_BYTES];
	uint64_t offset, reused;

	start(false, true);
	scatter(1, 2);
	offset = offset_of(0, 1);
	simdisk_peek(t.r.disk, offset, former);
	assert_int_equal(rig_op(&t.r, SDS_STORE_DISCARD, 1, 0, 1, 1), 0);
	rig_idle(&t.r, 20);
	fill(&t.r, 1, 99);
	assert_int_equal(rig_op(&t.r, SDS_STORE_WRITE, 2, 0, 1, 1), 0);
	assert_true(sds_store_block_offset(t.r.store, 2, 0, 1, &reused));
	assert_int_equal(reused, offset);
	rig_idle(&t.r, 1);
	simdisk_poke(t.r.disk, offset, former);
	for (unsigned round = 0; round < 2; round++, cut())
		assert_int_equal(rig_op(&t.r, SDS_STORE_READ, 2, 0, 1, 1), -EBADMSG);
}

static void a_lost_journal_end_brings_back_an_intact_cell(void **state)
{
	static const uint8_t zeros[ASH_BLOCK_BYTES];
	uint64_t first, end;

	start(false, true);
	scatter(1, 2);
	rig_idle(&t.r, 20);
	first = t.r.store->j.next_seq;
	assert_int_equal(rig_op(&t.r, SDS_STORE_DISCARD, 1, 0, 1, 1), 0);
	assert_int_equal(put(&t.r, 1, 1, 1, 99), 0);
	for (end = t.r.store->j.next_seq; first < end; first++)
		simdisk_poke(t.r.disk, journal_place(&t.r, first), zeros);
	cut();
	expect_scattered(0, 2);
}

static void a_cell_that_the_disk_refuses_to_a_cache_moves(void **state)
{
	uint64_t offset;

	start(false, true);
	scatter(2, 3);
	offset = offset_of(1, 4);
	assert_int_equal(sds_store_refused(t.r.store, offset), SDS_REFUSED_MOVES);
	rig_idle(&t.r, 30);
	assert_true(offset_of(1, 4) - offset >= ASH_CHUNK_BYTES / 2);
	assert_int_equal(sds_store_refused(t.r.store, offset), SDS_REFUSED_UNUSED);
	expect_scattered(1, 3);
}

static void a_cell_that_a_cache_has_lost_names_its_chunk(void **state)
{
	uint64_t node, chunk;

	start(false, true);
	scatter(2, 3);
	simdisk_medium_error(t.r.disk, offset_of(1, 4));
	assert_false(sds_store_stranded(t.r.store, offset_of(1, 4)));
	rig_idle(&t.r, 3);
	assert_true(sds_store_take_stranded(t.r.store, &node, &chunk));
	assert_true(node == 1 && chunk == 1);
}

static void read_errors_that_pass_cost_no_block(void **state)
{
	start(false, true);
	scatter(1, 20);
	t.unreadable = true;
	assert_int_equal(put(&t.r, 0, 100, 100, 1), -EIO);
	rig_idle(&t.r, 400);
	assert_int_equal(put(&t.r, 0, 100, 100, 1), -EIO);
	t.unreadable = false;
	assert_int_equal(put(&t.r, 0, 100, 100, 1), 0);
	expect_scattered(0, 20);
}

static void a_bad_sector_does_not_keep_its_chunk_from_growing(void **state)
{
	start(false, true);
	scatter(2, 3);
	simdisk_medium_error(t.r.disk, offset_of(0, 4));
	simdisk_medium_error(t.r.disk, offset_of(1, 4));
	assert_int_equal(put(&t.r, 0, 3, 100, 1), 0); /* replaces it */
	for (unsigned attempt = 0; attempt < 2; attempt++, rig_idle(&t.r, 260))
		assert_int_equal(put(&t.r, 1, 100, 100, 1), -EIO);
	assert_int_equal(put(&t.r, 1, 100, 100, 1), 0);
	assert_int_equal(rig_op(&t.r, SDS_STORE_READ, 1, 1, 4, 1), -EBADMSG);
	expect(&t.r, 1, 7, 1, 3);
}

static void rare_writes_to_many_bad_chunks_succeed_in_the_end(void **state)
{
	start(false, true);
	scatter(17, 3);
	for (unsigned chunk = 0; chunk < 17; chunk++)
		simdisk_medium_error(t.r.disk, offset_of(chunk, 4));
	for (unsigned minute = 0; minute < 2; minute++, rig_idle(&t.r, 600))
		for (unsigned chunk = 0; chunk < 17; chunk++)
			assert_int_equal(put(&t.r, chunk, 100, 100, 1), minute ? 0 : -EIO);
}

static void a_successful_read_renews_the_patience(void **state)
{
	start(false, true);
	scatter(1, 3);
	for (unsigned minute = 0; minute < 2; minute++, rig_idle(&t.r, 600)) {
		t.unreadable = true;
		assert_int_equal(put(&t.r, 0, 100, 100, 1), -EIO);
		t.unreadable = false;
		expect_scattered(0, 3);
	}
}

static void a_cache_takes_scattered_writes_to_adjacent_cells(void **state)
{
	struct sds_dcache_stats before, after;

	memset(&t, 0, sizeof(t));
	t.policy = SDS_SMALL_NEW;
	rig_init(&t.r, 1, 64 << 20, true);
	t.r.ssd = simdisk_new_second(&t.r.w, 32 << 20, true);
	assert_int_equal(rig_format(&t.r, &(struct sds_format_params){.extents = 50}), 0);
	assert_int_equal(rig_open(&t.r), 0);
	assert_int_equal(rig_attach_cache(&t.r), 0);
	sds_dcache_set_mode(t.r.dcache, SDS_DCACHE_WRITE_BACK);
	configure();
	sds_store_note_incompat(t.r.store, SDS_INCOMPAT_SMALL);
	for (unsigned i = 0; i < 20; i++, rig_idle(&t.r, 1))
		sds_dcache_pulse(t.r.dcache);
	sds_dcache_stats(t.r.dcache, &before);
	scatter(40, 20);
	sds_dcache_stats(t.r.dcache, &after);
	assert_int_equal(stats().cells, 800);
	assert_in_range(after.write_misses - before.write_misses, 0, 8); /* the new mark table */
}

static void close_store(void)
{
	simdisk_set_fault(t.r.disk, NULL, NULL);
	assert_int_equal(rig_close(&t.r), 0);
}

static void restart(void)
{
	close_store();
	assert_int_equal(rig_open(&t.r), 0);
	configure();
}

static void salvaged(void *arg, int result, struct sds_store *store)
{
	t.r.flag = true;
	t.r.result = result;
}

static void salvage(void)
{
	static const uint8_t boot[16] = {9};

	t.r.flag = false;
	t.r.store = sds_store_open(&t.r.w.port, simdisk_handle(t.r.disk), boot, salvaged, NULL);
	sds_store_salvage(t.r.store);
	for (unsigned i = 0; i < RIG_STEPS && !t.r.flag; i++)
		rig_close_step(&t.r);
	assert_true(t.r.flag && !t.r.result);
}

/* Return: the chunk of node 2 that has received extent @ext. */
static uint64_t fill_until(uint32_t ext)
{
	for (uint64_t chunk = 0;; chunk++) {
		fill(&t.r, ASH_CHUNK_BLOCKS, 77);
		assert_int_equal(rig_op(&t.r, SDS_STORE_WRITE, 2, chunk, 0, ASH_CHUNK_BLOCKS), 0);
		if (sds_index_find(t.r.store, 2, chunk) == ext)
			return chunk;
	}
}

static void a_stale_part_does_not_take_another_volumes_extent(void **state)
{
	static uint8_t stale[ASH_BLOCK_BYTES];
	struct sds_small small;
	uint64_t offset, other;

	start(false, true);
	scatter(70, 1); /* so that the head and its parts lie in different table blocks */
	assert_int_equal(put(&t.r, 0, 10, 12, 5), 0);
	for (unsigned chunk = 70; chunk < 76; chunk++)
		assert_int_equal(put(&t.r, chunk, 10, 30, 5), 0);
	restart();
	sds_small_load(t.r.store, sds_index_find(t.r.store, 1, 0), &small);
	offset = sds_table_offset(t.r.store, small.part[0] / SDS_ENTRIES_PER_BLOCK);
	simdisk_peek(t.r.disk, offset, stale);

	for (unsigned chunk = 76; chunk < 90; chunk++)
		assert_int_equal(put(&t.r, chunk, 10, 30, 5), 0);
	assert_int_equal(put(&t.r, 0, 10, 12, 6), 0);
	assert_int_equal(put(&t.r, 0, 1, 1, 6), 0);
	for (unsigned chunk = 1; chunk < 90; chunk++)
		assert_int_equal(rig_op(&t.r, SDS_STORE_DISCARD, 1, chunk, 0, ASH_CHUNK_BLOCKS), 0);
	rig_idle(&t.r, 900);
	restart();
	other = fill_until(small.cell[10].ext);
	rig_idle(&t.r, 200);
	assert_int_equal(put(&t.r, 0, 1, 1, 7), 0);

	close_store();
	simdisk_poke(t.r.disk, offset, stale);
	salvage();
	assert_int_equal(rig_op(&t.r, SDS_STORE_READ, 2, other, 0, 1), 0);
	assert_int_equal(t.r.data[0], 77);
	assert_int_not_equal(rig_op(&t.r, SDS_STORE_READ, 1, 0, 10, 1), 0);
}

static void the_reserve_does_not_include_the_cells_for_overwrites(void **state)
{
	uint64_t chunk = 1;

	start(false, true);
	assert_int_equal(put(&t.r, 0, 1, SDS_SMALL_BLOCKS_MAX, 1), 0);
	t.r.all = true;
	while (!put(&t.r, chunk, 1, 7, 1))
		chunk++;
	assert_true(chunk > (EXTENTS - 2) * ASH_CHUNK_BLOCKS / 7 - 20);
	for (unsigned round = 0; round < 6; round++) {
		assert_int_equal(put(&t.r, chunk, 0, 100, 1), -ENOSPC);
		assert_int_equal(put(&t.r, 0, 1, SDS_SMALL_BLOCKS_MAX, (uint8_t)round), 0);
		if (round % 2)
			cut();
	}
	expect(&t.r, 0, 1, SDS_SMALL_BLOCKS_MAX, 5);
}

static void gathering_and_compaction_come_to_rest(void **state)
{
	uint64_t moved;

	start(false, true);
	simdisk_handle(t.r.disk)->rotational = true;
	for (unsigned first = 1; first < 53; first += 13)
		for (unsigned chunk = 0; chunk < 110; chunk++)
			assert_int_equal(put(&t.r, chunk, first, 13, 1), 0);
	rig_idle(&t.r, 1200);
	moved = stats().moved_cells;
	rig_idle(&t.r, 1200);
	assert_true(moved >= 110 * 52);
	assert_int_equal(stats().moved_cells, moved);
}

/* As after a rebalance: a quarter of the chunks has left, evenly from all shared extents. */
static void a_full_pool_gets_back_every_extent_of_unused_cells(void **state)
{
	start(false, true);
	for (unsigned chunk = 0; chunk < 272; chunk++)
		assert_int_equal(put(&t.r, chunk, 1, 8, (uint8_t)(1 + chunk % 200)), 0);
	for (unsigned chunk = 0; chunk < 272; chunk += 4)
		assert_int_equal(rig_op(&t.r, SDS_STORE_DISCARD, 1, chunk, 0, ASH_CHUNK_BLOCKS), 0);
	rig_idle(&t.r, 300);
	assert_int_equal(stats().shared_extents, 9);

	sds_store_set_full(t.r.store, true);
	rig_idle(&t.r, 20);
	assert_int_equal(stats().cells, 204 * 8);
	assert_int_equal(stats().shared_extents, 7);
	assert_false(sds_cells_are_short(t.r.store));
	cut();
	for (unsigned chunk = 0; chunk < 272; chunk++)
		if (chunk % 4)
			expect(&t.r, chunk, 1, 8, (uint8_t)(1 + chunk % 200));
}

static void zeroing_without_unmapping_keeps_its_extent(void **state)
{
	start(false, true);
	scatter(1, 2);
	assert_int_equal(rig_op(&t.r, SDS_STORE_ZERO, 1, 0, 100, 50), 0);
	cut();
	assert_int_equal(put(&t.r, 0, 200, 1, 1), 0);
	rig_idle(&t.r, 600);
	assert_false(info_of(0).small);
}

static void the_copy_of_a_bad_block_is_small_too(void **state)
{
	start(false, true);
	t.r.form = SDS_FORM_SMALL;
	assert_int_equal(rig_op(&t.r, SDS_STORE_BAD, 1, 0, 3, 1), 0);
	cut();
	assert_true(info_of(0).small);
	assert_int_equal(rig_op(&t.r, SDS_STORE_READ, 1, 0, 3, 1), -ENODATA);
}

static void dropped(void *arg, int status)
{
	assert_int_equal(status, 0);
	t.r.flag = true;
}

/* More cells than can wait for a label at once. */
static void dropping_a_node_frees_every_cell(void **state)
{
	start(false, true);
	for (unsigned chunk = 0; chunk < 140; chunk++)
		assert_int_equal(put(&t.r, chunk, 1, SDS_SMALL_BLOCKS_MAX, 1), 0);
	assert_true(stats().cells > SDS_VACATED_CELLS);
	t.r.flag = false;
	sds_store_drop_node(t.r.store, 1, dropped, NULL);
	assert_true(simworld_until(&t.r.w, &t.r.flag, RIG_STEPS));
	rig_idle(&t.r, 20);
	assert_int_equal(stats().used + stats().cells + sds_small_entries(t.r.store), 0);
}

#define TEST(name) cmocka_unit_test_teardown(name, finish)

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		TEST(scattered_writes_cost_their_own_size),
		TEST(the_use_of_many_layers_is_no_more_than_the_total),
		TEST(a_write_takes_one_data_and_one_journal_request),
		TEST(no_chunk_is_small_before_the_label_says_so),
		TEST(the_policy_and_the_form_choose),
		TEST(dense_hot_and_sequential_chunks_grow),
		TEST(a_hot_chunk_grows_only_within_the_limit),
		TEST(sparse_extents_shrink_after_the_upgrade),
		TEST(a_closing_store_does_not_ask_its_owner_for_space),
		TEST(an_unverified_block_keeps_its_extent),
		TEST(holes_are_given_back),
		TEST(a_hard_disk_gathers_the_cells_of_idle_chunks),
		TEST(a_growth_does_not_flood_a_hard_disk),
		TEST(a_full_device_refuses_new_blocks_but_no_overwrite),
		TEST(a_failed_overwrite_keeps_the_old_block),
		TEST(a_damaged_cell_is_named_and_survives_growth_as_damaged),
		TEST(a_damaged_cell_stays_damaged_after_growth_and_a_crash),
		TEST(a_lost_write_never_exposes_the_former_owner),
		TEST(a_lost_journal_end_brings_back_an_intact_cell),
		TEST(a_cell_that_the_disk_refuses_to_a_cache_moves),
		TEST(a_cell_that_a_cache_has_lost_names_its_chunk),
		TEST(read_errors_that_pass_cost_no_block),
		TEST(a_bad_sector_does_not_keep_its_chunk_from_growing),
		TEST(rare_writes_to_many_bad_chunks_succeed_in_the_end),
		TEST(a_successful_read_renews_the_patience),
		TEST(a_cache_takes_scattered_writes_to_adjacent_cells),
		TEST(a_stale_part_does_not_take_another_volumes_extent),
		TEST(the_reserve_does_not_include_the_cells_for_overwrites),
		TEST(gathering_and_compaction_come_to_rest),
		TEST(a_full_pool_gets_back_every_extent_of_unused_cells),
		TEST(zeroing_without_unmapping_keeps_its_extent),
		TEST(the_copy_of_a_bad_block_is_small_too),
		TEST(dropping_a_node_frees_every_cell),
	};

	if (argc > 1 && !disable_rule(argv[1]))
		return 2;
	return cmocka_run_group_tests(tests, NULL, NULL);
}
