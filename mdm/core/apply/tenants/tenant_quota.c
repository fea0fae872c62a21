// SPDX-License-Identifier: MIT
/* Quotas. A command is refused if it raises a usage, and that usage then exceeds its limit. */
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include "common/base/size.h"
#include "mdm/core/apply/classes/classes.h"
#include "mdm/core/apply/snapshots/vtree.h"
#include "mdm/core/apply/tenants/tenants.h"
#include "mdm/core/state/targets/targets.h"

#define ACTION(name) PB__SNAPSHOT_POLICY_ACTION__SNAPSHOT_POLICY_##name
#define PURGE_ADVICE                                                                               \
	"; deleted volumes count until they are purged, see `ashlar volume list-deleted`"

/* ---------------------------------------------------------------- limits */

static struct ash_error check_pool(const struct mdm_state *st, const Pb__Tenant *tenant,
				   const Pb__QuotaUse *before, const Pb__QuotaUse *after)
{
	const char *pool = mdm_name(st, PB__KIND__KIND_POOL, after->pool);
	const Pb__Quota *quota = ash_tenant_quota(tenant, after->pool);
	char more[24], limit[24], used[24];

	if (after->provisioned <= before->provisioned ||
	    (quota && after->provisioned <= quota->provisioned))
		return ash_error_ok();
	if (!quota)
		return ash_error_make(
			ASH_E_QUOTA,
			"tenant \"%s\" has no quota in pool \"%s\"; see `ashlar tenant quota --help`",
			tenant->name, pool);
	return ash_error_make(
		ASH_E_QUOTA,
		"%s more would exceed the quota of tenant \"%s\" in pool \"%s\": %s of %s "
		"are provisioned%s",
		ash_size_exact(after->provisioned - before->provisioned, more, sizeof(more)),
		tenant->name, pool, ash_size_exact(before->provisioned, used, sizeof(used)),
		ash_size_exact(quota->provisioned, limit, sizeof(limit)),
		before->deleted ? PURGE_ADVICE : "");
}

static struct ash_error check_class(const struct mdm_state *st, const Pb__Tenant *tenant,
				    Pb__ClassQuota before, const Pb__ClassQuota *after)
{
	const Pb__ClassQuota *quota = ash_class_quota(tenant, after->class_id);
	const char *name = mdm_name(st, PB__KIND__KIND_CLASS, after->class_id);
	char limit[24], used[24];

	if (quota && quota->volumes && after->volumes > MAX(quota->volumes, before.volumes))
		return ash_error_make(
			ASH_E_QUOTA,
			"tenant \"%s\" would have %u volumes of class \"%s\", but its quota is %u",
			tenant->name, after->volumes, name, quota->volumes);
	if (quota && quota->provisioned &&
	    after->provisioned > MAX(quota->provisioned, before.provisioned))
		return ash_error_make(
			ASH_E_QUOTA,
			"tenant \"%s\" would have %s of class \"%s\", but its quota is %s",
			tenant->name, ash_size_exact(after->provisioned, used, sizeof(used)), name,
			ash_size_exact(quota->provisioned, limit, sizeof(limit)));
	return ash_error_ok();
}

static const char *purge_advice(const struct mdm_state *st, const Pb__Tenant *tenant)
{
	MDM_EACH_BY(st, MDM_DELETED_BY_TENANT, tenant->id, Pb__Volume, vol)
		if (!vol->purgeable)
			return PURGE_ADVICE;
	return "";
}

static struct ash_error compare(const struct mdm_state *st, const Pb__Tenant *tenant,
				const Pb__TenantUse *before, const Pb__TenantUse *after)
{
	const char *purge = purge_advice(st, tenant);
	const struct {
		const char *what, *advice;
		uint64_t limit, before, after;
	} counts[] = {
		{"volumes", purge, tenant->max_volumes, before->volumes, after->volumes},
		{"snapshots, including those that its policies may retain", purge,
		 tenant->max_snapshots, before->snapshots, after->snapshots},
		{"snapshot policies", "", tenant->max_policies, before->policies, after->policies},
		{"host groups", "", tenant->max_host_groups, before->host_groups,
		 after->host_groups},
	};
	struct ash_error err = ash_error_ok();

	for (size_t i = 0; i < sizeof(counts) / sizeof(*counts); i++)
		if (counts[i].limit && counts[i].after > MAX(counts[i].limit, counts[i].before))
			return ash_error_make(ASH_E_QUOTA,
					      "tenant \"%s\" would have %" PRIu64
					      " %s, but its quota is %" PRIu64 "%s",
					      tenant->name, counts[i].after, counts[i].what,
					      counts[i].limit, counts[i].advice);
	for (size_t i = 0; i < after->n_pools && !ash_failed(&err); i++)
		err = check_pool(st, tenant, ash_tenant_pool_use(before, after->pools[i]->pool),
				 after->pools[i]);
	for (size_t i = 0; i < after->n_classes && !ash_failed(&err); i++)
		err = check_class(st, tenant, ash_class_use(before, after->classes[i]->class_id),
				  after->classes[i]);
	return err;
}

