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

	return pg_may(pg, PG_TO_VOUCH) && pg->s->registered && !pg->s->stopping &&
	       row->handover < row->replicas && row->handover != pg->me;
}

void hand_look(struct sds_pg *pg)
{
	if (pg->phase == PG_SERVING && may(pg)) {
		pg_enter(pg, PG_HANDING_OVER);
	} else if (pg->phase == PG_HANDING_OVER && !may(pg)) {
		pg_enter(pg, PG_SERVING);
		pg_touch(pg); /* what waited goes on */
	}
}

void hand_row_new(struct sds_pg *pg)
{
	if (pg->phase == PG_HANDING_OVER)
		pg_enter(pg, PG_SERVING);
}

void hand_said(struct sds_pg *pg)
{
	if (pg->phase != PG_HANDED)
		pg_enter(pg, PG_HANDED);
}

void hand_turn(struct sds *s)
{
	ash_list_each_safe(l, &s->handing) {
		struct sds_pg *pg = ash_container_of(l, struct sds_pg, hand);
		const struct ash_replica *to;

		hand_look(pg);
		if (pg->phase != PG_HANDING_OVER ||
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
	if (pg_is_handing_over(pg) && now > pg->hand_ns + BUMP_AFTER_MS * MS)
		mdm_want(pg, PB__PG_ACTION__PG_BUMP, 0, 0,
			 pg->phase == PG_HANDED ? "a handover has no answer"
						: "a handover takes too long");
}
