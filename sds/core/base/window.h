/* SPDX-License-Identifier: MIT */
/*
 * How much work a device may have in flight: its measured throughput times a target latency.
 *
 * The wide window keeps requests far from their deadline and costs no throughput. The tight window
 * trades some throughput for low latency. Both are in the cost units of queue.h.
 *
 * Pure. One thread.
 */
#ifndef ASHLAR_SDS_CORE_BASE_WINDOW_H
#define ASHLAR_SDS_CORE_BASE_WINDOW_H

#include <stdbool.h>
#include <stdint.h>

/* A window, and what the device has completed since it was last computed. */
struct sds_window_round {
	uint64_t size;
	uint64_t cost, busy_ns, requests;
};

struct sds_window {
	struct sds_window_round wide, tight;
	bool rotational;
	uint32_t guaranteeing; /* periods for which the tight window is shortened for a minimum */
	uint64_t wide_ns;      /* target latency */
	uint64_t unloaded_ns;  /* mean latency of requests that had the device to themselves */
	uint32_t tight_rounds;
};

#define SDS_WINDOW_REQUESTS 8U /* between calls of sds_window_adapt() */

void sds_window_adapt(struct sds_window *w);

/* A request of @cost has completed, after @busy_ns of device time since the previous one. */
static inline void sds_window_complete(struct sds_window *w, uint32_t cost, uint64_t busy_ns)
{
	w->tight.cost += cost;
	w->tight.busy_ns += busy_ns;
	if (++w->tight.requests % SDS_WINDOW_REQUESTS == 0)
		sds_window_adapt(w);
}

void sds_window_note_unloaded(struct sds_window *w, uint64_t latency_ns);
/* Whether a request of @cost fits into the tight window beside @in_flight. */
bool sds_window_fits_tight(const struct sds_window *w, uint64_t in_flight, uint32_t cost);

#endif
