/* SPDX-License-Identifier: MIT */
/*
 * Private to sds/core: who holds what.
 *
 *   session (incoming connection) --message--> sds_op --range lock, fence--> begun
 *   begun op of a primary: local store operation, and one sds_slot per other copy --> peer's link
 *
 * A row of the map takes effect at receipt (pg.c). Whatever has begun keeps its range lock until
 * its own device I/O has ended; what it still needs from other copies is looked at again with each
 * new row. Callbacks of disks, connections and locks come from the loop, never from within a call.
 */
#ifndef ASHLAR_SDS_CORE_STATE_INT_H
#define ASHLAR_SDS_CORE_STATE_INT_H

#include "common/base/htab.h"
#include "common/base/list.h"
#include "common/base/log.h"
#include "common/base/switches.h"
#include "common/map/map.h"
#include "sds/core/base/pace.h"
#include "sds/core/base/range_lock.h"
#include "sds/core/base/scrub_plan.h"
#include "sds/core/device/damage.h"
#include "sds/core/net/lease.h"
#include "sds/core/net/paths.h"
#include "sds/core/op/iostat.h"
#include "sds/core/sds.h"

#define MS 1000000ull
#define SEC (1000 * MS)

#define CLIENT_OPS 512u /* operations of clients at a time; more wait in their connections */
/* Replication and resync in, never behind clients, and a part for the lanes of resyncs out. */
#define PEER_OPS (512u + SYNCS_MAX * SYNC_LANES)
#define SENDER_BUCKETS 4096u
#define SENDERS_IDLE_MAX 4096u
/* Much longer than a message can be on its way: others give up a connection after 15 s. */
#define SENDER_KEEP_NS (60 * SEC)
#define LEASE_ASK_MS 150u   /* or a third of a lease */
#define LEASE_REST_MS 200u  /* the same while nothing is going on */
#define ACCUSE_MS 200u	    /* so long an accusation holds after the last time that it was made */
#define SILENT_MS 500u	    /* a peer that answered nothing for so long is told to the MDM */
#define LEASE_EARLY_PART 5u /* at rest those that are due so soon, a fifth, are asked together */
#define TICK_MS 20u
#define REST_TICK_MS 200u   /* while nothing is going on */
#define REST_AFTER_MS 1000u /* since the last operation */
#define RETRY_MS 5u	    /* after BEHIND, RETRY, or a STALE that brought nothing new */
#define BUMP_AFTER_MS 1000u /* a promise without a newer generation */
#define HELLO_MS 2000u	    /* connection and HELLO */
#define STRANGER_MS 10000u  /* who has connected has to say HELLO by then */
#define REPORT_MAX 512u	    /* PG changes in one report */
#define SCRUBS_MAX 16u	    /* pieces being scrubbed at a time, each of another device */
#define OTHERS_MAX (ASH_ROW_REPLICAS_MAX - 1)
#define CONTROL_QUEUE                                                                              \
	0x8000u /* HELLO's queue number of an SDS's lease and heartbeat connection                 \
		 */

#define RELAY_QUEUE                                                                                \
	0x4000u	      /* the same of the connection on which clients' messages are passed on */
#define RELAY_OPS 64u /* messages passed on at a time */
#define RELAY_BYTES (8u << 20)
#define RELAY_MS 3000u /* less than a client waits before it gives up the whole connection */

struct sds_op;
struct sds_peer;
struct sds_lane;
struct sds_sync;
struct sds_preq;
struct sds_scrub;

/* ------------------------------------------------------------ devices (dev_int.h) */

enum dev_state {
	DEV_ASKED,   /* the shell opens it */
	DEV_PROBING, /* reading the label */
	DEV_FOUND,   /* the label is known; the map has to say whose it is */
	DEV_FORMATTING,
	DEV_OPENING,
	DEV_OPEN,
	DEV_FAILED, /* waits until nothing is in flight, then it is let go */
	DEV_CLOSING,
};

