/* SPDX-License-Identifier: MIT */
/* Registration of data servers, and the greeting of everybody. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/address.h"
#include "common/base/clean.h"
#include "common/base/gate.h"
#include "mdm/core/control/dissent.h"
#include "mdm/core/control/hooks.h"
#include "mdm/core/control/rollback.h"
#include "mdm/core/control/shutdown.h"
#include "mdm/core/request/late_opens.h"
#include "mdm/core/request/request.h"
#include "mdm/core/state/hooks.h"
#include "mdm/core/state/packed_map.h"

#define PROTOCOL_VERSION 1
#define REGISTER_WAIT_MS 2000 /* longer than it takes to be declared failed */
#define VERDICT_MS 1000	      /* to commit the failures that a new leader has held back */

/* ---------------------------------------------------------------- hello */

static enum svc_role role_of(const char *role)
{
	if (!strcmp(role, "sds"))
		return SVC_SDS;
	return !strcmp(role, "sdc") ? SVC_SDC : SVC_CLI;
}

static struct ash_error check_hello(const struct mdm_state *st, const Pb__Hello *r)
{
	if (r->version_min > PROTOCOL_VERSION || r->version_max < PROTOCOL_VERSION)
		return ash_error_make(
			ASH_E_UNSUPPORTED,
			"this MDM supports control protocol version %d, the client %u to "
			"%u; update the older side",
			PROTOCOL_VERSION, r->version_min, r->version_max);
	if (r->system.len == 16 && st->system && !mdm_bytes_equal(&r->system, &st->system->uuid)) {
		static const uint8_t any[16];

		if (memcmp(r->system.data, any, 16))
			return ash_error_make(
				ASH_E_DENIED,
				"this MDM belongs to system \"%s\" and the client to "
				"another one; correct its list of MDMs, or restart it if "
				"its system was re-created",
				st->system->name);
	}
	return ash_error_ok();
}

void svc_hello(struct mdm_session *s, uint64_t id, const Pb__Hello *r)
{
	struct mdm_service *svc = s->svc;
	struct ash_error err = check_hello(svc->st, r);
	const Pb__MdmMember *self = mdm_find(svc->st, PB__KIND__KIND_MDM, svc->own_id);
	Pb__Reply reply = PB__REPLY__INIT;
	Pb__HelloReply hello = PB__HELLO_REPLY__INIT;

	if (ash_failed(&err)) {
		svc_reply_error(s, id, &err);
		return;
	}
	if (s->role == SVC_NOBODY)
		late_opens_note_hello(s);
	s->role = role_of(r->role);
	if (r->uuid.len == 16)
		memcpy(s->uuid, r->uuid.data, 16);
	if (r->session.len == 16)
		memcpy(s->process, r->session.data, 16);
	snprintf(s->name, sizeof(s->name), "%s", r->name);
	s->features = r->features;
	s->level = r->level;
	ash_pb_free(s->machine);
	s->machine = census_clean_report(r->machine);
	if (s->identity.kind == ASH_ID_MDM ||
	    mdm_security_mode(svc->st) != PB__SECURITY_MODE__SECURITY_ENFORCED)
		hello.machine = (Pb__Machine *)svc->port->machine;
	hello.version = PROTOCOL_VERSION;
	hello.features = ASH_GATE_SUPPORTED;
	hello.level = ASH_GATE_SUPPORTED_LEVEL;
	if (svc->st->system)
		hello.system = svc->st->system->uuid;
	else if (svc->port->system)
		hello.system = (ProtobufCBinaryData){16, (uint8_t *)svc->port->system};
	/* While it only listens, others are to look for another one. */
	hello.leader = svc_serves(svc) && (!svc->recovery || s->role != SVC_CLI);
	hello.leader_address = svc->leader && (svc->recovery || !svc_serves(svc))
				       ? (char *)""
				       : svc->leader_address;
	svc_hello_addresses(svc, &hello);
	hello.mdm_name = self ? self->name : (char *)"";
	hello.state = (char *)(svc->outdated	  ? "outdated"
			       : svc->recovery	  ? "about to go on alone"
			       : svc->leader	  ? "leader"
			       : svc->tie_breaker ? "tie-breaker"
						  : "follower");
	if (svc->restoration) {
		hello.leader = s->role != SVC_CLI;
		hello.state = (char *)"waiting for `ashlar mdm restore`";
	}
	reply.r_case = PB__REPLY__R_HELLO;
	reply.hello = &hello;
	svc_reply(s, id, &reply);
}

/* ---------------------------------------------------------------- registration */

/* One that left the system since may be this very server, added again to another protection domain.
 * What it has of the map then is of no use there. */
static uint64_t map_at_hand(const struct mdm_state *st, uint64_t have)
{
	for (size_t i = st->removed_count; i > 0 && st->removed[i - 1]->version > have; i--)
		if (st->removed[i - 1]->kind == PB__KIND__KIND_SDS)
			return 0;
	return have;
}

/* The answer brings what is new to it of the map. But after a power cut all come at once and need
 * the whole: then most have it pushed to them later, in their turn. */
