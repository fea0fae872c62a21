/* SPDX-License-Identifier: MIT */
/* The part of `pool set` that concerns time windows. @c may be NULL. */
#ifndef ASHLAR_MDM_CORE_APPLY_WINDOWS_H
#define ASHLAR_MDM_CORE_APPLY_WINDOWS_H

#include "mdm/core/apply/apply.h"

struct ash_error mdm_check_windows(const struct mdm_state *st, const Pb__PoolWindows *c);
/* After the settings of @c were stored. */
void mdm_windows_stored(struct mdm_state *st, Pb__Pool *pool, const Pb__PoolWindows *c);

#endif
