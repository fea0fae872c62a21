// SPDX-License-Identifier: MIT
/*
 * Runs the steps of operations. The leader sends each step's request to itself, on a session
 * without a connection, so that it passes every check that an administrator's would.
 */
#include "mdm/core/request/agents/svc_operation.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/base/clean.h"
#include "mdm/core/apply/replication/replication.h"
#include "mdm/core/control/agents/agents.h"
#include "mdm/core/control/agents/operations.h"
#include "mdm/core/request/security/security.h"
#include "mdm/core/state/reasons.h"

#define WAIT_MS 200
#define RETRY_MS 1000
#define PATIENCE_MS 180000

/* This leader's part of an operation's current step. */
struct run {
	size_t step;
	uint64_t request; /* that is not answered yet; 0: none */
	uint64_t order;	  /* likewise, to the step's agent */
	bool obeyed, rolling;
	uint64_t look_ns;
	uint64_t trouble_ns,
		good_ns;	  /* since the first STEP_TROUBLE, and STEP_FINISH in a row; or 0 */
	uint64_t instances;	  /* of those verdicts */
	struct ash_error refusal; /* of the last request; to be replicated */
	char waiting[ASH_ERROR_TEXT];
};

/* It outlives a leadership, because calls point to @session. */
struct svc_operations {
	struct mdm_session session;
	struct ash_htab runs; /* by operation */
	uint64_t last_request;
};

CONTROLLER_STATE(operations, svc_operations)

static bool is_transient(int code)
{
	return code == ASH_E_UNREACHABLE || code == ASH_E_NOT_LEADER || code == ASH_E_STALE ||
	       code == ASH_E_CHANGED;
}

/* What refuses a hold or a maintenance often passes by itself, as when an MDM restarts. */
static bool has_patience(struct run *r, int code, uint64_t now)
{
	if (!r->rolling || code != ASH_E_IN_USE)
		return false;
	r->trouble_ns = r->trouble_ns ?: now;
	return now < r->trouble_ns + PATIENCE_MS * SVC_MS;
}

static void on_reply(struct mdm_session *s, const Pb__Reply *reply)
{
	int code = reply->error ? reply->error->code : 0;
	size_t cursor = 0;
	struct run *r;

	while ((r = ash_htab_next(&operations_of(s->svc)->runs, &cursor, NULL))) {
		if (r->request != reply->id)
			continue;
		r->request = r->look_ns = 0;
		if (is_transient(code) || (code && reply->error->cause == ASH_CAUSE_PURGING) ||
		    has_patience(r, code, svc_now(s->svc))) {
			snprintf(r->waiting, sizeof(r->waiting), "%s", reply->error->message);
			r->look_ns = svc_now(s->svc) + RETRY_MS * SVC_MS;
		} else if (code) {
			r->refusal = ash_error_make(code, "%s", reply->error->message);
		}
	}
}

static struct run *run_of(struct mdm_service *svc, const Pb__Operation *op)
{
	struct run *r;

	r = ash_htab_get(&operations_of(svc)->runs, op->id);
	if (!r && ash_htab_put(&operations_of(svc)->runs, op->id, r = ash_xcalloc(1, sizeof(*r))))
		abort();
	if (r->step != ash_operation_steps_done(op)) {
		agent_order_cancel(svc, r->order);
		*r = (struct run){.step = ash_operation_steps_done(op)};
	}
	return r;
}

static void end_run(struct mdm_service *svc, const Pb__Operation *op)
{
	struct run *r = ash_htab_remove(&operations_of(svc)->runs, op->id);

	if (r)
		agent_order_cancel(svc, r->order);
	free(r);
}

static void operations_forget(struct mdm_service *svc)
{
	size_t cursor = 0;
	struct run *r;

	while ((r = ash_htab_next(&operations_of(svc)->runs, &cursor, NULL)))
		free(r);
	ash_htab_done(&operations_of(svc)->runs);
}

/* ---------------------------------------------------------------- steps */

