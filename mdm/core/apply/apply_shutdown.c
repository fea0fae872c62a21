// SPDX-License-Identifier: MIT
/* The replicated state of a cluster shutdown. control/shutdown.h describes its effect. */
#include <stdio.h>

#include "common/base/units.h"
#include "mdm/core/apply/apply.h"

#define OP(name) PB__CMD_SHUTDOWN__OP__##name
#define WINDOW_MAX_S 86400u

static void set(struct mdm_state *st, uint64_t version, uint32_t left_s)
{
	st->system->shutdown_version = version;
	st->system->shutdown_left_s = left_s;
	st->system->version = st->making;
	st->changed = true;
}

bool mdm_shutdown_end(struct mdm_state *st, Pb__Severity severity, const char *why)
{
	if (!st->system->shutdown_version)
		return false;
	set(st, 0, 0);
	mdm_event(st, severity, "SHUTDOWN_ENDED", 0, st->system->name,
		  "the shutdown %s; SDS failover is enabled again", why);
	return true;
}

static struct ash_error shutdown_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdShutdown *c = body;

	if ((unsigned)c->op > OP(RESTARTED))
		return ash_error_make(ASH_E_INVALID, "unknown shutdown operation %d", (int)c->op);
	if (c->op == OP(BEGIN) && (!c->seconds || c->seconds > WINDOW_MAX_S))
		return ash_error_invalid(
			"seconds", "a shutdown window of %u s is outside 1 s to 1 day", c->seconds);
	if (c->op == OP(COUNT_DOWN) && (!c->version || c->version != st->system->shutdown_version))
		return ash_error_make(ASH_E_STALE, "that shutdown is no longer pending");
	return ash_error_ok();
}

static void shutdown_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdShutdown *c = body;
	char window[ASH_QUANTITY_TEXT], why[128];

	if (c->op == OP(BEGIN)) {
		set(st, st->making, c->seconds);
		mdm_event(st, PB__SEVERITY__SEV_WARNING, "SHUTDOWN_STARTED", 0, st->system->name,
			  "SDS failover is suspended for a cluster shutdown, for up to %s",
			  ash_duration_format(c->seconds, window));
	} else if (c->op == OP(CANCEL)) {
		mdm_shutdown_end(st, PB__SEVERITY__SEV_INFO, "was cancelled");
	} else if (c->op == OP(RESTARTED)) {
		snprintf(why, sizeof(why), "ended with the start of SDS \"%s\"",
			 mdm_name(st, PB__KIND__KIND_SDS, c->sds));
		if (mdm_shutdown_end(st, PB__SEVERITY__SEV_INFO, why))
			mdm_event_explain(st, ASH_CAUSE_SDS_STARTED, 0);
	} else if (c->seconds) {
		set(st, c->version, c->seconds);
	} else {
		mdm_shutdown_end(st, PB__SEVERITY__SEV_WARNING, "window has expired");
	}
}

const struct mdm_verb mdm_verb_shutdown = {shutdown_check, shutdown_apply};
