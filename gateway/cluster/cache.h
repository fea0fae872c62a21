/* SPDX-License-Identifier: MIT */
/* The gateway's copy of the cluster state. Thread-safe. */
#ifndef ASHLAR_GATEWAY_CLUSTER_CACHE_H
#define ASHLAR_GATEWAY_CLUSTER_CACHE_H

#include <pthread.h>

#include "common/health/states.h"
#include "common/map/iostat/iostat.h"
#include "gateway/cluster/link.h"
#include "gateway/cluster/view.h"

/* Health, usage and I/O rates at one moment. Immutable. */
struct gw_sample {
	atomic_uint refs;
	uint64_t asked_ns, taken_ns;
	uint64_t map_version; /* the sample is at least this new */
	Pb__Reply *reply;
	const Pb__QueryReply *status;
	struct ash_htab by_id;
	struct ash_iostat rates;
	Pb__Reply *rates_reply; /* NULL without rates */
	Pb__Reply *targets_reply;
	const Pb__Targets *targets; /* NULL if the MDM has none */
	struct ash_states *states;
};

struct gw_cache {
	struct gw_link *link;
	pthread_mutex_t lock;
	struct gw_view *view;
	unsigned view_session;
	struct gw_sample *sample;
	uint64_t sample_due_ns;
	uint64_t expired_ns; /* samples that were requested until then are invalid */
};

/* The MDM's current map. Confirm that it leads, and changes through any gateway show at once. */
struct gw_view *gw_cache_view(struct gw_cache *cache, struct ash_error *ret_err);
/* About one second old at most. */
struct gw_sample *gw_cache_sample(struct gw_cache *cache, const struct gw_view *view,
				  struct ash_error *ret_err);
/* Likewise, and at least as new as @view. */
struct gw_sample *gw_cache_current_sample(struct gw_cache *cache, const struct gw_view *view,
					  struct ash_error *ret_err);
/*
 * Up to seven seconds old, if only volumes and mappings have changed since. A new sample lists
 * every volume, which is too much for a request about one.
 */
struct gw_sample *gw_cache_routine_sample(struct gw_cache *cache, const struct gw_view *view,
					  struct ash_error *ret_err);
/* Later calls get only samples that were requested after this one. */
void gw_cache_expire_sample(struct gw_cache *cache);
/* The map with its rows and the tables of migrations, in ->query->map. Never cached. */
Pb__Reply *gw_cache_full_map(struct gw_link *link, struct ash_error *ret_err);
void gw_cache_done(struct gw_cache *cache);

/* Of a remembered @status, which it takes over, and its @map. It has no I/O rates and no targets.
 */
struct gw_sample *gw_sample_of(Pb__Reply *status, const Pb__Map *map);
/* What the tenant of @scope sees of @all. */
struct gw_sample *gw_sample_narrow(const struct gw_sample *all,
				   const struct ash_tenant_scope *scope);
/* Accepts NULL. */
void gw_sample_unref(struct gw_sample *sample);
/* These return NULL if the sample has nothing about the object. */
const Pb__PoolStatus *gw_sample_pool(const struct gw_sample *sample, uint64_t id);
const Pb__DeviceStats *gw_sample_device(const struct gw_sample *sample, uint64_t id);
const Pb__SdcSession *gw_sample_session(const struct gw_sample *sample, uint64_t sdc);
const Pb__VolumeUse *gw_sample_volume(const struct gw_sample *sample, uint64_t id);
/* NULL while the SDSs have not reported their usage, or if the volume is newer than the sample. */
const Pb__VolumeUse *gw_sample_usage(const struct gw_sample *sample, const Pb__Volume *volume);
/* Zeros if the pool has no work of that kind. */
const Pb__Work *gw_sample_work(const struct gw_sample *sample, uint64_t pool, const char *kind);

#endif
