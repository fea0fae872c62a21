/* SPDX-License-Identifier: MIT */
/* How fast the data servers' pacing lets one device go: it is asked, step by step, for a while. */
#include <string.h>

#include "simulate/simu_int.h"

#define WARM_NS (3 * SEC) /* rates of the application are of the last second */
#define STEPS_ENOUGH 512
#define STEPS_MAX (SYNCS_MAX * SYNC_LANES)

struct trial {
	struct sds_pace pace;
	const struct ash_policy *policy;
	enum sds_pace_why why;
	uint64_t now, app_ns;	 /* I/Os of the application until then are told */
	uint64_t end[STEPS_MAX]; /* 0: free */
	unsigned lanes, turn;
	uint64_t data_steps;
	double busy_ns; /* sum over lanes */
};

/* Those of the last second count; one is enough to be active. */
static void app(struct trial *t, double ios, double bytes)
{
	uint64_t gap = ios > 0 ? (uint64_t)(SEC / ios) + 1 : 0;

	if (!gap)
		return;
	if (t->now > t->app_ns + SEC)
		t->app_ns = t->now - SEC;
	for (; t->app_ns <= t->now; t->app_ns += gap)
		sds_pace_app(&t->pace, t->app_ns, (uint64_t)(bytes / ios));
}

/* Return: when a lane that was refused may ask again. */
static uint64_t ask(struct trial *t, uint64_t step_ns, uint64_t small_ns)
{
	uint64_t next = ASH_TIME_NEVER;

	for (unsigned i = 0; i < t->lanes; i++) {
		/* Eight steps move a chunk, another one settles it. */
		bool small = t->turn % (SIMU_CHUNK_STEPS + 1) == SIMU_CHUNK_STEPS;

		if (t->end[i])
			continue;
		if (!sds_pace_begin(&t->pace, t->why, t->policy, t->now,
				    small ? SYNC_SMALL_BYTES : (uint32_t)SIMU_STEP_BYTES)) {
			next = t->now / SIMU_TICK_NS * SIMU_TICK_NS + SIMU_TICK_NS;
			break;
		}
		t->turn++;
		t->data_steps += !small;
		t->end[i] = t->now + (small ? small_ns : step_ns) + 1;
		t->busy_ns += (double)(t->end[i] - t->now);
	}
	return next;
}

static void pass(struct trial *t, uint64_t until)
{
	for (unsigned i = 0; i < t->lanes; i++)
		if (t->end[i] && t->end[i] < until)
			until = t->end[i];
	t->now = until;
	for (unsigned i = 0; i < t->lanes; i++)
		if (t->end[i] && t->end[i] <= t->now) {
			t->end[i] = 0;
			sds_pace_end(&t->pace, t->why);
		}
}

bool simu_pace_limits(const struct ash_policy *policy, double app_ios, double app_bytes)
{
	struct sds_pace pace = {.any = app_ios > 0,
				.ios = {(uint32_t)(app_ios < UINT32_MAX ? app_ios : UINT32_MAX)},
				.bytes = {(uint64_t)app_bytes}};

	sds_pace_watch(&pace, SDS_PACE_REBUILD, policy, 0);
	return sds_pace_limits(&pace, SDS_PACE_REBUILD, policy, 0);
}

struct simu_pace simu_pace_rate(const struct ash_policy *policy, enum sds_pace_why why,
				uint64_t step_ns, uint64_t small_ns, unsigned lanes, double app_ios,
				double app_bytes)
{
	struct trial t = {.policy = policy,
			  .why = why,
			  .now = SEC,
			  .lanes = lanes < STEPS_MAX ? lanes : STEPS_MAX};
	uint64_t from = 0;

	while (!from || t.data_steps < STEPS_ENOUGH) {
		if (!from && t.now >= WARM_NS + SEC) {
			from = t.now;
			t.data_steps = 0;
			t.busy_ns = 0;
		}
		app(&t, app_ios, app_bytes);
		pass(&t, ask(&t, step_ns, small_ns));
	}
	return (struct simu_pace){
		.rate = (double)t.data_steps * SIMU_STEP_BYTES / (double)(t.now - from),
		.steps = t.busy_ns / (double)(t.now - from),
	};
}
