// SPDX-License-Identifier: MIT
#include "gateway/cluster/cache.h"

#include <string.h>

#include "common/base/clean.h"
#include "common/base/clock.h"
#include "common/health/load.h"
#include "common/map/tenants/tenant.h"

#define SAMPLE_NS 900000000ull
#define ROUTINE_NS 7000000000ull /* shared/watch.c takes a sample at least this often */

/* After a reconnect the map is loaded in full: disaster recovery may have rewritten history. */
static struct gw_view *cached_view(struct gw_cache *cache, unsigned session)
{
	return cache->view_session == session ? cache->view : NULL;
}

static struct gw_view *publish(struct gw_cache *cache, unsigned session, const struct gw_view *base,
			       const Pb__Map *map)
{
	struct gw_view *view;

	pthread_mutex_lock(&cache->lock);
	view = cached_view(cache, session);
	if (!view || view->version < map->version) {
		view = gw_view_new(base, map);
		gw_view_unref(cache->view);
		cache->view = view;
		cache->view_session = session;
	}
	gw_view_ref(view);
	pthread_mutex_unlock(&cache->lock);
	return view;
}

struct gw_view *gw_cache_view(struct gw_cache *cache, struct ash_error *ret_err)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__GetMap get = PB__GET_MAP__INIT;
	struct gw_view *base, *view = NULL;
	Pb__Reply *reply;
	unsigned session;

	session = gw_link_session(cache->link);
	pthread_mutex_lock(&cache->lock);
	base = gw_view_ref(cached_view(cache, session));
	pthread_mutex_unlock(&cache->lock);
	get.have_version = base ? base->version : 0;
	req.r_case = PB__REQUEST__R_GET_MAP;
	req.get_map = &get;
	reply = gw_link_call(cache->link, &req, ret_err);
	if (reply && reply->r_case == PB__REPLY__R_MAP &&
	    (reply->map->system || (base && reply->map->base_version)))
		view = publish(cache, session, base, reply->map);
	else if (reply)
		*ret_err = ash_error_make(ASH_E_STATE, "This MDM is not attached to a system.");
	ash_pb_free(reply);
	gw_view_unref(base);
	return view;
}

static void index_entry(struct gw_sample *sample, uint64_t id, void *entry)
{
	if (ash_htab_put(&sample->by_id, id, entry))
		abort();
}

static Pb__Reply *ask(void *link, Pb__Request *req, struct ash_error *ret_err)
{
	return gw_link_call(link, req, ret_err);
}

Pb__Reply *gw_cache_full_map(struct gw_link *link, struct ash_error *ret_err)
{
	return ash_query_full_map(ask, link, ret_err);
}

static bool add_states(struct gw_link *link, struct gw_sample *sample, struct ash_error *ret_err)
{
	sample->states =
		ash_states_load(ask, link, sample->status, &sample->targets_reply, ret_err);
	sample->targets = sample->targets_reply ? sample->targets_reply->query->targets : NULL;
	return sample->states;
}

static struct gw_sample *sample_new(Pb__Reply *reply)
{
	struct gw_sample *sample = ash_xcalloc(1, sizeof(*sample));
	const Pb__QueryReply *q = reply->query;

	sample->refs = 1;
	sample->taken_ns = ash_clock_ns();
	sample->reply = reply;
	sample->status = q;
	for (size_t i = 0; i < q->n_pools; i++)
		index_entry(sample, q->pools[i]->pool, q->pools[i]);
	for (size_t i = 0; i < q->n_devices; i++)
		index_entry(sample, q->devices[i]->device, q->devices[i]);
	for (size_t i = 0; i < q->n_volumes; i++)
		index_entry(sample, q->volumes[i]->volume, q->volumes[i]);
	for (size_t i = 0; i < q->n_sdc_sessions; i++)
		index_entry(sample, q->sdc_sessions[i]->sdc, q->sdc_sessions[i]);
	return sample;
}

struct gw_sample *gw_sample_of(Pb__Reply *status, const Pb__Map *map)
{
	struct gw_sample *sample = sample_new(status);

	sample->map_version = map->version;
	sample->states = ash_states_new(sample->status, map, NULL);
	return sample;
}

static Pb__Reply *narrow(const Pb__Reply *all, const struct ash_tenant_scope *scope)
{
	Pb__Reply *reply = ash_pb_clone(&(Pb__Reply)PB__REPLY__INIT);

	reply->r_case = PB__REPLY__R_QUERY;
	reply->query =
		ash_tenant_reply(scope, all ? all->query : &(Pb__QueryReply)PB__QUERY_REPLY__INIT);
	return reply;
}

struct gw_sample *gw_sample_narrow(const struct gw_sample *all,
				   const struct ash_tenant_scope *scope)
{
	struct gw_sample *sample = sample_new(narrow(all->reply, scope));
	Pb__Reply *rates = narrow(all->rates_reply, scope);

	sample->asked_ns = all->asked_ns;
	sample->taken_ns = all->taken_ns;
	ash_iostat_load(&sample->rates, rates->query->io, rates->query->n_io);
	sample->rates_reply = rates;
	sample->targets_reply = narrow(all->targets_reply, scope);
	sample->targets = sample->targets_reply->query->targets;
	sample->states = ash_states_new(sample->status, NULL, sample->targets);
	ash_states_copy_blocked(sample->states, all->states);
	return sample;
}

static struct gw_sample *take_sample(struct gw_link *link, struct ash_error *ret_err)
{
	Pb__Reply *rates, *reply = gw_link_query(link, "status", 0, ret_err);
	struct gw_sample *sample;

