// SPDX-License-Identifier: MIT
/* Shards, their space and the compactor. Crashes at random points: store_crash_shards.c. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/sds/floors.h"
#include "tests/unit/sds/store_cases.h"
#include "tests/unit/sds/store_shard_cases.h"

#define PULSE_NS 20000000ULL

static struct rig r;
static struct shard_call first, second;

static void begin_large(uint64_t seed, uint64_t extents)
{
	const struct sds_format_params large = {
		.al_capacity = 4, .journal_blocks = 64, .extents = extents};

	rig_init(&r, seed, (extents + 8) << 20, true);
	assert_int_equal(rig_format(&r, &large), 0);
	assert_int_equal(rig_open(&r), 0);
}

static void pulse(void)
{
	r.w.port.turn_ns = r.w.now_ns += PULSE_NS;
	sds_store_pulse(r.store);
	while (r.w.tasks || simdisk_handle(r.disk)->inflight)
		simworld_step(&r.w);
}

/* Return: the number of pulses before the compactor came to rest. */
static unsigned compact(void)
{
	for (unsigned pulses = 0;; pulses++) {
		uint64_t before = seal_stats(&r).compacted_bytes;

		pulse();
		if (seal_stats(&r).compacted_bytes == before && !r.store->shards.compactor.running)
			return pulses;
		assert_true(pulses < 1000);
	}
}

static void dropped(void *arg, int status)
{
	*(int *)arg = status;
}

static void drop_layer(uint64_t layer)
{
	int status = 1;

	sds_store_drop_node(r.store, layer, dropped, &status);
	while (status > 0)
		assert_true(simworld_step(&r.w));
	assert_int_equal(status, 0);
}

static void shards_are_no_chunks_but_use_space(void **state)
{
	struct sds_shard_info info[2];
	struct sds_chunk_info chunk;
	struct sds_store_stats st;
	uint64_t cursor = 0;
	unsigned look = 1000;

	begin(&r, true);
	assert_int_equal(shard_put(&r, 3, 20, 1), 0);
	reopen(&r);
	assert_true(sds_store_label(r.store)->incompat & SDS_INCOMPAT_SEALED);
	assert_int_equal(sds_store_scan(r.store, 0, &chunk, 1, &cursor), 0);
	assert_false(sds_store_next(r.store, &cursor, &look, &chunk));
	assert_false(sds_store_lookup(r.store, 11, 3, &chunk));
	assert_int_equal(sds_store_bad_blocks(r.store, &cursor, 100, NULL, NULL), 0);
	sds_store_stats(r.store, &st);
	assert_true(st.used == 1 && st.mark_tables == 1);
	assert_int_equal(sds_store_shard_room_bytes(r.store, true), (11 * 256 - 20) * 4096);
	assert_true(sds_store_shard_next(r.store, &cursor, &look, info));
	assert_true(info->key.layer == 11 && info->key.chunk == 3 && info->blocks == 20);
	assert_false(sds_store_shard_next(r.store, &cursor, &look, info));
	assert_int_equal(cursor, 0);
	assert_int_equal(sds_store_shards_of(r.store, 11, 3, info, 2), 1);
	assert_int_equal(sds_store_shards_of(r.store, 10, 3, info, 2), 0);
	assert_int_equal(shard_free(&r, 3, 0), 0);
	sds_store_stats(r.store, &st);
	assert_int_equal(st.used, 0);
	rig_done(&r);
}

static void bad_requests_are_refused(void **state)
{
	begin(&r, false);
	assert_int_equal(shard_get(&r, 0, 0, 1), -ENOENT);
	assert_int_equal(shard_free(&r, 0, 0), -ENOENT);
	for (unsigned i = 0; i < 6; i++) {
		struct sds_shard_op *op = &shard_call.op;

		shard_prepare(&shard_call, SDS_SHARD_PUT, 0, i != 0, 0);
		op->blocks += i == 1 ? SDS_SHARD_BLOCKS_MAX : 0;
		op->key.layer |= i == 2 ? SDS_TWIN_BIT : 0;
		op->key.chunk |= i == 3 ? 1ULL << 32 : 0;
		op->key.seal *= i != 4;
		op->key.position = i == 5 ? SDS_STUB_SHARDS : 0;
		assert_int_equal(shard_run(&r), -EINVAL);
	}
	assert_int_equal(sds_store_label(r.store)->incompat, SDS_INCOMPAT_TAGGED);
	assert_int_equal(shard_put(&r, 0, 4, 1), 0);
	assert_int_equal(shard_get(&r, 0, 3, 2), -EINVAL);
	assert_int_equal(shard_get(&r, 0, 0, 0), -EINVAL);
	rig_done(&r);
}

