// SPDX-License-Identifier: MIT
/*
 * Recovery of a disk on which unknown blocks are stale, because its metadata is damaged or a
 * write-back cache has lost part of its table.
 *
 * A stale data block may hold what a former owner of its extent wrote, and a stale entry may name
 * such an owner. So a block is kept only if it matches a checksum of its own chunk, from its page
 * or the journal. The others are marked bad at once: a checksum alone would not protect them after
 * the next crash.
 */
#include "common/base/bitmap.h"
#include "common/base/crc.h"
#include "common/base/log.h"
#include "sds/core/store/recovery_int.h"

void sds_store_salvage(struct sds_store *s)
{
	s->recovery->salvage = true;
}

/* ------------------------------------------------------------ journalled checksums */

/*
 * A run of checksums names only its extent. It counts from the entry's birth to the last record
 * that names the entry's chunk, and beyond until two blocks are missing: a change of owner takes a
 * free record and, in a later block, an allocation.
 */
void sds_salvage_note_record(struct sds_store *s, const struct sds_jrec *rec)
{
	const struct sds_entry *e = &s->ext[rec->ext].e;
	bool owner = e->node == rec->entry.node && e->chunk == rec->entry.chunk &&
		     (rec->type == SDS_JREC_HOT || e->birth == rec->entry.birth);

	s->recovery->named[rec->ext] = owner ? 1 + s->recovery->missing : 0;
}

bool sds_salvage_doubts_owner(const struct sds_store *s, uint32_t ext)
{
	const struct sds_recovery *r = s->recovery;

	return r->named[ext] && r->missing > r->named[ext];
}

static void take_journalled(struct sds_store *s, uint32_t ext)
{
	struct sds_recovery *r = s->recovery;
	struct sds_page page = {.ext = ext};

	if (!r->named[ext])
		sds_sums_forget(s, ext);
	if (s->recovered.newest[ext])
		r->hot[ext] = UINT32_MAX; /* the record that says so may be lost */
	sds_sums_merge(s, &page, s->ext[ext].e.birth);
	memcpy(r->check.journalled, page.crc, sizeof(page.crc));
}

/* ------------------------------------------------------------ entries */

static void set_free(struct sds_entry *e)
{
	if (e->flags & SDS_EXT_SMALL)
		sds_entry_forget(e);
	e->flags = 0;
}

static void unindex(struct sds_store *s, uint32_t ext)
{
	sds_index_remove(s, ext);
	sds_node_gave(s, ext);
	s->stats.unsettled--;
	set_free(&s->ext[ext].e);
	if (sds_is_mark(s, ext))
		s->marks.free[s->marks.free_count++] = ext;
	else
		s->free[s->free_count++] = ext;
}

void sds_salvage_yield(struct sds_store *s, uint32_t ext, uint64_t seq)
{
	if (!(s->ext[ext].e.flags & SDS_EXT_USED) || s->ext[ext].e.seq >= seq)
		return;
	sds_sums_forget(s, ext);
	unindex(s, ext);
}

static bool take_damaged(struct sds_store *s, uint32_t ext)
{
	struct sds_tblock *block = sds_tblock_of(s, ext);

	if (!(block->damaged & sds_entry_bit(ext)))
		return false;
	block->damaged &= ~sds_entry_bit(ext);
	block->changed = true;
	return true;
}

/* A shard whose blocks have another owner stays as a lost one, so that its primary hears of it. */
void sds_salvage_shard(struct sds_store *s, uint32_t ext)
{
	static const struct sds_run none[2];
	struct sds_shard *shard = sds_shard_at(s, ext);
	struct sds_tblock *block = sds_tblock_of(s, ext);
	struct sds_run run[2];
	uint32_t other;

	if (take_damaged(s, ext))
		*shard = (struct sds_shard){0};
	if (block->seq >= s->recovery->next_seq)
		s->recovery->next_seq = block->seq + 1;
	if (!shard->seal)
		return;
	block->changed = true;
	sds_shard_runs(shard, run);
	for (unsigned i = 0; i < 2; i++)
		if (run[i].blocks && take_damaged(s, run[i].ext))
			s->ext[run[i].ext].e = (struct sds_entry){0};
	other = sds_shard_find_equal(s, shard);
	if (other != SDS_NONE) {
		if (sds_shard_at(s, other)->gen < shard->gen)
			sds_shard_at(s, other)->gen = shard->gen;
		*shard = (struct sds_shard){0};
	} else if (!sds_pack_can_claim(s, run)) {
		sds_shard_set_runs(shard, none);
	}
}

