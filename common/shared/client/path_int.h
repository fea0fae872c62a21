/* SPDX-License-Identifier: GPL-2.0-only OR MIT */
/* Between path.c (selection and health) and path_quality.c (demotion). */
#ifndef ASHLAR_COMMON_SHARED_CLIENT_PATH_INT_H
#define ASHLAR_COMMON_SHARED_CLIENT_PATH_INT_H

#include "common/shared/client/path.h"

/* In order of preference. A path on trial must carry nothing, so it comes last. */
enum ash_path_standing { ASH_STANDING_GOOD, ASH_STANDING_DEMOTED, ASH_STANDING_ON_TRIAL };

static inline bool ash_path_is_usable(const struct ash_path *path)
{
	return path->id && (path->state == ASH_PATH_UP || path->state == ASH_PATH_UNTESTED);
}

/* Ends or starts a round if it is time. Starting one makes probes due. */
void ash_quality_tick(struct ash_paths *set, uint64_t now_ms);
/* When to call ash_quality_tick(), or ASH_PATH_NEVER. */
uint64_t ash_quality_deadline_ms(const struct ash_paths *set);
/* The path's outstanding echo, if any, will not be reported. */
void ash_quality_abandon_echo(struct ash_path *path, uint64_t now_ms);

#endif
