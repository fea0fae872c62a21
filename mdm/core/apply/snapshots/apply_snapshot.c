// SPDX-License-Identifier: MIT
/* What a cut publishes (snapshots, clones and reverts), and the settings of snapshots. */
#include <stdio.h>
#include <string.h>

#include "common/base/name.h"
#include "mdm/core/apply/attachments.h"
#include "mdm/core/apply/hooks.h"
#include "mdm/core/apply/snapshots/contents.h"
#include "mdm/core/apply/snapshots/derived_name.h"
#include "mdm/core/apply/snapshots/purgeable.h"
#include "mdm/core/apply/snapshots/vtree.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/hooks.h"
#include "mdm/core/state/index.h"

#define ORIGIN_MAX 255

static struct ash_error check_duration(uint64_t seconds)
{
	if (seconds > MDM_DURATION_MAX_S)
		return ash_error_invalid("secure_s",
					 "the retention is above the limit of 10 years");
	return ash_error_ok();
}

static struct ash_error check_request(const struct mdm_state *st, uint64_t request)
{
	if (mdm_request_done(st, request))
		return ash_error_make(ASH_E_EXISTS, "this request has already been carried out");
	return ash_error_ok();
}

struct ash_error mdm_check_vtree_room(const struct mdm_state *st, const Pb__Volume *vol,
				      size_t more)
{
	size_t count = more;

	MDM_EACH_BY(st, MDM_VOLUMES_BY_VTREE, vol->vtree, Pb__Volume, other)
		count += !other->owner;
	if (count <= MDM_VTREE_VOLUMES_MAX)
		return ash_error_ok();
	return ash_error_because(
		ASH_CAUSE_SNAPSHOT_LIMIT,
		ash_error_make(ASH_E_CAPACITY,
			       "volume \"%s\" has reached the snapshot limit of %d volumes in one "
			       "vtree; delete some, or start a new vtree with `ashlar volume copy`",
			       vol->name, MDM_VTREE_VOLUMES_MAX));
}

static struct ash_error check_labels(const struct mdm_state *st, const char *name,
				     const char *origin)
{
	if (strlen(origin) > ORIGIN_MAX)
		return ash_error_invalid("origin", "the origin is longer than %d bytes",
					 ORIGIN_MAX);
	return *name ? mdm_check_name(st, PB__KIND__KIND_VOLUME, name, 0, 0) : ash_error_ok();
}

static struct ash_error check_fenced(const struct mdm_state *st, const Pb__Volume *vol)
{
	MDM_EACH(st, PB__KIND__KIND_FENCE, Pb__Fence, f)
		if (f->node == vol->node)
			return mdm_fence_unconfirmed(st, vol, f);
	return ash_error_ok();
}

Pb__Volume *mdm_volume_derive(struct mdm_state *st, const Pb__Volume *source, uint64_t layer)
{
	Pb__Volume vol = PB__VOLUME__INIT;

	vol.id = mdm_new_id(st);
	vol.node = mdm_new_id(st);
	vol.pool = source->pool;
	vol.tenant_id = source->tenant_id;
	vol.class_id = mdm_inherited_class(st, source);
	vol.size = source->size;
	vol.thin = true;
	vol.vtree = source->vtree;
	vol.first_pg = source->first_pg;
	vol.placement = source->placement;
	vol.created_unix_s = st->unix_ms / 1000;
	vol.layer = layer;
	vol.type = PB__VOLUME_TYPE__VOLUME_SNAPSHOT;
	vol.parent = source->id;
	vol.incomplete = source->incomplete;
	vol.lineage = source->lineage;
	return ash_pb_clone(&vol);
}

/* ---------------------------------------------------------------- snapshots and clones */

/* A user's snapshot of a temporary volume must not outlive a failed transfer. */
static struct ash_error check_source(const struct mdm_state *st, const Pb__CmdSnapshot *c,
				     const Pb__SnapshotDef *def, const Pb__Volume *vol)
{
	struct ash_error err;

	if (!*def->publish_as && (!vol->owner || vol->owner == c->owner))
		return ash_error_ok();
	if (!*def->publish_as)
		return ash_error_invalid("volume", "volume \"%s\" belongs to a transfer",
					 vol->name);
	if (!vol->owner || c->owner || c->n_defs != 1 || !*def->name ||
	    !strcmp(def->name, def->publish_as))
		return ash_error_make(ASH_E_INVALID,
				      "volume \"%s\" cannot be published with this snapshot",
				      vol->name);
	err = mdm_check_name(st, PB__KIND__KIND_VOLUME, def->publish_as, 0, vol->id);
	return ash_failed(&err) ? err : mdm_check_publish(st, vol);
}

