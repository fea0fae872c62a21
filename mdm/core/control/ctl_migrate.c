// SPDX-License-Identifier: MIT
/* The capacity that migrations need, and their progress. ctl_balance.c moves their replicas. */
#include "common/base/clean.h"
#include "common/base/name.h"
#include "common/base/size.h"
#include "common/map/replicas.h"
#include "mdm/core/control/regroup.h"
#include "mdm/core/state/reasons.h"
#include "mdm/core/state/vtree.h"

#include <stdio.h>
#include <stdlib.h>

#define STALLED_MS 10000
#define RESERVE_MS 1000

/* ---------------------------------------------------------------- capacity */

static void count_node(struct ash_htab *by_node, uint64_t node, uint64_t *sum)
{
	if (ash_htab_put(by_node, node, sum))
		abort();
}

uint64_t migrate_allocated(struct mdm_service *svc, uint64_t vtree, uint64_t pool)
{
	struct ash_htab by_node = {0};
	uint64_t sum = 0;

	MDM_EACH(svc->st, PB__KIND__KIND_VOLUME, Pb__Volume, vol)
		if (vol->vtree == vtree && !vol->layer)
			count_node(&by_node, vol->node, &sum);
	MDM_EACH(svc->st, PB__KIND__KIND_LAYER, Pb__Layer, layer)
		if (layer->vtree == vtree)
			count_node(&by_node, layer->id, &sum);
	room_allocated(svc, pool, &by_node);
	ash_htab_done(&by_node);
	return sum;
}

/* What its thick volume was promised and has not written, in any pool. */
static uint64_t unwritten(struct mdm_service *svc, uint64_t vtree)
{
	struct ash_htab by_node = {0};
	uint64_t promised = 0, written = 0;

	MDM_EACH(svc->st, PB__KIND__KIND_VOLUME, Pb__Volume, vol) {
		if (vol->vtree != vtree || vol->thin)
			continue;
		promised += vol->size;
		if (!mdm_volume_frozen(svc->st, vol))
			count_node(&by_node, mdm_volume_layer(vol), &written);
	}
	if (by_node.count)
		room_allocated(svc, 0, &by_node);
	ash_htab_done(&by_node);
	return promised > written ? promised - written : 0;
}

uint64_t migrate_incoming(struct mdm_service *svc, const Pb__Pool *pool)
{
	uint64_t sum = 0;

	MDM_EACH_MIGRATION(svc->st, source, m)
		if (m->target == pool->id && !m->cancelled)
			sum += migrate_allocated(svc, m->vtree, source->id) +
			       unwritten(svc, m->vtree);
	return sum;
}

static bool has_in_sync(const struct mdm_row *row, uint64_t device)
{
	int i = mdm_row_find(row, device);

	return i >= 0 && row->replica[i].state == ASH_REPLICA_IN_SYNC;
}

static uint64_t size_of(struct mdm_service *svc, const Pb__Migration *m)
{
	return migrate_allocated(svc, m->vtree, 0) + unwritten(svc, m->vtree);
}

/* Charges @bytes to the devices of @goal, except for the PGs that they have in @rows, if given. */
static void charge(struct mdm_service *svc, const struct mdm_rows *goal,
		   const struct mdm_rows *rows, uint64_t bytes)
{
	uint32_t pgs = rows ? rows->pg_count : goal->pg_count;

	bytes += bytes / 4; /* PGs differ in size; the balancer wants the same margin */
	for (uint32_t pg = 0; pg < pgs; pg++) {
		const struct mdm_row *to = &goal->row[pg & (goal->pg_count - 1)];

		for (unsigned i = 0; i < to->replicas; i++)
			if (!rows || !has_in_sync(&rows->row[pg], to->replica[i].device))
				svc_dev(svc, to->replica[i].device)->incoming_bytes += bytes / pgs;
	}
}

static void reserve_in(struct mdm_service *svc, const Pb__Pool *pool)
{
	const struct mdm_rows *goal = mdm_rows(svc->st, pool->id);
	uint64_t queued = 0;

	MDM_EACH_MIGRATION(svc->st, source, m) {
		if ((m->cancelled ? source->id : m->target) != pool->id)
			continue;
		if (m->table)
			charge(svc, goal, mdm_rows(svc->st, m->table), size_of(svc, m));
		else
			queued += size_of(svc, m);
	}
	if (queued)
		charge(svc, goal, NULL, queued);
}