struct ash_error mdm_check_draft_quota(const struct mdm_state *st, uint64_t tenant,
				       const struct mdm_draft *draft)
{
	static const Pb__TenantUse nothing = PB__TENANT_USE__INIT;
	const Pb__Tenant *t = mdm_tenant(st, tenant);
	Pb__TenantUse *before, *after;
	struct ash_error err;

	if (!t)
		return ash_error_ok();
	after = mdm_tenant_use(st, tenant, draft);
	err = compare(st, t, &nothing, after);
	if (ash_failed(&err)) {
		before = mdm_tenant_use(st, tenant, NULL);
		err = compare(st, t, before, after);
		ash_pb_free(before);
	}
	ash_pb_free(after);
	return err;
}

/* ---------------------------------------------------------------- what commands add */

static void draft_new_volume(const struct mdm_state *st, struct mdm_draft *draft,
			     const Pb__CmdVolumeAdd *c)
{
	Pb__Volume vol = {.pool = c->pool, .size = c->size, .tenant_id = c->tenant_id};

	if (!c->owner)
		vol.class_id = ash_new_volume_class(mdm_pool(st, c->pool), c->class_id);
	mdm_draft_volume(draft, &vol);
}

static void draft_published(const struct mdm_state *st, struct mdm_draft *draft,
			    const Pb__Volume *temporary)
{
	Pb__Volume *vol = mdm_draft_volume(draft, temporary);

	vol->owner = 0;
	vol->class_id = mdm_pool(st, vol->pool)->default_class;
}

static void draft_settings(const struct mdm_state *st, struct mdm_draft *draft,
			   const Pb__CmdVolumeSet *c)
{
	const Pb__Volume *vol = mdm_volume(st, c->volume);

	if (c->publish && vol->owner)
		draft_published(st, draft, vol);
	if (c->size)
		mdm_draft_volume(draft, vol)->size = c->size;
	if (c->has_class_id)
		mdm_draft_volume(draft, vol)->class_id = c->class_id;
}

static void draft_migration(const struct mdm_state *st, struct mdm_draft *draft,
			    const Pb__CmdMigrate *c)
{
	if (c->action != PB__MIGRATE_ACTION__MIGRATE_START)
		return;
	draft->vtree = mdm_volume(st, c->volume)->vtree;
	draft->target = c->pool;
	MDM_EACH_BY(st, MDM_VOLUMES_BY_VTREE, draft->vtree, Pb__Volume, vol)
		mdm_draft_volume(draft, vol);
}

static void draft_undelete(const struct mdm_state *st, struct mdm_draft *draft,
			   const Pb__CmdUndelete *c)
{
	Pb__Volume *vol =
		c->purge ? NULL : mdm_draft_volume(draft, mdm_deleted_volume(st, c->volume));

	if (!vol)
		return;
	vol->deleted_version = vol->source_policy = 0;
	vol->purgeable = false;
}

static Pb__Volume *draft_derived(struct mdm_draft *draft, const Pb__Volume *source, bool clone)
{
	Pb__Volume vol = {.pool = source->pool,
			  .vtree = source->vtree,
			  .size = source->size,
			  .tenant_id = source->tenant_id};

	vol.type = clone ? PB__VOLUME_TYPE__VOLUME_CLONE : PB__VOLUME_TYPE__VOLUME_SNAPSHOT;
	return mdm_draft_volume(draft, &vol);
}

static void draft_snapshots(const struct mdm_state *st, struct mdm_draft *draft,
			    const Pb__CmdSnapshot *c)
{
	if (c->policy || c->owner || c->replication)
		return;
	for (size_t i = 0; i < c->n_defs; i++) {
		const Pb__Volume *source = mdm_volume(st, c->defs[i]->volume);
		Pb__Volume *vol;

		if (!source)
			continue;
		vol = draft_derived(draft, source, c->clone);
		vol->class_id = c->class_id ?: mdm_inherited_class(st, source);
		vol->read_only = c->read_only || c->secure_s;
		if (*c->defs[i]->publish_as)
			draft_published(st, draft, source);
	}
}

