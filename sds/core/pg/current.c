// SPDX-License-Identifier: MIT
#include "sds/core/pg/current.h"

#include "sds/core/pg/pg.h"
#include "sds/core/store/regions.h"

/*
 * A lost cache does not matter here: what is not dirty is durable on every replica.
 * @by_region: a clean region of a dirty chunk counts too.
 */
static bool is_unchanged_since(const struct sds_store *store, struct sds_block_run block,
			       uint64_t gen, bool by_region)
{
	struct sds_chunk_info info;

	return sds_store_lookup(store, block.node, block.chunk, &info) && info.stamp < gen &&
	       (!info.unsettled || (by_region && ash_regions_have(info.clean, block.first)));
}

/* Neither version of the block has been written or served since the outage. */
static bool is_undecided(const struct sds_pg *pg, uint64_t witness, struct sds_block_run block)
{
	return pg_has_witnesses(pg) && !witness_may_lack_writes(pg, witness) &&
	       !witness_noted(pg, WITNESS_BLOCK_CHANGED, block) &&
	       !witness_noted(pg, WITNESS_BLOCK_SERVED, block);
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
	/* A write that was in flight at the outage may have reached only the primary. */
	if (other.differs && witness_noted(pg, WITNESS_BLOCK_READ, block))
		return false;
	return is_undecided(pg, other.witness, block) ||
	       (c->job == FOR_READ_REPAIR && c->other == BLOCK_VERIFIED &&
		witness_is_promotable(pg, other.witness));
}

unsigned current_fact(const struct sds_pg *pg, const struct block_case *c,
		      struct other_replica other, struct sds_block_run block)
{
	return is_current(pg, c, other, block) ? FACT_CURRENT : 0;
}
