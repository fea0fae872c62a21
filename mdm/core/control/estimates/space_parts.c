// SPDX-License-Identifier: MIT
/*
 * The parts of a pool's used space, from the primaries' censuses. They are older than the total,
 * so data is what the other parts leave of it.
 */
#include <sys/param.h>

#include "common/base/clean.h"
#include "mdm/core/control/estimates/planning.h"
#include "mdm/core/state/sealing/sealing.h"

/* Primaries move between censuses. Within this, the sums are scaled to all PGs. */
#define COVERAGE_SLACK 0.1

struct svc_space_parts {
	struct ash_htab reports; /* struct kept_report by device */
};

CONTROLLER_STATE(space_parts, svc_space_parts)

struct kept_report {
	uint64_t incarnation;
	Pb__SpaceReport *pb;
};

struct pool_sums {
	bool needs_census;
	double coverage;
	double snapshot_bytes, sealable_bytes, named_bytes; /* raw */
};

static void free_report(struct kept_report *kept)
{
	if (kept)
		ash_pb_free(kept->pb);
	free(kept);
}

/* An SDS repeats its report with each list of nodes, for as long as it needs a census. */
void space_parts_take(struct mdm_service *svc, const Pb__Device *dev, const Pb__DeviceStats *from)
{
	struct kept_report *kept;

	if (from->space || from->n_nodes)
		free_report(ash_htab_remove(&space_parts_of(svc)->reports, dev->id));
	if (!from->space)
		return;
	kept = ash_xcalloc(1, sizeof(*kept));
	*kept = (struct kept_report){from->incarnation, ash_pb_clone(from->space)};
	if (ash_htab_put(&space_parts_of(svc)->reports, dev->id, kept))
		abort();
}

static void space_parts_forget(struct mdm_service *svc)
{
	struct kept_report *kept;

	for (size_t at = 0; (kept = ash_htab_next(&space_parts_of(svc)->reports, &at, NULL));)
		free_report(kept);
	ash_htab_done(&space_parts_of(svc)->reports);
}

static const Pb__SpaceReport *report_of(struct mdm_service *svc, const Pb__Device *dev)
{
	const struct kept_report *kept = ash_htab_get(&space_parts_of(svc)->reports, dev->id);

	return kept && kept->incarnation == dev->incarnation && kept->pb->pg_count &&
			       mdm_device_usable(svc->st, dev)
		       ? kept->pb
		       : NULL;
}

static bool is_covered(const struct pool_sums *sums)
{
	return !sums->needs_census ||
	       (sums->coverage >= 1 - COVERAGE_SLACK && sums->coverage <= 1 + COVERAGE_SLACK);
}

static void add_reports(struct mdm_service *svc, const struct ash_htab *by_pool)
{
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		const Pb__SpaceReport *report = report_of(svc, dev);
		struct pool_sums *own = ash_htab_get(by_pool, dev->pool);

		if (report && own)
			own->coverage += (double)report->pgs / report->pg_count;
	}
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		const struct pool_sums *own = ash_htab_get(by_pool, dev->pool);
		const Pb__SpaceReport *report = report_of(svc, dev);
		double scale = own && own->needs_census && is_covered(own) ? 1 / own->coverage : 1;

		for (size_t i = 0; report && i < report->n_pools; i++) {
			const Pb__SpaceUse *use = report->pools[i];
			struct pool_sums *sums = ash_htab_get(by_pool, use->pool);

			if (!sums)
				continue;
			sums->snapshot_bytes += scale * (double)use->snapshot_bytes;
			sums->sealable_bytes += scale * (double)use->sealable_bytes;
			sums->named_bytes += scale * (double)use->named_shard_bytes;
		}
	}
}

/* Takes @raw_bytes from the data. */
static uint64_t take_part(Pb__CapacityUse *c, double raw_bytes, const Pb__Pool *pool)
{
	uint64_t bytes =
		(uint64_t)MIN(MAX(raw_bytes, 0) / ash_pool_replicas(pool), (double)c->data);

	bytes = MIN(bytes, c->data);
	c->data -= bytes;
	return bytes;
}

static void divide(struct mdm_service *svc, const struct ash_htab *by_pool, const Pb__Pool *pool,
		   Pb__CapacityUse *c)
{
	const struct pool_sums *sums = ash_htab_get(by_pool, pool->id);

	c->data = c->used;
	c->divided = !c->untold && is_covered(sums);
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, other)
		if (!other->table && mdm_pool_has_holder(other, pool->id))
			c->divided &= is_covered(ash_htab_get(by_pool, other->id));
	if (!c->divided)
		return;
	c->dead_shards = take_part(c, (double)c->shards - sums->named_bytes, pool);
	c->snapshots = take_part(c, sums->snapshot_bytes, pool);
	c->sealable = take_part(c, sums->sealable_bytes, pool);
}

/* Divides the used space of each pool of @q, and adds up the parts. */
static void space_parts_report(struct mdm_service *svc, Pb__QueryReply *q)
{
	struct pool_sums *sums = ash_xcalloc(q->n_pools + 1, sizeof(*sums)), *own;
	struct ash_htab by_pool = {0};

	for (size_t i = 0; i < q->n_pools; i++) {
		const Pb__Pool *pool = mdm_pool(svc->st, q->pools[i]->pool);

		sums[i].needs_census = pool->had_volume && mdm_sealing_in_use(pool);
		if (ash_htab_put(&by_pool, pool->id, &sums[i]))
			abort();
	}
	MDM_EACH(svc->st, PB__KIND__KIND_LAYER, Pb__Layer, layer)
		if ((own = ash_htab_get(&by_pool, layer->pool)))
			own->needs_census = true;
	add_reports(svc, &by_pool);
	q->capacity->divided = true;
	for (size_t i = 0; i < q->n_pools; i++) {
		Pb__CapacityUse *c = q->pools[i]->capacity;

		divide(svc, &by_pool, mdm_pool(svc->st, q->pools[i]->pool), c);
		q->capacity->data += c->data;
		q->capacity->snapshots += c->snapshots;
		q->capacity->sealable += c->sealable;
		q->capacity->dead_shards += c->dead_shards;
		q->capacity->divided &= c->divided;
	}
	ash_htab_done(&by_pool);
	free(sums);
}

const struct controller space_parts_controller = {
	.state_bytes = sizeof(struct svc_space_parts),
	.release = space_parts_forget,
	.report = space_parts_report,
	.part = REPORT_DATA,
};
