/* SPDX-License-Identifier: MIT */
/*
 * Coverage marks tell the simulator that a rare case has occurred. Each is required by a scenario
 * in tests/sim/regressions, so a rewrite must carry it over to the code that handles the case.
 */
#ifndef ASHLAR_COMMON_BASE_COVERAGE_H
#define ASHLAR_COMMON_BASE_COVERAGE_H

/* Process-wide. Only the simulator sets it. */
extern void (*ash_cover_hook)(const char *mark);

/* @condition is evaluated only while a hook is set, and must have no side effects. */
#define ASH_COVER_IF(mark, condition)                                                              \
	(__builtin_expect(!!ash_cover_hook, 0) && (condition) ? ash_cover_hook(mark) : (void)0)
#define ASH_COVER(mark) ASH_COVER_IF(mark, 1)

#endif
