// SPDX-License-Identifier: MIT
#include "sdr/shell/scan.h"

#include <string.h>
#include <sys/param.h>

#include "common/tls/cert.h"
#include "sdc/transfer/pump.h"

#define GENTLE_QUEUE_DEPTH 2

struct scanner {
	struct sdr_task *task;
	sdr_scan_fn *visit;
	void *arg;
	bool stopped;
	uint64_t offset; /* of @chunk; everything before it was visited */
	struct sdr_chunk chunk;
};

static bool is_cancelled(void *arg)
{
	const struct scanner *s = arg;

	return s->stopped || s->task->cancelled;
}

/* Visits the chunks before the one that contains @offset. */
static void advance(struct scanner *s, uint64_t offset)
{
	offset -= offset % ASH_CHUNK_BYTES;
	s->task->progress_ns = ash_clock_ns();
	if (s->stopped || offset <= s->offset)
		return;
	if (!sdr_chunk_is_empty(&s->chunk)) {
		s->offset += ASH_CHUNK_BYTES;
		s->stopped = !s->visit(s->arg, &s->chunk, s->offset);
		memset(&s->chunk, 0, sizeof(s->chunk));
	}
	if (!s->stopped && s->offset < offset)
		s->stopped = !s->visit(s->arg, NULL, offset);
	s->offset = offset;
}

/* This precedes the data of the extent that it counts. */
static void on_progress(void *arg, const struct ash_transfer_progress *progress)
{
	advance(arg, progress->done_bytes - 1);
}

static void on_unreadable(void *arg, uint64_t offset, uint64_t bytes)
{
	struct scanner *s = arg;

	advance(s, offset);
	sdr_chunk_add_unreadable(&s->chunk, offset, bytes);
}

static struct ash_error on_extent(void *arg, const struct ash_stream_extent *extent)
{
	struct scanner *s = arg;

	sdr_chunk_add(&s->chunk, ash_crypto_sha256, extent->offset, extent->data, extent->bytes);
	return ash_error_ok();
}

struct ash_error sdr_scan(struct sdr_task *task, const Pb__Comparison *request, sdr_scan_fn *visit,
			  void *arg)
{
	struct scanner s = {.task = task, .visit = visit, .arg = arg, .offset = request->offset};
	const struct ash_transfer_env env = {.queue_depth = request->gentle ? GENTLE_QUEUE_DEPTH
									    : SDR_QUEUE_DEPTH,
					     .cancelled = is_cancelled,
					     .progress = on_progress,
					     .unreadable = on_unreadable,
					     .arg = &s};
	struct ash_error err = ash_delta_read(
		&(struct ash_delta){task->open[0], NULL, request->size, request->offset},
		&(struct ash_meter){.env = &env}, on_extent, &s);

	if (!ash_failed(&err))
		advance(&s, request->size);
	return s.stopped ? ash_error_ok() : err;
}

static bool keep_chunk(void *arg, const struct sdr_chunk *chunk, uint64_t end_bytes)
{
	if (chunk)
		*(struct sdr_chunk *)arg = *chunk;
	return true;
}

struct ash_error sdr_scan_chunk(struct sdr_task *task, uint64_t number, struct sdr_chunk *ret_chunk)
{
	Pb__Comparison range = PB__COMPARISON__INIT;

	range.offset = number * ASH_CHUNK_BYTES;
	range.size = range.offset + ASH_CHUNK_BYTES;
	range.gentle = true;
	memset(ret_chunk, 0, sizeof(*ret_chunk));
	return sdr_scan(task, &range, keep_chunk, ret_chunk);
}

void sdr_scan_digest(const struct sdr_chunk *chunk, uint8_t ret_digest[ASH_DIGEST_BYTES])
{
	ash_crypto_sha256(chunk, sizeof(*chunk), ret_digest);
}

struct ash_error sdr_scan_open(struct sdr_task *task, Pb__CmdSdr *slice, uint64_t uid)
{
	struct ash_error err = sdr_daemon_command(task->daemon, slice);
	Pb__ReplicationGroup *g;

	if (ash_failed(&err))
		return err;
	g = sdr_daemon_group(task->daemon, uid);
	slice->reader = sdr_slice_reader(slice, g);
	ash_pb_free(g);
	return slice->reader ? sdr_task_open(task, 0, slice->reader, true)
			     : ash_error_make(ASH_E_STALE, "the replication group has changed");
}
