// SPDX-License-Identifier: MIT
/* Connection management through RDMA CM. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/clean.h"
#include "common/base/log.h"
#include "common/io/rdma/rdma_int.h"

#define BACKLOG 1024
/* Accepting registers memory: a burst of connections must not delay heartbeats. */
#define EVENTS_NS (5 * NS_PER_MS)
/* 7 means forever for RNR retries, and on rxe for transport retries too. */
#define RETRIES 6

/* Acknowledges first: destroying an id blocks while it has unacknowledged events. */
static void dispatch(struct rdma_cm_event *original)
{
	struct rdma_cm_event event = *original;
	struct rdma_conn_param *param = &event.param.conn;
	struct cm_handler *handler = event.id->context;
	uint8_t private_data[UINT8_MAX];

	if (param->private_data) {
		memcpy(private_data, param->private_data, param->private_data_len);
		param->private_data = private_data;
	}
	ash_rdma_lib.rdma_ack_cm_event(original);
	handler->on_event(handler, &event);
}

static void on_channel(struct ev_loop *loop, ev_io *io, int events)
{
	struct ash_rdma *rdma = ash_container_of(io, struct ash_rdma, channel_io);
	struct ash_port *port = &rdma->r->port;
	struct ash_real_time end = ash_real_add(ash_port_real_now(port), EVENTS_NS);
	struct rdma_cm_event *event;

	while (ash_real_before(ash_port_real_now(port), end) &&
	       ash_rdma_lib.rdma_get_cm_event(rdma->channel, &event) == 0)
		dispatch(event);
}

/* A child inherits librdmacm's device contexts, but not the doorbell mappings that they use. */
static bool library_inherited(void)
{
	static pid_t owner, warned;
	pid_t self = getpid(), first = 0;

	if (__atomic_compare_exchange_n(&owner, &first, self, false, __ATOMIC_RELAXED,
					__ATOMIC_RELAXED) ||
	    first == self)
		return false;
	if (__atomic_exchange_n(&warned, self, __ATOMIC_RELAXED) != self)
		ash_log(ASH_LOG_WARN,
			"event=rdma_unavailable why=\"forked after the parent used RDMA\"");
	return true;
}

static bool library_missing(void)
{
	static bool warned;
	const char *why = ash_rdma_load();

	if (why && !__atomic_exchange_n(&warned, true, __ATOMIC_RELAXED))
		ash_log(ASH_LOG_WARN,
			"event=rdma_unavailable why=\"%s\" note=\"install the RDMA libraries and "
			"restart; `ashlar host check` names the packages\"",
			why);
	return why;
}

static int open_channel(struct ash_rdma *rdma)
{
	if (rdma->channel)
		return 0;
	/* Spares hosts without RDMA the library's device scan on every attempt. */
	if (access(ASH_RDMA_CM_DEVICE, F_OK) || library_missing() || library_inherited())
		return -ENODEV;
	rdma->channel = ash_rdma_lib.rdma_create_event_channel();
	if (!rdma->channel)
		return verbs_error();
	(void)fcntl(rdma->channel->fd, F_SETFL, O_NONBLOCK);
	ev_io_init(&rdma->channel_io, on_channel, rdma->channel->fd, EV_READ);
	ev_io_start(rdma->r->loop, &rdma->channel_io);
	return 0;
}

/* *@id may be set even on failure, and is then the caller's to destroy. */
static int create_id(struct ash_rdma *rdma, const struct ash_endpoint *address,
		     struct cm_handler *handler, struct rdma_cm_id **id)
{
	/* RDMA CM maps loopback to an arbitrary adapter, where connecting then times out. */
	int err = ash_endpoint_is_loopback(address) ? -ENODEV : open_channel(rdma);

	if (err)
		return err;
	if (ash_rdma_lib.rdma_create_id(rdma->channel, id, handler, RDMA_PS_TCP))
		return verbs_error();
	return 0;
}

