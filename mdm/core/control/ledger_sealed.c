// SPDX-License-Identifier: MIT
/*
 * Sealed data in the ledger. Shards are charged to the pool that holds them, divided by its replica
 * count like all raw use. Only savings that were achieved count, never expected ones.
 */
#include <sys/param.h>

#include "mdm/core/apply/sealing.h"
#include "mdm/core/control/ledger.h"
#include "mdm/core/control/ledger_course.h"
#include "mdm/core/control/node_use.h"
#include "mdm/core/control/sealing.h"
#include "mdm/core/state/tables.h"
#include "mdm/core/state/vtree.h"

static uint64_t share(uint64_t bytes, uint64_t part, uint64_t whole)
{
	return whole ? (uint64_t)((double)bytes * (double)MIN(part, whole) / (double)whole) : 0;
}

bool ledger_seals_are_current(struct mdm_service *svc, uint64_t pool)
{
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, table)
		if (mdm_sealing_in_use(table) &&
		    (table->id == pool || mdm_pool_has_holder(table, pool)) &&
		    !seal_is_current(seal_table(svc, table->id)))
			return false;
	return true;
}

/* The seal reports on a pool or table. They count against the settings of @goal. */
struct reported {
	const Pb__Pool *table, *goal;
	struct seal_counts counts;
};

/*
 * After a cancellation or its reversal, old and new reports mean opposite things by a foreign
 * chunk. The sums from before therefore stand until all primaries have reported again.
 */
static struct reported reported_on(struct mdm_service *svc, const Pb__Pool *table)
{
	const struct seal_table *t = seal_table(svc, table->id);
	struct ledger_course *c;
	uint64_t goal;

	if (!table->table)
		return (struct reported){table, table, t->sum};
	goal = mdm_table_goal(svc->st, table)->id;
	c = ledger_course(svc, table->table->vtree);
	if (c->table != table->id)
		*c = (struct ledger_course){.table = table->id, .goal = goal};
	if (c->goal != goal)
		c->turned = table->version;
	c->goal = goal;
	if (t->assessed >= c->turned) {
		c->counts = t->sum;
		c->counted_for = goal;
	}
	return (struct reported){table, mdm_pool(svc->st, c->counted_for), c->counts};
}

static uint64_t held_by(struct mdm_service *svc, const Pb__Device *dev)
{
	return dev->number && mdm_device_usable(svc->st, dev)
		       ? svc_dev(svc, dev->id)->stats.shard_bytes
		       : 0;
}

/*
 * A server that fails takes its shards and its primaries' reports with it. Until the new primaries
 * have reported, the shards that are missing follow from the last current figures.
 */
static uint64_t missing_since_reports(struct mdm_service *svc, const Pb__Pool *pool)
{
	uint64_t missing = svc_pool(svc, pool->id)->ledger.missing_shards, returned = 0, lost = 0;

	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		uint64_t counted;

		if (dev->pool != pool->id)
			continue;
		counted = svc_dev(svc, dev->id)->ledger.counted_shards;
		if (!mdm_device_usable(svc->st, dev))
			lost += counted;
		else if (!counted)
			returned += held_by(svc, dev);
	}
	return missing - MIN(missing, returned) + lost;
}

uint64_t ledger_named_shards(struct mdm_service *svc, const Pb__Pool *pool)
{
	uint64_t named = 0;

	if (!seal_refresh(svc))
		return 0;
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, table) {
		struct reported r;

		if (!mdm_pool_has_holder(table, pool->id))
			continue;
		r = reported_on(svc, table);
		if (ash_pool_sealing(r.goal).shard_pool == pool->id &&
		    (mdm_pool_seals(r.goal) || table->sealing->n_holders == 1))
			named += share(r.counts.shard_bytes, r.counts.stubs - r.counts.foreign,
				       r.counts.stubs);
	}
	return named;
}

uint64_t ledger_shards(struct mdm_service *svc, const Pb__Pool *pool)
{
	uint64_t held = 0, named = ledger_named_shards(svc, pool);

	if (!seal_refresh(svc))
		return 0;
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->pool == pool->id)
			held += held_by(svc, dev);
	if (!ledger_seals_are_current(svc, pool->id))
		held += missing_since_reports(svc, pool);
	return MAX(held, named);
}

