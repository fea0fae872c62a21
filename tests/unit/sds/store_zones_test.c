// SPDX-License-Identifier: MIT
/* Zones of the activity log: what they cover, and what a crash then leaves. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/rule_switch.h"
#include "tests/unit/sds/store_cases.h"

#define CHUNKS 8U
#define ZONE_CHUNKS 4U

static struct rig r;
static struct sds_store_op pending;
static bool pending_done;

static void settle(void)
{
	while (simworld_step(&r.w))
		;
}

/* Cold chunks in two zones, each in the extent of its number. */
static void start_without_feature(void)
{
	const struct sds_format_params geometry = {.journal_blocks = 64, .extents = 12};

	rig_init(&r, 42, SMALL, false);
	simdisk_handle(r.disk)->rotational = true;
	assert_int_equal(rig_format(&r, &geometry), 0);
	assert_int_equal(rig_open(&r), 0);
	for (unsigned chunk = 0; chunk < CHUNKS; chunk++) {
		assert_int_equal(put(&r, chunk, 0, 2, 1), 0);
		assert_true(sds_store_equal(r.store, 1, chunk, 2));
	}
	assert_int_equal(rig_close(&r), 0);
	assert_int_equal(rig_open(&r), 0);
	sds_store_set_eager_zones(r.store, ZONE_CHUNKS);
}

/* The first zone is open. */
static void start(void)
{
	start_without_feature();
	sds_store_note_incompat(r.store, SDS_INCOMPAT_ZONES);
	settle();
	assert_int_equal(put(&r, 0, 0, 1, 20), 0);
}

static unsigned dirty_chunks(void)
{
	struct sds_chunk_info info;
	unsigned bits = 0;

	for (unsigned chunk = 0; chunk < CHUNKS; chunk++) {
		assert_true(sds_store_lookup(r.store, 1, chunk, &info));
		bits |= (unsigned)info.unsettled << chunk;
	}
	return bits;
}

static void a_write_in_an_open_zone_needs_no_journal_write(void **state)
{
	uint64_t seq;

	start();
	seq = r.store->j.next_seq;
	assert_int_equal(put(&r, 1, 0, 1, 30), 0);
	assert_int_equal(put(&r, 2, 0, 1, 40), 0);
	settle();
	assert_int_equal(r.store->j.next_seq, seq);
	reopen(&r);
	assert_int_equal(dirty_chunks(), 0x0f);
	expect(&r, 1, 0, 1, 30);
	assert_true(r.op.unknown);
	expect(&r, 3, 0, 2, 1);
	assert_false(r.op.unknown);
	rig_done(&r);
}

/* A zone's other chunks are as exposed as its hot ones, and no others are. */
static void damage_in_an_open_zone_is_unverified_after_a_crash(void **state)
{
	start();
	simdisk_rot(r.disk, sds_data_offset(r.store, 3, 0), 5);
	simdisk_rot(r.disk, sds_data_offset(r.store, 4, 0), 5);
	reopen(&r);
	assert_int_equal(rig_op(&r, SDS_STORE_READ, 1, 3, 0, 1), 0);
	assert_true(r.op.unknown);
	assert_int_equal(rig_op(&r, SDS_STORE_READ, 1, 4, 0, 1), -EBADMSG);
	rig_done(&r);
}

static void keep_writing(uint64_t chunk, unsigned seconds)
{
	while (seconds--) {
		assert_int_equal(put(&r, chunk, 0, 1, 50), 0);
		rig_idle(&r, 10);
	}
}

/* Chunk 0 is hot, and chunk 3 is in its zone. */
static void a_block_that_was_found_corrupt_stays_corrupt(void **state)
{
	start();
	for (unsigned chunk = 0; chunk < ZONE_CHUNKS; chunk += 3) {
		simdisk_rot(r.disk, sds_data_offset(r.store, chunk, 1), 5);
		assert_int_equal(rig_op(&r, SDS_STORE_READ, 1, chunk, 1, 1), -EBADMSG);
	}
	settle();
	reopen(&r);
	sds_store_set_eager_zones(r.store, ZONE_CHUNKS);
	keep_writing(0, 2);
	reopen(&r);
	assert_int_equal(dirty_chunks(), 0x0f);
	assert_int_equal(rig_op(&r, SDS_STORE_READ, 1, 0, 1, 1), -EBADMSG);
	assert_int_equal(rig_op(&r, SDS_STORE_READ, 1, 3, 1, 1), -EBADMSG);
	assert_false(r.op.unknown);
	rig_done(&r);
}

static void an_overwrite_of_a_corrupt_block_survives_a_crash(void **state)
{
	start();
	simdisk_rot(r.disk, sds_data_offset(r.store, 0, 1), 5);
	assert_int_equal(rig_op(&r, SDS_STORE_READ, 1, 0, 1, 1), -EBADMSG);
	keep_writing(0, 2);
	assert_int_equal(put(&r, 0, 1, 1, 60), 0);
	reopen(&r);
	expect(&r, 0, 1, 1, 60);
	assert_true(r.op.unknown);
	rig_done(&r);
}

