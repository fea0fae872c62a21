// SPDX-License-Identifier: MIT
/* The account of a pool: its capacity, and everything that is charged to it. */
#include "mdm/core/control/ledger.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/clean.h"
#include "common/base/coverage.h"
#include "mdm/core/control/repair_int.h"
#include "mdm/core/state/sealing.h"
#include "mdm/core/state/sites.h"
#include "mdm/core/state/tables.h"
#include "mdm/core/state/vtree.h"

#define SEALING_PCT 3	   /* that the SDSs keep for overwrites of sealed chunks */
#define LARGE_REPLICA 1.25 /* times an average one, as the planner assumes */
/* What compaction leaves unused in a full pool: of each device, and of each shared extent. */
#define DEVICE_UNUSED_CELLS 320
#define EXTENT_UNUSED_CELLS 16

/* ---------------------------------------------------------------- capacity */

enum device_class {
	DEVICE_SERVING, /* or down within its grace period */
	DEVICE_LOST,	/* its replicas are being rebuilt elsewhere */
	DEVICE_GONE,	/* failed, or down and without a replica */
};

struct view {
	struct mdm_service *svc;
	const Pb__Pool *pool;
	const struct ledger_change *change;
	enum device_class up_to;
	bool any_lost, lost_replicas;
};

static enum device_class class_of(const struct view *v, const Pb__Device *dev)
{
	const struct repair r = {.svc = v->svc, .now = svc_now(v->svc), .pool = v->pool};
	const struct svc_dev *d = svc_dev(v->svc, dev->id);

	if (dev->state == PB__DEVICE_STATE__DEVICE_FAILED)
		return DEVICE_GONE;
	if (!v->pool->had_volume)
		return DEVICE_SERVING;
	if (!mdm_device_usable(v->svc->st, dev) && !groups_naming(v->svc, dev->id))
		return DEVICE_GONE;
	/* Without either, the repair controller has not looked at the device yet. */
	if ((d->usable || d->gone_ns) && rebuild_gone(&r, dev->id))
		return DEVICE_LOST;
	return maintain_protects(v->svc->st, dev->id) ? DEVICE_LOST : DEVICE_SERVING;
}

bool ledger_counts_on(struct mdm_service *svc, const Pb__Device *dev)
{
	return class_of(&(struct view){.svc = svc, .pool = mdm_pool(svc->st, dev->pool)}, dev) ==
	       DEVICE_SERVING;
}

static uint64_t unit_in_view(void *arg, const Pb__Device *dev)
{
	struct view *v = arg;
	const struct ledger_change *c = v->change;
	enum device_class class = class_of(v, dev);
	uint64_t unit = mdm_unit_of(v->svc->st, dev->id);

	if (c && mdm_belongs(v->svc->st, dev, c->kind, c->id)) {
		if (c->lost)
			class = DEVICE_GONE;
		else
			unit = c->unit;
	}
	if (c && c->up_only && !mdm_device_usable(v->svc->st, dev))
		class = DEVICE_GONE;
	if (class != DEVICE_SERVING) {
		v->any_lost = true;
		v->lost_replicas |= groups_naming(v->svc, dev->id) > 0;
	}
	return class <= v->up_to ? unit : 0;
}

static struct mdm_capacity capacity_up_to(struct view *v, enum device_class class)
{
	struct mdm_capacity cap;

	v->up_to = class;
	mdm_capacity_of(v->svc->st, v->pool, v->pool->spare_pct, unit_in_view, v, &cap);
	return cap;
}

static bool is_complete(const Pb__Pool *pool, const struct mdm_capacity *cap)
{
	char text[MDM_SHORTFALL_BYTES];

	return !mdm_capacity_shortfall(pool, cap, text);
}

/*
 * The spare replaces lost devices: the pool keeps its capacity as long as the others hold it.
 * Devices that are added meanwhile pay the spare back before they add capacity.
 */
