/* SPDX-License-Identifier: MIT */
/* The format of `ashlar snapshot export`, specified in docs/backup.md. */
#ifndef ASHLAR_CLI_TRANSFER_STREAM_H
#define ASHLAR_CLI_TRANSFER_STREAM_H

#include <stdint.h>
#include <stdio.h>

#include "common/base/name.h"

#define CLI_STREAM_DATA_MAX (1ul << 20)
#define CLI_STREAM_ID_BYTES 256

/* An id names a snapshot's contents in every cluster. The base is "" in a full stream. */
struct cli_stream_names {
	char id[CLI_STREAM_ID_BYTES], name[ASH_NAME_MAX + 1];
	char base_id[CLI_STREAM_ID_BYTES], base_name[ASH_NAME_MAX + 1];
};

/* Offset and length are multiples of 4 KiB. @data is NULL for zeros. */
struct cli_extent {
	uint64_t offset, bytes;
	const void *data;
};

/* Zero it and set @file; a writer also sets @size_bytes and @names. */
struct cli_stream {
	FILE *file;
	uint64_t size_bytes;
	struct cli_stream_names names;
	uint64_t checksum, position, next_offset;
};

struct ash_error cli_stream_write_begin(struct cli_stream *s);
/* Extents must ascend. */
struct ash_error cli_stream_write(struct cli_stream *s, const struct cli_extent *extent);
struct ash_error cli_stream_write_end(struct cli_stream *s);

struct ash_error cli_stream_read_begin(struct cli_stream *s);
/* Reads and verifies an extent; 0 bytes mark the end. @buffer: CLI_STREAM_DATA_MAX bytes. */
struct ash_error cli_stream_read(struct cli_stream *s, void *buffer, struct cli_extent *ret_extent);

#endif
