// SPDX-License-Identifier: MIT
/*
 * The window of a shutdown runs on the leader's monotonic clock, so no wall clock can shorten or
 * extend it. The remaining time is replicated, so that a new leader continues the count.
 */
#include <stdio.h>

#include "common/base/units.h"
#include "mdm/core/control/control.h"
#include "mdm/core/control/shutdown.h"
#include "mdm/core/state/reasons.h"

#define OP(name) PB__CMD_SHUTDOWN__OP__##name
#define SECOND_NS (1000 * SVC_MS)
#define FIRST_COUNT_NS SECOND_NS /* short leaderships must use up the window too */
#define COUNT_NS (10 * SECOND_NS)

struct svc_shutdown {
	uint64_t version;  /* of the shutdown that this leader is timing; 0 = none */
	uint64_t end_ns;   /* when it expires */
	uint64_t count_ns; /* when the remaining time is next replicated */
	uint64_t ended_ns; /* of the previous one */
	bool blocking_told;
};

CONTROLLER_STATE(shutdown, svc_shutdown)

static void propose(struct mdm_service *svc, Pb__CmdShutdown *body)
{
	Pb__Command cmd = PB__COMMAND__INIT;

	cmd.c_case = PB__COMMAND__C_SHUTDOWN;
	cmd.shutdown = body;
	proposer_submit(svc, PROPOSER_SHUTDOWN, &cmd, NULL, NULL);
}

static uint32_t left_s(const struct mdm_service *svc, uint64_t now)
{
	const struct svc_shutdown *own = shutdown_of(svc);

	if (!svc->leader || own->version != svc->st->system->shutdown_version)
		return svc->st->system->shutdown_left_s;
	return now < own->end_ns ? (uint32_t)((own->end_ns - now - 1) / SECOND_NS) + 1 : 0;
}

static void tell_blocking(struct mdm_service *svc, const Pb__Sds *sds, uint64_t now)
{
	char object[80], text[300], left[ASH_QUANTITY_TEXT];

	snprintf(object, sizeof(object), "system:%s", svc->st->system->name);
	snprintf(text, sizeof(text),
		 "SDS \"%s\" has stopped during a shutdown, so I/O to its PGs blocks for up to %s; "
		 "to fail over now, run `ashlar system shutdown --cancel`",
		 sds->name, ash_duration_format(left_s(svc, now), left));
	shutdown_of(svc)->blocking_told = true;
	proposer_raise(svc, PROPOSER_EVENT, PB__SEVERITY__SEV_ERROR, "SHUTDOWN_BLOCKS_IO", object,
		       text);
}

/* Times the window. Runs before the failure detector. */
static void ctl_shutdown(struct mdm_service *svc, uint64_t now)
{
	const Pb__System *system = svc->st->system;
	struct svc_shutdown *own = shutdown_of(svc);
	Pb__CmdShutdown body = PB__CMD_SHUTDOWN__INIT;

	if (own->version != system->shutdown_version)
		*own = (struct svc_shutdown){.version = system->shutdown_version,
					     .end_ns = now + system->shutdown_left_s * SECOND_NS,
					     .count_ns = now + FIRST_COUNT_NS,
					     .ended_ns = now};
	if (!own->version)
		return;
	MDM_EACH(svc->st, PB__KIND__KIND_SDS, Pb__Sds, sds)
		if (!own->blocking_told && ctl_has_stopped(svc, sds))
			tell_blocking(svc, sds, now);
	if (proposer_in_flight(svc, PROPOSER_SHUTDOWN) ||
	    (now < own->count_ns && now < own->end_ns))
		return;
	own->count_ns = now + COUNT_NS;
	body.op = OP(COUNT_DOWN);
	body.version = own->version;
	body.seconds = left_s(svc, now);
	propose(svc, &body);
}

void shutdown_note_restart(struct mdm_service *svc, uint64_t sds)
{
	Pb__CmdShutdown body = PB__CMD_SHUTDOWN__INIT;

	body.op = OP(RESTARTED);
	body.sds = sds;
	if (!proposer_in_flight(svc, PROPOSER_SHUTDOWN))
		propose(svc, &body);
}

/* A failed disk or a partition between running SDSs is handled as at any other time. */
bool shutdown_defers(struct mdm_service *svc, const Pb__PgChange *change)
{
	const Pb__Device *dev = mdm_device(svc->st, change->device);

	return change->action == PB__PG_ACTION__PG_DROP && dev && svc_is_silent(svc, dev->sds) &&
	       ctl_verdicts_deferred(svc);
}

static void shutdown_health(struct mdm_service *svc, Pb__QueryReply *q)
{
	char left[ASH_QUANTITY_TEXT];

	if (shutdown_is_pending(svc))
		mdm_reason_add(
			q, MDM_WARNING, "SHUTDOWN_PENDING", NULL, NULL,
			"SDS failover is suspended for a cluster shutdown, for another %s; to "
			"resume it, run `ashlar system shutdown --cancel`",
			ash_duration_format(left_s(svc, svc_now(svc)), left));
}

struct ash_error shutdown_resolve(struct mdm_service *svc, const Pb__Admin *r, Pb__Command *cmd)
{
	if (cmd->shutdown->op != OP(BEGIN) && cmd->shutdown->op != OP(CANCEL))
		return ash_error_make(ASH_E_INVALID, "a shutdown can only be begun or cancelled");
	return ash_error_ok();
}

bool shutdown_is_timed(const struct mdm_service *svc)
{
	return shutdown_of(svc)->version;
}

uint64_t shutdown_ended_ns(const struct mdm_service *svc)
{
	return shutdown_of(svc)->ended_ns;
}

const struct controller shutdown_controller = {
	.state_bytes = sizeof(struct svc_shutdown),
	.tick = ctl_shutdown,
	.before_calls = true,
	.report = shutdown_health,
	.part = REPORT_OUTAGES,
};
