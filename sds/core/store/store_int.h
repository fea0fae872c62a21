/* SPDX-License-Identifier: MIT */
/*
 * Device store, inside. One struct sds_store and the functions by which its files know each other:
 *
 *   store_io.c      disk operations, flushes, failure, the turn
 *   journal.c       the metadata journal: group commit; journal_seal.c sealing first writes
 *   al.c            the activity log: which chunks are hot, eviction; al_zones.c its zones
 *   store_regions.c which regions of a chunk are dirty
 *   store_csum.c    cache of checksum pages; store_cache.c its memory; store_span.c batched I/O
 *   store_discard.c passing freed extents down to the disk
 *   store_verify.c  restoring lost checksums; store_idle.c background write-back
 *   store_ckpt.c    extent table, moving the journal's tail; store_digest.c the tables' digest
 *   store_sums.c    checksums in the journal
 *   store_index.c   (node, chunk) -> extent, free extents, reservations
 *   store_marks.c   mark tables: entries for chunks without an extent
 *   store_stubs.c   stubs; seal_codec.c their entries and those of shards
 *   store_shards.c  shard operations; shard_index.c, shard_space.c and shard_compact.c
 *   small_*.c       chunks whose data is in shared extents; see small_int.h
 *   store_ops.c     operations from submit to done; store_change.c, store_read.c the kinds
 *   store_gather.c  reads from several nodes
 *   store_open.c    label, format, open, close; store_recover.c replay; store_rollback.c
 *   store_stranded.c blocks that a cache has lost; store_salvage.c after losing its table
 *   store_jobs.c    stamps, drops, lists, counters; store_timeline.c the ages of entries
 *
 * Everything runs in the reactor's thread. Whatever may have unblocked something sets `again`;
 * sds_store_turn() then goes round until nothing is left to do, and reports finished operations
 * last, so that a callback never meets a half-changed store.
 */
#ifndef ASHLAR_SDS_CORE_STORE_INT_H
#define ASHLAR_SDS_CORE_STORE_INT_H

#include <assert.h>
#include <errno.h>
#include <string.h>

#include "common/base/htab.h"
#include "common/base/list.h"
#include "common/base/switches.h"
#include "sds/core/store/al_zones.h"
#include "sds/core/store/barrier.h"
#include "sds/core/store/checksum.h"
#include "sds/core/store/evidence.h"
#include "sds/core/store/journal_seal.h"
#include "sds/core/store/ops_int.h"
#include "sds/core/store/pages_int.h"
#include "sds/core/store/redo_int.h"
#include "sds/core/store/retain.h"
#include "sds/core/store/revert.h"
#include "sds/core/store/shards_int.h"
#include "sds/core/store/small/smalls.h"
#include "sds/core/store/store_format.h"
#include "sds/core/store/sums_int.h"
#include "sds/core/store/timeline.h"

#define SDS_NONE UINT32_MAX
#define SDS_JBUFS 8u  /* journal blocks in memory */
#define SDS_JFLY 4u   /* of them in flight */
#define SDS_PBUFS 64u /* single checksum pages being read */
#define SDS_SPANS 32u /* spans of checksum pages in flight */
#define SDS_SPAN_PAGES 32u
#define SDS_TSPAN_BLOCKS 64u		/* table blocks per write */
#define SDS_TBUFS 8u			/* table writes in flight */
#define SDS_FLUSH_DELAY_NS 750000000ull /* after a write that nobody flushes */
#define SDS_IDLE_NS 5000000000ull	/* unchanged for so long, a chunk leaves the activity log */
#define SDS_CHANGED_LABEL_NS 1000000000ull /* between label writes while data changes */
#define SDS_IN_USE_NS 2000000000ull	   /* after an operation */
#define SDS_LABEL_NS 5000000000ull
#define SDS_PULSE_NS 10000000000ull	/* between label writes otherwise */
#define SDS_INDEX_SLICE 65536u		/* extents indexed before others have their turn */
#define SDS_PAGES_OWN 2048u		/* checksum pages outside the shared cache */
#define SDS_GROW_EXTENTS 4096u		/* step of sds_store.high */
#define SDS_TABLE_END_BYTES (16u << 20) /* so much of the table unused: the rest is too */

static inline uint32_t sds_min(uint32_t a, uint32_t b)
{
	return a < b ? a : b;
}

struct sds_ext {
	union {
		struct sds_entry e;
		struct sds_pack pack; /* with SDS_EXT_PACK */
	};
	uint32_t slot; /* in the activity log, or SDS_NONE */
	uint32_t page; /* cached checksum page, or SDS_NONE */
	/* The store's mark when it was last changed; 0 = it has been found equal on every copy
	 * since. What is in the activity log has another value until then. */
	uint32_t changed;
	uint16_t io;	  /* operations in flight on data or checksum page */
	bool freeing : 1; /* free record appended, extent not yet reusable */
	bool free_durable : 1;
	bool page_busy : 1; /* I/O to its checksum page is in flight */
	bool touched : 1;   /* see sds_store_take_touched() */
	bool aged : 1;	    /* unchanged since small_tidy.c last looked at it */
	bool gathered : 1;  /* a small chunk that it has made contiguous, unchanged since */
	/* A small chunk whose growth has failed since it last looked; a shared extent with damage.
	 */
	bool stays : 1;
	bool has_newer : 1; /* see sds_sheaf_visit() */
	/* Since the open: its checksum page has been valid on the disk; and it was lost after that.
	 */
	bool page_was_valid : 1, page_lost : 1;
	uint8_t overwrites : 6; /* of a small chunk */
};

