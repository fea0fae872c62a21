/* SPDX-License-Identifier: MIT */
/*
 * libibverbs and librdmacm, loaded at first use: they must match the host's providers, and TCP must
 * work without them. Posting and polling are inline calls into the provider and bypass this table.
 */
#ifndef ASHLAR_COMMON_IO_RDMA_LIBRARY_H
#define ASHLAR_COMMON_IO_RDMA_LIBRARY_H

#include <rdma/rdma_cma.h>

/* The macro only adds optional access flags, which the transport does not use. */
#undef ibv_reg_mr
/* The macro only adds attributes that the transport does not read. */
#undef ibv_query_port

#define ASH_RDMA_CM_DEVICE "/dev/infiniband/rdma_cm"

/* clang-format off */
#define ASH_RDMA_FUNCTIONS(X) \
	X(ibv_ack_cq_events) X(ibv_alloc_pd) X(ibv_create_comp_channel) X(ibv_create_cq) \
	X(ibv_dealloc_pd) X(ibv_dereg_mr) X(ibv_destroy_comp_channel) X(ibv_destroy_cq) \
	X(ibv_destroy_qp) X(ibv_free_device_list) X(ibv_get_cq_event) X(ibv_get_device_list) \
	X(ibv_get_device_name) X(ibv_query_device) X(ibv_query_qp) X(ibv_reg_mr) \
	X(ibv_wc_status_str) X(ibv_ack_async_event) X(ibv_event_type_str) X(ibv_get_async_event) \
	X(ibv_modify_qp) X(ibv_query_port) \
	X(rdma_accept) X(rdma_ack_cm_event) X(rdma_bind_addr) X(rdma_connect) \
	X(rdma_create_event_channel) X(rdma_create_id) X(rdma_create_qp) \
	X(rdma_destroy_event_channel) X(rdma_destroy_id) X(rdma_disconnect) X(rdma_get_cm_event) \
	X(rdma_listen) X(rdma_migrate_id) X(rdma_notify) X(rdma_reject) X(rdma_resolve_addr) \
	X(rdma_resolve_route) X(rdma_set_option)
/* clang-format on */

struct ash_rdma_library {
#define ASH_RDMA_POINTER(name) __typeof__(name) *(name);
	ASH_RDMA_FUNCTIONS(ASH_RDMA_POINTER)
#undef ASH_RDMA_POINTER
};

/* Valid once ash_rdma_load() has succeeded. */
extern struct ash_rdma_library ash_rdma_lib;

/**
 * ash_rdma_load() - load both libraries, once per process. Any thread.
 * Return: NULL on success, else the loader's message, which is static.
 */
const char *ash_rdma_load(void);

#endif
