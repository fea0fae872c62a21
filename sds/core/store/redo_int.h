/* SPDX-License-Identifier: MIT */
/* The store's side of redo.h. */
#ifndef ASHLAR_SDS_CORE_STORE_REDO_INT_H
#define ASHLAR_SDS_CORE_STORE_REDO_INT_H

#include "common/base/htab.h"
#include "sds/core/store/store.h"

struct sds_redos {
	struct sds_redo_floor *floor; /* of each group that has changed since the open */
	uint32_t count, room;
	struct ash_htab index; /* position in @floor + 1 */
	uint64_t changes;      /* orders the groups by their last change */
	uint64_t dump_seq;     /* the journal block from which on all floors are due again */
	uint32_t due;	       /* floors that are to be journalled */
	struct ash_htab histories;
	uint64_t incarnation; /* that wrote those */
};

/* Appends the operation's redo record to the journal block that has its last other record. */
void sds_redo_record(struct sds_store *s, struct sds_store_op *op);
/* The same for a completed overwrite, which has no other record than its checksums. */
void sds_redo_overwritten(struct sds_store *s, const struct sds_store_op *op, uint32_t ext);
/* Whether an overwrite in an extent needs the record of a first write. */
bool sds_redo_needs_record(const struct sds_store *s, const struct sds_store_op *op);
/* Whether a completed write must not end before sds_redo_await_anchor() has ended it. */
bool sds_redo_needs_anchor(const struct sds_store *s, struct sds_store_op *op);
void sds_redo_await_anchor(struct sds_store *s, struct sds_store_op *op);
/* Journals the floors that are due. */
void sds_redo_run(struct sds_store *s);
/* Collects the histories from the ring, up to the block @last. Return: 0 or -ENOMEM. */
int sds_redo_recover(struct sds_store *s, uint64_t last);
void sds_redo_done(struct sds_store *s);

#endif
