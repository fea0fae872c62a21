// SPDX-License-Identifier: MIT
/* Stubs and strips. Crashes at random points: store_crash_stubs.c. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/base/bitmap.h"
#include "tests/unit/sds/floors.h"
#include "tests/unit/sds/store_cases.h"

#define TWIN (1 | SDS_TWIN_BIT)

static struct sds_stub stub_of(uint64_t seal, unsigned first, unsigned blocks)
{
	struct sds_stub stub = {
		.seal = seal, .checksum = 0xfedcba98, .k = 8, .m = 2, .codec = 0x81, .flags = 0x42};

	ash_bits_assign(stub.visible, first, blocks, true);
	for (unsigned i = 0; i < SDS_STUB_SHARDS; i++)
		stub.device[i] = (uint16_t)(65535 - i);
	for (unsigned i = 0; i < SDS_STUB_FRAMES; i++)
		stub.frame_sectors[i] = (uint8_t)(129 - i);
	return stub;
}

static int seal(struct rig *r, uint64_t chunk, uint64_t id, unsigned first, unsigned blocks)
{
	r->stub = stub_of(id, first, blocks);
	return rig_op(r, SDS_STORE_STUB, TWIN, chunk, 0, 0);
}

static int strip(struct rig *r, uint64_t chunk, uint64_t id)
{
	r->stub.seal = id;
	return rig_op(r, SDS_STORE_STRIP, 1, chunk, 0, 0);
}

static void expect_stub(struct rig *r, uint64_t chunk, uint64_t id, unsigned first, unsigned blocks)
{
	struct sds_stub want = stub_of(id, first, blocks), got;

	assert_true(sds_store_stub(r->store, 1, chunk, &got));
	assert_memory_equal(&got, &want, sizeof(got));
}

static uint8_t state_of(struct rig *r, uint64_t node, uint64_t chunk, unsigned block)
{
	uint8_t state = ASH_BLK_INHERIT;

	sds_store_states(r->store, node, chunk, block, 1, &state);
	return state;
}

static void stubs_are_encoded_and_checked(void **state)
{
	struct sds_stub good = stub_of(UINT64_MAX, 3, 200), bad[6], got;
	uint8_t raw[SDS_STUB_BYTES];

	sds_stub_encode(&good, raw);
	assert_int_equal(sds_stub_decode(raw, &got), 0);
	assert_memory_equal(&got, &good, sizeof(got));
	raw[SDS_STUB_BYTES - 1] = 1;
	assert_int_equal(sds_stub_decode(raw, &got), -EBADMSG);
	for (unsigned i = 0; i < 6; i++)
		bad[i] = good;
	bad[0].seal = 0;
	bad[1].k = 0;
	bad[2].m = 3;
	bad[3].m = 1; /* one device too many */
	bad[4].k = bad[4].m = 133;
	memset(bad[5].visible, 0, sizeof(bad[5].visible));
	for (unsigned i = 0; i < 6; i++) {
		sds_stub_encode(&bad[i], raw);
		assert_int_equal(sds_stub_decode(raw, &got), -EBADMSG);
	}
}

static void count_use(void *arg, uint64_t layer, uint64_t stubs, uint64_t blocks)
{
	assert_int_equal(layer, 1);
	*(uint64_t *)arg += stubs * 1000 + blocks;
}

static void a_stub_is_a_chunk_of_the_twin(void **state)
{
	uint64_t present[SDS_BITMAP_WORDS], cursor = 0, use = 0;
	struct sds_chunk_info info;
	struct sds_stub stub;
	unsigned look = 1000;
	struct rig r;

	begin(&r, true);
	assert_false(sds_store_has_stubs(r.store));
	r.gen = r.shrunk_at = 9;
	assert_int_equal(seal(&r, 5000, 77, 10, 20), 0);
	assert_true(r.op.first_only && !r.op.existed);
	reopen(&r);
	assert_true(sds_store_label(r.store)->incompat & SDS_INCOMPAT_SEALED);
	expect_stub(&r, 5000, 77, 10, 20);
	assert_false(sds_store_lookup(r.store, 1, 5000, &info));
	assert_true(sds_store_next_unsettled(r.store, &cursor, &look, &info));
	assert_true(info.node == TWIN && info.no_extent && info.stamp == 9 && !info.clean);
	assert_true(sds_store_present(r.store, TWIN, 5000, present));
	assert_memory_equal(present, r.stub.visible, sizeof(present));
	for (unsigned block = 0; block < ASH_CHUNK_BLOCKS; block++)
		assert_int_equal(state_of(&r, TWIN, 5000, block),
				 block >= 10 && block < 30 ? ASH_BLK_DATA : ASH_BLK_INHERIT);
	assert_int_equal(sds_store_skip(r.store, TWIN, 0), SDS_REGION_CHUNKS);
	assert_int_equal(sds_store_chunks_of(r.store, TWIN), 1);
	assert_int_equal(sds_store_extents_of(r.store, TWIN), 0);
	cursor = 0;
	assert_true(sds_store_next_stub(r.store, &cursor, &look, &info, &stub));
	assert_int_equal(stub.seal, 77);
	assert_false(sds_store_next_stub(r.store, &cursor, &look, &info, &stub));
	assert_int_equal(cursor, 0);
	sds_store_stub_use(r.store, count_use, &use);
	assert_int_equal(use, 1020);
	rig_done(&r);
}

