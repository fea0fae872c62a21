// SPDX-License-Identifier: MIT
/* Controllers: their queues, events and keep-alive. */
#include <stdlib.h>

#include "common/base/clean.h"
#include "common/base/log.h"
#include "sdt/core/nvme/nvme_int.h"

/* A controller ID is the node's index and a number that keeps it below the reserved 0xfff0. */
#define ID_NODE_SHIFT 10
#define IDS_PER_NODE 1008u
#define IDLE_DISCOVERY_MS 120000u
#define NAMESPACE_START_MS 200u

/* ------------------------------------------------------------ events */

void nvme_events_deliver(struct nvme_controller *ctrl)
{
	/* The result holds the log page, the event's information and its type. */
	static const struct {
		uint32_t enabled_by, result;
	} events[NVME_EVENTS] = {
		[NVME_EVENT_ANA] = {NVME_NOTICE_ANA, NVME_LOG_ANA << 16 | 0x0302},
		[NVME_EVENT_NAMESPACE] = {NVME_NOTICE_NAMESPACE,
					  NVME_LOG_CHANGED_NAMESPACES << 16 | 0x0002},
		[NVME_EVENT_DISCOVERY] = {NVME_NOTICE_DISCOVERY, NVME_LOG_DISCOVERY << 16 | 0xf002},
		[NVME_EVENT_RESERVATION] = {0, NVME_LOG_RESERVATIONS << 16 | 0x0006},
	};

	for (unsigned e = 0; e < NVME_EVENTS && ctrl->event_request_count; e++) {
		struct nvme_request *req;

		if (!(ctrl->events_pending & ~ctrl->events_masked & 1u << e) ||
		    (events[e].enabled_by & ~ctrl->notices_enabled))
			continue;
		ctrl->events_pending &= ~(1u << e);
		ctrl->events_masked |= 1u << e;
		req = ctrl->event_requests[--ctrl->event_request_count];
		req->result = events[e].result;
		nvme_respond(req, NVME_OK);
	}
}

/* It stays pending while disabled: hosts enable events only after their first look at the logs. */
void nvme_event_raise(struct nvme_controller *ctrl, enum nvme_event event)
{
	ctrl->events_pending |= 1u << event;
	nvme_events_deliver(ctrl);
}

void nvme_event_clear(struct nvme_controller *ctrl, enum nvme_event event)
{
	ctrl->events_pending &= ~(1u << event);
	ctrl->events_masked &= ~(1u << event);
}

/* Follows the view. */
static void refresh(struct nvme_controller *ctrl)
{
	uint64_t hash;

	if (ctrl->target) {
		nvme_namespaces_update(ctrl);
		return;
	}
	hash = nvme_discovery_hash(&ctrl->admin->conn);
	if (hash != ctrl->discovery_hash && ctrl->change_count++)
		nvme_event_raise(ctrl, NVME_EVENT_DISCOVERY);
	ctrl->discovery_hash = hash;
}

/* ------------------------------------------------------------ lifecycle */

struct nvme_controller *nvme_controller_find(const struct sdt_target *target, uint16_t id)
{
	ash_list_each(l, &target->conns) {
		struct sdt_conn *conn = ash_container_of(l, struct sdt_conn, target_link);
		struct nvme_controller *ctrl;

		if (conn->protocol != &sdt_nvme || conn->state == SDT_CONN_CLOSED)
			continue;
		ctrl = nvme_queue_of(conn)->controller;
		if (ctrl && ctrl->admin && ctrl->id == id)
			return ctrl;
	}
	return NULL;
}

struct nvme_controller *nvme_controller_new(struct nvme_queue *admin, const uint8_t *host_id)
{
	struct sdt_node *node = admin->conn.node;
	struct sdt_target *target = admin->conn.target;
	uint16_t start;

	/* At random, because a host may still hold the IDs of this node's previous process. */
	node->ops->random(node, &start, sizeof(start));
	for (unsigned i = 0; i < IDS_PER_NODE; i++) {
		uint16_t id = node->self->index << ID_NODE_SHIFT | (start + i) % IDS_PER_NODE;
		struct nvme_controller *ctrl;

		if (target && nvme_controller_find(target, id))
			continue;
		ctrl = ash_xcalloc(1, sizeof(*ctrl));
		ctrl->admin = admin;
		ctrl->target = target;
		ctrl->id = id;
		ctrl->io_queues = admin->transport->io_queues;
		ctrl->heard = true;
		memcpy(ctrl->host_id, host_id, sizeof(ctrl->host_id));
		ash_list_init(&ctrl->queues);
		return ctrl;
	}
	return NULL;
}

void nvme_controller_attach(struct nvme_controller *ctrl, struct nvme_queue *q)
{
	q->controller = ctrl;
	ash_list_push_back(&ctrl->queues, &q->link);
}

void nvme_controller_detach(struct nvme_queue *q)
{
	struct nvme_controller *ctrl = q->controller;

	if (!ctrl)
		return;
	q->controller = NULL;
	ash_list_remove(&q->link);
	if (!ash_list_empty(&ctrl->queues))
		return;
	nvme_namespaces_free(ctrl);
	free(ctrl);
}

bool nvme_controller_has_queue(const struct nvme_controller *ctrl, uint16_t id)
{
	ash_list_each(l, &ctrl->queues) {
		const struct nvme_queue *q = ash_container_of(l, struct nvme_queue, link);

		if (q->id == id && q->authenticated && sdt_conn_is_open(&q->conn))
			return true;
	}
	return false;
}

