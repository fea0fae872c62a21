// SPDX-License-Identifier: MIT
#include "sds/core/base/window.h"

#include <sys/param.h>

#define FLASH_QUEUEING_NS 1000000ULL
#define ROTATIONAL_LATENCY_NS 10000000ULL /* matters for cached and virtual disks only */
#define ROUND_REQUESTS_MAX 512U
#define ROUNDS_PER_PROBE 16U

static uint64_t tight_ns(const struct sds_window *w)
{
	if (w->rotational)
		return ROTATIONAL_LATENCY_NS;
	return w->unloaded_ns +
	       MAX(FLASH_QUEUEING_NS / (w->guaranteeing ? 2 : 1), w->unloaded_ns / 2);
}

static bool is_over(const struct sds_window_round *r, uint64_t target_ns)
{
	return r->requests >= SDS_WINDOW_REQUESTS &&
	       (r->cost >= 2 * r->size || r->busy_ns >= 2 * target_ns ||
		r->requests >= ROUND_REQUESTS_MAX);
}

static void resize(struct sds_window_round *r, uint64_t target_ns)
{
	*r = (struct sds_window_round){.size = r->cost * target_ns / MAX(r->busy_ns, 1)};
}

void sds_window_adapt(struct sds_window *w)
{
	if (!is_over(&w->tight, tight_ns(w)))
		return;
	w->wide.cost += w->tight.cost;
	w->wide.busy_ns += w->tight.busy_ns;
	w->wide.requests += w->tight.requests;
	w->tight_rounds++;
	resize(&w->tight, tight_ns(w));
	if (is_over(&w->wide, w->wide_ns))
		resize(&w->wide, w->wide_ns);
}

void sds_window_note_unloaded(struct sds_window *w, uint64_t latency_ns)
{
	/* One stall must not open the window for seconds. */
	latency_ns = MIN(latency_ns, 4 * w->unloaded_ns + FLASH_QUEUEING_NS);
	w->unloaded_ns = (7 * w->unloaded_ns + latency_ns) / 8;
}

/* Some rounds admit one request more, which shows whether the device serves it in parallel. */
bool sds_window_fits_tight(const struct sds_window *w, uint64_t in_flight, uint32_t cost)
{
	return in_flight + (w->tight_rounds % ROUNDS_PER_PROBE ? cost : 0) <= w->tight.size;
}
