// SPDX-License-Identifier: MIT
/*
 * Measures each pool's rebuilds, real or rehearsed, for the predictor. A run begins when the pool
 * lacks a replica or a rehearsal takes one of its devices, and ends when neither holds.
 *
 * Only an undisturbed copy predicts the next one, so anything else spoils the run. Durations are in
 * real time, because the SDSs keep copying while the MDM is paused.
 */
#include "common/map/estimates/calibration.h"

#include <string.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/map/drills/course.h"
#include "common/map/policy.h"
#include "mdm/core/control/estimates/planning.h"
#include "mdm/core/control/rehearse_rows.h"
#include "mdm/core/leader/clock.h"
#include "mdm/core/state/drills/drills.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/hooks.h"
#include "mdm/core/state/redundancy.h"

#define SECOND_NS (1000 * SVC_MS)
#define HISTORY 10U	    /* seconds of the load */
#define BASELINE 4U	    /* of them */
#define DETECTION 5U	    /* of them before a real loss, in which I/O may have stalled */
#define POLICY_LAG_MS 500U  /* until the SDSs obey another policy, and report */
#define REPORT_LAG_MS 1000U /* of I/O reports */
#define LOAD_MIN_MS 1000U
#define MEASURED_MIN_MS 3000U /* the last heartbeats come too late for the run */
#define STALL_MS 5000U	      /* without a byte from any source, or a completed PG */
#define REBALANCE_PART 10U    /* of the bytes; a larger one has slowed the copy */
#define SCANNED_MIN_BYTES (16U << 20)
#define FIRST_SAVE_MS 30000U /* and then each time that the run has doubled its age */

/* Cumulative, of a pool's applications. */
struct totals {
	uint64_t ns, ops, reads, bytes, latency_us;
};

struct trial {
	Pb__Policy policy;
	uint64_t ns, source_ns, scanned_bytes, rebalanced_bytes;
	struct totals apps;
};

struct run {
	bool active, rehearsed;
	bool spoiled; /* nothing more of it is stored */
	bool partial;
	bool uneven; /* it met a long stretch of empty PGs, so no part stands for the whole */
	uint64_t drill, unix_ms, version, ticked_ns, copied_ns, save_ns;
	uint64_t silent_ns;  /* of copying, since the last byte */
	uint64_t stalled_ns; /* the same, or since the last completed PG */
	uint64_t roster;     /* when the copy began */
	uint32_t sources, pending, lost_devices;
	uint32_t left; /* PGs that still need a copy, real or rehearsed */
	Pb__PoolShape shape;
	Pb__PoolLoad before;
	struct totals last;
	struct trial trial[ASH_CALIBRATIONS_MAX], *current; /* NULL: nothing is being measured */
	unsigned trials;
	uint64_t current_ns; /* since when */
};

struct pool_watch {
	struct second {
		struct totals totals;
		uint32_t closed_percent;
	} second[HISTORY]; /* the newest first */
	unsigned seconds;
	struct run run;
};

struct svc_calibration {
	struct ash_htab pools;
	uint64_t second_ns;
	unsigned turn;
};

CONTROLLER_STATE(calibration, svc_calibration)

/* ---------------------------------------------------------------- the load */

static struct totals totals_of(struct mdm_service *svc, uint64_t pool, uint64_t now)
{
	const Pb__IoCounter *r = ash_iostat_find(&svc->iostat.totals, pool, PB__IO_OP__IO_READ);
	const Pb__IoCounter *w = ash_iostat_find(&svc->iostat.totals, pool, PB__IO_OP__IO_WRITE);

	return (struct totals){now, r->ops + w->ops, r->ops, r->bytes + w->bytes,
			       r->latency_us + w->latency_us};
}

static void add_between(struct totals *sum, const struct totals *from, const struct totals *to)
{
	sum->ns += to->ns - from->ns;
	sum->ops += to->ops - from->ops;
	sum->reads += to->reads - from->reads;
	sum->bytes += to->bytes - from->bytes;
	sum->latency_us += to->latency_us - from->latency_us;
}

