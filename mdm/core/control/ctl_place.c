/* SPDX-License-Identifier: MIT */
/*
 * First placement: while a pool never had a volume its groups are put where the devices that are
 * there now want them, as often as devices come and go; those of large pools, whose rows fill the
 * log, seldom until the first volume is made.
 */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/shared/chunk_pg.h"
#include "mdm/core/control/control.h"

#define CALM_MS 200 /* devices mostly come in numbers */
#define BATCH_MAX 4096
/* The places of a large pool take more than a megabyte of the log, which is cut by the number of
 * its entries: with one device after the other it would grow to a gigabyte. */
#define REST_MS 10000

struct svc_place {
	uint64_t version; /* of the map at the last tick */
};

CONTROLLER_STATE(place, svc_place)

static uint64_t hash_devices(const struct mdm_state *st, const Pb__Pool *pool)
{
	uint64_t hash = 1 + mdm_pool_rule_hash(pool) + ((uint64_t)pool->pg_count << 32);

	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->pool == pool->id && mdm_device_usable(st, dev))
			hash = ash_mix64(hash ^ dev->id) +
			       ash_mix64(dev->capacity ^ mdm_unit_of(st, dev->id)) * 3;
	return hash;
}

static bool make_plan(struct mdm_service *svc, struct svc_pool *p, const Pb__Pool *pool)
{
	const struct mdm_state *st = svc->st;
	struct mdm_place_device *list =
		ash_xcalloc(st->table[PB__KIND__KIND_DEVICE].count, sizeof(*list));
	size_t n = 0;

	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->pool == pool->id && mdm_device_usable(st, dev))
			list[n++] = mdm_place_device_of(st, pool, dev);
	svc_pool_size_plan(p, pool->pg_count);
	p->planned =
		mdm_placement_fresh(mdm_pool_rule(pool), list, n, p->target, p->pgs, pool->id) >= 0;
	free(list);
	return p->planned;
}

static bool as_planned(const struct mdm_row *row, const struct mdm_place_row *target,
		       unsigned replicas)
{
	for (unsigned k = 0; k < replicas; k++)
		if (row->replica[k].device != target->device[k])
			return false;
	return row->replicas == replicas && row->primary == 1 && !row->handover &&
	       mdm_row_in_sync(row) == replicas;
}

static void on_placed(struct mdm_service *svc, void *arg, int result, const struct mdm_result *res)
{
	struct svc_pool *p = ash_htab_get(&svc->pools, (uint64_t)(uintptr_t)arg);

	if (p)
		p->flying = false; /* and look again */
}

/* Return: a batch is on its way. */
static bool propose_batch(struct mdm_service *svc, struct svc_pool *p, const Pb__Pool *pool)
{
	const struct mdm_rows *rows = mdm_rows(svc->st, pool->id);
	Pb__PgChange *change = ash_xcalloc(BATCH_MAX, sizeof(*change));
	Pb__PgChange **list = ash_xcalloc(BATCH_MAX, sizeof(*list));
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdPgBatch batch = PB__CMD_PG_BATCH__INIT;
	size_t n = 0;

	assert(p->planned && p->pgs == rows->pg_count && !p->flying);
	for (uint32_t pg = 0; pg < rows->pg_count && n < BATCH_MAX; pg++) {
		if (as_planned(&rows->row[pg], &p->target[pg], ash_pool_replicas(pool)))
			continue;
		pb__pg_change__init(&change[n]);
		change[n].action = PB__PG_ACTION__PG_PLACE;
		change[n].pool = pool->id;
		change[n].pg = pg;
		change[n].expect_gen = rows->row[pg].gen;
		change[n].n_place_devices = ash_pool_replicas(pool);
		change[n].place_devices = p->target[pg].device;
		list[n] = &change[n];
		n++;
	}
	batch.n_changes = n;
	batch.changes = list;
	cmd.c_case = PB__COMMAND__C_PG_BATCH;
	cmd.pg_batch = &batch;
	if (n) {
		p->flying = true;
		proposer_submit(svc, PROPOSER_PLACE, &cmd, on_placed, (void *)(uintptr_t)pool->id);
	}
	free(change);
	free(list);
	return n != 0;
}

/* Nobody needs the places before the first volume. */
static bool rests(const struct svc_pool *p, const Pb__Pool *pool, uint64_t now)
{
	return !p->planned && pool->pg_count > BATCH_MAX && !p->places_wanted && p->placed_ns &&
	       now - p->placed_ns < REST_MS * SVC_MS;
}

static void place_pool(struct mdm_service *svc, struct svc_pool *p, const Pb__Pool *pool,
		       uint64_t now)
{
	uint64_t hash = hash_devices(svc->st, pool);

	if (hash != p->devices_hash) {
		p->devices_hash = hash;
		p->planned = false;
		p->calm_ns = now + CALM_MS * SVC_MS;
	}
	if (now < p->calm_ns || p->flying || rests(p, pool, now))
		return;
	if (!p->planned) {
		p->placed_ns = now;
		p->places_wanted = false;
		if (!make_plan(svc, p, pool)) {
			p->placed_ns = 0;
			p->dirty = false; /* too few fault units: nothing can be done */
			return;
		}
	}
	p->dirty = propose_batch(svc, p, pool);
}

static void ctl_place(struct mdm_service *svc, uint64_t now)
{
	bool moved = place_of(svc)->version != svc->st->version;

	place_of(svc)->version = svc->st->version;
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool) {
		struct svc_pool *p;

		if (pool->had_volume)
			continue;
		p = svc_pool(svc, pool->id);
		p->dirty |= moved;
		if (p->dirty && !proposer_backs_off(svc, PROPOSER_PLACE, now))
			place_pool(svc, p, pool, now);
	}
}

bool ctl_place_settled(struct mdm_service *svc, uint64_t id)
{
	const struct mdm_state *st = svc->st;
	const Pb__Pool *pool = mdm_pool(st, id);
	struct svc_pool *p;

	if (!pool || pool->had_volume)
		return true;
	p = svc_pool(svc, id);
	if (p->dirty || p->flying || place_of(svc)->version != st->version) {
		p->places_wanted = true;
		return false;
	}
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		const Pb__Sds *sds = mdm_sds(st, dev->sds);

		if (dev->pool == id && dev->state == PB__DEVICE_STATE__DEVICE_ADDING && sds->up)
			return false;
	}
	return true;
}

static void place_start(struct mdm_service *svc)
{
	place_of(svc)->version = UINT64_MAX;
}

const struct controller place_controller = {
	.state_bytes = sizeof(struct svc_place),
	.start = place_start,
	.tick = ctl_place,
};
