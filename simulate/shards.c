// SPDX-License-Identifier: MIT
/*
 * The repair of sealed data, as a formula. Shards are spread evenly, so all survivors share the
 * work: k shards are read and one is written for each that is lost, and all pass through a primary.
 */
#include <math.h>

#include "common/map/shard_layout.h"
#include "simulate/simu_int.h"

static unsigned parity_of(const struct simulate *s)
{
	return s->data_shards ? s->parity_shards : (unsigned)s->replicas - 1;
}

static unsigned data_of(const struct simulate *s)
{
	return s->data_shards ? s->data_shards : 1;
}

/* Whether the servers that have a working device can hold all shards of a chunk. */
static bool has_places(const struct simulate *s, const struct simu_world *w)
{
	struct ash_shard_layout layout = {.per_fault_set = (unsigned)s->shards_per_fault_set};

	for (uint32_t d = 0; d < w->devs; d++) {
		const struct simu_sds *sds = &w->sds[w->dev[d].sds];
		struct ash_shard_place place = {.sds = w->dev[d].sds + 1,
						.fault_set = sds->fault_set};

		if (!w->dev[d].lost && !sds->late)
			ash_layout_fill(&layout, &place, 1);
	}
	return layout.count >= data_of(s) + parity_of(s);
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
	if (!has_places(s, w))
		return ash_error_make(ASH_E_USAGE,
				      "erasure-code: %u+%u needs more servers or fault sets; raise "
				      "--sds, --fault-sets or --shards-per-fault-set",
				      data_of(s), parity_of(s));
	return ash_error_ok();
}

/* Seconds for which the device reads k times @bytes and writes @bytes, beside its applications. */
static double device_seconds(const struct simu_world *w, const struct simu_dev *dev, double bytes)
{
	const struct ash_policy *policy = &w->policy[SDS_PACE_REBUILD];
	double k = data_of(w->s), app = simu_app_demand(w, dev);
	double step_ns = k * simu_step_ns(dev->kind, false) + simu_step_ns(dev->kind, true);
	double seconds = bytes / SIMU_STEP_BYTES * step_ns / SEC /
			 fmax(1 - simu_app_utilization(w, dev), 0.5);

	if (policy->bytes_per_s && simu_pace_limits(policy, app / (double)w->s->app_io, app))
		seconds = fmax(seconds, (k + 1) * bytes / (double)policy->bytes_per_s);
	return seconds;
}

static double repair_seconds(const struct simu_world *w, double lost_share, double alive_bytes)
{
	double per_byte = (double)w->s->shard_bytes * lost_share / alive_bytes, seconds = 0;
	double traffic = data_of(w->s) + 1;

	for (uint32_t d = 0; d < w->devs; d++) {
		const struct simu_kind *kind = w->dev[d].kind;
		double bytes = per_byte * (double)kind->size;
		double link = (double)(kind->network < kind->server ? kind->network : kind->server);

		if (w->dev[d].lost)
			continue;
		seconds = fmax(seconds, device_seconds(w, &w->dev[d], bytes));
		seconds = fmax(seconds, traffic * bytes * (double)kind->devices / link);
	}
	if (w->s->shared)
		seconds = fmax(seconds, traffic * per_byte * alive_bytes / (double)w->s->shared);
	return seconds;
}

void simu_shards_tell(const struct simu_world *w, struct simulate_result *ret)
{
	const struct simulate *s = w->s;
	double lost = 0, alive = 0, start_s;

	ret->free_bytes -= s->shard_bytes < ret->free_bytes ? s->shard_bytes : ret->free_bytes;
	if (!s->shard_bytes || s->event == ADD_SDS)
		return;
	for (uint32_t d = 0; d < w->devs; d++)
		*(w->dev[d].lost ? &lost : &alive) += (double)w->dev[d].kind->size;
	ret->lost_shard_bytes = (uint64_t)((double)s->shard_bytes * lost / (lost + alive));
	if (!has_places(s, w) || !ret->free_bytes) {
		if (ret->complete)
			ret->bottleneck = has_places(s, w) ? "out of space" : "too few fault units";
		*ret->bottleneck_at = '\0';
		ret->complete = false;
		return;
	}
	/* Both share the devices, so their times add up. */
	start_s = fmax(ret->ends_s, s->event == LOSE_DEVICE ? 0 : (double)s->grace_s);
	ret->shards_end_s = start_s + repair_seconds(w, lost / (lost + alive), alive);
}
