// SPDX-License-Identifier: MIT
/* Replication groups: their settings and members. */
#include <sys/param.h>

#include "common/base/name.h"
#include "common/shared/chunk_pg.h"
#include "mdm/core/apply/replication/group_recovery.h"
#include "mdm/core/apply/replication/verification.h"

#define OP(name) PB__REPLICATION_OP__REPLICATION_##name

struct ash_error mdm_check_group_name(const struct mdm_state *st, const char *name, uint64_t self)
{
	const Pb__ReplicationGroup *other = mdm_group_named(st, name);

	if (other && other->id != self)
		return ash_error_for("name", ASH_E_EXISTS,
				     "replication group \"%s\" already exists; choose another name",
				     name);
	if (!self && mdm_replication(st)->n_groups >= ASH_REPLICATION_GROUPS_MAX)
		return ash_error_make(ASH_E_CAPACITY, "a cluster has at most %d replication groups",
				      ASH_REPLICATION_GROUPS_MAX);
	return ash_name_check("replication group", name);
}

struct ash_error mdm_check_group_settings(uint32_t rpo_s, uint32_t keep, const char *pool)
{
	if (rpo_s && (rpo_s < ASH_RPO_MIN_S || rpo_s > ASH_RPO_MAX_S))
		return ash_error_invalid("rpo_s", "the RPO must be %d s to 30 days", ASH_RPO_MIN_S);
	if (keep > ASH_REPLICATION_KEEP_MAX)
		return ash_error_invalid("keep", "a target keeps 1 to %d recovery points",
					 ASH_REPLICATION_KEEP_MAX);
	return *pool ? ash_error_in("pool", ash_name_check("storage pool", pool)) : ash_error_ok();
}

Pb__ReplicationGroup *mdm_group_add(struct mdm_state *st, const char *name, uint64_t uid,
				    uint64_t peer)
{
	Pb__Replication *r = mdm_replication_touch(st);
	Pb__ReplicationGroup g = PB__REPLICATION_GROUP__INIT;

	g.id = mdm_new_id(st);
	g.name = (char *)name;
	g.uid = uid;
	g.peer = peer;
	g.epoch = g.keep = 1;
	g.created_unix_ms = st->unix_ms;
	MDM_GROUP_EVENT(st, INFO, "REPLICATION_CREATED", &g,
			"replication group \"%s\" with peer \"%s\" was created", name,
			mdm_group_peer_name(st, &g));
	return MDM_LIST_ADD(r, groups, &g);
}

void mdm_group_changed(const struct mdm_state *st, Pb__ReplicationGroup *g)
{
	g->version = ash_mix64(ash_mix64(g->version ^ g->uid) ^ st->making ^ st->unix_ms) | 1;
}

/* ---------------------------------------------------------------- members */

static const char *target_name(const struct mdm_state *st, const Pb__ReplicationMember *m)
{
	return *m->remote_name ? m->remote_name : mdm_name(st, PB__KIND__KIND_VOLUME, m->volume);
}

static struct ash_error check_new_member(const struct mdm_state *st, const Pb__CmdReplication *c,
					 size_t at)
{
	const Pb__ReplicationMember *m = c->members[at];
	const Pb__Volume *vol = mdm_volume(st, m->volume);
	const Pb__ReplicationGroup *other = mdm_group_of_member(st, m->volume);

	if (!vol || vol->owner)
		return mdm_no_such(PB__KIND__KIND_VOLUME, m->volume);
	if (other)
		return ash_error_for("members", ASH_E_EXISTS,
				     "volume \"%s\" already belongs to replication group \"%s\"",
				     vol->name, other->name);
	if (vol->policy || vol->secure_until_unix_s || mdm_group_of_snapshot(st, vol->id))
		return ash_error_invalid(
			"members",
			"\"%s\" is a secure snapshot or one that expires; replicate its volume "
			"or a clone, or use `ashlar snapshot export`",
			vol->name);
	if (vol->incomplete)
		return ash_error_invalid(
			"members",
			"volume \"%s\" is incomplete, which the peer would not show; check its "
			"data, then run `ashlar volume accept %s`",
			vol->name, vol->name);
	if (strlen(m->label) > ASH_NAME_MAX)
		return ash_error_invalid("members", "the name of the pair is too long");
	for (size_t i = 0; i < at; i++)
		if (c->members[i]->volume == m->volume ||
		    !strcmp(target_name(st, c->members[i]), target_name(st, m)))
			return ash_error_invalid("members",
						 "volume \"%s\" or its target name is given twice",
						 vol->name);
	return ash_error_in("members", ash_name_check("target volume", target_name(st, m)));
}