void ledger_note_shards(struct mdm_service *svc, const Pb__Pool *pool)
{
	struct ledger_pool *p = &svc_pool(svc, pool->id)->ledger;
	uint64_t held = 0, shards;
	bool whole = true;

	if (!seal_refresh(svc) || !ledger_seals_are_current(svc, pool->id))
		return;
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		if (dev->pool != pool->id)
			continue;
		held += svc_dev(svc, dev->id)->ledger.counted_shards = held_by(svc, dev);
		whole &= mdm_device_usable(svc->st, dev);
	}
	shards = ledger_shards(svc, pool);
	/* If nothing is missing, the reports exceed the devices' totals only by being older. */
	p->missing_shards = whole && !pool->raw_before_loss ? 0 : shards - held;
	p->shards_counted = true;
}

uint64_t ledger_unknown_shards(struct mdm_service *svc, const Pb__Pool *pool)
{
	uint64_t bytes = 0;

	if (svc_pool(svc, pool->id)->ledger.shards_counted ||
	    ledger_seals_are_current(svc, pool->id))
		return 0;
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->pool == pool->id && !mdm_device_usable(svc->st, dev) &&
		    mdm_device_holds_shards(svc->st, dev))
			bytes += dev->capacity;
	return bytes;
}

/* Sealed chunks that change from one pool's settings to another's. */
struct conversion {
	struct seal_counts counts;
	struct ash_sealing from, to;
	uint64_t mirrors; /* the pool that takes them if they are unsealed */
};

static uint64_t raw_after(const struct conversion *v)
{
	const struct ash_sealing *from = &v->from, *to = &v->to;
	uint64_t payload = v->counts.sealed_bytes;

	if (from->data_shards && (to->compression || !from->compression))
		payload = share(v->counts.shard_bytes, from->data_shards,
				from->data_shards + from->parity_shards);
	/* The chunks may still have an earlier, wider code than @from. */
	if (!to->compression)
		payload = MAX(payload, v->counts.sealed_bytes);
	else if (!from->data_shards)
		payload = MIN(payload, v->counts.shard_bytes);
	return payload / to->data_shards * (to->data_shards + to->parity_shards);
}

/* Adds what that does to the use of @pool. One conversion's savings do not pay for another. */
static void add_flow(struct ledger_flow *flow, const struct conversion *v, const Pb__Pool *pool)
{
	const struct seal_counts *c = &v->counts;
	uint64_t needed = 0, freed = 0;

	if (!v->to.data_shards && v->mirrors == pool->id)
		needed = c->stubs * ASH_CHUNK_BYTES;
	else if (v->to.data_shards && v->to.shard_pool == pool->id)
		needed = raw_after(v) / ash_pool_replicas(pool);
	if (v->from.shard_pool == pool->id)
		freed = share(c->shard_bytes, c->stubs - c->foreign, c->stubs) /
			ash_pool_replicas(pool);
	flow->growth += needed - MIN(needed, freed);
	flow->replaced += MIN(needed, freed);
	flow->saved += freed - MIN(needed, freed);
}

static struct seal_counts part_of(const struct seal_counts *c, uint64_t stubs)
{
	return (struct seal_counts){.stubs = stubs,
				    .foreign = MIN(c->foreign, stubs),
				    .sealed_bytes = share(c->sealed_bytes, stubs, c->stubs),
				    .shard_bytes = share(c->shard_bytes, stubs, c->stubs)};
}

/* The settings of @source, without the savings that its chunks lose in @target. */
static struct ash_sealing after_round_trip(const Pb__Pool *source, const Pb__Pool *target)
{
	struct ash_sealing s = ash_pool_sealing(source), there = ash_pool_sealing(target);

	if (!there.data_shards)
		s.data_shards = 0;
	if (!there.compression)
		s.compression = there.compression;
	return s;
}

bool ledger_cancellation_grows(const Pb__Pool *source, const Pb__Pool *target)
{
	struct ash_sealing before = ash_pool_sealing(source),
			   after = after_round_trip(source, target);

	return before.data_shards &&
	       (!after.data_shards || after.compression != before.compression);
}

/* What a cancellation adds to @pool if the target has unsealed or decompressed all of the chunks.
 */
static uint64_t round_trip_growth(struct seal_counts counts, const Pb__Pool *source,
				  const Pb__Pool *target, const Pb__Pool *pool)
{
	const struct conversion v = {.counts = counts,
				     .from = ash_pool_sealing(source),
				     .to = after_round_trip(source, target),
				     .mirrors = source->id};
	struct ledger_flow flow = {0};

	if (ledger_cancellation_grows(source, target))
		add_flow(&flow, &v, pool);
	return flow.growth;
}