static void shards_of_any_size_fill_the_extents(void **state)
{
	static const unsigned sizes[] = {1, 65, 129, 200, 256, 258};

	for (unsigned i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
		unsigned blocks = sizes[i], count = 0;

		begin(&r, false);
		while (shard_put(&r, count, blocks, (uint8_t)count) == 0)
			count++;
		assert_int_equal(shard_call.status, -ENOSPC);
		assert_int_equal(count, 11 * ASH_CHUNK_BLOCKS / blocks);
		reopen(&r);
		while (count--) {
			assert_int_equal(shard_get(&r, count, 0, blocks), count % 256);
			assert_int_equal(shard_get(&r, count, blocks / 3, (blocks + 1) / 2),
					 count % 256);
			assert_int_equal(shard_get(&r, count, blocks - 1, 1), count % 256);
		}
		rig_done(&r);
	}
}

static void kept_extents_are_for_repairs(void **state)
{
	begin(&r, false);
	floors_set(r.store, (struct floors){.kept = 10, .margin = 5, .pressure = 5});
	assert_int_equal(shard_put(&r, 0, 200, 1), 0);
	assert_int_equal(sds_store_shard_room_bytes(r.store, false), 56 * ASH_BLOCK_BYTES);
	assert_int_equal(shard_put(&r, 1, 57, 1), -ENOSPC);
	assert_int_equal(shard_put(&r, 1, 56, 1), 0);
	r.all = true;
	assert_int_equal(shard_put(&r, 2, 256, 1), 0);
	sds_store_promise(r.store, 1, 7); /* of the 9 that are left */
	floors_set(r.store, (struct floors){.kept = 10, .margin = 5, .pressure = 5, .repair = 1});
	assert_int_equal(shard_put(&r, 3, 256, 1), 0);
	assert_int_equal(shard_put(&r, 4, 1, 1), -ENOSPC);
	assert_int_equal(sds_store_shard_room_bytes(r.store, true), 0);
	rig_done(&r);
}

/* A device may get more of a thick volume than the average share that it was promised. */
static void repairs_leave_the_thick_margin_when_nothing_is_owed(void **state)
{
	unsigned count = 0;

	begin(&r, false);
	r.all = true;
	floors_set(r.store, (struct floors){.repair = 2});
	while (shard_put(&r, count, ASH_CHUNK_BLOCKS, 1) == 0)
		count++;
	assert_int_equal(shard_call.status, -ENOSPC);
	for (uint64_t chunk = 0; chunk < 2; chunk++)
		assert_int_equal(sds_store_reserve(r.store, 1, chunk, true), 0);
	assert_int_equal(sds_store_reserve(r.store, 1, 2, true), -ENOSPC);
	rig_done(&r);
}

static void a_put_heals_and_never_lowers_the_generation(void **state)
{
	for (unsigned unreadable = 0; unreadable < 2; unreadable++) {
		begin(&r, true);
		r.gen = 8;
		assert_int_equal(shard_put(&r, 0, 10, 1), 0);
		if (unreadable)
			simdisk_medium_error(r.disk, shard_offset(&r, 0, 9));
		else
			simdisk_rot(r.disk, shard_offset(&r, 0, 9), 5);
		assert_int_equal(shard_get(&r, 0, 0, 9), 1);
		assert_int_equal(shard_get(&r, 0, 0, 10), unreadable ? -EIO : -EBADMSG);
		assert_true(shard_info(&r, 0).damaged && seal_stats(&r).damaged == 1);
		r.gen = 7;
		assert_int_equal(shard_put(&r, 0, 10, 1), 0);
		assert_true(!seal_stats(&r).damaged && r.store->health.tally.healed == 1);
		reopen(&r);
		assert_int_equal(shard_get(&r, 0, 0, 10), 1);
		assert_int_equal(shard_call.op.gen, 8);
		rig_done(&r);
	}
}

