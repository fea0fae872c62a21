/* SPDX-License-Identifier: MIT */
#ifndef ASHLAR_MDM_SHELL_SHELL_INT_H
#define ASHLAR_MDM_SHELL_SHELL_INT_H

#include <ev.h>

#include "common/base/list.h"
#include "common/base/prng.h"
#include "common/io/control/ctl_server.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/state.h"
#include "mdm/shell/identity.h"
#include "mdm/shell/raft/raft.h"
#include "mdm/shell/roster.h"
#include "mdm/shell/shell.h"

/* One client connection. */
struct shell_peer {
	struct ash_list node;
	struct mdm_shell *sh;
	struct ash_ctl_peer *peer;
	struct mdm_session *session; /* NULL: came before this MDM belonged to a system */
	bool closing;
	/* authenticate.c */
	struct ash_identity identity;
	bool verified, untrusted, privileged;
	uint64_t verified_epoch, checked_revision;
};

struct mdm_shell {
	struct ev_loop *loop;
	struct mdm_shell_opts opts;
	char name[64], state_dir[3000], log_dir[3100], raft_text[64], listen_text[64];
	struct mdm_identity who;
	struct ash_timers timers;
	struct mdm_port port;
	uint64_t skipped_ns; /* of the running clock, at the end of the last turn */
	struct ash_prng rng;
	ev_timer timer, disk, term;
	ev_prepare prepare;
	struct ash_ctl_server *srv;
	struct ash_list peers;
	struct shell_passwords *passwords;
	struct ash_list lookups; /* directory.c */
	struct shell_syslog *syslog;
	struct shell_prediction *prediction; /* that is running */
	/* From here on only once it belongs to a system. */
	struct mdm_state *st;
	struct mdm_service *svc;
	struct mdm_raft *raft;
	struct mdm_result last; /* of the command applied last */
	bool leads, creating, failed, stopping;
	bool tie_breaker;
	bool listed; /* is, or was, among the members in the map */
	uint64_t leader;
	bool leader_unnamed;	   /* the service has not been given its address */
	unsigned life;		   /* of the log: an MDM can join anew */
	unsigned pointed;	   /* how often somebody was sent on, after we were removed */
	unsigned told;		   /* how often one that was left behind was told */
	struct ash_list greetings; /* greet.c */
	struct mdm_roster roster;
	struct ash_timer restored; /* restore.c */
	struct shell_recovery *recovery;
	struct shell_addresses *addresses;
	struct shell_security *security;
};

/* addresses.c */
bool shell_is_wildcard(const struct ash_endpoint *ep);
/* Follows the state. From the loop only: it may close listeners and their sessions. */
void shell_addresses_update(struct mdm_shell *sh);
/* At start: lets this MDM listen on a missing primary address if it has another one. */
void shell_addresses_allow_absent(const struct mdm_shell *sh);
/* Retries the addresses that could not be bound. */
void shell_addresses_listen(struct mdm_shell *sh);
void shell_addresses_free(struct mdm_shell *sh);
/* True if @req was the leader's check of a new address, and is answered. */
bool shell_answer_address_check(struct mdm_shell *sh, struct shell_peer *p, const Pb__Request *req);
/* join.c */
void shell_unjoined_request(struct mdm_shell *sh, struct shell_peer *p, const Pb__Request *req);
/* A repeated `system create`; true if it was answered. */
bool shell_create_again(struct mdm_shell *sh, struct shell_peer *p, const Pb__Request *req);
void shell_reply_error(struct shell_peer *p, uint64_t id, const struct ash_error *err);
/* An MDM that belongs to a system already is asked to join; true if it was answered. */
bool shell_enter_again(struct mdm_shell *sh, struct shell_peer *p, const Pb__Request *req);
/* greet.c */
void shell_greet(struct mdm_port *port, const Pb__MdmMember *m, bool only_ask, mdm_port_done done,
		 void *arg);
void shell_member_hello(struct mdm_port *port, const Pb__MdmMember *m,
			void (*done)(void *arg, const Pb__HelloReply *hello), void *arg);
void shell_member_features(struct mdm_port *port, const Pb__MdmMember *m, Pb__Component *ret_member,
			   mdm_port_done done, void *arg);
void shell_check_address(struct mdm_port *port, const Pb__MdmMember *m,
			 const Pb__CmdMdmAddress *cmd, mdm_port_done done, void *arg);
/* Tells the leader which trust epoch this MDM has stored. */
void shell_confirm_epoch(struct mdm_shell *sh, const Pb__MdmMember *leader, uint64_t epoch,
			 mdm_port_done done, void *arg);
void shell_greetings_end(struct mdm_shell *sh);
/* One of those that a recovery left behind, each time another one, in case that it leads again. */
void shell_tell_former(struct mdm_shell *sh);
/* members.c; the port's functions */
size_t shell_peers(struct mdm_port *port, struct mdm_peer *ret_peers, size_t room);
void shell_member_step(struct mdm_port *port, const struct mdm_step *step, mdm_port_done done,
		       void *arg);
void shell_transfer(struct mdm_port *port, uint64_t to, mdm_port_done done, void *arg);
void shell_member_status(struct mdm_port *port, Pb__MdmStatus *status);
/* After each change of the state: do we still belong to the members? */
void shell_note_removal(struct mdm_shell *sh);
/* Who is not one any more names one of the others, each time another one. */
void shell_point_on(struct mdm_shell *sh);
/* The MDM to hand leadership to: of those heard lately the one whose log is most complete; 0 =
 * none. */
uint64_t shell_successor(struct mdm_shell *sh);
const char *shell_member_address(struct mdm_shell *sh, uint64_t id);
/* recover.c */
/* Sets log_dir: each epoch has a log of its own. */
void shell_place_log(struct mdm_shell *sh);
/* Asked to go on alone? True if it was answered, or will be. */
bool shell_recover(struct mdm_shell *sh, struct shell_peer *p, const Pb__Request *req);
void shell_recovery_hung_up(struct mdm_shell *sh, const struct shell_peer *p);
/* After each change of the state by the log. */
void shell_recovery_note(struct mdm_shell *sh, bool snapshot);
void shell_recovery_free(struct mdm_shell *sh); /* after the service */
/* shell.c */
struct ash_ctl_server *shell_listen(struct mdm_shell *sh, const struct ash_endpoint *at,
				    struct ash_error *ret_err);
/* They said HELLO to a service that is no more. @except (may be NULL) may still get an answer. */
void shell_close_peers(struct mdm_shell *sh, const struct shell_peer *except);
/* The process has to end, and to be started anew. */
void shell_fail(struct mdm_shell *sh);
struct ash_error shell_start_log(struct mdm_shell *sh);
/* Forgets log, state and service. */
void shell_stop_log(struct mdm_shell *sh);

#endif
