// SPDX-License-Identifier: MIT
#include "sdc/vhost/connection.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/clean.h"
#include "common/base/clock.h"
#include "common/base/crc.h"
#include "common/base/log.h"

#define MESSAGES_PER_TURN 16
#define POLL_S 0.001 /* for an idle queue without an eventfd */

struct vhost_connection {
	struct vhost_device dev;
	struct vhost_context *ctx;
	struct ash_list drained;
	ev_io input;
	ev_timer tick;
	struct vhost_message msg;
	size_t received; /* of msg, header included */
	bool waiting;	 /* msg is complete, and waits for a drain */
	bool ending;
	void (*closed)(void *arg);
	void *arg;
};

union fd_space {
	struct cmsghdr header;
	char bytes[CMSG_SPACE(VHOST_MESSAGE_FDS * sizeof(int))];
};

static struct vhost_connection *conn_of(struct vhost_device *dev)
{
	return ash_container_of(dev, struct vhost_connection, dev);
}

void vhost_context_log(struct vhost_context *ctx, const struct sdc_export *exp, int level,
		       const char *event, const char *details)
{
	uint32_t key[4] = {ash_crc32c(exp->name, strlen(exp->name)),
			   ash_crc32c(details, strlen(details))};

	if (level == ASH_LOG_NOTICE ||
	    ash_log_limit_pass(&ctx->limit, (const uint8_t *)key, ash_clock_ns()))
		ash_log(level, "event=%s volume=%s %s", event, exp->name, details);
}

/* ------------------------------------------------------------ services for the device */

static void on_kick(void *q)
{
	vhost_queue_kick(q);
}

struct kick {
	struct ash_doorbell *bell; /* NULL: @poll stands in */
	ev_timer poll;
};

static void on_poll(struct ev_loop *loop, ev_timer *w, int revents)
{
	vhost_queue_kick(w->data);
}

static void *watch_kick(struct vhost_device *dev, struct vhost_queue *q, int fd)
{
	struct vhost_context *ctx = conn_of(dev)->ctx;
	struct kick *kick = ash_xcalloc(1, sizeof(*kick));

	ev_timer_init(&kick->poll, on_poll, POLL_S, POLL_S);
	kick->poll.data = q;
	if (fd >= 0)
		kick->bell = ash_doorbell_new(&ctx->doorbells, fd, on_kick, q);
	else
		ev_timer_start(ctx->loop, &kick->poll);
	return kick;
}

static void unwatch_kick(struct vhost_device *dev, void *handle)
{
	struct kick *kick = handle;

	if (kick->bell)
		ash_doorbell_free(kick->bell);
	ev_timer_stop(conn_of(dev)->ctx->loop, &kick->poll);
	free(kick);
}

static void on_tick(struct ev_loop *loop, ev_timer *w, int revents)
{
	vhost_device_tick(&ash_container_of(w, struct vhost_connection, tick)->dev);
}

static void want_tick(struct vhost_device *dev)
{
	struct vhost_connection *conn = conn_of(dev);

	if (ev_is_active(&conn->tick))
		return;
	ev_timer_set(&conn->tick, VHOST_TICK_S, 0.);
	ev_timer_start(conn->ctx->loop, &conn->tick);
}

static void drained(struct vhost_device *dev)
{
	struct vhost_connection *conn = conn_of(dev);

	if (ash_list_empty(&conn->drained))
		ash_list_push_back(&conn->ctx->drained, &conn->drained);
}

static void report(struct vhost_device *dev, int level, const char *event, const char *details)
{
	vhost_context_log(conn_of(dev)->ctx, dev->exp, level, event, details);
}

static const struct vhost_device_ops device_ops = {watch_kick, unwatch_kick, want_tick, drained,
						   report};

/* ------------------------------------------------------------ the end */

static void destroy(struct vhost_connection *conn)
{
	const struct vhost_device_stats *s = &conn->dev.stats;
	void (*closed)(void *arg) = conn->closed;
	void *arg = conn->arg;

	ash_log(ASH_LOG_NOTICE,
		"event=vhost_disconnected volume=%s requests=%llu errors=%llu replayed=%llu "
		"kicks=%llu interrupts=%llu",
		conn->dev.exp->name, (unsigned long long)s->requests, (unsigned long long)s->errors,
		(unsigned long long)s->replayed, (unsigned long long)s->kicks,
		(unsigned long long)s->interrupts);
	vhost_device_done(&conn->dev);
	vhost_message_close_fds(&conn->msg);
	ev_timer_stop(conn->ctx->loop, &conn->tick);
	close(conn->input.fd);
	free(conn);
	closed(arg);
}

