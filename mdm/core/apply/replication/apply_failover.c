// SPDX-License-Identifier: MIT
/* Changes of a replication group's role, and the uses of a target's recovery points. */
#include <stdio.h>

#include "common/base/clean.h"
#include "common/base/name.h"
#include "mdm/core/apply/replication/group_recovery.h"
#include "mdm/core/apply/replication/verification.h"
#include "mdm/core/apply/snapshots/derived_name.h"
#include "mdm/core/apply/targets/targets.h"
#include "mdm/core/state/targets/targets.h"

#define CLONE_NAME_BYTES (2 * ASH_NAME_MAX + 3) /* holds a name that is too long, to refuse it */

/* A cut that began earlier may have missed writes, yet would count as taken in the new state. */
static void abandon_cuts(struct mdm_state *st, const Pb__ReplicationGroup *g)
{
	for (size_t i = 0; i < g->n_members; i++)
		mdm_cut_abandon_for(st, g->members[i]->volume, "its replication role changed");
}

void mdm_group_set_role(struct mdm_state *st, Pb__ReplicationGroup *g, Pb__ReplicationRole role)
{
	const Pb__RecoveryPoint *newest = ash_group_newest(g);

	mdm_transfer_drop(st, g);
	abandon_cuts(st, g);
	g->role = role;
	g->common = newest ? newest->id : 0;
	g->handover = g->wanted_number = 0;
	g->claim = 0;
	mdm_group_reset_verification(g);
	g->failover = g->diverged = g->conflict = g->took_over = false;
	if (ash_pause_holds(g->pause_kind)) {
		g->paused = false;
		g->pause_kind = PB__PAUSE_KIND__PAUSE_PLAIN;
	}
	if (!ash_group_is_source(g))
		return;
	for (size_t i = 0; i < g->n_members; i++)
		g->members[i]->existing = g->members[i]->seeding = false;
	mdm_set_string(&g->remote_pool, "");
	mdm_group_changed(st, g);
}

/* ---------------------------------------------------------------- leaving the source role */

static struct ash_error check_no_writer(const struct mdm_state *st, const Pb__Volume *vol)
{
	const Pb__Mapping *m = mdm_volume_mapping(st, vol->id, true);
	const Pb__Publication *pub = mdm_publication_using(st, vol->id);

	/* A publication maps its volume again by itself, even if no gateway has it now. */
	if (pub && !pub->read_only && !pub->suspended)
		return mdm_check_suspended(st, vol->id);
	if (m)
		return ash_error_make(
			ASH_E_IN_USE,
			"volume \"%s\" is mapped writable; stop what uses it, and run "
			"`ashlar volume unmap %s %s`",
			vol->name, vol->name, mdm_name(st, PB__KIND__KIND_SDC, m->sdc));
	MDM_EACH(st, PB__KIND__KIND_FENCE, Pb__Fence, f)
		if (f->node == vol->node)
			return mdm_fence_unconfirmed(st, vol, f);
	return ash_error_ok();
}

static struct ash_error check_no_writers(const struct mdm_state *st, const Pb__ReplicationGroup *g)
{
	struct ash_error err = ash_error_ok();

	for (size_t i = 0; i < g->n_members && !ash_failed(&err); i++)
		if (mdm_volume(st, g->members[i]->volume))
			err = check_no_writer(st, mdm_volume(st, g->members[i]->volume));
	return err;
}

