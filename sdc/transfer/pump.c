// SPDX-License-Identifier: MIT
#include "sdc/transfer/pump.h"

#include <errno.h>
#include <inttypes.h>
#include <semaphore.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/clean.h"

#define QUEUE_DEPTH 32
#define LONG_GAP_BYTES (16ULL << 20)
#define BLOCK_BYTES 4096

struct slot {
	struct ash_aio aio;
	struct iovec iov;
	struct ash_stream_extent extent;
	sem_t done;
	int status;
	char buffer[ASH_STREAM_DATA_MAX];
};

struct ash_pump {
	struct ash_volume *volume;
	const struct ash_transfer_env *env;
	struct ash_error err;
	uint64_t submitted, retired;
	size_t depth;
	/* Of a pump that reads. */
	const struct ash_delta *delta;
	struct ash_meter *meter;
	ash_sink_fn *sink;
	void *sink_arg;
	struct slot slots[];
};

struct ash_error ash_io_status(const struct ash_transfer_env *env, const char *operation,
			       int status)
{
	if (env->cancelled && env->cancelled(env->arg))
		return ash_error_make(ASH_E_STATE, "interrupted");
	if (status == -ENOSPC)
		return ash_error_make(ASH_E_CAPACITY, "%s failed: the pool is full", operation);
	if (status)
		return ash_error_make(ASH_E_STATE, "%s failed: %s", operation,
				      status == -ESHUTDOWN
					      ? "the transfer's temporary SDC or volume was removed"
					      : strerror(-status));
	return ash_error_ok();
}

void ash_meter_advance(struct ash_meter *m, const struct ash_stream_extent *extent)
{
	m->progress.done_bytes = extent->offset + extent->bytes;
	m->progress.data_bytes += extent->data ? extent->bytes : 0;
	if (m->env->progress)
		m->env->progress(m->env->arg, &m->progress);
}

struct ash_pump *ash_pump_new(struct ash_volume *volume, const struct ash_transfer_env *env)
{
	size_t depth = env->queue_depth ? env->queue_depth : QUEUE_DEPTH;
	struct ash_pump *p = ash_xcalloc(1, sizeof(*p) + depth * sizeof(*p->slots));

	p->depth = depth;
	p->volume = volume;
	p->env = env;
	for (size_t i = 0; i < depth; i++)
		sem_init(&p->slots[i].done, 0, 0);
	return p;
}

static void on_done(struct ash_aio *aio, int status)
{
	struct slot *slot = aio->arg;

	slot->status = status;
	sem_post(&slot->done);
}

struct ash_error ash_meter_skip(void *arg, const struct ash_stream_extent *extent)
{
	struct ash_meter *m = arg;

	m->progress.unreadable_bytes += extent->bytes;
	if (m->env->unreadable)
		m->env->unreadable(m->env->arg, extent->offset, extent->bytes);
	return m->record ? ash_stream_write_skipped(m->record, extent) : ash_error_ok();
}

static struct ash_error skip_unreadable(struct ash_pump *p, uint64_t offset, uint64_t bytes)
{
	const struct ash_stream_extent range = {offset, bytes, NULL};

	return bytes ? ash_meter_skip(p->meter, &range) : ash_error_ok();
}

/* Reads the extent again block by block, to find what is lost and keep the rest. */
static struct ash_error salvage(struct ash_pump *p, struct slot *slot)
{
	const struct ash_stream_extent *e = &slot->extent;
	uint64_t lost = 0; /* the run of unreadable bytes that ends at the position */

	for (uint64_t at = 0; at < e->bytes; at += BLOCK_BYTES) {
		int status = ash_pread(p->volume, slot->buffer + at, BLOCK_BYTES, e->offset + at);
		struct ash_error err = ash_io_status(p->env, "read", status == -EIO ? 0 : status);

		if (!ash_failed(&err) && !status)
			err = skip_unreadable(p, e->offset + at - lost, lost);
		if (ash_failed(&err))
			return err;
		if (!status) {
			lost = 0;
			continue;
		}
		if (!p->env->unreadable)
			return ash_error_make(
				ASH_E_STATE,
				"no replica can read the 4 KiB block at offset %" PRIu64
				"; if an SDS or device is down, bring it back first, since it may "
				"have the block. Otherwise overwrite the block in the volume%s",
				e->offset + at,
				p->meter->lossless ? "" : ", or continue with --skip-unreadable");
		memset(slot->buffer + at, 0, BLOCK_BYTES);
		lost += BLOCK_BYTES;
	}
	return skip_unreadable(p, e->offset + e->bytes - lost, lost);
}

static void retire_oldest(struct ash_pump *p)
{
	struct slot *slot = &p->slots[p->retired++ % p->depth];
	struct ash_stream_extent *e = &slot->extent;

	while (sem_wait(&slot->done))
		continue;
	if (ash_failed(&p->err))
		return;
	if (p->sink && slot->status == -EIO)
		p->err = salvage(p, slot);
	else
		p->err = ash_io_status(p->env, p->sink ? "read" : "write", slot->status);
	if (ash_failed(&p->err) || !p->sink)
		return;
	if (p->delta && e->data && !slot->buffer[0] &&
	    !memcmp(slot->buffer, slot->buffer + 1, e->bytes - 1))
		e->data = NULL;
	ash_meter_advance(p->meter, e);
	if (e->data || !p->delta || p->delta->base)
		p->err = p->sink(p->sink_arg, e);
}

