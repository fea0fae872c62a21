// SPDX-License-Identifier: MIT
/* The connections of a service: common/port/verbs.h over an adapter. */
#include <assert.h>
#include <stdlib.h>
#include <sys/mman.h>

#include "common/base/clean.h"
#include "common/io/rdma/rdma_int.h"

#define RETRY_FOREVER 7 /* the peer's SENDs wait for a receive buffer */
#define RNR_TIMER 12	/* 0.64 ms between those retries; RDMA CM's default is 655 ms */

struct served {
	struct ash_qp qp;
	struct ash_rdma *rdma;
	struct cm_handler handler;
	struct rdma_cm_id *id;
	struct adapter *adapter;
	struct cq_user user;
	struct ibv_mr *regions[ASH_QP_REGIONS];
	unsigned region_count, peer_reads;
	uint32_t inline_bytes;
	bool down;
};

static struct served *served_of(struct ash_qp *qp)
{
	return ash_container_of(qp, struct served, qp);
}

/* ---------------------------------------------------------------- events */

static void go_down(struct served *s, int error, const char *why)
{
	s->down = true;
	s->qp.events->on_down(&s->qp, error, why);
}

static void on_failure(struct cq_user *user, int error, const char *why)
{
	go_down(ash_container_of(user, struct served, user), error,
		why ? why : "the adapter was removed");
}

/* Of a receive. Soft-RoCE uses the last two, depending on its version. */
static bool is_overflow(enum ibv_wc_status status)
{
	return status == IBV_WC_LOC_LEN_ERR || status == IBV_WC_LOC_QP_OP_ERR ||
	       status == IBV_WC_REM_INV_REQ_ERR;
}

static void on_completion(struct cq_user *user, const struct ibv_wc *wc)
{
	struct served *s = ash_container_of(user, struct served, user);
	union work_id id = {.raw = wc->wr_id};

	if (wc->status == IBV_WC_WR_FLUSH_ERR)
		go_down(s, -ECONNRESET, NULL);
	else if (wc->status == IBV_WC_REM_ACCESS_ERR)
		go_down(s, -EACCES, "a key is invalid or does not cover its buffer");
	else if (id.receive && is_overflow(wc->status))
		go_down(s, -EBADMSG, "a message is larger than the receive buffer");
	else if (wc->status != IBV_WC_SUCCESS)
		go_down(s, -EIO, ash_rdma_lib.ibv_wc_status_str(wc->status));
	else if (s->down)
		return;
	else if (!id.receive)
		s->qp.events->on_completed(&s->qp, id.index);
	else if (wc->opcode == IBV_WC_RECV)
		s->qp.events->on_received(&s->qp, id.index, wc->byte_len);
	else
		go_down(s, -EBADMSG, "an RDMA WRITE with immediate data");
}

static void on_cm_event(struct cm_handler *handler, const struct rdma_cm_event *event)
{
	struct served *s = ash_container_of(handler, struct served, handler);

	if (event->event == RDMA_CM_EVENT_DEVICE_REMOVAL)
		on_failure(&s->user, -ENODEV, NULL);
	else if (event->event != RDMA_CM_EVENT_ESTABLISHED)
		go_down(s, -ECONNRESET, NULL);
}

/* ---------------------------------------------------------------- setup and teardown */

static int op_open(struct ash_qp *qp, unsigned sends, unsigned receives)
{
	struct served *s = served_of(qp);
	int err = adapter_get(s->rdma, s->id, &s->adapter);

	if (err)
		return err;
	if (MAX(sends, receives) > s->adapter->device_max_wr)
		return -EOPNOTSUPP;
	err = verbs_set_ack_timeout(s->rdma, s->id);
	if (!err)
		err = cq_attach(s->adapter, &s->user, sends + receives);
	if (err)
		return err;
	return verbs_create_qp(s->id, &s->user, sends, receives, 1, &s->inline_bytes);
}

static void *op_pin(struct ash_qp *qp, size_t bytes)
{
	struct served *s = served_of(qp);
	void *memory = verbs_map(bytes);
	struct ibv_mr *mr;

	assert(s->region_count < ASH_QP_REGIONS);
	if (!memory)
		return NULL;
	mr = ash_rdma_lib.ibv_reg_mr(s->adapter->pd, memory, bytes, IBV_ACCESS_LOCAL_WRITE);
	if (!mr) {
		munmap(memory, bytes);
		return NULL;
	}
	s->regions[s->region_count++] = mr;
	return memory;
}

static int op_accept(struct ash_qp *qp, const void *data, uint8_t bytes)
{
	struct served *s = served_of(qp);
	struct rdma_conn_param param = {
		.private_data = data,
		.private_data_len = bytes,
		.initiator_depth = (uint8_t)MIN(s->peer_reads, s->adapter->max_reads),
		.flow_control = 1,
		.rnr_retry_count = RETRY_FOREVER,
	};
	struct ibv_qp_attr timer = {.min_rnr_timer = RNR_TIMER};

	if (ash_rdma_lib.rdma_accept(s->id, &param))
		return verbs_error();
	/* If the driver refuses, retries are only slower. */
	(void)ash_rdma_lib.ibv_modify_qp(s->id->qp, &timer, IBV_QP_MIN_RNR_TIMER);
	return 0;
}