/* ------------------------------------------------------------ journal */

struct sds_jbuf {
	struct sds_io io;
	struct sds_jhdr h;
	uint8_t *buf;
	uint64_t anchored; /* see struct sds_seal_state */
	bool done;
};

/*
 * Blocks up to `durable` are durable; [durable + 1, submit_seq) are in flight; [submit_seq,
 * next_seq) are full and wait; next_seq is being built. First-write records are numbered: data of
 * all up to fw_done is written, up to fw_flushed durable, up to sealed so by a durable block.
 */
struct sds_journal {
	struct sds_jbuf b[SDS_JBUFS];
	uint64_t blocks; /* of the ring */
	uint64_t next_seq, submit_seq, durable, newest_done, tail, durable_tail;
	uint64_t entry_seq;    /* of the newest record that changes an entry */
	uint64_t growth_seq;   /* of the newest one that gives a small chunk an extent */
	uint64_t anchored_seq; /* the newest block that a durable one calls durable */
	uint64_t fw_last, fw_done, fw_flushed, sealed, sealed_submitted, seal_want;
	uint64_t *fw_end;	/* per ring position: fw_last at the end of the block */
	struct ash_list fw;	/* operations whose first-write data is in flight, by number */
	struct ash_list waits;	/* by seq */
	uint32_t used, records; /* of the block being built */
	uint32_t lazy;		/* of those, how many need not be submitted soon */
	uint32_t room;		/* for records in a block; tests make it smaller */
	uint32_t inflight;
	uint32_t hold;	       /* disk completions to wait for before a partial block is written */
	bool force;	       /* write the block being built, empty or not */
	uint64_t worn;	       /* never written: its place may be unreadable afterwards; 0 = none */
	uint64_t submitted_ns; /* of the newest block */
	bool overtaken;	       /* a request submitted after that block has completed */
	struct ash_timer seal_timer;
	struct sds_seal_state seal;
	/* Checksum runs for the block being built, and when it got its first run or lazy record. */
	uint8_t sums[SDS_JBLOCK_ROOM];
	uint32_t sums_bytes;
	uint64_t sums_ns;
};

/* Who may use how much of the ring. */
enum sds_jclass {
	SDS_J_CLIENT,
	SDS_J_PEER,	/* replication, rebuild, undo, eviction */
	SDS_J_INTERNAL, /* what moves the tail; undo of a failed write */
};

void sds_journal_start(struct sds_store *s, uint64_t seq, uint64_t fw_last);
bool sds_journal_room(struct sds_store *s, enum sds_jclass cls, size_t bytes);
/* Puts the next @bytes of records into one block, so that a crash keeps all of them or none. */
void sds_journal_together(struct sds_store *s, size_t bytes);
/* Room was asked for before. Return: seq of the block the record is in. */
uint64_t sds_journal_entry(struct sds_store *s, unsigned flags, uint32_t ext, unsigned first,
			   unsigned count, const uint32_t *crc, const struct sds_entry *before);
/* The leave record of an entry that has not changed: the table needs no write. */
uint64_t sds_journal_leave(struct sds_store *s, uint32_t ext);
/* Counts as a first write. The records of the chunk's entries follow in the same block. */
void sds_journal_cells(struct sds_store *s, uint32_t head, unsigned first, unsigned count,
		       const struct sds_cell_write *blocks);
uint64_t sds_journal_hot(struct sds_store *s, uint32_t ext);
uint64_t sds_journal_zone(struct sds_store *s, unsigned flags, uint32_t first, uint32_t extents);
/* Directly after another record or run, in whose block `room` has left space for it. */
void sds_journal_redo(struct sds_store *s, const struct sds_redo *redo);
/* The record just appended is submitted like a checksum run, unless its block is awaited.
 */
void sds_journal_defer(struct sds_store *s);
/* Ends that for all records so far. */
void sds_journal_hurry(struct sds_store *s);
/* Whether the record in block @seq is durable, and found by a replay. */
static inline bool sds_journal_durable(const struct sds_journal *j, uint64_t seq)
{
	return seq <= (ASH_RULE(JOURNAL_PREFIX) ? j->durable : j->newest_done);
}
void sds_journal_wait(struct sds_store *s, struct sds_jwait *wait, uint64_t seq);
/* The device fails or closes: what comes after the last durable block never counts, and may be
 * unreadable. Then only the label can tell. Return: it is to be written (else it names them
 * already). */
bool sds_journal_over(struct sds_store *s);
void sds_journal_run(struct sds_store *s);

static inline void sds_want_seal(struct sds_journal *j, uint64_t fw_no)
{
	if (fw_no > j->seal_want)
		j->seal_want = fw_no;
}

/* ------------------------------------------------------------ activity log */

enum sds_slot_state {
	SDS_SLOT_FREE,
	SDS_SLOT_HOT,
	SDS_SLOT_PAGE,	 /* leaving: checksum page on its way */
	SDS_SLOT_FLUSH,	 /* leaving: waits for a flush */
	SDS_SLOT_READY,	 /* leaving: waits for room in the journal */
	SDS_SLOT_GONE,	 /* leaving: record appended */
	SDS_SLOT_ORPHAN, /* its chunk was freed, an operation still holds it */
};