static struct rdma_conn_param conn_param(const struct qp *qp, struct ash_wire_rdma_offer *wire)
{
	ash_rdma_offer_encode(&qp->offer, wire);
	return (struct rdma_conn_param){.private_data = wire,
					.private_data_len = sizeof(*wire),
					.retry_count = RETRIES,
					.rnr_retry_count = RETRIES};
}

void cm_route_resolved(struct qp *qp)
{
	struct ash_wire_rdma_offer wire;
	struct rdma_conn_param param;

	if (qp_setup(qp, NULL))
		return;
	param = conn_param(qp, &wire);
	if (ash_rdma_lib.rdma_connect(qp->id, &param))
		qp_end(qp, verbs_error());
}

static void on_address_resolved(struct qp *qp)
{
	int err = route_lookup_start(qp);

	if (err)
		qp_end(qp, err);
}

static void set_up(struct qp *qp)
{
	const struct rdma_addr *addr = &qp->id->route.addr;

	qp->c.up = true;
	qp->c.same_host = ash_sock_same_host(&addr->src_storage, &addr->dst_storage);
}

static void on_established(struct qp *qp, const struct rdma_conn_param *param)
{
	struct ash_rdma_offer peer;
	const char *why;
	int err = ash_rdma_offer_decode(param->private_data, param->private_data_len, &peer, &why);

	if (!err)
		err = ash_rdma_flow_init(&qp->flow, &qp->offer, &peer, false, &why);
	if (err) {
		qp_fail(qp, err, why);
		return;
	}
	ash_timer_cancel(&qp->rdma->r->own, &qp->timer);
	set_up(qp);
	qp_mark_dirty(qp);
	if (qp->c.events->on_up)
		qp->c.events->on_up(&qp->c);
}

/* The peer's last messages may still be in the completion queue. */
static void on_disconnected(struct qp *qp)
{
	if (qp->c.up) {
		cq_poll(qp->user.cq);
		qp_rx_run(qp);
	}
	qp_end(qp, -ECONNRESET);
}

static void on_qp_event(struct cm_handler *handler, const struct rdma_cm_event *event)
{
	struct qp *qp = ash_container_of(handler, struct qp, handler);
	const struct rdma_conn_param *param = &event->param.conn;

	if (qp->ending)
		return;
	switch (event->event) {
	case RDMA_CM_EVENT_ADDR_RESOLVED:
		on_address_resolved(qp);
		break;
	case RDMA_CM_EVENT_ESTABLISHED:
		if (!qp->c.up)
			on_established(qp, param);
		break;
	case RDMA_CM_EVENT_REJECTED:
		qp_end(qp, ash_rdma_reject_errno(param->private_data, param->private_data_len));
		break;
	case RDMA_CM_EVENT_DISCONNECTED:
		on_disconnected(qp);
		break;
	case RDMA_CM_EVENT_DEVICE_REMOVAL:
		qp_end(qp, -ENODEV);
		break;
	case RDMA_CM_EVENT_ADDR_CHANGE:
		qp_end(qp, -ENETRESET);
		break;
	default:
		qp_end(qp, event->status < 0 ? event->status : -EHOSTUNREACH);
		break;
	}
}

