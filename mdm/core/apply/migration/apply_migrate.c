// SPDX-License-Identifier: MIT
/* An administrator's orders about migrations: start, pause, resume and cancel. */
#include "common/base/clean.h"
#include "common/map/replicas.h"
#include "mdm/core/apply/migration/regroup.h"
#include "mdm/core/apply/sealing/sealing.h"
#include "mdm/core/apply/snapshots/vtree.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/hooks.h"
#include "mdm/core/state/write_minimum.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* ---------------------------------------------------------------- shared with other commands */

void mdm_migration_remove(struct mdm_state *st, Pb__Pool *source, Pb__Migration *m)
{
	size_t kept = 0;

	for (size_t i = 0; i < source->n_migrations; i++)
		if (source->migrations[i] != m)
			source->migrations[kept++] = source->migrations[i];
	assert(kept + 1 == source->n_migrations);
	source->n_migrations = kept;
	ash_pb_free(m);
	mdm_touch(st, PB__KIND__KIND_POOL, source);
}

static void copy_sites(Pb__Pool *table, const Pb__Pool *goal)
{
	for (size_t i = 0; i < table->n_sites; i++)
		free(table->sites[i]);
	free((void *)table->sites);
	table->n_sites = goal->n_sites;
	table->sites = goal->n_sites ? (char **)ash_xcalloc(goal->n_sites, sizeof(char *)) : NULL;
	for (size_t i = 0; i < goal->n_sites; i++)
		table->sites[i] = ash_xstrdup(goal->sites[i]);
	mdm_set_string(&table->preferred_site, goal->preferred_site);
}

/* The goal may rebalance while sealed chunks move, so that the table has to arrive again. */
static bool has_shrunk(const struct mdm_state *st, const Pb__Pool *table, const Pb__Pool *source)
{
	return mdm_gate_enabled(st, ASH_GATE_SERVERS) &&
	       ash_pool_replicas(table) == ash_pool_replicas(mdm_table_goal(st, table)) &&
	       table->replicas_since > source->replicas_since;
}

/* A move to fewer replicas keeps the source's count until all data has arrived. */
static const Pb__Pool *sets_replica_count(const struct mdm_state *st, const Pb__Pool *table)
{
	const Pb__Pool *source = mdm_pool(st, table->table->source);
	const Pb__Pool *goal = mdm_table_goal(st, table);

	if (ash_pool_replicas(source) > ash_pool_replicas(goal) && !has_shrunk(st, table, source) &&
	    !mdm_table_has_arrived(st, table))
		return source;
	return goal;
}

/* The field stays 0 in a cluster that lacks the feature. */
static void follow_write_minimum(const struct mdm_state *st, Pb__Pool *table)
{
	table->min_write_replicas = mdm_table_write_minimum(
		table, mdm_pool(st, table->table->source)->min_write_replicas);
}

void mdm_tables_follow_goals(struct mdm_state *st)
{
	MDM_EACH(st, PB__KIND__KIND_POOL, Pb__Pool, table) {
		const Pb__Pool *goal = table->table ? mdm_table_goal(st, table) : NULL, *model;

		if (!goal)
			continue;
		model = sets_replica_count(st, table);
		if (ash_pool_replicas(table) != ash_pool_replicas(model))
			table->replicas_since = st->making;
		table->replicas = model->replicas;
		table->rebuild_grace_ms = goal->rebuild_grace_ms;
		table->read_from = goal->read_from;
		copy_sites(table, goal);
		follow_write_minimum(st, table);
		mdm_table_follow_sealing(st, table, goal);
		mdm_touch(st, PB__KIND__KIND_POOL, table);
	}
}

static struct ash_error check_no_migration(const struct mdm_state *st, uint64_t pool)
{
	const Pb__Migration *m = mdm_migration_into(st, pool);

	if (m)
		return ash_error_make(ASH_E_IN_USE,
				      "volume \"%s\" is migrating to storage pool \"%s\"; wait, or "
				      "cancel the migration",
				      mdm_vtree_name(st, m->vtree),
				      mdm_name(st, PB__KIND__KIND_POOL, pool));
	if (mdm_pool(st, pool)->n_migrations)
		return ash_error_make(ASH_E_IN_USE,
				      "a migration out of storage pool \"%s\" has not ended yet",
				      mdm_name(st, PB__KIND__KIND_POOL, pool));
	return ash_error_ok();
}