/* The sealed chunks of a migration, less the @reported ones that its table is charged for. */
static void add_vtree(struct mdm_service *svc, struct ledger_flow *flow, uint64_t vtree,
		      uint64_t reported, const Pb__Pool *source, const Pb__Pool *target,
		      const Pb__Pool *pool)
{
	struct conversion v = {.from = ash_pool_sealing(source),
			       .to = ash_pool_sealing(target),
			       .mirrors = target->id};
	struct seal_counts sums[2] = {0};
	uint64_t all, rest;

	if (!mdm_sealing_in_use(source))
		return;
	seal_counts_add_vtree(svc, sums, vtree);
	all = sums[false].stubs + sums[true].stubs;
	rest = all - MIN(all, reported);
	v.counts = part_of(&sums[false], share(sums[false].stubs, rest, all));
	add_flow(flow, &v, pool);
	flow->growth += round_trip_growth(v.counts, source, target, pool);
	v.counts = part_of(&sums[true], share(sums[true].stubs, rest, all));
	v.to.data_shards = 0;
	add_flow(flow, &v, pool);
}

/* A migration that has not begun. */
static void add_queued(struct mdm_service *svc, struct ledger_flow *flow, uint64_t vtree,
		       const Pb__Pool *source, const Pb__Pool *target, const Pb__Pool *pool)
{
	add_vtree(svc, flow, vtree, 0, source, target, pool);
}

/* After its start, the primaries' last reports still list the chunks under the source. */
static void add_unreported(struct mdm_service *svc, struct ledger_flow *flow,
			   const Pb__Pool *source, const Pb__Migration *m, const Pb__Pool *pool)
{
	const struct seal_table *t = seal_table(svc, m->table);

	if (t && !seal_is_current(t))
		add_vtree(svc, flow, m->vtree,
			  reported_on(svc, mdm_pool(svc->st, m->table)).counts.stubs, source,
			  mdm_pool(svc->st, m->target), pool);
}

/* As add_flow(), but the part of the chunks that @vtree exempts from sealing is unsealed. */
static void add_flow_of(struct mdm_service *svc, struct ledger_flow *flow, uint64_t vtree,
			struct conversion v, const Pb__Pool *pool)
{
	struct seal_counts sums[2] = {0}, all = v.counts;
	uint64_t exempt;

	seal_counts_add_vtree(svc, sums, vtree);
	exempt = share(all.stubs, sums[true].stubs, sums[false].stubs + sums[true].stubs);
	v.counts = part_of(&all, all.stubs - exempt);
	add_flow(flow, &v, pool);
	v.counts = part_of(&all, exempt);
	v.to.data_shards = 0;
	add_flow(flow, &v, pool);
}

/* The chunks that have yet to move. The others have the goal's code, which may be smaller. */
static struct seal_counts not_moved(const struct reported *r)
{
	struct seal_counts c = part_of(&r->counts, r->counts.foreign);
	struct ash_sealing code = ash_pool_sealing(r->goal);
	uint64_t moved = r->counts.sealed_bytes - c.sealed_bytes;

	c.foreign = 0;
	if (!code.data_shards || code.compression)
		return c;
	moved = moved / code.data_shards * (code.data_shards + code.parity_shards);
	c.shard_bytes =
		MAX(c.shard_bytes, r->counts.shard_bytes - MIN(r->counts.shard_bytes, moved));
	return c;
}

/*
 * The migration ends in @other instead. The chunks that have arrived return, and the rest grow
 * where they are if the settings of @other have changed since they were sealed. The target may
 * unseal or decompress all of them before a cancellation.
 */
static void add_reversal(struct mdm_service *svc, struct ledger_flow *flow,
			 const struct reported *r, const Pb__Pool *other, const Pb__Pool *pool)
{
	struct conversion v = {.counts = part_of(&r->counts, r->counts.stubs - r->counts.foreign),
			       .from = ash_pool_sealing(r->goal),
			       .to = ash_pool_sealing(other),
			       .mirrors = other->id};
	struct ledger_flow in_place = {0};

	/* A goal that does not seal holds shards only as a cold pool, with its user's code. */
	if (!v.from.data_shards && v.from.shard_pool == v.to.shard_pool)
		v.from = v.to;
	if (other->id == r->table->table->source)
		v.to = after_round_trip(other, r->goal);
	v.counts.foreign = 0;
	add_flow_of(svc, flow, r->table->table->vtree, v, pool);
	v.counts = not_moved(r);
	v.from = v.to;
	if (!mdm_pool_has_holder(r->table, v.from.shard_pool))
		v.from.shard_pool = 0;
	add_flow_of(svc, &in_place, r->table->table->vtree, v, pool);
	flow->growth += in_place.growth;
}

