// SPDX-License-Identifier: MIT
/*
 * What the applications and the recovery do during a drill.
 *
 * Only a client sees how long an I/O waits for a dead SDS, so the leader asks the clients. For a
 * mapping of the kernel client it takes the SDSs' counters and the client's stall records. If a
 * client does not answer, it takes those counters and estimates the stall.
 */
#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/base/gate.h"
#include "common/map/policy.h"
#include "mdm/core/apply/replication/replication.h"
#include "mdm/core/control/drills/drills.h"
#include "mdm/core/control/stalls.h"

#define PHASE MDM_DRILL_PHASE
#define ASK_MS 250
#define SAMPLE_MS 1000
#define FIRST_ANSWER_MS 150 /* of the clients, until which it is not known who reports */
#define ACTIVE_MS 3000	    /* before the fault: a volume with I/O in that time is in use */

struct volume {
	Pb__DrillVolume told; /* the name is empty */
	uint64_t baseline_ops, active_ms;
	struct drill_tally since_fault;
	bool guaranteed; /* it has had priority since the fault */
	uint64_t missed_seconds, excused_seconds;
	uint64_t failover_stall_ms, ops_after_failover;
};

static const Pb__DrillPhase *fault_of(const struct drill_run *r)
{
	return ash_drill_phase(r->d, PHASE(FAILOVER));
}

static uint32_t per_second(uint64_t count, uint64_t ms)
{
	return ms ? (uint32_t)MIN(count * 1000 / ms, UINT32_MAX) : 0;
}

/*
 * Where the slowest @wanted I/Os begin within a bucket, from 0 to 1. @from and @beyond are above
 * its two bounds. A tail falls off exponentially: a straight line would put a hard disk's p99 a
 * quarter too high.
 */
static double place_in_bucket(double total, double from, double beyond, double wanted)
{
	if (from > total / 2 || wanted <= 1)
		return (from - wanted) / (from - beyond);
	return log(from / wanted) / log(from / MAX(beyond, 1));
}

/* Interpolates within the bucket, since the bounds are a factor of two apart. */
static uint32_t p99_us(const uint64_t *buckets, size_t count)
{
	uint64_t total = 0, below = 0;

	for (size_t i = 0; i < count; i++)
		total += buckets[i];
	for (unsigned i = 0; i < count; below += buckets[i++]) {
		double from = i ? (double)ash_iostat_bound_us(i - 1) : 0;
		double rest = (double)(total - below), beyond = rest - (double)buckets[i];

		if (buckets[i] && beyond <= (double)total / 100)
			return (uint32_t)(from + ((double)ash_iostat_bound_us(i) - from) *
							 place_in_bucket((double)total, rest,
									 beyond,
									 (double)total / 100));
	}
	return 0;
}

static struct volume *volume_of(struct drill_run *r, uint64_t id)
{
	struct volume *v = ash_htab_get(&r->volumes, id);

	if (v)
		return v;
	v = ash_xcalloc(1, sizeof(*v));
	pb__drill_volume__init(&v->told);
	v->told.volume = id;
	if (ash_htab_put(&r->volumes, id, v))
		abort();
	return v;
}

/* ---------------------------------------------------------------- phases and samples */

static void make_io(Pb__DrillIo **io)
{
	if (!*io)
		*io = ash_pb_clone(&(Pb__DrillIo)PB__DRILL_IO__INIT);
	if ((*io)->n_buckets == ASH_IOSTAT_BUCKETS)
		return;
	free((*io)->buckets);
	(*io)->buckets = ash_xcalloc(ASH_IOSTAT_BUCKETS, sizeof(uint64_t));
	(*io)->n_buckets = ASH_IOSTAT_BUCKETS;
}

void drill_io_sum(Pb__DrillIo *io, uint64_t ms, uint64_t slowest_ms)
{
	io->iops = per_second(io->ops, ms);
	io->p99_us = p99_us(io->buckets, io->n_buckets);
	/* Neither the interpolation nor a stall that began in an earlier phase may invert the two.
	 */
	if (slowest_ms && io->p99_us / 1000 >= slowest_ms)
		io->p99_us = (uint32_t)slowest_ms * 1000;
}

static void sum_phase(struct drill_run *r)
{
	Pb__DrillPhase *p = drill_phase_now(r);

	p->duration_ms = r->d->elapsed_ms - MIN(p->begin_ms, r->d->elapsed_ms);
	drill_io_sum(p->apps, r->observed_ms, r->slowest_ms);
	p->apps->stall_ms = MAX(p->apps->stall_ms, (p->apps->p99_us + 999) / 1000);
	if (fault_of(r))
		r->d->stall_ms = MAX(r->d->stall_ms, p->apps->stall_ms);
}

