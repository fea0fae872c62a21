// SPDX-License-Identifier: MIT
/* Opens and closes the pools' time windows by cluster time. */
#include <inttypes.h>
#include <sys/param.h>

#include "common/map/window.h"
#include "mdm/core/control/sealing/sealing.h"
#include "mdm/core/leader/leader.h"
#include "mdm/core/state/reasons.h"

#define LOOK_MS 1000
#define DAY_S 86400

struct svc_windows {
	uint64_t due_ns;
};

CONTROLLER_STATE(windows, svc_windows)

/* Chunks turn cold all the time, so a window is too short only if it never cleared the backlog. */
static void follow_sealing(struct mdm_service *svc, const Pb__Pool *pool, bool open,
			   Pb__WindowState *s)
{
	const struct seal_table *t = mdm_sealing_in_use(pool) ? seal_table(svc, pool->id) : NULL;
	bool done = !t || (seal_is_current(t) && !t->sum.due);

	if (done) {
		s->seal_left = 0;
		s->seal_drained = true;
	} else if (open && s->seal_closed) {
		s->seal_drained = false;
	} else if (!open && !s->seal_closed && !s->seal_drained) {
		s->seal_left = t->sum.due;
	}
	s->seal_closed = !open;
}

/* True if it proposed a change. */
static bool follow(struct mdm_service *svc, const Pb__Pool *pool)
{
	const Pb__Windows *w = pool->windows;
	Pb__CmdWindowState c = PB__CMD_WINDOW_STATE__INIT;
	uint64_t unix_s = svc_unix_ms(svc) / 1000;
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__WindowState s = *w->state;

	s.scrub_closed = !ash_window_is_open(w->scrub, w->zone_rule, unix_s);
	follow_sealing(svc, pool, ash_window_is_open(w->seal, w->zone_rule, unix_s), &s);
	if (s.scrub_closed == w->state->scrub_closed && s.seal_closed == w->state->seal_closed &&
	    s.seal_drained == w->state->seal_drained && s.seal_left == w->state->seal_left)
		return false;
	c.pool = pool->id;
	c.state = &s;
	cmd.c_case = PB__COMMAND__C_WINDOW_STATE;
	cmd.window_state = &c;
	proposer_submit(svc, PROPOSER_WINDOWS, &cmd, NULL, NULL);
	return true;
}

static void ctl_windows(struct mdm_service *svc, uint64_t now)
{
	if (now < windows_of(svc)->due_ns || !proposer_is_ready(svc, PROPOSER_WINDOWS, now))
		return;
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool)
		if (pool->windows && pool->windows->state && follow(svc, pool))
			return;
	windows_of(svc)->due_ns = now + LOOK_MS * SVC_MS;
}

/* Of the device with the most to scrub, at the bandwidth limit; 0 if the window does not matter. */
static uint64_t pass_seconds(struct mdm_service *svc, const Pb__Pool *pool)
{
	unsigned minutes = ash_window_minutes(pool->windows->scrub);
	uint64_t bytes = 0;

	if (!minutes || minutes == ASH_WEEK_MINUTES || !pool->scrub || pool->scrub->paused ||
	    !pool->scrub->bw_kib_per_s)
		return 0;
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->pool == pool->id)
			bytes = MAX(bytes, svc_dev(svc, dev->id)->stats.scrub_total);
	return (bytes >> 10) * ASH_WEEK_MINUTES / pool->scrub->bw_kib_per_s / minutes;
}

/* Warns of windows that are too short. q->pools must be set. */
static void windows_health(struct mdm_service *svc, Pb__QueryReply *q)
{
	for (size_t i = 0; svc_serves(svc) && i < q->n_pools; i++) {
		const Pb__Pool *pool = mdm_pool(svc->st, q->pools[i]->pool);
		size_t first = q->n_reasons;
		uint64_t pass_s;

		if (!pool->windows || !pool->windows->state)
			continue;
		pass_s = pass_seconds(svc, pool);
		if (pass_s && pass_s > pool->scrub->period_s)
			mdm_reason_add_pool(
				q, MDM_WARNING, "SCRUB_WINDOW_SHORT", q->pools[i],
				"within its window, a scrub pass takes %" PRIu64
				" days, which exceeds the "
				"interval; widen the window, or raise the scrub's bandwidth or interval",
				(pass_s + DAY_S - 1) / DAY_S);
		if (pool->windows->state->seal_left)
			mdm_reason_add_pool(q, MDM_WARNING, "SEAL_WINDOW_SHORT", q->pools[i],
					    "its last sealing window ended with %" PRIu64
					    " cold chunks left; widen the window",
					    pool->windows->state->seal_left);
		mdm_reasons_qualify_pool(svc->st, q, first, pool);
	}
}

const struct controller windows_controller = {
	.state_bytes = sizeof(struct svc_windows),
	.tick = ctl_windows,
	.report = windows_health,
	.part = REPORT_LAST,
};
