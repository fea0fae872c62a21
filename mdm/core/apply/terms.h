/* SPDX-License-Identifier: MIT */
/*
 * Feature conditional-changes: the terms of a command, which are its preconditions and its further
 * parts. mdm_check() tests all of them against the state before the log entry, so the entry applies
 * as a whole or not at all.
 */
#ifndef ASHLAR_MDM_CORE_APPLY_TERMS_H
#define ASHLAR_MDM_CORE_APPLY_TERMS_H

#include "mdm/core/state/state.h"

#define MDM_PARTS_MAX 10 /* the fields of pb.CommandParts */

/* Each command borrows its body. */
struct mdm_parts {
	Pb__Command command[MDM_PARTS_MAX];
	size_t count;
};

#define MDM_EACH_PART(parts, it)                                                                   \
	for (Pb__Command * (it) = (parts).command; (it) < (parts).command + (parts).count; (it)++)

/* @parts may be NULL. */
struct mdm_parts mdm_parts_of(const Pb__CommandParts *parts);
/* Refuses commands that could affect each other's checks. */
struct ash_error mdm_check_combination(const Pb__Command *cmd);
/* ASH_E_CHANGED unless all hold. For a @tenant, only its own objects can match. */
struct ash_error mdm_check_preconditions(const struct mdm_state *st, uint64_t tenant,
					 Pb__Precondition *const *preconditions, size_t count);

#endif
