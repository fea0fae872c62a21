// SPDX-License-Identifier: MIT
/*
 * A primary that shall become a secondary, while both stay in sync. Nothing new begins, what has
 * begun ends, then the MDM is told; from then on nothing is answered before a newer generation is
 * here, for the next primary may serve already. As long as the MDM has not been told, all can go
 * on as before: so it does when the MDM cannot be reached. If something begun does not end, a newer
 * generation is asked for, which takes the intent back.
 */
#include "sds/core/pg/pg.h"

static bool may(const struct sds_pg *pg)
{
	const struct ash_row *row = &pg->row;

	return pg->role == ROLE_PRIMARY && pg->ready && !pg->blocked && pg->s->registered &&
	       !pg->s->stopping && row->handover < row->replicas && row->handover != pg->me;
}

static void leave_list(struct sds_pg *pg)
{
	ash_list_remove(&pg->hand);
	pg->handed = false;
}

void hand_look(struct sds_pg *pg)
{
	if (pg->handed && pg->role == ROLE_PRIMARY)
		return;
	if (!may(pg)) {
		if (!hand_on(pg))
			return;
		leave_list(pg);
		if (pg->want.action == PB__PG_ACTION__PG_HANDED)
			mdm_unwant(pg);
		pg_touch(pg); /* what waited goes on */
		return;
	}
	if (hand_on(pg))
		return;
	pg->hand_ns = sds_now(pg->s);
	ash_list_push_back(&pg->s->handing, &pg->hand);
}

void hand_row_new(struct sds_pg *pg)
{
	leave_list(pg);
}

void hand_said(struct sds_pg *pg)
{
	if (!pg->handed)
		pg->hand_ns = sds_now(pg->s);
	pg->handed = true;
}

void hand_turn(struct sds *s)
{
	ash_list_each_safe(l, &s->handing) {
		struct sds_pg *pg = ash_container_of(l, struct sds_pg, hand);
		const struct ash_replica *to;

		hand_look(pg);
		if (!hand_on(pg) || pg->handed ||
		    (!ash_list_empty(&pg->inflight) && ASH_RULE(HAND_DRAIN)))
			continue;
		to = &pg->row.replica[pg->row.handover];
		mdm_want(pg, PB__PG_ACTION__PG_HANDED, to->device, to->incarnation,
			 "in-flight I/O has drained");
	}
}

void hand_tick(struct sds_pg *pg, uint64_t now)
{
	hand_look(pg);
	if (hand_on(pg) && now > pg->hand_ns + BUMP_AFTER_MS * MS)
		mdm_want(pg, PB__PG_ACTION__PG_BUMP, 0, 0,
			 pg->handed ? "a handover has no answer" : "a handover takes too long");
}
