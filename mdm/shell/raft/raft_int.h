/* SPDX-License-Identifier: MIT */
#ifndef ASHLAR_MDM_SHELL_RAFT_INT_H
#define ASHLAR_MDM_SHELL_RAFT_INT_H

#include <ev.h>
#include <raft.h>
#include <raft/uv.h>
#include <uv.h>

#include "common/base/list.h"
#include "common/io/sock.h"
#include "mdm/shell/raft/raft.h"

#define RAFT_ELECTION_MS 300 /* as long as votes come in time */
#define HEARD_MAX 16	     /* members; an MDM cluster has 5 and those that come and go */

struct raft_change_op {
	struct mdm_raft *r;
	bool running;
	uint64_t id;
	mdm_raft_done done;
	void *arg;
};

struct mdm_raft {
	struct ev_loop *loop;
	const struct mdm_raft_events *events;
	void *arg;
	uv_loop_t uv;
	ev_io fd;
	ev_prepare prepare;
	ev_check check;
	ev_timer timer;
	uint64_t tune_ns;   /* when to look at its connections next */
	uint64_t turned_ns; /* when libuv's loop turned last */
	/* hear.c: libraft's own functions, and who we are to those we connect to */
	uint8_t system[16];
	char own[128];
	uint16_t port; /* where the others connect */
	int (*init_transport)(struct raft_uv_transport *t, raft_id id, const char *address);
	int (*listen)(struct raft_uv_transport *t, raft_uv_accept_cb cb);
	raft_uv_accept_cb accept;
	struct ash_log_limit refused;
	int (*start_io)(struct raft_io *io, unsigned msecs, raft_io_tick_cb tick,
			raft_io_recv_cb recv);
	raft_io_recv_cb recv;
	int (*send_io)(struct raft_io *io, struct raft_io_send *req, const struct raft_message *msg,
		       raft_io_send_cb cb);
	struct ash_list
		appends; /* disk.c: what the disk has not confirmed; and libraft's own */
	int (*append_io)(struct raft_io *io, struct raft_io_append *req,
			 const struct raft_entry entries[], unsigned n, raft_io_append_cb cb);
	int (*put_io)(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *req,
		      const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb);
	unsigned snapshots; /* being written */
	int (*truncate_io)(struct raft_io *io, raft_index index);
	int (*set_term_io)(struct raft_io *io, raft_term term);
	int (*set_vote_io)(struct raft_io *io, raft_id id);
	bool hearing; /* a message of a leader, whose log is the same as ours up to @heard_to */
	raft_index heard_to;
	struct raft_uv_transport transport;
	struct raft_io io;
	void (*close_io)(struct raft_io *io, raft_io_close_cb cb); /* libraft's */
	raft_io_close_cb tell_io_closed;
	struct raft_fsm fsm;
	struct raft raft;
	struct ash_list queue, flying; /* struct proposal */
	bool started, closing, closed, dead, in_uv;
	bool told, told_leads;
	uint64_t told_leader;
	raft_term stood_in; /* the last term in which we stood for election, */
	unsigned stood;	    /* and how often since there was a leader */
	/* Leadership counts once the barrier behind it was applied. */
	struct raft_barrier barrier;
	bool barrier_flying, barrier_passed;
	raft_term barrier_term;
	struct raft_change change;
	struct raft_change_op change_op, transfer_op;
	struct raft_transfer transfer;
	bool transfer_ended;
	struct {
		raft_id id;
		uint64_t ms; /* of the loop's clock */
	} heard[HEARD_MAX];
	char why[200];
};

/* loop.c */
int raft_loop_start(struct mdm_raft *r);
void raft_loop_stop(struct mdm_raft *r);
void raft_loop_soon(struct mdm_raft *r);
/* hear.c; before libraft uses the transport, and the I/O */
void raft_hear_transport(struct mdm_raft *r);
void raft_hear_io(struct mdm_raft *r);
/* disk.c; before libraft uses the I/O */
void raft_watch_disk(struct mdm_raft *r);
void raft_look_at_disk(struct mdm_raft *r);
/* check.c; false: libraft must not read it. */
bool raft_log_is_whole(const char *dir, char *ret_why, size_t room);
/* raft.c */
/* Tells the owner, once, that this log is over. */
void raft_die(struct mdm_raft *r, const char *what, const char *why);
void raft_turn(struct mdm_raft *r);
void raft_init_fsm(struct mdm_raft *r);
void raft_end_queued(struct mdm_raft *r);

#endif
