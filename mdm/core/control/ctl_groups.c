/* SPDX-License-Identifier: MIT */
/*
 * What the groups say of each device. A large pool has tens of thousands of groups: one pass for
 * all devices, after a change of the map, instead of one for each that somebody asks for. An MDM
 * that looks for longer than a moment is taken for dead.
 */
#include <stdlib.h>
#include <string.h>

#include "common/base/coverage.h"
#include "mdm/core/control/ledger/node_use.h"
#include "mdm/core/control/ledger/pg_usage.h"
#include "mdm/core/state/packed_map.h"
#include "mdm/core/state/sites.h"

struct svc_groups {
	uint64_t version; /* of the map that was counted */
};

CONTROLLER_STATE(groups, svc_groups)

/* It was in sync, and is to be again. One that is new on the device comes from elsewhere. */
static bool comes_back(const struct mdm_replica *r)
{
	return r->state == ASH_REPLICA_ABSENT ||
	       (r->state == ASH_REPLICA_BUILDING && r->left_gen != 0);
}

static bool has_data(const struct mdm_replica *r)
{
	return r->state == ASH_REPLICA_IN_SYNC || r->left_gen != 0;
}

/* @site_bits: by device. */
static bool lacks_site(const Pb__Pool *pool, const struct mdm_row *row,
		       const struct ash_htab *site_bits)
{
	uintptr_t sites = 0;

	for (unsigned i = 0; i < row->replicas && pool->n_sites; i++)
		if (has_data(&row->replica[i]))
			sites |= (uintptr_t)ash_htab_get(site_bits, row->replica[i].device);
	return sites != (1U << pool->n_sites) - 1;
}

static void count_row(struct mdm_service *svc, const Pb__Pool *pool, const struct mdm_row *row,
		      const struct ash_htab *site_bits, struct svc_pool *p)
{
	unsigned with_data = 0, replicas = ash_pool_replicas(pool);
	bool extra = mdm_row_has_surplus(pool, row);

	for (unsigned i = 0; i < row->replicas; i++) {
		struct svc_dev *d = ash_htab_get(&svc->devs, row->replica[i].device);

		d->groups[row->replica[i].state]++;
		d->unsettled |= extra || comes_back(&row->replica[i]);
		d->ledger.pgs[row->replica[i].state] += !pool->table;
		with_data += has_data(&row->replica[i]);
		p->copies_there += d->counts && has_data(&row->replica[i]);
	}
	ASH_COVER_IF("pg_lacks_site_without_plan", with_data >= replicas &&
							   lacks_site(pool, row, site_bits) &&
							   !p->work[SVC_REBALANCE].left);
	p->ledger.short_pgs += with_data < replicas || lacks_site(pool, row, site_bits);
}

static uint32_t naming(const struct svc_dev *d)
{
	return d->groups[ASH_REPLICA_ABSENT] + d->groups[ASH_REPLICA_BUILDING] +
	       d->groups[ASH_REPLICA_IN_SYNC];
}

static void note_leaving(struct svc_dev *d, bool leaving)
{
	uint32_t groups = leaving ? naming(d) : 0;
	uint64_t bytes = leaving ? svc_mirrored_bytes(&d->stats) : 0;

	d->had_groups = leaving && d->had_groups > groups ? d->had_groups : groups;
	d->had_bytes = leaving && d->had_bytes > bytes ? d->had_bytes : bytes;
}

static void count_rows(struct mdm_service *svc)
{
	struct ash_htab site_bits = {0};

	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		struct svc_dev *d = svc_dev(svc, dev->id);
		int site = mdm_pool_site_of(svc->st, mdm_pool(svc->st, dev->pool), dev->id);

		if (site >= 0 && ash_htab_put(&site_bits, dev->id, (void *)((uintptr_t)1 << site)))
			abort();
		memset(d->groups, 0, sizeof(d->groups));
		memset(d->ledger.pgs, 0, sizeof(d->ledger.pgs));
		d->unsettled = false;
		d->counts = mdm_device_usable(svc->st, dev);
	}
	/* Groups of a pool that never had a volume hold nothing. */
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool) {
		const struct mdm_rows *rows = mdm_rows(svc->st, pool->id);
		struct svc_pool *p = svc_pool(svc, pool->id);

		p->copies_there = p->ledger.short_pgs = 0;
		for (uint32_t pg = 0; pg < rows->pg_count && pool->had_volume; pg++)
			count_row(svc, pool, &rows->row[pg], &site_bits, p);
	}
	ash_htab_done(&site_bits);
	pg_usage_follow_rows(svc);
}

void groups_count(struct mdm_service *svc)
{
	uint64_t counted = groups_of(svc)->version;

	if (counted == svc->st->version)
		return;
	groups_of(svc)->version = svc->st->version;
	/* Volumes, snapshots and mappings change no row. */
	if (counted > svc->st->version || mdm_common_last_change(svc->st) > counted)
		count_rows(svc);
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		struct svc_dev *d = svc_dev(svc, dev->id);

		d->counts |= !svc_pool(svc, dev->pool)->copies_there;
		note_leaving(d, dev->leaving || maintain_protects(svc->st, dev->id));
	}
	node_use_recount(svc);
}

uint32_t groups_naming(struct mdm_service *svc, uint64_t device)
{
	groups_count(svc);
	return naming(svc_dev(svc, device));
}

bool groups_told(struct mdm_service *svc, const Pb__Pool *pool)
{
	groups_count(svc);
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		const struct svc_dev *d = svc_dev(svc, dev->id);

		if (dev->pool == pool->id && d->counts && d->groups[ASH_REPLICA_IN_SYNC] &&
		    !d->reported)
			return false;
	}
	return true;
}

static void groups_start(struct mdm_service *svc)
{
	groups_of(svc)->version = UINT64_MAX;
}

const struct controller groups_controller = {
	.state_bytes = sizeof(struct svc_groups),
	.start = groups_start,
};
