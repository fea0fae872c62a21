// SPDX-License-Identifier: MIT
#include "mdm/core/control/group_integrity.h"

#include "mdm/core/apply/group_recovery.h"
#include "mdm/core/state/reasons.h"

#define WARN(q, code, g, ...)                                                                      \
	mdm_reason_add(q, MDM_WARNING, code, "replication-group", (g)->name, __VA_ARGS__)

static const char *damage_of(const Pb__ReplicationGroup *g, const Pb__GroupView *view)
{
	const Pb__RecoveryPoint *point = mdm_group_recoverable(g);

	if (ash_point_is_damaged(point))
		return "a data loss in this cluster may have damaged the newest recovery point";
	if (view && view->damaged_point && view->damaged_point == g->common)
		return "a data loss at the peer may have damaged the newest recovery point";
	return NULL;
}

static void report_damage(Pb__QueryReply *q, const Pb__ReplicationGroup *g,
			  const Pb__GroupView *view, Pb__GroupStatus *s)
{
	const char *damage = damage_of(g, view);

	for (size_t i = 0; i < g->n_points; i++) {
		const Pb__RecoveryPoint *point = g->points[i];

		if (ash_point_is_damaged(point))
			mdm_ids_append(&s->damaged_points, &s->n_damaged_points, point->number);
		if (ash_point_differs(point))
			mdm_ids_append(&s->differing_points, &s->n_differing_points, point->number);
	}
	if (!damage)
		return;
	mdm_set_string(&s->damage, damage);
	WARN(q, "REPLICATION_POINTS_DAMAGED", g,
	     "replication group \"%s\": %s; a full copy replaces it. See `ashlar replication show %s`",
	     g->name, damage, g->name);
}

void group_integrity_report(struct mdm_service *svc, Pb__QueryReply *q,
			    const Pb__ReplicationGroup *g, const Pb__GroupView *view,
			    Pb__GroupStatus *s)
{
	report_damage(q, g, view, s);
}
