// SPDX-License-Identifier: MIT
/* Users, API keys, exceptions and syslog targets. Only SDC exceptions change the map. */
#include <arpa/inet.h>
#include <string.h>

#include "common/base/name.h"
#include "common/base/user_name.h"
#include "mdm/core/apply/security/access.h"
#include "mdm/core/state/clock.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/security/access.h"
#include "mdm/core/state/security/data_keys.h"
#include "mdm/core/state/security/security.h"

#define FACILITY_MAX 23

static struct ash_error check_ip(const char *text)
{
	struct in6_addr ip;

	if (inet_pton(strchr(text, ':') ? AF_INET6 : AF_INET, text, &ip) != 1)
		return ash_error_invalid("address", "\"%.60s\" is not an IP address", text);
	return ash_error_ok();
}

/* ---------------------------------------------------------------- users */

static struct ash_error check_user(const struct mdm_state *st, const Pb__AccessChange *c)
{
	const Pb__User *u = c->user, *old = mdm_user_named(st, u->name);
	struct ash_error refusal = mdm_directory_check_user(st, c);
	bool create = c->op == OP(USER_CREATE);

	if (ash_failed(&refusal))
		return refusal;
	if (u->role >= ASH_USER_ROLES || (create && !u->role))
		return ash_error_invalid("role", "the role must be one of " ASH_USER_ROLE_CHOICES);
	if (create && old)
		return ash_error_for("name", ASH_E_EXISTS, "user \"%s\" already exists", u->name);
	if (create && mdm_access(st)->n_users - mdm_shadow_user_count(st) >= MDM_USERS_MAX)
		return too_many("users", MDM_USERS_MAX);
	if (create && strchr(u->name, '@') && !mdm_gate_enabled(st, ASH_GATE_NAMES))
		return ash_error_in("name",
				    mdm_gate_require(st, ASH_GATE_NAMES, "a user name with \"@\""));
	if (create)
		return ash_user_name_check(u->name);
	if (!old)
		return ash_error_make(ASH_E_NOT_FOUND,
				      "there is no user \"%.63s\"; see `ashlar user list`",
				      u->name);
	if (old->id != u->id || old->generation != u->generation || old->role != c->previous_role)
		return ash_error_make(ASH_E_STALE, "user \"%s\" was changed concurrently; retry",
				      u->name);
	return ash_error_ok();
}

static void create_user(struct mdm_state *st, const Pb__AccessChange *c, struct mdm_result *res)
{
	Pb__Access *a = mdm_access_modify(st);

	APPEND_COPY(a, users, c->user)->id = res->id = mdm_new_id(st);
}

static void set_user(struct mdm_state *st, const Pb__AccessChange *c, struct mdm_result *res)
{
	Pb__User *user = mdm_user_named(st, c->user->name);

	res->id = user->id;
	if (c->user->role) {
		mdm_data_change_role(st, user->role, c->user->role);
		user->role = c->user->role;
	}
	if (!c->user->password)
		return;
	ash_pb_free(user->password);
	user->password = ash_pb_clone(c->user->password);
	user->temporary = c->user->temporary;
	mdm_user_end_sessions(user);
}

static void delete_user(struct mdm_state *st, const Pb__AccessChange *c, struct mdm_result *res)
{
	Pb__Access *a = mdm_access_modify(st);

	res->id = c->user->id;
	mdm_data_change_role(st, mdm_user_named(st, c->user->name)->role, 0);
	remove_item(a->users, &a->n_users, mdm_user_named(st, c->user->name));
}

static void log_out(struct mdm_state *st, const Pb__AccessChange *c, struct mdm_result *res)
{
	Pb__User *user = mdm_user_named(st, c->user->name);
	/* The next leader's cluster time may lag slightly. */
	uint64_t margin_s = mdm_gate_enabled(st, ASH_GATE_CLUSTER_TIME) ? MDM_CLOCK_TOLERANCE_S : 0;

	for (size_t i = user->n_ended; i-- > 0;)
		if (user->ended[i]->expires_unix_s + margin_s < st->unix_ms / 1000)
			remove_item(user->ended, &user->n_ended, user->ended[i]);
	for (size_t i = 0; i < c->user->n_ended; i++)
		APPEND_COPY(user, ended, c->user->ended[i]);
	if (user->n_ended > MDM_ENDED_SESSIONS_MAX)
		mdm_user_end_sessions(user);
}

/* ---------------------------------------------------------------- API keys */

static struct ash_error check_new_api_key(const struct mdm_state *st, const Pb__ApiKey *key)
{
	const Pb__Access *a = mdm_access(st);