/* After the check, these are the blocks that a checksum has confirmed. */
static unsigned data_blocks(const struct sds_store *s, uint32_t ext)
{
	const struct sds_entry *e = &s->ext[ext].e;
	struct sds_entry scratch;

	return e->flags & SDS_EXT_USED ? sds_entry_data_blocks(sds_entry_states(e, &scratch)) : 0;
}

/*
 * Of two entries for one chunk, the older one was freed by a record that is lost. If they are of
 * one age, a misdirected write has copied one of them.
 */
static bool supersedes(const struct sds_store *s, uint32_t ext, uint32_t other)
{
	if (s->ext[ext].e.seq != s->ext[other].e.seq)
		return s->ext[ext].e.seq > s->ext[other].e.seq;
	return data_blocks(s, ext) > data_blocks(s, other);
}

void sds_salvage_entry(struct sds_store *s, uint32_t ext)
{
	struct sds_recovery *r = s->recovery;
	struct sds_entry *e = &s->ext[ext].e;
	uint32_t other;

	if (take_damaged(s, ext)) /* its chunk is lost */
		*e = (struct sds_entry){0};
	if (e->seq >= r->next_seq)
		r->next_seq = e->seq + 1;
	if (!(e->flags & SDS_EXT_USED))
		return;
	sds_tblock_of(s, ext)->changed = true;
	e->flags |= SDS_EXT_UNSETTLED;
	e->clean = 0;
	other = sds_index_find(s, e->node, e->chunk);
	if (other != SDS_NONE && supersedes(s, other, ext))
		set_free(e);
	else if (other != SDS_NONE)
		unindex(s, other);
}

/* ------------------------------------------------------------ lost tables */

static unsigned data_blocks_around(const struct sds_store *s, uint32_t ext)
{
	uint32_t first = ext - ext % SDS_ENTRIES_PER_BLOCK;
	unsigned blocks = 0;

	for (uint32_t i = first; i < first + SDS_ENTRIES_PER_BLOCK && i < s->high; i++)
		blocks += data_blocks(s, i);
	return blocks;
}

/* If two entries name one table, the copy is in the table block that has less confirmed data. */
static void claim_table(struct sds_store *s, struct sds_marks *m, uint32_t ext)
{
	uint32_t table = (uint32_t)s->ext[ext].e.chunk, loser = ext;

	if (!sds_marks_has_table(s, m, table) || m->table[table] == ext) {
		m->table[table] = ext;
		return;
	}
	if (data_blocks_around(s, ext) > data_blocks_around(s, m->table[table])) {
		loser = m->table[table];
		m->table[table] = ext;
	}
	s->ext[loser].e.flags = 0;
	sds_tblock_of(s, loser)->changed = true;
}

/* Tables that no entry names any more are left without an extent. */
static void find_tables(struct sds_store *s, struct sds_marks *m)
{
	for (uint32_t ext = 0; ext < s->high; ext++)
		if (s->ext[ext].e.flags == m->flag)
			claim_table(s, m, ext);
	while (m->tables * SDS_MARK_TABLE_ENTRIES < m->high)
		m->tables++;
	for (uint32_t i = 0; i < m->tables; i++) {
		uint32_t first = m->base + i * SDS_MARK_TABLE_ENTRIES;

		if (sds_marks_has_table(s, m, i))
			continue;
		m->table[i] = SDS_NONE;
		sds_entry_cover(s, first + SDS_MARK_TABLE_ENTRIES - 1);
		for (uint32_t block = 0; block < SDS_MARK_TABLE_BLOCKS; block++)
			sds_tblock(s, first / SDS_ENTRIES_PER_BLOCK + block)->changed = true;
	}
}

