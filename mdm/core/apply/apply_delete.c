// SPDX-License-Identifier: MIT
/* Deleting volumes anywhere in a vtree, undelete, and expiry. */
#include <stdio.h>

#include "common/base/check.h"
#include "common/base/clean.h"
#include "common/base/name.h"
#include "mdm/core/apply/hooks.h"
#include "mdm/core/apply/serials.h"
#include "mdm/core/apply/snapshots/derived_name.h"
#include "mdm/core/apply/snapshots/purgeable.h"
#include "mdm/core/apply/snapshots/vtree.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/hooks.h"
#include "mdm/core/state/index.h"

struct ash_error mdm_check_delete(const struct mdm_state *st, const Pb__Volume *vol, bool force)
{
	const Pb__Mapping *m = force ? NULL : mdm_volume_mapping(st, vol->id, false);
	struct ash_error err = mdm_check_replica_delete(st, vol);

	if (mdm_publication_using(st, vol->id))
		return mdm_check_unpublished(st, vol->id);
	if (vol->secure_until_unix_s)
		return ash_error_make(ASH_E_DENIED,
				      "snapshot \"%s\" is secure and cannot be deleted yet; see "
				      "`ashlar snapshot show %s`",
				      vol->name, vol->name);
	if (ash_failed(&err))
		return err;
	if (vol->locked)
		return ash_error_make(
			ASH_E_IN_USE,
			"snapshot \"%s\" is locked; run `ashlar snapshot set %s --locked off` first",
			vol->name, vol->name);
	if (m)
		return ash_error_because(
			ASH_CAUSE_VOLUME_MAPPED,
			ash_error_make(ASH_E_IN_USE,
				       "volume \"%s\" is mapped to SDC \"%s\"; unmap it first, or "
				       "use --force to unmap and remove it",
				       vol->name, mdm_name(st, PB__KIND__KIND_SDC, m->sdc)));
	return ash_error_ok();
}

/* Takes @vol. Its reference keeps its layers from being merged or freed. */
static Pb__Volume *retain(struct mdm_state *st, Pb__Volume *vol)
{
	vol->next_layer = vol->policy = vol->policy_seq = 0;
	vol->purge_unix_s = st->unix_ms / 1000 + mdm_pool(st, vol->pool)->undelete_s;
	vol->deleted_version = st->making;
	vol->purgeable = mdm_pool(st, vol->pool)->undelete_purgeable;
	mdm_add(st, PB__KIND__KIND_DELETED_VOLUME, vol);
	return vol;
}

void mdm_volume_retain_contents(struct mdm_state *st, const Pb__Volume *vol)
{
	char name[ASH_NAME_MAX + 1];
	Pb__Volume *copy;

	if (!mdm_pool(st, vol->pool)->undelete_s)
		return;
	copy = mdm_volume_derive(st, vol, vol->layer);
	if (!mdm_name_derive(st, vol->name, NULL, "-before-revert", name))
		snprintf(name, sizeof(name), "%.49s-before-revert", vol->name);
	mdm_set_string(&copy->name, name);
	copy->contents_of = mdm_gate_enabled(st, ASH_GATE_OPERATORS) ? vol->id : 0;
	/* A writable one would cost a volume's quota, so that a tenant could not undo a revert. */
	copy->read_only = mdm_pool(st, vol->pool)->undelete_purgeable &&
			  mdm_charges_snapshots(st, vol->tenant_id);
	retain(st, copy);
}

static void remember_child(Pb__Volume *deleted, uint64_t child)
{
	deleted->former_children = ash_xrealloc(deleted->former_children,
						(deleted->n_former_children + 1) * sizeof(child));
	deleted->former_children[deleted->n_former_children++] = child;
}

/* The deletions of one command. */
struct batch {
	struct ash_htab parents; /* volumes that may have children */
	struct ash_htab vtrees;	 /* to be settled */
};

static struct batch batch_begin(const struct mdm_state *st)
{
	struct batch batch = {0};

	MDM_EACH(st, PB__KIND__KIND_VOLUME, Pb__Volume, vol)
		mdm_count(&batch.parents, vol->parent);
	return batch;
}

static void batch_end(struct mdm_state *st, struct batch *batch)
{
	ash_htab_done(&batch->parents);
	mdm_vtrees_settle(st, &batch->vtrees);
}

void mdm_volume_pass_up(const struct mdm_state *st, Pb__Volume *child, const Pb__Volume *vol)
{
	if (!child->original_parent && !vol->owner && mdm_gate_enabled(st, ASH_GATE_OPERATORS))
		child->original_parent = vol->id;
	child->parent = vol->parent;
}

static void reparent_children(struct mdm_state *st, const Pb__Volume *vol, Pb__Volume *retained)
{
	MDM_EACH(st, PB__KIND__KIND_VOLUME, Pb__Volume, child) {
		if (child->parent != vol->id)
			continue;
		mdm_volume_pass_up(st, child, vol);
		mdm_touch(st, PB__KIND__KIND_VOLUME, child);
		if (retained)
			remember_child(retained, child->id);
	}
}

