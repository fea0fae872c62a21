/* SPDX-License-Identifier: MIT */
/*
 * Read-only views of migrations and their tables. See docs/internals/layout.md.
 *
 * A migrating vtree is placed by a table: a Pool object with rows but no devices, whose replicas
 * are on the devices of the source and the target pool. Code that walks the rows of a device must
 * therefore use MDM_EACH_TABLE().
 */
#ifndef ASHLAR_MDM_CORE_STATE_TABLES_H
#define ASHLAR_MDM_CORE_STATE_TABLES_H

#include "mdm/core/state/state.h"

#define MDM_MIGRATIONS_QUEUED_MAX 256 /* per source pool */

/* The pool or table whose rows place a Volume or a Layer. */
#define MDM_PLACED_BY(obj)                                                                         \
	((obj)->placement && (obj)->placement->table ? (obj)->placement->table : (obj)->pool)

/* Whether the rows of @table, a pool or a migration table, may name devices of @pool. */
static inline bool mdm_table_spans(const Pb__Pool *table, uint64_t pool)
{
	return table->id == pool ||
	       (table->table && (table->table->source == pool || table->table->target == pool));
}

/* Whether replicas of a Volume or a Layer may be on devices of @pool_id. */
#define MDM_STORED_IN(st, obj, pool_id) mdm_table_spans(mdm_pool(st, MDM_PLACED_BY(obj)), pool_id)

/* NOLINTBEGIN(bugprone-macro-parentheses): the arguments are names that the loops declare */

/* Visits the rows of a pool and of every migration from or to it. */
#define MDM_EACH_TABLE(st, pool_id, it)                                                            \
	for (size_t it##_i = 0; it##_i < (st)->rows_count; it##_i++)                               \
		for (struct mdm_rows *it = (st)->rows[it##_i];                                     \
		     it && mdm_table_spans(mdm_pool(st, it->pool), pool_id); it = NULL)

/* Visits every migration as @it, with its source pool as @source. */
#define MDM_EACH_MIGRATION(st, source, it)                                                         \
	MDM_EACH(st, PB__KIND__KIND_POOL, Pb__Pool, source)                                        \
		for (size_t it##_i = 0; it##_i < source->n_migrations; it##_i++)                   \
			for (Pb__Migration *it = source->migrations[it##_i]; it; it = NULL)

/* NOLINTEND(bugprone-macro-parentheses) */

/* NULL if the vtree is not migrating out of @source. */
Pb__Migration *mdm_migration(const Pb__Pool *source, uint64_t vtree);
Pb__Migration *mdm_migration_of_table(const struct mdm_state *st, const Pb__Pool *table);
/* The pool whose rows the table is to equal: the target, or the source once it is cancelled. */
Pb__Pool *mdm_table_goal(const struct mdm_state *st, const Pb__Pool *table);
/* A migration to @pool, or NULL. */
const Pb__Migration *mdm_migration_into(const struct mdm_state *st, uint64_t pool);
/* Whether @vol is in @pool, or has its capacity reserved there by a migration. */
bool mdm_volume_counts_in(const struct mdm_state *st, const Pb__Volume *vol, uint64_t pool);

/* The oldest volume of the vtree, else a retained one; NULL if the vtree was deleted. */
const Pb__Volume *mdm_vtree_volume(const struct mdm_state *st, uint64_t vtree);
const char *mdm_vtree_name(const struct mdm_state *st, uint64_t vtree);

/* The PG has a primary, no handover, and only replicas in sync. */
bool mdm_row_is_settled(const struct mdm_row *row);
/* Both are settled, and have the same replicas and the same primary. */
bool mdm_rows_are_equal(const struct mdm_row *a, const struct mdm_row *b);
/* @goal is settled, and all its replicas are in sync in @row. */
bool mdm_row_covers(const struct mdm_row *row, const struct mdm_row *goal);
/* Every row of the table covers its goal. */
bool mdm_table_has_arrived(const struct mdm_state *st, const Pb__Pool *table);
/* The table still keeps the replica count of its source, which is higher than its goal's. */
bool mdm_table_has_extra_replica(const struct mdm_state *st, const Pb__Pool *table);

/* Whether a client of the SDC may hold a copy of the pool's rows. */
bool mdm_sdc_caches(const Pb__Sdc *sdc, uint64_t pool);
/* Whether a client without the feature layout would look for the volume in the wrong PGs. */
bool mdm_volume_needs_layout(const struct mdm_state *st, const Pb__Volume *vol);

/* Takes the tables out of a map for an administrator. */
void mdm_tables_hide(Pb__Map *map);
/* For a restored state: describes a broken reference, or returns NULL. */
const char *mdm_tables_verify(const struct mdm_state *st);

#endif
