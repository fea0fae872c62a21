/* SPDX-License-Identifier: MIT */
/*
 * Operation layer: executes client and replication I/O.
 *
 *   session (incoming connection) --message--> sds_op --queue, range lock, fence--> begun
 *   begun op of a primary: local store operation, and one sds_slot per other copy --> peer's link
 *
 * Whatever has begun keeps its range lock until its own device I/O has ended; what it still needs
 * from other copies is looked at again with each new row.
 */
#ifndef ASHLAR_SDS_CORE_OP_OP_H
#define ASHLAR_SDS_CORE_OP_OP_H

#include "common/base/bitmap.h"
#include "common/map/locality.h"
#include "common/shared/chunk_pg.h"
#include "sds/core/op/chain.h"
#include "sds/core/op/cut.h"
#include "sds/core/op/iostat.h"
#include "sds/core/op/op_seal.h"
#include "sds/core/op/runner.h"
#include "sds/core/pg/pg.h"
#include "sds/core/shard/shard.h"

/* Replication and resync in, never behind clients, and a part for the lanes of resyncs out. */
#define PEER_OPS (512u + SYNCS_MAX * SYNC_LANES)
#define WAITING_OPS 2048U /* beyond CLIENT_OPS, and again beyond PEER_OPS; see waiting.h */
#define RETRY_MS 5u	  /* after BEHIND, RETRY, or a STALE that brought nothing new */
#define OTHERS_MAX (ASH_ROW_REPLICAS_MAX - 1)
#define RELAY_OPS 64u /* messages passed on at a time */
#define RELAY_BYTES (8u << 20)
#define RELAY_MS 3000u /* less than a client waits before it gives up the whole connection */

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
	bool beyond_window;
	struct sds_trailing *window; /* that counts it; see trailing.h */
	struct sds_preq preq;
};

/* One change of blocks, on every copy; an operation has up to four, one after the other. */
struct sds_step {
	/* SDS_STORE_WRITE, DISCARD, ZERO, MASK; in the background also BAD, PRUNE, STRIP, and STUB
	 * with op->sealed.stub. */
	uint8_t kind;
	uint64_t node;	    /* the layer or twin; 0 = that of the step before, or op_layer() */
	bool others_only;   /* the local copy is so already */
	bool building_only; /* and so are those in sync */
	bool repeats_marks; /* every replica has these zero marks, so any may refuse the step */
	bool unseals;	    /* copies blocks of the stub into the overlay, which then hides them */
	bool restores;	    /* from another replica, whose only copy an undo would delete */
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
	OP_QUEUED, /* in its device's queue */
	OP_LOCK,   /* in the range lock's queue */
	OP_PARKED, /* in pg->parked */
	OP_BEGUN,
	OP_SPACE, /* begun; in dev->space_wait */
	OP_LEASE, /* begun; in s->lease_wait */
	OP_RELAY, /* in s->relay_ops: another SDS does it */
	OP_DONE,  /* answered; memory is still out */
};

/* State of a replicated change. A partial write uses the read state first. */
struct sds_op_change {
	struct sds_step step[4];
	uint8_t steps, at;
	uint8_t slots; /* used so far; those behind are FREE, and of no interest */
	bool running;  /* the steps are complete and running */
	bool reserved, local_ok, undone;
	bool delayed;	 /* by replica_delays_ack() */
	bool unlocked;	 /* by trailing_tick() */
	bool allocates;	 /* op_reserve() has found that the change needs space */
	bool in_cells;	 /* the step is a client's write, and its chunk was small when it began */
	bool over_marks; /* the step has replaced zero marks, which an undo restores */
	int local_status;
	uint16_t failed;	       /* status to answer when all has ended, 0 = OK */
	uint16_t lost;		       /* the same for what the last copy could not write */
	uint16_t single_at;	       /* next block when the last replica retries one by one */
	uint32_t first_number, number; /* in the PG: no step has a lower one; the current step's */
	uint64_t step_ns;
	uint64_t failing_ns; /* spent on writes that the disk of the last replica has refused */
	uint64_t evident_at; /* the row's shrunk_at for which the step has awaited its evidence */
	/* Follows the steps instead of op_finish(); may be NULL. */
	void (*done)(struct sds_op *op);
	struct sds_slot slot[OTHERS_MAX];
};

