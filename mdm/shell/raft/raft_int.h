/* SPDX-License-Identifier: MIT */
#ifndef ASHLAR_MDM_SHELL_RAFT_INT_H
#define ASHLAR_MDM_SHELL_RAFT_INT_H

#include <ev.h>
#include <limits.h>
#include <raft.h>
#include <raft/uv.h>
#include <uv.h>

#include "common/base/list.h"
#include "common/io/host/sock.h"
#include "mdm/shell/raft/raft.h"

#define RAFT_ELECTION_MS 300	 /* as long as votes come in time */
#define RAFT_TICK_MS 100	 /* a leader sends a heartbeat on every tick */
#define RAFT_SNAPSHOT_AFTER 8192 /* entries */
#define RAFT_CONTACTS_MAX 16	 /* members; an MDM cluster has 5 and those that come and go */

struct raft_pause {
	unsigned ms;	   /* that the next snapshot may take; 0 while they are small */
	raft_index round;  /* of RAFT_SNAPSHOT_AFTER entries, from 1, in which the log ends */
	uint64_t until_ns; /* a snapshot is expected until then */
};

/* Times are of libuv's clock. */
struct raft_contact {
	raft_id id;
	uint64_t heard_ms, next_snapshot_ms;
};

struct raft_path {
	raft_id member;
	char address[64];
	bool down;
	struct raft_listener *listener; /* of an extra local address */
};

struct raft_change_op {
	struct mdm_raft *r;
	bool running;
	uint64_t id;
	mdm_raft_done done;
	void *arg;
};

/* While @writing, a worker thread uses @path, @index and @error. */
struct raft_commit_mark {
	char path[PATH_MAX];
	raft_index index;
	raft_index written; /* by the last write that has ended, even with an error */
	uint64_t next_ms;
	bool writing;
	int error, logged_error;
	uv_work_t work;
};

struct mdm_raft {
	struct ev_loop *loop;
	const struct mdm_raft_events *events;
	void *arg;
	raft_id id;
	char address[64];
	uv_loop_t uv;
	ev_io fd;
	ev_prepare prepare;
	ev_check check;
	ev_timer timer;
	uint64_t tune_ns;   /* when to look at its connections next */
	uint64_t turned_ns; /* when libuv's loop turned last */
	/* transport.c, link.c, hear.c */
	uint8_t system[16];
	char own[128];
	struct raft_listener *listener;
	struct ash_list links;
	bool links_copied;
	uint8_t dscp;
	struct mdm_raft_tls tls;
	uv_idle_t transport_closer;
	raft_uv_transport_close_cb transport_closed;
	raft_uv_accept_cb accept;
	struct ash_log_limit refused;
	/* paths.c */
	struct raft_path path[MDM_RAFT_PATHS_MAX];
	size_t paths;
	unsigned path_generation;
	/* messages.c */
	struct raft_contact contact[RAFT_CONTACTS_MAX];
	int (*start_io)(struct raft_io *io, unsigned msecs, raft_io_tick_cb tick,
			raft_io_recv_cb recv);
	raft_io_recv_cb recv;
	int (*send_io)(struct raft_io *io, struct raft_io_send *req, const struct raft_message *msg,
		       raft_io_send_cb cb);
	struct ash_list appends; /* disk.c: what the disk has not confirmed; and libraft's own */
	raft_index stored_alone; /* the last entry that became durable with no other voter */
	int (*append_io)(struct raft_io *io, struct raft_io_append *req,
			 const struct raft_entry entries[], unsigned n, raft_io_append_cb cb);
	int (*put_io)(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *req,
		      const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb);
	int (*get_io)(struct raft_io *io, struct raft_io_snapshot_get *req,
		      raft_io_snapshot_get_cb cb);
	int (*load_io)(struct raft_io *io, raft_term *term, raft_id *voted_for,
		       struct raft_snapshot **snapshot, raft_index *start_index,
		       struct raft_entry *entries[], size_t *n_entries);
	int (*set_term_io)(struct raft_io *io, raft_term term);
	int (*set_vote_io)(struct raft_io *io, raft_id id);
	char dir[PATH_MAX];
	uint64_t snapshot_since_ns; /* one is being written; 0 = none */
	raft_term loaded_snapshot_term;
	raft_index newest_snapshot; /* on disk at the start */
	bool skipped_snapshot;
	struct raft_commit_mark mark;
	struct raft_uv_transport transport;
	struct raft_io io;
	struct raft_fsm fsm;
	struct raft raft;
	struct ash_list queue, flying; /* struct proposal */
	bool started, closing, closed, dead, in_uv;
	bool told, told_leads;
	uint64_t told_leader;
	raft_term stood_in; /* the last term in which we stood for election, */
	unsigned stood;	    /* and how often since there was a leader */
	struct raft_pause pause;
	/* Leadership counts once the barrier behind it was applied. */
	struct raft_barrier barrier;
	bool barrier_flying, barrier_passed;
	raft_term barrier_term;
	struct raft_change change;
	struct raft_change_op change_op, transfer_op;
	struct raft_transfer transfer;
	char why[200];
};

