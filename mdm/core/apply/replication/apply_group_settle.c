// SPDX-License-Identifier: MIT
/* The step that follows every change of a replication group, and the ways in which members leave.
 */
#include <assert.h>

#include "common/base/clean.h"
#include "mdm/core/apply/replication/group_recovery.h"

void mdm_ids_append(uint64_t **ids, size_t *count, uint64_t id)
{
	*ids = ash_xrealloc(*ids, (*count + 1) * sizeof(id));
	(*ids)[(*count)++] = id;
}

bool mdm_group_lists_unprotected(const Pb__ReplicationGroup *g, uint64_t volume)
{
	for (size_t i = 0; i < g->n_unprotected; i++)
		if (g->unprotected[i] == volume)
			return true;
	return false;
}

void mdm_group_unlist_unprotected(Pb__ReplicationGroup *g, uint64_t volume)
{
	size_t kept = 0;

	for (size_t i = 0; i < g->n_unprotected; i++)
		if (g->unprotected[i] != volume)
			g->unprotected[kept++] = g->unprotected[i];
	g->n_unprotected = kept;
}

void mdm_group_lose(struct mdm_state *st, Pb__ReplicationGroup *g, Pb__ReplicationMember *m)
{
	for (size_t i = 0; mdm_groups_have_recovery(st) && i < g->n_points; i++) {
		Pb__PointVolume *entry = ash_point_volume(g->points[i], m->key);

		if (entry && g->points[i]->received)
			MDM_LIST_DROP(g->points[i], volumes, entry);
	}
	if (mdm_groups_have_recovery(st))
		mdm_ids_append(&g->unprotected, &g->n_unprotected, m->volume);
	mdm_group_release(st, g, m);
}

void mdm_group_lose_forgotten(struct mdm_state *st, Pb__ReplicationGroup *g,
			      Pb__ReplicationMember *m)
{
	if (mdm_groups_have_recovery(st))
		MDM_GROUP_EVENT(st, WARNING, "REPLICATION_VOLUME_RELEASED", g,
				"volume \"%s\" has left replication group \"%s\", because peer "
				"\"%s\" no longer replicates it; its recovery points stay as "
				"snapshots",
				mdm_name(st, PB__KIND__KIND_VOLUME, m->volume), g->name,
				mdm_group_peer_name(st, g));
	mdm_group_lose(st, g, m);
}

void mdm_group_remove_member(struct mdm_state *st, Pb__ReplicationGroup *g,
			     Pb__ReplicationMember *m)
{
	const Pb__PointVolume *copy = ash_point_volume(ash_group_point(g, g->common), m->key);

	if (copy && (copy->differs || copy->damaged))
		MDM_GROUP_EVENT(st, WARNING, "REPLICATION_COPY_UNREPAIRED", g,
				"volume \"%s\" leaves replication group \"%s\" before its repair; "
				"the copy that stays at the target may differ from the source",
				mdm_name(st, PB__KIND__KIND_VOLUME, m->volume), g->name);
	if (mdm_groups_have_recovery(st))
		MDM_GROUP_EVENT(st, INFO, "REPLICATION_VOLUME_REMOVED", g,
				"volume \"%s\" was removed from replication group \"%s\"",
				mdm_name(st, PB__KIND__KIND_VOLUME, m->volume), g->name);
	mdm_group_release(st, g, m);
}

void mdm_group_discard_points(struct mdm_state *st, Pb__ReplicationGroup *g)
{
	bool had_snapshots = false;

	mdm_transfer_drop(st, g);
	for (size_t i = g->n_points; i-- > 0;) {
		Pb__RecoveryPoint *point = g->points[i];

		had_snapshots |= point->n_volumes > 0;
		while (point->n_volumes)
			mdm_point_drop_volume(st, point, point->volumes[0]);
		point->final = point->received = false;
		if (point->id != g->common)
			mdm_point_drop(st, g, point);
	}
	g->wanted_number = g->last_number + 1;
	if (had_snapshots)
		MDM_GROUP_EVENT(st, WARNING, "REPLICATION_POINTS_DISCARDED", g,
				"replication group \"%s\" has freed its recovery points in this "
				"cluster; its next transfer is a full copy",
				g->name);
}

static void settle_group(struct mdm_state *st, Pb__ReplicationGroup *g)
{
	/* An earlier release may have restored it, and a failback brings a discarded point along.
	 */
	if (mdm_group_is_outdated(st, g))
		mdm_group_repair(st, g);
	assert(mdm_group_phase(g) != MDM_PHASE_ILLEGAL);
	for (size_t i = g->n_unprotected; i-- > 0;)
		if (!mdm_volume(st, g->unprotected[i]) ||
		    mdm_group_of_member(st, g->unprotected[i]))
			mdm_group_unlist_unprotected(g, g->unprotected[i]);
	if (!g->handover || !g->handover_unix_ms)
		g->handover_unix_ms = g->handover ? st->unix_ms : 0;
	mdm_group_sync_names(st, g);
}

/* A target has ignored the announced names so far, and needs them again. */
static void enable(struct mdm_state *st, Pb__Replication *r)
{
	r->recovery = true;
	for (size_t i = 0; i < r->n_groups; i++)
		if (!ash_group_is_source(r->groups[i]))
			mdm_group_changed(st, r->groups[i]);
}

void mdm_groups_settle_all(struct mdm_state *st)
{
	Pb__Replication *r = mdm_replication_touch(st);

	if (!r->recovery)
		enable(st, r);
	for (size_t i = 0; i < r->n_groups; i++)
		settle_group(st, r->groups[i]);
	mdm_group_records_write(st);
}

void mdm_groups_settle(struct mdm_state *st, const Pb__Command *cmd)
{
	const Pb__Replication *r = st->secrets->replication;
	bool affects_names = cmd->c_case == PB__COMMAND__C_VOLUME_SET ||
			     cmd->c_case == PB__COMMAND__C_VOLUME_LABEL ||
			     cmd->c_case == PB__COMMAND__C_VOLUME_DELETE ||
			     (cmd->c_case == PB__COMMAND__C_OPEN && cmd->open->assign_serial);

	/* A restore settles the groups itself, once it has rebuilt them. */
	if (!r || !mdm_groups_have_recovery(st) || cmd->c_case == PB__COMMAND__C_RECOVER)
		return;
	if (!r->recovery || r->revision == st->making || (affects_names && r->n_groups))
		mdm_groups_settle_all(st);
}
