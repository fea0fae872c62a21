// SPDX-License-Identifier: MIT
/*
 * Mark tables: room for the entries of chunks that have only zero marks, so that a discard under a
 * snapshot takes 128 bytes instead of an extent. A table is an extent, which is zeroed before the
 * journal names it and is never freed. Its entries are journalled and checkpointed like all others.
 */
#include <stdlib.h>

#include "sds/core/store/store_int.h"

#define MARKS_MAX (1U << 30)
#define GROW_ENTRIES 256U /* step of sds_marks.high; whole table blocks */
#define RETRY_NS 10000000000ULL

/* One entry per extent, so that everything on the device can be discarded under a snapshot. */
int sds_marks_init(struct sds_store *s)
{
	struct sds_marks *m = &s->marks;
	uint32_t tables = (sds_min(s->extents, MARKS_MAX) - 1) / SDS_MARK_TABLE_ENTRIES + 1;

	m->base = (uint32_t)(s->label.geo.table_blocks * SDS_ENTRIES_PER_BLOCK);
	m->capacity = tables * SDS_MARK_TABLE_ENTRIES;
	m->adding = SDS_NONE;
	m->table = malloc(tables * sizeof(*m->table));
	m->free = malloc((size_t)m->capacity * sizeof(*m->free));
	if (!m->table || !m->free)
		return -ENOMEM;
	for (uint32_t i = 0; i < tables; i++)
		m->table[i] = SDS_NONE;
	return 0;
}

void sds_marks_done(struct sds_store *s)
{
	free(s->marks.table);
	free(s->marks.free);
	free(s->marks.zeros);
	ash_htab_done(&s->marks.nodes);
}

/* ------------------------------------------------------------ table blocks */

uint64_t sds_table_offset(const struct sds_store *s, uint32_t block)
{
	const struct sds_geo *geo = &s->label.geo;

	if (block < geo->table_blocks)
		return geo->table_offset + (uint64_t)block * ASH_BLOCK_BYTES;
	block -= (uint32_t)geo->table_blocks;
	return sds_data_offset(s, s->marks.table[block / SDS_MARK_TABLE_BLOCKS],
			       block % SDS_MARK_TABLE_BLOCKS);
}

uint32_t sds_table_run_end(const struct sds_store *s, uint32_t block)
{
	uint32_t first = (uint32_t)s->label.geo.table_blocks;

	if (block < first)
		return first;
	return sds_min(block - (block - first) % SDS_MARK_TABLE_BLOCKS + SDS_MARK_TABLE_BLOCKS,
		       sds_table_end(s));
}

/* ------------------------------------------------------------ entries */

void sds_entry_cover(struct sds_store *s, uint32_t ext)
{
	struct sds_marks *m = &s->marks;

	if (!sds_is_mark(s, ext)) {
		sds_space_cover(s, ext);
		return;
	}
	for (; m->base + m->high <= ext || m->high % GROW_ENTRIES; m->high++)
		s->ext[m->base + m->high].slot = s->ext[m->base + m->high].page = SDS_NONE;
}

uint32_t sds_marks_take(struct sds_store *s, uint64_t node, uint64_t chunk)
{
	struct sds_marks *m = &s->marks;
	uint32_t ext;

	if (!m->free_count) {
		uint32_t first = m->base + m->high;

		sds_entry_cover(s, first);
		for (ext = m->base + m->high; ext > first; ext--)
			m->free[m->free_count++] = ext - 1;
	}
	ext = m->free[--m->free_count];
	s->ext[ext].e = (struct sds_entry){.node = node, .chunk = chunk, .flags = SDS_EXT_USED};
	sds_node_took(s, ext);
	sds_index_add(s, ext);
	return ext;
}

/* ------------------------------------------------------------ adding a table */

static void zeroed(struct ash_disk_op *d, int result)
{
	struct sds_store *s = d->owner;
	struct sds_marks *m = &s->marks;

	if (sds_io_end(s, &m->io) || sds_io_again(s, &m->io, result))
		return;
	free(m->zeros);
	m->zeros = NULL;
	if (result == -ENODEV)
		sds_fail(s, result, "mark table");
	/* The waiting operations take extents instead, and this one first. */
	if (result) {
		s->free[s->free_count++] = m->adding;
		s->wake_space = true;
		m->adding = SDS_NONE;
		m->retry_ns = s->port->turn_ns + RETRY_NS;
	}
	sds_store_turn(s);
}

static int add_table(struct sds_store *s)
{
	struct sds_marks *m = &s->marks;

	if (m->high == m->capacity || s->port->turn_ns < m->retry_ns || !sds_space_has_any(s))
		return -ENOSPC;
	if (s->discard.inflight && s->discard.done == s->free_count)
		return -EAGAIN; /* the next extent is being discarded */
	if (ASH_RULE(MARK_TABLE_ZERO)) {
		m->zeros = sds_aligned(ASH_CHUNK_BYTES);
		if (!m->zeros)
			return -ENOSPC;
	}
	m->adding = sds_space_pop(s);
	sds_store_note_incompat(s, SDS_INCOMPAT_MARKS);
	if (!m->zeros) {
		sds_kick(s);
		return -EAGAIN;
	}
	memset(m->zeros, 0, ASH_CHUNK_BYTES);
	m->io.d.buf_index = -1;
	sds_io_submit(s, &m->io, ASH_DISK_WRITE, sds_data_offset(s, m->adding, 0), m->zeros,
		      ASH_CHUNK_BYTES, s->disk->write_back, zeroed);
	return -EAGAIN;
}

int sds_marks_check(struct sds_store *s)
{
	const struct sds_marks *m = &s->marks;

	if (m->free_count || m->high < m->tables * SDS_MARK_TABLE_ENTRIES)
		return 0;
	return m->adding == SDS_NONE ? add_table(s) : -EAGAIN;
}

/* The records of the table's entries follow this one, so none of them counts without it. */
void sds_marks_run(struct sds_store *s)
{
	struct sds_marks *m = &s->marks;

	if (m->adding == SDS_NONE || m->zeros ||
	    !sds_journal_room(s, SDS_J_PEER, sds_jrec_entry_bytes(0)))
		return;
	s->ext[m->adding].e = (struct sds_entry){.chunk = m->tables, .flags = SDS_EXT_MARK_TABLE};
	sds_journal_entry(s, 0, m->adding, 0, 0, NULL, NULL);
	m->table[m->tables++] = m->adding;
	m->adding = SDS_NONE;
}

/* ------------------------------------------------------------ recovery */

void sds_marks_note_table(struct sds_store *s, uint32_t ext)
{
	const struct sds_entry *e = &s->ext[ext].e;
	struct sds_marks *m = &s->marks;

	if (e->flags != SDS_EXT_MARK_TABLE || sds_is_mark(s, ext) ||
	    e->chunk >= m->capacity / SDS_MARK_TABLE_ENTRIES)
		return;
	m->table[e->chunk] = ext;
	if (m->tables <= e->chunk)
		m->tables = (uint32_t)e->chunk + 1;
}

bool sds_marks_complete(const struct sds_store *s)
{
	const struct sds_marks *m = &s->marks;

	for (uint32_t i = 0; i < m->tables; i++)
		if (m->table[i] == SDS_NONE || s->ext[m->table[i]].e.flags != SDS_EXT_MARK_TABLE ||
		    s->ext[m->table[i]].e.chunk != i)
			return false;
	return m->high <= m->tables * SDS_MARK_TABLE_ENTRIES;
}
