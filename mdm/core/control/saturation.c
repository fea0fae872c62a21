// SPDX-License-Identifier: MIT
#include "mdm/core/control/saturation.h"

#include <stdio.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/map/iostat/disk_time.h"
#include "mdm/core/control/control.h"

#define PERIOD_NS (60000 * SVC_MS)
#define EVENT_INTERVAL_NS (3600000 * SVC_MS)
#define BUSY_PERMILLE 900
#define REQUESTS_PER_DEVICE 4
#define LATENCY_US 2000
#define NAMED_VOLUMES 3

static struct svc_pool_load total_load(const struct ash_iostat *totals, uint64_t pool)
{
	const Pb__IoCounter *c = ash_iostat_find(totals, pool, PB__IO_OP__IO_DISK_TIME);
	struct svc_pool_load load = {.elapsed_us = c->elapsed_us,
				     .busy_us = c->busy_us,
				     .app_us = ash_disk_time_app_us(c)};

	for (Pb__IoOp op = PB__IO_OP__IO_READ; op <= PB__IO_OP__IO_TRIM; op++) {
		c = ash_iostat_find(totals, pool, op);
		load.ops += c->ops;
		load.latency_us += c->latency_us;
	}
	return load;
}

/*
 * Flash is always busy long before its limit, so requests must also queue and be slow. By Little's
 * law, their summed latency over the elapsed time is the mean number in flight.
 */
static bool is_saturated(const struct svc_pool_load *from, const struct svc_pool_load *to)
{
	uint64_t elapsed_us = to->elapsed_us - from->elapsed_us;
	uint64_t latency_us = to->latency_us - from->latency_us;

	return ash_disk_time_permille(to->busy_us - from->busy_us, elapsed_us) >= BUSY_PERMILLE &&
	       to->app_us - from->app_us >= elapsed_us / 2 &&
	       latency_us >= REQUESTS_PER_DEVICE * elapsed_us &&
	       latency_us >= LATENCY_US * (to->ops - from->ops);
}

static int heaviest_first(const void *a, const void *b)
{
	const Pb__IoCounter *x = *(Pb__IoCounter *const *)a, *y = *(Pb__IoCounter *const *)b;

	if (x->share_ppm != y->share_ppm)
		return x->share_ppm < y->share_ppm ? 1 : -1;
	return (x->id > y->id) - (x->id < y->id);
}

/* Appends nothing to @text if no volume uses the pool now. */
static void name_heaviest(struct mdm_service *svc, uint64_t pool, char *text, size_t room)
{
	struct ash_iostat rates = {0};
	Pb__IoCounter **list;
	size_t count;

	mdm_iostat_current(svc, pool, &rates);
	list = ash_iostat_list(&rates, &count);
	qsort(list, count, sizeof(*list), heaviest_first);
	for (size_t i = 0; i < count && i < NAMED_VOLUMES && list[i]->share_ppm; i++) {
		size_t at = strlen(text);

		snprintf(text + at, room - at, "%s\"%s\" (%.0f%%)", i ? ", " : "",
			 mdm_name(svc->st, PB__KIND__KIND_VOLUME, list[i]->id),
			 ash_disk_time(&rates, list[i]->id).busy / 10.0);
	}
	free(list);
	ash_iostat_done(&rates);
}

void saturation_watch(struct mdm_service *svc, const Pb__Pool *pool)
{
	struct svc_pool *record = svc_pool(svc, pool->id);
	struct svc_pool_load before = record->load;
	bool first = !record->load_due_ns;
	uint64_t now = svc_now(svc);
	char volumes[300] = "";

	if (now < record->load_due_ns)
		return;
	record->load_due_ns = now + PERIOD_NS;
	record->load = total_load(&svc->iostat.totals, pool->id);
	if (first || !is_saturated(&before, &record->load)) {
		record->saturation_told = false;
		return;
	}
	if (record->saturation_told || now < record->saturation_event_ns)
		return;
	name_heaviest(svc, pool->id, volumes, sizeof(volumes));
	if (!*volumes)
		return;
	record->saturation_told = true;
	record->saturation_event_ns = now + EVENT_INTERVAL_NS;
	ctl_pool_event(
		svc, pool, PB__SEVERITY__SEV_INFO, "POOL_SATURATED",
		"its devices are saturated; volumes with the most disk time: %s; see `ashlar top`",
		volumes);
}
