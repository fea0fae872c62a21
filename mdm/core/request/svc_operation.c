// SPDX-License-Identifier: MIT
/*
 * Runs the steps of operations. The leader sends each step's request to itself, on a session
 * without a connection, so that it passes every check that an administrator's would.
 */
#include "mdm/core/request/svc_operation.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/base/clean.h"
#include "mdm/core/apply/replication.h"
#include "mdm/core/control/operations.h"
#include "mdm/core/request/security.h"
#include "mdm/core/state/reasons.h"

#define WAIT_MS 200
#define RETRY_MS 1000

/* This leader's part of an operation's current step. */
struct run {
	size_t step;
	uint64_t request; /* that is not answered yet; 0: none */
	uint64_t look_ns;
	struct ash_error refusal; /* of the last request; to be replicated */
	char waiting[ASH_ERROR_TEXT];
};

/* It outlives a leadership, because calls point to @session. */
struct svc_operations {
	struct mdm_session session;
	struct ash_htab runs; /* by operation */
	uint64_t last_request;
};

static bool is_transient(int code)
{
	return code == ASH_E_UNREACHABLE || code == ASH_E_NOT_LEADER || code == ASH_E_STALE ||
	       code == ASH_E_CHANGED;
}

static void on_reply(struct mdm_session *s, const Pb__Reply *reply)
{
	int code = reply->error ? reply->error->code : 0;
	size_t cursor = 0;
	struct run *r;

	while ((r = ash_htab_next(&s->svc->operations->runs, &cursor, NULL))) {
		if (r->request != reply->id)
			continue;
		r->request = r->look_ns = 0;
		if (is_transient(code)) {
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

	if (!svc->operations) {
		svc->operations = ash_xcalloc(1, sizeof(*svc->operations));
		svc->operations->session =
			(struct mdm_session){.svc = svc, .role = SVC_CLI, .deliver = on_reply};
	}
	r = ash_htab_get(&svc->operations->runs, op->id);
	if (!r && ash_htab_put(&svc->operations->runs, op->id, r = ash_xcalloc(1, sizeof(*r))))
		abort();
	if (r->step != ash_operation_steps_done(op))
		*r = (struct run){.step = ash_operation_steps_done(op)};
	return r;
}

void operations_forget(struct mdm_service *svc)
{
	size_t cursor = 0;
	struct run *r;

	if (!svc->operations)
		return;
	while ((r = ash_htab_next(&svc->operations->runs, &cursor, NULL)))
		free(r);
	ash_htab_done(&svc->operations->runs);
	if (svc->closing) {
		free(svc->operations);
		svc->operations = NULL;
	}
}

/* ---------------------------------------------------------------- steps */

static void send_request(struct mdm_service *svc, const Pb__Operation *op, struct run *r,
			 Pb__Request *req)
{
	struct mdm_session *s = &svc->operations->session;
	Pb__StepClaim claim = PB__STEP_CLAIM__INIT;
	Pb__Command terms = PB__COMMAND__INIT;

	claim.operation = op->id;
	claim.step = (uint32_t)r->step;
	terms.step = &claim;
	s->terms = ash_pb_clone(&terms);
	s->principal = (struct mdm_principal){.kind = ASH_ID_MDM, .audited = true};
	snprintf(s->principal.name, sizeof(s->principal.name), "operation-%" PRIu64, op->id);
	r->request = ++svc->operations->last_request;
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
	c.error_code = v->action == STEP_REFUSE ? v->why.code : 0;
	if (v->action == STEP_CANCEL)
		c.state = ASH_PROCEDURE_STATE(CANCELLED);
	cmd.c_case = PB__COMMAND__C_OPERATION;
	cmd.operation = &c;
	r->refusal = ash_error_ok();
	proposer_submit(svc, PROPOSER_OPERATIONS, &cmd, NULL, NULL);
}

static void look(struct mdm_service *svc, const Pb__Operation *op, struct run *r, uint64_t now)
{
	struct step_verdict v = operation_judge(svc, op, ash_operation_step(op));

	if (v.action == STEP_ISSUE && ash_failed(&r->refusal)) {
		v.action = STEP_REFUSE;
		v.why = r->refusal;
	} else if (v.action == STEP_ISSUE && !room_known(svc)) {
		v.action = STEP_WAIT;
		v.why = ash_error_make(ASH_E_STATE, "not all SDSs have reported to the MDM leader");
	}
	if (v.action == STEP_WAIT) {
		snprintf(r->waiting, sizeof(r->waiting), "%s", v.why.message);
		r->refusal = ash_error_ok();
		r->look_ns = now + WAIT_MS * SVC_MS;
	} else if (v.action == STEP_ISSUE) {
		send_request(svc, op, r, v.request);
	} else {
		conclude(svc, op, r, &v);
	}
	ash_pb_free(v.request);
}

void operations_tick(struct mdm_service *svc, uint64_t now)
{
	const Pb__Operations *all = mdm_operations(svc->st);

	for (size_t i = 0; i < all->n_operations; i++) {
		const Pb__Operation *op = all->operations[i];
		struct run *r;

		if (op->state != ASH_PROCEDURE_STATE(RUNNING) || !ash_operation_step(op)) {
			if (svc->operations)
				free(ash_htab_remove(&svc->operations->runs, op->id));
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

void operations_health(struct mdm_service *svc, Pb__QueryReply *q)
{
	MDM_EACH_UNFINISHED(svc->st, op) {
		char id[24];

		snprintf(id, sizeof(id), "%" PRIu64, op->id);
		if (op->state == ASH_PROCEDURE_STATE(PAUSED))
			mdm_reason_add(
				q, MDM_WARNING, "OPERATION_PAUSED", "operation", id,
				"the replacement of \"%s\" is paused (%.330s); to continue, run "
				"`ashlar operation resume %s`",
				op->subject_name, op->reason, id);
	}
}
