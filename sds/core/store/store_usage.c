// SPDX-License-Identifier: MIT
#include "sds/core/store/store_usage.h"

#include "sds/core/store/small_int.h"

void sds_store_set_bookkeeper(struct sds_store *s, const struct sds_bookkeeper *keeper, void *arg)
{
	s->keeper = keeper;
	s->keeper_arg = arg;
}

void sds_usage_count(struct sds_store *s, uint32_t ext, unsigned blocks, int sign)
{
	const struct sds_entry *e = &s->ext[ext].e;
	struct sds_entry_use use = {sds_twin_layer(e->node), e->chunk, blocks, NULL};
	struct sds_stub stub;

	if (!s->keeper || s->closing) /* the owner has released a closing store */
		return;
	if (sds_is_twin(e->node)) {
		sds_stub_from_entry(e, &stub);
		use.stub = &stub;
	}
	if (sign > 0)
		s->tags[ext] = s->keeper->file(s->keeper_arg, &use);
	if (s->tags[ext])
		s->keeper->count(s->keeper_arg, s->tags[ext], &use, sign);
	if (sign < 0)
		s->tags[ext] = 0;
}

static void refile(struct sds_store *s, uint32_t ext)
{
	unsigned blocks = sds_is_mark(s, ext) ? 0 : ASH_CHUNK_BLOCKS;
	struct sds_small small;

	if (sds_is_small(s, ext)) {
		sds_small_load(s, ext, &small);
		blocks = small.counted;
	} else if (!blocks && !sds_is_twin(s->ext[ext].e.node)) {
		return;
	}
	sds_usage_count(s, ext, blocks, -1);
	sds_usage_count(s, ext, blocks, 1);
}

bool sds_store_refile(struct sds_store *s, uint64_t *cursor, unsigned *look)
{
	for (; *look; --*look, ++*cursor) {
		*cursor = sds_entry_from(s, *cursor);
		if (*cursor >= sds_entries_end(s))
			return true;
		if (s->ext[*cursor].e.flags & SDS_EXT_USED)
			refile(s, (uint32_t)*cursor);
	}
	return false;
}

uint64_t sds_store_blocks_of(const struct sds_store *s, uint64_t node)
{
	return sds_store_extents_of(s, node) * ASH_CHUNK_BLOCKS + sds_small_cells_of(s, node);
}

uint64_t sds_store_weight(const struct sds_store *s)
{
	return (uint64_t)s->used * ASH_CHUNK_BLOCKS + s->smalls->cells + s->stubs;
}

uint64_t sds_store_reserved(const struct sds_store *s)
{
	return s->held - s->held_promised;
}
