// SPDX-License-Identifier: MIT
/* Finds out whether the SDSs can be reached, without an open volume. */
#include "sdc/core/sdc_int.h"

#define RECENT_MS 3000

/* The next SDS after @after, which may be NULL, that is up and has an address. */
static const struct ash_map_sds *next_up(const struct sdc *sdc, const struct ash_map_sds *after)
{
	do
		after = ash_map_next_sds(sdc->map, after ? after->id : 0);
	while (after && !(after->up && after->endpoints));
	return after;
}

static bool domain_answered(const struct sdc *sdc, uint64_t domain, uint64_t now)
{
	for (const struct sdc_peer *peer = sdc->peers; peer; peer = peer->next) {
		const struct ash_map_sds *sds;

		if (!peer->heard_ns || now - peer->heard_ns > RECENT_MS * MS)
			continue;
		sds = ash_map_sds(sdc->map, peer->sds);
		if (sds && sds->domain == domain)
			return true;
	}
	return false;
}

bool sdc_probe_domains(struct sdc *sdc)
{
	uint64_t now = sdc_now(sdc);
	bool reached = true;

	for (const struct ash_map_sds *sds = NULL; (sds = next_up(sdc, sds));) {
		if (domain_answered(sdc, sds->domain, now))
			continue;
		reached = false;
		sdc_peer_probe(sdc_peer_of(sdc, sds->id, 0, &sds->endpoint[0]));
	}
	return reached;
}
