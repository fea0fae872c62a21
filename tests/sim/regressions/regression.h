/* SPDX-License-Identifier: MIT */
/*
 * Regression scenarios (--regression). Each fixes the cluster's shape and the order of commands and
 * faults that lead to a former bug; the seed only varies the timing. A seed has reached the
 * scenario's subject when all of its coverage marks have been hit (common/base/coverage.h).
 */
#ifndef ASHLAR_TESTS_SIM_REGRESSION_H
#define ASHLAR_TESTS_SIM_REGRESSION_H

#include "tests/sim/faults/faults.h"

#define REGRESSION_MARKS 3

struct capacity;
struct integrity;

/* An ordinary run, with its load and checks, but without random faults. */
struct loaded_cluster {
	struct sim_cluster *c;
	struct load *load;
	struct checks *checks;
	struct faults *faults;
	const struct integrity *integrity;
};

struct regression {
	const char *name;
	const char *marks[REGRESSION_MARKS];
	struct sim_shape shape; /* see regression_shape() */
	/* Either a capacity run, whose optional preparation must not reach the subject, */
	void (*prepare)(struct capacity *k);
	void (*provoke)(struct capacity *k);
	/* or faults under load. */
	void (*inject)(const struct loaded_cluster *x);
};

/* Each ends with an entry without a name. */
extern const struct regression regressions_of_mirrors[], regressions_of_sealing[],
	regressions_of_migration[], regressions_under_load[], regressions_of_pauses[],
	regressions_of_descent[], regressions_of_write_minimum[], regressions_of_retention[],
	regressions_of_sweeps[], regressions_of_opens[];

/* NULL beyond the last, or for an unknown name. */
const struct regression *regression_at(unsigned index);
const struct regression *regression_find(const char *name);
/* Fields that are 0 get the smallest cluster's values, with a fault set for each SDS. */
struct sim_shape regression_shape(const struct regression *r);

/* Counts the hits of @r's marks from zero. One scenario at a time in a process. */
void regression_begin(const struct regression *r);
uint64_t regression_hits(const char *mark);
/* The first mark without a hit, or NULL. */
const char *regression_missing_mark(void);

/* As capacity_run(). */
void regression_run_capacity(struct sim_world *w, const struct regression *r, bool provoked);

#endif
