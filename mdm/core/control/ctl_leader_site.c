// SPDX-License-Identifier: MIT
/*
 * When the link between two sites fails, the site of the MDM leader continues. So a leader at
 * another site of a stretched pool transfers leadership to the pool's preferred site, once that
 * has been able to continue alone for a while.
 */
#include <string.h>

#include "mdm/core/control/control.h"
#include "mdm/core/control/shutdown.h"
#include "mdm/core/state/members.h"

#define CHECK_MS 1000
#define STABLE_MS 30000ull
#define DOUBLINGS_MAX 5u /* of that time, after failed transfers */

struct svc_leader_site {
	uint64_t member;   /* the manager that should lead instead; 0 = none */
	uint64_t since_ns; /* since when it has been fit to */
	uint64_t check_ns;
	unsigned attempts;
};

CONTROLLER_STATE(leader_site, svc_leader_site)

/*
 * The site that all stretched pools with a preference prefer, or NULL. Also NULL for a leader at a
 * third location, which hears both sides of a split and can choose the better one.
 */
static const char *better_site(const struct mdm_service *svc)
{
	const char *own = mdm_site_of_member(svc->st, svc->own_id), *site = NULL;
	bool at_pool_site = false;

	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool) {
		if (!mdm_pool_is_stretched(pool) || !*pool->preferred_site || pool->table)
			continue;
		if (site && strcmp(site, pool->preferred_site) != 0)
			return NULL;
		site = pool->preferred_site;
		at_pool_site |= mdm_pool_site(pool, own) >= 0;
	}
	return at_pool_site && strcmp(site, own) != 0 ? site : NULL;
}

/* Whether @site has an in-sync replica of every PG of the pools that span it. */
static bool has_all_data(const struct mdm_state *st, const char *site)
{
	MDM_EACH(st, PB__KIND__KIND_POOL, Pb__Pool, pool) {
		const struct mdm_rows *rows = mdm_rows(st, pool->id);
		int index = mdm_pool_site(pool, site);

		for (uint32_t pg = 0; index >= 0 && pool->had_volume && pg < rows->pg_count; pg++)
			if (!mdm_row_at_site(st, pool, &rows->row[pg], index))
				return false;
	}
	return true;
}

/* A voting manager at @site that answers; 0 if there is none. */
static uint64_t manager_at(struct mdm_service *svc, const char *site)
{
	struct mdm_peer peers[MEMBERS_PEERS_MAX];
	size_t count = svc->port->peers(svc->port, peers, MEMBERS_PEERS_MAX);

	for (const struct mdm_peer *p = peers; p < peers + count; p++) {
		const Pb__MdmMember *m = mdm_find(svc->st, PB__KIND__KIND_MDM, p->id);

		if (m && m->role == PB__MDM_ROLE__MDM_MANAGER && p->part == MDM_PART_VOTES &&
		    p->recent && !strcmp(mdm_site_of_member(svc->st, m->id), site))
			return m->id;
	}
	return 0;
}

static void on_transferred(void *arg, const struct ash_error *err)
{
}

static void ctl_leader_site(struct mdm_service *svc, uint64_t now)
{
	struct svc_leader_site *own = leader_site_of(svc);
	const char *site;
	uint64_t member = 0;

	if (now < own->check_ns || !svc->port->peers)
		return;
	own->check_ns = now + CHECK_MS * SVC_MS;
	site = better_site(svc);
	if (site && !shutdown_is_pending(svc) && !ctl_members_left(svc) &&
	    has_all_data(svc->st, site))
		member = manager_at(svc, site);
	if (member != own->member)
		own->since_ns = now;
	own->member = member;
	if (!member || now - own->since_ns < (STABLE_MS << own->attempts) * SVC_MS)
		return;
	own->since_ns = now;
	own->attempts += own->attempts < DOUBLINGS_MAX;
	svc_trace(svc, ASH_LOG_NOTICE, "event=leader_to_preferred_site site=\"%s\" mdm=\"%s\"",
		  site, mdm_name(svc->st, PB__KIND__KIND_MDM, member));
	svc->port->transfer(svc->port, member, on_transferred, NULL);
}

const struct controller leader_site_controller = {
	.state_bytes = sizeof(struct svc_leader_site),
	.tick = ctl_leader_site,
};
