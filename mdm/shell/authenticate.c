// SPDX-License-Identifier: MIT
/* Establishes who a peer is. What it may do is the core's decision. */
#include <errno.h>
#include <stdio.h>

#include "common/io/host/endpoint.h"
#include "common/tls/tls.h"
#include "mdm/core/access/access.h"
#include "mdm/core/leader/leader.h"
#include "mdm/core/request/restore/restore.h"
#include "mdm/core/state/agents/agents.h"
#include "mdm/shell/security.h"

#define VERIFICATIONS_PER_TICK 64

static bool is_revoked_member(const struct ash_credentials *own, const struct ash_identity *peer)
{
	for (size_t i = 0; i < own->revoked_count; i++)
		if (!memcmp(own->revoked[i], peer->key, ASH_KEY_BYTES))
			return true;
	return false;
}

/* A lagging follower may know neither the key nor the id of its new leader. */
bool shell_admit_member(void *arg, const struct ash_identity *peer, uint64_t id)
{
	const struct mdm_shell *sh = arg;
	const Pb__Credential *c = mdm_credential_by_key(sh->st, peer->key);
	const Pb__MdmMember *m = mdm_find(sh->st, PB__KIND__KIND_MDM, id);

	if (peer->kind != ASH_ID_MDM || is_revoked_member(sh->security->own, peer))
		return false;
	return !c || (!c->revoked && (!m || !strcmp(m->name, c->name)));
}

/* Takes the identity from the enrolment; of the certificate, only the key is authentic. */
static bool identify_by_key(struct shell_peer *p, const struct ash_tls *tls)
{
	const struct mdm_shell *sh = p->sh;
	struct ash_identity claim;
	const Pb__Credential *c =
		ash_tls_peer_claim(tls, &claim) ? NULL : mdm_credential_by_key(sh->st, claim.key);

	if (!c || !mdm_credential_can_recertify(sh->st, c) ||
	    !(c->recertify || (sh->svc && sh->svc->restoration)))
		return false;
	mdm_credential_identity(sh->st, c, &p->identity);
	return true;
}

/* A node that distrusts this MDM hangs up right after the handshake, without a request. */
void shell_note_closed(const struct shell_peer *p)
{
	struct mdm_restoration *r = p->sh->svc ? p->sh->svc->restoration : NULL;
	const struct ash_tls *tls = r ? ash_ctl_peer_tls(p->peer) : NULL;
	struct ash_identity claim;

	if (tls && (!p->verified || p->untrusted) &&
	    ash_tls_verify(tls, p->sh->security->own, &claim) == -EKEYREJECTED &&
	    !ash_tls_peer_claim(tls, &claim))
		restore_note_refused(r, &claim);
}

/* Repeated only when the authorities have changed. */
static struct ash_error verify_certificate(struct shell_peer *p)
{
	const struct ash_credentials *own = p->sh->security->own;
	const struct ash_tls *tls = ash_ctl_peer_tls(p->peer);

	if (tls && (!p->verified || p->verified_epoch != own->epoch))
		p->untrusted = ash_tls_verify(tls, own, &p->identity) == -EKEYREJECTED &&
			       !identify_by_key(p, tls);
	p->verified = true;
	p->verified_epoch = own->epoch;
	if (p->untrusted)
		return ash_error_make(
			ASH_E_DENIED,
			"the certificate is not from this cluster's current CA; log in or "
			"enrol again");
	return ash_error_ok();
}

/* The leader revokes a removed SDS or SDC only on its next pass. */
static bool is_removed(const struct mdm_state *st, const Pb__Credential *c)
{
	return c->attached && mdm_security_mode(st) && !mdm_credential_object(st, c);
}

static struct ash_error check_enrolled(const struct mdm_shell *sh, const struct ash_identity *peer)
{
	const Pb__Credential *c = mdm_credential_by_key(sh->st, peer->key);
	const char *kind = ash_identity_kind_name(peer->kind);