static void note_baselines(struct drill_run *r)
{
	struct volume *v;

	for (size_t at = 0; (v = ash_htab_next(&r->volumes, &at, NULL));)
		v->told.baseline_iops =
			per_second(v->baseline_ops, r->d->elapsed_ms - r->loaded_ms);
}

void drill_phase_begin(struct drill_run *r, Pb__DrillPhaseKind kind)
{
	Pb__DrillPhase next = PB__DRILL_PHASE__INIT;

	if (r->d->n_phases && kind <= drill_phase_now(r)->kind)
		return;
	if (r->d->n_phases)
		sum_phase(r);
	if (kind == PHASE(FAILOVER))
		note_baselines(r);
	next.kind = kind;
	next.begin_ms = r->d->elapsed_ms;
	MDM_LIST_ADD(r->d, phases, &next);
	make_io(&drill_phase_now(r)->apps);
	r->observed_ms = r->slowest_ms = 0;
	r->unsaved = true;
}

static void halve_samples(Pb__Drill *d)
{
	for (size_t i = 0; i < d->n_samples / 2; i++) {
		Pb__DrillSample *a = d->samples[2 * i], *b = d->samples[2 * i + 1];

		a->iops = (uint32_t)(((uint64_t)a->iops + b->iops) / 2);
		a->p99_us = MAX(a->p99_us, b->p99_us);
		a->stall_ms = MAX(a->stall_ms, b->stall_ms);
		a->degraded_pgs = MAX(a->degraded_pgs, b->degraded_pgs);
		a->copied_bytes += b->copied_bytes;
		ash_pb_free(b);
		d->samples[i] = a;
	}
	d->n_samples /= 2;
	d->sample_ms *= 2;
}

static bool sample_is_due(const Pb__Drill *d)
{
	return d->elapsed_ms >= (d->n_samples + 1) * (uint64_t)d->sample_ms;
}

static void add_sample(Pb__Drill *d, const Pb__DrillSample *sample)
{
	MDM_LIST_ADD(d, samples, sample);
	if (d->n_samples == ASH_DRILL_SAMPLES)
		halve_samples(d);
}

static void close_samples(struct drill_run *r)
{
	Pb__Drill *d = r->d;

	r->sample.degraded_pgs = MAX(r->sample.degraded_pgs, r->view.degraded);
	while (sample_is_due(d)) {
		uint64_t begin_ms = MAX(d->n_samples * (uint64_t)d->sample_ms, r->loaded_ms);

		r->sample.iops = per_second(r->second.ops, d->elapsed_ms - begin_ms);
		r->sample.p99_us = p99_us(r->second.buckets, ASH_IOSTAT_BUCKETS);
		add_sample(d, &r->sample);
		r->second = (struct drill_tally){0};
		pb__drill_sample__init(&r->sample);
		r->sample.degraded_pgs = r->view.degraded;
	}
}

/* What the former leader had not saved is lost: the last sample stands in for it. */
static void resume(struct drill_run *r)
{
	Pb__Drill *d = r->d;
	const Pb__DrillPhase *now = drill_phase_now(r), *fault = fault_of(r);
	Pb__DrillSample last = d->n_samples ? *d->samples[d->n_samples - 1] : r->sample;

	r->observed_ms = now->apps->iops ? now->apps->ops * 1000 / now->apps->iops : 0;
	r->slowest_ms = (now->apps->p99_us + 999ull) / 1000;
	last.copied_bytes = last.stall_ms = 0;
	while (sample_is_due(d))
		add_sample(d, &last);
	for (size_t i = 0; fault && i < d->n_volumes; i++) {
		struct volume *v = volume_of(r, d->volumes[i]->volume);

		v->told = *d->volumes[i];
		v->told.name = (char *)"";
		v->since_fault.errors = v->told.errors;
		v->since_fault.ops = v->told.iops * (d->elapsed_ms - fault->begin_ms) / 1000;
	}
}

void drill_measure_begin(struct drill_run *r)
{
	pb__drill_sample__init(&r->sample);
	r->d->sample_ms = r->d->sample_ms ?: SAMPLE_MS;
	if (!r->d->n_phases) {
		drill_phase_begin(r, PHASE(BASELINE));
		drill_phase_now(r)->begin_ms = 0;
	}
	for (size_t i = 0; i < r->d->n_phases; i++)
		make_io(&r->d->phases[i]->apps);
	resume(r);
}

