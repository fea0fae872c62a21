/* SPDX-License-Identifier: MIT */
/* An MDM's own credentials (security.c) and the authentication of its peers (authenticate.c). */
#ifndef ASHLAR_MDM_SHELL_SECURITY_H
#define ASHLAR_MDM_SHELL_SECURITY_H

#include "common/mgmt/enrol.h"
#include "mdm/core/state/security/security.h"
#include "mdm/shell/shell_int.h"

/**
 * struct shell_security
 * @own: changes in place. Self-signed and not on disk until security is enabled.
 * @rejected_revision: of a state that yields no valid credentials for this key.
 */
struct shell_security {
	struct ash_credentials *own;
	struct ash_holder holder;
	ev_timer tick;
	uint64_t rejected_revision, next_refresh_ns;
	bool confirming;
	struct ash_error refresh_err;
};

/* Once the identity is open, before anything listens. Also fills in the port's cryptography. */
struct ash_error shell_security_open(struct mdm_shell *sh);
/* A new CA, for ash_pb_free(). @port may be NULL. */
Pb__Authority *shell_new_authority(struct mdm_port *port);
void shell_security_close(struct mdm_shell *sh);
/* Follows the replicated state; cheap if that has not changed. From the loop only. */
void shell_security_update(struct mdm_shell *sh);
/* Gives a newly opened log its TLS settings. */
void shell_security_set_links(struct mdm_shell *sh);
/* The state is at least as new as the credentials; not so until the log has been replayed. */
bool shell_security_is_current(const struct mdm_shell *sh);

/* False if @req was refused and has been answered. */
bool shell_authenticate(struct mdm_shell *sh, struct shell_peer *p, const Pb__Request *req);
/* Closes connections whose certificates are no longer valid, a few per call. */
void shell_recheck_peers(struct mdm_shell *sh);
/* mdm_raft_tls.admit */
bool shell_admit_member(void *arg, const struct ash_identity *peer, uint64_t id);
/* Sends @reply, with the security fields if it answers HELLO. */
void shell_reply(struct shell_peer *p, const Pb__Reply *reply);
/* Tells a pending restore about a peer whose certificate is from an unknown CA. */
void shell_note_closed(const struct shell_peer *p);

#endif
