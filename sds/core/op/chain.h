/* SPDX-License-Identifier: MIT */
/*
 * Snapshot chains: translates a volume's handle to layers. See docs/internals/snapshots.md.
 *
 * Block states come from the store's memory and are stable only under the range lock. A layer
 * pointer is valid until the next map, so operations keep ids.
 *
 * A layer's blocks in a chunk are its overlay and, beneath that, the visible blocks of its stub,
 * which count as data. A "layer" below means both.
 */
#ifndef ASHLAR_SDS_CORE_OP_CHAIN_H
#define ASHLAR_SDS_CORE_OP_CHAIN_H

#include "sds/core/device/device.h"

struct sds_op;

/* Blocks of one chunk on one device. */
struct chain_span {
	const struct sds_store *store;
	uint64_t chunk;
	unsigned first, blocks;
};

static inline uint64_t chain_volume_key(const struct ash_map_volume *vol)
{
	return vol->vtree ? vol->vtree : vol->node;
}
/* The range-lock key that all handles and layers of a vtree share; 0 if @node is unknown. */
uint64_t chain_lock_key(const struct sds *s, uint64_t node);
/* Whether a thick volume reads through @layer. */
bool chain_is_thick(const struct sds *s, const struct ash_map_layer *layer);
/* The sds_store_kind that writes zero marks: without an extent, once the cluster allows it. */
uint8_t chain_marks_kind(const struct sds *s);
/* Whether the device's label is new enough for it to change layers of a run. */
bool chain_may_merge(const struct sds_dev *dev, uint64_t merge_since);

/* Whether the layer itself has any of the blocks. */
bool chain_layer_has(const struct chain_span *span, uint64_t layer);
/* The same for a single node: the layer's overlay, or its twin. */
bool chain_node_has(const struct chain_span *span, uint64_t node);
/* What reading the blocks of a node costs. A small chunk reads only its cells. */
uint32_t chain_read_bytes(const struct chain_span *span, uint64_t node);
/* The blocks of the layer's stub that its overlay does not hide. Return: there are any. */
bool chain_stub_shows(const struct sds_store *store, uint64_t layer, uint64_t chunk,
		      uint64_t ret_blocks[ASH_CHUNK_BLOCKS / 64]);
/* The states seen from @top (may be NULL) down to, but without, the layer @stop (0: all). */
void chain_resolve(const struct chain_span *span, const struct ash_map_layer *top, uint64_t stop,
		   uint8_t *ret_states);

/* The following need an operation that holds its lock and serves its PG. */

struct chain_span chain_span_of(const struct sds_op *op, unsigned first, unsigned blocks);
/* Picks the layer that a client's change goes to. */
void chain_choose_target(struct sds_op *op);
/* Whether clearing these blocks in the target would expose data or bad blocks of an ancestor. */
bool chain_needs_zero_marks(const struct sds_op *op, unsigned first, unsigned blocks);
/* Whether the target's own stub has any of these blocks, hidden or not. */
bool chain_target_is_sealed(const struct sds_op *op, unsigned first, unsigned blocks);
/* The layer that supplies block @first. Shortens *@blocks to what it supplies. 0: deleted. */
uint64_t chain_source(const struct sds_op *op, uint16_t first, uint16_t *blocks);
/* Fills op->sources with the layer of each block of the operation. Return: false if deleted. */
bool chain_sources(struct sds_op *op);
/*
 * The newest layer below @above whose stub supplies some of the blocks, and which those are.
 * Return: 1; 0, there is none; -ESTALE, the volume is deleted.
 */
int chain_next_stub(const struct sds_op *op, unsigned first, unsigned blocks, uint64_t above,
		    uint64_t *ret_layer, uint64_t ret_blocks[ASH_CHUNK_BLOCKS / 64]);
/* Fills op->state with the reply to STATUS or DIFF. Return: enum ash_status. */
uint16_t chain_status(struct sds_op *op);
/* Visits the layers in which LIST must look, while @visit agrees. Return: enum ash_status. */
uint16_t chain_each_differing(const struct sds_op *op, bool (*visit)(void *arg, uint64_t layer),
			      void *arg);

#endif