/*
 * @open_seq: journal block of the record that opened it: valid blocks may be overwritten once that
 * is durable. @stamp_seq: of the record that last raised the stamp. @age_seq: block of the last
 * record that shows it open; the tail stays before.
 * @unsealed: blocks first-written with a number up to @fw_no. @older: those with a number up to
 * @older_no, set apart when somebody waits for them, so that first writes that go on in the same
 * chunk do not make it wait for ever.
 */
struct sds_slot {
	uint32_t ext;
	uint16_t inflight;
	uint8_t state;
	bool streaming;	   /* allocated in this stay and not overwritten since */
	uint32_t regions;  /* that the journal says may change */
	uint8_t records;   /* that have added to them */
	bool page_written; /* in this stay */
	bool unstamped;	   /* a last replica has relied on its checksums in this stay */
	uint32_t page_seq; /* the low half of that page's `seq` */
	uint64_t open_seq, age_seq, stamp_seq, fw_no, flush_ticket;
	uint64_t older_no;
	uint64_t sums_seq; /* of its last checksums; UINT64_MAX if some are not journalled */
	uint64_t changed_ns;
	uint64_t unsealed[SDS_BITMAP_WORDS], older[SDS_BITMAP_WORDS];
	struct ash_list lru, age;
	struct sds_jwait wait;
};

struct sds_al {
	struct sds_slot *slots;
	uint32_t capacity, free_count, evicting;
	uint32_t withheld; /* free slots that must stay so: see sds_al_follow_cache() */
	uint32_t *free;
	struct ash_list lru, age;
	struct ash_list leaving; /* in SDS_SLOT_FLUSH or SDS_SLOT_READY */
	uint64_t *hot;		 /* bitmap of the extents in SDS_SLOT_HOT */
	uint32_t regions;	 /* its nonzero words */
	uint32_t streaming;	 /* slots with that flag */
	uint32_t cursor;	 /* extent at which the eviction sweep continues */
	uint64_t changed_ns;	 /* of the newest change */
	uint64_t expired_ns;	 /* chunks last changed before this time leave */
	uint32_t expiry_writes;	 /* pages that may be written for those until the next pass */
	bool draining;		 /* the device is idle: all chunks leave */
	bool urgent; /* evictions are running because the log is full or the store closes */
	bool swept;  /* since the last background pass */
};

int sds_al_init(struct sds_store *s);
void sds_al_done(struct sds_store *s);
/* The label has gained or lost its binding to a write-back cache. */
void sds_al_follow_cache(struct sds_store *s);
/* The slot of an extent, as hot as it can be had; NULL when none is free. *ret_open: a record must
 * open it (in the same breath, with sds_al_recorded). */
struct sds_slot *sds_al_get(struct sds_store *s, uint32_t ext, bool *ret_open);
bool sds_al_can_get(struct sds_store *s, uint32_t ext);
/* A record that shows the slot open was appended to block @seq. */
void sds_al_recorded(struct sds_store *s, struct sds_slot *slot, uint64_t seq, bool open);
void sds_al_set_streaming(struct sds_store *s, struct sds_slot *slot, bool streaming);
void sds_al_unpin(struct sds_store *s, struct sds_slot *slot);
void sds_al_drop(struct sds_store *s, uint32_t ext); /* the chunk was freed */
/* The first-write number that must be sealed before these blocks are overwritten, or 0. */
uint64_t sds_al_unsealed(struct sds_store *s, struct sds_slot *slot, unsigned first,
			 unsigned count);
void sds_al_page_written(struct sds_store *s, struct sds_page *page, uint64_t seq);
/* Has the entry name the page that was written in this stay. Return: it has changed. */
bool sds_al_name_page(struct sds_store *s, const struct sds_slot *slot);
void sds_al_run(struct sds_store *s);
/* Starts to evict up to @most chunks that have been idle for SDS_IDLE_NS. */
void sds_al_evict_idle(struct sds_store *s, uint64_t most);
void sds_idle_run(struct sds_store *s);

bool sds_ext_is_unsettled(const struct sds_ext *ext);
/* Before @op takes the slot of the extent @i: its regions are no longer clean. */
void sds_regions_change(struct sds_store *s, uint32_t i, const struct sds_store_op *op);
bool sds_regions_covered(const struct sds_slot *slot, const struct sds_store_op *op);
/* Adds the regions of @op to the slot. A record that opens the slot must follow. */
void sds_regions_cover(struct sds_store *s, struct sds_slot *slot, const struct sds_store_op *op);
/* The regions @hot may have changed before a crash. Call before setting flags and distrust. */
void sds_regions_recover(struct sds_entry *e, uint32_t hot);

/* ------------------------------------------------------------ checksum pages */

struct sds_pbuf {
	struct sds_io io;
	uint8_t *buf;
	struct sds_page *page;
	uint32_t ext;
	struct sds_pbuf *next;
};

struct sds_span {
	struct sds_io io;
	uint8_t *buf;
	uint32_t first, count;		       /* extents */
	struct sds_page *page[SDS_SPAN_PAGES]; /* pinned; NULL in a gap */
	uint64_t sums_seq;	  /* the oldest of the pages that it is writing; 0 = none */
	uint64_t unjournalled_no; /* likewise */
	uint64_t seq;		  /* with which they were encoded */
	bool writing;		  /* a write-back, even while it reads its gaps */
	struct sds_span *next;
};

struct sds_cache {
	struct sds_page *pages;
	uint32_t count, used, lent, refs;
	uint64_t demand; /* sum over its stores */
	struct ash_list returned;
};

