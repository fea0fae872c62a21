// SPDX-License-Identifier: MIT
/*
 * Opening a modelled hard disk that is full of incompressible 4+2 chunks: one stub for every two
 * shards, with the tables scattered among the packs.
 *
 *   test_sds_store_seal_scale [ENTRIES]
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <time.h>

#include "tests/unit/sds/diskmodel.h"

#define SHARD_BLOCKS 64U
#define SHARDS_PER_PACK (ASH_CHUNK_BLOCKS / SHARD_BLOCKS)
#define PACKS_PER_TABLE (SDS_MARK_TABLE_ENTRIES / SHARDS_PER_PACK)
/* A group is a mark table and two shard tables, each of the latter followed by its packs. */
#define GROUP_EXTENTS (1 + 2 * (1 + PACKS_PER_TABLE))
#define GROUP_ENTRIES (3 * SDS_MARK_TABLE_ENTRIES)
#define LAYERS 100U
#define TARGET_ENTRIES 14000000.0
#define TARGET_SECONDS 45.0

static uint64_t entries = 500000;

static struct sds_entry extent_entry(uint64_t ext)
{
	struct sds_entry e = {.seq = 1, .birth = 1};
	uint64_t group = ext / GROUP_EXTENTS, at = ext % GROUP_EXTENTS;

	if (at == 0) {
		e.flags = SDS_EXT_MARK_TABLE;
		e.chunk = group;
	} else if ((at - 1) % (1 + PACKS_PER_TABLE) == 0) {
		e.flags = SDS_EXT_SHARD_TABLE;
		e.chunk = 2 * group + (at > 1);
	}
	return e;
}

static struct sds_entry table_entry(uint64_t ext, uint32_t i)
{
	struct sds_entry table = extent_entry(ext), e = {.flags = SDS_EXT_USED};
	uint64_t number = table.chunk * SDS_MARK_TABLE_ENTRIES + i;
	struct sds_shard shard = {.layer = 1 + number % LAYERS,
				  .chunk = (uint32_t)(number / LAYERS),
				  .seal = number + 1,
				  .ext = {(uint32_t)ext + 1 + i / SHARDS_PER_PACK},
				  .first = {(uint8_t)(i % SHARDS_PER_PACK * SHARD_BLOCKS)},
				  .blocks = SHARD_BLOCKS};
	struct sds_stub stub = {.seal = shard.seal, .k = 4, .m = 2};

	if (table.flags == SDS_EXT_SHARD_TABLE) {
		sds_shard_to_entry(&shard, &e);
	} else {
		memset(stub.visible, 0xff, sizeof(stub.visible));
		sds_stub_to_entry(&stub, &e);
		e.node = sds_twin(shard.layer);
		e.chunk = shard.chunk;
	}
	e.seq = 1;
	return e;
}

static double cpu_seconds(void)
{
	return (double)clock() / CLOCKS_PER_SEC;
}

static double synthesis_seconds;

static void synthesise_table(const struct diskmodel *m, const struct ash_disk_op *op)
{
	uint64_t ext = (op->offset - m->geo.data_offset) / ASH_CHUNK_BYTES;
	double start = cpu_seconds();

	assert_int_equal(op->bytes, ASH_CHUNK_BYTES);
	for (uint32_t i = 0; i < SDS_MARK_TABLE_ENTRIES; i++) {
		struct sds_entry e = table_entry(ext, i);

		sds_entry_encode(&e, (uint8_t *)op->iov1.iov_base + (size_t)i * SDS_ENTRY_BYTES);
	}
	synthesis_seconds += cpu_seconds() - start;
}

static double peak_bytes(void)
{
	struct rusage usage;

	getrusage(RUSAGE_SELF, &usage);
	return (double)usage.ru_maxrss * 1024;
}

static void opening_and_memory_meet_their_targets(void **state)
{
	uint64_t groups = (entries + GROUP_ENTRIES - 1) / GROUP_ENTRIES;
	uint64_t extents = groups * GROUP_EXTENTS, start_ns;
	double disk_s, cpu_s, resident, chunks;
	struct sds_seal_stats st;
	struct diskmodel m;

	diskmodel_init(&m, (extents + extents / 2) << 20, true, 0);
	m.synthesise = synthesise_table;
	for (uint64_t ext = 0; ext < extents; ext++) {
		struct sds_entry e = extent_entry(ext);

		sds_entry_encode(&e, m.metadata + m.geo.table_offset + ext * SDS_ENTRY_BYTES);
	}
	start_ns = m.world.now_ns;
	resident = peak_bytes();
	cpu_s = cpu_seconds();
	diskmodel_open(&m, NULL);
	cpu_s = cpu_seconds() - cpu_s - synthesis_seconds;
	resident = peak_bytes() - resident;
	disk_s = (double)(m.world.now_ns - start_ns) / DISKMODEL_SECOND;
	sds_store_seal_stats(m.store, &st);
	chunks = (double)st.stubs / 3;
	print_message("entries=%llu disk_seconds=%.1f cpu_seconds=%.1f entry_gib_per_tib=%.3f "
		      "peak_resident_gib_per_tib=%.3f\n",
		      (unsigned long long)st.stubs + st.shards, disk_s, cpu_s,
		      (double)st.entry_bytes / chunks / 1024, resident / chunks / 1024);
	assert_int_equal(st.stubs + st.shards, groups * GROUP_ENTRIES);
	assert_int_equal(st.shard_extents, groups * 2 * PACKS_PER_TABLE);
	assert_true((double)st.entry_bytes / chunks / 1024 <= 0.8);
	/* Labels, journal and the end of the extent table take the same time on every disk. */
	assert_true(disk_s - 1 <= (TARGET_SECONDS - 1) * (double)entries / TARGET_ENTRIES);
	diskmodel_done(&m);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(opening_and_memory_meet_their_targets),
	};

	if (argc > 1)
		entries = strtoull(argv[1], NULL, 0);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
