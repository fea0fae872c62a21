// SPDX-License-Identifier: MIT
/*
 * The leader sets a pool's spare in two cases: an automatic spare follows the advice, and a pool
 * whose spare stands in for removed devices gets it back. Either can lower the usable capacity, so
 * it is admitted and confirmed like an administrator's command.
 */
#include <assert.h>
#include <sys/param.h>

#include "common/attr/settings.h"
#include "common/base/size.h"
#include "common/map/thresholds.h"
#include "mdm/core/control/ledger/ledger.h"
#include "mdm/core/control/ledger/ledger_admit_int.h"

uint32_t ledger_advised_spare(struct mdm_service *svc, const Pb__Pool *pool,
			      const struct ledger_limits *l)
{
	uint32_t pct =
		MAX(l->configured.spare_needed_pct, mdm_seal_spare_needed(svc->st, pool).pct);

	return (uint32_t)MIN(pct, ash_setting_row(&ash_pool_table, "spare_percent")->max);
}

uint64_t ledger_data_that_fits(struct mdm_service *svc, const Pb__Pool *pool,
			       uint32_t *ret_spare_pct)
{
	const struct ash_sealing code = ash_pool_sealing(pool);
	const struct ledger_change recoded = {.recoded = pool},
				   *change = code.cold ? &recoded : NULL;
	Pb__Pool holder = code.cold ? *mdm_pool(svc->st, code.shard_pool) : *pool;
	struct ledger_limits l = ledger_limits(svc, &holder, change);
	struct mdm_capacity volumes = {0};
	uint64_t sealable;

	if (ret_spare_pct && holder.auto_spare) {
		holder.spare_pct = ledger_advised_spare(svc, &holder, &l);
		l = ledger_limits(svc, &holder, change);
	}
	if (ret_spare_pct)
		*ret_spare_pct = holder.spare_pct;
	if (!code.data_shards)
		return l.capacity;
	/* Thick volumes stay mirrored. Those of a cold pool are not this pool's data. */
	mdm_capacity_add_volumes(svc->st, &holder, &volumes);
	sealable = (l.capacity - MIN(l.capacity, volumes.thick)) * ash_pool_replicas(&holder);
	return sealable / (code.data_shards + code.parity_shards) * code.data_shards +
	       (code.cold ? 0 : volumes.thick);
}

/* A device that has just returned still counts as lost, so that the capacity seems small already.
 */
bool ledger_spare_is_frozen(struct mdm_service *svc, const Pb__Pool *pool)
{
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->pool == pool->id && dev->capacity &&
		    (dev->leaving || !mdm_device_usable(svc->st, dev) ||
		     !ledger_counts_on(svc, dev) || mdm_is_away(svc->st, dev->id) ||
		     svc_is_silent(svc, dev->sds)))
			return true;
	groups_count(svc);
	return pool->had_volume && svc_pool(svc, pool->id)->ledger.short_pgs;
}

/* The fill level up to which the leader lowers the capacity: it raises no alert by itself. */
static unsigned fill_limit_pct(struct mdm_service *svc, const Pb__Pool *pool,
			       const struct mdm_capacity *cap, uint32_t spare_pct)
{
	struct ash_thresholds t = ash_thresholds_of(svc->st->system, pool);
	uint64_t raw = cap->data * ash_pool_replicas(pool);
	/* No device is missing; a replacement was smaller. */
	bool replaced = pool->raw_before_loss &&
			pool->raw_before_loss <= raw + cap->raw / MAX(cap->devices, 1) / 2;

	return replaced && spare_pct <= pool->spare_pct ? t.critical_pct : t.high_pct;
}

