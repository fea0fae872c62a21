/* SPDX-License-Identifier: MIT */
/*
 * TLS 1.3 over a non-blocking socket that the caller owns.
 *
 * The handshake only proves that the peer holds the key of the certificate it presented. Call
 * ash_tls_verify() before exchanging data. It can be repeated when the trusted authorities change.
 */
#ifndef ASHLAR_COMMON_TLS_TLS_H
#define ASHLAR_COMMON_TLS_TLS_H

#include <sys/types.h>

#include "common/tls/credentials.h"

#define ASH_TLS_FIRST_BYTE 0x16 /* a handshake record; no plaintext protocol starts with it */
#define ASH_TLS_RECORD_BYTES 16384

struct ash_tls;

/* Copies the key of @own, which is NULL for an anonymous client. NULL on failure. */
struct ash_tls *ash_tls_new(int fd, bool server, const struct ash_credentials *own);
void ash_tls_free(struct ash_tls *tls);

/* These return -EAGAIN, or -EPROTO with the reason in ash_tls_error(). */
int ash_tls_handshake(struct ash_tls *tls);
/* After -EAGAIN, repeat the call with the same data. */
ssize_t ash_tls_send(struct ash_tls *tls, const void *data, size_t bytes);
/* 0 at the end of the stream. */
ssize_t ash_tls_recv(struct ash_tls *tls, void *data, size_t room);
const char *ash_tls_error(const struct ash_tls *tls);
/* The interrupted handshake waits for the socket to become writable. */
bool ash_tls_wants_write(const struct ash_tls *tls);
/* Decrypted data is buffered; the socket will not signal it. */
bool ash_tls_has_pending(const struct ash_tls *tls);

/* Return: 0; -ENOKEY the peer sent no certificate; -EKEYREJECTED it is not trusted. */
int ash_tls_verify(const struct ash_tls *tls, const struct ash_credentials *trust,
		   struct ash_identity *ret_peer);
/* The same for a client that knows only the fingerprint of the CA. */
int ash_tls_verify_pinned(const struct ash_tls *tls, const char *ca_fingerprint,
			  struct ash_identity *ret_peer);
/* The peer's certificate, unverified: the handshake proves only that the peer holds its key. */
int ash_tls_peer_claim(const struct ash_tls *tls, struct ash_identity *ret_peer);

#endif
