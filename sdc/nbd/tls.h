/* SPDX-License-Identifier: MIT */
/* TLS for NBD connections, with the credential files that QEMU, libnbd and nbdkit use. */
#ifndef ASHLAR_SDC_NBD_TLS_H
#define ASHLAR_SDC_NBD_TLS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/uio.h>

#include "common/base/err.h"

struct nbd_tls_config;
struct nbd_tls;

/*
 * Give one of @certificates, a directory with ca-cert.pem, server-cert.pem, server-key.pem and
 * optionally ca-crl.pem, and @psk_file, with lines "USER:HEXKEY". Clients always authenticate.
 */
struct ash_error nbd_tls_config_load(const char *certificates, const char *psk_file,
				     struct nbd_tls_config **ret_config);
void nbd_tls_config_free(struct nbd_tls_config *config);

/* @fd: non-blocking, and still the caller's. Return: NULL without memory. */
struct nbd_tls *nbd_tls_new(const struct nbd_tls_config *config, int fd);
/* Sends close_notify if the socket has room. Accepts NULL. */
void nbd_tls_free(struct nbd_tls *tls);

enum nbd_tls_step { NBD_TLS_DONE, NBD_TLS_WANT_READ, NBD_TLS_WANT_WRITE, NBD_TLS_FAILED };
/* @ret_why: static text, for NBD_TLS_FAILED. */
enum nbd_tls_step nbd_tls_handshake(struct nbd_tls *tls, const char **ret_why);

/* As readv() and writev(). After EAGAIN, the next write must start with the same bytes. */
ssize_t nbd_tls_readv(struct nbd_tls *tls, const struct iovec *iov, size_t count);
ssize_t nbd_tls_writev(struct nbd_tls *tls, const struct iovec *iov, size_t count);
/* As recv() with MSG_PEEK, once the peer has stopped sending. At most once per connection. */
ssize_t nbd_tls_peek(struct nbd_tls *tls, void *to, size_t room);
/* Whether a read makes progress even if the socket is not readable. */
bool nbd_tls_pending(const struct nbd_tls *tls);

/* Input that may have left the socket without having been read: a record, and part of the next. */
#define NBD_TLS_BUFFERED_BYTES (64U << 10)

#endif
