/* SPDX-License-Identifier: MIT */
/* Parts of the crash-point test: store_crash.c drives, _work.c loads, _check.c compares. */
#ifndef ASHLAR_TESTS_UNIT_SDS_STORE_CRASH_H
#define ASHLAR_TESTS_UNIT_SDS_STORE_CRASH_H

#include "tests/unit/sds/store_model.h"
#include "tests/unit/sds/store_rig.h"

#define EXTENTS 11u
#define EXTENTS_MANY 75u   /* in three blocks of the table */
#define EXTENTS_SEALED 22u /* too few for all chunks and shards */
#define DISK_BYTES ((4u << 20) + (EXTENTS_MANY << 20))
#define INFLIGHT 48u
#define POINTS_PER_SEED 60u

struct flight {
	struct sds_store_op op; /* first */
	struct crash *t;
	uint8_t *data;
	uint32_t crc[ASH_CHUNK_BLOCKS];
	uint8_t state[ASH_CHUNK_BLOCKS];
	unsigned place, first, count; /* blocks of the model */
	uint32_t ver;
	uint64_t mark;
	uint32_t was_data; /* bit per block: had data when this began */
	bool used;
	uint64_t begun; /* by the clock of the model */
};

/* FORCED: a write of data that is forced to the medium fails for what the cache held. */
enum fault { FAULT_NONE, FAULT_DATA, FAULT_READ, FAULT_META, FAULT_FLUSH, FAULT_FORCED, FAULTS };

struct counts {
	uint64_t failed_data, failed_store, kills, points, ops, reads, inflight, changed, torn,
		second, closes, rots, nospace;
	uint64_t unknown, checkpoints, evictions, lost_pages, unreadable, worn, open_failed,
		unverified, carried, equal, masks;
	uint64_t cuts_leading, cuts_sealed_by_fua, zoned_writes, cuts_with_lazy_records;
	bool with_cache, with_seal, with_small, with_carry;
	uint64_t cuts_carrying, cuts_after_carry, verified_by_carry;
	uint64_t small_writes, small_overwrites, wide, grown, shrunk, moved_cells, cuts_moving;
	uint64_t stubs, strips, shard_puts, shard_frees, shard_drops, split_shards, compacted,
		cuts_compacting;
	uint64_t cuts_dirty, cuts_removing, cuts_binding, cache_hits, ssd_faults;
	uint64_t cuts_saving, kept_lines, missing_lines, outdated_lists, uncertain_lists;
};

struct crash {
	struct rig r;
	struct model m;
	struct flight f[INFLIGHT];
	unsigned inflight, depth, places, first_place;
	enum fault fault;
	unsigned fault_in; /* operations from now */
	bool fault_hit;
	bool opening;
	bool cache_lost; /* and the store has yet to hear of it */
	struct sds_geo geo;
	uint64_t worn;	 /* metadata is not written there any more; 0 = it is */
	bool worn_blind; /* nor can it be read */
	uint64_t blind;	 /* not readable while the store was opened; 0 = all is */
	unsigned weight_write, weight_clear; /* of this cycle */
	uint8_t policy;			     /* enum sds_small_policy, of this cycle */
	bool commits;			     /* in this cycle, nearly all writes have FUA */
	bool overwrites;		     /* it rewrites few blocks of all chunks */
	bool scattered; /* few of them, among records that leave checksums alone */
	bool stamping, small_blocks, small_cache, masks;
	struct sds_chunk_info stamp_list[4];
	unsigned stamp_count;
	uint64_t stamp_gen, stamp_birth[4];
	uint32_t equal_mark;
	enum sds_dcache_mode cache_mode;
	unsigned ssd_fault_in;
	struct {
		uint8_t *image;			/* of the SSD, after an earlier stop */
		uint8_t label[ASH_BLOCK_BYTES]; /* from before the SSD was absent */
		bool ssd_absent;		/* in this cycle */
		bool lossy, lost_writes;	/* the SSD may lose flushed writes; it has */
	} warm;
	struct crash_stubs *stubs; /* these two with --seal */
	struct crash_shards *shards;
	bool sealing; /* their workloads have begun */
	/* With --carry: each block's last change, if that was a write with a journalled checksum.
	 */
	struct journalled_write {
		uint32_t ver;
		uint64_t sums_seq; /* 0 = none */
		bool only_carried; /* at the cut, only a carried run had that checksum */
	} journalled[MODEL_PLACES][MODEL_BLOCKS];
	uint64_t page_offset[MODEL_PLACES]; /* at the cut; 0 = none */
	bool check_pending;		    /* further cuts interrupt the recovery from that one */
	uint64_t ops;
	struct counts *n; /* of all seeds, so no decision may depend on it */
};

static inline uint64_t below(struct crash *t, uint64_t n)
{
	return ash_prng_below(&t->r.w.rng, n);
}

/* One step of the workload: perhaps something is begun, and the world moves on. */
void crash_workload_step(struct crash *t);
/* Chooses whether, and which, operation of the disk fails in this cycle. */
void crash_plan_fault(struct crash *t);
/* The same for the next opening, which may fail for it. */
void crash_plan_open_fault(struct crash *t);
/* Only what is worn fails, until the next plan. */
void crash_keep_worn(struct crash *t);
/* What was worn is so no longer, but for a place in the table, perhaps. */
void crash_renew(struct crash *t);
/* The chunk, with promises that were for another extent forgotten. */
struct model_chunk *crash_promised(struct crash *t, unsigned place);
/* A zero mark reads like an inherited block, but only the latter shows a snapshot's data. */
static inline void crash_note_mark(uint8_t state, uint32_t ver[8])
{
	for (unsigned s = 0; s < 8 && state == ASH_BLK_ZERO && !ver[s]; s++)
		ver[s] = MODEL_ZERO;
}
/* Reads everything and compares; @twice: it must be what was read before. */
void crash_check_all(struct crash *t, bool twice);
void crash_rot_one(struct crash *t);
/* With --cache: before each cycle, before each step, and before each cut. */
void crash_cache_plan(struct crash *t);
void crash_cache_step(struct crash *t);
void crash_cache_note_cut(struct crash *t);
void crash_warm_init(struct crash *t);
/* Steps a close until the cache lists its clean lines, or the close is over. */
void crash_warm_reach_saving(struct crash *t);
/* Before an opening. @closed: the store was closed, and not cut off. */
void crash_warm_between(struct crash *t, bool closed);

/* With --carry: before each cut, after it, and after the next open. */
void crash_carry_note_cut(struct crash *t);
void crash_carry_note_torn_pages(struct crash *t);
void crash_carry_check(struct crash *t);
/* After a close, or an open that may have replaced the journal but has not completed. */
void crash_carry_forget(struct crash *t);

/* With --small. The policy of the store, whose argument is the test. */
enum sds_small_policy crash_small_policy(void *arg, uint64_t node, uint64_t chunk);
uint64_t crash_lineage(void *arg, uint64_t node);
/* Whether the block has data, and where. */
bool crash_data_offset(const struct crash *t, unsigned place, unsigned i, uint64_t *ret_offset);

/* With --seal. Their layers come after those of the model. Each check follows an opening. */
#define CRASH_SEAL_LAYER 1000U
struct crash_stubs *crash_stubs_new(void);
void crash_stubs_free(struct crash_stubs *stubs);
void crash_stubs_step(struct crash *t);
void crash_stubs_check(struct crash *t);
struct crash_shards *crash_shards_new(void);
void crash_shards_free(struct crash_shards *shards);
void crash_shards_step(struct crash *t);
void crash_shards_check(struct crash *t);

#endif
