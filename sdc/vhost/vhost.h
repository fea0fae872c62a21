/* SPDX-License-Identifier: MIT */
/* `ashlar vhost`: volumes as vhost-user-blk devices for QEMU and other hypervisors. */
#ifndef ASHLAR_SDC_VHOST_VHOST_H
#define ASHLAR_SDC_VHOST_VHOST_H

#include "sdc/export/options.h"

#define ASH_VHOST_SPIN_US 50 /* the command's default */

/**
 * struct ash_vhost_opts - each volume has its own UNIX socket. Give one of:
 * @sockets, socket_count: a path for each volume, in order.
 * @socket_dir: the sockets are VOLUME.sock in this directory.
 */
struct ash_vhost_opts {
	struct sdc_service_opts service;
	const char *const *sockets;
	size_t socket_count;
	const char *socket_dir;
};

/* Serves until SIGTERM or SIGINT. Return: the exit code; see sdc_service_run(). */
int ash_vhost_main(const struct ash_vhost_opts *opts);

#endif
