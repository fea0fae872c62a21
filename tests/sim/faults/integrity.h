/* SPDX-License-Identifier: MIT */
/* Disks that change while their server is down. The cluster is at rest before and after each. */
#ifndef ASHLAR_TESTS_SIM_INTEGRITY_H
#define ASHLAR_TESTS_SIM_INTEGRITY_H

#include "tests/sim/checks/checks.h"

struct integrity {
	struct sim_cluster *c;
	struct load *load;
	struct checks *checks;
	void (*settle)(void);	/* runs until everything is in sync and balanced */
	void (*read_all)(void); /* through the clients and the history checker */
};

/* The steps of those below. */
void integrity_pass(const struct integrity *t, uint64_t ns);
void integrity_write_some(const struct integrity *t);
/* They start again by themselves. @only: NULL for all servers. */
void integrity_crash(const struct integrity *t, const struct sim_sds *only, bool power);

enum clone_arrival { CLONE_BESIDE, CLONE_IN_PLACE, CLONE_DURING_RESTART, CLONE_ARRIVALS };

/* clone.c: a server that has run in a copy of the cluster boots in the real one. */
void integrity_clone(const struct integrity *t);
void integrity_clone_arrives(const struct integrity *t, enum clone_arrival arrival);
/* Servers crash after writes and recover. Later all lose power, and one disk is corrupted. */
void integrity_rot_after_crash(const struct integrity *t);
/* One disk loses its checksum pages and is corrupted, while its mirrors stay up. */
void integrity_rot_without_checksums(const struct integrity *t);
/* All servers stop or crash after writes, and one block of any structure of one disk is damaged. */
void integrity_damage_in_outage(const struct integrity *t);
/*
 * All servers crash right after flushed changes, and one disk loses its newest journal block. After
 * a loss of @power, its server may boot long before the others.
 */
void integrity_lose_journal_end(const struct integrity *t, bool power);
/* A server starts from an image of its disks that lacks later writes; then the real ones return. */
void integrity_rollback(const struct integrity *t);
/* A disk without a write-back cache is reverted while open, and accepted later. */
void integrity_revert_while_open(const struct integrity *t);

#endif
