// SPDX-License-Identifier: MIT
/*
 * An MDM issues its own certificate from the replicated CA. It stores the result before it
 * confirms a trust epoch, because after a restart it needs TLS before it can replay its log.
 */
#include "mdm/shell/security.h"

#include <stdio.h>

#include "common/base/clean.h"
#include "common/base/log.h"
#include "common/io/host/endpoint.h"
#include "common/io/host/state_file.h"
#include "common/tls/mdm_backup.h"

#define TICK_S 0.25
#define REFRESH_MS 1000
#define SECURED_FILE "secured"

/* ------------------------------------------------------------ the port */

static void random_bytes(struct mdm_port *port, void *buf, size_t bytes)
{
	ash_crypto_random(buf, bytes);
}

Pb__Authority *shell_new_authority(struct mdm_port *port)
{
	Pb__Authority ca = PB__AUTHORITY__INIT;
	struct ash_key_pair pair;

	ash_cert_generate(NULL, &pair);
	ca.certificate = (ProtobufCBinaryData){pair.certificate.bytes, pair.certificate.data};
	ca.private_key = (ProtobufCBinaryData){pair.private_key.bytes, pair.private_key.data};
	return ash_pb_clone(&ca);
}

static Pb__Grant *make_grant(const struct mdm_state *st, const struct ash_der *cert)
{
	const Pb__Security *sec = mdm_security(st);
	ash_auto_free ProtobufCBinaryData *authorities =
		ash_xcalloc(sec->n_authorities + 1, sizeof(*authorities));
	Pb__Grant grant = PB__GRANT__INIT;

	for (size_t i = 0; i < sec->n_authorities; i++)
		authorities[i] = sec->authorities[i]->certificate;
	grant.certificate = (ProtobufCBinaryData){cert->bytes, (uint8_t *)cert->data};
	grant.authorities = authorities;
	grant.n_authorities = sec->n_authorities;
	grant.epoch = sec->epoch;
	return ash_pb_clone(&grant);
}

static bool load_signer(const struct mdm_state *st, enum ash_identity_kind kind,
			struct ash_key_pair *ret_ca)
{
	const Pb__Authority *ca = mdm_security_signer(st, kind);

	return ca &&
	       !ash_der_set(&ret_ca->certificate, ca->certificate.data, ca->certificate.len) &&
	       !ash_der_set(&ret_ca->private_key, ca->private_key.data, ca->private_key.len);
}

static Pb__Grant *certify(struct mdm_port *port, const struct ash_identity *identity)
{
	const struct mdm_shell *sh = port->shell;
	struct ash_key_pair ca;
	struct ash_der cert;

	if (!load_signer(sh->st, identity->kind, &ca) || ash_cert_issue(&ca, identity, &cert))
		return NULL;
	return make_grant(sh->st, &cert);
}

/* ------------------------------------------------------------ own credentials */

bool shell_security_is_current(const struct mdm_shell *sh)
{
	const Pb__Security *sec = mdm_security(sh->st);

	return sec->epoch >= sh->security->own->epoch &&
	       sec->revision >= sh->security->own->revision;
}

void shell_security_set_links(struct mdm_shell *sh)
{
	const struct ash_credentials *own = sh->security->own;
	struct mdm_raft_tls tls = {.own = own, .admit = shell_admit_member};

	tls.dial = own->epoch && own->phase != PB__TRUST_PHASE__TRUST_PIN;
	tls.require =
		sh->opts.await_secure || (tls.dial && own->phase != PB__TRUST_PHASE__TRUST_LINK);
	if (sh->raft)
		mdm_raft_set_tls(sh->raft, &tls);
}

/* The newest suffice: each one started a rotation, which invalidates the certificate. */
static void copy_revoked_members(const Pb__Security *sec, struct ash_credentials *own)
{
	own->revoked_count = 0;
	for (size_t i = sec->n_credentials; i-- > 0 && own->revoked_count < ASH_REVOKED_MAX;) {
		const Pb__Credential *c = sec->credentials[i];

		if (c->kind == ASH_ID_MDM && c->revoked && c->key.len == ASH_KEY_BYTES)
			memcpy(own->revoked[own->revoked_count++], c->key.data, ASH_KEY_BYTES);
	}
}