struct sds_pages {
	struct sds_page *pages; /* the store's own */
	uint32_t count, used;
	struct sds_cache *cache; /* may be NULL */
	uint32_t borrowed, quota, demand;
	struct sds_span spans[SDS_SPANS];
	struct sds_span *free_span;
	uint32_t spans_busy, spans_writing;
	uint32_t span_window;	    /* most spans in flight for background write-back */
	uint64_t span_submitted_ns; /* of the last write */
	struct ash_list lru, queue, write_queue;
	struct ash_list restored; /* with restored checksums to write back; pinned */
	uint32_t restored_count;
	struct ash_list unsaved;      /* by sums_seq */
	struct ash_list unjournalled; /* by unjournalled_no, the last of which is: */
	uint64_t unjournalled_no;
	struct sds_pbuf bufs[SDS_PBUFS];
	struct sds_pbuf *free;
	uint32_t bufs_busy;
	struct sds_preload preload;
};

/* ------------------------------------------------------------ table, checkpoint */

struct sds_tblock {
	uint64_t dirty_from; /* journal block of the oldest change not in the table; 0 = clean */
	uint64_t seq;	     /* of a shard table: the newest of its entries, which have none */
	uint32_t damaged,
		replayed; /* recovery: entries that cannot be read; that the journal has */
	bool changed;	  /* recovery: to be written */
	bool written;	  /* recovery: it is not all zeros on the disk */
	bool writing;
	bool worn; /* the disk did not take it: its entries are in the journal */
	uint32_t hash[SDS_ENTRIES_PER_BLOCK]; /* each entry's term of the digest */
};

struct sds_tbuf {
	struct sds_io io;
	struct sds_jwait wait;
	uint8_t *buf;
	uint32_t first, end; /* the table blocks in @buf */
	uint32_t block;	     /* the first that is not written yet */
	bool singly;	     /* after an error */
	uint32_t recorded;   /* after it was refused: so many of its entries */
	struct sds_tbuf *next;
};

struct sds_ckpt {
	struct sds_tblock *blocks, *shard_blocks; /* see sds_tblock() */
	uint32_t dirty;				  /* how many */
	uint32_t cursor;      /* the running checkpoint has passed the blocks before it */
	uint32_t page_cursor; /* likewise, of the extents whose checksum pages it writes */
	uint32_t page_batch;  /* pages that the pass has queued since it last waited for them */
	uint32_t sums_budget; /* bytes of checksums that it may still carry forward instead */
	uint64_t sums_seq;    /* the journal block with the last of those */
	uint32_t slot_cursor; /* likewise, of the slots whose entries it has name those pages */
	uint64_t named_seq;   /* of the last such record */
	struct sds_tbuf bufs[SDS_TBUFS];
	struct sds_tbuf *free, *refused;
	uint32_t writing, worn;
	uint64_t target;    /* tail to reach; 0 = idle */
	uint64_t carry_seq; /* every hot chunk has a record from the target to here; 0 = not yet */
	uint64_t flush_ticket;
	uint32_t refreshed; /* a refresh has rewritten the blocks before it */
	bool flushing, moved, refreshing;
	bool checking_unused; /* no table write starts meanwhile: the blocks may come into use */
	bool keep_block;      /* the target block must be durable before it becomes the tail */
	uint64_t settled_ns;  /* since when a crash may bring cleared marks back; 0 = none */
};

int sds_ckpt_init(struct sds_store *s);
void sds_ckpt_done(struct sds_store *s);
void sds_table_dirty(struct sds_store *s, uint32_t ext);
/* The entry as the disk is to have it: the one in memory, or @scratch. */
const struct sds_entry *sds_entry_image(const struct sds_store *s, uint32_t ext,
					struct sds_entry *scratch);
/* Return: the newest journal block that the table block shows. */
uint64_t sds_table_encode(const struct sds_store *s, uint32_t block, uint8_t *out);
/* @image has been journalled or loaded for the entry @ext. */
void sds_digest_update(struct sds_store *s, uint32_t ext, const struct sds_entry *image);
/* Table blocks whose entries the journal has room for. */
uint32_t sds_worn_max(const struct sds_store *s);
/* The disk does not take the block. Return: there are not too many of them. */
bool sds_table_worn(struct sds_store *s, uint32_t block);
/* No checkpoint may be running. */
void sds_ckpt_start(struct sds_store *s, uint64_t target);
/* The same for everything recorded so far. */
void sds_ckpt_start_all(struct sds_store *s);
void sds_table_refresh_some(struct sds_store *s);
void sds_ckpt_run(struct sds_store *s);
/* A checkpoint begins when more blocks of the ring are in use. */
uint64_t sds_ckpt_threshold(const struct sds_journal *j);

/* ------------------------------------------------------------ index, space */

struct sds_resv {
	uint64_t node, chunk;
	uint32_t count; /* 0 = free place */
	bool held;	/* an extent is kept for it */
	bool promised;	/* its layer is thick, so the extent is charged already */
};
#define SDS_RESV_PLACES 8192u

/* What a device has of a node, in one word: how many extents, and behind which chunk there are
 * none.
 */
static inline uint32_t sds_use_extents(uint64_t use)
{
	return (uint32_t)use;
}
static inline uint64_t sds_use_end(uint64_t use)
{
	return use >> 32;
}

struct sds_discard {
	struct sds_io io;
	uint32_t done; /* entries at the bottom of the free stack, including those in flight */
	uint32_t requests_left, extents_left; /* in this period */
	uint64_t period_ns, next_ns, ops;
	bool inflight;
};

