// SPDX-License-Identifier: MIT
/* No space is reserved for cancelling a migration. A cancellation that does not fit waits
 * uncharged. */
#include <sys/param.h>

#include "mdm/core/control/ledger/ledger.h"
#include "mdm/core/control/ledger/ledger_admit_int.h"
#include "mdm/core/state/migration/tables.h"

struct ash_error ledger_check_cancellation(struct mdm_service *svc, const Pb__Volume *vol)
{
	const struct ledger_what_if back = {.migrated = vol, .goal = vol->pool};
	const Pb__Pool *source = mdm_pool(svc->st, vol->pool);
	const Pb__Migration *m = mdm_migration(source, vol->vtree);

	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool) {
		struct ledger_account then;

		if (!m || !m->table ||
		    (pool != source && pool->id != ash_pool_sealing(source).shard_pool))
			continue;
		then = ledger_account_if(svc, pool, &back, NULL);
		if (ledger_lasting(&then) > then.limits.capacity &&
		    then.taken > ledger_account(svc, pool).taken)
			return ash_error_make(
				ASH_E_CAPACITY,
				"the cancellation lacks %s in storage pool \"%s\": %s; or withdraw it with "
				"`ashlar volume migrate %s --pool %s`",
				rounded(ledger_lasting(&then) - then.limits.capacity).text,
				pool->name, room_advice(svc->st, pool->id), vol->name,
				mdm_name(svc->st, PB__KIND__KIND_POOL, m->target));
	}
	return ash_error_ok();
}

static void on_cancelled(struct mdm_service *svc, void *arg, int result,
			 const struct mdm_result *res)
{
	svc->taking_room = false;
	ledger_of(svc)->stale = true;
}

void ledger_follow_cancellations(struct mdm_service *svc)
{
	Pb__CmdMigrate c = PB__CMD_MIGRATE__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;

	c.action = PB__MIGRATE_ACTION__MIGRATE_CANCEL;
	cmd.c_case = PB__COMMAND__C_MIGRATE;
	cmd.migrate = &c;
	MDM_EACH_MIGRATION(svc->st, source, m) {
		const Pb__Volume *vol = m->cancel_waits && !m->cancel_paused
						? mdm_vtree_volume(svc->st, m->vtree)
						: NULL;

		if (!vol || svc->taking_room || !room_known(svc))
			continue;
		c.volume = vol->id;
		if (mdm_check(svc->st, &cmd).code || ledger_check_cancellation(svc, vol).code)
			continue;
		svc->taking_room = true;
		proposer_submit(svc, PROPOSER_SPARE, &cmd, on_cancelled, NULL);
		return;
	}
}
