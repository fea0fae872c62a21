// SPDX-License-Identifier: MIT
/* What heartbeats say about media and caches. */
#include <string.h>

#include "mdm/core/apply/caches/caches.h"
#include "mdm/core/control/caches/media_health.h"
#include "mdm/core/control/hooks.h"
#include "mdm/core/state/gate.h"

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
static void propose(struct mdm_service *svc, const Pb__Device *dev, const Pb__MediaReport *from)
{
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__MediaReport report = *from;
	struct ash_error err;

	report.base.n_unknown_fields = 0;
	report.device = dev->id;
	if (!mdm_gate_enabled(svc->st, ASH_GATE_CACHE_RECOVERY))
		report.path = (char *)protobuf_c_empty_string;
	if (!mdm_gate_enabled(svc->st, ASH_GATE_CAUSES))
		report.cause = ASH_CAUSE_UNSTATED;
	cmd.c_case = PB__COMMAND__C_MEDIA_REPORT;
	cmd.media_report = &report;
	err = mdm_check(svc->st, &cmd);
	if (!ash_failed(&err))
		proposer_submit(svc, PROPOSER_MEDIA, &cmd, NULL, NULL);
}

/* The SDS has looked for the SSD, and the state has the path where it was found. */
static bool confirms_path(const Pb__Device *dev, const Pb__MediaReport *r)
{
	return dev->cache && r->state != PB__CACHE_STATE__CACHE_PENDING &&
	       (!*r->path || !strcmp(r->path, dev->cache->path));
}

void media_reports_take(struct mdm_service *svc, const Pb__Device *dev, const Pb__DeviceStats *from)
{
	struct svc_dev *d = svc_dev(svc, dev->id);

	d->stats.media = NULL;
	d->stats.ssd_cache = keep(&d->ssd_cache, from->ssd_cache);
	d->stats.ram_cache = keep(&d->ram_cache, from->ram_cache);
	/* An earlier opening's report says nothing about what the present one has bound. */
	if (!from->media || from->incarnation != dev->incarnation ||
	    !mdm_gate_enabled(svc->st, ASH_GATE_CACHES))
		return;
	if (confirms_path(dev, from->media))
		d->cache_located = dev->incarnation;
	media_health_announce(svc, dev);
	if (!mdm_media_report_is_news(dev, from->media) || svc_now(svc) < d->media_ns)
		return;
	d->media_ns = svc_now(svc) + PROPOSE_MS * SVC_MS;
	propose(svc, dev, from->media);
}