static struct ash_error check_planned(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				      const Pb__CmdReplication *c)
{
	if (!ash_group_is_source(g))
		return ash_error_make(
			ASH_E_STATE,
			"this cluster is the target of replication group \"%s\"; start a "
			"planned failover on the source, peer \"%s\". If that is lost, "
			"run `ashlar replication promote %s --force`",
			g->name, mdm_group_peer_name(st, g), g->name);
	if (g->conflict)
		return ash_error_make(
			ASH_E_STATE,
			"both clusters are the source of replication group \"%s\"; see "
			"`ashlar replication failback --help`",
			g->name);
	if (g->paused)
		return ash_error_make(ASH_E_STATE,
				      "replication group \"%s\" is paused; run `ashlar replication "
				      "resume %s`",
				      g->name, g->name);
	/* The final point repairs only what was found, and the rest would become the original. */
	if (!g->failover && g->verification && g->verification->differing_bytes)
		return ash_error_make(
			ASH_E_STATE,
			"a verification of replication group \"%s\" has found differences at the "
			"peer, and may find more; first run `ashlar replication verify %s --wait`, or "
			"accept that risk with `ashlar replication verify %s --cancel`",
			g->name, g->name, g->name);
	return g->n_members ? check_no_writers(st, g) : mdm_check_not_empty(g);
}

static void begin_planned(struct mdm_state *st, Pb__ReplicationGroup *g,
			  const Pb__CmdReplication *c, struct mdm_result *res)
{
	if (g->failover)
		return;
	abandon_cuts(st, g);
	for (size_t i = 0; i < g->n_points; i++)
		g->points[i]->final = false;
	g->failover = true;
	g->pause_kind = c->pause_kind;
}

static struct ash_error check_cancel(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				     const Pb__CmdReplication *c)
{
	if (g->failover)
		return ash_error_ok();
	return ash_error_make(ASH_E_STATE, "replication group \"%s\" %s", g->name,
			      g->handover ? "has already been handed over to its peer"
					  : "is not failing over");
}

static void cancel_planned(struct mdm_state *st, Pb__ReplicationGroup *g,
			   const Pb__CmdReplication *c, struct mdm_result *res)
{
	g->failover = false;
	g->pause_kind = PB__PAUSE_KIND__PAUSE_PLAIN;
}

static struct ash_error check_failback(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				       const Pb__CmdReplication *c)
{
	static const Pb__ReplicationTransfer nothing = PB__REPLICATION_TRANSFER__INIT;
	const char *peer = mdm_group_peer_name(st, g);

	/* A target has written volumes only if its MDM state was restored from an old backup. */
	if (!ash_group_is_source(g) && (g->diverged || !mdm_check_receivable(st, g, &nothing).code))
		return ash_error_make(
			ASH_E_STATE,
			"this cluster is already the target of replication group \"%s\"; "
			"to make it the source, start a failover on peer \"%s\"",
			g->name, peer);
	if (ash_group_is_source(g) && !g->conflict)
		return ash_error_make(
			ASH_E_STATE,
			"peer \"%s\" is not known to be a source of replication group "
			"\"%s\"; if it was promoted, wait until `ashlar peer list` shows "
			"it connected",
			peer, g->name);
	if (!c->force)
		return ash_error_make(
			ASH_E_STATE,
			"failback replaces this cluster's volumes of replication group "
			"\"%s\" with those of peer \"%s\", and keeps their present "
			"contents as snapshots; confirm it with --force",
			g->name, peer);
	return check_no_writers(st, g);
}

static void fail_back(struct mdm_state *st, Pb__ReplicationGroup *g)
{
	mdm_group_set_role(st, g, PB__REPLICATION_ROLE__REPLICATION_TARGET);
	g->diverged = g->n_members > 0;
	g->common = 0;
	MDM_GROUP_EVENT(st, WARNING, "REPLICATION_FAILBACK", g,
			"replication group \"%s\" now replicates from peer \"%s\"; the local "
			"contents are kept as snapshots",
			g->name, mdm_group_peer_name(st, g));
}

static void apply_failback(struct mdm_state *st, Pb__ReplicationGroup *g,
			   const Pb__CmdReplication *c, struct mdm_result *res)
{
	fail_back(st, g);
}

static struct ash_error check_hand_back(const struct mdm_state *st, const Pb__ReplicationGroup *g,
					const Pb__CmdReplication *c)
{
	if (!ash_group_is_source(g) || !g->took_over || g->conflict || !g->common)
		return ash_error_make(ASH_E_STATE, "replication group \"%s\" is not failed over",
				      g->name);
	return check_no_writers(st, g);
}

