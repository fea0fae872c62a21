// SPDX-License-Identifier: MIT
/*
 * The qcow2 files of backups. The input lists changes, which must survive a round trip, and then
 * damage to the file, after which the reader must stay within the volume.
 */
#include <string.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "sdc/backup/qcow2.h"
#include "tests/fuzz/fuzz.h"

#define BLOCK_BYTES 4096ULL
#define BLOCKS 768
#define CHANGES_MAX 16

struct memory {
	struct ash_stream_io io; /* first */
	uint8_t *data;
	size_t bytes, at;
};

static ssize_t memory_read(struct ash_stream_io *io, void *buffer, size_t bytes)
{
	struct memory *m = (struct memory *)io;

	bytes = MIN(bytes, m->bytes - m->at);
	memcpy(buffer, m->data + m->at, bytes);
	m->at += bytes;
	return (ssize_t)bytes;
}

static ssize_t memory_write(struct ash_stream_io *io, const void *data, size_t bytes)
{
	struct memory *m = (struct memory *)io;

	memcpy(m->data + m->bytes, data, bytes);
	m->bytes += bytes;
	return (ssize_t)bytes;
}

/* A volume is the first byte of each block. */
static struct ash_error apply(void *arg, const struct ash_stream_extent *e)
{
	uint8_t *volume = arg;

	FUZZ_CHECK(e->bytes <= ASH_STREAM_DATA_MAX && e->offset + e->bytes <= BLOCKS * BLOCK_BYTES);
	for (uint64_t at = 0; at < e->bytes; at += BLOCK_BYTES)
		volume[(e->offset + at) / BLOCK_BYTES] =
			e->data ? ((const uint8_t *)e->data)[at] : 0;
	return ash_error_ok();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	ash_auto_free uint8_t *space = ash_xcalloc(2, BLOCKS * BLOCK_BYTES);
	struct memory file = {{memory_read, memory_write}, space, 0, 0};
	bool increment = size && *data & 1;
	uint8_t wanted[BLOCKS], got[BLOCKS];
	struct ash_stream_extent e = {0};
	size_t at = 1, block = 0;
	struct ash_qcow2 q;

	memset(wanted, increment ? 0xff : 0, BLOCKS);
	memcpy(got, wanted, BLOCKS);
	ash_qcow2_init(&q, BLOCKS * BLOCK_BYTES, increment ? "base.qcow2" : NULL);
	for (; at < MIN(size, CHANGES_MAX) && block < BLOCKS; at++) {
		size_t count = MIN(data[at] / 3U + 1, BLOCKS - block);
		const struct ash_change change = {count * BLOCK_BYTES, data[at] % 3};

		ash_qcow2_add(&q, block * BLOCK_BYTES, &change);
		if (change.kind != ASH_UNCHANGED)
			memset(wanted + block, change.kind == ASH_CHANGED_DATA ? (int)at : 0,
			       count);
		block += count;
	}
	FUZZ_CHECK(!ash_qcow2_write_tables(&q, &file.io));
	while (ash_qcow2_next_data(&q, &e))
		for (uint64_t i = 0; i < e.bytes; i += BLOCK_BYTES, file.bytes += BLOCK_BYTES)
			space[file.bytes] = wanted[(e.offset + i) / BLOCK_BYTES];
	FUZZ_CHECK(!ash_qcow2_read(&file.io, q.size_bytes, apply, got).code);
	FUZZ_CHECK(!memcmp(got, wanted, BLOCKS));
	for (; at + 3 <= size; at += 3)
		space[data[at] % 6 * q.cluster_bytes + data[at + 1]] = data[at + 2];
	file.at = 0;
	ash_qcow2_read(&file.io, q.size_bytes, apply, got);
	ash_qcow2_done(&q);
	return 0;
}
