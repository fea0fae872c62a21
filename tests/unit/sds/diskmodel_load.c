// SPDX-License-Identifier: MIT
/* Closed-loop loads on the disk model. */
#include <stdlib.h>

#include "common/base/clean.h"
#include "common/base/crc.h"
#include "tests/unit/sds/diskmodel.h"

#define LATENCY_STEP_NS 100000u
#define LATENCY_BUCKETS 50000u

struct request {
	struct sds_store_op op;
	struct ash_disk_op bare;
	bool inflight;
	uint64_t started_ns;
};

struct run {
	struct diskmodel *model;
	const struct diskmodel_load *load;
	uint64_t started, completed, end_ns;
	uint32_t latencies[LATENCY_BUCKETS];
	uint8_t *zeros;
	uint32_t crc[ASH_CHUNK_BLOCKS];
	struct request requests[DISKMODEL_DEPTH_MAX];
};

static void start(struct run *run, struct request *request);

static void store_done(struct sds_store_op *op, int status)
{
	struct run *run = op->owner;
	struct request *request = ash_container_of(op, struct request, op);
	uint64_t bucket = (run->model->world.now_ns - request->started_ns) / LATENCY_STEP_NS;

	assert(status == 0);
	run->completed++;
	run->latencies[bucket < LATENCY_BUCKETS ? bucket : LATENCY_BUCKETS - 1]++;
	start(run, request);
}

static void bare_done(struct ash_disk_op *op, int result)
{
	store_done(op->owner, result);
}

static bool is_locked(const struct run *run, uint64_t chunk)
{
	for (unsigned i = 0; i < run->load->depth; i++)
		if (run->requests[i].inflight && run->requests[i].op.chunk == chunk)
			return true;
	return false;
}

static void submit_bare(struct diskmodel *m, struct request *request)
{
	struct sds_store_op *op = &request->op;

	request->bare = (struct ash_disk_op){
		.kind = op->kind == SDS_STORE_READ ? ASH_DISK_READ : ASH_DISK_WRITE,
		.offset = m->geo.data_offset + op->chunk * ASH_CHUNK_BYTES +
			  (uint64_t)op->first_block * ASH_BLOCK_BYTES,
		.bytes = (uint64_t)op->blocks * ASH_BLOCK_BYTES,
		.iov1.iov_base = op->data,
		.done = bare_done,
		.owner = op,
	};
	ash_disk_submit(&m->disk, &request->bare);
}

static void start(struct run *run, struct request *request)
{
	const struct diskmodel_load *load = run->load;
	struct ash_prng *rng = &run->model->world.rng;
	bool read = ash_prng_below(rng, 100) < load->read_percent;
	unsigned blocks = read ? load->read_blocks : load->write_blocks;
	uint8_t change = load->drop ? SDS_STORE_DROP : SDS_STORE_WRITE;
	uint64_t chunk = run->started * load->stride;

	request->inflight = false;
	if (run->started == load->ios || run->model->world.now_ns >= run->end_ns)
		return;
	while (!load->stride && !load->sequential) {
		chunk = ash_prng_below(rng, load->chunks);
		if (load->hot_percent && ash_prng_below(rng, 100) < load->hot_percent)
			chunk -= chunk % load->hot_stride;
		if (!is_locked(run, chunk))
			break;
	}
	run->started++;
	request->inflight = true;
	request->started_ns = run->model->world.now_ns;
	request->op = (struct sds_store_op){
		.kind = read ? SDS_STORE_READ : change,
		.node = 1,
		.chunk = chunk,
		.first_block = (uint16_t)(ash_prng_below(rng, ASH_CHUNK_BLOCKS / blocks) * blocks),
		.blocks = (uint16_t)blocks,
		.data = run->zeros,
		.crc = run->crc,
		.regions = true,
		.done = store_done,
		.owner = run,
	};
	if (load->sequential) {
		uint64_t block = (run->model->next_block + blocks - 1) / blocks * blocks;

		request->op.chunk = block / ASH_CHUNK_BLOCKS % load->chunks;
		request->op.first_block = (uint16_t)(block % ASH_CHUNK_BLOCKS);
		run->model->next_block = block + blocks;
	}
	if (load->bare)
		submit_bare(run->model, request);
	else
		sds_store_submit(run->model->store, &request->op);
}

static uint64_t p99_ns(const struct run *run)
{
	uint64_t bucket = 0, seen = 0;

	while (seen < run->completed - run->completed / 100)
		seen += run->latencies[bucket++];
	return bucket * LATENCY_STEP_NS;
}

double diskmodel_run(struct diskmodel *m, const struct diskmodel_load *load)
{
	struct run *run = ash_xcalloc(1, sizeof(*run));
	uint64_t begin = m->world.now_ns, ios;

	run->model = m;
	run->load = load;
	run->end_ns = load->seconds ? begin + load->seconds * DISKMODEL_SECOND : UINT64_MAX;
	run->zeros = ash_xcalloc(1, ASH_CHUNK_BYTES);
	for (unsigned i = 0; i < ASH_CHUNK_BLOCKS; i++)
		run->crc[i] = ash_crc32c_zero_block();
	m->counts = (struct diskmodel_counts){0};
	for (unsigned i = 0; i < load->depth; i++)
		start(run, &run->requests[i]);
	while (run->completed < run->started)
		diskmodel_step(m);
	m->p99_ns = p99_ns(run);
	ios = run->completed;
	free(run->zeros);
	free(run);
	return (double)ios * DISKMODEL_SECOND / (double)(m->world.now_ns - begin);
}
