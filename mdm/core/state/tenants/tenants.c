// SPDX-License-Identifier: MIT
#include "mdm/core/state/tenants/tenants.h"

#include <string.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "mdm/core/state/classes/classes.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/migration/tables.h"
#include "mdm/core/state/snapshots/vtree.h"
#include "mdm/core/state/targets/targets.h"

#define KIND(name) PB__KIND__KIND_##name

/* ---------------------------------------------------------------- visibility */

static bool owns_volume(uint64_t tenant, const Pb__Volume *vol)
{
	return vol->tenant_id == tenant && !vol->owner;
}

static bool sees_sdc(const struct mdm_state *st, uint64_t tenant, const Pb__Sdc *sdc)
{
	if (sdc->common || sdc->tenant_id)
		return sdc->common || sdc->tenant_id == tenant;
	MDM_EACH_BY(st, MDM_MAPPINGS_BY_SDC, sdc->id, Pb__Mapping, m)
		if (owns_volume(tenant, mdm_volume(st, m->volume)))
			return true;
	return false;
}

static bool sees_domain(const struct mdm_state *st, const Pb__Tenant *tenant, uint64_t domain)
{
	for (size_t i = 0; i < tenant->n_quotas; i++) {
		const Pb__Pool *pool = mdm_pool(st, tenant->quotas[i]->pool);

		if (pool && pool->domain == domain)
			return true;
	}
	return false;
}

static bool sees_class(const struct mdm_state *st, const Pb__Tenant *tenant, uint64_t id)
{
	if (ash_class_quota(tenant, id))
		return true;
	MDM_EACH(st, KIND(POOL), Pb__Pool, pool)
		if (pool->default_class == id && ash_tenant_quota(tenant, pool->id))
			return true;
	MDM_EACH_BY(st, MDM_VOLUMES_BY_TENANT, tenant->id, Pb__Volume, vol)
		if (vol->class_id == id)
			return true;
	return false;
}

bool mdm_tenant_sees(const struct mdm_state *st, uint64_t tenant, int kind, const void *object)
{
	const Pb__Tenant *t = mdm_tenant(st, tenant);

	if (!object || !t)
		return object && !tenant;
	switch (kind) {
	case KIND(TENANT):
		return object == t;
	case KIND(CLASS):
		return sees_class(st, t, mdm_obj_id(object));
	case KIND(DOMAIN):
		return sees_domain(st, t, mdm_obj_id(object));
	case KIND(POOL):
		return ash_tenant_quota(t, mdm_obj_id(object));
	case KIND(VOLUME):
	case KIND(DELETED_VOLUME):
		return owns_volume(tenant, object);
	case KIND(MAPPING):
		return owns_volume(tenant, mdm_volume(st, ((const Pb__Mapping *)object)->volume));
	case KIND(SDC):
		return sees_sdc(st, tenant, object);
	case KIND(SNAPSHOT_POLICY):
		return ((const Pb__SnapshotPolicy *)object)->tenant_id == tenant;
	default:
		return false;
	}
}

void *mdm_tenant_find_name(const struct mdm_state *st, uint64_t tenant, int kind, const char *name,
			   uint64_t domain, bool *ret_many)
{
	void *found = mdm_find_name(st, kind, name, domain, ret_many);
	size_t count = 0;

	if (!tenant || kind != KIND(POOL))
		return mdm_tenant_sees(st, tenant, kind, found) ? found : NULL;
	/* A namesake in another domain may be hidden. */
	MDM_EACH(st, kind, Pb__Pool, pool)
		if (!strcmp(pool->name, name) && (!domain || pool->domain == domain) &&
		    mdm_tenant_sees(st, tenant, kind, pool) && !count++)
			found = pool;
	if (ret_many)
		*ret_many = count > 1;
	return count ? found : NULL;
}

struct ash_tenant_scope mdm_tenant_scope(const struct mdm_state *st, const Pb__Tenant *tenant)
{
	const struct mdm_table *pools = &st->table[KIND(POOL)], *sdcs = &st->table[KIND(SDC)];
	struct ash_tenant_scope scope = {.tenant = tenant};

