/* SPDX-License-Identifier: MIT */
/*
 * Reserves the path of a socket without listening on it, with a lock on the file PATH.lock. The
 * lock ends with its process. Blocking.
 */
#ifndef ASHLAR_SDC_VHOST_RESERVATION_H
#define ASHLAR_SDC_VHOST_RESERVATION_H

#include "common/base/err.h"

/* Also fails if a server that takes no lock listens there. Removes the socket of a dead one. */
struct ash_error vhost_reserve(const char *path, int *ret_lock_fd);
void vhost_unreserve(const char *path, int lock_fd);

#endif
