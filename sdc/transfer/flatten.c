// SPDX-License-Identifier: MIT
#include "sdc/transfer/flatten.h"

#include "sdc/transfer/disk.h"

#define BLOCK_BYTES 4096ULL

void ash_flattener_init(struct ash_flattener *f, uint64_t size_bytes, ash_sink_fn *sink, void *arg)
{
	*f = (struct ash_flattener){.sink = sink, .arg = arg};
	ash_bitset_init(&f->decided, size_bytes / BLOCK_BYTES);
}

void ash_flattener_done(struct ash_flattener *f)
{
	ash_bitset_done(&f->decided);
}

static bool is_needed(const struct ash_flattener *f, const struct ash_stream_extent *e, uint64_t at)
{
	return at < e->bytes && !ash_bitset_has(&f->decided, (e->offset + at) / BLOCK_BYTES) &&
	       !ash_block_is_zero((const char *)e->data + at);
}

struct ash_error ash_flatten(void *arg, const struct ash_stream_extent *extent)
{
	uint64_t end = (extent->offset + extent->bytes) / BLOCK_BYTES;
	struct ash_error err = ash_error_ok();
	struct ash_flattener *f = arg;

	if (end > f->decided.bits)
		return ash_error_make(ASH_E_INVALID, "the chain has data beyond the volume's end");
	for (uint64_t at = 0; extent->data && at < extent->bytes && !ash_failed(&err);) {
		struct ash_stream_extent run = {extent->offset + at, 0,
						(const char *)extent->data + at};

		while (is_needed(f, extent, at + run.bytes))
			run.bytes += BLOCK_BYTES;
		if (run.bytes)
			err = f->sink(f->arg, &run);
		f->data_bytes += run.bytes;
		at += run.bytes + BLOCK_BYTES;
	}
	if (!f->oldest)
		ash_bitset_add(&f->decided, extent->offset / BLOCK_BYTES, end);
	return err;
}
