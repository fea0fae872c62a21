// SPDX-License-Identifier: MIT
/* Replies, and calls that wait for a proposal or for the SDSs. */
#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/clean.h"
#include "mdm/core/access/access.h"
#include "mdm/core/request/hooks.h"
#include "mdm/core/request/request.h"

/* ---------------------------------------------------------------- replies */

void svc_reply(struct mdm_session *s, uint64_t id, Pb__Reply *reply)
{
	if (!s || s->svc->closing)
		return;
	reply->id = id;
	if (s->deliver)
		s->deliver(s, reply);
	else
		s->svc->port->reply(s->svc->port, s, reply);
}

Pb__Error mdm_error_pb(const struct ash_error *err)
{
	Pb__Error e = PB__ERROR__INIT;

	/* The gateway answers 403 by this cause, and older ones by the text. */
	ASH_ASSERT_SLOW(err->code != ASH_E_DENIED || err->cause == ASH_CAUSE_FORBIDDEN ||
			ash_cause_of(ASH_MESSAGE_ERROR, 0, err->message) != ASH_CAUSE_FORBIDDEN);
	e.code = err->code;
	e.message = (char *)err->message;
	e.field = (char *)err->field;
	e.cause = ash_cause_stated(err->cause);
	return e;
}

void svc_reply_error(struct mdm_session *s, uint64_t id, const struct ash_error *err)
{
	Pb__Reply reply = PB__REPLY__INIT;
	Pb__Error e = mdm_error_pb(err);

	reply.error = &e;
	if (s && err->code == ASH_E_NOT_LEADER && !s->svc->leader) {
		svc_end_transfers(s->svc, s);
		reply.leader_address = s->svc->leader_address;
	}
	svc_reply(s, id, &reply);
}

void svc_reply_ok(struct mdm_session *s, uint64_t id)
{
	Pb__Reply reply = PB__REPLY__INIT;

	svc_reply(s, id, &reply);
}

/* ---------------------------------------------------------------- calls that wait */

struct svc_call *svc_call_new(struct mdm_session *s, uint64_t id)
{
	struct svc_call *call = ash_xcalloc(1, sizeof(*call));

	call->svc = s->svc;
	call->session = s;
	call->principal = s->principal;
	call->terms = s->terms;
	s->terms = NULL;
	call->id = id;
	call->deadline_ns = ASH_TIME_NEVER;
	ash_list_push_back(&s->svc->calls, &call->node);
	return call;
}

void call_free(struct svc_call *call)
{
	ASH_ASSERT_SLOW(!call->flying);
	ash_list_remove(&call->node);
	if (call->cmd)
		ash_pb_free(call->cmd);
	ash_pb_free(call->terms);
	for (size_t i = 0; i < call->answers_count; i++)
		if (call->answers[i])
			ash_pb_free(call->answers[i]);
	if (call->reg)
		ash_pb_free(call->reg);
	free(call->answers);
	free(call->wait_sds);
	free(call);
}

static void call_end(struct svc_call *call)
{
	ASH_ASSERT_SLOW(!call->answered);
	call->answered = true;
	call->poll = NULL;
	if (!call->flying)
		call_free(call);
}

void svc_call_reply(struct svc_call *call, Pb__Reply *reply)
{
	svc_reply(call->session, call->id, reply);
	call_end(call);
}

void svc_call_error(struct svc_call *call, const struct ash_error *err)
{
	struct ash_error shown = svc_tenant_error(call, err);

	svc_reply_error(call->session, call->id, &shown);
	call_end(call);
}

void svc_call_propose(struct svc_call *call, Pb__Command *cmd, svc_done done)
{
	Pb__Command whole = *cmd;

	if (call->terms) {
		whole.preconditions = call->terms->preconditions;
		whole.n_preconditions = call->terms->n_preconditions;
		whole.parts = call->terms->parts;
		whole.step = call->terms->step;
	}
	ASH_ASSERT_SLOW(!call->answered);
	call->flying++;
	audit_propose(call->svc, &call->principal, &whole, done, call);
}

bool svc_call_back(struct svc_call *call)
{
	assert(call->flying > 0);
	call->flying--;
	if (!call->answered)
		return true;
	if (!call->flying)
		call_free(call);
	return false;
}

bool svc_call_passed(struct svc_call *call, int result, const struct mdm_result *res)
{
	struct ash_error err;

	if (!svc_call_back(call))
		return false;
	err = svc_outcome(call->svc, result, res);
	if (!ash_failed(&err))
		return true;
	svc_call_error(call, &err);
	return false;
}

void svc_call_done(struct mdm_service *svc, void *arg, int result, const struct mdm_result *res)
{
	struct ash_error ok = ash_error_ok();

	if (svc_call_passed(arg, result, res))
		svc_call_error(arg, &ok); /* code 0 is an answer too */
}

void svc_calls_poll(struct mdm_service *svc, uint64_t now)
{
	ash_list_each_safe(it, &svc->calls) {
		struct svc_call *call = ash_container_of(it, struct svc_call, node);

		if (call->answered)
			continue;
		if (now >= call->deadline_ns && call->give_up)
			call->give_up(call);
		else if (call->poll)
			call->poll(call);
	}
}

void svc_calls_hear(struct mdm_service *svc)
{
	ash_list_each_safe(it, &svc->calls) {
		struct svc_call *call = ash_container_of(it, struct svc_call, node);

		if (!call->answered && call->wait_sds && call->poll)
			call->poll(call);
	}
}
