// SPDX-License-Identifier: MIT
/* The transitions between a PG's phases, and the lists and the timer that belong to each phase. */
#include <assert.h>

#include "sds/core/pg/pg.h"

/* A split copies a phase. A fold can return a PG to its startup, unless it has been handed. */
static const unsigned successors[] = {
	[PG_NOT_PRIMARY] = PG_IN_STARTUP | PG_IN(PG_SERVING) | PG_IN(PG_HANDED),
	[PG_RECONCILING] = PG_IN_STARTUP,
	[PG_AWAITING_LEASES] = PG_IN_STARTUP | PG_IN(PG_SERVING),
	[PG_SERVING] = PG_IN_STARTUP | PG_IN(PG_HANDING_OVER),
	[PG_HANDING_OVER] = PG_IN_STARTUP | PG_IN(PG_SERVING) | PG_IN(PG_HANDED),
	[PG_HANDED] = 0, /* the next term begins at PG_NOT_PRIMARY */
};

void pg_enter(struct sds_pg *pg, enum pg_phase phase)
{
	struct sds *s = pg->s;

	assert(phase == PG_NOT_PRIMARY ||
	       (pg->role == ROLE_PRIMARY && (successors[pg->phase] & PG_IN(phase))));
	pg->phase = phase;
	if (PG_IN(phase) & PG_IN_STARTUP)
		ash_timer_set(s->port->timers, &pg->timer, pg_ready_ns(pg));
	else
		ash_timer_cancel(s->port->timers, &pg->timer);
	if (phase == PG_RECONCILING && ash_list_empty(&pg->reconcile_link))
		ash_list_push_back(&s->unreconciled, &pg->reconcile_link);
	if (pg_is_handing_over(pg)) {
		pg->hand_ns = sds_now(s);
		if (ash_list_empty(&pg->hand))
			ash_list_push_back(&s->handing, &pg->hand);
		return;
	}
	ash_list_remove(&pg->hand);
	if (pg->want.action == PB__PG_ACTION__PG_HANDED)
		mdm_unwant(pg);
}
