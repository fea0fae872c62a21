// SPDX-License-Identifier: MIT
/* Recovery points: the cuts that create them on both sides, and their expiry. */
#include <stdio.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/base/name.h"
#include "mdm/core/apply/replication/group_recovery.h"
#include "mdm/core/state/index.h"

/* ---------------------------------------------------------------- expiry */

bool mdm_point_is_held(const struct mdm_state *st, const Pb__RecoveryPoint *point)
{
	for (size_t i = 0; i < point->n_volumes; i++) {
		const Pb__Volume *snapshot = mdm_volume(st, point->volumes[i]->snapshot);

		if (snapshot && !mdm_volume_can_expire(st, snapshot))
			return true;
	}
	return false;
}

void mdm_point_drop_volume(struct mdm_state *st, Pb__RecoveryPoint *point, Pb__PointVolume *entry)
{
	Pb__Volume *snapshot = mdm_volume(st, entry->snapshot);

	if (snapshot && !point->retained && mdm_volume_can_expire(st, snapshot))
		mdm_volume_delete(st, snapshot, true);
	MDM_LIST_DROP(point, volumes, entry);
}

void mdm_point_drop(struct mdm_state *st, Pb__ReplicationGroup *g, Pb__RecoveryPoint *point)
{
	while (point->n_volumes)
		mdm_point_drop_volume(st, point, point->volumes[point->n_volumes - 1]);
	MDM_LIST_DROP(g, points, point);
}

/* A failover must not erase the history before the new target has built its own. */
static bool is_history(const Pb__ReplicationGroup *g, const Pb__RecoveryPoint *point)
{
	return ash_group_is_source(g) && point->received &&
	       g->last_number - point->number < g->keep;
}

void mdm_points_expire(struct mdm_state *st, Pb__ReplicationGroup *g, size_t keep)
{
	for (size_t i = g->n_points - MIN(keep, g->n_points); i-- > 0;)
		if (!mdm_point_is_held(st, g->points[i]) && !is_history(g, g->points[i]))
			mdm_point_drop(st, g, g->points[i]);
}

void mdm_group_forget_missing(const struct mdm_state *st, Pb__ReplicationGroup *g)
{
	for (size_t i = g->n_members; i-- > 0;)
		if (!mdm_volume(st, g->members[i]->volume))
			MDM_LIST_DROP(g, members, g->members[i]);
	for (size_t i = 0; i < g->n_points; i++) {
		Pb__RecoveryPoint *point = g->points[i];

		for (size_t k = point->n_volumes; k-- > 0;)
			if (!mdm_volume(st, point->volumes[k]->snapshot))
				MDM_LIST_DROP(point, volumes, point->volumes[k]);
	}
}

static void move_time(uint64_t *unix_ms, int64_t offset_ms)
{
	*unix_ms = offset_ms < 0 && *unix_ms < (uint64_t)-offset_ms
			   ? 0
			   : *unix_ms + (uint64_t)offset_ms;
}

/* A jump back first undoes the unconfirmed ones forward, which have not moved the point. */
static void move_point(Pb__RecoveryPoint *point, int64_t offset_ms, uint64_t unconfirmed_ms)
{
	uint64_t undone_ms = offset_ms < 0 ? MIN((uint64_t)-offset_ms, point->unconfirmed_ms) : 0;

	point->unconfirmed_ms += unconfirmed_ms - undone_ms;
	move_time(&point->unix_ms, offset_ms + (int64_t)undone_ms);
}

void mdm_replication_move_times(struct mdm_state *st, int64_t offset_ms, bool confirmed)
{
	Pb__Replication *r = st->secrets->replication ? mdm_replication_touch(st) : NULL;
	uint64_t unconfirmed_ms = 0;

	if (offset_ms > 0 && mdm_groups_have_recovery(st)) {
		unconfirmed_ms = confirmed ? 0 : (uint64_t)offset_ms;
		offset_ms = 0;
	}
	for (size_t i = 0; r && i < r->n_invitations; i++)
		move_time(&r->invitations[i]->expires_unix_ms, offset_ms);
	for (size_t i = 0; r && i < r->n_groups; i++) {
		Pb__ReplicationGroup *g = r->groups[i];

		move_time(&g->created_unix_ms, offset_ms);
		if (g->handover_unix_ms)
			move_time(&g->handover_unix_ms, offset_ms);
		if (g->verify_unix_ms)
			move_time(&g->verify_unix_ms, offset_ms);
		if (g->verified)
			move_time(&g->verified->finished_unix_ms, offset_ms);
		if (g->verification)
			move_time(&g->verification->started_unix_ms, offset_ms);
		if (g->transfer)
			move_point(g->transfer->point, offset_ms, unconfirmed_ms);
		for (size_t k = 0; k < g->n_points; k++)
			move_point(g->points[k], offset_ms, unconfirmed_ms);
	}
}

