// SPDX-License-Identifier: MIT
/*
 * A drill must not cost an application ENOSPC. The ledger limits each
 * device by the replicas that it holds; once the target counts as lost, the pool's capacity shrinks
 * to what the others can hold (docs/internals/capacity.md). A writer can fill any margin before an
 * abort takes effect, so writes without room wait for the target (pb.PoolShare.lent).
 */
#include <stdio.h>
#include <sys/param.h>

#include "common/base/size.h"
#include "common/map/loss.h"
#include "common/map/map.h"
#include "mdm/core/control/drills/drill_predict.h"
#include "mdm/core/control/drills/drills.h"
#include "mdm/core/control/ledger/ledger.h"
#include "mdm/core/control/ledger/pg_usage.h"
#include "mdm/core/control/loss_health.h"
#include "mdm/core/state/migration/tables.h"
#include "mdm/core/state/sites.h"

#define RETURN_S 5 /* from the end of a fault until the target is in service */
/* What thin volumes must still be able to take of each device, in percent of it: */
#define START_PCT 4
#define STOP_PCT 2

static uint64_t unit_outside(void *arg, const Pb__Device *dev)
{
	const void *const *of = arg;

	return mdm_drill_hits(of[1], dev) ? 0 : mdm_unit_of(of[0], dev->id);
}

static struct mdm_capacity capacity_without(const struct mdm_state *st, const Pb__Drill *d,
					    const Pb__Pool *pool)
{
	const void *of[] = {st, d};
	struct mdm_capacity cap;

	mdm_capacity_of(st, pool, 0, unit_outside, (void *)of, &cap);
	return cap;
}

Pb__CapacityUse drill_pool_use(struct mdm_service *svc, const Pb__Pool *pool)
{
	Pb__CapacityUse use = PB__CAPACITY_USE__INIT;

	if (!pool->table) {
		struct ledger_account a = ledger_account(svc, pool);

		use.used = ledger_lasting(&a);
		use.shards = ledger_shards(svc, pool);
	}
	return use;
}

/* Only thin volumes get ENOSPC. */
static bool can_grow(const struct mdm_state *st, const Pb__Pool *pool)
{
	MDM_EACH(st, PB__KIND__KIND_VOLUME, Pb__Volume, vol)
		if (vol->thin && mdm_volume_counts_in(st, vol, pool->id))
			return true;
	return false;
}

/* Purgeable volumes give way during a drill, as they do after a real failure. */
static uint64_t open_bytes(struct mdm_service *svc, const Pb__Pool *pool,
			   const struct svc_dev *known)
{
	uint64_t purgeable = svc_pool(svc, pool->id)->ledger.purge.bytes / pool->pg_count *
			     known->ledger.pgs[ASH_REPLICA_IN_SYNC];
	uint64_t free = known->stats.free + MIN(purgeable, known->stats.used);

	return free - MIN(free, known->stats.kept);
}

/* Its replicas' part of the pool's free space, less what they hold above the average. */
static uint64_t estimate_share_room(struct mdm_service *svc, const Pb__Pool *pool,
				    const struct ledger_account *a, const struct svc_dev *known)
{
	const Pb__DeviceStats *stats = &known->stats;
	uint64_t replicas = known->ledger.pgs[ASH_REPLICA_IN_SYNC];
	uint64_t free = a->limits.capacity - MIN(a->limits.capacity, ledger_lasting(a));
	uint64_t held = svc_mirrored_bytes(stats), room = free / pool->pg_count * replicas;
	struct ash_usage all = pg_usage_of(svc, pool);
	uint64_t expected = ash_usage_mirrored_bytes(&all) / pool->pg_count * replicas +
			    stats->arrived_bytes + stats->stray_bytes;

	return room - MIN(room, held - MIN(held, expected));
}

/*
 * What a device lacks to keep @margin_bytes open to thin volumes once its limit per replica has
 * fallen by @drop_bytes. Its report does not say which limit left it that room: that of its disk,
 * or a share that may have fallen already. So the report is only the least that its share leaves.
 */
