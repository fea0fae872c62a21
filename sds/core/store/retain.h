/* SPDX-License-Identifier: MIT */
/* Device store: what waits for the label to cover the journal. store_retain.c explains why. */
#ifndef ASHLAR_SDS_CORE_STORE_RETAIN_H
#define ASHLAR_SDS_CORE_STORE_RETAIN_H

#include <stdint.h>

struct sds_store;
struct sds_store_op;

/*
 * A queue in the order of the free records, linked through the store's @chain, which an extent
 * outside the index does not use. Each extent is pinned, and counts as pending.
 */
struct sds_retained {
	uint32_t first, last, count;
};

/* Within the store: the free record of @ext is durable, and its operation still pins it. */
void sds_retain(struct sds_store *s, uint32_t ext);
/* Ends @op once a label covers all records and checksums so far. */
void sds_await_label(struct sds_store *s, struct sds_store_op *op);
void sds_retain_run(struct sds_store *s);

#endif
