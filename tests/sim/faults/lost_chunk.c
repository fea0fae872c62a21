// SPDX-License-Identifier: MIT
#include "tests/sim/faults/lost_chunk.h"

#include "common/base/pb.h"
#include "tests/sim/checks/claims.h"
#include "tests/sim/checks/shards.h"
#include "tests/sim/faults/scrub.h"

#define CHUNK_SECTORS (ASH_CHUNK_BYTES / SIM_SECTOR)
#define IO_WITHIN (120 * SIM_S)
#define REPORTED_WITHIN_S 60
#define MERGED_WITHIN (600 * SIM_S) /* a merge waits three minutes for unreadable shards */

static bool never(struct sim_cluster *c)
{
	return false;
}

static void await_io(struct sim_cluster *c, const struct load *load)
{
	uint64_t until = c->w->now + IO_WITHIN;

	while (!c->w->failed && !load_idle(load)) {
		if (c->w->now > until)
			sim_fail(c->w, "liveness",
				 "I/O to a volume with a lost chunk does not end");
		sim_run_until(c, never, 100 * SIM_MS);
	}
}

/* The volume of the load whose vtree has that layer; -1 if the chunk is beyond it, or none has. */
static int volume_of(const struct sim_cluster *c, const struct sealed *at)
{
	const struct ash_map_layer *layer = ash_map_layer(c->map, at->layer);

	for (unsigned v = 0; v < c->shape.volumes; v++) {
		const struct ash_map_volume *vol =
			ash_map_volume_by_node(c->map, c->volume_node[v]);

		if (vol && (layer ? layer->vtree == vol->vtree : vol->node == at->layer) &&
		    !c->shape.sparse[v] && at->chunk < vol->size / ASH_CHUNK_BYTES)
			return (int)v;
	}
	return -1;
}

static void destroy_shard(struct sim_cluster *c, const struct sealed *at, unsigned position)
{
	struct sds_shard_key key = {at->layer, at->chunk, at->stub.seal, (uint8_t)position};
	bool unreadable = sim_chance(c->w, 400);
	unsigned disk;
	struct sim_sds *s = shards_holder(c, &at->stub, position, &disk);
	const struct sds_store *store = s ? sim_store(s, s->device[disk]) : NULL;
	uint64_t offset;

	for (unsigned b = 0; store && sds_store_shard_offset(store, &key, b, &offset); b++)
		if (unreadable)
			sim_disk_medium_error(s->disk[disk], offset);
		else
			sim_disk_rot(s->disk[disk], offset);
}

static bool is_reported(struct sim_cluster *c)
{
	Pb__QueryReply *status = claims_status(c);
	bool reported = status && status->sealing && status->sealing->lost_chunks;

	ash_pb_free(status);
	return reported;
}

/* A seal that had read the chunk before, or that finds it in a cache, replaces it. */
static bool is_replaced(struct sim_cluster *c, const struct sealed *lost)
{
	struct sds_stub stub;

	for (unsigned i = 0; i < c->shape.sdss; i++)
		for (unsigned d = 0; d < c->shape.disks; d++) {
			const struct sds_store *store = sim_store(&c->sds[i], c->sds[i].device[d]);

			if (store && sds_store_stub(store, lost->layer, lost->chunk, &stub) &&
			    stub.seal == lost->stub.seal)
				return false;
		}
	return true;
}

bool lost_chunk_make(struct sim_cluster *c, struct load *load)
{
	struct sealed at;
	int v = shards_pick(c->shards, &at) ? volume_of(c, &at) : -1;
	unsigned first;

	if (v < 0)
		return false;
	sim_trace(c->w, "event=chunk_lost layer=%llu chunk=%llu", (unsigned long long)at.layer,
		  (unsigned long long)at.chunk);
	c->w->n.chunks_lost++;
	load_expect_errors(load, (unsigned)v, at.chunk * CHUNK_SECTORS, CHUNK_SECTORS);
	first = (unsigned)sim_below(c->w, at.stub.k + at.stub.m);
	for (unsigned i = 0; i <= at.stub.m; i++)
		destroy_shard(c, &at, (first + i) % (at.stub.k + at.stub.m));
	load_read_all(load);
	await_io(c, load);
	if (!c->w->failed)
		scrub_all(c);
	for (unsigned s = 0; !c->w->failed && !is_reported(c) && !is_replaced(c, &at); s++) {
		if (s == REPORTED_WITHIN_S)
			sim_fail(c->w, "claims", "status omits the lost chunk %llu of layer %llu",
				 (unsigned long long)at.chunk, (unsigned long long)at.layer);
		sim_run_until(c, never, SIM_S);
	}
	return true;
}

static void await_merges(struct sim_cluster *c, bool (*merged)(struct sim_cluster *c))
{
	uint64_t until = c->w->now + MERGED_WITHIN;

	while (!c->w->failed && !sim_run_until(c, merged, SIM_S))
		if (c->w->now > until)
			sim_fail(c->w, "liveness", "the merge of a lost chunk does not end");
}

void lost_chunk_overwrite(struct sim_cluster *c, struct load *load,
			  bool (*merged)(struct sim_cluster *c))
{
	await_merges(c, merged);
	load_read_all(load);
	await_io(c, load);
	load_overwrite_lost(load);
	await_io(c, load);
	await_merges(c, merged);
}
