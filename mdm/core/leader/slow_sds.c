// SPDX-License-Identifier: MIT
#include "mdm/core/leader/slow_sds.h"

#include <stdlib.h>

#include "common/base/clean.h"
#include "mdm/core/leader/leader.h"

#define SLOW_MIN_US 20000u /* above the round trip of a stretched cluster */
#define BUSY_TIMES 2u	   /* this multiple of the others' load explains any latency */
#define IDLE_WORK 20u	   /* fewer transfers per interval count as this many */
#define PEERS_MIN 2u

struct rating {
	struct slow_sds *slow;
	uint64_t domain, unit, work;
};

void slow_sds_heartbeat(struct mdm_service *svc, uint64_t reporter, const Pb__Heartbeat *hb)
{
	uint64_t work = 0;

	for (size_t i = 0; i < hb->n_devices; i++)
		work += hb->devices[i]->work;
	svc_sds(svc, reporter)->slow.work = work;
	for (size_t i = 0; i < hb->n_latencies; i++) {
		const Pb__PeerLatency *report = hb->latencies[i];
		struct svc_sds *peer = ash_htab_get(&svc->sdss, report->sds);

		if (!peer || peer->id == reporter)
			continue;
		if (!peer->slow.first_reporter || report->mean_us < peer->slow.best_us)
			peer->slow.best_us = report->mean_us;
		if (!peer->slow.first_reporter)
			peer->slow.first_reporter = reporter;
		peer->slow.corroborated |= peer->slow.first_reporter != reporter;
	}
}

static int by_rtt(const void *a, const void *b)
{
	uint32_t x = ((const struct rating *)a)->slow->rtt_us;
	uint32_t y = ((const struct rating *)b)->slow->rtt_us;

	return x < y ? -1 : x > y;
}

static bool is_peer(const struct rating *a, const struct rating *b)
{
	return a->domain == b->domain && a->unit != b->unit;
}

/* @all is sorted by round trip. */
static uint32_t times_slower(const struct rating *one, const struct rating *all, size_t count)
{
	size_t peers = 0, seen = 0;
	uint64_t work = 0;
	uint32_t median_us = 0;

	for (size_t i = 0; i < count; i++)
		peers += is_peer(one, &all[i]);
	if (peers < PEERS_MIN)
		return 0;
	for (size_t i = 0; i < count; i++) {
		if (!is_peer(one, &all[i]))
			continue;
		work += all[i].work > IDLE_WORK ? all[i].work : IDLE_WORK;
		if (seen++ == peers / 2)
			median_us = all[i].slow->rtt_us;
	}
	if (one->work > BUSY_TIMES * work / peers)
		return 0;
	return one->slow->rtt_us / (median_us ? median_us : 1);
}

void slow_sds_rate(struct mdm_service *svc)
{
	struct rating *all =
		ash_xcalloc(svc->st->table[PB__KIND__KIND_SDS].count + 1, sizeof(*all));
	size_t count = 0;

	MDM_EACH(svc->st, PB__KIND__KIND_SDS, Pb__Sds, sds) {
		struct svc_sds *known = ash_htab_get(&svc->sdss, sds->id);
		struct slow_sds was;

		if (!known)
			continue;
		was = known->slow;
		known->slow = (struct slow_sds){
			.rtt_us = was.best_us, .work = was.work, .work_before = was.work};
		if (sds->up && was.corroborated)
			all[count++] = (struct rating){
				.slow = &known->slow,
				.domain = sds->domain,
				.unit = sds->fault_set ? sds->fault_set : sds->id,
				.work = was.work > was.work_before ? was.work - was.work_before
								   : 0};
	}
	qsort(all, count, sizeof(*all), by_rtt);
	for (size_t i = 0; i < count; i++)
		if (all[i].slow->rtt_us >= SLOW_MIN_US)
			all[i].slow->times = times_slower(&all[i], all, count);
	free(all);
}
