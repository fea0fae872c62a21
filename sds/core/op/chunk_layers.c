// SPDX-License-Identifier: MIT
#include "sds/core/op/chunk_layers.h"

#include <stdlib.h>

#include "common/base/clean.h"
#include "sds/core/op/op.h"
#include "sds/core/store/regions.h"

#define REPLY_ENTRIES (ASH_BLOCK_BYTES / sizeof(struct ash_wire_inv))

struct vtree_layer {
	uint64_t vtree, layer;
};

/* The map's layers by vtree and age. It is built on demand, which only a restart causes. */
struct sds_layer_index {
	size_t count;
	struct vtree_layer entry[];
};

static int compare_layers(const void *a, const void *b)
{
	const struct vtree_layer *x = a, *y = b;

	if (x->vtree != y->vtree)
		return x->vtree < y->vtree ? -1 : 1;
	return (x->layer > y->layer) - (x->layer < y->layer);
}

static struct sds_layer_index *build_index(const struct ash_map *map)
{
	const struct ash_map_layer *l = NULL;
	struct sds_layer_index *index;
	size_t count = 0;

	while ((l = ash_map_next_layer(map, l ? l->id : 0)))
		count++;
	index = ash_xcalloc(1, sizeof(*index) + count * sizeof(index->entry[0]));
	while ((l = ash_map_next_layer(map, l ? l->id : 0)))
		index->entry[index->count++] = (struct vtree_layer){l->vtree, l->id};
	qsort(index->entry, count, sizeof(index->entry[0]), compare_layers);
	return index;
}

void chunk_layers_forget(struct sds *s)
{
	free(s->layer_index);
	s->layer_index = NULL;
}

static uint64_t next_in_vtree(struct sds *s, uint64_t vtree, uint64_t above)
{
	const struct vtree_layer limit = {vtree, above}, *entry;
	size_t low = 0, high;

	if (!s->layer_index)
		s->layer_index = build_index(s->map);
	entry = s->layer_index->entry;
	for (high = s->layer_index->count; low < high;) {
		size_t middle = (low + high) / 2;

		if (compare_layers(&entry[middle], &limit) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low && entry[low - 1].vtree == vtree ? entry[low - 1].layer : 0;
}

uint64_t chunk_layers_next(struct sds *s, const struct sds_chunk_use *use, uint64_t above)
{
	const struct ash_map_layer *l = ash_map_layer(s->map, use->node);

	if (!l) /* a volume that has never had a snapshot */
		return use->node < above ? use->node : 0;
	if (use->scope == ASH_LAYERS_VTREE)
		return next_in_vtree(s, use->vtree, above);
	l = ash_map_layer(s->map, above) ?: l;
	while (l && l->id >= above)
		l = l->parent;
	return l ? l->id : 0;
}

/* ------------------------------------------------------------ uses */

struct sds_chunk_use chunk_use_whole(const struct sds *s, uint64_t node, uint64_t chunk)
{
	return (struct sds_chunk_use){.vtree = chain_lock_key(s, node),
				      .node = sds_twin_layer(node),
				      .chunk = chunk,
				      .regions = ASH_REGIONS_ALL,
				      .scope = ASH_LAYERS_VTREE};
}

/* A DIFF reads a second chain. A discard can free the chunk, which a listing then shows. */
struct sds_chunk_use chunk_use_of_request(const struct sds_op *op, const struct ash_map_volume *vol)
{
	bool partial = op->h.op == ASH_OP_READ || op->h.op == ASH_OP_WRITE;

	return (struct sds_chunk_use){
		.vtree = chain_volume_key(vol),
		.node = vol->next_layer ?: vol->layer,
		.chunk = op->chunk,
		.regions = partial ? ash_regions_of(op->first, op->blocks) : ASH_REGIONS_ALL,
		.scope = op->h.op == ASH_OP_DIFF ? ASH_LAYERS_VTREE : ASH_LAYERS_CHAIN};
}

bool chunk_use_resolve(struct sds *s, struct sds_chunk_use *use)
{
	uint64_t newest;

	if (ash_map_layer(s->map, use->node))
		return true;
	newest = next_in_vtree(s, use->vtree, UINT64_MAX);
	if (!newest)
		return ash_map_volume_by_node(s->map, use->node);
	use->node = newest;
	use->scope = ASH_LAYERS_VTREE;
	return true;
}

/* ------------------------------------------------------------ the reply */

static unsigned encode_node(const struct sds_op *op, uint64_t node, struct ash_wire_inv *out)
{
	struct sds_chunk_info info;

	if (!sds_store_lookup(op->dev->store, node, op->chunk, &info))
		return 0;
	ash_inv_encode(&(struct ash_inv){.node = node,
					 .chunk = op->chunk,
					 .stamp = info.stamp,
					 .clean = info.clean,
					 .flags = info.unsettled ? ASH_INV_UNSETTLED : 0},
		       out);
	return 1;
}

/* The lock has waited for an earlier primary's changes, except those left to a hung disk. */
static void serve_begin(struct sds_op *op)
{
	struct sds_chunk_use use = chunk_use_whole(op->s, op->h.node, op->chunk);
	struct ash_wire_inv *out = (void *)op->buf->base;
	unsigned count = 0;
	uint64_t layer;

	use.scope = op->h.status == ASH_LAYERS_CHAIN ? ASH_LAYERS_CHAIN : ASH_LAYERS_VTREE;
	if (op->dev->salvaged || !dev_answers(op->dev) || !chunk_use_resolve(op->s, &use)) {
		op_finish(op, op->dev->salvaged ? ASH_ST_MEDIUM : ASH_ST_RETRY);
		return;
	}
	for (layer = chunk_layers_next(op->s, &use, op->h.mark);
	     layer && count + 2 <= REPLY_ENTRIES; layer = chunk_layers_next(op->s, &use, layer)) {
		count += encode_node(op, layer, out + count);
		count += encode_node(op, sds_twin(layer), out + count);
	}
	op->listing.more = layer != 0;
	op_reply_data(op, op->buf->base, count * (uint32_t)sizeof(*out), NULL, 0);
	op_end(op);
}

void chunk_layers_serve(struct sds_op *op)
{
	if (!op->buf && !op_buffer(op, &op->buf, ASH_BLOCK_BYTES, chunk_layers_serve))
		return;
	op->begin = serve_begin;
	op_lock(op, true);
}
