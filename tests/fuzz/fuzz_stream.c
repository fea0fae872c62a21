// SPDX-License-Identifier: MIT
/* Export streams: what the reader accepts lies within the volume, and survives being rewritten. */
#include <string.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "sdc/transfer/stream.h"
#include "tests/fuzz/fuzz.h"

#define BLOCK_BYTES 4096
#define PIECE_BYTES 1000 /* of a short read or write */

struct memory {
	struct ash_stream_io io; /* first */
	uint8_t *data;
	size_t bytes, at;
};

static ssize_t memory_read(struct ash_stream_io *io, void *buffer, size_t bytes)
{
	struct memory *m = (struct memory *)io;

	bytes = MIN(MIN(bytes, PIECE_BYTES), m->bytes - m->at);
	if (bytes)
		memcpy(buffer, m->data + m->at, bytes);
	m->at += bytes;
	return (ssize_t)bytes;
}

static ssize_t memory_write(struct ash_stream_io *io, const void *data, size_t bytes)
{
	struct memory *m = (struct memory *)io;

	bytes = MIN(bytes, PIECE_BYTES);
	FUZZ_CHECK(bytes <= m->bytes - m->at); /* no longer than the stream that was read */
	memcpy(m->data + m->at, data, bytes);
	m->at += bytes;
	return (ssize_t)bytes;
}

static bool succeeded(struct ash_error err)
{
	return !ash_failed(&err);
}

static void check_names(const struct ash_stream_names *n)
{
	FUZZ_CHECK(*n->id && memchr(n->id, 0, sizeof(n->id)) &&
		   memchr(n->name, 0, sizeof(n->name)));
	FUZZ_CHECK(memchr(n->base_id, 0, sizeof(n->base_id)));
	FUZZ_CHECK(memchr(n->base_name, 0, sizeof(n->base_name)));
}

static struct ash_error rewrite_skipped(void *arg, const struct ash_stream_extent *range)
{
	struct ash_stream *out = arg;

	FUZZ_CHECK(!range->data && range->bytes && range->offset < out->size_bytes &&
		   range->bytes <= out->size_bytes - range->offset);
	return ash_stream_write_skipped(out, range);
}

/* Return: @from was a whole stream. */
static bool rewrite(struct memory *from, struct memory *to)
{
	static uint8_t buffer[ASH_STREAM_DATA_MAX];
	struct ash_stream in = {.io = &from->io}, out = {.io = &to->io};
	struct ash_stream_extent e;
	uint64_t end = 0;

	if (!succeeded(ash_stream_read_begin(&in)))
		return false;
	check_names(&in.names);
	in.skipped = rewrite_skipped;
	in.skipped_arg = &out;
	out.names = in.names;
	out.size_bytes = in.size_bytes;
	FUZZ_CHECK(succeeded(ash_stream_write_begin(&out)));
	while (succeeded(ash_stream_read(&in, buffer, &e))) {
		if (!e.bytes) {
			FUZZ_CHECK(from->at == from->bytes &&
				   succeeded(ash_stream_write_end(&out)));
			return true;
		}
		FUZZ_CHECK(e.offset >= end && e.offset % BLOCK_BYTES == 0 &&
			   e.bytes % BLOCK_BYTES == 0);
		FUZZ_CHECK(!__builtin_add_overflow(e.offset, e.bytes, &end) &&
			   end <= in.size_bytes);
		FUZZ_CHECK(!e.data || e.bytes <= sizeof(buffer));
		FUZZ_CHECK(succeeded(ash_stream_write(&out, &e)));
	}
	return false;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	ash_auto_free uint8_t *first = ash_xcalloc(1, size + 1);
	ash_auto_free uint8_t *second = ash_xcalloc(1, size + 1);
	struct memory input = {{memory_read, memory_write}, (uint8_t *)data, size, 0};
	struct memory once = {input.io, first, size, 0}, twice = {input.io, second, size, 0};

	if (!rewrite(&input, &once))
		return 0;
	FUZZ_CHECK(once.at == size);
	once.at = 0;
	FUZZ_CHECK(rewrite(&once, &twice) && !memcmp(first, second, size));
	return 0;
}
