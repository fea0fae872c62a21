// SPDX-License-Identifier: MIT
/*
 * The three changes that move chunks between PGs: a split, a fork and a fold. None moves data: a
 * chunk's new PG has the replicas of its old one. Each raises the layout number and every
 * generation of the pools involved. See docs/internals/layout.md.
 */
#include "common/base/clean.h"
#include "common/base/name.h"
#include "common/base/switches.h"
#include "common/map/map.h"
#include "mdm/core/apply/hooks.h"
#include "mdm/core/apply/migration/regroup.h"
#include "mdm/core/apply/sealing/sealing.h"
#include "mdm/core/apply/snapshots/vtree.h"
#include "mdm/core/state/gate.h"

#include <assert.h>
#include <stdio.h>

/* ---------------------------------------------------------------- the requested PG count */

struct ash_error mdm_check_pool_growth(const struct mdm_state *st, const Pb__CmdPoolSet *c)
{
	const Pb__Pool *pool = mdm_pool(st, c->pool);

	if (!c->pg_count && !c->auto_pgs)
		return ash_error_ok();
	if (c->pg_count && c->pg_count < pool->pg_count)
		return ash_error_invalid(
			"pg_count", "storage pool \"%s\" has %u PGs, and the count can only grow",
			pool->name, pool->pg_count);
	if (c->pg_count > MDM_PG_MAX || (c->pg_count & (c->pg_count - 1)))
		return ash_error_invalid(
			"pg_count", "storage pool \"%s\": %u PGs; use a power of two from %u to %d",
			pool->name, c->pg_count, pool->pg_count, MDM_PG_MAX);
	return ash_error_in("pg_count",
			    mdm_gate_require(st, ASH_GATE_LAYOUT, "changing the PG count"));
}

/* ---------------------------------------------------------------- conditions */

/* An SDS derives a PG's state from its predecessor's, so it must not miss two changes in a row. */
static struct ash_error check_previous_change(const struct mdm_state *st, uint64_t domain,
					      uint64_t as_of)
{
	MDM_EACH(st, PB__KIND__KIND_POOL, Pb__Pool, pool)
		if (pool->domain == domain && pool->layout_version > as_of)
			return ash_error_make(ASH_E_STALE, "not every SDS has the current map yet");
	return ash_error_ok();
}

static struct ash_error check_quiet(const struct mdm_state *st, const Pb__Pool *pool)
{
	if (pool->had_volume && !mdm_pool_available(st, pool->id))
		return ash_error_make(ASH_E_STATE, "storage pool \"%s\" has unavailable PGs",
				      pool->name);
	if (mdm_pool_has_cut(st, pool->id))
		return ash_error_make(ASH_E_STALE, "a snapshot is being taken");
	return ash_error_ok();
}

/* ---------------------------------------------------------------- shared steps */

/* Equal generations imply equal layouts. The new ones also end handovers and join promises. */
static void relayout(struct mdm_state *st, Pb__Pool *pool)
{
	struct mdm_rows *rows = mdm_rows(st, pool->id);

	assert(rows->pg_count == pool->pg_count && rows->layout == pool->layout);
	rows->layout = ++pool->layout;
	pool->layout_version = st->making;
	mdm_touch(st, PB__KIND__KIND_POOL, pool);
	for (uint32_t pg = 0; pg < rows->pg_count; pg++) {
		if (!rows->row[pg].gen && !rows->row[pg].replicas)
			continue;
		rows->row[pg].handover = 0;
		mdm_row_touch(st, rows, pg);
	}
}

/* Fills the rows from @first on with copies that have no generation yet. */
static void copy_rows(struct mdm_rows *to, uint32_t first, const struct mdm_rows *from,
		      uint32_t from_count)
{
	/* Each new PG takes the chunks of exactly one old PG. */
	assert(from_count <= from->pg_count && to->pg_count % from_count == 0);
	for (uint32_t pg = first; pg < to->pg_count; pg++) {
		to->row[pg] = from->row[pg & (from_count - 1)];
		to->row[pg].gen = 0;
		to->row[pg].newer = to->row[pg].older = MDM_NO_ROW;
	}
}

static void place(Pb__Placement **field, const Pb__Placement *placement)
{
	if (*field)
		ash_pb_free(*field);
	*field = ash_pb_clone(placement);
}

