/* SPDX-License-Identifier: MIT */
/*
 * Repair layer: background work that restores and verifies redundancy. It resyncs and scrubs
 * replicas, stamps a sole survivor's chunks, and removes obsolete marks and stray chunks. Range
 * locks order its data transfers against client I/O.
 */
#ifndef ASHLAR_SDS_CORE_REPAIR_REPAIR_H
#define ASHLAR_SDS_CORE_REPAIR_REPAIR_H

#include "sds/core/op/op.h"
#include "sds/core/op/stub_detail.h"
#include "sds/core/op/throttle.h"
#include "sds/core/repair/merge.h"
#include "sds/core/repair/reconcile.h"
#include "sds/core/repair/unproven.h"

#define SCRUBS_MAX 16u /* pieces being scrubbed at a time, each of another device */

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

/* What the lanes may send; see equalize.c. */
enum sync_pass { SYNC_PASS_SESSION, SYNC_PASS_RANGE, SYNC_PASS_ADD, SYNC_PASS_REMOVE };

struct sync_list {
	struct sds_chunk_info *entry;
	uint32_t count, room;
};

/* Indexes in a resync set at which all earlier entries must be complete; 0 = none. */
struct sync_phases {
	uint32_t chunks, leftovers;
};

enum lane_sub {
	LANE_IDLE,  /* nothing to do, or not yet asked what */
	LANE_MEND,  /* blocks that it cannot read are fetched from another copy */
	LANE_READY, /* has a piece; the next step of it waits for its turn */
	LANE_LOCK,
	LANE_COMPARE,
	LANE_SAVE, /* asks the target for a block that we cannot read */
	LANE_XFER,
	LANE_CONFIRM, /* tells the target which of its unverified blocks are equal */
	LANE_STUB,
	LANE_CHECK, /* see unproven.c */
	LANE_DROP,
	LANE_SETTLE,
};

/* One step after the other on a piece of a chunk. Lanes of a session work side by side. */
/* The progress of lane_repair_sources() for one piece. */
struct lane_sources {
	bool begun;
	uint64_t layer; /* being repaired; 0 = none is left */
	uint16_t at;
};

struct sds_lane {
	struct sds_sync *y;
	enum lane_sub sub;
	bool kick;   /* to be looked at in this turn */
	bool urgent; /* its step began exempt from the policy: see pg_is_urgent() */
	bool held;   /* its chunk differs, and an equalizer or a repair has to go first */
	enum sds_pace_why why;
	uint64_t node, chunk;
	uint16_t at, end;   /* blocks of the chunk that are left */
	uint32_t clean;	    /* its regions that are not compared */
	bool lacking;	    /* the target did not list the chunk: perhaps nothing to compare */
	bool sparse;	    /* and it is small: see plan_sparse_step() */
	bool suspect;	    /* only what the target cannot read is sent */
	bool unsettled;	    /* the chunk was listed so; by the target if only that has it */
	bool no_extent;	    /* the chunk is small here, or has only zero marks */
	uint16_t step;	    /* blocks at a time */
	uint16_t run, ends; /* XFER: blocks of the step being sent */
	uint64_t stamp;
	bool have_local, have_there;
	int local_status;
	struct ash_blockhash there[SYNC_STEP_BLOCKS];
	struct sds_op *work;	/* its step; NULL between steps */
	struct sds_op *reserve; /* for the next one */
	sds_step_fn begin;	/* of that step */
	struct sds_op *repair;	/* the step of LANE_MEND */
	bool mended;		/* the next step; what cannot be read still is lost */
	bool there_unverified;	/* some block of the target's hashes */
	bool carried; /* but one that the target got from the other copy, with this hash: */
	uint64_t carried_hash;
	uint32_t confirmed;  /* LANE_CONFIRM: a bit for each block of the step */
	uint8_t yields;	     /* of the lock, in this piece */
	uint64_t awaited_ns; /* since when a request waits for the step's lock; 0 = none does */
	uint8_t saves;	     /* LANE_SAVE: in a row for one block */
	struct sds_preq preq;
	uint8_t request; /* op of preq */
	struct unproven_check check;
	struct lane_sources sources;
};