static struct ash_error check_def(const struct mdm_state *st, const Pb__CmdSnapshot *c, size_t at,
				  struct ash_htab *by_vtree)
{
	const Pb__SnapshotDef *def = c->defs[at];
	const Pb__Volume *vol = mdm_volume(st, def->volume);
	struct ash_error err;

	if (!vol)
		return mdm_no_such(PB__KIND__KIND_VOLUME, def->volume);
	if (c->policy && vol->source_policy != c->policy)
		return ash_error_make(ASH_E_STALE, "volume \"%s\" has left the policy", vol->name);
	for (size_t i = 0; i < at; i++) {
		if (c->defs[i]->volume == def->volume)
			return ash_error_invalid("defs", "volume \"%s\" is given twice", vol->name);
		if (*def->name && !strcmp(c->defs[i]->name, def->name))
			return ash_error_for("defs", ASH_E_EXISTS, "the name \"%s\" is given twice",
					     def->name);
	}
	err = check_labels(st, def->name, def->origin);
	if (!ash_failed(&err))
		err = check_source(st, c, def, vol);
	if (!ash_failed(&err) && c->before_replacement)
		err = mdm_check_replaceable(st, vol);
	if (!ash_failed(&err) && c->before_replacement)
		err = check_fenced(st, vol);
	if (ash_failed(&err) || c->owner)
		return err;
	return mdm_check_vtree_room(st, vol,
				    mdm_count(by_vtree, vol->vtree) + (*def->publish_as != '\0'));
}

static bool policy_needs(const struct mdm_state *st, const Pb__CmdSnapshot *c)
{
	const Pb__SnapshotPolicy *policy = mdm_snapshot_policy(st, c->policy);

	if (!c->slot_unix_s)
		return mdm_backup_needs_snapshot(st, c->policy);
	return policy && !policy->paused && policy->slot_unix_s < c->slot_unix_s;
}

struct ash_error mdm_check_snapshot(const struct mdm_state *st, const Pb__CmdSnapshot *c)
{
	struct ash_error err = check_request(st, c->request);
	struct ash_htab by_vtree = {0};

	if (c->replication)
		return mdm_check_replication_cut(st, c);
	if (!c->n_defs || c->n_defs > MDM_GROUP_MAX)
		return ash_error_invalid("defs", "a snapshot needs 1 to %d volumes, not %zu",
					 MDM_GROUP_MAX, c->n_defs);
	if (c->policy && !policy_needs(st, c))
		return ash_error_make(ASH_E_STALE, "the policy no longer needs this snapshot");
	if (!ash_failed(&err))
		err = check_duration(c->secure_s);
	if (!ash_failed(&err))
		err = mdm_check_owner(st, c->owner);
	if (!ash_failed(&err))
		err = mdm_check_class_id(st, "class_id", c->class_id);
	if (!ash_failed(&err) && c->class_id && !c->clone)
		err = ash_error_invalid("class_id", "a snapshot has the class of its source");
	if (!ash_failed(&err) && c->owner && c->secure_s)
		err = ash_error_make(ASH_E_INVALID, "a temporary snapshot cannot be secure");
	for (size_t i = 0; i < c->n_defs && !ash_failed(&err); i++)
		err = check_def(st, c, i, &by_vtree);
	ash_htab_done(&by_vtree);
	return err;
}

static bool name_is_taken(const struct mdm_state *st, const Pb__CmdSnapshot *c, const char *name)
{
	for (size_t i = 0; i < c->n_defs; i++)
		if (!strcmp(c->defs[i]->name, name))
			return true;
	return mdm_find_name(st, PB__KIND__KIND_VOLUME, name, 0, NULL);
}

static void generate_name(const struct mdm_state *st, const Pb__Cut *cut, Pb__Volume *snap)
{
	const Pb__SnapshotPolicy *policy = mdm_snapshot_policy(st, cut->snapshot->policy);
	unsigned long long number = policy ? policy->published + 1 : cut->id;
	char name[ASH_NAME_MAX + 1];

	do {
		const char *source = mdm_volume(st, snap->parent)->name;
		const char *label = policy ? policy->name : "snap";
		char suffix[22];

		snprintf(suffix, sizeof(suffix), "-%llu", number++);
		if (!mdm_name_derive(st, source, label, suffix, name))
			snprintf(name, sizeof(name), "%.28s-%.13s%s", source, label, suffix);
	} while (name_is_taken(st, cut->snapshot, name));
	mdm_set_string(&snap->name, name);
}

