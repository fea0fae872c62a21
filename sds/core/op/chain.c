// SPDX-License-Identifier: MIT
#include "sds/core/op/chain.h"

#include <errno.h>
#include <string.h>

#include "common/base/bitmap.h"
#include "common/base/check.h"
#include "common/base/gate.h"
#include "sds/core/op/op.h"

#define WORDS ASH_BITMAP_WORDS(ASH_CHUNK_BLOCKS)

uint64_t chain_lock_key(const struct sds *s, uint64_t node)
{
	const struct ash_map_volume *vol = ash_map_volume_by_node(s->map, sds_twin_layer(node));
	const struct ash_map_layer *layer;

	if (vol)
		return chain_volume_key(vol);
	layer = ash_map_layer(s->map, sds_twin_layer(node));
	return layer ? layer->vtree : 0;
}

static const struct ash_map_layer *volume_top(const struct sds *s, const struct ash_map_volume *vol)
{
	return vol ? ash_map_layer(s->map, vol->next_layer ? vol->next_layer : vol->layer) : NULL;
}

/* Clients name a handle, and a merge names a layer. */
static const struct ash_map_layer *op_top(const struct sds_op *op)
{
	if (!op->ses)
		return ash_map_layer(op->s->map, op->h.node);
	return volume_top(op->s, ash_map_volume_by_node(op->s->map, op->h.node));
}

static bool reads_through(const struct sds *s, const struct ash_map_volume *vol,
			  const struct ash_map_layer *layer)
{
	for (const struct ash_map_layer *l = volume_top(s, vol); l; l = l->parent)
		if (l == layer)
			return true;
	return false;
}

/* The definition, for the assertion. */
static bool has_thick_reader(const struct sds *s, const struct ash_map_layer *layer)
{
	const struct ash_map_volume *vol = NULL;

	while ((vol = ash_map_next_volume(s->map, vol ? vol->id : 0)))
		if (!vol->thin && reads_through(s, vol, layer))
			return true;
	return false;
}

bool chain_is_thick(const struct sds *s, const struct ash_map_layer *layer)
{
	const struct thick_volume *t;

	if (!layer->thick)
		return false;
	t = thick_volumes_of(&s->thick_volumes, layer->vtree);
	while (t && !reads_through(s, ash_map_volume(s->map, t->id), layer))
		t = t->next;
	ASH_ASSERT_SLOW((t != NULL) == has_thick_reader(s, layer));
	return t;
}

uint8_t chain_marks_kind(const struct sds *s)
{
	return ash_map_features(s->map) & ASH_GATE_LAYER_RECLAIM ? SDS_STORE_MASK : SDS_STORE_ZERO;
}

/* Otherwise an outdated MDM could pass recovery and bring back a snapshot that was overwritten. */
bool chain_may_merge(const struct sds_dev *dev, uint64_t merge_since)
{
	return sds_store_label(dev->store)->durable_map_version >= merge_since;
}

/* ------------------------------------------------------------ block states */

struct chain_span chain_span_of(const struct sds_op *op, unsigned first, unsigned blocks)
{
	return (struct chain_span){op->dev->store, op->chunk, first, blocks};
}

static bool stub_blocks(const struct sds_store *store, uint64_t layer, uint64_t chunk,
			uint64_t *ret_blocks)
{
	return sds_store_has_stubs(store) &&
	       sds_store_present(store, sds_twin(layer), chunk, ret_blocks);
}

static bool get_states(const struct chain_span *span, uint64_t layer, uint8_t *ret_states)
{
	bool found = sds_store_states(span->store, layer, span->chunk, span->first, span->blocks,
				      ret_states);
	uint64_t sealed[WORDS];

	if (!stub_blocks(span->store, layer, span->chunk, sealed))
		return found;
	if (!found)
		memset(ret_states, ASH_BLK_INHERIT, span->blocks);
	for (unsigned i = 0; i < span->blocks; i++)
		if (ret_states[i] == ASH_BLK_INHERIT && ash_bit_get(sealed, span->first + i))
			ret_states[i] = ASH_BLK_DATA;
	return true;
}

