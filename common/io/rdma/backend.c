// SPDX-License-Identifier: MIT
#include "common/io/rdma/backend.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "common/io/rdma/rdma_int.h"
#include "common/shared/sdc_times.h"
#include "common/tls/data_support.h"

#define SWEEP_NS (1000 * NS_PER_MS)
#define KEEPALIVE_NS (5000 * NS_PER_MS)
/* A close waits this long for queued messages to be acknowledged. */
#define LINGER_NS (20 * NS_PER_MS)
/* A stalled peer holds data buffers. The limits are those of the TCP transport. */
#define RECEIVE_STALL_NS (10000 * NS_PER_MS)
#define SEND_STALL_NS (15000 * NS_PER_MS)

static struct qp *qp_of(struct ash_conn *conn)
{
	return ash_container_of(conn, struct qp, c);
}

static void probe(struct qp *qp)
{
	qp->tx.probe_due = true;
	qp_mark_dirty(qp);
}

static bool unacknowledged_for(const struct qp *qp, uint64_t ns)
{
	return qp->tx.posted != qp->tx.completed && qp_now(qp) >= qp->tx.progress_ns + ns;
}

static void op_send(struct ash_conn *conn, struct ash_msg *msg)
{
	qp_tx_queue(qp_of(conn), msg);
}

static void op_close(struct ash_conn *conn)
{
	struct qp *qp = qp_of(conn);

	if (qp->ending)
		return;
	if (!conn->up || !qp->tx.first || unacknowledged_for(qp, LINGER_NS)) {
		qp_end(qp, 0);
		return;
	}
	qp->ending = qp->lingering = true;
	ash_timer_set(&qp->rdma->r->own, &qp->timer, qp_now(qp) + LINGER_NS);
}

static void on_handshake_turn(struct ash_conn *conn)
{
	qp_rx_run(qp_of(conn));
	qp_mark_dirty(qp_of(conn));
}

static void op_encrypt(struct ash_conn *conn, const uint8_t key[ASH_TLS_KEY_BYTES], unsigned flags)
{
	struct qp *qp = qp_of(conn);

	assert(!qp->tls);
	qp->tls = net_tls_new(conn, key, flags, on_handshake_turn);
	for (const struct ash_msg *m = qp->tx.cur; m; m = m->next)
		qp->tx.clear_messages++;
	/* Keyed data would bypass TLS, and lets later plaintext be parsed ahead of delivery. */
	if (qp->offer.keys)
		qp_fail(qp, -EOPNOTSUPP, "a connection with keyed buffers cannot be encrypted");
}

static void op_pause(struct ash_conn *conn, bool paused)
{
	struct qp *qp = qp_of(conn);

	qp->paused = paused;
	if (paused)
		return;
	qp->rx.progress_ns = qp_now(qp);
	qp_mark_ready(qp);
	qp_mark_dirty(qp);
}

static bool op_silent(struct ash_conn *conn)
{
	struct qp *qp = qp_of(conn);

	qp->watched = true;
	probe(qp);
	return unacknowledged_for(qp, ASH_SDC_SILENT_MS * NS_PER_MS);
}

static uint64_t op_arrived(struct ash_conn *conn)
{
	struct qp *qp = qp_of(conn);

	/* A stopped process returns no credits, but its adapter still acknowledges a probe. */
	if (!qp->flow.credits)
		probe(qp);
	return qp->tx.completed;
}

static uint32_t op_mtu(struct ash_conn *conn)
{
	struct ibv_qp_init_attr init;
	struct ibv_qp_attr attr;

	if (ash_rdma_lib.ibv_query_qp(qp_of(conn)->id->qp, &attr, IBV_QP_PATH_MTU, &init))
		return 0;
	return 128u << attr.path_mtu; /* IBV_MTU_256 is 1 */
}

static void check_progress(struct qp *qp)
{
	uint64_t now = qp_now(qp);

	if (qp->rx.cur && !qp->paused && now > qp->rx.progress_ns + RECEIVE_STALL_NS)
		qp_fail(qp, -ETIMEDOUT, "peer stalled in the middle of a message");
	else if (qp->tls && !qp->paused && net_tls_stalled(qp->tls))
		qp_fail(qp, -ETIMEDOUT, "a TLS record is incomplete");
	else if (!qp->flow.credits && qp->tx.blocked_ns && now > qp->tx.blocked_ns + SEND_STALL_NS)
		qp_fail(qp, -ETIMEDOUT, "peer returns no credits");
	else if (unacknowledged_for(qp, SEND_STALL_NS))
		qp_fail(qp, -ETIMEDOUT, "work requests do not complete");
	else if (qp->watched || now > qp->tx.progress_ns + KEEPALIVE_NS)
		probe(qp);
}

static void on_sweep(struct ash_timer *timer)
{
	struct ash_rdma *rdma = ash_container_of(timer, struct ash_rdma, sweep);

	ash_list_each(it, &rdma->qps) {
		struct qp *qp = ash_container_of(it, struct qp, link);

		if (qp_is_running(qp))
			check_progress(qp);
	}
	cm_retry_listeners(rdma);
	if (!ash_list_empty(&rdma->qps) || !ash_list_empty(&rdma->listeners))
		ash_rdma_start_sweep(rdma);
}

void ash_rdma_start_sweep(struct ash_rdma *rdma)
{
	if (!ash_timer_is_set(&rdma->sweep))
		ash_timer_set(&rdma->r->own, &rdma->sweep, rdma->r->port.turn_ns + SWEEP_NS);
}

static void wake_starved(struct ash_rdma *rdma)
{
	ash_list_each_safe(it, &rdma->starved) {
		struct qp *qp = ash_container_of(it, struct qp, rx_link);

		if (net_msg_available(&qp->c))
			qp_mark_ready(qp);
	}
}

