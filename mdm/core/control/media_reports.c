// SPDX-License-Identifier: MIT
#include "mdm/core/control/media_reports.h"

#include "mdm/core/apply/caches.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/reasons.h"

#define PROPOSE_MS 300 /* between two proposals for one device */

static Pb__CacheStats *keep(Pb__CacheStats *room, const Pb__CacheStats *from)
{
	if (!from)
		return NULL;
	*room = *from;
	room->base.n_unknown_fields = 0;
	room->base.unknown_fields = NULL;
	return room;
}

/* The next heartbeat repeats what was not recorded. */
static void on_recorded(struct mdm_service *svc, void *arg, int result,
			const struct mdm_result *res)
{
}

static void propose(struct mdm_service *svc, const Pb__Device *dev, const Pb__MediaReport *from)
{
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__MediaReport report = *from;
	struct ash_error err;

	report.base.n_unknown_fields = 0;
	report.device = dev->id;
	cmd.c_case = PB__COMMAND__C_MEDIA_REPORT;
	cmd.media_report = &report;
	err = mdm_check(svc->st, &cmd);
	if (!ash_failed(&err))
		svc_propose(svc, &cmd, on_recorded, NULL);
}

void media_reports_take(struct mdm_service *svc, const Pb__Device *dev, const Pb__DeviceStats *from)
{
	struct svc_dev *d = svc_dev(svc, dev->id);

	d->stats.media = NULL;
	d->stats.ssd_cache = keep(&d->ssd_cache, from->ssd_cache);
	d->stats.ram_cache = keep(&d->ram_cache, from->ram_cache);
	/* An earlier opening's report says nothing about what the present one has bound. */
	if (!from->media || from->incarnation != dev->incarnation ||
	    !mdm_gate_enabled(svc->st, ASH_GATE_CACHES) ||
	    !mdm_media_report_is_news(dev, from->media) || svc_now(svc) < d->media_ns)
		return;
	d->media_ns = svc_now(svc) + PROPOSE_MS * SVC_MS;
	propose(svc, dev, from->media);
}

void media_reports_reasons(const struct mdm_state *st, Pb__QueryReply *q)
{
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		const char *sds;

		if (!dev->cache || dev->cache->state != PB__CACHE_STATE__CACHE_FAILED)
			continue;
		sds = mdm_name(st, PB__KIND__KIND_SDS, dev->sds);
		if (dev->state == PB__DEVICE_STATE__DEVICE_FAILED && dev->cache->bound)
			mdm_reason_add(
				q, MDM_DEGRADED, "CACHE_FAILED", "device", dev->name,
				"device \"%s\" needs write-back cache %s of SDS \"%s\" (%s); "
				"restore the SSD, or run `ashlar device remove %s` and add "
				"the disk again",
				dev->name, dev->cache->path, sds, dev->cache->error, dev->name);
		else
			mdm_reason_add(
				q, MDM_WARNING, "CACHE_FAILED", "device", dev->name,
				"device \"%s\" runs without its cache (%s); restore the SSD, "
				"or run `ashlar cache remove --sds %s --path %s`",
				dev->name, dev->cache->error, sds, dev->cache->path);
	}
}
