/* SPDX-License-Identifier: MIT */
/*
 * Network layer: incoming sessions, links to peers, and read leases. It delivers messages in order
 * and repeats requests after a reconnect. Requests are handled above it, through sds_net_events.
 */
#ifndef ASHLAR_SDS_CORE_NET_NET_H
#define ASHLAR_SDS_CORE_NET_NET_H

#include "sds/core/base/context.h"
#include "sds/core/net/lease.h"
#include "sds/core/net/paths.h"

#define CLIENT_OPS 512u /* operations of clients at a time; more wait in their connections */
#define SENDER_BUCKETS 4096u
#define SENDERS_IDLE_MAX 4096u
/* Much longer than a message can be on its way: others give up a connection after 15 s. */
#define SENDER_KEEP_NS (60 * SEC)
#define LEASE_ASK_MS 150u   /* or a third of a lease */
#define LEASE_REST_MS 200u  /* the same while nothing is going on */
#define SILENT_MS 500u	    /* a peer that answered nothing for so long is told to the MDM */
#define RDMA_RESEND_MS 550u /* added to it: some adapters never retransmit sooner than 500 ms */
#define LEASE_EARLY_PART 5u /* at rest those that are due so soon, a fifth, are asked together */
#define HELLO_MS 2000u	    /* connection and HELLO */
#define STRANGER_MS 10000u  /* who has connected has to say HELLO by then */
#define REACTOR_MASK 63U    /* in the queue number of an SDS */
#define CONTROL_QUEUE                                                                              \
	0x8000u /* HELLO's queue number of an SDS's lease and heartbeat connection                 \
		 */
#define RELAY_QUEUE                                                                                \
	0x4000u /* the same of the connection on which clients' messages are passed on */
#define SHARD_QUEUE 0x1000u /* and of the one for shards */

/* ------------------------------------------------------------ peers (peers.c, lease.c) */

enum link_state { LINK_IDLE, LINK_BACKOFF, LINK_CONNECTING, LINK_HELLO, LINK_UP, LINK_CLOSING };

/* One outgoing connection. Reconnects by itself; each connection has a higher path. */
struct sds_link {
	struct sds_peer *peer;
	uint16_t queue; /* bits of HELLO's: CONTROL_QUEUE leases and liveness; RELAY_QUEUE what
			 * clients send by way of us; SHARD_QUEUE; 0 replication and resync */
	enum link_state state;
	struct ash_path_use use;
	uint64_t heard_ns;
	uint64_t sent,
		received;    /* the highest sds_preq.number, and that which the peer has shown */
	uint32_t unanswered; /* requests on this connection, with the cancelled ones */
	uint64_t owed_ns;    /* since when there are any */
	struct ash_conn *conn;
	uint16_t path;
	uint64_t session;    /* of HELLO */
	uint64_t used_up_at; /* all paths used: gen that every PG shared has to pass */
	uint32_t failures;
	uint64_t began_ns;
	struct ash_list waiting, inflight; /* sds_preq */
	struct ash_timer timer;
	struct ash_greeting greeting;
	uint64_t insist_until_ns; /* see encryption_insist() */
};

enum preq_state { PREQ_IDLE, PREQ_DELAYED, PREQ_QUEUED, PREQ_RETURNING, PREQ_SENT };

/**
 * struct sds_preq - a request to a peer, sent again after each reconnect until it is answered.
 * @prepare:  fills msg (header but for op-independent fields, data) before each sending.
 * @answered: borrowed reply; the request is idle then. NULL: the connection ended (@once only).
 * @idle:     memory came back after preq_cancel(); may be NULL.
 * @sent_ns:  clock before the last sending.
 * @sent_real: the same moment; a lease counts from it.
 * @progress_ns: when it last advanced at the peer or on the way there; see progress.c.
 */
struct sds_preq {
	struct ash_list link;
	struct sds *s;
	struct sds_link *on;
	struct ash_msg msg;
	struct ash_timer timer;
	enum preq_state state;
	bool in_transport, once;
	uint32_t index, seq;
	uint64_t number, progress_ns;
	uint64_t tag, sent_ns;
	struct ash_real_time sent_real;
	void (*prepare)(struct sds_preq *preq);
	void (*answered)(struct sds_preq *preq, struct ash_msg *reply);
	void (*idle)(struct sds_preq *preq);
	void *owner;
};