static struct ash_error check_new_members(const struct mdm_state *st, const Pb__CmdReplication *c,
					  size_t present)
{
	struct ash_error err = ash_error_ok();

	if (c->n_members + present > MDM_GROUP_MAX)
		return ash_error_invalid("members", "a replication group has at most %d volumes",
					 MDM_GROUP_MAX);
	for (size_t i = 0; i < c->n_members && !ash_failed(&err); i++)
		err = check_new_member(st, c, i);
	return err;
}

static void add_members(struct mdm_state *st, Pb__ReplicationGroup *g, const Pb__CmdReplication *c,
			struct mdm_result *res)
{
	if (!g->n_members)
		g->created_unix_ms = st->unix_ms; /* the lag counts from here */
	for (size_t i = 0; i < c->n_members; i++) {
		Pb__ReplicationMember m = PB__REPLICATION_MEMBER__INIT;

		m.key = ash_mix64(c->request ^ ash_mix64(c->members[i]->volume));
		m.volume = c->members[i]->volume;
		m.remote_name = (char *)target_name(st, c->members[i]);
		m.remote_volume = c->members[i]->remote_volume;
		m.existing = m.remote_volume != 0;
		m.label = c->members[i]->label;
		MDM_LIST_ADD(g, members, &m);
	}
	mdm_group_changed(st, g);
	g->wanted_number = g->last_number + 1;
}

static struct ash_error check_removal(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				      const Pb__CmdReplication *c)
{
	for (size_t i = 0; i < c->n_members; i++)
		if (!ASH_PB_FIND(g, members, volume, c->members[i]->volume) &&
		    !mdm_group_lists_unprotected(g, c->members[i]->volume))
			return ash_error_for(
				"members", ASH_E_NOT_FOUND,
				"volume \"%s\" is not in replication group \"%s\"",
				mdm_name(st, PB__KIND__KIND_VOLUME, c->members[i]->volume),
				g->name);
	return ash_error_ok();
}

void mdm_group_release(struct mdm_state *st, Pb__ReplicationGroup *g, Pb__ReplicationMember *m)
{
	mdm_reader_drop(st, g);
	for (size_t i = g->n_points; i-- > 0;) {
		Pb__RecoveryPoint *point = g->points[i];
		Pb__PointVolume *entry = ash_point_volume(point, m->key);

		if (entry)
			mdm_point_drop_volume(st, point, entry);
		if (point->n_volumes)
			continue;
		if (point->id == g->common)
			g->common = 0;
		mdm_point_drop(st, g, point);
	}
	MDM_LIST_DROP(g, members, m);
	if (!g->n_members)
		mdm_verification_stop(g);
}

/* Either cluster may accept that volumes have left the group. */
static bool names_only_unprotected(const Pb__ReplicationGroup *g, const Pb__CmdReplication *c)
{
	for (size_t i = 0; i < c->n_members; i++)
		if (!mdm_group_lists_unprotected(g, c->members[i]->volume))
			return false;
	return c->n_members;
}

static void remove_members(struct mdm_state *st, Pb__ReplicationGroup *g,
			   const Pb__CmdReplication *c, struct mdm_result *res)
{
	bool keeps_members = names_only_unprotected(g, c);

	for (size_t i = 0; i < c->n_members; i++)
		mdm_group_unlist_unprotected(g, c->members[i]->volume);
	if (keeps_members)
		return;
	mdm_transfer_drop(st, g);
	for (size_t i = 0; i < c->n_members; i++) {
		Pb__ReplicationMember *m = ASH_PB_FIND(g, members, volume, c->members[i]->volume);

		if (m)
			mdm_group_remove_member(st, g, m);
	}
	mdm_group_changed(st, g);
	g->wanted_number = g->last_number + 1;
}

/* ---------------------------------------------------------------- CmdReplication */

static struct ash_error check_create(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				     const Pb__CmdReplication *c)
{
	struct ash_error err = mdm_check_group_name(st, c->name, 0);

