// SPDX-License-Identifier: MIT
/*
 * Clients without the feature layout. They reject every map once a pool that they have cached has
 * another PG count, and cannot follow a volume to another pool. The state records their opens; the
 * leader adds what it knows of their sessions (ctl_regroup.c).
 */
#include "common/base/clean.h"
#include "mdm/core/apply/migration/regroup.h"
#include "mdm/core/state/gate.h"

static void note_pool(struct mdm_state *st, Pb__Sdc *sdc, uint64_t pool)
{
	if (mdm_sdc_caches(sdc, pool))
		return;
	sdc->pools = ash_xrealloc(sdc->pools, (sdc->n_pools + 1) * sizeof(*sdc->pools));
	sdc->pools[sdc->n_pools++] = pool;
	mdm_touch(st, PB__KIND__KIND_SDC, sdc);
}

void mdm_mapping_note_pools(struct mdm_state *st, const Pb__Mapping *m)
{
	const Pb__Volume *vol = mdm_volume(st, m->volume);
	const Pb__Pool *table = mdm_pool(st, MDM_PLACED_BY(vol));

	if (!mdm_gate_enabled(st, ASH_GATE_LAYOUT))
		return;
	note_pool(st, mdm_sdc(st, m->sdc), vol->pool);
	if (table->table)
		note_pool(st, mdm_sdc(st, m->sdc), table->table->target);
}

static bool supports_layout(const Pb__CmdUpgrade *upgrade, uint64_t sdc)
{
	for (size_t i = 0; i < upgrade->n_layout_sdcs; i++)
		if (upgrade->layout_sdcs[i] == sdc)
			return true;
	return false;
}

void mdm_layout_enable(struct mdm_state *st, const Pb__CmdUpgrade *upgrade)
{
	MDM_EACH(st, PB__KIND__KIND_MAPPING, Pb__Mapping, m) {
		mdm_mapping_note_pools(st, m);
		m->fixed_layout = m->epoch != m->created && !supports_layout(upgrade, m->sdc);
		if (m->fixed_layout)
			mdm_touch(st, PB__KIND__KIND_MAPPING, m);
	}
	/* Nothing has recorded their earlier mappings. */
	MDM_EACH(st, PB__KIND__KIND_SDC, Pb__Sdc, sdc)
		MDM_EACH(st, PB__KIND__KIND_POOL, Pb__Pool, pool)
			if (!supports_layout(upgrade, sdc->id))
				note_pool(st, sdc, pool->id);
}

static struct ash_error opened_by_old_client(const struct mdm_state *st, const Pb__Mapping *m)
{
	return ash_error_make(ASH_E_IN_USE,
			      "SDC \"%s\" last opened volume \"%s\" with a client older than "
			      "0.3.0, or was offline at `ashlar system upgrade`; reopen the volume "
			      "with a current client, or unmap it",
			      mdm_name(st, PB__KIND__KIND_SDC, m->sdc),
			      mdm_name(st, PB__KIND__KIND_VOLUME, m->volume));
}

struct ash_error mdm_check_growth_clients(const struct mdm_state *st, uint64_t pool)
{
	MDM_EACH(st, PB__KIND__KIND_MAPPING, Pb__Mapping, m)
		if (m->fixed_layout && mdm_sdc_caches(mdm_sdc(st, m->sdc), pool))
			return opened_by_old_client(st, m);
	return ash_error_ok();
}

struct ash_error mdm_check_migration_clients(const struct mdm_state *st, uint64_t vtree)
{
	MDM_EACH(st, PB__KIND__KIND_MAPPING, Pb__Mapping, m)
		if (m->fixed_layout && mdm_volume(st, m->volume)->vtree == vtree)
			return opened_by_old_client(st, m);
	return ash_error_ok();
}

struct ash_error mdm_check_open_layout(const struct mdm_state *st, const Pb__CmdOpen *c)
{
	const Pb__Volume *vol = mdm_volume(st, c->volume);

	if (!c->fixed_layout || !mdm_volume_needs_layout(st, vol))
		return ash_error_ok();
	return ash_error_make(ASH_E_UNSUPPORTED,
			      "volume \"%s\" %s, which needs a client of release 0.3.0 or later; "
			      "upgrade SDC \"%s\", including a loaded kernel module",
			      vol->name,
			      vol->placement->table
				      ? "is migrating"
				      : "has migrated to a pool created with another PG count",
			      mdm_name(st, PB__KIND__KIND_SDC, c->sdc));
}
