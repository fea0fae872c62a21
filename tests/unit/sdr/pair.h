/* SPDX-License-Identifier: MIT */
/* The fixture of two sites: a replicates its volume "v" to b in group "g". */
#ifndef ASHLAR_TESTS_UNIT_SDR_PAIR_H
#define ASHLAR_TESTS_UNIT_SDR_PAIR_H

#include "tests/unit/sdr/site.h"

#define TEST(function) cmocka_unit_test_setup_teardown(function, set_up, tear_down)

extern struct site sites[2], *const a, *const b;
extern uint64_t first; /* the member that every test starts with, in a */

Pb__CmdReplication empty(void);
int forced(struct site *s, Pb__ReplicationOp op, uint64_t point);
int change_member(struct site *s, Pb__ReplicationOp op, uint64_t volume, uint64_t remote);
int set(struct site *s, uint32_t keep, Pb__Toggle paused);
int switch_over(struct site *s);
int claim(struct site *s);
void sync_from(struct site *s);
uint64_t named(const struct site *s, const char *name);
uint64_t value(const struct site *s, const char *name);
void put(struct site *s, const char *name, uint64_t number);
bool is_source(const struct site *s);
void assert_replicates(struct site *source);
int set_up(void **state);
int tear_down(void **state);
/* Restores the MDM state: the groups are those of @backup, and the volumes stay as they are. */
void restore(struct site *s, const Pb__Replication *backup);

#endif
