/* SPDX-License-Identifier: MIT */
#ifndef ASHLAR_MDM_CORE_CONTROL_LOSS_HEALTH_H
#define ASHLAR_MDM_CORE_CONTROL_LOSS_HEALTH_H

#include "mdm/core/control/control.h"

/*
 * The capacity that the working devices lack to restore every replica of @pool; 0 if they have it,
 * or if that cannot be told. @s: has the counts of its PGs.
 */
uint64_t loss_health_shortfall(struct mdm_service *svc, const Pb__Pool *pool,
			       const Pb__PoolStatus *s);
/* What ash_losses_new() needs. It points into @st, so it is valid until the next command. */
Pb__Map loss_health_map(const struct mdm_state *st);

#endif