static void hand_back(struct mdm_state *st, Pb__ReplicationGroup *g, const Pb__CmdReplication *c,
		      struct mdm_result *res)
{
	uint64_t point = g->common;

	fail_back(st, g);
	g->handover = point;
}

struct ash_error mdm_check_give_way(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				    uint64_t claim)
{
	const Pb__Peer *peer = mdm_remote(st, g->peer);

	if (!peer || !peer->remote_control)
		return ash_error_make(ASH_E_DENIED, "it has not granted remote control");
	if (ASH_GROUP_IS_HELD(g))
		return ash_error_ok();
	/* Every change of the role changes the version, so an old claim has no effect. */
	if (!g->conflict || g->claim || claim != g->version)
		return ash_error_make(ASH_E_STALE, "the replication group has changed");
	return check_no_writers(st, g);
}

void mdm_give_way(struct mdm_state *st, Pb__ReplicationGroup *g)
{
	if (ash_group_is_source(g)) {
		fail_back(st, g);
		return;
	}
	g->paused = false;
	g->pause_kind = PB__PAUSE_KIND__PAUSE_PLAIN;
}

/* ---------------------------------------------------------------- using a recovery point */

static const Pb__RecoveryPoint *chosen_point(const Pb__ReplicationGroup *g, uint64_t number)
{
	for (size_t i = g->n_points; i-- > 0;)
		if (!number || g->points[i]->number == number)
			return g->points[i];
	return NULL;
}

static struct ash_error check_point(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				    uint64_t number)
{
	if (ash_group_is_source(g))
		return ash_error_make(
			ASH_E_STATE,
			"this cluster is the source of replication group \"%s\"; do that "
			"on the target, peer \"%s\"",
			g->name, mdm_group_peer_name(st, g));
	if (!g->n_points)
		return ash_error_make(
			ASH_E_STATE,
			"replication group \"%s\" has no recovery point: its initial copy "
			"is not complete",
			g->name);
	if (!chosen_point(g, number))
		return ash_error_for(
			"point", ASH_E_NOT_FOUND,
			"there is no recovery point %llu; see `ashlar replication show %s`",
			(unsigned long long)number, g->name);
	return ash_error_ok();
}

static struct ash_error check_promote(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				      const Pb__CmdReplication *c)
{
	static const Pb__ReplicationTransfer nothing = PB__REPLICATION_TRANSFER__INIT;
	struct ash_error err = check_point(st, g, c->point);

	/* After a restore, or a failback without points, it may have the only usable data. */
	if (!ash_group_is_source(g) && !g->n_points && !c->point && mdm_group_has_contents(g) &&
	    mdm_groups_have_recovery(st))
		return c->force ? ash_error_ok()
				: ash_error_make(ASH_E_STATE,
						 "replication group \"%s\" has no recovery point; "
						 "--force promotes its volumes as they are, which "
						 "after a restore may not fit each other",
						 g->name);
	if (!ash_failed(&err) && !c->force)
		err = ash_error_make(ASH_E_STATE,
				     "promotion loses the writes since the last recovery point; "
				     "confirm it with --force. If peer \"%s\" still works, start a "
				     "planned failover there instead",
				     mdm_group_peer_name(st, g));
	return ash_failed(&err) || !c->point ? err : mdm_check_receivable(st, g, &nothing);
}

static void revert_to(struct mdm_state *st, const Pb__ReplicationGroup *g,
		      const Pb__RecoveryPoint *point)
{
	struct ash_htab vtrees = {0};

	for (size_t i = 0; i < g->n_members; i++) {
		const Pb__PointVolume *entry = ash_point_volume(point, g->members[i]->key);
		Pb__Volume *vol = mdm_volume(st, g->members[i]->volume);

		if (!entry)
			continue;
		vol->layer = mdm_volume(st, entry->snapshot)->layer;
		mdm_touch(st, PB__KIND__KIND_VOLUME, vol);
		mdm_count(&vtrees, vol->vtree);
	}
	mdm_vtrees_settle(st, &vtrees);
}

