/* SPDX-License-Identifier: MIT */
/*
 * The phase of a PG on its primary, and what each phase allows. Only pg_enter() changes the phase,
 * and only pg_may() decides whether a primary may act.
 *
 * A failed local write (@blocked) is not a phase. It also happens to secondaries, and a last
 * replica continues in the phase that it had.
 */
#ifndef ASHLAR_SDS_CORE_PG_PHASE_H
#define ASHLAR_SDS_CORE_PG_PHASE_H

#include <stdbool.h>

#include "common/base/switches.h"

enum pg_phase {
	PG_NOT_PRIMARY,
	PG_RECONCILING,	    /* after a failover: the secondaries may differ from the primary */
	PG_AWAITING_LEASES, /* an earlier primary may still serve reads */
	PG_SERVING,
	PG_HANDING_OVER, /* operations in flight drain; the MDM has not been told */
	PG_HANDED,	 /* the successor may serve already; only a newer row ends this */
};

enum pg_purpose {
	PG_TO_BEGIN,	 /* a client's operation, or a step of sealing */
	PG_TO_COMPARE,	 /* a scrub or a comparison of replicas */
	PG_TO_ANSWER,	 /* a read that has begun */
	PG_TO_LIST,	 /* the chunks of a layer */
	PG_TO_BUILD,	 /* start a resync */
	PG_TO_MEND,	 /* rewrite a bad block of the primary */
	PG_TO_VOUCH,	 /* for the PG in a report, or offer it to a successor */
	PG_TO_JUDGE,	 /* call a shard dead */
	PG_TO_TRIM_LOGS, /* tell secondaries which changes are complete */
	PG_TO_RECONCILE,
	PG_TO_CONTINUE, /* an operation that holds its range lock */
	PG_TO_RESYNC,	/* a step of a resync that has started */
};

#define PG_IN(phase) (1u << (phase))
#define PG_IN_HANDOVER (PG_IN(PG_HANDING_OVER) | PG_IN(PG_HANDED))
#define PG_IN_STARTUP (PG_IN(PG_RECONCILING) | PG_IN(PG_AWAITING_LEASES))
#define PG_IN_TERM (PG_IN(PG_SERVING) | PG_IN_HANDOVER)
#define PG_IN_ANY (PG_IN_STARTUP | PG_IN_TERM)

struct pg_permission {
	unsigned phases;
	/* A blocked primary lacks a change that its secondaries may have. */
	bool if_blocked;
	/* A row can arrive before its map, whose opens, layers and devices the predecessor knew. */
	bool needs_map;
};

static inline struct pg_permission pg_permission(enum pg_purpose purpose)
{
	const unsigned serving = PG_IN(PG_SERVING) |
				 (ASH_RULE(RECONCILE_WAIT) ? 0 : PG_IN(PG_RECONCILING)) |
				 (ASH_RULE(HAND_STOP) ? 0 : PG_IN_HANDOVER);
	const unsigned draining = serving | PG_IN(PG_HANDING_OVER);
	const struct pg_permission table[] = {
		[PG_TO_BEGIN] = {serving, .needs_map = true},
		[PG_TO_COMPARE] = {PG_IN(PG_SERVING)},
		[PG_TO_ANSWER] = {draining, .if_blocked = true},
		[PG_TO_LIST] = {draining, .needs_map = true},
		[PG_TO_BUILD] = {PG_IN_TERM, .needs_map = true},
		[PG_TO_MEND] = {PG_IN_TERM, .if_blocked = true},
		[PG_TO_VOUCH] = {PG_IN_TERM},
		[PG_TO_JUDGE] = {ASH_RULE(CHECK_READY) ? PG_IN_TERM : PG_IN_ANY,
				 .if_blocked = !ASH_RULE(NOT_BLOCKED)},
		[PG_TO_TRIM_LOGS] = {PG_IN_TERM, .if_blocked = !ASH_RULE(LOG_FAILED)},
		[PG_TO_RECONCILE] = {PG_IN(PG_RECONCILING), .needs_map = true},
		[PG_TO_CONTINUE] = {PG_IN_ANY},
		[PG_TO_RESYNC] = {PG_IN_ANY, .if_blocked = true},
	};

	return table[purpose];
}

#endif
