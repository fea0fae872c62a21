// SPDX-License-Identifier: MIT
/* libuv's loop inside a libev loop. */
#include <poll.h>
#include <string.h>

#include "mdm/shell/raft/raft_int.h"

#define TUNE_NS 100000000ull
#define BREATH_NS 30000000ull /* a leader's heartbeats are due every 100 ms */
#define ANSWER_MS 2	      /* in which the others mostly answer them */

#ifdef __SANITIZE_THREAD__
/* libraft closes an eventfd and only then takes it out of libuv's epoll set. A thread may have
 * opened a file under the same number meanwhile; files are never in that set, so nothing is lost.
 * Here, for whatever has this log in it, however it is started. */
const char *__tsan_default_suppressions(void);
const char *__tsan_default_suppressions(void)
{
	return "race_top:epoll_ctl\n";
}
#endif

static void run_uv(struct mdm_raft *r)
{
	if (r->in_uv)
		return;
	r->in_uv = true;
	uv_run(&r->uv, UV_RUN_NOWAIT);
	/* What a TLS link has decrypted reaches libraft one turn later. */
	if (r->links_copied)
		uv_run(&r->uv, UV_RUN_NOWAIT);
	r->links_copied = false;
	r->in_uv = false;
	r->turned_ns = uv_hrtime();
}

/* Heartbeats go out in the first turn. Their answers have to be in before libuv looks at its timers
 * again, or the leader thinks that it has lost the others: timers come first in each turn. */
void mdm_raft_breathe(struct mdm_raft *r)
{
	struct pollfd answers = {.fd = uv_backend_fd(&r->uv), .events = POLLIN};

	if (r->in_uv || uv_hrtime() - r->turned_ns < BREATH_NS)
		return;
	raft_turn(r);
	run_uv(r);
	poll(&answers, 1, ANSWER_MS);
	run_uv(r);
	raft_turn(r);
}

static void on_fd(struct ev_loop *loop, ev_io *w, int revents)
{
}

static void on_timer(struct ev_loop *loop, ev_timer *w, int revents)
{
}

/* First run what is due, then ask how long libuv may sleep: the other way round it would sleep over
 * what the run has made ready. */
static void on_prepare(struct ev_loop *loop, ev_prepare *w, int revents)
{
	struct mdm_raft *r = w->data;
	int ms;

	raft_turn(r);
	run_uv(r);
	raft_turn(r);
	ms = ash_list_empty(&r->queue) ? uv_backend_timeout(&r->uv) : 0;
	ev_timer_stop(loop, &r->timer);
	if (ms >= 0) {
		ev_now_update(loop);
		ev_timer_set(&r->timer, ms / 1000., 0.);
		ev_timer_start(loop, &r->timer);
	}
}

static void on_check(struct ev_loop *loop, ev_check *w, int revents)
{
	struct mdm_raft *r = w->data;

	run_uv(r);
	raft_turn(r);
	/* Its heartbeats turn the loop often enough. */
	if (r->turned_ns >= r->tune_ns) {
		r->tune_ns = r->turned_ns + TUNE_NS;
		raft_transport_tick(r);
	}
}

void raft_loop_soon(struct mdm_raft *r)
{
	if (r->in_uv || ev_is_active(&r->timer))
		ev_timer_stop(r->loop, &r->timer);
	ev_timer_set(&r->timer, 0., 0.);
	ev_timer_start(r->loop, &r->timer);
}

int raft_loop_start(struct mdm_raft *r)
{
	int err = uv_loop_init(&r->uv);

	if (err)
		return err;
	ev_io_init(&r->fd, on_fd, uv_backend_fd(&r->uv), EV_READ);
	ev_timer_init(&r->timer, on_timer, 0., 0.);
	ev_prepare_init(&r->prepare, on_prepare);
	ev_check_init(&r->check, on_check);
	r->prepare.data = r->check.data = r;
	ev_io_start(r->loop, &r->fd);
	ev_prepare_start(r->loop, &r->prepare);
	ev_check_start(r->loop, &r->check);
	return 0;
}

void raft_loop_stop(struct mdm_raft *r)
{
	ev_io_stop(r->loop, &r->fd);
	ev_prepare_stop(r->loop, &r->prepare);
	ev_check_stop(r->loop, &r->check);
	ev_timer_stop(r->loop, &r->timer);
}
