// SPDX-License-Identifier: GPL-2.0-only
/*
 * Connection setup and teardown through RDMA CM. Steps that wait for the adapter run in one work
 * item per link, which serializes them.
 *
 * Device removal is an ordinary link failure: RDMA CM holds the removal back until the CM ID is
 * destroyed, and that is the last of a link's resources to go.
 */
#include "rdma_int.h"

#include <linux/sched/mm.h>
#include <linux/slab.h>

#define RESOLVE_TIMEOUT_MS 2000
#define RETRY_COUNT 7	  /* the maximum */
#define RNR_RETRY_COUNT 6 /* credits rule RNR out; 7 would retry forever */

/* Writeback waits for this one. */
static struct workqueue_struct *state_queue;
/* rdma_destroy_id() flushes work without WQ_MEM_RECLAIM, so it cannot run on state_queue. */
static struct workqueue_struct *free_queue;

int asr_workqueues_create(void)
{
	state_queue = alloc_workqueue("ashlar_rdma", WQ_UNBOUND | WQ_MEM_RECLAIM, 0);
	if (!state_queue)
		return -ENOMEM;
	free_queue = alloc_workqueue("ashlar_rdma_free", WQ_UNBOUND, 0);
	if (!free_queue) {
		destroy_workqueue(state_queue);
		return -ENOMEM;
	}
	return 0;
}

void asr_workqueues_destroy(void)
{
	destroy_workqueue(free_queue);
	destroy_workqueue(state_queue);
}

/* Hands the link to the worker: earlier writes are visible once it sees @flag. */
static void announce(struct asr_link *link, enum asr_flag flag)
{
	unsigned long irq;

	spin_lock_irqsave(&link->lock, irq);
	if (!test_and_set_bit(flag, &link->flags) && !link->destroyed)
		ask_link_wake(&link->base);
	spin_unlock_irqrestore(&link->lock, irq);
}

static bool announced(struct asr_link *link, enum asr_flag flag)
{
	/* Pairs with the full barrier of test_and_set_bit(). */
	return smp_load_acquire(&link->flags) & BIT(flag);
}

void asr_fail(struct asr_link *link, int err, const char *text)
{
	unsigned long irq;

	spin_lock_irqsave(&link->lock, irq);
	if (!link->failure && !link->destroyed) {
		link->failure_text = text;
		/* Publishes the text to asr_state(). */
		smp_store_release(&link->failure, err);
		ask_link_wake(&link->base);
	}
	spin_unlock_irqrestore(&link->lock, irq);
}

int asr_state(struct asr_link *link)
{
	/* Pairs with asr_fail(). */
	int err = smp_load_acquire(&link->failure);

	if (err)
		return asr_error(link, err, link->failure_text);
	return announced(link, ASR_ESTABLISHED) ? 0 : -EINPROGRESS;
}

static void request_step(struct asr_link *link, enum asr_flag flag)
{
	if (!test_and_set_bit(flag, &link->flags))
		queue_work(state_queue, &link->state_work);
}

static void fail_resolution(struct asr_link *link, int err)
{
	if (err == -ENODEV || err == -EADDRNOTAVAIL)
		asr_fail(link, -ENODEV, "no RDMA device serves the address");
	else
		asr_fail(link, err < 0 ? err : -EHOSTUNREACH, "cannot resolve the RDMA address");
}

static void on_established(struct asr_link *link, const struct rdma_conn_param *param)
{
	struct ash_rdma_offer peer;
	const char *why;
	int err;

	err = ash_rdma_offer_decode(param->private_data, param->private_data_len, &peer, &why);
	if (!err)
		err = ash_rdma_flow_init(&link->flow, &link->offer, &peer, false, &why);
	if (err)
		asr_fail(link, err, why);
	else
		announce(link, ASR_ESTABLISHED);
}

static void on_rejected(struct asr_link *link, struct rdma_cm_event *event)
{
	u8 bytes;
	const void *data = rdma_consumer_reject_data(link->cm, event, &bytes);

	asr_fail(link, ash_rdma_reject_errno(data, bytes),
		 data ? "the SDS rejected the RDMA connection"
		      : "the SDS does not listen for RDMA");
}

static int on_cm_event(struct rdma_cm_id *cm, struct rdma_cm_event *event)
{
	struct asr_link *link = cm->context;
	unsigned int noio;
	int err;

	switch (event->event) {
	case RDMA_CM_EVENT_ADDR_RESOLVED:
		noio = memalloc_noio_save();
		err = rdma_resolve_route(cm, RESOLVE_TIMEOUT_MS);
		memalloc_noio_restore(noio);
		if (err)
			asr_fail(link, err, "cannot resolve the RDMA route");
		break;
	case RDMA_CM_EVENT_ROUTE_RESOLVED:
		request_step(link, ASR_ROUTED);
		break;
	case RDMA_CM_EVENT_ESTABLISHED:
		on_established(link, &event->param.conn);
		break;
	case RDMA_CM_EVENT_REJECTED:
		on_rejected(link, event);
		break;
	case RDMA_CM_EVENT_ADDR_ERROR:
		fail_resolution(link, event->status);
		break;
	case RDMA_CM_EVENT_ROUTE_ERROR:
	case RDMA_CM_EVENT_UNREACHABLE:
		asr_fail(link, -EHOSTUNREACH, rdma_event_msg(event->event));
		break;
	case RDMA_CM_EVENT_DEVICE_REMOVAL:
		asr_fail(link, -ENODEV, "the RDMA device was removed");
		break;
	default:
		asr_fail(link, -ECONNRESET, rdma_event_msg(event->event));
		break;
	}
	return 0;
}

