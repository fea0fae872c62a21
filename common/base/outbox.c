// SPDX-License-Identifier: MIT
#include "common/base/outbox.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>

#include "common/base/clean.h"

#define FLAGS (MSG_NOSIGNAL | MSG_DONTWAIT)
#define ROOM_MIN_BYTES (17u << 10) /* a whole record */

static void keep(struct ash_outbox *o, const uint8_t *data, size_t bytes)
{
	if (o->end + bytes > o->room) {
		o->room = MAX(o->end + bytes, ROOM_MIN_BYTES);
		o->data = ash_xrealloc(o->data, o->room);
	}
	memcpy(o->data + o->end, data, bytes);
	o->end += bytes;
}

ssize_t ash_outbox_push(void *outbox, const struct iovec *iov, int count)
{
	struct msghdr m = {.msg_iov = (struct iovec *)iov, .msg_iovlen = (size_t)count};
	struct ash_outbox *o = outbox;
	ssize_t n = o->end ? 0 : sendmsg(o->fd, &m, FLAGS);
	size_t sent = (size_t)MAX(n, 0), total = 0;

	if (!o->keeps || (n < 0 && errno != EAGAIN && errno != EINTR))
		return n;
	for (int i = 0; i < count; i++) {
		size_t skip = MIN(sent, iov[i].iov_len);

		if (skip < iov[i].iov_len)
			keep(o, (const uint8_t *)iov[i].iov_base + skip, iov[i].iov_len - skip);
		sent -= skip;
		total += iov[i].iov_len;
	}
	return (ssize_t)total;
}

int ash_outbox_flush(struct ash_outbox *o)
{
	while (o->at < o->end) {
		ssize_t n = send(o->fd, o->data + o->at, o->end - o->at, FLAGS);

		if (n < 0 && errno != EINTR)
			return -errno;
		o->at += (size_t)MAX(n, 0);
	}
	o->at = o->end = 0;
	return 0;
}

void ash_outbox_done(struct ash_outbox *o)
{
	free(o->data);
	*o = (struct ash_outbox){.fd = -1};
}
