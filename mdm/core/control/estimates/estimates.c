// SPDX-License-Identifier: MIT
/*
 * Estimates of a pool's raw space. Heartbeat replies carry the order, and heartbeats the results.
 * The leader doubles the sample until its error is small. An estimate lives only while it is asked
 * for, so an interrupted client leaves no work behind.
 */
#include <string.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/base/root.h"
#include "mdm/core/control/estimates/planning.h"

#define ESTIMATES_MAX 32U
#define ASKED_MS 10000U	   /* an estimate ends so long after the last request */
#define CONTESTED_MS 2000U /* or so long, if another one waits for its pool */
#define KEPT_MS 60000U	   /* a result */
#define STALLED_MS 30000U  /* without progress, a device is left out */
#define GROWING_MS 60000U  /* after this, the sample is not doubled again */

#define SAMPLES_FIRST 256U /* in the whole pool */
#define SAMPLES_MOST 8192U
#define DEVICE_SAMPLES_FIRST 8U
#define DEVICE_SAMPLES_MOST 4096U
#define MARGIN_GOAL 0.04
#define CONFIDENCE_95 1.96 /* standard errors */

#define COVERAGE_SLACK 0.02 /* beyond it, the count is repeated */
#define COVERAGE_LEAST 0.5
#define ATTEMPTS 3U

struct device_result {
	Pb__SampleReport pb;
	uint64_t incarnation, progress_ns;
};

struct estimate {
	uint64_t id, domain;
	uint64_t asked_ns, begun_ns; /* the latter is 0 while it waits for its turn */
	unsigned attempts;
	Pb__SampleOrder order;
	struct ash_htab results; /* by device */
	Pb__Estimate *final;
};

/* In the order of their requests. The first unfinished one of each pool runs. */
struct svc_estimates {
	struct estimate *list[ESTIMATES_MAX];
	Pb__SampleOrder *orders[ESTIMATES_MAX];
	unsigned count;
};

CONTROLLER_STATE(estimates, svc_estimates)

/* Of the devices that have completed the order. */
struct sums {
	Pb__SampleReport pb;
	double coverage, variance;
	unsigned devices, stalled;
	const Pb__Device *awaited;
};

/* ---------------------------------------------------------------- the list */

static void forget_results(struct estimate *e)
{
	void *result;

	for (size_t at = 0; (result = ash_htab_next(&e->results, &at, NULL));)
		free(result);
	ash_htab_done(&e->results);
}

static void remove_at(struct svc_estimates *all, unsigned i)
{
	struct estimate *e = all->list[i];

	forget_results(e);
	ash_pb_free(e->order.sealing);
	ash_pb_free(e->final);
	free(e);
	for (all->count--; i < all->count; i++)
		all->list[i] = all->list[i + 1];
}

static void estimate_forget(struct mdm_service *svc)
{
	while (estimates_of(svc)->count)
		remove_at(estimates_of(svc), 0);
}

/* The first unfinished estimate of the pool, from place @from on. */
static struct estimate *unfinished(const struct svc_estimates *all, uint64_t pool, unsigned from)
{
	for (unsigned i = from; i < all->count; i++)
		if (all->list[i]->order.pool == pool && !all->list[i]->final)
			return all->list[i];
	return NULL;
}

static void expire(struct svc_estimates *all, uint64_t now)
{
	for (unsigned i = all->count; i-- > 0;) {
		const struct estimate *e = all->list[i];
		bool contested = unfinished(all, e->order.pool, i + 1);
		uint64_t ms = e->final ? KEPT_MS : contested ? CONTESTED_MS : ASKED_MS;

		if (now > e->asked_ns + ms * SVC_MS)
			remove_at(all, i);
	}
}

/* JSON keeps it exact, and results for a previous leader cannot be mistaken for it. */
static uint64_t new_id(struct mdm_service *svc)
{
	return svc->port->rand64(svc->port) >> 16 | 1;
}

static bool has_settings(const struct estimate *e, const Pb__Pool *pool, const Pb__Sealing *s)
{
	const Pb__Sealing *own = e->order.sealing;

	return e->order.pool == pool->id && own->compression == s->compression &&
	       own->compression_level == s->compression_level && own->cold_pool == s->cold_pool &&
	       !strcmp(own->erasure_code, s->erasure_code);
}

static struct estimate *add(struct mdm_service *svc, const Pb__Pool *pool, const Pb__Sealing *s)
{
	struct svc_estimates *all = estimates_of(svc);
	struct estimate *e;

	for (unsigned i = 0; all->count == ESTIMATES_MAX && i < all->count; i++)
		if (all->list[i]->final)
			remove_at(all, i);
	if (all->count == ESTIMATES_MAX)
		return NULL;
	e = all->list[all->count++] = ash_xcalloc(1, sizeof(*e));
	e->id = new_id(svc);
	e->domain = pool->domain;
	pb__sample_order__init(&e->order);
	e->order.pool = pool->id;
	e->order.sealing = ash_pb_clone(s);
	return e;
}

