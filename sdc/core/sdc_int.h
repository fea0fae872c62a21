/* SPDX-License-Identifier: MIT */
/*
 * Private to sdc/core: who holds what.
 *
 *   sdc_io (caller's) --split at chunk borders--> sdc_req (pool) --routed by the row--> sdc_peer
 *
 * A request is on exactly one list, named by its state. Its memory (the user's data, its message)
 * may be referenced by a transport: `in_transport` until sent(), `placed` from on_place() until the
 * message arrives. Only sdc_req_settle() decides what happens to a request that is out, and it
 * waits for both.
 */
#ifndef ASHLAR_SDC_CORE_INT_H
#define ASHLAR_SDC_CORE_INT_H

#include "common/base/htab.h"
#include "common/base/list.h"
#include "common/map/iostat/iostat.h"
#include "common/map/map.h"
#include "common/map/paths/keyring.h"
#include "common/map/paths/path_monitor.h"
#include "common/shared/client/detour.h"
#include "common/shared/client/flush_round.h"
#include "common/shared/client/headway.h"
#include "common/shared/client/limit_turns.h"
#include "common/shared/client/stall.h"
#include "common/shared/client/verdict.h"
#include "common/shared/guarantee.h"
#include "common/shared/sdc_times.h"
#include "sdc/core/sdc.h"

#define MS 1000000ull
#define SEC (1000 * MS)

/* Requests that only flushes may take, so that a full pool cannot hold them up. They take others
 * when those are used up. */
#define FLUSH_RESERVE 32u
#define OPEN_LATER 16u	  /* volumes that find a request for them, whatever others hold */
#define COPIES_KEPT 2u	  /* large buffers are few: for volumes that have none */
#define QUANTUM 8u	  /* pieces of one I/O before the next volume has its turn */
#define RETURN_MS 100u	  /* a message that is to go elsewhere must come back by then */
#define STATUS_INTERNAL 6 /* sdc_io.kind of block status, beside enum sdc_io_kind */
#define LIST_INTERNAL 7	  /* and of a LIST or LIST_USED request */

enum req_state {
	REQ_FREE,
	REQ_HELD,      /* an earlier write overlaps */
	REQ_NOBUF,     /* needs a bounce buffer */
	REQ_PARKED,    /* nobody serves its PG now */
	REQ_BACKOFF,   /* timer runs */
	REQ_WAITING,   /* for its peer's connection */
	REQ_DEFERRED,  /* for room in the headway window */
	REQ_SENT,      /* unanswered */
	REQ_RETURNING, /* decided, but memory is still out */
};

/* What becomes of a request: a status <= 0 ends it. */
enum { REQ_AGAIN = ASH_RETRY_NOW, REQ_LATER = ASH_RETRY_LATER };

struct sdc_peer;
struct sdc_source;
struct sdc_sparse;

struct sdc_req {
	struct ash_msg msg;
	struct ash_list link; /* free list or the list of its state */
	struct ash_list hold; /* bucket of its chunk: write-like requests, reads at a secondary */
	struct ash_timer timer;
	struct sdc *sdc;
	struct sdc_vol *vol;
	struct sdc_io *io;	   /* NULL: a flush */
	struct sdc_peer *peer;	   /* whose connection carries it */
	struct sdc_peer *target;   /* whom it is for, if it goes by way of peer; else NULL */
	struct sdc_source *source; /* of a read that nearest.c has routed; else NULL */
	uint64_t permit;	   /* a read at a secondary: the mapping's version; else 0 */
	struct ash_buf *bounce;
	uint8_t *data; /* of the piece if contiguous, else NULL */
	uint64_t offset, tag, gen, sent_ns;
	uint64_t started_ns; /* not reset by a retry */
	uint32_t length, index, seq;
	uint64_t round, period; /* headway.c: while DEFERRED; once sent under a window, else 0 */
	unsigned iov_at;	/* where the piece begins in io->iov */
	size_t iov_skip;
	int decision; /* RETURNING */
	uint16_t tries, badsums;
	uint8_t op, state;
	bool write_like, prepared, in_transport, placed;
	bool wants_permit, primary_only;
	bool stalled; /* it keeps its volume's stall open */
	uint32_t crc[ASH_PIECES_MAX];
};