/* A peer's part in the full flushes of one pool. Until the first there is none. */
struct sds_peer_flush {
	struct sds_peer_flush *next;
	struct sds_peer *peer;
	uint64_t pool; /* of devices; never a migration table */
	struct sds_preq preq;
	bool unflushed; /* changes that it acknowledged may be in caches only */
	bool flushing;	/* the pool's round waits for it */
	uint64_t began_ns;
	uint64_t rows_flushed; /* the pool's rows_seen when its last flush began; 0 = never */
	uint64_t rows_flushing;
	/* It has flushed, but has rows up to @said_version that we lack; 0 = no. */
	uint64_t said_ns, said_version;
};

struct sds_peer {
	struct sds *s;
	struct sds_peer *next;
	uint64_t sds;
	uint8_t reactor;
	struct ash_monitor monitor;
	uint64_t mtu_blocked_ns; /* since when no path carries full-size messages; 0 = one does */
	uint64_t overdue_since_ns, overdue_ns; /* first and last call of paths_may_report() */
	struct sds_link data, ctl, relay, shard;
	struct sds_lease lease;
	uint64_t heard_ns, way_ns; /* what the last question took, to and fro */
	uint64_t rtt_sum_ns;	   /* sampled at each heartbeat, until reported */
	uint32_t rtt_samples;
	bool shared; /* some PG has copies here and there, or had until it fell silent */
	uint64_t accused, accused_ns; /* which device of it, in that turn; 0 = all */
	uint64_t awaited_ns; /* the last turn in which an overdue read waited for its lease */
	struct sds_preq ask;
	struct ash_wire_lease ask_wire;
	uint64_t asked_ns, ask_id;
	/* idle.c */
	uint64_t owed_ns; /* of the oldest lease request without a reply; 0 = none */
	uint64_t used_ns; /* by I/O */
	bool read;	  /* a read has needed its lease since the last tick */
	bool idle, missed;
	bool dormant;	     /* is not asked, and so does not count as silent */
	bool probe;	     /* its turn has come: ask it in this tick */
	uint64_t confirm_ns; /* a lease is wanted that is asked for after this: the newest read */
	uint64_t checked_ns; /* when the last lease request that it has granted was sent */
	uint64_t check_ns;   /* a read waits for @checked_ns to pass this; 0 = none has */
	struct sds_preq rows;
	uint64_t rows_ns;
	uint64_t release_gen; /* it is to be told that we have all rows up to this; 0 = no */
	struct sds_peer_flush *flushes;
	uint64_t features; /* of HELLO */
	bool same_host;	   /* by its last connection */
	/* equal.c: something was changed, or row number so many, since the last round with it began
	 */
	bool unequal;
	uint64_t equal_rows, equal_ns; /* not before then again */
};

/* ------------------------------------------------------------ sessions (sessions.c) */

/* Highest path ever seen of a sender's queue. */
struct sds_sender {
	struct ash_list in_bucket, idle;
	uint8_t kind;
	uint16_t queue, path;
	uint64_t id, session;
	uint64_t to; /* who we were: to one that was added again everybody counts from the start */
	uint64_t ask_id; /* of its newest lease request */
	uint32_t refs;
	uint64_t idle_ns; /* without references: since when */
	/* Of clients, until they have taken the answers: operations; reads, by size of buffer. */
	uint32_t ops, reads[ASH_BUF_SIZES];
	struct sds_iostat_cache mapping_counters;
};

struct sds_session {
	struct ash_list link;
	struct sds *s;
	struct ash_conn *conn; /* NULL: ended; freed with the last reference */
	struct sds_sender *sender;
	uint32_t refs;
	bool closing, paused, refused;
	bool muted;	       /* treated as closing, but the other end has not been told */
	bool is_probe, probed; /* a probe connection; a PING has arrived on it */
	uint64_t features;     /* of HELLO */
	uint64_t since_ns;
	struct ash_msg *backlog, **backlog_end; /* no op was left */
	struct ash_list waits;			/* while there are any; s->waiting */
	/* The one answer that goes out all the time needs no buffer. */
	struct ash_msg grant;
	struct ash_wire_lease grant_wire;
	bool grant_out;
	uint32_t notices_out;
	uint64_t noticed_ns;
	uint64_t arrived; /* of a client: ash_conn_arrived() when the clients were asked */
	struct sds_claim claim;
	struct ash_list unverified;
};