static void send_request(struct mdm_service *svc, const Pb__Operation *op, struct run *r,
			 Pb__Request *req)
{
	struct mdm_session *s = &operations_of(svc)->session;
	Pb__StepKind kind = ash_operation_step(op)->kind;
	Pb__StepClaim claim = PB__STEP_CLAIM__INIT;
	Pb__Command terms = PB__COMMAND__INIT;

	claim.operation = op->id;
	claim.step = (uint32_t)r->step;
	terms.step = &claim;
	/* A transfer of leadership changes no state, and may have to be repeated. */
	s->terms = kind == ASH_STEP(RESTART) || kind == ASH_STEP(HAND_OVER) ? NULL
									    : ash_pb_clone(&terms);
	s->principal = (struct mdm_principal){.kind = ASH_ID_MDM, .audited = true};
	snprintf(s->principal.name, sizeof(s->principal.name), MDM_OPERATION_ACTOR, op->id);
	r->request = ++operations_of(svc)->last_request;
	r->rolling = ash_operation_is_rolling(op);
	if (req->r_case == PB__REQUEST__R_ADMIN)
		svc_admin(s, r->request, req->admin);
	else if (req->r_case == PB__REQUEST__R_MDM_CHANGE)
		svc_mdm_change(s, r->request, req->mdm_change);
	else
		svc_security_propose(s, r->request, req->security, svc_call_done);
	ash_pb_free(s->terms);
	s->terms = NULL;
}

static void conclude(struct mdm_service *svc, const Pb__Operation *op, struct run *r,
		     struct step_verdict *v)
{
	Pb__CmdOperation c = PB__CMD_OPERATION__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;
	bool halts = v->action == STEP_REFUSE || v->action == STEP_CANCEL;

	c.op = halts ? MDM_OPERATION_OP(HALT) : MDM_OPERATION_OP(ADVANCE);
	c.operation = op->id;
	c.step = (uint32_t)r->step;
	c.reason = v->why.message;
	c.manual = v->action == STEP_MANUAL;
	c.error_code = v->action == STEP_REFUSE ? v->why.code : 0;
	if (v->action == STEP_CANCEL)
		c.state = ASH_PROCEDURE_STATE(CANCELLED);
	cmd.c_case = PB__COMMAND__C_OPERATION;
	cmd.operation = &c;
	r->refusal = ash_error_ok();
	r->trouble_ns = 0; /* it may be resumed before the next tick */
	proposer_submit(svc, PROPOSER_OPERATIONS, &cmd, NULL, NULL);
}

/* Return: whether the agent is still at work. */
static bool collect_result(struct mdm_service *svc, const Pb__Operation *op, struct run *r)
{
	const Pb__Agent *agent = mdm_agent_named(svc->st, ash_operation_step(op)->agent);
	Pb__AgentResult *result = agent ? agent_order_take(svc, agent, r->order) : NULL;

	if (agent && !result)
		return true;
	r->order = 0;
	r->obeyed = result && !result->code;
	if (result && result->code)
		r->refusal = ash_error_make(ASH_E_STATE, "%s", result->message);
	ash_pb_free(result);
	return false;
}

/* The agent reports its services only once a minute, so it must inspect them at the end. */
static void settle(struct run *r, struct step_verdict *v, uint64_t now)
{
	bool restarted = r->good_ns && v->instances != r->instances;

	r->instances = v->instances;
	if (restarted) {
		v->action = STEP_TROUBLE;
		v->why = ash_error_make(ASH_E_STATE, "its daemons keep restarting; see their logs");
		r->good_ns = 0;
		return;
	}
	r->obeyed &= r->good_ns != 0;
	r->good_ns = r->good_ns ?: now;
	if (now < r->good_ns + v->settle_s * 1000ull * SVC_MS) {
		v->action = STEP_WAIT;
		v->why = ash_error_make(ASH_E_STATE, "it must stay healthy for %u s", v->settle_s);
	} else if (!r->obeyed) {
		v->action = STEP_ORDER;
		v->why = ash_error_make(ASH_E_STATE, "its agent is inspecting it");
		pb__agent_order__init(&v->order);
	}
}

/* Applies what this leader has seen of the step: refusals, and the time that has passed. */
static void weigh(struct mdm_service *svc, struct run *r, struct step_verdict *v, uint64_t now)
{
	bool repeats = v->action == STEP_ORDER && r->obeyed;

	if (v->action == STEP_FINISH && v->agent)
		settle(r, v, now);
	else
		r->good_ns = 0;
	if (v->action == STEP_TROUBLE || repeats)
		r->trouble_ns = r->trouble_ns ?: now;
	if (ash_failed(&r->refusal) && v->action >= STEP_TROUBLE && v->action <= STEP_ORDER) {
		v->action = STEP_REFUSE;
		v->why = r->refusal;
	} else if ((v->action == STEP_TROUBLE || repeats) &&
		   now >= r->trouble_ns + PATIENCE_MS * SVC_MS) {
		v->action = STEP_REFUSE;
		if (repeats)
			v->why = ash_error_make(ASH_E_STATE, "its agent's work has no effect");
	} else if (v->action == STEP_ISSUE && !room_known(svc)) {
		v->action = STEP_WAIT;
		v->why =
			ash_error_make(ASH_E_STATE, "not all SDSs have reported to the MDM leader");
	}
}

