// SPDX-License-Identifier: MIT
/* Closed-loop loads on the disk model. */
#include <stdlib.h>

#include "common/base/clean.h"
#include "common/base/crc.h"
#include "tests/unit/sds/diskmodel.h"

struct request {
	struct sds_store_op op;
	struct ash_disk_op bare;
	bool inflight;
};

struct run {
	struct diskmodel *model;
	const struct diskmodel_load *load;
	uint64_t started, completed;
	uint8_t *zeros;
	uint32_t crc[ASH_CHUNK_BLOCKS];
	struct request requests[DISKMODEL_DEPTH_MAX];
};

static void start(struct run *run, struct request *request);

static void store_done(struct sds_store_op *op, int status)
{
	struct run *run = op->owner;

	assert(status == 0);
	run->completed++;
	start(run, ash_container_of(op, struct request, op));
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
	if (run->started == load->ios)
		return;
	while (!load->stride) {
		chunk = ash_prng_below(rng, load->chunks);
		if (!is_locked(run, chunk))
			break;
	}
	run->started++;
	request->inflight = true;
	request->op = (struct sds_store_op){
		.kind = read ? SDS_STORE_READ : change,
		.node = 1,
		.chunk = chunk,
		.first_block = (uint16_t)(ash_prng_below(rng, ASH_CHUNK_BLOCKS / blocks) * blocks),
		.blocks = (uint16_t)blocks,
		.data = run->zeros,
		.crc = run->crc,
		.done = store_done,
		.owner = run,
	};
	if (load->bare)
		submit_bare(run->model, request);
	else
		sds_store_submit(run->model->store, &request->op);
}

double diskmodel_run(struct diskmodel *m, const struct diskmodel_load *load)
{
	struct run *run = ash_xcalloc(1, sizeof(*run));
	uint64_t begin = m->world.now_ns;

	run->model = m;
	run->load = load;
	run->zeros = ash_xcalloc(1, ASH_CHUNK_BYTES);
	for (unsigned i = 0; i < ASH_CHUNK_BLOCKS; i++)
		run->crc[i] = ash_crc32c_zero_block();
	m->counts = (struct diskmodel_counts){0};
	for (unsigned i = 0; i < load->depth; i++)
		start(run, &run->requests[i]);
	while (run->completed < load->ios)
		diskmodel_step(m);
	free(run->zeros);
	free(run);
	return (double)load->ios * DISKMODEL_SECOND / (double)(m->world.now_ns - begin);
}
