// SPDX-License-Identifier: MIT
/* The client of a capacity run. One block in each chunk takes all the space at little cost. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/capacity/capacity_int.h"

#define DEPTH 8
#define REFUSALS_MAX 32
#define BLOCK_BYTES 4096
#define WITHIN (300 * SIM_S)

struct job {
	struct capacity *k;
	struct sim_item start;
	char name[64];
	uint8_t kind;
	uint64_t first, count, size, bytes;
	struct sdc_vol *vol;
	struct sdc_io io[DEPTH];
	unsigned in_flight;
	bool over;
	struct written result;
	uint8_t *block;
};

static void on_closed(void *arg)
{
	((struct job *)arg)->over = true;
}

static void on_done(struct sdc_io *io, int status);

static void submit_next(struct job *j, struct sdc_io *io)
{
	uint64_t chunk = (j->first + j->result.chunks) % j->size;

	if (j->result.chunks == j->count || j->result.refused >= REFUSALS_MAX ||
	    j->result.timed_out)
		return;
	j->result.chunks++;
	j->in_flight++;
	*io = (struct sdc_io){.kind = j->kind,
			      .offset = chunk * ASH_CHUNK_BYTES,
			      .bytes = j->bytes,
			      .done = on_done,
			      .owner = j};
	if (j->kind == SDC_WRITE) {
		io->iov1 = (struct iovec){j->block, j->bytes};
		io->iov = &io->iov1;
		io->iovcnt = 1;
	}
	sdc_submit(j->vol, io);
}

static void on_done(struct sdc_io *io, int status)
{
	struct job *j = io->owner;
	struct sdc_vol_info info;

	sdc_vol_info(j->vol, &info);
	j->result.timed_out |= info.timed_out;
	if (status == -ENOSPC && !j->result.refused++)
		j->result.refused_chunk = io->offset / ASH_CHUNK_BYTES;
	if (status && status != -ENOSPC && !j->result.timed_out)
		sim_fail(j->k->w, "errors", "%s: error %d at byte %llu", j->name, status,
			 (unsigned long long)io->offset);
	submit_next(j, io);
	if (!--j->in_flight)
		sdc_close(j->vol, on_closed, j);
}

static void on_opened(void *arg, int result, struct sdc_vol *vol, const char *message)
{
	struct job *j = arg;
	struct sdc_vol_info info;

	if (result) {
		sim_fail(j->k->w, "errors", "%s cannot be opened: %s", j->name,
			 message ? message : "");
		return;
	}
	j->vol = vol;
	sdc_vol_info(vol, &info);
	j->size = info.size_bytes / ASH_CHUNK_BYTES;
	for (unsigned i = 0; i < DEPTH; i++)
		submit_next(j, &j->io[i]);
}

static void start(struct sim_item *item)
{
	struct job *j = sim_container(item, struct job, start);

	sdc_open(j->k->c->sdc[0].core, j->name, false, 60000, on_opened, j);
}

static void drop(struct sim_item *item)
{
}

static struct written run(struct capacity *k, uint8_t kind, uint64_t bytes, const char *volume,
			  uint64_t first, uint64_t count)
{
	struct job j = {.k = k,
			.start = {.run = start, .drop = drop},
			.kind = kind,
			.bytes = bytes,
			.first = first,
			.count = count};
	uint64_t until = k->w->now + WITHIN;

	if (!count || k->w->failed)
		return j.result;
	j.block = aligned_alloc(BLOCK_BYTES, bytes);
	if (!j.block)
		abort();
	memset(j.block, CAPACITY_FILL, bytes);
	snprintf(j.name, sizeof(j.name), "%s", volume);
	sim_proc_push(k->c->sdc[0].p, &j.start);
	while (!j.over && !k->w->failed && k->w->now < until && sim_step(k->w))
		;
	if (!j.over && !k->w->failed)
		sim_fail(k->w, "liveness", "I/O to %s does not end", j.name);
	sim_trace(k->w, "event=filled volume=%s kind=%u first=%llu chunks=%llu refused=%u", j.name,
		  kind, (unsigned long long)first, (unsigned long long)j.result.chunks,
		  j.result.refused);
	free(j.block);
	return j.result;
}

struct written writer_write(struct capacity *k, const char *volume, uint64_t first, uint64_t count)
{
	return run(k, SDC_WRITE, BLOCK_BYTES, volume, first, count);
}

struct written writer_fill(struct capacity *k, const char *volume, uint64_t first, uint64_t count)
{
	return run(k, SDC_WRITE, ASH_CHUNK_BYTES, volume, first, count);
}

void writer_discard(struct capacity *k, const char *volume, uint64_t first, uint64_t count)
{
	run(k, SDC_DISCARD, ASH_CHUNK_BYTES, volume, first, count);
}
