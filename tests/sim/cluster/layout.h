/* SPDX-License-Identifier: MIT */
/* Pools with three replicas or with sites: their shapes, set-up and placement rules. */
#ifndef ASHLAR_TESTS_SIM_LAYOUT_H
#define ASHLAR_TESTS_SIM_LAYOUT_H

#include "tests/sim/cluster/cluster.h"

/* LAYOUT_MIXED alternates between the two before it, by seed. */
enum sim_layout { LAYOUT_PAIRS, LAYOUT_THREE, LAYOUT_SITES, LAYOUT_MIXED, LAYOUTS };

/* "pairs" and so on; -1 if unknown. */
int layout_find(const char *name);
/* Gives a drawn shape its replicas and sites. False: it is too small; draw another. */
bool layout_shape(struct sim_world *w, struct sim_shape *shape, enum sim_layout layout);
static inline bool layout_is_pairs(const struct sim_shape *shape)
{
	return shape->replicas == 2 && !shape->sites;
}

/* The site of a fault set, as an index and as a name ("" without sites). */
unsigned layout_site(const struct sim_shape *shape, unsigned fault_set);
char *layout_site_name(const struct sim_shape *shape, unsigned fault_set);
/* Sets the sites of the MDMs. */
bool layout_set_up(struct sim_cluster *c);
/* For a new pool: fills in and returns @layout, or NULL for the default. */
Pb__PoolLayout *layout_of_pool(const struct sim_shape *shape, Pb__PoolLayout *layout);

/* Whether the fault sets in @used, a bit each, can hold all replicas of pool number @pool. */
bool layout_fits(const struct sim_cluster *c, unsigned pool, unsigned used);
/* Whether every pool could be rebuilt without any one fault set. */
bool layout_has_spare_set(const struct sim_cluster *c);

/* The operator switches a pool between two and three replicas. */
void layout_change_replicas(struct sim_cluster *c);
/* Fails the run if a change of a PG gives up a site that it could have kept. */
void layout_check_row(struct sim_cluster *c, const struct ash_map_pool *pool, uint32_t pg,
		      const struct ash_row *old);

#endif
