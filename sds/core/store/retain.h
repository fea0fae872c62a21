/* SPDX-License-Identifier: MIT */
/* Device store: what waits for the label to cover the journal. store_retain.c explains why. */
#ifndef ASHLAR_SDS_CORE_STORE_RETAIN_H
#define ASHLAR_SDS_CORE_STORE_RETAIN_H

#include <stdbool.h>
#include <stdint.h>

struct sds_store;
struct sds_store_op;

/*
 * A queue in the order of the free records, linked through the store's @chain, which an extent
 * outside the index does not use. Each extent is pinned, and counts as pending.
 */
struct sds_retained {
	uint32_t first, last, count;
	uint64_t labelled_seq; /* the journal block that the last complete label names */
	uint64_t emptied_seq;  /* the journal block in which a node last lost all its chunks */
};

static inline bool sds_retain_is_idle(const struct sds_retained *r, uint64_t labelled_seq)
{
	return !r->count && r->labelled_seq == labelled_seq && r->emptied_seq <= labelled_seq;
}

/* Whether an open would notice the loss of any record that has emptied a node. */
bool sds_store_emptied_for_good(const struct sds_store *store);
/* The age of the oldest completed change that no durable label covers; 0 if there is none. */
uint64_t sds_store_label_lag_ns(const struct sds_store *store);

/* Within the store: the free record of @ext is durable, and its operation still pins it. */
void sds_retain(struct sds_store *s, uint32_t ext);
/* Ends @op once a label covers all records and checksums so far. */
void sds_await_label(struct sds_store *s, struct sds_store_op *op);
/* Whether an open would notice the loss of the journal block @seq. */
bool sds_label_covers(const struct sds_store *s, uint64_t seq);
/* Whether space that waits for the label is needed now. */
bool sds_space_is_short(const struct sds_store *s);
void sds_retain_run(struct sds_store *s);

#endif
