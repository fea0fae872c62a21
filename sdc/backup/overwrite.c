// SPDX-License-Identifier: MIT
/* Restores into a clone, and writes only the blocks that differ, so that the others stay shared. */
#include <string.h>

#include "common/base/clean.h"
#include "sdc/backup/backup_int.h"
#include "sdc/transfer/bitset.h"

#define BLOCK_BYTES 4096

struct overwriter {
	const struct ash_overwrite *what;
	const struct ash_transfer_env *env;
	ash_sink_fn *sink;
	void *arg;
	struct ash_bitset passed;
	char *present;
};

static struct ash_error write_differences(void *arg, const struct ash_stream_extent *e)
{
	struct overwriter *o = arg;
	const char *data = e->data;
	struct ash_error err =
		ash_io_status(o->env, "read of the base",
			      ash_pread(o->what->volume, o->present, e->bytes, e->offset));

	ash_bitset_add(&o->passed, e->offset / BLOCK_BYTES, (e->offset + e->bytes) / BLOCK_BYTES);
	for (uint64_t at = 0; at < e->bytes && !ash_failed(&err); at += BLOCK_BYTES) {
		uint64_t first = at;

		while (at < e->bytes && memcmp(data + at, o->present + at, BLOCK_BYTES) != 0)
			at += BLOCK_BYTES;
		if (at > first)
			err = o->sink(o->arg, &(struct ash_stream_extent){
						      e->offset + first, at - first, data + first});
	}
	return err;
}

static struct ash_error discard_the_rest(void *arg, uint64_t offset,
					 const struct ash_change *change)
{
	uint64_t at = offset / BLOCK_BYTES, end = (offset + change->bytes) / BLOCK_BYTES;
	struct ash_error err = ash_error_ok();
	struct overwriter *o = arg;

	while (change->kind == ASH_CHANGED_DATA && !ash_failed(&err) &&
	       (at = ash_bitset_find(&o->passed, at, end, false)) < end) {
		uint64_t first = at;

		at = ash_bitset_find(&o->passed, first, end, true);
		err = o->sink(o->arg,
			      &(struct ash_stream_extent){first * BLOCK_BYTES,
							  (at - first) * BLOCK_BYTES, NULL});
	}
	return err;
}

struct ash_error ash_overwrite_read(void *source, struct ash_meter *meter, ash_sink_fn *sink,
				    void *arg)
{
	const struct ash_overwrite *what = source;
	const struct ash_delta all = {.volume = what->volume, .size_bytes = what->size_bytes};
	ash_auto_free char *present = ash_xcalloc(1, ASH_STREAM_DATA_MAX);
	struct overwriter o = {what, meter->env, sink, arg, .present = present};
	struct ash_error err;

	ash_bitset_init(&o.passed, what->size_bytes / BLOCK_BYTES);
	err = what->read(what->source, meter, write_differences, &o);
	if (!ash_failed(&err))
		err = ash_delta_walk(&all, meter->env, discard_the_rest, &o);
	ash_bitset_done(&o.passed);
	return err;
}