static Pb__PoolLoad load_of(const struct totals *t)
{
	Pb__PoolLoad load = PB__POOL_LOAD__INIT;
	double seconds = (double)MAX(t->ns, 1) / SECOND_NS;

	load.iops = (uint64_t)((double)t->ops / seconds);
	load.read_iops = (uint64_t)((double)t->reads / seconds);
	load.bytes_per_s = (uint64_t)((double)t->bytes / seconds);
	load.latency_us = t->ops ? t->latency_us / t->ops : 0;
	return load;
}

static void find_closed_loads(struct mdm_service *svc)
{
	struct ash_iostat rates = {0};
	struct ash_htab closed = {0};
	const Pb__IoCounter *c;

	mdm_iostat_current(svc, 0, &rates);
	for (size_t at = 0; (c = ash_htab_next(&rates.counters, &at, NULL));) {
		const Pb__Volume *vol =
			c->op <= PB__IO_OP__IO_WRITE ? mdm_volume(svc->st, c->id) : NULL;
		uintptr_t iops;

		if (!vol || !c->ops || !ash_closed_iops(&rates, vol->id))
			continue;
		iops = (uintptr_t)ash_htab_get(&closed, vol->pool) + c->ops;
		if (ash_htab_put(&closed, vol->pool, (void *)iops))
			abort();
	}
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool) {
		struct pool_watch *p = ash_htab_get(&calibration_of(svc)->pools, pool->id);
		uint64_t all = ash_iostat_find(&rates, pool->id, PB__IO_OP__IO_READ)->ops +
			       ash_iostat_find(&rates, pool->id, PB__IO_OP__IO_WRITE)->ops;

		if (p && all)
			p->second[0].closed_percent = (uint32_t)MIN(
				100 * (uintptr_t)ash_htab_get(&closed, pool->id) / all, 100);
	}
	ash_htab_done(&closed);
	ash_iostat_done(&rates);
}

static void note_second(struct mdm_service *svc, const Pb__Pool *pool, struct pool_watch *p,
			uint64_t now)
{
	memmove(p->second + 1, p->second, (HISTORY - 1) * sizeof(*p->second));
	p->second[0].totals = totals_of(svc, pool->id, now);
	p->seconds = MIN(p->seconds + 1, HISTORY);
}

/* ---------------------------------------------------------------- the rows */

static bool is_working(const struct mdm_state *st, const Pb__Device *dev)
{
	return dev->state == PB__DEVICE_STATE__DEVICE_UP && mdm_sds(st, dev->sds)->up;
}

static const Pb__Drill *rehearsal_of(const struct mdm_state *st, uint64_t pool)
{
	const Pb__Drill *d = mdm_rehearsal_running(st);

	if (!d || d->state != PB__DRILL_STATE__DRILL_OUTAGE)
		return NULL;
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->rehearsed && dev->pool == pool)
			return d;
	return NULL;
}

/* A checksum that changes when a device of @pool fails, returns, is reopened or is added. */
static uint64_t roster_of(const struct mdm_state *st, uint64_t pool)
{
	uint64_t sum = 0;

	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->pool == pool && is_working(st, dev))
			sum = (sum * 1000003 + dev->id) * 1000003 + dev->incarnation;
	return sum;
}

/* Return: the device that sends a lost replica of @row, or 0. */
static uint64_t real_source(const Pb__Pool *pool, const struct mdm_row *row, struct run *r)
{
	unsigned in_sync = 0;
	bool building = false;

	r->spoiled |= !row->primary && row->last_count;
	if (mdm_row_is_protected(pool, row) || !row->primary)
		return 0;
	for (const struct mdm_replica *x = row->replica; x < row->replica + row->replicas; x++) {
		in_sync += x->state == ASH_REPLICA_IN_SYNC;
		building |= x->state == ASH_REPLICA_BUILDING;
		/* A returned replica is mostly compared, not copied. */
		r->spoiled |= x->state == ASH_REPLICA_BUILDING && x->left_gen;
	}
	r->spoiled |= in_sync < pool->min_write_replicas;
	return building ? row->replica[row->primary - 1].device : 0;
}

