/* SPDX-License-Identifier: MIT */
/* A stream on a file, pipe or socket, whose waits can be cancelled. */
#ifndef ASHLAR_SDC_TRANSFER_STREAM_FD_H
#define ASHLAR_SDC_TRANSFER_STREAM_FD_H

#include "sdc/transfer/transfer.h"

struct ash_stream_fd {
	struct ash_stream_io io;
	const struct ash_transfer_env *env;
	int fd, flags;
};

/* Makes @fd non-blocking until ash_stream_fd_done(), which does not close it. */
void ash_stream_fd_init(struct ash_stream_fd *s, int fd, const struct ash_transfer_env *env);
void ash_stream_fd_done(struct ash_stream_fd *s);

#endif