static void answer_register(struct mdm_session *s, uint64_t id, const Pb__SdsRegister *r)
{
	struct mdm_service *svc = s->svc;
	struct ash_real_time began = svc_real_now(svc);
	Pb__Reply reply = PB__REPLY__INIT;

	if (!r->map_version &&
	    (svc->maps_ns >= SVC_MAPS_MS * SVC_MS || !svc_may_send_whole_map(svc) ||
	     mdm_map_prepare(svc->packer, s->sds))) {
		svc->maps_ns += ash_real_elapsed_ns(began, svc_real_now(svc));
		svc_reply_ok(s, id);
		svc_follow(s, 0);
		return;
	}
	reply.r_case = PB__REPLY__R_MAP;
	reply.map = mdm_map_pack(svc->packer, MDM_FOR_SDS, s->sds,
				 map_at_hand(svc->st, r->map_version));
	svc_reply(s, id, &reply);
	svc_follow(s, svc->st->version);
	svc->maps_ns += ash_real_elapsed_ns(began, svc_real_now(svc));
}

static void register_over(struct mdm_session *s, uint64_t id, const Pb__SdsRegister *r,
			  uint64_t sds)
{
	struct mdm_service *svc = s->svc;
	struct svc_sds *known = svc_sds(svc, sds);

	s->sds = sds;
	memcpy(s->process, r->session.data, 16);
	svc_heard(svc, known);
	known->version = 0;
	known->failing = false;
	links_forget(known);
	data_keys_push(s);
	answer_register(s, id, r);
	for (size_t i = 0; i < r->n_devices; i++)
		found_open(s, r->devices[i]);
}

/* A replaced process gets no more maps or keys, and its reports are refused. */
static void unregister_replaced(struct mdm_service *svc, const Pb__Sds *sds)
{
	ash_list_each(l, &svc->sessions) {
		struct mdm_session *s = ash_container_of(l, struct mdm_session, node);

		if (s->role == SVC_SDS && s->sds == sds->id && !svc_is_process_of(s, sds)) {
			s->sds = 0;
			s->follows = false;
			ash_list_remove(&s->push_node);
		}
	}
}

static void on_registered(struct mdm_service *svc, void *arg, int result,
			  const struct mdm_result *res)
{
	struct svc_call *call = arg;
	struct ash_error err;

	/* Also if nobody hears the answer: it is up from here on. */
	if (!result && !ash_failed(&res->err)) {
		struct svc_sds *known = svc_sds(svc, res->id);

		svc_heard(svc, known);
		unregister_replaced(svc, mdm_sds(svc->st, res->id));
		rollback_note_address(svc, mdm_sds(svc->st, res->id), known->address_before);
	}
	if (!svc_call_back(call))
		return;
	err = svc_outcome(svc, result, res);
	if (!ash_failed(&err) && call->session) {
		register_over(call->session, call->id, call->reg, res->id);
		call->session = NULL; /* has its answer */
	}
	svc_call_error(call, &err);
}

static void fill_register(const Pb__SdsRegister *r, Pb__CmdSdsRegister *c, Pb__Command *cmd)
{
	c->uuid = r->uuid;
	c->session = r->session;
	c->n_endpoints = r->n_endpoints;
	c->endpoints = r->endpoints;
	c->moves = true;
	cmd->c_case = PB__COMMAND__C_SDS_REGISTER;
	cmd->sds_register = c;
}

/*
 * An SDS that was restarted leaves its in-sync sets when it registers. If others died with it (a
 * power cut), they would be made the only holders of what both have, and their disks may never
 * come back. So while another is silent it is found out first whether that one is dead too: then
 * they fail in one step. And a new leader waits for the process that is known, which may live: who
 * comes first may be a copy of it.
 */
static bool must_wait(struct mdm_service *svc, const Pb__SdsRegister *r)
{
	const Pb__Sds *self = mdm_find_sds_uuid(svc->st, &r->uuid);

	if (!self || !self->up || mdm_bytes_equal(&self->session, &r->session))
		return false;
	MDM_EACH(svc->st, PB__KIND__KIND_SDS, Pb__Sds, sds)
		if (sds != self && sds->up && svc_is_silent(svc, sds->id))
			return true;
	return !svc_sds(svc, self->id)->heard;
}

/* It has run on while its MDMs were emptied and made another system. Its map says nothing of ours.
 */
static bool is_of_another(const struct mdm_state *st, const Pb__SdsRegister *r)
{
	static const uint8_t none[16];

	return r->system.len == 16 && memcmp(r->system.data, none, 16) && st->system &&
	       !mdm_bytes_equal(&r->system, &st->system->uuid);
}

/*
 * Somebody copied a server, with the UUID in its state directory. Each of the two would end what
 * the other has, several times a second. A proven clone is also refused while the first restarts.
 * The proof is an echo of the challenge: a mere heartbeat may be the late one of a predecessor.
 */
