/* SPDX-License-Identifier: MIT */
/* The encryption policy at the accepting end of a connection, and what the MDM is told about it. */
#ifndef ASHLAR_SDS_CORE_NET_ENCRYPTION_H
#define ASHLAR_SDS_CORE_NET_ENCRYPTION_H

#include "common/map/paths/keyring.h"
#include "common/port/net.h"

#define REPORT_SENDERS 32U /* per list */

struct sds;
struct sds_claim;
struct sds_link;

/* Senders that something applied to in the last seconds, and when. */
struct sds_recent_senders {
	uint64_t id[REPORT_SENDERS], at_ns[REPORT_SENDERS];
	size_t count;
};

struct sds_encryption {
	Pb__EncryptionCounters counters;
	Pb__EncryptionReport report;
	uint64_t unable[REPORT_SENDERS], plaintext[REPORT_SENDERS];
	struct sds_recent_senders refused, agentless;
	/* While senders are replacing their connections: until when, and the last version in force.
	 */
	uint64_t replace_until_ns, enforced_version;
};

/* Whether the current policy, or the sender's, has this connection encrypted. */
bool encryption_selected(const struct sds *s, const struct sds_claim *claim);
/* Whether the current policy rules the connection out because it is in plaintext. */
bool encryption_refuses(const struct sds *s, const struct sds_claim *claim);
/* Records the outcome for a sender that has authenticated. */
void encryption_note_admission(struct sds *s, uint64_t sender, bool refused);
/* Records an authenticated sender's ASH_FEATURE_NO_AGENT. */
void encryption_note_agentless(struct sds *s, uint64_t sender);
/* Forgets old records of both kinds. */
void encryption_expire(struct sds *s);
/* After new keys. Closes the sessions that the policy rules out, unless their senders will do so.
 */
void encryption_update(struct sds *s, uint64_t version_before);
/* Closes the sessions that their senders have not replaced in time. */
void encryption_tick_sessions(struct sds *s, uint64_t now);
/* The version of the newest keys whose policy every connection obeys. */
uint64_t encryption_version(struct sds *s);
/* Counts a connection that TLS has ended. Return: whether it has. */
bool encryption_note_down(struct sds *s, const struct ash_conn *conn, int reason);
/* Return: borrowed. */
Pb__EncryptionReport *encryption_report(struct sds *s);

/* Relays. Whether a message that came over this connection gets ASH_RELAY_PROTECTED. */
bool encryption_protects(const struct sds *s, const struct sds_claim *claim);
/* Whether a message of @sdc is served although its first hop was not protected. */
bool encryption_excuses(const struct sds *s, uint64_t sdc);
/* Has @link encrypt for @hold_ns, even if this SDS has missed the policy that its client follows.
 */
void encryption_insist(struct sds_link *link, uint64_t hold_ns);
/* Whether @link asks for encryption, by this SDS's policy or by encryption_insist(). */
bool encryption_is_wanted(const struct sds_link *link);
void encryption_tick(struct sds_link *link, uint64_t now);

/* Adds @sender to @list, unless it is there or the list is full. */
void report_sender(uint64_t list[REPORT_SENDERS], size_t *count, uint64_t sender);

#endif