struct ash_error estimate_ask(struct mdm_service *svc, const Pb__Pool *pool,
			      const Pb__Sealing *sealing, uint64_t id, uint64_t *ret_id)
{
	struct estimate *found = NULL;

	expire(estimates_of(svc), svc_now(svc));
	for (unsigned i = 0; i < estimates_of(svc)->count; i++) {
		struct estimate *e = estimates_of(svc)->list[i];

		if (has_settings(e, pool, sealing) && (e->id == id || (!found && !e->final)))
			found = e;
	}
	if (!found)
		found = add(svc, pool, sealing);
	if (!found)
		return ash_error_make(ASH_E_IN_USE, "%u estimates are running; retry later",
				      ESTIMATES_MAX);
	found->asked_ns = svc_now(svc);
	*ret_id = found->id;
	return ash_error_ok();
}

/* ---------------------------------------------------------------- heartbeats */

void estimate_tell_sds(struct mdm_service *svc, const Pb__Sds *sds, Pb__HeartbeatReply *reply)
{
	struct svc_estimates *all = estimates_of(svc);

	expire(all, svc_now(svc));
	reply->sample_orders = all->orders;
	for (unsigned i = 0; i < all->count; i++)
		if (all->list[i]->begun_ns && !all->list[i]->final &&
		    all->list[i]->domain == sds->domain)
			all->orders[reply->n_sample_orders++] = &all->list[i]->order;
}

static struct device_result *result_of(struct mdm_service *svc, struct estimate *e,
				       const Pb__Device *dev)
{
	struct device_result *r = ash_htab_get(&e->results, dev->id);

	if (r)
		return r;
	r = ash_xcalloc(1, sizeof(*r));
	r->progress_ns = svc_now(svc);
	if (ash_htab_put(&e->results, dev->id, r))
		abort();
	return r;
}

void estimate_take(struct mdm_service *svc, const Pb__Device *dev, const Pb__DeviceStats *from)
{
	const Pb__SampleReport *pb = from->sample;
	struct estimate *e = pb ? unfinished(estimates_of(svc), dev->pool, 0) : NULL;
	struct device_result *r;

	if (!e || !e->begun_ns || pb->id != e->order.id)
		return;
	r = result_of(svc, e, dev);
	if (pb->samples != r->pb.samples || pb->data_bytes != r->pb.data_bytes ||
	    pb->sampled_chunks != r->pb.sampled_chunks)
		r->progress_ns = svc_now(svc);
	r->pb = *pb;
	r->pb.base = (ProtobufCMessage){0};
	r->incarnation = from->incarnation;
}

/* ---------------------------------------------------------------- progress */

static void add_result(struct sums *s, const Pb__SampleReport *r)
{
	s->devices++;
	s->coverage += r->pg_count ? (double)r->pgs / r->pg_count : 0;
	s->variance += (double)r->error_bytes * (double)r->error_bytes;
	s->pb.data_bytes += r->data_bytes;
	s->pb.current_bytes += r->current_bytes;
	s->pb.mirrored_bytes += r->mirrored_bytes;
	s->pb.exempt_bytes += r->exempt_bytes;
	s->pb.shard_bytes += r->shard_bytes;
	s->pb.chunks += r->chunks;
	s->pb.migrating_chunks += r->migrating_chunks;
}

static struct sums add_up(struct mdm_service *svc, struct estimate *e)
{
	struct sums s = {0};

	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		const struct device_result *r;

		if (dev->pool != e->order.pool || !mdm_device_usable(svc->st, dev))
			continue;
		r = result_of(svc, e, dev);
		s.pb.sampled_chunks += r->pb.sampled_chunks;
		s.pb.unreadable_chunks += r->pb.unreadable_chunks;
		if (r->pb.samples == e->order.samples && r->incarnation == dev->incarnation)
			add_result(&s, &r->pb);
		else if (svc_now(svc) > r->progress_ns + STALLED_MS * SVC_MS)
			s.stalled++;
		else
			s.awaited = dev;
	}
	return s;
}

static void begin(struct mdm_service *svc, struct estimate *e)
{
	uint32_t devices = 0;

	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		devices += dev->pool == e->order.pool && mdm_device_usable(svc->st, dev);
	forget_results(e);
	e->attempts++;
	e->begun_ns = svc_now(svc);
	e->order.id = new_id(svc);
	e->order.samples = devices ? howmany(SAMPLES_FIRST, devices) : 0;
	e->order.samples = MAX(e->order.samples, DEVICE_SAMPLES_FIRST);
}

static double margin_of(const struct sums *s)
{
	return CONFIDENCE_95 * ash_square_root(s->variance);
}

