/* SPDX-License-Identifier: MIT */
/*
 * Client side of the control protocol: finds the leading MDM among the given addresses, says HELLO,
 * follows it, repeats what is safe to repeat. Used by SDS, libashlar and the CLI.
 */
#ifndef ASHLAR_COMMON_MGMT_MGMT_H
#define ASHLAR_COMMON_MGMT_MGMT_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/base/identity.h"
#include "common/port/ctl.h"

struct ev_loop;
struct ash_mgmt;
struct ash_credentials;

/**
 * struct ash_mgmt_opts
 * @state_dir: where the addresses of the MDMs are kept from one life to the next: members may have
 *             been replaced since @mdms was written down. NULL: nowhere. A directory that is
 *             missing, or cannot be written, is no error. It is written beside the loop.
 * @any:       one that follows, or belongs to no system yet, will do: ash_mgmt_new() only.
 * @waits:     called once when none leads after some seconds, for people who wait: what each
 *             address said, and how long it may still take; may be NULL. ash_mgmt_call_sync() only.
 * @kind:      what to enrol as, if @role does not say. Credentials are found, obtained and renewed
 *             automatically (enrol.h), unless one of the following is set.
 * @credentials: path of the file to use, or "none".
 * @own:       credentials to use as they are; copied.
 * @ca_fingerprint: connect anonymously over TLS, to an MDM of this CA, or of one in a list
 *             separated by spaces.
 */
struct ash_mgmt_opts {
	const char *mdms; /* "host:port,host:port"; NULL: $ASHLAR_MDM, else 127.0.0.1:6611 */
	const char *role; /* "sds", "sdc", "cli" */
	uint8_t uuid[16], session[16], system[16]; /* system: zeroes = any */
	char name[64];
	const char *state_dir;
	bool any;
	void (*waits)(const char *said, uint32_t left_ms);
	enum ash_identity_kind kind;
	const char *credentials, *ca_fingerprint;
	bool pinned_by_token; /* @ca_fingerprint is a token's, which the advice depends on */
	const struct ash_credentials *own;
	uint64_t missing_features; /* left out of HELLO although this build has them */
};

/*
 * Asynchronous, on a loop. All addresses are asked at once, with back-off and jitter, until one
 * leads; while the leader owes an answer for long, the others are asked again. A call that no MDM
 * has got waits for the next leader; one whose MDM is lost ends with -ECONNRESET (it is unknown
 * whether it was carried out); one answered "not the leader" goes to the next leader by itself.
 * In on_session(up) the owner's calls are sent before those that waited. Addresses are resolved
 * here, blocking. The members of the cluster are learned from the maps that pass, so that all of
 * them may be replaced in time. NULL and *ret_err when none can be used: code USAGE for what is no
 * address, UNREACHABLE for names that nobody can resolve.
 */
struct ash_mgmt *ash_mgmt_new(struct ev_loop *loop, const struct ash_mgmt_opts *opts,
			      struct ash_error *ret_err);
/* Calls without an answer are forgotten: their done() is not called. Not from inside a callback. */
void ash_mgmt_free(struct ash_mgmt *m);
/* The channel for a core; the caller sets events and owner before the loop turns. */
struct ash_ctl *ash_mgmt_ctl(struct ash_mgmt *m);
bool ash_mgmt_has_credentials(const struct ash_mgmt *m);
/* True while new calls wait for those in flight, before a reconnect with new credentials. */
bool ash_mgmt_is_draining(const struct ash_mgmt *m);
/* True if most MDMs were reached, and either do not run or know no leader. False in a partition. */
bool ash_mgmt_lacks_quorum(const struct ash_mgmt *m);
/* ASH_E_DENIED and the reason if authentication failed with every reachable MDM, else 0. */
struct ash_error ash_mgmt_refusal(const struct ash_mgmt *m);
/* May @req be sent again after a lost connection? Repeating a change would hide its outcome. */
bool ash_mgmt_is_repeatable(const Pb__Request *req);
/**
 * ash_mgmt_call_sync() - one request, blocking, for the CLI and tools.
 * @timeout_ms: for everything, finding the leader included.
 * Return: the reply (free with pb__reply__free_unpacked), or NULL with *ret_err: UNREACHABLE names
 * the addresses tried and what each said. A refusal by the MDM is turned into *ret_err too.
 * @any: a follower's answer is good enough (read-only queries).
 */
Pb__Reply *ash_mgmt_call_sync(const struct ash_mgmt_opts *opts, Pb__Request *req, bool any,
			      uint32_t timeout_ms, struct ash_error *ret_err);

#endif
