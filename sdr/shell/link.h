/* SPDX-License-Identifier: MIT */
/*
 * A TLS connection to a peer's daemon, used by one task. Calls block until they are done, the
 * link's deadline passes or the task is cancelled. Errors of the connection are ASH_E_UNREACHABLE.
 */
#ifndef ASHLAR_SDR_SHELL_LINK_H
#define ASHLAR_SDR_SHELL_LINK_H

#include "common/tls/tls.h"
#include "sdc/transfer/stream.h"
#include "sdr/core/frame.h"
#include "sdr/shell/daemon.h"

/**
 * struct sdr_link
 * @io: the stream of one volume, for struct ash_stream. Its errors are also kept in @err.
 * @deadline_ns: 0 for none.
 * @paced: what is sent counts against the peer's bandwidth limit.
 * @plain, @packed: a frame's header and payload; the second one if it is compressed.
 */
struct sdr_link {
	struct ash_stream_io io;
	struct sdr_task *task;
	int fd;
	struct ash_tls *tls;
	struct ash_identity remote;
	uint64_t deadline_ns, sent_ns;
	bool paced, stream_ended;
	struct ash_error err;
	struct sdr_codec codec;
	uint8_t *plain, *packed;
	size_t plain_bytes, plain_at;
};

/* Takes @fd, which may be -1. Call sdr_link_done() in any case. */
void sdr_link_init(struct sdr_link *link, struct sdr_task *task, int fd);
void sdr_link_done(struct sdr_link *link);
void sdr_link_set_timeout(struct sdr_link *link, uint32_t ms); /* 0: none */

/* The handshake on an accepted socket. It proves that the client has link->remote.key. */
struct ash_error sdr_link_accept(struct sdr_link *link);
/* Connects, verifies the key of @peer, and says hello. */
struct ash_error sdr_link_connect(struct sdr_link *link, const Pb__Peer *peer, const char *address);

struct ash_error sdr_link_send(struct sdr_link *link, const void *message);
/* NULL and the error. */
Pb__LinkRequest *sdr_link_request(struct sdr_link *link, struct ash_error *ret_err);
/* The same; a refusal by the peer is an error too, and never ASH_E_UNREACHABLE. */
Pb__LinkReply *sdr_link_reply(struct sdr_link *link, struct ash_error *ret_err);
/* Sends @err, and discards input until the peer has seen it. */
void sdr_link_refuse(struct sdr_link *link, const struct ash_error *err);

/* Sends what link->io has buffered, or a sign of life. Fails once the peer has sent a reply. */
struct ash_error sdr_link_flush(struct sdr_link *link);
struct ash_error sdr_link_end_stream(struct sdr_link *link);
/* Lets link->io read the next stream. */
void sdr_link_next_stream(struct sdr_link *link);

#endif
