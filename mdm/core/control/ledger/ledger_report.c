// SPDX-License-Identifier: MIT
/* The ledger in the status and in events. */
#include <stdio.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/base/size.h"
#include "common/map/thresholds.h"
#include "mdm/core/control/ledger/ledger.h"
#include "mdm/core/control/migration/regroup.h"
#include "mdm/core/state/hooks.h"
#include "mdm/core/state/index.h"
#include "mdm/core/state/reasons.h"
#include "mdm/core/state/sealing/sealing.h"
#include "mdm/core/state/snapshots/vtree.h"

#define CALM_PCT 5 /* below a threshold by this much before it can warn again */
/* In a pool that seals also for this long, since its overlays come and go within seconds. */
#define SEAL_CALM_MS 3600000ULL

/* ---------------------------------------------------------------- status */

static const char *domain_of(struct mdm_service *svc, const Pb__Pool *pool)
{
	return mdm_name(svc->st, PB__KIND__KIND_DOMAIN, pool->domain);
}

static const char *scope_of_loss(const Pb__Pool *pool, const struct mdm_capacity *cap)
{
	if (cap->units <= ash_pool_replicas(pool))
		return "the largest SDS's or device's share of its fault unit";
	return mdm_pool_is_stretched(pool)
		       ? "the largest fault unit's share of its site"
		       : "the largest fault unit's share of the usable capacity";
}

#define REMEDY_BYTES 250

/* How a fixed spare gets to @pct, as the end of a message. */
static const char *fixed_remedy(struct mdm_service *svc, const Pb__Pool *pool, uint64_t taken,
				uint32_t pct, char text[REMEDY_BYTES])
{
	char size[24], first[60] = "";
	Pb__Pool then = *pool;
	uint64_t capacity;

	then.spare_pct = pct;
	then.raw_before_loss = 0;
	capacity = ledger_limits(svc, &then, NULL).capacity;
	if (taken > capacity)
		snprintf(first, sizeof(first), "free %s, then ",
			 ash_size_format(taken - capacity, size, sizeof(size)));
	snprintf(text, REMEDY_BYTES,
		 "%srun `ashlar pool set --pool %s --spare %u%% --protection-domain %s`", first,
		 pool->name, pct, domain_of(svc, pool));
	return text;
}

/* The same for an automatic one; NULL if the leader is about to raise it. */
static const char *automatic_remedy(struct mdm_service *svc, const Pb__Pool *pool,
				    const struct ledger_account *a, char text[REMEDY_BYTES])
{
	uint32_t pct = ledger_advised_spare(svc, pool, &a->limits);
	uint64_t lacks = ledger_spare_lacks(svc, pool, a, pct);
	char size[24];

	if (lacks)
		snprintf(text, REMEDY_BYTES,
			 "free %s, so that the automatic spare can grow to %u%%",
			 ash_size_format(lacks, size, sizeof(size)), pct);
	else if (ledger_spare_is_frozen(svc, pool) ||
		 svc_pool(svc, pool->id)->ledger.barrier.owner == pool->id)
		snprintf(
			text, REMEDY_BYTES,
			"wait for the automatic spare, which grows to %u%% once every device is in "
			"service and has reported, and no drain or rebuild is left",
			pct);
	else
		return NULL;
	return text;
}

static void warn_spent(struct mdm_service *svc, const Pb__Pool *pool, const struct ledger_limits *l,
		       Pb__QueryReply *q, Pb__PoolStatus *s)
{
	char left[24], spent[24], remedy[REMEDY_BYTES] = "";

	ash_size_format(l->spare, left, sizeof(left));
	ash_size_format(l->spare_spent, spent, sizeof(spent));
	if (!pool->auto_spare)
		snprintf(remedy, sizeof(remedy),
			 " and run `ashlar pool set --pool %s --spare %u%% --protection-domain %s`",
			 pool->name, pool->spare_pct, domain_of(svc, pool));
	if (pool->raw_before_loss / ash_pool_replicas(pool) > l->configured.data)
		mdm_reason_add_pool(
			q, MDM_WARNING, "POOL_SPARE_SPENT", s,
			"%s of the spare replace removed devices and %s are left, so another loss "
			"may not be fully rebuilt; add devices, or free space%s",
			spent, left, remedy);
	else if (!mdm_rehearsal_running(svc->st)) /* which gives it back at any loss */
		mdm_reason_add_pool(
			q, MDM_WARNING, "POOL_SPARE_SPENT", s,
			"%s of the spare replace devices that are out of service and %s are left, "
			"so another loss may not be fully rebuilt; restore or replace them",
			spent, left);
}

