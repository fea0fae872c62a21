// SPDX-License-Identifier: MIT
/*
 * Sends a large transfer to the disk in consecutive pieces, so that small requests can pass between
 * them. For the rest of the store it remains one request in flight.
 */
#include <errno.h>
#include <sys/param.h>

#include "sds/core/store/store_int.h"

static void set_range(struct ash_disk_op *d, int64_t shift, uint64_t bytes)
{
	d->offset += (uint64_t)shift;
	d->bytes = bytes;
	d->iov1 = (struct iovec){(uint8_t *)d->iov1.iov_base + shift, bytes};
}

static void piece_done(struct ash_disk_op *d, int result)
{
	struct sds_io_pieces *p = &sds_io_of(d)->pieces;
	uint32_t left = p->bytes - p->at - (uint32_t)d->bytes;
	const struct sds_store *s = d->owner;

	if (!result && left && (s->dead || s->failed))
		result = -ENODEV;
	if (!result && left) {
		p->by_cache |= d->by_cache;
		p->at += SDS_PIECE_BYTES;
		set_range(d, SDS_PIECE_BYTES, MIN(left, SDS_PIECE_BYTES));
		d->by_cache = false;
		d->next = NULL;
		ash_disk_submit(s->disk, d);
		d->submitted_ns = p->submitted_ns;
		return;
	}
	set_range(d, -(int64_t)p->at, p->bytes);
	d->by_cache |= !result && p->by_cache;
	d->done = p->done;
	d->done(d, result);
}

void sds_io_submit_in_pieces(struct sds_store *s, struct sds_io *io)
{
	struct ash_disk_op *d = &io->d;

	io->pieces = (struct sds_io_pieces){.done = d->done, .bytes = (uint32_t)d->bytes};
	d->done = piece_done;
	set_range(d, 0, SDS_PIECE_BYTES);
	ash_disk_submit(s->disk, d);
	io->pieces.submitted_ns = d->submitted_ns;
}

void sds_store_split_transfers(struct sds_store *s, bool split)
{
	s->splits = split;
}