/* ------------------------------------------------------------ interface */

struct sds_net_events {
	/* A request after HELLO. The handler owns @msg and may append it to the backlog. */
	void (*message)(struct sds_session *ses, struct ash_msg *msg);
	void (*session_gone)(struct sds_session *ses);
	/* Must adopt the row before it returns: the lease that came with it counts next. Return as
	 * ash_map_apply_row(). */
	int (*row)(struct sds *s, const struct ash_wire_row *row);
	/* A holder has given up leases that a new primary may wait for. */
	void (*lease_released)(struct sds *s);
	/* The data link has ended; its requests have not been failed or queued again yet. */
	void (*link_down)(struct sds_peer *peer);
	/* Recomputes sds_peer.shared for all peers. */
	void (*mark_shared)(struct sds *s);
	/* Return: whether the link may restart its path numbers as a new sender. */
	bool (*paths_used_up)(struct sds_link *link);
	/* Whether a request of ours names a layer that has been deleted since. */
	bool (*layer_deleted)(const struct sds *s, const struct ash_hdr *request);
};

/* sessions.c */
void session_accept(struct ash_net *net, struct ash_conn *conn); /* see sds_on_accept() */
void session_turn(struct sds *s);
void session_tick(struct sds *s, uint64_t now);
void session_put(struct sds_session *ses);
void session_close(struct sds_session *ses);
/* The handshake has succeeded: lifts the limits on unverified connections. */
void session_verified(struct sds_session *ses);
void session_close_all(struct sds *s);
/* Discards whatever arrives on the present sessions, and answers nothing, until they are closed. */
void session_mute_all(struct sds *s);
void session_free_all(struct sds *s);
/* One reference more, of the sender that @h names. */
struct sds_sender *session_sender_get(struct sds *s, const struct ash_hello *h);
void session_sender_put(struct sds *s, struct sds_sender *x);
/* Answers without an operation; frees nothing of @req. */
void session_answer(struct sds_session *ses, const struct ash_hdr *req, uint16_t status,
		    uint16_t flags, uint64_t offset, struct ash_buf *buf, uint32_t bytes);

/* A lease; not sent if the last one is still on its way. */
void session_grant(struct sds_session *ses, const struct ash_hdr *req, const struct ash_lease *l);
/* Sends something to each client, to count later to whom it came. Return: on how many connections.
 */
unsigned session_ask_clients(struct sds *s);
/* Return: the ids of the reached ones, which the caller frees. */
uint64_t *session_count_clients(struct sds *s, uint32_t *ret_reached, uint32_t *ret_lost);

/* peers.c */
/* A peer is one reactor of another SDS. */
struct sds_peer *peer_get(struct sds *s, uint64_t sds, unsigned reactor);
struct sds_peer *peer_find(const struct sds *s, uint64_t sds, unsigned reactor);
/* For shards, whose holder may also be another reactor of this SDS. NULL: it is this reactor. */
struct sds_link *peer_shard_link(struct sds *s, uint64_t sds, unsigned reactor);
#define PEER_LINKS 4
static inline struct sds_link *peer_link(struct sds_peer *peer, unsigned i)
{
	struct sds_link *links[PEER_LINKS] = {&peer->data, &peer->ctl, &peer->relay, &peer->shard};

	return links[i];
}
struct sds_peer *peer_of_replica(struct sds *s, const struct ash_replica *replica);
struct sds_peer *peer_of_sender(struct sds *s, const struct sds_sender *sender);
bool peer_is_in_map(const struct sds_peer *peer);
bool peer_holds(const struct sds_peer *peer, const struct ash_replica *replica);
void peer_tick(struct sds *s, uint64_t now);
bool peer_silent(const struct sds_peer *peer, uint64_t now);
/* It has left a lease request unanswered for an operation's deadline, and has been silent since. */
bool peer_is_unreachable(const struct sds_peer *peer, uint64_t now);
/* Probes a peer even if it shares no PG with us, so that the MDM learns of a partition. */
void peer_watch(struct sds_peer *peer);
/* Links that are waiting to reconnect try at once. */
void peer_reset_backoff(struct sds_peer *peer);
void peer_close_all(struct sds *s);
/* After sds.silenced was cleared: reconnects, and counts the peers' silence from now. */
void peer_resume_all(struct sds *s);
void peer_free_all(struct sds *s);
void peer_refresh(struct sds *s); /* endpoints and sharing, after the map moved */
void preq_init(struct sds *s, struct sds_preq *preq, void *owner);
void preq_send(struct sds_link *on, struct sds_preq *preq);
void preq_send_later(struct sds_link *on, struct sds_preq *preq, uint64_t delay_ns);
/* Passes the peer's reply to the owner of the request. */
void preq_complete(struct sds_preq *preq, struct ash_msg *reply);
/* No answer will be told any more. Its memory may still be out: preq->in_transport. */
void preq_cancel(struct sds_preq *preq);
static inline bool preq_out(const struct sds_preq *preq)
{
	return preq->state != PREQ_IDLE || preq->in_transport;
}
/* The peer has answered what we sent it for replication or resync. */
void flush_answer(struct sds_peer *peer, const struct ash_hdr *request);
void link_close(struct sds_link *link);

