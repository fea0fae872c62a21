/* SPDX-License-Identifier: MIT */
/* Checks of sealed chunks: what the replicas' stubs name, and what the holders have. */
#ifndef ASHLAR_TESTS_SIM_SHARDS_H
#define ASHLAR_TESTS_SIM_SHARDS_H

#include "sds/core/store/sealing/store_seal.h"
#include "tests/sim/checks/checks.h"

struct shards;

/*
 * From now on, the run fails if a replica that can be promoted names a shard that its holder lacks,
 * if a new seal would not survive a fault set or a site, or if removed devices held too many
 * shards.
 */
struct shards *shards_new(struct sim_cluster *c, struct checks *checks);
void shards_free(struct shards *x);

/* A sealed chunk as its primary has it. */
struct sealed {
	uint64_t layer, chunk;
	struct sds_stub stub;
};

/* The stubs of any replica, from *@cursor = 0 on. @store may be NULL. Return: there is one more. */
bool shards_next_stub(const struct sds_store *store, uint64_t *cursor, struct sealed *ret_sealed);
/* A random one. Return: there is one. */
bool shards_pick(struct shards *x, struct sealed *ret_sealed);
/* The holder of a position; NULL if the device has been removed. */
struct sim_sds *shards_holder(struct sim_cluster *c, const struct sds_stub *stub, unsigned position,
			      unsigned *ret_disk);
/* Records damage to a shard. Return: false, because its chunk would not survive it. */
bool shards_may_damage(struct shards *x, const struct sds_stub *stub, unsigned position);
/* A fault has undone writes of that disk. The shards that it lacks have to be rebuilt soon. */
void shards_note_undone(struct shards *x, const struct sim_sds *s, unsigned disk);
/* Whether other faults have destroyed m shards of a chunk that has one on @s. @disk: -1 for all. */
bool shards_spent_beside(struct shards *x, const struct sim_sds *s, int disk);
/* Whether every chunk has k shards on SDSs that are not @down, by index. */
bool shards_survive(struct shards *x, const bool *down);

/*
 * Return: NULL if every sealed chunk has its pool's code, all of its shards within the placement
 * limits and the same stub on all replicas, and no other shard exists. Else what is lacking.
 */
const char *shards_unsettled(struct shards *x);
/* Stubs and shards on all open devices. */
uint64_t shards_entries(const struct shards *x);
/* Reads every shard from its disk, and fails the run unless it is intact. Runs the world. */
void shards_verify(struct shards *x);

#endif
