// SPDX-License-Identifier: MIT
#include "common/map/older_messages.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/map/agents/agent_roles.h"

/* The text begins with a noun and the id. */
uint64_t ash_event_subject(const Pb__Event *e)
{
	return e->cause ? e->subject : strtoull(e->message + strcspn(e->message, " "), NULL, 10);
}

bool ash_event_tells_of_loss(const Pb__Event *e)
{
	if (!strcmp(e->code, "DATA_GIVEN_UP"))
		return !strstr(e->message, ": 0 ");
	if (!strcmp(e->code, "ROLLBACK_ACCEPTED"))
		return e->severity == PB__SEVERITY__SEV_CRITICAL;
	if (!strcmp(e->code, "SYSTEM_RECOVERED"))
		return !strstr(e->message, ", 0 SDSs");
	return !strcmp(e->code, "SYSTEM_RESTORED") && strstr(e->message, "data loss was accepted");
}

/* The warning of @pool with which @message ends, or NULL. */
static const char *warning_in(const char *message, const Pb__PoolStatus *pool)
{
	for (size_t i = 0; i < pool->n_warnings; i++) {
		size_t length = strlen(pool->warnings[i]);

		if (strlen(message) >= length &&
		    !strcmp(message + strlen(message) - length, pool->warnings[i]))
			return pool->warnings[i];
	}
	return NULL;
}

bool ash_reason_is_about(const Pb__QueryReply *status, size_t index, const Pb__PoolStatus *pool)
{
	uint64_t stated = status->reason_details[index]->pool;

	return stated ? stated == pool->pool : warning_in(status->reasons[index], pool) != NULL;
}

const char *ash_unplaced_warning(const Pb__QueryReply *status, const Pb__PoolStatus *pool)
{
	for (size_t i = 0; i < status->n_reason_details && i < status->n_reasons; i++)
		if (status->reason_details[i]->pool == pool->pool &&
		    !strcmp(status->reason_details[i]->code, "PG_UNPLACED"))
			return warning_in(status->reasons[i], pool);
	if (status->n_reason_details && status->reason_details[0]->cause)
		return NULL;
	for (size_t i = 0; i < pool->n_warnings; i++)
		if (strstr(pool->warnings[i], "not placed"))
			return pool->warnings[i];
	return NULL;
}

bool ash_setup_has_failed(const Pb__AgentStatus *s, Pb__AgentRole role)
{
	char start[64];

	if (s->cause)
		return s->failed_roles & 1U << role;
	snprintf(start, sizeof(start), "cannot set up ashlar-%s:", ash_agent_role_name(role));
	return !strncmp(s->problem, start, strlen(start));
}