/* Takes one connection per turn at least, and more while the turn is short. */
static struct ash_list *next_in_turn(struct ash_rdma *rdma, struct ash_list *list, unsigned done)
{
	return ash_list_empty(list) || (done && turn_is_long(rdma->r)) ? NULL : ash_list_pop(list);
}

static unsigned poller_poll(struct reactor_poller *poller)
{
	struct ash_rdma *rdma = ash_container_of(poller, struct ash_rdma, poller);
	unsigned completions = 0, received = 0, ended = 0;
	struct ash_list *link;

	ash_list_each(it, &rdma->cqs) {
		completions += cq_poll(ash_container_of(it, struct shared_cq, link));
	}
	wake_starved(rdma);
	for (; (link = next_in_turn(rdma, &rdma->ready, received)); received++)
		qp_rx_run(ash_container_of(link, struct qp, rx_link));
	for (; (link = next_in_turn(rdma, &rdma->ending, ended)); ended++)
		qp_destroy(ash_container_of(link, struct qp, end_link));
	if (rdma->adapter_removed)
		adapter_reap(rdma, false);
	return completions + received + ended;
}

/* One batch per connection. */
static void poller_submit(struct reactor_poller *poller)
{
	struct ash_rdma *rdma = ash_container_of(poller, struct ash_rdma, poller);
	struct ash_list *link;

	while ((link = ash_list_pop(&rdma->dirty))) {
		struct qp *qp = ash_container_of(link, struct qp, tx_link);

		/* Receives first: the sends return their credits. */
		if (qp_is_running(qp) && (qp_rx_repost(qp) || qp_tx_post(qp)))
			qp_fail(qp, -EIO, "cannot post work requests");
	}
}

static bool poller_has_work(struct reactor_poller *poller)
{
	struct ash_rdma *rdma = ash_container_of(poller, struct ash_rdma, poller);

	ash_list_each(it, &rdma->cqs) {
		if (cq_peek(ash_container_of(it, struct shared_cq, link)))
			return true;
	}
	wake_starved(rdma);
	return !ash_list_empty(&rdma->ready) || !ash_list_empty(&rdma->dirty) ||
	       !ash_list_empty(&rdma->ending) || rdma->adapter_removed;
}

static bool poller_arm(struct reactor_poller *poller)
{
	struct ash_rdma *rdma = ash_container_of(poller, struct ash_rdma, poller);
	bool any = false;

	ash_list_each(it, &rdma->cqs) {
		struct shared_cq *cq = ash_container_of(it, struct shared_cq, link);

		if (cq->users) {
			cq_arm(cq);
			any = true;
		}
	}
	return any;
}

void ash_rdma_start_polling(struct ash_rdma *rdma)
{
	rdma->poller.poll = poller_poll;
	rdma->poller.submit = poller_submit;
	rdma->poller.has_work = poller_has_work;
	rdma->poller.arm = poller_arm;
}

uint8_t ash_rdma_set_class(struct ash_rdma *rdma, uint8_t cluster_class)
{
	uint8_t own = (uint8_t)rdma->opts.traffic_class;

	rdma->traffic_class = own ? own : cluster_class;
	return rdma->traffic_class;
}

struct ash_rdma *ash_rdma_new(const struct transport *base, const struct ash_transport_opts *opts)
{
	struct ash_rdma *rdma = calloc(1, sizeof(*rdma));

	if (!rdma)
		return NULL;
	rdma->net = *base;
	rdma->net.n.ops = &rdma->net.ops;
	rdma->net.ops.send = op_send;
	rdma->net.ops.close = op_close;
	rdma->net.ops.encrypt = ash_data_tls_supported() ? op_encrypt : NULL;
	rdma->net.ops.pause = op_pause;
	rdma->net.ops.silent = op_silent;
	rdma->net.ops.arrived = op_arrived;
	rdma->net.ops.mtu = op_mtu;
	rdma->r = base->r;
	rdma->opts = ash_transport_opts_complete(opts);
	ash_rdma_set_class(rdma, 0);
	rdma->sweep.fn = on_sweep;
	ash_list_init(&rdma->adapters);
	ash_list_init(&rdma->cqs);
	ash_list_init(&rdma->listeners);
	ash_list_init(&rdma->lookups);
	ash_list_init(&rdma->qps);
	ash_list_init(&rdma->ready);
	ash_list_init(&rdma->starved);
	ash_list_init(&rdma->dirty);
	ash_list_init(&rdma->ending);
	return rdma;
}

struct reactor_poller *ash_rdma_poller(struct ash_rdma *rdma)
{
	return &rdma->poller;
}

void ash_rdma_shutdown(struct ash_rdma *rdma)
{
	if (!rdma)
		return;
	ash_rdma_unlisten(rdma, NULL);
	ash_list_each_safe(it, &rdma->qps) {
		struct qp *qp = ash_container_of(it, struct qp, link);

		qp->lookup = NULL; /* its thread may have freed it: the reactor is disowned */
		qp->c.events = NULL;
		qp->tx.first = NULL;
		qp_destroy(qp);
	}
	adapter_reap(rdma, true);
	ash_timer_cancel(&rdma->r->own, &rdma->sweep);
	if (rdma->channel) {
		ev_io_stop(rdma->r->loop, &rdma->channel_io);
		ash_rdma_lib.rdma_destroy_event_channel(rdma->channel);
		rdma->channel = NULL;
	}
}

void ash_rdma_free(struct ash_rdma *rdma)
{
	ash_rdma_shutdown(rdma);
	free(rdma);
}