static inline struct sdc_peer *sdc_req_destination(const struct sdc_req *req)
{
	return req->target ? req->target : req->peer;
}

/* Lies in sdc_io.priv. */
struct io_priv {
	struct ash_list all; /* vol->ios, in the order admitted */
	struct sdc_vol *vol;
	uint64_t cursor; /* bytes split off so far */
	uint64_t admitted_ns;
	struct sdc_sparse *sparse; /* of a range discard; else NULL */
	size_t iov_skip;
	unsigned iov_at;
	uint32_t pieces; /* in flight */
	int status;
	uint16_t loss_reports; /* ash_cache_loss.reports when admitted */
	bool queued;	       /* in vol->queue, or behind others */
	bool out_of_turn;      /* a change that is not wholly begun, while later ones may be */
	bool durable;	       /* WRITE: on all copies before it ends */
	bool expedited;	       /* in vol->qos, ahead of the others */
	bool demands;	       /* counted in vol->demand */
	uint16_t marks;	       /* ASH_F_GUARANTEED, ASH_F_MISSED and ASH_F_LIMITED */
};
_Static_assert(sizeof(struct io_priv) <= sizeof(((struct sdc_io *)0)->priv), "fits the I/O");

static inline struct io_priv *io_priv(struct sdc_io *io)
{
	return (struct io_priv *)(void *)io->priv;
}
static inline struct sdc_io *io_of(struct io_priv *p)
{
	return (struct sdc_io *)(void *)((char *)p - offsetof(struct sdc_io, priv));
}

struct io_queue {
	struct sdc_io *first, **last;
};

enum peer_state {
	PEER_IDLE,	 /* nothing to say */
	PEER_BACKOFF,	 /* connects when the timer ends */
	PEER_CONNECTING, /* until on_up */
	PEER_HELLO,	 /* until its HELLO */
	PEER_UP,
	PEER_CLOSING, /* until on_down */
};

/* One reactor of an SDS. Lives as long as the sdc. */
struct sdc_peer {
	struct sdc *sdc;
	struct sdc_peer *next;
	uint64_t sds;
	uint16_t reactor, path;
	struct ash_endpoint endpoint;
	struct ash_monitor monitor;
	struct ash_path_use use;
	uint64_t suspected_ns; /* when a stall last triggered probes */
	struct ash_conn *conn;
	enum peer_state state;
	struct ash_list waiting, inflight, returning;
	struct ash_timer timer;
	unsigned slot_hint; /* where flush rounds found it last */
	uint32_t failures;  /* in a row */
	uint64_t began_ns, told_ns, down_told_ns;
	uint64_t heard_ns;  /* last answer */
	uint64_t served_ns; /* last request that succeeded */
	bool probing;	    /* connects although no request waits */
	uint8_t slow;	    /* new paths since it had last answered everything */
	/* An SDS that we cannot reach though it leads PGs: others pass our requests on (detour.c).
	 */
	struct ash_detour detour;
	uint64_t asked;	  /* SDS that was connected to last for that; 0: none */
	uint64_t gone_ns; /* since when there is no connection that works, 0 = there is or nobody
			     tries */
	struct ash_greeting greeting;
	uint8_t process[16]; /* the SDS's session in the last map; zeros: unknown */
	/* headway.c */
	struct ash_list deferred, deferring; /* its requests; its place in sdc->deferring */
	struct ash_headway_load load;
};

/* One SDS in a flush round. */
struct flush_slot {
	struct sdc_peer *peer;
	struct ash_flush_target target;
	struct sdc_req *req; /* while in flight */
};

