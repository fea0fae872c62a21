// SPDX-License-Identifier: MIT
/* The usage of what has no accounts: a vtree before it migrates, and a pool with older SDSs. */
#include <sys/param.h>

#include "mdm/core/control/ledger/node_use.h"
#include "mdm/core/control/ledger/pg_usage.h"
#include "mdm/core/control/sealing/sealing.h"
#include "mdm/core/state/index.h"
#include "mdm/core/state/migration/tables.h"
#include "mdm/core/state/snapshots/vtree.h"

static struct ash_usage stubs_of(const struct seal_counts *c, const Pb__Pool *table)
{
	const struct ash_sealing code = ash_pool_sealing(table);
	uint64_t stream = c->shard_bytes - MIN(c->shard_bytes, c->narrowed_bytes);
	struct ash_usage u = {0};

	if (code.data_shards)
		stream = stream / (code.data_shards + code.parity_shards) * code.data_shards;
	u.n[ASH_USAGE_STUBS] = c->stubs;
	u.n[ASH_USAGE_VISIBLE] = c->sealed_bytes / ASH_BLOCK_BYTES;
	u.n[ASH_USAGE_STREAM] = MIN(stream, c->sealed_bytes) / ASH_BLOCK_BYTES;
	return u;
}

static struct ash_usage sealed_part(struct mdm_service *svc, const Pb__Pool *pool)
{
	const struct seal_counts *c = &seal_table(svc, pool->id)->sum;
	struct ash_usage u = stubs_of(c, pool);

	if (!mdm_pool_seals(pool) || !c->stubs)
		return u;
	u.n[ASH_USAGE_NARROW] = MIN(c->narrowed_bytes, c->shard_bytes) / ASH_BLOCK_BYTES;
	u.n[ASH_USAGE_SHARDS] = c->shard_bytes / ASH_BLOCK_BYTES - u.n[ASH_USAGE_NARROW];
	usage_exempt(&u, c->to_unseal);
	return u;
}

void usage_exempt(struct ash_usage *u, uint64_t stubs)
{
	uint64_t all = u->n[ASH_USAGE_STUBS];

	stubs = MIN(stubs, all);
	for (unsigned i = ASH_USAGE_STUBS; i < ASH_USAGE_COUNTERS && stubs; i++)
		u->n[i] -= (uint64_t)((unsigned __int128)u->n[i] * stubs / all);
	u->n[ASH_USAGE_EXEMPT] += stubs;
}

struct ash_usage usage_estimate_pool(struct mdm_service *svc, const Pb__Pool *pool)
{
	uint64_t raw = pg_usage_devices(svc, pool->id)->mirrored;
	struct ash_usage u =
		mdm_sealing_in_use(pool) ? sealed_part(svc, pool) : (struct ash_usage){0};

	raw -= MIN(raw, node_use_moving(svc, pool->id, 0) * ASH_CHUNK_BYTES);
	u.n[ASH_USAGE_THIN] =
		(uint64_t)((double)raw / node_use_replicas(svc, pool)) / ASH_BLOCK_BYTES;
	return u;
}

static uint64_t head_bytes(struct mdm_service *svc, const Pb__Volume *vol, uint64_t pool)
{
	return vol->thin ? 0 : node_use_head_bytes(svc, vol, pool);
}

static void divide(struct ash_usage *u, uint64_t bytes, uint64_t heads)
{
	u->n[ASH_USAGE_THICK] = MIN(heads, bytes) / ASH_BLOCK_BYTES;
	u->n[ASH_USAGE_THIN] = bytes / ASH_BLOCK_BYTES - u->n[ASH_USAGE_THICK];
}

void usage_estimate_heads(struct mdm_service *svc, const Pb__Pool *table, struct ash_usage *u)
{
	uint64_t heads = 0;

	MDM_EACH(svc->st, PB__KIND__KIND_VOLUME, Pb__Volume, vol)
		if (!vol->thin && MDM_PLACED_BY(vol) == table->id)
			heads += head_bytes(svc, vol, 0);
	divide(u, ash_usage_mirrored_bytes(u), heads);
}

struct ash_usage usage_estimate_vtree(struct mdm_service *svc, uint64_t vtree, uint64_t pool)
{
	const Pb__Volume *first = mdm_vtree_volume(svc->st, vtree);
	struct seal_counts counts[2] = {0};
	uint64_t bytes = 0, heads = 0;
	struct ash_usage u = {0};

	if (!first)
		return u;
	if (!pool) {
		seal_counts_add_vtree(svc, counts, vtree);
		u = stubs_of(&counts[false], mdm_pool(svc->st, first->pool));
		u.n[ASH_USAGE_EXEMPT] = counts[true].stubs;
	}
	if (!first->layer)
		bytes = node_use_bytes(svc, first->node, pool);
	MDM_EACH_BY(svc->st, MDM_LAYERS_BY_VTREE, vtree, Pb__Layer, layer)
		bytes += node_use_bytes(svc, layer->id, pool);
	MDM_EACH_BY(svc->st, MDM_VOLUMES_BY_VTREE, vtree, Pb__Volume, vol)
		heads += head_bytes(svc, vol, pool);
	divide(&u, bytes, heads);
	return u;
}
