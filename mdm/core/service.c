/* SPDX-License-Identifier: MIT */
/* The service: its lifecycle, the tick, sessions, and the way of a request to its handler. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/attr/settings.h"
#include "common/base/clean.h"
#include "mdm/core/control/clock.h"
#include "mdm/core/control/outage.h"
#include "mdm/core/control/security/presence.h"
#include "mdm/core/controllers.h"
#include "mdm/core/request/acknowledge.h"
#include "mdm/core/request/agents/svc_agent.h"
#include "mdm/core/request/directories/svc_directory.h"
#include "mdm/core/request/drills/svc_drill.h"
#include "mdm/core/request/estimates/svc_estimate.h"
#include "mdm/core/request/replication/svc_replication.h"
#include "mdm/core/request/request.h"
#include "mdm/core/request/restore/restore.h"
#include "mdm/core/request/roll_call.h"
#include "mdm/core/request/security/security.h"
#include "mdm/core/request/security/svc_access.h"
#include "mdm/core/request/svc_outvoted.h"
#include "mdm/core/request/svc_receipt.h"
#include "mdm/core/request/svc_terms.h"
#include "mdm/core/request/targets/svc_targets.h"
#include "mdm/core/state/gate.h"

/* ---------------------------------------------------------------- life */

/* What an earlier leadership has learned may be outdated. */
static void begin_leadership(struct mdm_service *svc)
{
	svc_forget_records(svc);
	controllers_reset(svc);
	proposers_reset(svc);
}

static void on_tick(struct ash_timer *timer)
{
	struct mdm_service *svc = ash_container_of(timer, struct mdm_service, tick_timer);
	uint64_t now = svc_now(svc);

	if (!svc->leader || svc_timer_yields(svc, timer))
		return;
	ash_timer_set(svc->port->timers, &svc->tick_timer, now + SVC_TICK_MS * SVC_MS);
	if (svc->tie_breaker) {
		ctl_hand_on(svc, now);
		return;
	}
	if (svc->recovery) {
		recovery_look(svc, now);
		return;
	}
	if (svc->st->system && !svc->outdated)
		controllers_tick(svc, true, now);
	svc_calls_poll(svc, now);
	if (svc->st->system && !svc->outdated)
		controllers_tick(svc, false, now);
}

struct mdm_service *mdm_service_new(struct mdm_port *port, struct mdm_state *st, uint64_t own_id,
				    bool tie_breaker)
{
	struct mdm_service *svc = ash_xcalloc(1, sizeof(*svc));

	svc->port = port;
	svc->st = st;
	svc->own_id = own_id;
	svc->tie_breaker = tie_breaker;
	ash_list_init(&svc->sessions);
	ash_list_init(&svc->proposals);
	ash_list_init(&svc->calls);
	controllers_init(svc, mdm_controllers);
	svc_access_init(svc);
	svc_clock_load(svc);
	outage_init(svc);
	svc_push_init(svc);
	svc->push_timer.fn = on_push_timer;
	svc->tick_timer.fn = on_tick;
	return svc;
}

void mdm_service_free(struct mdm_service *svc)
{
	struct ash_list *node;

	if (!svc)
		return;
	svc->closing = true;
	ash_timer_cancel(svc->port->timers, &svc->push_timer);
	ash_timer_cancel(svc->port->timers, &svc->tick_timer);
	svc_cancel_proposals(svc);
	svc_access_done(svc);
	outage_done(svc);
	svc_push_done(svc);
	while (!ash_list_empty(&svc->calls))
		call_free(ash_list_first(&svc->calls, struct svc_call, node));
	while ((node = ash_list_pop(&svc->sessions)))
		ash_container_of(node, struct mdm_session, node)->svc = NULL;
	svc_forget_records(svc);
	controllers_done(svc);
	restore_free(svc->restoration);
	free(svc);
}

void mdm_service_set_state(struct mdm_service *svc, struct mdm_state *st)
{
	svc->st = st;
	svc_clock_load(svc);
	svc_push_new_state(svc);
}

/* Who waits for a change learns that it has to ask elsewhere; not who would ask again for what is
 * done, and be refused: a volume is unmapped once. */
