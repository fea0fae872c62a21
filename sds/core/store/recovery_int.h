/* SPDX-License-Identifier: MIT */
/* Device store: the state of an opening, shared by store_recover.c, _replay.c and _salvage.c. */
#ifndef ASHLAR_SDS_CORE_STORE_RECOVERY_INT_H
#define ASHLAR_SDS_CORE_STORE_RECOVERY_INT_H

#include "sds/core/store/store_int.h"

/* Blocks of an extent whose unsealed first write may be missing. */
struct sds_pend {
	struct sds_pend *next;
	uint32_t ext;
	uint64_t mask[SDS_BITMAP_WORDS];
	uint32_t crc[ASH_CHUNK_BLOCKS];
	uint8_t before[ASH_CHUNK_BLOCKS];
};

/* See small_recover.c. */
struct sds_small_recovery {
	struct sds_cell_pend *pends; /* oldest first */
	struct sds_claimant *heads;  /* that have yet to claim their cells */
	size_t pend_count, head_count, head_room;
	uint64_t parts;
	uint32_t buffered; /* 1 + the extent that is in sds_recovery.buf; 0 = none */
	uint8_t tries;	   /* failed reads for the newest of @pends */
	bool sorted;
};

struct sds_recovery {
	struct sds_store *store;
	uint8_t boot_id[16];
	void (*done)(void *arg, int result, struct sds_store *store);
	void *arg;
	struct sds_io io;
	struct sds_jwait wait;
	uint8_t *buf; /* for an extent, or the largest shard */
	uint64_t at, bytes;
	uint64_t singly; /* what lies before this is read, or written, block by block */
	int label_result;
	struct sds_pend **pend;		 /* per extent */
	struct sds_pend *pends, *verify; /* all of them; the one being verified */
	uint32_t *hot;			 /* per extent: the regions in the activity log */
	uint64_t *zoned;		 /* bitmap of the extents in open zones */
	uint32_t first_entry;		 /* of the table being read */
	uint64_t next_seq, fw_last, sealed;
	uint32_t digest;	      /* of the last block that was replayed */
	struct ash_pedigree pedigree; /* of this open */
	uint64_t probed_incarnation;  /* see sds_store_follow() */
	uint64_t opening;	      /* the incarnation that wrote it; 0 = the format */
	uint64_t not_counted;	      /* no block from there to next_seq did */
	bool begun;		      /* the journal has its first block */
	uint64_t tail, durable;	      /* of the journal that was replayed */
	uint64_t counted;	      /* so many blocks from its tail on */
	uint64_t carried;  /* its first block with entries of worn table blocks; 0 = none */
	uint32_t carry;	   /* table block whose entries are next, */
	unsigned carry_at; /* and from which on */
	uint32_t block;	   /* of the table, to be written back */
	unsigned first, count, rolled_back, unverified, skipped;
	uint64_t *lost; /* bitmap: places of the journal that cannot be read, or written */
	bool any_lost, single;
	uint32_t unreadable;  /* table blocks */
	uint32_t left, slice; /* entries not yet indexed; how many in one turn */
	bool salvage;
	bool journal_incomplete; /* in a salvage: the tables may be newer than what is left of it */
	uint32_t missing;	 /* journal blocks that the replay has passed so far */
	uint32_t *named; /* per extent: 1 + @missing at the last record that names its owner */
	struct {
		uint32_t ext;
		unsigned block, count;		/* being read */
		uint32_t crc[ASH_CHUNK_BLOCKS]; /* 0: none */
		uint32_t journalled[ASH_CHUNK_BLOCKS];
		struct sds_csum page; /* in a salvage: as it is to be on the disk */
		bool page_changed;
		uint64_t bad_blocks;
		uint32_t shard, run; /* being read */
		void (*done)(struct sds_store *s, int result);
	} check; /* store_salvage.c, store_boundary.c, store_audit.c */
	struct {
		bool has_marker;
		bool probed;
		bool reached_data;		    /* a cold chunk has failed its checksums */
		bool ended;			    /* before the blocks that follow */
		bool reads_zeros;		    /* the lost marker does */
		bool accepted;			    /* what a discard may have hit is marked bad */
		uint64_t unknown[SDS_BITMAP_WORDS]; /* blocks of check.ext without a checksum */
	} boundary;
	struct {
		uint8_t *block;
		void (*done)(struct sds_store *s);
	} hidden; /* store_hidden.c */
	struct sds_small_recovery small;
	void (*go_on)(struct sds_store *s); /* in a turn of its own; NULL = waits for the disk */
};

