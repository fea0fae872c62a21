// SPDX-License-Identifier: MIT
/*
 * Cells for small chunks. Shared extents are listed by their free cells. One is filled at a time,
 * so scattered writes reach the disk in sequence. Holes are filled once there are enough of them.
 *
 * A vacated cell is not reused at once. Until the write that replaced it is sealed, a rollback may
 * need it. And until a label covers the record, the loss of that record would bring it back.
 */
#include "common/base/bitmap.h"
#include "common/base/check.h"
#include "sds/core/store/small_int.h"

#define HOLES_PART 16U	/* holes beyond this part of the taken cells are filled, however small */
#define ROOMY_CELLS 32U /* otherwise an extent needs so many to be worth a seek */

/* ------------------------------------------------------------ lists */

static void link_shared(struct sds_store *s, uint32_t ext, bool victim)
{
	const struct sds_ext *shared = &s->ext[ext];
	unsigned free =
		shared->e.flags & SDS_EXT_RETIRED ? 0 : ASH_CHUNK_BLOCKS - shared->pack.taken;

	sds_pack_list_add(s, s->smalls->list, ext, victim ? SDS_SHARED_VICTIMS : free);
	s->smalls->free += victim ? 0 : free;
}

/* Return: it was a victim. */
static bool unlink_shared(struct sds_store *s, uint32_t ext)
{
	unsigned list = s->ext[ext].pack.list;

	assert(s->ext[ext].e.flags & SDS_EXT_SHARED);
	sds_pack_list_remove(s, s->smalls->list, ext);
	s->smalls->free -= list == SDS_SHARED_VICTIMS ? 0 : list;
	return list == SDS_SHARED_VICTIMS;
}

void sds_shared_set_victim(struct sds_store *s, uint32_t ext, bool victim)
{
	unlink_shared(s, ext);
	link_shared(s, ext, victim);
	s->wake_cells = true;
}

void sds_shared_retire(struct sds_store *s, uint32_t ext)
{
	s->ext[ext].e.flags |= SDS_EXT_RETIRED;
	sds_table_dirty(s, ext);
	link_shared(s, ext, unlink_shared(s, ext));
}

static unsigned free_cells(const struct sds_store *s, uint32_t ext)
{
	return ext == SDS_NONE || s->ext[ext].pack.list == SDS_SHARED_VICTIMS
		       ? 0
		       : s->ext[ext].pack.list;
}

static uint32_t emptiest(const struct sds_store *s)
{
	for (unsigned free = ASH_CHUNK_BLOCKS; free > 0; free--)
		if (s->smalls->list[free] != SDS_NONE)
			return s->smalls->list[free];
	return SDS_NONE;
}

/* ------------------------------------------------------------ taking */

/* The first hole in @ext that has @count cells. It has no blocks if there is none. */
static struct sds_run hole_in(const struct sds_store *s, uint32_t ext, unsigned count)
{
	struct sds_run hole = {.ext = ext};

	while (free_cells(s, ext) >= count && sds_pack_next_hole(&s->ext[ext].e, &hole))
		if (hole.blocks >= count)
			return hole;
	return (struct sds_run){0};
}

static struct sds_run find_hole(const struct sds_store *s, unsigned count)
{
	struct sds_run hole = hole_in(s, s->smalls->current, count);

	return hole.blocks ? hole : hole_in(s, emptiest(s), count);
}

bool sds_cells_are_short(const struct sds_store *s)
{
	return s->smalls->chunks && s->smalls->free < SDS_SPARE_CELLS;
}

bool sds_cells_are_contiguous(const struct sds_store *s, unsigned count)
{
	return find_hole(s, count).blocks != 0;
}

unsigned sds_cells_largest_hole(const struct sds_store *s)
{
	struct sds_run hole = {.ext = emptiest(s)};
	unsigned largest = 0;

	while (hole.ext != SDS_NONE && sds_pack_next_hole(&s->ext[hole.ext].e, &hole))
		largest = hole.blocks > largest ? hole.blocks : largest;
	return largest;
}

bool sds_cells_want_extent(const struct sds_store *s, unsigned count, unsigned spare)
{
	const struct sds_smalls *all = s->smalls;
	struct sds_run hole;

	if (all->free < count + spare)
		return true;
	if (all->free > all->taken / HOLES_PART + ASH_CHUNK_BLOCKS)
		return false;
	hole = find_hole(s, count);
	return !hole.blocks || (hole.ext != all->current && free_cells(s, hole.ext) < ROOMY_CELLS);
}

static void make_shared(struct sds_store *s, uint32_t ext, uint64_t seq)
{
	sds_pack_init(s, ext, seq);
	s->ext[ext].e.flags |= SDS_EXT_SHARED;
	s->ext[ext].stays = false;
	s->smalls->extents++;
	link_shared(s, ext, false);
}

void sds_cells_add_extent(struct sds_store *s)
{
	uint32_t ext = sds_space_pop(s);

	make_shared(s, ext, s->j.durable);
	sds_table_dirty(s, ext);
}

static void set_taken(struct sds_store *s, const struct sds_cell *cell)
{
	struct sds_ext *shared = &s->ext[cell->ext];
	bool victim = unlink_shared(s, cell->ext);

	assert(!ash_bit_get(shared->e.lo, cell->at));
	ash_bit_set(shared->e.lo, cell->at);
	shared->pack.taken++;
	s->smalls->taken++;
	link_shared(s, cell->ext, victim);
}