	if (!key->role || key->role >= ASH_USER_ROLES)
		return ash_error_invalid("role", "the role must be one of " ASH_USER_ROLE_CHOICES);
	if (key->lifetime_s > ASH_API_KEY_LIFETIME_MAX_S)
		return ash_error_invalid("lifetime_s",
					 "an API key expires within 10 years, or never");
	if (key->hash.len != ASH_DIGEST_BYTES)
		return ash_error_make(ASH_E_INVALID, "the API key is malformed");
	if (mdm_api_key_named(st, key->name))
		return ash_error_for("name", ASH_E_EXISTS, "API key \"%s\" already exists",
				     key->name);
	for (size_t i = 0; i < a->n_api_keys; i++)
		if (mdm_bytes_equal(&a->api_keys[i]->hash, &key->hash))
			return ash_error_make(ASH_E_INVALID, "the API key's secret is not new");
	if (a->n_api_keys >= MDM_API_KEYS_MAX)
		return too_many("API keys", MDM_API_KEYS_MAX);
	return ash_name_check("API key", key->name);
}

static struct ash_error check_api_key(const struct mdm_state *st, const Pb__AccessChange *c)
{
	struct ash_error err = mdm_gate_require(st, ASH_GATE_API_KEYS, "an API key");
	const Pb__ApiKey *key = c->api_key;

	if (ash_failed(&err))
		return err;
	if (c->op == OP(API_KEY_CREATE))
		return check_new_api_key(st, key);
	if (mdm_api_key_find(st, key))
		return err;
	if (!*key->name)
		return ash_error_make(ASH_E_NOT_FOUND, "there is no API key with id %llu",
				      (unsigned long long)key->id);
	return ash_error_make(ASH_E_NOT_FOUND,
			      "there is no API key \"%.63s\"; see `ashlar api-key list`",
			      key->name);
}

static void create_api_key(struct mdm_state *st, const Pb__AccessChange *c, struct mdm_result *res)
{
	Pb__Access *a = mdm_access_modify(st);
	Pb__ApiKey *key = APPEND_COPY(a, api_keys, c->api_key);

	key->id = res->id = mdm_new_id(st);
	key->created_unix_s = st->unix_ms / 1000;
	/* A time in the command is the expiry of the key's creator. */
	if (!key->expires_unix_s || key->created_unix_s + key->lifetime_s < key->expires_unix_s)
		key->expires_unix_s = key->lifetime_s ? key->created_unix_s + key->lifetime_s : 0;
	mdm_event(st, PB__SEVERITY__SEV_INFO, "API_KEY_CREATED", 0, st->system->name,
		  "API key \"%s\" was created with role %s", key->name, ash_role_name(key->role));
}

static void delete_api_key(struct mdm_state *st, const Pb__AccessChange *c, struct mdm_result *res)
{
	Pb__ApiKey *key = mdm_api_key_find(st, c->api_key);
	Pb__Access *a = mdm_access_modify(st);

	res->id = key->id;
	mdm_event(st, PB__SEVERITY__SEV_INFO, "API_KEY_DELETED", 0, st->system->name,
		  "API key \"%s\" was deleted", key->name);
	remove_item(a->api_keys, &a->n_api_keys, key);
}

/* ---------------------------------------------------------------- exceptions */

static struct ash_error check_exception(const struct mdm_state *st, const Pb__AccessChange *c)
{
	const Pb__AccessException *e = c->exception, *old = mdm_exception(st, e->address, e->sdc);

	if (c->op == OP(EXCEPTION_REMOVE))
		return old ? ash_error_ok()
			   : ash_error_make(
				     ASH_E_NOT_FOUND,
				     "there is no such exception; see `ashlar exception list`");
	if (!e->role == !e->sdc || e->role > ASH_USER_CONFIGURE)
		return ash_error_invalid(
			"role|sdc", "an exception names either an SDC or a role up to Configure");
	if (e->sdc && !mdm_sdc(st, e->sdc))
		return mdm_no_such(PB__KIND__KIND_SDC, e->sdc);
	if (old)
		return ash_error_for("address", ASH_E_EXISTS, "%s already has such an exception",
				     e->address);
	if (mdm_access(st)->n_exceptions >= MDM_EXCEPTIONS_MAX)
		return too_many("exceptions", MDM_EXCEPTIONS_MAX);
	return check_ip(e->address);
}

static void change_exception(struct mdm_state *st, const Pb__AccessChange *c,
			     struct mdm_result *res)
{
	const Pb__AccessException *e = c->exception;
	Pb__Access *a = mdm_access_modify(st);
	Pb__Sdc *sdc = mdm_sdc(st, e->sdc);

	if (c->op == OP(EXCEPTION_ADD))
		APPEND_COPY(a, exceptions, e);
	else
		remove_item(a->exceptions, &a->n_exceptions, mdm_exception(st, e->address, e->sdc));
	if (sdc)
		mdm_touch(st, PB__KIND__KIND_SDC, sdc);
	/* Those of removed SDCs have no effect, because ids are never reused. */
	for (size_t i = a->n_exceptions; i-- > 0;)
		if (a->exceptions[i]->sdc && !mdm_sdc(st, a->exceptions[i]->sdc))
			remove_item(a->exceptions, &a->n_exceptions, a->exceptions[i]);
}