/* The target's version of block @i of the step. */
static inline struct ash_blockhash lane_there(const struct sds_lane *l, unsigned i)
{
	return l->sparse ? (struct ash_blockhash){.state = ASH_BLK_INHERIT} : l->there[i];
}

/* The primary's side: one copy of one PG being brought up to date. */
struct sds_sync {
	struct sds *s;
	struct sds_pg *pg;   /* NULL: unused */
	struct sds_dev *dev; /* the source; valid until the session fails */
	struct sds_peer *peer;
	uint64_t device, incarnation, left_gen;
	enum sync_stage stage;
	uint64_t begun_ns;
	bool kick;		  /* to be looked at in this turn */
	bool open;		  /* the target takes part in new changes */
	bool failed;		  /* over; begun anew later */
	uint64_t barrier;	  /* changes up to this one began without the target */
	uint64_t promise;	  /* changes up to this one have to end before the join */
	struct sds_group_pos pos; /* in the own inventory */
	struct ash_timer slice;	  /* for the next part of it */
	uint64_t cursor;	  /* in the target's */
	struct sync_list mine, theirs, set;
	struct sync_phases phases; /* of @set */
	uint32_t chunks;	   /* what we have of the group, in MiB; 0 = not counted yet */
	uint32_t at;		   /* in set: the next piece, */
	uint16_t block;		   /* in its chunk */
	struct sds_lane lane[SYNC_LANES];
	/* the session's own request; its local flush is the first lane's */
	struct sds_preq preq;
	uint8_t request;
	bool have_local, have_there;
	int local_status;
	uint64_t done_blocks, sent_blocks;
	uint8_t badsums;
	struct sds_throttle throttle;
	uint64_t returned_seq; /* sds_returned.since_seq of the target; 0 = it has not returned */
	/* of an equalizer */
	enum sync_pass pass;
	bool awaited; /* an operation waits for it, so no policy applies */
	bool timed_out;
	uint64_t retry_ns; /* after a failure */
};

#define EQUALIZERS_MAX 128U

struct sds_equalizers {
	struct sds_equalizer *job[EQUALIZERS_MAX]; /* the running ones first; allocated on demand */
	unsigned running;
	struct ash_list waiting; /* PGs */
};

/* ------------------------------------------------------------ scrub (scrub.c) */

/* The versions of a suspect block or stub: the primary's, then each secondary's that is in sync. */
struct sds_ballot {
	uint8_t count, winner;
	uint8_t unverified, losers; /* a bit for each; the latter are still to be saved */
	uint16_t at;		    /* the next block of the first loser's stub */
	struct ash_blockhash version[ASH_ROW_REPLICAS_MAX];
	struct stub_detail detail[ASH_ROW_REPLICAS_MAX];
};

/*
 * One piece of a chunk, at most 128 KiB, being compared; then its suspect blocks, one by one. A
 * small chunk is first compared as a whole.
 */
struct sds_scrub {
	struct sds *s;
	uint64_t device; /* 0: unused */
	uint64_t node, chunk;
	uint16_t first, blocks;
	bool referred;	   /* by scrub_now(): no part of the device's round */
	uint8_t secondary; /* the piece is compared with each in turn: which one */
	uint32_t suspects; /* bit per block of the piece */
	uint32_t confirms; /* blocks that the other replica is being told are equal */
	bool there_unverified;
	bool mending;	   /* the lowest of them */
	bool over;	   /* the piece is worth nothing: again, later */
	bool cancelled;	   /* its last step was */
	bool kick;	   /* to be looked at in this turn */
	struct sds_op *op; /* that holds the lock */
	uint8_t request;   /* op of @preq */
	uint64_t mark;	   /* and its mark */
	struct sds_ballot ballot;
	bool have_local, have_there;
	int local_status;
	struct ash_blockhash there[ASH_CHUNK_BLOCKS];
	struct sds_preq preq;
	bool verifying; /* the holders of @stub are reading their shards */
	struct sds_stub stub;
	struct shard_request shards;
};

