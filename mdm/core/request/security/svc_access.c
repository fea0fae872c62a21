// SPDX-License-Identifier: MIT
#include "mdm/core/request/security/svc_access.h"

#include <stdio.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/base/plural.h"
#include "mdm/core/request/directories/svc_directory.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/reasons.h"

#define AUDIT_DEFAULT 100
#define DAY_S 86400ull

void svc_access_init(struct mdm_service *svc)
{
	svc->access = ash_xcalloc(1, sizeof(*svc->access));
	ash_list_init(&svc->access->jobs);
	directory_init(svc);
}

void svc_access_done(struct mdm_service *svc)
{
	password_cancel_all(svc);
	directory_done(svc);
	for (size_t i = 0; i < ACCESS_LOCAL_RECORDS; i++)
		ash_pb_free(svc->access->local[i]);
	free(svc->access);
}

/* ---------------------------------------------------------------- admission */

static bool asks_for_whole_map(const struct mdm_session *s, const Pb__Request *req)
{
	return req->r_case == PB__REQUEST__R_QUERY ||
	       (req->r_case == PB__REQUEST__R_GET_MAP && s->role == SVC_CLI);
}

/* Client programs read the map to find their GUID. They must not see other tenants. */
static void send_own_map(struct mdm_session *s, const Pb__Request *req)
{
	const Pb__Sdc *sdc = access_own_sdc(s);
	Pb__QueryReply query = PB__QUERY_REPLY__INIT;
	Pb__Reply reply = PB__REPLY__INIT;

	if (!sdc) {
		struct ash_error err = ash_error_because(
			ASH_CAUSE_FORBIDDEN,
			ash_error_make(
				ASH_E_DENIED,
				"permission denied: the credentials are not those of a user or a known SDC; "
				"run `ashlar login`, or have it added with `ashlar sdc add`"));

		svc_reply_error(s, req->id, &err);
		return;
	}
	query.map =
		mdm_map_for(s->svc->st, MDM_FOR_SDC, sdc->id,
			    req->r_case == PB__REQUEST__R_GET_MAP ? req->get_map->have_version : 0);
	if (req->r_case == PB__REQUEST__R_QUERY) {
		reply.r_case = PB__REPLY__R_QUERY;
		reply.query = &query;
	} else {
		reply.r_case = PB__REPLY__R_MAP;
		reply.map = query.map;
	}
	svc_reply(s, req->id, &reply);
	ash_pb_free(query.map);
}

bool mdm_service_authorize(struct mdm_service *svc, struct mdm_session *s, const Pb__Request *req)
{
	/* A follower may not know a new user yet, and a gateway would report that as a logout. */
	struct ash_error err = req->delegation && !req->delegation->follower && !svc_serves(svc)
				       ? svc_not_leader(svc)
				       : access_authorize(s, req);

	if (ash_failed(&err))
		svc_reply_error(s, req->id, &err);
	else if (!access_is_open(svc) && !(s->principal.rights & (MDM_READ | MDM_TENANT_READ)) &&
		 asks_for_whole_map(s, req))
		send_own_map(s, req);
	else
		return true;
	return false;
}

/* ---------------------------------------------------------------- changes */

Pb__User svc_public_user(const Pb__User *user)
{
	Pb__User copy = PB__USER__INIT;

	copy.id = user->id;
	copy.name = user->name;
	copy.shadow = user->shadow;
	copy.role = user->role;
	copy.tenant_id = user->tenant_id;
	copy.temporary = user->temporary;
	return copy;
}

struct svc_call *svc_access_call(struct mdm_session *s, uint64_t id, const Pb__AccessChange *change)
{
	const Pb__User *old = change->user ? mdm_user_named(s->svc->st, change->user->name) : NULL;
	struct svc_call *call = svc_call_new(s, id);
	Pb__Command cmd = PB__COMMAND__INIT;

