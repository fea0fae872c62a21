// SPDX-License-Identifier: MIT
/*
 * One Raft connection. Messages flow only from the member that dialled.
 *
 * It starts with libraft's greeting: version 1, the sender's id and the length of its address, as
 * little-endian 64-bit words, then the padded address. A plaintext socket is then given to libraft.
 * Over TLS the receiver acknowledges with one byte; libraft gets one end of a socket pair, and the
 * link copies between the other end and the TLS session, one record at a time.
 */
#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>

#include "common/base/clean.h"
#include "common/tls/tls.h"
#include "mdm/shell/raft/raft_int.h"

/* Without this, TCP's backoff would delay an election long after the network has returned. */
#define UNACKED_MS 2000u
#define SETUP_MS 3000u
#define UNIDENTIFIED_MAX 64
#define RECORDS_PER_TURN 64

enum link_state { LINK_NEW, LINK_HANDSHAKE, LINK_GREETING, LINK_ACK, LINK_UP, LINK_CLOSED };

struct greeting {
	uint64_t version, id, address_bytes;
	char address[136];
};

/**
 * struct raft_link
 * @id: of the peer. @request: libraft's, until it is answered.
 * @at, @bytes: progress in the greeting; later the unsent part of @record.
 */
struct raft_link {
	struct ash_list node;
	struct mdm_raft *r;
	enum link_state state;
	bool outgoing;
	raft_id id;
	struct raft_uv_connect *request;
	uint64_t since_ms;
	int net_fd, pair_fd, handles;
	uv_poll_t net, pair;
	struct ash_tls *tls;
	struct greeting greeting;
	size_t at, bytes;
	uint8_t record[ASH_TLS_RECORD_BYTES];
};

static void on_ready(uv_poll_t *poll, int status, int events);

static void on_closed(uv_handle_t *handle)
{
	struct raft_link *l = handle->data;

	if (--l->handles)
		return;
	if (l->request)
		l->request->cb(l->request, NULL, l->r->closing ? RAFT_CANCELED : RAFT_NOCONNECTION);
	ash_tls_free(l->tls);
	free(l);
}

static void link_close(struct raft_link *l)
{
	if (l->state == LINK_CLOSED)
		return;
	l->state = LINK_CLOSED;
	ash_list_remove(&l->node);
	uv_close((uv_handle_t *)&l->net, on_closed);
	close(l->net_fd);
	if (l->pair_fd < 0)
		return;
	uv_close((uv_handle_t *)&l->pair, on_closed);
	close(l->pair_fd);
}

static ssize_t fd_send(int fd, const void *data, size_t bytes)
{
	ssize_t n = send(fd, data, bytes, MSG_NOSIGNAL);

	return n < 0 ? -errno : n;
}

static ssize_t fd_recv(int fd, void *data, size_t room, int flags)
{
	ssize_t n = recv(fd, data, room, flags);

	if (n < 0)
		return -errno;
	return n ? n : -ECONNRESET;
}

static ssize_t net_send(struct raft_link *l, const void *data, size_t bytes)
{
	return l->tls ? ash_tls_send(l->tls, data, bytes) : fd_send(l->net_fd, data, bytes);
}

static ssize_t net_recv(struct raft_link *l, void *data, size_t room)
{
	ssize_t n = l->tls ? ash_tls_recv(l->tls, data, room) : fd_recv(l->net_fd, data, room, 0);

	return n ? n : -ECONNRESET;
}

/* ------------------------------------------------------------ set-up */

static bool is_admitted(const struct raft_link *l)
{
	const struct mdm_raft_tls *policy = &l->r->tls;
	struct ash_identity peer;

	if (!l->tls)
		return !(l->outgoing ? policy->dial : policy->require);
	return !ash_tls_verify(l->tls, policy->own, &peer) &&
	       policy->admit(l->r->arg, &peer, l->id);
}

/* Return: libraft's end, or -1. */
static int open_pair(struct raft_link *l)
{
	int fds[2];

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, fds))
		return -1;
	if (uv_poll_init(&l->r->uv, &l->pair, fds[0])) {
		close(fds[0]);
		close(fds[1]);
		return -1;
	}
	l->pair_fd = fds[0];
	l->pair.data = l;
	l->handles++;
	return fds[1];
}

static uv_stream_t *open_stream(struct raft_link *l)
{
	int fd = l->tls ? open_pair(l) : fcntl(l->net_fd, F_DUPFD_CLOEXEC, 0);
	union uv_any_handle *h;

	if (fd < 0)
		return NULL;
	h = raft_calloc(1, sizeof(*h));
	if (!h || (l->tls ? uv_pipe_init(&l->r->uv, &h->pipe, 0) : uv_tcp_init(&l->r->uv, &h->tcp)))
		abort();
	if (!(l->tls ? uv_pipe_open(&h->pipe, fd) : uv_tcp_open(&h->tcp, fd)))
		return &h->stream;
	close(fd);
	uv_close(&h->handle, (uv_close_cb)raft_free);
	return NULL;
}

