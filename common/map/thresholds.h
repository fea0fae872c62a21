/* SPDX-License-Identifier: MIT */
/* The usage, in percent of its usable capacity, at which a pool raises alerts. */
#ifndef ASHLAR_COMMON_MAP_THRESHOLDS_H
#define ASHLAR_COMMON_MAP_THRESHOLDS_H

#include "proto/mgmt/admin.pb-c.h"

#define ASH_ALERT_HIGH_PCT 80U
#define ASH_ALERT_CRITICAL_PCT 90U

struct ash_thresholds {
	uint32_t high_pct, critical_pct;
};

/* Those of @pool, else the system's, else the defaults. @pool may be NULL. */
static inline struct ash_thresholds ash_thresholds_of(const Pb__System *sys, const Pb__Pool *pool)
{
	if (pool && pool->alert_high_pct)
		return (struct ash_thresholds){pool->alert_high_pct, pool->alert_critical_pct};
	if (sys->alert_high_pct)
		return (struct ash_thresholds){sys->alert_high_pct, sys->alert_critical_pct};
	return (struct ash_thresholds){ASH_ALERT_HIGH_PCT, ASH_ALERT_CRITICAL_PCT};
}

/* What the thresholds apply to: data, and the capacity reserved for thick volumes. Rounded down. */
static inline uint64_t ash_taken_pct(const Pb__CapacityUse *c)
{
	uint64_t taken = c->usable - c->free; /* at most all of it */
	uint64_t parts = c->used + c->reserved_thick + c->reserved_migration;

	return c->usable ? (taken > parts ? taken : parts) * 100 / c->usable : 0;
}

#endif