/* How far a device is with scrubbing (scrub.c). */
struct sds_scrub_state {
	struct sds_scrub_plan plan;
	struct sds_scrub_pos pos;
	bool known; /* @pos was taken from the label, then */
	uint64_t known_ns;
	bool busy;	      /* a piece is being looked at */
	bool skipped;	      /* in this round: chunks of groups that were not whole */
	uint64_t node, chunk; /* being looked at; node 0 = none */
	uint16_t at;	      /* the next block of it */
	unsigned tries;	      /* of that piece */
	uint64_t kept_ns;
	uint64_t differing, lost; /* blocks, since it was opened */
};

struct sds_dev {
	struct ash_list link;
	struct sds *s;
	enum dev_state state;
	struct ash_disk *disk; /* ours until the store has it */
	struct sds_store *store;
	uint64_t id; /* of the MDM; while it is being added: of the order */
	struct sds_label label;
	uint64_t prev_incarnation; /* what the label said before this opening */
	uint8_t prev_nonce[16];
	uint64_t newest_stamp; /* of its chunks, when it was opened */
	char path[256];
	uint64_t serve_ns;	   /* not before: leases that an earlier opening may have granted */
	uint32_t ops;		   /* store operations of ours in flight */
	struct sds_store_op flush; /* of a flush round */
	bool write_back;
	struct ash_list stamping; /* struct stamp_job */
	/* equal.c: its table is gone through once from then on, as far as the cursor; 0 = it is not
	 */
	uint64_t equal_ns, equal_cursor;
	bool equal_again; /* for groups that came when it had begun */
	bool adding, force;
	bool reporting, admitted, failure_told;
	uint64_t check_id;  /* dev_check.c: of the request in flight; 0 = none */
	bool checked;	    /* the MDM has compared its label; @why is set if it refused */
	uint64_t report_ns; /* not before */
	int error;
	char why[160];
	struct ash_list space_wait;   /* ops that wait for extents */
	uint32_t parts, leads, built; /* groups: it has a part in, leads, takes a new copy of */
	uint64_t keep;		      /* extents that are not for everybody (space.c) */
	uint64_t refused;	      /* writes that found no room, since it was opened */
	uint64_t listed;	      /* extents in use when the MDM was told of which volumes */
	uint64_t found_ns, retry_ns;
	unsigned tries;
	bool strays_due, strays_later; /* stray.c: look for some; some cannot be freed yet */
	uint64_t stray_cursor, stray_ns;
	struct sds_pace pace;	/* moving data from and to it */
	uint64_t resync_blocks; /* sent from it to other copies */
	struct sds_damage damage;
	struct sds_scrub_state scrub;
	uint64_t late_ns; /* submit time of an operation that was late at the last tick */
	bool hangs;	  /* that one is late still */
	/* As of the last tick that it hung, or round of flushes without it: it has a copy that
	 * counts; one beside another. */
	bool current, shared;
	bool unflushed; /* the present round of flushes is without it, though it is current */
	uint32_t left;	/* operations whose memory its disk has, though they are over */
	bool flushing; /* the present round of flushes waits for it; else @flush may still be out */
	bool flush_out;
	uint64_t moved_blocks[SDS_PACE_WHYS]; /* looked at to build copies from it */
	unsigned syncs;			      /* resync.c: groups being built from it */
};

/* ------------------------------------------------------------ placement groups (pg.c) */

/* In the chunks that a device has of a group; 0: the start, and the end (resync_list.c). */
struct sync_pos {
	uint64_t volume, chunk;
};

enum sds_role { ROLE_NONE, ROLE_PRIMARY, ROLE_SECONDARY, ROLE_BUILDING };

/* What we ask the MDM for; one at a time per PG, repeated until it answers. */
struct sds_want {
	uint8_t action; /* Pb__PgAction, 0 = nothing */
	bool in_flight;
	bool passing;	     /* forgotten unless it is renewed, */
	uint64_t renewed_ns; /* the last time then */
	uint64_t device, incarnation, gen;
	uint64_t chunks; /* NO_ROOM: of the group */
	const char *reason;
};

struct sds_pool {
	uint64_t id;
	bool gone;
	uint32_t pgs;
	struct sds_pg *pg;
};