static uint64_t lacking_bytes(struct mdm_service *svc, const Pb__Pool *pool,
			      const struct ledger_account *a, const struct svc_dev *known,
			      uint64_t drop_bytes, uint64_t margin_bytes)
{
	uint64_t open = open_bytes(svc, pool, known);
	uint64_t needed = margin_bytes + drop_bytes * known->ledger.pgs[ASH_REPLICA_IN_SYNC];
	uint64_t in_share;

	if (open >= needed)
		return 0;
	in_share = MAX(open, estimate_share_room(svc, pool, a, known));
	return MAX(margin_bytes - MIN(margin_bytes, open), needed - MIN(needed, in_share));
}

/* ---------------------------------------------------------------- before the fault */

/* A hung device fails, and a failed one has no grace period. */
static bool may_rebuild(const Pb__Drill *d, const Pb__Pool *pool, bool has_units)
{
	uint32_t outage_s = d->spec->outage_s ?: has_units ? 0 : ASH_DRILL_UNHEALABLE_S;

	return !outage_s || d->spec->rehearsal || d->spec->kind == MDM_DRILL_KIND(DEVICE) ||
	       (outage_s + RETURN_S) * 1000ull > pool->rebuild_grace_ms;
}

/* Too few fault units still take the replicas that they may hold, as a site does a second one. */
static uint64_t missing_for_partial_rebuild(struct mdm_service *svc, const Pb__Drill *d,
					    const Pb__Pool *pool, uint64_t needed)
{
	struct mdm_capacity cap = capacity_without(svc->st, d, pool);
	uint64_t places = 0, held = 0;
	Pb__Pool rest = *pool;

	for (unsigned site = 0; site < MDM_SITES_MAX; site++)
		places += MIN(cap.site_units[site], mdm_pool_per_site(pool));
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->pool == pool->id && !mdm_drill_hits(d, dev))
			held += svc_dev(svc, dev->id)->ledger.pgs[ASH_REPLICA_IN_SYNC];
	if (places < 2 || held >= places * pool->pg_count)
		return 0;
	if (places < ash_pool_replicas(pool)) {
		rest.replicas = (uint32_t)places;
		rest.n_sites = 0;
		cap = capacity_without(svc->st, d, &rest);
	}
	return needed - MIN(needed, cap.writable);
}

/*
 * What @dev lacks to stay open to thin volumes if its limit per replica falls to @then_bytes. Data
 * is spread evenly, so the result is scaled to what the pool would have to free.
 */
static uint64_t shortage_of(struct mdm_service *svc, const Pb__Pool *pool, const Pb__Device *dev,
			    const struct ledger_account *a, uint64_t then_bytes,
			    uint64_t moving_bytes)
{
	const struct svc_dev *known = svc_dev(svc, dev->id);
	uint64_t lacking = lacking_bytes(svc, pool, a, known, a->limits.pg_bytes - then_bytes,
					 moving_bytes + dev->capacity / 100 * START_PCT);

	return howmany(lacking, MAX(known->ledger.pgs[ASH_REPLICA_IN_SYNC], 1)) * pool->pg_count;
}

/* The largest shortage of a remaining device. */
static uint64_t device_shortage(struct mdm_service *svc, const Pb__Drill *d, const Pb__Pool *pool,
				const struct ledger_account *a, bool rebuilds)
{
	/* A replica that moves back takes its space until it has been deleted. */
	uint64_t moving_bytes = rebuilds ? ledger_lasting(a) / pool->pg_count : 0;
	uint64_t pg_bytes = a->limits.pg_bytes, most = 0;

	if (rebuilds)
		pg_bytes =
			MIN(pg_bytes, capacity_without(svc->st, d, pool).writable / pool->pg_count);
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->pool == pool->id && !mdm_drill_hits(d, dev))
			most = MAX(most, shortage_of(svc, pool, dev, a, pg_bytes, moving_bytes));
	return most;
}

/* Replicas move in one piece, so a device may get one more than its share. */
static uint64_t headroom_bytes(const Pb__Pool *pool, const struct ledger_account *a)
{
	uint64_t replicas = (uint64_t)pool->pg_count * ash_pool_replicas(pool);

	return a->limits.capacity / 100 * START_PCT +
	       ledger_lasting(a) / replicas * MIN(a->limits.present.devices, replicas);
}

