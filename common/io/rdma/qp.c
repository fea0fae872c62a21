// SPDX-License-Identifier: MIT
/* Resources and teardown of one RDMA connection. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "common/base/clean.h"
#include "common/base/crc.h"
#include "common/base/log.h"
#include "common/io/rdma/rdma_int.h"

static void on_completion(struct cq_user *user, const struct ibv_wc *wc);

static void on_failure(struct cq_user *user, int reason, const char *why)
{
	struct qp *qp = ash_container_of(user, struct qp, user);

	if (why)
		qp_fail(qp, reason, why);
	else
		qp_end(qp, reason);
}

static void on_buffer(struct ash_buf_waiter *waiter)
{
	qp_mark_ready(ash_container_of(waiter, struct qp, rx.waiter));
}

static void on_timeout(struct ash_timer *timer)
{
	qp_end(ash_container_of(timer, struct qp, timer), -ETIMEDOUT);
}

struct qp *qp_new(struct ash_rdma *rdma)
{
	struct qp *qp = ash_xcalloc(1, sizeof(*qp));

	qp->c.net = &rdma->net.n;
	qp->c.transport = ASH_TRANSPORT_RDMA;
	qp->rdma = rdma;
	qp->user = (struct cq_user){.complete = on_completion, .fail = on_failure};
	qp->rx.waiter.fn = on_buffer;
	qp->timer.fn = on_timeout;
	qp->tx.end = &qp->tx.first;
	qp->tx.progress_ns = qp_now(qp);
	ash_list_init(&qp->rx_link);
	ash_list_init(&qp->tx_link);
	ash_list_init(&qp->end_link);
	ash_list_push_back(&rdma->qps, &qp->link);
	ash_rdma_start_polling(rdma);
	ash_rdma_start_sweep(rdma);
	return qp;
}

int qp_alloc(struct qp *qp)
{
	struct qp_rx *rx = &qp->rx;
	bool small = qp->offer.credits == ASH_RDMA_CREDITS_MIN && !qp->offer.keys;
	uint8_t *memory;

	qp->tx.depth = MIN(small ? SMALL_SEND_DEPTH : SEND_DEPTH, qp->adapter->max_wr);
	qp->tx.staging_bytes = small ? SMALL_STAGING_BYTES : STAGING_BYTES;
	rx->buffer_count = qp->offer.credits + ASH_RDMA_UPDATE_BUFFERS;
	rx->held = calloc(rx->buffer_count, sizeof(*rx->held));
	rx->repost = calloc(rx->buffer_count, sizeof(*rx->repost));
	if (!rx->held || !rx->repost || key_table_init(&qp->keys, qp->offer.keys))
		return -ENOMEM;
	qp->memory_bytes =
		qp->tx.staging_bytes + (size_t)rx->buffer_count * qp->offer.fragment_bytes;
	memory = verbs_map(qp->memory_bytes);
	if (!memory)
		return -ENOMEM;
	qp->tx.staging = memory;
	rx->buffers = memory + qp->tx.staging_bytes;
	for (; rx->repost_count < rx->buffer_count; rx->repost_count++)
		rx->repost[rx->repost_count] = (uint16_t)rx->repost_count;
	return 0;
}

/* Probes make the smallest offer, and a stalled SDS may get hundreds of them at once. */
static bool is_probe(const struct qp *qp, const struct ash_rdma_offer *peer)
{
	return peer ? peer->credits == ASH_RDMA_CREDITS_MIN && !peer->keys : qp->c.probe;
}

static struct ash_rdma_offer choose_offer(const struct qp *qp, const struct ash_rdma_offer *peer)
{
	uint16_t keys = peer ? peer->keys : 0;
	struct ash_rdma_offer offer = {
		.fragment_bytes = FRAGMENT_BYTES, .features = ASH_RDMA_PACKED, .keys = keys};
	uint32_t credits = is_probe(qp, peer) ? ASH_RDMA_CREDITS_MIN : qp->rdma->opts.credits;

	if (keys && qp->adapter->can_invalidate)
		offer.features |= ASH_RDMA_INVALIDATE;
	offer.credits = (uint16_t)MIN(credits, qp->adapter->max_wr - ASH_RDMA_UPDATE_BUFFERS);
	return offer;
}

/*
 * Kernel clients, which ask for keys, leave an eighth of the limit to replication and libashlar.
 * A probe needs the same room as they do, or it would draw them back to a path that rejects them.
 */
static bool has_room(const struct qp *qp, const struct ash_rdma_offer *peer)
{
	const struct ash_rdma *rdma = qp->rdma;
	uint64_t limit = rdma->opts.accepted_bytes_max;
	uint64_t buffers = rdma->opts.credits + ASH_RDMA_UPDATE_BUFFERS;

	if (peer->keys || is_probe(qp, peer))
		limit -= limit / 8;
	return !limit || rdma->accepted_bytes + STAGING_BYTES + buffers * FRAGMENT_BYTES <= limit;
}

static int setup_failed(struct qp *qp, int err, const char *why)
{
	qp_fail(qp, err, why);
	return err;
}