/* The search for one damaged block in the other layers of its chunk. */
struct sds_layer_search {
	uint64_t device[OTHERS_MAX]; /* witnesses and stale replicas that have answered */
	bool lacks[OTHERS_MAX];	     /* the block, in its own layer */
	uint8_t devices;
	uint8_t at;	   /* 0: the own device; else 1 + the index of the one being searched */
	uint8_t condition; /* enum block_condition of the block */
	bool exposed;	   /* that replica has nothing between the block's layer and @node */
	uint32_t checksum;
	uint64_t oldest; /* layer of the merge run, or the block's own; 0 without layers */
	uint64_t node;	 /* being read; 0 = below the root */
};

/* State of a read, and of the repair of blocks that it finds damaged. */
struct sds_op_read {
	uint64_t held_ns; /* since when a read that is ready waits for leases; 0 = it does not */
	uint16_t first, blocks, fix_at;
	uint16_t error; /* the status to answer with under the lease; 0 = the data */
	uint8_t refusals;
	bool skipped;	   /* a replica that may have the blocks is down, or gave no usable reply */
	uint64_t asked_ns; /* when the current replica was first asked */
	uint64_t witness, witness_incarnation; /* its device, if it is not in sync; else 0 */
	bool stale;			       /* it is no witness either */
	uint16_t stale_fact; /* without @stale_crc: as derived when it was asked */
	uint32_t stale_crc;  /* that its block must have; 0: any verified one will do */
	uint64_t dissent;  /* COPY_HAS_CHECKSUM and that of a witness's differing block; 0 = none */
	uint64_t evidence; /* for the reply to a failed READ_COPY: see COPY_MARKED_BAD */
	int status;
	uint8_t *data;
	uint32_t *crc;
	void (*done)(struct sds_op *op, int status);
	uint64_t refused[OTHERS_MAX]; /* SDSs whose copies are damaged there as well */
	/* Of a client's exclusive read: the chunk's blocks whose repair the disk has refused. */
	uint64_t unrepaired[ASH_BITMAP_WORDS(ASH_CHUNK_BLOCKS)];
	struct sds_layer_search search;
	struct sds_pieces pieces;
	struct sds_pieces chain; /* a read through several layers */
};

/* State of an operation that reads or changes stubs. */
struct sds_op_sealed {
	struct shard_request request;
	uint16_t first;	      /* the first block of @request */
	struct sds_stub stub; /* of a STUB or STRIP step */
	uint8_t wire[SDS_STUB_BYTES];
	uint32_t wire_crc;
	struct sds_stub former; /* before the last step on a twin */
};

#define POOL_SET_MAX 2U

/* Pools of devices (flush_pool.h). With a @count of 0 or above the maximum, it stands for all. */
struct sds_pool_set {
	unsigned count;
	uint64_t id[POOL_SET_MAX];
};

struct sds_op_flush {
	struct sds_pool_set pools;
	/* Of each of @pools when it began. 0 in a full flush that cannot restore the scoped ones.
	 */
	uint64_t epoch[POOL_SET_MAX];
	uint64_t ticket;
	uint8_t left; /* parts that have yet to complete: the own devices, the peers */
	bool failed;
	bool repeated; /* the part of the own devices */
	/* of a scoped flush */
	uint16_t volume_key, vtree_key;
};

/* The reply to a LIST_USED or LIST_UNUSED, while it waits for its flush. */
struct sds_op_listing {
	uint8_t *data;
	uint32_t bytes;
	uint64_t device, rows; /* a hash of the rows of the PGs that it leads */
	bool more;	       /* the reply to a LAYERS is not the last */
};

/* The background job that runs an operation without a session: a resync, scrub, merge or cut. */
struct sds_op_owner {
	void *context;
	/* The operation has ended and its memory is back; may be NULL. */
	void (*released)(struct sds_op *op);
	struct sds_preq *request; /* of runner_ask(), until it is answered */
};

