// SPDX-License-Identifier: MIT
/*
 * The RDMA transport: connection requests, capsules and keyed transfers.
 *
 * Data passes through a ring of pinned memory per queue. Requests therefore hold only pageable
 * buffers, so a stalled volume pins nothing, and a queue pair can go while its commands still run.
 */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/base/log.h"
#include "sdt/core/nvme/nvme_int.h"

/* Byte offsets in the private data of a request, and of both answers. */
enum { FORMAT = 0, QUEUE_ID = 2, HOST_RECEIVES = 4, HOST_SENDS = 6, ANSWER = 2 };

#define PRIVATE_DATA_BYTES 32u
#define REJECTION_BYTES 4u

/* On admin queues too: SPDK's host applies IOCCSZ to them, although the standard does not. */
#define CAPSULE_BYTES (NVME_SQE_BYTES + NVME_RDMA_CAPSULE_DATA_BYTES)
#define LOGIN_CAPSULES_BYTES (NVME_LOGIN_ENTRIES * CAPSULE_BYTES)
#define RING_BYTES (256u << 10)
#define PIECE_BYTES (64u << 10) /* of a transfer, per work request */
#define ALIGNMENT 64u
#define PAGE_BYTES 4096u
#define IO_SENDS 128u
#define ADMIN_SENDS 16u
#define STALL_MS 30000
#define PROBE_MS 10000

/* What the completion of a work request ends. @req is set only for an RDMA READ. */
struct work {
	uint64_t ring_end;
	struct nvme_request *req;
	const uint8_t *staged;
	uint32_t offset, bytes;
};

/**
 * struct nvme_rdma - the state of an open queue pair. Positions only grow.
 * @queue_id, @entries: from the connection request.
 * @capsules: the receive buffers: @login_entries in the first region, the rest in the second.
 * @waiting: received capsules, in order.
 * @idle: the receive buffers to post.
 * @sending: requests that need the send queue, in order; @received is how far their data has got.
 * @fetched: requests whose data has arrived.
 */
struct nvme_rdma {
	struct ash_qp *qp;
	uint16_t queue_id, entries, login_entries;
	uint8_t *capsules[ASH_QP_REGIONS];
	unsigned regions;
	struct {
		uint16_t buffer;
		uint32_t bytes;
	} waiting[NVME_QUEUE_ENTRIES];
	uint64_t waiting_head, waiting_tail;
	uint16_t idle[NVME_QUEUE_ENTRIES];
	unsigned idle_count;

	struct ash_list sending, fetched;
	uint8_t *ring;
	uint32_t ring_bytes, sends;
	uint64_t ring_head, ring_tail;
	struct work work[IO_SENDS];
	uint64_t posted, completed;
	uint64_t progress_ms, completed_at_tick;
	bool probe_due, down;
};

struct batch {
	struct ash_work work[ASH_QP_BATCH];
	unsigned count;
};

static struct nvme_request *first_of(struct ash_list *list)
{
	return ash_list_empty(list) ? NULL : ash_list_first(list, struct nvme_request, link);
}

/* ------------------------------------------------------------ pinned memory */

static bool pin(struct nvme_queue *q, uint32_t bytes)
{
	Pb__TargetCounters *counters = sdt_conn_counters(&q->conn);
	struct nvme_rdma *r = q->rdma;
	uint8_t *memory = r->qp->ops->pin(r->qp, bytes);

	if (!memory)
		return false;
	r->capsules[r->regions++] = memory;
	q->conn.pinned_bytes += bytes;
	counters->rdma_pinned_bytes += bytes;
	counters->rdma_regions++;
	return true;
}

/* Work in flight keeps its place in the former ring. */
static void use_ring(struct nvme_rdma *r, uint8_t *ring, uint32_t bytes)
{
	r->ring = ring;
	r->ring_bytes = bytes;
	r->ring_head = r->ring_tail = roundup(r->ring_tail, bytes);
}

static void add_buffers(struct nvme_rdma *r, uint16_t first, uint16_t end)
{
	while (first < end)
		r->idle[r->idle_count++] = first++;
}

static uint8_t *capsule_at(const struct nvme_rdma *r, uint16_t buffer)
{
	if (buffer < r->login_entries)
		return r->capsules[0] + (size_t)buffer * CAPSULE_BYTES;
	return r->capsules[1] + (size_t)(buffer - r->login_entries) * CAPSULE_BYTES;
}

