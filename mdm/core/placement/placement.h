/* SPDX-License-Identifier: MIT */
/*
 * Where the copies of every placement group belong: a pure function of the devices and of where
 * the copies are now. Used for first placement, and by the planners of rebuild and rebalance.
 *
 * What it holds to, in this order:
 *  1. the copies of a group are in different fault units, and a stretched pool has one at each
 *     site;
 *  2. replicas per device are proportional to capacity, rounded up or down (a fault unit larger
 *     than all others together is counted as large as they are: it cannot hold more than one copy
 *     of each group);
 *  3. as few copies move as the rest allows: what a device has too much, and now and then one more
 *     to let two copies pass each other;
 *  4. the partners of each device are spread over all other fault units by their size;
 *  5. every device is primary for an equal part of its replicas, at the preferred site if there is
 *     one. Who is primary and keeps its copy stays primary where that allows it.
 */
#ifndef ASHLAR_MDM_CORE_PLACEMENT_H
#define ASHLAR_MDM_CORE_PLACEMENT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/map/replicas.h"

struct mdm_place_device {
	uint64_t id, unit; /* not 0; ids are unique */
	uint64_t capacity; /* bytes; counted in MiB, at least one */
	bool leaving;	   /* is to hold nothing */
	unsigned site;	   /* below mdm_place_rule.sites; 0 in a pool without sites */
};

#define MDM_SITES_MAX ASH_REPLICAS_MAX

struct mdm_place_rule {
	unsigned replicas;
	unsigned sites;	    /* 0, or 2 to @replicas */
	unsigned preferred; /* site of the primaries + 1; 0 = any */
};

/* The most replicas of a PG that one site may hold, so that every other site gets one. */
static inline unsigned mdm_place_per_site(unsigned replicas, unsigned sites)
{
	return sites ? replicas - (sites - 1) : replicas;
}

struct mdm_place_row {
	/* [0] is the primary; 0 = no copy, also any device that is not given */
	uint64_t device[ASH_REPLICAS_MAX];
};

/**
 * mdm_placement_plan() - change @rows, the copies as they are, to where they belong.
 * @seed: of the draws among equals; the same input gives the same plan.
 * Return: how many copies are to move or to be made; -EINVAL if the devices are in too few fault
 * units or sites (rows unchanged). Takes 0.2 s at most, with 65 536 groups: an MDM hears nobody
 * meanwhile, and one that is silent for longer leads no more.
 */
int64_t mdm_placement_plan(struct mdm_place_rule rule, const struct mdm_place_device *devices,
			   size_t count, struct mdm_place_row *rows, uint32_t pgs, uint64_t seed);

/**
 * mdm_placement_fresh() - a plan for groups that hold nothing yet.
 * @ret_rows: filled. Primaries of neighbouring groups are different devices where possible, and
 * follow each other evenly, so that sequential I/O uses all devices.
 */
int64_t mdm_placement_fresh(struct mdm_place_rule rule, const struct mdm_place_device *devices,
			    size_t count, struct mdm_place_row *ret_rows, uint32_t pgs,
			    uint64_t seed);

#endif