static void an_error_that_passes_is_forgotten(void **state)
{
	begin(&r, false);
	assert_int_equal(shard_put(&r, 0, 10, 1), 0);
	simdisk_rot(r.disk, shard_offset(&r, 0, 9), 5);
	assert_int_equal(shard_get(&r, 0, 0, 10), -EBADMSG);
	simdisk_rot(r.disk, shard_offset(&r, 0, 9), 5);
	shard_prepare(&shard_call, SDS_SHARD_READ, 0, 10, 0);
	shard_call.op.uncached = true;
	assert_int_equal(shard_run(&r), 0);
	assert_true(!seal_stats(&r).damaged && !r.store->health.places);
	rig_done(&r);
}

static void only_the_latest_doubt_frees_a_shard(void **state)
{
	struct sds_shard_key key = shard_key(0);

	begin(&r, false);
	assert_false(sds_store_shard_doubt(r.store, &key, 1));
	assert_int_equal(shard_put(&r, 0, 4, 1), 0);
	assert_true(sds_store_shard_doubt(r.store, &key, 1));
	assert_true(sds_store_shard_note(r.store, &key, 9));
	shard_prepare(&first, SDS_SHARD_PUT, 0, 4, 1);
	sds_store_shard_submit(r.store, &first.op);
	assert_false(sds_store_shard_doubt(r.store, &key, 2));
	assert_int_equal(shard_free(&r, 0, 1), -ESTALE);
	assert_int_equal(shard_wait(&r, &first), 0);
	assert_int_equal(shard_info(&r, 0).note, 0);
	assert_true(sds_store_shard_doubt(r.store, &key, 3));
	assert_int_equal(shard_free(&r, 0, 1), -ESTALE);
	assert_int_equal(shard_free(&r, 0, 3), 0);
	rig_done(&r);
}

static void changes_of_one_shard_may_overlap(void **state)
{
	for (uint64_t seed = 0; seed < 20; seed++) {
		begin_large(seed, 4);
		if (seed % 4)
			assert_int_equal(shard_put(&r, 0, 3, 1), 0);
		shard_prepare(&first, seed % 2 ? SDS_SHARD_FREE : SDS_SHARD_PUT, 0, 5, 2);
		shard_prepare(&second, SDS_SHARD_PUT, 0, 5, 2);
		second.op.gen = 9;
		sds_store_shard_submit(r.store, &first.op);
		sds_store_shard_submit(r.store, &second.op);
		assert_int_equal(shard_wait(&r, &first), 0);
		assert_int_equal(shard_wait(&r, &second), 0);
		assert_true(seal_stats(&r).shards == 1 && r.store->shards.taken == 5);
		reopen(&r);
		assert_int_equal(shard_get(&r, 0, 0, 5), 2);
		assert_int_equal(shard_call.op.gen, 9);
		rig_done(&r);
	}
}

static int refuse_extent(void *arg, const struct ash_disk_op *op)
{
	return op->kind == ASH_DISK_WRITE && op->offset >> 20 == *(uint64_t *)arg >> 20 ? -EIO : 0;
}

static void an_extent_that_refuses_a_shard_is_retired(void **state)
{
	struct sds_store_stats st;
	uint64_t worn;

	begin(&r, true);
	assert_int_equal(shard_put(&r, 0, 4, 1), 0);
	worn = shard_offset(&r, 0, 0);
	simdisk_set_fault(r.disk, refuse_extent, &worn);
	assert_int_equal(shard_put(&r, 0, 4, 2), -EIO);
	assert_int_equal(rig_close(&r), 0);
	assert_int_equal(rig_open(&r), 0);
	assert_int_equal(shard_get(&r, 0, 0, 4), 1);
	assert_int_equal(shard_put(&r, 0, 4, 2), 0);
	reopen(&r);
	sds_store_stats(r.store, &st);
	assert_true(st.retired == 1 && st.used == 1);
	rig_done(&r);
}

static void several_tables_survive_and_a_layer_goes_alone(void **state)
{
	const unsigned count = SDS_MARK_TABLE_ENTRIES + 300;

	begin_large(1, 48);
	for (unsigned i = 0; i < count; i++)
		assert_int_equal(shard_put(&r, i, 1, (uint8_t)i), 0);
	reopen(&r);
	assert_int_equal(sds_store_shards_of_layer(r.store, 10), count / 2);
	drop_layer(10);
	assert_int_equal(rig_close(&r), 0);
	assert_int_equal(rig_open(&r), 0);
	assert_int_equal(r.store->shard_tables.tables, 2);
	for (unsigned i = 0; i < count; i++)
		assert_int_equal(shard_get(&r, i, 0, 1), i % 2 ? (int)(i % 256) : -ENOENT);
	rig_done(&r);
}

