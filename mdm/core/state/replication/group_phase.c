// SPDX-License-Identifier: MIT
#include "mdm/core/state/replication/group_phase.h"

bool mdm_group_has_contents(const Pb__ReplicationGroup *g)
{
	for (size_t i = 0; i < g->n_members; i++)
		if (!g->members[i]->blank)
			return true;
	return false;
}

static enum mdm_group_phase source_phase(const Pb__ReplicationGroup *g)
{
	if (g->handover || g->diverged || ASH_GROUP_IS_HELD(g) || (g->failover && g->paused))
		return MDM_PHASE_ILLEGAL;
	if (g->claim)
		return MDM_PHASE_CLAIMING;
	if (g->conflict)
		return MDM_PHASE_CONFLICT;
	if (g->failover)
		return MDM_PHASE_FAILING_OVER;
	if (g->paused)
		return MDM_PHASE_SOURCE_PAUSED;
	return g->took_over ? MDM_PHASE_TOOK_OVER : MDM_PHASE_SOURCE;
}

static enum mdm_group_phase target_phase(const Pb__ReplicationGroup *g)
{
	if (g->failover || g->conflict || g->took_over || g->claim)
		return MDM_PHASE_ILLEGAL;
	if (g->diverged)
		return MDM_PHASE_DIVERGED;
	if (g->handover)
		return MDM_PHASE_HANDING_OVER;
	if (g->paused)
		return ASH_GROUP_IS_HELD(g) ? MDM_PHASE_HELD : MDM_PHASE_TARGET_PAUSED;
	return !g->common && mdm_group_has_contents(g) ? MDM_PHASE_FAILING_BACK : MDM_PHASE_TARGET;
}

enum mdm_group_phase mdm_group_phase(const Pb__ReplicationGroup *g)
{
	return ash_group_is_source(g) ? source_phase(g) : target_phase(g);
}

const char *mdm_group_phase_name(enum mdm_group_phase phase)
{
	static const char *const names[] = {
		[MDM_PHASE_ILLEGAL] = "illegal",
		[MDM_PHASE_CLAIMING] = "claiming",
		[MDM_PHASE_CONFLICT] = "conflict",
		[MDM_PHASE_FAILING_OVER] = "failing-over",
		[MDM_PHASE_SOURCE_PAUSED] = "source-paused",
		[MDM_PHASE_TOOK_OVER] = "took-over",
		[MDM_PHASE_SOURCE] = "source",
		[MDM_PHASE_DIVERGED] = "diverged",
		[MDM_PHASE_HANDING_OVER] = "handing-over",
		[MDM_PHASE_HELD] = "held",
		[MDM_PHASE_TARGET_PAUSED] = "target-paused",
		[MDM_PHASE_FAILING_BACK] = "failing-back",
		[MDM_PHASE_TARGET] = "target",
	};

	return names[phase];
}
