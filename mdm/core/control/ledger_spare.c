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
#include "mdm/core/control/ledger_admit_int.h"

#define POLL_MS 100	 /* after a change of the map, and while a confirmation is awaited */
#define IDLE_MS 2000	 /* otherwise */
#define CONFIRM_MS 10000 /* of waiting for usage reports, which rations the pool; */
#define REST_MS 60000	 /* then it is left alone for this long */

uint32_t ledger_advised_spare(struct mdm_service *svc, const Pb__Pool *pool,
			      const struct ledger_limits *l)
{
	uint32_t pct =
		MAX(l->configured.spare_needed_pct, mdm_seal_spare_needed(svc->st, pool).pct);

	return (uint32_t)MIN(pct, ash_setting_row(&ash_pool_table, "spare_percent")->max);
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
	return a->taken - MIN(a->taken, most);
}

/* A replica that has returned makes the pool seem emptier until it has caught up and reported. */
static bool usage_is_outdated(struct mdm_service *svc, const Pb__Pool *pool)
{
	const struct ledger_pool *p = &svc_pool(svc, pool->id)->ledger;

	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->pool == pool->id && svc_dev(svc, dev->id)->unsettled)
			return true;
	return pool->raw_before_loss &&
	       (p->ration.on ? svc->ledger.answered_round : svc_now(svc)) < p->hold_ns;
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
	if (!svc->ledger.known || ledger_spare_is_frozen(svc, pool) || usage_is_outdated(svc, pool))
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
	svc->ledger.stale = true;
	if (!result && !ash_failed(&res->err) && pool && svc_serves(svc) && !svc->closing)
		ctl_pool_event(svc, pool, PB__SEVERITY__SEV_INFO, "POOL_SPARE_RESTORED",
			       "the spare no longer replaces removed devices; %s are usable",
			       rounded(ledger_limits(svc, pool, NULL).capacity).text);
}

/* Return: whether it waits for usage reports. */
static bool set_spare(struct mdm_service *svc, const Pb__Pool *pool, uint32_t pct,
		      uint64_t asked_ns)
{
	Pb__CmdPoolSet set = PB__CMD_POOL_SET__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;

	set.pool = pool->id;
	set.has_spare = true;
	set.spare_pct = pct;
	set.advised = pool->auto_spare;
	cmd.c_case = PB__COMMAND__C_POOL_SET;
	cmd.pool_set = &set;
	if (mdm_check(svc->st, &cmd).code || ledger_admit(svc, &cmd).code)
		return false;
	if (ledger_confirm(svc, &cmd, asked_ns).code)
		return true;
	assert(!svc->taking_room);
	svc->taking_room = true;
	proposer_submit(svc, PROPOSER_SPARE, &cmd, on_set,
			(void *)(uintptr_t)(pool->raw_before_loss ? pool->id : 0));
	return false;
}

static void follow(struct mdm_service *svc, const Pb__Pool *pool, uint64_t now)
{
	struct ledger_pool *p = &svc_pool(svc, pool->id)->ledger;
	uint64_t asked_ns = p->spare_asked_ns ?: now;
	uint32_t pct;

	p->spare_asked_ns = 0;
	if (now < p->spare_rest_ns || !next_spare(svc, pool, &pct) ||
	    !set_spare(svc, pool, pct, asked_ns))
		return;
	if (now >= asked_ns + CONFIRM_MS * SVC_MS) {
		p->spare_rest_ns = now + REST_MS * SVC_MS;
		return;
	}
	p->spare_asked_ns = asked_ns;
	svc->ledger.spare_version = 0;
}

void ledger_follow_spares(struct mdm_service *svc, uint64_t now)
{
	struct svc_ledger *l = &svc->ledger;
	uint64_t gap_ms = l->spare_version == svc->st->version ? IDLE_MS : POLL_MS;

	if (now < l->spare_ns + gap_ms * SVC_MS)
		return;
	l->spare_ns = now;
	l->spare_version = svc->st->version;
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool) {
		if (!pool->auto_spare && !pool->raw_before_loss)
			svc_pool(svc, pool->id)->ledger.spare_asked_ns = 0;
		else if (svc->taking_room || (has_data(svc->st, pool) && !room_known(svc)))
			l->spare_version = 0;
		else
			follow(svc, pool, now);
	}
}