void sds_cells_take(struct sds_store *s, struct sds_small *small, unsigned first, unsigned end)
{
	struct sds_run hole;
	unsigned count = 0;

	for (unsigned b = sds_next_data(&small->states, first); b < end;
	     b = sds_next_data(&small->states, b + 1))
		count++;
	assert(count > 0 && count <= s->smalls->free);
	hole = find_hole(s, count);
	for (unsigned b = sds_next_data(&small->states, first); b < end;
	     b = sds_next_data(&small->states, b + 1)) {
		if (!hole.blocks)
			hole = find_hole(s, 1);
		small->cell[b].ext = s->smalls->current = hole.ext;
		small->cell[b].at = (uint8_t)hole.first++;
		hole.blocks--;
		set_taken(s, &small->cell[b]);
	}
}

bool sds_cell_claim(struct sds_store *s, const struct sds_cell *cell, uint64_t seq)
{
	const struct sds_entry *e = &s->ext[cell->ext].e;

	if (e->flags & SDS_EXT_SHARED ? ash_bit_get(e->lo, cell->at) : e->flags & ~SDS_EXT_RETIRED)
		return false;
	if (!(e->flags & SDS_EXT_SHARED)) {
		s->retired -= (e->flags & SDS_EXT_RETIRED) != 0;
		sds_tblock_of(s, cell->ext)->changed |= !e->birth;
		make_shared(s, cell->ext, e->birth ? e->seq : seq);
	}
	set_taken(s, cell);
	return true;
}

/* ------------------------------------------------------------ giving back */

static void release_shared(struct sds_store *s, uint32_t ext)
{
	if (s->smalls->current == ext)
		s->smalls->current = SDS_NONE;
	s->smalls->extents--;
	sds_pack_release(s, ext);
}

void sds_cell_give(struct sds_store *s, const struct sds_cell *cell)
{
	struct sds_ext *shared = &s->ext[cell->ext];
	struct sds_smalls *all = s->smalls;
	bool victim = unlink_shared(s, cell->ext);

	assert(ash_bit_get(shared->e.lo, cell->at));
	ash_bit_clear(shared->e.lo, cell->at);
	ash_bit_clear(shared->e.hi, cell->at);
	sds_cell_forget_errors(all, cell);
	all->taken--;
	s->wake_cells = true;
	if (--shared->pack.taken) {
		link_shared(s, cell->ext, victim);
		return;
	}
	release_shared(s, cell->ext);
	while (!all->taken && all->list[ASH_CHUNK_BLOCKS] != SDS_NONE) { /* kept for overwrites */
		uint32_t spare = all->list[ASH_CHUNK_BLOCKS];

		unlink_shared(s, spare);
		release_shared(s, spare);
	}
}

bool sds_cells_can_vacate(const struct sds_store *s, unsigned count)
{
	return s->smalls->vacated_end - s->smalls->vacated_first + count <= SDS_VACATED_CELLS;
}

void sds_cell_vacate(struct sds_store *s, const struct sds_cell *cell)
{
	assert(sds_cells_can_vacate(s, 1));
	*sds_vacated_at(s, s->smalls->vacated_end++) = (struct sds_vacated_cell){
		.cell = *cell, .seq = s->j.next_seq, .fw_no = s->j.fw_last};
	s->vacating = true;
}

/* A write that is still in flight may have to be undone. */
static bool is_superseded(const struct sds_store *s, const struct sds_vacated_cell *vacated)
{
	if (!ASH_RULE(CELL_REUSE))
		return vacated->fw_no <= s->j.fw_done;
	return vacated->fw_no <= s->j.sealed && sds_journal_durable(&s->j, vacated->seq);
}

static bool cells_are_needed(const struct sds_store *s)
{
	return s->q_cells.head || !sds_cells_can_vacate(s, SDS_VACATED_CELLS / 2) ||
	       sds_space_is_short(s) || (s->smalls->tidy.full && s->smalls->tidy.running);
}

static bool awaits_label(const struct sds_store *s, const struct sds_vacated_cell *vacated)
{
	return vacated->seq > s->retained.labelled_seq && ASH_RULE(CELL_RETAIN);
}

void sds_cells_run(struct sds_store *s)
{
	struct sds_smalls *all = s->smalls;

	for (; all->vacated_first < all->vacated_end; all->vacated_first++) {
		const struct sds_vacated_cell *oldest = sds_vacated_at(s, all->vacated_first);

		if (!is_superseded(s, oldest)) {
			if (cells_are_needed(s))
				sds_journal_promise(s, oldest->fw_no);
			return;
		}
		if (ASH_RULE(CELL_REUSE) && awaits_label(s, oldest)) {
			if (!s->label_step && cells_are_needed(s))
				sds_label_write(s);
			return;
		}
		if (all->vacated_first >= sds_swaths_reuse_end(s))
			return;
		ASH_ASSERT_RULE(CELL_RETAIN,
				oldest->seq <= s->label.journal_durable || !ASH_RULE(CELL_REUSE));
		if (oldest->cell.ext != SDS_NONE)
			sds_cell_give(s, &oldest->cell);
		s->wake_cells = true;
	}
	s->vacating = false;
}
