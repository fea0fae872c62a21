// SPDX-License-Identifier: MIT
#include "common/io/host/acceptor.h"

#include <errno.h>
#include <limits.h>
#include <string.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/list.h"
#include "common/base/log.h"
#include "common/io/host/sock.h"

#define BATCH 64
#define BACKOFF_S 0.2
#define QUIET_NS 60000000000ull

static void watch(struct ash_acceptor *acceptor)
{
	if (acceptor->paused || ev_is_active(&acceptor->backoff))
		ev_io_stop(acceptor->loop, &acceptor->io);
	else
		ev_io_start(acceptor->loop, &acceptor->io);
}

/* The pending connection keeps the socket readable, so retrying at once would spin. */
static void back_off(struct ash_acceptor *acceptor, int error)
{
	uint64_t now = ash_clock_ns();

	if (now >= acceptor->quiet_until_ns) {
		ash_log(ASH_LOG_ERROR, "event=%s_accept_failed why=\"%s\"", acceptor->name,
			strerror(error));
		acceptor->quiet_until_ns = now + QUIET_NS;
	}
	acceptor->backoffs++;
	ev_timer_set(&acceptor->backoff, BACKOFF_S, 0.);
	ev_timer_start(acceptor->loop, &acceptor->backoff);
	watch(acceptor);
}

static void on_backoff_end(struct ev_loop *loop, ev_timer *timer, int events)
{
	watch(ash_container_of(timer, struct ash_acceptor, backoff));
}

static void on_readable(struct ev_loop *loop, ev_io *io, int events)
{
	struct ash_acceptor *acceptor = ash_container_of(io, struct ash_acceptor, io);
	int flags = SOCK_CLOEXEC | (acceptor->blocking ? 0 : SOCK_NONBLOCK);

	for (int i = 0; i < BATCH && ev_is_active(io); i++) {
		struct sockaddr_storage from = {0};
		socklen_t bytes = sizeof(from);
		int fd = accept4(acceptor->fd, (struct sockaddr *)&from, &bytes, flags);

		if (fd >= acceptor->fd_max) {
			close(fd);
			back_off(acceptor, EMFILE);
		} else if (fd >= 0) {
			acceptor->on_accept(acceptor, fd, &from);
		} else if (errno == EMFILE || errno == ENFILE || errno == ENOMEM ||
			   errno == ENOBUFS) {
			back_off(acceptor, errno);
		} else {
			return; /* the backlog is empty, or the peer aborted */
		}
	}
}

void ash_acceptor_start(struct ash_acceptor *acceptor, struct ev_loop *loop, int fd)
{
	acceptor->loop = loop;
	acceptor->fd = fd;
	acceptor->fd_max = acceptor->reserve_fds ? ash_sock_fd_max() : INT_MAX;
	ev_io_init(&acceptor->io, on_readable, fd, EV_READ);
	ev_timer_init(&acceptor->backoff, on_backoff_end, BACKOFF_S, 0.);
	watch(acceptor);
}

void ash_acceptor_pause(struct ash_acceptor *acceptor, bool paused)
{
	acceptor->paused = paused;
	watch(acceptor);
}

void ash_acceptor_retry(struct ash_acceptor *acceptor)
{
	ev_timer_stop(acceptor->loop, &acceptor->backoff);
	watch(acceptor);
}

void ash_acceptor_close(struct ash_acceptor *acceptor)
{
	acceptor->paused = true;
	ev_timer_stop(acceptor->loop, &acceptor->backoff);
	ev_io_stop(acceptor->loop, &acceptor->io);
	close(acceptor->fd);
	acceptor->fd = -1;
}
