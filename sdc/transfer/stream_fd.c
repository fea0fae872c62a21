// SPDX-License-Identifier: MIT
#include "sdc/transfer/stream_fd.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <unistd.h>

#include "common/base/list.h"

#define POLL_MS 100

/* After a failed read or write. Return: 0 if it is to be repeated, else -errno. */
static int await(const struct ash_stream_fd *s, short event)
{
	struct pollfd waited = {.fd = s->fd, .events = event};

	if (errno != EAGAIN && errno != EINTR)
		return -errno;
	if (s->env->cancelled && s->env->cancelled(s->env->arg))
		return -ECANCELED;
	return poll(&waited, 1, POLL_MS) < 0 && errno != EINTR ? -errno : 0;
}

static ssize_t fd_read(struct ash_stream_io *io, void *buffer, size_t bytes)
{
	const struct ash_stream_fd *s = ash_container_of(io, struct ash_stream_fd, io);
	ssize_t got;
	int err = 0;

	do
		got = read(s->fd, buffer, bytes);
	while (got < 0 && !(err = await(s, POLLIN)));
	return got < 0 ? err : got;
}

static ssize_t fd_write(struct ash_stream_io *io, const void *data, size_t bytes)
{
	const struct ash_stream_fd *s = ash_container_of(io, struct ash_stream_fd, io);
	ssize_t put;
	int err = 0;

	do
		put = write(s->fd, data, bytes);
	while (put < 0 && !(err = await(s, POLLOUT)));
	return put < 0 ? err : put;
}

void ash_stream_fd_init(struct ash_stream_fd *s, int fd, const struct ash_transfer_env *env)
{
	*s = (struct ash_stream_fd){{fd_read, fd_write}, env, fd, fcntl(fd, F_GETFL)};
	if (s->flags >= 0)
		fcntl(fd, F_SETFL, s->flags | O_NONBLOCK);
}

void ash_stream_fd_done(struct ash_stream_fd *s)
{
	if (s->flags >= 0)
		fcntl(s->fd, F_SETFL, s->flags);
}