struct flush {
	struct io_queue next, now; /* I/Os for the next round, of this one */
	struct flush_slot *slot;
	unsigned slots, room;
	bool active, starved; /* starved: no request was left for a slot */
	struct ash_flush_reach reach;
	struct ash_cache_loss loss;
	uint64_t need_version;
	uint8_t commits;	    /* see ash_commits_predict_flush() */
	uint64_t *dirty, *flushing; /* PGs: written since; written before this round */
	uint64_t *taken;	    /* PGs that got another primary, and nobody has looked yet */
	uint32_t pgs;
	uint64_t pool;	  /* whose PGs these are */
	uint64_t seen;	  /* map version up to which cache losses are accounted for */
	uint64_t cold_at; /* of the volume */
};

/* A volume's I/O since the last pb.ClientIo. */
struct sdc_seen {
	uint64_t ops, errors, longest_ns, buckets[ASH_IOSTAT_BUCKETS];
	bool throttled; /* I/O was waiting for its limits then */
};

struct vol_stall {
	uint64_t served_ns, flushed_ns; /* the last request that succeeded; the last FLUSH reply */
	bool flush_marked;		/* the active round keeps @record open */
	uint64_t paused_ns, paused_ms;	/* the last pause during @record; the length of all */
	struct ash_stall record;
};

struct sdc_stalls {
	uint64_t turn_ns, skipped_ns; /* of the port, at the last turn */
	uint64_t opened;
	/* stall_report.c */
	struct ash_list entries;
	struct ash_htab by_id;
	struct ash_timer timer;
	uint64_t next_ns, told_ns;
	bool leader_takes, calling, ended_unsent;
};

/* Where a volume may be read from secondaries. */
struct permits {
	uint64_t *gen; /* by PG: the generation of its permit; NULL: all reads go to primaries */
	uint32_t pgs;
	uint64_t pool, mapping_version; /* that they are for */
	uint64_t newest_gen;		/* in any reply to a write */
};

struct sdc_vol {
	struct sdc *sdc;
	struct ash_list link; /* sdc->vols */
	struct ash_list ready;
	uint64_t volume, node, size, epoch, mapping;
	char name[64], serial[24];
	bool read_only, asked_read_only, mapped_read_only, shared, needs_flush;
	bool sharing_held; /* see sdc_vol_hold_sharing() */
	uint64_t mapping_version;
	uint64_t resumed_epoch;	   /* that sdc_resume() was given; else 0 */
	uint64_t write_back_at;	   /* older maps cannot tell that no flush is needed */
	struct ash_map_pool *pool; /* stable; NULL when the map has lost it */
	uint64_t first_pg;
	uint32_t pg_shift; /* see ash_map_pg_shift() */
	int dead;	   /* 0, or -errno for new I/O */
	bool timed_out;
	bool closing, changed, renewing;
	bool unlimited;			/* whatever the limits are */
	struct io_queue queue;		/* to be split */
	struct io_queue behind;		/* the same, after earlier changes of the same place */
	uint32_t out_of_turn;		/* I/Os that are */
	struct ash_list ios;		/* admitted and not done */
	uint32_t outstanding;		/* I/Os not yet handed back */
	uint32_t reqs;			/* taken from the pool, */
	uint32_t taken;			/* those that only flushes may take not counted */
	uint32_t copies[ASH_BUF_SIZES]; /* of data that is sent, by the size of buffer they need */
	struct ash_limiter limit;
	struct ash_turns turns;
	struct io_queue qos[ASH_TURN_NONE]; /* over the limits */
	struct ash_guarantee guarantee;
	uint32_t demand; /* outstanding reads and writes, while it has a minimum */
	uint64_t demand_fell_ns;
	struct ash_headway_gauge gauge;
	struct ash_timer qos_timer, io_timer, renew_timer;
	uint64_t told_ns;
	struct flush flush;
	struct permits permits;
	struct sdc_seen seen;
	void (*watch)(void *arg);
	void *watch_arg;
	void (*closed)(void *arg);
	void *closed_arg;
	struct vol_stall stall;
};

struct sdc_opening;

