/* SPDX-License-Identifier: MIT */
/* The jobs that move data between layers, interrupted at any step on either replica of a pair. */
#ifndef ASHLAR_TESTS_UNIT_SDS_LAYER_JOBS_H
#define ASHLAR_TESTS_UNIT_SDS_LAYER_JOBS_H

#include "tests/unit/sds/outage.h"

#define STEPS_MAX 8
#define HIT 1 /* the block that is moved and damaged */
#define OLD 'a'
#define NEW 'b'
#define FAILED '!'

enum damage { GARBAGE, READ_ERROR, HOT_GARBAGE, HOT_ZEROS, DAMAGES };

struct job {
	void (*prepare)(struct pair *p); /* leaves NEW in the block */
	void (*run)(struct pair *p);
	struct ash_hdr step[STEPS_MAX];
	unsigned steps;
};

void source_over_nothing(struct pair *p);
void source_over_data(struct pair *p);
void source_over_stub(struct pair *p);
void sealed_source(struct pair *p);
void before_seal(struct pair *p);
void before_reseal(struct pair *p);
void before_fold(struct pair *p);
void merge(struct pair *p);
void commit(struct pair *p);
void unseal(struct pair *p);

struct pair *start(void (*prepare)(struct pair *p));
void stop(void *p);
/* Runs the job once, to learn the changes that it replicates. */
void record(struct job *job);
/* @done: how many of those the primary and the other replica have applied. */
bool crash_can_leave(const struct job *job, const unsigned done[2]);
struct pair *interrupt_job(const struct job *job, const unsigned done[2]);

/* These concern the block HIT. */
uint8_t state_in(const struct side *x, uint64_t layer);
void damage(struct side *x, uint64_t layer, enum damage how);
char letter(uint8_t byte);
char client_reads(struct pair *p);
char replica_reads(const struct pair *p, struct side *x);

/* cmocka tests whose state is a struct job. */
// clang-format off
#define JOB_TEST(test, job_fn, from) \
	{#test "_" #job_fn "_" #from, test, NULL, NULL, \
	 &(struct job){.prepare = (from), .run = (job_fn)}}
#define EACH_JOB(test) \
	JOB_TEST(test, merge, source_over_nothing), \
	JOB_TEST(test, merge, source_over_data), \
	JOB_TEST(test, merge, source_over_stub), \
	JOB_TEST(test, merge, sealed_source), \
	JOB_TEST(test, commit, before_seal), \
	JOB_TEST(test, commit, before_reseal), \
	JOB_TEST(test, commit, before_fold), \
	JOB_TEST(test, unseal, sealed_source)
// clang-format on

#endif
