// SPDX-License-Identifier: MIT
#include "mdm/core/state/migration/tables.h"

#include "common/map/replicas.h"
#include "mdm/core/state/index.h"

Pb__Migration *mdm_migration(const Pb__Pool *source, uint64_t vtree)
{
	for (size_t i = 0; i < source->n_migrations; i++)
		if (source->migrations[i]->vtree == vtree)
			return source->migrations[i];
	return NULL;
}

Pb__Migration *mdm_migration_of_table(const struct mdm_state *st, const Pb__Pool *table)
{
	return mdm_migration(mdm_pool(st, table->table->source), table->table->vtree);
}

Pb__Pool *mdm_table_goal(const struct mdm_state *st, const Pb__Pool *table)
{
	bool back = mdm_migration_of_table(st, table)->cancelled;

	return mdm_pool(st, back ? table->table->source : table->table->target);
}

const Pb__Migration *mdm_migration_into(const struct mdm_state *st, uint64_t pool)
{
	MDM_EACH_MIGRATION(st, source, m)
		if (m->target == pool)
			return m;
	return NULL;
}

bool mdm_volume_counts_in(const struct mdm_state *st, const Pb__Volume *vol, uint64_t pool)
{
	const Pb__Migration *m;

	if (vol->pool == pool)
		return true;
	m = mdm_migration(mdm_pool(st, vol->pool), vol->vtree);
	return m && m->target == pool;
}

const Pb__Volume *mdm_vtree_volume(const struct mdm_state *st, uint64_t vtree)
{
	return mdm_index_at(st, MDM_VOLUMES_BY_VTREE, vtree, 0)
		       ?: mdm_index_at(st, MDM_DELETED_BY_VTREE, vtree, 0);
}

const char *mdm_vtree_name(const struct mdm_state *st, uint64_t vtree)
{
	const Pb__Volume *vol = mdm_vtree_volume(st, vtree);

	return vol ? vol->name : "(deleted)";
}

bool mdm_row_is_settled(const struct mdm_row *row)
{
	return row->primary && !row->handover && mdm_row_in_sync(row) == row->replicas;
}

bool mdm_rows_are_equal(const struct mdm_row *a, const struct mdm_row *b)
{
	if (!mdm_row_is_settled(a) || !mdm_row_is_settled(b) || a->replicas != b->replicas)
		return false;
	for (unsigned i = 0; i < a->replicas; i++)
		if (mdm_row_find(b, a->replica[i].device) < 0)
			return false;
	return a->replica[a->primary - 1].device == b->replica[b->primary - 1].device;
}

bool mdm_row_covers(const struct mdm_row *row, const struct mdm_row *goal)
{
	for (unsigned i = 0; i < goal->replicas; i++) {
		int at = mdm_row_find(row, goal->replica[i].device);

		if (at < 0 || row->replica[at].state != ASH_REPLICA_IN_SYNC)
			return false;
	}
	return mdm_row_is_settled(goal);
}

bool mdm_table_has_arrived(const struct mdm_state *st, const Pb__Pool *table)
{
	const struct mdm_rows *goal = mdm_rows(st, mdm_table_goal(st, table)->id);
	const struct mdm_rows *rows = mdm_rows(st, table->id);

	for (uint32_t pg = 0; pg < rows->pg_count; pg++)
		if (!mdm_row_covers(&rows->row[pg], &goal->row[pg & (goal->pg_count - 1)]))
			return false;
	return true;
}

bool mdm_table_has_extra_replica(const struct mdm_state *st, const Pb__Pool *table)
{
	return ash_pool_replicas(table) > ash_pool_replicas(mdm_table_goal(st, table));
}

bool mdm_sdc_caches(const Pb__Sdc *sdc, uint64_t pool)
{
	for (size_t i = 0; i < sdc->n_pools; i++)
		if (sdc->pools[i] == pool)
			return true;
	return false;
}

bool mdm_volume_needs_layout(const struct mdm_state *st, const Pb__Volume *vol)
{
	const Pb__Placement *p = vol->placement;

	return p && (p->table || p->pg_shift != mdm_pool(st, vol->pool)->pg_shift);
}

static void hide_rows(Pb__Map *map, uint64_t table)
{
	size_t kept = 0;

	for (size_t i = 0; i < map->n_rows; i++) {
		if (map->rows[i]->pool == table)
			ash_pb_free(map->rows[i]);
		else
			map->rows[kept++] = map->rows[i];
	}
	map->n_rows = kept;
}

void mdm_tables_hide(Pb__Map *map)
{
	size_t kept = 0;

	for (size_t i = 0; i < map->n_pools; i++) {
		if (!map->pools[i]->table) {
			map->pools[kept++] = map->pools[i];
			continue;
		}
		hide_rows(map, map->pools[i]->id);
		ash_pb_free(map->pools[i]);
	}
	map->n_pools = kept;
}

static bool is_storage_pool(const struct mdm_state *st, uint64_t id)
{
	return mdm_pool(st, id) && !mdm_pool(st, id)->table;
}

static bool table_is_valid(const struct mdm_state *st, const Pb__Pool *table)
{
	const Pb__MigrationTable *t = table->table;
	const Pb__Migration *m;

	if (!is_storage_pool(st, t->source) || !is_storage_pool(st, t->target))
		return false;
	m = mdm_migration_of_table(st, table);
	return m && m->table == table->id && m->target == t->target &&
	       table->pg_count >= mdm_pool(st, t->source)->pg_count &&
	       table->pg_count >= mdm_pool(st, t->target)->pg_count;
}

const char *mdm_tables_verify(const struct mdm_state *st)
{
	MDM_EACH(st, PB__KIND__KIND_POOL, Pb__Pool, pool)
		if (pool->table && !table_is_valid(st, pool))
			return "a migration table is malformed";
	MDM_EACH_MIGRATION(st, source, m)
		if (!is_storage_pool(st, m->target) ||
		    (m->table && (!mdm_pool(st, m->table) || is_storage_pool(st, m->table))))
			return "a migration is malformed";
	MDM_EACH(st, PB__KIND__KIND_VOLUME, Pb__Volume, vol)
		if (!mdm_pool(st, MDM_PLACED_BY(vol)))
			return "a volume has no table";
	MDM_EACH(st, PB__KIND__KIND_DELETED_VOLUME, Pb__Volume, vol)
		if (!mdm_pool(st, MDM_PLACED_BY(vol)))
			return "a deleted volume has no table";
	MDM_EACH(st, PB__KIND__KIND_LAYER, Pb__Layer, layer)
		if (!mdm_pool(st, MDM_PLACED_BY(layer)))
			return "a layer has no table";
	return NULL;
}
