// SPDX-License-Identifier: MIT
/* A pool's time windows for scrubbing and sealing. */
#include "mdm/core/apply/apply.h"

static struct ash_error state_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdWindowState *c = body;
	const Pb__Pool *pool = mdm_pool(st, c->pool);

	if (!pool)
		return mdm_no_such(PB__KIND__KIND_POOL, c->pool);
	return pool->windows && c->state ? ash_error_ok()
					 : ash_error_make(ASH_E_STALE, "the pool has no window");
}

static void state_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdWindowState *c = body;
	Pb__Pool *pool = mdm_pool(st, c->pool);

	ash_pb_free(pool->windows->state);
	pool->windows->state = ash_pb_clone(c->state);
	mdm_touch(st, PB__KIND__KIND_POOL, pool);
}

const struct mdm_verb mdm_verb_window_state = {state_check, state_apply};