static bool get_present(const struct sds_store *store, uint64_t layer, uint64_t chunk,
			uint64_t *ret_blocks)
{
	bool found = sds_store_present(store, layer, chunk, ret_blocks);
	uint64_t sealed[WORDS];

	if (!stub_blocks(store, layer, chunk, sealed))
		return found;
	for (unsigned w = 0; w < WORDS; w++)
		ret_blocks[w] = sealed[w] | (found ? ret_blocks[w] : 0);
	return true;
}

bool chain_stub_shows(const struct sds_store *store, uint64_t layer, uint64_t chunk,
		      uint64_t ret_blocks[WORDS])
{
	uint64_t overlay[WORDS], any = 0;

	if (!stub_blocks(store, layer, chunk, ret_blocks)) {
		memset(ret_blocks, 0, sizeof(overlay));
		return false;
	}
	if (!sds_store_present(store, layer, chunk, overlay))
		return true;
	for (unsigned w = 0; w < WORDS; w++)
		any |= ret_blocks[w] &= ~overlay[w];
	return any;
}

static bool reads_as_zeros(uint8_t state)
{
	return state == ASH_BLK_INHERIT || state == ASH_BLK_ZERO;
}

uint32_t chain_read_bytes(const struct chain_span *span, uint64_t node)
{
	uint8_t states[ASH_CHUNK_BLOCKS];
	struct sds_chunk_info info;
	uint32_t blocks = 0;

	if (!sds_store_lookup(span->store, node, span->chunk, &info) || !info.small)
		return span->blocks * ASH_BLOCK_BYTES;
	sds_store_states(span->store, node, span->chunk, span->first, span->blocks, states);
	for (unsigned i = 0; i < span->blocks; i++)
		blocks += states[i] == ASH_BLK_DATA;
	return blocks * ASH_BLOCK_BYTES;
}

bool chain_node_has(const struct chain_span *span, uint64_t node)
{
	uint64_t present[WORDS];

	if ((sds_is_twin(node) && !sds_store_has_stubs(span->store)) ||
	    !sds_store_present(span->store, node, span->chunk, present))
		return false;
	for (unsigned i = 0; i < span->blocks; i++)
		if (ash_bit_get(present, span->first + i))
			return true;
	return false;
}

bool chain_layer_has(const struct chain_span *span, uint64_t layer)
{
	return chain_node_has(span, layer) || chain_node_has(span, sds_twin(layer));
}

void chain_resolve(const struct chain_span *span, const struct ash_map_layer *top, uint64_t stop,
		   uint8_t *ret_states)
{
	uint8_t states[ASH_CHUNK_BLOCKS];

	memset(ret_states, ASH_BLK_INHERIT, span->blocks);
	for (const struct ash_map_layer *l = top; l && l->id > stop; l = l->parent) {
		if (!get_states(span, l->id, states))
			continue;
		for (unsigned i = 0; i < span->blocks; i++)
			if (ret_states[i] == ASH_BLK_INHERIT)
				ret_states[i] = states[i];
	}
}

uint64_t chain_source(const struct sds_op *op, uint16_t first, uint16_t *blocks)
{
	struct chain_span span = chain_span_of(op, first, *blocks);
	const struct ash_map_layer *l = op_top(op);
	uint8_t states[ASH_CHUNK_BLOCKS];

	for (; l && l->parent_id; l = l->parent) {
		unsigned same = 1;
		bool inherits;

		if (!get_states(&span, l->id, states))
			continue;
		inherits = states[0] == ASH_BLK_INHERIT;
		while (same < span.blocks && (states[same] == ASH_BLK_INHERIT) == inherits)
			same++;
		span.blocks = same;
		if (!inherits)
			break;
	}
	*blocks = (uint16_t)span.blocks;
	return l ? l->id : 0;
}