	if (!peer->kind || peer->kind == ASH_ID_USER)
		return ash_error_ok();
	/* A backup lacks later enrolments. A restoring service only listens to these nodes. */
	if (!c && sh->svc && sh->svc->restoration &&
	    (peer->kind == ASH_ID_SDS || peer->kind == ASH_ID_SDC))
		return ash_error_ok();
	if (peer->kind == ASH_ID_MDM
		    ? shell_admit_member((void *)sh, peer, 0)
		    : c && !c->revoked && c->kind == peer->kind && !is_removed(sh->st, c))
		return ash_error_ok();
	return ash_error_because(
		c ? ASH_CAUSE_REVOKED : ASH_CAUSE_OTHER,
		ash_error_make(ASH_E_DENIED,
			       "the credentials of %s \"%s\" are %s; enrol again with a token from"
			       " `ashlar token create --kind %s --name %s`",
			       kind, peer->name, c ? "revoked" : "unknown", kind, peer->name));
}

static bool is_on_this_host(const struct shell_peer *p)
{
	struct ash_endpoint from;
	struct ash_error err;

	return !ash_endpoint_parse_numeric(ash_ctl_peer_name(p->peer), 0, &from, &err) &&
	       (ash_endpoint_is_loopback(&from) ||
		!memcmp(from.ip, p->sh->opts.listen.ip, sizeof(from.ip)));
}

/* Either can read the state directory anyway. */
static bool is_root_or_own_user(struct shell_peer *p)
{
	int64_t uid;

	if (p->privileged || !is_on_this_host(p))
		return p->privileged;
	uid = ash_ctl_peer_uid(p->peer);
	p->privileged = uid == 0 || uid == geteuid();
	return p->privileged;
}

/* A cluster that is in service may be made permissive again. */
static bool awaits_security(const struct mdm_shell *sh)
{
	return sh->opts.await_secure &&
	       mdm_security_mode(sh->st) != PB__SECURITY_MODE__SECURITY_ENFORCED &&
	       !(sh->security->own->epoch && sh->st->table[PB__KIND__KIND_SDS].count);
}

static struct ash_error check_peer(struct shell_peer *p)
{
	const struct mdm_shell *sh = p->sh;
	uint64_t revision = mdm_security(sh->st)->revision;
	struct ash_error err = verify_certificate(p);

	if (ash_failed(&err))
		return err;
	/* Without the current mode, roles and revocations, only a certificate can be judged. */
	if (p->identity.kind != ASH_ID_MDM && sh->security->own->epoch &&
	    (!p->session || !shell_security_is_current(sh)))
		return ash_error_make(
			ASH_E_NOT_LEADER,
			"MDM \"%s\" has not been in a quorum since it started, and until "
			"then serves only root on an MDM host",
			sh->name);
	if (!p->identity.kind && awaits_security(sh) && !is_root_or_own_user(p))
		return ash_error_make(
			ASH_E_DENIED,
			"MDM \"%s\" runs with --await-secure, and serves only root on its own "
			"host until security is enforced or it has used a join token",
			sh->name);
	if (revision && p->checked_revision == revision)
		return err;
	err = check_enrolled(sh, &p->identity);
	if (!ash_failed(&err))
		p->checked_revision = revision;
	return err;
}

static void peer_ip(const struct shell_peer *p, char ret_ip[MDM_IP_TEXT])
{
	const char *from = ash_ctl_peer_name(p->peer);
	const char *ip = from + (*from == '[');

	snprintf(ret_ip, MDM_IP_TEXT, "%.*s", (int)strcspn(ip, ip == from ? ":" : "]"), ip);
}

static bool has_exception(const struct shell_peer *p)
{
	const Pb__Access *access = mdm_access(p->sh->st);
	char ip[MDM_IP_TEXT];

	peer_ip(p, ip);
	for (size_t i = 0; i < access->n_exceptions; i++)
		if (!strcmp(access->exceptions[i]->address, ip))
			return true;
	return false;
}