static void clearing_its_last_block_frees_a_stub(void **state)
{
	struct rig r;

	begin(&r, false);
	assert_int_equal(seal(&r, 0, 77, 10, 20), 0);
	sds_store_note_lost(r.store, TWIN, 0, 12);
	assert_int_equal(sds_store_review_lost(r.store)->count, 1);
	assert_int_equal(rig_op(&r, SDS_STORE_DISCARD, TWIN, 0, 0, 15), 0);
	assert_int_equal(sds_store_review_lost(r.store)->count, 0);
	reopen(&r);
	expect_stub(&r, 0, 77, 15, 15);
	assert_int_equal(rig_op(&r, SDS_STORE_PRUNE, TWIN, 0, 15, 15), 0);
	assert_int_equal(rig_close(&r), 0);
	assert_int_equal(rig_open(&r), 0);
	assert_false(sds_store_has_stubs(r.store));
	rig_done(&r);
}

static void a_twin_takes_no_data(void **state)
{
	static const uint8_t kinds[] = {SDS_STORE_READ, SDS_STORE_WRITE, SDS_STORE_ZERO,
					SDS_STORE_MASK, SDS_STORE_BAD,	 SDS_STORE_STRIP};
	const uint64_t sources[] = {1, TWIN};
	struct rig r;

	begin(&r, false);
	assert_int_equal(seal(&r, 0, 77, 0, 256), 0);
	for (unsigned i = 0; i < sizeof(kinds); i++)
		assert_int_equal(rig_op(&r, kinds[i], TWIN, 0, 0, 1), -EINVAL);
	assert_int_equal(rig_op(&r, SDS_STORE_STUB, 1, 0, 0, 0), -EINVAL);
	assert_int_equal(seal(&r, 0, 0, 0, 256), -EINVAL);
	r.sources = sources;
	assert_int_equal(rig_op(&r, SDS_STORE_READ, 1, 0, 0, 2), -EINVAL);
	expect_stub(&r, 0, 77, 0, 256);
	rig_done(&r);
}

static void a_strip_needs_its_stub_and_keeps_zero_marks(void **state)
{
	struct rig r;

	begin(&r, true);
	assert_int_equal(put(&r, 0, 0, 4, 1), 0);
	assert_int_equal(rig_op(&r, SDS_STORE_BAD, 1, 0, 4, 1), 0);
	assert_int_equal(rig_op(&r, SDS_STORE_MASK, 1, 0, 200, 1), 0);
	assert_int_equal(strip(&r, 0, 77), -ESTALE);
	assert_int_equal(seal(&r, 0, 77, 0, 4), 0);
	assert_int_equal(strip(&r, 0, 77), -ESTALE);
	assert_int_equal(seal(&r, 0, 78, 0, 5), 0);
	assert_int_equal(strip(&r, 0, 77), -ESTALE);
	expect(&r, 0, 0, 4, 1);
	assert_int_equal(strip(&r, 0, 78), 0);
	assert_int_equal(strip(&r, 0, 78), 0);
	reopen(&r);
	assert_int_equal(sds_store_extents_of(r.store, 1), 0);
	for (unsigned block = 0; block < ASH_CHUNK_BLOCKS; block++)
		assert_int_equal(state_of(&r, 1, 0, block),
				 block == 200 ? ASH_BLK_ZERO : ASH_BLK_INHERIT);
	rig_done(&r);
}

static void full_tables_refuse_only_new_stubs(void **state)
{
	struct rig r;

	begin(&r, false);
	assert_int_equal(put(&r, 0, 0, 1, 1), 0);
	assert_int_equal(rig_op(&r, SDS_STORE_ZERO, 1, 0, 1, 1), 0);
	for (unsigned chunk = 0; chunk < SDS_MARK_TABLE_ENTRIES; chunk++)
		assert_int_equal(seal(&r, chunk, 77, 0, 1), 0);
	assert_int_equal(seal(&r, SDS_MARK_TABLE_ENTRIES, 77, 0, 1), -ENOSPC);
	assert_int_equal(seal(&r, 0, 78, 0, 1), 0);
	assert_int_equal(strip(&r, 0, 78), 0);
	reopen(&r);
	assert_int_equal(sds_store_extents_of(r.store, 1), 1); /* for the zero mark */
	assert_int_equal(state_of(&r, 1, 0, 0), ASH_BLK_INHERIT);
	assert_int_equal(state_of(&r, 1, 0, 1), ASH_BLK_ZERO);
	rig_done(&r);
}

static void dropped(void *arg, int status)
{
	*(int *)arg = status;
}