struct sdc {
	struct ash_port *port;
	struct ash_ctl *ctl;
	struct sdc_cfg cfg;
	struct ash_map *map;
	struct ash_keyring keyring;
	uint64_t id;	    /* of this SDC, 0 until registered */
	uint32_t older_ids; /* in a row, from MDMs */
	uint64_t session;
	bool session_up, registering, map_asked, rows_moved, kicked, stopping;
	bool map_wanted; /* until an answer has brought it */
	bool renewing;	 /* a path number is used up: all opens get a new epoch */
	uint64_t map_asked_ns, sum_told_ns;
	struct ash_timer register_timer, map_timer, report_timer, sharing_timer;
	char refusal[256]; /* why the MDM would not register us */
	struct sdc_req *req;
	uint32_t reqs;
	struct ash_list free, free_flush, parked, nobuf;
	struct ash_list *bucket; /* by chunk: @buckets of writes, then as many of reads */
	uint32_t buckets;
	uint32_t free_count;
	bool held_back; /* a volume has I/O and as many requests as it may */
	struct sdc_peer *peers;
	struct ash_htab peer_by_key;
	struct ash_htab sources; /* by device */
	struct ash_list vols, ready;
	uint32_t vol_count, vols_without; /* without a request */
	struct ash_headway headway;
	struct ash_headway_sender sender;
	struct ash_list deferring; /* peers, in the order of their turns */
	struct ash_timer headway_timer;
	struct sdc_opening *openings;
	struct io_queue done;
	struct ash_task task;
	struct ash_buf_waiter buf_waiter;
	struct sdc_stats stats;
	uint64_t watched_until_ns; /* io_report.c; 0: no drill is running */
	struct sdc_stalls stalls;
	void (*stopped)(void *arg);
	void *stopped_arg;
};

/* sharing.c */
/* Confirms each volume of which the map calls this client unaware, until it no longer does. */
void sdc_confirm_sharing(struct sdc *sdc);
void sdc_sharing_tick(struct ash_timer *timer);
uint64_t sdc_exclusive_version(const struct sdc_vol *vol); /* as in struct sdc_vol_info */

/* sdc.c */
/* At most once a second for what *told_ns stands for. */
bool sdc_may_tell(struct sdc *sdc, uint64_t *told_ns);
void sdc_trace(struct sdc *sdc, int level, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));
/* Makes a turn happen. */
void sdc_kick(struct sdc *sdc);
static inline uint64_t sdc_now(struct sdc *sdc)
{
	return sdc->port->now_ns(sdc->port);
}
/* @ns give or take a half. */
uint64_t sdc_jitter(struct sdc *sdc, uint64_t ns);

static inline void queue_init(struct io_queue *q)
{
	q->first = NULL;
	q->last = &q->first;
}
static inline void queue_push(struct io_queue *q, struct sdc_io *io)
{
	io->next = NULL;
	*q->last = io;
	q->last = &io->next;
}
static inline struct sdc_io *queue_pop(struct io_queue *q)
{
	struct sdc_io *io = q->first;

	if (!io)
		return NULL;
	q->first = io->next;
	if (!q->first)
		q->last = &q->first;
	io->next = NULL;
	return io;
}

/* control.c: MDM, map, opening */
extern const struct ash_map_watch sdc_map_watch_template;
void sdc_apply_row(struct sdc *sdc, const struct ash_wire_row *row, int *ret_taken);
/* Something says that the map at hand is old: fetch it, at a bounded rate. */
void sdc_want_map(struct sdc *sdc);
void sdc_openings_drop(struct sdc *sdc);
void sdc_register_tick(struct ash_timer *timer);
void sdc_map_tick(struct ash_timer *timer);
/* A path number is used up: new epochs for all, then a new session. */
void sdc_renew(struct sdc *sdc);
void sdc_renew_check(struct sdc *sdc);
void sdc_vol_renew_tick(struct ash_timer *timer);