/* As after a lost write. Another write in between does not make the page on disk current. */
static void a_write_of_the_corrupt_contents_survives_a_crash(void **state)
{
	for (unsigned between = 0; between < 2; between++) {
		start();
		fill(&r, 1, 60);
		simdisk_poke(r.disk, sds_data_offset(r.store, 0, 1), r.data);
		assert_int_equal(rig_op(&r, SDS_STORE_READ, 1, 0, 1, 1), -EBADMSG);
		settle();
		if (between)
			assert_int_equal(put(&r, 0, 1, 1, 70), 0);
		assert_int_equal(put(&r, 0, 1, 1, 60), 0);
		reopen(&r);
		expect(&r, 0, 1, 1, 60);
		assert_false(r.op.unknown);
		rig_done(&r);
	}
}

static int refuses_page(void *offset, const struct ash_disk_op *op)
{
	return op->kind == ASH_DISK_WRITE && op->offset == *(uint64_t *)offset ? -EIO : 0;
}

static void a_refused_record_of_corruption_costs_no_checksum(void **state)
{
	uint8_t before[ASH_BLOCK_BYTES];
	uint64_t page;

	start();
	page = sds_csum_offset(r.store, 4);
	simdisk_peek(r.disk, page, before);
	simdisk_rot(r.disk, sds_data_offset(r.store, 4, 1), 5);
	simdisk_set_fault(r.disk, refuses_page, &page);
	assert_int_equal(rig_op(&r, SDS_STORE_READ, 1, 4, 1, 1), -EBADMSG);
	settle();
	assert_int_equal(r.store->health.tally.ill[SDS_ILL_WRITE], 1);
	simdisk_poke(r.disk, page, before); /* the model tears a failed write */
	assert_int_equal(rig_close(&r), 0);
	assert_int_equal(rig_open(&r), 0);
	assert_int_equal(rig_op(&r, SDS_STORE_READ, 1, 4, 1, 1), -EBADMSG);
	rig_done(&r);
}

static void the_next_read_repeats_a_refused_record_of_corruption(void **state)
{
	uint64_t page;

	start();
	page = sds_csum_offset(r.store, 3);
	simdisk_rot(r.disk, sds_data_offset(r.store, 3, 1), 5);
	for (unsigned refused = 2; refused-- > 0;) {
		simdisk_set_fault(r.disk, refused ? refuses_page : NULL, &page);
		assert_int_equal(rig_op(&r, SDS_STORE_READ, 1, 3, 1, 1), -EBADMSG);
		settle();
	}
	reopen(&r);
	assert_int_equal(rig_op(&r, SDS_STORE_READ, 1, 3, 1, 1), -EBADMSG);
	rig_done(&r);
}

/* The checksums of earlier writes fill the journal block at different points. */
static void a_wait_for_checksums_needs_no_timer(void **state)
{
	start();
	fill(&r, 1, 60);
	simdisk_poke(r.disk, sds_data_offset(r.store, 0, 1), r.data);
	assert_int_equal(rig_op(&r, SDS_STORE_READ, 1, 0, 1, 1), -EBADMSG);
	for (unsigned earlier = 320; earlier < 350; earlier++) {
		for (unsigned i = 0; i < earlier; i++)
			assert_int_equal(put(&r, 0, 0, 1, 50), 0);
		assert_int_equal(put(&r, 0, 1, 1, 60), 0);
		assert_true(sds_journal_durable(&r.store->j, r.op.sums_seq));
	}
	rig_done(&r);
}

static void a_zone_closes_and_its_hot_chunks_stay(void **state)
{
	start();
	assert_int_equal(put(&r, 1, 0, 1, 30), 0);
	assert_true(sds_store_equal(r.store, 1, 0, 2));
	keep_writing(1, 123);
	assert_int_equal(r.store->zones.open_count, 0);
	reopen(&r);
	assert_int_equal(dirty_chunks(), 0x02);
	rig_done(&r);
}

static void an_idle_or_stopped_device_has_no_open_zone(void **state)
{
	for (unsigned stops = 0; stops < 2; stops++) {
		start();
		assert_true(sds_store_equal(r.store, 1, 0, 2));
		if (stops)
			assert_int_equal(rig_close(&r), 0);
		else
			rig_idle(&r, 70);
		reopen(&r);
		assert_int_equal(dirty_chunks(), 0);
		rig_done(&r);
	}
}

static void a_checkpoint_keeps_what_a_zone_has_covered(void **state)
{
	start();
	assert_int_equal(put(&r, 1, 0, 1, 30), 0);
	sds_ckpt_start_all(r.store);
	settle();
	assert_int_equal(r.store->stats.checkpoints, 1);
	reopen(&r);
	assert_int_equal(dirty_chunks(), 0x03);
	rig_done(&r);
}

