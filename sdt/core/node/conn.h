/* SPDX-License-Identifier: MIT */
/*
 * A connection as a byte stream, between a protocol and the shell's socket.
 *
 * Input: the protocol names the memory for the next bytes. One read into a staging buffer brings
 * many small PDUs; the rest of a large payload is received in place. Output: the protocol queues
 * its own memory, and everything queued in a turn leaves in one system call.
 *
 * An RDMA connection has no byte stream, and brings its own struct sdt_transport.
 *
 * Until sdt_conn_login(), a connection has SDT_LOGIN_MS to live and counts towards
 * SDT_ANONYMOUS_MAX. The protocol must not allocate more than about 64 KiB for it.
 */
#ifndef ASHLAR_SDT_CORE_NODE_CONN_H
#define ASHLAR_SDT_CORE_NODE_CONN_H

#include <sys/uio.h>

#include "common/map/targets/nvme_tls.h"
#include "sdt/core/node/node.h"

#define SDT_LOGIN_MS 15000
#define SDT_ANONYMOUS_MAX 256 /* beyond it, the oldest of the busiest peer address is closed */
#define SDT_INITIATOR_SESSIONS_MAX 512 /* logged-in connections per initiator name and target */
/* Discovery is not authenticated. Beyond these, the oldest such session is closed. */
#define SDT_DISCOVERIES_MAX 512
#define SDT_PEER_DISCOVERIES_MAX 16
#define SDT_OUT_IOVS 4

/**
 * struct sdt_protocol - what a protocol implements. No callback runs inside sdt_conn_*() calls.
 * @conn_bytes: size of its connection structure, which begins with a struct sdt_conn. It is zeroed.
 * @accepted: must call sdt_conn_expect().
 * @changed: the view or the state of the bound target changed. May be NULL.
 * @unit_changed: service of one of the bound target's units started, stalled or ended.
 * @tick: every SDT_TICK_MS while the connection is open. May be NULL.
 * @closed: once, after every queued sdt_out has been released; no other callback follows. The
 *	protocol calls sdt_conn_release(), at once or when its requests have completed.
 */
struct sdt_protocol {
	Pb__TargetProtocol id;
	const char *name;
	size_t conn_bytes;
	void (*accepted)(struct sdt_conn *conn);
	void (*changed)(struct sdt_conn *conn);
	void (*unit_changed)(struct sdt_conn *conn, struct sdt_unit *unit);
	void (*tick)(struct sdt_conn *conn, uint64_t now_ms);
	void (*closed)(struct sdt_conn *conn);
};

/**
 * struct sdt_out - bytes to send. The protocol owns the structure and the memory.
 * @release: the bytes were sent, or never will be. May queue more. May be NULL.
 */
struct sdt_out {
	struct iovec iov[SDT_OUT_IOVS];
	unsigned iov_count;
	void (*release)(struct sdt_conn *conn, struct sdt_out *out);
	struct sdt_out *next;
};

enum sdt_conn_state {
	SDT_CONN_OPEN,
	SDT_CONN_FINISHING, /* sends what is queued, then closes */
	SDT_CONN_CLOSING,
	SDT_CONN_CLOSED, /* the protocol has been told */
};

/* What a TLS handshake has proven: the peer has @key, which @host may use for @subsystem. */
struct sdt_tls_peer {
	char host[SDT_NAME_MAX + 1], subsystem[SDT_NAME_MAX + 1];
	uint8_t key[ASH_TLS_KEY_TEXT_BYTES]; /* as configured */
};

/**
 * struct sdt_conn - read-only for protocols.
 * @portal_index: of the portal that accepted it, among this node's portals of the protocol that
 *	have the same @kind; UINT_MAX for a floating portal.
 * @tls_peer: with TLS, it is set before the first input.
 * @transport: replaces that of sdt_node_flush(), and sets the next two. NULL for a socket.
 * @unacknowledged: output is still in flight, which closing would lose.
 * @local_host, local_port: the address that the peer connected to.
 * @target, initiator: see sdt_conn_bind().
 * @heard_ms: the tick at which input was last seen.
 */
struct sdt_conn {
	struct sdt_node *node;
	const struct sdt_protocol *protocol;
	enum sdt_conn_state state;
	unsigned portal_index;
	char local_host[SDT_HOST_BYTES], peer_host[SDT_HOST_BYTES];
	uint16_t local_port;
	enum ash_portal_kind kind;
	struct sdt_tls_peer tls_peer;
	struct sdt_target *target;
	char initiator[SDT_NAME_MAX + 1];
	bool logged_in;
	uint64_t heard_ms;
	struct ash_list link, target_link;
	const struct sdt_transport *transport;
	bool unacknowledged;
	uint32_t pinned_bytes;

	struct ash_list dirty;
	uint64_t deadline_ms;
	bool heard, paused, released;
	bool has_secret; /* the initiator had one when the connection was bound */
	uint8_t *staging;
	uint32_t staging_bytes, staged_at, staged_end;
	uint8_t *want;
	uint32_t want_bytes;
	void (*filled)(struct sdt_conn *conn);
	struct sdt_out *out_head, *out_tail;
	uint32_t out_count;
	size_t out_sent; /* of the first */
	void *shell;
};