void mdm_group_count_cycle(Pb__ReplicationGroup *g, uint64_t link_bytes, uint64_t duration_ms)
{
	if (!g->totals)
		g->totals = ash_pb_clone(&(Pb__ReplicationTotals)PB__REPLICATION_TOTALS__INIT);
	g->totals->cycles++;
	g->totals->bytes += link_bytes;
	g->totals->last_bytes = link_bytes;
	g->totals->last_ms = duration_ms;
}

/* ---------------------------------------------------------------- checks */

struct ash_error mdm_check_daemon(const struct mdm_state *st, uint64_t sdc)
{
	if (sdc != mdm_replication(st)->active_sdc || !mdm_sdc(st, sdc))
		return ash_error_make(ASH_E_STALE, "another replication daemon has taken over");
	return ash_error_ok();
}

uint64_t *mdm_replication_cut_volumes(const struct mdm_state *st, const Pb__ReplicationCut *cut,
				      size_t *ret_count)
{
	const Pb__ReplicationGroup *g = mdm_group(st, cut->group);
	bool staged = cut->op == SDR_OP(COMMIT);
	uint64_t *ids;

	*ret_count = 0;
	if (!g || (staged && !g->transfer))
		return NULL;
	ids = ash_xcalloc((staged ? g->transfer->n_volumes : g->n_members) + 1, sizeof(*ids));
	for (size_t i = 0; staged && i < g->transfer->n_volumes; i++)
		if (!g->transfer->volumes[i]->partial)
			ids[(*ret_count)++] = g->transfer->volumes[i]->volume;
	for (size_t i = 0; !staged && i < g->n_members; i++)
		if (mdm_volume(st, g->members[i]->volume))
			ids[(*ret_count)++] = g->members[i]->volume;
	return ids;
}

static struct ash_error check_commit(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				     uint64_t point)
{
	const Pb__ReplicationTransfer *t = g->transfer;

	if (t->point->id != point)
		return ash_error_make(ASH_E_STALE, "the transfer was abandoned");
	for (size_t i = 0; i < t->n_volumes; i++)
		if (t->volumes[i]->done_bytes != t->volumes[i]->size)
			return ash_error_make(ASH_E_INVALID, "the transfer is incomplete");
	return mdm_check_receivable(st, g, t);
}

struct ash_error mdm_check_replication_cut(const struct mdm_state *st, const Pb__CmdSnapshot *c)
{
	const Pb__ReplicationCut *cut = c->replication;
	const Pb__ReplicationGroup *g = mdm_group(st, cut->group);
	struct ash_error err = mdm_check_daemon(st, cut->sdc);
	size_t count;
	ash_auto_free uint64_t *ids = mdm_replication_cut_volumes(st, cut, &count);
	bool current = count && count == c->n_defs && !mdm_request_done(st, c->request);

	for (size_t i = 0; current && i < count; i++)
		current = c->defs[i]->volume == ids[i] && mdm_volume(st, ids[i]);
	if (current && cut->op == SDR_OP(TAKE))
		current = ash_group_is_source(g) && !ash_group_pending(g);
	else if (current && cut->op != SDR_OP(COMMIT))
		current = cut->op == SDR_OP(SAVE) && g->diverged;
	if (!ash_failed(&err) && !current)
		err = ash_error_make(ASH_E_STALE, "the replication group has changed");
	for (size_t i = 0; i < count && !ash_failed(&err); i++)
		err = mdm_check_vtree_room(st, mdm_volume(st, ids[i]), 1);
	return ash_failed(&err) || cut->op != SDR_OP(COMMIT) ? err
							     : check_commit(st, g, cut->point);
}

/* ---------------------------------------------------------------- publishing */