static void audit_refusal(const struct shell_peer *p, const struct ash_error *err)
{
	struct mdm_principal by = {.kind = p->identity.kind};

	if (!p->sh->svc || err->code != ASH_E_DENIED)
		return;
	snprintf(by.name, sizeof(by.name), "%s", p->identity.name);
	peer_ip(p, by.source);
	audit_local(p->sh->svc, &by, "authenticate", true, err->message);
}

static void set_limits(struct shell_peer *p)
{
	const struct mdm_shell *sh = p->sh;
	bool enforced = mdm_security_mode(sh->st) == PB__SECURITY_MODE__SECURITY_ENFORCED;
	bool pending = ash_identity_is_agent(p->identity.kind) &&
		       !mdm_agent_is_active(sh->st, mdm_agent_by_key(sh->st, p->identity.key));

	ash_ctl_peer_restrict(p->peer,
			      pending || (enforced && !p->identity.kind && !has_exception(p)));
}

static void close_peer(struct shell_peer *p)
{
	p->closing = true;
	ash_ctl_peer_close(p->peer);
}

/* A call that began before its CA was retired still gets its reply. */
static bool may_await_reply(const struct shell_peer *p)
{
	return p->untrusted && p->session && mdm_session_only_awaits_reply(p->session);
}

bool shell_authenticate(struct mdm_shell *sh, struct shell_peer *p, const Pb__Request *req)
{
	bool first = !p->verified;
	struct ash_error err = check_peer(p);

	/* The state holds the CA key shortly before the mode leaves "open". */
	if (req->r_case == PB__REQUEST__R_BACKUP && mdm_security(sh->st)->epoch &&
	    !mdm_security_mode(sh->st) && p->identity.kind != ASH_ID_MDM)
		err = ash_error_make(
			ASH_E_DENIED,
			"security is being enabled; run the backup as root on an MDM host");
	/* A ping needs only its TCP acknowledgement. */
	if (req->r_case == PB__REQUEST__R_PING && may_await_reply(p))
		return false;
	/* A CA was retired since the handshake: the peer reconnects, reloads and resends. */
	if (p->untrusted && !first)
		err.code = ASH_E_NOT_LEADER;
	if (ash_failed(&err)) {
		audit_refusal(p, &err);
		shell_reply_error(p, req->id, &err);
		if (first || p->untrusted)
			close_peer(p);
		return false;
	}
	if (first && p->session)
		mdm_session_identify(p->session, &p->identity, ash_ctl_peer_tls(p->peer) != NULL);
	if (first)
		set_limits(p);
	return true;
}

void shell_recheck_peers(struct mdm_shell *sh)
{
	unsigned verifications = 0;

	if (!sh->security->own->epoch || sh->recovery)
		return;
	ash_list_each(it, &sh->peers) {
		struct shell_peer *p = ash_container_of(it, struct shell_peer, node);

		if (!p->verified || p->closing)
			continue;
		if (p->verified_epoch != sh->security->own->epoch &&
		    ++verifications > VERIFICATIONS_PER_TICK)
			return;
		if (!check_peer(p).code)
			set_limits(p);
		else if (!may_await_reply(p))
			close_peer(p);
	}
}

void shell_reply(struct shell_peer *p, const Pb__Reply *reply)
{
	const struct ash_credentials *own = p->sh->security->own;
	const struct ash_der *cert = &own->own.certificate;
	Pb__Reply extended = *reply;
	Pb__HelloReply hello;

	if (reply->r_case == PB__REPLY__R_HELLO) {
		hello = *reply->hello;
		hello.trust_epoch = own->epoch;
		if (!mdm_security_mode(p->sh->st))
			hello.certificate =
				(ProtobufCBinaryData){cert->bytes, (uint8_t *)cert->data};
		extended.hello = &hello;
	}
	ash_ctl_peer_reply(p->peer, &extended);
}
