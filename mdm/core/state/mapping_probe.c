// SPDX-License-Identifier: MIT
#include "mdm/core/state/mapping_probe.h"

#include "mdm/core/state/gate.h"
#include "mdm/core/state/reasons.h"

struct ash_error mdm_probe_check(const struct mdm_state *st, const Pb__Command *cmd)
{
	unsigned probe = PB__MAPPING_PROBE__PROBE_UNSET;

	if (cmd->c_case == PB__COMMAND__C_MAP && cmd->map)
		probe = cmd->map->probe;
	if (cmd->c_case == PB__COMMAND__C_MAP_SET && cmd->map_set)
		probe = cmd->map_set->probe;
	if (probe == PB__MAPPING_PROBE__PROBE_UNSET)
		return ash_error_ok();
	if (probe > PB__MAPPING_PROBE__PROBE_ON)
		return ash_error_invalid("probe", "unknown probe setting %u", probe);
	return mdm_gate_require(st, ASH_GATE_MAPPING_PROBE, "--probe");
}

Pb__MappingProbe mdm_probe_initial(const struct mdm_state *st, Pb__MappingProbe asked)
{
	if (asked == PB__MAPPING_PROBE__PROBE_UNSET &&
	    mdm_gate_since_creation(st, ASH_GATE_MAPPING_PROBE))
		return PB__MAPPING_PROBE__PROBE_OFF;
	return asked;
}

void mdm_probe_warn(const struct mdm_state *st, Pb__QueryReply *q)
{
	unsigned count = 0;

	MDM_EACH(st, PB__KIND__KIND_MAPPING, Pb__Mapping, m)
		count += m->probe == PB__MAPPING_PROBE__PROBE_UNSET;
	if (!count)
		return;
	mdm_reason_add(
		q, MDM_WARNING, "MAPPING_PROBE_UNSET", NULL, NULL,
		"probing is on by default for %u mapping%s, so a kernel client's host can "
		"activate a guest's LVM or RAID; %schoose with `ashlar mapping set VOLUME SDC "
		"--probe off|on`",
		count, count == 1 ? "" : "s",
		mdm_gate_enabled(st, ASH_GATE_MAPPING_PROBE)
			? ""
			: "run `ashlar system upgrade`, then ");
}
