// SPDX-License-Identifier: MIT
/* A command from its arrival to its handler: buffers, SGLs and fused pairs. */
#include <stdlib.h>

#include "common/base/clean.h"
#include "sdt/core/nvme/nvme_int.h"

static unsigned fuse(const struct nvme_request *req)
{
	return req->sqe[NVME_SQE_FLAGS] & NVME_FUSE_MASK;
}

static uint8_t *get_buffer(struct nvme_queue *q, uint32_t bytes)
{
	q->buffer_bytes += bytes;
	return sdt_buffer_get(q->conn.node, bytes);
}

static void put_buffer(struct nvme_queue *q, uint8_t *buffer, uint32_t bytes)
{
	if (!buffer)
		return;
	q->buffer_bytes -= bytes;
	sdt_buffer_put(q->conn.node, buffer, bytes);
}

void *nvme_request_extra(struct nvme_request *req, uint32_t bytes)
{
	req->extra_bytes = bytes;
	req->extra = get_buffer(req->queue, bytes);
	return req->extra;
}

struct nvme_request *nvme_request_new(struct nvme_queue *q, const uint8_t *sqe,
				      uint32_t capsule_bytes)
{
	struct ash_list *l;
	struct nvme_request *req;

	if (q->active >= (q->conn.logged_in ? q->entries : NVME_LOGIN_ENTRIES))
		return NULL;
	l = ash_list_pop(&q->free);
	if (l) {
		req = ash_container_of(l, struct nvme_request, link);
	} else {
		req = ash_xcalloc(1, sizeof(*req));
		req->queue = q;
		req->tag = q->allocated;
		ash_list_init(&req->link);
		q->requests[q->allocated++] = req;
	}
	q->active++;
	if (++q->head >= q->entries)
		q->head = 0;
	memcpy(req->sqe, sqe, sizeof(req->sqe));
	req->state = NVME_REQUEST_HELD;
	req->buffer_bytes = capsule_bytes;
	req->buffer = capsule_bytes ? get_buffer(q, capsule_bytes) : NULL;
	req->data = req->extra = NULL;
	req->bytes = req->received = 0;
	req->status = NVME_OK;
	req->has_data = false;
	req->result = 0;
	req->partner = NULL;
	req->ns = NULL;
	return req;
}

/* ------------------------------------------------------------ responses */

void nvme_put_completion(uint8_t cqe[NVME_CQE_BYTES], const struct nvme_request *req,
			 uint16_t status)
{
	const struct nvme_queue *q = req->queue;

	nvme_put64(cqe, req->result);
	nvme_put16(cqe + 8, q->no_flow_control ? UINT16_MAX : q->head);
	nvme_put16(cqe + 10, q->id);
	memcpy(cqe + 12, req->sqe + NVME_SQE_CID, 2);
	nvme_put16(cqe + 14, status << 1);
}

void nvme_respond(struct nvme_request *req, uint16_t status)
{
	if (req->abandoned) {
		nvme_request_free(req);
		return;
	}
	req->state = NVME_REQUEST_RESPONDING;
	req->queue->transport->respond(req, status);
}

/* ------------------------------------------------------------ execution */

static int dispatch(struct nvme_request *req)
{
	struct nvme_queue *q = req->queue;

	if (nvme_opcode(req) == NVME_FABRICS)
		return nvme_fabrics_execute(req);
	return q->id ? nvme_io_execute(req) : nvme_admin_execute(req);
}

/* Only Fabrics commands are allowed before the host has authenticated and enabled the controller.
 */
static uint16_t check_sequence(const struct nvme_request *req)
{
	const struct nvme_queue *q = req->queue;

	if (nvme_opcode(req) == NVME_FABRICS)
		return fuse(req) ? NVME_INVALID_FIELD : NVME_OK;
	if (!q->controller)
		return NVME_SEQUENCE_ERROR;
	if (!q->authenticated)
		return NVME_AUTHENTICATION_REQUIRED;
	if (!nvme_controller_ready(q->controller))
		return NVME_SEQUENCE_ERROR;
	return fuse(req) && !q->id ? NVME_INVALID_FIELD : NVME_OK;
}

static void execute_fused(struct nvme_request *req)
{
	struct nvme_request *first = fuse(req) == NVME_FUSE_FIRST ? req : req->partner;

	if (req->partner) {
		if (req->partner->has_data)
			nvme_io_execute_fused(first, first->partner);
	} else if (req != req->queue->fused_first) {
		nvme_respond(req, req->status ? req->status : NVME_FUSED_MISSING);
	}
}

