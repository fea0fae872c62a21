// SPDX-License-Identifier: MIT
/*
 * The SDS's rules for reads at secondaries; docs/internals/replica-reads.md has the argument.
 *
 * A volume's only client sees the reply to each of its writes, so it knows when a secondary may
 * lack one. These rules cover the writes of other opens, which it does not see.
 */
#include "sds/core/op/op.h"

#define LEASE_WAIT_MS 250u /* before the client gives up on a secondary */

static bool is_only_open(const struct sds_op *op, const struct ash_map_mapping *m)
{
	return ash_map_replica_reads(op->s->map) && m && m->epoch == op->h.mark &&
	       (!m->shared || !ASH_RULE(REPLICA_EXCLUSIVE));
}

bool replica_is_of_target(const struct sds_op *op)
{
	const struct ash_map_volume *vol = ash_map_volume_by_node(op->s->map, op->h.node);

	return vol && vol->receives;
}

/* A new point reaches each replica with its map, so a secondary could go back to an older one. */
static bool changes_without_writes(const struct sds_op *op)
{
	return replica_is_of_target(op) && ASH_RULE(REPLICA_TARGET);
}

/* ------------------------------------------------------------ at the primary */

static bool has_foreign_change(const struct sds_op *op)
{
	ash_list_each(l, &op->pg->inflight) {
		const struct sds_op *other = ash_container_of(l, struct sds_op, begun);

		/* No two opens have the same epoch. */
		if (other->ses && other->h.node == op->h.node && other->h.mark != op->h.mark)
			return true;
	}
	return false;
}

bool replica_lacks_data(const struct sds_op *op)
{
	uint64_t layer, blocks[ASH_CHUNK_BLOCKS / 64];

	return sds_store_has_stubs(op->dev->store) && ASH_RULE(REPLICA_SEALED) &&
	       chain_next_stub(op, op->first, op->blocks, UINT64_MAX, &layer, blocks);
}

void replica_permit(struct sds_op *op)
{
	const struct ash_map_mapping *m = ash_map_mapping(op->s->map, op->h.node, op->sender->id);

	/* A secondary would serve ranges that returned replicas may lack. */
	if (op->secondary || !op_leads(op) || op->pg->returns.active ||
	    !pg_may(op->pg, PG_TO_CONTINUE) || !is_only_open(op, m) || changes_without_writes(op) ||
	    (has_foreign_change(op) && ASH_RULE(REPLICA_PERMIT)) || replica_lacks_data(op))
		return;
	op->reply.h.flags |= ASH_F_REPLICA;
	op->reply.h.mark = m->version;
}

bool replica_delays_ack(const struct sds_op *op)
{
	return op->ses && ASH_RULE(REPLICA_DEPARTED) &&
	       pg_has_stale_reader(op->pg, op->h.mark, false);
}

/* ------------------------------------------------------------ at a secondary */

void replica_note_change(struct sds_op *op)
{
	if (op->h.place_version > op->s->writers_version)
		op->s->writers_version = op->h.place_version;
}

uint16_t replica_admit(struct sds_op *op)
{
	struct sds *s = op->s;
	const struct ash_map_mapping *m = ash_map_mapping(s->map, op->h.node, op->sender->id);
	uint64_t version = ash_map_version(s->map);

	/* Its data may be of an open, or in layers, that only a newer map has. */
	if ((s->writers_version > version || op->pg->row.gen > version) && ASH_RULE(REPLICA_MAP)) {
		mdm_want_map(s);
		return ASH_ST_BEHIND;
	}
	if (!is_only_open(op, m) || op->pg->blocked || changes_without_writes(op) ||
	    (m->version != op->h.place_version && ASH_RULE(REPLICA_MAPPING)))
		return ASH_ST_RETRY;
	return 0;
}

bool replica_waited_enough(const struct sds_op *op, uint64_t now)
{
	return op->secondary && now > op->read.held_ns + LEASE_WAIT_MS * MS;
}