void migrate_reserve(struct mdm_service *svc, uint64_t now)
{
	size_t migrations = 0;

	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool)
		migrations += pool->n_migrations;
	if (migrations == svc->regroup.reserved_for &&
	    (!migrations || now < svc->regroup.reserve_ns))
		return;
	svc->regroup.reserved_for = migrations;
	svc->regroup.reserve_ns = now + RESERVE_MS * SVC_MS;
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		svc_dev(svc, dev->id)->incoming_bytes = 0;
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool)
		reserve_in(svc, pool);
}

struct ash_error migrate_check_room(struct mdm_service *svc, const Pb__CmdMigrate *c)
{
	const Pb__Volume *vol = mdm_volume(svc->st, c->volume);
	const Pb__Pool *target = mdm_pool(svc->st, c->pool);
	char needed_text[24], free_text[24];
	uint64_t needed, taken, available;
	struct mdm_capacity cap;
	bool known;

	if (mdm_migration(mdm_pool(svc->st, vol->pool), vol->vtree))
		return ash_error_ok();
	groups_capacity(svc, target, target->spare_pct, PB__KIND__KIND_NONE, 0, &cap);
	needed = migrate_allocated(svc, vol->vtree, vol->pool) + unwritten(svc, vol->vtree);
	taken = room_taken(svc, target, &known);
	available = cap.writable > taken ? cap.writable - taken : 0;
	if (needed <= available)
		return ash_error_ok();
	return ash_error_make(ASH_E_CAPACITY,
			      "volume \"%s\" needs %s with its snapshots and clones, and storage "
			      "pool \"%s\" has %s free; %s",
			      vol->name, ash_size_format(needed, needed_text, sizeof(needed_text)),
			      target->name,
			      ash_size_format(available, free_text, sizeof(free_text)),
			      room_advice(svc->st, target->id));
}

/* ---------------------------------------------------------------- progress */

/* Return: the goal has PGs that are degraded or moving. */
static bool count_progress(struct mdm_service *svc, const Pb__Pool *table, Pb__MigrationStatus *s)
{
	const struct mdm_rows *rows = mdm_rows(svc->st, table->id);
	const Pb__Pool *pool = mdm_table_goal(svc->st, table);
	const struct mdm_rows *goal = mdm_rows(svc->st, pool->id);
	uint64_t replicas = 0, arrived = 0;
	bool unsettled = false;

	s->pgs = rows->pg_count;
	for (uint32_t pg = 0; pg < rows->pg_count; pg++) {
		const struct mdm_row *row = &rows->row[pg], *to = &goal->row[pg % goal->pg_count];

		s->pgs_left += !mdm_row_covers(row, to);
		unsettled |= !mdm_row_is_settled(to) || to->replicas != ash_pool_replicas(pool);
		replicas += to->replicas;
		for (unsigned i = 0; i < to->replicas; i++)
			arrived += has_in_sync(row, to->replica[i].device);
	}
	if (replicas) {
		s->percent = (uint32_t)(arrived * 99 / replicas);
		s->bytes_left = s->bytes_total / replicas * (replicas - arrived);
	}
	s->seconds_left = progress_seconds(svc, &svc_pool(svc, table->id)->work[SVC_REBALANCE], 0);
	s->bytes_per_s = s->seconds_left ? s->bytes_left / s->seconds_left : 0;
	return unsettled;
}

static struct ash_error stall_reason(struct mdm_service *svc, const Pb__Pool *table, bool unsettled)
{
	const char *goal = mdm_table_goal(svc->st, table)->name;
	uint64_t active_ns = svc_pool(svc, table->id)->active_ns;

	if (!active_ns || svc_now(svc) - active_ns < STALLED_MS * SVC_MS)
		return ash_error_ok();
	if (unsettled)
		return ash_error_make(ASH_E_STATE, "storage pool \"%s\" is degraded or rebalancing",
				      goal);
	return ash_error_make(ASH_E_STATE,
			      "no replica can move: a device of storage pool \"%s\" is full, or an "
			      "SDS is down, partitioned or in maintenance; fix that, or see "
			      "`ashlar volume migrate --cancel`",
			      goal);
}

