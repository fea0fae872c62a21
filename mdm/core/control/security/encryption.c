// SPDX-License-Identifier: MIT
/*
 * Finds the senders that cannot encrypt. No one source knows them all: a client's session with the
 * leader tells of an idle one, its last open of an offline one, and the SDSs' reports of a sender
 * that has connections but no session.
 */
#include "mdm/core/control/security/encryption.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/base/clean.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/reasons.h"
#include "mdm/core/state/security/data_keys.h"

#define OBSTACLE(name) PB__ENCRYPTION_OBSTACLE__OBSTACLE_##name
#define SEE_LOG "look for event=cannot_encrypt in its log"
#define NAMES_BYTES 200

enum fact {
	MAPPED = 1 << 0,
	OPEN_UNPROVEN = 1 << 1, /* some mapping was last opened without can_encrypt */
	CONNECTED = 1 << 2,
	SESSION_UNSUPPORTED = 1 << 3,
	SESSION_KEYLESS = 1 << 4,
	SEEN_UNABLE = 1 << 5,
	SEEN_PLAINTEXT = 1 << 6,
	SEEN_REFUSED = 1 << 7,
	OPEN_PROVEN = 1 << 8,
};

/* A list for a message. Names that do not fit are counted. */
struct names {
	char text[NAMES_BYTES + 32];
	size_t count, listed, used;
};

static void add_name(struct names *list, const char *noun, const char *name)
{
	size_t room = sizeof(list->text) - list->used;

	if (list->count++ == list->listed &&
	    list->used + strlen(noun) + strlen(name) + 5 < NAMES_BYTES)
		list->used += (size_t)snprintf(list->text + list->used, room, "%s%s \"%s\"",
					       list->listed++ ? ", " : "", noun, name);
	else
		snprintf(list->text + list->used, room, " and %zu more",
			 list->count - list->listed);
}

/* ---------------------------------------------------------------- senders */

bool encryption_is_supported(const struct mdm_session *s)
{
	return (s->features & ASH_GATE_ENCRYPTION) && s->tls;
}

static const Pb__DataAuthReport *report_of(const struct mdm_service *svc, const Pb__Sds *sds)
{
	const struct svc_sds *known = sds->up ? ash_htab_get(&svc->sdss, sds->id) : NULL;

	return known && known->data_auth && known->data_auth->encryption ? known->data_auth : NULL;
}

static unsigned facts_of(const struct ash_htab *facts, uint64_t id)
{
	return (unsigned)(uintptr_t)ash_htab_get(facts, id);
}

static void note(struct ash_htab *facts, uint64_t id, unsigned fact)
{
	/* NOLINTNEXTLINE(performance-no-int-to-ptr) */
	if (id && ash_htab_put(facts, id, (void *)(uintptr_t)(facts_of(facts, id) | fact)))
		abort();
}

static void note_report(struct ash_htab *facts, const Pb__EncryptionReport *report)
{
	for (size_t i = 0; i < report->n_unable; i++)
		note(facts, report->unable[i], SEEN_UNABLE);
	for (size_t i = 0; i < report->n_plaintext; i++)
		note(facts, report->plaintext[i], SEEN_PLAINTEXT);
	for (size_t i = 0; i < report->n_refused; i++)
		note(facts, report->refused[i], SEEN_REFUSED);
}

static unsigned fact_of_open(const Pb__Mapping *m)
{
	if (m->can_encrypt)
		return OPEN_PROVEN;
	return m->epoch == m->created ? 0 : OPEN_UNPROVEN;
}

static void collect_facts(const struct mdm_service *svc, struct ash_htab *facts)
{
	MDM_EACH(svc->st, PB__KIND__KIND_MAPPING, Pb__Mapping, m)
		note(facts, m->sdc, MAPPED | fact_of_open(m));
	ash_list_each(it, &svc->sessions) {
		const struct mdm_session *s = ash_container_of(it, struct mdm_session, node);

		note(facts, s->sdc,
		     CONNECTED | (s->features & ASH_GATE_ENCRYPTION ? 0 : SESSION_UNSUPPORTED) |
			     (s->tls ? 0 : SESSION_KEYLESS));
	}
	MDM_EACH(svc->st, PB__KIND__KIND_SDS, Pb__Sds, sds)
		if (report_of(svc, sds))
			note_report(facts, report_of(svc, sds)->encryption);
}

/*
 * A running client counts even without volumes: it may be a standby, or get them at any time.
 * A revoked one has lost its I/O already.
 */