static struct ash_error derive_credentials(const struct mdm_state *st, struct ash_credentials *own)
{
	const Pb__Security *sec = mdm_security(st);
	struct ash_der cert = own->own.certificate;
	struct ash_key_pair ca;
	struct ash_error err;
	Pb__Grant *grant;

	if (load_signer(st, ASH_ID_MDM, &ca) && !ash_cert_is_trusted(&cert, &ca.certificate) &&
	    ash_cert_issue(&ca, &own->identity, &cert))
		return ash_error_make(ASH_E_INTERNAL, "the cluster CA is unusable");
	grant = make_grant(st, &cert);
	err = ash_credentials_accept(own, grant);
	ash_pb_free(grant);
	if (ash_failed(&err))
		return err;
	own->revision = sec->revision;
	own->phase = sec->phase;
	copy_revoked_members(sec, own);
	return err;
}

static void on_confirmed(void *arg, const struct ash_error *err)
{
	((struct shell_security *)arg)->confirming = false;
}

static void confirm_epoch(struct mdm_shell *sh)
{
	struct shell_security *s = sh->security;
	const Pb__Credential *c = mdm_credential_by_key(sh->st, s->own->identity.key);
	const Pb__MdmMember *leader = mdm_find(sh->st, PB__KIND__KIND_MDM, sh->leader);

	/* Greetings end without a callback when the log is reopened. */
	if (s->confirming && !ash_list_empty(&sh->greetings))
		return;
	if (!leader || !s->own->epoch || sh->recovery || !shell_security_is_current(sh))
		return;
	s->confirming = c ? !c->revoked && c->epoch < s->own->epoch : sh->leads;
	if (s->confirming)
		shell_confirm_epoch(sh, leader, s->own->epoch, on_confirmed, s);
}

/* A second file, so that losing the credentials does not reopen the MDM. */
static bool is_marked_secured(const struct mdm_shell *sh)
{
	const struct ash_state_dir dir = {.path = sh->state_dir, .flag = "--state-dir"};
	char text[1];

	return ash_state_read(&dir, SECURED_FILE, text, sizeof(text)).code != ASH_E_NOT_FOUND;
}

static struct ash_error store_credentials(const struct mdm_shell *sh)
{
	const struct ash_state_dir dir = {.path = sh->state_dir, .flag = "--state-dir"};
	struct ash_error err = ash_credentials_save(sh->security->own, sh->security->holder.path);

	if (ash_failed(&err) || !mdm_security_mode(sh->st) || is_marked_secured(sh))
		return err;
	return ash_state_write(&dir, SECURED_FILE, "");
}

void shell_security_update(struct mdm_shell *sh)
{
	uint64_t revision = mdm_security(sh->st)->revision;
	struct shell_security *s = sh->security;
	struct ash_error err;

	if (revision == s->own->revision || revision == s->rejected_revision ||
	    !shell_security_is_current(sh))
		return;
	err = derive_credentials(sh->st, s->own);
	if (ash_failed(&err)) {
		s->rejected_revision = revision;
		ash_log(ASH_LOG_ERROR,
			"event=credentials_failed why=\"%s\" note=\"run `ashlar security "
			"enable` again\"",
			err.message);
		return;
	}
	err = store_credentials(sh);
	if (ash_failed(&err)) {
		ash_log(ASH_LOG_ERROR, "event=credentials_failed why=\"%s\" note=\"exiting\"",
			err.message);
		shell_fail(sh);
		return;
	}
	shell_security_set_links(sh);
	ev_timer_again(sh->loop, &s->tick); /* a revoked client first gets its notice */
	confirm_epoch(sh);
}