void sds_discard_run(struct sds_store *s);
/* Raises s->high above @ext, and grows the index with it. */
void sds_space_cover(struct sds_store *s, uint32_t ext);
void sds_index_add_bucket(struct sds_store *s);
uint64_t sds_index_hash(uint64_t node, uint64_t chunk);
/* Adds to a number that is kept as the value of a hash table; 0 removes the key. */
void sds_count_add(struct ash_htab *counts, uint64_t key, int64_t delta);
int sds_index_init(struct sds_store *s);
void sds_index_done(struct sds_store *s);
uint32_t sds_index_find(const struct sds_store *s, uint64_t node, uint64_t chunk);
/* Its node took it before. Return: false if the chunk is there already. */
bool sds_index_add(struct sds_store *s, uint32_t ext);
void sds_index_remove(struct sds_store *s, uint32_t ext);
/* store_groups.c. The first needs s->groups. */
void sds_groups_note(struct sds_store *s, uint32_t entry);
void sds_groups_drop(struct sds_store *s);
/* 0: sds_space_take() will succeed; -EAGAIN frees are pending; -ENOSPC. */
int sds_space_check(const struct sds_store *s, const struct sds_store_op *op);
/* The same for so many extents that belong to no chunk; sds_space_pop() takes each. */
int sds_space_check_shards(const struct sds_store *s, unsigned extents, bool all);
uint64_t sds_space_left_by_shards(const struct sds_store *s, bool all);
/* Whether an extent can be taken now, from the reserve if need be; sds_space_pop() then does. */
bool sds_space_has_any(const struct sds_store *s);
uint32_t sds_space_pop(struct sds_store *s);
/* The same for a chunk, whose reservation it uses up. */
uint32_t sds_space_pop_reserved(struct sds_store *s, uint64_t node, uint64_t chunk);
/* Whether the chunk could take an extent now, without a reservation and without the reserve. */
bool sds_space_is_above_floor(const struct sds_store *s, uint64_t node, uint64_t chunk);
uint32_t sds_space_take(struct sds_store *s, struct sds_store_op *op);
void sds_space_used(struct sds_store *s, uint64_t node, uint64_t chunk); /* a reservation */
/* Counts the entry @ext as in use by its node, or no longer. */
void sds_node_took(struct sds_store *s, uint32_t ext);
void sds_node_gave(struct sds_store *s, uint32_t ext);
/* Before (@sign -1) and after (1) each change of what the entry takes. A stub has no @blocks. */
void sds_usage_count(struct sds_store *s, uint32_t ext, unsigned blocks, int sign);
/* Makes an extent reusable if nothing holds it any longer. */
void sds_space_release(struct sds_store *s, uint32_t ext);
static inline void sds_ext_unpin(struct sds_store *s, uint32_t ext);

/* ------------------------------------------------------------ mark tables */

/*
 * In memory the entries of the mark tables follow those of the extent table in s->ext[], from
 * @base on, and their table blocks follow its blocks. They have no data, checksum page or
 * activity-log slot; every change sets SDS_EXT_UNSETTLED instead.
 *
 * The shard tables are a second set. Their entries are numbered from SDS_JREC_SHARD on, and are
 * kept in s->shards.
 */
struct sds_marks {
	uint32_t base, capacity; /* arrays by entry move when @capacity grows */
	uint32_t high;		 /* entries from @base + @high on were never used */
	uint32_t flag;		 /* of the extents that hold the tables */
	uint32_t *table, tables; /* the extent of each */
	uint32_t *free, free_count;
	struct ash_htab nodes; /* entries in use by node: the number itself is the value */
	uint32_t adding;       /* the extent that becomes the next table, or SDS_NONE */
	uint8_t *zeros;	       /* while they are written to it */
	struct sds_io io;
	uint64_t retry_ns; /* after that has failed */
	bool failed;	   /* the last attempt */
};

int sds_marks_init(struct sds_store *s);
void sds_marks_done(struct sds_store *s);
/* 0: an entry can be taken; -EAGAIN a table is being added; -ENOSPC. */
int sds_marks_check(struct sds_store *s, struct sds_marks *m);
int sds_marks_check_many(struct sds_store *s, unsigned entries); /* of the mark tables */
uint32_t sds_marks_pop(struct sds_store *s, struct sds_marks *m);
uint32_t sds_marks_take(struct sds_store *s, uint64_t node, uint64_t chunk);
/* Memory for the table of that number. Return: 0; -EBADMSG there cannot be so many; -ENOMEM. */
int sds_marks_reserve(struct sds_store *s, struct sds_marks *m, uint64_t table);
void sds_marks_run(struct sds_store *s);
/* Resizes the array that @array points to. Return: false if out of memory; it is unchanged. */
bool sds_resize(void *array, size_t count, size_t bytes);
/* Initialises the entries up to @ext, which may be of any kind. */
void sds_entry_cover(struct sds_store *s, uint32_t ext);
/* Recovery: notes the table, if that is what the entry @ext describes. Return: as above. */
int sds_marks_note_table(struct sds_store *s, uint32_t ext);
bool sds_marks_has_table(const struct sds_store *s, const struct sds_marks *m, uint32_t table);
/* Recovery: whether the tables are numbered without a gap, and hold all entries seen. */
bool sds_marks_complete(const struct sds_store *s, const struct sds_marks *m);
/* Where a table block is on the disk, and the end of the blocks that follow it there. */
uint64_t sds_table_offset(const struct sds_store *s, uint32_t block);
uint32_t sds_table_run_end(const struct sds_store *s, uint32_t block);

