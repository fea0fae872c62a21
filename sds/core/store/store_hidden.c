// SPDX-License-Identifier: MIT
/* A clean cache line can hide a block that the disk cannot read, but only until the next crash. */
#include "sds/core/store/recovery_int.h"

static void rewritten(struct ash_disk_op *d, int result)
{
	struct sds_store *s = d->owner;

	if (!sds_io_end(s, sds_io_of(d)))
		s->recovery->hidden.done(s);
}

static void probed(struct ash_disk_op *d, int result)
{
	struct sds_store *s = d->owner;

	if (sds_io_end(s, sds_io_of(d)))
		return;
	d->uncached = false;
	if (result == -EIO)
		sds_io_submit(s, sds_io_of(d), ASH_DISK_WRITE, d->offset, s->recovery->hidden.block,
			      ASH_BLOCK_BYTES, s->disk->write_back, rewritten);
	else
		s->recovery->hidden.done(s);
}

void sds_repair_behind_cache(struct sds_store *s, uint64_t offset, uint8_t *block,
			     void (*done)(struct sds_store *s))
{
	struct sds_recovery *r = s->recovery;

	r->hidden.block = block;
	r->hidden.done = done;
	r->io.d.buf_index = -1;
	r->io.d.uncached = true;
	sds_io_submit(s, &r->io, ASH_DISK_READ, offset, r->buf, ASH_BLOCK_BYTES, false, probed);
}