void drill_measure_end(struct drill_run *r)
{
	struct volume *v;

	for (size_t at = 0; (v = ash_htab_next(&r->volumes, &at, NULL));)
		free(v);
	ash_htab_done(&r->volumes);
	ash_htab_done(&r->clients);
	ash_htab_done(&r->recorders);
}

/* ---------------------------------------------------------------- reports */

static void add_buckets(uint64_t *to, const uint64_t *from, size_t count)
{
	for (size_t i = 0; i < count && i < ASH_IOSTAT_BUCKETS; i++)
		to[i] += from[i];
}

static void tally(struct drill_tally *t, const Pb__VolumeIo *io)
{
	t->ops += io->ops;
	t->errors += io->errors;
	add_buckets(t->buckets, io->buckets, io->n_buckets);
}

void drill_io_add(Pb__DrillIo **sum, const Pb__VolumeIo *io)
{
	make_io(sum);
	(*sum)->ops += io->ops;
	(*sum)->errors += io->errors;
	add_buckets((*sum)->buckets, io->buckets, io->n_buckets);
}

/* A stall counts in the phase in which it began, but not in the baseline if the fault met it. */
static void note_stall_at(struct drill_run *r, struct volume *v, uint32_t ms, uint64_t age_ms)
{
	uint64_t begin_ms = r->d->elapsed_ms - MIN(age_ms, r->d->elapsed_ms);
	size_t i = r->d->n_phases - 1;

	while (i > 1 && r->d->phases[i]->begin_ms > begin_ms)
		i--;
	r->d->phases[i]->apps->stall_ms = MAX(r->d->phases[i]->apps->stall_ms, ms);
	r->sample.stall_ms = MAX(r->sample.stall_ms, ms);
	if (!fault_of(r))
		return;
	if (r->d->phases[i] == fault_of(r))
		v->failover_stall_ms = MAX(v->failover_stall_ms, ms);
	v->told.stall_ms = MAX(v->told.stall_ms, ms);
	r->d->stall_ms = MAX(r->d->stall_ms, ms);
}

static void note_stall(struct drill_run *r, struct volume *v, uint32_t ms)
{
	note_stall_at(r, v, ms, ms);
}

static void count(struct mdm_service *svc, struct drill_run *r, const Pb__VolumeIo *io,
		  bool from_sds, bool estimated)
{
	struct volume *v;

	if (io->volume == r->d->spec->load_volume && fault_of(r))
		r->load_stall_ms = MAX(r->load_stall_ms, io->longest_ms);
	if (io->volume == r->d->spec->load_volume || mdm_volume(svc->st, io->volume)->owner ||
	    (!io->ops && !io->errors && !io->longest_ms))
		return;
	v = volume_of(r, io->volume);
	v->told.estimated |= estimated;
	v->active_ms = r->d->elapsed_ms;
	if (fault_of(r))
		tally(&v->since_fault, io);
	else
		v->baseline_ops += io->ops;
	tally(&r->second, io);
	drill_io_add(&drill_phase_now(r)->apps, io);
	rehearsal_take_io(r, io);
	r->slowest_ms = MAX(r->slowest_ms, (io->longest_ms + 1ull) * (from_sds ? 2 : 1));
	note_stall(r, v, io->longest_ms);
}

static struct drill_run *measuring(struct mdm_service *svc)
{
	struct drill_run *r = drill_current(svc);

	return r && r->d->state < MDM_DRILL_STATE(VERIFYING) ? r : NULL;
}

static void note_client(struct drill_run *r, struct ash_htab *kind, const Pb__Mapping *m)
{
	struct volume *v = ash_htab_get(&r->volumes, m->volume);

	if (ash_htab_put(kind, m->id, r))
		abort();
	if (v)
		v->told.estimated = false; /* its answer was only late */
}

static void take_stall(struct mdm_service *svc, struct drill_run *r, uint64_t sdc,
		       const Pb__StallRecord *record)
{
	Pb__StallRecord s;
	uint32_t ms;

	if (!stalls_admit(svc->st, sdc, record, &s) || s.age_ms > r->d->elapsed_ms ||
	    !ash_htab_get(&r->recorders, mdm_find_mapping(svc->st, s.volume, sdc)->id))
		return;
	ms = (uint32_t)MIN(s.waited_ms, UINT32_MAX);
	if (s.volume != r->d->spec->load_volume)
		note_stall_at(r, volume_of(r, s.volume), ms, s.age_ms);
	else if (fault_of(r))
		r->load_stall_ms = MAX(r->load_stall_ms, ms);
}