static void look_at_rows(struct mdm_service *svc, const Pb__Pool *pool, struct run *r)
{
	const struct mdm_rows *rows = mdm_rows(svc->st, pool->id);
	const Pb__Drill *d = rehearsal_of(svc->st, pool->id);
	struct ash_htab sending = {0};
	uint32_t left = 0;

	r->version = svc->st->version;
	r->pending = 0;
	for (const struct mdm_row *row = rows->row; row < rows->row + rows->pg_count; row++) {
		struct rehearsed_row x = {0};

		if (d)
			x = rehearse_look(svc->st, d, pool, row);
		r->pending += x.pending;
		left += x.pending || !mdm_row_is_protected(pool, row);
		if (!x.pending || !x.copying)
			x.source = real_source(pool, row, r);
		if (x.source && ash_htab_put(&sending, x.source, r))
			abort();
	}
	/* A small volume lies in consecutive PGs, so thousands in a row may have nothing to send.
	 */
	if (left < r->left)
		r->stalled_ns = 0;
	r->left = left;
	r->sources = (uint32_t)sending.count;
	ash_htab_done(&sending);
}

/* The devices with a replica that is absent or rehearsed belong to the pool that was hit. */
static void count_devices(const struct mdm_state *st, const Pb__Pool *pool, struct run *r)
{
	const struct mdm_rows *rows = mdm_rows(st, pool->id);
	Pb__PoolShape shape = PB__POOL_SHAPE__INIT;
	struct ash_htab absent = {0};
	uint32_t lost = 0;

	for (const struct mdm_row *row = rows->row; row < rows->row + rows->pg_count; row++)
		for (unsigned i = 0; i < row->replicas; i++)
			if (row->replica[i].state == ASH_REPLICA_ABSENT &&
			    ash_htab_put(&absent, row->replica[i].device, r))
				abort();
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		bool works = dev->pool == pool->id && is_working(st, dev);

		if (!works && !ash_htab_get(&absent, dev->id))
			continue;
		ash_pool_shape_add(&shape, pool, dev);
		lost += !works || dev->rehearsed;
	}
	ash_htab_done(&absent);
	if (lost < r->lost_devices)
		return; /* the rebuild has replaced their replicas */
	r->shape = shape;
	r->lost_devices = lost;
	r->spoiled |= lost >= shape.devices;
}

/* ---------------------------------------------------------------- runs */

static void save(struct mdm_service *svc, const Pb__Pool *pool, struct run *r, bool whole)
{
	Pb__Calibration all[ASH_CALIBRATIONS_MAX], *list[ASH_CALIBRATIONS_MAX];
	Pb__PoolLoad during[ASH_CALIBRATIONS_MAX];
	Pb__CmdCalibrate body = PB__CMD_CALIBRATE__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;

	whole &= !r->partial;
	if (r->spoiled || (r->uneven && !whole))
		return;
	for (struct trial *t = r->trial; t < r->trial + r->trials; t++) {
		size_t at = body.n_calibrations;
		Pb__Calibration *c = list[at] = &all[at];

		if (t->ns < MEASURED_MIN_MS * SVC_MS || t->scanned_bytes < SCANNED_MIN_BYTES ||
		    t->rebalanced_bytes > t->scanned_bytes / REBALANCE_PART)
			continue;
		pb__calibration__init(c);
		c->policy = &t->policy;
		c->unix_ms = r->unix_ms;
		c->drill = r->drill;
		c->rehearsed = r->rehearsed;
		c->shape = &r->shape;
		c->lost_devices = r->lost_devices;
		c->before = &r->before;
		during[at] = load_of(&t->apps);
		c->during = t->apps.ns >= LOAD_MIN_MS * SVC_MS ? &during[at] : NULL;
		c->measured_ms = t->ns / SVC_MS;
		c->source_ms = t->source_ns / SVC_MS;
		c->scanned_bytes = t->scanned_bytes;
		c->whole = whole;
		body.n_calibrations++;
	}
	body.pool = pool->id;
	body.calibrations = list;
	cmd.c_case = PB__COMMAND__C_CALIBRATE;
	cmd.calibrate = &body;
	if (body.n_calibrations)
		proposer_submit(svc, PROPOSER_CALIBRATE, &cmd, NULL, NULL);
}

