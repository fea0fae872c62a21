// SPDX-License-Identifier: MIT
/*
 * Replication groups after a restore of the MDM state. The volumes' records describe them exactly.
 * Without feature replication-recovery there are none, and the backup's groups are repaired.
 */
#include "common/base/clean.h"
#include "mdm/core/apply/replication/group_recovery.h"
#include "mdm/core/state/targets/targets.h"

#define EPOCH_GAP 1000 /* skips the role changes that the backup lacks */

static bool lacks_snapshots(const struct mdm_state *st, const Pb__ReplicationGroup *g,
			    const Pb__RecoveryPoint *point)
{
	for (size_t i = 0; i < point->n_volumes; i++)
		if (!mdm_volume(st, point->volumes[i]->snapshot))
			return true;
	return !point->n_volumes && !(ash_group_is_source(g) && point->id == g->common);
}

bool mdm_group_is_outdated(const struct mdm_state *st, const Pb__ReplicationGroup *g)
{
	for (size_t i = 0; i < g->n_members; i++)
		if (!mdm_volume(st, g->members[i]->volume))
			return true;
	for (size_t i = 0; i < g->n_points; i++)
		if (lacks_snapshots(st, g, g->points[i]))
			return true;
	return false;
}

/* Its snapshots stay, as ordinary ones. */
static void forget_point(Pb__ReplicationGroup *g, Pb__RecoveryPoint *point)
{
	if (point->id == g->common)
		g->common = 0;
	MDM_LIST_DROP(g, points, point);
}

static void forget_deleted_members(struct mdm_state *st, Pb__ReplicationGroup *g)
{
	for (size_t i = g->n_members; i-- > 0;)
		if (!mdm_volume(st, g->members[i]->volume))
			MDM_LIST_DROP(g, members, g->members[i]);
	for (size_t i = 0; i < g->n_points; i++) {
		Pb__RecoveryPoint *point = g->points[i];

		for (size_t k = point->n_volumes; k-- > 0;)
			if (!ASH_PB_FIND(g, members, key, point->volumes[k]->key))
				MDM_LIST_DROP(point, volumes, point->volumes[k]);
	}
}

/* Only a source's volumes take writes. Those of a failback keep them until its first point. */
static bool was_written(const struct mdm_state *st, const Pb__ReplicationGroup *g)
{
	for (size_t i = 0; i < g->n_members; i++) {
		const Pb__Volume *vol = mdm_volume(st, g->members[i]->volume);

		if (mdm_volume_mapping(st, vol->id, true) ||
		    (!g->diverged && !g->members[i]->blank && !mdm_volume_frozen(st, vol)))
			return true;
	}
	return false;
}

static bool shows_point(const struct mdm_state *st, const Pb__ReplicationGroup *g,
			const Pb__RecoveryPoint *point)
{
	for (size_t i = 0; i < g->n_members; i++) {
		const Pb__ReplicationMember *m = g->members[i];
		const Pb__PointVolume *entry = ash_point_volume(point, m->key);

		if (!m->blank && (!entry || mdm_volume(st, entry->snapshot)->layer !=
						    mdm_volume(st, m->volume)->layer))
			return false;
	}
	return true;
}

/* The oldest read-only snapshot that has the member's contents, from one cut if that is not 0. */
static const Pb__Volume *snapshot_shown(const struct mdm_state *st, uint64_t member, uint64_t cut)
{
	uint64_t layer = mdm_volume(st, member)->layer;

	MDM_EACH(st, PB__KIND__KIND_VOLUME, Pb__Volume, vol)
		if (vol->parent == member && vol->layer == layer && vol->read_only && !vol->owner &&
		    !vol->policy && vol->request && (!cut || vol->group == cut) &&
		    !mdm_group_of_snapshot(st, vol->id))
			return vol;
	return NULL;
}

/*
 * A target's volumes show a whole point that the backup lacks. Its time is not known, so it gets
 * the earlier @unix_ms. Return: its snapshots were found.
 */
static bool adopt_shown_point(struct mdm_state *st, Pb__ReplicationGroup *g, uint64_t unix_ms)
{
	Pb__RecoveryPoint *point = ash_pb_clone(&(Pb__RecoveryPoint)PB__RECOVERY_POINT__INIT);
	const Pb__Volume *snapshot = NULL;

	for (size_t i = 0; i < g->n_members; i++) {
		Pb__PointVolume entry = PB__POINT_VOLUME__INIT;

		if (g->members[i]->blank)
			continue;
		snapshot =
			snapshot_shown(st, g->members[i]->volume, snapshot ? snapshot->group : 0);
		if (!snapshot)
			break;
		entry.key = g->members[i]->key;
		entry.snapshot = snapshot->id;
		entry.size = snapshot->size;
		entry.damaged = snapshot->damaged_version != 0;
		MDM_LIST_ADD(point, volumes, &entry);
	}
	if (snapshot) {
		g->common = point->id = snapshot->request;
		point->number = ++g->last_number;
		point->unix_ms = unix_ms;
		point->received = point->retained = true;
		MDM_LIST_ADD(g, points, point);
	}
	ash_pb_free(point);
	return snapshot;
}

