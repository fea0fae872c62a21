/* SPDX-License-Identifier: MIT */
/*
 * The sending side of a GnuTLS session on a non-blocking socket. One thread.
 *
 * GnuTLS must never find the socket full once the handshake is over: if the peer then requests a
 * key update, resuming the blocked record fails, or sends its data twice. So its push function
 * accepts everything and keeps what the socket has not taken, at most a record and a key update.
 */
#ifndef ASHLAR_COMMON_BASE_OUTBOX_H
#define ASHLAR_COMMON_BASE_OUTBOX_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/uio.h>

struct ash_outbox {
	int fd;
	bool keeps; /* set after the handshake, which handles a full socket itself */
	uint8_t *data;
	size_t at, end, room;
};

/* A gnutls_vec_push_func: as writev(). */
ssize_t ash_outbox_push(void *outbox, const struct iovec *iov, int count);
/* Return: 0 once all is sent; -EAGAIN, or another -errno. */
int ash_outbox_flush(struct ash_outbox *o);
void ash_outbox_done(struct ash_outbox *o);

#endif