void drill_take_client_io(struct mdm_service *svc, uint64_t sdc, const Pb__ClientIo *report)
{
	struct drill_run *r = measuring(svc);

	for (size_t i = 0; r && i < report->n_volumes; i++) {
		const Pb__VolumeIo *io = report->volumes[i];
		const Pb__Mapping *m = mdm_find_mapping(svc->st, io->volume, sdc);
		struct ash_htab *kind = io->only_stalls ? &r->recorders : &r->clients;

		if (!m || !mdm_volume(svc->st, m->volume))
			continue;
		if (!ash_htab_get(kind, m->id))
			note_client(r, kind, m);
		count(svc, r, io, false, false);
	}
	for (size_t i = 0; r && i < MIN(report->n_stalls, ASH_STALL_REPORT_MAX); i++)
		take_stall(svc, r, sdc, report->stalls[i]);
}

/* The longest latency that the histogram proves. */
static uint32_t longest_ms(const Pb__IoCounter *c)
{
	for (size_t i = MIN(c->n_buckets, ASH_IOSTAT_BUCKETS); i-- > 1;)
		if (c->buckets[i])
			return (uint32_t)(ash_iostat_bound_us((unsigned)i - 1) / 1000);
	return 0;
}

/* Of @missed seconds that ended within the last @interval_ms, those that may overlap the failover.
 */
static uint64_t failover_seconds(const struct drill_run *r, uint64_t missed, uint32_t interval_ms)
{
	const Pb__DrillPhase *fault = fault_of(r);
	uint64_t end_ms =
		fault->begin_ms + MAX(fault->duration_ms, fault->apps->stall_ms) + interval_ms;

	if (fault == drill_phase_now(r) || r->d->elapsed_ms <= end_ms)
		return missed;
	return missed - MIN(missed, (r->d->elapsed_ms - end_ms) / 1000);
}

/* A request reports only one missed second, so a quiet volume reports its stall long after it. */
static uint64_t excuse(const struct drill_run *r, struct volume *v, const Pb__IoCounter *c,
		       uint32_t interval_ms)
{
	uint64_t stall = v->failover_stall_ms / 1000;
	uint64_t excused = failover_seconds(r, c->missed_seconds, interval_ms);

	if (v->ops_after_failover < stall && v->excused_seconds < stall)
		excused = MAX(excused, MIN(c->missed_seconds, stall - v->excused_seconds));
	if (!failover_seconds(r, 1, interval_ms))
		v->ops_after_failover += c->ops;
	v->excused_seconds += excused;
	return excused;
}

static void count_guarantee(struct drill_run *r, const Pb__Volume *vol, const Pb__IoCounter *c,
			    uint32_t interval_ms)
{
	Pb__DrillGuarantees *g;
	struct volume *v;
	uint64_t excused;

	if (!fault_of(r) || !vol->min_iops || vol->id == r->d->spec->load_volume ||
	    (!c->guaranteed_ops && !c->missed_seconds))
		return;
	if (!r->d->guarantees)
		r->d->guarantees = ash_pb_clone(&(Pb__DrillGuarantees)PB__DRILL_GUARANTEES__INIT);
	g = r->d->guarantees;
	v = volume_of(r, vol->id);
	r->guaranteed_volumes += !v->guaranteed;
	v->guaranteed = true;
	g->volumes = MAX(g->volumes, r->guaranteed_volumes);
	excused = excuse(r, v, c, interval_ms);
	g->failover_seconds += excused;
	g->missed_seconds += c->missed_seconds - excused;
	v->missed_seconds += c->missed_seconds - excused;
	if (v->missed_seconds > g->worst_seconds) {
		g->worst_seconds = v->missed_seconds;
		mdm_set_string(&g->worst_volume, vol->name);
	}
}

