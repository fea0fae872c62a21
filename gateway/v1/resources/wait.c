// SPDX-License-Identifier: MIT
/* Operations that wait for a state of the whole cluster, and the progress of all waits. */
#include <string.h>
#include <time.h>

#include "common/base/clock.h"
#include "common/map/drills/drill.h"
#include "gateway/v1/resources/storage.h"

#define CLOCK_SLACK_MS 10000

bool v1_set_state(struct v1_progress *p, enum v1_state state, const char *fmt, ...)
{
	va_list ap;

	p->state = state;
	va_start(ap, fmt);
	vsnprintf(p->detail, sizeof(p->detail), fmt, ap);
	va_end(ap);
	return true;
}

bool v1_set_progress(const struct v1_call *c, struct v1_progress *p, struct ash_wait *w,
		     struct ash_error err)
{
	if (ash_failed(&err))
		return v1_set_state(p, V1_FAILED, "%s", err.message);
	ash_wait_reports(w, c->r->sample->status);
	if (!*w->pending) {
		p->state = V1_SUCCEEDED;
		return true;
	}
	*p = (struct v1_progress){.done = w->pgs_done,
				  .total = w->pgs_done + w->pgs_left,
				  .bytes_per_s = w->bytes_per_s,
				  .seconds_left = w->seconds_left,
				  .unit = "PGs"};
	return v1_set_state(p, V1_RUNNING, "%s", w->pending);
}

static uint64_t sample_age_ms(const struct gw_sample *sample)
{
	return (ash_clock_ns() - sample->taken_ns) / 1000000;
}

/* In cluster time, which is the same on every gateway, if the cluster has that. */
static uint64_t sampled_unix_ms(const struct gw_sample *sample)
{
	struct timespec now;

	if (sample->status->clock)
		return sample->status->clock->unix_ms;
	clock_gettime(CLOCK_REALTIME, &now);
	return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000 -
	       sample_age_ms(sample);
}

static uint64_t settle_ms(const struct v1_call *c)
{
	return ash_wait_settle_ms(gw_view_system(c->r->view)->pb);
}

/* The goal is the time by which the MDM has noticed all that happened before the wait began. */
static bool settle(struct v1_call *c, uint64_t goal, struct ash_wait *w, struct v1_progress *p)
{
	uint64_t sampled = sampled_unix_ms(c->r->sample);

	/* A goal that is much further ahead predates a step of the clock. */
	if (!*w->pending && sampled < goal && goal - sampled < settle_ms(c) + CLOCK_SLACK_MS)
		ash_wait_pending(w, "the condition is met, but a failure may not be detected yet");
	return v1_set_progress(c, p, w, ash_error_ok());
}

static bool poll_healthy(struct v1_call *c, uint64_t system, uint64_t goal, struct v1_progress *p)
{
	struct ash_wait w = {0};

	ash_wait_healthy(&w, c->r->sample->status);
	ash_drill_is_near(c->r->sample->status, w.pending, sizeof(w.pending));
	return settle(c, goal, &w, p);
}

static bool poll_rebalanced(struct v1_call *c, uint64_t system, uint64_t goal,
			    struct v1_progress *p)
{
	struct ash_wait w = {0};

	ash_wait_rebalanced(&w, c->r->sample->status);
	return settle(c, goal, &w, p);
}

const struct v1_operation v1_wait_healthy = {"wait-healthy", "system", poll_healthy};
const struct v1_operation v1_wait_rebalanced = {"wait-rebalanced", "system", poll_rebalanced};

/* clang-format off */
const struct ash_attr v1_wait_params[] = {
	{"until", ASH_ATTR_CHOICE,
	 "healthy: health is ok, all PGs have their replicas, and no drill is running or about to start. "
	 "rebalanced: no rebuild, rebalance, migration or removal runs",
	 .flags = ASH_ATTR_REQUIRED, .choices = "healthy|rebalanced"},
	{0},
};

const struct ash_attr v1_wait_result[] = {
	{"operation_id", ASH_ATTR_TEXT, "It succeeds when the condition is met"},
	{0},
};
/* clang-format on */

bool v1_begin_wait(struct v1_call *c)
{
	const struct gw_sample *sample = c->r->sample;
	bool healthy = !strcmp(v1_text(c, "until"), "healthy");

	return v1_started(c, healthy ? &v1_wait_healthy : &v1_wait_rebalanced, c->object->id,
			  sampled_unix_ms(sample) + sample_age_ms(sample) + settle_ms(c));
}
