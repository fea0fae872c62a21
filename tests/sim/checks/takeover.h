/* SPDX-License-Identifier: MIT */
/*
 * Whether a PG's last replica has taken over from those that left, judged from its process and its
 * disks. From then on, their lost caches excuse no lost write.
 */
#ifndef ASHLAR_TESTS_SIM_TAKEOVER_H
#define ASHLAR_TESTS_SIM_TAKEOVER_H

#include "tests/sim/cluster/cluster.h"

struct takeover {
	uint64_t gen; /* the newest of the PG that the replica must have acted on */
	/* When it was first seen idle with a newer one. */
	uint64_t idle_gen, idle_ns, device, incarnation;
};

/* Call it often while @row has one replica in sync. It trusts nothing that the cores record. */
void takeover_observe(struct takeover *t, struct sim_cluster *c, const struct ash_row *row);
/* The map version in the disk's labels, which may show a takeover sooner; 0 = none. */
uint64_t takeover_on_medium(const struct sim_disk *disk);

#endif