static void spend_spare(struct view *v, struct ledger_limits *l)
{
	const Pb__Pool *pool = v->pool;
	struct mdm_capacity rest = capacity_up_to(v, DEVICE_SERVING);
	uint64_t before = pool->raw_before_replacement / ash_pool_replicas(pool);
	uint64_t had = before ? MIN(before, l->configured.data) : l->configured.data;
	uint64_t data = MAX(had, pool->raw_before_loss / ash_pool_replicas(pool));
	uint64_t promised = data / 100 * (100 - ash_kept_pct(pool->spare_pct)), most, spare;

	l->pg_bytes = promised / pool->pg_count;
	if (!is_complete(pool, &rest))
		rest = l->present; /* nothing can be rebuilt until a device returns */
	if (rest.data >= data && had < l->configured.data) {
		l->capacity = rest.writable;
		l->pg_bytes = l->capacity / pool->pg_count;
		l->spare = rest.spare;
	}
	if (!rest.data || rest.data >= data)
		return;
	most = rest.data / 100 * (100 - ash_kept_pct(0));
	spare = l->configured.spare;
	if (had < l->configured.data)
		spare = (uint64_t)((double)spare * (double)had / (double)l->configured.data);
	spare = MAX(spare, pool->raw_before_loss / 100 * pool->spare_pct);
	l->capacity = MIN(promised, most);
	l->pg_bytes = l->capacity / pool->pg_count;
	l->spare = (uint64_t)((double)rest.raw * (double)(most - l->capacity) / (double)rest.data);
	l->spare_spent = spare - MIN(spare, l->spare);
}

static bool is_draining(const struct view *v)
{
	const struct mdm_state *st = v->svc->st;

	if (v->change)
		return v->change->drains;
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->pool == v->pool->id && (dev->leaving || maintain_protects(st, dev->id)) &&
		    mdm_device_usable(st, dev) && groups_naming(v->svc, dev->id) &&
		    svc_dev(v->svc, dev->id)->groups[ASH_REPLICA_IN_SYNC])
			return true;
	return false;
}

/*
 * A device takes a replica only as a whole, and beside the planner's margins. Until a drain has
 * ended, each remaining device therefore needs room for a large replica and the thick margin.
 */
static void leave_room_for_drain(struct view *v, struct ledger_limits *l)
{
	const Pb__Pool *pool = v->pool;
	struct mdm_capacity rest = capacity_up_to(v, DEVICE_SERVING);
	uint64_t replicas = (uint64_t)ash_pool_replicas(pool) * pool->pg_count;
	uint32_t pgs = (uint32_t)howmany(replicas, MAX(rest.devices, 1));
	uint64_t kept =
		ledger_margin(v->svc, pool, pgs, 0) * rest.devices / ash_pool_replicas(pool);
	uint64_t most;

	if (!is_complete(pool, &rest))
		return;
	kept = MAX(kept, rest.data / 100) +
	       (mdm_pool_seals(pool) ? rest.data / 100 * SEALING_PCT : 0);
	most = (uint64_t)((double)(rest.data - MIN(rest.data, kept)) /
			  (1 + LARGE_REPLICA * rest.devices / (double)replicas));
	if (most >= l->capacity)
		return;
	l->pg_bytes -= MIN(l->pg_bytes, (l->capacity - most) / pool->pg_count);
	l->capacity = most;
}

static struct ash_sealing sealing_in_view(const struct view *v, const Pb__Pool *user)
{
	const Pb__Pool *recoded = v->change ? v->change->recoded : NULL;

	if (recoded && recoded->id == user->id)
		return ash_pool_sealing(recoded);
	return ash_pool_sealing(user->id == v->pool->id ? v->pool : user);
}

/* The part of the mirrors' raw capacity that the shards of every code in the pool can use. */
static double shard_share(struct view *v, const struct ledger_limits *l)
{
	const Pb__Pool *pool = v->pool;
	uint64_t raw = l->configured.data * ash_pool_replicas(pool), least = raw;
	uint64_t removed = pool->raw_before_loss - MIN(pool->raw_before_loss, raw);

	v->up_to = DEVICE_GONE;
	MDM_EACH(v->svc->st, PB__KIND__KIND_POOL, Pb__Pool, user) {
		struct ash_sealing s = sealing_in_view(v, user);
		uint64_t limit = s.data_shards && !user->table && s.shard_pool == pool->id
					 ? mdm_seal_raw_limit(v->svc->st, &s, unit_in_view, v)
					 : 0;

		/* The spare stands in for removed devices, which may have been the limiting ones.
		 */
		if (limit)
			least = MIN(least, limit + removed * (s.data_shards + s.parity_shards));
	}
	return least + ASH_CHUNK_BYTES < raw ? (double)least / (double)raw : 1;
}

/*
 * A server holds one shard of a chunk, so a wide code fills small servers first. Data that stays
 * mirrored uses all servers; the rest of the capacity counts only as far as shards can use it.
 */