/* ------------------------------------------------------------ jobs */

struct sds_job {
	struct sds_job *next;
	struct sds_jwait wait;
	const struct sds_chunk_info *list; /* stamp */
	unsigned count;
	uint64_t at, node, gen, last_seq;
	uint64_t grown; /* sds_store_stats.grown at the start of a drop's pass */
	uint64_t end;	/* of a drop: @at is a chunk's number if the node does not go far, */
	bool by_chunk;	/* else a place in the table */
	bool drop, waiting;
	uint8_t pass;		    /* of a drop: the layer, its twin, its shards, the journal */
	struct sds_shard_op *frees; /* for the last pass; NULL before */
	unsigned inflight;	    /* drops */
	int status;
	void (*done)(void *arg, int status);
	void *arg;
};
void sds_jobs_run(struct sds_store *s);
void sds_jobs_fail(struct sds_store *s);
bool sds_jobs_are_dropping(const struct sds_store *s);
/* For sds_store_take_stranded(). */
void sds_stranded_note_chunk(struct sds_store *s, uint64_t node, uint64_t chunk);

/* ------------------------------------------------------------ recovery */

struct sds_recovery; /* recovery_int.h */

#define SDS_SKIP_MAX 64u
#define SDS_STRANDED_MAX 64u /* an SSD with more bad blocks is given up */
/* The first block of the journal was refused. It may have any number that is higher than all
 * before, so that a place that is worn out does not keep the device closed. Return: the next is
 * tried. */
bool sds_recovery_skip(struct sds_store *s, int result);

/* ------------------------------------------------------------ the store */

/* Numbered reads of the label; see store_revert.c. */
struct sds_revert_check {
	uint64_t wanted, started, passed;
	uint64_t label_seq; /* the least that the read in flight may find */
	bool in_flight;
	bool reading_marker;
	bool marker_wanted; /* the next check reads the boundary marker first */
	struct sds_io io;
	struct sds_queue readers;
};

struct sds_store {
	struct ash_port *port;
	struct ash_disk *disk;
	struct sds_label_full label;
	struct sds_ext *ext;
	uint32_t extents;
	/* Extents from here on were never allocated. They are free, but not on the stack, and their
	 * memory is untouched. */
	uint32_t high;
	uint64_t *unsettled; /* bitmap of table blocks that may hold an unsettled chunk */
	uint32_t *free;
	uint32_t free_count, held, used, pending_free, retired;
	uint32_t held_promised; /* of @held */
	uint32_t *buckets;	/* of the index: the first extent of each, or SDS_NONE */
	uint32_t *chain; /* per extent: the next in its bucket or in @retained, or SDS_NONE */
	uint32_t *tags;	 /* per entry; see store_usage.h */
	const struct sds_bookkeeper *keeper;
	void *keeper_arg;
	uint32_t bucket_count;
	uint32_t bucket_mask; /* that rounded up to a power of two, minus one */
	struct sds_resv *resv;
	uint32_t resv_count;
	uint32_t mark;		   /* see sds_store_mark(); never 0 */
	struct ash_htab nodes;	   /* sds_use_*() of each node: the number itself is the value */
	struct ash_htab regions;   /* chunks by node and region, likewise; for sds_store_skip() */
	struct sds_groups *groups; /* store_groups.c; NULL until a PG is listed */
	uint32_t group_builds;
	struct ash_htab promises; /* extents by node, likewise */
	uint64_t owed;		  /* what those nodes lack of them */
	struct sds_journal j;
	struct sds_al al;
	struct sds_zones zones;
	struct sds_pages pages;
	struct sds_ckpt ck;
	uint32_t digest; /* of the entries as journalled */
	bool audited;	 /* the open found none */
	bool was_clean;	 /* the last close had completed */
	struct sds_recovered_sums recovered;
	struct ash_htab evidence; /* see store_evidence.c */
	struct sds_redos redos;
	struct sds_discard discard;
	struct sds_retained retained;
	struct sds_marks marks, shard_tables;
	uint64_t stubs, stub_blocks;
	struct ash_htab twin_blocks; /* visible blocks by twin */
	sds_store_floor_fn *floor, *room;
	void *floor_arg;
	struct sds_shards shards;
	struct sds_smalls *smalls;
	uint8_t moves; /* relocations that are running */
	bool vacating; /* cells wait for their reuse */
	struct sds_gather gather;
	uint64_t idle_ns, idle_ops; /* last background pass; reads and writes until then */
	uint64_t idle_writes;
	uint64_t in_use_ns; /* until then, more operations are expected */

	uint64_t flush_started, flush_completed, flush_fw;
	bool flush_want, flush_inflight;
	bool unflushed;	       /* something was written since the last flush began */
	uint64_t flush_due_ns; /* see sds_flush_by(); 0 = none */
	/* Forced writes that failed, perhaps for what the cache held: until that is known a flush
	 * that succeeds says nothing. */
	uint32_t flush_doubts;
	struct sds_io flush_io;