static uint64_t mirrors_of(const Pb__Pool *table)
{
	return table->table ? table->sealing->own_pool : table->id;
}

/* Chunks that are to be unsealed or resealed, or to move to another pool's devices. */
static void add_reported(struct mdm_service *svc, struct ledger_flow *flow,
			 const struct reported *r, const Pb__Pool *pool)
{
	const struct seal_counts *c = &r->counts;
	const struct mdm_seal_change up = {.up_only = true};
	char missing[MDM_SEAL_TEXT_BYTES];
	/* The reports may predate the end of sealing. */
	struct conversion v = {
		.counts = part_of(c, mdm_pool_seals(r->goal) ? c->to_unseal : c->stubs),
		.from = ash_pool_sealing(r->goal),
		.mirrors = r->goal->id};

	if (!mdm_pool_has_holder(r->table, pool->id))
		v.from.shard_pool = 0;
	add_flow(flow, &v, pool);
	if (!mdm_pool_seals(r->goal) || v.from.shard_pool != pool->id)
		return;
	flow->growth += c->growth_bytes / ash_pool_replicas(pool);
	if (!c->misplaced || mdm_seal_shortfall(svc->st, r->goal, &up, missing))
		return;
	flow->saved += c->narrowed_bytes / ash_pool_replicas(pool);
	flow->recodes = true;
}

/* What it takes for the sealed chunks of @table to get the settings of pool @end. */
static void add_table(struct mdm_service *svc, struct ledger_flow *flow, const Pb__Pool *table,
		      const Pb__Pool *end, const Pb__Pool *pool)
{
	struct reported r;

	if (!mdm_sealing_in_use(table))
		return;
	r = reported_on(svc, table);
	if (r.goal == end)
		add_reported(svc, flow, &r, pool);
	else
		add_reversal(svc, flow, &r, end, pool);
}

struct ledger_flow ledger_conversions(struct mdm_service *svc, const Pb__Pool *pool)
{
	struct ledger_flow flow = {0};

	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, user)
		if (!user->table)
			add_table(svc, &flow, user, user, pool);
	MDM_EACH_MIGRATION(svc->st, source, m) {
		const Pb__Pool *target = mdm_pool(svc->st, m->target);

		if (!m->table) {
			add_queued(svc, &flow, m->vtree, source, target, pool);
			continue;
		}
		add_table(svc, &flow, mdm_pool(svc->st, m->table), source, pool);
		if (m->cancelled)
			continue;
		add_table(svc, &flow, mdm_pool(svc->st, m->table), target, pool);
		add_unreported(svc, &flow, source, m, pool);
	}
	return flow;
}

/* ---------------------------------------------------------------- commands */

static bool converts(const struct ash_sealing *a, const struct ash_sealing *b)
{
	return a->data_shards != b->data_shards || a->parity_shards != b->parity_shards ||
	       a->compression != b->compression || a->shard_pool != b->shard_pool;
}

const Pb__Pool *ledger_converted_table(const struct mdm_state *st, const Pb__Command *cmd)
{
	const Pb__Volume *vol = NULL;
	const Pb__Pool *pool = NULL;

	if (cmd->c_case == PB__COMMAND__C_POOL_SET && mdm_pool(st, cmd->pool_set->pool)) {
		struct ash_sealing from, to;
		struct mdm_pool_preview then;

		pool = mdm_pool(st, cmd->pool_set->pool);
		mdm_pool_preview(pool, cmd->pool_set, &then);
		from = ash_pool_sealing(pool);
		to = ash_pool_sealing(&then.pool);
		/* A cold pool also gets the chunks that an unsealing has not reached yet. */
		if (!from.data_shards && !(to.cold && mdm_sealing_in_use(pool)))
			return NULL;
		return pool->had_volume && converts(&from, &to) ? pool : NULL;
	}
	if (cmd->c_case == PB__COMMAND__C_VOLUME_SET &&
	    cmd->volume_set->seal == PB__TOGGLE__TOGGLE_OFF)
		vol = mdm_volume(st, cmd->volume_set->volume);
	if (cmd->c_case == PB__COMMAND__C_MIGRATE &&
	    cmd->migrate->action == PB__MIGRATE_ACTION__MIGRATE_START)
		vol = mdm_volume(st, cmd->migrate->volume);
	pool = vol ? mdm_pool(st, MDM_PLACED_BY(vol)) : NULL;
	return pool && mdm_sealing_in_use(pool) ? pool : NULL;
}

