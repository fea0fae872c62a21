// SPDX-License-Identifier: MIT
/* A pool's layout (replica count and sites), and the devices that it admits. */
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/size.h"
#include "mdm/core/apply/apply.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/sites.h"

struct ash_error mdm_check_device_site(const struct mdm_state *st, const Pb__Pool *pool,
				       const Pb__Sds *sds)
{
	const char *site = mdm_site_of_unit(st, sds->fault_set);

	if (!mdm_pool_is_stretched(pool) || mdm_pool_site(pool, site) >= 0)
		return ash_error_ok();
	if (!sds->fault_set)
		return ash_error_make(
			ASH_E_STATE,
			"storage pool \"%s\": SDS \"%s\" has no site, because it is in no fault set; see `ashlar sds set-fault-set --help`",
			pool->name, sds->name);
	if (!*site)
		return ash_error_make(
			ASH_E_STATE,
			"storage pool \"%s\": SDS \"%s\" has no site; run `ashlar fault-set set-site %s --protection-domain %s --site SITE`",
			pool->name, sds->name,
			mdm_name(st, PB__KIND__KIND_FAULT_SET, sds->fault_set),
			mdm_name(st, PB__KIND__KIND_DOMAIN, sds->domain));
	return ash_error_make(
		ASH_E_STATE,
		"storage pool \"%s\": SDS \"%s\" is at site \"%s\", which is not among the pool's sites",
		pool->name, sds->name, site);
}

struct ash_error mdm_check_site_change(const struct mdm_state *st, int kind, uint64_t id,
				       const char *site)
{
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		const Pb__Pool *pool = mdm_pool(st, dev->pool);
		const char *now = mdm_site_of_unit(st, mdm_unit_of(st, dev->id));

		if (mdm_pool_is_stretched(pool) && mdm_belongs(st, dev, kind, id) &&
		    strcmp(now, site) != 0)
			return ash_error_make(
				ASH_E_IN_USE,
				"%s \"%s\" must stay at site \"%s\" while device \"%s\" is in stretched storage pool \"%s\"",
				mdm_kind_info(kind)->noun, mdm_name(st, kind, id), now, dev->name,
				pool->name);
	}
	return ash_error_ok();
}

/* ---------------------------------------------------------------- pools */

Pb__Pool mdm_pool_with_layout(const Pb__Pool *pool, const Pb__PoolLayout *layout)
{
	Pb__Pool then = *pool;

	if (!layout)
		return then;
	if (layout->replicas)
		then.replicas = layout->replicas;
	if (layout->has_sites) {
		then.n_sites = layout->n_sites;
		then.sites = layout->sites;
	}
	if (layout->has_preferred_site)
		then.preferred_site = layout->preferred_site;
	else if (mdm_pool_site(&then, then.preferred_site) < 0)
		then.preferred_site = (char *)"";
	return then;
}

static struct ash_error check_sites(const Pb__Pool *then)
{
	struct ash_error err = ash_error_ok();

	if (then->n_sites == 1 || then->n_sites > ash_pool_replicas(then))
		return ash_error_invalid(
			"sites|replicas",
			"storage pool \"%s\": %s replicas cannot span %zu site%s; a stretched pool needs at least two sites and a replica for each",
			then->name, mdm_replicas_word(then), then->n_sites,
			then->n_sites == 1 ? "" : "s");
	for (size_t i = 0; i < then->n_sites && !ash_failed(&err); i++)
		err = mdm_pool_site(then, then->sites[i]) == (int)i
			      ? mdm_check_site_name(then->sites[i])
			      : ash_error_invalid("sites", "site \"%s\" is listed twice",
						  then->sites[i]);
	if (!ash_failed(&err) && *then->preferred_site &&
	    mdm_pool_site(then, then->preferred_site) < 0)
		return ash_error_invalid(
			"preferred_site|sites",
			"storage pool \"%s\": preferred site \"%s\" is not among the pool's sites",
			then->name, then->preferred_site);
	return err;
}

