/* SPDX-License-Identifier: MIT */
/*
 * Device store: shards, inside. A shard is named by the number of its entry, from SDS_JREC_SHARD
 * on.
 *
 * A pack is an extent that holds shards. Its entry on the disk is a free one: an opening derives
 * the packs, and their free blocks, from the shards' entries.
 */
#ifndef ASHLAR_SDS_CORE_STORE_SHARDS_INT_H
#define ASHLAR_SDS_CORE_STORE_SHARDS_INT_H

#include "common/base/htab.h"
#include "common/base/list.h"
#include "sds/core/store/sealing/store_seal.h"
#include "sds/core/store/store_format.h"

#define SDS_EXT_PACK (1U << 31)	  /* in memory only */
#define SDS_EXT_SHARED (1U << 30) /* likewise, with that flag: it holds cells, not shards */

/*
 * Lies over the node and chunk of a pack's entry. The entry's `lo` has the blocks that are taken,
 * and its `hi` those whose shard the compactor must move (sds_compact_rescue).
 */
struct sds_pack {
	uint32_t prev, next;
	uint16_t list;	/* its longest hole; 0 if it is retired; or SDS_PACK_VICTIMS */
	uint16_t taken; /* blocks */
};
_Static_assert(sizeof(struct sds_pack) <= offsetof(struct sds_entry, stamp), "it fits");

#define SDS_PACK_VICTIMS ASH_CHUNK_BLOCKS /* the list of those being emptied */
#define SDS_SHARD_MOVE 4U		  /* the compactor's kind of put */
#define SDS_VACATED_MAX 16U		  /* moves that share a label write */

struct sds_compactor {
	struct sds_shard_op op;
	uint8_t *buf;	 /* during a pass */
	uint32_t cursor; /* in the shard tables */
	uint32_t moving; /* the entry of the shard, while @busy */
	uint32_t quota;	 /* packs that may still become victims, */
	uint16_t most;	 /* if no more blocks are taken in them */
	int64_t gain;	 /* of this pass: extents freed, less those taken */
	bool running, busy;
	bool cancelled;	      /* the shard was freed or replaced during its move */
	bool rescue;	      /* a pass is needed, however full the packs are */
	uint64_t await_freed; /* sds_shards.freed at which another pass may gain something */
	uint64_t begun_ns, next_ns, ops;
	uint64_t moved_blocks;
	/* The old places of moved shards. They stay taken until a label covers @vacated_seq. */
	struct sds_run vacated[SDS_VACATED_MAX][2];
	unsigned vacated_count;
	uint64_t vacated_seq;
};

struct sds_shards {
	struct sds_shard *entry;
	uint32_t *chain, *buckets; /* as in struct sds_store, but without SDS_JREC_SHARD */
	uint32_t bucket_count, bucket_mask;
	uint32_t count, damaged;
	uint64_t blocks;			    /* of those shards */
	uint64_t freed;				    /* blocks, since the store was opened */
	struct ash_htab layer_shards, layer_blocks; /* the numbers themselves are the values */
	uint32_t extents;			    /* packs */
	uint64_t taken; /* their blocks; also those of puts in flight, and those awaiting reuse */
	uint32_t list[SDS_PACK_VICTIMS + 1];   /* the first pack of each, or SDS_NONE */
	uint32_t filled[ASH_CHUNK_BLOCKS + 1]; /* packs by their taken blocks */
	struct ash_list puts, reads;	       /* in flight */
	struct sds_compactor compactor;
};

static inline struct sds_shard_key sds_shard_key_of(const struct sds_shard *shard)
{
	return (struct sds_shard_key){shard->layer, shard->chunk, shard->seal, shard->position};
}

/* shard_index.c */
void sds_shards_init(struct sds_store *s);
void sds_shards_done(struct sds_store *s);
/* Return: false if out of memory. */
bool sds_shards_resize(struct sds_store *s, uint32_t capacity);
void sds_shards_cover(struct sds_store *s, uint32_t ext); /* the first entry that was never used */
uint32_t sds_shard_find(const struct sds_store *s, const struct sds_shard_key *key);
uint32_t sds_shard_find_equal(const struct sds_store *s, const struct sds_shard *shard);
void sds_shard_index_add(struct sds_store *s, uint32_t ext);
void sds_shard_index_remove(struct sds_store *s, uint32_t ext);
void sds_shard_set_damaged(struct sds_store *s, struct sds_shard *shard, bool damaged);

/* shard_space.c: first what the shared extents of small chunks use too */
/* @seq: a durable journal block. An entry that was never written would end the extent table. */
void sds_pack_init(struct sds_store *s, uint32_t ext, uint64_t seq);
/* Makes an extent that no entry names a free or retired one. */
void sds_pack_release(struct sds_store *s, uint32_t ext);
/* @lists: the first extent of each list, or SDS_NONE. */
void sds_pack_list_add(struct sds_store *s, uint32_t *lists, uint32_t ext, unsigned list);
void sds_pack_list_remove(struct sds_store *s, uint32_t *lists, uint32_t ext);
/* Steps from *@hole, which has no blocks at first, to the next one. */
bool sds_pack_next_hole(const struct sds_entry *e, struct sds_run *hole);
/* Takes @blocks blocks. Return: 0; -EAGAIN frees are pending; -EBUSY a discard is; -ENOSPC. */
int sds_pack_take(struct sds_store *s, unsigned blocks, bool all, struct sds_run ret_run[2]);
/* Makes the blocks reusable. Return: how many packs became free extents. */
unsigned sds_pack_give(struct sds_store *s, const struct sds_run run[2]);
/* The disk has refused a write to that block: the pack takes no more shards. */
void sds_pack_retire(struct sds_store *s, uint32_t ext, unsigned block);
void sds_pack_set_victim(struct sds_store *s, uint32_t ext, bool victim);
/* Recovery: the blocks of every shard are claimed, and then every pack is linked. */
bool sds_pack_can_claim(const struct sds_store *s, const struct sds_run run[2]);
bool sds_pack_claim(struct sds_store *s, uint32_t shard_ext);
void sds_pack_link(struct sds_store *s, uint32_t ext);
/* Whether the run has one of the blocks in the bitmap. */
bool sds_run_meets(const struct sds_run *run, const uint64_t blocks[SDS_BITMAP_WORDS]);

/* store_shards.c */
void sds_shard_begin(struct sds_store *s, struct sds_store_op *base);

/* shard_compact.c */
void sds_compact_pulse(struct sds_store *s);
void sds_compact_run(struct sds_store *s);
/* The record of a move is durable, and nothing reads the shard's old place any more. */
void sds_compact_vacate(struct sds_store *s, const struct sds_run run[2]);
/* Has the shard that owns the block moved, or else marked as damaged. */
void sds_compact_rescue(struct sds_store *s, uint32_t ext, unsigned block);

#endif
