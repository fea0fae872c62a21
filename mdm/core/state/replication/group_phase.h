/* SPDX-License-Identifier: MIT */
/*
 * The phase of a replication group: one name for its role and flags. The transitions are listed in
 * docs/internals/async-replication.md.
 */
#ifndef ASHLAR_MDM_CORE_STATE_GROUP_PHASE_H
#define ASHLAR_MDM_CORE_STATE_GROUP_PHASE_H

#include "common/map/replication/replication.h"

/* Within each role, the first phase that applies is the group's. */
enum mdm_group_phase {
	MDM_PHASE_ILLEGAL, /* no command produces these flags */
	/* Source */
	MDM_PHASE_CLAIMING,
	MDM_PHASE_CONFLICT,
	MDM_PHASE_FAILING_OVER,
	MDM_PHASE_SOURCE_PAUSED,
	MDM_PHASE_TOOK_OVER,
	MDM_PHASE_SOURCE,
	/* Target */
	MDM_PHASE_DIVERGED,
	MDM_PHASE_HANDING_OVER,
	MDM_PHASE_HELD,
	MDM_PHASE_TARGET_PAUSED,
	MDM_PHASE_FAILING_BACK,
	MDM_PHASE_TARGET,
};

enum mdm_group_phase mdm_group_phase(const Pb__ReplicationGroup *g);
const char *mdm_group_phase_name(enum mdm_group_phase phase);
/* False for a target that has no members, or only adopted ones that are still empty. */
bool mdm_group_has_contents(const Pb__ReplicationGroup *g);

#endif
