// SPDX-License-Identifier: MIT
/* Blocks whose only current copy a write-back cache has lost, or cannot write back. */
#include "common/base/bitmap.h"
#include "sds/core/store/store_int.h"

static void checkpoint(struct sds_store *s)
{
	if (!s->ck.target)
		sds_ckpt_start_all(s);
}

static bool journal_stranded(struct sds_store *s, uint64_t position)
{
	const struct sds_journal *j = &s->j;
	uint64_t ahead = (position + j->blocks - j->durable_tail % j->blocks) % j->blocks;

	if (j->durable_tail + ahead >= j->next_seq)
		return true;
	checkpoint(s);
	return false;
}

static bool table_stranded(struct sds_store *s, uint32_t block)
{
	uint32_t first = block * SDS_ENTRIES_PER_BLOCK;

	if (first < s->marks.base ? first >= s->high
				  : sds_block_from(s, block) != block || block >= sds_table_end(s))
		return true;
	sds_table_dirty(s, first);
	checkpoint(s);
	return false;
}

/* Without the page its blocks are unverified, as after any damage to it. */
static bool page_stranded(struct sds_store *s, uint32_t ext)
{
	struct sds_page *page = ext < s->high ? sds_page_of(s, ext) : NULL;

	if (!page || page->state != SDS_PAGE_LOADED)
		return true;
	sds_page_rewrite(s, page);
	return false;
}

void sds_stranded_note_chunk(struct sds_store *s, uint64_t node, uint64_t chunk)
{
	for (unsigned i = 0; i < s->stranded_count; i++)
		if (s->stranded[i].node == node && s->stranded[i].chunk == chunk)
			return;
	if (s->stranded_count == SDS_STRANDED_MAX)
		return; /* the cache reports it again */
	s->stranded[s->stranded_count].node = node;
	s->stranded[s->stranded_count++].chunk = chunk;
}

static bool holds_table(const struct sds_store *s, uint32_t ext)
{
	return s->ext[ext].e.flags & (SDS_EXT_MARK_TABLE | SDS_EXT_SHARD_TABLE);
}

static bool holds_cell(const struct sds_store *s, uint32_t ext, unsigned block)
{
	return (s->ext[ext].e.flags & SDS_EXT_SHARED) && ash_bit_get(s->ext[ext].e.lo, block);
}

static bool holds_shard(const struct sds_store *s, uint32_t ext, unsigned block)
{
	return (s->ext[ext].e.flags & (SDS_EXT_PACK | SDS_EXT_SHARED)) == SDS_EXT_PACK &&
	       ash_bit_get(s->ext[ext].e.lo, block);
}

static bool data_stranded(struct sds_store *s, uint32_t ext, unsigned block)
{
	const struct sds_ext *e = &s->ext[ext];

	if (ext >= s->high)
		return true;
	if (holds_table(s, ext)) {
		uint32_t base = e->e.flags == SDS_EXT_MARK_TABLE ? s->marks.base : SDS_JREC_SHARD;

		return table_stranded(s, (uint32_t)(base / SDS_ENTRIES_PER_BLOCK +
						    e->e.chunk * SDS_MARK_TABLE_BLOCKS + block));
	}
	if (holds_cell(s, ext, block)) {
		sds_tidy_rescue(s, ext, block, false);
		return false;
	}
	if (holds_shard(s, ext, block)) {
		sds_compact_rescue(s, ext, block);
		return false;
	}
	if ((e->e.flags & SDS_EXT_USED) && sds_entry_state(&e->e, block) == ASH_BLK_DATA) {
		sds_health_damaged(&s->health, ext, block);
		sds_stranded_note_chunk(s, e->e.node, e->e.chunk);
		return false;
	}
	/* Until the change is durable, a recovery could find the block in use. */
	return !e->io && !e->freeing;
}

bool sds_store_stranded(struct sds_store *s, uint64_t offset)
{
	const struct sds_geo *g = &s->label.geo;
	uint64_t journal = (offset - g->journal_offset) / ASH_BLOCK_BYTES;
	uint64_t table = (offset - g->table_offset) / ASH_BLOCK_BYTES;
	uint64_t page = (offset - g->csum_offset) / ASH_BLOCK_BYTES;
	uint64_t data = (offset - g->data_offset) / ASH_BLOCK_BYTES;

	if (s->failed || s->closing)
		return false;
	if (journal < g->journal_blocks)
		return journal_stranded(s, journal);
	if (table < g->table_blocks)
		return table_stranded(s, (uint32_t)table);
	if (page < g->extents)
		return page_stranded(s, (uint32_t)page);
	if (data / ASH_CHUNK_BLOCKS < g->extents)
		return data_stranded(s, (uint32_t)(data / ASH_CHUNK_BLOCKS),
				     data % ASH_CHUNK_BLOCKS);
	return true;
}

enum sds_refused sds_store_refused(struct sds_store *s, uint64_t offset)
{
	uint64_t data = (offset - s->label.geo.data_offset) / ASH_BLOCK_BYTES;
	uint32_t ext = (uint32_t)(data / ASH_CHUNK_BLOCKS);

	if (s->failed || s->closing || sds_store_is_metadata(s, offset) || holds_table(s, ext))
		return SDS_REFUSED_STAYS;
	if (holds_cell(s, ext, data % ASH_CHUNK_BLOCKS))
		sds_tidy_rescue(s, ext, data % ASH_CHUNK_BLOCKS, true);
	if (holds_shard(s, ext, data % ASH_CHUNK_BLOCKS))
		sds_pack_retire(s, ext, data % ASH_CHUNK_BLOCKS);
	if (ext < s->high && (s->ext[ext].e.flags & SDS_EXT_USED) &&
	    sds_entry_state(&s->ext[ext].e, data % ASH_CHUNK_BLOCKS) == ASH_BLK_DATA)
		sds_ill(s, SDS_ILL_WRITE, ext, data % ASH_CHUNK_BLOCKS);
	return data_stranded(s, ext, data % ASH_CHUNK_BLOCKS) ? SDS_REFUSED_UNUSED
							      : SDS_REFUSED_MOVES;
}

bool sds_store_take_stranded(struct sds_store *s, uint64_t *ret_node, uint64_t *ret_chunk)
{
	if (!s->stranded_count)
		return false;
	s->stranded_count--;
	*ret_node = s->stranded[s->stranded_count].node;
	*ret_chunk = s->stranded[s->stranded_count].chunk;
	return true;
}
