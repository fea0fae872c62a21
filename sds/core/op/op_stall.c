// SPDX-License-Identifier: MIT
/*
 * Keeps PGs that wait for an unresponsive replica from starving the others. Normally the MDM drops
 * that replica at once, but it may have no leader, or be holding a shutdown.
 *
 * The fence parks new requests to such a PG, within the quota of parked requests. Of the earlier
 * ones, those that have changed nothing are returned to their clients. Changes and flushes cannot
 * be: they leave the clients' quota, and the pools get other operations and buffers in their place.
 */
#include "sds/core/op/op.h"

#define STUCK_BYTES (64u << 20)

bool op_is_change(const struct sds_op *op)
{
	return op->h.op == ASH_OP_WRITE || op->h.op == ASH_OP_DISCARD ||
	       op->h.op == ASH_OP_WRITE_ZEROES;
}

bool op_would_stall(const struct sds_op *op)
{
	return pg_is_stalled(op->pg) && (op_is_change(op) || pg_silent_peer(op->pg));
}

static uint32_t buffer_bytes(const struct sds_op *op)
{
	return (op->req && op->req->buf ? op->req->buf->bytes : 0) +
	       (op->buf ? op->buf->bytes : 0) + (op->rmw ? op->rmw->bytes : 0);
}

static uint64_t stuck_bytes(const struct sds *s)
{
	uint64_t bytes = 0;

	for (unsigned i = 0; s->stuck_ops && i < s->clients_made; i++)
		if (s->client_ops[i]->stuck)
			bytes += buffer_bytes(s->client_ops[i]);
	return bytes;
}

/* One overdue read per peer stays: it keeps reporting the peer, and so the PGs stalled. */
static void shed_read(struct sds_op *op, uint64_t now)
{
	struct sds_peer *peer = pg_silent_peer(op->pg);

	if (peer && now > op->read.held_ns + dev_deadline_ns(op->s) && peer->awaited_ns != now) {
		peer->awaited_ns = now;
		return;
	}
	ash_list_remove(&op->link);
	op_finish(op, ASH_ST_RETRY);
}

static bool is_stuck(const struct sds_op *op, uint64_t now)
{
	if (op->stage != OP_BEGUN)
		return false;
	if (op->h.op == ASH_OP_FLUSH || op_is_for_discard(&op->h))
		return now > op->arrived_ns + dev_deadline_ns(op->s);
	return op->change.running && pg_is_stalled(op->pg);
}

void op_stall_tick(struct sds *s, uint64_t now)
{
	uint64_t bytes = stuck_bytes(s);

	for (unsigned i = 0; s->ops_in_flight && i < s->clients_made; i++) {
		struct sds_op *op = s->client_ops[i];

		if (!op->ses || op->stuck)
			continue;
		if (op->stage == OP_PARKED && op->stalled && !op_would_stall(op)) {
			pg_touch(op->pg);
		} else if (op->stage == OP_LOCK && op->pg && pg_is_stalled(op->pg)) {
			op_finish(op, ASH_ST_RETRY);
		} else if (op->stage == OP_LEASE && op_would_stall(op)) {
			shed_read(op, now);
		} else if (is_stuck(op, now) && s->stuck_ops < STUCK_OPS &&
			   bytes + buffer_bytes(op) <= STUCK_BYTES) {
			bytes += buffer_bytes(op);
			op_set_stuck(op);
		}
	}
}
