/* SPDX-License-Identifier: MIT */
/* Turns the bytes of a foreign disk, of any length, into aligned extents without zero blocks. */
#ifndef ASHLAR_SDC_TRANSFER_DISK_H
#define ASHLAR_SDC_TRANSFER_DISK_H

#include "sdc/transfer/pump.h"

struct ash_disk_reader {
	struct ash_meter *meter;
	ash_sink_fn *sink;
	void *arg;
};

/* @block has 4 KiB. */
bool ash_block_is_zero(const char *block);
/*
 * The first read that covers the data from @start to @end: whole blocks of one chunk, cut off at
 * the disk's end. It has 0 bytes if nothing is left.
 */
struct ash_stream_extent ash_disk_next(uint64_t start, uint64_t end, uint64_t size_bytes);
/* Passes the result of such a read on. @buffer has ASH_STREAM_DATA_MAX bytes, for the padding. */
struct ash_error ash_disk_pass(const struct ash_disk_reader *r, uint64_t offset, char *buffer,
			       size_t bytes);

#endif
