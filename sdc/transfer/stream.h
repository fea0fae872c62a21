/* SPDX-License-Identifier: MIT */
/* The format of `ashlar snapshot export`, specified in docs/internals/snapshot-stream.md. */
#ifndef ASHLAR_SDC_TRANSFER_STREAM_H
#define ASHLAR_SDC_TRANSFER_STREAM_H

#include <stdint.h>
#include <sys/types.h>

#include "common/base/name.h"

#define ASH_STREAM_DATA_MAX (1ul << 20)
#define ASH_STREAM_ID_BYTES 256

/* An id names a snapshot's contents in every cluster. The base is "" in a full stream. */
struct ash_stream_names {
	char id[ASH_STREAM_ID_BYTES], name[ASH_NAME_MAX + 1];
	char base_id[ASH_STREAM_ID_BYTES], base_name[ASH_NAME_MAX + 1];
};

/* Offset and length are multiples of 4 KiB. @data is NULL for zeros. */
struct ash_stream_extent {
	uint64_t offset, bytes;
	const void *data;
};

typedef struct ash_error ash_sink_fn(void *arg, const struct ash_stream_extent *extent);

/*
 * Where a stream is read from or written to; embed it in the implementation. Both block until they
 * have moved something, and return the number of bytes or -errno; -ECANCELED after a cancellation.
 * @read returns 0 at the end.
 */
struct ash_stream_io {
	ssize_t (*read)(struct ash_stream_io *io, void *buffer, size_t bytes);
	ssize_t (*write)(struct ash_stream_io *io, const void *data, size_t bytes);
};

/* Reads until the buffer is full or the input ends. Returns the number of bytes, or -errno. */
ssize_t ash_stream_io_fill(struct ash_stream_io *io, void *buffer, size_t bytes);
/* Writes everything. Returns 0 or -errno. */
int ash_stream_io_put(struct ash_stream_io *io, const void *data, size_t bytes);

/* Zero it and set @io; a writer also sets @size_bytes and @names. */
struct ash_stream {
	struct ash_stream_io *io;
	uint64_t size_bytes;
	struct ash_stream_names names;
	uint64_t checksum, position, next_offset, skipped_end;
	/* Gets the ranges that the export skipped. A reader without it refuses such a stream. */
	ash_sink_fn *skipped;
	void *skipped_arg;
};

struct ash_error ash_stream_write_begin(struct ash_stream *s);
/* Extents must ascend. */
struct ash_error ash_stream_write(struct ash_stream *s, const struct ash_stream_extent *extent);
/* Records that a range was unreadable. Call it before writing the extent that has its zeros. */
struct ash_error ash_stream_write_skipped(struct ash_stream *s,
					  const struct ash_stream_extent *range);
struct ash_error ash_stream_write_end(struct ash_stream *s);

struct ash_error ash_stream_read_begin(struct ash_stream *s);
/* Reads and verifies an extent; 0 bytes mark the end. @buffer: ASH_STREAM_DATA_MAX bytes. */
struct ash_error ash_stream_read(struct ash_stream *s, void *buffer,
				 struct ash_stream_extent *ret_extent);

#endif