/* vol.c */
struct sdc_vol *sdc_vol_new(struct sdc *sdc, const char *name);
void sdc_vol_free(struct sdc_vol *vol);
/* Takes size, pool, limits and mapping from the map. */
void sdc_vol_refresh(struct sdc_vol *vol);
/* Nothing more is sent; what is in flight ends with @status, later I/O with -ESHUTDOWN. */
void sdc_vol_die(struct sdc_vol *vol, int status, const char *why);
void sdc_vol_io_tick(struct ash_timer *timer);
void sdc_vol_reap(struct sdc *sdc);

/* io.c */
void sdc_io_init_vol(struct sdc_vol *vol);
void sdc_io_admit(struct sdc_vol *vol, struct sdc_io *io);
/* A valid I/O of the client itself, even while the volume closes. It is split in a later step. */
void sdc_io_submit_own(struct sdc_vol *vol, struct sdc_io *io);
void sdc_io_complete(struct sdc_io *io, int status);
void sdc_io_piece_done(struct sdc_io *io, int status);
void sdc_io_pump(struct sdc *sdc);
/* May this volume be split further now? */
void sdc_io_make_ready(struct sdc_vol *vol);
/* The same for those that might not when they were last looked at: others may have less now. */
void sdc_io_look_again(struct sdc *sdc);

/* limit.c */
/* Applies the limits, burst and minimum of @m, also to I/O that waits. */
void sdc_io_set_limits(struct sdc_vol *vol, const struct ash_map_mapping *m);
/* What waits for a limit is looked at again: they are others now, or do not count any more. */
void sdc_io_let_go(struct sdc_vol *vol);
void sdc_io_qos_tick(struct ash_timer *timer);
/* For a volume with limits. Return: @io has to wait, and was queued. */
bool sdc_limit_hold(struct sdc_vol *vol, struct sdc_io *io);
static inline bool sdc_vol_is_throttled(const struct sdc_vol *vol)
{
	return vol->qos[ASH_TURN_READ].first || vol->qos[ASH_TURN_CHANGE].first;
}

/* io_report.c */
void sdc_io_report_count(struct sdc_io *io, int status);
void sdc_io_report_send(struct sdc *sdc);

/* stall.c */
/* Opens, updates or closes the volume's stall. Return: when to look again. */
uint64_t sdc_stall_look(struct sdc_vol *vol, struct ash_stall_blame *ret_blame);
void sdc_stall_request_ends(struct sdc_req *req); /* needs req->stalled */
void sdc_stall_flush_ends(struct sdc_vol *vol);	  /* needs vol->stall.flush_marked */
void sdc_stall_close(struct sdc_vol *vol);	  /* it has no I/O, and is about to be freed */
void sdc_stall_paused(struct sdc *sdc);		  /* the port's clock has skipped time */

/* stall_report.c */
void sdc_stall_init(struct sdc *sdc);
void sdc_stall_done(struct sdc *sdc);
void sdc_stall_registered(struct sdc *sdc, bool leader_takes);
/* Sends the stalls that have ended, because the process may exit before the next report. */
void sdc_stall_report_now(struct sdc *sdc);

/* req.c */
struct sdc_req *sdc_req_new(struct sdc_vol *vol, uint8_t op, bool flush);
/* Requests that only volumes without any may take, now or when they have been opened. */
uint32_t sdc_req_kept(const struct sdc *sdc);
/* Enters the order of writes, then goes out when it may. */
void sdc_req_start(struct sdc_req *req);
void sdc_req_dispatch(struct sdc_req *req);
bool sdc_req_overlaps_write(const struct sdc_req *req);
/* An overlapping write that starts from now on sets the read's primary_only. */
void sdc_req_watch_writes(struct sdc_req *req);
/* Checksums and, where it takes one, a copy of the data: just before it is sent. False: there is no
 * buffer; it waits for one, and then is dispatched again. */
bool sdc_req_prepare(struct sdc_req *req);
/* Until it is sent anew. Those that nobody can take now would have the buffers of others. */
void sdc_req_copy_back(struct sdc_req *req);
/* Ends, repeats or delays it as soon as its memory is back. It must be on no list. */
void sdc_req_settle(struct sdc_req *req, int decision);
/* The same for one that may be anywhere. */
void sdc_req_pull(struct sdc_req *req, int decision);
/* The transport gave back what it had. */
void sdc_req_returned(struct sdc_req *req);
void sdc_req_backoff_tick(struct ash_timer *timer);
/* Rows have changed: requests go where they belong now. */
void sdc_req_reroute_all(struct sdc *sdc);
void sdc_req_nobuf_retry(struct sdc *sdc);

