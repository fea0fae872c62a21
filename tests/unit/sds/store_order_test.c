// SPDX-License-Identifier: MIT
/* Operations of the disk that take long while others pass them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/sds/store_cases.h"

/* Between store and disk: keeps requests of one kind to one range back until they are let go. */
static struct {
	struct ash_disk_ops ops;
	const struct ash_disk_ops *below;
	unsigned kind;
	uint64_t from, to;
	struct ash_disk_op *held[64];
	unsigned count;
} late;

static void late_submit(struct ash_disk *disk, struct ash_disk_op *op)
{
	if (op->kind == late.kind && op->offset >= late.from && op->offset < late.to) {
		assert_true(late.count < 64);
		late.held[late.count++] = op;
	} else {
		late.below->submit(disk, op);
	}
}

static void hold(struct rig *r, uint64_t from, uint64_t to)
{
	struct ash_disk *disk = simdisk_handle(r->disk);

	if (disk->ops != &late.ops) {
		late.below = disk->ops;
		late.ops = *disk->ops;
		late.ops.submit = late_submit;
		disk->ops = &late.ops;
		late.count = 0;
	}
	late.kind = ASH_DISK_WRITE;
	late.from = from;
	late.to = to;
}

/* The @count oldest of them. */
static void let_go(struct rig *r, unsigned count)
{
	for (unsigned i = 0; i < count; i++)
		late.below->submit(simdisk_handle(r->disk), late.held[i]);
	late.count -= count;
	memmove(late.held, late.held + count, late.count * sizeof(late.held[0]));
}

static int fail_data_writes(void *arg, const struct ash_disk_op *op)
{
	const struct rig *r = arg;

	return op->kind == ASH_DISK_WRITE && op->offset >= r->store->label.geo.data_offset ? -EIO
											   : 0;
}

static unsigned done, failed;

static void on_done(struct sds_store_op *op, int status)
{
	done++;
	failed += status != 0;
}

static void all_that_can(struct rig *r)
{
	while (simworld_step(&r->w))
		;
}

/* Begins an operation of rebuild that needs a record, and goes on while there is something to do.
 */
static void begin_op(struct rig *r, struct sds_store_op *op, unsigned kind, uint64_t chunk,
		     unsigned block)
{
	*op = (struct sds_store_op){.kind = (uint8_t)kind,
				    .rebuild = true,
				    .node = 1,
				    .chunk = chunk,
				    .first_block = (uint16_t)block,
				    .blocks = 1,
				    .data = r->data,
				    .crc = r->crc,
				    .buf_index = -1,
				    .done = on_done};
	sds_store_submit(r->store, op);
	all_that_can(r);
}

/* The next chunk that needs an extent gets this one. */
static void next_extent(struct rig *r, uint32_t ext)
{
	struct sds_store *s = r->store;

	for (uint32_t i = 0; i < s->free_count; i++)
		if (s->free[i] == ext) {
			s->free[i] = s->free[s->free_count - 1];
			s->free[s->free_count - 1] = ext;
		}
}

enum { HOT, EARLY, RECENT }; /* chunks, each in a table block of its own */

static void begin_three(struct rig *r)
{
	static const struct sds_format_params three_table_blocks = {
		.al_capacity = 16, .journal_blocks = 64, .extents = 96};

	rig_init(r, 7, 100u << 20, false);
	assert_int_equal(rig_format(r, &three_table_blocks), 0);
	assert_int_equal(rig_open(r), 0);
	for (unsigned chunk = HOT; chunk <= RECENT; chunk++) {
		next_extent(r, chunk * SDS_ENTRIES_PER_BLOCK);
		assert_int_equal(put(r, chunk, 0, 1, 1), 0);
	}
}

static void fill_half(struct rig *r)
{
	const struct sds_journal *j = &r->store->j;

	while (j->next_seq - j->durable_tail < j->blocks / 2)
		assert_int_equal(rig_op(r, SDS_STORE_ZERO, 1, EARLY, 9, 1), 0);
}

/*
 * A chunk has been hot for long, and its newest record is still on its way when the tail passes the
 * one before. If the power goes now and that record is lost, the chunk must still be known as hot:
 * the checksums on the disk are older than its data.
 */
