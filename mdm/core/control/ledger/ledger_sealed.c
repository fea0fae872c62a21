// SPDX-License-Identifier: MIT
/* What a conversion or a migration claims: the difference between the charges after and before. */
#include <sys/param.h>

#include "mdm/core/apply/sealing/sealing.h"
#include "mdm/core/control/ledger/ledger.h"
#include "mdm/core/control/ledger/pg_usage.h"
#include "mdm/core/state/migration/tables.h"
#include "mdm/core/state/sealing/sealing.h"
#include "mdm/core/state/snapshots/vtree.h"

static uint64_t mirrors_of(const Pb__Pool *table)
{
	return table->table ? table->sealing->own_pool : table->id;
}

static bool converts(const struct ash_sealing *a, const struct ash_sealing *b)
{
	return a->data_shards != b->data_shards || a->parity_shards != b->parity_shards ||
	       a->compression != b->compression || a->shard_pool != b->shard_pool;
}

const Pb__Pool *ledger_converted_table(const struct mdm_state *st, const Pb__Command *cmd)
{
	const Pb__Volume *vol = NULL;
	const Pb__Pool *pool = NULL;

	if (cmd->c_case == PB__COMMAND__C_POOL_SET && mdm_pool(st, cmd->pool_set->pool)) {
		struct ash_sealing from, to;
		struct mdm_pool_preview then;

		pool = mdm_pool(st, cmd->pool_set->pool);
		mdm_pool_preview(pool, cmd->pool_set, &then);
		from = ash_pool_sealing(pool);
		to = ash_pool_sealing(&then.pool);
		/* A cold pool also gets the chunks that an unsealing has not reached yet. */
		if (!from.data_shards && !(to.cold && mdm_sealing_in_use(pool)))
			return NULL;
		return pool->had_volume && converts(&from, &to) ? pool : NULL;
	}
	if (cmd->c_case == PB__COMMAND__C_VOLUME_SET &&
	    cmd->volume_set->seal == PB__TOGGLE__TOGGLE_OFF)
		vol = mdm_volume(st, cmd->volume_set->volume);
	if (cmd->c_case == PB__COMMAND__C_MIGRATE &&
	    cmd->migrate->action == PB__MIGRATE_ACTION__MIGRATE_START)
		vol = mdm_volume(st, cmd->migrate->volume);
	pool = vol ? mdm_pool(st, MDM_PLACED_BY(vol)) : NULL;
	return pool && mdm_sealing_in_use(pool) ? pool : NULL;
}

bool ledger_unseals_into(const struct mdm_state *st, const Pb__Command *cmd, const Pb__Pool *pool)
{
	const Pb__Pool *table = ledger_converted_table(st, cmd);
	struct mdm_pool_preview then;

	if (!table || mirrors_of(table) != pool->id)
		return false;
	if (cmd->c_case != PB__COMMAND__C_POOL_SET)
		return cmd->c_case == PB__COMMAND__C_VOLUME_SET;
	mdm_pool_preview(table, cmd->pool_set, &then);
	return !ash_pool_sealing(&then.pool).data_shards;
}

const Pb__Volume *ledger_migrated_volume(const struct mdm_state *st, const Pb__Command *cmd)
{
	const Pb__Migration *m;
	const Pb__Volume *vol;

	if (cmd->c_case != PB__COMMAND__C_MIGRATE ||
	    cmd->migrate->action != PB__MIGRATE_ACTION__MIGRATE_START)
		return NULL;
	vol = mdm_volume(st, cmd->migrate->volume);
	m = mdm_migration(mdm_pool(st, vol->pool), vol->vtree);
	return m && !m->cancelled ? NULL : vol;
}

/* What narrow chunks have borrowed from the spare returns there when @cmd converts them. */
static uint64_t borrowed_by_converted(struct mdm_service *svc, const Pb__Command *cmd,
				      const Pb__Pool *pool)
{
	const Pb__Pool *user = ledger_converted_table(svc->st, cmd);
	uint64_t narrow, covered = ledger_narrowed_shards(svc, pool);

	if (!user || cmd->c_case == PB__COMMAND__C_MIGRATE ||
	    ash_pool_sealing(user).shard_pool != pool->id)
		return 0;
	narrow = pg_usage_of(svc, user).n[ASH_USAGE_NARROW] * ASH_BLOCK_BYTES;
	return MIN(narrow, covered) / ash_pool_replicas(pool);
}

struct ledger_flow ledger_command_flow(struct mdm_service *svc, const Pb__Command *cmd,
				       const Pb__Pool *pool)
{
	struct ledger_what_if w = {.migrated = ledger_migrated_volume(svc->st, cmd)};
	struct ledger_account now, then;
	struct mdm_pool_preview preview;
	uint64_t lasting;

	if (w.migrated) {
		w.goal = cmd->migrate->pool;
	} else if (cmd->c_case == PB__COMMAND__C_POOL_SET &&
		   (cmd->pool_set->sealing || cmd->pool_set->layout)) {
		mdm_pool_preview(mdm_pool(svc->st, cmd->pool_set->pool), cmd->pool_set, &preview);
		w.pool = &preview.pool;
	} else if (cmd->c_case == PB__COMMAND__C_VOLUME_SET &&
		   ledger_converted_table(svc->st, cmd) &&
		   !mdm_volume(svc->st, cmd->volume_set->volume)->no_seal) {
		w.exempted = mdm_volume(svc->st, cmd->volume_set->volume);
	} else {
		return (struct ledger_flow){0};
	}
	now = ledger_account(svc, pool);
	then = ledger_account_if(svc, pool, &w, NULL);
	lasting = then.taken - then.shards + then.final_shards +
		  borrowed_by_converted(svc, cmd, pool);
	then.taken = MAX(then.taken, lasting);
	return (struct ledger_flow){.growth = then.taken - MIN(then.taken, now.taken),
				    .saved = now.shards - MIN(now.shards, then.final_shards),
				    .lasting = lasting,
				    .lasting_growth = then.final_shards -
						      MIN(then.final_shards, now.final_shards)};
}
