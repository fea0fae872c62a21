// SPDX-License-Identifier: MIT
/* Changing the owner of existing objects, and opening an SDC to all tenants. */
#include "mdm/core/apply/backups/backups.h"
#include "mdm/core/apply/snapshots/purgeable.h"
#include "mdm/core/apply/snapshots/vtree.h"
#include "mdm/core/apply/targets/targets.h"
#include "mdm/core/apply/tenants/tenants.h"

#define KIND(name) PB__KIND__KIND_##name
#define OBJECTS_MAX 4096

/* ---------------------------------------------------------------- checks */

/* Deduplication puts unrelated volumes into one vtree. Each has a lineage of its own. */
static uint64_t family_of(const Pb__Volume *vol)
{
	return vol->lineage ?: vol->vtree;
}

static struct ash_error draft_member(const struct mdm_state *st, struct mdm_draft *draft,
				     const struct ash_htab *families, const Pb__Volume *named,
				     const Pb__Volume *vol)
{
	if (mdm_cut_of(st, vol->id) || mdm_sdc_is_temporary(st, vol->owner))
		return ash_error_make(
			ASH_E_STATE,
			"a snapshot or transfer in the vtree of volume \"%s\" is in progress; try again",
			named->name);
	if (!vol->owner && !ash_htab_get(families, family_of(vol)))
		return ash_error_make(
			ASH_E_IN_USE,
			"volume \"%s\" is deduplicated with %svolume \"%s\"; assign both, or "
			"separate them with `ashlar volume copy`",
			named->name, vol->deleted_version ? "deleted " : "", vol->name);
	mdm_draft_volume(draft, vol)->tenant_id = draft->assign->tenant_id;
	return ash_error_ok();
}

static struct ash_error draft_vtrees(const struct mdm_state *st, struct mdm_draft *draft)
{
	const Pb__CmdAssign *c = draft->assign;
	struct ash_error err = ash_error_ok();
	struct ash_htab families = {0};

	for (size_t i = 0; i < c->n_volumes; i++)
		mdm_count(&families, family_of(mdm_volume(st, c->volumes[i])));
	for (size_t i = 0; i < c->n_volumes && !ash_failed(&err); i++) {
		const Pb__Volume *named = mdm_volume(st, c->volumes[i]);

		if (mdm_draft_volume_tenant(draft, named) == c->tenant_id)
			continue;
		MDM_EACH_BY(st, MDM_VOLUMES_BY_VTREE, named->vtree, Pb__Volume, vol)
			if (!ash_failed(&err))
				err = draft_member(st, draft, &families, named, vol);
		MDM_EACH_BY(st, MDM_DELETED_BY_VTREE, named->vtree, Pb__Volume, vol)
			if (!ash_failed(&err) && !vol->purgeable)
				err = draft_member(st, draft, &families, named, vol);
	}
	ash_htab_done(&families);
	return err;
}

static struct ash_error check_objects(const struct mdm_state *st, const Pb__CmdAssign *c)
{
	for (size_t i = 0; i < c->n_volumes; i++)
		if (!mdm_volume(st, c->volumes[i]) || mdm_volume(st, c->volumes[i])->owner)
			return mdm_no_such(KIND(VOLUME), c->volumes[i]);
	for (size_t i = 0; i < c->n_policies; i++) {
		const Pb__SnapshotPolicy *policy = mdm_snapshot_policy(st, c->policies[i]);

		if (!policy)
			return mdm_no_such(KIND(SNAPSHOT_POLICY), c->policies[i]);
		if (c->tenant_id && policy->backup_target)
			return ash_error_make(
				ASH_E_STATE,
				"snapshot policy \"%s\" has a backup target, so it stays with the operator",
				policy->name);
	}
	for (size_t i = 0; i < c->n_host_groups; i++)
		if (!mdm_host_group(st, c->host_groups[i]))
			return ash_error_in("host_groups",
					    mdm_no_such_host_group(c->host_groups[i]));
	for (size_t i = 0; i < c->n_sdcs; i++) {
		const Pb__Sdc *sdc = mdm_sdc(st, c->sdcs[i]);

		if (!sdc || sdc->temporary)
			return mdm_no_such(KIND(SDC), c->sdcs[i]);
		if (c->tenant_id && (sdc->common || mdm_target_node(st, sdc->id)))
			return ash_error_make(ASH_E_STATE,
					      "SDC \"%s\" is %s, so it serves all tenants",
					      sdc->name, sdc->common ? "common" : "a target node");
	}
	return ash_error_ok();
}