bool chain_sources(struct sds_op *op)
{
	uint64_t left[ASH_CHUNK_BLOCKS / 64] = {0}, present[ASH_CHUNK_BLOCKS / 64];
	const struct ash_map_layer *l = op_top(op);

	ash_bits_assign(left, op->first, op->blocks, true);
	for (; l; l = l->parent) {
		if (!l->parent_id)
			memset(present, 0xff, sizeof(present));
		else if (!get_present(op->dev->store, l->id, op->chunk, present))
			continue;
		for (unsigned w = 0; w < ASH_CHUNK_BLOCKS / 64; w++) {
			for (uint64_t bits = present[w] & left[w]; bits; bits &= bits - 1)
				op->sources[w * 64 + (unsigned)__builtin_ctzll(bits) - op->first] =
					l->id;
			left[w] &= ~present[w];
		}
		if (!l->parent_id)
			return true;
	}
	return false;
}

static bool stub_shows_any(const struct sds_op *op, uint64_t layer, const uint64_t *wanted,
			   uint64_t *ret_blocks)
{
	uint64_t any = 0;

	chain_stub_shows(op->dev->store, layer, op->chunk, ret_blocks);
	for (unsigned w = 0; w < WORDS; w++)
		any |= ret_blocks[w] &= wanted[w];
	return any;
}

int chain_next_stub(const struct sds_op *op, unsigned first, unsigned blocks, uint64_t above,
		    uint64_t *ret_layer, uint64_t ret_blocks[WORDS])
{
	uint64_t left[WORDS] = {0}, present[WORDS];

	ash_bits_assign(left, first, blocks, true);
	if (!op->layered) {
		*ret_layer = op->h.node;
		return op->h.node < above && stub_shows_any(op, op->h.node, left, ret_blocks);
	}
	for (const struct ash_map_layer *l = op_top(op); l; l = l->parent) {
		uint64_t any = 0;

		if (get_present(op->dev->store, l->id, op->chunk, present)) {
			if (l->id < above && stub_shows_any(op, l->id, left, ret_blocks)) {
				*ret_layer = l->id;
				return 1;
			}
			for (unsigned w = 0; w < WORDS; w++)
				any |= left[w] &= ~present[w];
			if (!any)
				return 0;
		}
		if (!l->parent_id)
			return 0;
	}
	return -ESTALE;
}

/* ------------------------------------------------------------ changes */

/*
 * A merging head must drain, so a change goes to the oldest layer of the run, unless a newer one
 * would hide it or already has the extent that the oldest lacks.
 */
static uint64_t target_in_run(const struct sds_op *op, const struct ash_map_layer *head)
{
	struct chain_span span = chain_span_of(op, op->first, op->blocks);
	struct sds_chunk_info info;
	uint64_t allocated = 0;

	for (const struct ash_map_layer *l = head; l && l->id > head->merge_into; l = l->parent) {
		if (chain_node_has(&span, sds_twin(l->id)) && ASH_RULE(STUB_SHADOW))
			return l->id;
		if (!sds_store_lookup(span.store, l->id, span.chunk, &info))
			continue;
		if (chain_node_has(&span, l->id) && ASH_RULE(MERGE_SHADOW))
			return l->id;
		if (info.bytes == ASH_CHUNK_BYTES)
			allocated = l->id;
	}
	if (allocated && (!sds_store_lookup(span.store, head->merge_into, span.chunk, &info) ||
			  info.bytes < ASH_CHUNK_BYTES))
		return allocated;
	return head->merge_into;
}

void chain_choose_target(struct sds_op *op)
{
	const struct ash_map_volume *vol = ash_map_volume_by_node(op->s->map, op->h.node);
	const struct ash_map_layer *head = vol ? ash_map_layer(op->s->map, vol->layer) : NULL;

	if (head && head->merge_into && chain_may_merge(op->dev, head->merge_since) &&
	    ASH_RULE(MERGE_ROUTE))
		op->target = target_in_run(op, head);
	else if (vol)
		op->target = vol->layer;
	op->layer = op->target;
}

bool chain_needs_zero_marks(const struct sds_op *op, unsigned first, unsigned blocks)
{
	const struct ash_map_layer *target = ash_map_layer(op->s->map, op->target);
	struct chain_span span = chain_span_of(op, first, blocks);
	uint8_t states[ASH_CHUNK_BLOCKS];

	if (!target || !ASH_RULE(LAYER_DISCARD))
		return false;
	chain_resolve(&span, target->parent, 0, states);
	for (unsigned i = 0; i < blocks; i++)
		if (!reads_as_zeros(states[i]))
			return true;
	return false;
}