struct sds_pg {
	struct sds *s;
	struct sds_pool *pool;
	uint32_t pg;
	struct ash_row row; /* as adopted; gen 0 = never placed */
	enum sds_role role;
	uint8_t me;	     /* index in the row; role not NONE */
	bool ready;	     /* primary: begins operations */
	bool blocked;	     /* a local write failed: nothing begins before a newer gen */
	bool worn;	     /* has a block that @dev can neither read nor write */
	struct sds_dev *dev; /* role not NONE */
	/* A copy is being built on it: ours (role BUILDING), or one that takes the place of ours,
	 * which is on another of our devices, when it joins. NULL = neither. */
	struct sds_dev *built;
	struct ash_list local;	  /* s->local_pgs */
	struct ash_list unrest;	  /* s->restless: we lead it, and its row asks for a change */
	struct ash_list inflight; /* changes begun, oldest first */
	struct ash_list parked;	  /* ops that wait until it is ready */
	uint64_t ready_ns;
	uint64_t led_since; /* gen by which we became primary */
	uint64_t led_ns;    /* until when we were, before we became a secondary; 0 = never */
	uint64_t leases_ns; /* end of what we granted to those who could be primary */
	struct ash_timer timer;
	/* From before a join is proposed until a newer gen is known: this copy counts as in sync.
	 */
	uint64_t promised; /* device, 0 = none */
	uint64_t promised_ns;
	bool proposed;		   /* the join is out: only a newer gen ends the promise */
	struct ash_list want_link; /* s->wants */
	struct sds_want want;
	struct ash_list changed; /* s->changed_pgs: operations are looked at in this turn */
	struct sds_sync *sync;	 /* primary: builds a copy */
	uint64_t sync_ns;	 /* no new session before */
	/* @built: the session it accepts changes from; 0 = none. */
	uint64_t sync_from, sync_session;
	struct sync_pos listed; /* in its inventory for that session, so many pages of it */
	uint64_t pages;
	/* Primary that shall hand over (handover.c): nothing begins while it is in s->handing. */
	struct ash_list hand;
	uint64_t hand_ns;   /* since when; then, since when it is said */
	bool handed;	    /* said to the MDM: only a newer gen ends that promise */
	bool lost;	    /* was primary until this row */
	bool stamp_due;	    /* alone in sync since this row */
	uint64_t stamp_gen; /* of it, once that is being seen to (settle.c) */
	/* pg_distrust(): the device, and its opening; 0 = none. */
	uint64_t failed_device, failed_incarnation;
	struct ash_list round; /* s->equal.pgs: since it began the row is the same */
	uint32_t equal; /* what was changed on @dev before that mark is on every copy; 0 = not known
			 */
};

static inline bool pg_is_placed(const struct sds_pg *pg)
{
	return pg->row.gen != 0;
}

/* ------------------------------------------------------------ peers (peers.c, lease.c) */

enum link_state { LINK_IDLE, LINK_BACKOFF, LINK_CONNECTING, LINK_HELLO, LINK_UP, LINK_CLOSING };

/* One outgoing connection. Reconnects by itself; each connection has a higher path. */
struct sds_link {
	struct sds_peer *peer;
	uint16_t queue; /* bits of HELLO's: CONTROL_QUEUE leases and liveness; RELAY_QUEUE what
			 * clients send by way of us; 0 replication and resync */
	enum link_state state;
	struct ash_path_use use;
	uint64_t heard_ns;
	struct ash_conn *conn;
	uint16_t path;
	uint64_t session;    /* of HELLO */
	uint64_t used_up_at; /* all paths used: gen that every PG shared has to pass */
	uint32_t failures;
	uint64_t began_ns;
	struct ash_list waiting, inflight; /* sds_preq */
	struct ash_timer timer;
	struct ash_msg hello;
	struct ash_wire_hello hello_wire;
};

enum preq_state { PREQ_IDLE, PREQ_DELAYED, PREQ_QUEUED, PREQ_RETURNING, PREQ_SENT };

