/* SPDX-License-Identifier: MIT */
/* Read-only views of feature sealing: which devices may hold shards, and whether a code fits. */
#ifndef ASHLAR_MDM_CORE_STATE_SEALING_H
#define ASHLAR_MDM_CORE_STATE_SEALING_H

#include "common/map/sealing/shard_capacity.h"
#include "common/map/sealing/shard_layout.h"
#include "mdm/core/state/state.h"

#define MDM_SEAL_TEXT_BYTES 200

static inline bool mdm_pool_seals(const Pb__Pool *pool)
{
	return pool->sealing && ash_pool_sealing(pool).data_shards;
}

/* Stubs may exist in the PGs of the pool or migration table. */
static inline bool mdm_sealing_in_use(const Pb__Pool *pool)
{
	return pool->sealing && pool->sealing->n_holders;
}

/* Whether the stubs of @pool may name devices of pool @holder. */
bool mdm_pool_has_holder(const Pb__Pool *pool, uint64_t holder);
/* Whether the stubs of any pool may name devices of pool @holder. */
bool mdm_pool_holds_shards(const struct mdm_state *st, uint64_t holder);
bool mdm_device_holds_shards(const struct mdm_state *st, const Pb__Device *dev);
enum ash_shard_state mdm_shard_state(const struct mdm_state *st, const Pb__Device *dev);

/* A change to evaluate: the devices of an object go to SDS @sds or fault unit @unit, or away. */
struct mdm_seal_change {
	int kind;
	uint64_t id, sds, unit;
	bool up_only; /* devices that are down or in maintenance go away too */
	bool (*is_excluded)(void *arg, const Pb__Device *dev); /* and these; may be NULL */
	void *arg;
};

/* The most shards of one chunk that the devices can take. Only @servers can exceed a code's width.
 */
struct mdm_seal_places {
	unsigned servers, units;
	unsigned by_unit; /* with the limit per fault unit */
	unsigned shards;  /* and with that per site */
};

/* @pool may be a modified copy. Failed and leaving devices do not count. @change may be NULL. */
struct mdm_seal_places mdm_seal_places(const struct mdm_state *st, const Pb__Pool *pool,
				       const struct mdm_seal_change *change);
/* Whether the pool seals, and has too few places for its code. If so, @buf says what is missing. */
bool mdm_seal_shortfall(const struct mdm_state *st, const Pb__Pool *pool,
			const struct mdm_seal_change *change, char buf[MDM_SEAL_TEXT_BYTES]);

/*
 * The most raw bytes that shards of the code can take in their pool; 0 if the code does not fit.
 * @unit_of: as for mdm_capacity_of().
 */
uint64_t mdm_seal_raw_limit(const struct mdm_state *st, const struct ash_sealing *s,
			    uint64_t (*unit_of)(void *arg, const Pb__Device *dev), void *arg);
/* The most that any code whose shards lie in @holder needs. */
struct ash_shard_spare mdm_seal_spare_needed(const struct mdm_state *st, const Pb__Pool *holder);

struct ash_survival mdm_pool_survival(const Pb__Pool *pool);
/* Writes "two servers, or one fault set". Returns @buf. */
const char *mdm_survival_text(struct ash_survival s, char buf[MDM_SEAL_TEXT_BYTES]);

#endif