static struct ash_error check_pool(struct mdm_service *svc, const Pb__Drill *d,
				   const struct ash_losses *losses, const Pb__Pool *pool)
{
	struct ledger_account a = ledger_account(svc, pool);
	bool grows = can_grow(svc->st, pool), has_units, rebuilds;
	Pb__CapacityUse use = drill_pool_use(svc, pool);
	char size[24];
	struct ash_outlook o;
	uint64_t missing = 0;

	use.used += grows ? headroom_bytes(pool, &a) : 0;
	o = ash_loss_outlook(losses, drill_loss(d->spec), pool, &use);
	has_units = !o.lacks_units;
	rebuilds = may_rebuild(d, pool, has_units);
	if (rebuilds)
		missing = o.outcome == PB__FAILURE_OUTCOME__OUTCOME_TOO_FEW_UNITS
				  ? missing_for_partial_rebuild(svc, d, pool, use.used)
				  : o.missing_bytes;
	if (grows && device_shortage(svc, d, pool, &a, false))
		return ash_error_make(ASH_E_STATE,
				      "storage pool \"%s\" is nearly full, so writes could fail "
				      "during the outage; add devices or free space",
				      pool->name);
	if (grows && rebuilds && has_units)
		missing = MAX(missing, device_shortage(svc, d, pool, &a, true));
	if (!missing)
		return ash_error_ok();
	return ash_error_make(ASH_E_STATE,
			      "storage pool \"%s\" lacks space for the rebuild%s; add devices or "
			      "free about %s",
			      pool->name, grows ? " and for new writes" : "",
			      ash_size_format(missing, size, sizeof(size)));
}

static struct ash_error check_pools(struct mdm_service *svc, const Pb__Drill *d,
				    const struct ash_losses *losses)
{
	struct ash_error err = ash_error_ok();

	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool)
		if (!ash_failed(&err) && mdm_drill_hits_pool(svc->st, d, pool->id))
			err = check_pool(svc, d, losses, pool);
	return err;
}

/* The longest outage below a grace period that every pool admits; 0 if there is none. */
static uint32_t find_shorter_outage_s(struct mdm_service *svc, const Pb__Drill *d,
				      const struct ash_losses *losses)
{
	uint32_t most_s = d->spec->deadline_s ?: ASH_DRILL_OUTAGE_MAX_S, best_s = 0;
	Pb__DrillSpec spec = *d->spec;
	Pb__Drill trial = *d;

	trial.spec = &spec;
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool) {
		uint32_t grace_s = pool->rebuild_grace_ms / 1000;

		spec.outage_s = MIN(grace_s - MIN(grace_s, RETURN_S), most_s);
		spec.outage_s = MIN(spec.outage_s, ASH_DRILL_OUTAGE_MAX_S);
		if (spec.outage_s > best_s && !check_pools(svc, &trial, losses).code)
			best_s = spec.outage_s;
	}
	return best_s;
}

struct ash_error drill_check_room(struct mdm_service *svc, const Pb__Drill *d)
{
	Pb__Map map = loss_health_map(svc->st);
	struct ash_losses *losses = ash_losses_new(&map);
	struct ash_error err = check_pools(svc, d, losses);
	uint32_t outage_s = ash_failed(&err) ? find_shorter_outage_s(svc, d, losses) : 0;

	ash_losses_free(losses);
	if (!outage_s)
		return err;
	return ash_error_make(err.code, "%s, or avoid the rebuild with --outage %u", err.message,
			      outage_s);
}

/* ---------------------------------------------------------------- during the fault */

/* The capacity of @pool once the target counts as lost; UINT64_MAX if no rebuild will lower it. */
static uint64_t capacity_in_rebuild(const struct mdm_state *st, const Pb__Drill *d,
				    const Pb__Pool *pool)
{
	struct mdm_capacity cap = capacity_without(st, d, pool);
	char shortfall[MDM_SHORTFALL_BYTES];

	if (mdm_capacity_shortfall(pool, &cap, shortfall) || !may_rebuild(d, pool, d->rebuildable))
		return UINT64_MAX;
	return cap.writable;
}