/* A secondary's request to scrub a bad block (referral.c); one at a time. */
struct sds_referral {
	uint64_t device;
	struct sds_block_id block;
	uint32_t cursor; /* that leads to @block again */
	struct sds_query query;
};

/* A secondary's question about one of its chunks (scrub_inventory.c); one at a time. */
struct sds_inventory_check {
	uint64_t device;
	struct sds_block_id block;
	bool lacking; /* the primary lacks the chunk, and is to scrub the piece at @block */
	struct sds_query query;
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
	struct sds_query query;
};

/* ------------------------------------------------------------ interface */

struct sds_repair {
	struct sds_sync sync[SYNCS_MAX];
	unsigned syncs;	 /* of these, in use */
	bool step_ended; /* lanes that wait for a policy are asked again */
	bool sync_over;	 /* a session is free again */
	struct sds_scrub scrub[SCRUBS_MAX];
	bool scrub_kick;
	struct sds_referral referral;
	struct sds_inventory_check inventory;
	uint32_t mark; /* of all stores: sds_store_mark() */
	struct sds_equal equal;
	uint64_t held_ns; /* when to look at the PGs' held marks; 0 = there are none */
	struct sds_merges merges;
	struct sds_reconciles reconciles;
	struct sds_equalizers equalizers;
	struct {
		struct sds_op *op; /* frees one chunk */
		uint64_t due_ns;
	} stray;
};

/* resync.c */
void sync_init(struct sds *s);
bool sync_turn(struct sds *s); /* return: there is more to do at once */
void sync_tick(struct sds *s, uint64_t now);
/* The PG has a new row, or lost its role. */
void sync_row_changed(struct sds_pg *pg);
/* The target missed a change: the session is worthless. */
void sync_missed(struct sds_pg *pg, uint64_t device, const char *why);
/* The device that the copy is built on is full: the MDM is to find another place. */
void sync_no_room(struct sds_pg *pg, uint64_t device);
void sync_link_down(struct sds_peer *peer);
bool sync_takes(const struct sds_pg *pg, uint64_t device); /* new changes go to it */
uint64_t sync_barrier(const struct sds_pg *pg);
void sync_op_ended(struct sds_pg *pg);
void sync_free_all(struct sds *s);
/* Ends the session first if its PG has lost the primary role or its device. */
bool sync_is_active(struct sds_sync *y);
void sync_fail(struct sds_sync *y, const char *why, uint64_t pause_ms);
/* Handles a reply other than OK. Return: the request is to be sent again. */
bool sync_refused(struct sds_sync *y, const struct ash_msg *m);
/* Begins to build a copy from ours. Return: false if there was no room for a session. */
bool sync_start(struct sds *s, struct sds_pg *pg, const struct ash_replica *r);
/* Shared with equalizers. */
void sync_reset(struct sds_sync *y, struct sds_pg *pg, const struct ash_replica *r);
void sync_free(struct sds_sync *y);
void sync_timed_out(struct sds_sync *y);
/* Adds an inventory's entries to y->theirs. Return: false if it is malformed, and @y has failed. */
bool sync_take_entries(struct sds_sync *y, const struct ash_msg *m);
/* Makes y->set from y->mine and y->theirs. Return: the generation from which stamps count. */
uint64_t sync_compute_set(struct sds_sync *y);
/* resync_plan.c */
void sync_look(struct sds *s, uint64_t now); /* begins what may begin */
const struct ash_policy *sync_policy(const struct sds *s, uint64_t pool, enum sds_pace_why why);
/* resync_lane.c */
void lane_init(struct sds_lane *lane, struct sds_sync *y);
bool lane_start(struct sds_lane *lane); /* false: no operation is left for it */
/* False: the policy lets no step begin now. */
bool lane_turn(struct sds_lane *lane);
void lane_tick(struct sds_lane *l, uint64_t now); /* of a session */
void lane_cancel(struct sds_lane *lane);
/* Lets go of what it has. False: some memory is still out. */
bool lane_release(struct sds_lane *lane);
/* resync_set.c */
uint32_t sync_set(struct sync_list *mine, struct sync_list *theirs, uint64_t left_gen,
		  struct sync_list *ret_set);