/* Their contents do not fit the others', and must not replace the peer's in a failback. */
static void release_later_members(struct mdm_state *st, Pb__ReplicationGroup *g,
				  const Pb__RecoveryPoint *point)
{
	for (size_t i = g->n_members; i-- > 0;) {
		Pb__ReplicationMember *m = g->members[i];

		if (point ? ash_point_volume(point, m->key) != NULL : !m->blank)
			continue;
		MDM_GROUP_EVENT(st, WARNING, "REPLICATION_VOLUME_RELEASED", g,
				"volume \"%s\" is not in recovery point %llu; it has left "
				"replication group \"%s\", and %s",
				mdm_name(st, PB__KIND__KIND_VOLUME, m->volume),
				(unsigned long long)(point ? point->number : g->last_number),
				g->name, m->blank ? "is empty" : "has newer contents");
		mdm_group_lose(st, g, m);
	}
}

static void warn_about_uncopied(struct mdm_state *st, const Pb__ReplicationGroup *g)
{
	for (size_t i = 0; i < g->n_announced; i++)
		if (!ASH_PB_FIND(g, members, key, g->announced[i]->key))
			MDM_GROUP_EVENT(
				st, WARNING, "REPLICATION_VOLUME_RELEASED", g,
				"volume \"%s\" of peer \"%s\" has no complete copy here; it has "
				"left replication group \"%s\"",
				g->announced[i]->name, mdm_group_peer_name(st, g), g->name);
}

static void promote(struct mdm_state *st, Pb__ReplicationGroup *g, uint64_t number)
{
	const Pb__RecoveryPoint *point = chosen_point(g, number);
	bool held = ASH_GROUP_IS_HELD(g);

	mdm_group_set_role(st, g, PB__REPLICATION_ROLE__REPLICATION_SOURCE);
	/* The choice may prove wrong, so the other points must outlast the next cycle. */
	for (size_t i = 0; i < g->n_points; i++)
		g->points[i]->retained |= point != ash_group_newest(g);
	g->epoch++;
	g->took_over = !held;
	g->wanted_number = g->last_number + 1;
	if (number)
		revert_to(st, g, point);
	if (point)
		MDM_GROUP_EVENT(
			st, WARNING, "REPLICATION_PROMOTED", g,
			"replication group \"%s\" was promoted by force at recovery point %llu",
			g->name, (unsigned long long)point->number);
	else
		MDM_GROUP_EVENT(
			st, WARNING, "REPLICATION_PROMOTED", g,
			"replication group \"%s\" was promoted by force without a recovery point",
			g->name);
	warn_about_uncopied(st, g);
	release_later_members(st, g, point);
}

static void apply_promote(struct mdm_state *st, Pb__ReplicationGroup *g,
			  const Pb__CmdReplication *c, struct mdm_result *res)
{
	promote(st, g, c->point);
}

static struct ash_error check_claim(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				    const Pb__CmdReplication *c)
{
	if (!c->peer_version || g->handover ||
	    !(g->conflict || g->took_over || ASH_GROUP_IS_HELD(g)))
		return ash_error_make(ASH_E_STATE, "replication group \"%s\" is not failed over",
				      g->name);
	return ash_group_is_source(g) ? ash_error_ok() : check_point(st, g, 0);
}

static void claim(struct mdm_state *st, Pb__ReplicationGroup *g, const Pb__CmdReplication *c,
		  struct mdm_result *res)
{
	if (!ash_group_is_source(g))
		promote(st, g, 0);
	g->claim = c->peer_version;
}

static void end_claim(struct mdm_state *st, Pb__ReplicationGroup *g, const Pb__CmdReplication *c,
		      struct mdm_result *res)
{
	g->claim = 0;
}

/* ---------------------------------------------------------------- test failover */

