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
				const char *name, struct ash_gate_set supported)
{
	static const char *const nouns[] = {
		[ASH_GATE_MDM] = "MDM", [ASH_GATE_SDS] = "SDS", [ASH_GATE_SDC] = "SDC"};
	struct ash_gate_set required;
	char names[ASH_GATE_NAMES_BYTES];

	/* Every request passes here; only an older process needs the table. */
	if (ash_gate_covers(supported, mdm_gate(st)))
		return ash_error_ok();
	required = ash_gate_required(role, ash_gate_minus(mdm_gate(st), supported));
	if (ash_gate_covers(supported, required))
		return ash_error_ok();
	return ash_error_make(ASH_E_UNSUPPORTED,
			      "%s \"%.63s\" is too old for this cluster: it lacks %s; update it",
			      nouns[role], name,
			      ash_gate_list_names(ash_gate_minus(required, supported), names));
}

bool mdm_gate_can_apply(const Pb__Command *cmd)
{
	if (cmd->c_case == PB__COMMAND__C_SYSTEM_CREATE)
		return ash_gate_covers(ASH_GATE_BUILD, ASH_GATE_OF(cmd->system_create));
	if (cmd->c_case == PB__COMMAND__C_UPGRADE)
		return ash_gate_covers(ASH_GATE_BUILD, ASH_GATE_OF(cmd->upgrade));
	return true;
}
