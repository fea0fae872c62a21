/* SPDX-License-Identifier: MIT */
/* Pauses for test rigs that keep their running time in a variable. */
#ifndef ASHLAR_TESTS_UNIT_BASE_PAUSE_H
#define ASHLAR_TESTS_UNIT_BASE_PAUSE_H

#include "common/base/running_clock.h"

/* Pauses a turn that begins at *@now_ns for @real_ns. Return: the new *@now_ns. */
static inline uint64_t pause_turn(struct ash_running_clock *clock, uint64_t *now_ns,
				  uint64_t real_ns)
{
	struct ash_real_time began = ash_running_to_real(clock, *now_ns);

	clock->limit_ns = 0; /* the rig has advanced its time without turns */
	ash_running_turn(clock, began);
	*now_ns = ash_running_read(clock, ash_real_add(began, real_ns));
	return *now_ns;
}

#endif
