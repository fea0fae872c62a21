// SPDX-License-Identifier: MIT
#include "mdm/core/control/agentless.h"

#include <stdio.h>

#include "common/base/clean.h"
#include "mdm/core/state/reasons.h"

#define CODE "SDC_AGENT_MISSING"
#define CURRENT_MS 5000U  /* each heartbeat repeats the report */
#define EPISODE_MS 60000U /* a shorter gap raises no second event */
#define TEXT_BYTES 256

struct agentless_client {
	uint64_t sdc, heard_ns;
};

struct svc_agentless {
	struct agentless_client *clients;
	size_t count;
};

CONTROLLER_STATE(agentless, svc_agentless)

static void describe(const Pb__Sdc *sdc, char text[TEXT_BYTES])
{
	snprintf(
		text, TEXT_BYTES,
		"SDC \"%s\" cannot open encrypted connections because its ashlar-sdc is stopped or "
		"does not respond, so its I/O may wait; restart ashlar-sdc on that host",
		sdc->name);
}

static void raise_event(struct mdm_service *svc, const Pb__Sdc *sdc)
{
	char object[80], text[TEXT_BYTES];

	snprintf(object, sizeof(object), "sdc:%s", sdc->name);
	describe(sdc, text);
	proposer_raise(svc, PROPOSER_EVENT, PB__SEVERITY__SEV_WARNING, CODE, object, text);
}

static void note(struct mdm_service *svc, const Pb__Sdc *sdc)
{
	struct svc_agentless *own = agentless_of(svc);
	uint64_t now = svc_now(svc);

	for (size_t i = own->count; i--;) {
		struct agentless_client *known = &own->clients[i];

		if (now >= known->heard_ns + EPISODE_MS * SVC_MS) {
			*known = own->clients[--own->count];
		} else if (known->sdc == sdc->id) {
			known->heard_ns = now;
			return;
		}
	}
	own->clients = ash_xrealloc(own->clients, (own->count + 1) * sizeof(*own->clients));
	own->clients[own->count++] = (struct agentless_client){sdc->id, now};
	raise_event(svc, sdc);
}

void agentless_heartbeat(struct mdm_service *svc, const Pb__DataAuthReport *report)
{
	const Pb__EncryptionReport *encryption = report ? report->encryption : NULL;

	for (size_t i = 0; encryption && i < encryption->n_agentless; i++) {
		const Pb__Sdc *sdc = mdm_sdc(svc->st, encryption->agentless[i]);

		if (sdc)
			note(svc, sdc);
	}
}

static void agentless_health(struct mdm_service *svc, Pb__QueryReply *q)
{
	const struct svc_agentless *own = agentless_of(svc);
	char text[TEXT_BYTES];

	for (size_t i = 0; i < own->count; i++) {
		const Pb__Sdc *sdc = mdm_sdc(svc->st, own->clients[i].sdc);

		if (!sdc || svc_now(svc) >= own->clients[i].heard_ns + CURRENT_MS * SVC_MS)
			continue;
		describe(sdc, text);
		mdm_reason_add(q, MDM_WARNING, CODE, "sdc", sdc->name, "%s", text);
	}
}

static void agentless_release(struct mdm_service *svc)
{
	free(agentless_of(svc)->clients);
}

const struct controller agentless_controller = {
	.state_bytes = sizeof(struct svc_agentless),
	.release = agentless_release,
	.report = agentless_health,
};
