/* SPDX-License-Identifier: MIT */
/* Pipelined reads and writes of a volume's extents. A cancellation fails them. */
#ifndef ASHLAR_SDC_TRANSFER_PUMP_H
#define ASHLAR_SDC_TRANSFER_PUMP_H

#include "sdc/transfer/transfer.h"

/* @volume from @start_bytes up to @size_bytes, where it differs from @base (NULL: from zeros). */
struct ash_delta {
	struct ash_volume *volume, *base;
	uint64_t size_bytes, start_bytes;
};

struct ash_meter {
	const struct ash_transfer_env *env;
	struct ash_transfer_progress progress;
	struct ash_stream *record; /* gets the skipped ranges; may be NULL */
	bool lossless;		   /* the command has no option to skip ranges */
};

struct ash_pump;
/* Passes the extents of @source to @sink in ascending order, and counts them in @meter. */
typedef struct ash_error ash_source_fn(void *source, struct ash_meter *meter, ash_sink_fn *sink,
				       void *arg);

/* Visits all ranges in order, unchanged ones included, and reads no data. */
struct ash_error ash_delta_walk(const struct ash_delta *delta, const struct ash_transfer_env *env,
				ash_change_fn *visit, void *arg);
/* Passes the changed extents to @sink in order. Their data is valid during the call. */
struct ash_error ash_delta_read(const struct ash_delta *delta, struct ash_meter *meter,
				ash_sink_fn *sink, void *arg);
/* The same as a source; the first argument is the delta. */
ash_source_fn ash_delta_source;

struct ash_pump *ash_pump_new(struct ash_volume *volume, const struct ash_transfer_env *env);
/* Queues a write; the first argument is the pump. */
ash_sink_fn ash_pump_write;
/* A pump that passes what it reads to @sink in order, zeros as data. */
struct ash_pump *ash_pump_new_reader(struct ash_volume *volume, struct ash_meter *meter,
				     ash_sink_fn *sink, void *arg);
/* Queues a read of up to ASH_STREAM_DATA_MAX bytes. */
struct ash_error ash_pump_read(struct ash_pump *pump, const struct ash_stream_extent *range);
/* Waits for all I/O. Returns the first error. */
struct ash_error ash_pump_drain(struct ash_pump *pump);
/* Waits for all I/O and frees the pump. Returns @err if it is set, else the first I/O error. */
struct ash_error ash_pump_finish(struct ash_pump *pump, const struct ash_error *err);

/* Counts the extent and reports the progress. */
void ash_meter_advance(struct ash_meter *meter, const struct ash_stream_extent *extent);
/* Counts and reports a range that is replaced by zeros; the first argument is the meter. */
ash_sink_fn ash_meter_skip;
/* @status: 0 or -errno. A cancelled transfer fails whatever it is. */
struct ash_error ash_io_status(const struct ash_transfer_env *env, const char *operation,
			       int status);

#endif
