// SPDX-License-Identifier: MIT
/*
 * Space by node, from the SDSs' reports. Each report also says which replicas its bytes stand for,
 * so the scaling to a whole pool does not depend on the report's age or on the current map.
 */
#include "mdm/core/control/node_use.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/clean.h"
#include "common/map/map.h"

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

/* Successive reports mostly have the same nodes in the same order. */
static void follow_report(struct ash_htab *sums, const struct svc_dev *d,
			  const Pb__DeviceStats *from)
{
	for (size_t i = 0; i < MAX(d->node_count, from->n_nodes); i++) {
		const Pb__NodeUse *use = i < from->n_nodes ? from->nodes[i] : NULL;

		if (use && i < d->node_count && use->node == d->nodes[i]) {
			replace(sums, use->node, d->extents[i], use->extents);
			continue;
		}
		if (use)
			replace(sums, use->node, 0, use->extents);
		if (i < d->node_count)
			replace(sums, d->nodes[i], d->extents[i], 0);
	}
}

static void add_basis(struct use_basis *sum, const struct use_basis *b)
{
	sum->share += b->share;
	sum->bytes += b->bytes;
	sum->arrived += b->arrived;
}

static void subtract_basis(struct use_basis *sum, const struct use_basis *b)
{
	assert(sum->share >= b->share);
	sum->share -= b->share;
	sum->bytes -= b->bytes;
	sum->arrived -= b->arrived;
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
	d->basis_reported = from->pg_count;
	if (listed)
		d->list_basis = d->total_basis;
	enter_bases(svc, d, add_basis);
}

void node_use_take(struct mdm_service *svc, struct svc_dev *d, const Pb__DeviceStats *from)
{
	/* The slow report has all nodes; without any a device in use sent the short one. */
	bool listed = from->n_nodes || !svc_mirrored_bytes(from);

	take_basis(svc, d, from, listed);
	if (!listed)
		return;
	if (d->summed_in)
		follow_report(&svc_pool(svc, d->summed_in)->extents, d, from);
	free(d->nodes);
	free(d->extents);
	d->node_count = from->n_nodes;
	d->listed_extents = 0;
	d->nodes = ash_xcalloc(from->n_nodes, sizeof(*d->nodes));
	d->extents = ash_xcalloc(from->n_nodes, sizeof(*d->extents));
	for (size_t i = 0; i < from->n_nodes; i++) {
		d->nodes[i] = from->nodes[i]->node;
		d->extents[i] = from->nodes[i]->extents;
		d->listed_extents += d->extents[i];
	}
}

static void sum_in(struct mdm_service *svc, struct svc_dev *d, uint64_t pool)
{
	struct ash_htab *from = d->summed_in ? &svc_pool(svc, d->summed_in)->extents : NULL;
	struct ash_htab *to = pool ? &svc_pool(svc, pool)->extents : NULL;

	d->summed_in = pool;
	for (size_t i = 0; i < d->node_count; i++) {
		if (from)
			replace(from, d->nodes[i], d->extents[i], 0);
		if (to)
			replace(to, d->nodes[i], 0, d->extents[i]);
	}
}

void node_use_recount(struct mdm_service *svc)
{
	struct svc_dev *d;

	for (size_t at = 0; (d = ash_htab_next(&svc->devs, &at, NULL));) {
		const Pb__Device *dev = mdm_device(svc->st, d->id);
		uint64_t pool = dev && d->counts ? dev->pool : 0;

		enter_bases(svc, d, subtract_basis);
		if (pool != d->summed_in)
			sum_in(svc, d, pool);
		d->mapped_share =
			dev ? share_of(d->held, mdm_rows(svc->st, dev->pool)->pg_count) : 0;
		if (!d->basis_reported)
			d->total_basis.share = d->list_basis.share = d->mapped_share;
		enter_bases(svc, d, add_basis);
	}
}

static uint64_t whole_share(const Pb__Pool *pool)
{
	return (uint64_t)ash_pool_replicas(pool) * MDM_PG_MAX;
}

static double replica_weight(const Pb__Pool *pool, const struct use_basis *sum)
{
	return sum->share ? (double)whole_share(pool) / (double)sum->share : 1;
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
	return weight_of(mdm_pool(svc->st, pool), &svc_pool(svc, pool)->total_basis);
}

double node_use_replica_weight(struct mdm_service *svc, const Pb__Pool *pool)
{
	return replica_weight(pool, &svc_pool(svc, pool->id)->total_basis);
}

bool node_use_is_scaled(struct mdm_service *svc, const Pb__Pool *pool)
{
	const struct use_basis *sum = &svc_pool(svc, pool->id)->total_basis;

	return sum->arrived || (sum->share && sum->share != whole_share(pool));
}

static void add_pool(struct mdm_service *svc, const Pb__Pool *pool, const struct ash_htab *by_node)
{
	const struct ash_htab *sums = &svc_pool(svc, pool->id)->extents;
	double share = weight_of(pool, &svc_pool(svc, pool->id)->list_basis) * ASH_CHUNK_BYTES /
		       ash_pool_replicas(pool);
	uint64_t *bytes, node;

	for (size_t at = 0; sums->count && (bytes = ash_htab_next(by_node, &at, &node));)
		*bytes += (uint64_t)((double)(uintptr_t)ash_htab_get(sums, node) * share);
}

void room_allocated(struct mdm_service *svc, uint64_t pool, const struct ash_htab *by_node)
{
	groups_count(svc);
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, p)
		if (!pool || p->id == pool)
			add_pool(svc, p, by_node);
}
