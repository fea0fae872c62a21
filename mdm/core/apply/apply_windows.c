// SPDX-License-Identifier: MIT
/* A pool's time windows for scrubbing and sealing. */
#include "common/map/schedule.h"
#include "common/map/window.h"
#include "mdm/core/apply/windows.h"
#include "mdm/core/state/gate.h"

static struct ash_error check_window(const char *field, const char *window)
{
	if (ash_window_minutes(window))
		return ash_error_ok();
	return ash_error_invalid(field,
				 "\"%.200s\" is not a time window; examples: 22:00-06:00, "
				 "\"mon-fri 20:00-07:00, sat-sun\"",
				 window);
}

struct ash_error mdm_check_windows(const struct mdm_state *st, const Pb__PoolWindows *c)
{
	Pb__Schedule daily = PB__SCHEDULE__INIT;
	struct ash_error err;

	if (!c)
		return ash_error_ok();
	daily.zone = c->zone;
	daily.zone_rule = c->zone_rule;
	err = mdm_gate_require(st, ASH_GATE_UPKEEP, "a time window");
	if (!ash_failed(&err) && (*c->zone || *c->zone_rule) && ash_schedule_check(&daily, 86400))
		err = ash_error_invalid("window_zone", "the time zone is not valid");
	if (!ash_failed(&err))
		err = check_window("scrub_window", c->scrub);
	return ash_failed(&err) ? err : check_window("seal_window", c->seal);
}

void mdm_windows_stored(struct mdm_state *st, Pb__Pool *pool, const Pb__PoolWindows *c)
{
	Pb__Windows *w = pool->windows;

	if (!c || !w)
		return;
	if (c->has_zone)
		mdm_set_string(&w->zone_rule, c->zone_rule);
	if (!w->state)
		w->state = ash_pb_clone(&(Pb__WindowState)PB__WINDOW_STATE__INIT);
	w->state->scrub_closed = !ash_window_is_open(w->scrub, w->zone_rule, st->unix_ms / 1000);
	if (c->has_seal || c->has_zone) {
		w->state->seal_closed =
			!ash_window_is_open(w->seal, w->zone_rule, st->unix_ms / 1000);
		w->state->seal_drained = false;
		w->state->seal_left = 0;
	}
	mdm_event(st, PB__SEVERITY__SEV_INFO, "POOL_WINDOWS_SET", PB__KIND__KIND_POOL, pool->name,
		  "storage pool \"%s\": scrubbing %s; sealing %s (%s)", pool->name,
		  *w->scrub ? w->scrub : "at any time", *w->seal ? w->seal : "at any time",
		  *w->zone ? w->zone : "UTC");
}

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