	cmd.c_case = PB__COMMAND__C_ACCESS;
	cmd.access = (Pb__AccessChange *)change;
	call->cmd = ash_pb_clone(&cmd);
	if (old) {
		call->cmd->access->user->id = old->id;
		call->cmd->access->user->generation = old->generation;
		call->cmd->access->previous_role = old->role;
	}
	call->deadline_ns = svc_now(s->svc) + SVC_ADMIN_MS * SVC_MS;
	call->give_up = svc_give_up;
	return call;
}

static void on_changed(struct mdm_service *svc, void *arg, int result, const struct mdm_result *res)
{
	Pb__AdminReply body = PB__ADMIN_REPLY__INIT;
	Pb__Reply reply = PB__REPLY__INIT;

	if (!svc_call_passed(arg, result, res))
		return;
	body.id = res->id;
	reply.r_case = PB__REPLY__R_ADMIN;
	reply.admin = &body;
	svc_call_reply(arg, &reply);
}

static void on_hashed(void *arg, const struct ash_error *err, Pb__PasswordHash *hash)
{
	struct svc_call *call = arg;

	if (!svc_call_back(call))
		return;
	if (ash_failed(err))
		return svc_call_error(call, err);
	call->cmd->access->user->password = ash_pb_clone(hash);
	svc_call_propose(call, call->cmd, on_changed);
}

static struct ash_error resolve_and_check(const struct mdm_state *st, Pb__Command *cmd)
{
	struct ash_error err = mdm_gate_require(st, ASH_GATE_SECURITY, "this command");
	Pb__AccessException *e = cmd->access->exception;

	if (e && *e->sdc_name) {
		const Pb__Sdc *sdc = mdm_find_name(st, PB__KIND__KIND_SDC, e->sdc_name, 0, NULL);

		if (!sdc)
			return ash_error_make(ASH_E_NOT_FOUND,
					      "there is no SDC \"%.63s\"; see `ashlar sdc list`",
					      e->sdc_name);
		e->sdc = sdc->id;
		mdm_set_string(&e->sdc_name, "");
	}
	svc_directory_resolve(st, cmd->access);
	if (cmd->access->syslog)
		mdm_set_string(&cmd->access->syslog->error, "");
	return ash_failed(&err) ? err : mdm_check(st, cmd);
}

/*
 * A key that an expiring key creates ends no later. The lifetime counts from the proposal, which
 * may fall in the next second, so members that know the feature also get the exact time.
 */
static void cap_lifetime(const struct mdm_session *s, Pb__ApiKey *key)
{
	uint64_t end_s = s->principal.expires_unix_s, now_s = svc_unix_ms(s->svc) / 1000;
	uint64_t left_s = end_s > now_s ? end_s - now_s : 1;

	if (!s->principal.api_key || !end_s || key->lifetime_s > ASH_API_KEY_LIFETIME_MAX_S)
		return;
	key->lifetime_s = key->lifetime_s ? MIN(key->lifetime_s, left_s) : left_s;
	if (mdm_gate_enabled(s->svc->st, ASH_GATE_CONDITIONAL_CHANGES))
		key->expires_unix_s = end_s;
}

/* A deletion gets the id of the key that was authorized, in case its name is reused meanwhile. */
static Pb__ApiKey resolve_api_key(const struct mdm_session *s, const Pb__AccessChange *r,
				  char *actor)
{
	const Pb__ApiKey *old = mdm_api_key_find(s->svc->st, r->api_key);
	Pb__ApiKey key = PB__API_KEY__INIT;

	key.name = r->api_key->name;
	if (r->op != PB__ACCESS_OP__ACCESS_API_KEY_CREATE) {
		key.id = old ? old->id : r->api_key->id;
		key.name = old ? old->name : key.name;
		return key;
	}
	key.role = r->api_key->role;
	key.tenant_id = r->api_key->tenant_id;
	key.hash = r->api_key->hash;
	key.lifetime_s = r->api_key->lifetime_s;
	key.created_by = actor;
	cap_lifetime(s, &key);
	return key;
}