/* Reorders the result of sync_set() around its stubs. Return: the phases. */
struct sync_phases sync_order_stubs(struct sync_list *set, const struct sync_list *mine);
/* Layers of one chunk share a range lock, so steps that lock whole chunks go by node. */
void sync_sort_by_node(struct sync_list *set);
void sync_sort_by_age(struct sync_list *set, bool newest_first);
void sync_list_add(struct sync_list *list, const struct sds_chunk_info *info);
void sync_list_done(struct sync_list *list);
/* A chunk that was settled here after a change that the target missed has forgotten the regions of
 * that change. Makes all stamped chunks dirty in full if that is possible. */
void sync_list_widen(struct sync_list *mine, uint64_t left_gen, uint64_t settled_stamp);
/* resync_list.c */
/**
 * sync_next() - the next chunk of the PG on a device; see sds_store_next_in_group().
 * Return: found one. Chunks that come meanwhile may be missed, and all others are found.
 */
bool sync_next(const struct sds_pg *pg, struct sds_store *store, struct sds_group_pos *pos,
	       unsigned *look, struct sds_chunk_info *ret_info);
#define SYNC_LOOKS 4096u /* in one turn */
/* resync_in.c: the target's side */
void sync_message(struct sds_session *ses, struct ash_msg *msg);
void sync_follow_role(struct sds_pg *pg, const struct role_change *before);
/* The PG that a request names, if its primary sent it at our generation; else it is answered. */
struct sds_pg *sync_request_pg(struct sds_session *ses, struct ash_msg *msg);

/* redo.c: a returned replica lists the changes in its journal */
void redo_message(struct sds_session *ses, struct ash_msg *msg);

/* equal.c: while all is well, marks of chunks that may differ go again */
void equal_init(struct sds *s);
void equal_follow_role(struct sds_pg *pg);
void equal_tick(struct sds *s, uint64_t now);
/*
 * Whether the chunk is a stub whose shards are still to be verified (seal/recheck.c): its primary
 * is new, or a holder is away. Only its dirty flag records that.
 */
bool equal_keeps_dirty(const struct sds_pg *pg, uint64_t node, uint64_t chunk);
/* A peer that leads groups asks for a mark; or says that the copies of one are equal. */
void equal_message(struct sds_session *ses, const struct ash_msg *msg);

/* scrub.c: both copies of everything are read and compared, in the background */
void scrub_init(struct sds *s);
void scrub_turn(struct sds *s);
void scrub_tick(struct sds *s);
void scrub_free_all(struct sds *s);
void scrub_fill(struct sds_dev *dev, Pb__DeviceStats *stats);
/*
 * Starts to scrub the piece with @block, even if scrubbing is paused. Return: 0; -EBUSY until the
 * previous piece ends; -EAGAIN unless this SDS is the primary and pg_is_calm().
 */
int scrub_now(struct sds *s, const struct sds_block_id *block);

/* referral.c: a secondary has the primary repair the bad blocks that its reads find */
void referral_init(struct sds *s);
void referral_tick(struct sds *s, uint64_t now);
void referral_message(struct sds_session *ses, const struct ash_msg *msg);
/* NULL unless the PG has a primary and the connection to it is up. */
struct sds_link *referral_link(struct sds_pg *pg);
void referral_fill(struct ash_hdr *h, const struct sds_block_id *block);
/*
 * In the mark of a SCRUB: only asks whether the primary has the chunk. The reply has ASH_F_MORE if
 * it does, and ASH_F_NO_EXTENT if not.
 */
#define REFERRAL_LOOK_UP 1U

/* scrub_inventory.c: finds the chunks that only secondaries have */
void scrub_inventory_init(struct sds *s);
void scrub_inventory_tick(struct sds *s, uint64_t now);
void scrub_inventory_order(struct sds_dev *dev);

/* stray.c: chunks of groups that a device has no part in any more */
void stray_turn(struct sds *s);

/* settle.c: stamps of a sole survivor */
void settle_turn(struct sds *s);
void settle_free(struct sds_dev *dev);

#endif