static void warn_spare(struct mdm_service *svc, const Pb__Pool *pool,
		       const struct ledger_account *a, Pb__QueryReply *q, Pb__PoolStatus *s)
{
	const struct mdm_capacity *cap = &a->limits.configured;
	struct ash_shard_spare shards = mdm_seal_spare_needed(svc->st, pool);
	uint32_t pct = MAX(shards.pct, cap->spare_needed_pct);
	char spare[24], needed[24], remedy[REMEDY_BYTES];

	if (pool->spare_pct >= pct ||
	    !(pool->auto_spare ? automatic_remedy(svc, pool, a, remedy)
			       : fixed_remedy(svc, pool, ledger_lasting(a), pct, remedy)))
		return;
	ash_size_format(a->limits.spare, spare, sizeof(spare));
	if (shards.pct > cap->spare_needed_pct)
		mdm_reason_add_pool(
			q, MDM_WARNING, "POOL_SPARE_LOW", s,
			"%s, which may not fit into the spare of %s; add a server, or %s",
			shards.narrows ? "the erasure code uses every server, so the repair of a "
					 "lost one needs larger shards"
				       : "after the loss of a fault unit, the smaller servers need "
					 "more than their share of the shards",
			spare, remedy);
	else if (cap->spare_for_site)
		mdm_reason_add_pool(
			q, MDM_WARNING, "POOL_SPARE_LOW", s,
			"if a site is lost, the other builds second replicas, which may not fit "
			"into the spare of %s; %s",
			spare, remedy);
	else
		mdm_reason_add_pool(
			q, MDM_WARNING, "POOL_SPARE_LOW", s,
			"spare of %s is below %s, which needs a spare of %s, so its loss may not be fully rebuilt; %s",
			spare, scope_of_loss(pool, cap),
			ash_size_format(cap->spare_needed, needed, sizeof(needed)), remedy);
}

static void warn_devices(struct mdm_service *svc, const Pb__Pool *pool,
			 const struct ledger_account *a, Pb__QueryReply *q, Pb__PoolStatus *s)
{
	const struct mdm_capacity *cap = &a->limits.present;
	uint32_t per_device = cap->devices ? ash_pool_replicas(pool) * s->pgs / cap->devices : 0;

	if (cap->devices && cap->units == 1)
		mdm_reason_add_pool(
			q, MDM_WARNING, "POOL_SINGLE_FAULT_UNIT", s,
			"all working devices are in one fault unit; %s replicas need %s",
			mdm_replicas_word(pool), mdm_replicas_word(pool));
	if (a->limits.spare_spent)
		warn_spent(svc, pool, &a->limits, q, s);
	else
		warn_spare(svc, pool, a, q, s);
	if (cap->devices && per_device < MDM_REPLICAS_GOOD)
		mdm_reason_add_pool(
			q, MDM_WARNING, "POOL_TOO_FEW_PGS", s,
			"only %u replicas per device (%d recommended): devices will fill "
			"unevenly; run `ashlar pool set --pool %s --pgs %u --protection-domain %s`",
			per_device, MDM_REPLICAS_GOOD, pool->name,
			regroup_good_count(pool, cap->devices), domain_of(svc, pool));
}

/* A device that is added to the wrong fault unit does not enlarge the pool. */
static const char *where_to_add(const Pb__Pool *pool, const struct ledger_limits *l)
{
	const struct mdm_capacity *cap = &l->configured;

	if (ledger_is_code_limited(l))
		return "; add a server, or devices to the smaller servers and fault sets, since "
		       "their size limits the shards";
	if (!cap->data || cap->data * ash_pool_replicas(pool) >= cap->raw - cap->raw / 50)
		return "";
	if (mdm_pool_is_stretched(pool))
		return "; add devices to the smaller sites or fault units, since the largest "
		       "already has more capacity than they can mirror";
	return "; add devices to the smaller fault units, since the largest already has more "
	       "capacity than they can mirror";
}