static void publish_source(struct mdm_state *st, const Pb__SnapshotDef *def, Pb__Volume *snap)
{
	Pb__Volume *vol = mdm_volume(st, def->volume);

	mdm_rename(st, PB__KIND__KIND_VOLUME, vol, def->publish_as);
	mdm_volume_publish(st, vol);
	snap->lineage = vol->lineage;
}

void mdm_publish_snapshot(struct mdm_state *st, const Pb__Cut *cut)
{
	const Pb__CmdSnapshot *c = cut->snapshot;
	Pb__SnapshotPolicy *policy = mdm_snapshot_policy(st, c->policy);

	for (size_t i = 0; i < c->n_defs; i++) {
		Pb__Volume *snap = mdm_volume_derive(st, mdm_volume(st, c->defs[i]->volume),
						     cut->members[i]->layer);

		mdm_set_string(&snap->name, c->defs[i]->name);
		if (!*snap->name)
			generate_name(st, cut, snap);
		mdm_set_string(&snap->origin, c->defs[i]->origin);
		mdm_labels_set(snap, c->defs[i]->labels, c->defs[i]->n_labels);
		if (c->clone)
			snap->type = PB__VOLUME_TYPE__VOLUME_CLONE;
		snap->group = cut->id;
		snap->request = c->request;
		snap->read_only = c->read_only;
		snap->secure_until_unix_s = c->secure_s ? snap->created_unix_s + c->secure_s : 0;
		snap->owner = c->owner;
		snap->class_id = c->class_id ?: snap->class_id;
		if (*c->defs[i]->publish_as)
			publish_source(st, c->defs[i], snap);
		snap->policy = c->policy;
		snap->policy_seq = policy ? policy->published : 0;
		mdm_add(st, PB__KIND__KIND_VOLUME, snap);
		mdm_backups_note_snapshot(st, snap);
	}
	if (!policy)
		return;
	policy->published++;
	policy->published_unix_s = st->unix_ms / 1000;
	policy->slot_unix_s = c->slot_unix_s ?: policy->slot_unix_s;
	mdm_set_string(&policy->error, "");
	mdm_touch(st, PB__KIND__KIND_SNAPSHOT_POLICY, policy);
}

/* ---------------------------------------------------------------- revert */

struct ash_error mdm_fence_unconfirmed(const struct mdm_state *st, const Pb__Volume *vol,
				       const Pb__Fence *f)
{
	if (mdm_fence_is_orphan(st, f))
		return ash_error_make(ASH_E_STATE,
				      "SDS \"%s\" may still be writing to volume \"%s\"; try again "
				      "once its pool has no unavailable PGs (`ashlar status`)",
				      mdm_name(st, PB__KIND__KIND_SDS, f->pending_sds[0]),
				      vol->name);
	return ash_error_make(ASH_E_STATE,
			      "%zu SDSs have not confirmed the unmap of volume \"%s\"; if they "
			      "are known to be dead, run `ashlar volume unmap %s %s --force`",
			      f->n_pending_sds, vol->name, vol->name,
			      mdm_name(st, PB__KIND__KIND_SDC, f->sdc));
}

/* A host that still has the volume would write cached metadata over the reverted contents. */
static struct ash_error check_detached(const struct mdm_state *st, const Pb__Volume *vol)
{
	const Pb__Mapping *m = mdm_volume_mapping(st, vol->id, false);
	struct ash_error err = check_fenced(st, vol);

	if (m)
		return ash_error_because(
			ASH_CAUSE_VOLUME_MAPPED,
			ash_error_make(
				ASH_E_IN_USE,
				"volume \"%s\" is mapped to SDC \"%s\"; unmap it before reverting it",
				vol->name, mdm_name(st, PB__KIND__KIND_SDC, m->sdc)));
	if (!ash_failed(&err) && mdm_cut_of(st, vol->id))
		return ash_error_make(ASH_E_STATE,
				      "a snapshot of volume \"%s\" is in progress; try again",
				      vol->name);
	return err;
}

/* Its layer becomes the volume's head again, so no client may be left that writes to it. */
static struct ash_error check_former(const struct mdm_state *st, const Pb__CmdRevert *c)
{
	const Pb__Volume *former = mdm_deleted_volume(st, c->former);

