// SPDX-License-Identifier: MIT
/*
 * Preloaded into every program of a Soft-RoCE guest, to impose the rules of real adapters' drivers.
 *
 * Always: a work request without scatter entries must have no scatter list, because irdma sends the
 * first entry of any list. ASHLAR_STRICT_VERBS, a list of words, adds:
 *
 *   no_invalidate  SEND WITH INVALIDATE is refused, as by bnxt_re before rdma-core 47
 *   bad_invalidate it is accepted, but completes with an error, as by other bnxt_re versions
 *   slow_route     rdma_resolve_route() blocks for 6 s, as with ibacm and a dead peer
 */
#include <dlfcn.h>
#include <errno.h>
#include <rdma/rdma_cma.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

static int (*provider_post_send)(struct ibv_qp *qp, struct ibv_send_wr *wr,
				 struct ibv_send_wr **bad);
static int (*provider_poll_cq)(struct ibv_cq *cq, int count, struct ibv_wc *wc);
static uint64_t doomed; /* the id of the work request that is to fail */

static bool has_quirk(const char *word)
{
	const char *list = getenv("ASHLAR_STRICT_VERBS");

	return list && strstr(list, word);
}

/* By name, because a plugin's libraries are not in the global scope. */
static void *real_function(const char *name)
{
	return dlsym(dlopen("librdmacm.so.1", RTLD_NOW), name);
}

static bool is_refused(const struct ibv_send_wr *wr)
{
	if (!wr->num_sge && wr->sg_list) {
		fputs("strict_verbs: an empty work request has a scatter list\n", stderr);
		abort();
	}
	return wr->opcode == IBV_WR_SEND_WITH_INV && has_quirk("no_invalidate");
}

/* An empty RDMA WRITE takes its place, so that the peer sees nothing. */
static void doom(struct ibv_send_wr *wr)
{
	if (wr->opcode != IBV_WR_SEND_WITH_INV || !has_quirk("bad_invalidate"))
		return;
	doomed = wr->wr_id;
	*wr = (struct ibv_send_wr){
		.wr_id = doomed, .opcode = IBV_WR_RDMA_WRITE, .send_flags = IBV_SEND_SIGNALED};
}

static int poll_cq(struct ibv_cq *cq, int count, struct ibv_wc *wc)
{
	count = provider_poll_cq(cq, count, wc);
	for (int i = 0; i < count; i++)
		if (doomed && wc[i].wr_id == doomed)
			wc[i].status = IBV_WC_LOC_QP_OP_ERR;
	return count;
}

/* Like a provider, posts the requests that precede a refused one. */
static int post_send(struct ibv_qp *qp, struct ibv_send_wr *first, struct ibv_send_wr **bad)
{
	struct ibv_send_wr *wr = first, *previous = NULL;
	int err = 0;

	for (; wr && !is_refused(wr); wr = wr->next) {
		doom(wr);
		previous = wr;
	}
	if (previous) {
		previous->next = NULL;
		err = provider_post_send(qp, first, bad);
		previous->next = wr;
	}
	if (err || !wr)
		return err;
	*bad = wr;
	return EINVAL;
}

int rdma_create_qp(struct rdma_cm_id *id, struct ibv_pd *pd, struct ibv_qp_init_attr *qp_init_attr)
{
	int (*real)(struct rdma_cm_id *, struct ibv_pd *, struct ibv_qp_init_attr *);
	__typeof__(provider_post_send) current = id->verbs->ops.post_send;

	if (current != post_send) {
		provider_post_send = current;
		__atomic_store_n(&id->verbs->ops.post_send, post_send, __ATOMIC_RELEASE);
	}
	if (has_quirk("bad_invalidate") && id->verbs->ops.poll_cq != poll_cq) {
		provider_poll_cq = id->verbs->ops.poll_cq;
		id->verbs->ops.poll_cq = poll_cq;
	}
	*(void **)&real = real_function("rdma_create_qp");
	return real(id, pd, qp_init_attr);
}

int rdma_resolve_route(struct rdma_cm_id *id, int timeout_ms)
{
	int (*real)(struct rdma_cm_id *, int);

	if (has_quirk("slow_route"))
		nanosleep(&(struct timespec){.tv_sec = 6}, NULL);
	*(void **)&real = real_function("rdma_resolve_route");
	return real(id, timeout_ms);
}
