/* SPDX-License-Identifier: MIT */
/* The only source of FACT_CURRENT, with which a replica that is not in sync can win a verdict. */
#ifndef ASHLAR_SDS_CORE_PG_CURRENT_H
#define ASHLAR_SDS_CORE_PG_CURRENT_H

#include "sds/core/base/verdict.h"
#include "sds/core/pg/witness.h"

/* In a witness's reply to READ_COPY: a write may have been in flight there. Since 0.7.0. */
#define COPY_F_DIRTY ASH_F_MORE

struct sds_store;

/* The other replica of a struct block_case. Each job sets the member that it needs. */
struct other_replica {
	uint64_t witness; /* its device, for SOURCE_WITNESS */
	bool is_dirty;	  /* its reply has COPY_F_DIRTY */
	unsigned index;	  /* in the row, for a read's SOURCE_STALE */
	/* For the target of a resync, whose steps can outlive the primary role: */
	uint64_t left_gen;
	const struct sds_store *source;
};

/* FACT_CURRENT if it holds for the first block of @block at the primary @pg, else 0. */
unsigned current_fact(const struct sds_pg *pg, const struct block_case *c,
		      struct other_replica other, struct sds_block_run block);
/* The primary @pg, which has witnesses, is sending these blocks to a client. */
void current_note_read(struct sds_pg *pg, struct sds_block_run run);
/* At a witness: whether its reply about these blocks gets COPY_F_DIRTY. */
bool current_is_dirty(const struct sds_store *store, struct sds_block_run run);

#endif