static Pb__Volume *add_snapshot(struct mdm_state *st, const Pb__Cut *cut, size_t at,
				const Pb__Volume *parent)
{
	Pb__Volume *snapshot = mdm_volume_derive(st, parent, cut->members[at]->layer);

	mdm_volume_hide_name(st, snapshot);
	snapshot->group = cut->id;
	snapshot->request = cut->snapshot->request;
	snapshot->read_only = true;
	mdm_add(st, PB__KIND__KIND_VOLUME, snapshot);
	return snapshot;
}

/* VOLUME-LABEL-NUMBER. Before feature replication-recovery, a taken name changed the number. */
static void name_snapshot(struct mdm_state *st, Pb__Volume *snapshot, const char *label,
			  unsigned long long number)
{
	const char *volume = mdm_name(st, PB__KIND__KIND_VOLUME, snapshot->parent);
	char name[ASH_NAME_MAX + 1];

	if (mdm_groups_have_recovery(st))
		mdm_point_snapshot_name(st, volume, label, number, name);
	else
		do
			snprintf(name, sizeof(name), "%.28s-%.13s-%llu", volume, label, number++);
		while (mdm_find_name(st, PB__KIND__KIND_VOLUME, name, 0, NULL));
	mdm_rename(st, PB__KIND__KIND_VOLUME, snapshot, name);
}

static void name_point(struct mdm_state *st, const Pb__ReplicationGroup *g,
		       const Pb__RecoveryPoint *point)
{
	for (size_t i = 0; i < point->n_volumes; i++)
		name_snapshot(st, mdm_volume(st, point->volumes[i]->snapshot), g->name,
			      point->number);
}

static void add_entry(Pb__RecoveryPoint *point, uint64_t key, const Pb__Volume *snapshot)
{
	Pb__PointVolume entry = PB__POINT_VOLUME__INIT;

	entry.key = key;
	entry.snapshot = snapshot->id;
	entry.size = snapshot->size;
	MDM_LIST_ADD(point, volumes, &entry);
}

/* Nothing may have been written to the volume's head since the cut's switch. */
static void show_layer(struct mdm_state *st, Pb__Volume *vol, uint64_t layer)
{
	vol->layer = layer;
	vol->next_layer = 0;
	mdm_touch(st, PB__KIND__KIND_VOLUME, vol);
}

static void publish_taken(struct mdm_state *st, Pb__ReplicationGroup *g, const Pb__Cut *cut)
{
	Pb__RecoveryPoint *point =
		MDM_LIST_ADD(g, points, &(Pb__RecoveryPoint)PB__RECOVERY_POINT__INIT);

	point->id = cut->snapshot->request;
	point->number = ++g->last_number;
	point->unix_ms = cut->snapshot->replication->unix_ms;
	point->final = g->failover;
	for (size_t i = 0; i < cut->n_members; i++) {
		Pb__Volume *vol = mdm_volume(st, cut->members[i]->volume);
		const Pb__ReplicationMember *member = ASH_PB_FIND(g, members, volume, vol->id);

		if (!member)
			continue;
		add_entry(point, member->key, add_snapshot(st, cut, i, vol));
		if (point->final)
			show_layer(st, vol, cut->members[i]->layer);
	}
	name_point(st, g, point);
	if (!point->n_volumes) /* all were removed during the cut */
		mdm_point_drop(st, g, point);
}

static void publish_diverged(struct mdm_state *st, Pb__ReplicationGroup *g, const Pb__Cut *cut)
{
	g->diverged = false;
	g->n_diverged_snapshots = cut->n_members;
	g->diverged_snapshots =
		ash_xrealloc(g->diverged_snapshots, cut->n_members * sizeof(uint64_t));
	for (size_t i = 0; i < cut->n_members; i++) {
		Pb__Volume *vol = mdm_volume(st, cut->members[i]->volume);
		Pb__Volume *snapshot = add_snapshot(st, cut, i, vol);

		name_snapshot(st, snapshot, "diverged", g->epoch);
		show_layer(st, vol, cut->members[i]->layer);
		g->diverged_snapshots[i] = snapshot->id;
	}
}

