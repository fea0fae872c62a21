/* SPDX-License-Identifier: MIT */
#ifndef ASHLAR_MDM_CORE_DERIVED_NAME_H
#define ASHLAR_MDM_CORE_DERIVED_NAME_H

#include "common/base/real_name.h"
#include "mdm/core/state/gate.h"

/* As ash_name_derive(); false before feature names, when the stored names are joined as they are.
 */
static inline bool mdm_name_derive(const struct mdm_state *st, const char *stem, const char *label,
				   const char *suffix, char ret_stored[ASH_NAME_MAX + 1])
{
	return mdm_gate_enabled(st, ASH_GATE_NAMES) &&
	       ash_name_derive(stem, label, suffix, ret_stored);
}

#endif
