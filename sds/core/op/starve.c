// SPDX-License-Identifier: MIT
/*
 * Writes that find no room while sealing may free some. Their clients are told to retry, until no
 * write of the same kind has found room for PATIENCE_MS. New chunks and overlays above a stub are
 * counted apart, because overlays may take space that is refused to new chunks.
 *
 * The PG's clock bounds the wait of each write. The pool's clock keeps a client from waiting that
 * long again in every PG. Only that clock shows whether other primaries still make room.
 */
#include "sds/core/op/op.h"

#define PATIENCE_MS 30000U
#define EXHAUSTED_MS 5000U /* if the primary has nothing to seal; other primaries may have */
#define FORGET_MS 60000U   /* without a refusal */

static bool is_above_stub(const struct sds_op *op)
{
	return sds_store_has_stubs(op->dev->store) &&
	       sds_store_stub(op->dev->store, op_layer(op), op->chunk, NULL);
}

/* Return: the patience has run out. */
static bool note_refusal(struct sds_starvation *clock, uint64_t now, uint64_t patience_ms)
{
	if (!clock->since_ns || now - clock->last_ns > FORGET_MS * MS)
		clock->since_ns = now;
	clock->last_ns = now;
	return now - clock->since_ns >= patience_ms * MS;
}

uint16_t starve_refuse(struct sds_op *op, const Pb__PoolShare *share, bool has_barrier)
{
	const struct sds_seal_events *events = op->s->seal_events;
	uint64_t now = op->s->port->turn_ns, patience_ms = PATIENCE_MS;
	bool kind, in_pg, in_pool;

	if (!op->ses)
		return ASH_ST_NOSPACE;
	/* A barrier withholds space for a command that may never commit. */
	if (has_barrier)
		return ASH_ST_RETRY;
	/* The count makes the leader end the drill that has the space, also after an election. */
	if (share && share->lent && now < op->s->mdm_answered_ns + PATIENCE_MS * MS) {
		op->dev->awaited_room++;
		return ASH_ST_RETRY;
	}
	/* The device may have given up during an earlier shortage, which writes have outlived. */
	if (!events->starved(op->pg, sds_twin_layer(op_layer(op))))
		patience_ms = events->under_pressure(op->pg) ? EXHAUSTED_MS : 0;
	if (!patience_ms)
		return ASH_ST_NOSPACE;
	kind = is_above_stub(op);
	in_pg = note_refusal(&op->pg->starved[kind], now, PATIENCE_MS);
	in_pool = note_refusal(&op->pg->pool->starved[kind], now, patience_ms);
	return in_pg || in_pool ? ASH_ST_NOSPACE : ASH_ST_RETRY;
}

void starve_admit(struct sds_op *op)
{
	bool kind = is_above_stub(op);

	if (op->ses)
		op->pg->starved[kind].since_ns = op->pg->pool->starved[kind].since_ns = 0;
}
