/* SPDX-License-Identifier: MIT */
/* The I/O rates of objects, as `ashlar top` and the API list them. */
#ifndef ASHLAR_COMMON_VIEW_IO_RATES_H
#define ASHLAR_COMMON_VIEW_IO_RATES_H

#include <jansson.h>

#include "common/map/iostat/io_summary.h"

/* Adds the figures to the object @row, and returns it. */
json_t *ash_io_rates_describe(json_t *row, const struct ash_io_summary *io);
/* The @limit rows with the highest @key; IOPS decide a tie. Frees @rows. */
json_t *ash_io_rates_highest(json_t *rows, const char *key, size_t limit);

#endif
