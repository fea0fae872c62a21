// SPDX-License-Identifier: MIT
/* From a session's certificate, address and ticket to a principal and its rights. */
#include <endian.h>
#include <stdio.h>

#include "common/base/gate.h"
#include "mdm/core/access/access.h"
#include "mdm/core/state/agents/agents.h"

/* Little-endian. A login certificate has the first two in its UUID. */
struct ticket {
	uint64_t user, generation, session, expires_unix_s;
	uint8_t mac[ASH_DIGEST_BYTES];
};
_Static_assert(sizeof(struct ticket) == ASH_TICKET_BYTES, "tickets have a fixed size");

static const char session_ended[] = "the session has expired or was ended; run `ashlar login`";

bool access_digests_equal(const uint8_t *a, const uint8_t *b)
{
	volatile uint8_t difference = 0;

	for (size_t i = 0; i < ASH_DIGEST_BYTES; i++)
		difference |= a[i] ^ b[i];
	return !difference;
}

static void sign(struct mdm_service *svc, const Pb__User *user, const struct ticket *t,
		 uint8_t *ret_mac)
{
	svc->port->hmac(user->password->ticket_key.data, user->password->ticket_key.len, t,
			offsetof(struct ticket, mac), ret_mac);
}

void access_issue_ticket(struct mdm_service *svc, const Pb__User *user, uint64_t expires_unix_s,
			 uint8_t ret_ticket[ASH_TICKET_BYTES])
{
	struct ticket t = {.user = htole64(user->id),
			   .generation = htole64(user->generation),
			   .expires_unix_s = htole64(expires_unix_s)};

	svc->port->random_bytes(svc->port, &t.session, sizeof(t.session));
	sign(svc, user, &t, t.mac);
	memcpy(ret_ticket, &t, sizeof(t));
}

void access_login_identity(const Pb__User *user, struct ash_identity *identity)
{
	struct ticket t = {.user = htole64(user->id), .generation = htole64(user->generation)};

	identity->kind = ASH_ID_USER;
	snprintf(identity->name, sizeof(identity->name), "%s", user->name);
	memcpy(identity->uuid, &t, sizeof(identity->uuid));
}

/* False also for a date that only a wrong clock can have given a login. */
static bool is_current(uint64_t expires_unix_s, uint64_t unix_s)
{
	return expires_unix_s >= unix_s &&
	       expires_unix_s - unix_s <= ASH_SESSION_MAX_S + MDM_CLOCK_TOLERANCE_S;
}

/* @t is authentic. */
static void identify_user(struct mdm_service *svc, const struct ticket *t, struct mdm_principal *p)
{
	const Pb__User *user = mdm_user(svc->st, le64toh(t->user));

	if (!user || user->generation != le64toh(t->generation) ||
	    !is_current(le64toh(t->expires_unix_s), svc_unix_ms(svc) / 1000) ||
	    mdm_session_has_ended(user, le64toh(t->session))) {
		p->problem = session_ended;
		return;
	}
	p->user = user->id;
	p->role = user->role;
	p->tenant = user->tenant_id;
	p->session = le64toh(t->session);
	p->expires_unix_s = le64toh(t->expires_unix_s);
	p->rights |= MDM_AUTHENTICATED;
	if (user->temporary)
		p->problem =
			"the temporary password must be changed first; run `ashlar user passwd`";
}

static void identify_login(struct mdm_service *svc, const struct ash_identity *identity,
			   struct mdm_principal *p)
{
	struct ticket t = {.expires_unix_s = htole64(identity->expires_unix_s)};

	memcpy(&t, identity->uuid, sizeof(identity->uuid));
	memcpy(&t.session, identity->key, sizeof(t.session));
	identify_user(svc, &t, p);
}

static void identify_ticket(struct mdm_service *svc, ProtobufCBinaryData ticket,
			    struct mdm_principal *p)
{
	uint8_t mac[ASH_DIGEST_BYTES];
	const Pb__User *user;
	struct ticket t = {0};

