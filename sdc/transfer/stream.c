// SPDX-License-Identifier: MIT
#include "sdc/transfer/stream.h"

#include <endian.h>
#include <errno.h>
#include <inttypes.h>
#include <stddef.h>
#include <string.h>
#include <xxhash.h>

#include "sdc/transfer/signature.h"

#define MAGIC "ASHSNAP1" /* the last character is the version */
#define MAGIC_BYTES 8
#define BLOCK_BYTES 4096

enum record_type { RECORD_BEGIN = 1, RECORD_DATA, RECORD_ZERO, RECORD_END, RECORD_SKIPPED };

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

ssize_t ash_stream_io_fill(struct ash_stream_io *io, void *buffer, size_t bytes)
{
	size_t done = 0;

	while (done < bytes) {
		ssize_t got = io->read(io, (char *)buffer + done, bytes - done);

		if (got < 0)
			return got;
		if (!got)
			break;
		done += (size_t)got;
	}
	return (ssize_t)done;
}

int ash_stream_io_put(struct ash_stream_io *io, const void *data, size_t bytes)
{
	for (size_t done = 0; done < bytes;) {
		ssize_t put = io->write(io, (const char *)data + done, bytes - done);

		if (put <= 0)
			return put ? (int)put : -EIO;
		done += (size_t)put;
	}
	return 0;
}

static struct ash_error write_all(struct ash_stream *s, const void *data, size_t bytes)
{
	int status = ash_stream_io_put(s->io, data, bytes);

	return status ? io_failed("write", status) : ash_error_ok();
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

struct ash_error ash_stream_write_skipped(struct ash_stream *s,
					  const struct ash_stream_extent *range)
{
	return write_record(s, RECORD_SKIPPED, range, 0);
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
	ssize_t got = ash_stream_io_fill(s->io, buffer, bytes);

	if (got < 0)
		return io_failed("read", got);
	s->position += (size_t)got;
	if ((size_t)got < bytes)
		return ash_error_make(ASH_E_STATE,
				      "the stream is truncated after %" PRIu64 " bytes",
				      s->position);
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

static struct ash_error refuse_foreign(struct ash_stream *s, const char magic[MAGIC_BYTES])
{
	static const char refusal[] = "the input is not a stream of `ashlar snapshot export`";
	char head[ASH_SIGNATURE_BYTES] = "";
	struct ash_signature found;

	memcpy(head, magic, MAGIC_BYTES);
	ash_stream_io_fill(s->io, head + MAGIC_BYTES, sizeof(head) - MAGIC_BYTES);
	found = ash_signature_of(head, sizeof(head));
	if (found.advice)
		return ash_error_make(ASH_E_STATE, "%s, but %s; %s", refusal, found.what,
				      found.advice);
	if (found.format)
		return ash_error_make(
			ASH_E_STATE,
			"%s, but %s; use `ashlar volume import VOLUME FILE --format %s`", refusal,
			found.what, found.format);
	return ash_error_make(ASH_E_STATE,
			      "%s; for a disk image, use `ashlar volume import VOLUME FILE`",
			      refusal);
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
		return refuse_foreign(s, magic);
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

static struct ash_error read_range(struct ash_stream *s, void *buffer, struct record *r)
{
	struct ash_error err = read_record(s, buffer, ASH_STREAM_DATA_MAX, r);

	if (ash_failed(&err))
		return err;
	if (r->type < RECORD_DATA || r->type > RECORD_SKIPPED ||
	    (r->type == RECORD_END) != !r->bytes ||
	    r->payload_bytes != (r->type == RECORD_DATA ? r->bytes : 0))
		return damaged(s, "invalid record");
	if ((r->offset | r->bytes) % BLOCK_BYTES || r->offset < s->next_offset ||
	    r->offset > s->size_bytes || r->bytes > s->size_bytes - r->offset)
		return damaged(s, "invalid range");
	return err;
}

static struct ash_error report_skipped(struct ash_stream *s, const struct record *r)
{
	if (r->offset < s->skipped_end)
		return damaged(s, "invalid range");
	if (!s->skipped)
		return ash_error_make(ASH_E_STATE, "the stream lacks the data at offset %" PRIu64,
				      r->offset);
	s->skipped_end = r->offset + r->bytes;
	return s->skipped(s->skipped_arg, &(struct ash_stream_extent){r->offset, r->bytes, NULL});
}

struct ash_error ash_stream_read(struct ash_stream *s, void *buffer,
				 struct ash_stream_extent *ret_extent)
{
	struct record r = {0};
	struct ash_error err;

	do {
		err = read_range(s, buffer, &r);
		if (!ash_failed(&err) && r.type == RECORD_SKIPPED)
			err = report_skipped(s, &r);
	} while (!ash_failed(&err) && r.type == RECORD_SKIPPED);
	if (!ash_failed(&err) && r.type == RECORD_END)
		err = expect_end(s);
	if (ash_failed(&err))
		return err;
	s->next_offset = r.offset + r.bytes;
	*ret_extent = (struct ash_stream_extent){r.offset, r.bytes,
						 r.type == RECORD_DATA ? buffer : NULL};
	return err;
}
