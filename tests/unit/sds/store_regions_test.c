// SPDX-License-Identifier: MIT
/* Dirty regions, and reads from several nodes. Crashes at random points: store_crash.c. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/sds/store_cases.h"

static uint32_t dirty_regions(struct rig *r)
{
	struct sds_chunk_info info;

	assert_true(sds_store_lookup(r->store, 1, 0, &info));
	return info.unsettled ? ~info.clean : 0;
}

static void restart(struct rig *r)
{
	assert_int_equal(rig_close(r), 0);
	assert_int_equal(rig_open(r), 0);
}

static void begin_settled(struct rig *r, bool regions)
{
	begin(r, true);
	r->regions = regions;
	assert_int_equal(put(r, 0, 0, 256, 0), 0);
	assert_int_equal(dirty_regions(r), ASH_REGIONS_ALL);
	restart(r);
	sds_store_settle(r->store, 1, 0);
	restart(r);
	assert_int_equal(dirty_regions(r), 0);
}

static void overwrite_region(struct rig *r, unsigned region)
{
	assert_int_equal(put(r, 0, region * ASH_REGION_BLOCKS, 1, 99), 0);
	assert_int_equal(rig_flush(r), 0);
}

static void a_crash_loses_only_the_written_regions(void **state)
{
	struct rig r;

	begin_settled(&r, true);
	overwrite_region(&r, 2);
	overwrite_region(&r, 31);
	reopen(&r);
	assert_int_equal(dirty_regions(&r), 1U << 2 | 1U << 31);
	overwrite_region(&r, 9); /* before the resync */
	reopen(&r);
	assert_int_equal(dirty_regions(&r), 1U << 2 | 1U << 9 | 1U << 31);

	/* Corruption elsewhere is still detected without a second replica. */
	simdisk_rot(r.disk, sds_data_offset(r.store, sds_index_find(r.store, 1, 0), 100), 0);
	assert_int_equal(rig_op(&r, SDS_STORE_READ, 1, 0, 100, 1), -EBADMSG);
	assert_int_equal(rig_op(&r, SDS_STORE_READ, 1, 0, 2 * ASH_REGION_BLOCKS, 1), 0);
	assert_false(r.op.unknown); /* its journalled checksum has survived both crashes */
	assert_int_equal(rig_op(&r, SDS_STORE_READ, 1, 0, 9 * ASH_REGION_BLOCKS, 1), 0);
	assert_true(r.op.unknown);
	rig_done(&r);
}

static void regions_add_up_over_clean_restarts(void **state)
{
	struct rig r;

	begin_settled(&r, true);
	for (unsigned region = 0; region < 16; region += 2) {
		overwrite_region(&r, region);
		restart(&r);
	}
	assert_int_equal(dirty_regions(&r), 0x5555);
	rig_done(&r);
}

static void a_busy_chunk_stops_paying_for_regions(void **state)
{
	struct rig r;
	uint64_t records;

	begin_settled(&r, true);
	records = r.store->stats.cold_overwrites;
	for (unsigned region = 0; region < 32; region += 2)
		overwrite_region(&r, region);
	assert_int_equal(r.store->stats.cold_overwrites - records, 4);
	assert_int_equal(dirty_regions(&r), 0x55555555);
	reopen(&r);
	assert_int_equal(dirty_regions(&r), ASH_REGIONS_ALL);
	rig_done(&r);
}

static void before_the_upgrade_the_reserved_fields_stay_zero(void **state)
{
	const struct sds_entry *e;
	struct rig r;

	begin_settled(&r, false);
	overwrite_region(&r, 2);
	reopen(&r);
	e = &r.store->ext[sds_index_find(r.store, 1, 0)].e;
	assert_int_equal(dirty_regions(&r), ASH_REGIONS_ALL);
	assert_int_equal(e->clean | e->intact, 0);
	rig_done(&r);
}

/* Node n has the value 10 * n + b in block b. Return: the number of reads that the store made. */
static uint64_t gather(struct rig *r, const uint64_t *sources, int expected)
{
	uint64_t reads = r->store->stats.reads;

	r->sources = sources;
	assert_int_equal(rig_op(r, SDS_STORE_READ, 1, 0, 0, 256), expected);
	r->sources = NULL;
	for (unsigned b = 0; !expected && b < 256; b++) {
		const uint8_t *data = r->data + (size_t)b * ASH_BLOCK_BYTES;

		assert_int_equal(data[7], sources[b] > 3 ? 0 : (uint8_t)(10 * sources[b] + b));
		assert_int_equal(r->crc[b], ash_crc32c(data, ASH_BLOCK_BYTES));
	}
	return r->store->stats.reads - reads;
}

static void a_gathered_read_takes_each_block_from_its_node(void **state)
{
	uint64_t sources[256];
	struct rig r;

	begin(&r, true);
	for (uint64_t node = 1; node <= 3; node++) {
		fill(&r, 256, (uint8_t)(10 * node));
		assert_int_equal(rig_op(&r, SDS_STORE_WRITE, node, 0, 0, 256), 0);
	}
	for (unsigned b = 0; b < 256; b++)
		sources[b] = 1 + b % 4; /* more runs than the store reads at a time */
	assert_int_equal(gather(&r, sources, 0), 256);
	for (unsigned b = 0; b < 256; b++)
		sources[b] = b % 16 ? 1 : 2 + b / 16 % 3;
	assert_int_equal(gather(&r, sources, 0), 1 + 16);
	assert_int_equal(rig_op(&r, SDS_STORE_BAD, 3, 0, 16, 1), 0);
	gather(&r, sources, -ENODATA);
	rig_done(&r);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_crash_loses_only_the_written_regions),
		cmocka_unit_test(regions_add_up_over_clean_restarts),
		cmocka_unit_test(a_busy_chunk_stops_paying_for_regions),
		cmocka_unit_test(before_the_upgrade_the_reserved_fields_stay_zero),
		cmocka_unit_test(a_gathered_read_takes_each_block_from_its_node),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
