// SPDX-License-Identifier: GPL-2.0-only
/* A link's queue pair, buffers and completion queue. The engine's worker polls completions. */
#include "rdma_int.h"

#include <linux/log2.h>
#include <linux/slab.h>

#define POLL_ROUNDS 8 /* then the worker's other links get a turn */

/* A SEND per buffer, a registration and an invalidation per key, and the probe. */
static u32 send_depth(const struct asr_config *config)
{
	return config->buffers + 2 * config->keys + 1;
}

static u32 receive_depth(const struct asr_config *config)
{
	return config->buffers + ASH_RDMA_UPDATE_BUFFERS;
}

static int apply_device_limits(struct asr_config *config, const struct ib_device_attr *attr)
{
	config->key_pages = min_t(u32, config->key_pages, attr->max_fast_reg_page_list_len);
	config->read_depth = min_t(u32, config->read_depth, attr->max_qp_rd_atom);
	if (!(attr->device_cap_flags & IB_DEVICE_MEM_MGT_EXTENSIONS) || !config->key_pages ||
	    !config->read_depth)
		config->keys = 0;
	while (max(send_depth(config), receive_depth(config)) > attr->max_qp_wr ||
	       send_depth(config) + receive_depth(config) > attr->max_cqe) {
		if (config->buffers == ASH_RDMA_CREDITS_MIN && !config->keys)
			return -EOPNOTSUPP;
		config->buffers = max(config->buffers / 2, ASH_RDMA_CREDITS_MIN);
		config->keys /= 2;
	}
	return 0;
}

static void buffers_destroy(struct asr_link *link, struct asr_buffer *buffers, u32 count,
			    enum dma_data_direction direction)
{
	u32 i;

	for (i = 0; buffers && i < count; i++) {
		ib_dma_unmap_single(link->device, buffers[i].sge.addr, ASR_BUFFER_BYTES, direction);
		kfree(buffers[i].data);
	}
	kvfree(buffers);
}

static bool buffer_init(struct asr_link *link, struct asr_buffer *buffer,
			enum dma_data_direction direction)
{
	buffer->data = kzalloc(ASR_BUFFER_BYTES, ASK_GFP);
	if (!buffer->data)
		return false;
	buffer->sge = (struct ib_sge){
		.addr = ib_dma_map_single(link->device, buffer->data, ASR_BUFFER_BYTES, direction),
		.length = ASR_BUFFER_BYTES,
		.lkey = link->pd->local_dma_lkey,
	};
	if (ib_dma_mapping_error(link->device, buffer->sge.addr)) {
		kfree(buffer->data);
		return false;
	}
	return true;
}

static struct asr_buffer *buffers_create(struct asr_link *link, u32 count,
					 enum dma_data_direction direction)
{
	struct asr_buffer *buffers = kvcalloc(count, sizeof(*buffers), ASK_GFP);
	u32 i;

	for (i = 0; buffers && i < count; i++) {
		if (!buffer_init(link, &buffers[i], direction)) {
			buffers_destroy(link, buffers, i, direction);
			return NULL;
		}
	}
	return buffers;
}

static void schedule_poll(struct asr_link *link)
{
	if (!test_and_set_bit(ASR_CQ_EVENT, &link->flags))
		ask_link_wake(&link->base);
}

static void on_completion(struct ib_cq *cq, void *link)
{
	schedule_poll(link);
}

static void on_async_event(struct ib_event *event, void *link)
{
	switch (event->event) {
	case IB_EVENT_CQ_ERR:
	case IB_EVENT_QP_FATAL:
	case IB_EVENT_QP_REQ_ERR:
	case IB_EVENT_QP_ACCESS_ERR:
		asr_fail(link, -ECONNABORTED, ib_event_msg(event->event));
		break;
	default:
		break;
	}
}

/* Drivers such as mlx5 give their first completion vectors to the CPUs of the adapter's node. */
static int local_vectors(struct ib_device *device)
{
	int all = max(device->num_comp_vectors, 1), node = ibdev_to_node(device);
	int cpus = node == NUMA_NO_NODE ? 0 : nr_cpus_node(node);

	return cpus ? min(cpus, all) : all;
}

static int queue_pair_create(struct asr_link *link)
{
	struct ib_cq_init_attr cq_attr = {
		.cqe = send_depth(&link->config) + receive_depth(&link->config),
		.comp_vector = link->params.queue % local_vectors(link->device),
	};
	struct ib_qp_init_attr qp_attr = {
		.event_handler = on_async_event,
		.qp_context = link,
		.cap.max_send_wr = send_depth(&link->config),
		.cap.max_recv_wr = receive_depth(&link->config),
		.cap.max_send_sge = 1,
		.cap.max_recv_sge = 1,
		.sq_sig_type = IB_SIGNAL_REQ_WR,
		.qp_type = IB_QPT_RC,
	};
	struct ib_pd *pd;
	struct ib_cq *cq;
	int err;

	pd = ib_alloc_pd(link->device, 0);
	if (IS_ERR(pd))
		return PTR_ERR(pd);
	link->pd = pd;
	cq = ib_create_cq(link->device, on_completion, on_async_event, link, &cq_attr);
	if (IS_ERR(cq))
		return PTR_ERR(cq);
	link->cq = cq;
	qp_attr.send_cq = cq;
	qp_attr.recv_cq = cq;
	err = rdma_create_qp(link->cm, pd, &qp_attr);
	if (!err)
		link->qp = link->cm->qp;
	return err;
}