/* The limits per replica drop in one step when the grace period ends, so look beyond that. */
static bool is_filling(struct mdm_service *svc, const Pb__Drill *d, const Pb__Pool *pool)
{
	const struct ledger_account a = ledger_account(svc, pool);
	uint64_t then_bytes = a.limits.lost_replicas
				      ? UINT64_MAX
				      : capacity_in_rebuild(svc->st, d, pool) / pool->pg_count;
	uint64_t drop = a.limits.pg_bytes - MIN(a.limits.pg_bytes, then_bytes);

	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		const struct svc_dev *known = svc_dev(svc, dev->id);
		bool takes_writes = dev->rehearsed || !mdm_drill_hits(d, dev);

		if (dev->pool == pool->id && known->reported && takes_writes &&
		    lacking_bytes(svc, pool, &a, known, drop, dev->capacity / 100 * STOP_PCT))
			return true;
	}
	return false;
}

/*
 * A waiting write ends the fault even if the figures show room, as they do when the storage below a
 * device is full. If its volume is migrating, its primary may be in another pool.
 */
const Pb__Pool *drill_find_filling_pool(struct mdm_service *svc, const struct drill_run *r)
{
	const Pb__Pool *awaited = NULL;

	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool) {
		if (!mdm_drill_hits_pool(svc->st, r->d, pool->id))
			continue;
		if (pool->id == r->awaiting_pool ||
		    (is_filling(svc, r->d, pool) && can_grow(svc->st, pool)))
			return pool;
		awaited = r->awaiting_pool ? pool : NULL;
	}
	return awaited;
}

/* A server that commands have switched off may take minutes to start. */
static bool expects_target(const struct drill_run *r)
{
	const Pb__DrillSpec *s = r->d->spec;

	return ash_drill_since_ms(r->d, MDM_DRILL_PHASE(REJOIN)) <
	       (s->builtin ? DRILL_RETURN_MS : s->patience_s * 1000ull);
}

bool drill_awaits_space(struct mdm_service *svc, const struct drill_run *r, uint64_t pool)
{
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if ((!pool || dev->pool == pool) && mdm_drill_hits(r->d, dev) &&
		    !(mdm_device_usable(svc->st, dev) && ledger_counts_on(svc, dev)))
			return expects_target(r);
	return false;
}

bool drill_has_borrowed(struct mdm_service *svc, const Pb__Pool *pool)
{
	const struct drill_run *r = drill_current(svc);

	if (!r || r->lacked_room || !mdm_drill_hits_pool(svc->st, r->d, pool->id))
		return false;
	if (ash_drill_rehearses_loss(r->d->spec))
		return mdm_rehearsal_running(svc->st) &&
		       !svc_pool(svc, pool->id)->work[SVC_REBUILD].left;
	if (r->d->state != MDM_DRILL_STATE(RECOVERING))
		return r->d->state == MDM_DRILL_STATE(OUTAGE);
	return drill_awaits_space(svc, r, pool->id);
}

/* Whether @cmd fits with the target, but would be refused or starve thin volumes without it. */
static bool needs_target(struct mdm_service *svc, const Pb__Drill *d, const Pb__Command *cmd,
			 const Pb__Pool *pool)
{
	uint64_t rest = capacity_in_rebuild(svc->st, d, pool), whole, taken;
	struct ledger_claim claim = ledger_claim(svc, cmd, pool);
	struct ledger_account a = ledger_account(svc, pool);

	whole = a.limits.configured.writable;
	taken = ledger_lasting(&a) + claim.bytes;
	if (taken > whole)
		return false;
	if (claim.volume &&
	    taken + (can_grow(svc->st, pool) ? headroom_bytes(pool, &a) : 0) > MIN(rest, whole))
		return true;
	return rest < whole && ledger_snapshot_needs(svc, cmd, pool, whole);
}

const Pb__Pool *drill_find_needed_pool(struct mdm_service *svc, const Pb__Drill *d,
				       const Pb__Command *cmd)
{
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool)
		if (mdm_drill_hits_pool(svc->st, d, pool->id) && needs_target(svc, d, cmd, pool))
			return pool;
	return NULL;
}
