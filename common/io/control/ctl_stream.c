// SPDX-License-Identifier: MIT
#include "common/io/control/ctl_stream.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/uio.h>
#include <unistd.h>

#include "common/base/clean.h"
#include "common/base/crc.h"
#include "common/base/failover.h"
#include "common/base/list.h"
#include "common/io/host/sock.h"
#include "common/tls/tls.h"

#define RX_FIRST 4096u
#define READ_MAX 262144u
#define PART_BYTES ((size_t)16 << 20)
#define TX_VECS 32
#define PATIENCE_S 10.

struct ash_ctl_chunk {
	struct ash_ctl_chunk *next;
	size_t bytes, done;
	uint8_t data[];
};

static void on_readable(struct ev_loop *loop, ev_io *io, int events);
static void on_writable(struct ev_loop *loop, ev_io *io, int events);
static void on_stopped(struct ev_loop *loop, ev_timer *timer, int events);

static void on_end(struct ev_loop *loop, ev_timer *timer, int events)
{
	struct ash_ctl_stream *s = ash_container_of(timer, struct ash_ctl_stream, end);

	ev_timer_stop(loop, timer);
	s->events->on_end(s);
}

void ash_ctl_stream_init(struct ash_ctl_stream *s, struct ev_loop *loop, int fd, bool connecting,
			 const struct ash_ctl_stream_events *events)
{
	memset(s, 0, sizeof(*s));
	s->events = events;
	s->loop = loop;
	s->fd = fd;
	s->connecting = s->takes_parts = connecting;
	s->rx_max = ASH_FRAME_MAX_BYTES;
	s->queue_max = ASH_CTL_QUEUE_BYTES;
	s->tx_end = &s->tx;
	ash_sock_tune(fd, ASH_FAILOVER_DEAD_PEER_MS);
	ev_io_init(&s->rd, on_readable, fd, EV_READ);
	ev_io_init(&s->wr, on_writable, fd, EV_WRITE);
	s->patience = PATIENCE_S;
	ev_timer_init(&s->end, on_end, 0., 0.);
	ev_timer_init(&s->stopped, on_stopped, 0., 0.);
	if (connecting)
		ev_io_start(loop, &s->wr);
	else
		ev_io_start(loop, &s->rd);
}

