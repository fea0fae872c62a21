// SPDX-License-Identifier: MIT
#include "mdm/core/control/slow_devices.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/attr/settings.h"
#include "common/base/clean.h"
#include "common/map/media.h"
#include "mdm/core/control/control.h"
#include "mdm/core/state/sideline.h"

#define WORK_MIN 20u	       /* transfers in a sample */
#define INTERVAL_MAX_MS 30000u /* with fewer by then, the device is idle */
#define WEIGHT_MAX_MS 2500u    /* of one sample, whose mean may be that of a single stall */
#define SAMPLE_AGE_MAX_MS 10000u
#define UNCONFIRMED_MAX_MS 5000u /* of slowness that rests on older samples of the peers */
#define SLOW_MIN_NS SVC_MS
#define SERVICE_TIMES 2u	   /* its service time over the peers' latency */
#define SERVICE_TIMES_COPYING 8u   /* copies are large writes, and the peers may only be reading */
#define SERVER_COPYING_PER_S 1000u /* 64 MiB/s of copies can fill a link */
#define OUTLIER_UNITS_MAX 2u	   /* more point to unequal disks, or to a common cause */
#define SERVER_LOOK_MS 5000u
#define VERDICT_VALID_MS 5000u /* after the look that gave it */
#define GRAVE_WEIGHT_MAX_MS 5000u
#define GRAVE_MAX_MS (2 * 86400000u) /* above the longest --slow-seconds */

/* A device recurs if it is slow in over a third of a minute, or over a tenth of a longer time. */
#define HISTORY_SAMPLES 30u
#define RECURRING_MS 60000u
#define RECURRING_MAX_MS 75000u
#define RECURRING_DECAY 9u

/* Disks by how fast they are built to be: HDDs, then SSDs, each by its pb.CacheMode. */
#define CACHE_MODES 3u
#define CLASS_CACHE (2 * CACHE_MODES) /* no disk, but the hits of a cache */

struct svc_slow {
	struct ash_htab records; /* by device */
	uint64_t rated_ns, servers_ns;
};

CONTROLLER_STATE(slow, svc_slow)

/* A device of the pool that is up. */
struct rated {
	const Pb__Device *dev;
	struct slow_device *slow;
	uint64_t unit;
	bool is_outlier;
	bool unconfirmed; /* its peers may have become as slow since their samples */
	struct slow_verdict verdict;
};

/* Its disk or its cache, with a recent sample. */
struct medium {
	struct rated *of;
	const struct slow_sample *sample;
	unsigned class;
};

struct look {
	struct mdm_service *svc;
	uint64_t now;
	uint32_t limit;
	struct rated *device;
	struct medium *medium; /* slowest first */
	size_t devices, media;
	uint64_t outlier_unit[OUTLIER_UNITS_MAX];
	bool has_outlier[CLASS_CACHE + 1];
	bool several;	    /* too many outliers excuse each other */
	bool several_grave; /* for an eviction, two fault units are too many */
};

/* ---------------------------------------------------------------- records */

static void slow_devices_forget(struct mdm_service *svc)
{
	void *record;

	for (size_t at = 0; (record = ash_htab_next(&slow_of(svc)->records, &at, NULL));)
		free(record);
	ash_htab_done(&slow_of(svc)->records);
}

uint64_t slow_devices_rated_ns(const struct mdm_service *svc)
{
	return slow_of(svc)->rated_ns;
}

struct slow_device *slow_device_find(const struct mdm_service *svc, uint64_t device)
{
	return ash_htab_get(&slow_of(svc)->records, device);
}

struct slow_device *slow_device_of(struct mdm_service *svc, uint64_t device)
{
	struct slow_device *slow = slow_device_find(svc, device);

	if (slow)
		return slow;
	slow = ash_xcalloc(1, sizeof(*slow));
	if (ash_htab_put(&slow_of(svc)->records, device, slow))
		abort();
	return slow;
}