static const char *full_advice(struct mdm_service *svc, const Pb__Pool *pool)
{
	const Pb__PoolShare *share = svc_pool(svc, pool->id)->ledger.share;

	if (!share || !share->lent)
		return room_advice(svc->st, pool->id);
	return "writes wait for the space that a drill has taken, which returns with its target "
	       "and the rebalance";
}

static void warn_fill(struct mdm_service *svc, const Pb__Pool *pool, const struct ledger_limits *l,
		      Pb__QueryReply *q, Pb__PoolStatus *s)
{
	const char *where = where_to_add(pool, l);
	struct ash_thresholds limits = ash_thresholds_of(svc->st->system, pool);
	unsigned long long taken_pct = ash_taken_pct(s->capacity);
	uint32_t closed = room_closed_groups(svc, pool);

	if (closed && !ledger_defers_writes(&svc_pool(svc, pool->id)->ledger.purge))
		mdm_reason_add_pool(q, MDM_DEGRADED, "POOL_FULL", s,
				    "%u of %u PGs are full: a device has only spare and reserved "
				    "capacity left; %s",
				    closed, s->pgs, full_advice(svc, pool));
	if (taken_pct >= limits.critical_pct)
		mdm_reason_add_pool(q, MDM_WARNING, "POOL_NEAR_FULL", s,
				    "%llu %% of the usable capacity is in use%s", taken_pct, where);
	else if (taken_pct >= limits.high_pct)
		mdm_reason_add_pool(q, MDM_WARNING, "POOL_HIGH", s,
				    "%llu %% of the usable capacity is in use%s", taken_pct, where);
}

/* The devices in service stand in for those that are down, unless no PG has a current replica. */
static bool is_usage_known(struct mdm_service *svc, const Pb__Pool *pool, const Pb__PoolStatus *s)
{
	if (!s->failed_pgs || s->failed_pgs < s->pgs)
		return groups_told(svc, pool);
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->pool == pool->id && groups_naming(svc, dev->id) &&
		    !svc_dev(svc, dev->id)->reported)
			return false;
	return true;
}

static void fill_capacity(struct mdm_service *svc, const Pb__Pool *pool, const Pb__PoolStatus *s,
			  const struct ledger_account *a, Pb__CapacityUse *c)
{
	struct mdm_capacity volumes = {0};

	mdm_capacity_add_volumes(svc->st, pool, &volumes);
	pb__capacity_use__init(c);
	c->raw = a->limits.present.raw;
	c->spare = a->limits.spare;
	c->spare_spent = a->limits.spare_spent;
	c->usable = a->limits.capacity;
	c->used = a->used - a->purgeable;
	c->purgeable = a->purgeable;
	c->shards = ledger_shards(svc, pool);
	c->narrowed_shards = ledger_narrowed_shards(svc, pool);
	c->reserved_thick = a->thick;
	c->reserved_migration = a->migrations - a->revocable;
	c->free = c->usable - MIN(c->usable, ledger_lasting(a));
	c->fits = mdm_pool_seals(pool) ? ledger_data_that_fits(svc, pool, NULL) : c->usable;
	c->provisioned = volumes.thick + volumes.thin;
	c->untold = !svc_serves(svc) || !is_usage_known(svc, pool, s);
}

Pb__CapacityUse ledger_capacity_use(struct mdm_service *svc, const Pb__Pool *pool,
				    const Pb__PoolStatus *s)
{
	struct ledger_account a = ledger_account(svc, pool);
	Pb__CapacityUse use;

	fill_capacity(svc, pool, s, &a, &use);
	return use;
}

void ledger_report(struct mdm_service *svc, const Pb__Pool *pool, Pb__QueryReply *q,
		   Pb__PoolStatus *s)
{
	struct ledger_account a = ledger_account(svc, pool);

	s->capacity = ash_xcalloc(1, sizeof(*s->capacity));
	fill_capacity(svc, pool, s, &a, s->capacity);
	warn_devices(svc, pool, &a, q, s);
	warn_fill(svc, pool, &a.limits, q, s);
}