/* The socket stays open until the drain is over, because the hypervisor may then reuse memory. */
void vhost_connection_end(struct vhost_connection *conn)
{
	conn->ending = true;
	ev_io_stop(conn->ctx->loop, &conn->input);
	drained(&conn->dev);
}

static void hang_up(struct vhost_connection *conn)
{
	vhost_device_detach(&conn->dev);
	vhost_connection_end(conn);
}

static void refuse(struct vhost_connection *conn, const char *why)
{
	char details[256];

	snprintf(details, sizeof(details), "request=%u why=\"%s\"", conn->msg.header.request, why);
	report(&conn->dev, ASH_LOG_ERROR, "vhost_protocol_error", details);
	hang_up(conn);
}

bool vhost_connection_is_ending(const struct vhost_connection *conn)
{
	struct pollfd p = {.fd = conn->input.fd, .events = POLLRDHUP};

	return conn->ending || poll(&p, 1, 0) > 0;
}

uint32_t vhost_connection_in_flight(const struct vhost_connection *conn)
{
	return conn->dev.session.in_flight;
}

/* ------------------------------------------------------------ messages */

/* The hypervisor waits for each reply, so the socket has room for it. */
static bool send_reply(int fd, struct vhost_message *msg)
{
	struct iovec iov[] = {{&msg->header, sizeof(msg->header)},
			      {&msg->payload, msg->header.size}};
	struct msghdr m = {.msg_iov = iov, .msg_iovlen = 2};
	size_t fd_bytes = msg->fd_count * sizeof(int);
	union fd_space control = {0};

	if (fd_bytes) {
		control.header.cmsg_len = CMSG_LEN(fd_bytes);
		control.header.cmsg_level = SOL_SOCKET;
		control.header.cmsg_type = SCM_RIGHTS;
		memcpy(CMSG_DATA(&control.header), msg->fd, fd_bytes);
		m.msg_control = &control;
		m.msg_controllen = CMSG_SPACE(fd_bytes);
	}
	return sendmsg(fd, &m, MSG_DONTWAIT | MSG_NOSIGNAL) ==
	       (ssize_t)(iov[0].iov_len + iov[1].iov_len);
}

static void handle(struct vhost_connection *conn)
{
	const char *why;
	enum vhost_outcome outcome = vhost_device_handle(&conn->dev, &conn->msg, &why);

	conn->waiting = outcome == VHOST_WAIT;
	if (conn->waiting) {
		ev_io_stop(conn->ctx->loop, &conn->input);
		return;
	}
	if (outcome == VHOST_REFUSED)
		refuse(conn, why);
	else if (outcome == VHOST_REPLY && !send_reply(conn->input.fd, &conn->msg))
		hang_up(conn);
	else if (!conn->ending)
		ev_io_start(conn->ctx->loop, &conn->input);
	vhost_message_close_fds(&conn->msg);
	conn->msg = (struct vhost_message){0};
	conn->received = 0;
}

/* Return: false if descriptors were dropped. */
static bool take_fds(struct vhost_message *msg, struct msghdr *m)
{
	struct cmsghdr *c = CMSG_FIRSTHDR(m);
	bool complete = !(m->msg_flags & MSG_CTRUNC);

	if (!c || c->cmsg_level != SOL_SOCKET || c->cmsg_type != SCM_RIGHTS)
		return complete;
	for (size_t at = 0; CMSG_LEN(at) < c->cmsg_len; at += sizeof(int)) {
		int fd;

		memcpy(&fd, CMSG_DATA(c) + at, sizeof(fd));
		complete = complete && msg->fd_count < VHOST_MESSAGE_FDS;
		if (complete)
			msg->fd[msg->fd_count++] = fd;
		else
			close(fd);
	}
	return complete;
}

