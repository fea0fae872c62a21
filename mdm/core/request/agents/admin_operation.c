// SPDX-License-Identifier: MIT
/* Administrators' requests that start and control operations. */

#include <stdio.h>
#include <stdlib.h>

#include "common/base/clean.h"
#include "common/base/name.h"
#include "common/base/plural.h"
#include "mdm/core/access/access.h"
#include "mdm/core/control/agents/agents.h"
#include "mdm/core/control/agents/disk_guard.h"
#include "mdm/core/control/agents/operations.h"
#include "mdm/core/request/admin.h"
#include "mdm/core/request/agents/svc_operation.h"
#include "mdm/core/state/gate.h"

#define OP MDM_OPERATION_OP

static bool starts_rolling(const Pb__CmdOperation *c)
{
	return c->op == OP(RESTART) || c->op == OP(UPGRADE);
}

static bool changes_maintenance(const Pb__CmdOperation *c)
{
	return c->op == OP(ENTER_MAINTENANCE) || c->op == OP(EXIT_MAINTENANCE);
}

/* The replacement or removal of a server may admit an MDM, which gets the CA's key. */
unsigned admin_operation_rights(const Pb__Command *cmd)
{
	if (cmd->operation->op == OP(REPLACE_SERVER) || cmd->operation->op == OP(REMOVE_SERVER))
		return MDM_SUPERUSER;
	if (changes_maintenance(cmd->operation))
		return MDM_BACKEND;
	if (starts_rolling(cmd->operation))
		return *cmd->operation->release ? MDM_ADMINISTER : MDM_BACKEND;
	return (unsigned)cmd->operation->op <= OP(CANCEL) ? MDM_BACKEND : 0;
}

/* What a command would already be refused for leaves no record. */
static struct ash_error check_step(struct mdm_service *svc, const Pb__Operation *plan, size_t i)
{
	struct step_verdict v = operation_judge(svc, plan, plan->steps[i], false);
	struct ash_error err = ash_error_ok();

	if (v.request && v.request->r_case == PB__REQUEST__R_ADMIN) {
		err = svc_resolve(svc, v.request->admin, v.request->admin->command);
		if (!ash_failed(&err))
			err = mdm_check(svc->st, v.request->admin->command);
	}
	if (ash_failed(&err))
		mdm_operation_explain(plan, plan->steps[i], &err);
	ash_pb_free(v.request);
	return err;
}

/* Each step checks again, but by then the earlier ones have changed the cluster. */
static struct ash_error check_exclusions(struct mdm_service *svc, const Pb__Operation *plan)
{
	struct ash_error err = ash_error_ok();

	for (size_t i = 0; i < plan->n_steps && !ash_failed(&err); i++) {
		const Pb__OperationStep *step = plan->steps[i];
		const struct disk_format f = {.sds = step->sds,
					      .path = step->cache ? step->cache->path : step->path,
					      .force = true};

		if (step->kind == ASH_STEP(ADD_DEVICE) || step->kind == ASH_STEP(ADD_CACHE))
			err = disk_guard_format(svc, &f);
	}
	return err;
}

static struct ash_error resolve_maintenance(struct mdm_service *svc, Pb__Command *cmd)
{
	struct ash_error err =
		mdm_gate_require(svc->st, ASH_GATE_OPERATORS, "the maintenance of a server");

	if (!ash_failed(&err))
		err = operation_plan_maintenance(svc, cmd->operation);
	if (!ash_failed(&err))
		err = mdm_check(svc->st, cmd);
	/* Only an operation may end the hold, and this one does not exist yet. */
	if (ash_failed(&err) || cmd->operation->plan->steps[0]->kind == ASH_STEP(END_HOLD))
		return err;
	return check_step(svc, cmd->operation->plan, 0);
}

/* A new hold checks again, so only a refusal and a repeated entry need current reports. */
struct ash_error admin_operation_check(const struct svc_call *call, bool *ret_wait)
{
	const Pb__CmdOperation *c = call->cmd->operation;
	struct ash_error err = ash_error_ok();
	bool wait = false;

	if (c->op == OP(ENTER_MAINTENANCE))
		err = operation_check_entry(call->svc, c->plan, call->asked_ns, &wait);
	*ret_wait |= wait && (ash_failed(&err) || c->plan->steps[0]->kind != ASH_STEP(BEGIN_HOLD));
	return err;
}