	ash_tenant_scope_add(&scope, KIND(POOL), pools->obj, pools->count);
	MDM_EACH_BY(st, MDM_DELETED_BY_TENANT, tenant->id, void, vol)
		ash_tenant_scope_add(&scope, KIND(DELETED_VOLUME), &vol, 1);
	MDM_EACH_BY(st, MDM_VOLUMES_BY_TENANT, tenant->id, void, vol) {
		ash_tenant_scope_add(&scope, KIND(VOLUME), &vol, 1);
		MDM_EACH_BY(st, MDM_MAPPINGS_BY_VOLUME, mdm_obj_id(vol), void, mapping)
			ash_tenant_scope_add(&scope, KIND(MAPPING), &mapping, 1);
	}
	ash_tenant_scope_add(&scope, KIND(SDC), sdcs->obj, sdcs->count);
	return scope;
}

/* ---------------------------------------------------------------- drafts */

Pb__Volume *mdm_draft_volume(struct mdm_draft *draft, const Pb__Volume *vol)
{
	Pb__Volume *copy = ash_htab_get(&draft->by_id, vol->id);

	if (copy)
		return copy;
	copy = ash_xcalloc(1, sizeof(*copy));
	*copy = *vol;
	mdm_objects_add(&draft->volumes, copy);
	if (vol->id && ash_htab_put(&draft->by_id, vol->id, copy))
		abort();
	return copy;
}

void mdm_draft_done(struct mdm_draft *draft)
{
	for (size_t i = 0; i < draft->volumes.count; i++)
		free(draft->volumes.obj[i]);
	free((void *)draft->volumes.obj);
	ash_htab_done(&draft->by_id);
}

static bool contains(const uint64_t *ids, size_t count, uint64_t id)
{
	for (size_t i = 0; i < count; i++)
		if (ids[i] == id)
			return true;
	return false;
}