static void the_tail_waits_for_what_is_in_flight(void **state)
{
	struct sds_store_op op[8];
	struct sds_journal *j;
	struct rig r;

	begin_three(&r);
	assert_int_equal(rig_close(&r), 0);
	assert_int_equal(rig_open(&r), 0);
	assert_int_equal(put(&r, HOT, 0, 1, 2), 0);
	j = &r.store->j;
	while (j->next_seq - j->durable_tail <= j->blocks / 4)
		assert_int_equal(rig_op(&r, SDS_STORE_ZERO, 1, EARLY, 9, 1), 0);
	while (j->next_seq - j->durable_tail < j->blocks / 2)
		assert_int_equal(rig_op(&r, SDS_STORE_ZERO, 1, RECENT, 9, 1), 0);
	j->room = 200; /* a block for each record, so that several are in flight */
	hold(&r, journal_place(&r, j->next_seq), journal_place(&r, j->next_seq) + 1);
	begin_op(&r, &op[0], SDS_STORE_ZERO, HOT, 9);
	for (unsigned i = 1; i < 8; i++)
		begin_op(&r, &op[i], SDS_STORE_ZERO, RECENT, 9 + i);
	assert_int_equal(late.count, 1);
	rig_cut(&r);
	hold(&r, 0, 0);
	assert_int_equal(rig_open(&r), 0);
	expect(&r, HOT, 0, 1, 2);
	rig_done(&r);
}

static unsigned table_writes;

static int fail_journal_writes(void *arg, const struct ash_disk_op *op)
{
	const struct sds_geo *g = arg;

	if (op->kind != ASH_DISK_WRITE || op->offset < g->journal_offset)
		return 0;
	table_writes += op->offset >= g->table_offset && op->offset < g->csum_offset;
	return op->offset < g->table_offset ? -EIO : 0;
}

/* A table block waits for the record of what it shows. If that fails, the block is not written. */
static void the_table_never_shows_what_the_journal_has_not(void **state)
{
	struct sds_store_op op;
	struct sds_geo g;
	struct rig r;

	begin_three(&r);
	g = r.store->label.geo;
	fill_half(&r);
	hold(&r, g.journal_offset, g.table_offset);
	begin_op(&r, &op, SDS_STORE_ZERO, EARLY, 9);
	sds_store_turn(r.store); /* its block has begun the second half of the ring */
	assert_true(r.store->ck.writing > 0);
	table_writes = 0;
	simdisk_set_fault(r.disk, fail_journal_writes, &g);
	hold(&r, 0, 0);
	let_go(&r, late.count);
	all_that_can(&r);
	assert_int_equal(r.store->failed, -EIO);
	assert_int_equal(table_writes, 0);
	simdisk_set_fault(r.disk, NULL, NULL);
	reopen(&r);
	expect(&r, EARLY, 0, 1, 1);
	rig_done(&r);
}

/*
 * The tail does not pass a first write that has neither ended nor been taken back. So what takes it
 * back must not wait behind those that wait for the tail.
 */
static void a_failed_write_is_taken_back_before_others_go_on(void **state)
{
	struct sds_store_op op[60];
	const struct sds_geo *g;
	struct rig r;

	begin(&r, false);
	g = &r.store->label.geo;
	r.store->j.room = 200;
	done = failed = 0;
	fill(&r, 1, 1);
	hold(&r, g->data_offset, SMALL);
	begin_op(&r, &op[0], SDS_STORE_WRITE, 1, 0);
	assert_int_equal(late.count, 1);
	hold(&r, g->journal_offset, g->table_offset);
	for (unsigned i = 1; i < 60; i++)
		begin_op(&r, &op[i], SDS_STORE_ZERO, 2, i);
	simdisk_set_fault(r.disk, fail_data_writes, &r);
	let_go(&r, 1);
	all_that_can(&r);
	simdisk_set_fault(r.disk, NULL, NULL);
	assert_int_equal(done, 0); /* no room for a record yet */
	hold(&r, 0, 0);
	let_go(&r, late.count);
	all_that_can(&r);
	assert_int_equal(done, 60);
	assert_int_equal(failed, 1);
	assert_int_equal(rig_close(&r), 0);
	rig_done(&r);
}

static void hold_block(struct rig *r, uint64_t seq)
{
	hold(r, journal_place(r, seq), journal_place(r, seq) + 1);
}

/*
 * The record that takes it back is in the block after the next one, and that one is written while
 * this is not. Did it seal the write, the chunk had data after a power cut: what its place had from
 * its owner before.
 */
