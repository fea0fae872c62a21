// SPDX-License-Identifier: MIT
/* Fabrics commands: Connect and the controller's properties. */
#include <sys/param.h>

#include "sdt/core/nvme/nvme_int.h"

/* Byte offsets in the Connect command and in its data. */
enum { FORMAT = 40, QUEUE_ID = 42, QUEUE_SIZE = 44, ATTRIBUTES = 46, KEEP_ALIVE = 48 };
enum { HOST_ID = 0, CONTROLLER_ID = 16, SUBSYSTEM_NQN = 256, HOST_NQN = 512, DATA_BYTES = 1024 };

#define IN_DATA (1u << 16) /* with an offset: the invalid parameter is in the data */
#define DISABLE_FLOW_CONTROL 4u
#define AUTHENTICATION_REQUIRED (1u << 17)
#define ANY_CONTROLLER 0xffffu

enum { PROPERTY_CAP = 0, PROPERTY_VS = 8, PROPERTY_CC = 0x14, PROPERTY_CSTS = 0x1c };

/* Contiguous queues, ready within 15 s, the NVM command set, 4 KiB pages. */
#define CAPABILITIES ((NVME_QUEUE_ENTRIES - 1) | 1ull << 16 | 30ull << 24 | 1ull << 37)
#define CSTS_READY 1u
#define CSTS_SHUTDOWN_COMPLETE (2u << 2)

static int invalid(struct nvme_request *req, uint32_t where)
{
	req->result = where;
	return NVME_CONNECT_INVALID_PARAMETER;
}

static bool is_nqn(const uint8_t *field)
{
	return field[0] && memchr(field, 0, SDT_NAME_MAX + 1);
}

static int join_controller(struct nvme_request *req, uint16_t id, struct nvme_controller **ret_ctrl)
{
	const struct sdt_conn *conn = &req->queue->conn;
	struct nvme_controller *ctrl;

	if (!conn->target)
		return invalid(req, QUEUE_ID);
	ctrl = nvme_controller_find(conn->target, nvme_get16(req->data + CONTROLLER_ID));
	/* It may have ended a moment ago, so the host should try again. */
	if (!ctrl || ctrl->admin->transport != req->queue->transport ||
	    strcmp(ctrl->admin->conn.initiator, conn->initiator) != 0 ||
	    memcmp(ctrl->host_id, req->data + HOST_ID, sizeof(ctrl->host_id)) != 0)
		return invalid(req, IN_DATA | CONTROLLER_ID) & ~NVME_DNR;
	if (id > ctrl->io_queues)
		return invalid(req, QUEUE_ID);
	if (!nvme_controller_ready(ctrl) || nvme_controller_has_queue(ctrl, id))
		return NVME_SEQUENCE_ERROR;
	*ret_ctrl = ctrl;
	return NVME_OK;
}

static int create_controller(struct nvme_request *req, struct nvme_controller **ret_ctrl)
{
	struct nvme_controller *ctrl;

	if (nvme_get16(req->data + CONTROLLER_ID) != ANY_CONTROLLER)
		return invalid(req, IN_DATA | CONTROLLER_ID);
	ctrl = nvme_controller_new(req->queue, req->data + HOST_ID);
	if (!ctrl)
		return NVME_CONNECT_BUSY;
	ctrl->keep_alive_ms = nvme_get32(req->sqe + KEEP_ALIVE);
	*ret_ctrl = ctrl;
	return NVME_OK;
}

/* NULL if @host may connect. @target is NULL for discovery, or if @subsystem is unknown. */
static const char *why_refused(const struct sdt_conn *conn, const struct sdt_target *target,
			       const char *subsystem, const char *host)
{
	const Pb__Initiator *known = target ? sdt_target_initiator(target, host) : NULL;

	if (sdt_conn_has_tls(conn) && (strcmp(host, conn->tls_peer.host) != 0 ||
				       strcmp(subsystem, conn->tls_peer.subsystem) != 0))
		return "its TLS identity names another host or subsystem";
	if (strcmp(subsystem, NVME_DISCOVERY_NQN) == 0)
		return NULL;
	if (!known)
		return "not published to this host";
	if (sdt_conn_suits(conn, known))
		return NULL;
	return sdt_conn_has_tls(conn) ? "wrong TLS key"
				      : "it has a TLS key, but came to a portal without TLS";
}

/* An unknown subsystem and one that is not published to the host get the same answer. */
static int bind_host(struct sdt_conn *conn, const char *subsystem, const char *host)
{
	struct sdt_target *target = sdt_target_named(conn->node, sdt_nvme.id, subsystem);
	const char *why;

	if (!conn->node->self)
		return NVME_CONNECT_BUSY;
	why = why_refused(conn, target, subsystem, host);
	if (why) {
		sdt_conn_refused(conn, target, host, why);
		return NVME_CONNECT_INVALID_HOST;
	}
	sdt_conn_bind(conn, target, host);
	if (!target || sdt_conn_portal_is_chosen(conn))
		return NVME_OK;
	sdt_conn_refused(conn, target, host, "the host group does not use this portal");
	return NVME_CONNECT_INVALID_HOST;
}

