// SPDX-License-Identifier: MIT
/*
 * Replacing a volume's contents is a revert to a temporary volume. These checks run when its cut
 * begins, and again in the log entry that publishes it.
 */
#include "common/base/clean.h"
#include "common/shared/chunk_pg.h"
#include "mdm/core/apply/hooks.h"
#include "mdm/core/apply/snapshots/contents.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/hooks.h"
#include "mdm/core/state/index.h"
#include "mdm/core/state/migration/tables.h"

static struct ash_error require_feature(const struct mdm_state *st)
{
	return mdm_gate_require(st, ASH_GATE_IMPORTS, "replacing a volume's contents");
}

struct ash_error mdm_check_replaceable(const struct mdm_state *st, const Pb__Volume *vol)
{
	const Pb__Mapping *m = mdm_volume_mapping(st, vol->id, false);
	struct ash_error err = require_feature(st);

	if (!ash_failed(&err) && (vol->owner || vol->type == PB__VOLUME_TYPE__VOLUME_SNAPSHOT))
		err = ash_error_invalid("volume",
					"\"%s\" is %s, so its contents cannot be replaced",
					vol->name, vol->owner ? "temporary" : "a snapshot");
	if (!ash_failed(&err) && st->secrets->targets)
		err = mdm_check_suspended(st, vol->id);
	if (!ash_failed(&err))
		err = mdm_check_writable(st, vol);
	if (ash_failed(&err) || !m)
		return err;
	return ash_error_because(
		ASH_CAUSE_VOLUME_MAPPED,
		ash_error_make(
			ASH_E_IN_USE,
			"volume \"%s\" is mapped to SDC \"%s\"; unmap it before replacing its contents",
			vol->name, mdm_name(st, PB__KIND__KIND_SDC, m->sdc)));
}

/* A transfer's other snapshots, those of its sources, are read-only. */
uint64_t mdm_replaced_bytes(const struct mdm_state *st, uint64_t owner, uint64_t pool)
{
	if (!owner || !mdm_gate_enabled(st, ASH_GATE_IMPORTS))
		return 0;
	MDM_EACH(st, PB__KIND__KIND_VOLUME, Pb__Volume, vol)
		if (vol->owner == owner && vol->pool == pool && !vol->read_only &&
		    vol->type == PB__VOLUME_TYPE__VOLUME_SNAPSHOT)
			return vol->size;
	return 0;
}

/*
 * A writable mapping gives the volume a new layer. The snapshot keeps the old one from being merged
 * with it, so equal layers prove equal contents. Growth adds only zeros, and a revert keeps it.
 */
static struct ash_error check_unchanged(const struct mdm_state *st, const Pb__Volume *vol,
					const Pb__Volume *snapshot)
{
	if (!snapshot || snapshot == vol || snapshot->type != PB__VOLUME_TYPE__VOLUME_SNAPSHOT ||
	    snapshot->modified || snapshot->layer != vol->layer)
		return ash_error_make(ASH_E_IN_USE,
				      "volume \"%s\" may have been written during the transfer, so "
				      "it keeps its contents; leave it unmapped and start again",
				      vol->name);
	if (snapshot->owner && snapshot->damaged_version)
		return ash_error_make(ASH_E_STALE,
				      "a data loss was accepted during the transfer, so volume "
				      "\"%s\" keeps its contents; start again",
				      vol->name);
	return ash_error_ok();
}

struct ash_error mdm_check_undamaged(const Pb__Volume *vol)
{
	if (vol->type == PB__VOLUME_TYPE__VOLUME_SNAPSHOT || !vol->owner || !vol->damaged_version)
		return ash_error_ok();
	return ash_error_make(ASH_E_STALE, "a data loss was accepted during the transfer, so its "
					   "result is discarded; start again");
}

void mdm_volume_publish(struct mdm_state *st, Pb__Volume *vol)
{
	vol->owner = 0;
	vol->class_id = mdm_pool(st, vol->pool)->default_class;
	if (vol->type == PB__VOLUME_TYPE__VOLUME_CLONE) {
		vol->type = PB__VOLUME_TYPE__VOLUME_BASE;
		vol->modified = false;
		vol->parent = vol->group = 0;
		vol->lineage = vol->id;
	}
	mdm_touch(st, PB__KIND__KIND_VOLUME, vol);
	mdm_report_if_incomplete(st, vol);
}

static const char *tie_to_vtree(const struct mdm_state *st, const Pb__Volume *vol,
				const Pb__Volume *source)
{
	const Pb__Pool *pool = mdm_pool(st, vol->pool);

	if (!vol->thin)
		return "is thick";
	if (mdm_group_of_member(st, vol->id))
		return "is replicated";
	/* A transfer's new vtree has no owner yet. */
	if (source->tenant_id != vol->tenant_id && source->type != PB__VOLUME_TYPE__VOLUME_BASE)
		return "has another tenant than the base";
	if (source->pool != vol->pool)
		return "is in another pool";
	if (mdm_migration(pool, vol->vtree) || mdm_migration(pool, source->vtree))
		return "is migrating";
	return NULL;
}

static struct ash_error check_replace(const struct mdm_state *st, const Pb__CmdRevert *c)
{
	const Pb__Volume *vol = mdm_volume(st, c->volume), *source = mdm_revert_source(st, c);
	const char *tie = vol->vtree == source->vtree ? NULL : tie_to_vtree(st, vol, source);