static void what_failed_is_not_sealed_before_it_is_taken_back(void **state)
{
	static const uint8_t of_another[ASH_BLOCK_BYTES] = {7};
	struct sds_store_op op[3];
	uint64_t at, place;
	struct rig r;

	begin_three(&r);
	r.store->j.room = 200; /* a block for each record */
	at = r.store->j.next_seq;
	fill(&r, 1, 1);
	next_extent(&r, 40);
	place = sds_data_offset(r.store, 40, 0);
	hold(&r, place, place + 1);
	begin_op(&r, &op[0], SDS_STORE_WRITE, 5, 0);
	hold_block(&r, at + 1);
	begin_op(&r, &op[1], SDS_STORE_ZERO, HOT, 9);
	begin_op(&r, &op[2], SDS_STORE_ZERO, HOT, 10);
	assert_int_equal(late.count, 2);
	simdisk_set_fault(r.disk, fail_data_writes, &r);
	let_go(&r, 1);
	all_that_can(&r);
	hold_block(&r, at + 3);
	let_go(&r, 1);
	all_that_can(&r);
	assert_int_equal(late.count, 1);
	rig_cut(&r);
	simdisk_poke(r.disk, place, of_another);
	hold(&r, 0, 0);
	late.count = 0;
	simdisk_set_fault(r.disk, NULL, NULL);
	assert_int_equal(rig_open(&r), 0);
	assert_int_equal(rig_op(&r, SDS_STORE_READ, 1, 5, 0, 1), 0);
	assert_int_equal(r.state[0], ASH_BLK_INHERIT);
	rig_done(&r);
}

/* The disk refuses a block of the journal and has taken it all the same. One opening would believe
 * it and the next one perhaps not find it: it counts for nobody. */
static void what_was_refused_never_counts(void **state)
{
	uint8_t page[ASH_BLOCK_BYTES];
	struct sds_store_op op;
	uint64_t place;
	struct sds_geo g;
	struct rig r;

	begin_three(&r);
	g = r.store->label.geo;
	place = journal_place(&r, r.store->j.next_seq);
	hold_block(&r, r.store->j.next_seq);
	begin_op(&r, &op, SDS_STORE_ZERO, HOT, 9);
	assert_int_equal(late.count, 1);
	memcpy(page, late.held[0]->iov[0].iov_base, sizeof(page));
	simdisk_set_fault(r.disk, fail_journal_writes, &g);
	hold(&r, 0, 0);
	let_go(&r, 1);
	all_that_can(&r);
	assert_int_equal(r.store->failed, -EIO);
	rig_kill(&r);
	simdisk_poke(r.disk, place, page);
	assert_int_equal(rig_open(&r), 0);
	assert_int_equal(rig_op(&r, SDS_STORE_READ, 1, HOT, 9, 1), 0);
	assert_int_equal(r.state[0], ASH_BLK_INHERIT);
	expect(&r, HOT, 0, 1, 1);
	rig_done(&r);
}

static int fail_place(void *arg, const struct ash_disk_op *op)
{
	const uint64_t *place = arg;

	return op->kind <= ASH_DISK_WRITE && op->offset <= *place && *place < op->offset + op->bytes
		       ? -EIO
		       : 0;
}

/*
 * Of three blocks in flight the last one alone is there after a power cut, at a place that can
 * neither be read nor written while the device is open the next time, and can be read again after
 * that. It is from before, though no block has a higher number. Believed, it would bring back a
 * first write that had been rolled back, and with it what its place had from its owner before.
 */
static void a_block_of_an_earlier_opening_is_not_the_newest(void **state)
{
	static const uint8_t of_another[ASH_BLOCK_BYTES] = {7};
	uint64_t data, journal, at;
	uint8_t page[ASH_BLOCK_BYTES];
	struct sds_store_op op[5];
	struct rig r;

	begin_three(&r);
	r.store->j.room = 200; /* a block for each record */
	at = r.store->j.next_seq;
	journal = journal_place(&r, at + 3);
	next_extent(&r, 40);
	data = sds_data_offset(r.store, 40, 0);
	hold(&r, data, data + 1);
	begin_op(&r, &op[0], SDS_STORE_WRITE, 5, 0);
	hold(&r, journal_place(&r, at + 1), journal + 1);
	for (unsigned i = 1; i < 5; i++)
		begin_op(&r, &op[i], SDS_STORE_ZERO, HOT, 8 + i);
	assert_int_equal(late.count, 4);
	memcpy(page, late.held[3]->iov[0].iov_base, sizeof(page));
	rig_cut(&r);
	late.count = 0;
	hold(&r, 0, 0);
	simdisk_poke(r.disk, data, of_another);
	simdisk_set_fault(r.disk, fail_place, &journal);
	assert_int_equal(rig_open(&r), 0);
	assert_int_equal(put(&r, HOT, 0, 1, 2), 0);
	rig_cut(&r);
	simdisk_poke(r.disk, journal, page);
	assert_int_equal(rig_open(&r), 0);
	assert_int_equal(rig_op(&r, SDS_STORE_READ, 1, 5, 0, 1), 0);
	assert_int_equal(r.state[0], ASH_BLK_INHERIT);
	expect(&r, HOT, 0, 1, 2);
	rig_done(&r);
}

