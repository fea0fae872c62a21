// SPDX-License-Identifier: MIT
#include "sds/core/pg/current.h"

#include <sys/param.h>

#include "sds/core/pg/pg.h"
#include "sds/core/store/evidence.h"
#include "sds/core/store/regions.h"

/*
 * The regions of a chunk that a replica which left in @gen may lack. A lost cache does not matter
 * here: what is not dirty is durable on every replica.
 */
static uint32_t regions_changed_since(const struct sds_chunk_info *info, uint64_t gen)
{
	if (info->stamp >= gen)
		return ASH_REGIONS_ALL;
	return info->unsettled ? ~info->clean : 0;
}

/* @by_region: a clean region of a dirty chunk counts too. */
static bool is_unchanged_since(const struct sds_store *store, struct sds_block_run block,
			       uint64_t gen, bool by_region)
{
	struct sds_chunk_info info;

	return sds_store_lookup(store, block.node, block.chunk, &info) &&
	       (by_region || !info.unsettled) &&
	       !ash_regions_have(regions_changed_since(&info, gen), block.first);
}

/* Only in these can a write that was in flight at the outage have reached the primary alone. */
static uint32_t regions_in_doubt(const struct sds_pg *pg, struct sds_block_run run)
{
	struct sds_chunk_info info;

	if (pg->dev->state != DEV_OPEN ||
	    !sds_store_lookup(pg->dev->store, run.node, run.chunk, &info))
		return 0;
	return regions_changed_since(&info, pg->witnesses.outage_gen);
}

/* A discard in flight may have freed the chunk. */
bool current_is_dirty(const struct sds_store *store, struct sds_block_run run)
{
	struct sds_chunk_info info;

	return !sds_store_lookup(store, run.node, run.chunk, &info) ||
	       (info.unsettled && (ash_regions_of(run.first, run.count) & ~info.clean));
}

void current_note_read(struct sds_pg *pg, struct sds_block_run run)
{
	uint32_t regions = regions_in_doubt(pg, run);
	unsigned end = run.first + run.count;

	for (; ASH_RULE(WITNESS_SERVED) && run.first < end; run.first += run.count) {
		bool in_doubt = ash_regions_have(regions, run.first);

		run.count = MIN(ASH_REGION_BLOCKS - run.first % ASH_REGION_BLOCKS, end - run.first);
		witness_note_read(pg, in_doubt ? WITNESS_BLOCK_SERVED : WITNESS_BLOCK_READ, run);
	}
}

/*
 * Whether a read of the block may be missing from the full record. Only reads of verified blocks
 * can be, so that excludes a block which has had no checksum since the device was opened.
 */
static bool may_be_unrecorded(const struct sds_pg *pg, enum sds_block_history what,
			      enum block_condition own, struct sds_block_run block)
{
	if (!(pg->witnesses.overflowed & 1U << what))
		return false;
	return !(own & (BLOCK_UNVERIFIED | BLOCK_UNREADABLE)) || pg->dev->state != DEV_OPEN ||
	       sds_store_has_lost_checksums(pg->dev->store, block.node, block.chunk);
}

static bool may_be_served(const struct sds_pg *pg, enum block_condition own,
			  struct sds_block_run block)
{
	return witness_noted(pg, WITNESS_BLOCK_SERVED, block) ||
	       (may_be_unrecorded(pg, WITNESS_BLOCK_SERVED, own, block) &&
		ash_regions_have(regions_in_doubt(pg, block), block.first));
}

/*
 * In a clean region, a write that was in flight can have reached the witness alone. But nearly all
 * such blocks are equal, so only the checksum of what was read, or the witness's own dirty region,
 * counts against the witness.
 */
static bool may_contradict_read(const struct sds_pg *pg, const struct block_case *c,
				struct other_replica other, struct sds_block_run block)
{
	if ((c->facts & FACT_EQUAL) || (c->own != BLOCK_CORRUPT && !other.is_dirty))
		return false;
	return witness_noted(pg, WITNESS_BLOCK_READ, block) ||
	       may_be_unrecorded(pg, WITNESS_BLOCK_READ, c->own, block);
}

/* Neither version of the block has been written or served since the outage. */
static bool is_undecided(const struct sds_pg *pg, const struct block_case *c,
			 struct other_replica other, struct sds_block_run block)
{
	return pg_has_witnesses(pg) && !witness_may_lack_writes(pg, other.witness) &&
	       !witness_noted(pg, WITNESS_BLOCK_CHANGED, block) &&
	       !may_be_served(pg, c->own, block) && !may_contradict_read(pg, c, other, block);
}

static bool is_current(const struct sds_pg *pg, const struct block_case *c,
		       struct other_replica other, struct sds_block_run block)
{
	if (c->job == FOR_RESYNC)
		return is_unchanged_since(other.source, block, other.left_gen, true);
	if (c->source == SOURCE_STALE)
		return witness_stale_may_replace(pg, other.index, block) &&
		       is_unchanged_since(pg->dev->store, block, pg->witnesses.last_left_gen,
					  false);
	if (c->source != SOURCE_WITNESS)
		return false;
	return is_undecided(pg, c, other, block) ||
	       (c->job == FOR_READ_REPAIR && c->other == BLOCK_VERIFIED &&
		witness_is_promotable(pg, other.witness));
}

unsigned current_fact(const struct sds_pg *pg, const struct block_case *c,
		      struct other_replica other, struct sds_block_run block)
{
	return is_current(pg, c, other, block) ? FACT_CURRENT : 0;
}
