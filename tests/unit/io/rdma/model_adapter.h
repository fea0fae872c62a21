/* SPDX-License-Identifier: MIT */
/* A modelled adapter behind ash_rdma_lib, with the limits and events that Soft-RoCE lacks. */
#ifndef ASHLAR_TESTS_UNIT_IO_RDMA_MODEL_ADAPTER_H
#define ASHLAR_TESTS_UNIT_IO_RDMA_MODEL_ADAPTER_H

#include "common/io/rdma/rdma_int.h"

struct model_adapter {
	struct ibv_device device;
	struct ibv_context verbs;
	struct ibv_port_attr port;
	uint32_t inline_max;
	/* What the transport did. */
	unsigned unacknowledged, cqs;
	int vector, rnr_timer;
	size_t pinned_bytes;
	const struct rdma_cm_id *notified;
};

extern struct model_adapter model;

void model_start(void);
void model_stop(void);
/* The ID of an incoming request. The transport frees it. */
struct rdma_cm_id *model_request(uint8_t port);
void model_raise(struct ibv_async_event event);

#endif
