/* SPDX-License-Identifier: MIT */
/*
 * Witnesses. After an outage of all in-sync replicas, a PG restarts from one of them. The others
 * have every acknowledged write up to the outage, so they can vouch for the blocks that the primary
 * has not changed since. The primary tracks those changes until a second replica is in sync again.
 *
 * A primary and a witness may differ in writes that were in flight. Either version is correct until
 * a client has read one, so the primary also tracks the blocks that it has served.
 *
 * Any other replica that is not in sync is stale. It can still supply a block that matches the
 * primary's checksum. If the primary went down alone, the replicas that left last before it may
 * also restore blocks that it has not written since (store_evidence.c).
 */
#ifndef ASHLAR_SDS_CORE_PG_WITNESS_H
#define ASHLAR_SDS_CORE_PG_WITNESS_H

#include "common/base/htab.h"
#include "common/map/map.h"

struct sds_pg;

struct sds_witness {
	uint64_t device;
	uint64_t incarnation; /* in which it was in sync, or is being rebuilt */
	bool rebuilding;
	uint64_t silent_ns;  /* how long requests have waited in vain since its last answer */
	uint64_t counted_ns; /* until when that is counted; requests overlap */
};

struct sds_witnesses {
	uint64_t outage_gen;	/* 0: there are none */
	uint64_t last_left_gen; /* of the stale replicas that left last; 0: the outage took several
				 */
	uint64_t restarted_ns;	/* when the PG got its primary */
	bool used_by_clients;	/* since the outage */
	uint8_t overflowed;	/* a bit for each sds_block_history that lacks some reads */
	struct sds_witness of[ASH_ROW_REPLICAS_MAX];
	struct ash_htab blocks; /* bitmaps of 64 blocks */
};

enum sds_block_history {
	WITNESS_BLOCK_CHANGED,
	WITNESS_BLOCK_SERVED,
	WITNESS_BLOCK_READ,	/* verified, and in a region that is clean here */
	WITNESS_BLOCK_FILLED,	/* a resync has sent it to a witness that lacked it */
	WITNESS_BLOCK_REPLACED, /* a resync has replaced or freed a witness's version */
};

/* Blocks of one chunk. */
struct sds_block_run {
	uint64_t node, chunk;
	unsigned first, count;
};

void witness_follow_row(struct sds_pg *pg, const struct ash_row *old);
void witness_forget(struct sds_pg *pg);
/* Servers that go down or return within this time count as one outage. */
uint64_t witness_outage_ns(const struct sds_pg *pg);
/* For a PG that a split or a fork has just made of @from. */
void witness_copy(struct sds_pg *to, const struct sds_pg *from);
/* @to takes the chunks of @from. It keeps its witnesses only if both PGs had the same outage. */
void witness_merge(struct sds_pg *to, const struct sds_pg *from);
/* The witness that the row lists at that index, or NULL. */
struct sds_witness *witness_at(struct sds_pg *pg, unsigned replica);
/* The same if it is open, has lost no write that the primary has kept, and answers. */
struct sds_witness *witness_to_ask(struct sds_pg *pg, unsigned replica);
/* Whether a witness is still down, and may only be slower to start than the primary was. */
bool witness_is_awaited(struct sds_pg *pg);
/* Whether a witness, or the stale replica that left last, may still be starting or is resynced. */
bool witness_is_returning(const struct sds_pg *pg);
/* Whether @incarnation is the device's first since the outage. */
bool witness_restarted_once(const struct sds_pg *pg, uint64_t device, uint64_t incarnation);
/* Whether it is the one in which the device was in sync. */
bool witness_was_in_sync_in(const struct sds_pg *pg, uint64_t device, uint64_t incarnation);
/* Whether the primary stopped cleanly, found no table digest and has served nothing: unproven.c. */
bool witness_may_know_better(const struct sds_pg *pg);
/*
 * The checksum with which the replica at that index may replace an unverified block; 0 = none.
 * That needs a replica which left last before the outage, and a block that nobody has seen since.
 */
uint32_t witness_checksum_for_stale(const struct sds_pg *pg, unsigned replica,
				    struct sds_block_run block);
/* Whether the replica at that index and the block meet those two conditions. */
bool witness_stale_may_replace(const struct sds_pg *pg, unsigned replica,
			       struct sds_block_run block);
/* Whether such a replica is still down, and may only be slower to start than the primary was. */
bool witness_stale_is_awaited(const struct sds_pg *pg, unsigned replica);
/* Whether the replica at that index is not in sync, but was once, and its device is open. */
bool witness_is_stale_source(const struct sds_pg *pg, unsigned replica);
/* It has every acknowledged write and all that clients have read, even if it is no witness. */
bool witness_is_promotable(const struct sds_pg *pg, uint64_t device);
/* Then it can only supply blocks that match the primary's checksums. */
bool witness_may_lack_writes(const struct sds_pg *pg, uint64_t device);
void witness_note_silence(struct sds_pg *pg, uint64_t device, uint64_t asked_ns);
void witness_note_answer(struct sds_pg *pg, uint64_t device);
void witness_note(struct sds_pg *pg, enum sds_block_history what, struct sds_block_run run);
/* For verified blocks. Unlike witness_note(), it never costs the PG its witnesses. */
void witness_note_read(struct sds_pg *pg, enum sds_block_history what, struct sds_block_run run);
/* Whether that has been noted of any block of @run. */
bool witness_noted(const struct sds_pg *pg, enum sds_block_history what, struct sds_block_run run);
/* At the witness or stale replica: its open device of that incarnation that left last, or NULL. */
struct sds_dev *witness_device(const struct sds_pg *pg, uint64_t incarnation);

#endif
