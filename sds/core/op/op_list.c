// SPDX-License-Identifier: MIT
/*
 * LIST: which chunks of a volume may differ from a base, for all PGs that one device serves.
 *
 * The reply is built in one turn, after the lease check, so a merge cannot move a chunk past it. It
 * does a bounded amount of work and says how far it got.
 */
#include <sys/param.h>

#include "sds/core/op/op.h"

#define LOOKUPS_MAX 8192
#define LAYERS_MAX 5120 /* two chains of the longest length and their twins, with room to spare */

struct listing {
	const struct sds_op *op;
	uint64_t layers[LAYERS_MAX]; /* those that count and have chunks on the device */
	unsigned layer_count, chunk_count;
	int lookups_left;
	ash_le32 *chunks;
};

static bool serves(const struct sds_op *op, const struct sds_pg *pg, uint64_t now)
{
	return pg->pool == op->pg->pool && pg->dev == op->dev && pg_may(pg, PG_TO_LIST) &&
	       pg_may_read(pg, now, op->begun_ns, op->confirm);
}

static unsigned list_pgs(const struct sds_op *op, ash_le32 *pgs)
{
	uint64_t now = sds_now(op->s);
	unsigned count = 0;

	pgs[count++] = ash_put32(op->pg->pg);
	ash_list_each(l, &op->s->local_pgs) {
		const struct sds_pg *pg = ash_container_of(l, struct sds_pg, local);

		if (pg != op->pg && count < ASH_LISTING_PGS_MAX && serves(op, pg, now))
			pgs[count++] = ash_put32(pg->pg);
	}
	return count;
}

static bool add_layer(void *arg, uint64_t layer)
{
	struct listing *l = arg;

	if (l->layer_count + 2 > LAYERS_MAX)
		return false;
	if (sds_store_chunks_of(l->op->dev->store, layer))
		l->layers[l->layer_count++] = layer;
	if (sds_store_chunks_of(l->op->dev->store, sds_twin(layer)) && ASH_RULE(STUB_LIST))
		l->layers[l->layer_count++] = sds_twin(layer);
	return true;
}

/* Moves the layers that have chunks in the region of @chunk to the front, and counts them. */
static unsigned find_present(struct listing *l, uint64_t chunk, uint64_t *ret_next)
{
	unsigned present = 0;

	*ret_next = UINT64_MAX;
	for (unsigned i = 0; i < l->layer_count; i++) {
		uint64_t layer = l->layers[i];
		uint64_t next = sds_store_skip(l->op->dev->store, layer, chunk);

		*ret_next = MIN(*ret_next, next);
		if (next == chunk) {
			l->layers[i] = l->layers[present];
			l->layers[present++] = layer;
		}
	}
	l->lookups_left -= (int)l->layer_count;
	return present;
}

static void list_chunk(struct listing *l, unsigned present, uint64_t chunk)
{
	const struct sds_op *op = l->op;
	const struct sds_pg *pg;
	struct sds_chunk_info info;
	unsigned i = 0;

	while (i < present && !sds_store_lookup(op->dev->store, l->layers[i], chunk, &info))
		i++;
	l->lookups_left -= (int)present;
	pg = i < present ? pg_of(op->s, op->h.node, chunk) : NULL;
	if (pg && pg->role == ROLE_PRIMARY && pg->dev == op->dev)
		l->chunks[l->chunk_count++] = ash_put32((uint32_t)chunk);
}

static bool has_room(const struct listing *l)
{
	return l->lookups_left > 0 && l->chunk_count < ASH_LISTING_CHUNKS_MAX;
}

/* Returns the first chunk that it has not looked at, which is above @chunk. */
static uint64_t list_chunks(struct listing *l, uint64_t chunk)
{
	const uint64_t end = ASH_NODE_MAX_BYTES / ASH_CHUNK_BYTES;

	do {
		uint64_t next;
		unsigned present = find_present(l, chunk, &next);

		if (!present) {
			chunk = MIN(next, end);
			continue;
		}
		do
			list_chunk(l, present, chunk++);
		while (chunk % SDS_REGION_CHUNKS && has_room(l));
	} while (chunk < end && has_room(l));
	return chunk;
}

void op_list_reply(struct sds_op *op)
{
	struct ash_wire_listing *head = (void *)op->buf->base;
	ash_le32 *pgs = (ash_le32 *)(head + 1);
	struct listing l;
	unsigned pg_count;
	uint16_t status;
	uint64_t end;

	l.op = op;
	l.layer_count = l.chunk_count = 0;
	l.lookups_left = LOOKUPS_MAX;
	status = chain_each_differing(op, add_layer, &l);
	if (status) {
		op_reply(op, status);
		return;
	}
	pg_count = list_pgs(op, pgs);
	l.chunks = pgs + pg_count;
	end = list_chunks(&l, op->chunk);
	*head = (struct ash_wire_listing){.pool = ash_put64(op->pg->pool->id),
					  .end_chunk = ash_put64(end),
					  .pg_count = ash_put32(op->pg->pool->pgs),
					  .pgs = ash_put16((uint16_t)pg_count),
					  .chunks = ash_put16((uint16_t)l.chunk_count)};
	op_reply_data(op, op->buf->base,
		      (uint32_t)(sizeof(*head) + (pg_count + l.chunk_count) * sizeof(*pgs)), NULL,
		      0);
}