void svc_access_change(struct mdm_session *s, uint64_t id, const Pb__AccessChange *r)
{
	Pb__AccessChange change = *r;
	struct svc_call *call;
	struct ash_error err;
	Pb__ApiKey key;
	Pb__User user;
	char actor[80];

	change.password = (ProtobufCBinaryData){0};
	if (r->user) {
		user = svc_public_user(r->user);
		change.user = &user;
	}
	if (r->api_key) {
		snprintf(actor, sizeof(actor), "%s:%s", ash_identity_kind_name(s->principal.kind),
			 s->principal.name);
		key = resolve_api_key(s, r, actor);
		change.api_key = &key;
	}
	call = svc_access_call(s, id, &change);
	err = resolve_and_check(s->svc->st, call->cmd);
	if (ash_failed(&err)) {
		svc_call_error(call, &err);
	} else if (r->op == PB__ACCESS_OP__ACCESS_USER_CREATE ||
		   (r->op == PB__ACCESS_OP__ACCESS_USER_SET && r->password.len)) {
		call->flying++;
		password_hash(s->svc, r->password, on_hashed, call);
	} else {
		svc_call_propose(call, call->cmd, on_changed);
	}
}

/* ---------------------------------------------------------------- lists */

static void list_users(const Pb__Access *a, Pb__Access *out)
{
	out->users = ash_xcalloc(a->n_users + 1, sizeof(*out->users));
	for (size_t i = 0; i < a->n_users; i++) {
		Pb__User user = svc_public_user(a->users[i]);

		out->users[out->n_users++] = ash_pb_clone(&user);
	}
}

static void list_api_keys(struct mdm_service *svc, Pb__Access *out)
{
	const Pb__Access *a = mdm_access(svc->st);
	uint64_t unix_ms = svc_unix_ms(svc);

	out->api_keys = ash_xcalloc(a->n_api_keys + 1, sizeof(*out->api_keys));
	for (size_t i = 0; i < a->n_api_keys; i++) {
		Pb__ApiKey key = *a->api_keys[i];

		key.hash = (ProtobufCBinaryData){0};
		key.expired = mdm_api_key_has_expired(&key, unix_ms);
		out->api_keys[out->n_api_keys++] = ash_pb_clone(&key);
	}
}

static void list_exceptions(const struct mdm_state *st, Pb__Access *out)
{
	const Pb__Access *a = mdm_access(st);

	out->exceptions = ash_xcalloc(a->n_exceptions + 1, sizeof(*out->exceptions));
	for (size_t i = 0; i < a->n_exceptions; i++) {
		Pb__AccessException e = *a->exceptions[i];
		const Pb__Sdc *sdc = mdm_sdc(st, e.sdc);

		if (sdc)
			e.sdc_name = sdc->name;
		if (sdc || !e.sdc)
			out->exceptions[out->n_exceptions++] = ash_pb_clone(&e);
	}
}

static void list_syslog(const struct mdm_service *svc, Pb__Access *out)
{
	const Pb__Access *a = mdm_access(svc->st);

	out->syslog = ash_xcalloc(MDM_SYSLOG_MAX, sizeof(*out->syslog));
	for (size_t i = 0; i < a->n_syslog && i < MDM_SYSLOG_MAX; i++) {
		Pb__SyslogTarget target = *a->syslog[i];

		target.error = svc->access->syslog_error[i];
		out->syslog[out->n_syslog++] = ash_pb_clone(&target);
	}
}

/* Merges the replicated and the local records by time. */
static void list_audit(const struct mdm_service *svc, const Pb__AccessQuery *r, Pb__Access *out)
{
	const Pb__Access *a = mdm_access(svc->st);
	size_t limit = r->limit ? r->limit : AUDIT_DEFAULT, count = 0;
	size_t next = mdm_audit_after(svc->st, r->after);
	Pb__AuditRecord **all = ash_xcalloc(a->n_audit + ACCESS_LOCAL_RECORDS, sizeof(*all));
	uint64_t cursor = r->changes_only ? UINT64_MAX : 0;
	Pb__AuditRecord *local = audit_next_local(svc, &cursor);

	while (local || next < a->n_audit) {
		if (next < a->n_audit && (!local || a->audit[next]->unix_ms <= local->unix_ms)) {
			all[count++] = a->audit[next++];
		} else {
			all[count++] = local;
			local = audit_next_local(svc, &cursor);
		}
	}
	out->audit = all;
	out->n_audit = count < limit ? count : limit;
	for (size_t i = 0; i < out->n_audit; i++)
		all[i] = ash_pb_clone(all[r->changes_only ? i : count - out->n_audit + i]);
}

