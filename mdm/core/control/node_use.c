// SPDX-License-Identifier: MIT
/* Space by node, from the SDSs' reports. */
#include "mdm/core/control/node_use.h"

#include <stdlib.h>
#include <sys/param.h>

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

void node_use_take(struct mdm_service *svc, struct svc_dev *d, const Pb__DeviceStats *from)
{
	/* The slow report has all nodes; without any a device in use sent the short one. */
	if (!from->n_nodes && svc_mirrored_bytes(from))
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

		if (pool != d->summed_in)
			sum_in(svc, d, pool);
	}
}

static void add_pool(struct mdm_service *svc, const Pb__Pool *pool, const struct ash_htab *by_node)
{
	const struct ash_htab *sums = &svc_pool(svc, pool->id)->extents;
	double share =
		groups_pool_weight(svc, pool->id) * ASH_CHUNK_BYTES / ash_pool_replicas(pool);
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
