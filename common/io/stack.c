// SPDX-License-Identifier: MIT
/* Assembles a reactor with its transports and disks, and dispatches between the transports. */
#include <stdlib.h>

#include "common/base/log.h"
#include "common/io/stack_int.h"

#define DEFAULT_BUFFER_BYTES (64u << 20)
#define DEFAULT_MESSAGES 8192
#define DEFAULT_RING_ENTRIES 1024

static struct io_stack *stack_of_net(struct ash_net *net)
{
	return io_stack_of(transport_of(net)->r);
}

static struct ash_conn *net_connect_from(struct ash_net *net, const struct ash_endpoint *from,
					 const struct ash_endpoint *to,
					 const struct ash_conn_events *events, void *owner)
{
	struct io_stack *stack = stack_of_net(net);

	if (to->transport == ASH_TRANSPORT_RDMA)
		return ash_rdma_connect(stack->rdma, to, from, events, owner);
	return ash_tcp_connect(&stack->tcp, to, from, events, owner);
}

static struct ash_conn *net_connect(struct ash_net *net, const struct ash_endpoint *to,
				    const struct ash_conn_events *events, void *owner)
{
	return net_connect_from(net, NULL, to, events, owner);
}

int ash_reactor_listen(struct ash_reactor *r, const struct ash_endpoint *at, uint16_t *ret_port,
		       struct ash_error *ret_err)
{
	struct io_stack *stack = io_stack_of(r);
	struct ash_endpoint bound = *at;
	int err = ash_tcp_listen(&stack->tcp, at, &bound.port, ret_err);

	if (err)
		return err;
	if (ret_port)
		*ret_port = bound.port;
	ash_rdma_listen(stack->rdma, &bound);
	return 0;
}

static int net_listen(struct ash_net *net, const struct ash_endpoint *at)
{
	struct io_stack *stack = stack_of_net(net);
	struct ash_error unused;
	int err = 0;

	if (!ash_tcp_listens(&stack->tcp, at))
		err = ash_tcp_wildcard_covers(&stack->tcp, at)
			      ? ash_sock_check_local(at)
			      : ash_reactor_listen(&stack->reactor, at, NULL, &unused);
	if (!err && ash_sock_may_be_absent(at))
		err = ash_sock_check_local(at);
	if (err)
		return err;
	return ash_rdma_accepts(stack->rdma, at) ? ASH_TRANSPORTS_ALL : ASH_TRANSPORT_TCP;
}

static void net_unlisten(struct ash_net *net, const struct ash_endpoint *at)
{
	struct io_stack *stack = stack_of_net(net);

	ash_rdma_unlisten(stack->rdma, at);
	ash_tcp_unlisten(&stack->tcp, at);
}

static struct ash_marking net_mark(struct ash_net *net, struct ash_marking cluster)
{
	struct io_stack *stack = stack_of_net(net);

	ash_tcp_set_dscp(&stack->tcp, cluster.tcp_dscp);
	return (struct ash_marking){ash_rdma_set_class(stack->rdma, cluster.rdma_class),
				    cluster.tcp_dscp};
}

struct ash_rdma *ash_reactor_rdma(struct ash_reactor *r)
{
	return io_stack_of(r)->rdma;
}

int ash_reactor_disk_open(struct ash_reactor *r, const char *path, uint32_t lock_wait_ms,
			  int write_back, struct ash_disk **ret_disk, struct ash_error *ret_err)
{
	return ash_disks_open(&io_stack_of(r)->disks, path, lock_wait_ms, write_back, ret_disk,
			      ret_err);
}

int ash_reactor_disk_open_range(struct ash_reactor *r, const char *path,
				const struct ash_disk_range *range, struct ash_disk **ret_disk,
				struct ash_error *ret_err)
{
	return ash_disks_open_range(&io_stack_of(r)->disks, path, range, ret_disk, ret_err);
}

bool ash_reactor_disk_is_open(const struct ash_reactor *r, const char *path)
{
	return ash_disks_is_open(&io_stack_of(r)->disks, path);
}

void ash_reactor_watch_disks(struct ash_reactor *r)
{
	ash_disks_watch(&io_stack_of(r)->disks);
}

static void init_backends(struct io_stack *stack, const struct ash_transport_opts *opts)
{
	const struct transport base = {.r = &stack->reactor,
				       .pool = &stack->messages,
				       .handshakes = &stack->handshakes,
				       .ops = {.connect = net_connect,
					       .connect_from = net_connect_from,
					       .listen = net_listen,
					       .unlisten = net_unlisten,
					       .mark = net_mark,
					       .msg_alloc = net_msg_alloc,
					       .msg_free = net_msg_free}};

	net_tls_queue_init(&stack->handshakes, &stack->reactor.port);
	ash_disks_init(&stack->disks, &stack->reactor);
	ash_tcp_init(&stack->tcp, &base);
	stack->tcp.local_sockets = opts->local_socket;
	stack->rdma = ash_rdma_new(&base, opts);
}

/* The kernel executes submissions in order. Sends come first, because they give peers work. */
static void add_pollers(struct io_stack *stack)
{
	reactor_add_poller(&stack->reactor, ash_rdma_poller(stack->rdma));
	reactor_add_poller(&stack->reactor, &stack->tcp.sender);
	reactor_add_poller(&stack->reactor, &stack->disks.poller);
	reactor_add_poller(&stack->reactor, &stack->tcp.receiver);
}

struct ash_reactor *ash_reactor_new(const struct ash_reactor_opts *opts, struct ash_error *ret_err)
{
	const struct reactor_config config = {
		.buffer_bytes = opts->buffer_bytes ? opts->buffer_bytes : DEFAULT_BUFFER_BYTES,
		.spin_us = opts->spin_us,
		.ring_entries = opts->ring_entries ? opts->ring_entries : DEFAULT_RING_ENTRIES,
		.large_pages = opts->large_pages,
		.register_buffers = !opts->diskless};
	struct io_stack *stack = calloc(1, sizeof(*stack));

	if (!stack) {
		*ret_err = ash_error_make(ASH_E_INTERNAL, "no memory for a reactor");
		return NULL;
	}
	init_backends(stack, &opts->transport);
	if (reactor_init(&stack->reactor, &config, ret_err))
		goto fail;
	if (!stack->rdma ||
	    msg_pool_init(&stack->messages, opts->messages ? opts->messages : DEFAULT_MESSAGES)) {
		*ret_err = reactor_no_memory(&config);
		goto fail;
	}
	stack->reactor.port.net = &stack->tcp.net.n;
	add_pollers(stack);
	return &stack->reactor;
fail:
	ash_reactor_free(&stack->reactor);
	return NULL;
}

void ash_reactor_free(struct ash_reactor *r)
{
	struct io_stack *stack = io_stack_of(r);
	bool drained;

	if (!r)
		return;
	reactor_disown(r);
	ash_tcp_shutdown(&stack->tcp);
	ash_rdma_shutdown(stack->rdma);
	drained = reactor_drain(r);
	ash_tcp_reap(&stack->tcp);
	ash_rdma_free(stack->rdma);
	ash_disks_done(&stack->disks);
	reactor_done(r);
	if (!drained) {
		ash_log(ASH_LOG_ERROR, "event=reactor_leaked operations=%llu",
			(unsigned long long)r->inflight);
		return;
	}
	msg_pool_done(&stack->messages);
	ash_bufs_free(r->port.bufs);
	free(stack);
}
