// SPDX-License-Identifier: MIT
#include "sdc/transfer/disk.h"

#include <string.h>
#include <sys/param.h>

#define BLOCK_BYTES 4096ul

struct ash_stream_extent ash_disk_next(uint64_t start, uint64_t end, uint64_t size_bytes)
{
	uint64_t offset = start - start % BLOCK_BYTES;
	uint64_t stop = MIN(roundup(end, BLOCK_BYTES), size_bytes);
	uint64_t room = ASH_STREAM_DATA_MAX - offset % ASH_STREAM_DATA_MAX;

	return (struct ash_stream_extent){offset, start < stop ? MIN(stop - offset, room) : 0,
					  NULL};
}

bool ash_block_is_zero(const char *block)
{
	return !block[0] && !memcmp(block, block + 1, BLOCK_BYTES - 1);
}

struct ash_error ash_disk_pass(const struct ash_disk_reader *r, uint64_t offset, char *buffer,
			       size_t bytes)
{
	struct ash_error err = ash_io_status(r->meter->env, "", 0);

	memset(buffer + bytes, 0, roundup(bytes, BLOCK_BYTES) - bytes);
	for (size_t at = 0; at < bytes && !ash_failed(&err);) {
		bool zero = ash_block_is_zero(buffer + at);
		struct ash_stream_extent run = {offset + at, BLOCK_BYTES,
						zero ? NULL : buffer + at};

		while (at + run.bytes < bytes && ash_block_is_zero(buffer + at + run.bytes) == zero)
			run.bytes += BLOCK_BYTES;
		if (!zero)
			err = r->sink(r->arg, &run);
		ash_meter_advance(r->meter, &run);
		at += run.bytes;
	}
	return err;
}