struct ash_conn *ash_rdma_connect(struct ash_rdma *rdma, const struct ash_endpoint *to,
				  const struct ash_endpoint *from,
				  const struct ash_conn_events *events, void *owner)
{
	struct ash_port *port = &rdma->r->port;
	struct sockaddr_storage source, target;
	struct qp *qp = qp_new(rdma);
	int err;

	qp->c.events = events;
	qp->c.owner = owner;
	qp->peer = *to;
	qp->handler.on_event = on_qp_event;
	ash_timer_set(&rdma->r->own, &qp->timer, port->now_ns(port) + CONNECT_MS * NS_PER_MS);
	ash_sock_address(to, &target);
	if (from && ash_sock_check_local(from))
		from = NULL;
	if (from) {
		struct ash_endpoint any_port = *from;

		any_port.port = 0;
		ash_sock_address(&any_port, &source);
	}
	err = create_id(rdma, to, &qp->handler, &qp->id);
	if (!err && rdma->traffic_class &&
	    ash_rdma_lib.rdma_set_option(qp->id, RDMA_OPTION_ID, RDMA_OPTION_ID_TOS,
					 &rdma->traffic_class, 1))
		err = verbs_error();
	if (!err && ash_rdma_lib.rdma_resolve_addr(qp->id, from ? (struct sockaddr *)&source : NULL,
						   (struct sockaddr *)&target, CONNECT_MS))
		err = verbs_error();
	if (err)
		qp_end(qp, err);
	return &qp->c;
}

/* Return: 0, or the reason to reject the request. */
static int accept_request(struct qp *qp, const struct rdma_conn_param *request)
{
	struct ash_wire_rdma_offer wire;
	struct rdma_conn_param param;
	struct ash_rdma_offer peer;
	const char *why = "peer asks for keys but allows no RDMA READ";
	int err = ash_rdma_offer_decode(request->private_data, request->private_data_len, &peer,
					&why);

	/* The event states the depths from the receiver's point of view. */
	if (!err && peer.keys && !request->initiator_depth)
		err = -EBADMSG;
	if (!err && qp_setup(qp, &peer))
		return ASH_RDMA_REJECT_RESOURCES;
	if (!err)
		err = ash_rdma_flow_init(&qp->flow, &qp->offer, &peer, true, &why);
	if (err) {
		qp_fail(qp, err, why);
		return err == -EBADMSG ? ASH_RDMA_REJECT_MALFORMED : ASH_RDMA_REJECT_VERSION;
	}
	param = conn_param(qp, &wire);
	param.initiator_depth = (uint8_t)MIN(request->initiator_depth, qp->adapter->max_reads);
	if (ash_rdma_lib.rdma_accept(qp->id, &param)) {
		qp_fail(qp, verbs_error(), "cannot accept the connection");
		return ASH_RDMA_REJECT_RESOURCES;
	}
	return 0;
}

static void on_request(struct ash_rdma *rdma, const struct rdma_cm_event *event)
{
	struct ash_net *net = rdma->r->port.net;
	struct qp *qp = qp_new(rdma);
	struct ash_wire_rdma_reject reject;
	int reason;

	qp->id = event->id;
	qp->id->context = &qp->handler;
	qp->handler.on_event = on_qp_event;
	ash_sock_endpoint(&qp->id->route.addr.dst_storage, &qp->peer);
	reason = accept_request(qp, &event->param.conn);
	if (reason) {
		ash_rdma_reject_encode((enum ash_rdma_reject_reason)reason, &reject);
		(void)ash_rdma_lib.rdma_reject(qp->id, &reject, sizeof(reject));
		return;
	}
	/* The first message can arrive before the ESTABLISHED event. */
	set_up(qp);
	if (net->on_accept)
		net->on_accept(net, &qp->c);
	if (!qp->c.events)
		qp_end(qp, 0);
}

/* The request sets the class of both directions. On InfiniBand, the subnet manager chooses it. */
bool cm_check_class(struct ash_rdma *rdma, const struct rdma_cm_id *id)
{
	const struct ibv_sa_path_rec *path = id->route.num_paths ? id->route.path_rec : NULL;
	struct ash_endpoint peer;
	uint8_t key[sizeof(peer.ip)];
	char text[64];

	if (!rdma->traffic_class || !path || path->traffic_class >> 2 == rdma->traffic_class >> 2)
		return false;
	ash_sock_endpoint(&id->route.addr.dst_storage, &peer);
	memcpy(key, peer.ip, sizeof(key));
	key[0] = path->traffic_class;
	if (!ash_log_limit_pass(&rdma->class_warnings, key, rdma->r->port.turn_ns) ||
	    verbs_query_port(id->verbs, id->port_num).link_layer != IBV_LINK_LAYER_ETHERNET)
		return false;
	ash_log(ASH_LOG_WARN,
		"event=rdma_class_differs peer=%s class=%u expected=%u note=\"the connection uses "
		"the peer's class; an NVMe host needs --tos, and a client an upgrade or the removal "
		"of its own setting\"",
		ash_endpoint_text(&peer, text, sizeof(text)), path->traffic_class,
		rdma->traffic_class);
	return true;
}