struct sds_op {
	/* life cycle */
	struct ash_list link; /* free list or the queue of its stage */
	struct sds *s;
	bool of_peer;
	uint32_t place; /* in the pool */
	enum op_stage stage;
	struct ash_list begun; /* pg->inflight */
	uint64_t seq;	       /* order of beginning, per SDS */
	uint64_t begun_ns;
	uint64_t arrived_ns, submitted_ns; /* for statistics */
	uint64_t mapping, volume;	   /* of a client; set by the fence */
	/* requester */
	struct sds_session *ses;   /* NULL: @owner runs it */
	struct sds_sender *sender; /* who asks: the session's, or the client behind a relay */
	struct ash_msg *req;	   /* holds the payload */
	struct ash_hdr h;
	enum ash_distance distance; /* of a reading client; set by the fence */
	struct sds_op_owner owner;
	/* range and lock */
	uint64_t lock_key; /* a client's, set by the fence; else 0 */
	uint64_t target;   /* the layer that it changes; 0 = h.node */
	uint64_t layer;	   /* the layer of its current I/O; 0 = h.node */
	uint64_t chunk;
	uint16_t first, blocks;
	bool layered; /* reads resolve a chain */
	bool gathers; /* the read being submitted uses @sources */
	bool exclusive;
	bool secondary; /* a client's read at a secondary; set by the fence */
	bool confirm;	/* a read that no earlier lease covers; set by the fence */
	bool stalled;	/* parked because its PG waits for a replica */
	bool fenced;	/* has passed the fence in this very call, and not waited since */
	void (*begin)(struct sds_op *op); /* with its range lock, past the fence */
	struct sds_pg *pg;
	struct sds_range range;
	uint64_t hint_layer; /* the holders of sealed.former may need a hint; 0 = no */
	/* admit.h and waiting.h */
	struct sds_ticket ticket;
	uint64_t queued_ns, noticed_ns;
	uint64_t first_ns;	   /* when its client first sent it; 0: it has not had to wait */
	uint64_t disk_completions; /* of the store, when its I/O started */
	uint32_t set_aside_bytes;
	bool has_turn, set_aside, in_flow_budget;

	/* local device */
	struct sds_dev *dev;
	struct sds_store_op sop;
	struct sds_pace_io pace;
	struct sds_chunk_info stamp;
	bool local_busy;
	bool all;      /* may take extents that are kept */
	bool uncached; /* its reads check the disk behind the caches */
	void (*stored)(struct sds_op *op, int status);
	/* Its memory is with this one's disk, which does not answer; NULL = with nobody. */
	struct sds_dev *left;
	struct ash_buf *left_buf; /* that of @req, then */
	/* buffers: of whole blocks */
	struct ash_buf *buf, *rmw;
	uint8_t *data;
	uint32_t *crc;
	/* by kind */
	struct sds_op_flush flush;
	struct sds_op_listing listing;
	struct sds_op_read read;
	struct sds_op_change change;
	struct sds_preq copy; /* a read's request to another replica, or a relayed request */
	/* answer */
	struct ash_msg reply;
	bool replied, reply_out;
	uint16_t outcome; /* of op_finish(), for an owner */
	struct ash_wire_row row;
	uint32_t crcs[ASH_PIECES_MAX];
	uint8_t state[ASH_CHUNK_BLOCKS];
	uint64_t sources[ASH_CHUNK_BLOCKS]; /* of a gathered read: the layer of each block */
	struct sds_op_sealed sealed;
	struct sds_step_run run;
};

static inline uint64_t op_layer(const struct sds_op *op)
{
	return op->layer ? op->layer : op->h.node;
}

/* A resync's change of the replica being built, which carries the chunk's stamp. */
static inline bool op_is_transfer(const struct sds_op *op)
{
	return op->h.op == ASH_OP_XFER ||
	       (op->h.op == ASH_OP_REPL_STUB && op->h.status == ASH_STUB_XFER);
}

static inline bool op_is_for_discard(const struct ash_hdr *h)
{
	return h->op == ASH_OP_LIST_USED || h->op == ASH_OP_LIST_UNUSED;
}

static inline bool op_is_listing(const struct ash_hdr *h)
{
	return h->op == ASH_OP_LIST || op_is_for_discard(h);
}

