/* SPDX-License-Identifier: MIT */
/*
 * The feature gate (common/base/gate.h) in the replicated state.
 *
 * An older MDM exits on a log entry or snapshot with a field it does not know. Until a feature is
 * enabled, its fields must therefore stay zero in every proposed command and in the state. A
 * refusal at apply time is too late: check before proposing.
 */
#ifndef ASHLAR_MDM_CORE_GATE_H
#define ASHLAR_MDM_CORE_GATE_H

#include "common/base/gate.h"
#include "mdm/core/state/state.h"

static inline uint64_t mdm_gate_features(const struct mdm_state *st)
{
	return st->system ? st->system->features : 0;
}

static inline struct ash_gate_set mdm_gate(const struct mdm_state *st)
{
	return st->system ? ASH_GATE_OF(st->system) : ASH_GATE_NONE;
}

static inline bool mdm_gate_enabled(const struct mdm_state *st, uint64_t feature)
{
	return ash_gate_has(mdm_gate(st), feature);
}

/* True if the cluster was created with @feature; false in one that predates it. */
static inline bool mdm_gate_since_creation(const struct mdm_state *st, uint64_t feature)
{
	const Pb__System *s = st->system;

	return s &&
	       ash_gate_has((struct ash_gate_set){s->created_features, s->created_level}, feature);
}

/* ASH_E_UNSUPPORTED unless @feature is enabled. @what starts the message: "adding an address". */
struct ash_error mdm_gate_require(const struct mdm_state *st, uint64_t feature, const char *what);

/* ASH_E_UNSUPPORTED if a process that announces @supported lacks an enabled feature it needs. */
struct ash_error mdm_gate_admit(const struct mdm_state *st, enum ash_gate_role role,
				const char *name, struct ash_gate_set supported);

/* False if @cmd enables a feature that this build lacks; the MDM must stop instead of applying. */
bool mdm_gate_can_apply(const Pb__Command *cmd);

#endif