/* A new member is its staging volume, made visible. */
static Pb__Volume *receiving_member(struct mdm_state *st, Pb__ReplicationGroup *g,
				    const Pb__TransferVolume *v)
{
	Pb__ReplicationMember *known = ASH_PB_FIND(g, members, key, v->key);
	Pb__ReplicationMember member = PB__REPLICATION_MEMBER__INIT;
	Pb__Volume *vol = mdm_volume(st, known ? known->volume : v->volume);
	char name[ASH_NAME_MAX + 1];
	Pb__Mapping *m;

	if (known) {
		known->blank = false;
		return vol;
	}
	/* No fence is needed: every live SDS has drained the writes for the cut. */
	m = mdm_find_mapping(st, vol->id, mdm_replication(st)->active_sdc);
	if (m)
		mdm_remove(st, PB__KIND__KIND_MAPPING, m->id);
	vol->owner = 0;
	vol->class_id = mdm_pool(st, vol->pool)->default_class;
	mdm_rename(st, PB__KIND__KIND_VOLUME, vol, mdm_group_copy_name(st, g, v, name));
	member.displaced = strcmp(vol->name, v->name) != 0;
	member.key = v->key;
	member.volume = vol->id;
	member.remote_name = v->name;
	member.remote_volume = v->remote_volume;
	MDM_LIST_ADD(g, members, &member);
	if (member.displaced)
		mdm_group_note_displaced(st, g, &member);
	return vol;
}

/* Points after the base were taken here as the source, and never reached the peer. */
static void drop_after(struct mdm_state *st, Pb__ReplicationGroup *g, uint64_t base)
{
	if (!ash_group_point(g, base))
		return;
	for (size_t i = g->n_points - 1; g->points[--i]->id != base;)
		if (!mdm_point_is_held(st, g->points[i]))
			mdm_point_drop(st, g, g->points[i]);
}

/* Normally an announcement has released them, but the source may have lost a volume. */
static void release_removed(struct mdm_state *st, Pb__ReplicationGroup *g,
			    const Pb__RecoveryPoint *point)
{
	for (size_t i = g->n_members; i-- > 0;)
		if (!g->members[i]->blank && !ash_point_volume(point, g->members[i]->key))
			mdm_group_lose_forgotten(st, g, g->members[i]);
}

/* What remains of the transfer is in the order of the cut's members. */
static void set_seeds_aside(Pb__ReplicationGroup *g)
{
	for (size_t i = g->transfer->n_volumes; i-- > 0;) {
		Pb__TransferVolume *v = g->transfer->volumes[i];

		if (!v->partial)
			continue;
		MDM_LIST_ADD(g, seeds, v);
		MDM_LIST_DROP(g->transfer, volumes, v);
	}
}

static void publish_received(struct mdm_state *st, Pb__ReplicationGroup *g, const Pb__Cut *cut)
{
	const Pb__ReplicationCut *c = cut->snapshot->replication;
	Pb__RecoveryPoint *point = MDM_LIST_ADD(g, points, g->transfer->point);

	point->received = true;
	/* A source that was restored from its backup repeats numbers. */
	if (g->common && mdm_groups_have_recovery(st))
		point->number = MAX(point->number, g->last_number + 1);
	set_seeds_aside(g);
	for (size_t i = 0; i < cut->n_members; i++) {
		const Pb__TransferVolume *v = g->transfer->volumes[i];
		Pb__Volume *vol = receiving_member(st, g, v);
		Pb__Volume *snapshot = add_snapshot(st, cut, i, vol);

		snapshot->size = v->size;
		vol->size = MAX(vol->size, v->size);
		show_layer(st, vol, cut->members[i]->layer);
		add_entry(point, v->key, snapshot);
	}
	if (!g->common)
		drop_after(st, g, g->transfer->base_point);
	mdm_transfer_end(st, g);
	release_removed(st, g, point);
	mdm_points_expire(st, g, g->keep);
	name_point(st, g, point);
	g->common = point->id;
	g->last_number = point->number;
	mdm_group_count_cycle(g, c->link_bytes, c->duration_ms);
}

void mdm_publish_replication_cut(struct mdm_state *st, const Pb__Cut *cut)
{
	const Pb__ReplicationCut *c = cut->snapshot->replication;
	Pb__ReplicationGroup *g = mdm_group(st, c->group);

	mdm_replication_touch(st);
	mdm_group_forget_missing(st, g);
	if (c->op == SDR_OP(TAKE))
		publish_taken(st, g, cut);
	else if (c->op == SDR_OP(SAVE))
		publish_diverged(st, g, cut);
	else
		publish_received(st, g, cut);
}