static int connect_queue(struct nvme_request *req)
{
	struct nvme_queue *q = req->queue;
	uint16_t id = nvme_get16(req->sqe + QUEUE_ID), last = nvme_get16(req->sqe + QUEUE_SIZE);
	struct nvme_controller *ctrl = NULL;
	int status;

	if (req->bytes != DATA_BYTES)
		return NVME_SGL_LENGTH_INVALID;
	if (nvme_get16(req->sqe + FORMAT) != 0)
		return NVME_CONNECT_FORMAT;
	if (!last || last >= NVME_QUEUE_ENTRIES)
		return invalid(req, QUEUE_SIZE);
	if (q->transport->suits && !q->transport->suits(q, id, last + 1))
		return invalid(req, q->transport->suits(q, id, 0) ? QUEUE_SIZE : QUEUE_ID);
	if (!is_nqn(req->data + SUBSYSTEM_NQN))
		return invalid(req, IN_DATA | SUBSYSTEM_NQN);
	if (!is_nqn(req->data + HOST_NQN))
		return invalid(req, IN_DATA | HOST_NQN);
	status = bind_host(&q->conn, (char *)req->data + SUBSYSTEM_NQN,
			   (char *)req->data + HOST_NQN);
	if (status == NVME_OK)
		status = id ? join_controller(req, id, &ctrl) : create_controller(req, &ctrl);
	if (!ctrl)
		return status;

	q->id = id;
	q->entries = last + 1;
	q->head = 1;
	q->no_flow_control = req->sqe[ATTRIBUTES] & DISABLE_FLOW_CONTROL;
	nvme_controller_attach(ctrl, q);
	req->result = ctrl->id;
	if (ctrl->target && !sdt_conn_has_tls(&q->conn) &&
	    sdt_target_initiator(ctrl->target, q->conn.initiator)->secret.len)
		req->result |= AUTHENTICATION_REQUIRED;
	else if (!nvme_controller_login(q))
		return NVME_CONNECT_BUSY;
	return NVME_OK;
}

static int execute_connect(struct nvme_request *req)
{
	struct sdt_conn *conn = &req->queue->conn;
	uint64_t failures = sdt_conn_counters(conn)->login_failures;
	int status;

	/* Commands that were admitted earlier must not run as another kind of queue's. */
	if (req->queue->controller || req->queue->active > 1)
		return NVME_SEQUENCE_ERROR;
	status = connect_queue(req);
	if (status == NVME_OK)
		return NVME_OK;
	sdt_conn_counters(conn)->login_failures = failures + 1; /* some refusals count themselves */
	nvme_respond(req, status);
	sdt_conn_finish(conn);
	return NVME_DEFERRED;
}

static int get_property(struct nvme_request *req, const struct nvme_controller *ctrl)
{
	uint32_t offset = nvme_dword(req, 11);

	if ((nvme_dword(req, 10) & 7) != (offset == PROPERTY_CAP))
		return NVME_INVALID_FIELD;
	if (offset == PROPERTY_CAP)
		req->result = CAPABILITIES;
	else if (offset == PROPERTY_VS)
		req->result = NVME_VERSION;
	else if (offset == PROPERTY_CC)
		req->result = ctrl->configuration;
	else if (offset == PROPERTY_CSTS)
		req->result = (nvme_controller_ready(ctrl) ? CSTS_READY : 0) |
			      (ctrl->configuration & NVME_CC_SHUTDOWN ? CSTS_SHUTDOWN_COMPLETE : 0);
	else
		return NVME_INVALID_FIELD;
	return NVME_OK;
}

/* A shutdown completes at once, since nothing is cached. */
static int set_property(struct nvme_request *req, struct nvme_controller *ctrl)
{
	uint32_t value = nvme_dword(req, 12);

	if (nvme_dword(req, 11) != PROPERTY_CC || (nvme_dword(req, 10) & 7))
		return NVME_INVALID_FIELD;
	if (nvme_controller_ready(ctrl) && !(value & NVME_CC_ENABLE))
		nvme_controller_reset(ctrl);
	ctrl->configuration = value;
	return NVME_OK;
}

int nvme_fabrics_execute(struct nvme_request *req)
{
	struct nvme_queue *q = req->queue;
	uint8_t type = req->sqe[NVME_SQE_FCTYPE];

	if (type == NVME_CONNECT)
		return execute_connect(req);
	if (!q->controller)
		return NVME_SEQUENCE_ERROR;
	if (type == NVME_AUTH_SEND)
		return nvme_auth_send(req);
	if (type == NVME_AUTH_RECEIVE)
		return nvme_auth_receive(req);
	if (!q->authenticated)
		return NVME_AUTHENTICATION_REQUIRED;
	if (type == NVME_PROPERTY_GET && !q->id)
		return get_property(req, q->controller);
	if (type == NVME_PROPERTY_SET && !q->id)
		return set_property(req, q->controller);
	return NVME_INVALID_OPCODE;
}
