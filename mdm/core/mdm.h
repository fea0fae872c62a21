/* SPDX-License-Identifier: MIT */
/*
 * The metadata manager without I/O: replicated state, validation, placement, leader-only
 * controllers, and the service that answers SDSs, SDCs and the CLI. mdm/shell gives it Raft,
 * sockets and a clock; tests/sim gives it a simulated log and network.
 *
 * Context: one thread. Memory: allocation is allowed here (control plane), failure is fatal.
 */
#ifndef ASHLAR_MDM_CORE_MDM_H
#define ASHLAR_MDM_CORE_MDM_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/base/identity.h"
#include "common/base/running_clock.h"
#include "common/base/timers.h"
#include "common/map/descent.h"
#include "proto/mgmt/ashlar.pb-c.h"

/* ------------------------------------------------------------ replicated state (state.c,
 * apply_*.c) */

struct mdm_state;

/* High bits of map versions, of the ids given out and of those of the MDMs: how often one MDM had
 * to go on alone. */
#define MDM_EPOCH_SHIFT ASH_EPOCH_SHIFT
#define MDM_EPOCH_MAX 0xffffu

struct mdm_state *mdm_state_new(void);
void mdm_state_free(struct mdm_state *st);

/**
 * struct mdm_result - the definite answer to one command.
 * @err: code 0 = applied. Otherwise nothing changed, and the message names object, limit, way out.
 * @id: of the object created or concerned. @epoch: OPEN. @answers: PG_BATCH, one per change.
 */
struct mdm_result {
	struct ash_error err;
	uint64_t id;
	uint64_t epoch;
	uint8_t uuid[16];
	size_t answers_count;
	Pb__PgAnswer **answers; /* owned; mdm_result_done() frees */
};
void mdm_result_done(struct mdm_result *result);

/**
 * mdm_apply() - state x command -> state, events. Pure and deterministic: the same sequence gives
 * the same state, byte for byte in its snapshot, on every member. Also by another version of the
 * program, which replays the log of the one before: what was applied once may never be refused. A
 * new limit is for the service to check, before it proposes (svc_admin.c).
 * @index: log index (recorded; commands at or below the recorded one are skipped).
 */
void mdm_apply(struct mdm_state *st, const Pb__Command *cmd, uint64_t index,
	       struct mdm_result *ret_result);

/* Would the command be refused now? Same checks as apply, nothing changed. */
struct ash_error mdm_check(const struct mdm_state *st, const Pb__Command *cmd);

/* Packed pb.Map with the snapshot fields; malloc'ed. */
uint8_t *mdm_snapshot(const struct mdm_state *st, size_t *ret_bytes);
/* NULL and *ret_err when the bytes are no snapshot; ASH_E_UNSUPPORTED: a newer version made it. */
struct mdm_state *mdm_restore(const uint8_t *data, size_t bytes, struct ash_error *ret_err);

uint64_t mdm_state_version(const struct mdm_state *st);
/*
 * Fields that this program does not know tell of a newer version. What cannot be understood wholly
 * must not be applied: this member's state would silently become another one than that of the rest.
 * So such fields get into the log by a newer MDM only, never by way of one that drops them here.
 */
bool mdm_pb_is_known(const void *message); /* and has none in it */
void mdm_pb_forget_unknown(void *message);
uint64_t mdm_state_applied(const struct mdm_state *st);

/* What a receiver gets: an SDS its domain's rows and all objects it needs; an SDC the volumes,
 * mappings and rows of its own mapped volumes' pools only. A delta when @have is not below the
 * removal log's floor, else full. Free with pb__map__free_unpacked(map, NULL). */
enum mdm_audience { MDM_FOR_SDS = 1, MDM_FOR_SDC = 2, MDM_FOR_ADMIN = 3 };
Pb__Map *mdm_map_for(const struct mdm_state *st, enum mdm_audience audience, uint64_t id,
		     uint64_t have);

/* ------------------------------------------------------------ service and controllers (service.c,
 * ctl_*.c) */

struct mdm_service;
struct mdm_port;

/* Runs once, later; code 0 or why not. Never after mdm_service_free(). */
typedef void (*mdm_port_done)(void *arg, const struct ash_error *err);

/**
 * struct mdm_peer - how somebody takes part in the log, as its leader sees it.
 * @behind: entries that it lacks. @recent: it was heard within the last second.
 * @address: where the log reaches it; borrowed, for this turn.
 */
enum mdm_part { MDM_PART_NONE, MDM_PART_FOLLOWS, MDM_PART_VOTES };
struct mdm_peer {
	uint64_t id, behind;
	enum mdm_part part;
	bool recent;
	const char *address;
};

