/* SPDX-License-Identifier: MIT */
/* Elements of the drill charts. @more holds further attributes. */
#ifndef ASHLAR_CLI_DRILL_SVG_H
#define ASHLAR_CLI_DRILL_SVG_H

#include <stdio.h>

void svg_begin(FILE *out, int width, int height);
void svg_text(FILE *out, double x, double y, int size, const char *colour, const char *more,
	      const char *text);
void svg_line(FILE *out, double x1, double y1, double x2, double y2, const char *colour,
	      const char *more);
/* 1, 2 or 5 times a power of ten, so that about @count steps cover @range. */
double svg_tick_step(double range, int count);

#endif
