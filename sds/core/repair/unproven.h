/* SPDX-License-Identifier: MIT */
/* A resync step that checks unproven mark tables against a witness. See unproven.c. */
#ifndef ASHLAR_SDS_CORE_REPAIR_UNPROVEN_H
#define ASHLAR_SDS_CORE_REPAIR_UNPROVEN_H

#include "sds/core/op/stub_detail.h"

struct ash_msg;
struct sds_lane;

/* One replica's stub, and the positions that its holders have not confirmed. */
struct unproven_stub {
	struct sds_stub stub; /* its seal is 0 if there is none */
	unsigned destroyed, failed;
};

struct unproven_check {
	bool begun; /* for the lane's current piece */
	struct unproven_stub here, there;
	uint64_t overlay[STUB_DETAIL_WORDS], zeros[STUB_DETAIL_WORDS]; /* the witness's */
	uint64_t outdated[STUB_DETAIL_WORDS]; /* the primary's zero marks that are to go */
	struct sds_stub chosen;
};

/* Whether the lane's piece needs that step before the resync may change the target. */
bool unproven_needs_check(const struct sds_lane *l);
/* Takes the witness's stub_detail, and runs the step to its end. */
void unproven_took_detail(struct sds_lane *l, const struct ash_msg *reply);

#endif
