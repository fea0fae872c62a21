// SPDX-License-Identifier: MIT
#include "mdm/core/request/svc_receipt.h"

#include <stdio.h>
#include <string.h>

#include "mdm/core/access/access.h"
#include "mdm/core/control/snapshots/snapshots.h"
#include "mdm/core/request/admin.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/receipts.h"

static bool has_receipt(const struct mdm_principal *p, uint64_t receipt)
{
	return p->idempotency.given && p->idempotency.receipt == receipt;
}

/* A call exists until its proposals have ended, even if it timed out. */
static bool is_in_flight(struct mdm_service *svc, uint64_t receipt)
{
	ash_list_each(it, &svc->calls) {
		const struct svc_call *call = ash_container_of(it, struct svc_call, node);

		if (has_receipt(&call->principal, receipt))
			return true;
	}
	ash_list_each(it, &snapshots_of(svc)->jobs) {
		const struct cut_job *job = ash_container_of(it, struct cut_job, node);

		if (!job->finished && has_receipt(&job->by, receipt))
			return true;
	}
	return false;
}

/*
 * A note says what is still pending, such as the fence of an unmap. It is not stored: a repeat
 * waits for the same conditions as the first attempt, and reports their present state.
 */
static void replay(struct mdm_session *s, uint64_t id, const Pb__ReceiptStep *step)
{
	struct svc_call *call = svc_call_new(s, id);
	const struct mdm_command *command;
	Pb__AdminReply body = PB__ADMIN_REPLY__INIT;
	Pb__Reply reply = PB__REPLY__INIT;

	call->principal.idempotency.given = false;
	snprintf(call->principal.idempotency.memo, sizeof(call->principal.idempotency.memo), "%s",
		 step->memo);
	call->replayed = step->attempt != s->principal.idempotency.attempt;
	call->cmd = mdm_pb_unpack(&pb__command__descriptor, step->command.data, step->command.len);
	call->asked_ns = svc_now(s->svc);
	call->made = true;
	call->result_id = step->id;
	if (mdm_is_uuid(&step->uuid))
		memcpy(call->result_uuid, step->uuid.data, sizeof(call->result_uuid));
	command = call->cmd ? mdm_command_of(call->cmd) : NULL;
	if (command && command->applied) {
		command->applied(call);
		return;
	}
	body.id = step->id;
	body.uuid = (ProtobufCBinaryData){sizeof(call->result_uuid), call->result_uuid};
	body.ids = step->ids;
	body.n_ids = step->n_ids;
	body.replayed = call->replayed;
	body.memo = step->memo;
	reply.r_case = PB__REPLY__R_ADMIN;
	reply.admin = &body;
	svc_call_reply(call, &reply);
}

static struct ash_error check_request(const struct mdm_state *st, const Pb__Request *req)
{
	const Pb__Command *cmd = req->r_case == PB__REQUEST__R_ADMIN ? req->admin->command : NULL;

	if (!req->idempotency || req->idempotency->fingerprint.len != ASH_REQUEST_HASH_BYTES)
		return ash_error_make(ASH_E_INVALID, "malformed idempotency key");
	if (req->r_case != PB__REQUEST__R_ADMIN && req->r_case != PB__REQUEST__R_ACCESS &&
	    req->r_case != PB__REQUEST__R_SECURITY && req->r_case != PB__REQUEST__R_MDM_CHANGE &&
	    req->r_case != PB__REQUEST__R_RECEIPT)
		return ash_error_make(ASH_E_INVALID, "this request takes no idempotency key");
	/* Its outcome is decided in the peer's log, so a receipt in ours would prove nothing. */
	if (cmd && cmd->c_case == PB__COMMAND__C_REPLICATION && cmd->replication->forward)
		return ash_error_make(
			ASH_E_INVALID,
			"a command for the peer to carry out takes no idempotency key");
	return mdm_gate_require(st, ASH_GATE_IDEMPOTENCY, "an idempotency key");
}

/* Sets *@ret_step if the request repeats one that was applied. */
static struct ash_error look_up(struct mdm_session *s, const Pb__Request *req,
				const Pb__ReceiptStep **ret_step)
{
	const struct mdm_idempotency *k = &s->principal.idempotency;
	const Pb__Receipt *receipt = mdm_receipt(s->svc->st, k->receipt);
	struct ash_error err = mdm_receipt_match(receipt, k->owner, &req->idempotency->fingerprint);
	bool query = req->r_case == PB__REQUEST__R_RECEIPT;

	if (ash_failed(&err))
		return err;
	*ret_step = query && receipt && !k->step ? receipt->steps[receipt->n_steps - 1]
						 : mdm_receipt_step(receipt, k->step);
	if (*ret_step)
		return err;
	/* Refusing this attempt now would be wrong if the other one then succeeds. */
	if (is_in_flight(s->svc, k->receipt))
		return ash_error_make(ASH_E_UNREACHABLE, "an earlier attempt with this idempotency "
							 "key is still in progress; retry shortly");
	return query ? ash_error_make(ASH_E_NOT_FOUND, "this idempotency key is unknown") : err;
}

bool svc_receipt_answers(struct mdm_session *s, const Pb__Request *req)
{
	const Pb__ReceiptStep *step = NULL;
	struct ash_error err;

	s->principal.idempotency = (struct mdm_idempotency){0};
	if (!req->idempotency && req->r_case != PB__REQUEST__R_RECEIPT)
		return false;
	err = check_request(s->svc->st, req);
	if (!ash_failed(&err)) {
		idempotency_bind(&s->principal, req->idempotency);
		err = look_up(s, req, &step);
	}
	if (ash_failed(&err))
		svc_reply_error(s, req->id, &err);
	else if (step)
		replay(s, req->id, step);
	return ash_failed(&err) || step;
}