void ledger_warn_growth(struct mdm_service *svc, Pb__QueryReply *q, const Pb__Pool *source,
			const Pb__Migration *m, const char *volume)
{
	const Pb__Pool *pool = m->cancelled ? source : mdm_pool(svc->st, m->target);
	const Pb__PoolShare *share = svc_pool(svc, pool->id)->ledger.share;
	bool grows = false;

	MDM_EACH_BY(svc->st, MDM_VOLUMES_BY_VTREE, m->vtree, Pb__Volume, vol)
		grows |= vol->thin && mdm_volume_provisioned(vol);
	if (!grows || !share || !share->full)
		return;
	mdm_reason_add(q, MDM_WARNING, "POOL_NEAR_FULL", "pool", pool->name,
		       "storage pool \"%s\": volume \"%s\" needs space here until its migration "
		       "ends, so its writes that need new space may be refused; %s",
		       pool->name, volume, room_advice(svc->st, pool->id));
	mdm_reasons_qualify_pool(svc->st, q, q->n_reasons - 1, pool);
}

const char *ledger_rebuild_advice(struct mdm_service *svc, const Pb__Pool *pool)
{
	struct mdm_capacity up;

	if (mdm_pool_is_stretched(pool))
		return "; if the site is lost for good, see `ashlar pool set --sites none`";
	if (pool->table)
		return "";
	mdm_capacity_up(svc->st, pool, &up);
	if (up.units < ash_pool_replicas(pool) && up.units >= ASH_REPLICAS_DEFAULT)
		return "; to continue with two fault units, see `ashlar pool set --replicas 2`";
	if (up.units >= ash_pool_replicas(pool) && svc_pool(svc, pool->id)->ledger.has_thick)
		return "; a rebuild does not take what thick volumes have reserved";
	return "";
}

/* ---------------------------------------------------------------- events */

static void watch_fill(struct mdm_service *svc, const Pb__Pool *pool, uint64_t pct)
{
	struct ash_thresholds t = ash_thresholds_of(svc->st->system, pool);
	struct svc_pool *p = svc_pool(svc, pool->id);
	int level = pct >= t.critical_pct ? 2 : pct >= t.high_pct ? 1 : 0;

	if (level > p->level && level == 2)
		ctl_pool_event(svc, pool, PB__SEVERITY__SEV_CRITICAL, "POOL_CRITICAL",
			       "%llu %% of the usable capacity is in use; writes that need space "
			       "will soon fail: %s",
			       (unsigned long long)pct, room_advice(svc->st, pool->id));
	else if (level > p->level)
		ctl_pool_event(svc, pool, PB__SEVERITY__SEV_WARNING, "POOL_HIGH",
			       "%llu %% of the usable capacity is in use; plan to add devices",
			       (unsigned long long)pct);
	if (level > p->level || pct + CALM_PCT >= (p->level == 2 ? t.critical_pct : t.high_pct))
		p->level_ns = svc_now(svc);
	else if (!mdm_pool_seals(pool) || svc_now(svc) > p->level_ns + SEAL_CALM_MS * SVC_MS)
		p->level = level;
	if (level > p->level)
		p->level = level;
}

/* Raised when the rebuild is over, and so never for protected maintenance. */
static void watch_spare(struct mdm_service *svc, const Pb__Pool *pool,
			const struct ledger_limits *l)
{
	struct ledger_pool *p = &svc_pool(svc, pool->id)->ledger;
	char spent[24], left[24];

	if (!l->spare_spent)
		p->spent_told = false;
	if (!l->spare_spent || l->lost_replicas || p->spent_told)
		return;
	p->spent_told = true;
	ctl_pool_event(svc, pool, PB__SEVERITY__SEV_WARNING, "POOL_SPARE_SPENT",
		       "%s of the spare replace lost devices and %s are left; restore or replace "
		       "the devices",
		       ash_size_format(l->spare_spent, spent, sizeof(spent)),
		       ash_size_format(l->spare, left, sizeof(left)));
}

void ledger_watch(struct mdm_service *svc, const Pb__Pool *pool)
{
	struct ledger_account a;

	if (pool->table)
		return;
	a = ledger_account(svc, pool);
	if (!a.known || !a.limits.capacity)
		return;
	watch_fill(svc, pool, ledger_lasting(&a) * 100 / a.limits.capacity);
	watch_spare(svc, pool, &a.limits);
}