void svc_access_query(struct mdm_session *s, uint64_t id, const Pb__AccessQuery *r)
{
	struct ash_error err = mdm_gate_require(s->svc->st, ASH_GATE_SECURITY, "this command");
	Pb__Reply reply = PB__REPLY__INIT;

	if (ash_failed(&err))
		return svc_reply_error(s, id, &err);
	reply.r_case = PB__REPLY__R_ACCESS;
	reply.access = ash_pb_clone(&(Pb__Access)PB__ACCESS__INIT);
	if (r->list == PB__ACCESS_LIST__LIST_USERS)
		list_users(mdm_access(s->svc->st), reply.access);
	else if (r->list == PB__ACCESS_LIST__LIST_API_KEYS)
		list_api_keys(s->svc, reply.access);
	else if (r->list == PB__ACCESS_LIST__LIST_EXCEPTIONS)
		list_exceptions(s->svc->st, reply.access);
	else if (r->list == PB__ACCESS_LIST__LIST_DIRECTORIES)
		svc_directory_list(s->svc, reply.access);
	else if (r->list == PB__ACCESS_LIST__LIST_SYSLOG)
		list_syslog(s->svc, reply.access);
	else if (r->list == PB__ACCESS_LIST__LIST_AUDIT)
		list_audit(s->svc, r, reply.access);
	svc_reply(s, id, &reply);
	ash_pb_free(reply.access);
}

/* Warns in the last tenth of a key's lifetime. One that lasts less than a week is meant to expire.
 */
static void warn_of_expiry(const Pb__ApiKey *key, uint64_t unix_ms, Pb__QueryReply *q)
{
	unsigned long long left_s = key->expires_unix_s - unix_ms / 1000;

	if (key->lifetime_s < 7 * DAY_S || mdm_api_key_has_expired(key, unix_ms) ||
	    left_s > MIN(key->lifetime_s / 10, 14 * DAY_S))
		return;
	mdm_reason_add(
		q, MDM_WARNING, "API_KEY_EXPIRING", "api-key", key->name,
		"API key \"%s\" expires within %llu day%s; give its programs a new key, then "
		"run `ashlar api-key delete %s`",
		key->name, ASH_PLURAL((left_s + DAY_S - 1) / DAY_S), key->name);
}

static void svc_access_health(struct mdm_service *svc, Pb__QueryReply *q)
{
	const Pb__Access *a = mdm_access(svc->st);
	size_t exceptions = 0;

	directory_health(svc, q);
	for (size_t i = 0; i < a->n_api_keys && !access_is_open(svc); i++)
		warn_of_expiry(a->api_keys[i], svc_unix_ms(svc), q);
	for (size_t i = 0; i < a->n_syslog && i < MDM_SYSLOG_MAX; i++)
		if (*svc->access->syslog_error[i])
			mdm_reason_add(q, MDM_WARNING, "SYSLOG_UNREACHABLE", "syslog",
				       a->syslog[i]->address,
				       "cannot send to syslog server %s port %u: %s",
				       a->syslog[i]->address, a->syslog[i]->port,
				       svc->access->syslog_error[i]);
	for (size_t i = 0; i < a->n_exceptions; i++)
		exceptions += !a->exceptions[i]->sdc || mdm_sdc(svc->st, a->exceptions[i]->sdc);
	if (exceptions)
		mdm_reason_add(
			q, MDM_WARNING, "SECURITY_EXCEPTIONS", NULL, NULL,
			"exceptions admit callers without credentials; see `ashlar exception list`");
}

const struct controller logins_controller = {
	.report = svc_access_health,
};