void drill_take_io(struct mdm_service *svc, const Pb__IoReport *report)
{
	struct drill_run *r = report ? measuring(svc) : NULL;

	if (!r || r->d->elapsed_ms < r->loaded_ms + FIRST_ANSWER_MS)
		return;
	for (size_t i = 0; i < report->n_counters; i++) {
		const Pb__IoCounter *c = report->counters[i];
		const Pb__Mapping *m = mdm_mapping(svc->st, c->id);
		Pb__VolumeIo io = PB__VOLUME_IO__INIT;

		if (!m || !mdm_volume(svc->st, m->volume))
			continue;
		count_guarantee(r, mdm_volume(svc->st, m->volume), c, report->interval_ms);
		if (ash_htab_get(&r->clients, m->id))
			continue;
		io.volume = m->volume;
		io.ops = c->ops;
		io.errors = c->errors;
		io.buckets = c->buckets;
		io.n_buckets = c->n_buckets;
		io.longest_ms = longest_ms(c);
		count(svc, r, &io, true, !ash_htab_get(&r->recorders, m->id));
	}
}

void drill_take_stats(struct mdm_service *svc, const Pb__DeviceStats *old,
		      const Pb__DeviceStats *now)
{
	struct drill_run *r = measuring(svc);
	uint64_t bytes = now->copied_rebuild_bytes, scanned = now->rebuild_bytes;

	if (!r)
		return;
	if (bytes >= old->copied_rebuild_bytes)
		bytes -= old->copied_rebuild_bytes;
	if (scanned >= old->rebuild_bytes)
		scanned -= old->rebuild_bytes;
	rehearsal_take_copied(r, mdm_device(svc->st, now->device)->pool, bytes, scanned);
	drill_phase_now(r)->copied_bytes += bytes;
	r->sample.copied_bytes += bytes;
	if (now->checksum_errors + now->medium_errors > old->checksum_errors + old->medium_errors &&
	    r->d->state == MDM_DRILL_STATE(OUTAGE) &&
	    !mdm_drill_hits(r->d, mdm_device(svc->st, now->device)))
		r->bad_device = now->device;
	if (now->awaited_room > old->awaited_room && r->d->state == MDM_DRILL_STATE(OUTAGE))
		r->awaiting_pool = mdm_device(svc->st, now->device)->pool;
}

/* ---------------------------------------------------------------- the tick */

/* Until the failover, the I/O to the targets' PGs blocks, and soon fills the volume's queue. */
static void estimate_stalls(struct mdm_service *svc, struct drill_run *r)
{
	const Pb__DrillPhase *fault = drill_phase_now(r);
	struct ash_htab pools = {0};
	struct volume *v;

	if (fault->kind != PHASE(FAILOVER) || r->d->spec->rehearsal)
		return;
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (mdm_drill_hits(r->d, dev) && !ash_htab_get(&pools, dev->pool) &&
		    ash_htab_put(&pools, dev->pool, dev))
			abort();
	for (size_t at = 0; (v = ash_htab_next(&r->volumes, &at, NULL));) {
		const Pb__Volume *vol = mdm_volume(svc->st, v->told.volume);

		if (v->told.estimated && v->active_ms + ACTIVE_MS >= fault->begin_ms && vol &&
		    ash_htab_get(&pools, vol->pool))
			note_stall(r, v, (uint32_t)(r->d->elapsed_ms - fault->begin_ms));
	}
	ash_htab_done(&pools);
}

static bool is_noted(const Pb__Drill *d, const Pb__DrillPolicy *now)
{
	for (size_t i = d->n_policies; i-- > 0;) {
		const Pb__DrillPolicy *p = d->policies[i];

		if (p->pool == now->pool)
			return p->grace_ms == now->grace_ms &&
			       ash_policy_equal(p->rebuild, now->rebuild);
	}
	return false;
}

static void note_policies(struct mdm_service *svc, Pb__Drill *d)
{
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		const Pb__Pool *pool = mdm_pool(svc->st, dev->pool);
		Pb__Policy *trial = mdm_drill_trial_policy(d, dev->pool);
		Pb__DrillPolicy p = PB__DRILL_POLICY__INIT;

		if (d->n_policies == ASH_DRILL_POLICIES || !mdm_drill_hits(d, dev))
			continue;
		p.pool = pool->id;
		p.pool_name = pool->name;
		p.rebuild = trial ?: pool->rebuild;
		p.grace_ms = trial ? ASH_DRILL_TRIAL_GRACE_MS : pool->rebuild_grace_ms;
		if (is_noted(d, &p))
			continue;
		for (size_t i = 0; i < d->n_policies; i++)
			if (d->policies[i]->pool == pool->id)
				p.at_ms = d->elapsed_ms;
		MDM_LIST_ADD(d, policies, &p);
	}
}

