// SPDX-License-Identifier: MIT
#include "tests/unit/io/rdma/model_adapter.h"

#include <fcntl.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "common/base/clean.h"

struct model_adapter model;
static int events[2];

static int query_device(struct ibv_context *verbs, struct ibv_device_attr *attr)
{
	*attr = (struct ibv_device_attr){.max_cqe = 65536, .max_sge = 8, .max_qp_wr = 4096};
	return 0;
}

static int query_port(struct ibv_context *verbs, uint8_t port, struct _compat_ibv_port_attr *attr)
{
	*(struct ibv_port_attr *)attr = model.port;
	return 0;
}

static const char *get_device_name(struct ibv_device *device)
{
	return "model0";
}

static const char *event_type_str(enum ibv_event_type type)
{
	return "a modelled event";
}

static int get_async_event(struct ibv_context *verbs, struct ibv_async_event *event)
{
	return read(verbs->async_fd, event, sizeof(*event)) == sizeof(*event) ? 0 : -1;
}

static void ack_async_event(struct ibv_async_event *event)
{
	model.unacknowledged--;
}

static struct ibv_pd *alloc_pd(struct ibv_context *verbs)
{
	return ash_xcalloc(1, sizeof(struct ibv_pd));
}

static int dealloc_pd(struct ibv_pd *pd)
{
	free(pd);
	return 0;
}

static struct ibv_comp_channel *create_comp_channel(struct ibv_context *verbs)
{
	struct ibv_comp_channel *channel = ash_xcalloc(1, sizeof(*channel));

	channel->fd = eventfd(0, EFD_CLOEXEC);
	return channel;
}

static int destroy_comp_channel(struct ibv_comp_channel *channel)
{
	close(channel->fd);
	free(channel);
	return 0;
}

static struct ibv_cq *create_cq(struct ibv_context *verbs, int entries, void *context,
				struct ibv_comp_channel *channel, int vector)
{
	struct ibv_cq *cq = ash_xcalloc(1, sizeof(*cq));

	cq->context = verbs;
	model.vector = vector;
	model.cqs++;
	return cq;
}

static int destroy_cq(struct ibv_cq *cq)
{
	model.cqs--;
	free(cq);
	return 0;
}

static struct ibv_mr *reg_mr(struct ibv_pd *pd, void *at, size_t bytes, int access)
{
	struct ibv_mr *mr = ash_xcalloc(1, sizeof(*mr));

	*mr = (struct ibv_mr){.addr = at, .length = bytes};
	model.pinned_bytes += bytes;
	return mr;
}

static int dereg_mr(struct ibv_mr *mr)
{
	model.pinned_bytes -= mr->length;
	free(mr);
	return 0;
}

static int modify_qp(struct ibv_qp *qp, struct ibv_qp_attr *attr, int mask)
{
	if (qp->state != IBV_QPS_RTS || mask != IBV_QP_MIN_RNR_TIMER)
		return EINVAL;
	model.rnr_timer = attr->min_rnr_timer;
	return 0;
}

static int destroy_qp(struct ibv_qp *qp)
{
	free(qp);
	return 0;
}

static int poll_cq(struct ibv_cq *cq, int count, struct ibv_wc *wc)
{
	return 0;
}

static int post_recv(struct ibv_qp *qp, struct ibv_recv_wr *wr, struct ibv_recv_wr **bad)
{
	return 0;
}

static int cm_create_qp(struct rdma_cm_id *id, struct ibv_pd *pd, struct ibv_qp_init_attr *attr)
{
	if (attr->cap.max_inline_data > model.inline_max) {
		errno = EINVAL;
		return -1;
	}
	id->qp = ash_xcalloc(1, sizeof(*id->qp));
	*id->qp = (struct ibv_qp){.context = id->verbs, .qp_context = attr->qp_context, .pd = pd};
	return 0;
}

static int cm_create_id(struct rdma_event_channel *channel, struct rdma_cm_id **id, void *context,
			enum rdma_port_space space)
{
	*id = model_request(1);
	return 0;
}

static int cm_destroy_id(struct rdma_cm_id *id)
{
	free(id);
	return 0;
}

static int cm_bind_addr(struct rdma_cm_id *id, struct sockaddr *address)
{
	return 0;
}

static int cm_set_option(struct rdma_cm_id *id, int level, int name, void *value, size_t bytes)
{
	return 0;
}

static int cm_accept(struct rdma_cm_id *id, struct rdma_conn_param *param)
{
	id->qp->state = IBV_QPS_RTS;
	return 0;
}

static int cm_disconnect(struct rdma_cm_id *id)
{
	return 0;
}

static int cm_notify(struct rdma_cm_id *id, enum ibv_event_type type)
{
	model.notified = id;
	return 0;
}

void model_start(void)
{
	if (pipe2(events, O_CLOEXEC))
		abort();
	model = (struct model_adapter){
		.device.transport_type = IBV_TRANSPORT_IB,
		.verbs = {.device = &model.device,
			  .ops = {.poll_cq = poll_cq, .post_recv = post_recv},
			  .async_fd = events[0],
			  .num_comp_vectors = 63},
		.port = {.state = IBV_PORT_ACTIVE, .link_layer = IBV_LINK_LAYER_ETHERNET},
	};
	ash_rdma_lib = (struct ash_rdma_library){
		.ibv_query_device = query_device,
		.ibv_query_port = query_port,
		.ibv_get_device_name = get_device_name,
		.ibv_event_type_str = event_type_str,
		.ibv_get_async_event = get_async_event,
		.ibv_ack_async_event = ack_async_event,
		.ibv_alloc_pd = alloc_pd,
		.ibv_dealloc_pd = dealloc_pd,
		.ibv_create_comp_channel = create_comp_channel,
		.ibv_destroy_comp_channel = destroy_comp_channel,
		.ibv_create_cq = create_cq,
		.ibv_destroy_cq = destroy_cq,
		.ibv_reg_mr = reg_mr,
		.ibv_dereg_mr = dereg_mr,
		.ibv_modify_qp = modify_qp,
		.ibv_destroy_qp = destroy_qp,
		.rdma_create_qp = cm_create_qp,
		.rdma_create_id = cm_create_id,
		.rdma_destroy_id = cm_destroy_id,
		.rdma_bind_addr = cm_bind_addr,
		.rdma_set_option = cm_set_option,
		.rdma_accept = cm_accept,
		.rdma_disconnect = cm_disconnect,
		.rdma_notify = cm_notify,
	};
}

void model_stop(void)
{
	close(events[0]);
	close(events[1]);
}

struct rdma_cm_id *model_request(uint8_t port)
{
	struct rdma_cm_id *id = ash_xcalloc(1, sizeof(*id));

	id->verbs = &model.verbs;
	id->port_num = port;
	id->route.addr.dst_addr.sa_family = AF_INET;
	return id;
}

void model_raise(struct ibv_async_event event)
{
	model.unacknowledged++;
	if (write(events[1], &event, sizeof(event)) != sizeof(event))
		abort();
}
