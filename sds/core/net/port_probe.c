// SPDX-License-Identifier: MIT
/*
 * Connects to the additional reactors of an SDS that has just registered. An SDS that chose its
 * reactor count by itself waits for this before it puts devices behind ports that may be blocked.
 */
#include "sds/core/net/net.h"

#define PROBE_INTERVAL_MS 200U

static bool is_on_this_host(const struct sds *s, const struct ash_map_sds *sds)
{
	return memcmp(sds->endpoint[0].ip, s->cfg.endpoint.ip, sizeof(s->cfg.endpoint.ip)) == 0;
}

static bool has_other_hosts(const struct sds *s)
{
	const struct ash_map_sds *sds = NULL;

	while ((sds = ash_map_next_sds(s->map, sds ? sds->id : 0)))
		if (sds->endpoints && !is_on_this_host(s, sds))
			return true;
	return false;
}

void port_probe_start(struct sds *s)
{
	if (!s->cfg.reactor)
		s->network->probe.until_ns = sds_now(s) + PORT_PROBE_MS * MS;
}

void port_probe_tick(struct sds *s, uint64_t now)
{
	struct sds_port_probe *probe = &s->network->probe;
	const struct ash_map_sds *sds = NULL;

	if (now >= probe->until_ns) {
		probe->done_version = ash_map_version(s->map);
		return;
	}
	if (now < probe->next_ns || !s->self || s->stopping)
		return;
	probe->next_ns = now + PROBE_INTERVAL_MS * MS;
	while ((sds = ash_map_next_sds(s->map, sds ? sds->id : 0))) {
		if (sds->id == s->self || !sds->up || sds->version <= probe->done_version)
			continue;
		/* A local connection says nothing about the firewall. */
		if (is_on_this_host(s, sds) && has_other_hosts(s))
			continue;
		for (unsigned i = 1; i < sds->endpoints && i < SDS_REACTORS_MAX; i++)
			lease_ask_rows(peer_get(s, sds->id, i));
	}
}