/* reply.c */
int sdc_reply_handle(struct sdc_req *req, struct ash_msg *msg);
bool sdc_reply_place(struct sdc_req *req, const struct ash_hdr *h, uint8_t **ret_data,
		     uint32_t **ret_crc);

/* peer.c */
struct sdc_peer *sdc_peer_of(struct sdc *sdc, uint64_t sds, uint16_t reactor,
			     const struct ash_endpoint *endpoint);
void sdc_peer_enqueue(struct sdc_peer *peer, struct sdc_req *req);
void sdc_peer_send(struct sdc_peer *peer, struct sdc_req *req); /* it is up */
void sdc_peer_close(struct sdc_peer *peer);
/* After each map. If it names a new process of the SDS, the peer connects anew at once. */
void sdc_peer_follow_process(struct sdc_peer *peer);
/* Repeated calls refresh heard_ns if the SDS can be reached. */
void sdc_peer_probe(struct sdc_peer *peer);
/* Its io_timeout has passed: no connection that left it without any answer is used again. */
void sdc_peer_leave_silent(const struct sdc_vol *vol);
void sdc_peer_kick(struct sdc_peer *peer);
void sdc_peer_timer(struct sdc_peer *peer);

/* headway.c. The first two are needed only while sdc->sender has a window. */
/* Return: @req has to wait, and sdc_headway_turn() will send it. @peer is up. */
bool sdc_headway_defer(struct sdc_peer *peer, struct sdc_req *req);
void sdc_headway_sent(struct sdc_peer *peer, struct sdc_req *req);
void sdc_headway_answered(struct sdc_peer *peer, const struct sdc_req *req);
void sdc_headway_turn(struct sdc *sdc);
void sdc_headway_tick(struct ash_timer *timer);

/* paths.c */
void sdc_paths_init(struct sdc_peer *peer);
void sdc_paths_map_changed(struct sdc *sdc);
/* When the connection counts as stalled unless a reply arrives, or ASH_TIME_NEVER. */
uint64_t sdc_paths_stall_ns(const struct sdc_peer *peer);
void sdc_paths_check_stall(struct sdc_peer *peer, uint64_t now);
/* Adds the new traffic of @conn, which may be NULL, to its path and to the statistics. */
void sdc_paths_count(struct sdc_peer *peer, const struct ash_conn *conn);
void sdc_paths_report_soon(struct sdc *sdc);

/* detour.c */
/* The connection by which a request for @peer goes now: itself, or another SDS's that passes it on.
 */
struct sdc_peer *sdc_detour(struct sdc_peer *peer);
/* Looks whether @peer counts as lost by now; then all that waits for it goes another way. */
void sdc_detour_check(struct sdc_peer *peer, uint64_t now);
/* The connection of @peer stands, and its host does not confirm what we send. */
void sdc_detour_silent(struct sdc_peer *peer);
/* @peer has answered: the straight way again. */
void sdc_detour_over(struct sdc_peer *peer);
/* Something sent to @peer may still arrive there, by whichever way. */
void sdc_detour_unknown(struct sdc_peer *peer);
/* It did not get an answer by way of another. @passed_on: it may still arrive. */
void sdc_detour_failed(struct sdc_req *req, bool passed_on);
/* A connection ended: what it was to pass on goes another way. */
void sdc_detour_down(struct sdc_peer *via);

/* route.c */
struct ash_row *sdc_route_row(const struct sdc_vol *vol, uint64_t offset, uint32_t *ret_pg);
/* Whether it is a change, and its PG is below the write minimum. */
bool sdc_req_awaits_minimum(const struct sdc_req *req);
/* Peer of the row's primary; NULL: nobody serves, or its address is unknown. */
struct sdc_peer *sdc_route_primary(struct sdc *sdc, const struct ash_row *row);
struct sdc_peer *sdc_route_replica(struct sdc *sdc, const struct ash_row *row, unsigned index);

