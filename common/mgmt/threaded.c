// SPDX-License-Identifier: MIT
#include "common/mgmt/threaded.h"

#include <errno.h>
#include <ev.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>

#include "common/base/clean.h"
#include "common/base/list.h"
#include "common/base/pb.h"
#include "common/mgmt/mgmt_int.h"
#include "proto/mgmt/ashlar.pb-c.h"

struct ash_mgmt_thread {
	struct ash_mgmt_opts opts;
	struct ash_mgmt_trust_poll poll;
	struct ev_loop *loop;
	struct ash_mgmt *mgmt;
	ev_async wake, stop;
	ev_timer poll_timer;
	pthread_t thread;
	pthread_mutex_t lock; /* guards the queue */
	struct ash_list queue;
	atomic_uint session;
};

struct call {
	struct ash_list node;
	struct ash_mgmt_thread *t;
	const Pb__Request *req;
	uint32_t timeout_ms;
	struct ash_mgmt_outcome outcome;
	sem_t done;
};

static void on_reply(void *arg, int result, const Pb__Reply *reply)
{
	struct call *call = arg;
	struct ash_mgmt_outcome *o = &call->outcome;

	o->result = result;
	if (result) {
		o->err = ash_mgmt_refusal(call->t->mgmt);
		if (!ash_failed(&o->err))
			o->err =
				ash_error_make(ASH_E_UNREACHABLE, "the MDM leader does not answer");
	} else if (reply->error && reply->error->code) {
		o->err = ash_error_for(reply->error->field, reply->error->code, "%s",
				       reply->error->message);
		o->err.cause = mgmt_cause_of(reply->error);
	} else {
		o->reply = ash_pb_clone(reply);
	}
	sem_post(&call->done);
}

static void on_wake(struct ev_loop *loop, ev_async *watcher, int events)
{
	struct ash_mgmt_thread *t = ash_container_of(watcher, struct ash_mgmt_thread, wake);
	struct ash_ctl *ctl = ash_mgmt_ctl(t->mgmt);
	struct ash_list *node;

	pthread_mutex_lock(&t->lock);
	while ((node = ash_list_pop(&t->queue))) {
		struct call *call = ash_container_of(node, struct call, node);

		if (ash_mgmt_is_draining(t->mgmt))
			on_reply(call, -EBUSY, NULL);
		else
			ctl->ops->call(ctl, call->req, call->timeout_ms, on_reply, call);
	}
	pthread_mutex_unlock(&t->lock);
}

static void ignore_reply(void *arg, int result, const Pb__Reply *reply)
{
}

static void on_trust_poll(struct ev_loop *loop, ev_timer *timer, int events)
{
	struct ash_mgmt_thread *t = ash_container_of(timer, struct ash_mgmt_thread, poll_timer);
	struct ash_ctl *ctl = ash_mgmt_ctl(t->mgmt);
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Query query = PB__QUERY__INIT;

	if (!t->poll.anonymous && !ash_mgmt_has_credentials(t->mgmt))
		return;
	query.what = (char *)t->poll.query;
	req.r_case = PB__REQUEST__R_QUERY;
	req.query = &query;
	ctl->ops->call(ctl, &req, t->poll.timeout_ms, ignore_reply, NULL);
}

static void on_stop(struct ev_loop *loop, ev_async *watcher, int events)
{
	ev_break(loop, EVBREAK_ALL);
}

static void on_session(void *owner, bool up)
{
	((struct ash_mgmt_thread *)owner)->session++;
}

static void *run(void *loop)
{
	ev_run(loop, 0);
	return NULL;
}

static void watch(struct ash_mgmt_thread *t)
{
	static const struct ash_ctl_events events = {.on_session = on_session};
	ev_tstamp interval_s = t->poll.interval_ms / 1000.;

	ash_mgmt_ctl(t->mgmt)->events = &events;
	ash_mgmt_ctl(t->mgmt)->owner = t;
	ev_async_init(&t->wake, on_wake);
	ev_async_init(&t->stop, on_stop);
	ev_timer_init(&t->poll_timer, on_trust_poll, interval_s, interval_s);
	ev_async_start(t->loop, &t->wake);
	ev_async_start(t->loop, &t->stop);
	if (t->poll.query)
		ev_timer_start(t->loop, &t->poll_timer);
}

static void destroy(struct ash_mgmt_thread *t)
{
	if (t->mgmt)
		ash_mgmt_free(t->mgmt);
	if (t->loop)
		ev_loop_destroy(t->loop);
	pthread_mutex_destroy(&t->lock);
	free(t);
}

struct ash_mgmt_thread *ash_mgmt_thread_start(const struct ash_mgmt_opts *opts,
					      const struct ash_mgmt_trust_poll *poll,
					      struct ash_error *ret_err)
{
	struct ash_mgmt_thread *t = ash_xcalloc(1, sizeof(*t));
	struct ash_error err =
		ash_error_make(ASH_E_INTERNAL, "cannot start the MDM connection thread");

	t->opts = *opts;
	if (poll)
		t->poll = *poll;
	pthread_mutex_init(&t->lock, NULL);
	ash_list_init(&t->queue);
	t->loop = ev_loop_new(EVFLAG_NOSIGMASK);
	t->mgmt = t->loop ? ash_mgmt_new(t->loop, opts, &err) : NULL;
	if (t->mgmt) {
		watch(t);
		if (!pthread_create(&t->thread, NULL, run, t->loop))
			return t;
	}
	destroy(t);
	*ret_err = err;
	return NULL;
}

void ash_mgmt_thread_stop(struct ash_mgmt_thread *t)
{
	ev_async_send(t->loop, &t->stop);
	pthread_join(t->thread, NULL);
	destroy(t);
}

struct ash_mgmt_outcome ash_mgmt_thread_call(struct ash_mgmt_thread *t, const Pb__Request *req,
					     uint32_t timeout_ms)
{
	struct call call = {.t = t, .req = req, .timeout_ms = timeout_ms};
	struct ash_mgmt_outcome *o = &call.outcome;

	sem_init(&call.done, 0, 0);
	pthread_mutex_lock(&t->lock);
	ash_list_push_back(&t->queue, &call.node);
	pthread_mutex_unlock(&t->lock);
	ev_async_send(t->loop, &t->wake);
	while (sem_wait(&call.done))
		continue;
	sem_destroy(&call.done);
	if (o->result == -EBUSY) {
		Pb__Request copy = *req;

		o->err = ash_error_ok();
		o->reply = ash_mgmt_call_sync(&t->opts, &copy, false, timeout_ms, &o->err);
	}
	return *o;
}

unsigned ash_mgmt_thread_session(struct ash_mgmt_thread *t)
{
	return t->session;
}