void nvme_request_execute(struct nvme_request *req)
{
	int status;

	req->state = NVME_REQUEST_HELD;
	req->has_data = true;
	if (fuse(req)) {
		execute_fused(req);
		return;
	}
	status = req->status ? req->status : dispatch(req);
	if (status != NVME_DEFERRED)
		nvme_respond(req, status);
}

/* ------------------------------------------------------------ admission */

static void start_transfer(struct nvme_request *req)
{
	req->buffer_bytes = req->bytes;
	req->data = req->buffer = get_buffer(req->queue, req->bytes);
	if (nvme_direction(req) == NVME_TO_CONTROLLER) {
		req->state = NVME_REQUEST_RECEIVING;
		req->queue->transport->request_data(req);
		return;
	}
	if (!req->queue->id || nvme_opcode(req) != NVME_READ)
		memset(req->data, 0, req->bytes);
	nvme_request_execute(req);
}

static uint16_t parse_sgl(struct nvme_request *req)
{
	uint8_t type = req->sqe[NVME_SQE_SGL_TYPE];
	bool keyed = type == NVME_SGL_KEYED || type == NVME_SGL_KEYED_INVALIDATE;
	bool remote = req->queue->transport->keyed ? keyed : type == NVME_SGL_TRANSPORT;
	uint32_t bytes =
		nvme_get32(req->sqe + NVME_SQE_SGL_LENGTH) & (keyed ? 0xffffff : UINT32_MAX);
	uint64_t offset = nvme_get64(req->sqe + NVME_SQE_SGL_ADDRESS);
	unsigned direction = nvme_direction(req);

	if (!bytes || !direction)
		return NVME_OK;
	if (direction == NVME_DIRECTION_MASK)
		return NVME_INVALID_OPCODE;
	if (bytes > (req->queue->conn.logged_in ? NVME_TRANSFER_BYTES : NVME_LOGIN_TRANSFER_BYTES))
		return NVME_INVALID_FIELD;
	if (fuse(req) && bytes > SDT_ATOMIC_BYTES)
		return NVME_ATOMIC_UNIT_EXCEEDED;
	if (type == NVME_SGL_IN_CAPSULE && direction == NVME_TO_CONTROLLER) {
		if (offset > req->buffer_bytes)
			return NVME_SGL_OFFSET_INVALID;
		if (bytes > req->buffer_bytes - offset)
			return NVME_SGL_LENGTH_INVALID;
		req->data = req->buffer + offset;
	} else if (!remote || req->buffer) {
		return NVME_SGL_TYPE_INVALID;
	}
	req->bytes = bytes;
	return NVME_OK;
}

/* The commands of a fused pair are adjacent in their queue. */
static void pair(struct nvme_request *req)
{
	struct nvme_queue *q = req->queue;
	struct nvme_request *first = q->fused_first;

	q->fused_first = fuse(req) == NVME_FUSE_FIRST ? req : NULL;
	if (first && fuse(req) == NVME_FUSE_SECOND) {
		first->partner = req;
		req->partner = first;
	} else if (first && first->has_data) {
		execute_fused(first);
	}
}

static uint32_t namespace_bytes(const struct nvme_queue *q, uint32_t nsid)
{
	uint32_t bytes = 0;

	for (unsigned i = 0; i < q->allocated; i++) {
		const struct nvme_request *req = q->requests[i];

		if (req->state != NVME_REQUEST_FREE && nvme_nsid(req) == nsid)
			bytes += req->buffer_bytes + (req->extra ? req->extra_bytes : 0);
	}
	return bytes;
}

static bool may_allocate(const struct nvme_request *req)
{
	const struct nvme_queue *q = req->queue;
	uint32_t total = q->buffer_bytes + req->bytes;

	if (!q->conn.target)
		return total <= NVME_TRANSFER_BYTES;
	return total <= NVME_NAMESPACE_BUFFER_BYTES ||
	       (total <= NVME_QUEUE_BUFFER_BYTES && q->conn.target->is_group &&
		namespace_bytes(q, nvme_nsid(req)) + req->bytes <= NVME_NAMESPACE_BUFFER_BYTES);
}

