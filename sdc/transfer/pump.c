// SPDX-License-Identifier: MIT
#include "sdc/transfer/pump.h"

#include <errno.h>
#include <semaphore.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "cli/bench/load.h"
#include "common/base/clean.h"
#include "common/base/size.h"

#define QUEUE_DEPTH 32
#define WALK_BYTES (1ull << 30)
#define BAR "####################"

struct slot {
	struct ash_aio aio;
	struct iovec iov;
	struct cli_extent extent;
	sem_t done;
	int status;
	char buffer[CLI_STREAM_DATA_MAX];
};

struct cli_pump {
	struct ash_volume *volume;
	struct ash_error err;
	uint64_t submitted, retired;
	/* Of a pump that reads. */
	const struct cli_delta *delta;
	struct cli_meter *meter;
	cli_sink_fn *sink;
	void *sink_arg;
	struct slot slots[QUEUE_DEPTH];
};

struct ash_error cli_io_status(const char *operation, int status)
{
	if (cli_stopped)
		return ash_error_make(ASH_E_STATE, "interrupted");
	if (status == -ENOSPC)
		return ash_error_make(ASH_E_CAPACITY, "%s failed: the pool is full", operation);
	if (status)
		return ash_error_make(ASH_E_STATE, "%s failed: %s", operation,
				      status == -ESHUTDOWN ? "the volume was unmapped or deleted"
							   : strerror(-status));
	return ash_error_ok();
}

void cli_meter_advance(struct cli_meter *m, const struct cli_extent *extent)
{
	int percent = (int)((double)(extent->offset + extent->bytes) * 100 / (double)m->size_bytes);
	uint64_t now = cli_now_ms();
	char copied[24], rate[24];
	bool terminal;

	m->data_bytes += extent->data ? extent->bytes : 0;
	if (now < m->next_ms)
		return;
	terminal = isatty(STDERR_FILENO);
	m->next_ms = now + (terminal ? 200 : 10000);
	if (!m->start_ms) {
		m->start_ms = now;
		return;
	}
	fprintf(stderr, "%s%s [%-20.*s] %3d%% %s, %s/s%s", terminal ? "\r" : "", m->label,
		percent / 5, BAR, percent, ash_size_format(m->data_bytes, copied, sizeof(copied)),
		ash_size_format(m->data_bytes / (now - m->start_ms) * 1000, rate, sizeof(rate)),
		terminal ? "\033[K" : "\n");
}

struct cli_pump *cli_pump_new(struct ash_volume *volume)
{
	struct cli_pump *p = ash_xcalloc(1, sizeof(*p));

	p->volume = volume;
	for (size_t i = 0; i < QUEUE_DEPTH; i++)
		sem_init(&p->slots[i].done, 0, 0);
	return p;
}

static void on_done(struct ash_aio *aio, int status)
{
	struct slot *slot = aio->arg;

	slot->status = status;
	sem_post(&slot->done);
}

static void retire_oldest(struct cli_pump *p)
{
	struct slot *slot = &p->slots[p->retired++ % QUEUE_DEPTH];
	struct cli_extent *e = &slot->extent;

	while (sem_wait(&slot->done))
		continue;
	if (!ash_failed(&p->err))
		p->err = cli_io_status(p->sink ? "read" : "write", slot->status);
	if (ash_failed(&p->err) || !p->sink)
		return;
	if (e->data && !slot->buffer[0] && !memcmp(slot->buffer, slot->buffer + 1, e->bytes - 1))
		e->data = NULL;
	cli_meter_advance(p->meter, e);
	if (e->data || p->delta->base)
		p->err = p->sink(p->sink_arg, e);
}

/* @kind 0 needs no I/O, but keeps a zero extent in order with the reads around it. */
static struct ash_error submit(struct cli_pump *p, uint8_t kind, const struct cli_extent *e)
{
	struct slot *slot = &p->slots[p->submitted % QUEUE_DEPTH];
	bool has_data = kind == ASH_AIO_READ || kind == ASH_AIO_WRITE;

	if (p->submitted - p->retired == QUEUE_DEPTH)
		retire_oldest(p);
	if (ash_failed(&p->err))
		return p->err;
	p->submitted++;
	if (e->data)
		memcpy(slot->buffer, e->data, e->bytes);
	slot->extent = (struct cli_extent){e->offset, e->bytes, has_data ? slot->buffer : NULL};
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

struct ash_error cli_pump_write(void *arg, const struct cli_extent *extent)
{
	return submit(arg, extent->data ? ASH_AIO_WRITE : ASH_AIO_DISCARD, extent);
}

struct ash_error cli_pump_finish(struct cli_pump *p, const struct ash_error *err)
{
	struct ash_error first;

	if (ash_failed(err))
		p->err = *err;
	while (p->retired < p->submitted)
		retire_oldest(p);
	first = p->err;
	free(p);
	return first;
}

struct ash_error cli_delta_walk(const struct cli_delta *d, cli_change_fn *visit, void *arg)
{
	struct ash_error err = ash_error_ok();

	for (uint64_t offset = 0; offset < d->size_bytes && !ash_failed(&err);) {
		struct ash_change *changes = NULL;
		size_t count = 0;
		int status = ash_changed_blocks(d->volume, d->base, offset,
						MIN(d->size_bytes - offset, WALK_BYTES), &changes,
						&count);

		err = cli_io_status("listing the changed blocks", status);
		for (size_t i = 0; i < count && !ash_failed(&err); offset += changes[i++].bytes)
			err = visit(arg, offset, &changes[i]);
		free(changes);
	}
	return err;
}

static struct ash_error read_change(void *arg, uint64_t offset, const struct ash_change *change)
{
	struct cli_extent e = {offset, change->bytes, NULL};
	uint64_t end = offset + change->bytes;
	struct cli_pump *p = arg;

	if (change->kind == ASH_CHANGED_ZERO)
		return submit(p, 0, &e);
	if (change->kind == ASH_UNCHANGED) {
		if (change->bytes < WALK_BYTES)
			return p->err;
		/* Keep the progress bar moving through a long unchanged range. */
		while (p->retired < p->submitted)
			retire_oldest(p);
		cli_meter_advance(p->meter, &e);
		return p->err;
	}
	for (; e.offset < end && !ash_failed(&p->err); e.offset += e.bytes) {
		e.bytes = MIN(end - e.offset, CLI_STREAM_DATA_MAX - e.offset % CLI_STREAM_DATA_MAX);
		submit(p, ASH_AIO_READ, &e);
	}
	return p->err;
}

struct ash_error cli_delta_read(const struct cli_delta *delta, struct cli_meter *meter,
				cli_sink_fn *sink, void *arg)
{
	struct cli_pump *p = cli_pump_new(delta->volume);
	struct ash_error err;

	p->delta = delta;
	p->meter = meter;
	p->sink = sink;
	p->sink_arg = arg;
	err = cli_delta_walk(delta, read_change, p);
	return cli_pump_finish(p, &err);
}