static void repair_target(struct mdm_state *st, Pb__ReplicationGroup *g, bool had_point,
			  uint64_t unix_ms)
{
	if (was_written(st, g)) {
		mdm_group_set_role(st, g, PB__REPLICATION_ROLE__REPLICATION_SOURCE);
		return;
	}
	if (!had_point || shows_point(st, g, ash_group_newest(g)) ||
	    adopt_shown_point(st, g, unix_ms))
		return;
	/* These contents are no whole point. The source resends them. */
	while (g->n_points)
		forget_point(g, g->points[0]);
}

void mdm_group_repair(struct mdm_state *st, Pb__ReplicationGroup *g)
{
	const Pb__RecoveryPoint *newest = ash_group_newest(g);
	uint64_t unix_ms = newest ? newest->unix_ms : g->created_unix_ms;
	bool had_point = g->common != 0;

	mdm_transfer_drop(st, g);
	forget_deleted_members(st, g);
	for (size_t i = g->n_points; i-- > 0;)
		if (lacks_snapshots(st, g, g->points[i]))
			forget_point(g, g->points[i]);
	if (!ash_group_is_source(g))
		repair_target(st, g, had_point, unix_ms);
	else if (had_point && !g->common && g->n_points)
		g->common = ash_group_newest(g)->id; /* or it would be sent as a new one */
	/* Its volumes may have been written since the final point. */
	if (g->failover)
		g->pause_kind = PB__PAUSE_KIND__PAUSE_PLAIN;
	g->failover = false;
}

/* ---------------------------------------------------------------- the restore */

static void take_over_history(Pb__ReplicationGroup *g, const Pb__ReplicationGroup *old)
{
	/* Only the backup has the list of differences. */
	if (old->verified && (!g->verified || g->verified->number == old->verified->number)) {
		ash_pb_free(g->verified);
		g->verified = ash_pb_clone(old->verified);
	}
	if (old->totals)
		g->totals = ash_pb_clone(old->totals);
	for (size_t i = 0; i < old->n_diverged_snapshots; i++)
		mdm_ids_append(&g->diverged_snapshots, &g->n_diverged_snapshots,
			       old->diverged_snapshots[i]);
}

/* The backup's groups that have no record were deleted or emptied, unless they were empty then. */
static void replace_by_records(struct mdm_state *st, Pb__Replication *r)
{
	Pb__Replication *found = mdm_group_records_read(st);

	for (size_t i = r->n_groups; i-- > 0;) {
		Pb__ReplicationGroup *old = r->groups[i];
		Pb__ReplicationGroup *g = ASH_PB_FIND(found, groups, uid, old->uid);
		bool is_gone = old->n_members ||
			       r->n_groups + found->n_groups > ASH_REPLICATION_GROUPS_MAX;

		for (size_t k = 0; k < found->n_groups; k++)
			is_gone |= !strcmp(found->groups[k]->name, old->name);
		if (g)
			take_over_history(g, old);
		if (g || is_gone)
			MDM_LIST_DROP(r, groups, old);
	}
	for (size_t i = 0; i < found->n_groups; i++) {
		Pb__ReplicationGroup *g = MDM_LIST_ADD(r, groups, found->groups[i]);

		if (!ash_group_is_source(g))
			mdm_group_changed(st,
					  g); /* so that the source announces its labels again */
	}
	ash_pb_free(found);
}

/* The hidden volumes of groups that the restored state lacks. */
static void delete_orphans(struct mdm_state *st)
{
	const struct mdm_table *volumes = &st->table[PB__KIND__KIND_VOLUME];

	for (size_t i = volumes->count; i-- > 0;) {
		Pb__Volume *vol = volumes->obj[i];

		if (vol->owner && !mdm_sdc(st, vol->owner) && !mdm_group(st, vol->owner) &&
		    !mdm_holds_reservations(st, vol))
			mdm_volume_delete(st, vol, true);
	}
}

/* The next activation must fence the daemon that was active last, not the backup's. */
static void find_active_daemon(const struct mdm_state *st, Pb__Replication *r)
{
	MDM_EACH(st, PB__KIND__KIND_SDC, Pb__Sdc, sdc)
		if (sdc->temporary && !strncmp(sdc->name, "_sdr-", strlen("_sdr-")))
			r->active_sdc = sdc->id;
}

static bool has_records(const struct mdm_state *st)
{
	MDM_EACH(st, PB__KIND__KIND_VOLUME, Pb__Volume, vol)
		if (vol->replication_record.len)
			return true;
	return false;
}

void mdm_groups_adopt_records(struct mdm_state *st)
{
	if (mdm_groups_have_recovery(st) && (st->secrets->replication || has_records(st)))
		replace_by_records(st, mdm_replication_touch(st));
}

void mdm_groups_restore(struct mdm_state *st, bool stale)
{
	bool recorded = mdm_groups_have_recovery(st);
	Pb__Replication *r;

	delete_orphans(st);
	if (!st->secrets->replication)
		return;
	r = mdm_replication_touch(st);
	find_active_daemon(st, r);
	for (size_t i = 0; i < r->n_groups; i++) {
		Pb__ReplicationGroup *g = r->groups[i];

		mdm_group_repair(st, g);
		/* The target then keeps the points of members that this cluster has forgotten. */
		if (ash_group_is_source(g) && (stale || !recorded))
			g->epoch += EPOCH_GAP;
	}
	if (recorded)
		mdm_groups_settle_all(st);
}