/**
 * struct sds_preq - a request to a peer, sent again after each reconnect until it is answered.
 * @prepare:  fills msg (header but for op-independent fields, data) before each sending.
 * @answered: borrowed reply; the request is idle then. NULL: the connection ended (@once only).
 * @idle:     memory came back after preq_cancel(); may be NULL.
 * @sent_ns:  clock before the last sending; what a lease counts from.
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
	uint64_t tag, sent_ns;
	void (*prepare)(struct sds_preq *preq);
	void (*answered)(struct sds_preq *preq, struct ash_msg *reply);
	void (*idle)(struct sds_preq *preq);
	void *owner;
};

struct sds_peer {
	struct sds *s;
	struct sds_peer *next;
	uint64_t sds;
	struct ash_monitor monitor;
	uint64_t mtu_blocked_ns; /* since when no path carries full-size messages; 0 = one does */
	struct sds_link data, ctl, relay;
	struct sds_lease lease;
	uint64_t heard_ns, way_ns; /* what the last question took, to and fro */
	uint64_t rtt_sum_ns;	   /* sampled at each heartbeat, until reported */
	uint32_t rtt_samples;
	bool shared; /* some PG has copies here and there, or had until it fell silent */
	uint64_t accused, accused_ns; /* which device of it, in that turn; 0 = all */
	struct sds_preq ask;
	struct ash_wire_lease ask_wire;
	uint64_t asked_ns, ask_id;
	uint64_t confirm_ns; /* a lease is wanted that is asked for after this: the newest read */
	struct sds_preq rows;
	uint64_t rows_ns;
	/* flush round in which it takes part */
	struct sds_preq flush;
	bool flushing;
	uint64_t flush_ns;
	bool unflushed;	       /* changes that it acknowledged may be in caches only */
	uint64_t rows_flushed; /* rows_seen when its last flush began; 0 = never */
	uint64_t rows_flushing;
	uint64_t flush_said_ns; /* it has flushed, and has rows that we lack: when it said so; or 0
				 */
	uint64_t flush_version;
	uint64_t features; /* of HELLO */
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
	uint32_t refs;
	uint64_t idle_ns; /* without references: since when */
	/* Of clients, until they have taken the answers: operations; reads, by size of buffer. */
	uint32_t ops, reads[ASH_BUF_SIZES];
};

struct sds_session {
	struct ash_list link;
	struct sds *s;
	struct ash_conn *conn; /* NULL: ended; freed with the last reference */
	struct sds_sender *sender;
	uint32_t refs;
	bool closing, paused, refused;
	bool is_probe, probed; /* a probe connection; a PING has arrived on it */
	uint64_t features;     /* of HELLO */
	uint64_t since_ns;
	struct ash_msg *backlog, **backlog_end; /* no op was left */
	struct ash_list waits;			/* while there are any; s->waiting */
	/* The one answer that goes out all the time needs no buffer. */
	struct ash_msg grant;
	struct ash_wire_lease grant_wire;
	bool grant_out;
	uint64_t arrived; /* of a client: ash_conn_arrived() when the clients were asked */
};

/* ------------------------------------------------------------ operations (op*.c, repl.c) */

enum slot_state { SLOT_FREE, SLOT_OUT, SLOT_ACKED, SLOT_REFUSED, SLOT_GONE };

/* One other copy that a change goes to. */
struct sds_slot {
	struct sds_op *op;
	struct sds_peer *peer;
	uint64_t device, incarnation;
	enum slot_state state;
	bool required; /* in sync, or promised to be */
	bool build;
	bool undo;		   /* takes back what it acknowledged */
	uint16_t refused, badsums; /* status; mismatches in flight */
	struct sds_preq preq;
};

/* One change of blocks, on every copy; an operation has up to three, one after the other. */
struct sds_step {
	uint8_t kind;	    /* SDS_STORE_WRITE, DISCARD, ZERO */
	bool others_only;   /* the local copy is so already */
	bool building_only; /* and so are those in sync */
	uint16_t first, blocks;
	uint8_t *data;
	uint32_t *crc;
};

/* A range that is read block by block, because neither copy has all of it. */
struct sds_pieces {
	uint16_t first, blocks, at;
	int status; /* the first that was not 0 */
	uint8_t *data;
	uint32_t *crc;
	void (*done)(struct sds_op *op, int status);
};

enum op_stage {
	OP_FREE,
	OP_NEW,
	OP_BUFFER, /* in s->buf_wait */
	OP_LOCK,   /* in the range lock's queue */
	OP_PARKED, /* in pg->parked */
	OP_BEGUN,
	OP_SPACE, /* begun; in dev->space_wait */
	OP_LEASE, /* begun; in s->lease_wait */
	OP_RELAY, /* in s->relay_ops: another SDS does it */
	OP_DONE,  /* answered; memory is still out */
};