static Pb__EncryptionObstacle obstacle_of(const struct mdm_state *st, uint64_t id, unsigned facts)
{
	if (mdm_data_is_revoked(st, id))
		return OBSTACLE(NONE);
	if (facts & SESSION_KEYLESS)
		return OBSTACLE(NO_KEYS);
	if ((facts & SESSION_UNSUPPORTED) ||
	    ((facts & (SEEN_UNABLE | SEEN_REFUSED)) && ((facts & MAPPED) || mdm_sds(st, id))))
		return OBSTACLE(UNSUPPORTED);
	if ((facts & (MAPPED | CONNECTED)) != MAPPED)
		return OBSTACLE(NONE);
	return (facts & (OPEN_PROVEN | OPEN_UNPROVEN)) == OPEN_PROVEN ? OBSTACLE(NONE)
								      : OBSTACLE(UNKNOWN);
}

static const char *noun_of(const Pb__EncryptionSender *sender)
{
	return sender->is_sds ? "SDS" : "SDC";
}

static const char *obstacle_text(const Pb__EncryptionSender *sender)
{
	if (sender->is_sds)
		return "cannot encrypt; " SEE_LOG;
	if (sender->obstacle == OBSTACLE(NO_KEYS))
		return "has no credentials; enrol it";
	if (sender->obstacle == OBSTACLE(UNKNOWN))
		return "has mapped volumes, is offline and is not known to support encryption; "
		       "start its client, or open each of its volumes once";
	return "cannot encrypt; upgrade and restart its clients, and reload its kernel module; if "
	       "they are current, " SEE_LOG;
}

static void add_sender(Pb__EncryptionStatus *status, const struct mdm_state *st, uint64_t id,
		       unsigned facts)
{
	Pb__EncryptionSender sender = PB__ENCRYPTION_SENDER__INIT;
	const Pb__Sdc *sdc = mdm_sdc(st, id);

	sender.id = id;
	sender.is_sds = !sdc;
	sender.name = sdc ? sdc->name : mdm_sds(st, id)->name;
	sender.obstacle = obstacle_of(st, id, facts);
	sender.excepted = sdc && sdc->plaintext_allowed;
	sender.plaintext = !sender.excepted && st->system->encryption && (facts & SEEN_PLAINTEXT);
	sender.refused = !sender.excepted && (facts & SEEN_REFUSED);
	/* An SDS that cannot encrypt gives its connections up before a peer can refuse them. */
	sender.refused |= sender.is_sds && sender.obstacle && !st->system->trust_rdma &&
			  mdm_encryption_in_force(st) == MDM_ENCRYPTION(REQUIRED);
	if (!sender.obstacle && !sender.excepted && !sender.plaintext && !sender.refused)
		return;
	status->senders = mdm_list_grow(status->senders, status->n_senders);
	status->senders[status->n_senders++] = ash_pb_clone(&sender);
	if (sender.obstacle && !sender.excepted)
		mdm_security_note(&status->blockers, &status->n_blockers, "%s \"%s\" %s",
				  noun_of(&sender), sender.name, obstacle_text(&sender));
}

static void add_sds(Pb__EncryptionStatus *status, const struct mdm_service *svc, const Pb__Sds *sds)
{
	const Pb__DataAuthReport *report = report_of(svc, sds);
	uint64_t version = svc->st->system->encryption_version;
	Pb__EncryptionSds row = PB__ENCRYPTION_SDS__INIT;

	row.id = sds->id;
	row.name = sds->name;
	row.up = sds->up;
	row.confirmed = report && report->version >= version;
	row.counters = report ? report->encryption->counters : NULL;
	status->sdss = mdm_list_grow(status->sdss, status->n_sdss);
	status->sdss[status->n_sdss++] = ash_pb_clone(&row);
	if (sds->up && !row.confirmed && version && mdm_security_mode(svc->st))
		mdm_security_note(&status->pending, &status->n_pending,
				  "SDS \"%s\" has not confirmed the encryption settings",
				  sds->name);
}

/* Its SDCs exist only during transfers, so it can neither be found by them nor get an exception. */
static bool is_old_sdr(const struct mdm_service *svc, const Pb__Credential *credential)
{
	if (credential->kind != ASH_ID_SDR || credential->key.len != ASH_KEY_BYTES)
		return false;
	ash_list_each(it, &svc->sessions) {
		const struct mdm_session *s = ash_container_of(it, struct mdm_session, node);

		if (s->role != SVC_NOBODY && !(s->features & ASH_GATE_ENCRYPTION) &&
		    !memcmp(s->identity.key, credential->key.data, ASH_KEY_BYTES))
			return true;
	}
	return false;
}

