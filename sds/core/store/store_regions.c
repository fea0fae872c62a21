// SPDX-License-Identifier: MIT
/*
 * Dirty regions: which parts of a chunk a resync has to compare.
 *
 * An entry's `clean` lists the regions unchanged since the chunk was last equal on all replicas.
 * It costs no I/O, but is durable only once the chunk has left the activity log. Until then the
 * slot's `regions` cover the changes: each is journalled before its first overwrite.
 *
 * A further region of a hot chunk therefore costs a journal write. Where that would be frequent or
 * expensive, the slot covers the whole chunk instead.
 */
#include "sds/core/store/store_int.h"

#define RECORDS_MAX 4U	       /* per stay in the activity log; the last covers the whole chunk */
#define LARGE_WRITE_BLOCKS 32U /* from here on a whole chunk is at most eight times too much */
#define FEW_HOT_PART 128U      /* so small a part of the activity log is compared whole */

static uint32_t touched(const struct sds_store_op *op)
{
	return op->regions ? ash_regions_of(op->first_block, op->blocks) : ASH_REGIONS_ALL;
}

bool sds_ext_is_unsettled(const struct sds_ext *ext)
{
	return (ext->e.flags & SDS_EXT_UNSETTLED) || (ext->slot != SDS_NONE && ext->changed);
}

void sds_regions_change(struct sds_store *s, uint32_t i, const struct sds_store_op *op)
{
	struct sds_ext *ext = &s->ext[i];
	uint32_t clean =
		(sds_ext_is_unsettled(ext) ? ext->e.clean : ASH_REGIONS_ALL) & ~touched(op);

	if ((ext->e.flags & SDS_EXT_UNSETTLED) && clean != ext->e.clean)
		sds_table_dirty(s, i); /* the leave record assumes that the table is current */
	ext->e.clean = clean;
}

bool sds_regions_covered(const struct sds_slot *slot, const struct sds_store_op *op)
{
	return !(touched(op) & ~slot->regions) || (slot->regions && !ASH_RULE(REGION_COVER));
}

void sds_regions_cover(struct sds_store *s, struct sds_slot *slot, const struct sds_store_op *op)
{
	const struct sds_al *al = &s->al;
	bool sequential = (slot->regions << 1 & touched(op)) || op->blocks >= LARGE_WRITE_BLOCKS;
	bool few = al->capacity - al->free_count < al->capacity / FEW_HOT_PART;

	slot->regions |= touched(op);
	if (++slot->records >= RECORDS_MAX || sequential || few || s->disk->rotational)
		slot->regions = ASH_REGIONS_ALL;
}

void sds_regions_recover(struct sds_entry *e, uint32_t hot)
{
	e->intact = (e->distrust ? e->intact : ASH_REGIONS_ALL) & ~hot;
	/* Comparing restores the checksums that are lost. */
	e->clean = (e->flags & SDS_EXT_UNSETTLED ? e->clean : ASH_REGIONS_ALL) & e->intact;
}