bool nvme_controller_login(struct nvme_queue *q)
{
	struct nvme_controller *ctrl = q->controller;
	const char *why;

	if (q->authenticated)
		return true;
	if (nvme_controller_has_queue(ctrl, q->id))
		return false;
	why = q->transport->admit ? q->transport->admit(q) : NULL;
	if (why) {
		sdt_conn_refused(&q->conn, ctrl->target, q->conn.initiator, why);
		return false;
	}
	/* A stranger may read its empty discovery log, within the limits that precede a login. */
	if ((ctrl->target || nvme_discovery_knows_host(&q->conn)) && !sdt_conn_login(&q->conn))
		return false;
	q->authenticated = true;
	if (q == ctrl->admin)
		refresh(ctrl);
	return true;
}

static void close_io_queues(struct nvme_controller *ctrl)
{
	ash_list_each(l, &ctrl->queues) {
		struct nvme_queue *q = ash_container_of(l, struct nvme_queue, link);

		if (q->id)
			sdt_conn_close(&q->conn);
	}
}

void nvme_controller_reset(struct nvme_controller *ctrl)
{
	close_io_queues(ctrl);
	while (ctrl->event_request_count)
		nvme_request_free(ctrl->event_requests[--ctrl->event_request_count]);
	ctrl->io_queues = ctrl->admin->transport->io_queues;
	ctrl->notices_enabled = ctrl->events_masked = 0;
	ctrl->copies_across = false;
}

void nvme_controller_end(struct nvme_controller *ctrl)
{
	if (!ctrl->admin)
		return;
	nvme_namespaces_end(ctrl);
	close_io_queues(ctrl);
	sdt_conn_close(&ctrl->admin->conn);
	ctrl->admin = NULL;
	ctrl->event_request_count = 0;
}

/* ------------------------------------------------------------ the protocol's callbacks */

/* Return: the controller, if @conn is its admin queue. */
static struct nvme_controller *administered(struct sdt_conn *conn)
{
	struct nvme_queue *q = nvme_queue_of(conn);

	return q->controller && q->controller->admin == q ? q->controller : NULL;
}

static void on_accepted(struct sdt_conn *conn)
{
	struct nvme_queue *q = nvme_queue_of(conn);

	ash_list_init(&q->free);
	ash_list_init(&q->starved);
	q->transport = conn->kind == ASH_PORTAL_RDMA ? &nvme_rdma_transport : &nvme_tcp_transport;
	if (q->transport == &nvme_tcp_transport)
		nvme_tcp_start(q);
}

static void on_changed(struct sdt_conn *conn)
{
	struct nvme_controller *ctrl = administered(conn);

	if (ctrl && ctrl->admin->authenticated && sdt_conn_is_open(conn))
		refresh(ctrl);
}

static void on_unit_changed(struct sdt_conn *conn, struct sdt_unit *unit)
{
	struct nvme_controller *ctrl = administered(conn);

	if (ctrl && ctrl->admin->authenticated)
		nvme_namespace_update(ctrl, unit->number);
}

/*
 * When it reconnects, Linux 6.1 freezes the queue of each namespace in turn before it starts its
 * keep-alives. With many namespaces, every attempt would expire.
 */
static uint64_t start_grace_ms(const struct nvme_controller *ctrl)
{
	uint64_t grace_ms = 0;

	if (ctrl->started || !ctrl->target || !ctrl->target->is_group)
		return 0;
	for (const struct nvme_namespace *ns = nvme_namespace_next(ctrl, 0); ns;
	     ns = nvme_namespace_next(ctrl, ns->id))
		grace_ms += NAMESPACE_START_MS;
	return grace_ms;
}

static void on_tick(struct sdt_conn *conn, uint64_t now_ms)
{
	struct nvme_controller *ctrl = administered(conn);
	char host[SDT_NAME_MAX + 1];
	struct nvme_queue *q = nvme_queue_of(conn);
	uint32_t timeout_ms;

	if (q->transport->tick)
		q->transport->tick(q, now_ms);
	if (!ctrl || !ctrl->admin->authenticated)
		return;
	if (ctrl->unsettled)
		refresh(ctrl);
	if (ctrl->heard || (ctrl->target && ctrl->target->held))
		ctrl->heard_ms = now_ms;
	ctrl->heard = false;
	timeout_ms = ctrl->keep_alive_ms || ctrl->target ? ctrl->keep_alive_ms : IDLE_DISCOVERY_MS;
	if (!timeout_ms || now_ms - ctrl->heard_ms <= timeout_ms ||
	    now_ms - ctrl->heard_ms <= timeout_ms + start_grace_ms(ctrl))
		return;
	sdt_log(conn->node, ASH_LOG_WARN, "event=sdt_keep_alive_expired initiator=%s peer=%s",
		sdt_printable(conn->initiator, host, sizeof(host)), conn->peer_host);
	nvme_controller_end(ctrl);
}

/* The association outlives an I/O queue, because hosts close those before they shut down. */
static void on_closed(struct sdt_conn *conn)
{
	struct nvme_controller *ctrl = administered(conn);

	if (ctrl)
		nvme_controller_end(ctrl);
	nvme_queue_closed(nvme_queue_of(conn));
}

const struct sdt_protocol sdt_nvme = {
	.id = PB__TARGET_PROTOCOL__TARGET_NVME_TCP,
	.name = "nvme-tcp",
	.conn_bytes = sizeof(struct nvme_queue),
	.accepted = on_accepted,
	.changed = on_changed,
	.unit_changed = on_unit_changed,
	.tick = on_tick,
	.closed = on_closed,
};
