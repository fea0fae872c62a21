// SPDX-License-Identifier: MIT
/* The cells of small chunks as table entries. Pure. */
#include <assert.h>
#include <string.h>

#include "sds/core/store/store_format.h"

_Static_assert(SDS_ENTRY_CELLS == 2 * SDS_BITMAP_WORDS, "each cell has one word of the bitmaps");

void sds_cells_to_entry(const struct sds_cell *cells, unsigned count, struct sds_entry *e)
{
	assert(count > 0 && count <= SDS_ENTRY_CELLS);
	memset(e->lo, 0, sizeof(e->lo));
	memset(e->hi, 0, sizeof(e->hi));
	e->birth = e->distrust = 0;
	for (unsigned i = 0; i < count; i++) {
		uint64_t *words = i < SDS_BITMAP_WORDS ? e->lo : e->hi;

		words[i % SDS_BITMAP_WORDS] = (uint64_t)cells[i].crc << 32 | cells[i].ext;
		e->birth |= (uint64_t)cells[i].at << (8 * i);
		e->distrust |= (uint64_t)cells[i].block << (8 * i);
	}
	e->intact = count;
	e->flags |= SDS_EXT_CELLS;
}

struct sds_cell sds_entry_cell(const struct sds_entry *e, unsigned i)
{
	uint64_t word = (i < SDS_BITMAP_WORDS ? e->lo : e->hi)[i % SDS_BITMAP_WORDS];

	return (struct sds_cell){.ext = (uint32_t)word,
				 .crc = (uint32_t)(word >> 32),
				 .at = (uint8_t)(e->birth >> (8 * i)),
				 .block = (uint8_t)(e->distrust >> (8 * i))};
}

const struct sds_entry *sds_cell_states(const struct sds_entry *e, struct sds_entry *scratch)
{
	memset(scratch->lo, 0, sizeof(scratch->lo));
	memset(scratch->hi, 0, sizeof(scratch->hi));
	for (unsigned i = 0; i < e->intact; i++) {
		struct sds_cell cell = sds_entry_cell(e, i);

		sds_entry_set_state(scratch, cell.block,
				    cell.ext == SDS_CELL_BAD ? ASH_BLK_BAD : ASH_BLK_DATA);
	}
	return scratch;
}