	if (!mdm_remote(st, c->peer))
		return ash_error_for("peer", ASH_E_NOT_FOUND,
				     "there is no such peer; see `ashlar peer list`");
	if (!c->rpo_s)
		return ash_error_invalid("rpo_s", "a replication group needs an RPO");
	if (ASH_PB_FIND(mdm_replication(st), groups, uid, c->request))
		return ash_error_make(ASH_E_EXISTS, "this request has already been carried out");
	return ash_failed(&err) ? err : check_new_members(st, c, 0);
}

struct ash_error mdm_check_source(const struct mdm_state *st, const Pb__ReplicationGroup *g)
{
	if (!ash_group_is_source(g))
		return ash_error_make(ASH_E_STATE,
				      "this cluster is the target of replication group \"%s\"; do "
				      "that on the source, peer \"%s\"",
				      g->name, mdm_group_peer_name(st, g));
	return ash_error_ok();
}

struct ash_error mdm_check_not_empty(const Pb__ReplicationGroup *g)
{
	if (g->n_members)
		return ash_error_ok();
	return ash_error_make(ASH_E_STATE,
			      "replication group \"%s\" has no volumes; see `ashlar replication "
			      "add-volume --help`",
			      g->name);
}

static struct ash_error check_set(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				  const Pb__CmdReplication *c)
{
	struct ash_error err = mdm_check_source(st, g);

	if (c->paused == PB__TOGGLE__TOGGLE_ON && g->failover)
		return ash_error_make(ASH_E_STATE,
				      "replication group \"%s\" is failing over; first run `ashlar "
				      "replication failover %s --cancel`",
				      g->name, g->name);
	if (ash_failed(&err) && (c->rpo_s || *c->pool || c->verify_interval_s))
		return err;
	return *c->name ? mdm_check_group_name(st, c->name, g->id) : ash_error_ok();
}

static struct ash_error check_sync(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				   const Pb__CmdReplication *c)
{
	struct ash_error err = mdm_check_source(st, g);

	if (ash_failed(&err))
		return err;
	if (g->paused)
		return ash_error_make(ASH_E_STATE,
				      "replication group \"%s\" is paused; run `ashlar replication "
				      "resume %s`",
				      g->name, g->name);
	return mdm_check_not_empty(g);
}

static struct ash_error check_cancel_full(const struct mdm_state *st, const Pb__ReplicationGroup *g,
					  const Pb__CmdReplication *c)
{
	struct ash_error err = mdm_gate_require(st, ASH_GATE_VERIFICATION, "a full copy");

	if (!ash_failed(&err))
		err = mdm_check_source(st, g);
	if (ash_failed(&err) || ash_full_copy_is_requested(g))
		return err;
	return ash_error_make(ASH_E_STATE,
			      "no full copy of replication group \"%s\" was requested; one that "
			      "lacks a sound base cannot be withdrawn",
			      g->name);
}

static struct ash_error check_members_may_change(const struct mdm_state *st,
						 const Pb__ReplicationGroup *g)
{
	struct ash_error err = mdm_check_source(st, g);

	if (!ash_failed(&err) && g->failover)
		return ash_error_make(ASH_E_STATE, "replication group \"%s\" is failing over",
				      g->name);
	return err;
}

static struct ash_error check_add_volumes(const struct mdm_state *st, const Pb__ReplicationGroup *g,
					  const Pb__CmdReplication *c)
{
	struct ash_error err = check_members_may_change(st, g);

	return ash_failed(&err) ? err : check_new_members(st, c, g->n_members);
}

static struct ash_error check_remove_volumes(const struct mdm_state *st,
					     const Pb__ReplicationGroup *g,
					     const Pb__CmdReplication *c)
{
	struct ash_error err = check_members_may_change(st, g);

	if (names_only_unprotected(g, c))
		return ash_error_ok();
	return ash_failed(&err) ? err : check_removal(st, g, c);
}

static struct ash_error check_verify(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				     const Pb__CmdReplication *c)
{
	return mdm_check_verify(st, g, c->op);
}

