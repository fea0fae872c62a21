// SPDX-License-Identifier: MIT
/* The usage of the pools, which target nodes pass on to their hosts. */
#include "common/base/pb.h"
#include "common/map/thresholds.h"
#include "mdm/core/control/ledger/ledger.h"
#include "mdm/core/control/targets/targets.h"

#define REFRESH_MS 1000

static void add_pool(struct mdm_service *svc, Pb__Targets *list, const Pb__Pool *pool)
{
	struct ash_thresholds limits = ash_thresholds_of(svc->st->system, pool);
	struct ledger_account account = ledger_account(svc, pool);
	Pb__PoolSpace space = PB__POOL_SPACE__INIT;

	if (!account.known || !account.limits.capacity)
		return;
	space.pool = pool->id;
	space.usable_bytes = account.limits.capacity;
	space.taken_bytes = ledger_lasting(&account);
	space.high_pct = limits.high_pct;
	space.critical_pct = limits.critical_pct;
	space.level = (uint32_t)svc_pool(svc, pool->id)->level;
	list->spaces = mdm_list_grow(list->spaces, list->n_spaces);
	list->spaces[list->n_spaces++] = ash_pb_clone(&space);
}

void targets_tell_spaces(struct mdm_service *svc, Pb__Targets *answer)
{
	struct svc_targets *t = targets_of(svc);

	if (!t->spaces || svc_now(svc) - t->spaces_ns >= REFRESH_MS * SVC_MS) {
		ash_pb_free(t->spaces);
		t->spaces = ash_pb_clone(&(Pb__Targets)PB__TARGETS__INIT);
		t->spaces_ns = svc_now(svc);
		MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool)
			if (!pool->table)
				add_pool(svc, t->spaces, pool);
	}
	answer->spaces = t->spaces->spaces;
	answer->n_spaces = t->spaces->n_spaces;
}