/* Journal block @seq as it was read from the ring, or NULL if that does not have it. */
const uint8_t *sds_ring_block(const struct sds_store *s, uint64_t seq, struct sds_jhdr *ret_hdr);
/* Is the place of journal block @seq one of those? */
bool sds_journal_lost(const struct sds_store *s, const struct sds_recovery *r, uint64_t seq);

/* The entry's bit in sds_tblock.damaged and .replayed. */
static inline uint32_t sds_entry_bit(uint32_t ext)
{
	return 1U << ext % SDS_ENTRIES_PER_BLOCK;
}

/* Stores an entry from the disk, which has been covered. Return: 0, -EBADMSG or -ENOMEM. */
int sds_entry_load(struct sds_store *s, uint32_t ext, const struct sds_entry *entry);
/* Takes the changes that recovery has made to a table block into the digest. */
void sds_digest_update_block(struct sds_store *s, uint32_t block);
/* Whether the tables, after the replay, are those that the journal has recorded. */
bool sds_digest_matches(struct sds_store *s, const struct sds_recovery *r);
/* After that, if the journal has no digest. -EBADMSG: the tables provably lack a change. */
void sds_audit_tables(struct sds_store *s, void (*done)(struct sds_store *s, int result));
/* Before the shard @ext is indexed, as sds_salvage_entry(). */
void sds_salvage_shard(struct sds_store *s, uint32_t ext);
/* In the replay of a salvage, after each record of an extent. */
void sds_salvage_note_record(struct sds_store *s, const struct sds_jrec *rec);
/* Whether an extent's checksums at this point of that replay may be another chunk's. */
bool sds_salvage_doubts_owner(const struct sds_store *s, uint32_t ext);
/* After the replay: checks the data of all extents, and finds the mark and shard tables. */
void sds_salvage_extents(struct sds_store *s, void (*done)(struct sds_store *s, int result));
/* After indexing: replaces lost tables, and checks the shards. */
void sds_salvage_shards(struct sds_store *s, void (*done)(struct sds_store *s, int result));
/* Before the entry @ext is indexed: resolves its conflicts with a journal that has gaps. */
void sds_salvage_entry(struct sds_store *s, uint32_t ext);
/* After indexing: frees the extent if its chunk is older than an entry of @seq that names it. */
void sds_salvage_yield(struct sds_store *s, uint32_t ext, uint64_t seq);
/* After indexing. -EBADMSG: one discard has destroyed checksum pages and data. */
void sds_boundary_check(struct sds_store *s, void (*done)(struct sds_store *s, int result));
/* Once the outcome of that check is durable. */
void sds_boundary_mark(struct sds_store *s, void (*done)(struct sds_store *s, int result));
/* Tries to rewrite @block, which a cache has supplied, if the disk cannot read it. */
void sds_repair_behind_cache(struct sds_store *s, uint64_t offset, uint8_t *block,
			     void (*done)(struct sds_store *s));
/* Before indexing: store_rollback.c, and then sds_small_verify(). */
void sds_rollback(struct sds_store *s, void (*done)(struct sds_store *s, int result));
/* In the replay: an unsealed SDS_JREC_CELLS. */
int sds_small_replay(struct sds_store *s, const struct sds_jrec *rec);
/* Before indexing: rolls back those whose data is missing. */
void sds_small_verify(struct sds_store *s, void (*done)(struct sds_store *s, int result));
/* While indexing: the head or a part of a small chunk. Return: 0 or -ENOMEM. */
int sds_small_note_entry(struct sds_store *s, uint32_t ext);
/* After indexing: claims the cells of the next r->slice chunks. -EAGAIN: more are left. */
int sds_small_index(struct sds_store *s);
/* store_replay.c: what the journal says about the table; pure but for tracing. */
int sds_replay(struct sds_store *s, struct sds_recovery *r);
/* Marks what was hot, builds index and free list, for the next r->slice of r->left extents. */
int sds_replay_finish(struct sds_store *s, struct sds_recovery *r);

#endif
