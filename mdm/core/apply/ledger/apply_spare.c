/* SPDX-License-Identifier: MIT */
/* What a pool records about lost devices, so that it keeps its capacity but never gains by them. */
#include <sys/param.h>

#include "mdm/core/apply/apply.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/sites.h"

static uint64_t own_unit(void *st, const Pb__Device *dev)
{
	return mdm_unit_of(st, dev->id);
}

/* The raw bytes that the pool could fill if all of its devices were up. */
static uint64_t raw_of_all(struct mdm_state *st, const Pb__Pool *pool)
{
	struct mdm_capacity cap;

	mdm_capacity_of(st, pool, 0, own_unit, st, &cap);
	return cap.data * ash_pool_replicas(pool);
}

/* ---------------------------------------------------------------- replacements */

static bool has_device_down(const struct mdm_state *st, const Pb__Pool *pool)
{
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->pool == pool->id && dev->capacity && !dev->leaving &&
		    !mdm_device_usable(st, dev))
			return true;
	return false;
}

void mdm_note_replacement(struct mdm_state *st, Pb__Pool *pool)
{
	if (pool->raw_before_replacement || !mdm_gate_enabled(st, ASH_GATE_SERVERS) ||
	    !has_device_down(st, pool))
		return;
	pool->raw_before_replacement = raw_of_all(st, pool);
	mdm_touch(st, PB__KIND__KIND_POOL, pool);
}

/* Whether the running command may have changed what the pool's devices can hold. */
static bool is_touched(const struct mdm_state *st, const Pb__Pool *pool, const Pb__Command *cmd)
{
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->pool == pool->id &&
		    (dev->version == st->making || mdm_sds(st, dev->sds)->version == st->making))
			return true;
	return pool->version == st->making || cmd->c_case == PB__COMMAND__C_REMOVE;
}

static uint64_t raw_before_replacement(struct mdm_state *st, const Pb__Pool *pool)
{
	struct mdm_capacity up;

	if (!has_device_down(st, pool))
		return 0;
	mdm_capacity_up(st, pool, &up);
	return MIN(MAX(pool->raw_before_replacement, up.data * ash_pool_replicas(pool)),
		   raw_of_all(st, pool));
}

void mdm_replacements_settle(struct mdm_state *st, const Pb__Command *cmd)
{
	MDM_EACH(st, PB__KIND__KIND_POOL, Pb__Pool, pool) {
		uint64_t raw;

		if (!pool->raw_before_replacement || !is_touched(st, pool, cmd))
			continue;
		raw = raw_before_replacement(st, pool);
		if (raw == pool->raw_before_replacement)
			continue;
		pool->raw_before_replacement = raw;
		mdm_touch(st, PB__KIND__KIND_POOL, pool);
	}
}

/* ---------------------------------------------------------------- removals */

static bool is_listed(uint64_t id, const uint64_t *list, size_t count)
{
	for (size_t i = 0; i < count; i++)
		if (list[i] == id)
			return true;
	return false;
}

void mdm_apply_spend_spare(struct mdm_state *st, int kind, uint64_t id, const uint64_t *pools,
			   size_t count)
{
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		Pb__Pool *pool = mdm_pool(st, dev->pool);
		uint64_t raw = 0;

		if (dev->leaving || !dev->capacity || !mdm_belongs(st, dev, kind, id))
			continue;
		if (is_listed(pool->id, pools, count))
			raw = MAX(pool->raw_before_loss,
				  pool->raw_before_replacement ?: raw_of_all(st, pool));
		if (raw == pool->raw_before_loss)
			continue;
		pool->raw_before_loss = raw;
		mdm_touch(st, PB__KIND__KIND_POOL, pool);
	}
}
