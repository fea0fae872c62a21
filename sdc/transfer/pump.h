/* SPDX-License-Identifier: MIT */
/* Pipelined reads and writes of a volume's extents. A signal (cli_stopped) fails them. */
#ifndef ASHLAR_CLI_TRANSFER_PUMP_H
#define ASHLAR_CLI_TRANSFER_PUMP_H

#include "sdc/transfer/stream.h"
#include "sdc/lib/ashlar.h"

/* The first @size_bytes of @volume, where they differ from @base (NULL: from zeros). */
struct cli_delta {
	struct ash_volume *volume, *base;
	uint64_t size_bytes;
};

struct cli_meter {
	const char *label;
	uint64_t size_bytes, data_bytes, start_ms, next_ms;
};

struct cli_pump;
typedef struct ash_error cli_change_fn(void *arg, uint64_t offset, const struct ash_change *change);
typedef struct ash_error cli_sink_fn(void *arg, const struct cli_extent *extent);

/* Visits all ranges in order, unchanged ones included, and reads no data. */
struct ash_error cli_delta_walk(const struct cli_delta *delta, cli_change_fn *visit, void *arg);
/* Passes the changed extents to @sink in order. Their data is valid during the call. */
struct ash_error cli_delta_read(const struct cli_delta *delta, struct cli_meter *meter,
				cli_sink_fn *sink, void *arg);

struct cli_pump *cli_pump_new(struct ash_volume *volume);
/* Queues a write; the first argument is the pump. */
cli_sink_fn cli_pump_write;
/* Waits for all I/O and frees the pump. Returns @err if it is set, else the first I/O error. */
struct ash_error cli_pump_finish(struct cli_pump *pump, const struct ash_error *err);

/* Counts the extent and updates the progress bar. */
void cli_meter_advance(struct cli_meter *meter, const struct cli_extent *extent);
/* @status: 0 or -errno. */
struct ash_error cli_io_status(const char *operation, int status);

#endif