static void ask_clients(struct mdm_service *svc)
{
	Pb__Push push = PB__PUSH__INIT;
	Pb__Ping ping = PB__PING__INIT;

	push.p_case = PB__PUSH__P_REPORT_IO;
	push.report_io = &ping;
	ash_list_each_safe(it, &svc->sessions) {
		struct mdm_session *s = ash_container_of(it, struct mdm_session, node);

		if (s->role == SVC_SDC && s->sdc && s->features & ASH_GATE_DRILLS)
			svc->port->push(svc->port, s, &push);
	}
}

void drill_measure_tick(struct mdm_service *svc, struct drill_run *r, uint64_t now)
{
	Pb__Drill *d = r->d;
	uint64_t step_ms = r->loaded_ms +
			   ash_real_elapsed_ns(r->loaded, svc_real_now(svc)) / SVC_MS -
			   d->elapsed_ms;

	d->elapsed_ms += step_ms;
	r->observed_ms += step_ms;
	if (fault_of(r)) {
		const struct drill_view *v = &r->view;

		d->degraded_ms += v->degraded || v->unavailable || v->lacks_shards ? step_ms : 0;
		d->unavailable_ms += v->unavailable || v->shards_unavailable ? step_ms : 0;
		d->degraded_pgs = MAX(d->degraded_pgs, v->degraded);
	}
	estimate_stalls(svc, r);
	close_samples(r);
	if (now < r->ask_ns)
		return;
	r->ask_ns = now + ASK_MS * SVC_MS;
	note_policies(svc, d);
	ask_clients(svc);
}

/* ---------------------------------------------------------------- sums */

static int worst_first(const void *a, const void *b)
{
	const Pb__DrillVolume *x = *(const Pb__DrillVolume *const *)a;
	const Pb__DrillVolume *y = *(const Pb__DrillVolume *const *)b;

	if (x->stall_ms != y->stall_ms)
		return x->stall_ms < y->stall_ms ? 1 : -1;
	if (x->p99_us != y->p99_us)
		return x->p99_us < y->p99_us ? 1 : -1;
	return (x->volume > y->volume) - (x->volume < y->volume);
}

static void sum_volumes(struct mdm_service *svc, struct drill_run *r, uint64_t since_fault_ms)
{
	ash_auto_free Pb__DrillVolume **all = ash_xcalloc(r->volumes.count + 1, sizeof(*all));
	Pb__Drill *d = r->d;
	struct volume *v;
	size_t n = 0;

	for (size_t at = 0; (v = ash_htab_next(&r->volumes, &at, NULL));) {
		v->told.iops = per_second(v->since_fault.ops, since_fault_ms);
		v->told.p99_us =
			p99_us(v->since_fault.buckets, ASH_IOSTAT_BUCKETS) ?: v->told.p99_us;
		v->told.errors = v->since_fault.errors;
		all[n++] = &v->told;
	}
	qsort(all, n, sizeof(*all), worst_first);
	while (d->n_volumes)
		MDM_LIST_DROP(d, volumes, d->volumes[0]);
	for (size_t i = 0; i < n && i < ASH_DRILL_VOLUMES; i++) {
		const Pb__Volume *vol = mdm_volume(svc->st, all[i]->volume);
		Pb__DrillVolume named = *all[i];

		named.name = vol ? vol->name : (char *)"(deleted)";
		MDM_LIST_ADD(d, volumes, &named);
	}
}

void drill_measure_sum(struct mdm_service *svc, struct drill_run *r)
{
	const Pb__DrillPhase *rebuild = ash_drill_phase(r->d, PHASE(REBUILD));
	Pb__Drill *d = r->d;

	sum_phase(r);
	if (!fault_of(r))
		return;
	sum_volumes(svc, r, d->elapsed_ms - fault_of(r)->begin_ms);
	if (d->rehearsal)
		rehearsal_sum(r);
	d->copied_bytes = d->rebuild_bytes = 0;
	for (size_t i = 1; i < d->n_phases; i++) {
		d->copied_bytes += d->phases[i]->copied_bytes;
		if (d->phases[i]->kind < PHASE(REJOIN))
			d->rebuild_bytes += d->phases[i]->copied_bytes;
	}
	if (rebuild && ash_drill_phase(d, PHASE(REBUILT)) && !ash_drill_rebalances(d->spec))
		d->rebuild_ms = rebuild->duration_ms;
}

const char *drill_worst_volume(struct mdm_service *svc, struct drill_run *r)
{
	drill_measure_sum(svc, r);
	return r->d->n_volumes ? r->d->volumes[0]->name : "?";
}
