// SPDX-License-Identifier: MIT
/*
 * What holds for the operator's commands too. A vtree has one tenant. A tenant's SDC, policy or
 * host group has only that tenant's volumes. An initiator name is used by the targets of one owner.
 */
#include <strings.h>

#include "mdm/core/apply/tenants/tenants.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/security/access.h"
#include "mdm/core/state/snapshots/vtree.h"
#include "mdm/core/state/targets/targets.h"

#define KIND(name) PB__KIND__KIND_##name

static const struct mdm_draft unchanged;

/* No tenant exists before the feature is enabled, so this also keeps the field out of the log. */
static struct ash_error check_exists(const struct mdm_state *st, uint64_t tenant)
{
	return !tenant || mdm_tenant(st, tenant)
		       ? ash_error_ok()
		       : ash_error_in("tenant_id", mdm_no_such(KIND(TENANT), tenant));
}

struct ash_error mdm_check_tenant_role(const struct mdm_state *st, uint64_t tenant, unsigned role)
{
	if (tenant && role > ASH_USER_FRONTEND_CONFIG)
		return ash_error_invalid(
			"role", "within a tenant, the role must be Monitor or FrontendConfig");
	return check_exists(st, tenant);
}

/* ---------------------------------------------------------------- volumes and their holders */

static struct ash_error check_holder(const struct mdm_state *st, const struct mdm_draft *draft,
				     const Pb__Volume *vol, const char *noun, const char *name,
				     uint64_t tenant)
{
	if (!vol || !tenant || mdm_draft_volume_tenant(draft, vol) == tenant)
		return ash_error_ok();
	return ash_error_make(ASH_E_STATE,
			      "%s \"%s\" of tenant \"%s\" cannot have volume \"%s\" of another "
			      "owner; give both to one tenant with `ashlar tenant assign`",
			      noun, name, mdm_name(st, KIND(TENANT), tenant), vol->name);
}

static struct ash_error check_sdc(const struct mdm_state *st, const struct mdm_draft *draft,
				  uint64_t volume, uint64_t id)
{
	const Pb__Sdc *sdc = mdm_sdc(st, id);

	return sdc ? check_holder(st, draft, mdm_volume(st, volume), "SDC", sdc->name,
				  mdm_draft_sdc_tenant(draft, sdc))
		   : ash_error_ok();
}

static struct ash_error check_policy(const struct mdm_state *st, const struct mdm_draft *draft,
				     uint64_t volume, uint64_t id)
{
	const Pb__SnapshotPolicy *policy = mdm_snapshot_policy(st, id);

	return policy ? check_holder(st, draft, mdm_volume(st, volume), "snapshot policy",
				     policy->name, mdm_draft_policy_tenant(draft, policy))
		      : ash_error_ok();
}

static struct ash_error check_group(const struct mdm_state *st, const struct mdm_draft *draft,
				    uint64_t volume, uint64_t id)
{
	const Pb__HostGroup *group = mdm_host_group(st, id);

	return group ? check_holder(st, draft, mdm_volume(st, volume), "host group", group->name,
				    mdm_draft_group_tenant(draft, group))
		     : ash_error_ok();
}

/* ---------------------------------------------------------------- initiators */

/* @id: a volume or a host group. */
static uint64_t tenant_of_target(const struct mdm_state *st, const struct mdm_draft *draft,
				 uint64_t id)
{
	const Pb__Volume *vol = mdm_volume(st, id);
	const Pb__HostGroup *group = vol ? NULL : mdm_host_group(st, id);

	if (vol)
		return mdm_draft_volume_tenant(draft, vol);
	return group ? mdm_draft_group_tenant(draft, group) : 0;
}

static const char *shared_name(const Pb__Publication *target, Pb__Initiator *const *initiators,
			       size_t count)
{
	for (size_t i = 0; i < count; i++)
		for (size_t k = 0; k < target->n_initiators; k++)
			if (!strcasecmp(initiators[i]->name, target->initiators[k]->name))
				return initiators[i]->name;
	return NULL;
}

/* Discovery and copy offload reach all targets that list an initiator's name. */
static struct ash_error check_initiators(const struct mdm_state *st, const struct mdm_draft *draft,
					 uint64_t target, Pb__Initiator *const *initiators,
					 size_t count)
{
	uint64_t tenant = tenant_of_target(st, draft, target);

	if (!st->table[KIND(TENANT)].count)
		return ash_error_ok();
	if (count > MDM_INITIATORS_MAX)
		return ash_error_because(ASH_CAUSE_COUNT_LIMIT,
					 ash_error_make(ASH_E_CAPACITY,
							"a target can have at most %d initiators",
							MDM_INITIATORS_MAX));
	MDM_EACH_TARGET(st, other) {
		const char *name = tenant_of_target(st, draft, other->volume) != tenant
					   ? shared_name(other, initiators, count)
					   : NULL;

		if (name)
			return ash_error_for("initiators", ASH_E_EXISTS,
					     "initiator %.223s has targets of another owner; all "
					     "targets of an initiator must belong to one tenant",
					     name);
	}
	return ash_error_ok();
}

struct ash_error mdm_check_draft_bounds(const struct mdm_state *st, const struct mdm_draft *draft)
{
	const Pb__Targets *t = mdm_targets(st);
	struct ash_error err = ash_error_ok();

	MDM_EACH(st, KIND(MAPPING), Pb__Mapping, m)
		if (!ash_failed(&err))
			err = check_sdc(st, draft, m->volume, m->sdc);
	MDM_EACH(st, KIND(VOLUME), Pb__Volume, vol)
		if (!ash_failed(&err))
			err = check_policy(st, draft, vol->id, vol->source_policy ?: vol->policy);
	for (size_t i = 0; i < t->n_publications && !ash_failed(&err); i++)
		err = check_group(st, draft, t->publications[i]->volume,
				  t->publications[i]->host_group);
	MDM_EACH_TARGET(st, target)
		if (!ash_failed(&err) && tenant_of_target(st, draft, target->volume) !=
						 tenant_of_target(st, &unchanged, target->volume))
			err = check_initiators(st, draft, target->volume, target->initiators,
					       target->n_initiators);
	return err;
}