static void place_volumes(struct mdm_state *st, int kind, uint64_t vtree, uint64_t pool,
			  const Pb__Placement *placement)
{
	MDM_EACH(st, kind, Pb__Volume, vol) {
		if (vol->vtree != vtree)
			continue;
		vol->pool = pool;
		place(&vol->placement, placement);
		mdm_touch(st, kind, vol);
	}
}

static void place_vtree(struct mdm_state *st, uint64_t vtree, uint64_t pool,
			const Pb__Placement *placement)
{
	place_volumes(st, PB__KIND__KIND_VOLUME, vtree, pool, placement);
	place_volumes(st, PB__KIND__KIND_DELETED_VOLUME, vtree, pool, placement);
	MDM_EACH(st, PB__KIND__KIND_LAYER, Pb__Layer, layer) {
		if (layer->vtree != vtree)
			continue;
		layer->pool = pool;
		place(&layer->placement, placement);
		mdm_touch(st, PB__KIND__KIND_LAYER, layer);
	}
	MDM_EACH(st, PB__KIND__KIND_MAPPING, Pb__Mapping, m)
		if (mdm_volume(st, m->volume)->vtree == vtree)
			mdm_mapping_note_pools(st, m);
}

/* The vtree's placement as it is, stamped with the running command. */
static Pb__Placement placement_of(const struct mdm_state *st, uint64_t vtree)
{
	const Pb__Volume *vol = mdm_vtree_volume(st, vtree);
	Pb__Placement placement = PB__PLACEMENT__INIT;

	placement.pg_shift = mdm_pool(st, vol->pool)->pg_shift;
	if (vol->placement)
		placement = *vol->placement;
	placement.version = st->making;
	return placement;
}

/* ---------------------------------------------------------------- split */

static struct ash_error grow_check(const struct mdm_state *st, const Pb__Pool *pool,
				   uint32_t pg_count)
{
	struct ash_error err = mdm_check_growth_clients(st, pool->id);

	if (pg_count <= pool->pg_count || pg_count > MDM_PG_MAX || (pg_count & (pg_count - 1)))
		return ash_error_make(ASH_E_STALE, "the PG count has changed");
	MDM_EACH_TABLE(st, pool->id, rows)
		if (!ash_failed(&err))
			err = check_quiet(st, mdm_pool(st, rows->pool));
	return err;
}

static void split(struct mdm_state *st, struct mdm_rows *rows, uint32_t pg_count)
{
	Pb__Pool *pool = mdm_pool(st, rows->pool);

	rows->row = ash_xrealloc(rows->row, pg_count * sizeof(*rows->row));
	rows->pg_count = pg_count;
	copy_rows(rows, pool->pg_count, rows, pool->pg_count);
	pool->pg_count = pg_count;
	relayout(st, pool);
}

/* A table never has fewer PGs than the pools that it may fold into. */
static void grow_apply(struct mdm_state *st, Pb__Pool *pool, uint32_t pg_count)
{
	mdm_event(st, PB__SEVERITY__SEV_INFO, "POOL_PGS_GROWN", PB__KIND__KIND_POOL, pool->name,
		  "storage pool \"%s\" grew from %u to %u PGs%s", pool->name, pool->pg_count,
		  pg_count, pool->pg_goal ? "" : " automatically, because its devices had too few");
	if (pool->pg_goal <= pg_count)
		pool->pg_goal = 0;
	MDM_EACH_TABLE(st, pool->id, rows)
		if (rows->pg_count < pg_count)
			split(st, rows, pg_count);
}

/* ---------------------------------------------------------------- fork */

static struct ash_error fork_check(const struct mdm_state *st, const Pb__Pool *source,
				   const Pb__Migration *m)
{
	struct ash_error err = mdm_check_migration_clients(st, m->vtree);
	unsigned active = 0;

	if (m->table || m->paused)
		return ash_error_make(ASH_E_STALE, "the migration has changed");
	if (ash_failed(&err))
		return err;
	MDM_EACH(st, PB__KIND__KIND_POOL, Pb__Pool, pool)
		active += pool->table && pool->domain == source->domain;
	if (active >= ASH_MIGRATIONS_ACTIVE_MAX)
		return ash_error_make(ASH_E_STALE,
				      "%u other migrations of the protection domain come first",
				      active);
	return check_quiet(st, source);
}

