// SPDX-License-Identifier: MIT
/* A target takes over the settings and the members that its source has announced. */
#include <sys/param.h>

#include "common/base/name.h"
#include "mdm/core/apply/attachments.h"
#include "mdm/core/apply/replication/group_recovery.h"
#include "mdm/core/apply/replication/verification.h"
#include "mdm/core/apply/serials.h"
#include "mdm/core/state/targets/targets.h"

static bool is_to_adopt(const Pb__ReplicationGroup *g, const Pb__ReplicationMember *m)
{
	return m->existing && !(g && ASH_PB_FIND(g, members, key, m->key));
}

/* It has no data that the peer could destroy, or read after a failover. */
static bool is_unused(const struct mdm_state *st, const Pb__Volume *vol)
{
	return vol && vol->never_mapped && !vol->tenant_id && !vol->layer && !vol->owner &&
	       !vol->secure_until_unix_s && !mdm_volume_mapping(st, vol->id, false) &&
	       !mdm_publication_using(st, vol->id);
}

/* One announcement can both withdraw a pair and make a new one with the same target volume. */
static bool stays_a_member(const struct mdm_state *st, const Pb__ReplicationGroup *g,
			   const Pb__ReplicationGroup *s, uint64_t volume)
{
	const Pb__ReplicationMember *m = g ? ASH_PB_FIND(g, members, volume, volume) : NULL;

	if (m && m->blank)
		return ASH_PB_FIND(s, members, key, m->key) != NULL;
	return mdm_group_of_member(st, volume) != NULL;
}

/* In an announcement, Member.volume is the source's id, and remote_volume this cluster's. */
static struct ash_error check_member(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				     const Pb__ReplicationGroup *s, size_t at)
{
	const Pb__ReplicationMember *m = s->members[at];
	const Pb__Peer *peer = mdm_remote(st, s->peer);
	bool twice = false;

	for (size_t i = 0; i < at; i++)
		twice |= s->members[i]->key == m->key ||
			 (m->existing && s->members[i]->remote_volume == m->remote_volume);
	if (twice || strlen(m->label) > ASH_NAME_MAX)
		return ash_error_make(ASH_E_INVALID,
				      "a target volume is given twice, or malformed");
	if ((*m->name && ash_name_check("volume", m->name).code) ||
	    (*m->name && *m->remote_name && ash_name_check("volume", m->remote_name).code) ||
	    (*m->serial && mdm_serial_check(st, m->serial).code) ||
	    mdm_labels_check(st, m->labels, m->n_labels).code)
		return ash_error_make(ASH_E_INVALID,
				      "a volume's name, serial number or labels are malformed");
	if (!is_to_adopt(g, m))
		return ash_error_ok();
	if (!peer->remote_control)
		return ash_error_make(ASH_E_DENIED,
				      "a peer needs permission to choose target volumes; on that "
				      "cluster, run `ashlar peer set %s --remote-control on`",
				      peer->name);
	if (!is_unused(st, mdm_volume(st, m->remote_volume)) ||
	    stays_a_member(st, g, s, m->remote_volume))
		return ash_error_make(ASH_E_IN_USE,
				      "volume %016llx does not exist or has been used; a target "
				      "must be a new volume that was never mapped or snapshotted",
				      (unsigned long long)m->remote_volume);
	return ash_error_ok();
}

static struct ash_error check_group(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				    const Pb__CmdSdr *c)
{
	if (!g && !c->flag)
		return ash_error_make(ASH_E_NOT_FOUND, "the replication group was deleted");
	if (!g)
		return mdm_check_group_name(st, c->settings->name, 0);
	if (g->peer != c->settings->peer)
		return ash_error_make(ASH_E_DENIED, "the group belongs to another peer");
	if (ash_group_is_source(g) || g->diverged)
		return ash_error_make(ASH_E_STALE, "the replication group has changed");
	return ash_error_ok();
}