struct ash_error mdm_check_no_migration_into(const struct mdm_state *st, uint64_t pool)
{
	struct ash_error err = check_no_migration(st, pool);

	return ash_failed(&err) ? ash_error_because(ASH_CAUSE_MIGRATING, err) : err;
}

/* ---------------------------------------------------------------- checks */

static struct ash_error check_provisioning(const struct mdm_state *st, const Pb__Volume *named,
					   const Pb__Pool *target)
{
	struct ash_error err = ash_error_ok();
	uint64_t thick = 0, thin = 0;

	MDM_EACH(st, PB__KIND__KIND_VOLUME, Pb__Volume, vol)
		if (vol->vtree == named->vtree && mdm_volume_provisioned(vol))
			*(vol->thin ? &thin : &thick) += vol->size;
	if (thick)
		err = mdm_check_room(st, target, named->name, false, thick);
	if (thin && !ash_failed(&err))
		err = mdm_check_room(st, target, named->name, true, thin + thick);
	return err;
}

static struct ash_error check_target(const struct mdm_state *st, const Pb__Volume *vol,
				     const Pb__Pool *target, bool allow_unencrypted)
{
	const Pb__Pool *source = mdm_pool(st, vol->pool);
	struct ash_error err;

	if (target == source)
		return ash_error_for("pool", ASH_E_EXISTS,
				     "volume \"%s\" is already in storage pool \"%s\"", vol->name,
				     target->name);
	if (target->domain != source->domain)
		return ash_error_invalid(
			"pool",
			"volume \"%s\" cannot migrate to another protection domain; "
			"see `ashlar volume copy --help`",
			vol->name);
	if (source->require_encryption && !target->require_encryption && !allow_unencrypted)
		return ash_error_make(
			ASH_E_STATE,
			"storage pool \"%s\" requires encryption and \"%s\" does not; "
			"to migrate anyway, add --allow-unencrypted",
			source->name, target->name);
	err = mdm_check_pool_ready(st, target, vol->name);
	if (!ash_failed(&err))
		err = check_provisioning(st, vol, target);
	if (ash_failed(&err) || source->n_migrations < MDM_MIGRATIONS_QUEUED_MAX)
		return err;
	return ash_error_because(
		ASH_CAUSE_MIGRATING,
		ash_error_make(ASH_E_CAPACITY,
			       "storage pool \"%s\" already has %d migrations; wait for some",
			       source->name, MDM_MIGRATIONS_QUEUED_MAX));
}

static struct ash_error start_check(const struct mdm_state *st, const Pb__Volume *vol,
				    const Pb__CmdMigrate *c)
{
	const Pb__Migration *m = mdm_migration(mdm_pool(st, vol->pool), vol->vtree);
	const Pb__Pool *target = mdm_pool(st, c->pool);

	if (!target || target->table)
		return mdm_no_such(PB__KIND__KIND_POOL, c->pool);
	if (!m)
		return check_target(st, vol, target, c->allow_unencrypted);
	if (m->target == c->pool) /* a retry, or the end of a cancellation */
		return ash_error_ok();
	return ash_error_make(ASH_E_IN_USE,
			      "volume \"%s\" is migrating to storage pool \"%s\"; wait, or run "
			      "`ashlar volume migrate %s --cancel --wait`",
			      vol->name, mdm_name(st, PB__KIND__KIND_POOL, m->target), vol->name);
}

static struct ash_error migrate_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdMigrate *c = body;
	const Pb__Volume *vol = mdm_volume(st, c->volume);

	if (!vol || vol->owner) /* hidden volumes move with the volume that they serve */
		return mdm_no_such(PB__KIND__KIND_VOLUME, c->volume);
	if ((unsigned)c->action > PB__MIGRATE_ACTION__MIGRATE_CANCEL)
		return ash_error_make(ASH_E_INVALID, "migration action %d is unknown",
				      (int)c->action);
	if (c->action == PB__MIGRATE_ACTION__MIGRATE_START)
		return start_check(st, vol, c);
	if (!mdm_migration(mdm_pool(st, vol->pool), vol->vtree))
		return ash_error_make(
			ASH_E_STATE, "volume \"%s\" is not migrating; it is in storage pool \"%s\"",
			vol->name, mdm_name(st, PB__KIND__KIND_POOL, vol->pool));
	return ash_error_ok();
}