static void stubs_outnumber_the_extents_and_go_with_their_layer(void **state)
{
	const struct sds_format_params wide = {.al_capacity = 4, .journal_blocks = 64};
	const unsigned chunks = 3 * SDS_MARK_TABLE_ENTRIES + 1;
	int status = 1;
	struct rig r;

	rig_init(&r, 42, 100ULL << 20, true);
	assert_int_equal(rig_format(&r, &wide), 0);
	assert_int_equal(rig_open(&r), 0);
	assert_int_equal(put(&r, 7, 0, 1, 1), 0);
	assert_int_equal(rig_flush(&r), 0);
	for (unsigned i = 0; i < chunks; i++)
		assert_int_equal(seal(&r, i, i + 1, i % 256, 1), 0);
	for (int round = 0; round < 3; round++) {
		for (unsigned i = 0; i < chunks; i++)
			expect_stub(&r, i, i + 1, i % 256, 1);
		expect(&r, 7, 0, 1, 1);
		if (round)
			assert_int_equal(rig_close(&r), 0);
		else
			rig_cut(&r);
		assert_int_equal(rig_open(&r), 0);
	}
	sds_store_drop_node(r.store, 1, dropped, &status);
	while (status > 0)
		assert_true(simworld_step(&r.w));
	assert_int_equal(status, 0);
	reopen(&r);
	assert_false(sds_store_has_stubs(r.store));
	assert_int_equal(sds_store_chunks_of(r.store, 1), 0);
	rig_done(&r);
}

static void the_margin_is_left_to_overlays(void **state)
{
	struct rig r;

	begin(&r, false);
	assert_int_equal(seal(&r, 100, 77, 0, 256), 0); /* 11 extents are left */
	assert_int_equal(seal(&r, 101, 77, 0, 256), 0);
	floors_set(r.store, (struct floors){.kept = 8, .margin = 1, .pressure = 2});
	assert_false(sds_store_pressed(r.store));
	assert_int_equal(put(&r, 0, 0, 1, 1), 0);
	assert_true(sds_store_pressed(r.store));
	assert_int_equal(put(&r, 1, 0, 1, 1), 0);
	assert_int_equal(sds_store_reserve(r.store, 1, 2, false), -ENOSPC);
	assert_int_equal(put(&r, 2, 0, 1, 1), -ENOSPC);
	assert_int_equal(sds_store_reserve(r.store, 2, 100, false), -ENOSPC); /* another layer */
	assert_int_equal(put(&r, 100, 0, 1, 1), 0);
	assert_int_equal(put(&r, 101, 0, 1, 1), -ENOSPC);
	r.all = true;
	assert_int_equal(put(&r, 101, 0, 1, 1), 0);
	rig_done(&r);
}

static void changes_touch_an_entry(void **state)
{
	struct sds_chunk_info info;
	uint64_t cursor = 0;
	unsigned look = 10;
	struct rig r;

	begin(&r, false);
	assert_int_equal(put(&r, 0, 0, 2, 1), 0);
	assert_true(sds_store_next(r.store, &cursor, &look, &info));
	assert_true(sds_store_take_touched(r.store, cursor - 1));
	expect(&r, 0, 0, 2, 1);
	assert_false(sds_store_take_touched(r.store, cursor - 1));
	assert_int_equal(put(&r, 0, 0, 1, 2), 0);
	assert_true(sds_store_take_touched(r.store, cursor - 1));
	assert_int_equal(rig_op(&r, SDS_STORE_DISCARD, 1, 0, 0, 1), 0);
	assert_true(sds_store_take_touched(r.store, cursor - 1));
	rig_done(&r);
}

static int fail_first_extent(void *arg, const struct ash_disk_op *op)
{
	uint64_t *offset = arg;

	if (op->kind != ASH_DISK_WRITE || op->bytes != ASH_CHUNK_BYTES)
		return 0;
	*offset = *offset ? *offset : op->offset;
	return op->offset == *offset ? -EIO : 0;
}

static void an_unwritable_extent_does_not_block_the_table(void **state)
{
	struct sds_store_stats stats;
	uint64_t offset = 0;
	struct rig r;

	begin(&r, false);
	simdisk_set_fault(r.disk, fail_first_extent, &offset);
	assert_int_equal(seal(&r, 0, 77, 10, 20), 0);
	sds_store_stats(r.store, &stats);
	assert_int_equal(stats.retired, 1);
	reopen(&r);
	expect_stub(&r, 0, 77, 10, 20);
	rig_done(&r);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(stubs_are_encoded_and_checked),
		cmocka_unit_test(a_stub_is_a_chunk_of_the_twin),
		cmocka_unit_test(clearing_its_last_block_frees_a_stub),
		cmocka_unit_test(a_twin_takes_no_data),
		cmocka_unit_test(a_strip_needs_its_stub_and_keeps_zero_marks),
		cmocka_unit_test(full_tables_refuse_only_new_stubs),
		cmocka_unit_test(stubs_outnumber_the_extents_and_go_with_their_layer),
		cmocka_unit_test(the_margin_is_left_to_overlays),
		cmocka_unit_test(changes_touch_an_entry),
		cmocka_unit_test(an_unwritable_extent_does_not_block_the_table),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