static void add_work(Pb__QueryReply *q, const Pb__MigrationStatus *s)
{
	Pb__Work work = PB__WORK__INIT;
	char object[ASH_NAME_MAX + 16];

	snprintf(object, sizeof(object), "volume:%s", s->volume);
	work.pool = s->source;
	work.pool_name = s->source_name;
	work.kind = (char *)"migration";
	work.object = object;
	work.groups_left = s->pgs_left;
	work.groups_done = s->pgs - s->pgs_left;
	work.bytes_left = s->bytes_left;
	work.bytes_done = s->bytes_total - s->bytes_left;
	work.bytes_per_s = s->bytes_per_s;
	work.seconds_left = s->seconds_left;
	work.waiting = *s->waiting ? s->pgs_left : 0;
	q->work = (Pb__Work **)mdm_list_grow((void *)q->work, q->n_work);
	q->work[q->n_work++] = ash_pb_clone(&work);
}

static const char *state_of(const Pb__Migration *m)
{
	if (m->paused)
		return "paused";
	if (m->cancelled)
		return "cancelling";
	return m->table ? "running" : "queued";
}

/* The move of a reservation volume is shown as the last stage of its published volume's. */
static void attribute_to_published(const struct mdm_state *st, Pb__MigrationStatus *s)
{
	const Pb__Volume *hidden = mdm_vtree_volume(st, s->vtree);
	const Pb__Volume *published = hidden ? mdm_volume(st, hidden->owner) : NULL;

	if (!published)
		return;
	s->vtree = published->vtree;
	s->volume = published->name;
	s->state = (char *)"finishing";
}

static void report_migration(struct mdm_service *svc, Pb__QueryReply *q, const Pb__Pool *source,
			     const Pb__Migration *m)
{
	const Pb__Pool *table = mdm_pool(svc->st, m->table);
	Pb__MigrationStatus s = PB__MIGRATION_STATUS__INIT;
	struct ash_error why = ash_error_ok();

	s.vtree = m->vtree;
	s.volume = (char *)mdm_vtree_name(svc->st, m->vtree);
	s.source = source->id;
	s.target = m->target;
	s.source_name = source->name;
	s.target_name = (char *)mdm_name(svc->st, PB__KIND__KIND_POOL, m->target);
	s.state = (char *)state_of(m);
	attribute_to_published(svc->st, &s);
	s.started_unix_s = m->started_unix_s;
	s.bytes_left = s.bytes_total = migrate_allocated(svc, m->vtree, 0);
	if (table)
		why = stall_reason(svc, table, count_progress(svc, table, &s));
	else if (svc_serves(svc))
		why = regroup_migration_blocker(svc, source, m);
	if (m->paused)
		s.bytes_per_s = s.seconds_left = 0;
	else if (ash_failed(&why))
		s.waiting = why.message;
	if (*s.waiting && why.code != ASH_E_STALE)
		mdm_reason_add(q, MDM_WARNING, "MIGRATION_WAITING", "volume", s.volume,
			       "the migration of volume \"%s\" waits: %s", s.volume, s.waiting);
	if (table)
		add_work(q, &s);
	q->migrations =
		(Pb__MigrationStatus **)mdm_list_grow((void *)q->migrations, q->n_migrations);
	q->migrations[q->n_migrations++] = ash_pb_clone(&s);
}

static void report_growth(struct mdm_service *svc, Pb__QueryReply *q, Pb__PoolStatus *s)
{
	const Pb__Pool *pool = mdm_pool(svc->st, s->pool);
	struct ash_error why;

	s->pg_goal = regroup_pg_goal(svc, pool);
	if (!s->pg_goal || !svc_serves(svc))
		return;
	why = regroup_growth_blocker(svc, pool);
	if (!ash_failed(&why))
		return;
	mdm_set_string(&s->growth_waiting, why.message);
	if (why.code != ASH_E_STALE)
		mdm_reason_add_pool(q, MDM_WARNING, "PG_GROWTH_WAITING", s,
				    "growth to %u PGs waits: %s", s->pg_goal, why.message);
}

void regroup_report(struct mdm_service *svc, Pb__QueryReply *q)
{
	for (size_t i = 0; i < q->n_pools; i++)
		report_growth(svc, q, q->pools[i]);
	MDM_EACH_MIGRATION(svc->st, source, m)
		report_migration(svc, q, source, m);
}
