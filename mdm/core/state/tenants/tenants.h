/* SPDX-License-Identifier: MIT */
/* Who owns an object, and what counts against a tenant's limits. Tenant 0 is the operator. */
#ifndef ASHLAR_MDM_CORE_STATE_TENANTS_H
#define ASHLAR_MDM_CORE_STATE_TENANTS_H

#include "common/map/tenants/tenant.h"
#include "mdm/core/state/hooks.h"
#include "mdm/core/state/index.h"

#define MDM_TENANTS_MAX 1024

/* Costs as much as the tenant has volumes. Valid until the state changes. */
struct ash_tenant_scope mdm_tenant_scope(const struct mdm_state *st, const Pb__Tenant *tenant);

/**
 * struct mdm_draft - what a command would change. Zeroed memory changes nothing.
 * @volumes: shallow copies that replace the volumes with their ids, and new ones with the id 0.
 * @vtree, @target: this vtree would migrate to that pool.
 * @policy, @keep: this policy would retain so many snapshots per volume.
 * @assign: these policies and host groups would change their owner. May be NULL.
 * @new_policies, @new_host_groups: the tenant would get so many more.
 */
struct mdm_draft {
	struct mdm_objects volumes;
	struct ash_htab by_id;
	uint64_t vtree, target, policy, keep;
	const Pb__CmdAssign *assign;
	unsigned new_policies, new_host_groups;
};

/* The draft's copy of @vol, for the caller to change. With the id 0, always a further one. */
Pb__Volume *mdm_draft_volume(struct mdm_draft *draft, const Pb__Volume *vol);
void mdm_draft_done(struct mdm_draft *draft);
uint64_t mdm_draft_policy_tenant(const struct mdm_draft *draft, const Pb__SnapshotPolicy *policy);
uint64_t mdm_draft_group_tenant(const struct mdm_draft *draft, const Pb__HostGroup *group);
uint64_t mdm_draft_sdc_tenant(const struct mdm_draft *draft, const Pb__Sdc *sdc);
uint64_t mdm_draft_volume_tenant(const struct mdm_draft *draft, const Pb__Volume *vol);
/* A copy of the running or drafted migration of @vol. Its target is 0 if there is none. */
Pb__Migration mdm_draft_migration(const struct mdm_state *st, const struct mdm_draft *draft,
				  const Pb__Volume *vol);

/* A platform may have handed out this snapshot or clone as a volume. See Tenant.charge_snapshots.
 */
bool mdm_volume_is_promised(const struct mdm_state *st, const Pb__Volume *vol);
uint64_t mdm_retained_snapshots(const uint32_t *keep, size_t levels);
/* The usage after @draft, which may be NULL. Free the result with ash_pb_free(). */
Pb__TenantUse *mdm_tenant_use(const struct mdm_state *st, uint64_t tenant,
			      const struct mdm_draft *draft);

#endif
