// SPDX-License-Identifier: MIT
/*
 * Asynchronous events of devices, ports and queues. The reactors of a process share a device's
 * event descriptor, so whichever reads an event forwards it to those that it concerns.
 */
#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>

#include "common/base/clean.h"
#include "common/base/log.h"
#include "common/io/rdma/rdma_int.h"

struct adapter_events {
	struct ash_list link, inbox; /* under the lock */
	struct adapter *adapter;
	ev_io readable;
	ev_async forwarded;
};

/* The queue that @event points to may be gone. @user identifies the connection of a queue pair. */
struct forwarded_event {
	struct ash_list link;
	struct ibv_async_event event;
	union work_id user;
};

enum scope { SCOPE_NONE, SCOPE_QP, SCOPE_CQ, SCOPE_PORT, SCOPE_DEVICE };

static struct ash_list watchers = {&watchers, &watchers};
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

static enum scope scope_of(const struct ibv_async_event *event)
{
	switch (event->event_type) {
	case IBV_EVENT_COMM_EST:
	case IBV_EVENT_QP_FATAL:
	case IBV_EVENT_QP_REQ_ERR:
	case IBV_EVENT_QP_ACCESS_ERR:
		return SCOPE_QP;
	case IBV_EVENT_CQ_ERR:
		return SCOPE_CQ;
	case IBV_EVENT_PORT_ERR:
		return SCOPE_PORT;
	case IBV_EVENT_DEVICE_FATAL:
		return SCOPE_DEVICE;
	default:
		return SCOPE_NONE;
	}
}

/* ---------------------------------------------------------------- in the reactor concerned */

static void handle_qp_event(struct shared_cq *cq, const struct forwarded_event *f, const char *why)
{
	struct cq_user *user = cq->slot[f->user.slot];

	if (!user || user->work_id.serial != f->user.serial)
		return;
	/* Data has overtaken the handshake's last message. If that is lost, RDMA CM times out. */
	if (f->event.event_type == IBV_EVENT_COMM_EST) {
		(void)ash_rdma_lib.rdma_notify(user->id, IBV_EVENT_COMM_EST);
		return;
	}
	cq_poll(cq); /* a completion names the cause more precisely */
	user->fail(user, -EIO, why);
}

static void fail_port(struct shared_cq *cq, int port)
{
	for (unsigned i = 0; i < CQ_SLOTS; i++) {
		struct cq_user *user = cq->slot[i];

		if (user && user->id && user->id->port_num == port)
			user->fail(user, -ENETDOWN, "the adapter's port is down");
	}
}

static void handle(struct adapter *adapter, const struct forwarded_event *f)
{
	const char *why = ash_rdma_lib.ibv_event_type_str(f->event.event_type);
	enum scope scope = scope_of(&f->event);

	ash_list_each(it, &adapter->rdma->cqs) {
		struct shared_cq *cq = ash_container_of(it, struct shared_cq, link);

		if (cq->adapter != adapter)
			continue;
		if (scope == SCOPE_QP)
			handle_qp_event(cq, f, why);
		else if (scope == SCOPE_PORT)
			fail_port(cq, f->event.element.port_num);
		else if (scope == SCOPE_DEVICE || cq->cq == f->event.element.cq)
			cq_fail(cq, why);
	}
}

static void on_forwarded(struct ev_loop *loop, ev_async *async, int revents)
{
	struct adapter_events *events = ash_container_of(async, struct adapter_events, forwarded);
	struct ash_list batch, *link;

	ash_list_init(&batch);
	pthread_mutex_lock(&lock);
	while ((link = ash_list_pop(&events->inbox)))
		ash_list_push_back(&batch, link);
	pthread_mutex_unlock(&lock);
	ash_list_each_safe(it, &batch) {
		struct forwarded_event *f = ash_container_of(it, struct forwarded_event, link);

		handle(events->adapter, f);
		free(f);
	}
}

/* ---------------------------------------------------------------- in the reactor that reads */

