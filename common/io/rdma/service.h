/* SPDX-License-Identifier: MIT */
/*
 * An RDMA listener for a protocol other than Ashlar's own. Its connections share the reactor's
 * adapters and completion queues. Context: the reactor's thread.
 */
#ifndef ASHLAR_COMMON_IO_RDMA_SERVICE_H
#define ASHLAR_COMMON_IO_RDMA_SERVICE_H

#include "common/io/host/endpoint.h"
#include "common/port/verbs.h"

#define ASH_RDMA_NO_ADAPTER "no RDMA adapter has this address"

struct ash_rdma;

/* @on_request takes over @qp. It accepts or rejects the request before it returns. */
struct ash_rdma_service {
	void (*on_request)(struct ash_rdma_service *service, struct ash_qp *qp,
			   const struct ash_endpoint *peer, const struct ash_qp_request *request);
	struct cm_listener *listener;
};

/* Listens on @at whenever an adapter has that address, whatever the data transport is. */
void ash_rdma_service_start(struct ash_rdma *rdma, struct ash_rdma_service *service,
			    const struct ash_endpoint *at);
/* Why a started service is not listening, as a static string; NULL if it is. */
const char *ash_rdma_service_problem(const struct ash_rdma_service *service);
/* Its connections stay. Their owner closes them before the reactor is freed. */
void ash_rdma_service_stop(struct ash_rdma_service *service);

#endif