uint32_t slow_devices_limit(const Pb__Pool *pool)
{
	return (uint32_t)ash_setting(&ash_pool_table, "slow_times", pool);
}

void slow_device_restart(struct slow_device *slow)
{
	slow->slow_ms = slow->recurring_ms = slow->history = 0;
}

static bool was_slow_within(const struct slow_device *slow, uint64_t ms, uint64_t now)
{
	return slow && slow->verdict_ns && now - slow->verdict_ns <= ms * SVC_MS;
}

bool slow_device_lasts(const struct slow_device *slow, uint32_t ms, uint64_t now)
{
	return was_slow_within(slow, VERDICT_VALID_MS, now) && slow->slow_ms >= ms;
}

bool slow_device_recurs(const struct slow_device *slow, uint64_t now)
{
	return was_slow_within(slow, RECURRING_MS, now) &&
	       (3u * __builtin_popcount(slow->history) > HISTORY_SAMPLES ||
		slow->recurring_ms >= RECURRING_MS);
}

uint32_t slow_device_grave_ms(const struct slow_device *slow, uint64_t now)
{
	return was_slow_within(slow, SAMPLE_AGE_MAX_MS, now) && slow->is_grave ? slow->grave_ms : 0;
}

/* ---------------------------------------------------------------- samples */

static struct slow_reading reading_of(const struct look *l, const Pb__Device *dev,
				      enum slow_cause cause)
{
	const struct svc_dev *d = svc_dev(l->svc, dev->id);
	const Pb__DeviceStats *s = &d->stats;
	uint64_t copied =
		s->copied_rebuild_bytes + s->copied_rebalance_bytes + s->copied_migration_bytes;

	return (struct slow_reading){
		.ns = l->now,
		.incarnation = dev->incarnation,
		.work = cause == SLOW_CACHE ? s->ssd_cache->work : s->work,
		.wait_ns = cause == SLOW_CACHE ? s->ssd_cache->wait_ns : s->wait_ns,
		.background = copied + (s->ssd_cache ? s->ssd_cache->drained_bytes : 0),
		.building = d->groups[ASH_REPLICA_BUILDING] > 0};
}

static void take_sample(struct slow_device *slow, enum slow_cause cause, struct slow_reading end)
{
	struct slow_reading *begin = &slow->begin[cause];
	uint64_t ns = end.ns - begin->ns, work = end.work - begin->work, latency_ns;

	if (begin->incarnation != end.incarnation || end.work < begin->work ||
	    end.wait_ns < begin->wait_ns || ns > INTERVAL_MAX_MS * SVC_MS) {
		if (begin->incarnation != end.incarnation)
			slow->grave_ms = 0; /* it may have been repaired */
		*begin = end;
		slow->sample[cause] = (struct slow_sample){0};
		if (slow->verdict.cause == cause)
			slow_device_restart(slow);
		return;
	}
	if (work < WORK_MIN)
		return;
	latency_ns = (end.wait_ns - begin->wait_ns) / work + 1;
	slow->sample[cause] = (struct slow_sample){.end_ns = end.ns,
						   .ms = (uint32_t)(ns / SVC_MS),
						   .latency_ns = latency_ns,
						   .service_ns = MIN(latency_ns, ns / work),
						   .per_s = work * 1000 / (ns / SVC_MS + 1),
						   .copying = begin->building || end.building ||
							      begin->background != end.background};
	*begin = end;
}

static bool is_recent(const struct look *l, const struct slow_sample *s)
{
	return s->end_ns && l->now - s->end_ns <= SAMPLE_AGE_MAX_MS * SVC_MS;
}

static void sample_medium(struct look *l, struct rated *r, enum slow_cause cause, unsigned class)
{
	take_sample(r->slow, cause, reading_of(l, r->dev, cause));
	if (is_recent(l, &r->slow->sample[cause]))
		l->medium[l->media++] = (struct medium){r, &r->slow->sample[cause], class};
}