/* A leader that has not seen the load before the loss cannot tell what the rebuild cost. */
static void begin(struct mdm_service *svc, const Pb__Pool *pool, struct pool_watch *p,
		  bool rehearsed, uint64_t now)
{
	const Pb__Drill *d = mdm_drill_running(svc->st);
	unsigned newest = rehearsed ? 0 : d ? DETECTION / 2 : DETECTION;
	struct run *r = &p->run;
	struct totals sum = {0};

	*r = (struct run){.active = true,
			  .rehearsed = rehearsed,
			  .spoiled = p->seconds <= newest + 1,
			  .drill = d ? d->id : 0,
			  .unix_ms = svc_unix_ms(svc),
			  .ticked_ns = now,
			  .save_ns = FIRST_SAVE_MS * SVC_MS};
	if (!r->spoiled)
		add_between(&sum, &p->second[MIN(newest + BASELINE - 1, p->seconds - 1)].totals,
			    &p->second[newest].totals);
	r->before = load_of(&sum);
	r->before.closed_percent = p->second[newest].closed_percent;
	p->seconds = 0;
}

static struct trial *trial_of(struct run *r, const Pb__Policy *policy)
{
	static const Pb__Policy unlimited = PB__POLICY__INIT;

	for (unsigned i = 0; i < r->trials; i++)
		if (ash_policy_equal(&r->trial[i].policy, policy))
			return &r->trial[i];
	if (r->trials == ASH_CALIBRATIONS_MAX)
		return NULL;
	r->trial[r->trials].policy = *(policy ?: &unlimited);
	r->trial[r->trials].policy.base = unlimited.base;
	r->partial |= r->trials > 0;
	return &r->trial[r->trials++];
}

static bool has_lasted(const struct run *r, uint64_t now, uint64_t ms)
{
	return r->current && now >= r->current_ns + ms * SVC_MS;
}

static bool is_measuring(const struct run *r, uint64_t now)
{
	return has_lasted(r, now, r->trials > 1 ? POLICY_LAG_MS : 0);
}

static void advance(struct mdm_service *svc, const Pb__Pool *pool, struct run *r, uint64_t now)
{
	struct totals totals = totals_of(svc, pool->id, now);
	uint64_t step_ns = now - r->ticked_ns;
	struct trial *next;

	if (is_measuring(r, now)) {
		r->current->ns += step_ns;
		r->current->source_ns += step_ns * r->sources;
		r->copied_ns += step_ns;
		r->silent_ns += step_ns;
		r->stalled_ns += step_ns;
	}
	if (has_lasted(r, now, REPORT_LAG_MS + (r->trials > 1 ? POLICY_LAG_MS : 0)))
		add_between(&r->current->apps, &r->last, &totals);
	r->last = totals;
	r->ticked_ns = now;
	if (r->version != svc->st->version) {
		uint64_t roster = roster_of(svc->st, pool->id);

		if (!r->trials) { /* the servers of a rack fail one by one */
			count_devices(svc->st, pool, r);
			r->roster = roster;
		}
		r->spoiled |= roster != r->roster;
		look_at_rows(svc, pool, r);
	}
	r->uneven |= r->silent_ns > STALL_MS * SVC_MS;
	r->spoiled |= r->stalled_ns > STALL_MS * SVC_MS;
	r->spoiled |= r->sources && (!r->lost_devices || svc_pool(svc, pool->id)->stuck);
	next = r->sources ? trial_of(r, ash_pool_rebuild_in_force(pool)) : NULL;
	if (next != r->current)
		r->current_ns = now;
	r->current = next;
	if (r->copied_ns < r->save_ns)
		return;
	r->save_ns *= 2;
	save(svc, pool, r, false);
}