static void end_calls(struct mdm_service *svc)
{
	struct ash_error err = svc_not_leader(svc);

	ash_list_each_safe(it, &svc->calls) {
		struct svc_call *call = ash_container_of(it, struct svc_call, node);

		/* A proposal under way brings its own answer. */
		if (call->answered || call->flying)
			continue;
		if (call->made)
			call->give_up(call);
		else
			svc_call_error(call, &err);
	}
}

void mdm_service_role(struct mdm_service *svc, bool leader, const char *leader_address)
{
	bool was = svc->leader;

	svc->leader = leader;
	if (leader != was)
		svc->outdated = false; /* it may just not have heard that another one leads */
	snprintf(svc->leader_address, sizeof(svc->leader_address), "%s",
		 leader_address ? leader_address : "");
	outage_role(svc, was);
	if (leader && !was) {
		begin_leadership(svc);
		ash_timer_set(svc->port->timers, &svc->tick_timer,
			      svc_now(svc) + SVC_TICK_MS * SVC_MS);
		svc_trace(svc, ASH_LOG_NOTICE, "event=leads version=%llu applied=%llu",
			  (unsigned long long)svc->st->version,
			  (unsigned long long)svc->st->applied);
	}
	if (!leader) {
		ash_timer_cancel(svc->port->timers, &svc->tick_timer);
		if (was)
			end_calls(svc);
		if (*svc->leader_address) {
			svc_end_transfers(svc, NULL);
			push_leader(svc);
		}
	}
}

void mdm_service_recovered(struct mdm_service *svc)
{
	svc->recovery = NULL;
	begin_leadership(svc);
}

void mdm_service_applied(struct mdm_service *svc, const Pb__Command *cmd,
			 const struct mdm_result *res)
{
	svc_clock_applied(svc, cmd);
	if (res && !ash_failed(&res->err))
		svc_push_soon(svc);
}

/* ---------------------------------------------------------------- sessions */

struct mdm_session *mdm_session_new(struct mdm_service *svc, void *shell)
{
	struct mdm_session *s = ash_xcalloc(1, sizeof(*s));

	s->svc = svc;
	s->shell = shell;
	ash_list_init(&s->push_node);
	ash_list_push_back(&svc->sessions, &s->node);
	return s;
}

void mdm_session_identify(struct mdm_session *s, const struct ash_identity *identity, bool tls)
{
	s->identity = *identity;
	s->tls = tls;
}

void *mdm_session_shell(const struct mdm_session *s)
{
	return s->shell;
}

bool mdm_session_only_awaits_reply(const struct mdm_session *s)
{
	if (!s->svc || s->follows)
		return false;
	ash_list_each(it, &s->svc->calls) {
		const struct svc_call *call = ash_container_of(it, struct svc_call, node);

		if (call->session == s && !call->answered)
			return true;
	}
	return false;
}

void mdm_session_free(struct mdm_session *s)
{
	if (!s)
		return;
	if (s->svc) {
		presence_note_departure(s);
		ash_list_remove(&s->node);
		ash_list_remove(&s->push_node);
		ash_list_each(it, &s->svc->calls) {
			struct svc_call *call = ash_container_of(it, struct svc_call, node);

			if (call->session == s)
				call->session = NULL;
		}
	}
	if (s->paths)
		ash_pb_free(s->paths);
	ash_pb_free(s->machine);
	ash_htab_done(&s->own_epochs);
	free(s);
}

/* ---------------------------------------------------------------- requests */

/* Requests that any MDM answers. */
static bool for_any(const Pb__Request *req)
{
	return req->r_case == PB__REQUEST__R_HELLO || req->r_case == PB__REQUEST__R_GET_MAP ||
	       req->r_case == PB__REQUEST__R_BACKUP || req->r_case == PB__REQUEST__R_LOGIN ||
	       req->r_case == PB__REQUEST__R_WHO_AM_I || req->r_case == PB__REQUEST__R_QUERY ||
	       req->r_case == PB__REQUEST__R_PING || req->r_case == PB__REQUEST__R_DIRECTORY_TEST;
}

