// SPDX-License-Identifier: MIT
#include "mdm/core/leader/iostat.h"

#include <string.h>

#include "common/base/clean.h"
#include "common/map/iostat/disk_time.h"
#include "mdm/core/leader/hooks.h"
#include "mdm/core/leader/leader.h"

#define SWEEP_NS (60000 * SVC_MS)

static void add(struct ash_iostat *t, Pb__Kind kind, uint64_t id, const Pb__IoCounter *c,
		uint32_t interval_ms)
{
	ash_iostat_add(ash_iostat_get(t, kind, id, c->op), c, interval_ms);
}

/* An SDS counts by mapping and by device, and disk time by volume. The rest are sums. */
static void aggregate(const struct mdm_state *st, struct ash_iostat *t, const Pb__IoReport *report,
		      uint32_t interval_ms)
{
	for (size_t i = 0; i < report->n_counters; i++) {
		const Pb__IoCounter *c = report->counters[i];
		const Pb__Mapping *m = mdm_mapping(st, c->id);
		const Pb__Device *dev = m ? NULL : mdm_device(st, c->id);

		if ((unsigned)c->op > PB__IO_OP__IO_DISK_TIME)
			continue;
		if (m) {
			add(t, PB__KIND__KIND_VOLUME, m->volume, c, interval_ms);
			add(t, PB__KIND__KIND_SDC, m->sdc, c, interval_ms);
		} else if (dev) {
			add(t, PB__KIND__KIND_DEVICE, dev->id, c, interval_ms);
			add(t, PB__KIND__KIND_SDS, dev->sds, c, interval_ms);
			add(t, PB__KIND__KIND_POOL, dev->pool, c, interval_ms);
			add(t, PB__KIND__KIND_NONE, 0, c, interval_ms);
		} else if (c->op == PB__IO_OP__IO_DISK_TIME && mdm_volume(st, c->id)) {
			add(t, PB__KIND__KIND_VOLUME, c->id, c, interval_ms);
		}
	}
}

static void drop_removed_objects(struct mdm_service *svc)
{
	size_t count;
	Pb__IoCounter **list = ash_iostat_list(&svc->iostat.totals, &count);

	for (size_t i = 0; i < count; i++)
		if (list[i]->id && !mdm_find(svc->st, list[i]->kind, list[i]->id)) {
			overdrafts_remove(&svc->iostat.overdrafts, list[i]->id);
			ash_iostat_remove(&svc->iostat.totals, list[i]);
		}
	free(list);
	svc->iostat.sweep_ns = svc_now(svc) + SWEEP_NS;
}

void mdm_iostat_take(struct mdm_service *svc, uint64_t sds, const Pb__IoReport *report)
{
	struct mdm_iostat *io = &svc->iostat;
	Pb__IoReport *previous;

	if (!report || !report->interval_ms)
		return;
	previous = ash_htab_remove(&io->reports, sds);
	if (previous)
		ash_pb_free(previous);
	if (report->n_counters && ash_htab_put(&io->reports, sds, ash_pb_clone(report)))
		abort();
	aggregate(svc->st, &io->totals, report, 1000);
	if (svc_now(svc) >= io->sweep_ns)
		drop_removed_objects(svc);
}

static void copy_to_reply(const struct ash_iostat *t, Pb__QueryReply *q)
{
	q->io = ash_iostat_list(t, &q->n_io);
	for (size_t i = 0; i < q->n_io; i++)
		q->io[i] = ash_pb_clone(q->io[i]);
}

/* @rates has the pools' time. A volume whose requests needed no disk gets a share of 0. */
static void add_shares(const struct mdm_state *st, struct ash_iostat *rates,
		       const Pb__IoReport *report, uint64_t only_pool)
{
	for (size_t i = 0; i < report->n_counters; i++) {
		const Pb__IoCounter *c = report->counters[i], *pool;
		const Pb__Mapping *m = mdm_mapping(st, c->id);
		const Pb__Volume *volume = mdm_volume(st, m ? m->volume : c->id);
		Pb__IoCounter *sum;

		pool = volume ? ash_disk_time_find(rates, c->pool ?: volume->pool) : NULL;
		if (!pool || !pool->elapsed_us || (only_pool && pool->id != only_pool))
			continue;
		sum = ash_iostat_get(rates, PB__KIND__KIND_VOLUME, volume->id,
				     PB__IO_OP__IO_DISK_TIME);
		sum->share_ppm += (c->busy_us * 1000 / report->interval_ms * ASH_DISK_TIME_PPM +
				   pool->elapsed_us / 2) /
				  pool->elapsed_us;
	}
}

void mdm_iostat_current(struct mdm_service *svc, uint64_t only_pool, struct ash_iostat *rates)
{
	MDM_EACH(svc->st, PB__KIND__KIND_SDS, Pb__Sds, sds) {
		const Pb__IoReport *report = ash_htab_get(&svc->iostat.reports, sds->id);

		if (report && sds->up)
			aggregate(svc->st, rates, report, report->interval_ms);
	}
	MDM_EACH(svc->st, PB__KIND__KIND_SDS, Pb__Sds, sds) {
		const Pb__IoReport *report = ash_htab_get(&svc->iostat.reports, sds->id);

		if (report && sds->up)
			add_shares(svc->st, rates, report, only_pool);
	}
}

void mdm_iostat_rates(struct mdm_service *svc, Pb__QueryReply *q)
{
	struct ash_iostat rates = {0};

	mdm_iostat_current(svc, 0, &rates);
	copy_to_reply(&rates, q);
	ash_iostat_done(&rates);
}

void mdm_iostat_totals(struct mdm_service *svc, Pb__QueryReply *q)
{
	drop_removed_objects(svc);
	copy_to_reply(&svc->iostat.totals, q);
}

static void forget_levels(struct ash_htab *levels)
{
	void *level;

	for (size_t cursor = 0; (level = ash_htab_next(levels, &cursor, NULL));)
		free(level);
	ash_htab_done(levels);
}

void mdm_iostat_forget(struct mdm_iostat *io)
{
	Pb__IoReport *report;

	for (size_t cursor = 0; (report = ash_htab_next(&io->reports, &cursor, NULL));)
		ash_pb_free(report);
	ash_htab_done(&io->reports);
	forget_levels(&io->volume_levels);
	forget_levels(&io->mapping_levels);
	ash_iostat_done(&io->totals);
	overdrafts_done(&io->overdrafts);
	memset(io, 0, sizeof(*io));
}
