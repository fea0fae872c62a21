// SPDX-License-Identifier: MIT
#include "mdm/core/control/latency_reports.h"

#include <stdio.h>

#include "mdm/core/control/control.h"
#include "mdm/core/state/reasons.h"

#define EVENT_INTERVAL_MS 3600000ULL /* per pool, while it lasts or recurs */
#define MESSAGE_BYTES 320

/* Return: whether @dev of @pool is affected. Only then is @message written. */
static bool describe(const struct mdm_service *svc, const Pb__Pool *pool, const Pb__Device *dev,
		     char message[MESSAGE_BYTES])
{
	const struct svc_dev *d = ash_htab_get(&svc->devs, dev->id);
	const Pb__Policy *policy;

	if (!d || !d->usable || (!d->stats.rebuild_over_bound && !d->stats.rebalance_over_bound))
		return false;
	policy = d->stats.rebuild_over_bound ? pool->rebuild : pool->rebalance;
	if (!policy || policy->kind != PB__POLICY_KIND__POLICY_LATENCY_TARGET)
		return false;
	snprintf(
		message, MESSAGE_BYTES,
		"applications alone exceed the p99 bound of %g ms on device \"%s\", so the %s runs "
		"at its minimum rate there; raise --max-p99 or --min-bandwidth of the policy, or "
		"reduce the load",
		policy->max_p99_us / 1000.0, dev->name,
		d->stats.rebuild_over_bound ? "rebuild" : "rebalance");
	return true;
}

void latency_reports_take(struct mdm_service *svc, const Pb__Device *dev)
{
	const Pb__Pool *pool = mdm_pool(svc->st, dev->pool);
	char message[MESSAGE_BYTES];
	struct svc_pool *record;

	if (!pool || !describe(svc, pool, dev, message))
		return;
	record = svc_pool(svc, pool->id);
	if (svc_now(svc) < record->latency_event_ns)
		return;
	record->latency_event_ns = svc_now(svc) + EVENT_INTERVAL_MS * SVC_MS;
	ctl_pool_event(svc, pool, PB__SEVERITY__SEV_WARNING, "LATENCY_BOUND_EXCEEDED", "%s",
		       message);
}

void latency_reports_reasons(const struct mdm_service *svc, Pb__QueryReply *q)
{
	char message[MESSAGE_BYTES];

	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool) {
		MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
			if (dev->pool != pool->id || !describe(svc, pool, dev, message))
				continue;
			mdm_reason_add(q, MDM_WARNING, "LATENCY_BOUND_EXCEEDED", "pool", pool->name,
				       "storage pool \"%s\": %s", pool->name, message);
			break;
		}
	}
}