/* Each step below returns 0 to go on, -EAGAIN to wait for the socket, or an error. */

static int hand_over(struct raft_link *l)
{
	struct raft_uv_connect *request = l->request;
	uv_stream_t *stream = open_stream(l);

	if (!stream)
		return -EMFILE;
	l->state = LINK_UP;
	l->request = NULL;
	l->at = l->bytes = 0;
	if (!l->tls)
		link_close(l);
	if (request)
		request->cb(request, stream, 0);
	else
		l->r->accept(&l->r->transport, l->id, l->greeting.address, stream);
	return 0;
}

static int choose_protocol(struct raft_link *l)
{
	const struct mdm_raft_tls *policy = &l->r->tls;
	uint8_t first = 0;
	ssize_t n = l->outgoing ? 0 : fd_recv(l->net_fd, &first, 1, MSG_PEEK);

	if (n < 0)
		return (int)n;
	l->state = LINK_GREETING;
	if (!policy->own || (l->outgoing ? !policy->dial : first != ASH_TLS_FIRST_BYTE))
		return 0;
	l->state = LINK_HANDSHAKE;
	l->tls = ash_tls_new(l->net_fd, !l->outgoing, policy->own);
	return l->tls ? 0 : -EPROTO;
}

static int handshake(struct raft_link *l)
{
	int rv = ash_tls_handshake(l->tls);

	if (!rv)
		l->state = LINK_GREETING;
	return rv;
}

/* A new socket has room for all of it. */
static int send_greeting(struct raft_link *l)
{
	size_t padded = (strlen(l->r->own) + 8) & ~(size_t)7;
	size_t bytes = offsetof(struct greeting, address) + padded;
	struct greeting g = {htole64(1), htole64(l->r->id), htole64(padded), ""};

	if (!is_admitted(l)) {
		raft_hear_refused(l->r, l->net_fd, "its certificate is not a member's");
		return -EACCES;
	}
	snprintf(g.address, sizeof(g.address), "%s", l->r->own);
	if (net_send(l, &g, bytes) != (ssize_t)bytes)
		return -EIO;
	l->state = LINK_ACK;
	return l->tls ? 0 : hand_over(l);
}

static int receive_ack(struct raft_link *l)
{
	ssize_t n = net_recv(l, l->record, 1);

	return n < 0 ? (int)n : hand_over(l);
}

static int receive_greeting(struct raft_link *l)
{
	const size_t header = offsetof(struct greeting, address);
	struct greeting *g = &l->greeting;
	uint64_t length = l->at < header ? 0 : le64toh(g->address_bytes);
	const char *why = NULL;

	if (length >= sizeof(g->address) || (l->at >= header && le64toh(g->version) != 1)) {
		why = "invalid greeting";
	} else if (l->at < header + length) {
		ssize_t n = net_recv(l, (uint8_t *)g + l->at, header + length - l->at);

		l->at += n < 0 ? 0 : (size_t)n;
		return n < 0 ? (int)n : 0;
	}
	l->id = le64toh(g->id);
	if (!why && !is_admitted(l))
		why = l->tls ? "its certificate is not a member's" : "TLS is required";
	if (!why && !raft_hear_admits(l->r, l->id, g->address))
		why = "not a known member of this system";
	if (why) {
		raft_hear_refused(l->r, l->net_fd, why);
		return -EACCES;
	}
	return l->tls && net_send(l, "", 1) != 1 ? -EIO : hand_over(l);
}

static int set_up(struct raft_link *l)
{
	if (l->state == LINK_NEW)
		return choose_protocol(l);
	if (l->state == LINK_HANDSHAKE)
		return handshake(l);
	if (l->state == LINK_ACK)
		return receive_ack(l);
	return l->outgoing ? send_greeting(l) : receive_greeting(l);
}

/* ------------------------------------------------------------ copying */

static int copy_record(struct raft_link *l)
{
	ssize_t n;

	if (l->at == l->bytes) {
		n = l->outgoing ? fd_recv(l->pair_fd, l->record, sizeof(l->record), 0)
				: net_recv(l, l->record, sizeof(l->record));
		if (n < 0)
			return (int)n;
		l->at = 0;
		l->bytes = (size_t)n;
	}
	n = l->outgoing ? net_send(l, l->record + l->at, l->bytes - l->at)
			: fd_send(l->pair_fd, l->record + l->at, l->bytes - l->at);
	if (n < 0)
		return (int)n;
	l->at += (size_t)n;
	return 0;
}