static void listener_close(struct cm_listener *listener)
{
	if (listener->id)
		ash_rdma_lib.rdma_destroy_id(listener->id);
	if (listener->adapter)
		adapter_put(listener->adapter);
	listener->id = NULL;
	listener->adapter = NULL;
}

static void listener_try(struct cm_listener *listener);

static void on_listener_event(struct cm_handler *handler, const struct rdma_cm_event *event)
{
	struct cm_listener *listener = ash_container_of(handler, struct cm_listener, handler);

	if (event->event == RDMA_CM_EVENT_CONNECT_REQUEST) {
		cm_check_class(listener->rdma, event->id);
		if (listener->service)
			service_on_request(listener->rdma, listener->service, event);
		else
			on_request(listener->rdma, event);
		return;
	}
	listener_close(listener);
	/* After a bond failover every peer reconnects at once. Otherwise the sweep retries. */
	if (event->event == RDMA_CM_EVENT_ADDR_CHANGE)
		listener_try(listener);
}

static int listener_open(struct cm_listener *listener)
{
	struct sockaddr_storage addr;
	int err = create_id(listener->rdma, &listener->at, &listener->handler, &listener->id);
	int on = 1;

	if (err)
		return err;
	ash_sock_address(&listener->at, &addr);
	if (ash_rdma_lib.rdma_set_option(listener->id, RDMA_OPTION_ID, RDMA_OPTION_ID_REUSEADDR,
					 &on, sizeof(on)) ||
	    ash_rdma_lib.rdma_bind_addr(listener->id, (struct sockaddr *)&addr))
		return verbs_error();
	if (listener->id->verbs)
		err = adapter_get(listener->rdma, listener->id, &listener->adapter);
	if (listener->adapter && !listener->service)
		adapter_register_slabs(listener->adapter);
	if (!err && ash_rdma_lib.rdma_listen(listener->id, BACKLOG))
		err = verbs_error();
	return err;
}

static const char *listener_problem(int err)
{
	if (err == -ENODEV || err == -EADDRNOTAVAIL)
		return ASH_RDMA_NO_ADAPTER;
	return strerror(-err);
}

static void listener_try(struct cm_listener *listener)
{
	int err = listener_open(listener);
	bool expected =
		err == -ENODEV && !listener->service && listener->rdma->opts.mode == ASH_MODE_AUTO;
	char at[64];

	ash_endpoint_text(&listener->at, at, sizeof(at));
	if (!err)
		ash_log(ASH_LOG_NOTICE, "event=rdma_listening address=%s", at);
	else if (err != listener->error)
		ash_log(expected ? ASH_LOG_NOTICE : ASH_LOG_WARN,
			"event=rdma_not_listening address=%s why=\"%s\"", at,
			listener_problem(err));
	if (err)
		listener_close(listener);
	listener->error = err;
}

static struct cm_listener *listener_new(struct ash_rdma *rdma, const struct ash_endpoint *at,
					struct ash_rdma_service *service)
{
	struct cm_listener *listener = ash_xcalloc(1, sizeof(*listener));

	listener->service = service;
	listener->rdma = rdma;
	listener->at = *at;
	listener->handler.on_event = on_listener_event;
	ash_list_push_back(&rdma->listeners, &listener->link);
	listener_try(listener);
	ash_rdma_start_sweep(rdma);
	return listener;
}