/* Fills @facts. Free the result with ash_pb_free(). */
static Pb__EncryptionStatus *collect(const struct mdm_service *svc, struct ash_htab *facts)
{
	Pb__EncryptionStatus *status =
		ash_pb_clone(&(Pb__EncryptionStatus)PB__ENCRYPTION_STATUS__INIT);
	const struct mdm_state *st = svc->st;
	const Pb__Security *security = mdm_security(st);

	status->policy = st->system->encryption;
	status->trust_rdma = st->system->trust_rdma;
	collect_facts(svc, facts);
	MDM_EACH(st, PB__KIND__KIND_SDS, Pb__Sds, sds) {
		add_sds(status, svc, sds);
		add_sender(status, st, sds->id, facts_of(facts, sds->id));
	}
	MDM_EACH(st, PB__KIND__KIND_SDC, Pb__Sdc, sdc)
		add_sender(status, st, sdc->id, facts_of(facts, sdc->id));
	for (size_t i = 0; i < security->n_credentials; i++)
		if (is_old_sdr(svc, security->credentials[i]))
			mdm_security_note(
				&status->blockers, &status->n_blockers,
				"replication daemon \"%s\" cannot encrypt; upgrade it, or " SEE_LOG,
				security->credentials[i]->name);
	return status;
}

/* ---------------------------------------------------------------- admission */

struct ash_error encryption_check_open(const struct mdm_session *s)
{
	const struct mdm_state *st = s->svc->st;
	const Pb__Sdc *sdc = mdm_sdc(st, s->sdc);

	/* The MDM cannot tell whether the client will use the trusted fabric. */
	if (mdm_encryption_in_force(st) != MDM_ENCRYPTION(REQUIRED) || st->system->trust_rdma ||
	    !sdc || sdc->plaintext_allowed || encryption_is_supported(s))
		return ash_error_ok();
	if (sdc->temporary)
		return ash_error_make(
			ASH_E_STATE,
			"the cluster requires encryption, and this program or its host does not support it; upgrade it, or " SEE_LOG);
	return ash_error_make(ASH_E_STATE,
			      "the cluster requires encryption, and this client %s, or run "
			      "`ashlar security encrypt --except %s`",
			      s->tls ? "or its host does not support it; upgrade it, " SEE_LOG
				     : "has no credentials; enrol it",
			      sdc->name);
}

static bool is_newly_cut_off(const struct mdm_state *st, const Pb__CmdEncryption *change,
			     const Pb__EncryptionSender *sender)
{
	const Pb__Sdc *sdc = mdm_sdc(st, sender->id);

	if (!sender->obstacle || (sdc && mdm_encryption_excepts(change, sdc)))
		return false;
	return st->system->encryption != MDM_ENCRYPTION(REQUIRED) || sender->excepted ||
	       (st->system->trust_rdma && change->trust_rdma == PB__TOGGLE__TOGGLE_OFF);
}

/* Return: whether there are any. */
static bool add_old_sdrs(const struct mdm_service *svc, struct names *cut)
{
	const Pb__Security *security = mdm_security(svc->st);
	size_t before = cut->count;

	for (size_t i = 0; i < security->n_credentials; i++)
		if (svc->st->system->encryption != MDM_ENCRYPTION(REQUIRED) &&
		    is_old_sdr(svc, security->credentials[i]))
			add_name(cut, "replication daemon", security->credentials[i]->name);
	return cut->count > before;
}

static struct ash_error check_reported(const struct mdm_service *svc)
{
	MDM_EACH(svc->st, PB__KIND__KIND_SDS, Pb__Sds, sds)
		if (sds->up && !report_of(svc, sds))
			return ash_error_make(ASH_E_STATE,
					      "SDS \"%s\" has not reported its connections to the "
					      "MDM leader yet; try again in a moment",
					      sds->name);
	return ash_error_ok();
}

struct ash_error encryption_check_change(const struct svc_call *call, bool *ret_wait)
{
	const Pb__CmdEncryption *change = call->cmd->encryption;
	const struct mdm_state *st = call->svc->st;
	struct ash_htab facts = {0};
	Pb__EncryptionStatus *status;
	struct names cut = {0};
	struct ash_error err;
	bool certain = false;