	if (former->contents_of != c->volume || c->source || c->replace || c->delete_source ||
	    c->unchanged_since || *c->snapshot_name)
		return ash_error_invalid("former", "\"%s\" is not the former data of volume \"%s\"",
					 former->name,
					 mdm_name(st, PB__KIND__KIND_VOLUME, c->volume));
	return check_fenced(st, former);
}

struct ash_error mdm_check_revert(const struct mdm_state *st, const Pb__CmdRevert *c)
{
	const Pb__Volume *vol = mdm_volume(st, c->volume), *source = mdm_revert_source(st, c);
	struct ash_error err = check_request(st, c->request);
	size_t snapshots = *c->snapshot_name != '\0';

	if (c->former && !source)
		return mdm_no_such(PB__KIND__KIND_DELETED_VOLUME, c->former);
	if (!vol || !source)
		return mdm_no_such(PB__KIND__KIND_VOLUME, source ? c->volume : c->source);
	if (!ash_failed(&err) && c->former)
		err = check_former(st, c);
	if (vol == source ||
	    (vol->vtree != source->vtree && !c->replace && source->contents_of != vol->id))
		return ash_error_invalid(
			"source",
			"volume \"%s\" cannot be reverted to \"%s\": the source must "
			"be another volume of its vtree; see `ashlar snapshot list`",
			vol->name, source->name);
	if (!ash_failed(&err))
		err = mdm_check_purgeable(st, c->purge || c->former);
	if (!ash_failed(&err))
		err = mdm_check_new_contents(st, c);
	if (!ash_failed(&err))
		err = mdm_check_writable(st, vol);
	if (!ash_failed(&err) && source->size > vol->size)
		err = mdm_check_room(st, mdm_pool(st, vol->pool), vol->name, vol->thin,
				     source->size - vol->size);
	if (!ash_failed(&err))
		err = check_labels(st, c->snapshot_name, c->snapshot_origin);
	if (!ash_failed(&err) && c->delete_source)
		err = mdm_check_delete(st, source, false);
	if (!ash_failed(&err) && (!c->delete_source || source->owner))
		err = vol->vtree == source->vtree ? mdm_check_vtree_room(st, vol, snapshots)
						  : mdm_check_vtree_room(st, source, snapshots + 1);
	return ash_failed(&err) ? err : check_detached(st, vol);
}

/* Policies and replication groups delete their snapshots without undelete retention. */
static bool stays_until_deleted(const struct mdm_state *st, const Pb__Volume *vol)
{
	return vol->type == PB__VOLUME_TYPE__VOLUME_SNAPSHOT && !vol->policy &&
	       !mdm_group_of_snapshot(st, vol->id);
}

/* An import onto such a volume replaces nothing that undelete retention would have to keep. */
static bool equals_a_snapshot(const struct mdm_state *st, const Pb__Volume *vol)
{
	/* 0.5.0 counts any such volume, and all members must apply an entry alike. */
	bool any_volume = !mdm_gate_enabled(st, ASH_GATE_IMPORTS);

	MDM_EACH_BY(st, MDM_VOLUMES_BY_VTREE, vol->vtree, Pb__Volume, other)
		if (other != vol && !other->owner && other->layer == vol->layer &&
		    (any_volume || stays_until_deleted(st, other)))
			return true;
	return false;
}

/* The end of the event for a volume that takes the contents of @source. */
static const char *left_behind(const struct mdm_state *st, const Pb__Volume *vol,
			       const Pb__Volume *source)
{
	if (vol->vtree == source->vtree)
		return "";
	MDM_EACH_BY(st, MDM_VOLUMES_BY_VTREE, vol->vtree, Pb__Volume, child)
		if (child->parent == vol->id && !child->owner)
			return "; its snapshots and clones stay in its old vtree";
	return "";
}

