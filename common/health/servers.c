// SPDX-License-Identifier: MIT
/* A server that is down has a reason for each of its daemons. They belong to one alert. */
#include <string.h>

#include "common/health/health_int.h"

#define DAEMON(kind) PB__DAEMON_KIND__DAEMON_##kind

/* NULL if one of its daemons is up. Clients and gateways are noticed too late to count. */
static const Pb__Server *silent_server_of(const Pb__QueryReply *status, uint64_t sds)
{
	for (size_t i = 0; i < status->n_servers; i++) {
		const Pb__Server *server = status->servers[i];
		bool own = false, up = false;

		for (size_t k = 0; k < server->n_daemons; k++) {
			const Pb__Daemon *d = server->daemons[k];

			own |= d->kind == DAEMON(SDS) && d->id == sds;
			up |= d->up && d->kind <= DAEMON(TARGET);
		}
		if (own)
			return up ? NULL : server;
	}
	return NULL;
}

static bool concerns(const struct health_reason *r, const Pb__Server *server)
{
	const char *name = strchr(r->detail->object, ':');
	Pb__DaemonKind kind = DAEMON(SDS); /* an agent names the SDS after itself */

	if (!name || !health_is(r, "MDM_UNREACHABLE|TARGET_NODE_DOWN|AGENT_DOWN"))
		return false;
	if (!health_is(r, "AGENT_DOWN"))
		kind = health_is(r, "MDM_UNREACHABLE") ? DAEMON(MDM) : DAEMON(TARGET);
	else if (!strcmp(name + 1, server->name))
		return true;
	for (size_t i = 0; i < server->n_daemons; i++)
		if (server->daemons[i]->kind == kind && !strcmp(server->daemons[i]->name, name + 1))
			return true;
	return false;
}

/* A lone SDS that is down says nothing about its server. */
void health_find_dead_servers(const struct health *h, struct health_reason *reasons)
{
	struct health_reason *end = reasons + h->status->n_reasons;

	for (struct health_reason *down = reasons; down < end; down++) {
		const Pb__Server *server = down->sds && health_is(down, "SDS_DOWN")
						   ? silent_server_of(h->status, down->sds->id)
						   : NULL;

		for (struct health_reason *r = reasons; server && r < end; r++) {
			if (!r->dead && concerns(r, server)) {
				r->dead = down->dead = server;
				r->sds = down->sds;
			}
		}
	}
}
