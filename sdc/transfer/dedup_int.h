/* SPDX-License-Identifier: MIT */
/* What dedup.c needs of its other files. These are steps in the sense of session.h. */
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
/* Clears an error that need not end the run, and drops every side but ASH_SIDE_LIKE. */
void ash_dedup_end_step(struct ash_session *s);
/* The same, after recording the error, if any, in @volume. */
void ash_dedup_end_volume(struct ash_session *s, struct ash_dedup_volume *volume);
/*
 * Replaces ASH_SIDE_LIKE with a version that has the data on which the two voters of @base agree.
 * This undoes the base's own changes once for the whole group. It affects space, never contents, so
 * the side stays as it is if a voter cannot be read.
 */
void ash_dedup_recover_template(struct ash_session *s, const struct ash_dedup_request *request,
				const struct ash_dedup_volume *base);

#endif