	struct ash_list inflight; /* disk operations, oldest first */
	uint64_t io_ns;		  /* when the newest began */
	uint32_t inflight_count, ops;
	uint64_t advanced_ns; /* when the oldest of them last completed */
	uint64_t busy_ns, busy_from_ns;
	bool splits;
	uint64_t disk_completions;
	struct sds_queue q_journal[2], q_al, q_page, q_space, q_seal, q_flush, q_discard, q_marks,
		q_shard_tables, q_label, q_covered, q_readers, q_cells, q_moves, q_done;
	bool wake_journal, wake_al, wake_page, wake_space, wake_seal, wake_flush, wake_cells,
		wake_moves;
	bool retrying;
	struct sds_job *jobs, **jobs_end;

	struct ash_task task;
	bool posted, in_turn, again, started, closing, dead, forgotten, holding;
	int failed;
	bool failed_told, space_asked;
	struct sds_store_events events;

	struct ash_timer label_timer;
	uint8_t *label_buf;	    /* three blocks: the label to write, and two as read back */
	uint64_t label_copy_seq[2]; /* that each copy has at least; 0 = not known */
	bool reverted;		    /* a copy was older: no further label is written */
	struct sds_io label_io;
	struct sds_revert_check revert;
	struct sds_timeline *timeline; /* NULL until ages matter */
	uint8_t label_step;	       /* 0 idle, 1 first copy, 2 second copy being written */
	uint8_t label_bad;	       /* copies that could not be written, as bits */
	bool label_again;
	bool changed; /* data, since the last label write began */
	struct ash_real_time changed_since,
		label_since;			   /* the first such change, and that label's */
	bool label_has_changes;			   /* the label in flight follows such a change */
	uint64_t label_ns;			   /* when it began */
	uint64_t label_incompat, durable_incompat; /* its bits; those of the last durable one */
	uint64_t label_version;			   /* its map version */
	struct sds_cache_link label_cache;	   /* in the label being written */
	uint64_t admitted_seq;			   /* of the first label without the pedigree */
	struct sds_queue q_admission;		   /* changes that wait for that label */
	void (*label_done)(struct sds_store *s);
	struct sds_recovery *recovery; /* while opening */
	void (*close_done)(void *arg, int result);
	void *close_arg;
	uint8_t close_step;
	struct sds_store_stats stats;
	struct sds_health health;
	struct sds_speed speed;
	struct {
		uint64_t node, chunk;
	} stranded[SDS_STRANDED_MAX]; /* see sds_store_take_stranded() */
	unsigned stranded_count;
};

static inline void sds_ext_unpin(struct sds_store *s, uint32_t ext)
{
	assert(s->ext[ext].io > 0);
	if (--s->ext[ext].io == 0 && s->ext[ext].freeing)
		sds_space_release(s, ext);
}

/* A hard disk, or failing flash. Each background request there costs a client a request. */
static inline bool sds_disk_is_slow(const struct sds_store *s)
{
	return s->disk->rotational || sds_speed_is_low(&s->speed);
}

static inline bool sds_is_mark(const struct sds_store *s, uint32_t ext)
{
	return ext != SDS_NONE && ext >= s->marks.base;
}

static inline bool sds_is_small(const struct sds_store *s, uint32_t ext)
{
	return ext != SDS_NONE && (s->ext[ext].e.flags & SDS_EXT_SMALL);
}

/* An allocation has to wait for that discard. */
static inline bool sds_discard_has_next_extent(const struct sds_store *s)
{
	return s->discard.inflight && s->discard.done == s->free_count;
}

static inline bool sds_is_shard(uint32_t ext)
{
	return ext != SDS_NONE && ext >= SDS_JREC_SHARD;
}

static inline struct sds_shard *sds_shard_at(const struct sds_store *s, uint32_t ext)
{
	return &s->shards.entry[ext - SDS_JREC_SHARD];
}

#define SDS_SHARD_BLOCK (SDS_JREC_SHARD / SDS_ENTRIES_PER_BLOCK) /* the first table block */

static inline struct sds_tblock *sds_tblock(const struct sds_store *s, uint32_t block)
{
	return block < SDS_SHARD_BLOCK ? &s->ck.blocks[block]
				       : &s->ck.shard_blocks[block - SDS_SHARD_BLOCK];
}

static inline struct sds_tblock *sds_tblock_of(const struct sds_store *s, uint32_t ext)
{
	return sds_tblock(s, ext / SDS_ENTRIES_PER_BLOCK);
}

/* The size of arrays by entry. This and the next two functions leave out the shards. */
static inline uint32_t sds_entries_max(const struct sds_store *s)
{
	return s->marks.base + s->marks.capacity;
}

/* No entry from here on was ever used. */
static inline uint32_t sds_entries_end(const struct sds_store *s)
{
	return s->marks.high ? s->marks.base + s->marks.high : s->high;
}

/* For scans: @cursor, or the first entry after it that may be in use. */
static inline uint64_t sds_entry_from(const struct sds_store *s, uint64_t cursor)
{
	return cursor >= s->high && cursor < s->marks.base ? s->marks.base : cursor;
}

/* The last block of the extent table is padded. */
static inline bool sds_entry_exists(const struct sds_store *s, uint64_t ext)
{
	return ext < s->extents || (ext >= s->marks.base && ext < sds_entries_max(s)) ||
	       ext - SDS_JREC_SHARD < s->shard_tables.capacity;
}

/* The end of a set's table blocks that have been used. */
static inline uint32_t sds_marks_end(const struct sds_marks *m)
{
	return (m->base + m->high) / SDS_ENTRIES_PER_BLOCK;
}

static inline uint32_t sds_table_end(const struct sds_store *s)
{
	return sds_marks_end(&s->shard_tables);
}