int qp_setup(struct qp *qp, const struct ash_rdma_offer *peer)
{
	int err = adapter_get(qp->rdma, qp->id, &qp->adapter);

	if (err)
		return setup_failed(qp, err, "cannot open the adapter");
	if (peer && !has_room(qp, peer))
		return setup_failed(qp, -ENOBUFS,
				    "accepted connections have reached --rdma-memory");
	adapter_register_slabs(qp->adapter);
	err = verbs_set_ack_timeout(qp->rdma, qp->id);
	if (err)
		return setup_failed(qp, err, "cannot set the ACK timeout");
	qp->offer = choose_offer(qp, peer);
	if (qp_alloc(qp))
		return setup_failed(qp, -ENOMEM, "cannot allocate connection buffers");
	qp->mr = ash_rdma_lib.ibv_reg_mr(qp->adapter->pd, qp->tx.staging, qp->memory_bytes,
					 IBV_ACCESS_LOCAL_WRITE);
	if (!qp->mr)
		return setup_failed(qp, verbs_error(), "cannot register memory; " MEMLOCK_HINT);
	qp->accepted_bytes = peer ? qp->memory_bytes : 0;
	qp->rdma->accepted_bytes += qp->accepted_bytes;
	err = cq_attach(qp->adapter, &qp->user, qp->tx.depth + qp->rx.buffer_count);
	if (err)
		return setup_failed(qp, err, "cannot create a completion queue");
	err = verbs_create_qp(qp->id, &qp->user, qp->tx.depth, qp->rx.buffer_count,
			      qp->adapter->max_sge, &qp->tx.inline_bytes);
	if (!err)
		err = qp_rx_repost(qp);
	return err ? setup_failed(qp, err, "cannot create a queue pair") : 0;
}

static void complete_error(struct qp *qp, enum ibv_wc_status status)
{
	switch (status) {
	case IBV_WC_WR_FLUSH_ERR:
		qp_end(qp, -ECONNRESET);
		break;
	case IBV_WC_RETRY_EXC_ERR:
		qp_fail(qp, -ETIMEDOUT, "no acknowledgement after all retransmissions");
		break;
	case IBV_WC_RNR_RETRY_EXC_ERR:
		qp_fail(qp, -EBADMSG, "peer granted a credit without a receive buffer");
		break;
	case IBV_WC_REM_ACCESS_ERR:
		qp_fail(qp, -EACCES, "peer's key is invalid or does not cover its buffer");
		break;
	case IBV_WC_LOC_LEN_ERR:
		qp_fail(qp, -EBADMSG, "fragment is larger than the receive buffer");
		break;
	default:
		qp_fail(qp, -EIO, ash_rdma_lib.ibv_wc_status_str(status));
		break;
	}
}

static void on_completion(struct cq_user *user, const struct ibv_wc *wc)
{
	struct qp *qp = ash_container_of(user, struct qp, user);
	union work_id id = {.raw = wc->wr_id};

	if (wc->status != IBV_WC_SUCCESS)
		complete_error(qp, wc->status);
	else if (!qp_is_running(qp))
		return;
	else if (!id.receive)
		qp_tx_complete(qp, id.index);
	else if (wc->opcode == IBV_WC_RECV)
		qp_rx_complete(qp, id.index, wc->byte_len);
	else
		qp_fail(qp, -EBADMSG, "peer sent an RDMA WRITE with immediate data");
	if (qp->lingering && !qp->tx.first)
		qp_end(qp, 0);
}

void qp_end(struct qp *qp, int reason)
{
	if (qp->ending && !qp->lingering)
		return;
	if (!qp->ending)
		qp->reason = reason;
	qp->ending = true;
	qp->lingering = false;
	ash_list_push_back(&qp->rdma->ending, &qp->end_link);
}

void qp_fail(struct qp *qp, int reason, const char *why)
{
	uint32_t why_hash = ash_crc32c(why, strlen(why));
	uint8_t key[sizeof(qp->peer.ip)];
	char peer[64];

	memcpy(key, qp->peer.ip, sizeof(key));
	memcpy(key, &why_hash, sizeof(why_hash));
	/* Flushed receives can be reported before the error that caused them. */
	if ((!qp->ending || qp->reason == -ECONNRESET) &&
	    ash_log_limit_pass(&qp->rdma->r->limit, key, qp_now(qp)))
		ash_log(ASH_LOG_WARN,
			"event=rdma_connection_closed peer=%s why=\"%s\" error=\"%s\"",
			ash_endpoint_text(&qp->peer, peer, sizeof(peer)), why, strerror(-reason));
	qp_end(qp, reason);
}

static void release_verbs(struct qp *qp)
{
	verbs_destroy_qp(qp->id);
	if (qp->user.cq)
		cq_detach(&qp->user);
	if (qp->mr)
		ash_rdma_lib.ibv_dereg_mr(qp->mr);
	qp->rdma->accepted_bytes -= qp->accepted_bytes;
	if (qp->id)
		ash_rdma_lib.rdma_destroy_id(qp->id);
	if (qp->adapter)
		adapter_put(qp->adapter);
}

void qp_destroy(struct qp *qp)
{
	route_lookup_abandon(qp);
	release_verbs(qp);
	qp_rx_drop(qp);
	qp_tx_drop(qp);
	qp->c.up = false;
	if (qp->c.events && qp->c.events->on_down)
		qp->c.events->on_down(&qp->c, qp->reason);
	qp_tx_drop(qp); /* on_down may have sent something */
	ash_timer_cancel(&qp->rdma->r->own, &qp->timer);
	ash_list_remove(&qp->link);
	ash_list_remove(&qp->rx_link);
	ash_list_remove(&qp->tx_link);
	ash_list_remove(&qp->end_link);
	if (qp->tx.staging)
		munmap(qp->tx.staging, qp->memory_bytes);
	net_tls_free(qp->tls);
	key_table_done(&qp->keys);
	free(qp->rx.held);
	free(qp->rx.repost);
	free(qp);
}
