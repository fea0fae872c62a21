// SPDX-License-Identifier: MIT
#include "sdc/nbd/batching.h"

#include <sched.h>

#define WINDOW_S 0.05
#define WINDOW_MIN_REQUESTS 300
#define MIN_OUTSTANDING 2
#define SMALL_BYTES (64U << 10)

/* Leaves a policy that the administrator has chosen. */
static void set_active(struct nbd_batching *batching, bool active)
{
	static const struct sched_param param;

	if (active != batching->active &&
	    sched_getscheduler(0) == (active ? SCHED_OTHER : SCHED_BATCH) &&
	    sched_setscheduler(0, active ? SCHED_BATCH : SCHED_OTHER, &param) == 0)
		batching->active = active;
}

static void on_window(struct ev_loop *loop, ev_timer *timer, int revents)
{
	struct nbd_batching *batching = timer->data;

	set_active(batching, batching->pipelined >= WINDOW_MIN_REQUESTS);
	if (!batching->pipelined)
		ev_timer_stop(loop, timer);
	batching->pipelined = 0;
}

void nbd_batching_init(struct nbd_batching *batching, struct ev_loop *loop)
{
	*batching = (struct nbd_batching){.loop = loop};
	ev_timer_init(&batching->window, on_window, 0., WINDOW_S);
	batching->window.data = batching;
}

void nbd_batching_done(struct nbd_batching *batching)
{
	ev_timer_stop(batching->loop, &batching->window);
	set_active(batching, false);
}

void nbd_batching_count(struct nbd_batching *batching, uint32_t outstanding, uint32_t bytes)
{
	if (outstanding < MIN_OUTSTANDING || bytes > SMALL_BYTES)
		return;
	batching->pipelined++;
	if (!ev_is_active(&batching->window))
		ev_timer_again(batching->loop, &batching->window);
}
