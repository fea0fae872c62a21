/* SPDX-License-Identifier: MIT */
/* What the layers above the PGs do when chunks change their PGs. See pg/layout.c. */
#ifndef ASHLAR_SDS_CORE_REGROUP_H
#define ASHLAR_SDS_CORE_REGROUP_H

#include "sds/core/base/context.h"

/* Moves operations to the new PGs of their chunks, and ends the resyncs of the old ones. */
void regroup_apply(struct sds *s);
/* Frees the table of an ended migration once nothing points into it. */
void regroup_tick(struct sds *s);

#endif