bool ledger_unseals_into(const struct mdm_state *st, const Pb__Command *cmd, const Pb__Pool *pool)
{
	const Pb__Pool *table = ledger_converted_table(st, cmd);
	struct mdm_pool_preview then;

	if (!table || mirrors_of(table) != pool->id)
		return false;
	if (cmd->c_case != PB__COMMAND__C_POOL_SET)
		return cmd->c_case == PB__COMMAND__C_VOLUME_SET;
	mdm_pool_preview(table, cmd->pool_set, &then);
	return !ash_pool_sealing(&then.pool).data_shards;
}

/* A seal report takes a scan, whereas every heartbeat has the number of stubs. */
uint64_t ledger_unreported_stubs(struct mdm_service *svc, const Pb__Pool *table)
{
	uint64_t domain = table->domain, reported = 0;
	double held = 0;

	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool)
		if (pool->domain == domain && mdm_sealing_in_use(pool))
			reported += seal_table(svc, pool->id)->sum.stubs;
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		const Pb__Pool *pool = mdm_pool(svc->st, dev->pool);

		if (pool->domain == domain && groups_weight(svc, dev))
			held += node_use_replica_weight(svc, pool) *
				(double)svc_dev(svc, dev->id)->stats.stubs /
				ash_pool_replicas(pool);
	}
	return (uint64_t)held - MIN((uint64_t)held, reported);
}

/* The seal reports' sums, if they are comparable with a usage that is scaled; else NULL. */
static const struct seal_counts *counts_if_scaled(struct mdm_service *svc, const Pb__Pool *pool)
{
	if (pool->table || !mdm_sealing_in_use(pool) || !node_use_is_scaled(svc, pool) ||
	    !seal_is_current(seal_table(svc, pool->id)))
		return NULL;
	return &seal_table(svc, pool->id)->sum;
}

/*
 * Mirrors and stubs together are even among the PGs, so the scaling adds as many mirrors as it
 * misses stubs. A late seal report has the same effect, but only chunks that are to be unsealed
 * count here, and those are charged in full already.
 */
uint64_t ledger_overscaled(struct mdm_service *svc, const Pb__Pool *pool, uint64_t used)
{
	const struct seal_counts *c = counts_if_scaled(svc, pool);
	double weight = MAX(node_use_replica_weight(svc, pool), node_use_weight(svc, pool->id));
	uint64_t scaled, missed, unsealing, reported;
	double held = 0;

	if (!c || weight <= 1)
		return 0;
	unsealing = mdm_pool_seals(pool) ? c->to_unseal : c->stubs;
	reported = c->stubs;
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		const struct svc_dev *d = svc_dev(svc, dev->id);

		if (dev->pool == pool->id && groups_weight(svc, dev))
			held += node_use_sample_weight(svc, pool, d) * (double)d->stats.stubs;
	}
	scaled = (uint64_t)(held / ash_pool_replicas(pool));
	missed = MIN(reported - MIN(reported, scaled), unsealing) * ASH_CHUNK_BYTES;
	return MIN(missed, used - (uint64_t)((double)used / weight));
}

uint64_t ledger_underscaled(struct mdm_service *svc, const Pb__Pool *pool)
{
	const struct seal_counts *c = counts_if_scaled(svc, pool);
	uint64_t hot = c ? c->hot_bytes : 0, used;
	bool known;

	if (!hot)
		return 0;
	used = ctl_pool_used(svc, pool->id, &known);
	used -= ledger_overscaled(svc, pool, used);
	return hot - MIN(hot, used);
}

static uint64_t migration_claim(struct mdm_service *svc, const Pb__CmdMigrate *c,
				const Pb__Pool *pool)
{
	const Pb__Volume *vol = mdm_volume(svc->st, c->volume);
	const Pb__Pool *source = mdm_pool(svc->st, vol->pool), *target = mdm_pool(svc->st, c->pool);
	const Pb__Migration *m = mdm_migration(source, vol->vtree);
	struct ledger_flow flow = {0};

	if (!m) {
		add_queued(svc, &flow, vol->vtree, source, target, pool);
	} else if (m->cancelled && m->table && target) {
		struct seal_counts sums[2] = {0};

		add_table(svc, &flow, mdm_pool(svc->st, m->table), target, pool);
		seal_counts_add_vtree(svc, sums, vol->vtree);
		sums[false] = part_of(&sums[false], sums[false].stubs - sums[false].foreign);
		sums[false].foreign = 0;
		flow.growth += round_trip_growth(sums[false], source, target, pool);
	}
	return flow.growth;
}

