/* SPDX-License-Identifier: MIT */
/*
 * Past I/O and capacity of the system and its pools, in rings of a fixed size. Pure; not
 * thread-safe. Times are seconds of a monotonic clock, so a wrong date cannot reorder them.
 */
#ifndef ASHLAR_GATEWAY_CONSOLE_API_HISTORY_H
#define ASHLAR_GATEWAY_CONSOLE_API_HISTORY_H

#include <jansson.h>
#include <stdbool.h>

#include "common/map/iostat/iostat.h"
#include "gateway/console_api/copies.h"

#define GW_HISTORY_RECENT_SERIES 1024
#define GW_HISTORY_SERIES 65 /* the system, which has id 0, and the oldest pools */

struct gw_history_io {
	uint64_t ops, bytes, latency_us, buckets[ASH_IOSTAT_BUCKETS];
};

/* What happened since the previous sample. */
struct gw_history_sample {
	uint64_t io_ms;		    /* that @io covers; 0 if it is unknown */
	struct gw_history_io io[2]; /* reads and writes */
	bool has_capacity;
	uint64_t taken_bytes, usable_bytes;	    /* taken: used, or reserved by thick volumes */
	uint64_t degraded_bytes, unavailable_bytes; /* known with the capacity */
	uint64_t copy_ms; /* that @copied_bytes covers; 0 if it is unknown */
	uint64_t copied_bytes[GW_COPY_KINDS];
};

struct gw_forecast {
	double bytes_per_s; /* slope of the taken capacity, without single steps */
	int64_t basis_s;    /* the span of history that it rests on */
};

struct gw_history;

struct gw_history *gw_history_new(void);
/* With only the last hour, of up to GW_HISTORY_RECENT_SERIES. */
struct gw_history *gw_history_new_recent(void);
/* Whether that series has had I/O in the last hour. */
bool gw_history_is_active(const struct gw_history *h, uint64_t id, int64_t now_s);
void gw_history_free(struct gw_history *h);
/* Ignored for a new series if there are GW_HISTORY_SERIES. */
void gw_history_add(struct gw_history *h, uint64_t id, int64_t now_s,
		    const struct gw_history_sample *sample);
/* Frees the series for which @keep is false. */
void gw_history_prune(struct gw_history *h, bool (*keep)(const void *arg, uint64_t id),
		      const void *arg);

/* The last @span_s at the finest resolution that covers it: step, columns and rows. */
json_t *gw_history_json(const struct gw_history *h, uint64_t id, int64_t now_s, int64_t span_s);
/* Over the last week at most. False with less than ten minutes of history. */
bool gw_history_forecast(const struct gw_history *h, uint64_t id, int64_t now_s,
			 struct gw_forecast *ret_forecast);

/* Everything, with ages relative to @now_s. */
json_t *gw_history_save(const struct gw_history *h, int64_t now_s);
/* Into an empty history; @saved_s is the time of saving. Skips what it cannot read. */
void gw_history_load(struct gw_history *h, const json_t *saved, int64_t saved_s);

#endif