static Pb__Pool *add_table(struct mdm_state *st, const Pb__Pool *source, const Pb__Migration *m)
{
	Pb__MigrationTable link = PB__MIGRATION_TABLE__INIT;
	uint32_t target_count = mdm_pool(st, m->target)->pg_count;
	Pb__Pool table = PB__POOL__INIT;
	char name[2 * ASH_NAME_MAX + 2];

	snprintf(name, sizeof(name), "%s/%s", source->name, mdm_vtree_name(st, m->vtree));
	link.vtree = m->vtree;
	link.source = source->id;
	link.target = m->target;
	table.id = mdm_new_id(st);
	table.name = name;
	table.domain = source->domain;
	table.pg_count = source->pg_count > target_count ? source->pg_count : target_count;
	table.pg_shift = placement_of(st, m->vtree).pg_shift;
	table.replicas = source->replicas;
	table.replicas_since = source->replicas_since;
	table.had_volume = table.fixed_pgs = true;
	table.table = &link;
	mdm_add(st, PB__KIND__KIND_POOL, ash_pb_clone(&table));
	return mdm_pool(st, table.id);
}

static void fork_apply(struct mdm_state *st, Pb__Pool *source, Pb__Migration *m)
{
	Pb__Placement placement = placement_of(st, m->vtree);
	const char *name = mdm_vtree_name(st, m->vtree);
	Pb__Pool *table = add_table(st, source, m);

	copy_rows(mdm_rows_add(st, table->id, table->pg_count), 0, mdm_rows(st, source->id),
		  source->pg_count);
	placement.table = m->table = table->id;
	place_vtree(st, m->vtree, source->id, &placement);
	mdm_tables_follow_goals(st);
	relayout(st, table);
	relayout(st, source);
	mdm_event(st, PB__SEVERITY__SEV_INFO, "MIGRATION_STARTED", PB__KIND__KIND_VOLUME, name,
		  "volume \"%s\" is moving from storage pool \"%s\" to \"%s\"", name, source->name,
		  mdm_name(st, PB__KIND__KIND_POOL, m->target));
}

/* ---------------------------------------------------------------- fold */

static uint64_t newest_gen(const struct mdm_rows *rows)
{
	return rows->newest == MDM_NO_ROW ? 0 : rows->row[rows->newest].gen;
}

/* SDSs merge the state of two PGs, which needs both to have their final rows there. */
static struct ash_error fold_check(const struct mdm_state *st, const Pb__Migration *m,
				   uint64_t as_of)
{
	const Pb__Pool *table = mdm_pool(st, m->table), *goal;
	const struct mdm_rows *from, *to;
	struct ash_error err;

	if (!table || m->paused)
		return ash_error_make(ASH_E_STALE, "the migration has changed");
	goal = mdm_table_goal(st, table);
	from = mdm_rows(st, table->id);
	to = mdm_rows(st, goal->id);
	for (uint32_t pg = 0; pg < from->pg_count; pg++)
		if (!mdm_rows_are_equal(&from->row[pg], &to->row[pg & (to->pg_count - 1)]) &&
		    ASH_RULE(FOLD_EQUAL))
			return ash_error_make(ASH_E_STALE, "replicas are still moving");
	if (newest_gen(from) > as_of || newest_gen(to) > as_of)
		return ash_error_make(ASH_E_STALE, "not every SDS has the current map yet");
	err = check_quiet(st, table);
	return ash_failed(&err) ? err : check_quiet(st, goal);
}

static void end_migration(struct mdm_state *st, Pb__Pool *source, Pb__Migration *m)
{
	if (m->table) {
		mdm_rows_remove(st, m->table);
		mdm_remove(st, PB__KIND__KIND_POOL, m->table);
		/* Keeps the place version from falling. */
		mdm_touch(st, PB__KIND__KIND_DOMAIN, mdm_domain(st, source->domain));
	}
	mdm_migration_remove(st, source, m);
}

