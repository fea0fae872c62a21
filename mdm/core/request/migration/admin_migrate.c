// SPDX-License-Identifier: MIT
/* The leader's part of the commands that grow a pool's PG count and migrate a volume. */
#include "mdm/core/control/ledger/ledger.h"
#include "mdm/core/control/migration/regroup.h"
#include "mdm/core/request/admin.h"
#include "mdm/core/request/sealing/admin_seal.h"
#include "mdm/core/state/gate.h"

#include <stdio.h>

#define GROWTH_ANSWER_MS 5000

/* ---------------------------------------------------------------- growth */

static void answer_growth(struct svc_call *call)
{
	const Pb__Pool *pool = mdm_pool(call->svc->st, call->result_id);
	char note[ASH_ERROR_TEXT + 80] = "";

	if (pool && pool->pg_goal) {
		struct ash_error why = regroup_growth_blocker(call->svc, pool);

		snprintf(note, sizeof(note), "the growth to %u PGs is pending%s%s", pool->pg_goal,
			 ash_failed(&why) ? ": " : "", ash_failed(&why) ? why.message : "");
	} else {
		admin_seal_note(call, note, sizeof(note));
	}
	svc_admin_answer(call, note);
}

static void poll_growth(struct svc_call *call)
{
	const Pb__Pool *pool = mdm_pool(call->svc->st, call->result_id);
	struct ash_error why;

	if (pool && pool->pg_goal) {
		why = regroup_growth_blocker(call->svc, pool);
		if (!ash_failed(&why) || why.code == ASH_E_STALE)
			return;
	}
	answer_growth(call);
}

void admin_pool_set_applied(struct svc_call *call)
{
	char note[ASH_ERROR_TEXT];

	if (!call->cmd->pool_set->pg_count) {
		admin_seal_note(call, note, sizeof(note));
		svc_admin_answer(call, note);
		return;
	}
	call->deadline_ns = svc_now(call->svc) + GROWTH_ANSWER_MS * SVC_MS;
	call->poll = poll_growth;
	call->give_up = answer_growth;
	poll_growth(call);
}

/* ---------------------------------------------------------------- migration */

bool admin_migrate_takes_room(const Pb__Command *cmd)
{
	return cmd->migrate->action == PB__MIGRATE_ACTION__MIGRATE_START ||
	       cmd->migrate->action == PB__MIGRATE_ACTION__MIGRATE_CANCEL;
}

struct ash_error admin_migrate_check(const struct svc_call *call, bool *ret_wait)
{
	const struct mdm_state *st = call->svc->st;
	Pb__CmdMigrate *c = call->cmd->migrate;

	c->lacks_space = c->action == PB__MIGRATE_ACTION__MIGRATE_CANCEL &&
			 mdm_gate_enabled(st, ASH_GATE_WAITING_CANCELLATIONS) &&
			 ledger_check_cancellation(call->svc, mdm_volume(st, c->volume)).code;
	return admin_seal_check_reported(call, ret_wait);
}

/* The first vtree of a pool comes when its PGs have their final places. */
bool admin_migrate_must_wait(const struct svc_call *call)
{
	return call->cmd->migrate->action == PB__MIGRATE_ACTION__MIGRATE_START &&
	       !ctl_place_settled(call->svc, call->cmd->migrate->pool);
}

void admin_migrate_applied(struct svc_call *call)
{
	const struct mdm_state *st = call->svc->st;
	const Pb__Volume *vol = mdm_volume(st, call->result_id);
	const Pb__Pool *source = vol ? mdm_pool(st, vol->pool) : NULL;
	const Pb__Migration *m = vol ? mdm_migration(source, vol->vtree) : NULL;
	char note[ASH_ERROR_TEXT + 80] = "";

	if (m && (m->cancel_waits || (!m->table && !m->paused))) {
		struct ash_error why = m->cancel_waits
					       ? ledger_check_cancellation(call->svc, vol)
					       : regroup_migration_blocker(call->svc, source, m);

		if (ash_failed(&why) && why.code != ASH_E_STALE)
			snprintf(note, sizeof(note), "the migration waits: %s", why.message);
	} else if (m && m->cancelled && !ledger_account(call->svc, source).free) {
		snprintf(
			note, sizeof(note),
			"storage pool \"%s\" is full now: free space there, or withdraw the cancellation with `ashlar volume migrate %s --pool %s`",
			source->name, vol->name, mdm_name(st, PB__KIND__KIND_POOL, m->target));
	}
	svc_admin_answer(call, note);
}