void mdm_publish_revert(struct mdm_state *st, const Pb__Cut *cut)
{
	const Pb__CmdRevert *c = cut->revert;
	Pb__Volume *vol = mdm_volume(st, c->volume), *source = mdm_revert_source(st, c);
	const char *left = left_behind(st, vol, source);

	/* A deduplication loses nothing, and is meant to free the old layers. */
	if (!c->purge && !(c->deduplicate && mdm_pool(st, vol->pool)->undelete_purgeable) &&
	    (!source->owner || !equals_a_snapshot(st, vol)))
		mdm_volume_retain_contents(st, vol);
	vol->layer = c->former ? source->layer : cut->members[0]->layer;
	vol->next_layer = 0;
	vol->modified = vol->type != PB__VOLUME_TYPE__VOLUME_BASE;
	vol->revert_request = c->request;
	if (!c->deduplicate)
		vol->incomplete = source->incomplete;
	if (c->replace)
		vol->never_mapped = false;
	if (source->size > vol->size)
		vol->size = source->size;
	mdm_touch(st, PB__KIND__KIND_VOLUME, vol);
	if (vol->vtree != source->vtree)
		mdm_volume_join_vtree(st, vol, source);
	if (c->deduplicate)
		mdm_event(st, PB__SEVERITY__SEV_INFO, "VOLUME_DEDUPLICATED", PB__KIND__KIND_VOLUME,
			  vol->name, "volume \"%s\" was deduplicated%s", vol->name, left);
	else if (c->replace)
		mdm_event(st, PB__SEVERITY__SEV_INFO, "VOLUME_REPLACED", PB__KIND__KIND_VOLUME,
			  vol->name, "the contents of volume \"%s\" were replaced%s", vol->name,
			  left);
	else
		mdm_event(st, PB__SEVERITY__SEV_INFO, "VOLUME_REVERTED", PB__KIND__KIND_VOLUME,
			  vol->name, "volume \"%s\" was reverted to \"%s\"", vol->name,
			  source->owner ? c->snapshot_name : source->name);
	if (!c->deduplicate)
		mdm_report_if_incomplete(st, vol);
	if (*c->snapshot_name) {
		Pb__Volume *snap = mdm_volume_derive(st, vol, vol->layer);

		mdm_set_string(&snap->name, c->snapshot_name);
		mdm_set_string(&snap->origin, c->snapshot_origin);
		snap->size = c->snapshot_size ?: source->size;
		snap->read_only = c->snapshot_read_only;
		snap->group = cut->id;
		snap->request = c->request;
		mdm_add(st, PB__KIND__KIND_VOLUME, snap);
	}
	if (c->delete_source)
		mdm_volume_delete(st, source, true);
	if (c->former) {
		mdm_remove(st, PB__KIND__KIND_DELETED_VOLUME, c->former);
		mdm_vtree_settle(st, vol->vtree);
	}
}

/* ---------------------------------------------------------------- settings */

static struct ash_error set_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdSnapshotSet *c = body;
	const Pb__Volume *vol = mdm_volume(st, c->volume);
	const Pb__Mapping *writer = mdm_volume_mapping(st, c->volume, true);

	if (!vol)
		return mdm_no_such(PB__KIND__KIND_VOLUME, c->volume);
	if (c->locked && !vol->policy &&
	    !(vol->operator_lock && c->locked == PB__TOGGLE__TOGGLE_OFF))
		return ash_error_invalid("locked",
					 "\"%s\" belongs to no snapshot policy, so it has no lock",
					 vol->name);
	if (c->secure_s && (vol->type == PB__VOLUME_TYPE__VOLUME_BASE || vol->owner))
		return ash_error_invalid("secure_s", "\"%s\" is no snapshot and cannot be secured",
					 vol->name);
	if (c->secure_s && mdm_group_of_member(st, vol->id))
		return ash_error_invalid("secure_s", "\"%s\" is replicated and cannot be secured",
					 vol->name);
	if (writer && (c->secure_s || c->read_only == PB__TOGGLE__TOGGLE_ON))
		return ash_error_because(
			ASH_CAUSE_VOLUME_MAPPED,
			ash_error_make(
				ASH_E_IN_USE,
				"volume \"%s\" is mapped writable to SDC \"%s\"; unmap it first",
				vol->name, mdm_name(st, PB__KIND__KIND_SDC, writer->sdc)));
	return check_duration(c->secure_s);
}

static void set_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdSnapshotSet *c = body;
	Pb__Volume *vol = mdm_volume(st, c->volume);
	uint64_t until = st->unix_ms / 1000 + c->secure_s;

	res->id = vol->id;
	mdm_toggle(&vol->read_only, c->read_only);
	mdm_toggle(&vol->locked, c->locked);
	if (c->secure_s && until > vol->secure_until_unix_s)
		vol->secure_until_unix_s = until;
	mdm_touch(st, PB__KIND__KIND_VOLUME, vol);
}

const struct mdm_verb mdm_verb_snapshot_set = {set_check, set_apply};