static void listener_free(struct cm_listener *listener)
{
	if (listener->service)
		listener->service->listener = NULL;
	listener_close(listener);
	ash_list_remove(&listener->link);
	free(listener);
}

void ash_rdma_listen(struct ash_rdma *rdma, const struct ash_endpoint *at)
{
	if (rdma->opts.mode != ASH_MODE_TCP)
		listener_new(rdma, at, NULL);
}

void ash_rdma_service_start(struct ash_rdma *rdma, struct ash_rdma_service *service,
			    const struct ash_endpoint *at)
{
	service->listener = listener_new(rdma, at, service);
}

const char *ash_rdma_service_problem(const struct ash_rdma_service *service)
{
	const struct cm_listener *listener = service->listener;

	/* Without an error, its adapter has just been removed. */
	return listener->id ? NULL : listener_problem(listener->error ? listener->error : -ENODEV);
}

void ash_rdma_service_stop(struct ash_rdma_service *service)
{
	if (service->listener)
		listener_free(service->listener);
}

void ash_rdma_unlisten(struct ash_rdma *rdma, const struct ash_endpoint *at)
{
	ash_list_each_safe(it, &rdma->listeners) {
		struct cm_listener *listener = ash_container_of(it, struct cm_listener, link);

		if (at && (listener->service || listener->at.port != at->port ||
			   memcmp(listener->at.ip, at->ip, sizeof(at->ip)) != 0))
			continue;
		listener_free(listener);
	}
}

static bool adapter_has_address(struct ash_rdma *rdma, const struct ash_endpoint *at)
{
	struct ash_endpoint any_port = *at;
	struct adapter *adapter = NULL;
	struct sockaddr_storage addr;
	struct rdma_cm_id *id = NULL;

	any_port.port = 0;
	ash_sock_address(&any_port, &addr);
	if (!create_id(rdma, at, NULL, &id) &&
	    !ash_rdma_lib.rdma_bind_addr(id, (struct sockaddr *)&addr) &&
	    !adapter_get(rdma, id, &adapter))
		adapter_put(adapter);
	if (id)
		ash_rdma_lib.rdma_destroy_id(id);
	return adapter;
}

bool ash_rdma_accepts(struct ash_rdma *rdma, const struct ash_endpoint *at)
{
	ash_list_each(it, &rdma->listeners) {
		struct cm_listener *listener = ash_container_of(it, struct cm_listener, link);

		if (!listener->id || listener->service || listener->at.port != at->port)
			continue;
		if (memcmp(listener->at.ip, at->ip, sizeof(at->ip)) == 0 ||
		    (!listener->adapter && adapter_has_address(rdma, at)))
			return true;
	}
	return false;
}

/* The kernel sends no event when an address moves to another adapter or port. */
static bool has_moved(const struct cm_listener *listener)
{
	struct ash_endpoint any_port = listener->at;
	struct sockaddr_storage addr;
	struct rdma_cm_id *id = NULL;
	bool moved;

	any_port.port = 0;
	ash_sock_address(&any_port, &addr);
	moved = !create_id(listener->rdma, &any_port, NULL, &id) &&
		!ash_rdma_lib.rdma_bind_addr(id, (struct sockaddr *)&addr) && id->verbs &&
		(id->verbs != listener->id->verbs || id->port_num != listener->id->port_num);
	if (id)
		ash_rdma_lib.rdma_destroy_id(id);
	return moved;
}

void cm_retry_listeners(struct ash_rdma *rdma)
{
	ash_list_each(it, &rdma->listeners) {
		struct cm_listener *listener = ash_container_of(it, struct cm_listener, link);

		if (listener->id && listener->adapter && has_moved(listener))
			listener_close(listener);
		if (!listener->id)
			listener_try(listener);
	}
}
