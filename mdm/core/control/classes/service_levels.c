// SPDX-License-Identifier: MIT
/* Throttling, missed guarantees and active mappings, from the SDSs' I/O reports. Leader only. */
#include <inttypes.h>
#include <stdio.h>

#include "common/base/clean.h"
#include "common/map/iostat/io_summary.h"
#include "mdm/core/control/hooks.h"
#include "mdm/core/state/classes/classes.h"
#include "mdm/core/state/reasons.h"

#define PERIOD_NS (4000 * SVC_MS)
#define EPISODE_NS (60000 * SVC_MS) /* without a missed second, after which an episode ends */
#define EVENT_INTERVAL_NS (3600000 * SVC_MS)
#define WARNING_SECONDS 5 /* missed in one episode */
#define STEADY_PERIODS 3  /* a live migration's two hosts never both have so many with I/O */
#define NAMED_VOLUMES 8

/* Exists while a mapping with a minimum has I/O in every period. */
struct mapping_level {
	uint64_t epoch;
	unsigned periods;
	bool busy, prioritized;
};

/* Of a volume that has had I/O with a limit or a minimum. */
struct volume_level {
	uint64_t ops, throttled_ops; /* of the current period */
	uint32_t throttled_percent;  /* of the last one */
	uint64_t missed_seconds, episode_seconds, episode_end_ns, event_ns;
	uint64_t unaware_sdc; /* has steady I/O, but has never asked for priority */
};

static void *record_of(struct ash_htab *t, uint64_t id, size_t bytes)
{
	if (!ash_htab_get(t, id) && ash_htab_put(t, id, ash_xcalloc(1, bytes)))
		abort();
	return ash_htab_get(t, id);
}

static void take_counter(struct mdm_service *svc, const Pb__Mapping *m, const Pb__IoCounter *c)
{
	struct volume_level *v = record_of(&svc->iostat.volume_levels, m->volume, sizeof(*v));
	struct mapping_level *level;

	v->ops += c->ops;
	v->throttled_ops += c->throttled_ops;
	if (!mdm_volume(svc->st, m->volume)->min_iops)
		return;
	v->missed_seconds += c->missed_seconds;
	v->episode_seconds += c->missed_seconds;
	if (c->missed_seconds)
		v->episode_end_ns = svc_now(svc) + EPISODE_NS;
	level = record_of(&svc->iostat.mapping_levels, m->id, sizeof(*level));
	if (level->epoch != m->epoch)
		*level = (struct mapping_level){.epoch = m->epoch};
	level->busy |= c->ops && c->op != PB__IO_OP__IO_TRIM;
	level->prioritized |= c->guaranteed_ops > 0;
}

void service_levels_take(struct mdm_service *svc, const Pb__IoReport *report)
{
	for (size_t i = 0; report && i < report->n_counters; i++) {
		const Pb__IoCounter *c = report->counters[i];
		const Pb__Mapping *m = mdm_mapping(svc->st, c->id);

		if (m && (m->limits || m->service) && (unsigned)c->op <= PB__IO_OP__IO_TRIM)
			take_counter(svc, m, c);
	}
}

/* @v may be NULL. */
static Pb__GuaranteeState state_of(const Pb__Volume *vol, const struct volume_level *v)
{
	if (!vol || !vol->min_iops)
		return PB__GUARANTEE_STATE__GUARANTEE_NONE;
	if (v && v->episode_seconds >= WARNING_SECONDS)
		return PB__GUARANTEE_STATE__GUARANTEE_MISSED;
	return v && v->unaware_sdc ? PB__GUARANTEE_STATE__GUARANTEE_UNSUPPORTED
				   : PB__GUARANTEE_STATE__GUARANTEE_HELD;
}

/* ---------------------------------------------------------------- periods */

/* Frees the records for which @end_period returns false. */
static void end_periods(struct mdm_service *svc, struct ash_htab *t,
			bool (*end_period)(struct mdm_service *svc, uint64_t id, void *record))
{
	struct ash_htab kept = {0};
	void *record;
	uint64_t id;

	for (size_t at = 0; (record = ash_htab_next(t, &at, &id));) {
		if (!end_period(svc, id, record))
			free(record);
		else if (ash_htab_put(&kept, id, record))
			abort();
	}
	ash_htab_done(t);
	*t = kept;
}

static bool end_mapping_period(struct mdm_service *svc, uint64_t id, void *record)
{
	struct mapping_level *level = record;

	level->periods = level->busy ? level->periods + 1 : 0;
	level->busy = false;
	return level->periods;
}

static void review_mappings(struct mdm_service *svc, const Pb__Volume *vol, struct volume_level *v)
{
	Pb__CmdActiveMappings c = PB__CMD_ACTIVE_MAPPINGS__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;

	v->unaware_sdc = 0;
	MDM_EACH_BY(svc->st, MDM_MAPPINGS_BY_VOLUME, vol->id, Pb__Mapping, m) {
		const struct mapping_level *level =
			ash_htab_get(&svc->iostat.mapping_levels, m->id);

		if (!level || level->periods < STEADY_PERIODS)
			continue;
		c.count++;
		if (!level->prioritized)
			v->unaware_sdc = m->sdc;
	}
	if (!vol->min_iops || !c.count || c.count == (vol->active_mappings ?: 1))
		return;
	c.volume = vol->id;
	cmd.c_case = PB__COMMAND__C_ACTIVE_MAPPINGS;
	cmd.active_mappings = &c;
	proposer_submit(svc, PROPOSER_EVENT, &cmd, NULL, NULL);
}