static bool is_twin(const struct svc_call *call)
{
	struct mdm_service *svc = call->svc;
	const Pb__SdsRegister *r = call->reg;
	const Pb__Sds *sds = mdm_find_sds_uuid(svc->st, &r->uuid);
	struct svc_sds *known;
	bool again;

	if (!sds || r->session.len != 16 || mdm_bytes_equal(&sds->session, &r->session))
		return false;
	if (rollback_rank(svc, sds, r) == ROLLBACK_DISPLACES)
		return false;
	known = svc_sds(svc, sds->id);
	again = !memcmp(known->twin, r->session.data, 16);
	if (!svc_sds_lives(svc, sds, call->session))
		return again && known->echoed_ns == known->twin_ns;
	if (!again) {
		memcpy(known->twin, r->session.data, 16);
		known->twin_ns = svc_now(svc);
	}
	return true;
}

static struct ash_error refuse_twin(struct mdm_service *svc, const Pb__Sds *sds,
				    const Pb__SdsRegister *r)
{
	return ash_error_make(
		ASH_E_IN_USE,
		"SDS \"%s\" runs elsewhere with the same UUID, at %s; %s remove the file \"uuid\" "
		"from its state directory and start it again",
		sds->name, sds->control_address,
		rollback_rank(svc, sds, r) == ROLLBACK_OUTDATED
			? "that host has newer data, so keep it. To reuse this host,"
			: "if that host is a clone, stop it and restart this SDS; if this host is the "
			  "clone,");
}

static void propose_register(struct svc_call *call)
{
	const Pb__Sds *sds = mdm_find_sds_uuid(call->svc->st, &call->reg->uuid);
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdSdsRegister c = PB__CMD_SDS_REGISTER__INIT;

	if (!call->session) {
		/* It hung up while it waited, and may be a process that is no more. */
		struct ash_error ok = ash_error_ok();

		svc_call_error(call, &ok);
		return;
	}
	if (is_twin(call)) {
		struct ash_error err = refuse_twin(call->svc, sds, call->reg);

		dissent_note_rival(call->session, sds, call->reg);
		svc_call_error(call, &err);
		return;
	}
	if (call->dissents && sds) {
		struct ash_error err = dissent_judge(call->session, sds, call->reg);

		svc_call_error(call, &err);
		return;
	}
	if (sds) {
		struct svc_sds *known = svc_sds(call->svc, sds->id);

		snprintf(known->address_before, sizeof(known->address_before), "%s",
			 sds->control_address);
	}
	call->poll = NULL;
	call->give_up = NULL;
	fill_register(call->reg, &c, &cmd);
	svc_call_propose(call, &cmd, on_registered);
}

/* The first SDS to start again ends a shutdown, and fails together with those still stopped. */
static bool awaits_shutdown_end(const struct svc_call *call)
{
	struct mdm_service *svc = call->svc;
	const Pb__Sds *self = mdm_find_sds_uuid(svc->st, &call->reg->uuid);

	if (!self || !self->up || mdm_bytes_equal(&self->session, &call->reg->session) ||
	    svc_sds_lives(svc, self, call->session) || is_twin(call))
		return false;
	if (shutdown_is_pending(svc))
		shutdown_note_restart(svc, self->id);
	return ctl_verdicts_deferred(svc);
}

static void poll_register(struct svc_call *call)
{
	if ((call->dissents || !awaits_shutdown_end(call)) && !must_wait(call->svc, call->reg))
		propose_register(call);
}

void svc_sds_register(struct mdm_session *s, uint64_t id, const Pb__SdsRegister *r)
{
	struct mdm_service *svc = s->svc;
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdSdsRegister c = PB__CMD_SDS_REGISTER__INIT;
	const Pb__Sds *self = mdm_find_sds_uuid(svc->st, &r->uuid);
	bool dissents = self && dissent_is_raised_by(svc->st, self, r);
	struct svc_call *call;
	struct ash_error err;
	uint64_t sds;

	fill_register(r, &c, &cmd);
	s->role = SVC_SDS;
	if (is_of_another(svc->st, r))
		err = ash_error_make(ASH_E_DENIED,
				     "this SDS still knows another system; restart it");
	else if (dissents && mdm_bytes_equal(&self->session, &r->session))
		err = dissent_judge(s, self, r);
	else
		err = mdm_check(svc->st, &cmd);
	if (err.code == ASH_E_NOT_FOUND) { /* `server replace` can add it */
		memcpy(s->uuid, r->uuid.data, 16);
		ash_address_text(r->endpoints[0]->ip.data, r->endpoints[0]->port, s->sds_address);
	}
	if (ash_failed(&err)) {
		svc_reply_error(s, id, &err);
		return;
	}
	if (!dissents)
		rollback_witnessed(svc, r);
	if (mdm_sds_is_registered(svc->st, &c, &sds)) {
		register_over(s, id, r, sds);
		return;
	}
	call = svc_call_new(s, id);
	call->reg = ash_pb_clone(r);
	call->dissents = dissents;
	call->deadline_ns = svc_now(svc) + REGISTER_WAIT_MS * SVC_MS;
	if (call->deadline_ns < ctl_detect_search_end_ns(svc) + VERDICT_MS * SVC_MS)
		call->deadline_ns = ctl_detect_search_end_ns(svc) + VERDICT_MS * SVC_MS;
	call->poll = poll_register;
	call->give_up = propose_register;
	poll_register(call);
}