static void no_zone_opens_before_the_label_says_so(void **state)
{
	start_without_feature();
	assert_int_equal(put(&r, 0, 0, 1, 20), 0);
	sds_store_hold(r.store, true);
	sds_store_note_incompat(r.store, SDS_INCOMPAT_ZONES);
	pending = r.op;
	pending.chunk = 1;
	sds_store_submit(r.store, &pending);
	assert_int_equal(r.store->zones.open_count, 0);
	rig_done(&r);
}

/* ------------------------------------------------------------ a journal that lags */

static void stall_journal(bool stall)
{
	r.store->j.hold = stall ? UINT32_MAX : 0;
	sds_kick(r.store);
	settle();
}

static void on_written(struct sds_store_op *op, int status)
{
	assert_int_equal(status, 0);
	pending_done = true;
}

static void try_write(uint64_t chunk, uint8_t seed, bool none_absent)
{
	fill(&r, 1, seed);
	pending = (struct sds_store_op){.kind = SDS_STORE_WRITE,
					.node = 1,
					.chunk = chunk,
					.blocks = 1,
					.gen = r.gen,
					.shrunk_at = r.shrunk_at,
					.none_absent = none_absent,
					.data = r.data,
					.crc = r.crc,
					.buf_index = -1,
					.done = on_written};
	pending_done = false;
	sds_store_submit(r.store, &pending);
	settle();
}

static void on_stamped(void *arg, int status)
{
}

static void a_write_waits_for_the_stamp_that_it_relies_on(void **state)
{
	struct sds_chunk_info info = {.node = 1, .chunk = 1};

	start();
	stall_journal(true);
	r.gen = r.shrunk_at = 5;
	sds_store_stamp(r.store, &info, 1, r.gen, on_stamped, NULL);
	settle();
	try_write(1, 30, false);
	if (!pending_done)
		stall_journal(false);
	assert_true(pending_done);
	reopen(&r);
	assert_true(sds_store_lookup(r.store, 1, 1, &info));
	assert_int_equal(info.stamp, 5);
	rig_done(&r);
}

/* Chunk 0 is hot, and chunk 1 is cold. */
static void only_an_absent_replica_makes_a_write_wait_for_its_stamp(void **state)
{
	for (unsigned chunk = 0; chunk < 2; chunk++) {
		start();
		stall_journal(true);
		r.gen = r.shrunk_at = 5;
		for (uint8_t seed = 30; seed < 32; seed++) {
			try_write(chunk, seed, true);
			assert_true(pending_done);
		}
		try_write(chunk, 40, false);
		assert_false(pending_done);
		stall_journal(false);
		assert_true(pending_done);
		rig_done(&r);
	}
}

static void a_chunk_that_returns_while_it_leaves_keeps_its_checksums(void **state)
{
	start();
	/* Without a page to name or a flag to set, leaving does not change its entry. */
	assert_int_equal(rig_op(&r, SDS_STORE_ZERO, 1, 1, 9, 1), 0);
	assert_true(sds_store_equal(r.store, 1, 1, 2));
	stall_journal(true);
	keep_writing(0, 7);
	assert_int_equal(r.store->al.slots[r.store->ext[1].slot].state, SDS_SLOT_GONE);
	try_write(1, 40, false);
	stall_journal(false);
	assert_true(pending_done);
	rig_idle(&r, 10);
	reopen(&r);
	expect(&r, 1, 0, 1, 40);
	assert_false(r.op.unknown);
	rig_done(&r);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_write_in_an_open_zone_needs_no_journal_write),
		cmocka_unit_test(damage_in_an_open_zone_is_unverified_after_a_crash),
		cmocka_unit_test(a_block_that_was_found_corrupt_stays_corrupt),
		cmocka_unit_test(an_overwrite_of_a_corrupt_block_survives_a_crash),
		cmocka_unit_test(a_write_of_the_corrupt_contents_survives_a_crash),
		cmocka_unit_test(a_refused_record_of_corruption_costs_no_checksum),
		cmocka_unit_test(the_next_read_repeats_a_refused_record_of_corruption),
		cmocka_unit_test(a_wait_for_checksums_needs_no_timer),
		cmocka_unit_test(a_zone_closes_and_its_hot_chunks_stay),
		cmocka_unit_test(an_idle_or_stopped_device_has_no_open_zone),
		cmocka_unit_test(a_checkpoint_keeps_what_a_zone_has_covered),
		cmocka_unit_test(no_zone_opens_before_the_label_says_so),
		cmocka_unit_test(a_write_waits_for_the_stamp_that_it_relies_on),
		cmocka_unit_test(only_an_absent_replica_makes_a_write_wait_for_its_stamp),
		cmocka_unit_test(a_chunk_that_returns_while_it_leaves_keeps_its_checksums),
	};

	if (argc > 1 && !disable_rule(argv[1]))
		return 2;
	return cmocka_run_group_tests(tests, NULL, NULL);
}
