/* SPDX-License-Identifier: MIT */
/* The health reasons, for alerts and for docs/reference/codes.md: build the target `codes`. */
#ifndef ASHLAR_COMMON_HEALTH_CODES_H
#define ASHLAR_COMMON_HEALTH_CODES_H

#include <stdbool.h>

/**
 * struct ash_reason_code
 * @title, @next_step: of its alert, worded for every interface. Without them the code is the
 *	title, and the reason's message has the advice.
 * @meaning: for the manual, in Markdown. NULL: it shares the row of the code before it.
 * @action: the manual's advice, where that says more than @next_step.
 * @unlisted: no MDM sends it, and the manual has no row for it.
 */
struct ash_reason_code {
	const char *code, *title, *next_step, *meaning, *action;
	bool unlisted;
};

/* In the manual's order. Ends with a code of NULL. */
extern const struct ash_reason_code ash_reason_codes[];

#endif