static unsigned class_of(const Pb__Device *dev, const Pb__Pool *pool)
{
	bool cached = dev->cache && dev->cache->state == PB__CACHE_STATE__CACHE_ACTIVE;
	unsigned mode = cached ? MIN((unsigned)dev->cache->mode, CACHE_MODES - 1) : 0;

	return (ash_device_media(dev, pool) == PB__MEDIA__MEDIA_HDD ? 0 : CACHE_MODES) + mode;
}

static int slowest_first(const void *a, const void *b)
{
	const struct medium *x = a, *y = b;

	if (x->sample->latency_ns != y->sample->latency_ns)
		return x->sample->latency_ns > y->sample->latency_ns ? -1 : 1;
	if (x->of != y->of)
		return x->of < y->of ? -1 : 1;
	return (int)x->class - (int)y->class;
}

static void sample_pool(struct look *l, const Pb__Pool *pool)
{
	const struct mdm_state *st = l->svc->st;

	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		struct rated *r = &l->device[l->devices];

		if (dev->pool != pool->id || !mdm_device_usable(st, dev) ||
		    !svc_dev(l->svc, dev->id)->reported)
			continue;
		l->devices++;
		*r = (struct rated){.dev = dev,
				    .slow = slow_device_of(l->svc, dev->id),
				    .unit = mdm_unit_of(st, dev->id)};
		sample_medium(l, r, SLOW_DISK, class_of(dev, pool));
		if (dev->cache && svc_dev(l->svc, dev->id)->stats.ssd_cache)
			sample_medium(l, r, SLOW_CACHE, CLASS_CACHE);
	}
	qsort(l->medium, l->media, sizeof(*l->medium), slowest_first);
}

/* ---------------------------------------------------------------- verdicts */

/* A disk is not compared with one that is built to be faster. */
static bool is_comparable(unsigned class, const struct medium *m)
{
	return class == CLASS_CACHE ? m->class == CLASS_CACHE : m->class <= class;
}

static bool is_peer(const struct medium *of, const struct medium *m, uint64_t since_ns)
{
	return m->of->unit != of->of->unit && is_comparable(of->class, m) &&
	       m->sample->end_ns >= since_ns + m->sample->ms * SVC_MS;
}

/*
 * The upper median of the samples begun since then; 0 unless the peers are in two fault units. One
 * suffices while another is sidelined, and so may have no load: the verdict then only brings that
 * unit's trial forward.
 */
static uint64_t peer_latency_ns(const struct look *l, const struct medium *of, uint64_t since_ns)
{
	const struct medium *m, *first = NULL;
	bool two_units = false;
	size_t peers = 0;

	for (m = l->medium; m < l->medium + l->media; m++) {
		if (!is_peer(of, m, since_ns))
			continue;
		peers++;
		first = first ?: m;
		two_units |= m->of->unit != first->of->unit;
	}
	if (!two_units && !(first && mdm_sideline_rival(l->svc->st, of->of->dev)))
		return 0;
	m = first;
	for (size_t slower = (peers - 1) / 2; slower; slower -= is_peer(of, m, since_ns))
		m++;
	return m->sample->latency_ns;
}

static bool is_slow_without_queue(const struct look *l, const struct slow_sample *s,
				  uint64_t peers_ns)
{
	if (!s->copying)
		return s->service_ns / peers_ns >= SERVICE_TIMES;
	return s->service_ns >= SLOW_MIN_NS &&
	       s->service_ns / peers_ns >= MIN(l->limit, SERVICE_TIMES_COPYING);
}

/* Return: false if @unit is new and the set, whose free places are 0, is full. */
static bool add_unit(uint64_t *set, size_t room, uint64_t unit)
{
	for (size_t i = 0; i < room; i++)
		if (!set[i] || set[i] == unit) {
			set[i] = unit;
			return true;
		}
	return false;
}

