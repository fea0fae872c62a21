// SPDX-License-Identifier: MIT
/*
 * A connection is encrypted if either end's policy asks for it, so the ends need not change their
 * policies at the same time. Only a sender that cannot encrypt is ever refused.
 */
#include <errno.h>

#include "sds/core/net/net.h"

#define RECENT_NS (10 * SEC) /* a client whose I/O waits tries again much sooner */
#define REPLACE_NS SEC
#define TLS_ABLE (ASH_FEATURE_TLS | ASH_FEATURE_KERNEL_TLS)

static const Pb__DataKeys *settings_of(const struct sds *s)
{
	static const Pb__DataKeys none = PB__DATA_KEYS__INIT;
	const Pb__DataKeys *keys = s->network->auth.keyring.keys;

	return keys ? keys : &none;
}

static bool is_trusted(const struct sds *s, const struct sds_claim *claim)
{
	return settings_of(s)->trust_rdma && claim->transport == ASH_TRANSPORT_RDMA;
}

static unsigned policy_for(const struct sds *s, const struct sds_claim *claim)
{
	return is_trusted(s, claim) || claim_is_probe(claim) ? ASH_ENCRYPTION_OFF
							     : settings_of(s)->encryption;
}

static bool is_excepted(const struct sds *s, const struct sds_claim *claim)
{
	return claim->hello.sender_kind == ASH_SENDER_SDC &&
	       ash_keyring_allows_plaintext(&s->network->auth.keyring, claim->hello.sender);
}

bool encryption_selected(const struct sds *s, const struct sds_claim *claim)
{
	uint64_t features = claim->hello.features;

	if (!claim->generation || !(features & ASH_FEATURE_TLS) || !s->port->net->ops->encrypt)
		return false;
	return (features & ASH_FEATURE_ENCRYPT) || policy_for(s, claim);
}

bool encryption_refuses(const struct sds *s, const struct sds_claim *claim)
{
	return !claim->encrypted && policy_for(s, claim) >= ASH_ENCRYPTION_REQUIRED &&
	       !is_excepted(s, claim) && ASH_RULE(PLAINTEXT_REFUSED);
}

/* ------------------------------------------------------------ changes of policy */

static bool is_outdated(const struct sds_session *ses)
{
	const struct sds_claim *claim = &ses->claim;

	if ((ses->closing && !ses->muted) || (!ses->sender && !claim->generation))
		return false;
	return (encryption_refuses(ses->s, claim) ||
		claim->encrypted != encryption_selected(ses->s, claim)) &&
	       ASH_RULE(POLICY_SESSIONS);
}

/* A sender blames the path for a connection that the SDS closes, so it gets time to do that itself.
 */
void encryption_update(struct sds *s, uint64_t version_before)
{
	struct sds_encryption *e = &s->network->auth.encryption;

	e->refused.count = 0;
	ash_list_each(l, &s->sessions) {
		struct sds_session *ses = ash_container_of(l, struct sds_session, link);

		if (!is_outdated(ses))
			continue;
		if (!ses->sender || !(ses->claim.hello.features & TLS_ABLE)) {
			session_close(ses);
		} else if (!e->replace_until_ns) {
			e->replace_until_ns = sds_now(s) + REPLACE_NS;
			e->enforced_version = version_before;
		}
	}
}

void encryption_tick_sessions(struct sds *s, uint64_t now)
{
	struct sds_auth *auth = &s->network->auth;

	if (!auth->encryption.replace_until_ns || now < auth->encryption.replace_until_ns)
		return;
	auth->encryption.replace_until_ns = 0;
	auth->report_valid = false;
	ash_list_each(l, &s->sessions)
		if (is_outdated(ash_container_of(l, struct sds_session, link)))
			session_close(ash_container_of(l, struct sds_session, link));
}

uint64_t encryption_version(struct sds *s)
{
	struct sds_encryption *e = &s->network->auth.encryption;

	ash_list_each(l, &s->sessions)
		if (e->replace_until_ns &&
		    is_outdated(ash_container_of(l, struct sds_session, link)))
			return e->enforced_version;
	e->replace_until_ns = 0;
	return settings_of(s)->version;
}

/* ------------------------------------------------------------ relays */

bool encryption_protects(const struct sds *s, const struct sds_claim *claim)
{
	return claim->encrypted || is_trusted(s, claim);
}

bool encryption_excuses(const struct sds *s, uint64_t sdc)
{
	return (unsigned)settings_of(s)->encryption < ASH_ENCRYPTION_REQUIRED ||
	       ash_keyring_allows_plaintext(&s->network->auth.keyring, sdc) ||
	       !ASH_RULE(RELAY_FIRST_HOP);
}

static void set_insistence(struct sds_link *link, bool insist)
{
	link->greeting.insist = insist;
	if ((link->state == LINK_HELLO || link->state == LINK_UP) &&
	    ash_greeting_outdated(&link->greeting, &link->peer->monitor))
		link_close(link);
}