bool chain_target_is_sealed(const struct sds_op *op, unsigned first, unsigned blocks)
{
	struct chain_span span = chain_span_of(op, first, blocks);

	return chain_node_has(&span, sds_twin(op->target ? op->target : op->h.node));
}

/* ------------------------------------------------------------ STATUS and DIFF */

/* Ids fall towards the root. */
static uint64_t common_ancestor(const struct ash_map_layer *a, const struct ash_map_layer *b)
{
	while (a && b && a != b) {
		if (a->id > b->id)
			a = a->parent;
		else
			b = b->parent;
	}
	return a && b ? a->id : 0;
}

static uint16_t find_base(const struct sds_op *op, const struct ash_map_layer **ret_base,
			  uint64_t *ret_ancestor)
{
	struct sds *s = op->s;
	uint64_t handle = op->h.place_version;

	if (!ash_map_mapping(s->map, handle, op->sender->id)) {
		mdm_want_map(s);
		return ASH_ST_BEHIND;
	}
	*ret_base = volume_top(s, ash_map_volume_by_node(s->map, handle));
	*ret_ancestor = common_ancestor(op_top(op), *ret_base);
	return *ret_ancestor ? ASH_ST_OK : ASH_ST_INVALID;
}

uint16_t chain_each_differing(const struct sds_op *op, bool (*visit)(void *arg, uint64_t layer),
			      void *arg)
{
	const struct ash_map_layer *tops[2] = {op_top(op), NULL};
	uint64_t ancestor = 0;
	uint16_t status = ASH_ST_OK;

	if (op->h.place_version == op->h.node)
		return ASH_ST_OK;
	if (op->h.place_version)
		status = find_base(op, &tops[1], &ancestor);
	else if (!tops[0]) /* a volume without snapshots has no layer object */
		return visit(arg, op->h.node) ? ASH_ST_OK : ASH_ST_INVALID;
	for (size_t i = 0; i < 2 && !status; i++)
		for (const struct ash_map_layer *l = tops[i]; l && l->id > ancestor; l = l->parent)
			if (!visit(arg, l->id))
				return ASH_ST_INVALID;
	return status;
}

/* Both paths from the common ancestor count: the base may have changes that a revert has undone. */
static uint16_t diff(struct sds_op *op, const struct chain_span *span)
{
	struct sds *s = op->s;
	const struct ash_map_layer *top = op_top(op), *base = NULL;
	uint8_t ours[ASH_CHUNK_BLOCKS], theirs[ASH_CHUNK_BLOCKS], shared[ASH_CHUNK_BLOCKS];
	uint64_t ancestor = 0;
	uint16_t status = find_base(op, &base, &ancestor);

	if (status)
		return status;
	chain_resolve(span, top, ancestor, ours);
	chain_resolve(span, base, ancestor, theirs);
	chain_resolve(span, ash_map_layer(s->map, ancestor), 0, shared);
	for (unsigned i = 0; i < span->blocks; i++) {
		uint8_t now = ours[i] == ASH_BLK_INHERIT ? shared[i] : ours[i];
		uint8_t before = theirs[i] == ASH_BLK_INHERIT ? shared[i] : theirs[i];

		if (reads_as_zeros(now))
			op->state[i] = reads_as_zeros(before) ? ASH_BLK_INHERIT : ASH_BLK_ZERO;
		else if (ours[i] == ASH_BLK_INHERIT && theirs[i] == ASH_BLK_INHERIT)
			op->state[i] = ASH_BLK_INHERIT;
		else
			op->state[i] = now;
	}
	return ASH_ST_OK;
}

uint16_t chain_status(struct sds_op *op)
{
	struct chain_span span = chain_span_of(op, op->first, op->blocks);

	if (op->h.op == ASH_OP_DIFF)
		return diff(op, &span);
	if (op->layered)
		chain_resolve(&span, op_top(op), 0, op->state);
	else if (!get_states(&span, op->h.node, op->state))
		memset(op->state, ASH_BLK_INHERIT, op->blocks);
	return ASH_ST_OK;
}