static bool needs_more(struct mdm_service *svc, const struct estimate *e, const struct sums *s)
{
	return margin_of(s) > MARGIN_GOAL * (double)(s->pb.mirrored_bytes + s->pb.shard_bytes) &&
	       !s->stalled && s->pb.sampled_chunks < SAMPLES_MOST &&
	       e->order.samples < DEVICE_SAMPLES_MOST &&
	       svc_now(svc) < e->begun_ns + GROWING_MS * SVC_MS;
}

static void double_sample(struct mdm_service *svc, struct estimate *e)
{
	struct device_result *r;

	e->order.samples = MIN(2 * e->order.samples, DEVICE_SAMPLES_MOST);
	for (size_t at = 0; (r = ash_htab_next(&e->results, &at, NULL));)
		r->progress_ns = svc_now(svc);
}

static uint64_t scaled(double bytes, const struct sums *s)
{
	return s->coverage > 0 ? (uint64_t)MIN(bytes / s->coverage + 0.5, (double)INT64_MAX) : 0;
}

static void finish(struct estimate *e, const struct sums *s, Pb__Estimate *pb)
{
	char *note = (char *)"volumes that are migrating are left out";

	pb->done = true;
	pb->data_bytes = scaled((double)s->pb.data_bytes, s);
	pb->current_bytes = scaled((double)s->pb.current_bytes, s);
	pb->mirrored_bytes = scaled((double)s->pb.mirrored_bytes, s);
	pb->exempt_bytes = scaled((double)s->pb.exempt_bytes, s);
	pb->shard_bytes = scaled((double)s->pb.shard_bytes, s);
	pb->predicted_bytes = pb->mirrored_bytes + pb->shard_bytes;
	pb->margin_bytes = scaled(margin_of(s), s);
	pb->chunks = scaled((double)s->pb.chunks, s);
	pb->covered_percent = s->coverage > 0 ? (uint32_t)MIN(100 * s->coverage + 0.5, 100) : 100;
	pb->notes = &note;
	pb->n_notes = s->pb.migrating_chunks != 0;
	e->final = ash_pb_clone(pb);
	pb->notes = NULL;
	forget_results(e);
}

static struct ash_error advance(struct mdm_service *svc, struct estimate *e, const Pb__Pool *pool,
				Pb__Estimate *pb)
{
	struct sums s;

	if (!e->begun_ns)
		begin(svc, e);
	s = pool->had_volume ? add_up(svc, e) : (struct sums){0};
	pb->sampled_chunks = s.pb.sampled_chunks;
	pb->unreadable_chunks = s.pb.unreadable_chunks;
	if (s.awaited)
		return ash_error_ok();
	/* A primary has moved or failed during the count. */
	if (pool->had_volume && !s.stalled && e->attempts < ATTEMPTS &&
	    (s.coverage < 1 - COVERAGE_SLACK || s.coverage > 1 + COVERAGE_SLACK))
		begin(svc, e);
	else if (pool->had_volume && s.coverage < COVERAGE_LEAST)
		return ash_error_make(ASH_E_STATE,
				      "storage pool \"%s\": only %u%% of its PGs could be counted; "
				      "see `ashlar status`",
				      pool->name, (unsigned)(100 * s.coverage));
	else if (needs_more(svc, e, &s))
		double_sample(svc, e);
	else
		finish(e, &s, pb);
	return ash_error_ok();
}

struct ash_error estimate_review(struct mdm_service *svc, uint64_t id, Pb__Estimate **ret_estimate)
{
	struct svc_estimates *all = estimates_of(svc);
	Pb__Estimate pb = PB__ESTIMATE__INIT;
	struct ash_error err = ash_error_ok();
	const Pb__Pool *pool;
	struct estimate *e;
	unsigned i = 0;

	while (i < all->count && all->list[i]->id != id)
		i++;
	if (i == all->count)
		return ash_error_make(ASH_E_STATE, "the estimate has ended; start it again");
	e = all->list[i];
	e->asked_ns = svc_now(svc);
	pool = mdm_pool(svc->st, e->order.pool);
	pb.id = id;
	pb.pool = e->order.pool;
	pb.compression = e->order.sealing->compression;
	pb.compression_level = e->order.sealing->compression_level;
	pb.erasure_code = e->order.sealing->erasure_code;
	if (!pool)
		err = ash_error_make(ASH_E_NOT_FOUND, "the storage pool was deleted");
	else if (unfinished(all, pool->id, 0) == e)
		err = advance(svc, e, pool, &pb);
	else
		pb.waiting = (char *)"another estimate of this pool";
	if (ash_failed(&err))
		remove_at(all, i);
	else
		*ret_estimate = ash_pb_clone(e->final ? e->final : &pb);
	return err;
}

const struct controller estimates_controller = {
	.state_bytes = sizeof(struct svc_estimates),
	.release = estimate_forget,
};
