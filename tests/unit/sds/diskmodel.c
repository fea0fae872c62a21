// SPDX-License-Identifier: MIT
#include "tests/unit/sds/diskmodel.h"

#include <limits.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/base/crc.h"

#define SSD_REQUEST_NS 10000u
#define PULSE_NS 20000000u
#define EQUAL_NS (20 * DISKMODEL_SECOND)

/* ------------------------------------------------------------ timing */

static void start_next(struct diskmodel *m)
{
	uint64_t now = m->world.now_ns;
	unsigned reordered = m->disk.rotational ? MIN(m->queued, m->window) : 1;
	unsigned at = spindle_nearest(&m->spindle, m->queue, reordered, now);
	struct ash_disk_op *op = m->queue[at];
	uint64_t bytes = op->kind <= ASH_DISK_WRITE ? op->bytes : 0;

	for (m->queued--; at < m->queued; at++)
		m->queue[at] = m->queue[at + 1];
	m->active = op;
	m->active_end_ns = now + (m->disk.rotational ? spindle_serve(&m->spindle, op, now)
						     : SSD_REQUEST_NS + bytes / 2);
	if (op->kind == ASH_DISK_PUNCH)
		m->active_end_ns += m->punch_ns * (op->bytes >> 20);
}

/* ------------------------------------------------------------ contents */

static void synthesise_pages(const struct diskmodel *m, const struct ash_disk_op *op)
{
	struct sds_csum page = {.node = 1, .birth = 1, .seq = 1, .incarnation = 1};
	uint32_t crc = ash_crc32c_zero_block();

	page.chunk = (op->offset - m->geo.csum_offset) / ASH_BLOCK_BYTES;
	memset(page.known, 0xff, sizeof(page.known));
	for (unsigned i = 0; i < ASH_CHUNK_BLOCKS; i++)
		page.crc[i] = crc;
	for (uint64_t at = 0; at < op->bytes; at += ASH_BLOCK_BYTES, page.chunk++)
		sds_csum_encode(&page, (uint8_t *)op->iov1.iov_base + at);
}

static void complete(struct diskmodel *m)
{
	struct ash_disk_op *op = m->active;
	bool stored = op->offset < m->geo.csum_offset;

	m->active = NULL;
	m->counts.requests += op->kind <= ASH_DISK_WRITE;
	m->counts.flushes += op->kind == ASH_DISK_FLUSH;
	if (op->kind == ASH_DISK_READ) {
		m->counts.read_bytes += op->bytes;
		if (stored)
			memcpy(op->iov1.iov_base, m->metadata + op->offset, op->bytes);
		else if (op->offset < m->geo.data_offset)
			synthesise_pages(m, op);
		else if (m->synthesise)
			m->synthesise(m, op);
		else
			memset(op->iov1.iov_base, 0, op->bytes);
	} else if (op->kind == ASH_DISK_WRITE) {
		m->counts.write_bytes += op->bytes;
		m->counts.table_writes += stored && op->offset >= m->geo.table_offset;
		if (stored)
			memcpy(m->metadata + op->offset, op->iov1.iov_base,
			       MIN(op->bytes, m->geo.csum_offset - op->offset));
	} else if (op->kind == ASH_DISK_PUNCH) {
		m->counts.discards++;
		m->counts.discard_bytes += op->bytes;
	}
	op->done(op, 0);
}

static void disk_submit(struct ash_disk *disk, struct ash_disk_op *op)
{
	struct diskmodel *m = ash_container_of(disk, struct diskmodel, disk);

	assert(m->queued < DISKMODEL_QUEUE);
	op->submitted_ns = m->world.now_ns;
	m->queue[m->queued++] = op;
}

static void disk_close(struct ash_disk *disk, void (*done)(void *arg), void *arg)
{
	done(arg);
}

/* ------------------------------------------------------------ the store */

static void pulse(struct diskmodel *m)
{
	struct sds_chunk_info info;
	unsigned look = UINT_MAX;
	uint64_t cursor = 0;

	sds_store_pulse(m->store);
	if (m->dcache)
		sds_dcache_pulse(m->dcache);
	if (!m->mirrored || m->pulse_ns % EQUAL_NS)
		return;
	sds_store_mark(m->store, ++m->mark);
	while (sds_store_next_unsettled(m->store, &cursor, &look, &info))
		sds_store_equal(m->store, info.node, info.chunk, m->mark);
}

