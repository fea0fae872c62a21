// SPDX-License-Identifier: MIT
/*
 * The repair of sealed data, as a formula. Shards are spread evenly, so all survivors share the
 * work: k shards are read and one is written for each that is lost, and all pass through a primary.
 * If too few servers are left for the code, every chunk is read and resealed with a lower k.
 */
#include <math.h>
#include <sys/param.h>

#include "common/map/map.h"
#include "common/map/sealing/shard_layout.h"
#include "simulate/simu_int.h"

#define HOLDER_DEPTH_MAX 4.0
/* Fitted to `tests/bench/predictions`. Records that arrive together share a request. */
#define HOLDER_UTILIZATION 0.8 /* jobs wait for their slowest holder */
#define HOLDER_RECORDS 1.0     /* for each shard that is written */
#define STUB_RECORDS 0.7       /* for each replica of a stub that changes */
#define STUB_COPY_RECORDS 2.0  /* for each lost replica of a stub */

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
	struct ash_shard_layout layout = {.per_fault_set = (unsigned)s->shards_per_fault_set,
					  .per_site = (unsigned)s->shards_per_site};

	for (uint32_t d = 0; d < w->devs; d++) {
		const struct simu_sds *sds = &w->sds[w->dev[d].sds];
		struct ash_shard_place place = {
			.sds = w->dev[d].sds + 1, .fault_set = sds->fault_set, .site = sds->site};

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

/* The transfers of all devices together, each of one shard. */
struct repair {
	double reads, writes, records; /* records: of journals, and each takes a request */
	double read_bytes, write_bytes, growth_bytes;
};

/* Each lost shard is of another chunk. */
static struct repair repair_for(const struct simulate *s, unsigned k, double lost_bytes)
{
	unsigned width = data_of(s) + parity_of(s);
	double raw = (double)s->shard_bytes, replicas = (double)s->replicas;
	double all = s->sealed_chunks ? (double)s->sealed_chunks : raw * data_of(s) / width / MIB;
	double chunks = all * width * lost_bytes / raw, payload = lost_bytes * data_of(s);
	double stub_copies = all * (s->live ? s->degraded_share : replicas * lost_bytes / raw);
	struct repair r = {.reads = chunks * data_of(s),
			   .writes = chunks,
			   .read_bytes = payload,
			   .write_bytes = lost_bytes};

	if (k && k < data_of(s)) {
		r.writes = chunks * (k + parity_of(s));
		r.write_bytes = payload * (k + parity_of(s)) / k;
		r.growth_bytes = r.write_bytes - lost_bytes * width;
	}
	r.records = r.writes * HOLDER_RECORDS + chunks * replicas * STUB_RECORDS +
		    stub_copies * STUB_COPY_RECORDS;
	return r;
}

/* A holder runs as many transfers at once as the policy's concurrency. */
static double depth_at(const struct simu_world *w, const struct simu_dev *dev)
{
	const struct ash_policy *policy = &w->policy[SDS_PACE_REBUILD];
	double app = simu_app_demand(w, dev);

	if (!simu_pace_limits(policy, app / (double)w->s->app_io, app))
		return HOLDER_DEPTH_MAX;
	return fmin(simu_policy_depth(w, dev, policy, simu_step_ns(dev->kind, true)),
		    HOLDER_DEPTH_MAX);
}

static double request_ns(const struct simu_dev *dev, double bytes, bool write, double queue)
{
	if (simu_is_hard_disk(dev->kind))
		return simu_disk_request_ns(dev->kind, (uint64_t)bytes, write, queue);
	return simu_io_ns(dev, (uint64_t)bytes, write, queue);
}

/* The time that the whole repair would keep the device busy. */
static double busy_ns(const struct simu_dev *dev, const struct repair *r, double depth)
{
	return r->reads * request_ns(dev, r->read_bytes / r->reads, false, depth + 1) +
	       r->writes * request_ns(dev, r->write_bytes / r->writes, true, depth + 1) +
	       r->records * request_ns(dev, ASH_BLOCK_BYTES, true, depth + 1);
}

/* The repair takes as long as its slowest part. */
struct limit {
	double ns;
	const char *what;
};

static void raise_to(struct limit *limit, double ns, const char *what)
{
	if (ns > limit->ns)
		*limit = (struct limit){ns, what};
}

/* What the device needs for its @share of the repair, beside its applications. */
static void limit_by_device(const struct simu_world *w, const struct simu_dev *dev,
			    const struct repair *r, double share, struct limit *limit)
{
	const struct ash_policy *policy = &w->policy[SDS_PACE_REBUILD];
	double app = simu_app_demand(w, dev), depth = depth_at(w, dev);
	bool limited = simu_pace_limits(policy, app / (double)w->s->app_io, app);
	double latency_ns = (r->reads + r->writes) * (double)dev->kind->latency_us * US +
			    r->writes * (double)dev->kind->flush_us * US;
	double ns = busy_ns(dev, r, depth) / simu_lane_share(w, dev, SDS_PACE_REBUILD);

	raise_to(limit, share * ns / HOLDER_UTILIZATION, "device");
	raise_to(limit, share * (ns + latency_ns) / depth, limited ? "policy" : "parallelism");
	if (limited && policy->bytes_per_s &&
	    policy->kind != PB__POLICY_KIND__POLICY_LIMIT_CONCURRENT)
		raise_to(limit,
			 share * (r->read_bytes + r->write_bytes) * SEC /
				 (double)policy->bytes_per_s,
			 "policy");
}

static struct limit find_limit(const struct simu_world *w, const struct repair *r,
			       double alive_bytes)
{
	double traffic = r->read_bytes + r->write_bytes;
	struct limit limit = {0};

	for (const struct simu_dev *dev = w->dev; dev < w->dev + w->devs; dev++) {
		double share = (double)dev->kind->size / alive_bytes;
		double of_server = traffic * share * w->sds[dev->sds].devices * SEC;

		if (dev->lost)
			continue;
		limit_by_device(w, dev, r, share, &limit);
		raise_to(&limit, of_server / (double)dev->kind->network, "network");
		raise_to(&limit, of_server / (double)dev->kind->server, "server");
	}
	if (w->s->shared)
		raise_to(&limit, traffic * SEC / (double)w->s->shared, "shared");
	return limit;
}

/* Averages it with the wait during the rebuild of the mirrors. */
static void add_app_wait(const struct simu_world *w, const struct repair *r, double alive_bytes,
			 struct simulate_result *ret)
{
	double mirrors_s = w->app_wait_span_ns / SEC, sum = 0, weights = 0;

	for (const struct simu_dev *dev = w->dev; dev < w->dev + w->devs; dev++) {
		double depth = depth_at(w, dev), demand = simu_app_demand(w, dev);
		double ns = busy_ns(dev, r, depth);
		double share = ns * (double)dev->kind->size / alive_bytes / SEC / ret->shards_s;

		sum += demand * simu_app_wait_ns(w, dev, ns / (r->reads + r->writes + r->records),
						 share, depth + 1);
		weights += demand;
	}
	if (weights > 0)
		ret->app_wait_us =
			(ret->app_wait_us * mirrors_s + sum / weights / US * ret->shards_s) /
			(mirrors_s + ret->shards_s);
}

void simu_shards_tell(const struct simu_world *w, struct simulate_result *ret)
{
	const struct simulate *s = w->s;
	double lost = 0, alive = 0, kept_free = 0;
	struct repair repair;
	struct limit limit;
	unsigned k;

	ret->free_bytes -= MIN(s->shard_bytes, ret->free_bytes);
	if (!s->shard_bytes || s->event == ADD_SDS)
		return;
	for (uint32_t d = 0; d < w->devs; d++)
		*(w->dev[d].lost ? &lost : &alive) += (double)w->dev[d].kind->size;
	ret->lost_shard_bytes =
		s->live ? s->lost_shard_bytes
			: (uint64_t)((double)s->shard_bytes * lost / (lost + alive));
	if (!ret->lost_shard_bytes)
		return;
	k = widest(s, w);
	repair = repair_for(s, k, (double)ret->lost_shard_bytes);
	if (k)
		ret->free_bytes -= MIN((uint64_t)repair.growth_bytes, ret->free_bytes);
	if (k < data_of(s))
		kept_free = alive * ASH_MOVING_PCT / 100;
	if (!k || (double)ret->free_bytes <= kept_free) {
		if (ret->complete)
			ret->bottleneck = k ? "out of space" : "too few fault units";
		*ret->bottleneck_at = '\0';
		ret->complete = false;
		return;
	}
	ret->shards_begin_s = (double)simu_grace_s(w);
	limit = find_limit(w, &repair, alive);
	ret->shards_s = limit.ns / SEC;
	if (ret->complete && ret->shards_s > ret->ends_s - ret->rebuild_begins_s) {
		ret->bottleneck = limit.what;
		*ret->bottleneck_at = '\0';
	}
	/* Both share the devices, so their times add up. */
	ret->shards_end_s = fmax(ret->ends_s, ret->shards_begin_s) + ret->shards_s;
	add_app_wait(w, &repair, alive, ret);
}
