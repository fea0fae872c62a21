// SPDX-License-Identifier: MIT
/*
 * Site splits in which the MDM leader still hears both sides, for example from a third location.
 * Deciding for each SDS or PG would leave each side with part of the data and stall both. If the
 * leader hears only one side, the other simply misses its heartbeats.
 */
#include <string.h>

#include "common/base/switches.h"
#include "mdm/core/control/control.h"

static struct svc_sds *at_site(struct mdm_service *svc, const Pb__Pool *pool, const Pb__Sds *sds,
			       const char *site)
{
	struct svc_sds *known = svc_sds(svc, sds->id);

	return sds->domain == pool->domain && known->alive && !strcmp(known->site, site) ? known
											 : NULL;
}

struct side {
	unsigned sdss, affected;
	bool reached, told; /* by some client; all affected SDSs have counted theirs */
};

static struct side look_at_site(struct mdm_service *svc, const Pb__Pool *pool, const char *site)
{
	struct side side = {.told = true};

	MDM_EACH(svc->st, PB__KIND__KIND_SDS, Pb__Sds, sds) {
		const struct svc_sds *known = at_site(svc, pool, sds, site);

		side.sdss += known != NULL;
		if (!known || !known->cut_from_site)
			continue;
		side.affected++;
		side.reached |= known->counted_ns && known->clients;
		side.told &= known->told;
	}
	return side;
}

/* A site that clients reach wins, then the preferred site, then the first in the pool's list. */
static void rank_site(struct mdm_service *svc, const Pb__Pool *pool, unsigned index)
{
	const char *site = pool->sites[index];
	struct side side = look_at_site(svc, pool, site);
	unsigned rank = MDM_SITES_MAX - index;

	/* One SDS that has lost its uplink is no split: most of the site must be affected. */
	if (2 * side.affected <= side.sdss)
		return;
	rank += MDM_SITES_MAX * (2 * side.reached + !strcmp(site, pool->preferred_site));
	MDM_EACH(svc->st, PB__KIND__KIND_SDS, Pb__Sds, sds) {
		struct svc_sds *known = at_site(svc, pool, sds, site);

		if (!known || known->split_rank)
			continue;
		known->split_rank = rank;
		known->split_told = side.told;
	}
}

/* Pools share SDSs, so the oldest stretched pool of a protection domain decides for all. */
void split_rank_sites(struct mdm_service *svc)
{
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool)
		for (unsigned i = 0; i < pool->n_sites && ASH_RULE(SITE_SPLIT); i++)
			rank_site(svc, pool, i);
}
