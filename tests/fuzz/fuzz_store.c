// SPDX-License-Identifier: MIT
/*
 * Opening a device whose metadata is damaged: a small formatted disk with a little data, patched by
 * the input (u16 page, u16 offset, u8 length, bytes), then opened, read and closed. Wrong metadata
 * may be refused or cost data; it must not crash, hang, or hand out another extent's memory.
 *
 * If the first page number has its top bit set, the disk also has stubs and shards. Such numbers
 * name the first block of the mark table (even) or of the shard table (odd).
 */
#include <errno.h>
#include <string.h>

#include "common/base/crc.h"
#include "tests/fuzz/fuzz.h"
#include "tests/unit/sds/store_rig.h"

#define EXTENTS 12u
#define META_PAGES (512u + 64u + 1u + EXTENTS) /* labels, journal, table, checksum pages */
#define DISK_BYTES ((2u << 20) + (64u + 16u) * 4096u + ((EXTENTS + 8u) << 20))

static void put(struct rig *r, uint64_t chunk, unsigned first, unsigned blocks)
{
	memset(r->data, (int)chunk, (size_t)blocks * ASH_BLOCK_BYTES);
	for (unsigned i = 0; i < blocks; i++)
		r->crc[i] = ash_crc32c(r->data, ASH_BLOCK_BYTES);
	FUZZ_CHECK(rig_op(r, SDS_STORE_WRITE, 1, chunk, first, blocks) == 0);
}

static void shard_done(struct sds_shard_op *op, int status)
{
	struct rig *r = op->owner;

	r->result = status;
	r->flag = true;
}

static int shard_op(struct rig *r, unsigned kind, const struct sds_shard_key *key, unsigned blocks)
{
	static _Alignas(ASH_BLOCK_BYTES) uint8_t data[SDS_SHARD_BLOCKS_MAX * ASH_BLOCK_BYTES];
	struct sds_shard_op op = {.kind = (uint8_t)kind,
				  .key = *key,
				  .blocks = (uint16_t)blocks,
				  .checksum = ash_crc32c(data, (size_t)blocks * ASH_BLOCK_BYTES),
				  .data = data,
				  .buf_index = -1,
				  .done = shard_done,
				  .owner = r};

	r->flag = false;
	sds_store_shard_submit(r->store, &op);
	FUZZ_CHECK(simworld_until(&r->w, &r->flag, RIG_STEPS));
	return r->result;
}

static uint64_t table_offsets[2];

/* The first half reaches the tables, and the second stays in the journal. */
static void add_sealed(struct rig *r)
{
	for (uint8_t i = 0; i < 4; i++) {
		struct sds_shard_key key = {.layer = 1, .chunk = i, .seal = 5, .position = i};

		if (i == 2)
			FUZZ_CHECK(rig_close(r) == 0 && rig_open(r) == 0);
		r->stub = (struct sds_stub){.visible = {0xff}, .seal = 5, .k = 1, .device = {1}};
		FUZZ_CHECK(rig_op(r, SDS_STORE_STUB, sds_twin(1), i, 0, 0) == 0);
		FUZZ_CHECK(shard_op(r, SDS_SHARD_PUT, &key, i == 1 ? 250 : 10) == 0);
	}
	table_offsets[0] = sds_data_offset(r->store, r->store->marks.table[0], 0);
	table_offsets[1] = sds_data_offset(r->store, r->store->shard_tables.table[0], 0);
}

static void make_disk(struct rig *r, bool sealed)
{
	static const struct sds_format_params params = {
		.al_capacity = 4, .journal_blocks = 64, .extents = EXTENTS};

	rig_init(r, 7, DISK_BYTES, true);
	FUZZ_CHECK(rig_format(r, &params) == 0 && rig_open(r) == 0);
	memset(table_offsets, 0, sizeof(table_offsets));
	if (sealed)
		add_sealed(r);
	for (uint64_t chunk = 0; chunk < 6; chunk++)
		put(r, chunk, 3, 2);
	put(r, 2, 4, 1);
	FUZZ_CHECK(rig_op(r, SDS_STORE_DROP, 1, 5, 0, ASH_CHUNK_BLOCKS) == 0);
	FUZZ_CHECK(rig_flush(r) == 0);
	rig_cut(r);
}

static void patch(struct rig *r, const uint8_t *data, size_t size)
{
	uint8_t page[ASH_BLOCK_BYTES];

	while (size >= 5) {
		uint64_t at = (uint64_t)((data[0] | data[1] << 8) % META_PAGES) * ASH_BLOCK_BYTES;
		size_t offset = (data[2] | (size_t)data[3] << 8) % ASH_BLOCK_BYTES;
		size_t n = data[4];

		if ((data[1] & 0x80) && table_offsets[0])
			at = table_offsets[data[0] % 2];
		data += 5;
		size -= 5;
		if (n > size)
			n = size;
		if (n > ASH_BLOCK_BYTES - offset)
			n = ASH_BLOCK_BYTES - offset;
		simdisk_peek(r->disk, at, page);
		memcpy(page + offset, data, n);
		simdisk_poke(r->disk, at, page);
		data += n;
		size -= n;
	}
}

static void use_shards(struct rig *r)
{
	struct sds_shard_info info;
	unsigned look = UINT32_MAX;
	uint64_t cursor = 0;

	while (sds_store_shard_next(r->store, &cursor, &look, &info)) {
		shard_op(r, SDS_SHARD_READ, &info.key, info.blocks);
		shard_op(r, cursor % 2 ? SDS_SHARD_FREE : SDS_SHARD_PUT, &info.key, 20);
		sds_store_pulse(r->store);
	}
}

static void use(struct rig *r)
{
	struct sds_chunk_info info[8];
	uint64_t cursor = 0;
	unsigned seen = 0;

	do {
		unsigned n = sds_store_scan(r->store, cursor, info, 8, &cursor);

		seen += n;
		FUZZ_CHECK(seen <= EXTENTS + r->store->marks.high);
		for (unsigned i = 0; i < n; i++)
			FUZZ_CHECK(
				sds_store_lookup(r->store, info[i].node, info[i].chunk, &info[i]));
	} while (cursor);
	for (uint64_t chunk = 0; chunk < 6; chunk++)
		FUZZ_CHECK(rig_op(r, SDS_STORE_READ, 1, chunk, 0, 8) != -ETIME);
	memset(r->data, 9, ASH_BLOCK_BYTES);
	r->crc[0] = ash_crc32c(r->data, ASH_BLOCK_BYTES);
	FUZZ_CHECK(rig_op(r, SDS_STORE_WRITE, 2, 9, 0, 1) != -ETIME);
	use_shards(r);
	FUZZ_CHECK(rig_close(r) != -ETIME);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static struct rig r;
	int err;

	make_disk(&r, size > 1 && (data[1] & 0x80));
	patch(&r, data, size);
	err = rig_open(&r);
	FUZZ_CHECK(err <= 0 && err != -ETIME);
	if (err == 0)
		use(&r);
	rig_done(&r);
	return 0;
}