static struct ash_error assign_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdAssign *c = body;
	size_t count = c->n_volumes + c->n_sdcs + c->n_policies + c->n_host_groups;
	struct mdm_draft draft = {.assign = c};
	struct ash_error err;

	if (c->tenant_id && !mdm_tenant(st, c->tenant_id))
		return mdm_no_such(KIND(TENANT), c->tenant_id);
	if (!count || count > OBJECTS_MAX)
		return ash_error_invalid(
			"volumes",
			"name 1 to %d volumes, clients, snapshot policies or host groups",
			OBJECTS_MAX);
	err = check_objects(st, c);
	if (!ash_failed(&err))
		err = draft_vtrees(st, &draft);
	if (!ash_failed(&err))
		err = mdm_check_draft_bounds(st, &draft);
	if (!ash_failed(&err))
		err = mdm_check_draft_quota(st, c->tenant_id, &draft);
	if (!ash_failed(&err))
		err = mdm_check_draft_access(st, &draft);
	mdm_draft_done(&draft);
	return err;
}

/* ---------------------------------------------------------------- changes */

/* Gateways keep a tenant's status until the tenant's version changes. */
static void touch_tenant(struct mdm_state *st, uint64_t id)
{
	if (mdm_tenant(st, id))
		mdm_touch(st, KIND(TENANT), mdm_tenant(st, id));
}

static void hand_over(struct mdm_state *st, uint64_t *owner, uint64_t tenant)
{
	touch_tenant(st, *owner);
	*owner = tenant;
}

/* Each volume keeps its place in the index that the loops follow. */
void mdm_vtree_set_tenant(struct mdm_state *st, uint64_t vtree, uint64_t tenant)
{
	MDM_EACH_BY(st, MDM_VOLUMES_BY_VTREE, vtree, Pb__Volume, vol)
		mdm_set_tenant(st, KIND(VOLUME), vol, tenant);
	MDM_EACH_BY(st, MDM_DELETED_BY_VTREE, vtree, Pb__Volume, vol)
		mdm_set_tenant(st, KIND(DELETED_VOLUME), vol, tenant);
}

static void assign_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdAssign *c = body;

	res->id = c->tenant_id;
	touch_tenant(st, c->tenant_id);
	for (size_t i = 0; i < c->n_volumes; i++) {
		const Pb__Volume *vol = mdm_volume(st, c->volumes[i]);

		if (vol->tenant_id == c->tenant_id)
			continue;
		touch_tenant(st, vol->tenant_id);
		mdm_restores_change_owner(st, vol->vtree);
		/* The new owner must not be able to undelete what the former one has deleted. */
		mdm_purge_by(st, MDM_DELETED_BY_VTREE, vol->vtree, "the vtree has a new owner");
		mdm_vtree_set_tenant(st, vol->vtree, c->tenant_id);
	}
	for (size_t i = 0; i < c->n_sdcs; i++) {
		Pb__Sdc *sdc = mdm_sdc(st, c->sdcs[i]);

		hand_over(st, &sdc->tenant_id, c->tenant_id);
		mdm_touch(st, KIND(SDC), sdc);
	}
	for (size_t i = 0; i < c->n_policies; i++) {
		Pb__SnapshotPolicy *policy = mdm_snapshot_policy(st, c->policies[i]);

		hand_over(st, &policy->tenant_id, c->tenant_id);
		mdm_touch(st, KIND(SNAPSHOT_POLICY), policy);
	}
	for (size_t i = 0; i < c->n_host_groups; i++) {
		mdm_targets_edit(st);
		hand_over(st, &mdm_host_group(st, c->host_groups[i])->tenant_id, c->tenant_id);
	}
}

const struct mdm_verb mdm_verb_assign = {assign_check, assign_apply};

/* ---------------------------------------------------------------- common SDCs */

static struct ash_error common_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdSdcCommon *c = body;
	const Pb__Sdc *sdc = mdm_sdc(st, c->sdc);

	if (!sdc || sdc->temporary)
		return mdm_no_such(KIND(SDC), c->sdc);
	if (c->common && sdc->tenant_id)
		return ash_error_for(
			"common", ASH_E_STATE,
			"SDC \"%s\" belongs to a tenant; first run `ashlar tenant release --sdc %s`",
			sdc->name, sdc->name);
	return ash_error_ok();
}

static void common_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdSdcCommon *c = body;
	Pb__Sdc *sdc = mdm_sdc(st, c->sdc);

	res->id = sdc->id;
	sdc->common = c->common;
	mdm_touch(st, KIND(SDC), sdc);
}

const struct mdm_verb mdm_verb_sdc_common = {common_check, common_apply};
