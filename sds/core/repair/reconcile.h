/* SPDX-License-Identifier: MIT */
/*
 * Reconciliation after a failover that leaves several replicas in sync. They can differ in the
 * writes that were in flight. Before the new primary serves, it compares its change log with each
 * secondary's and rewrites the ranges that not both have applied.
 */
#ifndef ASHLAR_SDS_CORE_REPAIR_RECONCILE_H
#define ASHLAR_SDS_CORE_REPAIR_RECONCILE_H

#include "sds/core/op/op.h"

#define RECONCILES_MAX 64U /* PGs at a time */

struct sds_reconcile {
	struct sds *s;
	struct sds_pg *pg; /* NULL: unused */
	uint64_t gen;	   /* any newer generation starts the job again */
	uint8_t replica;   /* whose log is fetched next */
	struct sds_preq preq;
	uint64_t asked_ns;
	struct sds_change_log ranges; /* to rewrite; the last one first */
	struct sds_op *op;	      /* rewrites the first @blocks of that range */
	uint16_t blocks;
	uint32_t rewritten; /* blocks */
	bool kick;	    /* to be looked at in this turn */
};

struct sds_reconciles {
	struct sds_reconcile job[RECONCILES_MAX];
	unsigned running;
};

void reconcile_init(struct sds *s);
void reconcile_turn(struct sds *s);
void reconcile_tick(struct sds *s, uint64_t now);
void reconcile_free_all(struct sds *s);
/* A new primary asks for our change log. */
void reconcile_message(struct sds_session *ses, struct ash_msg *msg);

#endif