/* ---------------------------------------------------------------- syslog */

static struct ash_error check_syslog(const struct mdm_state *st, const Pb__AccessChange *c)
{
	const Pb__SyslogTarget *t = c->syslog, *old = mdm_syslog_target(st, t->address, t->port);

	if (c->op != OP(SYSLOG_ADD))
		return old ? ash_error_ok()
			   : ash_error_make(
				     ASH_E_NOT_FOUND,
				     "there is no such syslog server; see `ashlar syslog list`");
	if (!t->port || t->port > UINT16_MAX || !t->facility || t->facility > FACILITY_MAX)
		return ash_error_invalid(
			"port|facility",
			"a syslog server needs a port, and a facility from 1 to %d", FACILITY_MAX);
	if (old)
		return ash_error_for("address", ASH_E_EXISTS,
				     "syslog server %s port %u already exists", t->address,
				     t->port);
	if (mdm_access(st)->n_syslog >= MDM_SYSLOG_MAX)
		return too_many("syslog servers", MDM_SYSLOG_MAX);
	return check_ip(t->address);
}

static void change_syslog(struct mdm_state *st, const Pb__AccessChange *c, struct mdm_result *res)
{
	Pb__SyslogTarget *t = mdm_syslog_target(st, c->syslog->address, c->syslog->port);
	Pb__Access *a = mdm_access_modify(st);

	if (c->op == OP(SYSLOG_ADD)) {
		t = APPEND_COPY(a, syslog, c->syslog);
		t->event_seq = st->next_event - 1;
		t->audit_seq = mdm_audit_last(st);
	} else if (c->op == OP(SYSLOG_SENT)) {
		t->event_seq = c->syslog->event_seq;
		t->audit_seq = c->syslog->audit_seq;
	} else {
		remove_item(a->syslog, &a->n_syslog, t);
	}
}

/* ---------------------------------------------------------------- dispatch */

static const struct op {
	struct ash_error (*check)(const struct mdm_state *st, const Pb__AccessChange *c);
	void (*apply)(struct mdm_state *st, const Pb__AccessChange *c, struct mdm_result *res);
} ops[] = {
	[OP(USER_CREATE)] = {check_user, create_user},
	[OP(USER_SET)] = {check_user, set_user},
	[OP(USER_DELETE)] = {check_user, delete_user},
	[OP(LOGOUT)] = {check_user, log_out},
	[OP(API_KEY_CREATE)] = {check_api_key, create_api_key},
	[OP(API_KEY_DELETE)] = {check_api_key, delete_api_key},
	[OP(EXCEPTION_ADD)] = {check_exception, change_exception},
	[OP(EXCEPTION_REMOVE)] = {check_exception, change_exception},
	[OP(SYSLOG_ADD)] = {check_syslog, change_syslog},
	[OP(SYSLOG_REMOVE)] = {check_syslog, change_syslog},
	[OP(SYSLOG_SENT)] = {check_syslog, change_syslog},
	[OP(DIRECTORY_ADD)] = {mdm_directory_check, mdm_directory_apply},
	[OP(DIRECTORY_SET)] = {mdm_directory_check, mdm_directory_apply},
	[OP(DIRECTORY_REMOVE)] = {mdm_directory_check, mdm_directory_apply},
	[OP(DIRECTORY_GRANT)] = {mdm_directory_check, mdm_directory_apply},
	[OP(DIRECTORY_REVOKE)] = {mdm_directory_check, mdm_directory_apply},
	[OP(DIRECTORY_USER)] = {mdm_directory_check, mdm_directory_apply},
};

static struct ash_error check(const struct mdm_state *st, const void *body)
{
	const Pb__AccessChange *c = body;
	const struct op *op = (unsigned)c->op < sizeof(ops) / sizeof(ops[0]) ? &ops[c->op] : NULL;

	if (!op || (!op->check && c->op != OP(NOTE)) || c->password.len ||
	    (op->check == mdm_directory_check) !=
		    !!c->directory + !!c->directory_grant + !!c->directory_user ||
	    (op->check == check_user) != !!c->user ||
	    (op->check == check_api_key) != !!c->api_key ||
	    (op->check == check_exception) != !!c->exception ||
	    (op->check == check_syslog) != !!c->syslog)
		return ash_error_make(ASH_E_INVALID, "malformed access change");
	if ((c->user || c->api_key || c->exception) &&
	    mdm_security_mode(st) == PB__SECURITY_MODE__SECURITY_OPEN)
		return ash_error_make(ASH_E_STATE,
				      "the cluster is open; run `ashlar security enable` first");
	return op->check ? op->check(st, c) : ash_error_ok();
}

static void apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__AccessChange *c = body;

	if (c->op != OP(NOTE))
		ops[c->op].apply(st, c, res);
}

const struct mdm_verb mdm_verb_access = {check, apply};