/* Pausing does not end a hold, and nothing changes the one that a failover has asked for. */
static void set_pause(Pb__ReplicationGroup *g, const Pb__CmdReplication *c)
{
	bool on = c->paused == PB__TOGGLE__TOGGLE_ON;

	if (c->paused == PB__TOGGLE__TOGGLE_KEEP || (on && ASH_GROUP_IS_HELD(g)))
		return;
	g->paused = on;
	if (!g->failover)
		g->pause_kind = on ? c->pause_kind : PB__PAUSE_KIND__PAUSE_PLAIN;
}

static void take_settings(struct mdm_state *st, Pb__ReplicationGroup *g,
			  const Pb__CmdReplication *c, struct mdm_result *res)
{
	bool discard = c->force;

	if (*c->name)
		mdm_set_string(&g->name, c->name);
	if (*c->pool)
		mdm_set_string(&g->remote_pool, c->pool);
	if (c->rpo_s)
		g->rpo_s = c->rpo_s;
	if (c->keep)
		g->keep = c->keep;
	if (c->verify_interval_s)
		g->verify_interval_s = c->verify_interval_s;
	if (ash_group_is_source(g) && (c->rpo_s || c->keep || c->verify_interval_s))
		mdm_group_changed(st, g);
	if (!ash_group_is_source(g) && c->keep && g->common)
		mdm_points_expire(st, g, g->keep);
	if (!ash_group_is_source(g) && discard)
		mdm_transfer_drop(st, g);
	if (ash_group_is_source(g) && discard && mdm_groups_have_recovery(st))
		mdm_group_discard_points(st, g);
	set_pause(g, c);
}

void mdm_group_delete(struct mdm_state *st, Pb__ReplicationGroup *g)
{
	MDM_GROUP_EVENT(st, INFO, "REMOVED", g, "replication group \"%s\" was removed", g->name);
	mdm_transfer_drop(st, g);
	while (g->n_points)
		mdm_point_drop(st, g, ash_group_newest(g));
	MDM_LIST_DROP(st->secrets->replication, groups, g);
}

/* Returns the number of the first point that has every write acknowledged so far. */
static uint64_t request_point(struct mdm_state *st, Pb__ReplicationGroup *g, bool restart)
{
	uint64_t number = g->last_number + 1;

	mdm_group_forget_missing(st, g);
	if (restart && ash_group_pending(g)) {
		mdm_transfer_drop(st, g);
		mdm_point_drop(st, g, ash_group_pending(g));
	}
	MDM_EACH(st, PB__KIND__KIND_CUT, Pb__Cut, cut)
		if (cut->snapshot && cut->snapshot->replication &&
		    cut->snapshot->replication->group == g->id)
			number = g->last_number + 2;
	g->wanted_number = MAX(g->wanted_number, number);
	return number;
}

static void apply_create(struct mdm_state *st, Pb__ReplicationGroup *g, const Pb__CmdReplication *c,
			 struct mdm_result *res)
{
	g->domain = c->domain;
	g->remote_domain = c->remote_domain;
	take_settings(st, g, c, res);
	add_members(st, g, c, res);
}

static void apply_delete(struct mdm_state *st, Pb__ReplicationGroup *g, const Pb__CmdReplication *c,
			 struct mdm_result *res)
{
	for (size_t i = 0; i < g->n_points; i++)
		g->points[i]->retained |= c->keep_points;
	mdm_group_delete(st, g);
}

static void apply_sync(struct mdm_state *st, Pb__ReplicationGroup *g, const Pb__CmdReplication *c,
		       struct mdm_result *res)
{
	bool restart = c->force || c->full;

	res->id = request_point(st, g, restart);
	if (c->full)
		mdm_group_request_full_copy(g);
}

static void cancel_full(struct mdm_state *st, Pb__ReplicationGroup *g, const Pb__CmdReplication *c,
			struct mdm_result *res)
{
	res->id = request_point(st, g, true);
	mdm_group_withdraw_full_copy(g);
	MDM_GROUP_EVENT(st, INFO, "REPLICATION_FULL_COPY_WITHDRAWN", g,
			"the full copy of replication group \"%s\" was withdrawn", g->name);
}

static void apply_verify(struct mdm_state *st, Pb__ReplicationGroup *g, const Pb__CmdReplication *c,
			 struct mdm_result *res)
{
	res->id = mdm_apply_verify(st, g, c->op);
}

/* ---------------------------------------------------------------- dispatch */

#define ROW(checker, applier) (&(const struct mdm_group_op){.check = (checker), .apply = (applier)})

