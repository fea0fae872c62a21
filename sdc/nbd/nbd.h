/* SPDX-License-Identifier: MIT */
/* `ashlar nbd`: volumes of an Ashlar system for NBD clients (QEMU, nbdcopy, fio, nbd-client). */
#ifndef ASHLAR_SDC_NBD_NBD_H
#define ASHLAR_SDC_NBD_NBD_H

#include "sdc/export/options.h"

/**
 * struct ash_nbd_opts - zeroed members mean the default.
 * @service:     the first volume is also the default export.
 * @socket_path: UNIX socket; a stale one is replaced, removed at the end. And/or
 * @listen:      "IP:port"; without TLS, anybody who reaches it can read and write.
 * @tls_certificates, tls_psk: at most one; see nbd_tls_config_load().
 * @tcp_write_back: see nbd_server_allow_tcp_write_back().
 * @changed_since: a snapshot that is opened too, as the base of the exports' dirty bitmaps.
 */
struct ash_nbd_opts {
	struct sdc_service_opts service;
	const char *socket_path, *listen;
	const char *tls_certificates, *tls_psk;
	bool tcp_write_back;
	const char *changed_since;
};

/* Serves until SIGTERM or SIGINT. Return: the exit code; see sdc_service_run(). */
int ash_nbd_main(const struct ash_nbd_opts *opts);

#endif