static unsigned mixed_size(unsigned number)
{
	return 4 + number * 37 % 62;
}

/* On a full device, since that is when it matters. */
static void a_deleted_layer_becomes_free_extents(void **state)
{
	uint64_t extents, bytes;
	unsigned count = 0;

	begin_large(2, 100);
	while (shard_put(&r, count, mixed_size(count), (uint8_t)count) == 0)
		count++;
	assert_int_equal(compact(), 0);
	extents = seal_stats(&r).shard_extents;
	bytes = seal_stats(&r).shard_bytes;
	drop_layer(10);
	assert_true(compact() > 0);
	extents -= seal_stats(&r).shard_extents;
	bytes -= seal_stats(&r).shard_bytes;
	print_message("freed %llu MiB of shards, and %llu extents\n",
		      (unsigned long long)bytes >> 20, (unsigned long long)extents);
	assert_true(extents * ASH_CHUNK_BYTES >= bytes / 10 * 9);
	reopen(&r);
	for (unsigned i = 1; i < count; i += 2)
		assert_int_equal(shard_get(&r, i, 0, mixed_size(i)), i % 256);
	rig_done(&r);
}

/* The MDM forgets the layer's tombstone, so nothing would free a shard that came back. */
static void a_drop_waits_for_the_frees_of_others(void **state)
{
	for (unsigned seed = 0; seed < 20; seed++) {
		begin_large(seed, 4);
		assert_int_equal(shard_put(&r, 0, 4, 1), 0);
		shard_prepare(&shard_call, SDS_SHARD_FREE, 0, 0, 0);
		sds_store_shard_submit(r.store, &shard_call.op);
		while (seal_stats(&r).shards)
			assert_true(simworld_step(&r.w));
		drop_layer(10);
		rig_cut(&r);
		assert_int_equal(rig_open(&r), 0);
		assert_int_equal(seal_stats(&r).shards, 0);
		rig_done(&r);
	}
}

static void the_compactor_leaves_damaged_shards_and_comes_to_rest(void **state)
{
	begin_large(3, 16);
	for (unsigned i = 0; i < 16; i++)
		assert_int_equal(shard_put(&r, i, 128, 1), 0);
	for (unsigned i = 1; i < 16; i += 2)
		simdisk_rot(r.disk, shard_offset(&r, i, 0), 0);
	drop_layer(10);
	assert_int_equal(compact(), 0);
	assert_true(seal_stats(&r).damaged >= 4 && seal_stats(&r).shard_extents == 8);
	sds_store_pulse(r.store);
	assert_false(r.store->shards.compactor.running);
	rig_done(&r);
}

static void a_moved_shard_survives_the_loss_of_unlabelled_records(void **state)
{
	static const uint8_t zeros[ASH_BLOCK_BYTES];

	for (unsigned moves = 1; moves <= 4; moves++) {
		struct sds_label_full label;
		uint64_t end;

		begin_large(5, 64);
		for (unsigned i = 0; i < 16; i++)
			assert_int_equal(shard_put(&r, i, 128, (uint8_t)i), 0);
		drop_layer(10);
		reopen(&r);
		sds_store_pulse(r.store);
		while (seal_stats(&r).compacted_bytes < moves * 128ULL * ASH_BLOCK_BYTES)
			assert_true(simworld_step(&r.w));
		assert_int_equal(shard_put(&r, 16, 256, 99), 0);
		label = r.store->label;
		end = r.store->j.next_seq;
		rig_kill(&r);
		for (uint64_t seq = label.journal_durable + 1; seq < end; seq++)
			simdisk_poke(r.disk,
				     label.geo.journal_offset +
					     seq % label.geo.journal_blocks * ASH_BLOCK_BYTES,
				     zeros);
		assert_int_equal(rig_open(&r), 0);
		for (unsigned i = 1; i < 16; i += 2)
			assert_int_equal(shard_get(&r, i, 0, 128), i);
		rig_done(&r);
	}
}

static void the_compactor_keeps_doubts(void **state)
{
	begin_large(4, 16);
	for (unsigned i = 0; i < 16; i++) {
		struct sds_shard_key key = shard_key(i);

		assert_int_equal(shard_put(&r, i, 128, 1), 0);
		assert_true(sds_store_shard_doubt(r.store, &key, 5));
		assert_true(sds_store_shard_note(r.store, &key, 6));
	}
	drop_layer(10);
	compact();
	assert_int_equal(seal_stats(&r).shard_extents, 4);
	for (unsigned i = 1; i < 16; i += 2)
		assert_true(shard_info(&r, i).doubt == 5 && shard_info(&r, i).note == 6);
	rig_done(&r);
}