/* Discovery is left out, since anybody could use up a host's share in its name. */
static const char *check_limits(const struct sdt_conn *conn, uint32_t more_bytes)
{
	uint64_t of_host = conn->pinned_bytes + more_bytes, of_node = of_host;

	ash_list_each(l, &conn->node->conns) {
		const struct sdt_conn *other = ash_container_of(l, struct sdt_conn, link);

		if (!other->pinned_bytes || !other->logged_in || !other->target)
			continue;
		of_node += other->pinned_bytes;
		if (strcmp(other->initiator, conn->initiator) == 0)
			of_host += other->pinned_bytes;
	}
	if (of_host > conn->node->pinned_host_bytes_max)
		return "its RDMA queues have reached --rdma-host-memory";
	if (of_node > conn->node->pinned_bytes_max)
		return "the node's RDMA queues have reached --rdma-memory";
	return NULL;
}

/*
 * A queue gets the rest of its receive buffers now, and an I/O queue a larger ring. Discovery keeps
 * the few of the login, which are posted again as soon as their capsules have been copied.
 */
static const char *admit(struct nvme_queue *q)
{
	struct nvme_rdma *r = q->rdma;
	uint32_t capsules = roundup((r->entries - r->login_entries) * CAPSULE_BYTES, PAGE_BYTES);
	uint32_t bytes = r->regions > 1 ? 0 : capsules + (q->id ? RING_BYTES : 0);
	const char *why;

	if (!q->conn.target)
		return NULL;
	why = check_limits(&q->conn, bytes);
	if (why || !bytes)
		return why;
	if (!pin(q, bytes))
		return "cannot pin memory for RDMA; check the node's LimitMEMLOCK";
	if (q->id)
		use_ring(r, r->capsules[1] + capsules, RING_BYTES);
	add_buffers(r, r->login_entries, r->entries);
	return NULL;
}

/* ------------------------------------------------------------ sending */

static void enqueue(struct nvme_request *req)
{
	req->received = 0;
	ash_list_push_back(&req->queue->rdma->sending, &req->link);
	sdt_conn_touch(&req->queue->conn);
}

static void respond(struct nvme_request *req, uint16_t status)
{
	req->status = status;
	if (req->queue->rdma)
		enqueue(req);
	else
		nvme_request_free(req);
}

/* Adds a work request with @bytes of the ring. NULL if the ring or a queue is full. */
static struct ash_work *add_work(struct nvme_rdma *r, struct batch *batch, enum ash_verb verb,
				 uint32_t bytes)
{
	uint32_t at = r->ring_tail % r->ring_bytes, size = roundup(bytes, ALIGNMENT);
	uint32_t skipped = at + size > r->ring_bytes ? r->ring_bytes - at : 0;

	if (batch->count == ASH_QP_BATCH || r->posted - r->completed == r->sends ||
	    r->ring_tail + skipped + size - r->ring_head > r->ring_bytes)
		return NULL;
	r->ring_tail += skipped + size;
	r->work[r->posted % IO_SENDS] = (struct work){.ring_end = r->ring_tail};
	batch->work[batch->count] = (struct ash_work){.verb = verb,
						      .id = (uint16_t)r->posted++,
						      .local = r->ring + (skipped ? 0 : at),
						      .bytes = bytes};
	return &batch->work[batch->count++];
}

static uint32_t key_of(const struct nvme_request *req)
{
	return nvme_get32(req->sqe + NVME_SQE_SGL_KEY);
}

/* Return: whether all of the transfer is posted. */
static bool add_transfer(struct nvme_request *req, struct batch *batch, enum ash_verb verb)
{
	struct nvme_rdma *r = req->queue->rdma;
	/* With at most half of it, a piece always fits an empty ring. */
	uint32_t most = MIN(PIECE_BYTES, r->ring_bytes / 2 / ALIGNMENT * ALIGNMENT);

	while (req->received < req->bytes) {
		uint32_t bytes = MIN(req->bytes - req->received, most);
		struct ash_work *work = add_work(r, batch, verb, bytes);

		if (!work)
			return false;
		work->remote = nvme_get64(req->sqe + NVME_SQE_SGL_ADDRESS) + req->received;
		work->key = key_of(req);
		work->signaled = verb == ASH_VERB_READ || bytes == most;
		if (verb == ASH_VERB_READ) {
			r->work[work->id % IO_SENDS] =
				(struct work){r->ring_tail, req, work->local, req->received, bytes};
		} else {
			memcpy(work->local, req->data + req->received, bytes);
			sdt_conn_counters(&req->queue->conn)->sent_bytes += bytes;
		}
		req->received += bytes;
	}
	return true;
}