	p->kind = ASH_ID_USER;
	*p->name = '\0';
	p->problem = session_ended;
	if (ticket.len == sizeof(t))
		memcpy(&t, ticket.data, sizeof(t));
	user = mdm_user(svc->st, le64toh(t.user));
	if (!user || !user->password)
		return;
	sign(svc, user, &t, mac);
	if (!access_digests_equal(mac, t.mac))
		return;
	p->problem = NULL;
	snprintf(p->name, sizeof(p->name), "%s", user->name);
	identify_user(svc, &t, p);
}

static void identify_api_key(struct mdm_service *svc, ProtobufCBinaryData secret,
			     struct mdm_principal *p)
{
	const Pb__Access *a = mdm_access(svc->st);
	const Pb__ApiKey *key = NULL;
	uint8_t hash[ASH_DIGEST_BYTES];

	p->kind = ASH_ID_API_KEY;
	*p->name = '\0';
	if (a->n_api_keys)
		svc->port->sha256(secret.data, secret.len, hash);
	/* The time that comparing hashes takes reveals nothing about a secret. */
	for (size_t i = 0; i < a->n_api_keys && !key; i++)
		if (mdm_bytes_equal(&a->api_keys[i]->hash,
				    &(ProtobufCBinaryData){sizeof(hash), hash}))
			key = a->api_keys[i];
	if (!key) {
		p->problem = "the API key is unknown or was deleted";
		return;
	}
	snprintf(p->name, sizeof(p->name), "%s", key->name);
	if (mdm_api_key_has_expired(key, svc_unix_ms(svc))) {
		p->problem = "the API key has expired";
		return;
	}
	p->api_key = key->id;
	p->role = key->role;
	p->tenant = key->tenant_id;
	p->expires_unix_s = key->expires_unix_s;
}

static void identify_anonymous(const struct mdm_state *st, struct mdm_principal *p)
{
	const Pb__Access *a = mdm_access(st);

	if (mdm_security_mode(st) != PB__SECURITY_MODE__SECURITY_ENFORCED) {
		p->role = ASH_USER_CONFIGURE;
		p->rights |= MDM_AS_SDS;
		return;
	}
	for (size_t i = 0; i < a->n_exceptions; i++) {
		if (strcmp(a->exceptions[i]->address, p->source))
			continue;
		if (a->exceptions[i]->sdc)
			p->rights |= MDM_AS_SDC;
		else
			p->role = a->exceptions[i]->role;
	}
}

static void identify_enrolled(const struct mdm_state *st, const struct ash_identity *identity,
			      struct mdm_principal *p)
{
	const Pb__Credential *c;

	p->rights |= MDM_AUTHENTICATED;
	if (p->kind == ASH_ID_SDS || p->kind == ASH_ID_MDM || p->kind == ASH_ID_GATEWAY)
		p->rights |= MDM_AS_ASSIGNABLE;
	switch (p->kind) {
	case ASH_ID_MDM:
		p->role = ASH_USER_SUPERUSER;
		p->rights |= MDM_AS_MDM;
		break;
	case ASH_ID_SDS:
		p->rights |= MDM_AS_SDS;
		break;
	case ASH_ID_SDC:
		p->rights |= MDM_AS_SDC;
		break;
	case ASH_ID_SDR:
		p->role = ASH_USER_MONITOR;
		p->rights |= MDM_AS_SDR | MDM_AS_SDC;
		break;
	case ASH_ID_GATEWAY:
		p->role = ASH_USER_MONITOR;
		break;
	case ASH_ID_CLIENT:
		p->rights |= MDM_AS_AGENT;
		break;
	case ASH_ID_SERVER:
		p->rights |= MDM_AS_AGENT;
		if (mdm_agent_is_active(st, mdm_agent_by_key(st, identity->key)))
			p->role = ASH_USER_MONITOR;
		break;
	default:
		c = mdm_credential_by_key(st, identity->key);
		p->role = c && !c->revoked ? c->role : ASH_USER_NO_ROLE;
		p->tenant = c ? c->tenant_id : 0;
	}
}