/* Before it joins, an MDM enrols and renews like any other node. It may block: it serves nobody. */
static void refresh_unjoined(struct mdm_shell *sh)
{
	struct shell_security *s = sh->security;
	struct ash_credentials *next;
	struct ash_token token;
	struct ash_error err;

	if (sh->who.id || sh->st->system || sh->port.now_ns(&sh->port) < s->next_refresh_ns)
		return;
	err = ash_holder_token(&s->holder, &token);
	if (!ash_failed(&err))
		err = ash_holder_enrol(&s->holder, &token);
	s->next_refresh_ns = sh->port.now_ns(&sh->port) + REFRESH_MS * 1000000ull;
	if (err.code == ASH_E_NOT_FOUND)
		return;
	if (ash_failed(&err) && strcmp(err.message, s->refresh_err.message) != 0)
		ash_log(ASH_LOG_WARN, "event=credentials_failed why=\"%s\"", err.message);
	s->refresh_err = err;
	next = ash_holder_load(&s->holder, &err);
	if (next)
		*s->own = *next;
	ash_credentials_free(next);
}

static void on_tick(struct ev_loop *loop, ev_timer *timer, int events)
{
	struct mdm_shell *sh = timer->data;
	uint64_t revision = sh->security->own->revision;

	/* A revocation in this very iteration of the loop has not been pushed yet. */
	shell_security_update(sh);
	if (sh->security->own->revision != revision)
		return;
	refresh_unjoined(sh);
	confirm_epoch(sh);
	shell_recheck_peers(sh);
}

static void log_open(const struct mdm_shell *sh)
{
	const struct ash_der *cert = &sh->security->own->own.certificate;
	char text[ASH_FINGERPRINT_TEXT];

	ash_log(ASH_LOG_NOTICE, "event=security_open fingerprint=%s",
		ash_cert_fingerprint(cert->data, cert->bytes, text));
	if (!sh->opts.await_secure && (!ash_endpoint_is_loopback(&sh->opts.listen) ||
				       !ash_endpoint_is_loopback(&sh->opts.raft)))
		ash_log(ASH_LOG_WARN,
			"event=no_authentication listen=%s raft=%s note=\"anyone who can "
			"reach these addresses can manage the system until security is "
			"enforced\"",
			sh->listen_text, sh->raft_text);
}

struct ash_error shell_security_open(struct mdm_shell *sh)
{
	struct ash_mgmt_opts opts = {.mdms = "", .kind = ASH_ID_MDM, .state_dir = sh->state_dir};
	struct shell_security *s = sh->security = ash_xcalloc(1, sizeof(*s));
	struct ash_error err;

	sh->port.random_bytes = random_bytes;
	sh->port.sha256 = ash_crypto_sha256;
	sh->port.new_authority = shell_new_authority;
	sh->port.certify = certify;
	sh->port.pack_backup = ash_mdm_backup_pack;
	memcpy(opts.uuid, sh->who.uuid, 16);
	snprintf(opts.name, sizeof(opts.name), "%s", sh->name);
	ash_holder_init(&s->holder, &opts);
	s->own = ash_credentials_load(s->holder.path, &err);
	if (err.code == ASH_E_NOT_FOUND)
		s->own = ash_credentials_self_signed(&s->holder.identity);
	if (!s->own)
		return err;
	if (!s->own->epoch && sh->who.id && is_marked_secured(sh)) {
		s->own->epoch = 1; /* requires TLS, and trusts nobody until the state has a CA */
		ash_log(ASH_LOG_ERROR,
			"event=credentials_failed why=\"%s\" note=\"restore the file, or "
			"use `ashlar mdm replace`\"",
			err.message);
	}
	refresh_unjoined(sh);
	if (!s->own->epoch)
		log_open(sh);
	ev_timer_init(&s->tick, on_tick, TICK_S, TICK_S);
	s->tick.data = sh;
	ev_timer_start(sh->loop, &s->tick);
	return ash_error_ok();
}

void shell_security_close(struct mdm_shell *sh)
{
	if (!sh->security)
		return;
	ev_timer_stop(sh->loop, &sh->security->tick);
	ash_credentials_free(sh->security->own);
	free(sh->security);
}