static bool add_response(struct nvme_request *req, struct batch *batch)
{
	bool invalidate = req->bytes && req->sqe[NVME_SQE_SGL_TYPE] == NVME_SGL_KEYED_INVALIDATE;
	struct ash_work *work;

	if (nvme_returns_data(req, req->status) && !add_transfer(req, batch, ASH_VERB_WRITE))
		return false;
	work = add_work(req->queue->rdma, batch,
			invalidate ? ASH_VERB_SEND_INVALIDATE : ASH_VERB_SEND, NVME_CQE_BYTES);
	if (!work)
		return false;
	work->key = invalidate ? key_of(req) : 0;
	nvme_put_completion(work->local, req, req->status);
	sdt_conn_counters(&req->queue->conn)->sent_bytes += NVME_CQE_BYTES;
	return true;
}

/*
 * A request is freed once its response is posted. The host's next command may well be reported
 * before that work request's completion, and must find a free entry.
 */
static void fill(struct nvme_rdma *r, struct batch *batch)
{
	struct nvme_request *req;

	while ((req = first_of(&r->sending))) {
		bool fetching = req->state == NVME_REQUEST_RECEIVING;

		if (fetching ? !add_transfer(req, batch, ASH_VERB_READ) : !add_response(req, batch))
			return;
		ash_list_remove(&req->link);
		if (!fetching)
			nvme_request_free(req);
	}
	if (r->probe_due && add_work(r, batch, ASH_VERB_WRITE, 0))
		r->probe_due = false;
}

static int post_receives(struct nvme_rdma *r)
{
	struct batch batch;
	int err = 0;

	while (!err && r->idle_count) {
		for (batch.count = 0; r->idle_count && batch.count < ASH_QP_BATCH; batch.count++) {
			uint16_t buffer = r->idle[--r->idle_count];

			batch.work[batch.count] = (struct ash_work){.verb = ASH_VERB_RECEIVE,
								    .id = buffer,
								    .local = capsule_at(r, buffer),
								    .bytes = CAPSULE_BYTES};
		}
		err = r->qp->ops->receive(r->qp, batch.work, batch.count);
	}
	return err;
}

/* Receives go first, because a response lets the host send another capsule. */
static int post(struct nvme_rdma *r)
{
	struct batch batch;

	for (;;) {
		int err;

		batch.count = 0;
		fill(r, &batch);
		err = post_receives(r);
		if (err || !batch.count)
			return err;
		batch.work[batch.count - 1].signaled = true;
		err = r->qp->ops->send(r->qp, batch.work, batch.count);
		if (err)
			return err;
	}
}

/* ------------------------------------------------------------ receiving */

static void take_capsule(struct nvme_queue *q, uint16_t buffer, uint32_t bytes)
{
	const uint8_t *capsule = capsule_at(q->rdma, buffer);
	struct nvme_request *req;

	if (bytes < NVME_SQE_BYTES) {
		sdt_conn_fail(&q->conn, "a capsule is shorter than a command");
		return;
	}
	req = nvme_request_new(q, capsule, bytes - NVME_SQE_BYTES);
	if (!req) {
		sdt_conn_fail(&q->conn, "submission queue overrun");
		return;
	}
	if (req->buffer)
		memcpy(req->buffer, capsule + NVME_SQE_BYTES, req->buffer_bytes);
	add_buffers(q->rdma, buffer, buffer + 1);
	nvme_request_admit(req);
}

/* Ownership and reservations are checked from here on, so after a write's data has arrived. */
static void deliver(struct nvme_queue *q)
{
	struct nvme_rdma *r = q->rdma;

	while (!r->down && sdt_conn_admits_commands(&q->conn)) {
		struct nvme_request *req = first_of(&r->fetched);
		unsigned next = r->waiting_head % NVME_QUEUE_ENTRIES;

		if (req) {
			ash_list_remove(&req->link);
			nvme_request_execute(req);
		} else if (r->waiting_head != r->waiting_tail) {
			r->waiting_head++;
			take_capsule(q, r->waiting[next].buffer, r->waiting[next].bytes);
		} else {
			return;
		}
	}
}

