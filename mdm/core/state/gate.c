// SPDX-License-Identifier: MIT
#include "mdm/core/state/gate.h"

struct ash_error mdm_gate_require(const struct mdm_state *st, uint64_t feature, const char *what)
{
	char names[ASH_GATE_NAMES_BYTES];

	if (mdm_gate_enabled(st, feature))
		return ash_error_ok();
	return ash_error_make(ASH_E_UNSUPPORTED,
			      "%s requires the feature \"%s\", which is not enabled; update every "
			      "MDM and SDS, then run `ashlar system upgrade`",
			      what, ash_gate_names(feature, names));
}

struct ash_error mdm_gate_admit(const struct mdm_state *st, enum ash_gate_role role,
				const char *name, uint64_t supported)
{
	static const char *const nouns[] = {
		[ASH_GATE_MDM] = "MDM", [ASH_GATE_SDS] = "SDS", [ASH_GATE_SDC] = "SDC"};
	uint64_t missing = mdm_gate_features(st) & ash_gate_required(role) & ~supported;
	char names[ASH_GATE_NAMES_BYTES];

	if (!missing)
		return ash_error_ok();
	return ash_error_make(ASH_E_UNSUPPORTED,
			      "%s \"%.63s\" is too old for this cluster: it lacks %s; update it",
			      nouns[role], name, ash_gate_names(missing, names));
}

bool mdm_gate_can_apply(const Pb__Command *cmd)
{
	if (cmd->c_case == PB__COMMAND__C_SYSTEM_CREATE)
		return !(cmd->system_create->features & ~ASH_GATE_SUPPORTED);
	if (cmd->c_case == PB__COMMAND__C_UPGRADE)
		return !(cmd->upgrade->features & ~ASH_GATE_SUPPORTED);
	return true;
}