struct ash_error mdm_check_announcement(const struct mdm_state *st, const Pb__ReplicationGroup *g,
					const Pb__CmdSdr *c)
{
	const Pb__ReplicationGroup *s = c->settings;
	struct ash_error err;

	if (!s || !s->uid || !s->rpo_s || !s->keep || !mdm_remote(st, s->peer) ||
	    s->n_members > MDM_GROUP_MAX)
		return ash_error_make(ASH_E_INVALID, "the announcement is malformed");
	err = mdm_check_group_settings(s->rpo_s, s->keep, s->remote_pool);
	if (!ash_failed(&err))
		err = mdm_check_verify_interval(st, s->verify_interval_s);
	if (!ash_failed(&err))
		err = check_group(st, g, c);
	for (size_t i = 0; i < s->n_members && !ash_failed(&err); i++)
		err = check_member(st, g, s, i);
	return err;
}

/* Its source was promoted or restored, so it may have lost members and settings. */
static bool is_from_other_epoch(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				const Pb__ReplicationGroup *s)
{
	return mdm_groups_have_recovery(st) && (s->epoch != g->epoch || !g->common);
}

static void release_absent(struct mdm_state *st, Pb__ReplicationGroup *g,
			   const Pb__ReplicationGroup *s)
{
	bool is_unplanned = is_from_other_epoch(st, g, s);

	for (size_t i = g->transfer ? g->transfer->n_volumes : 0; i-- > 0;)
		if (!ASH_PB_FIND(s, members, key, g->transfer->volumes[i]->key))
			mdm_transfer_drop_volume(st, g, g->transfer->volumes[i]->key);
	for (size_t i = g->n_seeds; i-- > 0;)
		if (!ASH_PB_FIND(s, members, key, g->seeds[i]->key))
			mdm_transfer_drop_volume(st, g, g->seeds[i]->key);
	for (size_t i = g->n_members; i-- > 0;) {
		Pb__ReplicationMember *m = g->members[i];

		if (ASH_PB_FIND(s, members, key, m->key))
			continue;
		if (is_unplanned && !m->blank)
			mdm_group_lose_forgotten(st, g, m);
		else
			mdm_group_remove_member(st, g, m);
	}
}

/* apply_group_names.c applies them, also to members that appear later. */
static void record_names(Pb__ReplicationGroup *g, const Pb__ReplicationGroup *s)
{
	while (g->n_announced)
		MDM_LIST_DROP(g, announced, g->announced[g->n_announced - 1]);
	for (size_t i = 0; i < s->n_members; i++)
		if (*s->members[i]->name)
			MDM_LIST_ADD(g, announced, s->members[i]);
}

/* Other new members appear with their first point. */
static void follow_member(Pb__ReplicationGroup *g, const Pb__ReplicationMember *theirs)
{
	Pb__ReplicationMember *m = ASH_PB_FIND(g, members, key, theirs->key);

	if (is_to_adopt(g, theirs)) {
		m = MDM_LIST_ADD(g, members, &(Pb__ReplicationMember)PB__REPLICATION_MEMBER__INIT);
		m->key = theirs->key;
		m->volume = theirs->remote_volume;
		m->blank = true;
	}
	if (!m)
		return;
	m->remote_volume = theirs->volume;
	mdm_set_string(&m->label, theirs->label);
}

void mdm_apply_announcement(struct mdm_state *st, Pb__ReplicationGroup *g, const Pb__CmdSdr *c)
{
	const Pb__ReplicationGroup *s = c->settings;

	if (!g) {
		g = mdm_group_add(st, s->name, s->uid, s->peer);
		g->role = PB__REPLICATION_ROLE__REPLICATION_TARGET;
	}
	if (!g->n_members && !g->transfer)
		g->created_unix_ms = st->unix_ms; /* the lag counts from here */
	g->version = s->version;
	g->rpo_s = s->rpo_s;
	if (s->verify_interval_s) /* a source of 0.3.0 sends none */
		g->verify_interval_s = s->verify_interval_s;
	g->keep = g->common && is_from_other_epoch(st, g, s) ? MAX(g->keep, s->keep) : s->keep;
	g->domain = s->remote_domain;
	g->remote_domain = s->domain;
	release_absent(st, g, s);
	/* A pool that the points have filled cannot wait for the next commit. */
	if (g->common)
		mdm_points_expire(st, g, g->keep);
	for (size_t i = 0; i < s->n_members; i++)
		follow_member(g, s->members[i]);
	if (mdm_groups_have_recovery(st))
		record_names(g, s);
}