/* A READ_COPY for a witness carries the incarnation of its device. */
static inline bool op_is_witness_read(const struct sds_op *op)
{
	return op->h.op == ASH_OP_READ_COPY && op->h.mark;
}

/*
 * If READ_COPY fails for a single block, the mark of the reply tells what the replica knows of it:
 * that it is marked bad, or its checksum in the low half. 0: nothing, as before 0.5.0.
 */
#define COPY_MARKED_BAD (1ULL << 32)
#define COPY_HAS_CHECKSUM (1ULL << 33)

/* The sds_store_kind that takes a refused step back. */
static inline uint8_t op_undo_kind(const struct sds_op *op)
{
	return op->change.over_marks && ASH_RULE(UNDO_MARKS) ? SDS_STORE_MASK : SDS_STORE_UNDO;
}

/* How writes cooperate with a resync of their PG. */
struct sds_sync_events {
	/* Whether new changes go to the replica being built on @device. */
	bool (*takes)(const struct sds_pg *pg, uint64_t device);
	/* Changes up to this sds_op.seq began without that replica. Needs pg->sync. */
	uint64_t (*barrier)(const struct sds_pg *pg);
	/* That replica missed a change. */
	void (*missed)(struct sds_pg *pg, uint64_t device, const char *why);
	void (*no_room)(struct sds_pg *pg, uint64_t device);
	/* Needs pg->sync. */
	void (*op_ended)(struct sds_pg *pg);
	/* A device has room for a step that it refused. */
	void (*resume)(struct sds *s);
	/* Whether the range may be used in a PG with returned replicas: equalize_admit(). */
	bool (*admits)(struct sds_pg *pg, const struct sds_chunk_use *use);
};

/* fence.c: 0, a status to answer with, or FENCE_PARK */
#define FENCE_PARK 0xffffu
uint16_t fence_client(struct sds_op *op);
uint16_t fence_open(struct sds_op *op); /* epoch, mapping and path only */
uint16_t fence_repl(struct sds_op *op);
uint16_t fence_sync(struct sds_op *op);
/* Whether @request passes fence_repl() at a peer, and our map no longer has its layer. */
bool fence_layer_deleted(const struct sds *s, const struct ash_hdr *request);

/* op_pool.c */
void op_init(struct sds *s);
void op_make_ahead(struct sds *s); /* see sds_reserve() */
void op_free_all(struct sds *s);
/* Returns what a burst of waiting requests has added to the pools. */
void op_trim(struct sds *s);
struct sds_op *op_get(struct sds *s, bool of_peer);
void op_put(struct sds_op *op); /* when nothing of it is out */
/* NULL: it has to wait, and is kept. */
struct sds_op *op_of_message(struct sds_session *ses, struct ash_msg *msg, bool of_peer);
/* The disk that @op was left to is done with its memory; with that of all that it had. */
void op_memory_back(struct sds_op *op);
void op_left_back(struct sds_dev *dev);
/* Takes an operation and its buffers out of the quotas, for as long as it lasts. */
void op_replace_in_pools(struct sds_op *op);

/* op_stall.c */
bool op_is_change(const struct sds_op *op); /* of a client */
/* Whether a client's request would have to wait for an unresponsive replica of op->pg. */
bool op_would_stall(const struct sds_op *op);
void op_stall_tick(struct sds *s, uint64_t now);

/* op.c */
void op_turn(struct sds *s);
/* Ends, for everybody else, what waits for a disk that does not answer, in groups that go on
 * without the device: with -ENODEV. The memory stays the disk's until the kernel is done. */
void op_leave_behind(struct sds_dev *dev);
/* Takes a buffer, or waits for one: then @again is called. Return: have it. */
bool op_buffer(struct sds_op *op, struct ash_buf **ret_buf, size_t bytes,
	       void (*again)(struct sds_op *op));
/* Locks [first, first + blocks), then fence, then op->begin. */
void op_lock(struct sds_op *op, bool shared);
/* Gives up the lock, and takes it again after the next pg_touch() of @pg. */
void op_park(struct sds_op *op, struct sds_pg *pg);
void op_store(struct sds_op *op, unsigned kind, uint16_t first, uint16_t blocks, uint8_t *data,
	      uint32_t *crc, void (*stored)(struct sds_op *op, int status));
