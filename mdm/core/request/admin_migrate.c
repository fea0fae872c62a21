// SPDX-License-Identifier: MIT
/* The leader's part of the commands that grow a pool's PG count and migrate a volume. */
#include "mdm/core/control/regroup.h"
#include "mdm/core/request/admin.h"
#include "mdm/core/request/admin_seal.h"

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
	return cmd->migrate->action == PB__MIGRATE_ACTION__MIGRATE_START;
}

/* The first vtree of a pool comes when its PGs have their final places. */
bool admin_migrate_must_wait(const struct svc_call *call)
{
	return admin_migrate_takes_room(call->cmd) &&
	       !ctl_place_settled(call->svc, call->cmd->migrate->pool);
}

void admin_migrate_applied(struct svc_call *call)
{
	const struct mdm_state *st = call->svc->st;
	const Pb__Volume *vol = mdm_volume(st, call->result_id);
	const Pb__Pool *source = vol ? mdm_pool(st, vol->pool) : NULL;
	const Pb__Migration *m = vol ? mdm_migration(source, vol->vtree) : NULL;
	char note[ASH_ERROR_TEXT + 80] = "";

	if (m && !m->table && !m->paused) {
		struct ash_error why = regroup_migration_blocker(call->svc, source, m);

		if (ash_failed(&why) && why.code != ASH_E_STALE)
			snprintf(note, sizeof(note), "the migration waits: %s", why.message);
	}
	svc_admin_answer(call, note);
}