struct ash_error admin_operation_resolve(struct mdm_service *svc, const Pb__Admin *r,
					 Pb__Command *cmd)
{
	Pb__CmdOperation *c = cmd->operation;
	struct ash_error err;

	if (!admin_operation_rights(cmd) || c->plan || *c->reason)
		return ash_error_make(ASH_E_INVALID, "not an administrative command");
	if (c->protect && c->op != OP(ENTER_MAINTENANCE))
		return ash_error_invalid("protect", "only a maintenance is protected");
	if (changes_maintenance(c))
		return resolve_maintenance(svc, cmd);
	if (c->op == OP(REMOVE_SERVER)) /* planned once the agents have reported */
		return mdm_gate_require(svc->st, ASH_GATE_OPERATORS, "removing a server");
	if (starts_rolling(c)) /* planned once the agents have answered */
		return ash_error_ok();
	if (c->op != OP(REPLACE_DEVICE) && c->op != OP(REPLACE_SERVER))
		return c->dry_run ? ash_error_invalid("dry_run", "only a start has a dry run")
				  : ash_error_ok();
	err = c->op == OP(REPLACE_DEVICE) ? operation_plan_device(svc, c)
					  : operation_plan_server(svc, c);
	if (!ash_failed(&err))
		err = mdm_check(svc->st, cmd);
	if (!ash_failed(&err))
		err = check_exclusions(svc, c->plan);
	return ash_failed(&err) ? err : check_step(svc, c->plan, 0);
}

/* ---------------------------------------------------------------- starting */

static void answer_with_plan(struct svc_call *call)
{
	const Pb__Operation *plan = call->cmd->operation->plan;
	size_t room = 1, at = 0;
	ash_auto_free char *text = NULL;

	for (size_t i = 0; i < plan->n_steps; i++)
		room += strlen(plan->steps[i]->text) + 1;
	text = ash_xcalloc(1, room);
	for (size_t i = 0; i < plan->n_steps; i++)
		at += (size_t)snprintf(text + at, room - at, "%s%s", i ? "\n" : "",
				       plan->steps[i]->text);
	svc_admin_answer(call, text);
}

static void start(struct svc_call *call)
{
	if (call->cmd->operation->dry_run)
		answer_with_plan(call);
	else
		svc_admin_propose(call);
}

/* For a call that has waited for the agents. */
static void end_planning(struct svc_call *call, const struct ash_error *err)
{
	call->poll = NULL;
	call->give_up = svc_give_up;
	call->deadline_ns = svc_now(call->svc) + SVC_ADMIN_MS * SVC_MS;
	if (ash_failed(err))
		svc_call_error(call, err);
	else
		start(call);
}

static void start_rolling(struct svc_call *call)
{
	struct ash_error err = svc_serves(call->svc)
				       ? operation_plan_rolling(call->svc, call->cmd->operation)
				       : svc_not_leader(call->svc);

	agent_order_cancel(call->svc, call->result_id);
	call->result_id = 0;
	end_planning(call, &err);
}

static void await_inventories(struct svc_call *call)
{
	if (!agent_order_is_open(call->svc, call->result_id))
		start_rolling(call);
}

/* An inventory may be a minute old, and miss a package or a restart since then. */
static void inspect_servers(struct svc_call *call)
{
	Pb__AgentOrder order = PB__AGENT_ORDER__INIT;

	order.id = call->result_id = agent_order_id(call->svc);
	MDM_EACH_AGENT(call->svc->st, agent)
		agent_order(call->svc, agent, &order);
	call->deadline_ns = svc_now(call->svc) + AGENT_INSPECT_MS * SVC_MS;
	call->poll = await_inventories;
	call->give_up = start_rolling;
	await_inventories(call);
}

/* A new leader does not know yet which servers can take over an MDM. */
static bool awaits_agent(struct mdm_service *svc)
{
	MDM_EACH_AGENT(svc->st, agent)
		if (agent->mdm_eligible && mdm_agent_is_active(svc->st, agent) &&
		    !mdm_agent_object(svc->st, agent, ASH_AGENT_ROLE(MDM)) &&
		    !agent_inventory(svc, agent) && !agent_is_down(svc, agent))
			return true;
	return false;
}

/* The steps check again, but by then the command has succeeded, and a maintenance has ended. */
static struct ash_error check_sds_removals(struct mdm_service *svc, const Pb__Operation *plan)
{
	ash_auto_free Pb__Command **cmds = ash_xcalloc(plan->n_steps + 1, sizeof(void *));
	struct ash_error err = ash_error_ok();
	size_t count = 0;

	for (size_t i = 0; i < plan->n_steps && !ash_failed(&err); i++) {
		struct step_verdict v;

		if (plan->steps[i]->kind != ASH_STEP(REMOVE_SDS))
			continue;
		v = operation_judge(svc, plan, plan->steps[i], false);
		if (!v.request)
			continue;
		err = svc_resolve(svc, v.request->admin, v.request->admin->command);
		cmds[count++] = ash_pb_clone(v.request->admin->command);
		ash_pb_free(v.request);
	}
	if (!ash_failed(&err))
		err = admin_foresee_removals(svc, (const Pb__Command *const *)cmds);
	while (count)
		ash_pb_free(cmds[--count]);
	return err;
}