/* @kind 0 needs no I/O, but keeps a zero extent in order with the reads around it. */
static struct ash_error submit(struct ash_pump *p, uint8_t kind, const struct ash_stream_extent *e)
{
	struct slot *slot = &p->slots[p->submitted % p->depth];
	bool has_data = kind == ASH_AIO_READ || kind == ASH_AIO_WRITE;

	if (p->submitted - p->retired == p->depth)
		retire_oldest(p);
	if (ash_failed(&p->err))
		return p->err;
	p->submitted++;
	if (e->data)
		memcpy(slot->buffer, e->data, e->bytes);
	slot->extent =
		(struct ash_stream_extent){e->offset, e->bytes, has_data ? slot->buffer : NULL};
	slot->iov = (struct iovec){slot->buffer, e->bytes};
	slot->aio = (struct ash_aio){.kind = kind,
				     .offset = e->offset,
				     .bytes = e->bytes,
				     .iov = has_data ? &slot->iov : NULL,
				     .iovcnt = has_data,
				     .done = on_done,
				     .arg = slot};
	if (kind)
		ash_aio_submit(p->volume, &slot->aio);
	else
		on_done(&slot->aio, 0);
	return p->err;
}

struct ash_error ash_pump_write(void *arg, const struct ash_stream_extent *extent)
{
	return submit(arg, extent->data ? ASH_AIO_WRITE : ASH_AIO_DISCARD, extent);
}

struct ash_pump *ash_pump_new_reader(struct ash_volume *volume, struct ash_meter *meter,
				     ash_sink_fn *sink, void *arg)
{
	struct ash_pump *p = ash_pump_new(volume, meter->env);

	p->meter = meter;
	p->sink = sink;
	p->sink_arg = arg;
	return p;
}

struct ash_error ash_pump_read(struct ash_pump *pump, const struct ash_stream_extent *range)
{
	return submit(pump, ASH_AIO_READ, range);
}

struct ash_error ash_pump_drain(struct ash_pump *p)
{
	while (p->retired < p->submitted)
		retire_oldest(p);
	return p->err;
}

struct ash_error ash_pump_finish(struct ash_pump *p, const struct ash_error *err)
{
	struct ash_error first;

	if (ash_failed(err))
		p->err = *err;
	first = ash_pump_drain(p);
	free(p);
	return first;
}

struct ash_error ash_delta_walk(const struct ash_delta *d, const struct ash_transfer_env *env,
				ash_change_fn *visit, void *arg)
{
	struct ash_error err = ash_error_ok();

	for (uint64_t offset = d->start_bytes; offset < d->size_bytes && !ash_failed(&err);) {
		struct ash_change *changes = NULL;
		size_t count = 0;
		int status = ash_changed_blocks_page(d->volume, d->base, offset,
						     d->size_bytes - offset, &changes, &count);

		err = ash_io_status(env, "listing the changed blocks", status);
		for (size_t i = 0; i < count && !ash_failed(&err); offset += changes[i++].bytes)
			err = visit(arg, offset, &changes[i]);
		free(changes);
	}
	return err;
}

/* Keeps the progress moving through a long unchanged range, without waiting for reads. */
static void pass_gap(struct ash_pump *p, const struct ash_stream_extent *gap)
{
	int done = 0;

	while (p->retired < p->submitted &&
	       !sem_getvalue(&p->slots[p->retired % p->depth].done, &done) && done > 0)
		retire_oldest(p);
	if (p->retired == p->submitted && !ash_failed(&p->err))
		ash_meter_advance(p->meter, gap);
}

static struct ash_error read_change(void *arg, uint64_t offset, const struct ash_change *change)
{
	struct ash_stream_extent e = {offset, change->bytes, NULL};
	uint64_t end = offset + change->bytes;
	struct ash_pump *p = arg;

	if (change->kind == ASH_CHANGED_ZERO)
		return submit(p, 0, &e);
	if (change->kind == ASH_UNCHANGED) {
		if (change->bytes >= LONG_GAP_BYTES)
			pass_gap(p, &e);
		return p->err;
	}
	for (; e.offset < end && !ash_failed(&p->err); e.offset += e.bytes) {
		e.bytes = MIN(end - e.offset, ASH_STREAM_DATA_MAX - e.offset % ASH_STREAM_DATA_MAX);
		submit(p, ASH_AIO_READ, &e);
	}
	return p->err;
}

struct ash_error ash_delta_read(const struct ash_delta *delta, struct ash_meter *meter,
				ash_sink_fn *sink, void *arg)
{
	struct ash_pump *p = ash_pump_new_reader(delta->volume, meter, sink, arg);
	struct ash_error err;

	p->delta = delta;
	err = ash_delta_walk(delta, meter->env, read_change, p);
	return ash_pump_finish(p, &err);
}

struct ash_error ash_delta_source(void *source, struct ash_meter *meter, ash_sink_fn *sink,
				  void *arg)
{
	return ash_delta_read(source, meter, sink, arg);
}
