// SPDX-License-Identifier: MIT
#include "gateway/request.h"

#include <inttypes.h>
#include <string.h>
#include <time.h>

#include "common/attr/json.h"
#include "common/base/clock.h"
#include "gateway/shared/tenants.h"

#define AUDIT_RECORDS_MAX 1000
#define RESEND_NS 20000000000ull /* no attempt begins later */
#define RESEND_PAUSE_NS 50000000

bool gw_fail(struct gw_request *r, unsigned status, enum gw_code code, const char *fmt, ...)
{
	char message[ASH_ERROR_TEXT];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(message, sizeof(message), fmt, ap);
	va_end(ap);
	json_decref(r->error);
	r->status = status;
	r->refusal = ASH_OK;
	r->error = json_pack("{s:o, s:i, s:i}", "message", gw_json_text(message), "httpStatusCode",
			     status, "errorCode", code);
	return false;
}

static enum gw_code code_of(const struct ash_error *err)
{
	switch (err->code) {
	case ASH_E_INVALID:
	case ASH_E_EXISTS:
		return GW_E_PARAMETERS;
	case ASH_E_NOT_FOUND:
		return GW_E_NOT_FOUND;
	case ASH_E_CAPACITY:
	case ASH_E_QUOTA:
		return GW_E_NO_SPACE;
	case ASH_E_UNREACHABLE:
	case ASH_E_NOT_LEADER:
		return GW_E_COMMUNICATION;
	case ASH_E_UNSUPPORTED:
		return GW_E_UNSUPPORTED;
	default:
		return GW_E_STATE;
	}
}

bool gw_fail_mdm(struct gw_request *r, const struct ash_error *err)
{
	enum gw_code code = code_of(err);

	if (err->code == ASH_E_DENIED && err->cause == ASH_CAUSE_FORBIDDEN)
		gw_fail(r, 403, GW_E_DENIED, "Permission denied: %s",
			gw_after(err->message, "permission denied: ") ?: err->message);
	else
		gw_fail(r, code == GW_E_COMMUNICATION ? 503 : 500, code, "%s", err->message);
	r->refusal = err->code;
	return false;
}

void gw_clear_error(struct gw_request *r)
{
	json_decref(r->error);
	r->error = NULL;
	r->status = 200;
}

bool gw_send(struct gw_request *r, json_t *value)
{
	/* Faster than json_dumpf(), which makes a stdio call per token. */
	char *text = json_dumps(value, JSON_COMPACT | JSON_ENCODE_ANY);

	if (!text || fputs(text, r->out) < 0)
		gw_fail(r, 500, GW_E_STATE, "Cannot encode the response");
	free(text);
	json_decref(value);
	return true;
}

bool gw_load_cluster(struct gw_request *r)
{
	struct ash_error err;

	/* Only the leader verifies a ticket. */
	if (r->user.has_ticket || gw_link_confirm_leader(r->gw->cache.link, &err))
		r->view = gw_tenant_view(r, gw_cache_view(&r->gw->cache, &err), &err);
	r->sample = NULL;
	if (r->view)
		r->sample = r->routine_sample
				    ? gw_cache_routine_sample(&r->gw->cache, r->view, &err)
				    : gw_cache_sample(&r->gw->cache, r->view, &err);
	r->sample = gw_tenant_sample(r, r->sample);
	return r->sample || gw_fail_mdm(r, &err);
}

struct ash_facts gw_facts(const struct gw_request *r)
{
	return (struct ash_facts){.map = &r->view->map,
				  .status = r->sample->status,
				  .replication = r->sample->status->replication,
				  .states = r->sample->states,
				  .reports = &r->sample->by_id};
}

struct ash_objects gw_related(struct gw_request *r, const struct ash_relation *relation,
			      uint64_t key)
{
	if (r->indexed_view != r->view) {
		ash_facts_done(&r->relations);
		gw_view_unref(r->indexed_view);
		r->indexed_view = gw_view_ref(r->view);
		r->relations.map = &r->view->map;
	}
	return ash_facts_related(&r->relations, relation, key);
}

bool gw_load_current_sample(struct gw_request *r)
{
	struct gw_sample *sample;
	struct ash_error err;

	if (r->sample->map_version >= r->view->version)
		return true;
	sample = gw_tenant_sample(r, gw_cache_current_sample(&r->gw->cache, r->view, &err));
	if (!sample)
		return gw_fail_mdm(r, &err);
	gw_sample_unref(r->sample);
	r->sample = sample;
	return true;
}

static Pb__Reply *call_mdm_once(struct gw_request *r, const Pb__Request *req,
				struct ash_error *ret_err)
{
	Pb__Delegation delegation = PB__DELEGATION__INIT;
	Pb__Request delegated = *req;
	Pb__Reply *reply;

	delegation.source = (char *)r->peer;
	delegation.follower = *r->follower != '\0';
	if (r->user.has_ticket)
		delegation.ticket = (ProtobufCBinaryData){
			r->user.is_api_key ? ASH_API_KEY_BYTES : ASH_TICKET_BYTES, r->user.ticket};
	if (r->user.has_ticket || req->r_case == PB__REQUEST__R_LOGIN)
		delegated.delegation = &delegation;
	if (!*r->follower)
		return gw_link_call(r->gw->cache.link, &delegated, ret_err);
	reply = gw_link_call_member(r->gw->cache.link, r->follower, &delegated, ret_err);
	/* The caller may be anonymous, and the message has addresses. */
	if (!reply && ret_err->code == ASH_E_UNREACHABLE)
		*ret_err = ash_error_make(ASH_E_UNREACHABLE, "No answer from the MDM leader");
	return reply;
}

