// SPDX-License-Identifier: MIT
/*
 * An RDMA-like transport over the connections of net.c. Its adapter reads and writes a request's
 * pages while the worker sleeps, and goes on doing so after revoke() or close(), until the key is
 * invalidated or the queue pair has drained. Reusing the pages before then fails the run.
 */
#include "tests/kmod/module.h"

#define DEPTH 64U
#define MESSAGE_BYTES (ASK_HEAD_MAX_BYTES + ASH_AUX_MAX_BYTES)

struct slot {
	struct list_head link;	 /* qp->slots, in the order submitted */
	struct list_head mapped; /* while the adapter may access the pages */
	struct qp *qp;
	struct ask_xfer *xfer;
	struct ask_xfer region; /* the adapter's own copy */
	struct sim_event invalidated;
	bool sent, revoked;
	u32 head_bytes;
	u8 head[ASK_HEAD_MAX_BYTES]; /* of the request, then of the reply */
};

struct qp {
	struct ask_link link;
	struct km_link *wire; /* NULL: drained */
	struct list_head slots;
	struct sim_event doorbell, drains;
	u32 held, tx_at, tx_bytes, rx_bytes;
	int error;
	bool destroyed;
	u8 tx[MESSAGE_BYTES], rx[MESSAGE_BYTES];
};

static LIST_HEAD(mapped);

static struct qp *qp_of(struct ask_link *link)
{
	return container_of(link, struct qp, link);
}

static void interrupt(struct qp *qp)
{
	if (!qp->destroyed)
		ask_link_wake(&qp->link);
}

void km_rdma_check_released(const struct request *rq)
{
	const struct slot *s;

	list_for_each_entry(s, &mapped, mapped)
		if (rq && s->region.rq == rq)
			sim_fail(&km_world, "dma", "the pages of tag %llx are reused while mapped",
				 s->region.tag);
}

/* ------------------------------------------------------------ the adapter */

static void dma(struct slot *s, u8 *wire)
{
	const struct ask_xfer *r = &s->region;
	bool out = r->direction == ASK_DATA_OUT;
	struct ask_cursor cursor;

	km_count.late_dma += s->revoked || sim_scheduled(&s->qp->drains);
	if (r->bounce) {
		memcpy(out ? wire : r->bounce, out ? r->bounce : wire, r->bytes);
		return;
	}
	ask_cursor_init(&cursor, r->rq);
	ask_cursor_copy(&cursor, wire, r->bytes, out);
}

static bool fetch_message(struct qp *qp)
{
	struct slot *s;

	list_for_each_entry(s, &qp->slots, link) {
		if (s->sent || list_empty(&s->mapped))
			continue;
		s->sent = true;
		memcpy(qp->tx, s->head, s->head_bytes);
		qp->tx_at = 0;
		qp->tx_bytes = s->head_bytes;
		if (s->region.direction == ASK_DATA_OUT) {
			dma(s, qp->tx + qp->tx_bytes);
			qp->tx_bytes += s->region.bytes;
		}
		return true;
	}
	return false;
}

static void transmit(struct qp *qp)
{
	while (qp->tx_at < qp->tx_bytes || fetch_message(qp)) {
		int n = km_link_send(qp->wire, qp->tx + qp->tx_at, qp->tx_bytes - qp->tx_at);

		if (n < 0)
			return;
		qp->tx_at += (u32)n;
	}
}

static void place(struct qp *qp, const struct ash_hdr *h, u32 crcs)
{
	struct slot *s;

	list_for_each_entry(s, &qp->slots, link) {
		if (s->region.tag != h->tag || list_empty(&s->mapped))
			continue;
		if (crcs)
			dma(s, qp->rx + ASH_HDR_BYTES + crcs * sizeof(ash_le32));
		memcpy(s->head, qp->rx, sizeof(s->head));
		list_del_init(&s->mapped);
		return;
	}
	if (crcs)
		qp->error = -EACCES; /* a write to an invalid key breaks the queue pair */
}

static void receive(struct qp *qp)
{
	while (!qp->error) {
		u32 wanted = ASH_HDR_BYTES;
		u32 crcs = 0;
		u32 bytes;
		struct ash_hdr h = {0};
		int n;

		if (qp->rx_bytes >= ASH_HDR_BYTES && !ash_hdr_decode(qp->rx, &h))
			wanted += (u32)ash_hdr_payload(&h, &crcs, &bytes);
		if (qp->rx_bytes == wanted) {
			place(qp, &h, crcs);
			qp->rx_bytes = 0;
			continue;
		}
		n = km_link_receive(qp->wire, qp->rx + qp->rx_bytes, wanted - qp->rx_bytes);
		if (n == -EAGAIN)
			return;
		if (n > 0)
			qp->rx_bytes += (u32)n;
		else
			qp->error = n ? n : -ECONNRESET;
	}
}

static void on_wire(void *owner, enum km_news news)
{
	if (news == KM_NEWS_ROOM) {
		transmit(owner);
		return;
	}
	receive(owner);
	interrupt(owner);
}

static void on_doorbell(struct sim_event *event)
{
	transmit(container_of(event, struct qp, doorbell));
}