/* NULL if the chosen point lacks that member. */
static const Pb__Volume *snapshot_of(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				     const Pb__CmdReplication *c, size_t member)
{
	const Pb__ReplicationMember *m = g->members[member];
	const Pb__PointVolume *entry = ash_point_volume(chosen_point(g, c->point), m->key);

	return entry && mdm_volume(st, m->volume) ? mdm_volume(st, entry->snapshot) : NULL;
}

/* VOLUME-SUFFIX, shortened with a hash if necessary. Returns @buf. */
static char *clone_name(const struct mdm_state *st, const Pb__ReplicationMember *m,
			const Pb__CmdReplication *c, char buf[CLONE_NAME_BYTES])
{
	const char *volume = mdm_name(st, PB__KIND__KIND_VOLUME, m->volume);
	char suffix[ASH_NAME_MAX + 3];

	snprintf(suffix, sizeof(suffix), "-%.64s", *c->suffix ? c->suffix : "test");
	/* Names that had to be shortened could collide, so those get a hash below. */
	if (strlen(ash_name_decode(volume).text) + strlen(suffix) <= ASH_REAL_NAME_MAX &&
	    mdm_name_derive(st, volume, NULL, suffix, buf))
		return buf;
	snprintf(buf, CLONE_NAME_BYTES, "%.63s%s", volume, suffix);
	if (strlen(buf) > ASH_NAME_MAX && strlen(suffix) <= MDM_HASHED_SUFFIX_MAX &&
	    mdm_groups_have_recovery(st))
		mdm_hashed_volume_name(st, volume, suffix, buf);
	return buf;
}

static struct ash_error check_clone_name(const struct mdm_state *st, const char *name)
{
	if (strlen(name) > ASH_NAME_MAX)
		return ash_error_invalid(
			"suffix",
			"the clone's name \"%s\" has more than %d characters; choose a "
			"shorter suffix with --suffix",
			name, ASH_NAME_MAX);
	if (mdm_find_name(st, PB__KIND__KIND_VOLUME, name, 0, NULL))
		return ash_error_for(
			"suffix", ASH_E_EXISTS,
			"volume \"%s\" already exists; choose other names for the clones with --suffix",
			name);
	return mdm_check_name(st, PB__KIND__KIND_VOLUME, name, 0, 0);
}

static struct ash_error check_test(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				   const Pb__CmdReplication *c)
{
	struct ash_error err = check_point(st, g, c->point);
	char name[CLONE_NAME_BYTES];

	for (size_t i = 0; i < g->n_test_volumes; i++)
		if (mdm_volume(st, g->test_volumes[i]))
			return ash_error_make(ASH_E_EXISTS,
					      "replication group \"%s\" is being tested; first run "
					      "`ashlar replication test %s --end`",
					      g->name, g->name);
	for (size_t i = 0; i < g->n_members && !ash_failed(&err); i++) {
		const Pb__Volume *snapshot = snapshot_of(st, g, c, i);

		if (snapshot)
			err = check_clone_name(st, clone_name(st, g->members[i], c, name));
		if (snapshot && !ash_failed(&err))
			err = mdm_check_vtree_room(st, snapshot, 1);
	}
	return err;
}

static void begin_test(struct mdm_state *st, Pb__ReplicationGroup *g, const Pb__CmdReplication *c,
		       struct mdm_result *res)
{
	uint64_t consistency_group = mdm_new_id(st);
	char name[CLONE_NAME_BYTES];

	g->test_volumes = ash_xrealloc(g->test_volumes, (g->n_members + 1) * sizeof(uint64_t));
	g->n_test_volumes = 0;
	for (size_t i = 0; i < g->n_members; i++) {
		const Pb__Volume *snapshot = snapshot_of(st, g, c, i);
		Pb__Volume *clone =
			snapshot ? mdm_volume_derive(st, snapshot, snapshot->layer) : NULL;

		if (!clone)
			continue;
		/* An earlier clone's shortened name may happen to be this one's. */
		if (check_clone_name(st, clone_name(st, g->members[i], c, name)).code)
			mdm_hashed_volume_name(st, "clone", "", name);
		mdm_set_string(&clone->name, name);
		clone->type = PB__VOLUME_TYPE__VOLUME_CLONE;
		clone->group = consistency_group;
		clone->class_id = 0; /* a test must not depend on the guarantee budget */
		mdm_add(st, PB__KIND__KIND_VOLUME, clone);
		g->test_volumes[g->n_test_volumes++] = clone->id;
	}
}

