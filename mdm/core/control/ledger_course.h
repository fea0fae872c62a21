/* SPDX-License-Identifier: MIT */
/* What the ledger remembers of a running migration's seal reports. */
#ifndef ASHLAR_MDM_CORE_CONTROL_LEDGER_COURSE_H
#define ASHLAR_MDM_CORE_CONTROL_LEDGER_COURSE_H

#include "mdm/core/control/sealing.h"

struct ledger_course {
	uint64_t table;
	uint64_t goal;	 /* the pool in which the migration is to end */
	uint64_t turned; /* the map version that last changed @goal, or 0 */
	struct seal_counts counts;
	uint64_t counted_for; /* the goal that @counts refer to */
};

/* Kept while the vtree migrates. The pointer is valid until the next call about any vtree. */
struct ledger_course *ledger_course(struct mdm_service *svc, uint64_t vtree);

#endif
