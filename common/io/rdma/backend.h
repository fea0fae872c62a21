/* SPDX-License-Identifier: MIT */
/*
 * The RDMA transport as the reactor drives it. No RDMA resource is opened until a listener or a
 * connection finds an adapter. Context: the reactor's thread.
 */
#ifndef ASHLAR_COMMON_IO_RDMA_BACKEND_H
#define ASHLAR_COMMON_IO_RDMA_BACKEND_H

#include "common/io/transport/msg.h"
#include "common/io/transport/opts.h"

struct ash_rdma;

/* @base: as for ash_tcp_init(). Return: NULL without memory. */
struct ash_rdma *ash_rdma_new(const struct transport *base, const struct ash_transport_opts *opts);
struct reactor_poller *ash_rdma_poller(struct ash_rdma *rdma);
/* Closes everything without calling owners. Accepts NULL. */
void ash_rdma_shutdown(struct ash_rdma *rdma);
void ash_rdma_free(struct ash_rdma *rdma);
/* For new connections. Return: the class in effect, which is the process's own if it has one. */
uint8_t ash_rdma_set_class(struct ash_rdma *rdma, uint8_t cluster_class);

/* As ash_net_ops.connect; @from may be NULL. Without a local adapter for the route, on_down reports
 * -ENODEV. */
struct ash_conn *ash_rdma_connect(struct ash_rdma *rdma, const struct ash_endpoint *to,
				  const struct ash_endpoint *from,
				  const struct ash_conn_events *events, void *owner);
/* Listens on @at whenever an adapter has that address. */
void ash_rdma_listen(struct ash_rdma *rdma, const struct ash_endpoint *at);
/* NULL closes all listeners. */
void ash_rdma_unlisten(struct ash_rdma *rdma, const struct ash_endpoint *at);
/* Whether a listener accepts connections to @at now. */
bool ash_rdma_accepts(struct ash_rdma *rdma, const struct ash_endpoint *at);

#endif
