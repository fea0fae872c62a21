// SPDX-License-Identifier: MIT
/*
 * Space by node, from the SDSs' reports. Each report also says which replicas its bytes stand for,
 * so the scaling to a whole pool does not depend on the report's age or on the current map.
 * A migrating vtree has the replicas of its migration table, in two pools, and is scaled by those.
 */
#include "mdm/core/control/node_use.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/clean.h"
#include "common/map/map.h"
#include "mdm/core/state/index.h"
#include "mdm/core/state/tables.h"

static void replace(struct ash_htab *sums, uint64_t node, uint64_t old, uint64_t extents)
{
	uint64_t sum;

	if (old == extents)
		return;
	sum = (uintptr_t)ash_htab_get(sums, node) - old + extents;
	if (!sum)
		ash_htab_remove(sums, node);
	else if (ash_htab_put(sums, node, (void *)(uintptr_t)sum))
		abort();
}

static uint64_t count_at(const struct ash_htab *counts, uint64_t key)
{
	return (uintptr_t)ash_htab_get(counts, key);
}

/* Successive reports mostly have the same nodes in the same order. */
static void follow_report(struct ash_htab *sums, const struct svc_dev *d,
			  const Pb__DeviceStats *from)
{
	struct use_reader old = use_list_read(&d->uses);

	for (size_t i = 0; i < MAX(d->uses.count, from->n_nodes); i++) {
		const Pb__NodeUse *use = i < from->n_nodes ? from->nodes[i] : NULL;
		bool had = use_list_next(&old);

		if (use && had && use->node == old.node) {
			replace(sums, use->node, old.extents, use->extents);
			continue;
		}
		if (use)
			replace(sums, use->node, 0, use->extents);
		if (had)
			replace(sums, old.node, old.extents, 0);
	}
}

/* Adds the device's list to the sums of stale devices, or removes it, if it belongs there. */
static void enter_stale(struct mdm_service *svc, const struct svc_dev *d, bool add)
{
	struct ash_htab *sums;

	if (!d->summed_in || !d->list_basis.stale)
		return;
	sums = &svc_pool(svc, d->summed_in)->stale_extents;
	for (struct use_reader use = use_list_read(&d->uses); use_list_next(&use);)
		replace(sums, use.node, add ? 0 : use.extents, add ? use.extents : 0);
}

static void add_basis(struct use_basis *sum, const struct use_basis *b)
{
	sum->share += b->share;
	sum->bytes += b->bytes;
	sum->arrived += b->arrived;
	sum->stale += b->stale;
	sum->current_share += b->stale ? 0 : b->share;
	sum->current_bytes += b->stale ? 0 : b->bytes - b->arrived;
}

static void subtract_basis(struct use_basis *sum, const struct use_basis *b)
{
	assert(sum->share >= b->share);
	sum->share -= b->share;
	sum->bytes -= b->bytes;
	sum->arrived -= b->arrived;
	sum->stale -= b->stale;
	sum->current_share -= b->stale ? 0 : b->share;
	sum->current_bytes -= b->stale ? 0 : b->bytes - b->arrived;
}

static void enter_bases(struct mdm_service *svc, const struct svc_dev *d,
			void (*enter)(struct use_basis *sum, const struct use_basis *b))
{
	if (!d->summed_in)
		return;
	enter(&svc_pool(svc, d->summed_in)->total_basis, &d->total_basis);
	enter(&svc_pool(svc, d->summed_in)->list_basis, &d->list_basis);
}

static uint64_t share_of(uint32_t replicas, uint32_t pg_count)
{
	return (uint64_t)MIN(replicas, pg_count) * MDM_PG_MAX / pg_count;
}

static void take_basis(struct mdm_service *svc, struct svc_dev *d, const Pb__DeviceStats *from,
		       bool listed)
{
	enter_bases(svc, d, subtract_basis);
	d->total_basis.share =
		from->pg_count ? share_of(from->held_replicas, from->pg_count) : d->mapped_share;
	d->total_basis.bytes = svc_mirrored_bytes(from);
	d->total_basis.arrived = MIN(from->arrived_bytes, d->total_basis.bytes);
	d->total_basis.stale = d->stale_share;
	d->basis_reported = from->pg_count;
	if (listed) {
		uint64_t unlisted = MIN(from->unlisted_bytes, d->total_basis.arrived);

		d->list_basis = d->total_basis;
		d->list_basis.bytes -= unlisted;
		d->list_basis.arrived -= unlisted;
	}
	enter_bases(svc, d, add_basis);
}