static void resolve_address(struct asr_link *link)
{
	struct sockaddr *local = (struct sockaddr *)&link->params.local;
	struct rdma_cm_id *cm;
	int err;

	cm = rdma_create_id(&init_net, on_cm_event, link, RDMA_PS_TCP, IB_QPT_RC);
	if (IS_ERR(cm)) {
		asr_fail(link, PTR_ERR(cm), "cannot create an RDMA CM ID");
		return;
	}
	link->cm = cm;
	if (link->config.tos || link->params.tos)
		rdma_set_service_type(cm, link->config.tos ?: link->params.tos);
	rdma_set_ack_timeout(cm, link->config.ack_timeout);
	err = rdma_resolve_addr(cm, local->sa_family == AF_UNSPEC ? NULL : local,
				(struct sockaddr *)&link->params.remote, RESOLVE_TIMEOUT_MS);
	if (err)
		fail_resolution(link, err);
}

static void request_connection(struct asr_link *link)
{
	struct ash_wire_rdma_offer offer;
	struct rdma_conn_param param = {
		.private_data = &offer,
		.private_data_len = sizeof(offer),
		.flow_control = 1,
		.retry_count = RETRY_COUNT,
		.rnr_retry_count = RNR_RETRY_COUNT,
	};
	int err;

	link->device = link->cm->device;
	err = asr_queue_create(link);
	if (err) {
		asr_fail(link, err, "cannot allocate RDMA resources");
		return;
	}
	link->offer = (struct ash_rdma_offer){
		.fragment_bytes = ASR_BUFFER_BYTES,
		.features = ASH_RDMA_PACKED,
		.credits = link->config.buffers,
		.keys = link->config.keys,
	};
	if (link->config.keys && link->config.remote_invalidate)
		link->offer.features |= ASH_RDMA_INVALIDATE;
	ash_rdma_offer_encode(&link->offer, &offer);
	param.responder_resources = link->config.read_depth;
	err = rdma_connect(link->cm, &param);
	if (err)
		asr_fail(link, err, "cannot send the RDMA connection request");
}

static void tear_down(struct asr_link *link)
{
	if (test_bit(ASR_DRAINED, &link->flags))
		return;
	if (link->qp)
		rdma_disconnect(link->cm);
	asr_queue_destroy(link);
	announce(link, ASR_DRAINED);
}

static void state_work(struct work_struct *work)
{
	struct asr_link *link = container_of(work, struct asr_link, state_work);
	/* The RDMA stack allocates with GFP_KERNEL, which could wait for our own volumes. */
	unsigned int noio = memalloc_noio_save();

	if (announced(link, ASR_CLOSING))
		tear_down(link);
	else if (test_and_clear_bit(ASR_ROUTED, &link->flags))
		request_connection(link);
	else if (!link->cm)
		resolve_address(link);
	memalloc_noio_restore(noio);
}

static void free_work(struct work_struct *work)
{
	struct asr_link *link = container_of(work, struct asr_link, free_work);
	unsigned int noio = memalloc_noio_save();

	if (link->cm)
		rdma_destroy_id(link->cm);
	cancel_work_sync(&link->state_work);
	kfree(link);
	memalloc_noio_restore(noio);
}

int asr_connect(const struct ask_link_params *params, struct ask_link **ret_link)
{
	struct asr_link *link = kzalloc(sizeof(*link), ASK_GFP);

	if (!link)
		return -ENOMEM;
	link->base.owner = params->owner;
	link->params = *params;
	link->config = asr_config;
	if (params->probe) {
		link->config.buffers = ASH_RDMA_CREDITS_MIN;
		link->config.keys = 0;
		asr_count(ASR_PROBE_CONNECTIONS);
	}
	link->flags = BIT(ASR_CQ_EVENT);
	spin_lock_init(&link->lock);
	INIT_LIST_HEAD(&link->free_keys);
	INIT_LIST_HEAD(&link->answered_keys);
	INIT_WORK(&link->state_work, state_work);
	INIT_WORK(&link->free_work, free_work);
	*ret_link = &link->base;
	queue_work(state_queue, &link->state_work);
	return 0;
}

void asr_close(struct ask_link *base)
{
	request_step(asr_link_of(base), ASR_CLOSING);
}

bool asr_drained(struct ask_link *base)
{
	return announced(asr_link_of(base), ASR_DRAINED);
}

void asr_destroy(struct ask_link *base)
{
	struct asr_link *link = asr_link_of(base);

	spin_lock_irq(&link->lock);
	link->destroyed = true;
	spin_unlock_irq(&link->lock);
	queue_work(free_queue, &link->free_work);
}
