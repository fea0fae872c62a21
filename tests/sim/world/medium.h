/* SPDX-License-Identifier: MIT */
/* What a simulated disk holds: on the medium, and in its volatile cache. */
#ifndef ASHLAR_TESTS_SIM_MEDIUM_H
#define ASHLAR_TESTS_SIM_MEDIUM_H

#include "tests/sim/world/world.h"

#define SIM_PAGE 4096u

/* Whether it is one repeated byte. Such pages fill whole disks in a capacity run. */
bool sim_page_is_uniform(const uint8_t page[SIM_PAGE]);

struct medium_group;
struct medium_record;
struct medium_page;
struct medium_slab;

struct sim_medium {
	struct sim_world *w;
	bool write_back;
	struct medium_group **groups;
	uint64_t group_count;
	uint64_t seq; /* of the last completed write; the owner counts */
	struct medium_record *oldest, **newest, *free_records;
	unsigned volatile_count;
	unsigned flips;			       /* bits flipped so far, in all pages */
	uint64_t replaced_first, replaced_end; /* pages that faults/damage.c has overwritten */
	struct medium_page *free_pages;
	struct medium_slab *slabs;
};

void medium_init(struct sim_medium *m, struct sim_world *w, uint64_t bytes, bool write_back);
void medium_done(struct sim_medium *m);

/* A completed write of one page, part of write number m->seq. @fua: durable at once. */
void medium_write(struct sim_medium *m, uint64_t index, const uint8_t *data, bool fua);
/* Zeros where nothing was written. False: one of the pages cannot be read. */
bool medium_read(const struct sim_medium *m, uint64_t index, uint64_t pages, uint8_t *to);
/* A discarded page holds anything: here zeros, at once and durably, unless it is bad or worn. */
void medium_discard(struct sim_medium *m, uint64_t index);
bool medium_was_written(const struct sim_medium *m, uint64_t index);
/* All writes up to number @seq are durable. */
void medium_flush(struct sim_medium *m, uint64_t seq);

/* A write of a page that was in flight when the power went: each sector is old or new. */
void medium_tear(struct sim_medium *m, uint64_t index, const uint8_t *data);
/* The cache is gone but for what it had written back, in whatever order. Return: records lost. */
unsigned medium_lose_cache(struct sim_medium *m);

/* A random written page that @wanted likes; UINT64_MAX if none was found. */
uint64_t medium_pick(struct sim_medium *m, bool (*wanted)(void *arg, const uint8_t page[SIM_PAGE]),
		     void *arg);
void medium_rot(struct sim_medium *m, uint64_t index);	 /* flips one bit */
void medium_spoil(struct sim_medium *m, uint64_t index); /* unreadable until overwritten */
/* As medium_rot(), but it can be taken back in sectors that were not overwritten since. */
struct medium_flip {
	uint64_t index;
	unsigned at;
	uint8_t mask, sector[2][512]; /* as corrupted: in the cache, on the medium */
};
void medium_flip(struct sim_medium *m, uint64_t index, struct medium_flip *ret_flip);
void medium_unflip(struct sim_medium *m, const struct medium_flip *flip);
/* Makes the empty medium @to, of the same size, an image of @from with its cache. */
void medium_copy(struct sim_medium *to, const struct sim_medium *from);
/* Neither may have a write in flight. */
void medium_swap(struct sim_medium *a, struct sim_medium *b);
/* Can be read, and never written again. Is one of them like that? */
void medium_wear(struct sim_medium *m, uint64_t index);
void medium_end_wear(struct sim_medium *m);
bool medium_is_worn(const struct sim_medium *m, uint64_t index, uint64_t pages);

#endif
