// SPDX-License-Identifier: MIT
#include "mdm/core/state/sites.h"

#include <string.h>

#include "common/base/hash.h"

const char *mdm_site_of_unit(const struct mdm_state *st, uint64_t unit)
{
	const Pb__FaultSet *set = mdm_fault_set(st, unit);

	return set ? set->site : "";
}

const char *mdm_site_of_member(const struct mdm_state *st, uint64_t mdm)
{
	for (size_t i = 0; i < st->system->n_mdm_sites; i++)
		if (st->system->mdm_sites[i]->mdm == mdm)
			return st->system->mdm_sites[i]->site;
	return "";
}

int mdm_pool_site(const Pb__Pool *pool, const char *site)
{
	for (size_t i = 0; i < pool->n_sites && i < MDM_SITES_MAX; i++)
		if (!strcmp(pool->sites[i], site))
			return (int)i;
	return -1;
}

int mdm_pool_site_of(const struct mdm_state *st, const Pb__Pool *pool, uint64_t device)
{
	if (!mdm_pool_is_stretched(pool))
		return -1;
	return mdm_pool_site(pool, mdm_site_of_unit(st, mdm_unit_of(st, device)));
}

struct mdm_place_rule mdm_pool_rule(const Pb__Pool *pool)
{
	return (struct mdm_place_rule){
		.replicas = ash_pool_replicas(pool),
		.sites = (unsigned)pool->n_sites,
		.preferred = (unsigned)(mdm_pool_site(pool, pool->preferred_site) + 1)};
}

uint64_t mdm_pool_rule_hash(const Pb__Pool *pool)
{
	struct mdm_place_rule rule = mdm_pool_rule(pool);
	uint64_t hash = (uint64_t)rule.replicas << 16 | rule.sites << 8 | rule.preferred;

	for (size_t i = 0; i < pool->n_sites; i++)
		hash = hash * 3 + ash_hash64(pool->sites[i], strlen(pool->sites[i]));
	return hash;
}

struct mdm_place_device mdm_place_device_of(const struct mdm_state *st, const Pb__Pool *pool,
					    const Pb__Device *dev)
{
	int site = mdm_pool_site_of(st, pool, dev->id);

	return (struct mdm_place_device){.id = dev->id,
					 .unit = mdm_unit_of(st, dev->id),
					 .capacity = dev->capacity,
					 .site = site < 0 ? 0 : (unsigned)site};
}

unsigned mdm_row_at_site(const struct mdm_state *st, const Pb__Pool *pool,
			 const struct mdm_row *row, int site)
{
	unsigned n = 0;

	for (unsigned i = 0; i < row->replicas; i++)
		n += row->replica[i].state == ASH_REPLICA_IN_SYNC &&
		     mdm_pool_site_of(st, pool, row->replica[i].device) == site;
	return n;
}

bool mdm_row_last_at_site(const struct mdm_state *st, const Pb__Pool *pool,
			  const struct mdm_row *row, uint64_t device)
{
	int site = mdm_pool_site_of(st, pool, device), i = mdm_row_find(row, device);

	return site >= 0 && i >= 0 && row->replica[i].state == ASH_REPLICA_IN_SYNC &&
	       mdm_row_at_site(st, pool, row, site) == 1;
}

static struct ash_error check_loss_of(const struct mdm_state *st, const Pb__Pool *pool,
				      const char *site)
{
	size_t all = st->table[PB__KIND__KIND_MDM].count, left = 0, managers = 0;

	MDM_EACH(st, PB__KIND__KIND_MDM, Pb__MdmMember, m) {
		if (!strcmp(mdm_site_of_member(st, m->id), site))
			continue;
		left++;
		managers += m->role == PB__MDM_ROLE__MDM_MANAGER;
	}
	if (left <= all / 2)
		return ash_error_make(
			ASH_E_STATE,
			"storage pool \"%s\": losing site \"%s\" would leave %zu of %zu MDMs, which is no quorum; run a manager at each site and a tie-breaker at a third location",
			pool->name, site, left, all);
	if (!managers)
		return ash_error_make(
			ASH_E_STATE,
			"storage pool \"%s\": losing site \"%s\" would leave no MDM manager; run one at another site",
			pool->name, site);
	return ash_error_ok();
}

struct ash_error mdm_check_site_quorum(const struct mdm_state *st, const Pb__Pool *pool)
{
	struct ash_error err = ash_error_ok();

	MDM_EACH(st, PB__KIND__KIND_MDM, Pb__MdmMember, m)
		if (mdm_pool_is_stretched(pool) && !*mdm_site_of_member(st, m->id))
			return ash_error_make(
				ASH_E_STATE,
				"storage pool \"%s\": MDM \"%s\" has no site; run `ashlar mdm set-site %s --site SITE`",
				pool->name, m->name, m->name);
	for (size_t i = 0; i < pool->n_sites && !ash_failed(&err); i++)
		err = check_loss_of(st, pool, pool->sites[i]);
	return err;
}
