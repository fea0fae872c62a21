/* SPDX-License-Identifier: MIT */
#ifndef ASHLAR_GATEWAY_DEADLINE_H
#define ASHLAR_GATEWAY_DEADLINE_H

#include <time.h>

/* For waits on CLOCK_MONOTONIC, which a step of the wall clock neither ends nor prolongs. */
static inline struct timespec gw_deadline(unsigned seconds)
{
	struct timespec t;

	clock_gettime(CLOCK_MONOTONIC, &t);
	t.tv_sec += seconds;
	return t;
}

#endif