static void watch_pool(struct mdm_service *svc, const Pb__Pool *pool, struct pool_watch *p,
		       uint64_t now)
{
	bool rehearsed = rehearsal_of(svc->st, pool->id);
	bool degraded = svc_pool(svc, pool->id)->work[SVC_REBUILD].left;
	struct run *r = &p->run;
	const Pb__Drill *d = r->active && r->drill ? mdm_drill(svc->st, r->drill) : NULL;

	r->spoiled |= d && (*d->abort_reason || ash_drill_rebalances(d->spec));
	if (r->active && (r->rehearsed ? !rehearsed : !degraded)) {
		r->spoiled |= r->rehearsed && degraded;
		save(svc, pool, r, !r->rehearsed || !r->pending);
		r->active = false;
		r->current = NULL;
	}
	if (!r->active && (rehearsed || degraded))
		begin(svc, pool, p, rehearsed, now);
	if (r->active && !r->spoiled)
		advance(svc, pool, r, now);
}

void calibration_take(struct mdm_service *svc, const Pb__Device *dev, const Pb__DeviceStats *from)
{
	struct pool_watch *p = ash_htab_get(&calibration_of(svc)->pools, dev->pool);
	const Pb__DeviceStats *old = &svc_dev(svc, dev->id)->stats;

	if (!p)
		return;
	if (from->rebalance_bytes > old->rebalance_bytes)
		p->seconds = 0; /* the load is already slowed, and so is no baseline */
	if (!is_measuring(&p->run, svc_real_now(svc).ns))
		return;
	/* The predictor adds the repair of shards to the rebuild, so it would count twice. */
	p->run.spoiled |= from->repaired_total > old->repaired_total;
	if (from->rebalance_bytes > old->rebalance_bytes)
		p->run.current->rebalanced_bytes += from->rebalance_bytes - old->rebalance_bytes;
	if (from->rebuild_bytes <= old->rebuild_bytes)
		return;
	p->run.current->scanned_bytes += from->rebuild_bytes - old->rebuild_bytes;
	p->run.silent_ns = p->run.stalled_ns = 0;
}

static void forget_pools(struct mdm_service *svc, bool all)
{
	struct ash_htab *pools = &calibration_of(svc)->pools;
	uint64_t id;

	for (size_t at = 0; ash_htab_next(pools, &at, &id);)
		if (all || !mdm_pool(svc->st, id)) {
			free(ash_htab_remove(pools, id));
			at = 0;
		}
}

static void calibration_tick(struct mdm_service *svc, uint64_t running_ns)
{
	struct svc_calibration *c = calibration_of(svc);
	uint64_t now = ash_running_to_real(&svc->port->clock, running_ns).ns;
	bool second = now >= c->second_ns;

	if (!mdm_gate_enabled(svc->st, ASH_GATE_REHEARSALS))
		return;
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool) {
		struct pool_watch *p = ash_htab_get(&c->pools, pool->id);

		if (pool->table || !pool->had_volume)
			continue;
		if (!p && ash_htab_put(&c->pools, pool->id, p = ash_xcalloc(1, sizeof(*p))))
			abort();
		watch_pool(svc, pool, p, now);
		if (second && !p->run.active)
			note_second(svc, pool, p, now);
	}
	if (!second)
		return;
	c->second_ns = now + SECOND_NS;
	if (c->turn++ % BASELINE)
		return;
	forget_pools(svc, false);
	find_closed_loads(svc);
}

static void calibration_release(struct mdm_service *svc)
{
	forget_pools(svc, true);
	ash_htab_done(&calibration_of(svc)->pools);
}

const struct controller calibration_controller = {
	.state_bytes = sizeof(struct svc_calibration),
	.release = calibration_release,
	.tick = calibration_tick,
};