uint64_t ledger_spare_lacks(struct mdm_service *svc, const Pb__Pool *pool,
			    const struct ledger_account *a, uint32_t spare_pct)
{
	Pb__Pool then = *pool;
	struct ledger_limits l;
	uint64_t most;

	then.spare_pct = spare_pct;
	then.raw_before_loss = 0;
	l = ledger_limits(svc, &then, NULL);
	if (l.capacity >= a->limits.capacity)
		return 0;
	most = l.capacity / 100 * fill_limit_pct(svc, pool, &l.configured, spare_pct);
	return ledger_lasting(a) - MIN(ledger_lasting(a), most);
}

/* A replica that has returned still needs space to catch up. */
static bool is_resyncing(struct mdm_service *svc, const Pb__Pool *pool)
{
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->pool == pool->id && svc_dev(svc, dev->id)->unsettled)
			return true;
	return false;
}

/* Return: whether the spare is to be set to *@ret_pct, which also forgets removed devices. */
static bool next_spare(struct mdm_service *svc, const Pb__Pool *pool, uint32_t *ret_pct)
{
	struct ledger_limits l = ledger_limits(svc, pool, NULL);
	uint32_t goal = pool->auto_spare ? ledger_advised_spare(svc, pool, &l) : pool->spare_pct;
	uint32_t low = MIN(goal, pool->spare_pct);
	struct ledger_account a;

	*ret_pct = pool->spare_pct;
	if (!l.configured.data || (goal == pool->spare_pct && !pool->raw_before_loss))
		return false;
	if (pool->raw_before_loss &&
	    pool->raw_before_loss <= l.configured.data * ash_pool_replicas(pool))
		return true;
	if (!ledger_of(svc)->known || ledger_spare_is_frozen(svc, pool) || is_resyncing(svc, pool))
		return false;
	a = ledger_account(svc, pool);
	if (ledger_spare_lacks(svc, pool, &a, low))
		return false;
	while (low < goal) {
		uint32_t middle = (low + goal + 1) / 2;

		if (ledger_spare_lacks(svc, pool, &a, middle))
			goal = middle - 1;
		else
			low = middle;
	}
	*ret_pct = low;
	return low != pool->spare_pct || pool->raw_before_loss;
}

/* @arg: the pool's id if its spare stood in for removed devices. */
static void on_set(struct mdm_service *svc, void *arg, int result, const struct mdm_result *res)
{
	const Pb__Pool *pool = mdm_pool(svc->st, (uintptr_t)arg);

	svc->taking_room = false;
	ledger_of(svc)->stale = true;
	if (!result && !ash_failed(&res->err) && pool && svc_serves(svc) && !svc->closing)
		ctl_pool_event(svc, pool, PB__SEVERITY__SEV_INFO, "POOL_SPARE_RESTORED",
			       "the spare no longer replaces removed devices; %s are usable",
			       rounded(ledger_limits(svc, pool, NULL).capacity).text);
}

static void set_spare(struct mdm_service *svc, const Pb__Pool *pool, uint32_t pct)
{
	Pb__CmdPoolSet set = PB__CMD_POOL_SET__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;

	set.pool = pool->id;
	set.has_spare = true;
	set.spare_pct = pct;
	set.advised = pool->auto_spare;
	cmd.c_case = PB__COMMAND__C_POOL_SET;
	cmd.pool_set = &set;
	if (mdm_check(svc->st, &cmd).code || ledger_admit(svc, &cmd).code ||
	    ledger_confirm(svc, &cmd, pool->id).code)
		return;
	assert(!svc->taking_room);
	svc->taking_room = true;
	proposer_submit(svc, PROPOSER_SPARE, &cmd, on_set,
			(void *)(uintptr_t)(pool->raw_before_loss ? pool->id : 0));
}

void ledger_follow_spares(struct mdm_service *svc)
{
	uint32_t pct;

	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool)
		if ((pool->auto_spare || pool->raw_before_loss) && !svc->taking_room &&
		    (!ledger_has_data(svc->st, pool) || room_known(svc)) &&
		    next_spare(svc, pool, &pct))
			set_spare(svc, pool, pct);
}