int ash_ctl_stream_connect(struct ash_ctl_stream *s, struct ev_loop *loop,
			   const struct ash_endpoint *to,
			   const struct ash_ctl_stream_events *events)
{
	struct sockaddr_storage addr;
	socklen_t bytes = ash_sock_address(to, &addr);
	int fd = socket(addr.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	int err;

	if (fd < 0)
		return -errno;
	if (connect(fd, (struct sockaddr *)&addr, bytes) && errno != EINPROGRESS) {
		err = errno;
		close(fd);
		return -err;
	}
	ash_ctl_stream_init(s, loop, fd, true, events);
	return 0;
}

void ash_ctl_stream_end(struct ash_ctl_stream *s, int reason, const char *why)
{
	if (s->ending)
		return;
	s->ending = true;
	s->reason = reason;
	snprintf(s->why, sizeof(s->why), "%s", why);
	ev_io_stop(s->loop, &s->rd);
	ev_io_stop(s->loop, &s->wr);
	ev_timer_stop(s->loop, &s->stopped);
	ev_timer_start(s->loop, &s->end);
}

static void end_bad(struct ash_ctl_stream *s, const char *why)
{
	s->bad = true;
	ash_ctl_stream_end(s, -EBADMSG, why);
}

static void end_errno(struct ash_ctl_stream *s, int err)
{
	ash_ctl_stream_end(s, -err,
			   s->tls && err == EPROTO ? ash_tls_error(s->tls) : strerror(err));
}

void ash_ctl_stream_done(struct ash_ctl_stream *s)
{
	struct ash_ctl_chunk *c;

	ev_io_stop(s->loop, &s->rd);
	ev_io_stop(s->loop, &s->wr);
	ev_timer_stop(s->loop, &s->end);
	ev_timer_stop(s->loop, &s->stopped);
	ash_tls_free(s->tls);
	s->tls = NULL;
	if (s->fd >= 0)
		close(s->fd);
	s->fd = -1;
	free(s->rx);
	s->rx = NULL;
	free(s->parts);
	s->parts = NULL;
	while ((c = s->tx)) {
		s->tx = c->next;
		free(c);
	}
	s->tx_end = &s->tx;
}

/* ------------------------------------------------------------ sending */

static void tx_advance(struct ash_ctl_stream *s, size_t n)
{
	struct ash_ctl_chunk *c;

	s->queued -= n;
	if (!s->queued)
		s->oversize = 0;
	while (n > 0) {
		size_t left;

		c = s->tx;
		left = c->bytes - c->done;
		if (n < left) {
			c->done += n;
			return;
		}
		n -= left;
		s->tx = c->next;
		if (!s->tx)
			s->tx_end = &s->tx;
		free(c);
	}
}

/* Return: bytes sent or -errno. */
static ssize_t tx_some(struct ash_ctl_stream *s)
{
	struct iovec vec[TX_VECS];
	struct msghdr m = {.msg_iov = vec};
	ssize_t n;

	if (s->tls)
		return ash_tls_send(s->tls, s->tx->data + s->tx->done, s->tx->bytes - s->tx->done);
	for (struct ash_ctl_chunk *c = s->tx; c && m.msg_iovlen < TX_VECS; c = c->next)
		vec[m.msg_iovlen++] = (struct iovec){c->data + c->done, c->bytes - c->done};
	n = sendmsg(s->fd, &m, MSG_NOSIGNAL | MSG_DONTWAIT);
	return n < 0 ? -errno : n;
}

static void tx_write(struct ash_ctl_stream *s)
{
	while (s->tx) {
		ssize_t n = tx_some(s);

		if (n < 0) {
			if (n == -EINTR)
				continue;
			if (n == -EAGAIN)
				ev_io_start(s->loop, &s->wr);
			else
				end_errno(s, (int)-n);
			return;
		}
		tx_advance(s, (size_t)n);
	}
	ev_io_stop(s->loop, &s->wr);
}

/* A chunk with room for the message, not queued yet; NULL with the reason in *ret_err. */
static struct ash_ctl_chunk *chunk_new(struct ash_ctl_stream *s, size_t body, int *ret_err)
{
	struct ash_ctl_chunk *c;

	*ret_err = s->ending ? -ESHUTDOWN : body > ASH_FRAME_MAX_BYTES ? -EMSGSIZE : 0;
	if (*ret_err)
		return NULL;
	if (s->queued + body > s->queue_max + s->oversize) {
		ash_ctl_stream_end(s, -ENOBUFS, "it does not read what it is sent");
		*ret_err = -ESHUTDOWN;
		return NULL;
	}
	c = ash_xcalloc(1, sizeof(*c) + sizeof(struct ash_frame) + body);
	c->bytes = sizeof(struct ash_frame) + body;
	return c;
}

static void chunk_queue(struct ash_ctl_stream *s, struct ash_ctl_chunk *c, int type)
{
	size_t body = c->bytes - sizeof(struct ash_frame);
	struct ash_frame f = {.magic = ash_put32(ASH_FRAME_MAGIC),
			      .version = ash_put16(ASH_FRAME_VERSION),
			      .type = ash_put16((uint16_t)type),
			      .bytes = ash_put32((uint32_t)body),
			      .crc = ash_put32(ash_crc32c(c->data + sizeof(f), body))};
	bool idle = s->tx == NULL;

	memcpy(c->data, &f, sizeof(f));
	s->queued += c->bytes;
	*s->tx_end = c;
	s->tx_end = &c->next;
	if (idle && !s->connecting && !s->handshaking)
		tx_write(s);
}

static int send_parts(struct ash_ctl_stream *s, int type, const ProtobufCMessage *msg, size_t bytes)
{
	ash_auto_free uint8_t *body = ash_xrealloc(NULL, bytes);
	int err = 0;

	protobuf_c_message_pack(msg, body);
	for (size_t at = 0; at < bytes && !err; at += PART_BYTES) {
		s->oversize = bytes; /* the queue may have drained meanwhile */
		err = ash_ctl_stream_send_packed(s, bytes - at > PART_BYTES ? ASH_FRAME_PART : type,
						 body + at, MIN(bytes - at, PART_BYTES));
	}
	return err;
}

int ash_ctl_stream_send(struct ash_ctl_stream *s, int type, const ProtobufCMessage *msg)
{
	size_t bytes = protobuf_c_message_get_packed_size(msg);
	struct ash_ctl_chunk *c;
	int err;

	if (s->sends_parts && bytes > ASH_FRAME_MAX_BYTES && bytes <= ASH_MESSAGE_MAX_BYTES)
		return send_parts(s, type, msg, bytes);
	c = chunk_new(s, bytes, &err);
	if (!c)
		return err;
	protobuf_c_message_pack(msg, c->data + sizeof(struct ash_frame));
	chunk_queue(s, c, type);
	return 0;
}

int ash_ctl_stream_send_packed(struct ash_ctl_stream *s, int type, const void *body, size_t bytes)
{
	int err;
	struct ash_ctl_chunk *c = chunk_new(s, bytes, &err);

	if (!c)
		return err;
	memcpy(c->data + sizeof(struct ash_frame), body, bytes);
	chunk_queue(s, c, type);
	return 0;
}

void ash_ctl_stream_start_tls(struct ash_ctl_stream *s, bool server,
			      const struct ash_credentials *own)
{
	s->tls = ash_tls_new(s->fd, server, own);
	s->handshaking = true;
	if (!s->tls)
		ash_ctl_stream_end(s, -EPROTO, "cannot set up TLS");
}

static void established(struct ash_ctl_stream *s)
{
	if (s->events->on_up)
		s->events->on_up(s);
	if (!s->ending)
		tx_write(s);
}

static void handshake(struct ash_ctl_stream *s)
{
	int rv = ash_tls_handshake(s->tls);

	ev_io_stop(s->loop, &s->wr);
	if (!rv) {
		s->handshaking = false;
		established(s);
	} else if (rv != -EAGAIN) {
		end_errno(s, -rv);
	} else if (ash_tls_wants_write(s->tls)) {
		ev_io_start(s->loop, &s->wr);
	}
}

static void on_writable(struct ev_loop *loop, ev_io *io, int events)
{
	struct ash_ctl_stream *s = ash_container_of(io, struct ash_ctl_stream, wr);
	int err = 0;
	socklen_t n = sizeof(err);

	if (s->connecting) {
		if (getsockopt(s->fd, SOL_SOCKET, SO_ERROR, &err, &n))
			err = errno;
		if (err) {
			end_errno(s, err);
			return;
		}
		s->connecting = false;
		ev_io_stop(loop, &s->wr);
		ev_io_start(loop, &s->rd);
		if (!s->tls) {
			established(s);
			return;
		}
	}
	if (s->handshaking)
		handshake(s);
	else
		tx_write(s);
}

/* ------------------------------------------------------------ receiving */

/* Bytes of the frame at the start of the buffer (0: not known yet), or -1 after a bad header. */
static int64_t frame_bytes(struct ash_ctl_stream *s, size_t at, struct ash_frame *f)
{
	if (s->rx_bytes - at < sizeof(*f))
		return 0;
	memcpy(f, s->rx + at, sizeof(*f));
	if (ash_get32(f->magic) != ASH_FRAME_MAGIC)
		end_bad(s, "it does not speak the control protocol");
	else if (ash_get16(f->version) != ASH_FRAME_VERSION)
		end_bad(s, "unknown version of the control protocol");
	else if (ash_get32(f->bytes) > s->rx_max)
		end_bad(s, "a message is too large");
	else
		return (int64_t)sizeof(*f) + ash_get32(f->bytes);
	return -1;
}

static void take_frame(struct ash_ctl_stream *s, int type, const uint8_t *body, size_t bytes)
{
	if (!s->takes_parts || (type != ASH_FRAME_PART && !s->parts)) {
		s->events->on_frame(s, type, body, bytes);
		return;
	}
	if (bytes > ASH_MESSAGE_MAX_BYTES - s->parts_bytes) {
		end_bad(s, "a message is too large");
		return;
	}
	s->parts = ash_xrealloc(s->parts, s->parts_bytes + bytes + 1);
	memcpy(s->parts + s->parts_bytes, body, bytes);
	s->parts_bytes += bytes;
	if (type == ASH_FRAME_PART)
		return;
	s->events->on_frame(s, type, s->parts, s->parts_bytes);
	free(s->parts);
	s->parts = NULL;
	s->parts_bytes = 0;
}

/* Delivers whole frames. Returns how much room the frame that is not complete needs. */
static size_t deliver(struct ash_ctl_stream *s)
{
	struct ash_frame f;
	size_t at = 0;
	int64_t n;

	while ((n = frame_bytes(s, at, &f)) > 0 && (size_t)n <= s->rx_bytes - at) {
		const uint8_t *body = s->rx + at + sizeof(f);
		size_t bytes = (size_t)n - sizeof(f);

		if (ash_crc32c(body, bytes) != ash_get32(f.crc)) {
			end_bad(s, "a message does not match its checksum");
			return 0;
		}
		at += (size_t)n;
		take_frame(s, ash_get16(f.type), body, bytes);
		if (s->ending)
			return 0;
	}
	s->rx_bytes -= at;
	memmove(s->rx, s->rx + at, s->rx_bytes);
	return n > 0 ? (size_t)n : sizeof(f);
}

/* Room grows with what has really come, not with what a header promises. */
static void rx_make_room(struct ash_ctl_stream *s)
{
	size_t room = s->rx_room, need = s->rx_need;

	if (s->rx_bytes == 0 && room > ASH_CTL_KEEP_BYTES)
		room = RX_FIRST;
	else if (s->rx_bytes == room || room == 0)
		room = room ? room * 2 : RX_FIRST;
	if (room > ASH_CTL_KEEP_BYTES && room > need && need > s->rx_bytes)
		room = need;
	if (room == s->rx_room)
		return;
	s->rx = ash_xrealloc(s->rx, room);
	s->rx_room = room;
	if (room > ASH_CTL_KEEP_BYTES && s->events->on_large)
		s->events->on_large(s);
}

/* Return: bytes received or -errno. */
static ssize_t rx_some(struct ash_ctl_stream *s, size_t room)
{
	ssize_t n;

	if (s->tls)
		return ash_tls_recv(s->tls, s->rx + s->rx_bytes, room);
	n = recv(s->fd, s->rx + s->rx_bytes, room, MSG_DONTWAIT);
	return n < 0 ? -errno : n;
}

/* False until the first byte has shown whether the peer speaks TLS. */
static bool detect_tls(struct ash_ctl_stream *s)
{
	uint8_t first = 0;

	if (recv(s->fd, &first, 1, MSG_PEEK | MSG_DONTWAIT) < 0 && errno == EAGAIN)
		return false;
	if (first == ASH_TLS_FIRST_BYTE)
		ash_ctl_stream_start_tls(s, true, s->offer_tls);
	s->offer_tls = NULL;
	return !s->ending;
}

static void receive(struct ash_ctl_stream *s)
{
	size_t taken = 0;

	while ((taken < READ_MAX || (s->tls && ash_tls_has_pending(s->tls))) && !s->ending) {
		ssize_t n;
		size_t asked;

		rx_make_room(s);
		asked = s->rx_room - s->rx_bytes;
		n = rx_some(s, asked);
		if (n == -EINTR)
			continue;
		if (n == -EAGAIN)
			return;
		if (n < 0) {
			end_errno(s, (int)-n);
			return;
		}
		if (n == 0) {
			ash_ctl_stream_end(s, -ECONNRESET, "connection closed");
			return;
		}
		s->rx_bytes += (size_t)n;
		taken += (size_t)n;
		s->rx_need = deliver(s);
		if ((size_t)n < asked && !s->tls)
			return;
	}
}

static void on_stopped(struct ev_loop *loop, ev_timer *timer, int events)
{
	struct ash_ctl_stream *s = ash_container_of(timer, struct ash_ctl_stream, stopped);
	char next;

	/* It may be us who stopped: then the rest is here. */
	if (recv(s->fd, &next, 1, MSG_PEEK | MSG_DONTWAIT) < 0 && errno == EAGAIN)
		end_bad(s, "it stopped in the middle of a message");
}

static void on_readable(struct ev_loop *loop, ev_io *io, int events)
{
	struct ash_ctl_stream *s = ash_container_of(io, struct ash_ctl_stream, rd);

	if (s->offer_tls && !detect_tls(s))
		return;
	if (s->handshaking)
		handshake(s);
	if (!s->handshaking)
		receive(s);
	if (s->ending)
		return;
	/* Who says nothing more must not keep the room of a large message. */
	if (!s->rx_bytes)
		rx_make_room(s);
	s->stopped.repeat = s->rx_bytes || s->parts ? s->patience : 0.;
	ev_timer_again(loop, &s->stopped);
}