/* Only the complete index shows which extents are free. Return: false if there are too few. */
static bool place_tables(struct sds_store *s, struct sds_marks *m)
{
	for (uint32_t i = 0; i < m->tables; i++) {
		if (m->table[i] != SDS_NONE)
			continue;
		if (!sds_space_has_any(s))
			return false;
		m->table[i] = sds_space_pop(s);
		s->ext[m->table[i]].e =
			(struct sds_entry){.chunk = i, .seq = 1, .birth = 1, .flags = m->flag};
		sds_tblock_of(s, m->table[i])->changed = true;
	}
	return true;
}

/* ------------------------------------------------------------ data */

static void next_extent(struct sds_store *s);
static void data_read(struct ash_disk_op *d, int result);

static void submit(struct sds_store *s, uint64_t offset, unsigned blocks,
		   void (*done)(struct ash_disk_op *d, int result))
{
	struct sds_recovery *r = s->recovery;

	r->io.d.buf_index = -1;
	sds_io_submit(s, &r->io, ASH_DISK_READ, offset, r->buf, (uint64_t)blocks * ASH_BLOCK_BYTES,
		      false, done);
}

/* NULL if the salvage does not go on. */
static struct sds_store *ended(struct ash_disk_op *d, int result)
{
	struct sds_store *s = d->owner;

	if (sds_io_end(s, sds_io_of(d)))
		return NULL;
	if (!result || result == -EIO)
		return s;
	s->recovery->check.done(s, result);
	return NULL;
}

static void read_data(struct sds_store *s)
{
	struct sds_recovery *r = s->recovery;

	submit(s, sds_data_offset(s, r->check.ext, r->check.block), r->check.count, data_read);
}

/* Return: a checksum confirms the block. One that only the journal has goes into the page. */
static bool confirm(struct sds_recovery *r, const uint8_t *data)
{
	unsigned block = r->check.block;
	uint32_t paged = r->check.page.crc[block], journalled = r->check.journalled[block];

	if (paged && sds_block_matches(paged, data))
		return true;
	if (!journalled || !sds_block_matches(journalled, data))
		return false;
	r->check.page.crc[block] = journalled;
	ash_bit_clear(r->check.page.known, block);
	r->check.page_changed = true;
	return true;
}

static void page_written(struct ash_disk_op *d, int result)
{
	struct sds_store *s = ended(d, result);

	if (!s)
		return;
	s->recovery->check.ext++;
	next_extent(s);
}

/*
 * The old journal ends with this opening. After a crash, another salvage would find no checksum for
 * the blocks that only the journal has confirmed. The page keeps its age, so it gains no trust.
 */
static void write_page(struct sds_store *s)
{
	struct sds_recovery *r = s->recovery;

	sds_csum_encode(&r->check.page, r->buf);
	sds_io_submit(s, &r->io, ASH_DISK_WRITE, sds_csum_offset(s, r->check.ext), r->buf,
		      ASH_BLOCK_BYTES, false, page_written);
}

static void data_read(struct ash_disk_op *d, int result)
{
	struct sds_store *s = ended(d, result);
	struct sds_recovery *r;
	struct sds_entry *e;

	if (!s)
		return;
	r = s->recovery;
	e = &s->ext[r->check.ext].e;
	if (result && r->check.count > 1) {
		r->check.count = 1;
		read_data(s);
		return;
	}
	for (size_t i = 0; i < r->check.count; i++, r->check.block++) {
		if (sds_entry_state(e, r->check.block) != ASH_BLK_DATA ||
		    (!result && confirm(r, r->buf + i * ASH_BLOCK_BYTES)))
			continue;
		sds_entry_set_state(e, r->check.block, ASH_BLK_BAD);
		r->check.bad_blocks++;
	}
	if (r->check.block < ASH_CHUNK_BLOCKS) {
		read_data(s);
	} else if (r->check.page_changed) {
		write_page(s);
	} else {
		r->check.ext++;
		next_extent(s);
	}
}

