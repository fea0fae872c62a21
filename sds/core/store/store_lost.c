// SPDX-License-Identifier: MIT
/* The label's sample of the blocks that no replica could supply. It only feeds the health report.
 */
#include <string.h>

#include "sds/core/store/store_int.h"

static void remove_entry(struct sds_store *s, unsigned i)
{
	struct sds_lost *lost = &s->label.label.lost;

	lost->count--;
	memmove(&lost->entry[i], &lost->entry[i + 1], (lost->count - i) * sizeof(lost->entry[0]));
	sds_label_soon(s);
}

static unsigned entries_of(const struct sds_lost *lost, uint64_t node)
{
	unsigned count = 0;

	for (unsigned i = 0; i < lost->count; i++)
		count += lost->entry[i].node == node;
	return count;
}

/* One heavily damaged volume must not hide the others. Return: an entry is free. */
static bool make_room(struct sds_store *s, uint64_t node)
{
	const struct sds_lost *lost = sds_store_review_lost(s);

	if (lost->count < SDS_LOST_MAX)
		return true;
	if (entries_of(lost, node))
		return false;
	for (unsigned i = lost->count; i-- > 0;) {
		if (entries_of(lost, lost->entry[i].node) > 1) {
			remove_entry(s, i);
			return true;
		}
	}
	return false;
}

void sds_store_note_lost(struct sds_store *s, uint64_t node, uint64_t chunk, unsigned block)
{
	struct sds_lost_block found = {node, chunk * ASH_CHUNK_BLOCKS + block};
	struct sds_lost *lost = &s->label.label.lost;

	for (unsigned i = 0; i < lost->count; i++)
		if (lost->entry[i].node == node && lost->entry[i].block == found.block)
			return;
	if (!make_room(s, node))
		return;
	lost->entry[lost->count++] = found;
	sds_label_soon(s);
}

void sds_lost_clear(struct sds_store *s, const struct sds_store_op *op)
{
	const struct sds_lost *lost = &s->label.label.lost;
	uint64_t first = op->chunk * ASH_CHUNK_BLOCKS + op->first_block;

	for (unsigned i = lost->count; i-- > 0;)
		if (lost->entry[i].node == op->node && lost->entry[i].block - first < op->blocks)
			remove_entry(s, i);
}

void sds_store_note_intact(struct sds_store *s, uint64_t node, uint64_t chunk, unsigned block)
{
	if (s->label.label.lost.count)
		sds_lost_clear(s, &(struct sds_store_op){.node = node,
							 .chunk = chunk,
							 .first_block = (uint16_t)block,
							 .blocks = 1});
}

static uint8_t state_in(const struct sds_store *s, uint64_t node, uint64_t block)
{
	uint8_t state = ASH_BLK_INHERIT;

	sds_store_states(s, node, block / ASH_CHUNK_BLOCKS, block % ASH_CHUNK_BLOCKS, 1, &state);
	return state;
}

static bool is_stored(const struct sds_store *s, const struct sds_lost_block *lost)
{
	uint8_t state = state_in(s, lost->node, lost->block);

	if (sds_is_twin(lost->node) &&
	    state_in(s, sds_twin_layer(lost->node), lost->block) != ASH_BLK_INHERIT)
		return false; /* the overlay hides it */
	return state == ASH_BLK_DATA || state == ASH_BLK_BAD;
}

const struct sds_lost *sds_store_review_lost(struct sds_store *s)
{
	const struct sds_lost *lost = &s->label.label.lost;

	for (unsigned i = lost->count; i-- > 0;)
		if (!is_stored(s, &lost->entry[i]))
			remove_entry(s, i);
	return lost;
}