enum mdm_step_kind {
	MDM_STEP_ADD,	 /* it joins, and is known to the log */
	MDM_STEP_FOLLOW, /* it gets the log */
	MDM_STEP_VOTE,
	MDM_STEP_REMOVE,
	MDM_STEP_HAND_ON, /* leadership, because the leader itself is to go */
};
struct mdm_step {
	enum mdm_step_kind kind;
	uint64_t id;
};

/* A client connection, as the service sees it. The shell makes one per accepted connection. */
struct mdm_session;

/**
 * struct mdm_port - the world of the service.
 * @propose: append a packed pb.Command to the replicated log. done runs once, later: result 0 and
 *           what apply said; -ENOTSUP not the leader; -EIO unknown whether it will be applied.
 *           Applied commands reach mdm_service_applied() on every member, before done on the
 *           leader. Never called from inside propose, nor after mdm_service_free().
 * @reply, push: to one session; borrowed, packed at once. Only the scalar fields of a map in them
 *           can be read without packing it: see state/packed_map.h.
 */
struct mdm_port {
	struct ash_timers *timers;
	void *shell;
	/* UUID of the system whose log this is; it may be read only once somebody leads. NULL:
	 * there is no entry yet, or no shell (simulator). */
	const uint8_t *system;
	const Pb__Machine *machine;	/* of this MDM; NULL in the simulator */
	struct ash_running_clock clock; /* the state behind @now_ns; the shell advances it */
	uint64_t (*now_ns)(struct mdm_port *port);  /* running time */
	uint64_t (*unix_ms)(struct mdm_port *port); /* may be wrong: use svc_unix_ms() */
	uint64_t (*rand64)(struct mdm_port *port);
	void (*trace)(struct mdm_port *port, int level, const char *line);
	void (*propose)(struct mdm_port *port, const uint8_t *cmd, size_t bytes,
			void (*done)(void *arg, int result, const struct mdm_result *res),
			void *arg);
	void (*reply)(struct mdm_port *port, struct mdm_session *s, const Pb__Reply *reply);
	void (*push)(struct mdm_port *port, struct mdm_session *s, const Pb__Push *push);
	void (*close)(struct mdm_port *port, struct mdm_session *s);
	/* Bytes that wait to be sent, on all connections together. May be NULL. */
	size_t (*backlog)(struct mdm_port *port);
	/* Where a session comes from, for people; borrowed. May be NULL. */
	const char *(*from)(struct mdm_port *port, struct mdm_session *s);
	/* Members of the log, on the leader: who takes part and how. NULL where they are fixed
	 * (simulator); then the three below are, too. */
	size_t (*peers)(struct mdm_port *port, struct mdm_peer *ret_peers, size_t room);
	/* Asks an MDM that is no member yet whether it would join (@only_ask), or to do so. */
	void (*greet)(struct mdm_port *port, const Pb__MdmMember *m, bool only_ask,
		      mdm_port_done done, void *arg);
	/* One step, for members_steps(). */
	void (*member_step)(struct mdm_port *port, const struct mdm_step *step, mdm_port_done done,
			    void *arg);
	/* Leadership to that member, which is waited for; 0: the shell brings an MDM up to date,
	 * the one heard lately whose log is most complete (asked for by a tie-breaker that leads).
	 */
	void (*transfer)(struct mdm_port *port, uint64_t to, mdm_port_done done, void *arg);
	/* Asks a member which features it supports; @ret_member gets its features and level just
	 * before @done. NULL where all members run this build (simulator). */
	void (*member_features)(struct mdm_port *port, const Pb__MdmMember *m,
				Pb__Component *ret_member, mdm_port_done done, void *arg);
	/* The HELLO reply of an MDM, which need not be a member. @done runs later, with NULL if
	 * there is none. NULL if @peers is. */
	void (*member_hello)(struct mdm_port *port, const Pb__MdmMember *m,
			     void (*done)(void *arg, const Pb__HelloReply *hello), void *arg);
	/* Asks a member whether it can listen on the addresses of @cmd. NULL if @peers is. */
	void (*check_address)(struct mdm_port *port, const Pb__MdmMember *m,
			      const Pb__CmdMdmAddress *cmd, mdm_port_done done, void *arg);
	/* Fills reachable/state/applied of members for status. May be NULL. */
	void (*member_status)(struct mdm_port *port, Pb__MdmStatus *status);
	/* Cryptography; NULL in the simulator. Free the messages with ash_pb_free(). */
	void (*random_bytes)(struct mdm_port *port, void *buf, size_t bytes);
	void (*sha256)(const void *data, size_t bytes, uint8_t ret_digest[ASH_DIGEST_BYTES]);
	void (*hmac)(const void *key, size_t key_bytes, const void *data, size_t bytes,
		     uint8_t ret_mac[ASH_DIGEST_BYTES]);
	/* Argon2id, one call at a time. @done runs later with ASH_DIGEST_BYTES, or NULL on failure.
	 */
	void (*derive)(struct mdm_port *port, const uint8_t *password, size_t bytes,
		       const Pb__PasswordHash *params,
		       void (*done)(void *arg, const uint8_t *derived), void *arg);
	/*
	 * Asks one LDAP server, within the directory's timeout. Calls may overlap. @done runs later
	 * and borrows a result that has at least one step. NULL in the simulator.
	 */
	void (*look_up)(struct mdm_port *port, const Pb__DirectoryLookup *lookup,
			void (*done)(void *arg, const Pb__DirectoryResult *result), void *arg);
	Pb__Authority *(*new_authority)(struct mdm_port *port);
	/* ash_mdm_backup_pack(). NULL in the simulator. */
	ProtobufCBinaryData (*pack_backup)(const Pb__MdmBackupFile *plain,
					   const Pb__RecoveryLock *lock,
					   const ProtobufCBinaryData *trailer);
	/* NULL if the cluster has no CA or the key is invalid. */
	Pb__Grant *(*certify)(struct mdm_port *port, const struct ash_identity *identity);
	/*
	 * Predicts a failure in the background, from @facts: a status with the full map and the I/O
	 * rates. @done may run later, with NULL on failure. Frees @facts and @arg. NULL in the
	 * simulator.
	 */
	void (*predict)(struct mdm_port *port, Pb__QueryReply *facts, Pb__FailureKind kind,
			uint64_t target, void (*done)(void *arg, const Pb__Prediction *result),
			void *arg);
};