static void page_read(struct ash_disk_op *d, int result)
{
	struct sds_store *s = ended(d, result);
	const struct sds_entry *e;
	struct sds_recovery *r;
	struct sds_csum *page;

	if (!s)
		return;
	r = s->recovery;
	e = &s->ext[r->check.ext].e;
	page = &r->check.page;
	if (result || sds_csum_decode(r->buf, page) || page->node != e->node ||
	    page->chunk != e->chunk || page->birth != e->birth)
		*page = (struct sds_csum){
			.node = e->node, .chunk = e->chunk, .birth = e->birth, .seq = e->birth};
	r->check.page_changed = false;
	take_journalled(s, r->check.ext);
	r->check.block = 0;
	r->check.count = ASH_CHUNK_BLOCKS;
	read_data(s);
}

static void next_shard(struct sds_store *s);

static void run_read(struct ash_disk_op *d, int result)
{
	struct sds_store *s = ended(d, result);
	struct sds_recovery *r;
	struct sds_shard *shard;

	if (!s)
		return;
	r = s->recovery;
	shard = &s->shards.entry[r->check.shard];
	if (result || r->check.run++ || !shard->second_blocks) {
		size_t bytes = (size_t)shard->blocks * ASH_BLOCK_BYTES;

		sds_shard_set_damaged(s, shard,
				      result || !sds_checksum_matches(shard->checksum,
								      ash_crc32c(r->buf, bytes),
								      r->buf, bytes));
		r->check.shard++;
		r->check.run = 0;
	}
	next_shard(s);
}

static void next_shard(struct sds_store *s)
{
	struct sds_recovery *r = s->recovery;

	for (; r->check.shard < s->shard_tables.high; r->check.shard++) {
		struct sds_run run[2], *next = &run[r->check.run];

		sds_shard_runs(&s->shards.entry[r->check.shard], run);
		if (!next->blocks)
			continue;
		sds_io_submit(s, &r->io, ASH_DISK_READ, sds_data_offset(s, next->ext, next->first),
			      r->buf + (size_t)r->check.run * run[0].blocks * ASH_BLOCK_BYTES,
			      (uint64_t)next->blocks * ASH_BLOCK_BYTES, false, run_read);
		return;
	}
	sds_store_trace(s, ASH_LOG_WARN, "event=salvaged bad_blocks=%llu damaged_shards=%u",
			(unsigned long long)r->check.bad_blocks, s->shards.damaged);
	r->check.done(s, 0);
}

static void next_extent(struct sds_store *s)
{
	struct sds_recovery *r = s->recovery;

	while (r->check.ext < s->high &&
	       (s->ext[r->check.ext].e.flags & (SDS_EXT_USED | SDS_EXT_SMALL)) != SDS_EXT_USED)
		r->check.ext++;
	if (r->check.ext < s->high) {
		submit(s, sds_csum_offset(s, r->check.ext), 1, page_read);
		return;
	}
	find_tables(s, &s->marks);
	find_tables(s, &s->shard_tables);
	r->check.done(s, 0);
}

void sds_salvage_extents(struct sds_store *s, void (*done)(struct sds_store *s, int result))
{
	sds_store_trace(s, ASH_LOG_WARN, "event=salvaging extents=%u", s->high);
	s->recovery->check.done = done;
	next_extent(s);
}

void sds_salvage_shards(struct sds_store *s, void (*done)(struct sds_store *s, int result))
{
	s->recovery->check.done = done;
	if (place_tables(s, &s->marks) && place_tables(s, &s->shard_tables))
		next_shard(s);
	else
		done(s, -ENOSPC);
}
