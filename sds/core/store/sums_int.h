/* SPDX-License-Identifier: MIT */
/* Device store: checksums in the journal. store_sums.c explains the mechanism. */
#ifndef ASHLAR_SDS_CORE_STORE_SUMS_INT_H
#define ASHLAR_SDS_CORE_STORE_SUMS_INT_H

#include "sds/core/store/pages_int.h"

/* The checksums that recovery found in the journal, until their pages have been written. */
struct sds_recovered_sums {
	uint8_t *ring;
	uint32_t *newest;   /* per extent: the offset in @ring of its newest run; 0 = none */
	uint32_t *page_seq; /* per hot extent: sds_entry_page_seq() before the crash */
	uint32_t extents;   /* that have one */
	uint32_t cursor;    /* the pages of earlier extents have been queued */
};

/* journal.c: adds a run to the block being built. Return: false if the journal has no room. */
bool sds_journal_sums(struct sds_store *s, uint32_t ext, unsigned first, unsigned count,
		      const uint32_t *crc);
/* journal.c: the ring is so full that it takes no checksums until the tail has moved. */
bool sds_journal_is_crowded(const struct sds_store *s);
/* journal.c: records of clients may have to wait until the tail has moved. */
bool sds_journal_is_full(const struct sds_store *s);
/* journal.c: 0 when a checkpoint begins, rising to @scale when the ring is crowded. */
uint32_t sds_journal_crowding(const struct sds_store *s, uint32_t scale);

/* The write @op has completed, and @page has its checksums. */
void sds_sums_append(struct sds_store *s, struct sds_store_op *op, struct sds_page *page);
/* @page is about to be written. Lowers *@oldest_seq (0 = none) to its oldest journalled checksum.
 */
void sds_sums_encoded(struct sds_store *s, struct sds_page *page, uint64_t *oldest_seq);
/* That write has failed, and will be retried. */
void sds_sums_unsaved(struct sds_store *s, struct sds_page *page, uint64_t oldest_seq);
/* Return: all checksums before the checkpoint's target are in their pages, or carried forward. */
bool sds_sums_saved(struct sds_store *s);
/* Recovery: takes the runs of a block of s->recovered.ring, before its records are applied. */
void sds_sums_replay(struct sds_store *s, uint8_t *block, const struct sds_jhdr *hdr);
/* Likewise the checksums of a first write, after its record was applied. Overwrites the record. */
void sds_sums_replay_first(struct sds_store *s, uint8_t *block, const struct sds_jrec *rec);
/* Applies the recovered checksums that are not older than the page on the disk. */
void sds_sums_merge(const struct sds_store *s, struct sds_page *page, uint64_t page_seq);
/* sds_entry_page_seq() of an extent that was hot in the crash, until its page is rewritten. */
void sds_sums_expect_page(struct sds_store *s, uint32_t ext, uint32_t page_seq);
uint32_t sds_sums_page_seq(const struct sds_store *s, uint32_t ext);
void sds_sums_forget(struct sds_store *s, uint32_t ext);
void sds_sums_save_recovered(struct sds_store *s);
/* Every page with recovered checksums has been queued for writing. */
bool sds_sums_are_saved(const struct sds_store *s);
void sds_sums_pulse(struct sds_store *s);
void sds_sums_done(struct sds_store *s);

#endif
