// SPDX-License-Identifier: MIT
/* Tenants and their limits. */
#include <stdio.h>

#include "mdm/core/apply/classes/classes.h"
#include "mdm/core/apply/replication/replication.h"
#include "mdm/core/apply/snapshots/purgeable.h"
#include "mdm/core/apply/tenants/tenants.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/security/access.h"
#include "mdm/core/state/security/security.h"
#include "mdm/core/state/targets/targets.h"

#define KIND(name) PB__KIND__KIND_##name
#define OP(name) PB__TENANT_OP__TENANT_##name
#define QUOTA_MAX ((1ull << 53) - 1)

static struct ash_error check_create(const struct mdm_state *st, const Pb__CmdTenant *c)
{
	if (mdm_security_mode(st) != PB__SECURITY_MODE__SECURITY_ENFORCED)
		return ash_error_make(
			ASH_E_STATE,
			"tenants need enforced security; see `ashlar security status`");
	if (st->table[KIND(TENANT)].count >= MDM_TENANTS_MAX)
		return ash_error_make(ASH_E_CAPACITY, "the limit of %d tenants is reached",
				      MDM_TENANTS_MAX);
	return mdm_check_name(st, KIND(TENANT), c->name, 0, 0);
}

static struct ash_error still_has(const Pb__Tenant *tenant, const char *noun, const char *name)
{
	return ash_error_make(ASH_E_IN_USE, "tenant \"%s\" still has the %s \"%.200s\"",
			      tenant->name, noun, name);
}

static struct ash_error check_no_principals(const struct mdm_state *st, const Pb__Tenant *t)
{
	const Pb__User *user = ASH_PB_FIND(mdm_access(st), users, tenant_id, t->id);
	const Pb__ApiKey *key = ASH_PB_FIND(mdm_access(st), api_keys, tenant_id, t->id);
	const Pb__DirectoryGrant *grant =
		ASH_PB_FIND(mdm_access(st), directory_grants, tenant_id, t->id);
	const Pb__Security *sec = mdm_security(st);

	if (grant)
		return still_has(t, "directory group", grant->group_dn);
	if (user)
		return still_has(t, "user", user->name);
	if (key)
		return still_has(t, "API key", key->name);
	for (size_t i = 0; i < sec->n_credentials; i++)
		if (sec->credentials[i]->tenant_id == t->id && !sec->credentials[i]->revoked)
			return still_has(t,
					 sec->credentials[i]->kind == ASH_ID_CLIENT
						 ? "the agent of client"
						 : "script",
					 sec->credentials[i]->name);
	return ash_error_ok();
}

static struct ash_error check_delete(const struct mdm_state *st, const Pb__Tenant *t)
{
	const Pb__HostGroup *group = ASH_PB_FIND(mdm_targets(st), groups, tenant_id, t->id);
	const Pb__Volume *vol = mdm_index_at(st, MDM_VOLUMES_BY_TENANT, t->id, 0);

	if (vol)
		return still_has(t, "volume", vol->name);
	MDM_EACH_BY(st, MDM_DELETED_BY_TENANT, t->id, Pb__Volume, deleted)
		if (!deleted->purgeable)
			return still_has(t, "deleted volume", deleted->name);
	if (group)
		return still_has(t, "host group", group->name);
	MDM_EACH(st, KIND(SDC), Pb__Sdc, sdc)
		if (sdc->tenant_id == t->id)
			return still_has(t, "SDC", sdc->name);
	MDM_EACH(st, KIND(SNAPSHOT_POLICY), Pb__SnapshotPolicy, policy)
		if (policy->tenant_id == t->id)
			return still_has(t, "snapshot policy", policy->name);
	return check_no_principals(st, t);
}

static struct ash_error check_quota(const struct mdm_state *st, const Pb__Tenant *t,
				    const Pb__CmdTenant *c)
{
	const Pb__Pool *pool = mdm_pool(st, c->pool);
	Pb__TenantUse *use;
	bool used;

	if (!pool || pool->table)
		return mdm_no_such(KIND(POOL), c->pool);
	if (c->provisioned > QUOTA_MAX)
		return ash_error_invalid("provisioned", "a quota must be below 8 PiB");
	if (c->op == OP(SET_QUOTA))
		return ash_error_ok();
	use = mdm_tenant_use(st, t->id, NULL);
	used = ash_tenant_pool_use(use, pool->id)->provisioned;
	ash_pb_free(use);
	return used ? ash_error_make(
			      ASH_E_IN_USE,
			      "tenant \"%s\" has volumes in pool \"%s\"; a quota of 0 prevents new ones",
			      t->name, pool->name)
		    : ash_error_ok();
}

static struct ash_error check_class_quota(const struct mdm_state *st, const Pb__CmdTenant *c)
{
	if (!mdm_class(st, c->class_id))
		return ash_error_in("class_id", mdm_no_such(KIND(CLASS), c->class_id));
	if (c->provisioned > QUOTA_MAX)
		return ash_error_invalid("provisioned", "a quota must be below 8 PiB");
	return ash_error_ok();
}

