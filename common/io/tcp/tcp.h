/* SPDX-License-Identifier: MIT */
/* The TCP transport. Context: the reactor's thread. */
#ifndef ASHLAR_COMMON_IO_TCP_TCP_H
#define ASHLAR_COMMON_IO_TCP_TCP_H

#include "common/io/transport/msg.h"

/**
 * struct ash_tcp - the transport of one reactor.
 * @sender, @receiver: separate pollers, so that other submissions can go between them.
 * @local_sockets: connections within the host use Unix sockets where both ends allow it.
 * @ending:  connections that end. @resume: those that may go on delivering. @rx, @tx: those that
 *           want to receive or send. @starved: those that wait for a message.
 */
struct ash_tcp {
	struct transport net;
	struct reactor_poller sender, receiver;
	struct ash_list conns, ending, resume, rx, tx, starved;
	struct ash_list listeners;
	struct ash_task message_freed;
	struct ash_timer sweep;
	bool local_sockets;
	uint8_t dscp;
};

/* @base: the reactor, the pool and the operations that concern no single connection. */
void ash_tcp_init(struct ash_tcp *tcp, const struct transport *base);
/* Closes the listeners and starts to end all connections, without calling their owners. */
void ash_tcp_shutdown(struct ash_tcp *tcp);
/* Frees the ended connections that the kernel no longer uses. Return: how many it handled. */
unsigned ash_tcp_reap(struct ash_tcp *tcp);
/* For all listeners and connections, present and future. */
void ash_tcp_set_dscp(struct ash_tcp *tcp, uint8_t dscp);

/* As ash_net_ops.connect_from; @from may be NULL. */
struct ash_conn *ash_tcp_connect(struct ash_tcp *tcp, const struct ash_endpoint *to,
				 const struct ash_endpoint *from,
				 const struct ash_conn_events *events, void *owner);
/* Port 0 selects a free port. Return: 0 and *ret_port, or -errno and *ret_err. */
int ash_tcp_listen(struct ash_tcp *tcp, const struct ash_endpoint *at, uint16_t *ret_port,
		   struct ash_error *ret_err);
void ash_tcp_unlisten(struct ash_tcp *tcp, const struct ash_endpoint *at);
/* Whether a listener is bound to exactly @at. */
bool ash_tcp_listens(struct ash_tcp *tcp, const struct ash_endpoint *at);
/* Whether a listener on a wildcard address accepts connections to @at. */
bool ash_tcp_wildcard_covers(struct ash_tcp *tcp, const struct ash_endpoint *at);

#endif
