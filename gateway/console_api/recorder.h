/* SPDX-License-Identifier: MIT */
/* Turns the MDM's counters into history, and keeps that in the state directory. Thread-safe. */
#ifndef ASHLAR_GATEWAY_CONSOLE_API_RECORDER_H
#define ASHLAR_GATEWAY_CONSOLE_API_RECORDER_H

#include "gateway/cluster/cache.h"
#include "gateway/console_api/history.h"

struct gw_recorder;

/* Loads the saved history. @state_dir may be NULL, and must outlive the result. */
struct gw_recorder *gw_recorder_new(const char *state_dir);
/* Saves the history. */
void gw_recorder_free(struct gw_recorder *rec);
/* Blocks on the MDM and the disk. From one thread. */
void gw_recorder_take(struct gw_recorder *rec, struct gw_link *link, const struct gw_view *view,
		      const struct gw_sample *sample);

/* As gw_history_json(), for the system, a pool or a volume. */
json_t *gw_recorder_series(struct gw_recorder *rec, uint64_t id, int64_t span_s);
/* An array with the growth of each pool of @status that has enough history. */
json_t *gw_recorder_forecasts(struct gw_recorder *rec, const Pb__QueryReply *status);

#endif
