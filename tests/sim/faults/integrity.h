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

/* Servers crash after writes and recover. Later all lose power, and one disk is corrupted. */
void integrity_rot_after_crash(const struct integrity *t);
/* One disk loses its checksum pages and is corrupted, while its mirrors stay up. */
void integrity_rot_without_checksums(const struct integrity *t);
/* All servers stop or crash after writes, and one block of any structure of one disk is damaged. */
void integrity_damage_in_outage(const struct integrity *t);
/* A server starts from an image of its disks that lacks later writes; then the real ones return. */
void integrity_rollback(const struct integrity *t);
/* A disk without a write-back cache is reverted while open, and accepted later. */
void integrity_revert_while_open(const struct integrity *t);

#endif