/* nearest.c */
/* After each map: drops the permits that it has ended. */
void sdc_nearest_follow(struct sdc_vol *vol);
/* Where a read goes. Needs vol->permits.gen; sets req->source. */
struct sdc_peer *sdc_nearest_choose(struct sdc_req *req, const struct ash_row *row, uint32_t pg,
				    struct sdc_peer *primary);
/* The other two need req->source. */
void sdc_nearest_release(struct sdc_req *req);
/* Return: false if the reply is void, and the read must be repeated. */
bool sdc_nearest_reply(struct sdc_req *req, const struct ash_hdr *h);
/* Sends the older reads at a secondary, from a list of its peer, to their primaries. */
void sdc_nearest_recall(struct ash_list *from, uint64_t sent_before_ns);
void sdc_nearest_done(struct sdc *sdc);

/* flush.c */
void sdc_flush_done_vol(struct sdc_vol *vol);
void sdc_flush_submit(struct sdc_vol *vol, struct sdc_io *io);
/* A change begins. Return: it had better be durable when it ends. */
bool sdc_flush_before(struct sdc_vol *vol, const struct sdc_io *io);
/* After each map: follows a split of the PGs, or the volume into another pool. */
void sdc_flush_follow(struct sdc_vol *vol, const struct ash_map_volume *v);
void sdc_flush_mapping_changed(struct sdc_vol *vol);
/* A write-like request is over; @status 0 = it has been acknowledged. */
void sdc_flush_wrote(struct sdc_req *req, int status);
/* A row changed. @old: borrowed. */
void sdc_flush_row(struct sdc *sdc, const struct ash_map_pool *pool, uint32_t pg,
		   const struct ash_row *old);
/* One came that the map does not know yet: flushes may be needed from now on. */
void sdc_flush_row_ahead(struct sdc *sdc, const struct ash_map_pool *pool,
			 const struct ash_row *row);
void sdc_flush_eval(struct sdc_vol *vol);
void sdc_flush_reply(struct sdc_req *req, int status, uint64_t place_version);
void sdc_flush_fail(struct sdc_vol *vol, int status);
bool sdc_flush_needed(const struct sdc *sdc, const struct ash_map_pool *pool);

/* status.c */
/* The other volume that a STATUS_INTERNAL I/O compares with, or NULL. */
const struct sdc_vol *sdc_status_base(const struct sdc_io *io);
void sdc_status_reply(struct sdc_req *req, const uint8_t *states, uint32_t blocks);

/* listing.c, for a LIST_INTERNAL I/O */
uint8_t sdc_listing_op(const struct sdc_io *io);
uint64_t sdc_listing_argument(const struct sdc_io *io); /* the request's place_version */
bool sdc_listing_base_is_dead(const struct sdc_io *io);
int sdc_listing_reply(struct sdc_req *req, const uint8_t *data, uint32_t bytes); /* 0, -EPROTO */
/* As sdc_changed_chunks(), for the chunks that a discard must be sent to. */
void sdc_used_chunks(struct sdc_vol *vol, uint64_t first, uint64_t end, sdc_chunks_fn *done,
		     void *arg);

/* sparse.c. All but the first need io_priv.sparse. */
void sdc_sparse_begin(struct sdc_io *io); /* sets that if this discard or write-zeroes gains */
void sdc_sparse_end(struct sdc_io *io);
/* Moves the cursor over unused chunks. Return: false if it needs the next listing to go on. */
bool sdc_sparse_skip(struct sdc_io *io);
/* Starts that listing as a piece of the I/O, unless it is running. The I/O is in no queue. */
void sdc_sparse_list(struct sdc_io *io);

/* keys.c */
void sdc_keys_update(struct sdc *sdc, const Pb__DataKeys *keys);

#endif