/* Each takes a number for its first block, which is on its way when the power goes. Once around the
 * ring it came to the places of the journal that is still needed. */
static void openings_are_cut_off_one_after_the_other(void **state)
{
	struct sds_geo g;
	struct rig r;

	begin_three(&r);
	g = r.store->label.geo;
	fill_half(&r);
	rig_cut(&r);
	for (unsigned i = 0; i < 3 * g.journal_blocks; i++) {
		uint8_t torn[ASH_BLOCK_BYTES] = {(uint8_t)i};

		hold(&r, g.journal_offset, g.table_offset);
		assert_false(rig_open_begin(&r, 2000));
		assert_int_equal(late.count, 1);
		simdisk_poke(r.disk, late.held[0]->offset, torn);
		late.count = 0;
		rig_cut(&r);
	}
	hold(&r, 0, 0);
	assert_int_equal(rig_open(&r), 0);
	for (unsigned chunk = HOT; chunk <= RECENT; chunk++)
		expect(&r, chunk, 0, 1, 1);
	rig_done(&r);
}

/* A hard disk that does not complete requests of @kind to its data extents. */
static void begin_stuck(struct rig *r, unsigned kind)
{
	begin_three(r);
	simdisk_handle(r->disk)->rotational = true;
	hold(r, r->store->label.geo.data_offset, UINT64_MAX);
	late.kind = kind;
}

/* Each checkpoint needs several batches. Return: whether the ring has become crowded. */
static bool write_through_checkpoints(struct rig *r)
{
	uint64_t end = r->store->stats.checkpoints + 4;
	bool crowded = false;

	assert_int_equal(late.count, 1);
	while (r->store->stats.checkpoints < end) {
		for (unsigned chunk = HOT; chunk <= EARLY; chunk++) {
			assert_int_equal(put(r, chunk, 0, 1, 2), 0);
			assert_int_equal(rig_op(r, SDS_STORE_ZERO, 1, chunk, 9, 1), 0);
			crowded |= sds_journal_is_crowded(r->store);
		}
	}
	return crowded;
}

static void end_stuck(struct rig *r)
{
	hold(r, 0, 0);
	let_go(r, 1);
	all_that_can(r);
	reopen(r);
	expect(r, HOT, 0, 1, 2);
	rig_done(r);
}

static void a_stuck_read_does_not_stop_writes(void **state)
{
	struct sds_store_op op;
	struct rig r;

	begin_stuck(&r, ASH_DISK_READ);
	op = (struct sds_store_op){.kind = SDS_STORE_READ,
				   .node = 1,
				   .chunk = RECENT,
				   .blocks = 1,
				   .data = r.data + ASH_BLOCK_BYTES,
				   .crc = r.crc + 1,
				   .state = r.state + 1,
				   .buf_index = -1,
				   .done = on_done};
	sds_store_submit(r.store, &op);
	all_that_can(&r);
	write_through_checkpoints(&r);
	end_stuck(&r);
}

/* No client waits for it, and it does not count as a hang. */
static void a_slow_discard_does_not_delay_checkpoints(void **state)
{
	struct rig r;

	begin_stuck(&r, ASH_DISK_PUNCH);
	simdisk_handle(r.disk)->discards = true;
	assert_int_equal(rig_op(&r, SDS_STORE_DROP, 1, RECENT, 0, 0), 0);
	rig_idle(&r, 20);
	assert_false(write_through_checkpoints(&r));
	end_stuck(&r);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_stuck_read_does_not_stop_writes),
		cmocka_unit_test(a_slow_discard_does_not_delay_checkpoints),
		cmocka_unit_test(a_failed_write_is_taken_back_before_others_go_on),
		cmocka_unit_test(openings_are_cut_off_one_after_the_other),
		cmocka_unit_test(what_was_refused_never_counts),
		cmocka_unit_test(a_block_of_an_earlier_opening_is_not_the_newest),
		cmocka_unit_test(what_failed_is_not_sealed_before_it_is_taken_back),
		cmocka_unit_test(the_table_never_shows_what_the_journal_has_not),
		cmocka_unit_test(the_tail_waits_for_what_is_in_flight),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