static bool dispatch_access(struct mdm_session *s, const Pb__Request *req)
{
	if (req->r_case == PB__REQUEST__R_LOGIN)
		svc_login(s, req->id, req->login);
	else if (req->r_case == PB__REQUEST__R_LOGOUT)
		svc_logout(s, req->id);
	else if (req->r_case == PB__REQUEST__R_WHO_AM_I)
		svc_who_am_i(s, req->id);
	else if (req->r_case == PB__REQUEST__R_ACCESS)
		svc_access_change(s, req->id, req->access);
	else if (req->r_case == PB__REQUEST__R_ACCESS_QUERY)
		svc_access_query(s, req->id, req->access_query);
	else if (req->r_case == PB__REQUEST__R_DIRECTORY_TEST)
		svc_directory_test(s, req->id, req->directory_test);
	else if (req->r_case == PB__REQUEST__R_BACKUP)
		svc_backup(s, req->id, req->backup);
	else if (req->r_case == PB__REQUEST__R_BACKUP_STORED)
		svc_backup_stored(s, req->id, req->backup_stored);
	else if (req->r_case == PB__REQUEST__R_ACKNOWLEDGE)
		svc_acknowledge(s, req->id, req->acknowledge);
	else
		return false;
	return true;
}

static bool dispatch_sds(struct mdm_session *s, const Pb__Request *req)
{
	switch (req->r_case) {
	case PB__REQUEST__R_SDS_REGISTER:
		svc_sds_register(s, req->id, req->sds_register);
		break;
	case PB__REQUEST__R_SDS_EXIT:
		svc_sds_exit(s, req->id, req->sds_exit);
		break;
	case PB__REQUEST__R_HEARTBEAT:
		svc_heartbeat(s, req->id, req->heartbeat);
		ctl_detect_heartbeat(s->svc);
		break;
	case PB__REQUEST__R_PATH_REPORT:
		svc_path_report(s, req->id, req->path_report);
		break;
	case PB__REQUEST__R_FAULT_POLL:
		svc_fault_poll(s, req->id, req->fault_poll);
		break;
	case PB__REQUEST__R_PG_REPORT:
		svc_pg_report(s, req->id, req->pg_report);
		break;
	case PB__REQUEST__R_CONFIRM:
		svc_confirm(s, req->id, req->confirm);
		break;
	case PB__REQUEST__R_DEVICE_CHECK:
		svc_device_check(s, req->id, req->device_check);
		break;
	case PB__REQUEST__R_DEVICE_OPENED:
		svc_device_opened(s, req->id, req->device_opened);
		break;
	case PB__REQUEST__R_DEVICE_FAILED:
		svc_device_failed(s, req->id, req->device_failed);
		break;
	default:
		return false;
	}
	return true;
}

static void dispatch(struct mdm_session *s, const Pb__Request *req)
{
	struct ash_error err;

	switch (req->r_case) {
	case PB__REQUEST__R_HELLO:
		ctl_clock_note_peer(s, req->hello->unix_ms);
		svc_hello(s, req->id, req->hello);
		break;
	case PB__REQUEST__R_SDC_REGISTER:
		svc_sdc_register(s, req->id, req->sdc_register);
		break;
	case PB__REQUEST__R_CLIENT_IO:
		svc_client_io(s, req->id, req->client_io);
		break;
	case PB__REQUEST__R_OPEN_VOLUME:
		svc_open_volume(s, req->id, req->open_volume);
		break;
	case PB__REQUEST__R_TARGET_HEARTBEAT:
		svc_target_heartbeat(s, req->id, req->target_heartbeat);
		break;
	case PB__REQUEST__R_NETWORK_TEST:
		svc_network_test(s, req->id, req->network_test);
		break;
	case PB__REQUEST__R_NETWORK_RESULT:
		svc_network_result(s, req->id, req->network_result);
		break;
	case PB__REQUEST__R_ESTIMATE:
		svc_estimate(s, req->id, req->estimate);
		break;
	case PB__REQUEST__R_ROLL_CALL:
		svc_roll_call(s, req->id, req->roll_call);
		break;
	case PB__REQUEST__R_GET_MAP:
		svc_get_map(s, req->id, req->get_map);
		break;
	case PB__REQUEST__R_ADMIN:
		svc_admin(s, req->id, req->admin);
		break;
	case PB__REQUEST__R_LOSS_PREVIEW:
		svc_loss_preview(s, req->id, req->loss_preview);
		break;
	case PB__REQUEST__R_SDR_REPORT:
		svc_sdr_report(s, req->id, req->sdr_report);
		break;
	case PB__REQUEST__R_SDR:
		svc_sdr(s, req->id, req->sdr);
		break;
	case PB__REQUEST__R_QUERY:
		svc_query(s, req->id, req->query);
		break;
	case PB__REQUEST__R_PING:
		svc_reply_ok(s, req->id);
		break;
	case PB__REQUEST__R_SECURITY:
		svc_security(s, req->id, req->security);
		break;
	case PB__REQUEST__R_SECURITY_STATUS:
		svc_security_status(s, req->id);
		break;
	case PB__REQUEST__R_ENROL:
		svc_enrol(s, req->id, req->enrol);
		break;
	case PB__REQUEST__R_RENEW:
		svc_renew(s, req->id, req->renew);
		break;
	case PB__REQUEST__R_AGENT:
		svc_agent(s, req->id, req->agent);
		break;
	case PB__REQUEST__R_UPGRADE:
		svc_upgrade(s, req->id, req->upgrade);
		break;
	case PB__REQUEST__R_MDM_CHANGE:
		svc_mdm_change(s, req->id, req->mdm_change);
		break;
	default:
		err = ash_error_make(ASH_E_UNSUPPORTED,
				     "this MDM does not know requests of kind %d; update it first",
				     (int)req->r_case);
		svc_reply_error(s, req->id, &err);
		break;
	}
}