void encryption_insist(struct sds_link *link, uint64_t hold_ns)
{
	struct sds *s = link->peer->s;

	if (settings_of(s)->encryption || !ASH_RULE(RELAY_SECOND_HOP))
		return;
	link->insist_until_ns = sds_now(s) + hold_ns;
	if (!link->greeting.insist)
		set_insistence(link, true);
}

bool encryption_is_wanted(const struct sds_link *link)
{
	return settings_of(link->peer->s)->encryption || link->greeting.insist;
}

void encryption_tick(struct sds_link *link, uint64_t now)
{
	if (link->greeting.insist && now >= link->insist_until_ns && ash_list_empty(&link->waiting))
		set_insistence(link, false);
}

/* ------------------------------------------------------------ reports */

void report_sender(uint64_t list[REPORT_SENDERS], size_t *count, uint64_t sender)
{
	for (size_t i = 0; i < *count; i++)
		if (list[i] == sender)
			return;
	if (*count < REPORT_SENDERS)
		list[(*count)++] = sender;
}

static void forget_recent(struct sds *s, struct sds_recent_senders *list, size_t i)
{
	list->count--;
	list->id[i] = list->id[list->count];
	list->at_ns[i] = list->at_ns[list->count];
	s->network->auth.report_valid = false;
}

static void set_recent(struct sds *s, struct sds_recent_senders *list, uint64_t sender, bool listed)
{
	for (size_t i = list->count; i-- > 0;)
		if (list->id[i] == sender)
			forget_recent(s, list, i);
	if (!listed)
		return;
	s->network->auth.report_valid = false;
	if (list->count == REPORT_SENDERS)
		return;
	list->id[list->count] = sender;
	list->at_ns[list->count++] = sds_now(s);
}

static void expire_recent(struct sds *s, struct sds_recent_senders *list)
{
	for (size_t i = list->count; i-- > 0;)
		if (sds_now(s) >= list->at_ns[i] + RECENT_NS)
			forget_recent(s, list, i);
}

void encryption_note_admission(struct sds *s, uint64_t sender, bool refused)
{
	struct sds_encryption *e = &s->network->auth.encryption;

	e->counters.refused_total += refused;
	set_recent(s, &e->refused, sender, refused);
}

void encryption_note_agentless(struct sds *s, uint64_t sender)
{
	set_recent(s, &s->network->auth.encryption.agentless, sender, true);
}

void encryption_expire(struct sds *s)
{
	expire_recent(s, &s->network->auth.encryption.refused);
	expire_recent(s, &s->network->auth.encryption.agentless);
}

bool encryption_note_down(struct sds *s, const struct ash_conn *conn, int reason)
{
	Pb__EncryptionCounters *counters = &s->network->auth.encryption.counters;

	if (!conn->encrypted || (reason != -EKEYREJECTED && reason != -EBADMSG))
		return false;
	counters->handshake_failures_total += reason == -EKEYREJECTED;
	counters->damaged_records_total += reason == -EBADMSG;
	s->network->auth.report_valid = false;
	return true;
}

static void report_plaintext(struct sds *s, const struct sds_claim *claim)
{
	struct sds_encryption *e = &s->network->auth.encryption;

	e->counters.trusted_connections += is_trusted(s, claim);
	e->counters.plaintext_connections += !is_trusted(s, claim);
	if (is_excepted(s, claim))
		return;
	if (policy_for(s, claim) && !encryption_selected(s, claim))
		report_sender(e->plaintext, &e->report.n_plaintext, claim->hello.sender);
	if (!claim->generation || !(claim->hello.features & TLS_ABLE))
		report_sender(e->unable, &e->report.n_unable, claim->hello.sender);
}

Pb__EncryptionReport *encryption_report(struct sds *s)
{
	struct sds_encryption *e = &s->network->auth.encryption;
	Pb__EncryptionCounters *counters = &e->counters;

	counters->base =
		(ProtobufCMessage)PROTOBUF_C_MESSAGE_INIT(&pb__encryption_counters__descriptor);
	counters->encrypted_connections = 0;
	counters->plaintext_connections = 0;
	counters->trusted_connections = 0;
	pb__encryption_report__init(&e->report);
	e->report.counters = counters;
	e->report.unable = e->unable;
	e->report.plaintext = e->plaintext;
	e->report.refused = e->refused.id;
	e->report.n_refused = e->refused.count;
	e->report.agentless = e->agentless.id;
	e->report.n_agentless = e->agentless.count;
	/* Under `required`, no peer gets to see that this SDS cannot encrypt. */
	if (settings_of(s)->encryption && !s->port->net->ops->encrypt)
		report_sender(e->unable, &e->report.n_unable, s->self);
	ash_list_each(l, &s->sessions) {
		const struct sds_session *ses = ash_container_of(l, struct sds_session, link);

		if (!ses->sender || ses->closing || ses->refused || ses->is_probe)
			continue;
		if (ses->claim.encrypted)
			counters->encrypted_connections++;
		else
			report_plaintext(s, &ses->claim);
	}
	return &e->report;
}
