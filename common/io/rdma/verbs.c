// SPDX-License-Identifier: MIT
/* The verbs calls that every kind of connection makes, with the drivers' quirks. */
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "common/base/log.h"
#include "common/io/rdma/rdma_int.h"

void *verbs_map(size_t bytes)
{
	void *memory =
		mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);

	if (memory == MAP_FAILED)
		return NULL;
	/* Otherwise a fork in the application copies every pinned page. */
	(void)madvise(memory, bytes, MADV_DONTFORK);
	return memory;
}

int verbs_set_ack_timeout(const struct ash_rdma *rdma, struct rdma_cm_id *id)
{
	uint8_t timeout = (uint8_t)rdma->opts.ack_timeout;

	if (ash_rdma_lib.rdma_set_option(id, RDMA_OPTION_ID, RDMA_OPTION_ID_ACK_TIMEOUT, &timeout,
					 1))
		return verbs_error();
	return 0;
}

struct ibv_port_attr verbs_query_port(struct ibv_context *verbs, uint8_t port)
{
	struct ibv_port_attr attr = {0};

	if (ash_rdma_lib.ibv_query_port(verbs, port, (void *)&attr))
		return (struct ibv_port_attr){0};
	return attr;
}

int verbs_create_qp(struct rdma_cm_id *id, struct cq_user *user, uint32_t sends, uint32_t receives,
		    uint32_t send_sge, uint32_t *ret_inline_bytes)
{
	/* Verbs cannot query the inline limit. The first size holds an envelope and a header. */
	static const uint32_t sizes[] = {128, 96, 64, 32, 0};
	const struct shared_cq *cq = user->cq;

	for (const uint32_t *size = sizes;; size++) {
		uint32_t inline_bytes = *size;
		struct ibv_qp_init_attr attr = {
			.qp_context = user,
			.send_cq = cq->cq,
			.recv_cq = cq->cq,
			.cap = {.max_send_wr = sends,
				.max_recv_wr = receives,
				.max_send_sge = send_sge,
				.max_recv_sge = 1,
				.max_inline_data = inline_bytes},
			.qp_type = IBV_QPT_RC,
		};

		if (!ash_rdma_lib.rdma_create_qp(id, cq->adapter->pd, &attr)) {
			user->id = id;
			*ret_inline_bytes = inline_bytes;
			return 0;
		}
		if (!inline_bytes)
			return verbs_error();
	}
}

/*
 * bnxt_re before rdma-core 47 reports the capability but refuses SEND WITH INVALIDATE. The reply
 * then goes as a plain SEND, and the initiator invalidates the key itself.
 */
int verbs_post_send(struct adapter *adapter, struct rdma_cm_id *id, struct ibv_send_wr *first)
{
	struct ibv_send_wr *bad = NULL;

	if (!ibv_post_send(id->qp, first, &bad))
		return 0;
	if (!bad || bad->opcode != IBV_WR_SEND_WITH_INV)
		return -EIO;
	for (struct ibv_send_wr *wr = bad; wr; wr = wr->next)
		if (wr->opcode == IBV_WR_SEND_WITH_INV)
			wr->opcode = IBV_WR_SEND;
	if (ibv_post_send(id->qp, bad, &bad))
		return -EIO;
	adapter_cannot_invalidate(adapter);
	return 0;
}

/*
 * The adapter cannot access a destroyed queue pair's memory. Waiting for flushed completions
 * instead would hang on drivers that lose them.
 */
void verbs_destroy_qp(struct rdma_cm_id *id)
{
	int err;

	if (!id || !id->qp)
		return;
	(void)ash_rdma_lib.rdma_disconnect(id); /* fails if it never connected */
	err = ash_rdma_lib.ibv_destroy_qp(id->qp);
	/* EIO: the device was removed, and the kernel has destroyed its queue pairs. */
	if (err && err != EIO) {
		ash_log(ASH_LOG_ERROR,
			"event=rdma_destroy_failed why=\"%s\" note=\"the adapter may still "
			"write to buffers; aborting\"",
			strerror(err));
		abort();
	}
	id->qp = NULL;
}
