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

static bool serves_pool(const struct mdm_state *st, const Pb__Sds *sds, const Pb__Pool *pool)
{
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->sds == sds->id && dev->pool == pool->id)
			return true;
	return false;
}

struct side {
	unsigned sdss, affected;
	bool reached, lost; /* some client reaches it; some client has ceased to */
	bool told;	    /* all affected SDSs have counted their clients */
};

static struct side look_at_site(struct mdm_service *svc, const Pb__Pool *pool, const char *site)
{
	struct side side = {.told = true};

	MDM_EACH(svc->st, PB__KIND__KIND_SDS, Pb__Sds, sds) {
		const struct svc_sds *known = at_site(svc, pool, sds, site);

		/* Other SDSs may have no peers at another site, and so notice nothing. */
		if (!known || !serves_pool(svc->st, sds, pool))
			continue;
		side.sdss++;
		if (!known->cut_from_site)
			continue;
		side.affected++;
		side.reached |= known->counted_ns && known->clients;
		side.lost |= known->counted_ns && known->clients_lost;
		side.told &= known->told;
	}
	return side;
}

/* Whether an SDS at @site reports that one at @other is silent. */
static bool misses_site(struct mdm_service *svc, const Pb__Pool *pool, const char *site,
			const char *other)
{
	MDM_EACH(svc->st, PB__KIND__KIND_SDS, Pb__Sds, sds) {
		const struct svc_sds *known = at_site(svc, pool, sds, site);

		for (size_t i = 0; known && i < known->unheards; i++) {
			const Pb__Sds *peer = mdm_sds(svc->st, known->unheard[i].sds);

			if (peer && at_site(svc, pool, peer, other))
				return true;
		}
	}
	return false;
}

/* Whether every served PG has an in-sync replica at one of @sites, a set of indexes. */
static bool has_all_data(const struct mdm_state *st, const Pb__Pool *pool, unsigned sites)
{
	const struct mdm_rows *rows = mdm_rows(st, pool->id);

	for (uint32_t pg = 0; pg < rows->pg_count; pg++) {
		unsigned in_sync = 0;

		for (unsigned i = 0; i < pool->n_sites; i++)
			if (sites >> i & 1)
				in_sync += mdm_row_at_site(st, pool, &rows->row[pg], (int)i);
		if (!in_sync && rows->row[pg].primary)
			return false;
	}
	return true;
}

/*
 * Ranks @site together with the sites that it still reaches. Clients connect only to primaries, so
 * having none says little, but a partition that has lost all of its clients is of no use.
 */
static unsigned rank_partition(struct mdm_service *svc, const Pb__Pool *pool, const char *site)
{
	bool reached = false, lost = false;
	unsigned sites = 0, rank;

	for (size_t i = 0; i < pool->n_sites; i++) {
		const char *other = pool->sites[i];
		struct side side = look_at_site(svc, pool, other);

		if (other != site && (!side.sdss || misses_site(svc, pool, site, other) ||
				      misses_site(svc, pool, other, site)))
			continue;
		sites |= 1U << i;
		reached |= side.reached;
		lost |= side.lost;
	}
	rank = 4U * (reached || !lost) + 2U * has_all_data(svc->st, pool, sites) + reached;
	return (MDM_SITES_MAX + 1) * rank + (unsigned)__builtin_popcount(sites);
}

/* Among equal partitions, the preferred site wins, then the first in the pool's list. */
static void rank_site(struct mdm_service *svc, const Pb__Pool *pool, unsigned index)
{
	const char *site = pool->sites[index];
	struct side side = look_at_site(svc, pool, site);
	unsigned rank = MDM_SITES_MAX - index;

	/* One SDS that has lost its uplink is no split: most of the site must be affected. */
	if (2 * side.affected <= side.sdss)
		return;
	rank += MDM_SITES_MAX *
		(2 * rank_partition(svc, pool, site) + !strcmp(site, pool->preferred_site));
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
	bool any = false;

	MDM_EACH(svc->st, PB__KIND__KIND_SDS, Pb__Sds, sds)
		any |= svc_sds(svc, sds->id)->cut_from_site;
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool)
		for (unsigned i = 0; any && i < pool->n_sites && ASH_RULE(SITE_SPLIT); i++)
			rank_site(svc, pool, i);
}