static void fold_apply(struct mdm_state *st, Pb__Pool *source, Pb__Migration *m)
{
	Pb__Pool *goal = mdm_table_goal(st, mdm_pool(st, m->table));
	Pb__Placement placement = placement_of(st, m->vtree);
	const struct mdm_rows *rows = mdm_rows(st, m->table);
	const char *name = mdm_vtree_name(st, m->vtree);

	/* In the goal's rows it would fail the flushes of other volumes. */
	for (uint32_t pg = 0; pg < rows->pg_count; pg++)
		if (rows->row[pg].cold_at > placement.cold_at)
			placement.cold_at = rows->row[pg].cold_at;
	placement.table = 0;
	place_vtree(st, m->vtree, goal->id, &placement);
	if (!m->cancelled)
		mdm_classes_arrive(st, m);
	mdm_pool_inherit_holders(goal, mdm_pool(st, m->table));
	relayout(st, goal);
	if (m->cancelled)
		mdm_event(st, PB__SEVERITY__SEV_INFO, "MIGRATION_REVERTED", PB__KIND__KIND_VOLUME,
			  name, "volume \"%s\" is back in storage pool \"%s\"", name, goal->name);
	else
		mdm_event(st, PB__SEVERITY__SEV_INFO, "MIGRATION_COMPLETED", PB__KIND__KIND_VOLUME,
			  name, "volume \"%s\" has moved from storage pool \"%s\" to \"%s\"", name,
			  source->name, goal->name);
	end_migration(st, source, m);
	mdm_reservations_follow(st);
}

/* ---------------------------------------------------------------- the command */

static struct ash_error migration_step_check(const struct mdm_state *st, const Pb__Pool *source,
					     const Pb__CmdLayoutStep *c)
{
	const Pb__Migration *m = mdm_migration(source, c->vtree);
	bool deleted = !mdm_vtree_volume(st, c->vtree);

	if (!m || deleted != (c->step == PB__LAYOUT_STEP__LAYOUT_DROP))
		return ash_error_make(ASH_E_STALE, "the migration has changed");
	switch (c->step) {
	case PB__LAYOUT_STEP__LAYOUT_FORK:
		return fork_check(st, source, m);
	case PB__LAYOUT_STEP__LAYOUT_FOLD:
		return fold_check(st, m, c->as_of);
	case PB__LAYOUT_STEP__LAYOUT_SHRINK:
		if (!m->table || m->paused || !mdm_table_has_arrived(st, mdm_pool(st, m->table)))
			return ash_error_make(ASH_E_STALE, "replicas are still moving");
		return ash_error_ok();
	case PB__LAYOUT_STEP__LAYOUT_DROP:
		if (mdm_pool_has_cut(st, m->table))
			return ash_error_make(ASH_E_STALE, "a snapshot is being taken");
		return ash_error_ok();
	default:
		return ash_error_make(ASH_E_INVALID, "layout step %d is unknown", (int)c->step);
	}
}

static struct ash_error step_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdLayoutStep *c = body;
	const Pb__Pool *pool = mdm_pool(st, c->pool);
	struct ash_error err;

	if (!pool || pool->table)
		return mdm_no_such(PB__KIND__KIND_POOL, c->pool);
	if (c->step == PB__LAYOUT_STEP__LAYOUT_GROW)
		err = grow_check(st, pool, c->pg_count);
	else
		err = migration_step_check(st, pool, c);
	return ash_failed(&err) ? err : check_previous_change(st, pool->domain, c->as_of);
}

static void step_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdLayoutStep *c = body;
	Pb__Pool *pool = mdm_pool(st, c->pool);

	res->id = pool->id;
	if (c->step == PB__LAYOUT_STEP__LAYOUT_GROW)
		grow_apply(st, pool, c->pg_count);
	else if (c->step == PB__LAYOUT_STEP__LAYOUT_FORK)
		fork_apply(st, pool, mdm_migration(pool, c->vtree));
	else if (c->step == PB__LAYOUT_STEP__LAYOUT_FOLD)
		fold_apply(st, pool, mdm_migration(pool, c->vtree));
	else if (c->step == PB__LAYOUT_STEP__LAYOUT_SHRINK)
		mdm_tables_follow_goals(st);
	else
		end_migration(st, pool, mdm_migration(pool, c->vtree));
}

const struct mdm_verb mdm_verb_layout_step = {step_check, step_apply};