/* @st is owned by the caller and shared with the apply loop (same thread). */
struct mdm_service *mdm_service_new(struct mdm_port *port, struct mdm_state *st, uint64_t own_id,
				    bool tie_breaker);
void mdm_service_free(struct mdm_service *svc);
/* After a snapshot was installed. */
void mdm_service_set_state(struct mdm_service *svc, struct mdm_state *st);

/* Leadership changed. A new leader starts every failure count afresh. @leader_address may be NULL.
 * Say @leader only once everything committed before was applied here. */
void mdm_service_role(struct mdm_service *svc, bool leader, const char *leader_address);

/**
 * struct mdm_recovery - one MDM goes on alone, because the others are lost for good.
 * It is made before the log is read, and told of each command that the log brings: then
 * mdm_service_recover() listens to the data servers, and takes over if nobody knows more than is in
 * the log. The service serves nobody before mdm_service_recovered().
 */
struct mdm_recovery;
struct mdm_recovery *mdm_recovery_new(void);
/* Names the caller of the current request in the audit log. */
void mdm_recovery_set_actor(struct mdm_recovery *r, const struct mdm_session *s);
void mdm_recovery_free(struct mdm_recovery *r); /* after the service */
/* @snapshot: the state comes from one, not from a command. */
void mdm_recovery_note(struct mdm_recovery *r, const struct mdm_state *st, bool snapshot);
/* Right after mdm_service_new(). @self: as what it goes on. @asked: names what is
 * lost as well; borrowed until @done: code 0 and what there is to say, the state has changed; or
 * why not. Once, after this one leads. */
void mdm_service_recover(struct mdm_service *svc, struct mdm_recovery *r, const Pb__MdmMember *self,
			 const Pb__MdmChange *asked, mdm_port_done done, void *arg);
void mdm_service_recovered(struct mdm_service *svc);

/* A command was applied (any member). Map pushes are batched: at most one per session per turn. */
void mdm_service_applied(struct mdm_service *svc, const Pb__Command *cmd,
			 const struct mdm_result *res);

struct mdm_session *mdm_session_new(struct mdm_service *svc, void *shell);
/* Before the first request: the verified identity of the peer. Sessions start anonymous. */
void mdm_session_identify(struct mdm_session *s, const struct ash_identity *identity, bool tls);
void *mdm_session_shell(const struct mdm_session *s);
/* Is a reply still due, on a session that receives no pushes? */
bool mdm_session_only_awaits_reply(const struct mdm_session *s);
/* The connection is gone. */
void mdm_session_free(struct mdm_session *s);
/* Before anything acts on a request. False if it is denied, or answered within the caller's rights.
 */
bool mdm_service_authorize(struct mdm_service *svc, struct mdm_session *s, const Pb__Request *req);
/* A decoded request; borrowed. Answers now or later through port->reply. */
void mdm_service_request(struct mdm_service *svc, struct mdm_session *s, const Pb__Request *req);

#endif