/* Its two halves, between which the caller may change op->sop. */
void op_store_prepare(struct sds_op *op, unsigned kind, uint16_t first, uint16_t blocks,
		      uint8_t *data, uint32_t *crc);
/* Gives op->sop the number of a replicated change, for its redo record. */
void op_name_change(struct sds_op *op, uint64_t gen, uint32_t number, uint16_t origin);
/* The @origin of the primary's current step: ASH_CHANGE_OF_CLIENT and ASH_CHANGE_IN_CELLS. */
uint16_t op_change_origin(const struct sds_op *op);
void op_store_submit(struct sds_op *op, void (*stored)(struct sds_op *op, int status));
/* What applications cause, here or at the primary; the rest moves data or repairs. */
bool op_is_of_application(const struct sds_op *op);
/* Whether its change leaves the stamp alone; see store_evidence.c. */
bool op_defers_stamp(const struct sds_op *op);
/* Submits SDS_STORE_EVIDENCE; else as op_store(). */
void op_await_evidence(struct sds_op *op, void (*stored)(struct sds_op *op, int status));
/* Journals @gen as the stamp of the chunk in op->stamp; else as op_store(). */
void op_stamp(struct sds_op *op, uint64_t gen, void (*stored)(struct sds_op *op, int status));
/* We lead its group, with the device that it began on. */
static inline bool op_leads(const struct sds_op *op)
{
	return op->pg->role == ROLE_PRIMARY && op->pg->dev == op->dev;
}
/* The same for a read, which a secondary may serve for as long as the row stays. */
static inline bool op_serves(const struct sds_op *op)
{
	if (!op->secondary)
		return op_leads(op);
	return op->pg->role == ROLE_SECONDARY && op->pg->dev == op->dev &&
	       op->pg->row.gen == op->h.gen;
}
/* Answers; the operation goes on until op_end(). */
void op_reply(struct sds_op *op, uint16_t status);
void op_reply_data(struct sds_op *op, uint8_t *data, uint32_t bytes, uint32_t *crc, uint32_t crcs);
/* With what another SDS answered, its data in op->buf. */
void op_reply_as(struct sds_op *op, const struct ash_msg *answer);
/* Lets go of the range and everything else; the memory follows when it has come back. */
void op_end(struct sds_op *op);
void op_finish(struct sds_op *op, uint16_t status); /* op_reply(), op_end() */
void op_maybe_free(struct sds_op *op);
void op_session_gone(struct sds_session *ses);
void op_mark_begun(struct sds_op *op); /* a change: others wait for it in barriers */
/* Is any change begun before @seq still going on in the PG? */
bool op_changing(const struct sds_pg *pg, uint64_t seq);
/* Or anything that an earlier primary had asked of us? */
bool op_barrier(const struct sds_pg *pg, uint64_t seq);
/* Is any operation on the node that began before @seq still going on? */
bool op_node_busy(const struct sds *s, uint64_t node, uint64_t seq);
/* The set of all such nodes, to ask about many. The caller frees it. */
struct ash_htab op_busy_nodes(const struct sds *s);
/* Is any change to the vtree that began before @seq still going on? */
bool op_vtree_busy(const struct sds *s, uint64_t vtree, uint64_t seq);
/* Has anything of the PG been given to that device, and is not done? */
bool op_store_busy(const struct sds_pg *pg, const struct sds_dev *dev);
/* Has its own device something of the PG still that nobody waits for any more? */
bool op_left_in(const struct sds_pg *pg);
void op_tick(struct sds *s, uint64_t now);