void node_use_add_replica(struct svc_pool *table, const struct svc_dev *d)
{
	replace(&table->table_basis.mapped, d->id, 0, 1);
}

static void take_table_bases(struct mdm_service *svc, const struct svc_dev *d)
{
	MDM_EACH_BY(svc->st, MDM_POOLS_BY_IS_TABLE, true, Pb__Pool, table) {
		struct table_basis *b;
		uint64_t was, is;

		groups_count(svc);
		b = &svc_pool(svc, table->id)->table_basis;
		was = count_at(&b->listed, d->id);
		is = count_at(&b->mapped, d->id);
		replace(&b->listed, d->id, was, is);
		b->replicas += d->counts ? is - was : 0;
	}
}

void node_use_take(struct mdm_service *svc, struct svc_dev *d, const Pb__DeviceStats *from)
{
	/* The slow report has all nodes; without any a device in use sent the short one. */
	bool listed = from->n_nodes || !svc_mirrored_bytes(from);
	bool stays_stale = d->list_basis.stale && d->stale_share;

	if (listed && !d->stale_share)
		enter_stale(svc, d, false);
	take_basis(svc, d, from, listed);
	if (!listed)
		return;
	if (d->summed_in)
		follow_report(&svc_pool(svc, d->summed_in)->extents, d, from);
	if (d->summed_in && stays_stale)
		follow_report(&svc_pool(svc, d->summed_in)->stale_extents, d, from);
	use_list_set(&d->uses, from->nodes, from->n_nodes);
	if (!stays_stale)
		enter_stale(svc, d, true);
	take_table_bases(svc, d); /* last, because it may recount */
}

static void sum_in(struct mdm_service *svc, struct svc_dev *d, uint64_t pool)
{
	struct ash_htab *from = d->summed_in ? &svc_pool(svc, d->summed_in)->extents : NULL;
	struct ash_htab *to = pool ? &svc_pool(svc, pool)->extents : NULL;

	enter_stale(svc, d, false);
	d->summed_in = pool;
	enter_stale(svc, d, true);
	for (struct use_reader use = use_list_read(&d->uses); use_list_next(&use);) {
		if (from)
			replace(from, use.node, use.extents, 0);
		if (to)
			replace(to, use.node, 0, use.extents);
	}
}

/* The last report does not show what a resync has copied since. */
static void raise_stale(struct mdm_service *svc, struct svc_dev *d)
{
	bool was_stale = d->list_basis.stale;

	d->total_basis.stale = MAX(d->total_basis.stale, d->stale_share);
	d->list_basis.stale = MAX(d->list_basis.stale, d->stale_share);
	if (!was_stale)
		enter_stale(svc, d, true);
}

static void recount_table(struct mdm_service *svc, struct table_basis *b)
{
	uint64_t device;
	void *count;

	/* The lists that precede a table stand for its first rows. */
	for (size_t at = 0; !b->known && (count = ash_htab_next(&b->mapped, &at, &device));)
		replace(&b->listed, device, 0, (uintptr_t)count);
	b->known = true;
	b->replicas = 0;
	for (size_t at = 0; (count = ash_htab_next(&b->listed, &at, &device));)
		if (mdm_device(svc->st, device) && svc_dev(svc, device)->counts)
			b->replicas += (uintptr_t)count;
}

static void add_moving(struct mdm_service *svc, uint64_t node, const Pb__Pool *table)
{
	replace(&svc->moving_nodes, node, count_at(&svc->moving_nodes, node), table->id);
}

static void add_unlayered(struct mdm_service *svc, enum mdm_index index, const Pb__Pool *table)
{
	MDM_EACH_BY(svc->st, index, table->table->vtree, Pb__Volume, vol)
		if (!vol->layer)
			add_moving(svc, vol->node, table);
}

static void recount_tables(struct mdm_service *svc)
{
	ash_htab_done(&svc->moving_nodes);
	MDM_EACH_BY(svc->st, MDM_POOLS_BY_IS_TABLE, true, Pb__Pool, table) {
		recount_table(svc, &svc_pool(svc, table->id)->table_basis);
		MDM_EACH_BY(svc->st, MDM_LAYERS_BY_VTREE, table->table->vtree, Pb__Layer, layer)
			add_moving(svc, layer->id, table);
		add_unlayered(svc, MDM_VOLUMES_BY_VTREE, table);
		add_unlayered(svc, MDM_DELETED_BY_VTREE, table);
	}
}