	if (!mdm_sdc_is_temporary(st, source->owner) || !c->delete_source || !c->unchanged_since)
		return ash_error_invalid("replace", "a replacement needs a temporary source to "
						    "delete, and a snapshot of the old contents");
	if (tie)
		return ash_error_make(ASH_E_IN_USE,
				      "volume \"%s\" %s, so it cannot take the contents that were "
				      "prepared for it; start again",
				      vol->name, tie);
	return mdm_check_replaceable(st, vol);
}

/* A revert to what a replacement has overwritten takes the volume back to its former vtree. */
static struct ash_error check_return(const struct mdm_state *st, const Pb__Volume *vol,
				     const Pb__Volume *former)
{
	const char *tie = tie_to_vtree(st, vol, former);

	if (tie && former->deleted_version)
		return ash_error_make(
			ASH_E_IN_USE,
			"volume \"%s\" %s, so it cannot return to its former vtree; undelete the "
			"data without --in-place, and copy it back with `ashlar volume copy --replace`",
			vol->name, tie);
	if (tie)
		return ash_error_make(
			ASH_E_IN_USE,
			"volume \"%s\" %s, so it cannot return to its former vtree; run "
			"`ashlar volume copy %s %s --replace` instead",
			vol->name, tie, former->name, vol->name);
	return mdm_check_replaceable(st, vol);
}

struct ash_error mdm_check_new_contents(const struct mdm_state *st, const Pb__CmdRevert *c)
{
	const Pb__Volume *vol = mdm_volume(st, c->volume), *source = mdm_revert_source(st, c);
	struct ash_error err = ash_error_ok();

	if (!c->replace && source->contents_of == vol->id && vol->vtree != source->vtree)
		err = check_return(st, vol, source);
	else if (!c->replace && vol->lineage != source->lineage && source->contents_of != vol->id)
		return ash_error_invalid(
			"source",
			"volume \"%s\" is related to \"%s\" only through deduplication; to "
			"overwrite it anyway, use `ashlar volume copy --replace`",
			vol->name, source->name);
	if (!ash_failed(&err) &&
	    (c->replace || c->unchanged_since || c->snapshot_size || c->deduplicate))
		err = require_feature(st);
	if (!ash_failed(&err) && c->deduplicate && !c->replace)
		err = ash_error_invalid("deduplicate", "only a replacement can deduplicate");
	if (!ash_failed(&err) &&
	    (c->snapshot_size > source->size || c->snapshot_size % ASH_CHUNK_BYTES))
		err = ash_error_invalid("snapshot_size", "the snapshot's size must be a multiple "
							 "of 1 MiB, and at most the source's");
	if (!ash_failed(&err) && c->replace)
		err = check_replace(st, c);
	if (!ash_failed(&err) && c->unchanged_since)
		err = check_unchanged(st, vol, mdm_volume(st, c->unchanged_since));
	if (!ash_failed(&err))
		err = mdm_check_undamaged(source);
	if (!ash_failed(&err) && source->incomplete)
		err = mdm_check_takes_incomplete(st, vol);
	return err;
}

static void leave_children(struct mdm_state *st, int kind, enum mdm_index by_vtree,
			   const Pb__Volume *vol)
{
	MDM_EACH_BY(st, by_vtree, vol->vtree, Pb__Volume, child) {
		if (child->parent != vol->id)
			continue;
		mdm_volume_pass_up(st, child, vol);
		mdm_touch(st, kind, child);
	}
}

/* They lose their parent, so mdm_policy_remove_source() finds them in former_children. */
static void remember_policy_snapshots(const struct mdm_state *st, Pb__Volume *vol)
{
	size_t count = 0;

	for (size_t i = 0; i < vol->n_former_children; i++)
		if (mdm_volume(st, vol->former_children[i]))
			vol->former_children[count++] = vol->former_children[i];
	MDM_EACH_BY(st, MDM_VOLUMES_BY_VTREE, vol->vtree, Pb__Volume, snap) {
		if (snap->parent != vol->id || !snap->policy)
			continue;
		vol->former_children =
			ash_xrealloc(vol->former_children, (count + 1) * sizeof(snap->id));
		vol->former_children[count++] = snap->id;
	}
	vol->n_former_children = count;
}

void mdm_volume_join_vtree(struct mdm_state *st, Pb__Volume *vol, const Pb__Volume *source)
{
	uint64_t old_vtree = vol->vtree;

	if (source->tenant_id != vol->tenant_id)
		mdm_vtree_set_tenant(st, source->vtree, vol->tenant_id);
	remember_policy_snapshots(st, vol);
	leave_children(st, PB__KIND__KIND_VOLUME, MDM_VOLUMES_BY_VTREE, vol);
	leave_children(st, PB__KIND__KIND_DELETED_VOLUME, MDM_DELETED_BY_VTREE, vol);
	/* The old handle may be the id of the old root layer, which will get a tombstone. */
	mdm_set_vtree(st, vol, source->vtree, mdm_new_id(st));
	vol->parent = 0;
	vol->lineage = source->contents_of == vol->id ? source->lineage : vol->id;
	vol->first_pg = source->first_pg;
	ash_pb_free(vol->placement);
	vol->placement = source->placement ? ash_pb_clone(source->placement) : NULL;
	mdm_touch(st, PB__KIND__KIND_VOLUME, vol);
	mdm_vtree_settle(st, old_vtree);
}