static void note_outlier(struct look *l, struct rated *r)
{
	r->is_outlier = true;
	l->several |= !add_unit(l->outlier_unit, OUTLIER_UNITS_MAX, r->unit);
}

static bool has_healthy_majority(const struct look *l, unsigned class)
{
	size_t comparable = 0, outliers = 0;

	for (const struct medium *m = l->medium; m < l->medium + l->media; m++) {
		if (!is_comparable(class, m))
			continue;
		comparable++;
		outliers += m->of->is_outlier;
	}
	return 2 * outliers < comparable;
}

/* Outliers in more than one fault unit count only if most comparable devices are healthy. */
static void require_majority(struct look *l)
{
	for (unsigned class = 0; class <= CLASS_CACHE && l->outlier_unit[1]; class ++)
		l->several |= l->has_outlier[class] && !has_healthy_majority(l, class);
}

/* Stops at the first medium of each class that is no outlier, so a large pool costs little. */
static void rate_media(struct look *l)
{
	bool done[CLASS_CACHE + 1] = {false};

	for (const struct medium *m = l->medium; m < l->medium + l->media && !l->several; m++) {
		const struct slow_sample *s = m->sample;
		uint64_t peers_ns;

		if (done[m->class] || s->latency_ns < SLOW_MIN_NS)
			continue;
		peers_ns = peer_latency_ns(l, m, 0);
		if (!peers_ns || s->latency_ns / peers_ns < l->limit) {
			done[m->class] = true;
			continue;
		}
		note_outlier(l, m->of);
		l->has_outlier[m->class] = true;
		if (m->of->verdict.times || !is_slow_without_queue(l, s, peers_ns))
			continue;
		m->of->verdict = (struct slow_verdict){
			.times = (uint32_t)MIN(s->latency_ns / peers_ns, UINT32_MAX),
			.latency_us = (uint32_t)MIN(s->latency_ns / 1000, UINT32_MAX),
			.cause = m->class == CLASS_CACHE ? SLOW_CACHE : SLOW_DISK};
		peers_ns = peer_latency_ns(l, m, m->of->slow->since_ns);
		m->of->unconfirmed = !peers_ns || s->latency_ns / peers_ns < l->limit;
	}
}

static bool is_busy_copying(const struct look *l, uint64_t sds)
{
	uint64_t per_s = 0;

	MDM_EACH(l->svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		const struct slow_device *slow =
			dev->sds == sds ? slow_device_find(l->svc, dev->id) : NULL;

		if (slow && slow->sample[SLOW_DISK].copying &&
		    is_recent(l, &slow->sample[SLOW_DISK]))
			per_s += slow->sample[SLOW_DISK].per_s;
	}
	return per_s >= SERVER_COPYING_PER_S;
}

/* A starved SDS makes its disks look slow too; the cause stays the SDS. */
static void rate_servers(struct look *l)
{
	uint64_t unit = 0;

	for (struct rated *r = l->device; r < l->device + l->devices && !l->several; r++) {
		const struct slow_sds *server = &svc_sds(l->svc, r->dev->sds)->slow;

		if (server->times < l->limit || is_busy_copying(l, r->dev->sds))
			continue;
		l->several |= !add_unit(&unit, 1, r->unit); /* two may share a switch */
		note_outlier(l, r);
		r->unconfirmed = false;
		r->verdict = (struct slow_verdict){server->times, server->rtt_us, SLOW_SERVER};
	}
}

/* A slow cache is no reason to evict its disk. */
static bool is_grave(const struct slow_verdict *v)
{
	return v->times && v->cause != SLOW_CACHE && v->latency_us >= SLOW_GRAVE_US;
}

static void count_grave_units(struct look *l)
{
	uint64_t unit = 0;

	for (const struct rated *r = l->device; r < l->device + l->devices; r++)
		l->several_grave |= is_grave(&r->verdict) && !add_unit(&unit, 1, r->unit);
}

