/* SPDX-License-Identifier: MIT */
/* An operator who adds, switches and removes caches under load, and SSDs that hang or are pulled.
 */
#ifndef ASHLAR_TESTS_SIM_CACHES_H
#define ASHLAR_TESTS_SIM_CACHES_H

#include "tests/sim/checks/checks.h"
#include "tests/sim/cluster/cluster.h"

struct caches;

/* Gives every SDS an SSD. They must exist until the cluster is freed. */
struct caches *caches_new(struct sim_cluster *c, struct checks *checks);
/* Ends the faults and the changes. The caches stay, except for an SSD that was pulled. */
void caches_calm(struct caches *k);
/* Then removes the caches. One may stay while a snapshot has a lost block in its PG. */
void caches_remove(struct caches *k);
/* After the snapshots are gone; fails the run if a cache stays. False: none was left. */
bool caches_finish(struct caches *k);
void caches_free(struct caches *k); /* NULL is fine, here and above */
/* Follows the advice of the status. The MDM refuses it while that would lose data. */
void caches_abandon_damage(struct sim_sds *s);

#endif
