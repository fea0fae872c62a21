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
static uint64_t checksum_next(struct ash_stream *s, const struct record *r, const void *payload)
{
	uint64_t seed = XXH3_64bits_withSeed(r, offsetof(struct record, checksum), s->checksum);

	s->checksum = XXH3_64bits_withSeed(payload, le32toh(r->payload_bytes), seed);
	return htole64(s->checksum);
}

static struct ash_error io_failed(const char *verb, ssize_t status)
{
	if (status == -ECANCELED)
		return ash_error_make(ASH_E_STATE, "interrupted");
	return ash_error_make(ASH_E_STATE, "cannot %s the stream: %s", verb,
			      strerror((int)-status));
}

static struct ash_error write_all(struct ash_stream *s, const void *data, size_t bytes)
{
	for (size_t done = 0; done < bytes;) {
		ssize_t put = s->io->write(s->io, (const char *)data + done, bytes - done);

		if (put <= 0)
			return io_failed("write", put ? put : -EIO);
		done += (size_t)put;
	}
	return ash_error_ok();
}

static struct ash_error write_record(struct ash_stream *s, enum record_type type,
				     const struct ash_stream_extent *e, uint32_t payload_bytes)
{
	struct record r = {htole32(type), htole32(payload_bytes), htole64(e->offset),
			   htole64(e->bytes), 0};
	struct ash_error err;

	r.checksum = checksum_next(s, &r, e->data);
	err = write_all(s, &r, sizeof(r));
	return ash_failed(&err) ? err : write_all(s, e->data, payload_bytes);
}

struct ash_error ash_stream_write_begin(struct ash_stream *s)
{
	struct ash_error err = write_all(s, MAGIC, MAGIC_BYTES);

	if (ash_failed(&err))
		return err;
	return write_record(s, RECORD_BEGIN,
			    &(struct ash_stream_extent){0, s->size_bytes, &s->names},
			    sizeof(s->names));
}

struct ash_error ash_stream_write(struct ash_stream *s, const struct ash_stream_extent *extent)
{
	return extent->data ? write_record(s, RECORD_DATA, extent, (uint32_t)extent->bytes)
			    : write_record(s, RECORD_ZERO, extent, 0);
}

struct ash_error ash_stream_write_end(struct ash_stream *s)
{
	return write_record(s, RECORD_END, &(struct ash_stream_extent){.offset = s->size_bytes}, 0);
}

static struct ash_error damaged(const struct ash_stream *s, const char *reason)
{
	return ash_error_make(ASH_E_STATE, "the stream is damaged before byte %" PRIu64 ": %s",
			      s->position, reason);
}

static struct ash_error read_exactly(struct ash_stream *s, void *buffer, size_t bytes)
{
	for (size_t done = 0; done < bytes;) {
		ssize_t got = s->io->read(s->io, (char *)buffer + done, bytes - done);

		if (got < 0)
			return io_failed("read", got);
		if (!got)
			return ash_error_make(ASH_E_STATE,
					      "the stream is truncated after %" PRIu64 " bytes",
					      s->position);
		done += (size_t)got;
		s->position += (size_t)got;
	}
	return ash_error_ok();
}

static struct ash_error expect_end(struct ash_stream *s)
{
	char extra;
	ssize_t got = s->io->read(s->io, &extra, 1);

	if (got > 0)
		return ash_error_make(ASH_E_STATE,
				      "data follows the end of the stream; import one at a time");
	return got ? io_failed("read", got) : ash_error_ok();
}

static bool checksum_matches(struct ash_stream *s, const struct record *r, const void *payload)
{
#ifdef FUZZING_BUILD_MODE_UNSAFE_FOR_PRODUCTION
	return true; /* so that the checks behind it are reached */
#else
	return checksum_next(s, r, payload) == r->checksum;
#endif
}

static struct ash_error read_record(struct ash_stream *s, void *payload, size_t room,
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
	if (!checksum_matches(s, &r, payload))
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

struct ash_error ash_stream_read_begin(struct ash_stream *s)
{
	struct ash_stream_names *n = &s->names;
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
	    r.bytes % ASH_STREAM_DATA_MAX || !*n->id || !is_text(n->id, sizeof(n->id)) ||
	    !is_text(n->name, sizeof(n->name)) || !is_text(n->base_id, sizeof(n->base_id)) ||
	    !is_text(n->base_name, sizeof(n->base_name)))
		return damaged(s, "invalid header");
	s->size_bytes = r.bytes;
	return err;
}

struct ash_error ash_stream_read(struct ash_stream *s, void *buffer,
				 struct ash_stream_extent *ret_extent)
{
	struct record r = {0};
	struct ash_error err = read_record(s, buffer, ASH_STREAM_DATA_MAX, &r);

	if (ash_failed(&err))
		return err;
	if (r.type < RECORD_DATA || r.type > RECORD_END || (r.type == RECORD_END) != !r.bytes ||
	    r.payload_bytes != (r.type == RECORD_DATA ? r.bytes : 0))
		return damaged(s, "invalid record");
	if ((r.offset | r.bytes) % BLOCK_BYTES || r.offset < s->next_offset ||
	    r.offset > s->size_bytes || r.bytes > s->size_bytes - r.offset)
		return damaged(s, "invalid range");
	if (r.type == RECORD_END)
		err = expect_end(s);
	if (ash_failed(&err))
		return err;
	s->next_offset = r.offset + r.bytes;
	*ret_extent = (struct ash_stream_extent){r.offset, r.bytes,
						 r.type == RECORD_DATA ? buffer : NULL};
	return err;
}
