// SPDX-License-Identifier: MIT
/*
 * The repair of sealed data, as a formula. Shards are spread evenly, so all survivors share the
 * work: k shards are read and one is written for each that is lost, and all pass through a primary.
 * If too few servers are left for the code, every chunk is read and resealed with a lower k.
 */
#include <math.h>
#include <sys/param.h>

#include "common/map/shard_layout.h"
#include "simulate/simu_int.h"

#define RESEAL_MARGIN_PERCENT 8 /* above the spare; with less free space, no chunk may grow */

static unsigned parity_of(const struct simulate *s)
{
	return s->data_shards ? s->parity_shards : (unsigned)s->replicas - 1;
}

static unsigned data_of(const struct simulate *s)
{
	return s->data_shards ? s->data_shards : 1;
}

/* The most data shards per chunk that the servers with a working device can hold. */
static unsigned widest(const struct simulate *s, const struct simu_world *w)
{
	struct ash_shard_layout layout = {.per_fault_set = (unsigned)s->shards_per_fault_set};

	for (uint32_t d = 0; d < w->devs; d++) {
		const struct simu_sds *sds = &w->sds[w->dev[d].sds];
		struct ash_shard_place place = {.sds = w->dev[d].sds + 1,
						.fault_set = sds->fault_set};

		if (!w->dev[d].lost && !sds->late)
			ash_layout_fill(&layout, &place, 1);
	}
	return layout.count > parity_of(s) ? MIN(layout.count - parity_of(s), data_of(s)) : 0;
}

struct ash_error simu_shards_check(const struct simulate *s, const struct simu_world *w)
{
	if (!s->shard_bytes)
		return s->data_shards ? ash_error_make(ASH_E_USAGE,
						       "erasure-code: give the raw size of the "
						       "sealed data with --shards")
				      : ash_error_ok();
	if (s->shards_per_fault_set > parity_of(s))
		return ash_error_make(ASH_E_USAGE,
				      "shards-per-fault-set: at most the %u parity shards",
				      parity_of(s));
	if (widest(s, w) < data_of(s))
		return ash_error_make(ASH_E_USAGE,
				      "erasure-code: %u+%u needs more servers or fault sets; raise "
				      "--sds, --fault-sets or --shards-per-fault-set",
				      data_of(s), parity_of(s));
	return ash_error_ok();
}

/* In bytes. */
struct repair {
	double read, written, growth;
};

static struct repair repair_for(const struct simulate *s, unsigned k, double lost_bytes)
{
	double raw = (double)s->shard_bytes,
	       payload = raw * data_of(s) / (data_of(s) + parity_of(s));
	double resealed = k ? payload * (k + parity_of(s)) / k : 0;

	if (k == data_of(s))
		return (struct repair){.read = k * lost_bytes, .written = lost_bytes};
	return (struct repair){.read = payload, .written = resealed, .growth = resealed - raw};
}

/* Seconds that the device needs for its @share of the repair, beside its applications. */
static double device_seconds(const struct simu_world *w, const struct simu_dev *dev,
			     const struct repair *r, double share)
{
	const struct ash_policy *policy = &w->policy[SDS_PACE_REBUILD];
	double app = simu_app_demand(w, dev);
	double busy_ns = r->read / SIMU_STEP_BYTES * simu_step_ns(dev->kind, false) +
			 r->written / SIMU_STEP_BYTES * simu_step_ns(dev->kind, true);
	double seconds = share * busy_ns / SEC / fmax(1 - simu_app_utilization(w, dev), 0.5);

	if (policy->bytes_per_s && simu_pace_limits(policy, app / (double)w->s->app_io, app))
		seconds =
			fmax(seconds, share * (r->read + r->written) / (double)policy->bytes_per_s);
	return seconds;
}

static double repair_seconds(const struct simu_world *w, const struct repair *r, double alive_bytes)
{
	double traffic = r->read + r->written, seconds = 0;

	for (uint32_t d = 0; d < w->devs; d++) {
		const struct simu_kind *kind = w->dev[d].kind;
		double share = (double)kind->size / alive_bytes;
		double link = (double)MIN(kind->network, kind->server);

		if (w->dev[d].lost)
			continue;
		seconds = fmax(seconds, device_seconds(w, &w->dev[d], r, share));
		seconds = fmax(seconds, traffic * share * (double)kind->devices / link);
	}
	if (w->s->shared)
		seconds = fmax(seconds, traffic / (double)w->s->shared);
	return seconds;
}

void simu_shards_tell(const struct simu_world *w, struct simulate_result *ret)
{
	const struct simulate *s = w->s;
	double lost = 0, alive = 0, kept_free = 0, start_s;
	struct repair repair;
	unsigned k;

	ret->free_bytes -= MIN(s->shard_bytes, ret->free_bytes);
	if (!s->shard_bytes || s->event == ADD_SDS)
		return;
	for (uint32_t d = 0; d < w->devs; d++)
		*(w->dev[d].lost ? &lost : &alive) += (double)w->dev[d].kind->size;
	ret->lost_shard_bytes = (uint64_t)((double)s->shard_bytes * lost / (lost + alive));
	k = widest(s, w);
	repair = repair_for(s, k, (double)ret->lost_shard_bytes);
	if (k)
		ret->free_bytes -= MIN((uint64_t)repair.growth, ret->free_bytes);
	if (k < data_of(s))
		kept_free = alive * (double)(s->spare + RESEAL_MARGIN_PERCENT) / 100;
	if (!k || (double)ret->free_bytes <= kept_free) {
		if (ret->complete)
			ret->bottleneck = k ? "out of space" : "too few fault units";
		*ret->bottleneck_at = '\0';
		ret->complete = false;
		return;
	}
	/* Both share the devices, so their times add up. */
	start_s = fmax(ret->ends_s, s->event == LOSE_DEVICE ? 0 : (double)s->grace_s);
	ret->shards_end_s = start_s + repair_seconds(w, &repair, alive);
}