/* ---------------------------------------------------------------- changes */

static void enqueue(struct mdm_state *st, const Pb__Volume *vol, Pb__Pool *target)
{
	Pb__Pool *source = mdm_pool(st, vol->pool);
	Pb__Migration m = PB__MIGRATION__INIT;

	m.vtree = vol->vtree;
	m.target = target->id;
	m.source_class = source->default_class;
	m.target_class = target->default_class;
	m.started_unix_s = st->unix_ms / 1000;
	source->migrations =
		(Pb__Migration **)mdm_list_grow((void *)source->migrations, source->n_migrations);
	source->migrations[source->n_migrations++] = ash_pb_clone(&m);
	mdm_touch(st, PB__KIND__KIND_POOL, source);
	target->had_volume = true;
	mdm_touch(st, PB__KIND__KIND_POOL, target);
}

void mdm_reservations_follow(struct mdm_state *st)
{
	const Pb__Targets *t = mdm_targets(st);

	for (size_t i = 0; i < t->n_publications; i++) {
		const Pb__Volume *vol = mdm_volume(st, t->publications[i]->volume);
		const Pb__Volume *hidden = mdm_volume(st, t->publications[i]->reservations);

		if (vol && hidden && hidden->pool != vol->pool &&
		    !mdm_migration(mdm_pool(st, hidden->pool), hidden->vtree))
			enqueue(st, hidden, mdm_pool(st, vol->pool));
	}
}

static void announce(struct mdm_state *st, const Pb__Volume *vol, uint64_t target, const char *code,
		     const char *what)
{
	mdm_event(st, PB__SEVERITY__SEV_INFO, code, PB__KIND__KIND_VOLUME, vol->name,
		  "the migration of volume \"%s\" from storage pool \"%s\" to \"%s\" was %s",
		  vol->name, mdm_name(st, PB__KIND__KIND_POOL, vol->pool),
		  mdm_name(st, PB__KIND__KIND_POOL, target), what);
}

/* A cancellation that lacks space pauses the migration instead of reversing it. */
static void steer(struct mdm_state *st, const Pb__Volume *vol, Pb__Migration *m,
		  const Pb__CmdMigrate *c)
{
	bool was_paused = m->cancel_waits ? m->cancel_paused : m->paused;
	bool was_cancelled = m->cancelled || m->cancel_waits;
	bool pause = c->action == PB__MIGRATE_ACTION__MIGRATE_PAUSE;
	bool cancel = was_cancelled, waits = m->cancel_waits;

	if (c->action == PB__MIGRATE_ACTION__MIGRATE_START ||
	    c->action == PB__MIGRATE_ACTION__MIGRATE_CANCEL) {
		cancel = c->action == PB__MIGRATE_ACTION__MIGRATE_CANCEL;
		waits = cancel && c->lacks_space && m->table && !m->cancelled;
	}
	if (pause == was_paused && cancel == was_cancelled && waits == !!m->cancel_waits)
		return;
	if (pause)
		announce(st, vol, m->target, "MIGRATION_PAUSED", "paused");
	else if (cancel && !was_cancelled)
		announce(st, vol, m->target, "MIGRATION_CANCELLED",
			 waits ? "cancelled, which waits for space" : "cancelled");
	else
		announce(st, vol, m->target, "MIGRATION_RESUMED",
			 m->cancel_waits && cancel && !waits ? "reversed, now that the data fits"
							     : "resumed");
	m->paused = pause || waits;
	m->cancelled = cancel && !waits;
	m->cancel_waits = waits;
	m->cancel_paused = pause && waits;
	mdm_touch(st, PB__KIND__KIND_POOL, mdm_pool(st, vol->pool));
	if (cancel && !m->table)
		mdm_migration_remove(st, mdm_pool(st, vol->pool), m);
	mdm_tables_follow_goals(st);
}

static void migrate_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdMigrate *c = body;
	const Pb__Volume *vol = mdm_volume(st, c->volume);
	Pb__Migration *m = mdm_migration(mdm_pool(st, vol->pool), vol->vtree);

	res->id = vol->id;
	if (m) {
		steer(st, vol, m, c);
		return;
	}
	enqueue(st, vol, mdm_pool(st, c->pool));
	announce(st, vol, c->pool, "MIGRATION_REQUESTED", "requested");
}

const struct mdm_verb mdm_verb_migrate = {migrate_check, migrate_apply};