struct sds_op {
	struct ash_list link; /* free list or the queue of its stage */
	struct sds *s;
	bool of_peer;
	uint32_t place; /* in the pool */
	/* Its memory is with this one's disk, which does not answer; NULL = with nobody. */
	struct sds_dev *left;
	struct ash_buf *left_buf; /* that of @req, then */
	enum op_stage stage;
	struct sds_session *ses;   /* NULL: ours (resync) */
	struct sds_sender *sender; /* who asks: the session's, or the client behind a relay */
	struct ash_msg *req;	   /* holds the payload */
	struct ash_hdr h;
	uint64_t chunk;
	uint16_t first, blocks;
	void (*begin)(struct sds_op *op); /* with its range lock, past the fence */
	bool fenced; /* has passed it in this very call, and not waited since */
	struct sds_pg *pg;
	struct sds_dev *dev;
	struct ash_list begun; /* pg->inflight */
	uint64_t seq;	       /* order of beginning, per SDS */
	uint64_t begun_ns, step_ns;
	uint64_t arrived_ns, submitted_ns; /* for statistics */
	uint64_t held_ns; /* since when a read that is ready waits for leases; 0 = it does not */
	struct sds_range range;
	/* local device */
	struct sds_store_op sop;
	bool local_busy;
	void (*stored)(struct sds_op *op, int status);
	/* buffers: of whole blocks */
	struct ash_buf *buf, *rmw;
	uint8_t *data;
	uint32_t *crc;
	/* changes */
	struct sds_step step[3];
	uint8_t steps, at;
	bool changing; /* the steps are complete, and under way */
	bool reserved, local_ok, undone, replied, exclusive;
	bool all; /* may take extents that are kept */
	int local_status;
	uint16_t failed; /* status to answer when all has ended, 0 = OK */
	uint16_t lost;	 /* the same for what the last copy could not write */
	struct sds_slot slot[OTHERS_MAX];
	uint8_t slots; /* used so far; those behind are FREE, and of no interest */
	/* reads and repair */
	uint16_t rd_first, rd_blocks;
	uint8_t *rd_data;
	uint32_t *rd_crc;
	int rd_status;
	uint64_t rd_refused[OTHERS_MAX]; /* SDSs whose copies are damaged there as well */
	uint8_t rd_refusals;
	uint16_t fix_at;
	void (*rd_done)(struct sds_op *op, int status);
	struct sds_pieces pieces;
	struct sds_preq copy;
	/* flush */
	uint8_t flush_left;
	bool flush_failed;
	struct sds_chunk_info stamp;
	struct sds_lane *lane; /* whose work it is; ses is NULL */
	struct sds_scrub *scrub;
	void (*gone)(struct sds_op *op); /* it is over, and its memory is back; may be NULL */
	/* answer */
	struct ash_msg reply;
	bool reply_out;
	struct ash_wire_row row;
	uint32_t crcs[ASH_PIECES_MAX];
	uint8_t state[ASH_CHUNK_BLOCKS];
};

/* ------------------------------------------------------------ resync (resync.c, resync_lane.c) */

enum sync_stage {
	SYNC_BEGIN,   /* asking the target to open a session */
	SYNC_BARRIER, /* changes begun before the session end */
	SYNC_MINE,    /* own inventory */
	SYNC_THEIRS,  /* the target's */
	SYNC_CHUNKS,  /* comparing: lanes */
	SYNC_FLUSH,   /* both sides durable */
	SYNC_SETTLE,  /* stamps, and U marks go: lanes */
	SYNC_PROMISE, /* changes begun so far end on the target */
	SYNC_END,
	SYNC_JOIN, /* the MDM decides */
	SYNC_OVER, /* waits for memory and locks to come back */
};

struct sync_list {
	struct sds_chunk_info *entry;
	uint32_t count, room;
};

enum lane_sub {
	LANE_IDLE,  /* nothing to do, or not yet asked what */
	LANE_MEND,  /* blocks that it cannot read are fetched from another copy */
	LANE_READY, /* has a piece; the next step of it waits for its turn */
	LANE_LOCK,
	LANE_COMPARE,
	LANE_SAVE, /* asks the target for a block that we cannot read */
	LANE_XFER,
	LANE_DROP,
	LANE_SETTLE,
};