/* progress.c */
/* Whether a request that was sent, received or last noticed at @since_ns needs a notice. */
bool progress_is_due(const struct sds *s, uint64_t since_ns, uint64_t now);
/* Sends a notice and updates *@noticed_ns. A client gets one only after progress since then. */
void progress_notify(struct sds_session *ses, uint64_t tag, uint64_t progress_ns,
		     uint64_t *noticed_ns);
void progress_received(struct sds_preq *preq, const struct ash_hdr *notice);
void progress_credit_unread(struct sds_link *link, uint64_t now);

/* Since when a request that was first sent at @asked_ns has made no progress. */
static inline uint64_t preq_idle_since(const struct sds_preq *preq, uint64_t asked_ns)
{
	return preq->progress_ns > asked_ns ? preq->progress_ns : asked_ns;
}

/* The same for the oldest request in flight on @link, which must have one. */
static inline uint64_t link_idle_since(const struct sds_link *link)
{
	const struct sds_preq *oldest = ash_list_first(&link->inflight, struct sds_preq, link);

	return preq_idle_since(oldest, oldest->sent_ns);
}

/* idle.c */
/* Decides which peers are dormant. @period_ns: between two rounds of probes. */
void idle_tick(struct sds *s, uint64_t now, uint64_t period_ns);
void idle_wake(struct sds_peer *peer, uint64_t since);
/* Probes all peers soon. */
void idle_survey(struct sds *s);

/* lease.c */
void lease_tick(struct sds *s, uint64_t now);
bool lease_is_old(const struct sds_peer *peer); /* less than half of it is left */
bool lease_is_awaited(const struct sds_peer *peer);
uint64_t lease_due(const struct sds *s); /* when a peer has to be asked again */
void lease_on_ask(struct sds_session *ses, struct ash_msg *msg);
void lease_on_rows(struct sds_session *ses, struct ash_msg *msg);
void lease_ask_rows(struct sds_peer *peer);
/* Our replica has left with the row @gen. The peer is told once we have every row up to that. */
void lease_release(struct sds_peer *peer, uint64_t gen);
void lease_init_peer(struct sds_peer *peer);
/* A replication acknowledge with ASH_F_LEASE; @sent_ns is when its request was sent. */
void lease_from_ack(struct sds_peer *peer, const struct sds_preq *preq, uint64_t version);
/* We acknowledge with ASH_F_LEASE. */
void lease_by_ack(struct sds *s, const struct sds_sender *sender);
void lease_version_moved(struct sds *s);
/* A read that began at @since waits for a lease of that peer that is asked for after it. */
void lease_want(struct sds_peer *peer, uint64_t since);
/* A connection has begun or ended, as all do that carried I/O after a memory image was taken. */
void lease_note_connection(struct sds *s);
/* Whether we may be resumed from a memory image without @peer. */
bool lease_may_revert(const struct sds_peer *peer);
/* Has @peer ruled that out for a read that began at @since? An acknowledgement does not. */
bool lease_is_checked(const struct sds_peer *peer, uint64_t since, bool secondary);
void lease_want_check(struct sds_peer *peer, uint64_t since);
void lease_turn(struct sds *s);

#endif