/* loop.c */
int raft_loop_start(struct mdm_raft *r);
void raft_loop_stop(struct mdm_raft *r);
void raft_loop_soon(struct mdm_raft *r);
/* transport.c */
void raft_transport_init(struct mdm_raft *r);
void raft_transport_tick(struct mdm_raft *r);
/* As raft_io.send. A message without payload is repeated once if its link has closed. */
int raft_transport_send(struct mdm_raft *r, struct raft_io_send *request,
			const struct raft_message *msg, raft_io_send_cb cb);
struct raft_listener *raft_listener_open(struct mdm_raft *r, const char *address,
					 struct ash_error *ret_err);
void raft_listener_close(struct raft_listener *l); /* NULL is allowed */
/* link.c. Takes @fd, which is connecting to @id for @request, or was accepted if that is NULL. */
int raft_link_open(struct mdm_raft *r, int fd, struct raft_uv_connect *request, raft_id id);
/* Closes links whose set-up takes too long; all links if the log is closing. */
void raft_links_expire(struct mdm_raft *r);
/* hear.c. Checks a peer's greeting and cuts the system's UUID off @address. */
bool raft_hear_admits(const struct mdm_raft *r, raft_id id, char *address);
void raft_hear_refused(struct mdm_raft *r, int fd, const char *why);
/* messages.c; before libraft uses the I/O */
void raft_wrap_messages(struct mdm_raft *r);
/* Member @id has answered this leader within @ms. */
bool raft_heard_within(const struct mdm_raft *r, raft_id id, unsigned ms);
/* paths.c; @cb runs once, possibly before this returns. */
void raft_paths_send(struct mdm_raft *r, struct raft_io_send *req, const struct raft_message *msg,
		     raft_io_send_cb cb);
/* @id is the alias of an address that was removed. */
bool raft_paths_is_retired(const struct mdm_raft *r, raft_id id, const char *address);
/* disk.c; before libraft uses the I/O */
void raft_watch_disk(struct mdm_raft *r);
void raft_look_at_disk(struct mdm_raft *r);
/* Reports completed appends to libraft in order, except those that wait for the commit mark. */
void raft_report_appends(struct mdm_raft *r);
/* commit_mark.c. The index stays 0 without a valid mark in @dir. */
void raft_mark_load(struct raft_commit_mark *mark, const char *dir);
void raft_mark_advance(struct mdm_raft *r);
/*
 * False: the mark does not cover @index yet, and raft_report_appends() follows. The entries up to
 * @stored, which is at least @index, must be durable and safe from truncation.
 */
bool raft_mark_cover(struct mdm_raft *r, raft_index index, raft_index stored);
/* check.c; false: libraft must not read it. */
bool raft_log_is_whole(const char *dir, char *ret_why, size_t room);
/* Index of the newest snapshot file; 0 = none. */
raft_index raft_newest_snapshot(const char *dir);
/*
 * A lost write can leave an earlier snapshot, with a valid checksum, in the reused blocks of a new
 * one. The dictionary ID of its LZ4 frame, which readers ignore, therefore ties the contents to the
 * file's name and to its .meta. Snapshots of releases before 0.5.0 have no tag, and always match.
 */
uint32_t raft_snapshot_tag(const struct raft_snapshot *snapshot);
bool raft_snapshot_matches(const char *dir, const struct raft_snapshot *snapshot);
/* pause.c */
/* For each snapshot that is taken, received or loaded, in its uncompressed form. */
void raft_pause_note_snapshot(struct mdm_raft *r, const struct raft_snapshot *snapshot);
/* What to add to the election timeout now. Call it in every turn. */
unsigned raft_pause_allowance_ms(struct mdm_raft *r);
/* raft.c */
/* Tells the owner, once, that this log is over. */
void raft_die(struct mdm_raft *r, const char *what, const char *why);
void raft_turn(struct mdm_raft *r);
void raft_init_fsm(struct mdm_raft *r);
void raft_end_queued(struct mdm_raft *r);

static inline const char *raft_address_of(const struct mdm_raft *r, raft_id id,
					  const char *configured)
{
	const char *moved = r->events->address ? r->events->address(r->arg, id) : NULL;

	return moved ? moved : configured;
}

#endif