int asr_queue_create(struct asr_link *link)
{
	int err = apply_device_limits(&link->config, &link->device->attrs);
	u32 i;

	if (!err)
		err = asr_budget_take(link);
	if (!err)
		err = queue_pair_create(link);
	if (!err)
		err = asr_keys_create(link);
	if (err)
		return err;
	link->tx.size = rounddown_pow_of_two(link->config.buffers);
	link->tx.ring = buffers_create(link, link->tx.size, DMA_TO_DEVICE);
	link->rx.size = receive_depth(&link->config);
	link->rx.buffers = buffers_create(link, link->rx.size, DMA_FROM_DEVICE);
	if (!link->tx.ring || !link->rx.buffers)
		return -ENOMEM;
	for (i = 0; i < link->rx.size; i++)
		asr_receive_queue(link, &link->rx.buffers[i]);
	return asr_receive_post(link);
}

/*
 * Destroying the queue pair ends all DMA. Unlike ib_drain_qp(), that does not depend on flush
 * completions, which some adapters omit; none is needed, because the completion queue goes too.
 */
void asr_queue_destroy(struct asr_link *link)
{
	if (link->qp)
		rdma_destroy_qp(link->cm);
	if (link->cq)
		ib_destroy_cq(link->cq);
	asr_keys_destroy(link);
	asr_budget_return(link);
	buffers_destroy(link, link->tx.ring, link->tx.size, DMA_TO_DEVICE);
	buffers_destroy(link, link->rx.buffers, link->rx.size, DMA_FROM_DEVICE);
	if (link->pd)
		ib_dealloc_pd(link->pd);
}

static int handle_completion(struct asr_link *link, const struct ib_wc *wc)
{
	u32 number = lower_32_bits(wc->wr_id);

	if (wc->status != IB_WC_SUCCESS)
		return asr_error(link, wc->status == IB_WC_RETRY_EXC_ERR ? -ETIMEDOUT : -ECONNRESET,
				 ib_wc_status_msg(wc->status));
	switch (upper_32_bits(wc->wr_id)) {
	case ASR_RECEIVE:
		return asr_receive(link, &link->rx.buffers[number], wc);
	case ASR_SEND:
		link->tx.completed = number + 1; /* and the unsignaled SENDs before it */
		break;
	case ASR_INVALIDATE:
		link->keys[number].valid = false;
		break;
	case ASR_PROBE:
		link->tx.completed = number;
		link->tx.probing = false;
		break;
	}
	return 0;
}

/* Return: the number of completions, or a link failure. */
static int poll_batch(struct asr_link *link)
{
	int count = ib_poll_cq(link->cq, ASR_POLL_BATCH, link->completions);
	int i, err;

	if (count < 0)
		return asr_error(link, -EIO, "cannot poll the completion queue");
	if (count)
		link->tx.waiting_since = jiffies;
	for (i = 0; i < count; i++) {
		err = handle_completion(link, &link->completions[i]);
		if (err)
			return err;
	}
	return count;
}

/* Leaves the completion queue empty and armed, or schedules another poll. */
static int poll_completions(struct asr_link *link)
{
	int round, count, missed;

	for (round = 0; round < POLL_ROUNDS; round++) {
		count = poll_batch(link);
		if (count < 0)
			return count;
		if (count == ASR_POLL_BATCH)
			continue;
		missed = ib_req_notify_cq(link->cq, IB_CQ_NEXT_COMP | IB_CQ_REPORT_MISSED_EVENTS);
		if (missed < 0)
			return asr_error(link, -EIO, "cannot arm the completion queue");
		if (!missed)
			return 0;
	}
	schedule_poll(link);
	return 0;
}

int asr_poll(struct ask_link *base)
{
	struct asr_link *link = asr_link_of(base);
	int err = asr_state(link);

	if (err || !test_and_clear_bit(ASR_CQ_EVENT, &link->flags))
		return err;
	err = poll_completions(link);
	if (!err)
		err = asr_keys_deliver(link);
	if (err)
		return err;
	/* Before any SEND, which returns the credits for these buffers. */
	if (asr_receive_post(link))
		return asr_error(link, -EIO, "cannot post to the receive queue");
	return asr_commit(base);
}