/* ---------------------------------------------------------------- for protocols */

static inline bool sdt_conn_is_open(const struct sdt_conn *conn)
{
	return conn->state == SDT_CONN_OPEN;
}

static inline bool sdt_conn_has_tls(const struct sdt_conn *conn)
{
	return conn->kind == ASH_PORTAL_TLS;
}

/* False while its target is held for a planned move. */
static inline bool sdt_conn_admits_commands(const struct sdt_conn *conn)
{
	return sdt_conn_is_open(conn) && !(conn->target && conn->target->held);
}

static inline Pb__TargetCounters *sdt_conn_counters(const struct sdt_conn *conn)
{
	return &conn->node->counters[conn->protocol->id];
}

/*
 * The next @bytes of input go to @into (NULL discards them), then @filled runs. @bytes may be 0.
 * Input stops while nothing is expected, and while SDT_OUT_BACKLOG outputs wait for the peer.
 * @into is no longer touched once the connection is not open.
 */
#define SDT_OUT_BACKLOG 1024
void sdt_conn_expect(struct sdt_conn *conn, void *into, uint32_t bytes,
		     void (*filled)(struct sdt_conn *conn));
/* Queues @out in order. Only after the closed callback is it released before this returns. */
void sdt_conn_send(struct sdt_conn *conn, struct sdt_out *out);
/* Queues a copy; for logins and other rare messages. */
void sdt_conn_send_copy(struct sdt_conn *conn, const void *data, size_t bytes);

/*
 * Names the peer and the target it addresses; @target is NULL for discovery. The connection is
 * closed when the target is no longer published to @initiator.
 */
void sdt_conn_bind(struct sdt_conn *conn, struct sdt_target *target, const char *initiator);
/* Whether @conn has proven the TLS key of @host, or neither of them has one. */
bool sdt_conn_suits(const struct sdt_conn *conn, const Pb__Initiator *host);
/* Whether the bound target may be reached through the portal that accepted @conn. */
bool sdt_conn_portal_is_chosen(const struct sdt_conn *conn);
/*
 * The bound peer has authenticated, which lifts the limits. Call it for discovery only if the
 * initiator may see some target. False: it has too many connections, and must be refused.
 */
bool sdt_conn_login(struct sdt_conn *conn);
/* Counts and logs a refused login, and keeps it for @target, which may be NULL. @why is a literal.
 */
void sdt_conn_refused(struct sdt_conn *conn, const struct sdt_target *target, const char *initiator,
		      const char *why);

/* Stops input, sends what is queued, then closes; after two seconds at the latest. */
void sdt_conn_finish(struct sdt_conn *conn);
/* Closes without sending what is queued. Any state is accepted. */
void sdt_conn_close(struct sdt_conn *conn);
/* For a malformed PDU: counts and logs it, then sdt_conn_finish(). */
void sdt_conn_fail(struct sdt_conn *conn, const char *why);
/* After the closed callback. The memory is freed at the end of the turn. */
void sdt_conn_release(struct sdt_conn *conn);

/* ---------------------------------------------------------------- for the shell and tests */

struct sdt_conn_address {
	unsigned portal_index;
	const char *local_host, *peer_host;
	uint16_t local_port;
	enum ash_portal_kind kind;
};

struct sdt_conn *sdt_conn_new(struct sdt_node *node, const struct sdt_protocol *protocol,
			      const struct sdt_conn_address *address);
/* The TLS handshake has ended. The connection is closed when the host no longer has that key. */
void sdt_conn_secured(struct sdt_conn *conn, const struct sdt_tls_peer *peer);
/* Where to receive. Return: the number of vectors; 0 while it takes no input. */
unsigned sdt_conn_input(struct sdt_conn *conn, struct iovec iov[2]);
void sdt_conn_received(struct sdt_conn *conn, size_t bytes);
/* Only counts input, for a transport without a byte stream. */
void sdt_conn_heard(struct sdt_conn *conn, size_t bytes);
/* What to send. Return: the number of vectors, at most @room, which is at least SDT_OUT_IOVS. */
unsigned sdt_conn_output(struct sdt_conn *conn, struct iovec *iov, unsigned room);
void sdt_conn_sent(struct sdt_conn *conn, size_t bytes);
/* The socket can take more, or something else needs the connection in the next flush. */
void sdt_conn_touch(struct sdt_conn *conn);

/**
 * struct sdt_transport - the sockets, or memory in tests.
 * @transmit: sends what it can, and watches for input if sdt_conn_input() takes some.
 * @disconnect: closes the socket; called once per connection.
 */
struct sdt_transport {
	void (*transmit)(struct sdt_conn *conn);
	void (*disconnect)(struct sdt_conn *conn);
};

/* At the end of each turn: resumes input, sends, closes and frees. */
void sdt_node_flush(struct sdt_node *node, const struct sdt_transport *transport);

#endif