static void op_reject(struct ash_qp *qp, const void *data, uint8_t bytes)
{
	(void)ash_rdma_lib.rdma_reject(served_of(qp)->id, data, bytes);
}

static void op_close(struct ash_qp *qp)
{
	struct served *s = served_of(qp);

	verbs_destroy_qp(s->id);
	if (s->user.cq)
		cq_detach(&s->user);
	for (unsigned i = 0; i < s->region_count; i++) {
		const struct ibv_mr mr = *s->regions[i];

		ash_rdma_lib.ibv_dereg_mr(s->regions[i]);
		munmap(mr.addr, mr.length);
	}
	ash_rdma_lib.rdma_destroy_id(s->id);
	if (s->adapter)
		adapter_put(s->adapter);
	free(s);
}

/* ---------------------------------------------------------------- work requests */

static struct ibv_sge sge_of(const struct served *s, const struct ash_work *work)
{
	uintptr_t at = (uintptr_t)work->local;

	for (unsigned i = 0; i < s->region_count; i++) {
		const struct ibv_mr *mr = s->regions[i];

		if (at >= (uintptr_t)mr->addr &&
		    at + work->bytes <= (uintptr_t)mr->addr + mr->length)
			return (struct ibv_sge){at, work->bytes, mr->lkey};
	}
	assert(!work->bytes);
	return (struct ibv_sge){0};
}

static int op_receive(struct ash_qp *qp, const struct ash_work *work, unsigned count)
{
	struct ibv_recv_wr wr[ASH_QP_BATCH], *bad;
	struct ibv_sge sge[ASH_QP_BATCH];
	struct served *s = served_of(qp);
	union work_id id = s->user.work_id;

	assert(count && count <= ASH_QP_BATCH);
	id.receive = 1;
	for (unsigned i = 0; i < count; i++) {
		id.index = work[i].id;
		sge[i] = sge_of(s, &work[i]);
		wr[i] = (struct ibv_recv_wr){.wr_id = id.raw,
					     .next = i + 1 < count ? &wr[i + 1] : NULL,
					     .sg_list = &sge[i],
					     .num_sge = 1};
	}
	return ibv_post_recv(s->id->qp, wr, &bad) ? -EIO : 0;
}

static void set_operation(const struct served *s, struct ibv_send_wr *wr,
			  const struct ash_work *work)
{
	if (work->verb == ASH_VERB_READ || work->verb == ASH_VERB_WRITE) {
		wr->opcode = work->verb == ASH_VERB_READ ? IBV_WR_RDMA_READ : IBV_WR_RDMA_WRITE;
		wr->wr.rdma.remote_addr = work->remote;
		wr->wr.rdma.rkey = work->key;
		return;
	}
	wr->opcode = IBV_WR_SEND;
	if (work->verb == ASH_VERB_SEND_INVALIDATE && s->adapter->can_invalidate) {
		wr->opcode = IBV_WR_SEND_WITH_INV;
		wr->invalidate_rkey = work->key;
	}
	if (work->bytes && work->bytes <= s->inline_bytes)
		wr->send_flags |= IBV_SEND_INLINE;
}

static int op_send(struct ash_qp *qp, const struct ash_work *work, unsigned count)
{
	struct ibv_send_wr wr[ASH_QP_BATCH];
	struct ibv_sge sge[ASH_QP_BATCH];
	struct served *s = served_of(qp);
	union work_id id = s->user.work_id;

	assert(count && count <= ASH_QP_BATCH);
	for (unsigned i = 0; i < count; i++) {
		id.index = work[i].id;
		sge[i] = sge_of(s, &work[i]);
		wr[i] = (struct ibv_send_wr){.wr_id = id.raw,
					     .next = i + 1 < count ? &wr[i + 1] : NULL,
					     .sg_list = work[i].bytes ? &sge[i] : NULL,
					     .num_sge = work[i].bytes != 0,
					     .send_flags =
						     work[i].signaled ? IBV_SEND_SIGNALED : 0};
		set_operation(s, &wr[i], &work[i]);
	}
	return verbs_post_send(s->adapter, s->id, wr);
}

void service_on_request(struct ash_rdma *rdma, struct ash_rdma_service *service,
			const struct rdma_cm_event *event)
{
	static const struct ash_qp_ops ops = {op_open,	  op_pin,  op_accept, op_reject,
					      op_receive, op_send, op_close};
	const struct rdma_conn_param *param = &event->param.conn;
	/* The event states the depths from the receiver's point of view. */
	const struct ash_qp_request request = {param->private_data,
					       param->private_data ? param->private_data_len : 0,
					       param->initiator_depth};
	struct served *s = ash_xcalloc(1, sizeof(*s));
	struct ash_endpoint peer;

	s->qp.ops = &ops;
	s->rdma = rdma;
	s->id = event->id;
	s->id->context = &s->handler;
	s->handler.on_event = on_cm_event;
	s->user = (struct cq_user){.complete = on_completion, .fail = on_failure};
	s->peer_reads = request.reads;
	ash_sock_endpoint(&s->id->route.addr.dst_storage, &peer);
	service->on_request(service, &s->qp, &peer, &request);
}
