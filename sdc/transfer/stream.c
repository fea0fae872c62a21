// SPDX-License-Identifier: MIT
#include "sdc/transfer/stream.h"

#include <endian.h>
#include <errno.h>
#include <inttypes.h>
#include <stddef.h>
#include <string.h>
#include <xxhash.h>

#define MAGIC "ASHSNAP1" /* the last character is the version */
#define MAGIC_BYTES 8
#define BLOCK_BYTES 4096

enum record_type { RECORD_BEGIN = 1, RECORD_DATA, RECORD_ZERO, RECORD_END };

struct record {
	uint32_t type, payload_bytes;
	uint64_t offset, bytes, checksum;
};

/* Chained, so that a lost, repeated or foreign record is detected too. @r is little-endian. */
static uint64_t checksum_next(struct cli_stream *s, const struct record *r, const void *payload)
{
	uint64_t seed = XXH3_64bits_withSeed(r, offsetof(struct record, checksum), s->checksum);

	s->checksum = XXH3_64bits_withSeed(payload, le32toh(r->payload_bytes), seed);
	return htole64(s->checksum);
}

static struct ash_error write_status(const struct cli_stream *s)
{
	if (ferror(s->file))
		return ash_error_make(ASH_E_STATE, "cannot write the stream: %s", strerror(errno));
	return ash_error_ok();
}

static struct ash_error write_record(struct cli_stream *s, enum record_type type,
				     const struct cli_extent *e, uint32_t payload_bytes)
{
	struct record r = {htole32(type), htole32(payload_bytes), htole64(e->offset),
			   htole64(e->bytes), 0};

	r.checksum = checksum_next(s, &r, e->data);
	fwrite(&r, sizeof(r), 1, s->file);
	if (e->data)
		fwrite(e->data, payload_bytes, 1, s->file);
	return write_status(s);
}

struct ash_error cli_stream_write_begin(struct cli_stream *s)
{
	fputs(MAGIC, s->file);
	return write_record(s, RECORD_BEGIN, &(struct cli_extent){0, s->size_bytes, &s->names},
			    sizeof(s->names));
}

struct ash_error cli_stream_write(struct cli_stream *s, const struct cli_extent *extent)
{
	return extent->data ? write_record(s, RECORD_DATA, extent, (uint32_t)extent->bytes)
			    : write_record(s, RECORD_ZERO, extent, 0);
}

struct ash_error cli_stream_write_end(struct cli_stream *s)
{
	write_record(s, RECORD_END, &(struct cli_extent){.offset = s->size_bytes}, 0);
	fflush(s->file);
	return write_status(s);
}

static struct ash_error damaged(const struct cli_stream *s, const char *reason)
{
	return ash_error_make(ASH_E_STATE, "the stream is damaged before byte %" PRIu64 ": %s",
			      s->position, reason);
}

static struct ash_error read_exactly(struct cli_stream *s, void *buffer, size_t bytes)
{
	size_t got = fread(buffer, 1, bytes, s->file);

	s->position += got;
	if (got == bytes)
		return ash_error_ok();
	if (ferror(s->file))
		return ash_error_make(ASH_E_STATE, "cannot read the stream: %s", strerror(errno));
	return ash_error_make(ASH_E_STATE, "the stream is truncated after %" PRIu64 " bytes",
			      s->position);
}

static struct ash_error read_record(struct cli_stream *s, void *payload, size_t room,
				    struct record *ret_record)
{
	struct record r;
	struct ash_error err = read_exactly(s, &r, sizeof(r));

	if (ash_failed(&err))
		return err;
	if (le32toh(r.payload_bytes) > room)
		return damaged(s, "oversize record");
	err = read_exactly(s, payload, le32toh(r.payload_bytes));
	if (ash_failed(&err))
		return err;
	if (checksum_next(s, &r, payload) != r.checksum)
		return damaged(s, "checksum mismatch");
	*ret_record = (struct record){le32toh(r.type), le32toh(r.payload_bytes), le64toh(r.offset),
				      le64toh(r.bytes), 0};
	return err;
}

static bool is_text(const char *text, size_t room)
{
	for (size_t i = 0; i < room; i++)
		if (text[i] < ' ' || text[i] > '~')
			return !text[i];
	return false;
}

struct ash_error cli_stream_read_begin(struct cli_stream *s)
{
	struct cli_stream_names *n = &s->names;
	char magic[MAGIC_BYTES];
	struct record r = {0};
	struct ash_error err = read_exactly(s, magic, sizeof(magic));

	if (ash_failed(&err))
		return err;
	if (memcmp(magic, MAGIC, MAGIC_BYTES - 1) != 0)
		return ash_error_make(ASH_E_STATE,
				      "the input is not a stream of `ashlar snapshot export`; "
				      "decompress it first, or copy a disk image with nbdcopy");
	if (memcmp(magic, MAGIC, MAGIC_BYTES) != 0)
		return ash_error_make(ASH_E_UNSUPPORTED,
				      "the stream's format version is unknown to this release");
	err = read_record(s, n, sizeof(*n), &r);
	if (ash_failed(&err))
		return err;
	if (r.type != RECORD_BEGIN || r.payload_bytes != sizeof(*n) || !r.bytes ||
	    r.bytes % CLI_STREAM_DATA_MAX || !*n->id || !is_text(n->id, sizeof(n->id)) ||
	    !is_text(n->name, sizeof(n->name)) || !is_text(n->base_id, sizeof(n->base_id)) ||
	    !is_text(n->base_name, sizeof(n->base_name)))
		return damaged(s, "invalid header");
	s->size_bytes = r.bytes;
	return err;
}

struct ash_error cli_stream_read(struct cli_stream *s, void *buffer, struct cli_extent *ret_extent)
{
	struct record r = {0};
	struct ash_error err = read_record(s, buffer, CLI_STREAM_DATA_MAX, &r);

	if (ash_failed(&err))
		return err;
	if (r.type < RECORD_DATA || r.type > RECORD_END || (r.type == RECORD_END) != !r.bytes ||
	    r.payload_bytes != (r.type == RECORD_DATA ? r.bytes : 0))
		return damaged(s, "invalid record");
	if ((r.offset | r.bytes) % BLOCK_BYTES || r.offset < s->next_offset ||
	    r.offset > s->size_bytes || r.bytes > s->size_bytes - r.offset)
		return damaged(s, "invalid range");
	if (r.type == RECORD_END && getc(s->file) != EOF)
		return ash_error_make(ASH_E_STATE,
				      "data follows the end of the stream; import one at a time");
	s->next_offset = r.offset + r.bytes;
	*ret_extent = (struct cli_extent){r.offset, r.bytes, r.type == RECORD_DATA ? buffer : NULL};
	return err;
}
