// SPDX-License-Identifier: MIT
#include "sdc/transfer/compare.h"

#include <errno.h>
#include <inttypes.h>
#include <semaphore.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "sdc/transfer/disk.h"

#define CHUNK_BYTES ASH_STREAM_DATA_MAX
#define BLOCK_BYTES 4096
#define READS_IN_FLIGHT 8

enum block { EQUAL, DATA, ZERO };

struct chunk {
	struct ash_aio aio;
	struct iovec iov;
	sem_t done;
	int status;
	uint64_t offset;
	char source[CHUNK_BYTES], volume[CHUNK_BYTES];
};

struct comparer {
	const struct ash_comparison *what;
	const struct ash_transfer_env *env;
	ash_sink_fn *sink;
	void *sink_arg;
	struct ash_error err;
	uint64_t begun, retired; /* chunks */
	uint64_t end_bytes;	 /* of the last chunk begun */
	struct chunk chunks[READS_IN_FLIGHT];
};

static enum block classify(const struct chunk *k, size_t at)
{
	if (!memcmp(k->source + at, k->volume + at, BLOCK_BYTES))
		return EQUAL;
	return ash_block_is_zero(k->source + at) ? ZERO : DATA;
}

static void pass_differences(struct comparer *c, const struct chunk *k)
{
	for (size_t at = 0; at < CHUNK_BYTES && !ash_failed(&c->err);) {
		enum block kind = classify(k, at);
		struct ash_stream_extent run = {k->offset + at, BLOCK_BYTES,
						kind == DATA ? k->source + at : NULL};

		while (at + run.bytes < CHUNK_BYTES && classify(k, at + run.bytes) == kind)
			run.bytes += BLOCK_BYTES;
		if (kind != EQUAL)
			c->err = c->sink(c->sink_arg, &run);
		at += run.bytes;
	}
}

static void retire_oldest(struct comparer *c)
{
	struct chunk *k = &c->chunks[c->retired++ % READS_IN_FLIGHT];

	while (sem_wait(&k->done))
		continue;
	sem_destroy(&k->done);
	if (ash_failed(&c->err))
		return;
	c->err = ash_io_status(c->env, "read", k->status);
	if (k->status == -EIO)
		c->err = ash_error_make(ASH_E_STATE,
					"no replica can read the base in the MiB at offset %" PRIu64
					"; choose another base with --like",
					k->offset);
	pass_differences(c, k);
}

static void on_read(struct ash_aio *aio, int status)
{
	struct chunk *k = aio->arg;

	k->status = status;
	sem_post(&k->done);
}

static void begin_chunk(struct comparer *c, uint64_t offset)
{
	struct chunk *k = &c->chunks[c->begun % READS_IN_FLIGHT];

	if (c->begun - c->retired == READS_IN_FLIGHT)
		retire_oldest(c);
	if (ash_failed(&c->err))
		return;
	c->begun++;
	c->end_bytes = offset + CHUNK_BYTES;
	k->offset = offset;
	k->iov = (struct iovec){k->volume, CHUNK_BYTES};
	k->aio = (struct ash_aio){.kind = ASH_AIO_READ,
				  .offset = offset,
				  .bytes = CHUNK_BYTES,
				  .iov = &k->iov,
				  .iovcnt = 1,
				  .done = on_read,
				  .arg = k};
	sem_init(&k->done, 0, 0);
	ash_aio_submit(c->what->volume, &k->aio);
	memset(k->source, 0, CHUNK_BYTES);
}

static struct ash_error compare_with_zeros(void *arg, uint64_t offset,
					   const struct ash_change *change)
{
	struct comparer *c = arg;

	if (change->kind != ASH_CHANGED_DATA)
		return c->err;
	for (uint64_t at = MAX(c->end_bytes, offset - offset % CHUNK_BYTES);
	     at < offset + change->bytes && !ash_failed(&c->err); at += CHUNK_BYTES)
		begin_chunk(c, at);
	return c->err;
}

/* The source has no more data before @end_bytes, but the volume may. */
static void pass_hole(struct comparer *c, uint64_t end_bytes)
{
	const struct ash_delta hole = {
		.volume = c->what->volume, .start_bytes = c->end_bytes, .size_bytes = end_bytes};

	if (!ash_failed(&c->err))
		c->err = ash_delta_walk(&hole, c->env, compare_with_zeros, c);
}

static struct ash_error take_extent(void *arg, const struct ash_stream_extent *e)
{
	struct comparer *c = arg;

	for (uint64_t done = 0, bytes; e->data && done < e->bytes; done += bytes) {
		uint64_t offset = e->offset + done, within = offset % CHUNK_BYTES;

		if (offset >= c->end_bytes) {
			pass_hole(c, offset - within);
			begin_chunk(c, offset - within);
		}
		if (ash_failed(&c->err))
			break;
		bytes = MIN(e->bytes - done, CHUNK_BYTES - within);
		memcpy(c->chunks[(c->begun - 1) % READS_IN_FLIGHT].source + within,
		       (const char *)e->data + done, bytes);
	}
	return c->err;
}

struct ash_error ash_compare_read(void *source, struct ash_meter *meter, ash_sink_fn *sink,
				  void *arg)
{
	struct comparer *c = ash_xcalloc(1, sizeof(*c));
	struct ash_error err;

	c->what = source;
	c->env = meter->env;
	c->sink = sink;
	c->sink_arg = arg;
	err = c->what->read(c->what->source, meter, take_extent, c);
	if (!ash_failed(&c->err))
		c->err = err;
	pass_hole(c, c->what->size_bytes);
	while (c->retired < c->begun)
		retire_oldest(c);
	err = c->err;
	free(c);
	return err;
}