static struct ash_error tenant_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdTenant *c = body;
	const Pb__Tenant *t = mdm_tenant(st, c->id);

	if (c->class_id && !mdm_gate_enabled(st, ASH_GATE_CLASSES))
		return mdm_gate_require(st, ASH_GATE_CLASSES, "a class quota");
	if ((c->has_charge_snapshots || c->charge_snapshots) &&
	    !mdm_gate_enabled(st, ASH_GATE_OWNERSHIP))
		return mdm_gate_require(st, ASH_GATE_OWNERSHIP, "--charge-snapshots");
	if ((c->has_protect_snapshots || c->protect_snapshots) &&
	    !mdm_gate_enabled(st, ASH_GATE_BACKUP_LOGBOOK))
		return mdm_gate_require(st, ASH_GATE_BACKUP_LOGBOOK, "--protect-snapshots");
	if (c->op == OP(CREATE))
		return check_create(st, c);
	if (!t)
		return mdm_no_such(KIND(TENANT), c->id);
	switch (c->op) {
	case OP(SET):
		return *c->name ? mdm_check_name(st, KIND(TENANT), c->name, 0, t->id)
				: ash_error_ok();
	case OP(DELETE):
		return check_delete(st, t);
	case OP(SET_QUOTA):
	case OP(REMOVE_QUOTA):
		return check_quota(st, t, c);
	case OP(SET_CLASS_QUOTA):
	case OP(REMOVE_CLASS_QUOTA):
		return check_class_quota(st, c);
	default:
		return ash_error_make(ASH_E_INVALID, "unknown operation %d", c->op);
	}
}

static void take_settings(struct mdm_state *st, Pb__Tenant *t, const Pb__CmdTenant *c)
{
	if (*c->name)
		mdm_rename(st, KIND(TENANT), t, c->name);
	if (c->has_max_volumes)
		t->max_volumes = c->max_volumes;
	if (c->has_max_snapshots)
		t->max_snapshots = c->max_snapshots;
	if (c->has_max_policies)
		t->max_policies = c->max_policies;
	if (c->has_max_host_groups)
		t->max_host_groups = c->max_host_groups;
	if (c->has_charge_snapshots)
		t->charge_snapshots = c->charge_snapshots;
	if (c->has_protect_snapshots)
		t->protect_snapshots = c->protect_snapshots;
}

static void set_quota(Pb__Tenant *t, const Pb__CmdTenant *c)
{
	Pb__Quota *quota = ash_tenant_quota(t, c->pool);

	if (!quota) {
		quota = ash_pb_clone(&(Pb__Quota)PB__QUOTA__INIT);
		quota->pool = c->pool;
		t->quotas = (Pb__Quota **)mdm_list_grow((void *)t->quotas, t->n_quotas);
		t->quotas[t->n_quotas++] = quota;
	}
	quota->provisioned = c->provisioned;
}

static void remove_quota(struct mdm_state *st, Pb__Tenant *t, uint64_t pool)
{
	Pb__Quota *quota = ash_tenant_quota(t, pool);
	size_t kept = 0;

	if (!quota)
		return;
	for (size_t i = 0; i < t->n_quotas; i++)
		if (t->quotas[i] != quota)
			t->quotas[kept++] = t->quotas[i];
	t->n_quotas = kept;
	ash_pb_free(quota);
	mdm_touch(st, KIND(TENANT), t);
}

void mdm_tenants_forget_pool(struct mdm_state *st, uint64_t pool)
{
	MDM_EACH(st, KIND(TENANT), Pb__Tenant, t)
		remove_quota(st, t, pool);
}

static void set_class_quota(Pb__Tenant *t, const Pb__CmdTenant *c)
{
	Pb__ClassQuota *quota = ash_class_quota(t, c->class_id);

	if (!quota)
		quota = MDM_LIST_ADD(t, class_quotas, &(Pb__ClassQuota)PB__CLASS_QUOTA__INIT);
	quota->class_id = c->class_id;
	quota->provisioned = c->provisioned;
	quota->volumes = c->max_volumes;
}

static void remove_class_quota(struct mdm_state *st, Pb__Tenant *t, uint64_t class_id)
{
	Pb__ClassQuota *quota = ash_class_quota(t, class_id);

	if (!quota)
		return;
	MDM_LIST_DROP(t, class_quotas, quota);
	mdm_touch(st, KIND(TENANT), t);
}

void mdm_tenants_forget_class(struct mdm_state *st, uint64_t class_id)
{
	MDM_EACH(st, KIND(TENANT), Pb__Tenant, t)
		remove_class_quota(st, t, class_id);
}

static void tenant_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdTenant *c = body;
	Pb__Tenant *t = mdm_tenant(st, c->id);

	if (c->op == OP(CREATE)) {
		t = ash_pb_clone(&(Pb__Tenant)PB__TENANT__INIT);
		t->id = mdm_new_id(st);
		mdm_add(st, KIND(TENANT), t);
	}
	res->id = t->id;
	mdm_touch(st, KIND(TENANT), t);
	if (c->op == OP(DELETE)) {
		mdm_purge_by(st, MDM_DELETED_BY_TENANT, t->id, "the tenant was deleted");
		mdm_event(st, PB__SEVERITY__SEV_INFO, "REMOVED", KIND(TENANT), t->name,
			  "tenant \"%s\" was removed", t->name);
		mdm_remove(st, KIND(TENANT), t->id);
	} else if (c->op == OP(SET_QUOTA)) {
		set_quota(t, c);
	} else if (c->op == OP(REMOVE_QUOTA)) {
		remove_quota(st, t, c->pool);
	} else if (c->op == OP(SET_CLASS_QUOTA)) {
		set_class_quota(t, c);
	} else if (c->op == OP(REMOVE_CLASS_QUOTA)) {
		remove_class_quota(st, t, c->class_id);
	} else {
		take_settings(st, t, c);
	}
}

const struct mdm_verb mdm_verb_tenant = {tenant_check, tenant_apply};