/* A resumed SDS may write into the pages up to the last moment. */
static void unmap(struct slot *s)
{
	static u8 garbage[MESSAGE_BYTES] = {0xde, 0xad};

	if (!list_empty(&s->mapped) && s->sent && s->region.direction == ASK_DATA_IN)
		dma(s, garbage);
	list_del_init(&s->mapped);
}

static void on_invalidated(struct sim_event *event)
{
	struct slot *s = container_of(event, struct slot, invalidated);

	unmap(s);
	interrupt(s->qp);
}

static void free_slot(struct slot *s)
{
	sim_cancel(&km_world, &s->invalidated);
	list_del(&s->link);
	s->qp->held--;
	free(s);
}

static void on_drained(struct sim_event *event)
{
	struct qp *qp = container_of(event, struct qp, drains);
	struct slot *s;
	struct slot *next;

	list_for_each_entry_safe(s, next, &qp->slots, link) {
		unmap(s);
		free_slot(s);
	}
	sim_cancel(&km_world, &qp->doorbell);
	km_link_close(qp->wire);
	qp->wire = NULL;
	interrupt(qp);
}

/* ------------------------------------------------------------ the transport */

static uint64_t teardown_ns(void)
{
	return km_span(km_plan.fault_ms ? 100 * SIM_MS : SIM_MS);
}

static int qp_connect(const struct ask_link_params *params, struct ask_link **ret_link)
{
	struct qp *qp = kernel_alloc(sizeof(*qp), ASK_GFP);

	if (!qp)
		return -ENOMEM;
	qp->link.owner = params->owner;
	qp->link.depth = DEPTH;
	qp->doorbell.fn = on_doorbell;
	qp->drains.fn = on_drained;
	INIT_LIST_HEAD(&qp->slots);
	qp->wire = km_connect(&qp->link, &params->remote, true, on_wire, qp);
	*ret_link = &qp->link;
	return 0;
}

static int complete(struct ask_link *link, struct slot *s)
{
	struct ask_reply reply = {.body = s->head + ASH_HDR_BYTES};

	if (s->revoked) {
		ask_link_released(link, s->xfer);
		return 0;
	}
	if (ask_link_match(link, s->head, &reply) || reply.xfer != s->xfer) {
		sim_fail(&km_world, "protocol", "the engine lost tag %llx", s->region.tag);
		return -EPROTO;
	}
	km_count.rdma_replies++;
	return ask_link_reply(link, &reply);
}

static int qp_poll(struct ask_link *link)
{
	struct qp *qp = qp_of(link);
	struct slot *s;
	struct slot *next;
	int err = qp->error;

	list_for_each_entry_safe(s, next, &qp->slots, link) {
		if (err || !list_empty(&s->mapped))
			continue;
		err = complete(link, s);
		free_slot(s);
	}
	return err || km_link_is_up(qp->wire) ? err : -EINPROGRESS;
}

static int qp_submit(struct ask_link *link, struct ask_xfer *xfer, const void *head, u32 head_bytes)
{
	struct qp *qp = qp_of(link);
	struct slot *s;

	km_rdma_check_released(xfer->rq);
	if (qp->held == DEPTH)
		return -EAGAIN;
	s = calloc(1, sizeof(*s));
	if (!s)
		abort();
	s->qp = qp;
	s->xfer = xfer;
	s->region = *xfer;
	s->invalidated.fn = on_invalidated;
	s->head_bytes = head_bytes;
	memcpy(s->head, head, head_bytes);
	list_add_tail(&s->link, &qp->slots);
	list_add_tail(&s->mapped, &mapped);
	qp->held++;
	xfer->context = s;
	return 0;
}

static int qp_commit(struct ask_link *link)
{
	if (!sim_scheduled(&qp_of(link)->doorbell))
		sim_in(&km_world, &qp_of(link)->doorbell, sim_latency(&km_world, 10 * SIM_US));
	return 0;
}

static int qp_revoke(struct ask_link *link, struct ask_xfer *xfer)
{
	struct slot *s = xfer->context;

	if (km_chance(100))
		return -EBUSY;
	km_count.revoked++;
	s->revoked = true;
	sim_in(&km_world, &s->invalidated, teardown_ns());
	return -EINPROGRESS;
}

static bool qp_silent(struct ask_link *link, unsigned int ms)
{
	struct km_link_state state;

	km_link_ask(qp_of(link)->wire, &state);
	return km_world.now >= state.heard_at + ms * SIM_MS;
}

static void qp_close(struct ask_link *link)
{
	sim_in(&km_world, &qp_of(link)->drains, teardown_ns());
}

static bool qp_drained(struct ask_link *link)
{
	return !qp_of(link)->wire || (km_plan.canary == KM_CANARY_RELEASE && !link->control.bounce);
}

static void qp_destroy(struct ask_link *link)
{
	struct qp *qp = qp_of(link);

	qp->destroyed = true;
	if (!qp->wire) /* only the canary leaves the adapter running */
		free(qp);
}

const struct ask_transport km_rdma = {
	.kind = ASH_TRANSPORT_RDMA,
	.connect = qp_connect,
	.poll = qp_poll,
	.submit = qp_submit,
	.commit = qp_commit,
	.revoke = qp_revoke,
	.silent = qp_silent,
	.close = qp_close,
	.drained = qp_drained,
	.destroy = qp_destroy,
};