static void limit_to_codes(struct view *v, struct ledger_limits *l)
{
	const struct ash_sealing own = ash_pool_sealing(v->pool);
	double share = shard_share(v, l);
	struct mdm_capacity volumes = {0};
	uint64_t mirrored = 0;
	bool known;

	l->shard_share = l->mirror_weight = share;
	if (share == 1)
		return;
	if (!own.data_shards || own.cold)
		mirrored = ctl_pool_used(v->svc, v->pool->id, &known);
	else
		l->mirror_weight = MAX(share, (double)(own.data_shards + own.parity_shards) /
						      own.data_shards / ash_pool_replicas(v->pool));
	mdm_capacity_add_volumes(v->svc->st, v->pool, &volumes);
	mirrored = MIN(MAX(mirrored, volumes.thick), l->capacity);
	l->beyond_shards = (uint64_t)((double)(l->capacity - mirrored) * (1 - share));
	l->capacity -= l->beyond_shards;
	l->unsealable = mirrored;
}

/*
 * Mirrors may go beyond the capacity, but the small servers must hold them both before and after
 * they are sealed. Otherwise seals fill those servers' spare, and no conversion finds room there.
 * Against the capacity, a mirrored byte therefore weighs the shards' share, or its sealed size.
 */
uint64_t ledger_most(const struct ledger_limits *l, uint64_t shards)
{
	uint64_t open = l->capacity - MIN(l->capacity, l->unsealable + shards);
	double beyond = (double)open * (1 / MIN(l->mirror_weight, 1) - 1);

	return l->capacity + MIN((uint64_t)beyond, l->beyond_shards);
}

/*
 * The spare also pays for the larger shards of a narrower code, so the free space stays. So does
 * the space that only the wide code could not use. A pool without capacity is not rationed, and
 * must not get any.
 */
static void cover_narrowing(struct mdm_service *svc, const Pb__Pool *pool, struct ledger_limits *l)
{
	uint64_t narrowed = ledger_narrowed_shards(svc, pool), raw = MIN(narrowed, l->spare);
	uint64_t beyond = MIN((narrowed - raw) / ash_pool_replicas(pool), l->beyond_shards);

	ASH_COVER_IF("narrow_chunks_exceed_spare", beyond);
	ASH_COVER_IF("narrow_chunks_without_capacity", raw && !l->present.data);
	l->spare -= raw;
	l->beyond_shards -= beyond;
	l->capacity += l->present.data ? raw / ash_pool_replicas(pool) + beyond : 0;
	l->pg_bytes += raw / ash_pool_replicas(pool) / pool->pg_count;
}

struct ledger_limits ledger_limits(struct mdm_service *svc, const Pb__Pool *pool,
				   const struct ledger_change *change)
{
	struct view v = {.svc = svc, .pool = pool, .change = change};
	struct ledger_limits l = {.present = capacity_up_to(&v, DEVICE_LOST)};

	l.configured = l.present;
	l.capacity = l.present.writable;
	l.pg_bytes = l.capacity / pool->pg_count;
	l.spare = l.present.spare;
	l.lost_replicas = v.lost_replicas;
	if ((v.any_lost || pool->raw_before_loss) &&
	    (pool->had_volume || mdm_pool_holds_shards(svc->st, pool->id))) {
		l.configured = capacity_up_to(&v, DEVICE_GONE);
		spend_spare(&v, &l);
	}
	if (mdm_pool_seals(pool))
		l.capacity -= MIN(l.capacity, l.present.data / 100 * SEALING_PCT);
	if (is_draining(&v))
		leave_room_for_drain(&v, &l);
	limit_to_codes(&v, &l);
	/* Whichever devices the spare stands in for, those that are present can hold the capacity.
	 */
	ASH_ASSERT_SLOW(l.capacity + l.beyond_shards <= l.present.data);
	cover_narrowing(svc, pool, &l);
	return l;
}

/* ---------------------------------------------------------------- charges */

/* What the thick volumes of @pool have yet to write. */
static uint64_t unwritten(struct mdm_service *svc, const Pb__Pool *pool)
{
	const struct mdm_state *st = svc->st;
	ash_auto_free uint64_t *written =
		ash_xcalloc(st->table[PB__KIND__KIND_VOLUME].count + 1, sizeof(*written));
	struct ash_htab by_node = {0};
	uint64_t sum = 0;

	MDM_EACH(st, PB__KIND__KIND_VOLUME, Pb__Volume, vol)
		if (!vol->thin && vol->pool == pool->id && !mdm_volume_frozen(st, vol) &&
		    ash_htab_put(&by_node, mdm_volume_layer(vol), &written[vol_i]))
			abort();
	room_allocated(svc, pool->n_migrations ? 0 : pool->id, &by_node);
	ash_htab_done(&by_node);
	MDM_EACH(st, PB__KIND__KIND_VOLUME, Pb__Volume, vol)
		if (!vol->thin && vol->pool == pool->id)
			sum += vol->size - MIN(vol->size, written[vol_i]);
	return sum;
}

/*
 * What has left @source. Its usage falls before the reports by layer show where the data went, so
 * whatever it has freed since then counts too, unless @pending covers that already.
 */