/* ---------------------------------------------------------------- commands */

static struct ash_error check_new_sdc(const struct mdm_state *st, const Pb__CmdSdcAdd *c)
{
	if (!!c->tenant_id + !!c->common + !!c->temporary > 1)
		return ash_error_invalid("common",
					 "only an ordinary client of the operator can be common");
	return c->common ? mdm_gate_require(st, ASH_GATE_TENANTS, "a common client")
			 : check_exists(st, c->tenant_id);
}

static struct ash_error check_target_node(const struct mdm_state *st, const Pb__CmdTargetNode *c)
{
	const Pb__Sdc *sdc = mdm_sdc(st, c->sdc);

	if (c->op != PB__TARGET_NODE_OP__NODE_ADD || !sdc || !sdc->tenant_id)
		return ash_error_ok();
	return ash_error_make(
		ASH_E_STATE,
		"a target node serves all tenants; first run `ashlar tenant release --sdc %s`",
		sdc->name);
}

static struct ash_error check_policy_change(const struct mdm_state *st,
					    const Pb__CmdSnapshotPolicy *c)
{
	const Pb__SnapshotPolicy *policy = mdm_snapshot_policy(st, c->policy);
	struct ash_error err = check_exists(st, c->tenant_id);

	if (c->backup_target && (c->tenant_id || (policy && policy->tenant_id)))
		return ash_error_invalid(
			"backup_target",
			"a tenant's policy cannot have a backup target; add the volumes to a policy of the operator");
	if (ash_failed(&err) || c->action != PB__SNAPSHOT_POLICY_ACTION__SNAPSHOT_POLICY_ADD_VOLUME)
		return err;
	return check_policy(st, &unchanged, c->volume, c->policy);
}

static struct ash_error check_group_change(const struct mdm_state *st, const Pb__CmdHostGroup *c)
{
	struct ash_error err = check_exists(st, c->tenant_id);

	return ash_failed(&err)
		       ? err
		       : check_initiators(st, &unchanged, c->id, c->initiators, c->n_initiators);
}

static struct ash_error check_publish(const struct mdm_state *st, const Pb__CmdPublish *c)
{
	return c->host_group ? check_group(st, &unchanged, c->volume, c->host_group)
			     : check_initiators(st, &unchanged, c->volume, c->initiators,
						c->n_initiators);
}

static struct ash_error check_access(const struct mdm_state *st, const Pb__AccessChange *c)
{
	const Pb__User *old = c->user ? mdm_user_named(st, c->user->name) : NULL;

	if (!c->user)
		return c->api_key
			       ? mdm_check_tenant_role(st, c->api_key->tenant_id, c->api_key->role)
			       : ash_error_ok();
	if (!old || c->op == PB__ACCESS_OP__ACCESS_USER_CREATE)
		return mdm_check_tenant_role(st, c->user->tenant_id, c->user->role);
	if (c->user->tenant_id && c->user->tenant_id != old->tenant_id)
		return ash_error_invalid("tenant_id", "the tenant of a user cannot change");
	return c->user->role ? mdm_check_tenant_role(st, old->tenant_id, c->user->role)
			     : ash_error_ok();
}

static struct ash_error check_security(const struct mdm_state *st, const Pb__SecurityChange *c)
{
	if (c->op == PB__SECURITY_OP__SECURITY_SET_MODE && st->table[KIND(TENANT)].count &&
	    c->mode != PB__SECURITY_MODE__SECURITY_ENFORCED)
		return ash_error_make(
			ASH_E_STATE,
			"tenants depend on enforced security; see `ashlar tenant list`");
	if (!c->token)
		return ash_error_ok();
	if (c->token->tenant_id && c->token->kind != ASH_ID_SCRIPT &&
	    c->token->kind != ASH_ID_CLIENT)
		return ash_error_invalid(
			"tenant_id", "only a script token or a client token takes a tenant; an SDC "
				     "gets its tenant from `ashlar sdc add --tenant`");
	return mdm_check_tenant_role(st, c->token->tenant_id, c->token->role);
}

struct ash_error mdm_check_tenant_bounds(const struct mdm_state *st, const Pb__Command *cmd)
{
	switch (cmd->c_case) {
	case PB__COMMAND__C_VOLUME_ADD:
		return check_exists(st, cmd->volume_add->tenant_id);
	case PB__COMMAND__C_SDC_ADD:
		return check_new_sdc(st, cmd->sdc_add);
	case PB__COMMAND__C_MAP:
		return check_sdc(st, &unchanged, cmd->map->volume, cmd->map->sdc);
	case PB__COMMAND__C_MAP_MOVE:
		return check_sdc(st, &unchanged, cmd->map_move->volume, cmd->map_move->sdc);
	case PB__COMMAND__C_SNAPSHOT_POLICY:
		return check_policy_change(st, cmd->snapshot_policy);
	case PB__COMMAND__C_TARGET_NODE:
		return check_target_node(st, cmd->target_node);
	case PB__COMMAND__C_HOST_GROUP:
		return check_group_change(st, cmd->host_group);
	case PB__COMMAND__C_PUBLISH:
		return check_publish(st, cmd->publish);
	case PB__COMMAND__C_ACCESS:
		return check_access(st, cmd->access);
	case PB__COMMAND__C_SECURITY:
		return check_security(st, cmd->security);
	default:
		return ash_error_ok();
	}
}