/* No field of an administrator's change may be ignored. svc_resolve() checks a pb.Command's rows.
 */
static struct ash_error check_change(const struct mdm_service *svc, const Pb__Request *req)
{
	if (req->r_case != PB__REQUEST__R_ADMIN && req->r_case != PB__REQUEST__R_MDM_CHANGE &&
	    req->r_case != PB__REQUEST__R_ACCESS && req->r_case != PB__REQUEST__R_SECURITY &&
	    req->r_case != PB__REQUEST__R_UPGRADE)
		return ash_error_ok();
	if (!mdm_pb_is_known(req))
		return ash_error_make(ASH_E_UNSUPPORTED,
				      "this MDM is older than the client and does not support "
				      "the request; update the MDMs first");
	return ash_settings_check_request(req, mdm_gate(svc->st));
}

void mdm_service_request(struct mdm_service *svc, struct mdm_session *s, const Pb__Request *req)
{
	struct ash_error err;

	if (s->role == SVC_NOBODY && req->r_case != PB__REQUEST__R_HELLO) {
		err = ash_error_make(ASH_E_STATE, "the first request of a connection is HELLO");
		svc_reply_error(s, req->id, &err);
		return;
	}
	s->heard_ns = svc_now(svc);
	err = svc_admit(s, req);
	if (ash_failed(&err)) {
		svc_reply_error(s, req->id, &err);
		return;
	}
	if (req->r_case == PB__REQUEST__R_RESTORE ||
	    (svc->restoration && req->r_case != PB__REQUEST__R_HELLO)) {
		restore_request(s, req);
		return;
	}
	if (svc->recovery && req->r_case != PB__REQUEST__R_HELLO) {
		recovery_request(s, req);
		return;
	}
	if (!for_any(req) && !svc_serves(svc)) {
		err = svc_not_leader(svc);
		svc_reply_error(s, req->id, &err);
		return;
	}
	if (!for_any(req) && req->r_case != PB__REQUEST__R_HEARTBEAT &&
	    req->r_case != PB__REQUEST__R_FAULT_POLL && svc->flying >= SVC_PROPOSALS_MAX) {
		err = ash_error_make(ASH_E_UNREACHABLE,
				     "%u changes are already queued for the MDM log; retry shortly",
				     svc->flying);
		svc_reply_error(s, req->id, &err);
		return;
	}
	err = check_change(svc, req);
	if (ash_failed(&err)) {
		svc_reply_error(s, req->id, &err);
		return;
	}
	mdm_pb_forget_unknown((void *)req);
	if (svc_receipt_answers(s, req))
		return;
	err = svc_terms_accept(s, req);
	if (ash_failed(&err))
		svc_reply_error(s, req->id, &err);
	else if (!dispatch_sds(s, req) && !dispatch_access(s, req) && !svc_outvoted(s, req))
		dispatch(s, req);
	ash_pb_free(s->terms);
	s->terms = NULL;
}