/* Until @event is acknowledged, its queue pair cannot be destroyed, nor therefore its user. */
static void forward(const struct ibv_context *verbs, const struct ibv_async_event *event)
{
	const struct ibv_qp *qp = scope_of(event) == SCOPE_QP ? event->element.qp : NULL;

	pthread_mutex_lock(&lock);
	ash_list_each(it, &watchers) {
		struct adapter_events *to = ash_container_of(it, struct adapter_events, link);
		struct forwarded_event *f;

		if (to->adapter->verbs != verbs || (qp && qp->pd != to->adapter->pd))
			continue;
		f = ash_xcalloc(1, sizeof(*f));
		f->event = *event;
		if (qp)
			f->user = ((const struct cq_user *)qp->qp_context)->work_id;
		ash_list_push_back(&to->inbox, &f->link);
		ev_async_send(to->adapter->rdma->r->loop, &to->forwarded);
	}
	pthread_mutex_unlock(&lock);
}

static void log_event(struct ibv_context *verbs, const struct ibv_async_event *event)
{
	const char *name = ash_rdma_lib.ibv_get_device_name(verbs->device);
	enum scope scope = scope_of(event);

	if (event->event_type == IBV_EVENT_PORT_ACTIVE)
		ash_log(ASH_LOG_NOTICE, "event=rdma_port_up adapter=%s port=%d", name,
			event->element.port_num);
	else if (scope == SCOPE_PORT)
		ash_log(ASH_LOG_WARN, "event=rdma_port_down adapter=%s port=%d", name,
			event->element.port_num);
	else if (scope == SCOPE_CQ || scope == SCOPE_DEVICE)
		ash_log(ASH_LOG_WARN, "event=rdma_adapter_error adapter=%s why=\"%s\"", name,
			ash_rdma_lib.ibv_event_type_str(event->event_type));
}

/* Connections survive on a port that is already active again. */
static bool needs_action(struct ibv_context *verbs, const struct ibv_async_event *event)
{
	if (scope_of(event) != SCOPE_PORT)
		return scope_of(event) != SCOPE_NONE;
	return verbs_query_port(verbs, (uint8_t)event->element.port_num).state != IBV_PORT_ACTIVE;
}

static void on_readable(struct ev_loop *loop, ev_io *io, int revents)
{
	struct adapter_events *events = ash_container_of(io, struct adapter_events, readable);
	struct ibv_context *verbs = events->adapter->verbs;
	struct ibv_async_event event;

	if (ash_rdma_lib.ibv_get_async_event(verbs, &event)) {
		/* The descriptor of a removed device stays readable. */
		if (errno != EAGAIN && errno != EINTR)
			ev_io_stop(loop, io);
		return;
	}
	log_event(verbs, &event);
	if (needs_action(verbs, &event))
		forward(verbs, &event);
	ash_rdma_lib.ibv_ack_async_event(&event);
}

void adapter_events_start(struct adapter *adapter)
{
	struct ev_loop *loop = adapter->rdma->r->loop;
	struct adapter_events *events;

	if (adapter->events || fcntl(adapter->verbs->async_fd, F_SETFL, O_NONBLOCK))
		return;
	events = adapter->events = ash_xcalloc(1, sizeof(*events));
	events->adapter = adapter;
	ash_list_init(&events->inbox);
	ev_io_init(&events->readable, on_readable, adapter->verbs->async_fd, EV_READ);
	ev_async_init(&events->forwarded, on_forwarded);
	ev_io_start(loop, &events->readable);
	ev_async_start(loop, &events->forwarded);
	pthread_mutex_lock(&lock);
	ash_list_push_back(&watchers, &events->link);
	pthread_mutex_unlock(&lock);
}

void adapter_events_stop(struct adapter *adapter)
{
	struct adapter_events *events = adapter->events;

	if (!events)
		return;
	pthread_mutex_lock(&lock);
	ash_list_remove(&events->link);
	pthread_mutex_unlock(&lock);
	ev_io_stop(adapter->rdma->r->loop, &events->readable);
	ev_async_stop(adapter->rdma->r->loop, &events->forwarded);
	ash_list_each_safe(it, &events->inbox)
		free(ash_container_of(it, struct forwarded_event, link));
	free(events);
	adapter->events = NULL;
}
