// SPDX-License-Identifier: MIT
#include "mdm/core/request/tenants/svc_tenant.h"

#include <stdio.h>
#include <string.h>

#include "common/base/name.h"
#include "mdm/core/access/access.h"
#include "mdm/core/request/admin.h"
#include "mdm/core/state/replication/replication.h"
#include "mdm/core/state/targets/targets.h"
#include "mdm/core/state/tenants/tenants.h"

void svc_reply_query(struct mdm_session *s, uint64_t id, Pb__QueryReply *q)
{
	const Pb__Tenant *tenant = mdm_tenant(s->svc->st, s->principal.tenant);
	Pb__Reply reply = PB__REPLY__INIT;

	reply.r_case = PB__REPLY__R_QUERY;
	reply.query = q;
	if (tenant) {
		struct ash_tenant_scope scope = mdm_tenant_scope(s->svc->st, tenant);

		reply.query = ash_tenant_reply(&scope, q);
		ash_tenant_scope_done(&scope);
	}
	svc_reply(s, id, &reply);
	if (tenant)
		ash_pb_free(reply.query);
}

void svc_tenants_report(const struct mdm_state *st, uint64_t tenant, Pb__QueryReply *q)
{
	MDM_EACH(st, PB__KIND__KIND_TENANT, Pb__Tenant, t) {
		if (tenant && t->id != tenant)
			continue;
		q->tenants = (Pb__TenantUse **)mdm_list_grow((void *)q->tenants, q->n_tenants);
		q->tenants[q->n_tenants++] = mdm_tenant_use(st, t->id, NULL);
	}
}

/* ---------------------------------------------------------------- texts */

/* Whether some object has this name, but none that the tenant sees. */
static bool is_hidden(const struct mdm_state *st, uint64_t tenant, const char *name)
{
	const Pb__Replication *replication = mdm_replication(st);
	const Pb__Targets *targets = mdm_targets(st);
	bool exists = false;

	for (int kind = 1; kind < MDM_KINDS; kind++) {
		if (!mdm_kind_info(kind)->name_at || !mdm_find_name(st, kind, name, 0, NULL))
			continue;
		if (mdm_tenant_find_name(st, tenant, kind, name, 0, NULL))
			return false;
		exists = true;
	}
	for (size_t i = 0; i < targets->n_groups; i++)
		if (!strcmp(targets->groups[i]->name, name))
			return targets->groups[i]->tenant_id != tenant;
	for (size_t i = 0; i < replication->n_groups; i++)
		exists |= !strcmp(replication->groups[i]->name, name);
	return exists;
}

static bool quotes_hidden(const struct svc_call *call, const char *text)
{
	const char *end;

	for (; (text = strchr(text, '"')) && (end = strchr(text + 1, '"')); text = end + 1) {
		char name[ASH_NAME_MAX + 1];

		snprintf(name, sizeof(name), "%.*s", (int)(end - text - 1), text + 1);
		if (is_hidden(call->svc->st, call->principal.tenant, name))
			return true;
	}
	return false;
}

/* These quote only the sender's own input, so replacing some would reveal which names exist. */
static bool echoes_input(const struct ash_error *err)
{
	return err->code == ASH_E_NOT_FOUND || !strcmp(err->field, "name");
}

static bool may_quote_capacity(const struct ash_error *err)
{
	return err->code == ASH_E_CAPACITY && err->cause != ASH_CAUSE_SNAPSHOT_LIMIT &&
	       err->cause != ASH_CAUSE_COUNT_LIMIT;
}

struct ash_error svc_tenant_error(const struct svc_call *call, const struct ash_error *err)
{
	struct ash_error shown;

	if (!call->principal.tenant || echoes_input(err))
		return *err;
	if (err->cause == ASH_CAUSE_GUARANTEE_BUDGET)
		shown = ash_error_for(err->field, err->code,
				      "the pool cannot guarantee more IOPS; ask the operator");
	else if (may_quote_capacity(err))
		shown = ash_error_for(err->field, err->code,
				      "the pool has no room for this; ask the operator");
	else if (quotes_hidden(call, err->message))
		shown = ash_error_for(
			err->field, err->code,
			"an object outside the tenant prevents this; try again later, or ask the operator");
	else
		return *err;
	audit_local(call->svc, &call->principal, "refusal", true, err->message);
	return ash_error_because(err->cause, shown);
}

const char *svc_tenant_note(const struct svc_call *call, const char *note)
{
	if (!call->principal.tenant)
		return note;
	if (call->note_cause == ASH_CAUSE_FENCE_PENDING)
		return "pending: the cluster";
	return quotes_hidden(call, note) ? "the change has not taken full effect yet" : note;
}

struct ash_error admin_tenant_resolve(struct mdm_service *svc, const Pb__Admin *r, Pb__Command *cmd)
{
	return svc_resolve_name(svc, r, PB__KIND__KIND_TENANT, r->name, &cmd->tenant->id);
}
