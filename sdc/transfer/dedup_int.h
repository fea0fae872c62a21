/* SPDX-License-Identifier: MIT */
/* What dedup.c needs of dedup_plan.c. These are steps in the sense of session.h. */
#ifndef ASHLAR_SDC_TRANSFER_DEDUP_INT_H
#define ASHLAR_SDC_TRANSFER_DEDUP_INT_H

#include "sdc/transfer/dedup.h"
#include "sdc/transfer/session.h"

/* Selects and samples the volumes, and assigns their bases. */
void ash_dedup_make_plan(struct ash_session *s, const struct ash_dedup_request *request,
			 struct ash_dedup_plan *plan);
/* Why @v cannot leave its vtree, or NULL. */
const char *ash_dedup_obstacle(const Pb__Map *map, const struct ash_dedup_request *request,
			       const Pb__Volume *v);
void ash_dedup_announce(struct ash_session *s, const struct ash_dedup_request *request,
			const struct ash_dedup_volume *volume, const char *step);
/* Moves the session's error, if any, to @volume, and drops every side but ASH_SIDE_LIKE. */
void ash_dedup_end_volume(struct ash_session *s, struct ash_dedup_volume *volume);

#endif