static void remove_volume(struct mdm_state *st, struct batch *batch, Pb__Volume *vol, bool purge)
{
	Pb__Volume *retained = NULL;

	/* Not forced: a pending fence costs nothing here. */
	for (size_t i = mdm_index_count(st, MDM_MAPPINGS_BY_VOLUME, vol->id); i-- > 0;)
		mdm_apply_unmap(st, mdm_index_at(st, MDM_MAPPINGS_BY_VOLUME, vol->id, i), false);
	mdm_cut_abandon_for(st, vol->id, "a member was deleted");
	mdm_backups_remove_volume(st, vol, true);
	if (vol->source_policy)
		mdm_policy_lose_source(st, vol);
	if (!purge && !vol->owner && mdm_pool(st, vol->pool)->undelete_s) {
		mdm_layer_ensure(st, vol);
		retained = retain(st, ash_pb_clone(vol));
	}
	if (!vol->layer)
		mdm_add_tombstone(st, vol->pool, vol->node, vol->placement);
	if (ash_htab_get(&batch->parents, vol->id))
		reparent_children(st, vol, retained);
	mdm_count(&batch->vtrees, vol->vtree);
	ASH_ASSERT_SLOW(!mdm_volume_mapping(st, vol->id, false));
	mdm_remove(st, PB__KIND__KIND_VOLUME, vol->id);
}

void mdm_volume_delete(struct mdm_state *st, Pb__Volume *vol, bool purge)
{
	struct batch batch = batch_begin(st);

	remove_volume(st, &batch, vol, purge);
	batch_end(st, &batch);
}

/* ---------------------------------------------------------------- removal modes */

/* The named volume may be deleted before its relatives. */
struct family {
	uint64_t vtree, lineage;
};

static struct family family_of(const Pb__Volume *named)
{
	return named ? (struct family){named->vtree, named->lineage} : (struct family){0};
}

static bool is_selected(const struct mdm_state *st, const Pb__CmdVolumeDelete *c,
			struct family family, const Pb__Volume *vol)
{
	if (vol->owner && vol->id != c->volume) /* its transfer continues */
		return false;
	if (c->group)
		return vol->group == c->group;
	if (vol->id == c->volume)
		return c->mode != PB__DELETE_MODE__DELETE_DESCENDANTS_ONLY;
	if (vol->vtree != family.vtree || c->mode == PB__DELETE_MODE__DELETE_ONLY_ME)
		return false;
	if (c->mode == PB__DELETE_MODE__DELETE_WHOLE_VTREE)
		return vol->lineage == family.lineage;
	while (vol && vol->parent != c->volume)
		vol = mdm_volume(st, vol->parent);
	return vol;
}

static struct ash_error delete_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdVolumeDelete *c = body;
	const Pb__Volume *named = mdm_volume(st, c->volume);
	bool found = false;

	if ((unsigned)c->mode > PB__DELETE_MODE__DELETE_WHOLE_VTREE ||
	    (c->group && (c->mode || c->volume)))
		return ash_error_invalid("mode",
					 "give either a volume and a removal mode, or a group");
	if (!c->group && !named)
		return mdm_no_such(PB__KIND__KIND_VOLUME, c->volume);
	MDM_EACH(st, PB__KIND__KIND_VOLUME, Pb__Volume, vol) {
		struct ash_error err;

		if (!is_selected(st, c, family_of(named), vol))
			continue;
		found = true;
		err = mdm_check_delete(st, vol, c->force);
		if (ash_failed(&err))
			return err;
	}
	if (c->group && !found)
		return ash_error_for(
			"group", ASH_E_NOT_FOUND,
			"there is no consistency group %llu; see `ashlar snapshot list`",
			(unsigned long long)c->group);
	return ash_error_ok();
}

static void delete_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdVolumeDelete *c = body;
	const struct mdm_table *volumes = &st->table[PB__KIND__KIND_VOLUME];
	struct family family = family_of(mdm_volume(st, c->volume));
	struct batch batch = batch_begin(st);

	res->id = c->group ? c->group : c->volume;
	/* Newest first, so that every volume's ancestors are still there when it is judged. */
	for (size_t i = volumes->count; i-- > 0;) {
		Pb__Volume *vol = volumes->obj[i];

		if (!is_selected(st, c, family, vol))
			continue;
		mdm_event(st, PB__SEVERITY__SEV_INFO, "REMOVED", PB__KIND__KIND_VOLUME, vol->name,
			  "volume \"%s\" was removed", vol->name);
		remove_volume(st, &batch, vol, c->purge);
	}
	batch_end(st, &batch);
}

const struct mdm_verb mdm_verb_volume_delete = {delete_check, delete_apply};

/* ---------------------------------------------------------------- undelete */

static void drop_deleted(struct mdm_state *st, const Pb__Volume *deleted)
{
	uint64_t vtree = deleted->vtree;

	mdm_remove(st, PB__KIND__KIND_DELETED_VOLUME, deleted->id);
	mdm_vtree_settle(st, vtree);
}