	if (!reply)
		return NULL;
	/* An MDM that predates I/O statistics rejects the query as invalid. */
	rates = gw_link_query(link, "io-rates", 0, ret_err);
	if (!rates && ret_err->code != ASH_E_INVALID) {
		ash_pb_free(reply);
		return NULL;
	}
	sample = sample_new(reply);
	if (rates)
		ash_iostat_load(&sample->rates, rates->query->io, rates->query->n_io);
	sample->rates_reply = rates;
	if (add_states(link, sample, ret_err))
		return sample;
	gw_sample_unref(sample);
	return NULL;
}

static bool has_valid_sample(const struct gw_cache *cache)
{
	return cache->sample && cache->sample->asked_ns > cache->expired_ns;
}

/* One request refreshes an old sample; the others use it for a little longer. */
static struct gw_sample *sample_since(struct gw_cache *cache, const struct gw_view *view,
				      uint64_t map_version, struct ash_error *ret_err)
{
	struct gw_sample *sample = NULL;
	uint64_t now = ash_clock_ns();

	pthread_mutex_lock(&cache->lock);
	if (has_valid_sample(cache) && cache->sample->map_version >= map_version &&
	    now < cache->sample_due_ns && now < cache->sample->taken_ns + 2 * SAMPLE_NS) {
		sample = cache->sample;
		sample->refs++;
	} else {
		cache->sample_due_ns = now + SAMPLE_NS;
	}
	pthread_mutex_unlock(&cache->lock);
	if (sample)
		return sample;
	sample = take_sample(cache->link, ret_err);
	if (!sample)
		return NULL;
	sample->asked_ns = now;
	sample->map_version = view->version;
	pthread_mutex_lock(&cache->lock);
	/* A slow request must not replace the sample of a later one. */
	if (!cache->sample || cache->sample->asked_ns <= now) {
		gw_sample_unref(cache->sample);
		cache->sample = sample;
		sample->refs++;
	}
	pthread_mutex_unlock(&cache->lock);
	return sample;
}

struct gw_sample *gw_cache_sample(struct gw_cache *cache, const struct gw_view *view,
				  struct ash_error *ret_err)
{
	return sample_since(cache, view, 0, ret_err);
}

struct gw_sample *gw_cache_current_sample(struct gw_cache *cache, const struct gw_view *view,
					  struct ash_error *ret_err)
{
	return sample_since(cache, view, view->version, ret_err);
}

struct gw_sample *gw_cache_routine_sample(struct gw_cache *cache, const struct gw_view *view,
					  struct ash_error *ret_err)
{
	struct gw_sample *sample;

	pthread_mutex_lock(&cache->lock);
	sample = has_valid_sample(cache) ? cache->sample : NULL;
	if (sample && sample->map_version >= view->layout_version &&
	    ash_clock_ns() < sample->taken_ns + ROUTINE_NS)
		sample->refs++;
	else
		sample = NULL;
	pthread_mutex_unlock(&cache->lock);
	return sample ? sample : gw_cache_sample(cache, view, ret_err);
}

void gw_cache_expire_sample(struct gw_cache *cache)
{
	pthread_mutex_lock(&cache->lock);
	cache->expired_ns = ash_clock_ns();
	pthread_mutex_unlock(&cache->lock);
}

void gw_cache_done(struct gw_cache *cache)
{
	gw_sample_unref(cache->sample);
	gw_view_unref(cache->view);
}

void gw_sample_unref(struct gw_sample *sample)
{
	if (!sample || --sample->refs)
		return;
	ash_iostat_done(&sample->rates);
	ash_htab_done(&sample->by_id);
	ash_states_free(sample->states);
	ash_pb_free(sample->targets_reply);
	ash_pb_free(sample->rates_reply);
	ash_pb_free(sample->reply);
	free(sample);
}

static const void *lookup(const struct gw_sample *sample, uint64_t id,
			  const ProtobufCMessageDescriptor *type)
{
	const ProtobufCMessage *m = ash_htab_get(&sample->by_id, id);

	return m && m->descriptor == type ? m : NULL;
}

const Pb__PoolStatus *gw_sample_pool(const struct gw_sample *sample, uint64_t id)
{
	return lookup(sample, id, &pb__pool_status__descriptor);
}

const Pb__DeviceStats *gw_sample_device(const struct gw_sample *sample, uint64_t id)
{
	return lookup(sample, id, &pb__device_stats__descriptor);
}

const Pb__SdcSession *gw_sample_session(const struct gw_sample *sample, uint64_t sdc)
{
	return lookup(sample, sdc, &pb__sdc_session__descriptor);
}

const Pb__VolumeUse *gw_sample_volume(const struct gw_sample *sample, uint64_t id)
{
	return lookup(sample, id, &pb__volume_use__descriptor);
}

const Pb__VolumeUse *gw_sample_usage(const struct gw_sample *sample, const Pb__Volume *volume)
{
	const Pb__PoolStatus *pool = gw_sample_pool(sample, volume->pool);

	if (!pool || !pool->capacity || pool->capacity->untold)
		return NULL;
	return gw_sample_volume(sample, volume->id);
}

const Pb__Work *gw_sample_work(const struct gw_sample *sample, uint64_t pool, const char *kind)
{
	static const Pb__Work none = PB__WORK__INIT;
	const Pb__QueryReply *q = sample->status;

	for (size_t i = 0; i < q->n_work; i++)
		if (q->work[i]->pool == pool && !strcmp(q->work[i]->kind, kind))
			return q->work[i];
	return &none;
}