#define TENANT_AFTER(assign, list, object)                                                         \
	((assign) && contains((assign)->list, (assign)->n_##list, (object)->id)                    \
		 ? (assign)->tenant_id                                                             \
		 : (object)->tenant_id)

uint64_t mdm_draft_policy_tenant(const struct mdm_draft *draft, const Pb__SnapshotPolicy *policy)
{
	return TENANT_AFTER(draft->assign, policies, policy);
}

uint64_t mdm_draft_group_tenant(const struct mdm_draft *draft, const Pb__HostGroup *group)
{
	return TENANT_AFTER(draft->assign, host_groups, group);
}

uint64_t mdm_draft_sdc_tenant(const struct mdm_draft *draft, const Pb__Sdc *sdc)
{
	return TENANT_AFTER(draft->assign, sdcs, sdc);
}

uint64_t mdm_draft_volume_tenant(const struct mdm_draft *draft, const Pb__Volume *vol)
{
	const Pb__Volume *changed = ash_htab_get(&draft->by_id, vol->id);

	return (changed ?: vol)->tenant_id;
}

Pb__Migration mdm_draft_migration(const struct mdm_state *st, const struct mdm_draft *draft,
				  const Pb__Volume *vol)
{
	const Pb__Pool *source = mdm_pool(st, vol->pool), *target = mdm_pool(st, draft->target);
	const Pb__Migration *running = mdm_migration(source, vol->vtree);

	if (running)
		return *running;
	if (!target || vol->vtree != draft->vtree)
		return (Pb__Migration){.target = 0};
	return (Pb__Migration){.target = target->id,
			       .source_class = source->default_class,
			       .target_class = target->default_class};
}

/* ---------------------------------------------------------------- usage */

/* The sizes of the members that can diverge; at least that of the largest member. */
struct cost {
	uint64_t sum, largest;
};

struct vtree_cost {
	uint64_t vtree, pool;
	struct cost all, live;
};

struct tally {
	const struct mdm_state *st;
	const struct mdm_draft *draft;
	Pb__TenantUse *use;
	struct vtree_cost *vtrees;
	struct ash_htab by_vtree;
};

uint64_t mdm_retained_snapshots(const uint32_t *keep, size_t levels)
{
	uint64_t total = 0;

	for (size_t i = 0; i < levels; i++)
		total += keep[i];
	return total;
}

/* A policy's retention is reserved, so that no scheduled snapshot fails for the quota. */
static uint64_t reserved_snapshots(const struct tally *t, const Pb__Volume *vol)
{
	const Pb__SnapshotPolicy *policy = mdm_snapshot_policy(t->st, vol->source_policy);

	if (!policy || !mdm_draft_policy_tenant(t->draft, policy))
		return 0;
	return policy->id == t->draft->policy
		       ? t->draft->keep
		       : mdm_retained_snapshots(policy->keep, policy->n_keep);
}

static void add_cost(struct cost *cost, const Pb__Volume *vol)
{
	if (vol->type != PB__VOLUME_TYPE__VOLUME_SNAPSHOT || vol->modified)
		cost->sum += vol->size;
	cost->largest = MAX(cost->largest, vol->size);
}

static void charge_class(Pb__TenantUse *use, uint64_t class_id, const Pb__Volume *vol)
{
	size_t at = 0;

	if (!class_id || !mdm_counts_in_class(vol))
		return;
	while (at < use->n_classes && use->classes[at]->class_id != class_id)
		at++;
	if (at == use->n_classes) {
		use->classes =
			(Pb__ClassQuota **)mdm_list_grow((void *)use->classes, use->n_classes++);
		use->classes[at] = ash_pb_clone(&(Pb__ClassQuota)PB__CLASS_QUOTA__INIT);
		use->classes[at]->class_id = class_id;
	}
	use->classes[at]->provisioned += vol->size;
	use->classes[at]->volumes++;
}

/* A migrating volume also counts in the class that it will get. */
static void count_classes(struct tally *t, const Pb__Volume *vol)
{
	Pb__Migration m = mdm_draft_migration(t->st, t->draft, vol);

	charge_class(t->use, vol->class_id, vol);
	if (m.target && mdm_migrated_class(&m, vol) != vol->class_id)
		charge_class(t->use, m.target_class, vol);
}

/* Only its policy keeps the snapshot. */
static bool is_scheduled(const struct tally *t, const Pb__Volume *vol)
{
	return vol->policy && !vol->locked && !mdm_volume_mapping(t->st, vol->id, false) &&
	       !mdm_publication(t->st, vol->id);
}

static bool is_at_operators_cost(const struct tally *t, const Pb__Volume *vol)
{
	const Pb__SnapshotPolicy *policy =
		vol->policy ? mdm_snapshot_policy(t->st, vol->policy) : NULL;

	return policy && !mdm_draft_policy_tenant(t->draft, policy) && !vol->modified &&
	       is_scheduled(t, vol) && mdm_gate_enabled(t->st, ASH_GATE_BACKUP_LOGBOOK);
}

bool mdm_volume_is_promised(const struct mdm_state *st, const Pb__Volume *vol)
{
	return vol->type != PB__VOLUME_TYPE__VOLUME_BASE && !vol->owner && !vol->read_only &&
	       !vol->secure_until_unix_s && !vol->policy && !vol->deleted_version &&
	       mdm_charges_snapshots(st, vol->tenant_id) && !mdm_group_of_snapshot(st, vol->id);
}

static void count_volume(struct tally *t, const Pb__Volume *vol)
{
	struct vtree_cost *vtree = ash_htab_get(&t->by_vtree, vol->vtree);
	Pb__Volume written;

	if (!owns_volume(t->use->tenant_id, vol) || vol->purgeable || is_at_operators_cost(t, vol))
		return;
	if (vol->type == PB__VOLUME_TYPE__VOLUME_SNAPSHOT && mdm_volume_is_promised(t->st, vol)) {
		written = *vol;
		written.modified = true;
		vol = &written;
		t->use->volumes++;
	}
	if (!vtree) {
		vtree = &t->vtrees[t->by_vtree.count];
		*vtree = (struct vtree_cost){.vtree = vol->vtree, .pool = vol->pool};
		if (ash_htab_put(&t->by_vtree, vol->vtree, vtree))
			abort();
	}
	count_classes(t, vol);
	add_cost(&vtree->all, vol);
	if (!vol->deleted_version) {
		add_cost(&vtree->live, vol);
		t->use->snapshots += reserved_snapshots(t, vol);
	}
	if (vol->type != PB__VOLUME_TYPE__VOLUME_SNAPSHOT)
		t->use->volumes++;
	else if (!is_scheduled(t, vol))
		t->use->snapshots++;
}

static void charge(Pb__TenantUse *use, uint64_t pool, const struct vtree_cost *vtree)
{
	uint64_t bytes = MAX(vtree->all.sum, vtree->all.largest);
	size_t at = 0;

	while (at < use->n_pools && use->pools[at]->pool != pool)
		at++;
	if (at == use->n_pools) {
		use->pools = (Pb__QuotaUse **)mdm_list_grow((void *)use->pools, use->n_pools++);
		use->pools[at] = ash_pb_clone(&(Pb__QuotaUse)PB__QUOTA_USE__INIT);
		use->pools[at]->pool = pool;
	}
	use->pools[at]->provisioned += bytes;
	use->pools[at]->deleted += bytes - MAX(vtree->live.sum, vtree->live.largest);
}

static void count_volumes(struct tally *t)
{
	static const enum mdm_index indexes[] = {MDM_VOLUMES_BY_TENANT, MDM_DELETED_BY_TENANT};
	const struct mdm_draft *draft = t->draft;
	uint64_t tenant = t->use->tenant_id;

	t->vtrees = ash_xcalloc(mdm_index_count(t->st, indexes[0], tenant) +
					mdm_index_count(t->st, indexes[1], tenant) +
					draft->volumes.count + 1,
				sizeof(*t->vtrees));
	for (size_t i = 0; i < sizeof(indexes) / sizeof(*indexes); i++)
		MDM_EACH_BY(t->st, indexes[i], tenant, Pb__Volume, vol)
			if (!ash_htab_get(&draft->by_id, vol->id))
				count_volume(t, vol);
	for (size_t i = 0; i < draft->volumes.count; i++)
		count_volume(t, draft->volumes.obj[i]);
	for (const struct vtree_cost *v = t->vtrees; v < t->vtrees + t->by_vtree.count; v++) {
		const Pb__Migration *m = mdm_migration(mdm_pool(t->st, v->pool), v->vtree);

		charge(t->use, v->pool, v);
		if (m || (draft->target && v->vtree == draft->vtree))
			charge(t->use, m ? m->target : draft->target, v);
	}
	free(t->vtrees);
	ash_htab_done(&t->by_vtree);
}

Pb__TenantUse *mdm_tenant_use(const struct mdm_state *st, uint64_t tenant,
			      const struct mdm_draft *draft)
{
	static const struct mdm_draft none;
	Pb__TenantUse *use = ash_pb_clone(&(Pb__TenantUse)PB__TENANT_USE__INIT);
	struct tally t = {.st = st, .draft = draft ?: &none, .use = use};
	const Pb__Targets *targets = mdm_targets(st);

	use->tenant_id = tenant;
	use->policies = t.draft->new_policies;
	use->host_groups = t.draft->new_host_groups;
	count_volumes(&t);
	MDM_EACH(st, KIND(SNAPSHOT_POLICY), Pb__SnapshotPolicy, policy)
		use->policies += mdm_draft_policy_tenant(t.draft, policy) == tenant;
	for (size_t i = 0; i < targets->n_groups; i++)
		use->host_groups += mdm_draft_group_tenant(t.draft, targets->groups[i]) == tenant;
	return use;
}

bool mdm_charges_snapshots(const struct mdm_state *st, uint64_t tenant)
{
	return mdm_tenant(st, tenant) && mdm_tenant(st, tenant)->charge_snapshots;
}