static Pb__Reply *call_with_key(struct gw_request *r, const Pb__Request *req, uint32_t step,
				struct ash_error *ret_err)
{
	uint64_t deadline_ns = ash_clock_ns() + RESEND_NS;
	Pb__Idempotency key = r->idempotency.pb;
	Pb__Request keyed = *req;
	Pb__Reply *reply;

	key.step = step;
	keyed.idempotency = &key;
	while (!(reply = call_mdm_once(r, &keyed, ret_err))) {
		/* With a field, the leader has answered: an address in the input is unreachable. */
		if (ret_err->code != ASH_E_UNREACHABLE || *ret_err->field)
			return NULL;
		if (ash_clock_ns() >= deadline_ns) {
			*ret_err = ash_error_make(
				ASH_E_UNREACHABLE,
				"The MDM leader has not confirmed the change; repeat the request with the same " GW_IDEMPOTENCY_HEADER);
			return NULL;
		}
		nanosleep(&(struct timespec){.tv_nsec = RESEND_PAUSE_NS}, NULL);
	}
	gw_idempotency_note_success(&r->idempotency, step, reply);
	return reply;
}

Pb__Reply *gw_call(struct gw_request *r, const Pb__Request *req, struct ash_error *ret_err)
{
	uint32_t step = gw_idempotency_step(&r->idempotency, req);

	r->idempotency.sent |= step != 0;
	return step ? call_with_key(r, req, step, ret_err) : call_mdm_once(r, req, ret_err);
}

Pb__Reply *gw_call_receipt(struct gw_request *r, const Pb__Request *req, struct ash_error *ret_err)
{
	uint32_t step = req ? gw_idempotency_step(&r->idempotency, req) : 0;
	Pb__Request query = PB__REQUEST__INIT;
	Pb__Ping empty = PB__PING__INIT;

	if (req && !step) {
		*ret_err = ash_error_make(ASH_E_NOT_FOUND, "This change leaves no receipt");
		return NULL;
	}
	query.r_case = PB__REQUEST__R_RECEIPT;
	query.receipt = &empty;
	return call_with_key(r, &query, step, ret_err);
}

bool gw_change(struct gw_request *r, const Pb__Request *req)
{
	struct ash_error err;
	Pb__Reply *reply = gw_call(r, req, &err);

	if (!reply)
		return gw_fail_mdm(r, &err);
	ash_pb_free(reply);
	return true;
}

Pb__Reply *gw_access_query(struct gw_request *r, Pb__AccessQuery *query)
{
	struct ash_error err = ash_error_make(ASH_E_INTERNAL, "Incomplete reply from the MDM");
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Reply *reply;

	req.r_case = PB__REQUEST__R_ACCESS_QUERY;
	req.access_query = query;
	reply = gw_call(r, &req, &err);
	if (reply && reply->r_case == PB__REPLY__R_ACCESS)
		return reply;
	ash_pb_free(reply);
	gw_fail_mdm(r, &err);
	return NULL;
}

Pb__Reply *gw_access_list(struct gw_request *r, Pb__AccessList list)
{
	Pb__AccessQuery query = PB__ACCESS_QUERY__INIT;

	query.list = list;
	query.limit = AUDIT_RECORDS_MAX;
	return gw_access_query(r, &query);
}

json_t *gw_json_text(const char *text)
{
	return ash_json_text(text);
}

json_t *gw_json_id(uint64_t id)
{
	char text[17];

	snprintf(text, sizeof(text), "%016" PRIx64, id);
	return id ? json_string_nocheck(text) : json_null();
}

void gw_set(json_t *object, const char *key, json_t *value)
{
	json_object_set_new_nocheck(object, key, value);
}

void gw_set_text(json_t *object, const char *key, const char *text)
{
	gw_set(object, key, gw_json_text(text));
}

void gw_set_number(json_t *object, const char *key, uint64_t number)
{
	gw_set(object, key, json_integer((json_int_t)number));
}

void gw_set_bool(json_t *object, const char *key, bool value)
{
	gw_set(object, key, json_boolean(value));
}

void gw_set_id(json_t *object, const char *key, uint64_t id)
{
	gw_set(object, key, gw_json_id(id));
}

bool gw_canonical_ip(const char *text, char ret_ip[INET6_ADDRSTRLEN])
{
	struct in6_addr ip;
	uint8_t *v4 = ip.s6_addr + 12;
	bool is_v6 = strchr(text, ':');

	if (is_v6 ? inet_pton(AF_INET6, text, &ip) != 1 : inet_pton(AF_INET, text, v4) != 1)
		return false;
	if (is_v6 && !IN6_IS_ADDR_V4MAPPED(&ip))
		return inet_ntop(AF_INET6, &ip, ret_ip, INET6_ADDRSTRLEN);
	return inet_ntop(AF_INET, v4, ret_ip, INET6_ADDRSTRLEN);
}

const char *gw_after(const char *text, const char *prefix)
{
	size_t length = strlen(prefix);

	return strncmp(text, prefix, length) ? NULL : text + length;
}