static void draft_revert(const struct mdm_state *st, struct mdm_draft *draft,
			 const Pb__CmdRevert *c)
{
	const Pb__Volume *source = mdm_revert_source(st, c);
	Pb__Volume *vol = mdm_draft_volume(draft, mdm_volume(st, c->volume));
	const Pb__Pool *pool = mdm_pool(st, vol->pool);

	if (pool->undelete_s && !pool->undelete_purgeable && !c->purge && !source->owner)
		draft_derived(draft, vol, false)->read_only =
			true; /* the deleted former contents */
	if (c->former)	      /* it goes, so it costs nothing any more */
		mdm_draft_volume(draft, source)->purgeable = true;
	vol->size = MAX(vol->size, source->size);
	vol->modified = true;
	if (*c->snapshot_name)
		draft_derived(draft, vol, false)->read_only = c->snapshot_read_only;
}

static void draft_snapshot_settings(const struct mdm_state *st, struct mdm_draft *draft,
				    const Pb__CmdSnapshotSet *c)
{
	const Pb__Volume *vol = mdm_volume(st, c->volume);

	if ((unsigned)c->locked > PB__TOGGLE__TOGGLE_OFF)
		mdm_draft_volume(draft, vol)->locked = true;
	if (c->read_only == PB__TOGGLE__TOGGLE_OFF && mdm_charges_snapshots(st, vol->tenant_id))
		mdm_draft_volume(draft, vol)->read_only = false;
}

/* A mapped snapshot of a policy does not expire, so it counts like a locked one. */
static void draft_mapped(const struct mdm_state *st, struct mdm_draft *draft, uint64_t id,
			 bool writable)
{
	Pb__Volume *vol = mdm_volume(st, id);

	if (!vol || vol->type == PB__VOLUME_TYPE__VOLUME_BASE)
		return;
	vol = mdm_draft_volume(draft, vol);
	vol->modified |= writable;
	vol->locked = true;
}

static void draft_resume(const struct mdm_state *st, struct mdm_draft *draft,
			 const Pb__CmdPublication *c)
{
	const Pb__Publication *target = mdm_target_or_unit(st, c->volume);

	if (!target || c->op != PB__PUBLICATION_OP__PUBLICATION_RESUME)
		return;
	MDM_EACH_UNIT(st, target, unit)
		draft_mapped(st, draft, unit->volume,
			     c->access == PB__PUBLICATION_ACCESS__PUBLICATION_WRITABLE);
}

/* Returns the tenant of the policy. */
static uint64_t draft_policy(const struct mdm_state *st, struct mdm_draft *draft,
			     const Pb__CmdSnapshotPolicy *c)
{
	if (c->action == ACTION(CREATE)) {
		draft->new_policies = 1;
		return c->tenant_id;
	}
	if (c->action == ACTION(ADD_VOLUME))
		mdm_draft_volume(draft, mdm_volume(st, c->volume))->source_policy = c->policy;
	if (c->action == ACTION(SET) && c->n_keep) {
		draft->policy = c->policy;
		draft->keep = mdm_retained_snapshots(c->keep, c->n_keep);
	}
	return mdm_snapshot_policy(st, c->policy)->tenant_id;
}

/* Snapshots take several log entries, and concurrent ones all pass the first. The last decides. */
static void draft_cut(const struct mdm_state *st, struct mdm_draft *draft, const Pb__CmdCutStep *c)
{
	const Pb__Cut *cut = mdm_cut(st, c->cut);

	if (c->phase != PB__CUT_PHASE__CUT_PUBLISH)
		return;
	if (cut->snapshot)
		draft_snapshots(st, draft, cut->snapshot);
	else
		draft_revert(st, draft, cut->revert);
}