static void on_salvaged(void *arg, int result, struct sds_store *store)
{
	r.store = store;
	r.result = result;
	r.flag = true;
}

/* Shard 1 names the blocks of shard 0 (case 0), a chunk's extent (1), or none that exist (2); or
 * it has the key of shard 0 (3). */
static void forge_entry(unsigned how)
{
	uint64_t offset = sds_data_offset(r.store, r.store->shard_tables.table[0], 0);
	struct sds_shard shard = r.store->shards.entry[1];
	uint8_t page[ASH_BLOCK_BYTES];
	struct sds_entry entry;

	shard.first[0] = how == 0 ? 0 : shard.first[0];
	shard.ext[0] = how == 1 ? sds_index_find(r.store, 1, 0) : how == 2 ? 12 : shard.ext[0];
	if (how == 3) {
		shard.layer = shard_key(0).layer;
		shard.chunk = 0;
	}
	assert_int_equal(rig_close(&r), 0);
	simdisk_peek(r.disk, offset, page);
	sds_shard_to_entry(&shard, &entry);
	sds_entry_encode(&entry, page + SDS_ENTRY_BYTES);
	simdisk_poke(r.disk, offset, page);
}

static void conflicting_entries_fail_an_opening_but_not_a_salvage(void **state)
{
	static const uint8_t boot_id[16];

	for (unsigned how = 0; how < 4; how++) {
		begin(&r, false);
		assert_int_equal(put(&r, 0, 0, 8, 1), 0);
		assert_int_equal(shard_put(&r, 0, 4, 10), 0);
		assert_int_equal(shard_put(&r, 1, 4, 20), 0);
		assert_int_equal(shard_put(&r, 2, SDS_SHARD_BLOCKS_MAX, 30), 0);
		forge_entry(how);
		assert_int_equal(rig_open(&r), -EBADMSG);
		r.flag = false;
		sds_store_salvage(sds_store_open(&r.w.port, simdisk_handle(r.disk), boot_id,
						 on_salvaged, NULL));
		assert_true(simworld_until(&r.w, &r.flag, RIG_STEPS));
		assert_int_equal(r.result, 0);
		assert_int_equal(seal_stats(&r).damaged, how == 0 ? 2 : how == 1);
		reopen(&r);
		expect(&r, 0, 0, 8, 1);
		assert_int_equal(shard_get(&r, 1, 0, 4), how < 2 ? -EBADMSG : -ENOENT);
		assert_int_equal(shard_get(&r, 2, 0, SDS_SHARD_BLOCKS_MAX), 30);
		assert_int_equal(shard_put(&r, 0, 4, 10), 0);
		assert_int_equal(shard_put(&r, 1, 4, 20), 0);
		assert_int_equal(seal_stats(&r).damaged, 0);
		rig_done(&r);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(shards_are_no_chunks_but_use_space),
		cmocka_unit_test(bad_requests_are_refused),
		cmocka_unit_test(shards_of_any_size_fill_the_extents),
		cmocka_unit_test(kept_extents_are_for_repairs),
		cmocka_unit_test(repairs_leave_the_thick_margin_when_nothing_is_owed),
		cmocka_unit_test(a_put_heals_and_never_lowers_the_generation),
		cmocka_unit_test(an_error_that_passes_is_forgotten),
		cmocka_unit_test(only_the_latest_doubt_frees_a_shard),
		cmocka_unit_test(changes_of_one_shard_may_overlap),
		cmocka_unit_test(an_extent_that_refuses_a_shard_is_retired),
		cmocka_unit_test(several_tables_survive_and_a_layer_goes_alone),
		cmocka_unit_test(a_deleted_layer_becomes_free_extents),
		cmocka_unit_test(a_drop_waits_for_the_frees_of_others),
		cmocka_unit_test(the_compactor_leaves_damaged_shards_and_comes_to_rest),
		cmocka_unit_test(a_moved_shard_survives_the_loss_of_unlabelled_records),
		cmocka_unit_test(the_compactor_keeps_doubts),
		cmocka_unit_test(conflicting_entries_fail_an_opening_but_not_a_salvage),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