static bool is_sum(const struct use_basis *sum, const struct use_basis *b)
{
	return !memcmp(sum, b, sizeof(*b));
}

/* The sums that each report adjusts equal a count from scratch, whatever the reports have said. */
static bool sums_are_exact(struct mdm_service *svc, const struct svc_pool *p)
{
	struct use_basis total = {0}, list = {0};
	const struct svc_dev *d;
	uint64_t extents = 0, stale = 0;
	void *count;

	for (size_t at = 0; (d = ash_htab_next(&svc->devs, &at, NULL));) {
		if (d->summed_in != p->id)
			continue;
		add_basis(&total, &d->total_basis);
		add_basis(&list, &d->list_basis);
		extents += d->uses.extents;
		stale += d->list_basis.stale ? d->uses.extents : 0;
	}
	for (size_t at = 0; (count = ash_htab_next(&p->extents, &at, NULL));)
		extents -= (uintptr_t)count;
	for (size_t at = 0; (count = ash_htab_next(&p->stale_extents, &at, NULL));)
		stale -= (uintptr_t)count;
	return !extents && !stale && is_sum(&total, &p->total_basis) &&
	       is_sum(&list, &p->list_basis);
}

void node_use_recount(struct mdm_service *svc)
{
	struct svc_dev *d;

	recount_tables(svc);
	for (size_t at = 0; (d = ash_htab_next(&svc->devs, &at, NULL));) {
		const Pb__Device *dev = mdm_device(svc->st, d->id);
		uint64_t pool = dev && d->counts ? dev->pool : 0;
		uint32_t pg_count = dev ? mdm_rows(svc->st, dev->pool)->pg_count : 1;

		enter_bases(svc, d, subtract_basis);
		if (pool != d->summed_in)
			sum_in(svc, d, pool);
		d->mapped_share = dev ? share_of(d->held, pg_count) : 0;
		d->stale_share = dev ? share_of(d->stale, pg_count) : 0;
		raise_stale(svc, d);
		if (!d->basis_reported)
			d->total_basis.share = d->list_basis.share = d->mapped_share;
		enter_bases(svc, d, add_basis);
	}
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool)
		ASH_ASSERT_SLOW(sums_are_exact(svc, svc_pool(svc, pool->id)));
}

static uint64_t whole_share(const Pb__Pool *pool)
{
	return (uint64_t)ash_pool_replicas(pool) * MDM_PG_MAX;
}

static double replica_weight(const Pb__Pool *pool, const struct use_basis *sum)
{
	return sum->share ? (double)whole_share(pool) / (double)sum->share : 1;
}

/*
 * The factor by which the usage will grow when the stale replicas have caught up. The devices
 * without any show the size of a replica. The stale ones are at worst empty, which bounds the
 * sampling error.
 */
static double catch_up(const struct use_basis *sum)
{
	double share = (double)sum->share, full;

	if (!sum->stale || !sum->current_bytes)
		return 1;
	full = (double)sum->current_share * (double)(sum->bytes - sum->arrived) /
	       (double)sum->current_bytes;
	full = MAX(full, share - (double)sum->stale);
	return full > 0 && full < share ? share / full : 1;
}

/*
 * The same for one node, since only those that were written lack data. What new replicas have
 * received may all be in the sample: a thick volume must not seem fuller than it is.
 */
static double node_catch_up(const struct svc_pool *p, uint64_t node)
{
	struct use_basis own = p->list_basis;
	double bytes = (double)(count_at(&p->extents, node) * ASH_CHUNK_BYTES), current;

	if (!own.stale || !own.current_bytes)
		return 1;
	current = bytes - (double)(count_at(&p->stale_extents, node) * ASH_CHUNK_BYTES);
	own.current_bytes = (uint64_t)(current * (double)own.current_bytes /
				       (double)(own.current_bytes + own.arrived));
	own.arrived = (uint64_t)(bytes * (double)own.arrived / (double)own.bytes);
	own.bytes = (uint64_t)bytes;
	return catch_up(&own);
}

static double weight_of(const Pb__Pool *pool, const struct use_basis *sum)
{
	double weight = replica_weight(pool, sum);

	if (sum->arrived >= sum->bytes)
		return weight;
	return weight * (double)(sum->bytes - sum->arrived) / (double)sum->bytes;
}

