/* SPDX-License-Identifier: MIT */
/*
 * Whether a cluster could bear the loss of a device, SDS, fault set or site: the space and fault
 * units that a pool has left, and the MDMs' quorum. The status, the predictions and the drills
 * share these rules. What is down already counts as lost. Pure.
 */
#ifndef ASHLAR_COMMON_MAP_LOSS_H
#define ASHLAR_COMMON_MAP_LOSS_H

#include <stdbool.h>

#include "common/map/sealing/sealing.h"
#include "proto/mgmt/admin.pb-c.h"
#include "proto/mgmt/predict.pb-c.h"

#define ASH_LOSS_SCOPES 4

/* @id: of the object, or ash_site_id(). */
struct ash_loss {
	Pb__FailureKind kind;
	uint64_t id;
};

/* Differs from the ids of objects; 0 for "". */
uint64_t ash_site_id(const char *site);

/* An index of a map, which must outlive it. It needs no rows and no volumes. */
struct ash_losses;
struct ash_losses *ash_losses_new(const Pb__Map *map);
void ash_losses_free(struct ash_losses *l);

/* NULL if the map has no such object. */
const Pb__Device *ash_losses_device(const struct ash_losses *l, uint64_t id);
const Pb__Sds *ash_losses_sds(const struct ash_losses *l, uint64_t id);
const Pb__Pool *ash_losses_pool(const struct ash_losses *l, uint64_t id);
/* "" if it has none. */
const char *ash_losses_site(const struct ash_losses *l, const Pb__Sds *sds);
/* NULL if there is no such target. */
const char *ash_loss_name(const struct ash_losses *l, struct ash_loss loss);
bool ash_losses_is_working(const struct ash_losses *l, const Pb__Device *dev);

/* The ids of the device, its SDS, fault set and site, by kind - 1; 0 for those that it lacks. */
void ash_losses_scopes(const struct ash_losses *l, const Pb__Device *dev,
		       uint64_t ret_ids[ASH_LOSS_SCOPES]);
bool ash_loss_hits(const struct ash_losses *l, struct ash_loss loss, const Pb__Device *dev);

/* The fault set, or SDS outside any, with the most capacity in @pool; FAILURE_NONE without one. */
struct ash_loss ash_losses_largest_unit(const struct ash_losses *l, const Pb__Pool *pool);
/* The widest code whose shards lie on the devices of @pool; without one, @data_shards is 0. */
struct ash_sealing ash_losses_code(const struct ash_losses *l, const Pb__Pool *pool);

/**
 * struct ash_outlook - what a loss means for one pool or migration table.
 *
 * For the replicas and shards on its devices:
 * @outcome: OUTCOME_REBUILDS, OUTCOME_TOO_FEW_UNITS or OUTCOME_OUT_OF_SPACE.
 * @missing_bytes: the usable capacity that the other devices lack; 0 unless out of space.
 * @lacks_units: replicas could not be rebuilt, whether or not the pool has any yet.
 *
 * For the chunks that it seals, now or later, whichever pools hold their shards:
 * @shards_lost: the most that one chunk loses.
 * @shard_margin: how many more each chunk can lose; negative if some may be unreadable.
 * @lacks_holders: too few servers remain for the width of its code.
 * @narrows: but enough for a code with fewer data shards.
 */
struct ash_outlook {
	Pb__FailureOutcome outcome;
	uint64_t missing_bytes;
	bool lacks_units;
	unsigned shards_lost;
	int shard_margin;
	bool lacks_holders, narrows;
};

/* @use: NULL if it is not known or does not matter; the outcome then ignores space. */
struct ash_outlook ash_loss_outlook(const struct ash_losses *l, struct ash_loss loss,
				    const Pb__Pool *pool, const Pb__CapacityUse *use);

/**
 * ash_losses_worst_unit() - find a fault unit whose loss has @outcome for @pool.
 * @ret_missing_bytes: that of its outlook. No other unit with that outcome lacks more.
 *
 * Return: FAILURE_NONE if there is none.
 */
struct ash_loss ash_losses_worst_unit(const struct ash_losses *l, const Pb__Pool *pool,
				      const Pb__CapacityUse *use, Pb__FailureOutcome outcome,
				      uint64_t *ret_missing_bytes);

/**
 * struct ash_drill_outlook - the outlooks of all pools together.
 * @rebuilds: a drill waits for the rebuild. It does not wait for a narrower code, since that
 *	rewrites all sealed chunks.
 * @narrows: that is the only reason not to wait.
 * @shards: the target may hold shards.
 * @shard_margin: the least of the pools whose shards it may hold.
 */
struct ash_drill_outlook {
	bool rebuilds, narrows, shards;
	int shard_margin;
};

/* @uses: by the index of the map's pools, or NULL. @with_load: unused pools may get a volume. */
struct ash_drill_outlook ash_loss_drill_outlook(const struct ash_losses *l, struct ash_loss loss,
						const Pb__CapacityUse *uses, bool with_load);

/*
 * An MDM fails with the SDSs that have one of its addresses, and with its site. If SDSs of several
 * fault units share the address, as in a development cluster, it fails with none of them.
 */
bool ash_loss_hits_mdm(const struct ash_losses *l, struct ash_loss loss, size_t mdm_index);
/* The fault unit of that host; FAILURE_NONE if it has none. */
struct ash_loss ash_losses_unit_of_mdm(const struct ash_losses *l, size_t mdm_index);
/* Whether a majority with a manager remains. @status may be NULL, or names unreachable MDMs. */
bool ash_loss_keeps_quorum(const struct ash_losses *l, struct ash_loss loss,
			   const Pb__QueryReply *status);

#endif