static void score_grave(const struct look *l, const struct rated *r, uint32_t ms)
{
	struct slow_device *slow = r->slow;

	slow->is_grave = is_grave(&r->verdict) && !l->several && !l->several_grave;
	if (!slow->is_grave) {
		slow->grave_ms -= MIN(slow->grave_ms, ms);
		return;
	}
	/* An SDS is rated less often than its disks, which it makes look slow too. */
	if (r->verdict.cause == SLOW_SERVER || !slow->grave_ms)
		slow->grave_by_server = r->verdict.cause == SLOW_SERVER;
	slow->grave_ms = MIN(slow->grave_ms + ms, GRAVE_MAX_MS);
}

static void score_episode(struct slow_device *slow, bool in_episode, uint32_t ms)
{
	slow->history = (slow->history << 1 | in_episode) & ((1u << HISTORY_SAMPLES) - 1);
	if (in_episode)
		slow->recurring_ms = MIN(slow->recurring_ms + ms, RECURRING_MAX_MS);
	else
		slow->recurring_ms -= MIN(slow->recurring_ms, ms / RECURRING_DECAY);
}

static void score(const struct look *l, const struct rated *r)
{
	struct slow_device *slow = r->slow;
	enum slow_cause cause = r->verdict.times ? r->verdict.cause : slow->verdict.cause;
	const struct slow_sample *s = cause == SLOW_SERVER ? NULL : &slow->sample[cause];
	uint32_t ms = s ? MIN(s->ms, WEIGHT_MAX_MS) : SLOW_LOOK_MS;
	bool is_slow = r->verdict.times && !l->several;

	if (s && s->end_ns != l->now)
		return; /* nothing new is known */
	score_grave(l, r, s ? MIN(s->ms, GRAVE_WEIGHT_MAX_MS) : ms);
	/* A sample that only touches an episode has a high mean, but many transfers. */
	score_episode(slow, is_slow && s && s->service_ns >= SLOW_MIN_NS, ms);
	if (!is_slow) {
		slow->slow_ms -= MIN(slow->slow_ms, 2 * ms);
		return;
	}
	if (!slow->slow_ms)
		slow->since_ns = l->now;
	if (!r->unconfirmed || slow->slow_ms < UNCONFIRMED_MAX_MS)
		slow->slow_ms = MIN(slow->slow_ms + ms, INTERVAL_MAX_MS);
	slow->verdict = r->verdict;
	slow->verdict_ns = l->now;
}

static void rate_pools(struct mdm_service *svc, uint64_t now)
{
	size_t most = svc->st->table[PB__KIND__KIND_DEVICE].count + 1;
	ash_auto_free struct rated *devices = ash_xcalloc(most, sizeof(*devices));
	ash_auto_free struct medium *media = ash_xcalloc(2 * most, sizeof(*media));

	groups_count(svc);
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool) {
		struct look l = {.svc = svc,
				 .now = now,
				 .limit = slow_devices_limit(pool),
				 .device = devices,
				 .medium = media};

		if (!l.limit || pool->table)
			continue;
		sample_pool(&l, pool);
		rate_media(&l);
		rate_servers(&l);
		require_majority(&l);
		count_grave_units(&l);
		for (size_t i = 0; i < l.devices; i++)
			score(&l, &l.device[i]);
	}
}

/* Rates all devices every SLOW_LOOK_MS. */
static void slow_devices_tick(struct mdm_service *svc, uint64_t now)
{
	struct svc_slow *ctx = slow_of(svc);

	if (now >= ctx->servers_ns) {
		ctx->servers_ns = now + SERVER_LOOK_MS * SVC_MS;
		slow_sds_rate(svc);
	}
	if (ctx->rated_ns && now < ctx->rated_ns + SLOW_LOOK_MS * SVC_MS)
		return;
	ctx->rated_ns = now;
	rate_pools(svc, now);
}

const struct controller slow_controller = {
	.state_bytes = sizeof(struct svc_slow),
	.release = slow_devices_forget,
	.tick = slow_devices_tick,
};
