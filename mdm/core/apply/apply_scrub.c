/* SPDX-License-Identifier: MIT */
/* When and how fast the copies of a pool are compared in the background. */
#include "common/base/clean.h"
#include "mdm/core/apply/apply.h"

#define PERIOD_S (14u * 86400)
#define PERIOD_MAX_S (366u * 86400)
#define KIB_PER_S 20480u
#define KIB_PER_S_MIN 1024u

Pb__Scrub *mdm_scrub_new(void)
{
	Pb__Scrub *s = ash_xcalloc(1, sizeof(*s));

	pb__scrub__init(s);
	s->period_s = PERIOD_S;
	s->bw_kib_per_s = KIB_PER_S;
	return s;
}

static struct ash_error scrub_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdScrub *c = body;
	const Pb__Pool *pool = mdm_pool(st, c->pool);

	if (!pool)
		return mdm_no_such(PB__KIND__KIND_POOL, c->pool);
	if (c->period_s > PERIOD_MAX_S)
		return ash_error_make(ASH_E_INVALID,
				      "storage pool \"%s\": a scrub interval of %u days is too "
				      "long; the limit is %u",
				      pool->name, c->period_s / 86400, PERIOD_MAX_S / 86400);
	if (c->bw_kib_per_s && c->bw_kib_per_s < KIB_PER_S_MIN)
		return ash_error_make(ASH_E_INVALID,
				      "storage pool \"%s\": a scrub with %u KiB/s per device "
				      "is too slow; use at least %u",
				      pool->name, c->bw_kib_per_s, KIB_PER_S_MIN);
	return ash_error_ok();
}

static void scrub_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdScrub *c = body;
	Pb__Pool *pool = mdm_pool(st, c->pool);

	res->id = pool->id;
	if (!pool->scrub)
		pool->scrub = mdm_scrub_new();
	if (c->period_s)
		pool->scrub->period_s = c->period_s;
	if (c->bw_kib_per_s)
		pool->scrub->bw_kib_per_s = c->bw_kib_per_s;
	if (c->pause)
		pool->scrub->paused = c->pause == PB__SCRUB_PAUSE__SCRUB_PAUSE;
	if (c->start) {
		pool->scrub->paused = false;
		pool->scrub->run++;
	}
	mdm_touch(st, PB__KIND__KIND_POOL, pool);
}

const struct mdm_verb mdm_verb_scrub = {scrub_check, scrub_apply};