/* One step after the other on a piece of a chunk. Lanes of a session work side by side. */
struct sds_lane {
	struct sds_sync *y;
	enum lane_sub sub;
	bool kick;  /* to be looked at in this turn */
	bool paced; /* counts as under way on the device, for @why */
	enum sds_pace_why why;
	uint16_t at, end;   /* blocks of the chunk that are left */
	bool lacking;	    /* the target did not list the chunk: perhaps nothing to compare */
	bool suspect;	    /* only what the target cannot read is sent */
	uint16_t step;	    /* blocks at a time */
	uint16_t run, ends; /* XFER: blocks of the step being sent */
	uint64_t stamp;
	bool have_local, have_there;
	int local_status;
	struct ash_blockhash there[SYNC_STEP_BLOCKS];
	struct sds_op *work;   /* node and chunk, range lock, store operation, buffer */
	struct sds_op *mend;   /* LANE_MEND: its own lock, and buffer */
	bool mended;	       /* the next step; what cannot be read still is lost */
	bool there_unverified; /* some block of the target's hashes */
	bool carried; /* but one that the target got from the other copy, with this hash: */
	uint64_t carried_hash;
	uint8_t saves; /* LANE_SAVE: in a row for one block */
	struct sds_preq preq;
	uint8_t request; /* op of preq */
};

/* The primary's side: one copy of one PG being brought up to date. */
struct sds_sync {
	struct sds *s;
	struct sds_pg *pg; /* NULL: unused */
	struct sds_peer *peer;
	uint64_t device, incarnation, left_gen;
	enum sync_stage stage;
	bool kick;	     /* to be looked at in this turn */
	bool open;	     /* the target takes part in new changes */
	bool failed;	     /* over; begun anew later */
	uint64_t barrier;    /* changes up to this one began without the target */
	uint64_t promise;    /* changes up to this one have to end before the join */
	struct sync_pos pos; /* in the own inventory */
	uint64_t cursor;     /* in the target's */
	struct sync_list mine, theirs, set;
	uint32_t chunks; /* that we have of the group; 0 = not counted yet */
	uint32_t at;	 /* in set: the next piece, */
	uint16_t block;	 /* in its chunk */
	struct sds_lane lane[SYNC_LANES];
	/* the session's own request; its local flush is the first lane's */
	struct sds_preq preq;
	uint8_t request;
	bool have_local, have_there;
	int local_status;
	uint64_t done_blocks, sent_blocks;
	uint8_t badsums;
};

/* ------------------------------------------------------------ scrub (scrub.c) */

/* One piece of a chunk, at most 128 KiB, being compared; then its suspect blocks, one by one. */
struct sds_scrub {
	struct sds *s;
	uint64_t device; /* 0: unused */
	uint64_t node, chunk;
	uint16_t first;
	uint32_t suspects; /* bit per block of the piece */
	uint32_t confirms; /* blocks that the other replica is being told are equal */
	bool there_unverified;
	bool mending;	   /* the lowest of them */
	bool over;	   /* the piece is worth nothing: again, later */
	bool kick;	   /* to be looked at in this turn */
	struct sds_op *op; /* that holds the lock */
	bool asks;	   /* the other copy, for its hashes */
	bool have_local, have_there;
	int local_status;
	struct ash_blockhash there[SYNC_STEP_BLOCKS];
	struct sds_preq preq;
};

/* ------------------------------------------------------------ marks that go (equal.c) */

/* A round with one peer, about groups that we lead and it has the other copy of. */
struct sds_equal {
	struct sds_peer *peer; /* NULL: none */
	struct ash_list pgs;   /* that are left of it */
	bool marked;	       /* both sides have their marks */
	uint64_t barrier;      /* changes up to this one have to end */
	uint32_t here, there;
	struct sds_pg *pg; /* that the other side is being told of, */
	uint64_t gen;	   /* at that generation */
	struct sds_preq preq;
};

/* ------------------------------------------------------------ the SDS */