static void on_received(struct ash_qp *qp, uint16_t id, uint32_t bytes)
{
	struct nvme_queue *q = qp->owner;
	struct nvme_rdma *r = q->rdma;
	unsigned next = r->waiting_tail++ % NVME_QUEUE_ENTRIES;

	assert(id < r->entries && bytes <= CAPSULE_BYTES);
	r->waiting[next].buffer = id;
	r->waiting[next].bytes = bytes;
	sdt_conn_heard(&q->conn, bytes);
	sdt_conn_touch(&q->conn);
	deliver(q);
}

static void on_completed(struct ash_qp *qp, uint16_t id)
{
	struct nvme_queue *q = qp->owner;
	struct nvme_rdma *r = q->rdma;
	uint64_t end = r->completed + (uint16_t)(id - r->completed) + 1;

	assert(end <= r->posted);
	while (r->completed < end) {
		const struct work *work = &r->work[r->completed++ % IO_SENDS];

		r->ring_head = MAX(r->ring_head, work->ring_end);
		if (!work->req)
			continue;
		memcpy(work->req->data + work->offset, work->staged, work->bytes);
		sdt_conn_heard(&q->conn, work->bytes);
		if (work->offset + work->bytes == work->req->bytes)
			ash_list_push_back(&r->fetched, &work->req->link);
	}
	sdt_conn_touch(&q->conn);
	deliver(q);
}

/* ------------------------------------------------------------ failures and teardown */

/* The connection closes in the flush, so that a cause that is reported late is still counted. */
static void on_down(struct ash_qp *qp, int error, const char *why)
{
	struct nvme_queue *q = qp->owner;

	q->rdma->down = true;
	sdt_conn_touch(&q->conn);
	if (!why || !sdt_conn_is_open(&q->conn))
		return;
	if (error == -EBADMSG || error == -EACCES)
		sdt_conn_fail(&q->conn, why);
	else
		sdt_log(q->conn.node, ASH_LOG_WARN, "event=sdt_rdma_closed peer=%s why=\"%s\"",
			q->conn.peer_host, why);
	sdt_conn_close(&q->conn);
}

/* RDMA has no keep-alive of its own. An empty RDMA WRITE finds a dead host that set no timeout. */
static void tick(struct nvme_queue *q, uint64_t now_ms)
{
	struct nvme_rdma *r = q->rdma;
	bool idle = r->posted == r->completed;
	bool probed = q->controller && !q->id && !q->controller->keep_alive_ms;

	if (r->completed != r->completed_at_tick || (idle && !probed))
		r->progress_ms = now_ms;
	r->completed_at_tick = r->completed;
	if (now_ms - r->progress_ms >= STALL_MS && !idle) {
		on_down(r->qp, -ETIMEDOUT, "work requests do not complete");
	} else if (now_ms - r->progress_ms >= PROBE_MS && idle) {
		r->probe_due = true;
		r->progress_ms = now_ms;
		sdt_conn_touch(&q->conn);
	}
}

static void transmit(struct sdt_conn *conn)
{
	struct nvme_queue *q = nvme_queue_of(conn);
	struct nvme_rdma *r = q->rdma;

	deliver(q);
	if (!r->down && post(r))
		on_down(r->qp, -EIO, "cannot post work requests");
	if (r->down)
		sdt_conn_close(conn);
	conn->unacknowledged = r->posted != r->completed;
}

/* nvme_queue_closed() follows, and frees the requests that were waiting here. */
static void disconnect(struct sdt_conn *conn)
{
	Pb__TargetCounters *counters = sdt_conn_counters(conn);
	struct nvme_queue *q = nvme_queue_of(conn);
	struct nvme_rdma *r = q->rdma;

	r->qp->ops->close(r->qp);
	while (ash_list_pop(&r->sending) || ash_list_pop(&r->fetched))
		continue;
	counters->rdma_pinned_bytes -= conn->pinned_bytes;
	counters->rdma_regions -= r->regions;
	conn->pinned_bytes = 0;
	q->rdma = NULL;
	free(r);
}

/* ------------------------------------------------------------ connection requests */

static bool suits(const struct nvme_queue *q, uint16_t id, uint16_t entries)
{
	return id == q->rdma->queue_id && entries <= q->rdma->entries;
}

const struct nvme_transport nvme_rdma_transport = {
	.capsule_data_bytes = NVME_RDMA_CAPSULE_DATA_BYTES,
	.io_queues = NVME_RDMA_IO_QUEUES,
	.keyed = true,
	.request_data = enqueue,
	.respond = respond,
	.suits = suits,
	.admit = admit,
	.tick = tick,
};