static bool end_volume_period(struct mdm_service *svc, uint64_t id, void *record)
{
	const Pb__Volume *vol = mdm_volume(svc->st, id);
	struct volume_level *v = record;
	bool busy = v->ops;

	if (!vol)
		return false;
	v->throttled_percent = ash_io_percent(v->throttled_ops, v->ops);
	v->ops = v->throttled_ops = 0;
	if (svc_now(svc) >= v->episode_end_ns)
		v->episode_seconds = 0;
	review_mappings(svc, vol, v);
	return busy || v->missed_seconds;
}

/* One event for all volumes, because a pool's trouble would otherwise flood the log. */
static void raise_event(struct mdm_service *svc)
{
	char object[80], others[64] = "", text[256];
	const Pb__Volume *named = NULL;
	struct volume_level *v;
	size_t count = 0;
	uint64_t id;

	for (size_t at = 0; (v = ash_htab_next(&svc->iostat.volume_levels, &at, &id));) {
		const Pb__Volume *vol = mdm_volume(svc->st, id);

		if (state_of(vol, v) != PB__GUARANTEE_STATE__GUARANTEE_MISSED ||
		    svc_now(svc) < v->event_ns)
			continue;
		v->event_ns = svc_now(svc) + EVENT_INTERVAL_NS;
		named = vol;
		count++;
	}
	if (!named)
		return;
	if (count > 1)
		snprintf(others, sizeof(others), ", and %zu more missed theirs", count - 1);
	snprintf(object, sizeof(object), "volume:%s", named->name);
	snprintf(text, sizeof(text), "volume \"%s\" missed its minimum of %" PRIu64 " IOPS%s",
		 named->name, named->min_iops, others);
	proposer_raise(svc, PROPOSER_EVENT, PB__SEVERITY__SEV_WARNING, "GUARANTEE_MISSED", object,
		       text);
}

void service_levels_watch(struct mdm_service *svc)
{
	if (svc_now(svc) < svc->iostat.levels_due_ns)
		return;
	svc->iostat.levels_due_ns = svc_now(svc) + PERIOD_NS;
	end_periods(svc, &svc->iostat.mapping_levels, end_mapping_period);
	end_periods(svc, &svc->iostat.volume_levels, end_volume_period);
	raise_event(svc);
}

/* ---------------------------------------------------------------- the status */

static void add_volume_reasons(struct mdm_service *svc, Pb__QueryReply *q)
{
	size_t missed = 0, unsupported = 0;
	const struct volume_level *v;
	uint64_t id;

	for (size_t at = 0; (v = ash_htab_next(&svc->iostat.volume_levels, &at, &id));) {
		const Pb__Volume *vol = mdm_volume(svc->st, id);
		Pb__GuaranteeState state = state_of(vol, v);

		if (state == PB__GUARANTEE_STATE__GUARANTEE_MISSED && missed++ < NAMED_VOLUMES)
			mdm_reason_add(q, MDM_WARNING, "GUARANTEE_MISSED", "volume", vol->name,
				       "volume \"%s\" has missed its minimum of %" PRIu64
				       " IOPS for %" PRIu64 " s",
				       vol->name, vol->min_iops, v->episode_seconds);
		if (state == PB__GUARANTEE_STATE__GUARANTEE_UNSUPPORTED &&
		    unsupported++ < NAMED_VOLUMES)
			mdm_reason_add(
				q, MDM_WARNING, "GUARANTEE_UNSUPPORTED", "volume", vol->name,
				"volume \"%s\" gets no priority on client \"%s\"; update that client and its kernel module",
				vol->name, mdm_name(svc->st, PB__KIND__KIND_SDC, v->unaware_sdc));
	}
	if (missed > NAMED_VOLUMES)
		mdm_reason_add(
			q, MDM_WARNING, "GUARANTEE_MISSED", NULL, NULL,
			"%zu volumes have missed their minimums; see `ashlar volume list --guarantee missed`",
			missed);
	if (unsupported > NAMED_VOLUMES)
		mdm_reason_add(
			q, MDM_WARNING, "GUARANTEE_UNSUPPORTED", NULL, NULL,
			"%zu volumes get no priority; see `ashlar volume list --guarantee unsupported`",
			unsupported);
}

static void report_pool(const struct mdm_state *st, Pb__QueryReply *q, Pb__PoolStatus *s)
{
	const Pb__Pool *pool = mdm_pool(st, s->pool);
	size_t first = q->n_reasons;

	s->reserved_iops = mdm_reserved_iops(st, pool->id);
	if (s->reserved_iops <= pool->guarantee_iops)
		return;
	mdm_reason_add_pool(q, MDM_WARNING, "GUARANTEE_OVERBOOKED", s,
			    "its volumes have minimums of %" PRIu64
			    " IOPS, but its budget is %" PRIu64
			    "; change their classes, or raise the budget",
			    s->reserved_iops, pool->guarantee_iops);
	mdm_reasons_qualify_pool(st, q, first, pool);
}

/* Adds health reasons, and completes the volumes and pools that @q has. */
static void service_levels_report(struct mdm_service *svc, Pb__QueryReply *q)
{
	for (size_t i = 0; i < q->n_pools; i++)
		report_pool(svc->st, q, q->pools[i]);
	for (size_t i = 0; i < q->n_volumes; i++) {
		Pb__VolumeUse *use = q->volumes[i];
		const struct volume_level *v =
			ash_htab_get(&svc->iostat.volume_levels, use->volume);

		use->guarantee = state_of(mdm_volume(svc->st, use->volume), v);
		use->missed_seconds = v ? v->missed_seconds : 0;
		use->throttled_percent = v ? v->throttled_percent : 0;
	}
	add_volume_reasons(svc, q);
}

const struct controller service_levels_controller = {
	.report = service_levels_report,
	.part = REPORT_LAST,
};