double node_use_weight(struct mdm_service *svc, uint64_t pool)
{
	const struct use_basis *sum = &svc_pool(svc, pool)->total_basis;

	return weight_of(mdm_pool(svc->st, pool), sum) * catch_up(sum);
}

double node_use_sample_weight(struct mdm_service *svc, const Pb__Pool *pool,
			      const struct svc_dev *d)
{
	const struct use_basis *sum = &svc_pool(svc, pool->id)->total_basis;

	if (catch_up(sum) == 1 || !sum->current_share)
		return replica_weight(pool, sum);
	return d->total_basis.stale ? 0 : (double)whole_share(pool) / (double)sum->current_share;
}

uint64_t node_use_doubtful(struct mdm_service *svc, const Pb__Pool *pool, uint64_t least_sample)
{
	const struct use_basis *sum = &svc_pool(svc, pool->id)->total_basis;
	double raw = replica_weight(pool, sum) * (double)(sum->bytes - sum->arrived);

	if (sum->current_bytes >= least_sample)
		return 0;
	return (uint64_t)(raw * (catch_up(sum) - 1)) / ash_pool_replicas(pool);
}

double node_use_replica_weight(struct mdm_service *svc, const Pb__Pool *pool)
{
	return replica_weight(pool, &svc_pool(svc, pool->id)->total_basis);
}

int64_t node_use_moving_excess(struct mdm_service *svc, const Pb__Pool *pool)
{
	const struct svc_pool *p = svc_pool(svc, pool->id);
	uint64_t extents = 0, node;

	for (size_t at = 0; ash_htab_next(&svc->moving_nodes, &at, &node);)
		extents += count_at(&p->extents, node);
	return (int64_t)((replica_weight(pool, &p->total_basis) - 1) *
			 (double)MIN(extents * ASH_CHUNK_BYTES, p->total_basis.bytes));
}

/*
 * How many replicas the lists show of an average PG of @table. Surplus ones count as data, and so
 * do those that have joined since their devices' lists, which errs on the safe side.
 */
static double table_replicas(struct mdm_service *svc, const Pb__Pool *table)
{
	uint64_t source = ash_pool_replicas(mdm_pool(svc->st, table->table->source));
	uint64_t target = ash_pool_replicas(mdm_pool(svc->st, table->table->target));
	const struct svc_pool *p = svc_pool(svc, table->id);
	uint64_t least = MIN(p->copies_there, MIN(source, target) * table->pg_count);
	uint64_t count = MAX(p->table_basis.replicas, least);

	return count ? MIN((double)count / table->pg_count, (double)MAX(source, target))
		     : ash_pool_replicas(table);
}

bool node_use_is_scaled(struct mdm_service *svc, const Pb__Pool *pool)
{
	const struct use_basis *sum = &svc_pool(svc, pool->id)->total_basis;

	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, table) {
		const Pb__MigrationTable *t = table->table;

		if (t && (t->source == pool->id || t->target == pool->id) &&
		    table_replicas(svc, table) != ash_pool_replicas(table))
			return true;
	}
	return sum->arrived || catch_up(sum) > 1 || (sum->share && sum->share != whole_share(pool));
}

/* @whole: a migrating node's share of its own size, not of the pool's usage. */
static void add_pool(struct mdm_service *svc, const Pb__Pool *pool, bool whole,
		     const struct ash_htab *by_node)
{
	const struct svc_pool *p = svc_pool(svc, pool->id);
	const struct ash_htab *sums = &p->extents;
	double unscaled = (double)ASH_CHUNK_BYTES / ash_pool_replicas(pool);
	double scaled = weight_of(pool, &p->list_basis) * unscaled;
	uint64_t *bytes, node;

	for (size_t at = 0; sums->count && (bytes = ash_htab_next(by_node, &at, &node));) {
		uint64_t table = count_at(&svc->moving_nodes, node);
		double share = table ? unscaled : scaled * node_catch_up(p, node);

		if (table && whole)
			share = ASH_CHUNK_BYTES / table_replicas(svc, mdm_pool(svc->st, table));
		*bytes += (uint64_t)((double)count_at(sums, node) * share);
	}
}

void room_allocated(struct mdm_service *svc, uint64_t pool, const struct ash_htab *by_node)
{
	groups_count(svc);
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, p)
		if (!pool || p->id == pool)
			add_pool(svc, p, !pool, by_node);
}