	if (change->force || mdm_security_mode(st) != PB__SECURITY_MODE__SECURITY_ENFORCED ||
	    (change->has_policy ? change->policy : st->system->encryption) !=
		    MDM_ENCRYPTION(REQUIRED))
		return ash_error_ok();
	err = check_reported(call->svc);
	if (ash_failed(&err)) {
		*ret_wait = true;
		return err;
	}
	status = collect(call->svc, &facts);
	for (size_t i = 0; i < status->n_senders; i++) {
		const Pb__EncryptionSender *sender = status->senders[i];
		unsigned known = facts_of(&facts, sender->id);

		if (!is_newly_cut_off(st, change, sender))
			continue;
		add_name(&cut, noun_of(sender), sender->name);
		certain |=
			!(known & SEEN_UNABLE) || (known & (SESSION_UNSUPPORTED | SESSION_KEYLESS));
	}
	ash_pb_free(status);
	ash_htab_done(&facts);
	certain |= add_old_sdrs(call->svc, &cut);
	if (!cut.count)
		return ash_error_ok();
	*ret_wait = !certain; /* the reports may be of a client that was just replaced */
	return ash_error_make(
		ASH_E_STATE,
		"requiring encryption would cut off %s; `ashlar security status` says "
		"why. Upgrade or start them, admit clients with --except NAME, or cut "
		"them off with --force",
		cut.text);
}

/* ---------------------------------------------------------------- status */

void encryption_status(struct mdm_service *svc, Pb__SecurityStatus *status)
{
	struct ash_htab facts = {0};

	if (!mdm_gate_enabled(svc->st, ASH_GATE_ENCRYPTION))
		return;
	status->encryption = collect(svc, &facts);
	ash_htab_done(&facts);
	if (status->mode != PB__SECURITY_MODE__SECURITY_PERMISSIVE ||
	    status->encryption->policy != MDM_ENCRYPTION(REQUIRED))
		return;
	for (size_t i = 0; i < status->encryption->n_blockers; i++)
		mdm_security_note(&status->blockers, &status->n_blockers,
				  "encryption is required, but %s",
				  status->encryption->blockers[i]);
}

bool encryption_refuses_sds(const struct mdm_service *svc, uint64_t sds)
{
	struct ash_htab facts = {0};
	Pb__EncryptionStatus *status;
	bool refused = false;

	if (!svc->st->system->encryption)
		return false;
	status = collect(svc, &facts);
	for (size_t i = 0; i < status->n_senders; i++)
		refused |= status->senders[i]->id == sds && status->senders[i]->refused;
	ash_pb_free(status);
	ash_htab_done(&facts);
	return refused;
}

static void encryption_health(struct mdm_service *svc, Pb__QueryReply *reply)
{
	struct names plaintext = {0}, refused = {0};
	struct ash_htab facts = {0};
	Pb__EncryptionStatus *status;

	if (!svc->st->system || !svc->st->system->encryption)
		return;
	if (mdm_security_mode(svc->st) != PB__SECURITY_MODE__SECURITY_ENFORCED)
		mdm_reason_add(
			reply, MDM_WARNING, "ENCRYPTION_INACTIVE", NULL, NULL,
			"encryption in transit is %s, but that is not in force until security "
			"is enforced again; see `ashlar security status`",
			ash_encryption_name(svc->st->system->encryption));
	if (!svc_serves(svc))
		return;
	status = collect(svc, &facts);
	for (size_t i = 0; i < status->n_senders; i++) {
		const Pb__EncryptionSender *sender = status->senders[i];

		if (sender->plaintext)
			add_name(&plaintext, noun_of(sender), sender->name);
		if (sender->refused)
			add_name(&refused, noun_of(sender), sender->name);
	}
	if (plaintext.count)
		mdm_reason_add(reply, MDM_WARNING, "PLAINTEXT_CONNECTIONS", NULL, NULL,
			       "the data of %s is not encrypted; see `ashlar security status`",
			       plaintext.text);
	if (refused.count)
		mdm_reason_add(reply, MDM_WARNING, "PLAINTEXT_REFUSED", NULL, NULL,
			       "the I/O of %s is refused because encryption is required; see "
			       "`ashlar security status`",
			       refused.text);
	ash_pb_free(status);
	ash_htab_done(&facts);
}

const struct controller encryption_controller = {
	.report = encryption_health,
};