/* Returns a tenant that is affected besides those of the draft's volumes, or 0. */
static uint64_t draft_command(const struct mdm_state *st, struct mdm_draft *d,
			      const Pb__Command *cmd)
{
	switch (cmd->c_case) {
	case PB__COMMAND__C_VOLUME_ADD:
		draft_new_volume(st, d, cmd->volume_add);
		break;
	case PB__COMMAND__C_VOLUME_SET:
		draft_settings(st, d, cmd->volume_set);
		break;
	case PB__COMMAND__C_MIGRATE:
		draft_migration(st, d, cmd->migrate);
		break;
	case PB__COMMAND__C_UNDELETE:
		draft_undelete(st, d, cmd->undelete);
		break;
	case PB__COMMAND__C_SNAPSHOT:
		draft_snapshots(st, d, cmd->snapshot);
		break;
	case PB__COMMAND__C_REVERT:
		draft_revert(st, d, cmd->revert);
		break;
	case PB__COMMAND__C_CUT_STEP:
		draft_cut(st, d, cmd->cut_step);
		break;
	case PB__COMMAND__C_SNAPSHOT_SET:
		draft_snapshot_settings(st, d, cmd->snapshot_set);
		break;
	case PB__COMMAND__C_MAP:
		draft_mapped(st, d, cmd->map->volume, !cmd->map->read_only);
		break;
	case PB__COMMAND__C_MAP_SET:
		draft_mapped(st, d, mdm_mapping(st, cmd->map_set->mapping)->volume,
			     cmd->map_set->read_only == PB__TOGGLE__TOGGLE_OFF);
		break;
	case PB__COMMAND__C_PUBLISH:
		draft_mapped(st, d, cmd->publish->volume, !cmd->publish->read_only);
		break;
	case PB__COMMAND__C_PUBLICATION:
		draft_resume(st, d, cmd->publication);
		break;
	case PB__COMMAND__C_SNAPSHOT_POLICY:
		return draft_policy(st, d, cmd->snapshot_policy);
	case PB__COMMAND__C_HOST_GROUP:
		d->new_host_groups = cmd->host_group->op == PB__HOST_GROUP_OP__HOST_GROUP_CREATE;
		return cmd->host_group->tenant_id;
	default:
		break;
	}
	return 0;
}

/*
 * A deleted snapshot leaves its policy's reservation, and no deletion is refused. So deleted
 * snapshots can exceed the quota until they are purged, and only those that fit may return.
 */
static struct ash_error check_undelete(const struct mdm_state *st, const Pb__CmdUndelete *c)
{
	const Pb__Volume *vol = mdm_deleted_volume(st, c->volume);
	const Pb__Tenant *tenant = mdm_tenant(st, vol->tenant_id);
	Pb__TenantUse *use;
	uint64_t live;

	if (c->purge || vol->type != PB__VOLUME_TYPE__VOLUME_SNAPSHOT || !tenant ||
	    !tenant->max_snapshots)
		return ash_error_ok();
	use = mdm_tenant_use(st, tenant->id, NULL);
	live = use->snapshots;
	ash_pb_free(use);
	MDM_EACH_BY(st, MDM_DELETED_BY_TENANT, tenant->id, Pb__Volume, deleted)
		live -= deleted->type == PB__VOLUME_TYPE__VOLUME_SNAPSHOT && !deleted->purgeable;
	if (live < tenant->max_snapshots)
		return ash_error_ok();
	return ash_error_make(ASH_E_QUOTA,
			      "tenant \"%s\" would have %" PRIu64
			      " snapshots, including those that "
			      "its policies may retain, but its quota is %" PRIu64,
			      tenant->name, live + 1, (uint64_t)tenant->max_snapshots);
}

struct ash_error mdm_check_quota(const struct mdm_state *st, const Pb__Command *cmd)
{
	struct ash_htab checked = {0};
	struct mdm_draft draft = {0};
	struct ash_error err;

	if (!st->table[PB__KIND__KIND_TENANT].count && !st->table[PB__KIND__KIND_CLASS].count)
		return ash_error_ok();
	err = mdm_check_draft_quota(st, draft_command(st, &draft, cmd), &draft);
	if (!ash_failed(&err) && cmd->c_case == PB__COMMAND__C_UNDELETE)
		err = check_undelete(st, cmd->undelete);
	if (!ash_failed(&err))
		err = mdm_check_class_choice(st, cmd->tenant_id, &draft);
	for (size_t i = 0; i < draft.volumes.count && !ash_failed(&err); i++) {
		const Pb__Volume *vol = draft.volumes.obj[i];

		if (mdm_count(&checked, vol->tenant_id) == 1)
			err = mdm_check_draft_quota(st, vol->tenant_id, &draft);
	}
	if (!ash_failed(&err))
		err = mdm_admit_draft(st, &draft);
	/* A transfer's volume is admitted when it is published. */
	if (!ash_failed(&err) &&
	    !(cmd->c_case == PB__COMMAND__C_VOLUME_ADD && cmd->volume_add->owner))
		err = mdm_check_draft_promises(st, &draft);
	ash_htab_done(&checked);
	mdm_draft_done(&draft);
	return err;
}
