/* SPDX-License-Identifier: MIT */
/* Watches how full pools get, and hands leadership on where the tie-breaker got it. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "mdm/core/control/control.h"
#include "mdm/core/control/hooks.h"
#include "mdm/core/control/ledger/ledger.h"
#include "mdm/core/control/saturation.h"
#include "mdm/core/state/reasons.h"

#define WATCH_MS 2000
#define TRANSFER_MS 1000
#define TRANSFER_MAX_MS 30000

void ctl_pool_event(struct mdm_service *svc, const Pb__Pool *pool, Pb__Severity severity,
		    const char *code, const char *fmt, ...)
{
	char object[80], text[512];
	va_list ap;
	int n;

	snprintf(object, sizeof(object), "pool:%s", pool->name);
	n = snprintf(text, sizeof(text), "%s \"%s\": ", mdm_pool_noun(pool->name), pool->name);
	va_start(ap, fmt);
	vsnprintf(text + n, sizeof(text) - (size_t)n, fmt, ap);
	va_end(ap);
	proposer_raise(svc, PROPOSER_EVENT, severity, code, object, text);
}

void ctl_watch(struct mdm_service *svc, uint64_t now)
{
	if (now < svc->watch_ns)
		return;
	svc->watch_ns = now + WATCH_MS * SVC_MS;
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool) {
		room_watch(svc, pool);
		ledger_watch(svc, pool);
		saturation_watch(svc, pool);
	}
	service_levels_watch(svc);
}

static void on_handed(void *arg, const struct ash_error *err)
{
}

/* The shell picks an MDM that was heard lately, by its log, and brings it up to date. */
void ctl_hand_on(struct mdm_service *svc, uint64_t now)
{
	if (now < svc->transfer_ns || !svc->port->transfer)
		return;
	svc->transfer_ms = svc->transfer_ms ? 2 * svc->transfer_ms : TRANSFER_MS;
	if (svc->transfer_ms > TRANSFER_MAX_MS)
		svc->transfer_ms = TRANSFER_MAX_MS;
	svc->transfer_ns = now + svc->transfer_ms * SVC_MS;
	svc->port->transfer(svc->port, 0, on_handed, NULL);
}