static void watch(struct raft_link *l)
{
	bool blocked = l->at < l->bytes;

	if (l->state != LINK_UP) {
		blocked = l->state == LINK_HANDSHAKE && ash_tls_wants_write(l->tls);
		uv_poll_start(&l->net, blocked ? UV_WRITABLE : UV_READABLE, on_ready);
		return;
	}
	/* The source, then the sink. */
	uv_poll_start(l->outgoing ? &l->pair : &l->net, blocked ? 0 : UV_READABLE, on_ready);
	uv_poll_start(l->outgoing ? &l->net : &l->pair, UV_DISCONNECT | (blocked ? UV_WRITABLE : 0),
		      on_ready);
}

static void on_ready(uv_poll_t *poll, int status, int events)
{
	struct raft_link *l = poll->data;
	bool was_idle = l->state == LINK_UP && l->at == l->bytes;
	int rv = status || events & UV_DISCONNECT ? -ECONNRESET : 0;

	while (!rv && l->state < LINK_UP)
		rv = set_up(l);
	for (int i = 0; !rv && l->state == LINK_UP && i < RECORDS_PER_TURN; i++)
		rv = copy_record(l);
	l->r->links_copied |= l->state == LINK_UP;
	if (rv && rv != -EAGAIN)
		link_close(l);
	else if (l->state != LINK_CLOSED && (!was_idle || l->at < l->bytes))
		watch(l);
}

/* ------------------------------------------------------------ all links */

static void limit_unidentified(struct mdm_raft *r)
{
	struct raft_link *oldest = NULL;
	unsigned count = 0;

	ash_list_each(it, &r->links) {
		struct raft_link *l = ash_container_of(it, struct raft_link, node);

		if (!l->outgoing && l->state != LINK_UP && !count++)
			oldest = l;
	}
	if (oldest && count > UNIDENTIFIED_MAX)
		link_close(oldest);
}

int raft_link_open(struct mdm_raft *r, int fd, struct raft_uv_connect *request, raft_id id)
{
	struct raft_link *l = ash_xcalloc(1, sizeof(*l));

	if (uv_poll_init(&r->uv, &l->net, fd)) {
		close(fd);
		free(l);
		return RAFT_NOCONNECTION;
	}
	ash_sock_tune(fd, UNACKED_MS);
	ash_sock_set_dscp(fd, r->dscp);
	l->r = r;
	l->net.data = l;
	l->handles = 1;
	l->net_fd = fd;
	l->pair_fd = -1;
	l->request = request;
	l->outgoing = request != NULL;
	l->id = id;
	l->since_ms = uv_now(&r->uv);
	ash_list_push_back(&r->links, &l->node);
	uv_poll_start(&l->net, l->outgoing ? UV_WRITABLE : UV_READABLE, on_ready);
	limit_unidentified(r);
	return 0;
}

void raft_links_expire(struct mdm_raft *r)
{
	ash_list_each_safe(it, &r->links) {
		struct raft_link *l = ash_container_of(it, struct raft_link, node);

		if (r->closing || (l->state != LINK_UP && uv_now(&r->uv) - l->since_ms > SETUP_MS))
			link_close(l);
	}
}

/* libraft owns the plaintext sockets, and closes them once they fail. */
static void shut_plaintext(uv_handle_t *handle, void *arg)
{
	uv_os_fd_t fd;

	if (handle->type == UV_TCP && !uv_is_closing(handle) && !uv_fileno(handle, &fd))
		shutdown(fd, SHUT_RDWR);
}

void mdm_raft_set_tls(struct mdm_raft *r, const struct mdm_raft_tls *tls)
{
	r->tls = *tls;
	if (tls->dial)
		uv_walk(&r->uv, shut_plaintext, NULL);
	ash_list_each_safe(it, &r->links) {
		struct raft_link *l = ash_container_of(it, struct raft_link, node);

		if (l->state >= LINK_ACK && !is_admitted(l))
			link_close(l);
	}
	raft_loop_soon(r);
}

static void mark_plaintext(uv_handle_t *handle, void *arg)
{
	const struct mdm_raft *r = arg;
	uv_os_fd_t fd;

	if (handle->type == UV_TCP && !uv_fileno(handle, &fd))
		ash_sock_set_dscp(fd, r->dscp);
}

void mdm_raft_set_dscp(struct mdm_raft *r, uint8_t dscp)
{
	if (r->dscp == dscp)
		return;
	r->dscp = dscp;
	uv_walk(&r->uv, mark_plaintext, r);
	ash_list_each(it, &r->links)
		ash_sock_set_dscp(ash_container_of(it, struct raft_link, node)->net_fd, dscp);
}
