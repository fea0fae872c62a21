// SPDX-License-Identifier: MIT
#include <sys/param.h>

#include "sds/core/pg/pg.h"

void recent_join_merge(struct sds_recent_join *into, const struct sds_recent_join *from)
{
	if (!into->device) {
		*into = *from;
	} else if (from->device) {
		if (into->device != from->device)
			into->device = RECENT_JOIN_SEVERAL;
		into->left_gen = MIN(into->left_gen, from->left_gen);
		into->ns = MAX(into->ns, from->ns);
	}
}

static const struct ash_replica *replica_on(const struct ash_row *row, uint64_t device)
{
	for (unsigned i = 0; i < row->replicas; i++)
		if (row->replica[i].device == device)
			return &row->replica[i];
	return NULL;
}

/* The replica stayed in sync until @old ended, and for long enough. */
static bool has_lapsed(const struct sds_pg *pg, const struct ash_row *old)
{
	const struct ash_replica *r = replica_on(old, pg->joined.device);

	if (!mdm_detects_rollback(pg->s, pg->joined.ns))
		return false;
	if (pg->joined.device == RECENT_JOIN_SEVERAL)
		return pg_in_sync(old) == old->replicas;
	return !r || r->state == ASH_REPLICA_IN_SYNC;
}

void recent_join_follow_row(struct sds_pg *pg, const struct ash_row *old)
{
	if (pg->joined.device && has_lapsed(pg, old))
		pg->joined.device = 0;
	for (unsigned i = 0; i < pg->row.replicas && old->gen; i++) {
		const struct ash_replica *r = &pg->row.replica[i],
					 *was = replica_on(old, r->device);
		const struct sds_recent_join join = {r->device, was ? was->left_gen : 0,
						     pg->row_ns};

		if (r->state != ASH_REPLICA_IN_SYNC || (was && was->state == ASH_REPLICA_IN_SYNC))
			continue;
		/* The replica from which a PG restarts has had no resync. */
		if (old->primary != ASH_NO_PRIMARY || i != pg->row.primary)
			recent_join_merge(&pg->joined, &join);
	}
}

uint64_t recent_join_since(const struct sds_pg *pg, uint64_t device, uint64_t left_gen)
{
	if (pg->joined.device != device && pg->joined.device != RECENT_JOIN_SEVERAL)
		return left_gen;
	return MIN(left_gen, pg->joined.left_gen);
}