static uint64_t departed(struct mdm_service *svc, const Pb__Pool *source, uint64_t pending)
{
	uint64_t size = 0, settled = 0, left = 0, arrived, freed;

	for (size_t i = 0; i < source->n_migrations; i++) {
		const Pb__Migration *m = source->migrations[i];

		if (!m->table)
			continue;
		size += ledger_allocated(svc, m->vtree, 0);
		left += ledger_allocated(svc, m->vtree, source->id);
		settled += svc_pool(svc, m->table)->ledger.table.settled;
	}
	arrived = size - MIN(size, left);
	freed = left ? ledger_freed(svc, source) : 0;
	left -= MIN(left, freed - MIN(freed, pending));
	return MAX(arrived, settled - MIN(settled, left));
}

/* A replica that has just moved may be in the reports of neither pool. */
static uint64_t yet_to_arrive(struct mdm_service *svc, const Pb__Pool *source,
			      const Pb__Migration *m)
{
	uint64_t size, arrived;

	if (!m->table)
		return ledger_allocated(svc, m->vtree, source->id);
	size = ledger_allocated(svc, m->vtree, 0);
	size = MAX(size, svc_pool(svc, m->table)->ledger.table.settled);
	arrived = ledger_allocated(svc, m->vtree, m->target);
	return size - MIN(size, arrived);
}

/* Each side is charged for the data on the other, so the migration can end in either direction. */
static void charge_migrations(struct mdm_service *svc, const Pb__Pool *pool,
			      struct ledger_account *a)
{
	MDM_EACH_MIGRATION(svc->st, source, m) {
		uint64_t thick;

		if (m->target != pool->id)
			continue;
		thick = ledger_unwritten(svc, m->vtree);
		a->unwritten += thick;
		a->migrations += thick;
		if (!m->cancelled)
			a->migrations += yet_to_arrive(svc, source, m);
	}
}

static bool has_shared_extents(struct mdm_service *svc, const Pb__Pool *pool)
{
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->pool == pool->id && svc_dev(svc, dev->id)->stats.shared_extents)
			return true;
	return false;
}

uint64_t ledger_rounding(struct mdm_service *svc, const Pb__Pool *pool, const Pb__Pool *sender)
{
	bool shared = has_shared_extents(svc, pool) || (sender && has_shared_extents(svc, sender));
	uint64_t cells = 0;

	MDM_EACH_MIGRATION(svc->st, source, m)
		shared = shared || (m->target == pool->id && has_shared_extents(svc, source));
	if (!shared)
		return 0;
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->pool == pool->id)
			cells += DEVICE_UNUSED_CELLS +
				 EXTENT_UNUSED_CELLS * svc_dev(svc, dev->id)->stats.shared_extents;
	return cells * ASH_BLOCK_BYTES / ash_pool_replicas(pool);
}

uint64_t ledger_used(struct mdm_service *svc, const Pb__Pool *pool, bool *ret_known)
{
	uint64_t mirrors = ctl_pool_used(svc, pool->id, ret_known);

	return mirrors - ledger_overscaled(svc, pool, mirrors) +
	       ledger_shards(svc, pool) / ash_pool_replicas(pool);
}

/* Mirrors can fill the space that the codes cannot use. What they have taken of it is usable. */
static uint64_t taken_beyond_shards(const struct ledger_limits *l, uint64_t taken)
{
	ASH_COVER_IF("mirrors_exceed_code_capacity", l->beyond_shards && taken > l->capacity);
	return MIN(l->beyond_shards, taken - MIN(taken, l->capacity));
}

struct ledger_account ledger_account(struct mdm_service *svc, const Pb__Pool *pool)
{
	struct ledger_account a = {.limits = ledger_limits(svc, pool, NULL)};
	uint64_t pending = ledger_pending(svc, pool);
	uint64_t growth = ledger_conversions(svc, pool).growth;

	a.used = ledger_used(svc, pool, &a.known);
	a.thick = a.unwritten = unwritten(svc, pool) + pending;
	a.migrations = departed(svc, pool, pending) + growth;
	charge_migrations(svc, pool, &a);
	a.taken = a.used + a.thick + a.migrations + svc_pool(svc, pool->id)->ledger.assumed;
	a.taken += ledger_rounding(svc, pool, NULL);
	a.shards = ledger_shards(svc, pool) / ash_pool_replicas(pool) + growth;
	a.most = ledger_most(&a.limits, a.shards);
	a.limits.capacity += taken_beyond_shards(&a.limits, a.taken);
	a.free = a.limits.capacity - MIN(a.taken, a.limits.capacity);
	return a;
}
