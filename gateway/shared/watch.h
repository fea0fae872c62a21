/* SPDX-License-Identifier: MIT */
/*
 * A thread that follows the cluster while nobody asks: it feeds the recorder, remembers the last
 * state, and asks each MDM while none leads. Thread-safe.
 */
#ifndef ASHLAR_GATEWAY_SHARED_WATCH_H
#define ASHLAR_GATEWAY_SHARED_WATCH_H

#include "gateway/console_api/map_text.h"
#include "gateway/console_api/recorder.h"

struct gw_watch;

/* What is known while no MDM leads. The caller releases all three. */
struct gw_last_state {
	struct gw_map_text *map;
	Pb__Reply *status; /* the last from a leader, else a follower's */
	json_t *outage;	   /* its duration, and what each MDM answers */
};

/* NULL if the thread cannot start. @cache and @state_dir must outlive the result. */
struct gw_watch *gw_watch_start(struct gw_cache *cache, const char *state_dir);
void gw_watch_stop(struct gw_watch *w);
struct gw_recorder *gw_watch_recorder(struct gw_watch *w);

/* True while no MDM leads. Then @ret_follower is the address of one that answers, or empty. */
bool gw_watch_is_leaderless(struct gw_watch *w, char ret_follower[GW_ADDRESS_BYTES]);
/* False if no MDM has ever answered. */
bool gw_watch_last_state(struct gw_watch *w, struct gw_last_state *ret_state);
/* The leader's map, at least as new as @view. The caller releases it. */
struct gw_map_text *gw_watch_map(struct gw_watch *w, const struct gw_view *view,
				 struct ash_error *ret_err);

#endif
