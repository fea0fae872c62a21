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

struct svc_watch {
	uint64_t due_ns;
	uint64_t transfer_ns; /* a tie-breaker's next attempt to transfer the leadership */
	uint32_t transfer_ms;
};

CONTROLLER_STATE(watch, svc_watch)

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

static void ctl_watch(struct mdm_service *svc, uint64_t now)
{
	if (now < watch_of(svc)->due_ns)
		return;
	watch_of(svc)->due_ns = now + WATCH_MS * SVC_MS;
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
	struct svc_watch *own = watch_of(svc);

	if (now < own->transfer_ns || !svc->port->transfer)
		return;
	own->transfer_ms = own->transfer_ms ? 2 * own->transfer_ms : TRANSFER_MS;
	if (own->transfer_ms > TRANSFER_MAX_MS)
		own->transfer_ms = TRANSFER_MAX_MS;
	own->transfer_ns = now + own->transfer_ms * SVC_MS;
	svc->port->transfer(svc->port, 0, on_handed, NULL);
}

const struct controller watch_controller = {
	.state_bytes = sizeof(struct svc_watch),
	.tick = ctl_watch,
};
