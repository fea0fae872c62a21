/* SPDX-License-Identifier: MIT */
/*
 * Decides which version of a block wins, for read repair, resync and scrub. The callers gather the
 * facts and carry out the verdict. docs/internals/block-verdicts.md prints the rules.
 */
#ifndef ASHLAR_SDS_CORE_BASE_VERDICT_H
#define ASHLAR_SDS_CORE_BASE_VERDICT_H

#include <stdbool.h>

enum block_job { FOR_READ_REPAIR, FOR_OTHER_LAYERS, FOR_RESYNC, FOR_SCRUB, BLOCK_JOBS };

/* The values of the next three types are bits, so that a rule can name a set of them. */
enum block_condition {
	BLOCK_ABSENT = 1 << 0,	   /* the layer inherits it */
	BLOCK_VERIFIED = 1 << 1,   /* matches a trusted checksum, or is a zero mark */
	BLOCK_UNVERIFIED = 1 << 2, /* readable, without a trusted checksum */
	BLOCK_CORRUPT = 1 << 3,	   /* fails its checksum or cannot be read; the checksum is known */
	BLOCK_UNREADABLE = 1 << 4, /* neither data nor a checksum */
	BLOCK_BAD = 1 << 5,	   /* marked bad */
};
#define BLOCK_CONDITIONS 6

/* Where the other version is. */
enum block_source {
	SOURCE_IN_SYNC = 1 << 0,
	SOURCE_WITNESS = 1 << 1,
	SOURCE_STALE = 1 << 2,
	SOURCE_OWN = 1 << 3, /* another layer of the primary */
};
#define BLOCK_SOURCES 4

enum block_fact {
	/* Both have the same contents. */
	FACT_EQUAL = 1 << 0,
	/* One side's data matches the checksum that the other, corrupt side has stored. */
	FACT_CHECKSUM = 1 << 1,
	/* The other version matches the last checksum that the primary had before its crash. */
	FACT_OLD_CHECKSUM = 1 << 2,
	/* A second witness has the other version too. */
	FACT_SECONDED = 1 << 3,
	/* The other replica has missed no acknowledged change of the block, and no client has seen
	 * a version of it that may differ. */
	FACT_CURRENT = 1 << 4,
	/* Neither replica has changed the chunk; the resync only looks for damage. */
	FACT_CLEAN = 1 << 5,
	/* The primary's stub has the block. */
	FACT_SEALED = 1 << 6,
	/* The witness lacks the block in its layer, and read it as the other version at the outage.
	 */
	FACT_EXPOSED = 1 << 7,
	/* Without the block, the primary reads as the witness did at the outage. */
	FACT_SAME_BENEATH = 1 << 8,
	/* A resync or the pruning of a fork may have erased what the witness read instead. */
	FACT_ERASED = 1 << 9,
	/* The other version has won the vote of the replicas in sync. */
	FACT_ELECTED = 1 << 10,
};
#define BLOCK_FACTS 11

struct block_case {
	enum block_job job;
	enum block_condition own,
		other; /* the primary's version, and the one it is compared with */
	enum block_source source;
	unsigned facts;
};

enum block_action {
	VERDICT_KEEP,	 /* neither side changes */
	VERDICT_CONFIRM, /* the primary's version gets a trusted checksum */
	VERDICT_TAKE,	 /* the other version replaces the primary's */
	VERDICT_SEND,	 /* the primary's version replaces the other */
	VERDICT_DROP,	 /* the primary discards its block, which exposes what lies beneath */
	VERDICT_NEXT,	 /* undecided: the next source is asked */
	VERDICT_DOUBT,	 /* the same, and the read fails unless one of them decides */
	VERDICT_SEARCH,	 /* that witness's other layers decide */
	VERDICT_WAIT,	 /* the comparison is repeated later */
	VERDICT_LOSE,	 /* the block is marked bad */
};

struct block_verdict {
	enum block_action action;
	bool report; /* the operator is told that the versions differed */
};

/* Applies to a case that is in all three sets and has all of @facts. An empty set means any. */
struct block_rule {
	unsigned own, other, source, facts;
	struct block_verdict verdict;
};

/* The job's rules, of which the first that applies decides. The last applies to every case. */
const struct block_rule *block_rules(enum block_job job, unsigned *ret_count);
/* Whether the job can meet that case. */
bool block_case_is_valid(struct block_case c);
/* Pure. @c must be valid. */
struct block_verdict block_decide(struct block_case c);

#endif
