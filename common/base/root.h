/* SPDX-License-Identifier: MIT */
#ifndef ASHLAR_COMMON_BASE_ROOT_H
#define ASHLAR_COMMON_BASE_ROOT_H

/* Newton's method, since the cores do not link libm. 0 for a @square below 1. */
static inline double ash_square_root(double square)
{
	double root = square, next = (square + 1) / 2;

	if (square < 1)
		return 0;
	while (next < root) {
		root = next;
		next = (root + square / root) / 2;
	}
	return root;
}

#endif