static unsigned rights_of(const struct mdm_principal *p)
{
	unsigned rights = access_role_rights(p->role);

	if (!p->tenant)
		return rights;
	return (rights & MDM_READ ? MDM_TENANT_READ : 0) |
	       (rights & MDM_FRONTEND ? MDM_TENANT_CHANGE : 0);
}

bool access_is_old_gateway(const struct mdm_session *s)
{
	return s->identity.kind == ASH_ID_GATEWAY &&
	       !ash_gate_has(ASH_GATE_OF(s), ASH_GATE_TENANTS);
}

static void check_tenant(const struct mdm_session *s, struct mdm_principal *p)
{
	if (mdm_tenant(s->svc->st, p->tenant) && !access_is_old_gateway(s))
		return;
	p->problem = access_is_old_gateway(s) ? ACCESS_OLD_GATEWAY : "the tenant was deleted";
	p->user = p->api_key = 0;
}

bool access_loan_is_valid(struct mdm_service *svc, const Pb__DataLoan *loan)
{
	struct ash_identity identity = {.kind = loan->kind, .expires_unix_s = loan->expires_unix_s};
	struct mdm_principal p = {.kind = loan->kind};

	if (loan->key.len != ASH_KEY_BYTES || !mdm_is_uuid(&loan->uuid))
		return false;
	memcpy(identity.key, loan->key.data, loan->key.len);
	memcpy(identity.uuid, loan->uuid.data, loan->uuid.len);
	if (loan->kind == ASH_ID_USER)
		identify_login(svc, &identity, &p);
	else
		identify_enrolled(svc->st, &identity, &p);
	return !p.problem && (rights_of(&p) & MDM_AS_SDC);
}

/* Strips the port from "IP:PORT" and "[IP]:PORT". */
static void set_source(struct mdm_principal *p, const char *address)
{
	size_t length = strlen(address);

	if (*address == '[')
		length = strcspn(++address, "]");
	else if (strchr(address, ':') == strrchr(address, ':'))
		length = strcspn(address, ":");
	snprintf(p->source, sizeof(p->source), "%.*s", (int)length, address);
}

void access_identify(struct mdm_session *s, const Pb__Delegation *delegation,
		     struct mdm_principal *ret_principal)
{
	struct mdm_principal p = {.kind = s->identity.kind, .rights = MDM_ANYBODY};
	struct mdm_port *port = s->svc->port;
	const char *from = port->from ? port->from(port, s) : NULL;

	memcpy(p.name, s->identity.name, sizeof(p.name));
	set_source(&p, from ? from : "");
	if (delegation && p.kind == ASH_ID_GATEWAY) {
		memcpy(p.via, p.name, sizeof(p.via));
		set_source(&p, delegation->source);
	}
	if (delegation && p.kind != ASH_ID_GATEWAY)
		p.problem = "only an enrolled gateway can act for a user";
	else if (delegation && delegation->ticket.len == ASH_API_KEY_BYTES)
		identify_api_key(s->svc, delegation->ticket, &p);
	else if (delegation && delegation->ticket.len)
		identify_ticket(s->svc, delegation->ticket, &p);
	else if (p.kind == ASH_ID_USER)
		identify_login(s->svc, &s->identity, &p);
	else if (p.kind == ASH_ID_ANONYMOUS)
		identify_anonymous(s->svc->st, &p);
	else
		identify_enrolled(s->svc->st, &s->identity, &p);
	if (p.tenant)
		check_tenant(s, &p);
	if (!p.problem)
		p.rights |= rights_of(&p);
	/* A registration would outlast the request on the gateway's shared connection. */
	if (delegation)
		p.rights &= ~(unsigned)MDM_AS_SDC;
	*ret_principal = p;
}