/* op_read.c, op_write.c, op_discard.c, op_flush.c */
void op_read(struct sds_op *op);
void op_status(struct sds_op *op);
/* op_list.c. Asks for the leases of all PGs that the listing may speak for. */
void op_list_confirm(const struct sds_op *op);
/* Answers a listing that has passed the lease check, and ends it: now, or after a flush. */
void op_list_reply(struct sds_op *op);
void op_list_flushed(struct sds_op *op);
void op_write(struct sds_op *op);
void op_discard(struct sds_op *op);
/* Adds the steps that make whole blocks of the target read as zeros. */
void op_add_clearing_steps(struct sds_op *op, uint16_t first, uint16_t blocks, bool keep_space);
void op_flush(struct sds_op *op);
/* Flushes our devices and our secondaries, then ends @op. Sets op->flush.failed. */
void op_flush_pools(struct sds_op *op, struct sds_pool_set pools);
/* The same in the pools of the request's volume. */
void op_flush_volume(struct sds_op *op);
/* Answers a flush that has no rounds left. */
void op_flush_end(struct sds_op *op);
void op_repl_flush(struct sds_op *op);
/*
 * Reads blocks of the local copy under an exclusive lock; takes bad ones from a peer. An uncached
 * operation on a single block takes it from the device's own cache if no peer has it.
 */
void op_read_blocks(struct sds_op *op, uint16_t first, uint16_t blocks, uint8_t *data,
		    uint32_t *crc, void (*done)(struct sds_op *op, int status));
/*
 * The same through the chain of layers and their stubs. Under a shared lock it stops instead of
 * repairing. Two more errors: -EHOSTDOWN, too few shards are reachable, and -ENOTRECOVERABLE, too
 * many are destroyed.
 */
void op_read_chain(struct sds_op *op, uint16_t first, uint16_t blocks, uint8_t *data, uint32_t *crc,
		   void (*done)(struct sds_op *op, int status));
/* Ends a client's operation after one of those reads has failed. */
void op_read_failed(struct sds_op *op, int status);
void op_lease_again(struct sds *s); /* held reads */
void op_tick_read(struct sds_op *op);
void op_tick_held(struct sds_op *op, uint64_t now); /* waits for leases */
/* The store's sds_store_policy_fn and sds_store_lineage_fn, and the enum sds_form of the
 * operation's writes. */
enum sds_small_policy overlay_policy(void *arg, uint64_t node, uint64_t chunk);
uint64_t overlay_lineage(void *arg, uint64_t node);
uint8_t overlay_form(const struct sds_op *op);
/* Whether any replica may hold the operation's chunk as a small one. */
bool overlay_may_be_small(struct sds_op *op);
/* Whether a block of that state counts towards SDS_SMALL_BLOCKS_MAX. */
static inline bool overlay_is_stored(uint8_t state)
{
	return state == ASH_BLK_DATA || state == ASH_BLK_BAD;
}
/* Makes sure of an extent for the chunk, then calls @then; else waits, or answers NOSPACE. */
void op_reserve(struct sds_op *op, void (*then)(struct sds_op *op));
/* The further space that a DISCARD or WRITE_ZEROES takes in a chunk without an extent. */
enum sds_write_needs op_discard_needs(const struct sds_op *op);
/* The operation's volume was promised its room. */
bool space_takes_all(const struct sds_op *op);
/* The same, or it unseals a chunk for which the device has space reserved. */
bool space_takes_kept(const struct sds_op *op);
/* The floor that a peer's write with ASH_F_BUILD must leave, until it proves to be thick data. */
enum sds_space_class space_class_of_build(const struct sds_op *op);
void op_space_again(struct sds_dev *dev);
/* Runs op->change.step[] one after the other on every copy, then op_finish(). */
void op_change(struct sds_op *op);
void op_check(struct sds_op *op); /* something of a change ended */
/* When the slowest replica of a change last made progress; 0 if it waits for none. */
uint64_t op_change_progress_ns(const struct sds_op *op);
void op_row_changed(struct sds_pg *pg);
void op_role_lost(struct sds_pg *pg);
void flush_turn(struct sds *s);
void flush_tick(struct sds *s, uint64_t now);
/* Whether that opening of another SDS's device may have a volatile cache. */
bool flush_is_volatile(const struct sds *s, uint64_t device, uint64_t incarnation);
/* Reports @peer if the REPL_FLUSH has made no progress for too long after @since. Call it with each
 * tick. */
void flush_report_overdue(const struct sds_peer *peer, uint64_t since, uint64_t now);