static void start_removal(struct svc_call *call)
{
	struct ash_error err;

	call->poll = call->give_up = start_removal;
	if (svc_serves(call->svc) && awaits_agent(call->svc) &&
	    svc_now(call->svc) < call->deadline_ns)
		return;
	err = svc_serves(call->svc) ? operation_plan_removal(call->svc, call->cmd->operation)
				    : svc_not_leader(call->svc);
	if (!ash_failed(&err))
		err = mdm_check(call->svc->st, call->cmd);
	if (!ash_failed(&err))
		err = check_sds_removals(call->svc, call->cmd->operation->plan);
	end_planning(call, &err);
}

void admin_operation_applied(struct svc_call *call)
{
	const Pb__CmdOperation *c = call->cmd->operation;
	size_t manual = c->plan ? operation_planned_manual(c->plan) : 0;
	char note[ASH_ERROR_TEXT] = "";

	if (starts_rolling(c))
		operation_describe_rolling(call->svc, c, note, sizeof(note));
	else if (manual)
		snprintf(note, sizeof(note), "it leaves %zu step%s to the administrator",
			 ASH_PLURAL(manual));
	svc_admin_answer(call, note);
}

/* The step with a new MDM that an administrator has started. */
static Pb__OperationStep *mdm_step(const Pb__Operation *plan)
{
	for (size_t i = 0; plan && i < plan->n_steps; i++)
		if (plan->steps[i]->mdm && !*plan->steps[i]->agent)
			return plan->steps[i];
	return NULL;
}

static struct ash_error check_new_mdm(struct mdm_service *svc, const Pb__MdmMember *m,
				      const Pb__HelloReply *hello)
{
	bool tie_breaker = m->role == PB__MDM_ROLE__MDM_TIE_BREAKER;

	if (!hello)
		return ash_error_for(
			"mdm", ASH_E_STATE,
			"no %sMDM answers at %.100s; start ashlar-mdm on the new server%s, "
			"or give its addresses with --new-mdm",
			access_is_open(svc) ? "" : "enrolled ", m->client_address,
			access_is_open(svc) ? "" : " with a token of kind mdm");
	if (strcmp(hello->state, tie_breaker ? "uninitialised tie-breaker" : "uninitialised") != 0)
		return ash_error_for(
			"mdm", ASH_E_STATE,
			"the MDM at %.100s must have an empty state directory, and run %s "
			"--tie-breaker; or give another with --new-mdm",
			m->client_address, tie_breaker ? "with" : "without");
	if (*m->name && strcmp(m->name, hello->mdm_name) != 0)
		return ash_error_invalid("mdm", "the MDM at %.100s is called \"%.63s\"",
					 m->client_address, hello->mdm_name);
	return ash_error_in("mdm", ash_name_check("MDM", hello->mdm_name));
}

static void on_new_mdm(void *arg, const Pb__HelloReply *hello)
{
	struct svc_call *call = arg;
	Pb__OperationStep *step;
	struct ash_error err;
	char text[400];

	if (!svc_call_back(call))
		return;
	step = mdm_step(call->cmd->operation->plan);
	err = svc_serves(call->svc) ? check_new_mdm(call->svc, step->mdm, hello)
				    : svc_not_leader(call->svc);
	if (ash_failed(&err)) {
		svc_call_error(call, &err);
		return;
	}
	mdm_set_string(&step->mdm->name, hello->mdm_name);
	snprintf(text, sizeof(text), "%s with \"%s\" at %s", step->text, step->mdm->name,
		 step->mdm->client_address);
	mdm_set_string(&step->text, text);
	start(call);
}

/* An operation that can admit an MDM is controlled only by those who may start it. */
static bool may_control(const struct svc_call *call)
{
	const Pb__CmdOperation *c = call->cmd->operation;
	const Pb__Operation *op = c->plan ? NULL : mdm_operation(call->svc->st, c->operation);

	return !op || !ash_operation_retires_server(op) || access_is_open(call->svc) ||
	       (call->principal.rights & MDM_SUPERUSER);
}

void admin_operation_prepare(struct svc_call *call)
{
	struct mdm_port *port = call->svc->port;
	Pb__CmdOperation *c = call->cmd->operation;
	const Pb__OperationStep *step = mdm_step(c->plan);
	char actor[ACCESS_ACTOR_TEXT];

	mdm_set_string(&c->actor, access_actor(&call->principal, actor));
	call->give_up = svc_give_up;
	if (!may_control(call)) {
		struct ash_error err = ash_error_because(
			ASH_CAUSE_FORBIDDEN,
			ash_error_make(
				ASH_E_DENIED,
				"permission denied: the replacement or removal of a server is "
				"controlled by the role SuperUser"));

		audit_local(call->svc, &call->principal, "operation", true, err.message);
		svc_call_error(call, &err);
	} else if (starts_rolling(c)) {
		inspect_servers(call);
	} else if (c->op == OP(REMOVE_SERVER)) {
		call->deadline_ns = svc_now(call->svc) + AGENT_INSPECT_MS * SVC_MS;
		start_removal(call);
	} else if (step && port->member_hello) {
		call->flying++;
		port->member_hello(port, step->mdm, on_new_mdm, call);
	} else {
		start(call);
	}
}
