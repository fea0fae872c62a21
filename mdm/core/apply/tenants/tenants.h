/* SPDX-License-Identifier: MIT */
/* The checks that keep tenants apart and within their limits. See docs/internals/tenants.md. */
#ifndef ASHLAR_MDM_CORE_APPLY_TENANTS_H
#define ASHLAR_MDM_CORE_APPLY_TENANTS_H

#include "mdm/core/apply/apply.h"
#include "mdm/core/state/tenants/tenants.h"

/* ---------------------------------------------------------------- tenant_fields.c */

/* The name of the command or of a field in @cmd that only the operator may send, or NULL. */
const char *mdm_tenant_closed_field(const Pb__Command *cmd);
/* Records the sender's tenant, which also owns what the command creates. */
void mdm_tenant_stamp(Pb__Command *cmd, uint64_t tenant);
/* Refuses an id that cmd->tenant_id may not use exactly as one that does not exist. */
struct ash_error mdm_check_tenant_ids(const struct mdm_state *st, const Pb__Command *cmd);

/* ---------------------------------------------------------------- tenant_bounds.c */

/* No command may link objects of different tenants, even one from the operator. */
struct ash_error mdm_check_tenant_bounds(const struct mdm_state *st, const Pb__Command *cmd);
/* The same for the state after an assignment. */
struct ash_error mdm_check_draft_bounds(const struct mdm_state *st, const struct mdm_draft *draft);
/* For a principal. @tenant may be 0. */
struct ash_error mdm_check_tenant_role(const struct mdm_state *st, uint64_t tenant, unsigned role);

/* ---------------------------------------------------------------- tenant_quota.c */

/* ASH_E_QUOTA if @cmd raises a usage above its limit. Also admits the minimums of classes. */
struct ash_error mdm_check_quota(const struct mdm_state *st, const Pb__Command *cmd);
struct ash_error mdm_check_draft_quota(const struct mdm_state *st, uint64_t tenant,
				       const struct mdm_draft *draft);

/* ---------------------------------------------------------------- apply_tenant.c, apply_assign.c
 */

void mdm_tenants_forget_pool(struct mdm_state *st, uint64_t pool);
void mdm_vtree_set_tenant(struct mdm_state *st, uint64_t vtree, uint64_t tenant);

#endif