/* op_sealed.c */
/* Reads the blocks of op->read.chain that stubs supply, then calls its @done. */
void op_read_sealed(struct sds_op *op);
/* Reads @blocks of the stub of @layer. @data and @crc begin at block @first. */
void op_read_stub(struct sds_op *op, uint64_t layer, const uint64_t *blocks, unsigned first,
		  uint8_t *data, uint32_t *crc, void (*done)(struct sds_op *op, int status));
/* After such a read has failed with -ENOTRECOVERABLE: the holders' errors may be temporary. */
bool op_shards_may_return(const struct sds_op *op);
/* Loads and encodes op->sealed.stub. Return: the chunk has a stub in op_layer(). */
bool op_load_stub(struct sds_op *op);
void op_set_stub(struct sds_op *op, const struct sds_stub *stub);
/* Fills a message with the payload of a REPL_STUB. */
void op_attach_stub(struct sds_op *op, struct ash_msg *msg);
/* Identifies the stub of a chunk for a comparison between replicas. */
struct ash_blockhash op_stub_hash(const struct sds_store *store, uint64_t twin, uint64_t chunk);
/* A step on a twin begins. */
void op_note_stub(struct sds_op *op);
/* Sends hints for the shards that the noted stub no longer names. */
void op_hint_holders(struct sds_op *op);
/* The operation has changed an overlay, which may now hide its whole stub. */
void op_note_overlay(struct sds_op *op);

/* op_seal.c: a step on op_layer() begins. */
void op_note_change(const struct sds_op *op);

/* op_replica.c: reads at secondaries */
/* Adds a permit to the reply that a primary has prepared for a read, if it may give one. */
void replica_permit(struct sds_op *op);
/* Whether a change that every in-sync replica has must not be acknowledged yet. */
bool replica_delays_ack(const struct sds_op *op);
/* A primary has sent this change. */
void replica_note_change(struct sds_op *op);
/* Whether a secondary may begin the read. Return: 0, or the status to answer with. */
uint16_t replica_admit(struct sds_op *op);
/* Whether the operation's volume is a replication target. */
bool replica_is_of_target(const struct sds_op *op);
/* Whether part of the read is in shards, which only the primary reads. Needs the range lock. */
bool replica_lacks_data(const struct sds_op *op);
/* Whether a read that waits for leases should go to the primary instead. */
bool replica_waited_enough(const struct sds_op *op, uint64_t now);

/* starve.c */
/*
 * The change finds no room. @share: of the pool that lacks it, or NULL. @has_barrier: that pool has
 * one, with a claim.
 * Return: the status for its client, RETRY or NOSPACE.
 */
uint16_t starve_refuse(struct sds_op *op, const Pb__PoolShare *share, bool has_barrier);
/* Every replica has found room for it. */
void starve_admit(struct sds_op *op);

/* repl.c: the primary's sending */
void repl_send(struct sds_op *op); /* step op->change.at to every other copy */
/* Whether a change would now also go to the target of a resync. */
bool repl_has_target(struct sds_pg *pg);
void repl_cancel(struct sds_slot *slot);
void repl_undo(struct sds_op *op, struct sds_slot *slot);
void repl_row_changed(struct sds_op *op, struct sds_slot *slot);
/* repl_in.c: a copy's receiving */
void repl_message(struct sds_session *ses, struct ash_msg *msg);
/* Leaves the PG, and notes the chunk so that the next resync can move it to another extent. */
void op_leave_after_write_error(struct sds_op *op);

/* relay.c: what a client sends by way of another SDS, because it cannot reach the one it is for */
/* A client asks us to pass a message on. */
void relay_request(struct sds_session *ses, struct ash_msg *msg);
/* An SDS passes on what a client sent. Return: who that is, with a reference; NULL: answered. */
struct sds_sender *relay_origin(struct sds_session *ses, const struct ash_msg *msg);
void relay_tick(struct sds *s, uint64_t now);

/* Stands for the PG in redo records, so it is part of the disk format. */
static inline uint32_t pg_change_group(const struct sds_pg *pg)
{
	return (uint32_t)ash_mix64(pg->pool->id) + pg->pg;
}

#endif