/* For scans up to sds_table_end(): @block, or the first table block after it that exists. */
static inline uint32_t sds_block_from(const struct sds_store *s, uint32_t block)
{
	return block >= sds_marks_end(&s->marks) && block < SDS_SHARD_BLOCK ? SDS_SHARD_BLOCK
									    : block;
}

/* sds_jrec.ext for an entry. */
static inline uint32_t sds_jrec_number(const struct sds_store *s, uint32_t ext)
{
	return sds_is_mark(s, ext) && !sds_is_shard(ext) ? SDS_JREC_MARK | (ext - s->marks.base)
							 : ext;
}

static inline uint32_t sds_space_free(const struct sds_store *s)
{
	return s->free_count + (s->extents - s->high);
}

/* The cached page of an extent, or NULL. */
static inline struct sds_page *sds_page_of(const struct sds_store *s, uint32_t ext)
{
	const struct sds_pages *p = &s->pages;
	uint32_t i = s->ext[ext].page;

	if (i == SDS_NONE)
		return NULL;
	return i < p->count ? &p->pages[i] : &p->cache->pages[i - p->count];
}

/* store_io.c */
void sds_io_submit(struct sds_store *s, struct sds_io *io, unsigned kind, uint64_t offset,
		   void *data, uint64_t bytes, bool fua,
		   void (*done)(struct ash_disk_op *op, int result));
/* First thing in every completion. Return: true if the store is dead: touch nothing more. */
bool sds_io_end(struct sds_store *s, struct sds_io *io);
void sds_io_submit_in_pieces(struct sds_store *s, struct sds_io *io);
/* In flight, or NULL. A discard counts only while a write waits for it. */
const struct sds_io *sds_oldest_io(const struct sds_store *s);
/* After it, for what may be forced. Return: it is tried again. */
bool sds_io_again(struct sds_store *s, struct sds_io *io, int result);
static inline struct sds_io *sds_io_of(struct ash_disk_op *d)
{
	return ash_container_of(d, struct sds_io, d);
}
/* Done when s->flush_completed reaches it: a flush begun after this call has ended. */
uint64_t sds_flush_ticket(struct sds_store *s);
/* The same ticket, without requesting the flush. */
static inline uint64_t sds_flush_next(const struct sds_store *s)
{
	return s->disk->write_back ? s->flush_started + 1 : 0;
}
/* Requests the flush of @ticket, unless it has begun. */
void sds_flush_request(struct sds_store *s, uint64_t ticket);
/* The first pulse from @due_ns on requests a flush, unless one has begun since this call. */
static inline void sds_flush_by(struct sds_store *s, uint64_t due_ns)
{
	if (s->disk->write_back && (!s->flush_due_ns || due_ns < s->flush_due_ns))
		s->flush_due_ns = due_ns;
}
static inline bool sds_flush_passed(const struct sds_store *s, uint64_t ticket)
{
	return s->flush_completed >= ticket;
}
void sds_fail(struct sds_store *s, int err, const char *what);
/* An error of the block: counted, and kept in the label. */
void sds_ill(struct sds_store *s, enum sds_ill ill, uint32_t ext, unsigned block);
/* The blocks of @op have been written, or read and verified: they are not lost. */
void sds_lost_clear(struct sds_store *s, const struct sds_store_op *op);
void sds_store_trace(struct sds_store *s, int level, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));
void sds_store_turn(struct sds_store *s);
void sds_kick(struct sds_store *s); /* a turn, soon */
void sds_post(struct sds_store *s); /* a turn of its own, even if in one; frees a dead store */
void *sds_aligned(size_t bytes);    /* 4 KiB aligned, or NULL */

static inline uint64_t sds_data_offset(const struct sds_store *s, uint32_t ext, unsigned block)
{
	return s->label.geo.data_offset + (uint64_t)ext * ASH_CHUNK_BYTES +
	       (uint64_t)block * ASH_BLOCK_BYTES;
}
static inline uint64_t sds_csum_offset(const struct sds_store *s, uint32_t ext)
{
	return s->label.geo.csum_offset + (uint64_t)ext * ASH_BLOCK_BYTES;
}

/* store_open.c */
void sds_label_soon(struct sds_store *s); /* written within some seconds */
void sds_store_free(struct sds_store *s);
void sds_close_run(struct sds_store *s);
/* Writes both copies, one after the other; label_done (if set) when they are durable. */
void sds_label_write(struct sds_store *s);
/* store_pedigree.c. Return: @op waits, and begins again later. */
bool sds_pedigree_holds(struct sds_store *s, struct sds_store_op *op);

static inline bool sds_op_changes(const struct sds_store_op *op)
{
	return op->kind != SDS_STORE_READ && op->kind != SDS_STORE_FLUSH &&
	       op->kind != SDS_STORE_EVIDENCE;
}

/* What the cache held may be gone. The MDM hears that the device failed, unless this process dies
 * before: then the next opening has to look like one after a loss of power. */
void sds_label_cache_lost(struct sds_store *s);
/* The label that counts of two copies as read. Return: as sds_store_probe(). */
int sds_label_choose(const uint8_t *a, int a_result, const uint8_t *b, int b_result,
		     struct sds_label_full *ret_label);
/* As sds_store_format(), with the geometry of a test. */
void sds_store_format_params(struct ash_port *port, struct ash_disk *disk,
			     const struct sds_label *label, const struct sds_format_params *params,
			     void (*done)(void *arg, int result), void *arg);

/* store_recover.c */
void sds_recovery_free(struct sds_recovery *r);
#endif