/* A migration's sealed chunks take the settings of the pool in which it ends. */
static uint64_t migrating_growth(struct mdm_service *svc, const Pb__CmdPoolSet *c,
				 const Pb__Pool *pool)
{
	const Pb__Pool *end = mdm_pool(svc->st, c->pool);
	struct mdm_pool_preview then;
	uint64_t growth = 0;

	if (!end)
		return 0;
	mdm_pool_preview(end, c, &then);
	MDM_EACH_MIGRATION(svc->st, source, m) {
		const Pb__Pool *from =
			mdm_sealing_in_use(source) ? source : mdm_pool(svc->st, m->target);
		struct ledger_flow old = {0}, new = {0};
		uint64_t before, after;

		if (source == end ? !m->table : m->target != end->id || m->cancelled)
			continue;
		add_queued(svc, &old, m->vtree, from, end, pool);
		add_queued(svc, &new, m->vtree, from, &then.pool, pool);
		before = old.growth + old.replaced;
		after = new.growth + new.replaced;
		growth += after - MIN(after, before);
	}
	return growth;
}

/* An exempted volume is unsealed in its migration's other pool, should the migration end there. */
static uint64_t exempted_growth(struct mdm_service *svc, const Pb__Volume *vol,
				const Pb__Pool *pool)
{
	const Pb__Pool *source = mdm_pool(svc->st, vol->pool);
	const Pb__Migration *m = mdm_migration(source, vol->vtree);
	struct conversion v = {.from = ash_pool_sealing(source),
			       .to = ash_pool_sealing(pool),
			       .mirrors = pool->id};
	struct ledger_flow old = {0};
	uint64_t after;

	if (!m || m->cancelled || vol->no_seal || pool->id != (m->table ? source->id : m->target))
		return 0;
	v.counts = seal_counts_of(svc, vol);
	add_flow(&old, &v, pool);
	after = v.counts.stubs * ASH_CHUNK_BYTES;
	return after - MIN(after, old.growth + old.replaced);
}

/* The chunks that a command converts: not those that are charged as mirrors already and stay so. */
static uint64_t converted_stubs(const struct conversion *v, const Pb__Pool *table,
				const struct seal_counts *c)
{
	if (v->from.data_shards || !v->to.cold)
		return c->stubs - c->to_unseal;
	return c->stubs - (mdm_pool_has_holder(table, v->to.shard_pool) ? c->foreign : 0);
}

struct ledger_flow ledger_command_flow(struct mdm_service *svc, const Pb__Command *cmd,
				       const Pb__Pool *pool)
{
	const Pb__Pool *table = ledger_converted_table(svc->st, cmd);
	struct ledger_flow flow = {0};
	struct mdm_pool_preview then;
	struct seal_counts c;
	struct conversion v;

	if (cmd->c_case == PB__COMMAND__C_POOL_SET)
		flow.growth = migrating_growth(svc, cmd->pool_set, pool);
	if (!table)
		return flow;
	c = seal_table(svc, table->id)->sum;
	v = (struct conversion){.from = ash_pool_sealing(table), .mirrors = mirrors_of(table)};
	if (cmd->c_case == PB__COMMAND__C_POOL_SET) {
		mdm_pool_preview(table, cmd->pool_set, &then);
		v.to = ash_pool_sealing(&then.pool);
	} else {
		const Pb__Volume *vol = mdm_volume(svc->st, cmd->volume_set->volume);

		c = seal_counts_of(svc, vol);
		flow.growth = exempted_growth(svc, vol, pool);
	}
	v.counts = part_of(&c, converted_stubs(&v, table, &c));
	/* What narrow chunks have borrowed from the spare returns there, not to their mirrors. */
	if (!v.to.data_shards && ledger_narrowed_shards(svc, pool))
		v.counts.shard_bytes -= MIN(v.counts.shard_bytes, c.narrowed_bytes);
	add_flow(&flow, &v, pool);
	return flow;
}

uint64_t ledger_conversion_claim(struct mdm_service *svc, const Pb__Command *cmd,
				 const Pb__Pool *pool)
{
	if (cmd->c_case != PB__COMMAND__C_MIGRATE)
		return ledger_command_flow(svc, cmd, pool).growth;
	return ledger_converted_table(svc->st, cmd) ? migration_claim(svc, cmd->migrate, pool) : 0;
}