static void act(struct mdm_service *svc, const Pb__Operation *op, struct run *r,
		struct step_verdict *v, uint64_t now)
{
	if (v->action <= STEP_TROUBLE || v->action == STEP_ORDER) {
		snprintf(r->waiting, sizeof(r->waiting), "%s", v->why.message);
		r->refusal = ash_error_ok();
		r->look_ns = now + (r->obeyed ? RETRY_MS : WAIT_MS) * SVC_MS;
	}
	if (v->action == STEP_ISSUE) {
		send_request(svc, op, r, v->request);
	} else if (v->action == STEP_ORDER) {
		v->order.id = agent_order_id(svc);
		r->refusal = agent_order(svc, v->agent, &v->order);
		r->order = ash_failed(&r->refusal) ? 0 : v->order.id;
	} else if (v->action == STEP_ASSIGN && proposer_is_ready(svc, PROPOSER_AGENTS, now)) {
		agent_assign(svc, v->agent, ASH_AGENT_ROLE(MDM),
			     ash_operation_step(op)->tie_breaker);
	} else if (v->action >= STEP_FINISH) {
		conclude(svc, op, r, v);
	}
}

static void look(struct mdm_service *svc, const Pb__Operation *op, struct run *r, uint64_t now)
{
	struct step_verdict v;

	if (r->order && collect_result(svc, op, r))
		return;
	v = operation_judge(svc, op, ash_operation_step(op), r->obeyed);
	/* Nothing is held yet, so trouble before a long rebuild need not count after it. */
	if (v.action == STEP_WAIT && ash_operation_step(op)->kind == ASH_STEP(HOLD))
		r->trouble_ns = 0;
	weigh(svc, r, &v, now);
	act(svc, op, r, &v, now);
	ash_pb_free(v.request);
}

static void operations_tick(struct mdm_service *svc, uint64_t now)
{
	const Pb__Operations *all = mdm_operations(svc->st);

	for (size_t i = 0; i < all->n_operations; i++) {
		const Pb__Operation *op = all->operations[i];
		struct run *r;

		if (op->state != ASH_PROCEDURE_STATE(RUNNING) || !ash_operation_step(op)) {
			end_run(svc, op);
			continue;
		}
		r = run_of(svc, op);
		if (!r->request && now >= r->look_ns &&
		    !proposer_in_flight(svc, PROPOSER_OPERATIONS))
			look(svc, op, r, now);
	}
}

/* ---------------------------------------------------------------- queries */

void operations_report(struct mdm_service *svc, bool all, Pb__QueryReply *q)
{
	const Pb__Operations *stored = mdm_operations(svc->st);

	for (size_t i = 0; i < stored->n_operations; i++) {
		const Pb__Operation *op = stored->operations[i];
		Pb__Operation *copy;

		if (!all && ash_operation_has_ended(op))
			continue;
		copy = MDM_LIST_ADD(q, operations, op);
		if (op->state == ASH_PROCEDURE_STATE(RUNNING) && svc_serves(svc))
			mdm_set_string(&copy->waiting, run_of(svc, op)->waiting);
	}
}

static void operations_health(struct mdm_service *svc, Pb__QueryReply *q)
{
	MDM_EACH_UNFINISHED(svc->st, op) {
		char id[24], title[ASH_OPERATION_TITLE];

		snprintf(id, sizeof(id), "%" PRIu64, op->id);
		if (op->state == ASH_PROCEDURE_STATE(PAUSED))
			mdm_reason_add(q, MDM_WARNING, "OPERATION_PAUSED", "operation", id,
				       "operation %s (%s) is paused: %.300s; to continue, run "
				       "`ashlar operation resume %s`",
				       id, ash_operation_title(op, title), op->reason, id);
	}
}

static void operations_start(struct mdm_service *svc)
{
	struct mdm_session *s = &operations_of(svc)->session;

	if (!s->svc)
		*s = (struct mdm_session){.svc = svc, .role = SVC_CLI, .deliver = on_reply};
}

static void report(struct mdm_service *svc, Pb__QueryReply *q)
{
	operations_health(svc, q);
	operations_report(svc, false, q);
}

const struct controller operations_controller = {
	.state_bytes = sizeof(struct svc_operations),
	.start = operations_start,
	.release = operations_forget,
	.keeps_state = true,
	.tick = operations_tick,
	.report = report,
};