static struct ash_error check_devices(const struct mdm_state *st, const Pb__Pool *then)
{
	char missing[MDM_SHORTFALL_BYTES], thick[24], usable[24];
	struct mdm_capacity cap;

	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		struct ash_error err = ash_error_ok();

		if (dev->pool == then->id)
			err = mdm_check_device_site(st, then, mdm_sds(st, dev->sds));
		if (ash_failed(&err))
			return err;
	}
	mdm_capacity_promised(st, then, &cap);
	if (cap.devices && mdm_capacity_shortfall(then, &cap, missing))
		return ash_error_make(ASH_E_CAPACITY,
				      "storage pool \"%s\" has %s; add devices first", then->name,
				      missing);
	if (cap.thick > cap.usable)
		return ash_error_make(
			ASH_E_CAPACITY,
			"storage pool \"%s\": with this layout %s would be usable, but thick volumes hold %s; add devices first",
			then->name, ash_size_format(cap.usable, usable, sizeof(usable)),
			ash_size_format(cap.thick, thick, sizeof(thick)));
	return ash_error_ok();
}

bool mdm_layout_needs_more(const Pb__Pool *pool, const Pb__PoolLayout *layout)
{
	return layout && (layout->replicas > ash_pool_replicas(pool) || layout->n_sites);
}

struct ash_error mdm_check_layout(const struct mdm_state *st, const Pb__Pool *pool,
				  const Pb__PoolLayout *layout)
{
	Pb__Pool then = mdm_pool_with_layout(pool, layout);
	struct ash_error err;

	if (!layout)
		return ash_error_ok();
	err = ash_error_in("replicas|sites|preferred_site",
			   mdm_gate_require(st, ASH_GATE_REPLICAS, "choosing replicas or sites"));
	if (ash_failed(&err))
		return err;
	if (layout->replicas &&
	    (layout->replicas < ASH_REPLICAS_DEFAULT || layout->replicas > ASH_REPLICAS_MAX))
		return ash_error_invalid("replicas", "storage pool \"%s\": %u replicas; use 2 or 3",
					 pool->name, layout->replicas);
	err = check_sites(&then);
	/* Relaxing a layout must stay possible after devices or a site have been lost. */
	if (!ash_failed(&err) && mdm_layout_needs_more(pool, layout))
		err = check_devices(st, &then);
	if (!ash_failed(&err) && layout->n_sites)
		err = mdm_check_site_quorum(st, &then);
	return err;
}

static void set_sites(Pb__Pool *pool, const Pb__PoolLayout *layout)
{
	for (size_t i = 0; i < pool->n_sites; i++)
		free(pool->sites[i]);
	free(pool->sites);
	pool->n_sites = layout->n_sites;
	pool->sites = layout->n_sites ? ash_xcalloc(layout->n_sites, sizeof(*pool->sites)) : NULL;
	for (size_t i = 0; i < layout->n_sites; i++)
		pool->sites[i] = ash_xstrdup(layout->sites[i]);
}

void mdm_apply_layout(struct mdm_state *st, Pb__Pool *pool, const Pb__PoolLayout *layout)
{
	if (!layout)
		return;
	if (layout->replicas && layout->replicas != ash_pool_replicas(pool)) {
		pool->replicas = layout->replicas;
		pool->replicas_since = pool->had_volume ? st->making : 0;
	}
	if (layout->has_sites)
		set_sites(pool, layout);
	if (layout->has_preferred_site)
		mdm_set_string(&pool->preferred_site, layout->preferred_site);
	else if (mdm_pool_site(pool, pool->preferred_site) < 0)
		mdm_set_string(&pool->preferred_site, "");
	mdm_event(st, PB__SEVERITY__SEV_INFO, "POOL_LAYOUT_SET", PB__KIND__KIND_POOL, pool->name,
		  "storage pool \"%s\" keeps %s replicas%s", pool->name, mdm_replicas_word(pool),
		  mdm_pool_is_stretched(pool) ? ", at least one at each of its sites" : "");
}