/* Never reads past the message, whose descriptors would mix with the next one's. */
static bool receive(struct vhost_connection *conn)
{
	struct vhost_message *msg = &conn->msg;
	const size_t head = sizeof(msg->header), at = conn->received;
	struct iovec iov = at < head ? (struct iovec){(char *)&msg->header + at, head - at}
				     : (struct iovec){(char *)&msg->payload + (at - head),
						      msg->header.size - (at - head)};
	union fd_space control;
	struct msghdr m = {.msg_iov = &iov,
			   .msg_iovlen = 1,
			   .msg_control = &control,
			   .msg_controllen = sizeof(control)};
	ssize_t n = recvmsg(conn->input.fd, &m, MSG_DONTWAIT | MSG_CMSG_CLOEXEC);

	if (n <= 0) {
		if (!n || (errno != EAGAIN && errno != EINTR))
			hang_up(conn);
		return false;
	}
	conn->received += (size_t)n;
	if (!take_fds(msg, &m))
		refuse(conn, "too many file descriptors");
	else if (conn->received >= head && msg->header.size > sizeof(msg->payload))
		refuse(conn, "the message is too long, or is not vhost-user");
	else if (conn->received == head + msg->header.size)
		handle(conn);
	return !conn->ending && !conn->waiting;
}

static void on_input(struct ev_loop *loop, ev_io *w, int revents)
{
	struct vhost_connection *conn = ash_container_of(w, struct vhost_connection, input);

	for (int i = 0; i < 2 * MESSAGES_PER_TURN && receive(conn); i++)
		;
}

struct vhost_connection *vhost_connection_new(struct vhost_context *ctx, struct sdc_export *exp,
					      int fd, void (*closed)(void *arg), void *arg)
{
	struct vhost_connection *conn = ash_xcalloc(1, sizeof(*conn));
	struct ucred peer = {0};

	conn->ctx = ctx;
	vhost_device_init(&conn->dev, exp, &ctx->set, &device_ops);
	conn->dev.wait_for_space = ctx->wait_for_space;
	conn->closed = closed;
	conn->arg = arg;
	ash_list_init(&conn->drained);
	ev_timer_init(&conn->tick, on_tick, 0., 0.);
	ev_io_init(&conn->input, on_input, fd, EV_READ);
	ev_io_start(ctx->loop, &conn->input);
	getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &(socklen_t){sizeof(peer)});
	ash_log(ASH_LOG_NOTICE, "event=vhost_connected volume=%s pid=%d", exp->name, (int)peer.pid);
	return conn;
}

/* ------------------------------------------------------------ the reactor */

static struct vhost_context *context_of(struct reactor_poller *poller)
{
	return ash_container_of(poller, struct vhost_context, poller);
}

static unsigned poll_queues(struct reactor_poller *poller)
{
	return vhost_poll_set_poll(&context_of(poller)->set);
}

static bool has_work(struct reactor_poller *poller)
{
	struct vhost_context *ctx = context_of(poller);

	return vhost_poll_set_has_work(&ctx->set) || !ash_list_empty(&ctx->drained);
}

/* Returning true skips the nap; the reactor then asks has_work() before it sleeps. */
static bool arm(struct reactor_poller *poller)
{
	return !vhost_poll_set_arm(&context_of(poller)->set);
}

void vhost_context_init(struct vhost_context *ctx, struct ash_reactor *reactor, bool wait_for_space)
{
	*ctx = (struct vhost_context){
		.loop = ash_reactor_loop(reactor),
		.poller = {.poll = poll_queues, .has_work = has_work, .arm = arm},
		.wait_for_space = wait_for_space,
	};
	vhost_poll_set_init(&ctx->set);
	ash_list_init(&ctx->drained);
	reactor_add_poller(reactor, &ctx->poller);
	ash_doorbells_init(&ctx->doorbells, reactor);
}

void vhost_context_turn(struct vhost_context *ctx)
{
	struct ash_list finished, *l;

	ash_list_init(&finished);
	vhost_poll_set_publish(&ctx->set);
	while ((l = ash_list_pop(&ctx->drained))) {
		struct vhost_connection *conn =
			ash_container_of(l, struct vhost_connection, drained);

		/* A stop in progress is answered, or a migration would lose its place. */
		if (conn->waiting)
			handle(conn);
		if (conn->ending && !conn->waiting &&
		    vhost_device_drain(&conn->dev, VHOST_DRAIN_EXIT)) {
			ash_list_remove(&conn->drained);
			ash_list_push_back(&finished, &conn->drained);
		}
	}
	ash_list_each_safe(at, &finished) {
		destroy(ash_container_of(at, struct vhost_connection, drained));
	}
}