static const struct mdm_group_op *const ops[] = {
	[OP(CREATE)] = ROW(check_create, apply_create),
	[OP(SET)] = ROW(check_set, take_settings),
	[OP(DELETE)] = ROW(NULL, apply_delete),
	[OP(ADD_VOLUMES)] = ROW(check_add_volumes, add_members),
	[OP(REMOVE_VOLUMES)] = ROW(check_remove_volumes, remove_members),
	[OP(SYNC)] = ROW(check_sync, apply_sync),
	[OP(CANCEL_FULL)] = ROW(check_cancel_full, cancel_full),
	[OP(VERIFY)] = ROW(check_verify, apply_verify),
	[OP(CANCEL_VERIFY)] = ROW(check_verify, apply_verify),
	[OP(FAILOVER)] = &mdm_op_failover,
	[OP(CANCEL_FAILOVER)] = &mdm_op_cancel_failover,
	[OP(PROMOTE)] = &mdm_op_promote,
	[OP(FAILBACK)] = &mdm_op_failback,
	[OP(CLAIM)] = &mdm_op_claim,
	[OP(END_CLAIM)] = &mdm_op_end_claim,
	[OP(HAND_BACK)] = &mdm_op_hand_back,
	[OP(TEST)] = &mdm_op_test,
	[OP(END_TEST)] = &mdm_op_end_test,
	[OP(SNAPSHOT)] = &mdm_op_snapshot,
};

/* NULL if @op is unknown. */
static const struct mdm_group_op *op_of(Pb__ReplicationOp op)
{
	return (unsigned)op < sizeof(ops) / sizeof(ops[0]) ? ops[op] : NULL;
}

/* The peer checks the rest. */
static struct ash_error check_forward(const struct mdm_state *st, const Pb__CmdReplication *c)
{
	if (!mdm_group_op_can_be_ordered(c->op) || *c->name || *c->pool || c->keep || c->paused ||
	    c->force || c->full || c->verify_interval_s || c->point || c->keep_points ||
	    c->n_members > MDM_GROUP_MAX)
		return ash_error_make(ASH_E_INVALID, "that command cannot be sent to the peer");
	return mdm_gate_require(st, ASH_GATE_REPLICATION_RECOVERY, "a command for the peer");
}

static struct ash_error replication_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdReplication *c = body;
	const Pb__ReplicationGroup *g = mdm_group(st, c->group);
	const struct mdm_group_op *op = op_of(c->op);
	struct ash_error err = mdm_check_group_settings(c->rpo_s, c->keep, c->pool);

	if (!ash_failed(&err) && c->keep_points)
		err = mdm_gate_require(st, ASH_GATE_REPLICATION_RECOVERY,
				       "keeping recovery points");
	if (!ash_failed(&err) && c->full)
		err = mdm_gate_require(st, ASH_GATE_VERIFICATION, "a full copy");
	if (!ash_failed(&err))
		err = mdm_check_verify_interval(st, c->verify_interval_s);
	if (ash_failed(&err))
		return err;
	if ((unsigned)c->pause_kind > PB__PAUSE_KIND__PAUSE_SWITCHOVER ||
	    (c->pause_kind && ash_pause_holds(c->pause_kind) != (c->op == OP(FAILOVER))))
		return ash_error_make(ASH_E_INVALID, "that kind of pause does not fit the command");
	if (!g && c->op != OP(CREATE))
		return ash_error_make(
			ASH_E_NOT_FOUND,
			"there is no such replication group; see `ashlar replication list`");
	if (!op)
		return ash_error_make(ASH_E_INVALID, "unknown replication operation %d",
				      (int)c->op);
	if (c->forward)
		return check_forward(st, c);
	return op->check ? op->check(st, g, c) : err;
}

static void replication_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdReplication *c = body;
	Pb__ReplicationGroup *g = c->op == OP(CREATE)
					  ? mdm_group_add(st, c->name, c->request, c->peer)
					  : mdm_group(st, c->group);
	const struct mdm_group_op *op = op_of(c->op);

	res->id = g->id;
	if (c->forward)
		return;
	mdm_replication_touch(st);
	if (op->uses_points)
		mdm_group_forget_missing(st, g);
	op->apply(st, g, c, res);
}

const struct mdm_verb mdm_verb_replication = {replication_check, replication_apply};