static struct ash_error undelete_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdUndelete *c = body;
	const Pb__Volume *vol = mdm_deleted_volume(st, c->volume);
	struct ash_error err;

	if (!vol)
		return mdm_no_such(PB__KIND__KIND_DELETED_VOLUME, c->volume);
	if (c->purge)
		return ash_error_ok();
	err = mdm_check_name(st, PB__KIND__KIND_VOLUME, *c->name ? c->name : vol->name, 0, 0);
	if (!ash_failed(&err) && mdm_volume_provisioned(vol))
		err = mdm_check_room(st, mdm_pool(st, vol->pool), vol->name, vol->thin, vol->size);
	return ash_failed(&err) ? err : mdm_check_vtree_room(st, vol, 1);
}

static void restore_ancestry(struct mdm_state *st, Pb__Volume *vol)
{
	Pb__Volume *ancestor;

	while ((ancestor = mdm_deleted_volume(st, vol->parent))) {
		remember_child(ancestor, vol->id);
		mdm_touch(st, PB__KIND__KIND_DELETED_VOLUME, ancestor);
		mdm_volume_pass_up(st, vol, ancestor);
	}
	if (!mdm_volume(st, vol->parent))
		vol->parent = 0;
	for (size_t i = 0; i < vol->n_former_children; i++) {
		Pb__Volume *child = mdm_volume(st, vol->former_children[i]);

		if (!child || child->parent > vol->id || child->vtree != vol->vtree)
			continue;
		child->parent = vol->id;
		mdm_touch(st, PB__KIND__KIND_VOLUME, child);
	}
	vol->n_former_children = 0;
}

static void undelete_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdUndelete *c = body;
	const Pb__Volume *deleted = mdm_deleted_volume(st, c->volume);

	res->id = deleted->id;
	if (!c->purge) {
		Pb__Volume *vol = ash_pb_clone(deleted);

		if (*c->name)
			mdm_set_string(&vol->name, c->name);
		vol->purge_unix_s = vol->deleted_version = 0;
		vol->purgeable = false;
		mdm_serial_yield(st, vol);
		restore_ancestry(st, vol);
		mdm_add(st, PB__KIND__KIND_VOLUME, vol);
		mdm_event(st, PB__SEVERITY__SEV_INFO, "VOLUME_UNDELETED", PB__KIND__KIND_VOLUME,
			  vol->name, "volume \"%s\" was undeleted", vol->name);
	}
	drop_deleted(st, deleted);
}

const struct mdm_verb mdm_verb_undelete = {undelete_check, undelete_apply};

/* ---------------------------------------------------------------- expiry */

static bool security_ended(const Pb__Volume *vol, uint64_t unix_s)
{
	return vol->secure_until_unix_s && vol->secure_until_unix_s < unix_s;
}

static bool expires(const struct mdm_state *st, const Pb__Volume *vol)
{
	return mdm_snapshot_expired(st, vol) && mdm_volume_can_expire(st, vol) &&
	       !mdm_backup_holds(st, vol);
}

bool mdm_expiry_due(const struct mdm_state *st, uint64_t unix_s)
{
	MDM_EACH(st, PB__KIND__KIND_VOLUME, Pb__Volume, vol)
		if (security_ended(vol, unix_s) || expires(st, vol))
			return true;
	MDM_EACH(st, PB__KIND__KIND_DELETED_VOLUME, Pb__Volume, vol)
		if (vol->purge_unix_s < unix_s)
			return true;
	return false;
}

static struct ash_error expire_check(const struct mdm_state *st, const void *body)
{
	return mdm_check_purgeable(st, ((const Pb__CmdExpire *)body)->n_purge);
}

static void expire_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const struct mdm_table *volumes = &st->table[PB__KIND__KIND_VOLUME];
	const struct mdm_table *deleted = &st->table[PB__KIND__KIND_DELETED_VOLUME];
	const Pb__CmdExpire *c = body;
	uint64_t now = st->unix_ms / 1000;
	struct batch batch = batch_begin(st);

	mdm_purge_listed(st, c->purge, c->n_purge, c->reason);
	for (size_t i = volumes->count; i-- > 0;) {
		Pb__Volume *vol = volumes->obj[i];

		if (security_ended(vol, now)) {
			vol->secure_until_unix_s = 0;
			mdm_touch(st, PB__KIND__KIND_VOLUME, vol);
		}
		if (expires(st, vol))
			remove_volume(st, &batch, vol, true);
	}
	for (size_t i = deleted->count; i-- > 0;) {
		const Pb__Volume *vol = deleted->obj[i];

		if (vol->purge_unix_s >= now)
			continue;
		mdm_count(&batch.vtrees, vol->vtree);
		mdm_remove(st, PB__KIND__KIND_DELETED_VOLUME, vol->id);
	}
	batch_end(st, &batch);
}

const struct mdm_verb mdm_verb_expire = {expire_check, expire_apply};
