// SPDX-License-Identifier: MIT
#include "sdr/shell/mdm.h"

#include <ev.h>
#include <pthread.h>
#include <semaphore.h>

#include "common/base/clean.h"
#include "common/base/list.h"
#include "sdr/core/offer.h"

#define TRUST_POLL_S 2.0
#define TRUST_TIMEOUT_MS 2000

struct sdr_mdm {
	struct ev_loop *loop;
	struct ash_mgmt *mgmt;
	ev_async wake;
	ev_timer trust_poll;
	pthread_t thread;
	pthread_mutex_t lock;
	struct ash_list queue;
	bool stopping;
};

struct call {
	struct ash_list node;
	struct sdr_mdm *mdm;
	const Pb__Request *request;
	uint32_t timeout_ms;
	Pb__Reply *reply;
	struct ash_error refusal;
	sem_t done;
};

static void on_reply(void *arg, int result, const Pb__Reply *reply)
{
	struct call *call = arg;

	call->reply = ash_pb_clone(result ? NULL : reply);
	call->refusal = ash_mgmt_refusal(call->mdm->mgmt);
	sem_post(&call->done);
}

static void on_wake(struct ev_loop *loop, ev_async *watcher, int events)
{
	struct sdr_mdm *mdm = ash_container_of(watcher, struct sdr_mdm, wake);
	struct ash_ctl *ctl = ash_mgmt_ctl(mdm->mgmt);
	struct ash_list *node;

	pthread_mutex_lock(&mdm->lock);
	while ((node = ash_list_pop(&mdm->queue))) {
		struct call *call = ash_container_of(node, struct call, node);

		ctl->ops->call(ctl, call->request, call->timeout_ms, on_reply, call);
	}
	if (mdm->stopping)
		ev_break(loop, EVBREAK_ALL);
	pthread_mutex_unlock(&mdm->lock);
}

static void ignore_reply(void *arg, int result, const Pb__Reply *reply)
{
}

/* This connection gets no maps, so only a query tells it to enrol or to follow a CA rotation. */
static void on_trust_poll(struct ev_loop *loop, ev_timer *timer, int events)
{
	struct ash_ctl *ctl =
		ash_mgmt_ctl(ash_container_of(timer, struct sdr_mdm, trust_poll)->mgmt);
	Pb__Request request = PB__REQUEST__INIT;
	Pb__Query query = PB__QUERY__INIT;

	query.what = (char *)"system";
	request.r_case = PB__REQUEST__R_QUERY;
	request.query = &query;
	ctl->ops->call(ctl, &request, TRUST_TIMEOUT_MS, ignore_reply, NULL);
}

static void on_session(void *owner, bool up)
{
}

static void *run(void *loop)
{
	ev_run(loop, 0);
	return NULL;
}

static void mdm_free(struct sdr_mdm *mdm)
{
	if (mdm->mgmt)
		ash_mgmt_free(mdm->mgmt);
	if (mdm->loop)
		ev_loop_destroy(mdm->loop);
	free(mdm);
}

struct sdr_mdm *sdr_mdm_start(const struct ash_mgmt_opts *opts, struct ash_error *ret_err)
{
	static const struct ash_ctl_events events = {.on_session = on_session};
	struct sdr_mdm *mdm = ash_xcalloc(1, sizeof(*mdm));
	struct ash_error err = ash_error_make(ASH_E_INTERNAL, "cannot create an event loop");

	mdm->loop = ev_loop_new(EVFLAG_NOSIGMASK);
	mdm->mgmt = mdm->loop ? ash_mgmt_new(mdm->loop, opts, &err) : NULL;
	if (mdm->mgmt) {
		ash_mgmt_ctl(mdm->mgmt)->events = &events;
		pthread_mutex_init(&mdm->lock, NULL);
		ash_list_init(&mdm->queue);
		ev_async_init(&mdm->wake, on_wake);
		ev_async_start(mdm->loop, &mdm->wake);
		ev_timer_init(&mdm->trust_poll, on_trust_poll, TRUST_POLL_S, TRUST_POLL_S);
		ev_timer_start(mdm->loop, &mdm->trust_poll);
		if (!pthread_create(&mdm->thread, NULL, run, mdm->loop))
			return mdm;
		err = ash_error_make(ASH_E_INTERNAL, "cannot start a thread");
	}
	mdm_free(mdm);
	*ret_err = err;
	return NULL;
}

void sdr_mdm_stop(struct sdr_mdm *mdm)
{
	pthread_mutex_lock(&mdm->lock);
	mdm->stopping = true;
	ev_async_send(mdm->loop, &mdm->wake);
	pthread_mutex_unlock(&mdm->lock);
	pthread_join(mdm->thread, NULL);
	mdm_free(mdm);
}

Pb__Reply *sdr_mdm_call(struct sdr_mdm *mdm, const Pb__Request *request, uint32_t timeout_ms,
			struct ash_error *ret_err)
{
	struct call call = {.mdm = mdm, .request = request, .timeout_ms = timeout_ms};

	sem_init(&call.done, 0, 0);
	pthread_mutex_lock(&mdm->lock);
	ash_list_push_back(&mdm->queue, &call.node);
	ev_async_send(mdm->loop, &mdm->wake);
	pthread_mutex_unlock(&mdm->lock);
	while (sem_wait(&call.done))
		continue;
	sem_destroy(&call.done);
	*ret_err = call.refusal;
	if (!call.reply && !ash_failed(ret_err))
		*ret_err = ash_error_make(ASH_E_UNREACHABLE, "the MDM leader does not answer");
	if (!call.reply)
		return NULL;
	*ret_err = call.reply->error ? ash_error_make(call.reply->error->code, "%s",
						      call.reply->error->message)
				     : ash_error_ok();
	if (!ash_failed(ret_err))
		return call.reply;
	ash_pb_free(call.reply);
	return NULL;
}
