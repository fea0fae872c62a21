// SPDX-License-Identifier: MIT
/* Volume.incomplete: a transfer sets it, it follows the contents, and an operator clears it. */
#include "mdm/core/apply/snapshots/contents.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/hooks.h"

struct ash_error mdm_check_set_incomplete(const struct mdm_state *st, const Pb__Volume *vol,
					  Pb__Toggle value)
{
	if (value == PB__TOGGLE__TOGGLE_KEEP)
		return ash_error_ok();
	if (vol->type == PB__VOLUME_TYPE__VOLUME_SNAPSHOT)
		return ash_error_invalid("incomplete",
					 "\"%s\" is a snapshot, which keeps its flag; accept its "
					 "volume or a clone instead",
					 vol->name);
	if (value == PB__TOGGLE__TOGGLE_ON && !mdm_sdc_is_temporary(st, vol->owner))
		return ash_error_invalid("incomplete",
					 "only a transfer flags a volume as incomplete");
	return mdm_gate_require(st, ASH_GATE_IMPORTS, "the flag \"incomplete\"");
}

/* The peer's copy would not have the flag, and may be the last one with the missing blocks. */
struct ash_error mdm_check_takes_incomplete(const struct mdm_state *st, const Pb__Volume *vol)
{
	const Pb__ReplicationGroup *g = mdm_group_of_member(st, vol->id);

	if (!g)
		return ash_error_ok();
	return ash_error_make(
		ASH_E_IN_USE,
		"volume \"%s\" is replicated, and incomplete contents would overwrite "
		"the peer's copy; first run `ashlar replication remove-volume %s %s`",
		vol->name, g->name, vol->name);
}

void mdm_report_if_incomplete(struct mdm_state *st, const Pb__Volume *vol)
{
	if (vol->incomplete)
		mdm_event(st, PB__SEVERITY__SEV_WARNING, "VOLUME_INCOMPLETE", PB__KIND__KIND_VOLUME,
			  vol->name,
			  "volume \"%s\" has the contents of an incomplete copy; check its data, "
			  "then run `ashlar volume accept %s`",
			  vol->name, vol->name);
}
