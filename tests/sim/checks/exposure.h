/* SPDX-License-Identifier: MIT */
/*
 * The losses that data survives, found by trying each loss on the places of its replicas or shards.
 * It shares no code with the cores' own assessment.
 */
#ifndef ASHLAR_TESTS_SIM_EXPOSURE_H
#define ASHLAR_TESTS_SIM_EXPOSURE_H

#include "sds/core/store/sealing/store_seal.h"
#include "tests/sim/cluster/cluster.h"

enum loss_scope { SCOPE_SERVER, SCOPE_FAULT_SET, SCOPE_SITE, SCOPES };

/* How many servers, fault sets or sites may be lost at once, whichever they are. At most two. */
struct tolerance {
	unsigned of[SCOPES];
};

/* The replicas of a PG or the shards of a chunk. The data is readable while @needed remain. */
struct pieces {
	unsigned count, needed;
	struct piece {
		unsigned sds, disk;
	} at[SDS_STUB_SHARDS];
};

/* Ignores a device that no server has. */
void pieces_add(struct pieces *p, struct sim_cluster *c, uint64_t device);
struct pieces pieces_of_row(struct sim_cluster *c, const struct ash_row *row);
struct tolerance pieces_tolerance(const struct pieces *p, const struct sim_shape *shape);

/* What the settings promise for a pool's replicas, and for its sealed chunks. */
struct tolerance tolerance_of_replicas(const struct ash_map_pool *pool,
				       const struct sim_shape *shape);
struct tolerance tolerance_of_code(const struct ash_map_pool *pool, const struct sim_shape *shape);
struct tolerance tolerance_min(struct tolerance a, struct tolerance b);
bool tolerance_below(struct tolerance a, struct tolerance floor);

struct tolerance_text {
	char text[64];
};

struct tolerance_text tolerance_text(struct tolerance t);

/*
 * All data of the cluster, without the devices that the committed map shows as down. A migrating
 * volume counts in its source pool.
 */
struct exposure {
	struct tolerance replicas[SIM_POOLS_MAX], shards[SIM_POOLS_MAX];
	/* The single losses that would make readable data unreadable; bits by index. */
	struct fatal_losses {
		unsigned disks[SIM_SDS_MAX], of[SCOPES];
	} to_replicas, to_shards;
};

struct exposure exposure_of(struct sim_cluster *c);

/* The same for frequent callers: a survey looks up only the chunks that changed since its last use.
 */
struct exposure_survey *exposure_survey_new(void);
struct exposure exposure_update(struct exposure_survey *v, struct sim_cluster *c);
void exposure_survey_free(struct exposure_survey *v);

#endif