static enum nvme_rdma_rejection check_request(const struct ash_qp_request *request)
{
	const uint8_t *data = request->data;

	if (request->bytes < PRIVATE_DATA_BYTES)
		return NVME_RDMA_INVALID_LENGTH;
	if (nvme_get16(data + FORMAT) != 0)
		return NVME_RDMA_INVALID_FORMAT;
	if (nvme_get16(data + QUEUE_ID) > NVME_RDMA_IO_QUEUES)
		return NVME_RDMA_INVALID_QUEUE;
	/* The first of these counts from zero. */
	if (!nvme_get16(data + HOST_SENDS))
		return NVME_RDMA_INVALID_SEND_SIZE;
	if (!nvme_get16(data + HOST_RECEIVES))
		return NVME_RDMA_INVALID_RECEIVE_SIZE;
	return request->reads ? NVME_RDMA_ACCEPTED : NVME_RDMA_INVALID_READ_DEPTH;
}

static void reject(struct sdt_node *node, struct ash_qp *qp, const char *peer_host,
		   enum nvme_rdma_rejection status, const char *why)
{
	uint8_t data[REJECTION_BYTES] = {0};

	node->counters[sdt_nvme.id].rdma_rejected++;
	sdt_log(node, ASH_LOG_WARN, "event=sdt_rdma_rejected peer=%s status=%d why=\"%s\"",
		peer_host, status, why);
	nvme_put16(data + ANSWER, status);
	qp->ops->reject(qp, data, sizeof(data));
}

static struct nvme_rdma *rdma_new(struct ash_qp *qp, const uint8_t *request)
{
	struct nvme_rdma *r = ash_xcalloc(1, sizeof(*r));

	r->qp = qp;
	r->queue_id = nvme_get16(request + QUEUE_ID);
	/* The answer tells a host that asked for more what it got. */
	r->entries = (uint16_t)MIN(nvme_get16(request + HOST_SENDS) + 1u, NVME_QUEUE_ENTRIES);
	r->login_entries = MIN(r->entries, NVME_LOGIN_ENTRIES);
	r->sends = r->queue_id ? IO_SENDS : ADMIN_SENDS;
	ash_list_init(&r->sending);
	ash_list_init(&r->fetched);
	return r;
}

/* Return: NULL, or why it failed. */
static const char *open_queue(struct nvme_queue *q)
{
	uint8_t answer[PRIVATE_DATA_BYTES] = {0};
	struct nvme_rdma *r = q->rdma;

	if (r->qp->ops->open(r->qp, r->sends, r->entries))
		return "the adapter cannot create the queue pair";
	if (!pin(q, NVME_RDMA_LOGIN_BYTES))
		return "cannot pin memory; check the node's LimitMEMLOCK";
	use_ring(r, r->capsules[0] + LOGIN_CAPSULES_BYTES,
		 NVME_RDMA_LOGIN_BYTES - LOGIN_CAPSULES_BYTES);
	add_buffers(r, 0, r->login_entries);
	nvme_put16(answer + ANSWER, r->entries);
	if (post_receives(r) || r->qp->ops->accept(r->qp, answer, sizeof(answer)))
		return "the adapter cannot accept the connection";
	return NULL;
}

void sdt_nvme_rdma_accept(struct sdt_node *node, const struct sdt_conn_address *address,
			  struct ash_qp *qp, const struct ash_qp_request *request)
{
	static const struct ash_qp_events events = {on_received, on_completed, on_down};
	static const struct sdt_transport queue_pair = {transmit, disconnect};
	enum nvme_rdma_rejection status = check_request(request);
	struct nvme_queue *q;
	const char *why;

	assert(address->kind == ASH_PORTAL_RDMA);
	if (status != NVME_RDMA_ACCEPTED) {
		reject(node, qp, address->peer_host, status, "invalid connection request");
		qp->ops->close(qp);
		return;
	}
	q = nvme_queue_of(sdt_conn_new(node, &sdt_nvme, address));
	q->conn.transport = &queue_pair;
	q->rdma = rdma_new(qp, request->data);
	q->rdma->progress_ms = sdt_now_ms(node);
	qp->events = &events;
	qp->owner = q;
	why = open_queue(q);
	if (!why)
		return;
	reject(node, qp, address->peer_host, NVME_RDMA_NO_RESOURCES, why);
	sdt_conn_close(&q->conn);
}
