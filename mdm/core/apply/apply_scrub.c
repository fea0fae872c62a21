/* SPDX-License-Identifier: MIT */
/* When and how fast the copies of a pool are compared in the background. */
#include "common/attr/settings.h"
#include "mdm/core/apply/apply.h"

static struct ash_error scrub_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdScrub *c = body;

	return mdm_pool(st, c->pool) ? ash_error_ok() : mdm_no_such(PB__KIND__KIND_POOL, c->pool);
}

static uint32_t default_of(const char *name)
{
	return (uint32_t)ash_setting_default(&ash_pool_table, name);
}

static void scrub_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdScrub *c = body;
	Pb__Pool *pool = mdm_pool(st, c->pool);

	res->id = pool->id;
	if (!pool->scrub) {
		pool->scrub = ash_message_new(&pb__scrub__descriptor);
		pool->scrub->period_s = default_of("scrub_interval_seconds");
		pool->scrub->bw_kib_per_s = default_of("scrub_bandwidth_bytes");
	}
	ash_settings_store(&ash_pool_table, "scrub", c, pool);
	if (c->start) {
		pool->scrub->paused = false;
		pool->scrub->run++;
	}
	mdm_touch(st, PB__KIND__KIND_POOL, pool);
}

const struct mdm_verb mdm_verb_scrub = {scrub_check, scrub_apply};
