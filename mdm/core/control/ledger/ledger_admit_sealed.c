// SPDX-License-Identifier: MIT
/* Admission of the commands that unseal, recode or move sealed data. */
#include <sys/param.h>

#include "mdm/core/apply/sealing/sealing.h"
#include "mdm/core/control/ledger/ledger_admit_int.h"

/* Until a pool has had a volume, its cold pool may lose the servers that its code needs. */
struct ash_error ledger_admit_arrival(struct mdm_service *svc, const Pb__Command *cmd,
				      const Pb__Pool *target)
{
	char missing[MDM_SEAL_TEXT_BYTES];

	if (cmd->migrate->pool != target->id || !ledger_converted_table(svc->st, cmd) ||
	    !ledger_claim(svc, cmd, target).volume ||
	    !mdm_seal_shortfall(svc->st, target, NULL, missing) ||
	    mdm_seal_places(svc->st, target, NULL).shards > ash_pool_sealing(target).parity_shards)
		return ash_error_ok();
	return ash_error_make(ASH_E_CAPACITY,
			      "storage pool \"%s\" cannot take sealed data: %s; add devices",
			      target->name, missing);
}

/* A narrower code, the end of sealing and a smaller spare each raise the usable capacity. */
static uint64_t capacity_after(struct mdm_service *svc, const Pb__Command *cmd,
			       const Pb__Pool *pool, const struct ledger_account *a)
{
	const Pb__CmdPoolSet *c = cmd->pool_set;
	struct ledger_limits then = {0};
	struct mdm_pool_preview set;

	if (cmd->c_case != PB__COMMAND__C_POOL_SET)
		return a->limits.capacity;
	mdm_pool_preview(mdm_pool(svc->st, c->pool), c, &set);
	if (c->has_spare) {
		set.pool.spare_pct = c->spare_pct;
		set.pool.raw_before_loss = 0;
	}
	if (c->pool == pool->id && ash_pool_replicas(&set.pool) == ash_pool_replicas(pool))
		then = ledger_limits(svc, &set.pool, NULL);
	else if (a->limits.beyond_shards)
		then = ledger_limits(svc, pool, &(struct ledger_change){.recoded = &set.pool});
	return MAX(a->limits.capacity, then.capacity);
}

/* A migration's claim includes its sealed chunks. */
struct ash_error ledger_admit_conversion(struct mdm_service *svc, const Pb__Command *cmd,
					 const Pb__Pool *pool)
{
	const struct ledger_flow flow = ledger_command_flow(svc, cmd, pool);
	uint64_t bytes = flow.growth ?: flow.lasting_growth;
	struct ledger_account a;

	if (!bytes)
		return ash_error_ok();
	a = ledger_account(svc, pool);
	a.limits.capacity = capacity_after(svc, cmd, pool, &a);
	/* The new shards only replace dead ones, but those may lie in the spare. */
	if (!flow.growth)
		a.taken = flow.lasting - bytes;
	a.free = a.limits.capacity - MIN(a.limits.capacity, a.taken);
	if (bytes <= a.free)
		return ash_error_ok();
	return ash_error_make(
		ASH_E_CAPACITY,
		"the sealed data would need %s more in storage pool \"%s\", which has %s "
		"free: %s are missing; %s",
		beside(bytes, a.free).text, pool->name, beside(a.free, bytes).text,
		rounded(bytes + a.taken - a.limits.capacity).text, room_advice(svc->st, pool->id));
}

/*
 * A wider code saves space, but needs more of it on the small servers. So may a change of the
 * fault sets. @then: the pool after @change, which has @flow as its effect on the sealed data.
 */
struct ash_error ledger_admit_shards(struct mdm_service *svc, const Pb__Pool *then,
				     struct ledger_change change, struct ledger_flow flow)
{
	const Pb__Pool *pool = mdm_pool(svc->st, then->id);
	struct ledger_limits limits = ledger_limits(svc, then, &change);
	uint64_t shards, taken, most;
	struct ledger_account now;

	if (!limits.beyond_shards)
		return ash_error_ok();
	now = ledger_account(svc, pool);
	shards = now.shards + flow.growth - MIN(now.shards, flow.saved);
	shards = shards * ash_pool_replicas(pool) / ash_pool_replicas(then);
	taken = now.taken - MIN(now.taken, now.shards) + shards;
	most = ledger_most(&limits, shards);
	if (taken <= most || limits.shard_share >= now.limits.shard_share)
		return ash_error_ok();
	return ash_error_make(
		ASH_E_CAPACITY,
		"storage pool \"%s\" would hold %s, but its smaller servers and fault sets would "
		"limit the shards, and so the pool, to %s; add a server, add devices to the smaller "
		"ones, or see `ashlar pool set --erasure-code`",
		pool->name, beside(taken, most).text, beside(most, taken).text);
}

/* @pool is any pool, since the command may concern it as a cold pool. */
struct ash_error ledger_admit_code(struct mdm_service *svc, const Pb__Command *cmd,
				   const Pb__Pool *pool)
{
	const Pb__CmdPoolSet *c = cmd->pool_set;
	const Pb__Pool *owner = mdm_pool(svc->st, c->pool);
	struct mdm_pool_preview then;

	if (!owner || (!c->sealing && !c->layout))
		return ash_error_ok();
	mdm_pool_preview(owner, c, &then);
	if (!mdm_pool_seals(&then.pool) || ash_pool_sealing(&then.pool).shard_pool != pool->id ||
	    (!owner->had_volume && !ledger_has_data(svc->st, pool)))
		return ash_error_ok();
	return ledger_admit_shards(svc, pool == owner ? &then.pool : pool,
				   (struct ledger_change){.recoded = &then.pool},
				   ledger_command_flow(svc, cmd, pool));
}
