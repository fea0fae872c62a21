/* SPDX-License-Identifier: MIT */
/* Parser for the quantities that people type, shared by flags and files. Pure; any thread. */
#ifndef ASHLAR_COMMON_BASE_UNITS_H
#define ASHLAR_COMMON_BASE_UNITS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The unit of the result, and of a number without a suffix. */
enum ash_unit {
	ASH_UNIT_COUNT, /* 5000, 5k, 1.5M: powers of 1000 */
	ASH_UNIT_BYTES, /* 16G, 16Gi, 16GB, 16GiB: always powers of 1024 */
	ASH_UNIT_RATE,	/* bytes per second: a size with optional /s, or 10Gb, 10Gbit, 10Gbps, 10GbE
			 */
	ASH_UNIT_PERCENT, /* 25, 25%, 33.4 % */
	ASH_UNIT_US,	  /* this and the following take durations: 500ms, 1.5h, 1h30m, 3mo */
	ASH_UNIT_MS,
	ASH_UNIT_SECONDS,
	ASH_UNIT_DAYS,
};

struct ash_quantity {
	uint64_t value;
	bool rounded;	/* up, to a whole unit */
	bool ambiguous; /* the suffix has another common meaning (TB, Gb): echo the value */
	bool unitless;	/* a duration other than 0 that has no suffix */
	bool capital_m; /* a duration in "M": read as minutes, but often written for months */
	const char
		*why; /* after an error: static text that continues the input, "is not a size..." */
};

/* Return: 0; -EINVAL; -ERANGE above 2^63 - 1 (counts: 2^64 - 1). @ret is always set. */
int ash_quantity_parse(const char *text, enum ash_unit unit, struct ash_quantity *ret);

#define ASH_QUANTITY_TEXT 48
/* "1.5 GiB", "119.2 MiB/s (1 Gbit/s)", "60 s". Returns @buf. */
const char *ash_quantity_format(uint64_t value, enum ash_unit unit, char buf[ASH_QUANTITY_TEXT]);
/* "90 days", "1 hour 30 minutes": exact, in words that cannot be misread. Returns @buf. */
const char *ash_duration_format(uint64_t seconds, char buf[ASH_QUANTITY_TEXT]);

#endif