void diskmodel_step(struct diskmodel *m)
{
	struct simworld *w = &m->world;
	struct ash_task *task = w->tasks;

	if (task) {
		w->tasks = task->next;
		if (!w->tasks)
			w->tasks_end = &w->tasks;
		task->fn(task);
		return;
	}
	if (!m->active && m->queued)
		start_next(m);
	if (ssdmodel_next_ns(&m->ssd) <
	    MIN(m->pulse_ns, m->active ? m->active_end_ns : UINT64_MAX)) {
		w->now_ns = w->port.turn_ns = ssdmodel_next_ns(&m->ssd);
		ssdmodel_complete(&m->ssd);
	} else if (m->active && m->active_end_ns < m->pulse_ns) {
		w->now_ns = w->port.turn_ns = m->active_end_ns;
		complete(m);
	} else {
		w->now_ns = w->port.turn_ns = m->pulse_ns;
		m->pulse_ns += PULSE_NS;
		if (m->serving)
			pulse(m);
	}
	ash_timers_run(&w->timers, w->now_ns);
}

void diskmodel_idle(struct diskmodel *m, unsigned seconds)
{
	uint64_t end = m->world.now_ns + seconds * DISKMODEL_SECOND;

	while (m->world.now_ns < end)
		diskmodel_step(m);
}

static void on_result(void *arg, int result)
{
	assert(result == 0);
	((struct diskmodel *)arg)->finished = true;
}

static void on_open(void *arg, int result, struct sds_store *store)
{
	on_result(arg, result);
}

static void wait_for_result(struct diskmodel *m)
{
	for (m->finished = false; !m->finished || m->world.tasks;)
		diskmodel_step(m);
}

void diskmodel_init(struct diskmodel *m, uint64_t bytes, bool rotational, uint64_t chunks)
{
	static const struct ash_disk_ops ops = {.submit = disk_submit, .close = disk_close};
	struct sds_entry entry = {
		.node = 1, .seq = 1, .birth = 1, .flags = SDS_EXT_USED, .intact = 1};
	const struct sds_label label = {.device = 1, .pool = 1, .device_uuid = {1}};

	*m = (struct diskmodel){.window = 32, .mark = 1, .mirrored = true};
	m->disk = (struct ash_disk){.ops = &ops,
				    .bytes = bytes,
				    .rotational = rotational,
				    .write_back = !rotational,
				    .discards = !rotational};
	m->spindle = (struct spindle){.profile = &spindle_7200, .bytes = bytes};
	simworld_init(&m->world, 1);
	ash_list_init(&m->retired);
	m->pulse_ns = m->world.now_ns;
	if (sds_geo_compute(bytes, NULL, &m->geo))
		abort();
	m->metadata = ash_xcalloc(1, m->geo.csum_offset);
	sds_store_format(&m->world.port, &m->disk, &label, on_result, m);
	wait_for_result(m);
	for (unsigned block = 0; block < ASH_CHUNK_BLOCKS; block++)
		sds_entry_set_state(&entry, block, ASH_BLK_DATA);
	for (; entry.chunk < chunks && entry.chunk < m->geo.extents; entry.chunk++)
		sds_entry_encode(&entry,
				 m->metadata + m->geo.table_offset + entry.chunk * SDS_ENTRY_BYTES);
}

void diskmodel_done(struct diskmodel *m)
{
	sds_store_forget(m->store);
	sds_dcache_forget(m->dcache);
	sds_dcache_forget_retired(&m->retired);
	ssdmodel_done(&m->ssd);
	simworld_done(&m->world);
	free(m->metadata);
}

void diskmodel_open(struct diskmodel *m, struct sds_cache *cache)
{
	static const uint8_t boot_id[16];

	m->store = sds_store_open(&m->world.port, m->dcache ? sds_dcache_disk(m->dcache) : &m->disk,
				  boot_id, on_open, m);
	wait_for_result(m);
	if (cache)
		sds_store_use_cache(m->store, cache);
	m->serving = true;
}

void diskmodel_close(struct diskmodel *m)
{
	m->serving = false;
	sds_store_close(m->store, on_result, m);
	wait_for_result(m);
	m->store = NULL;
}

void diskmodel_crash(struct diskmodel *m)
{
	m->serving = false;
	m->queued = 0;
	m->active = NULL;
	sds_store_forget(m->store);
	m->store = NULL;
	simworld_reset(&m->world);
}