/* Whether an earlier request for its namespace waits for a buffer. */
static bool is_behind(const struct nvme_request *req)
{
	ash_list_each(l, &req->queue->starved) {
		const struct nvme_request *other = ash_container_of(l, struct nvme_request, link);

		if (other == req || nvme_nsid(other) == nvme_nsid(req))
			return other != req;
	}
	return false;
}

void nvme_request_admit(struct nvme_request *req)
{
	struct nvme_queue *q = req->queue;

	sdt_conn_counters(&q->conn)->commands++;
	if (q->authenticated)
		q->controller->heard = true;
	if (!req->status)
		req->status = check_sequence(req);
	if (!req->status)
		req->status = parse_sgl(req);
	if (q->id && q->authenticated)
		req->ns = nvme_namespace_find(q->controller, nvme_nsid(req));
	req->epoch = req->ns ? req->ns->epoch : 0;
	pair(req);
	if (req->data || !req->bytes)
		nvme_request_execute(req);
	else if (req->bytes <= NVME_CAPSULE_DATA_BYTES || (!is_behind(req) && may_allocate(req)))
		start_transfer(req);
	else
		ash_list_push_back(&q->starved, &req->link);
}

/* ------------------------------------------------------------ release */

static void feed_starved(struct nvme_queue *q)
{
	ash_list_each_safe(l, &q->starved) {
		struct nvme_request *req = ash_container_of(l, struct nvme_request, link);

		if (!sdt_conn_is_open(&q->conn))
			return;
		if (is_behind(req) || !may_allocate(req))
			continue;
		ash_list_remove(l);
		start_transfer(req);
	}
}

static void release_if_idle(struct nvme_queue *q)
{
	if (q->conn.state != SDT_CONN_CLOSED || q->active || q->abandoned)
		return;
	while (q->allocated)
		free(q->requests[--q->allocated]);
	explicit_bzero(&q->auth, sizeof(q->auth));
	nvme_controller_detach(q);
	sdt_conn_release(&q->conn);
}

static void recycle(struct nvme_request *req)
{
	struct nvme_queue *q = req->queue;

	put_buffer(q, req->buffer, req->buffer_bytes);
	put_buffer(q, req->extra, req->extra_bytes);
	req->state = NVME_REQUEST_FREE;
	ash_list_remove(&req->link);
	ash_list_push_front(&q->free, &req->link);
	q->active--;
}

void nvme_request_free(struct nvme_request *req)
{
	struct nvme_queue *q = req->queue;

	if (req->abandoned) {
		sdt_buffer_put(q->conn.node, req->buffer, req->buffer_bytes);
		sdt_buffer_put(q->conn.node, req->extra, req->extra_bytes);
		free(req);
		q->abandoned--;
	} else {
		recycle(req);
		feed_starved(q);
	}
	release_if_idle(q);
}

static void abandon(struct nvme_request *req)
{
	struct nvme_request *stand_in = ash_xcalloc(1, sizeof(*stand_in));
	struct nvme_queue *q = req->queue;

	stand_in->queue = q;
	stand_in->tag = req->tag;
	ash_list_init(&stand_in->link);
	memcpy(stand_in->sqe, req->sqe, sizeof(req->sqe));
	q->requests[req->tag] = stand_in;
	q->buffer_bytes -= req->buffer_bytes + (req->extra ? req->extra_bytes : 0);
	q->abandoned++;
	req->abandoned = true;
	nvme_respond(stand_in, NVME_ANA_INACCESSIBLE);
}

void nvme_queue_abandon(struct nvme_queue *q, const struct nvme_namespace *ns)
{
	for (unsigned i = 0; sdt_conn_is_open(&q->conn) && i < q->allocated; i++) {
		struct nvme_request *req = q->requests[i];

		if (req->state != NVME_REQUEST_SUBMITTED ||
		    (req->ns != ns && !nvme_copy_reads(req, ns)))
			continue;
		sdt_cmd_abort(&req->cmd);
		abandon(req);
		if (req->partner)
			abandon(req->partner);
	}
}

void nvme_queue_closed(struct nvme_queue *q)
{
	for (unsigned i = 0; i < q->allocated; i++) {
		struct nvme_request *req = q->requests[i];

		if (req->state == NVME_REQUEST_SUBMITTED)
			sdt_cmd_abort(&req->cmd);
		else if (req->state != NVME_REQUEST_FREE && req->state != NVME_REQUEST_FOLLOWING)
			recycle(req);
	}
	release_if_idle(q);
}