struct sds {
	struct ash_port *port;
	struct ash_ctl *ctl;
	struct sds_cfg cfg;
	struct sds_shell_ops shell;
	uint64_t session; /* of HELLO */
	struct ash_map *map;
	uint64_t self;	  /* SDS id, 0 = not admitted yet */
	uint64_t row_gen; /* highest gen adopted; may be ahead of the map's place_version */
	uint64_t start_ns;
	struct ash_timer tick;
	bool ticked, resting; /* in this turn; until something is going on again */
	uint64_t busy_ns;     /* when an operation was last under way */
	uint64_t seq;

	struct ash_list devs;
	struct ash_htab pool_by_id; /* struct sds_pool */
	struct ash_list local_pgs, changed_pgs, handing;
	/* The groups that time moves on; a tick looks at no others, for there are many. */
	struct ash_list restless;
	struct sds_locks locks;

	/* operations */
	struct sds_op **client_ops, **peer_ops;
	uint32_t clients_made, peers_made; /* of them: as many as were ever needed at a time */
	struct ash_list client_free, peer_free;
	struct ash_list left_ops;  /* over, but a disk may still use their memory */
	struct ash_list spare_ops; /* made ahead; or were left, and came back */
	struct ash_list buf_wait, lease_wait;
	struct ash_buf_waiter buf_waiter;
	bool buf_freed, lease_moved, backlog_due;
	bool confirm_due; /* reads have come, or a question has ended: see lease_turn() */
	uint32_t ops_in_flight;
	uint32_t clients_ops; /* of all sessions */

	struct ash_list relay_ops;
	uint32_t relays;
	uint64_t relay_bytes;

	/* flush rounds: of own devices; of peers */
	struct ash_list flush_next, flush_now, pflush_next, pflush_now;
	uint32_t flush_busy, pflush_busy;
	uint64_t rows_seen; /* one more with each change of a row; from 1 */
	bool flush_failed, pflush_failed;
	uint32_t flushes_said; /* peers with flush_said_ns */

	struct ash_list sessions;
	struct ash_list waiting[2]; /* with a backlog: clients; peers. Who is served goes last */
	struct ash_list *sender_bucket;
	struct ash_list senders_idle;
	uint32_t senders_idle_count;

	struct sds_network network;
	struct sds_peer *peers;
	struct ash_htab peer_by_id;
	struct sds_preq **preq; /* by index */
	uint32_t preqs, preq_room;
	bool peers_stale; /* who shares a PG with us must be looked up again */

	struct sds_sync sync[SYNCS_MAX];
	unsigned syncs;	 /* of these, in use */
	bool step_ended; /* lanes that wait for a policy are asked again */
	bool sync_over;	 /* a session is free again */
	struct sds_scrub scrub[SCRUBS_MAX];
	bool scrub_kick;
	uint32_t mark; /* of all stores: sds_store_mark() */
	struct sds_equal equal;
	struct {
		struct sds_op *op; /* frees one chunk */
		uint64_t device, due_ns;
	} stray;

	/* MDM */
	bool ctl_up, registering, registered, getting_map, map_wanted, map_due, beating;
	bool reporting;
	uint64_t strangers_ns; /* when to look at them again */
	uint64_t register_ns, map_ns, beat_ns, slow_beat_ns, report_ns, told_ns, last_turn_ns;
	uint64_t listed_ns; /* the last slow beat */
	uint32_t worst_turn_ms;
	uint64_t clients_asked_ns; /* 0: the MDM does not want to know, or has been told */
	uint64_t clients_next_ns;  /* not before then again */
	uint64_t clients_since_ns; /* since when it wants to; 0 = it does not */
	struct ash_list wants;
	bool devs_due, pending_due; /* look at devices; at fences and tombstones */
	uint64_t space_ns;	    /* when to look at what is kept on devices */
	struct ash_list pendings;   /* struct sds_pending, mdm_pending.c */
	struct ash_htab pending_by_key;
	unsigned confirms; /* of them, under way to the MDM */
	bool stamp_due;

	bool stopping;
	void (*stopped)(void *arg);
	void *stopped_arg;
	struct sds_stats stats;
	struct sds_iostat iostat;
};

static inline uint64_t sds_now(const struct sds *s)
{
	return s->port->now_ns(s->port);
}

#endif
