// SPDX-License-Identifier: MIT
/*
 * A drill takes space from a pool, and gives it back only when its replicas have moved back. That
 * loan is replicated, and ends on evidence of the return alone. Whether writes without room wait
 * for it (pb.PoolShare.lent) follows from its state. See "Lent space" in docs/internals/drills.md.
 */
#include "mdm/core/control/control.h"
#include "mdm/core/control/hooks.h"
#include "mdm/core/control/ledger/ledger.h"
#include "mdm/core/control/repair_int.h"

#define STUCK_MS 60000 /* without a copied byte, after which no write waits for a rebalance */

/*
 * Whether a device has more replicas than it could hold once they have filled their shares. Without
 * a spare, even a balanced pool has one too many on some devices, so that needs a pending move.
 */
static bool is_crowded(struct mdm_service *svc, const Pb__Pool *pool, const Pb__Device *dev,
		       uint64_t pg_bytes)
{
	const struct svc_work *work = svc_pool(svc, pool->id)->work;
	const struct svc_dev *d = svc_dev(svc, dev->id);
	uint64_t uneven_bytes = work[SVC_REBALANCE].left ? 0 : pg_bytes, pgs = 0;

	for (unsigned state = 0; state <= ASH_REPLICA_IN_SYNC; state++)
		pgs += d->ledger.pgs[state];
	return (work[SVC_REBUILD].left || work[SVC_REBALANCE].left) &&
	       pgs * pg_bytes + d->stats.stray_bytes >
		       dev->capacity / 100 * (100 - ASH_MOVING_PCT) + uneven_bytes;
}

static bool is_expected_back(struct mdm_service *svc, const Pb__Pool *pool, const Pb__Device *dev)
{
	const struct repair r = {.svc = svc, .now = svc_now(svc), .pool = pool};

	return dev->state != PB__DEVICE_STATE__DEVICE_ADDING && !mdm_is_away(svc->st, dev->id) &&
	       !rebuild_lost(&r, dev->id);
}

static enum loan_state state_of_device(struct mdm_service *svc, const Pb__Pool *pool,
				       const Pb__Device *dev, uint64_t pg_bytes)
{
	if (!mdm_device_usable(svc->st, dev)) {
		/* The pool shrinks without an empty device, so no other one looks crowded. */
		if (!groups_naming(svc, dev->id))
			return is_expected_back(svc, pool, dev) ? LOAN_RETURNING : LOAN_RETURNED;
		return ledger_counts_on(svc, dev) ? LOAN_DEGRADED : LOAN_SUSPENDED;
	}
	if (ledger_counts_on(svc, dev))
		return is_crowded(svc, pool, dev, pg_bytes) ? LOAN_RETURNING : LOAN_RETURNED;
	/* Of the reasons for which an open device counts as lost, only a back-off ends by itself.
	 */
	return svc_now(svc) < svc_dev(svc, dev->id)->readd_ns && !links_cut_ns(svc, dev->id)
		       ? LOAN_RETURNING
		       : LOAN_SUSPENDED;
}

bool ledger_has_loan(struct mdm_service *svc, const Pb__Pool *pool)
{
	const struct ledger_pool *p = &svc_pool(svc, pool->id)->ledger;

	return p->share ? p->loan.state != LOAN_NONE : drill_loan_is_recorded(svc->st, pool->id);
}

static enum loan_state state_of_pool(struct mdm_service *svc, const Pb__Pool *pool,
				     uint64_t pg_bytes)
{
	enum loan_state state =
		svc_pool(svc, pool->id)->work[SVC_REBUILD].left ? LOAN_DEGRADED : LOAN_RETURNED;

	if (drill_has_borrowed(svc, pool))
		return LOAN_BORROWED;
	if (!ledger_has_loan(svc, pool))
		return LOAN_NONE;
	if (!ledger_of(svc)->known)
		return LOAN_RETURNING;
	groups_count(svc);
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		enum loan_state of_device = dev->pool == pool->id
						    ? state_of_device(svc, pool, dev, pg_bytes)
						    : LOAN_NONE;

		state = of_device > state ? of_device : state;
	}
	return state;
}

/*
 * An older count of the moves may come from a plan without the target. And a primary must not fail
 * a write that a secondary has refused under the smaller share.
 */
static bool is_confirmed(struct mdm_service *svc, const Pb__Pool *pool, uint64_t since_ns)
{
	if (svc_pool(svc, pool->id)->surveyed_ns <= since_ns) {
		repair_look_again(svc);
		return false;
	}
	MDM_EACH(svc->st, PB__KIND__KIND_SDS, Pb__Sds, sds)
		if (sds->up && sds->domain == pool->domain &&
		    !svc_heard_since(svc, sds->id, since_ns))
			return false;
	return true;
}

bool ledger_follow_loan(struct mdm_service *svc, const Pb__Pool *pool, uint64_t pg_bytes)
{
	struct svc_pool *p = svc_pool(svc, pool->id);
	struct ledger_loan *loan = &p->ledger.loan;
	enum loan_state state = state_of_pool(svc, pool, pg_bytes);
	uint64_t bytes = p->work[SVC_REBUILD].bytes + p->work[SVC_REBALANCE].bytes;

	if (state != loan->state || (state == LOAN_RETURNING && bytes > loan->copied_bytes))
		loan->since_ns = svc_now(svc);
	loan->state = state;
	loan->copied_bytes = bytes;
	if (state == LOAN_RETURNING)
		return svc_now(svc) < loan->since_ns + STUCK_MS * SVC_MS;
	if (state != LOAN_RETURNED && state != LOAN_DEGRADED)
		return state == LOAN_BORROWED;
	if (!is_confirmed(svc, pool, loan->since_ns))
		return true;
	if (state == LOAN_RETURNED)
		loan->state = LOAN_NONE;
	return false;
}
