/* SPDX-License-Identifier: MIT */
/*
 * The replicated log: the only place that knows libraft and libuv. Its loop runs inside the
 * caller's libev loop; all calls and callbacks are made in that loop's thread. Disk work of the log
 * is done by libuv's threads, so that heartbeats and elections never wait behind an fsync of
 * entries; only the vote (a few bytes, at elections) is written from the loop, as Raft demands that
 * it is durable before it is given.
 */
#ifndef ASHLAR_MDM_SHELL_RAFT_H
#define ASHLAR_MDM_SHELL_RAFT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"

struct ash_credentials;
struct ash_identity;
struct ev_loop;
struct mdm_raft;

#define MDM_RAFT_SEGMENT_BYTES (8u << 20)
#define MDM_RAFT_PATHS_MAX 20 /* five members with four addresses each */
/* To start: three segments of the log, and one more that snapshots may need meanwhile. */
#define MDM_RAFT_START_BYTES (4ull * MDM_RAFT_SEGMENT_BYTES)
/* Below that a running MDM steps back before its log meets the full disk. */
#define MDM_RAFT_LOW_BYTES (2ull * MDM_RAFT_SEGMENT_BYTES)

/**
 * struct mdm_raft_events - what the owner hears.
 * @apply: one committed command. NULL; or why it cannot be applied here, which ends this log.
 * @snapshot: malloc'ed bytes.
 * @restore: borrowed bytes; code 0, or why not: ASH_E_UNSUPPORTED they are sound, but not for this
 *           version; any other: they are damaged.
 * @role: leads (true only once everything committed before was applied here), or not; @leader is
 *        the member that leads, 0 = unknown.
 * @fatal: the log cannot go on; the owner ends the process soon, so that another member leads.
 * @address: may be NULL. Where a member is now; NULL: at its address in the configuration.
 * @now_ns: the loop's running time, for disk deadlines. If NULL, they are in real time.
 */
struct mdm_raft_events {
	const char *(*apply)(void *arg, const uint8_t *data, size_t bytes, uint64_t index);
	uint8_t *(*snapshot)(void *arg, size_t *ret_bytes);
	struct ash_error (*restore)(void *arg, const uint8_t *data, size_t bytes);
	void (*role)(void *arg, bool leads, uint64_t leader);
	void (*fatal)(void *arg, const char *why);
	const char *(*address)(void *arg, uint64_t id);
	uint64_t (*now_ns)(void *arg);
};

struct mdm_raft_member {
	uint64_t id;
	const char *address; /* numeric, with the port */
};

/**
 * mdm_raft_new() - opens the log in @dir and takes part from then on. Blocks while it reads.
 * @system: whose log it is; others are not listened to.
 * @boot, @boots: members of the first configuration; ignored when the log exists already. 0: a log
 *                without one waits to be added by the leader.
 */
struct mdm_raft *mdm_raft_new(struct ev_loop *loop, const char *dir, const uint8_t system[16],
			      uint64_t id, const char *address, const struct mdm_raft_member *boot,
			      size_t boots, const struct mdm_raft_events *events, void *arg,
			      struct ash_error *ret_err);
/* Makes the log in @dir, which nobody has open, one whose only member is @id: it goes on with every
 * entry that is there, committed or not. Blocks. Code 0 or why not. */
struct ash_error mdm_raft_leave_alone(struct ev_loop *loop, const char *dir, uint64_t id,
				      const char *address);
/* Starts a log in the empty @dir from a snapshot at @index, with @id as its only member. Blocks. */
struct ash_error mdm_raft_seed(struct ev_loop *loop, const char *dir, uint64_t id,
			       const char *address, const uint8_t *data, size_t bytes,
			       uint64_t index);
/* Ends all; proposals under way end with -EIO first. Runs libuv until its handles are closed. */
void mdm_raft_free(struct mdm_raft *r);

/**
 * mdm_raft_propose() - append a command.
 * @done: once, from the loop, never from inside this call: 0 right after apply() of this command;
 *        -ENOTSUP not the leader; -EIO unknown whether it will be applied.
 */
void mdm_raft_propose(struct mdm_raft *r, const uint8_t *data, size_t bytes,
		      void (*done)(void *arg, int result), void *arg);

/*
 * Between two pieces of work, where many may follow each other before the loop turns: lets the log
 * go on if it has waited for long, so that nobody takes this member for dead. Its callbacks may
 * come.
 */
void mdm_raft_breathe(struct mdm_raft *r);

/*
 * Replaces the table of members that have several addresses: one element per address, the one in
 * the configuration included. Messages go to all of a member's addresses, and this member listens
 * on all of its own. @paths is borrowed.
 */
void mdm_raft_set_paths(struct mdm_raft *r, const struct mdm_raft_member *paths, size_t count);
/* Retries the local addresses that could not be bound. */
void mdm_raft_listen(struct mdm_raft *r);
/* The last message to this address of the table failed, or it is local and cannot be bound. */
bool mdm_raft_path_is_down(const struct mdm_raft *r, const char *address);

/**
 * struct mdm_raft_tls
 * @own: outlives the log. @dial: send over TLS only. @require: receive over TLS only.
 * @admit: may the holder of this verified certificate be member @id?
 */
struct mdm_raft_tls {
	const struct ash_credentials *own;
	bool dial, require;
	bool (*admit)(void *arg, const struct ash_identity *peer, uint64_t id);
	uint64_t (*now_ns)(void *arg);
};
/* Call it before the loop turns, and after each change. Closes the links that no longer qualify. */
void mdm_raft_set_tls(struct mdm_raft *r, const struct mdm_raft_tls *tls);

/* For all links, present and future. Cheap if it is unchanged. */
void mdm_raft_set_dscp(struct mdm_raft *r, uint8_t dscp);

bool mdm_raft_leads(struct mdm_raft *r);
uint64_t mdm_raft_leader(struct mdm_raft *r); /* 0 = unknown */

/* What the leader knows of a member; false when it is none, or we do not lead. */
struct mdm_raft_peer {
	bool recent;	     /* heard within the last second */
	bool fresh;	     /* heard within the last two heartbeats */
	bool voter, follows; /* follows: gets the log */
	uint64_t match;
	const char *address; /* until the members change */
};
bool mdm_raft_peer(const struct mdm_raft *r, uint64_t id, struct mdm_raft_peer *ret_peer);

/* Those who take part, or are to; the leader's view. Return: how many, 0 when we do not lead. */
size_t mdm_raft_peers(struct mdm_raft *r, uint64_t *ret_ids, size_t room);

/* Membership, leader only, one change at a time. @done once, later: code 0 or why not. */
typedef void (*mdm_raft_done)(void *arg, const struct ash_error *err);
/* Makes it known; it gets nothing yet. */
void mdm_raft_add(struct mdm_raft *r, uint64_t id, const char *address, mdm_raft_done done,
		  void *arg);
/* It gets the log; or @votes, once it has caught up. */
void mdm_raft_let(struct mdm_raft *r, uint64_t id, bool votes, mdm_raft_done done, void *arg);
void mdm_raft_remove(struct mdm_raft *r, uint64_t id, mdm_raft_done done, void *arg);
/* Leadership to @id, which must have been heard recently. */
void mdm_raft_transfer(struct mdm_raft *r, uint64_t id, mdm_raft_done done, void *arg);

#endif