static struct ash_error check_end_test(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				       const Pb__CmdReplication *c)
{
	struct ash_error err = ash_error_ok();

	if (!g->n_test_volumes)
		return ash_error_make(ASH_E_STATE, "replication group \"%s\" is not being tested",
				      g->name);
	for (size_t i = 0; i < g->n_test_volumes && !ash_failed(&err); i++)
		if (mdm_volume(st, g->test_volumes[i]))
			err = mdm_check_delete(st, mdm_volume(st, g->test_volumes[i]), c->force);
	return err;
}

static void end_test(struct mdm_state *st, Pb__ReplicationGroup *g, const Pb__CmdReplication *c,
		     struct mdm_result *res)
{
	while (g->n_test_volumes) {
		Pb__Volume *clone = mdm_volume(st, g->test_volumes[--g->n_test_volumes]);

		if (clone)
			mdm_volume_delete(st, clone, false);
	}
}

/* ---------------------------------------------------------------- snapshots of a point */

static struct ash_error check_snapshot(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				       const Pb__CmdReplication *c)
{
	struct ash_error err = mdm_gate_require(st, ASH_GATE_REPLICATION_RECOVERY,
						"a snapshot of a recovery point");

	if (!ash_failed(&err))
		err = check_point(st, g, c->point);
	for (size_t i = 0; i < g->n_members && !ash_failed(&err); i++)
		if (snapshot_of(st, g, c, i))
			err = mdm_check_vtree_room(st, snapshot_of(st, g, c, i), 1);
	return err;
}

static void snapshot_point(struct mdm_state *st, Pb__ReplicationGroup *g,
			   const Pb__CmdReplication *c, struct mdm_result *res)
{
	char name[ASH_NAME_MAX + 1];

	res->id = mdm_new_id(st);
	for (size_t i = 0; i < g->n_members; i++) {
		const Pb__Volume *original = snapshot_of(st, g, c, i);
		Pb__Volume *copy =
			original ? mdm_volume_derive(st, original, original->layer) : NULL;

		if (!copy)
			continue;
		copy->parent = g->members[i]->volume;
		copy->group = res->id;
		copy->damaged_version = original->damaged_version;
		mdm_point_snapshot_name(st, mdm_name(st, PB__KIND__KIND_VOLUME, copy->parent),
					"kept", chosen_point(g, c->point)->number, name);
		mdm_set_string(&copy->name, name);
		mdm_add(st, PB__KIND__KIND_VOLUME, copy);
	}
}

/* ---------------------------------------------------------------- operations */

const struct mdm_group_op mdm_op_failover = {check_planned, begin_planned, .uses_points = true};
const struct mdm_group_op mdm_op_cancel_failover = {check_cancel, cancel_planned,
						    .uses_points = true};
const struct mdm_group_op mdm_op_promote = {check_promote, apply_promote, .uses_points = true};
const struct mdm_group_op mdm_op_failback = {check_failback, apply_failback, .uses_points = true};
const struct mdm_group_op mdm_op_claim = {check_claim, claim, .uses_points = true};
const struct mdm_group_op mdm_op_end_claim = {NULL, end_claim, .uses_points = true};
const struct mdm_group_op mdm_op_hand_back = {check_hand_back, hand_back, .uses_points = true};
const struct mdm_group_op mdm_op_test = {check_test, begin_test, .uses_points = true};
const struct mdm_group_op mdm_op_end_test = {check_end_test, end_test, .uses_points = true};
const struct mdm_group_op mdm_op_snapshot = {check_snapshot, snapshot_point, .uses_points = true};
