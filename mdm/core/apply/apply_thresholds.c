// SPDX-License-Identifier: MIT
/* Capacity alert thresholds of the system and of pools. */
#include "common/map/thresholds.h"
#include "mdm/core/apply/apply.h"

static struct ash_thresholds wanted(const struct mdm_state *st, const Pb__CmdThresholds *c)
{
	struct ash_thresholds t = ash_thresholds_of(st->system, mdm_pool(st, c->pool));

	return (struct ash_thresholds){c->high_pct ? c->high_pct : t.high_pct,
				       c->critical_pct ? c->critical_pct : t.critical_pct};
}

static struct ash_error thresholds_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdThresholds *c = body;
	struct ash_thresholds t = wanted(st, c);

	if (c->pool && !mdm_pool(st, c->pool))
		return mdm_no_such(PB__KIND__KIND_POOL, c->pool);
	if (t.high_pct >= t.critical_pct || t.critical_pct > 99)
		return ash_error_invalid("high_pct|critical_pct",
					 "the high threshold (%u%%) must be below the critical one "
					 "(%u%%), and that below 100%%",
					 t.high_pct, t.critical_pct);
	return ash_error_ok();
}

static void thresholds_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdThresholds *c = body;
	struct ash_thresholds t = wanted(st, c);
	Pb__Pool *pool = mdm_pool(st, c->pool);

	res->id = c->pool;
	if (pool) {
		pool->alert_high_pct = t.high_pct;
		pool->alert_critical_pct = t.critical_pct;
		mdm_touch(st, PB__KIND__KIND_POOL, pool);
		return;
	}
	st->system->alert_high_pct = t.high_pct;
	st->system->alert_critical_pct = t.critical_pct;
	st->system->version = st->making;
	st->changed = true;
}

const struct mdm_verb mdm_verb_thresholds = {thresholds_check, thresholds_apply};
