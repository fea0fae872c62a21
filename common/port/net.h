/* SPDX-License-Identifier: MIT */
/*
 * Data connections: whole messages, in order, at most once per connection. The transport checks
 * length, header crc and version before a core sees a message, and verifies nothing of the data
 * checksums (the cores do). See port.h for the rules of callbacks.
 */
#ifndef ASHLAR_COMMON_PORT_NET_H
#define ASHLAR_COMMON_PORT_NET_H

#include <stdbool.h>
#include <stdint.h>

#include "common/port/buf.h"
#include "common/shared/client/path.h"
#include "common/shared/wire_codec.h"
#include "proto/wire/tls.h"
#include "proto/wire/wire.h"

struct ash_conn;
struct ash_net;

struct ash_endpoint {
	uint8_t ip[16];
	uint16_t port;
	uint8_t transport;
};

#define ASH_DSCP_MAX 63

/* How packets are marked for the fabric's QoS; 0 leaves the default. */
struct ash_marking {
	uint8_t rdma_class; /* DSCP * 4 + ECN bits */
	uint8_t tcp_dscp;
};

/**
 * struct ash_msg - a message to send, or one received.
 * @buf:   buffer that holds the payload; it belongs to the message. NULL: no payload.
 * @data:  payload data inside @buf. Received data of a range starts at base + offset % 4096, so
 * that whole blocks lie on block borders. To send: any memory that stays valid until @sent (a
 * user's buffer; then @buf may be NULL).
 * @crc:   host-order checksums, one per piece (see wire.h), @crcs of them; inside buf->crc or
 *         the caller's memory that lives until @sent.
 * @sent:  called once when the transport no longer needs the message (written out, or the
 *         connection is gone); then the message is the caller's again. It must give back @buf.
 *         Never says that the peer received anything. Received messages: the receiving core owns
 * the message in on_msg until it calls ash_msg_free().
 */
struct ash_msg {
	struct ash_hdr h;
	struct ash_relay relay; /* valid if ASH_F_RELAY */
	struct ash_buf *buf;
	uint8_t *data;
	uint32_t data_bytes;
	uint32_t crcs;
	uint32_t *crc;
	struct ash_msg *next;
	void (*sent)(struct ash_msg *msg);
	void *owner;
	uint64_t backend[20]; /* encoded header, iovec state */
};

/**
 * struct ash_conn_events - what a core hears about a connection.
 * @on_up:   connect succeeded (outgoing only); HELLO is the core's business.
 * @on_msg:  a message; the core takes it and calls ash_msg_free() when done.
 * @on_place: optional. Asked before the payload of a data-carrying reply is received: true and
 * where data (h->length bytes) and checksums go, so that a client's read lands in the user's memory
 * without a copy. The memory must stay valid until on_msg of that message or on_down. Backends may
 * ask only for large payloads; then msg->buf is NULL, msg->data the memory named.
 * @on_down: the connection ended (reason: -errno) or never came up; the last callback. Messages
 *           queued were given back through sent() before. The core then calls nothing on it.
 */
struct ash_conn_events {
	void (*on_up)(struct ash_conn *conn);
	void (*on_msg)(struct ash_conn *conn, struct ash_msg *msg);
	bool (*on_place)(struct ash_conn *conn, const struct ash_hdr *h, uint8_t **ret_data,
			 uint32_t **ret_crc);
	void (*on_down)(struct ash_conn *conn, int reason);
};

/* The part of a connection that cores see; backends embed it first. */
struct ash_conn {
	struct ash_net *net;
	const struct ash_conn_events *events; /* set by the core (accept: in on_accept) */
	void *owner;			      /* the core's */
	enum ash_buf_class buf_class;	      /* receive buffers; CLIENT until the core says else */
	bool up;
	bool same_host; /* once it is up: the other end is in this network namespace */
	/* Set by the core during an incoming handshake. A message then takes pool memory only once
	 * it has arrived whole or through TLS, and one with data or a large payload ends the
	 * connection. */
	bool unverified;
	bool probe;	   /* set by the core right after connect: it needs only minimal buffers */
	bool encrypted;	   /* set by ash_conn_encrypt(): no later message travels in plaintext */
	uint8_t transport; /* ASH_TRANSPORT_* */
	uint64_t sent_bytes, received_bytes; /* of messages, headers included */
	uint32_t
		queued_bytes; /* not yet handed to the network; cores may hold back above a limit */
};

enum ash_encrypt_flags {
	ASH_ENCRYPT_ACCEPTING = 1u << 0,   /* this side accepted the connection: the TLS server */
	ASH_ENCRYPT_KERNEL_PEER = 1u << 1, /* the other side uses kTLS: no key updates */
};

struct ash_net_ops {
	struct ash_conn *(*connect)(struct ash_net *net, const struct ash_endpoint *to,
				    const struct ash_conn_events *events, void *owner);
	/* Optional. Binds to the IP address of @from first, if this host has it. */
	struct ash_conn *(*connect_from)(struct ash_net *net, const struct ash_endpoint *from,
					 const struct ash_endpoint *to,
					 const struct ash_conn_events *events, void *owner);
	/* Optional. Accepts connections at @at too, unless a listener covers it already; may be
	 * repeated to poll. Return: the mask of transports accepted there now, or -errno. */
	int (*listen)(struct ash_net *net, const struct ash_endpoint *at);
	/* Closes the listener bound to exactly @at, if any. Its connections stay open. */
	void (*unlisten)(struct ash_net *net, const struct ash_endpoint *at);
	void (*send)(struct ash_conn *conn, struct ash_msg *msg);
	/* Ends it; on_down follows from the loop (reason 0). Idempotent. */
	void (*close)(struct ash_conn *conn);
	/* See ash_conn_encrypt(). NULL if this host cannot encrypt. */
	void (*encrypt)(struct ash_conn *conn, const uint8_t key[ASH_TLS_KEY_BYTES],
			unsigned flags);
	/* Stop and go on delivering messages (back-pressure). */
	void (*pause)(struct ash_conn *conn, bool paused);
	/* Has the other host not confirmed for more than a second that it got anything? From the
	 * first call on the network asks it each second when nothing is to be sent. One whose
	 * process is stopped or busy confirms all the same. */
	bool (*silent)(struct ash_conn *conn);
	/* Grows whenever the other host confirms that it got something: tells at once what became
	 * of a message just sent. */
	uint64_t (*arrived)(struct ash_conn *conn);
	/* Optional. The path MTU of a connection that is up, in bytes; 0 if unknown. */
	uint32_t (*mtu)(struct ash_conn *conn);
	/* Optional. Leaves @counts unchanged if the connection has no packet counters. */
	void (*packets)(struct ash_conn *conn, struct ash_packet_counts *counts);
	/* Optional; see ash_net_mark(). Return: the marking in effect, after local overrides. */
	struct ash_marking (*mark)(struct ash_net *net, struct ash_marking cluster);
	struct ash_msg *(*msg_alloc)(struct ash_net *net); /* zeroed; NULL when none is left */
	void (*msg_free)(struct ash_net *net, struct ash_msg *msg); /* also puts msg->buf */
};

/**
 * struct ash_net - the network of one reactor.
 * @on_accept: an incoming connection; the core sets events and owner, or closes it.
 */
struct ash_net {
	const struct ash_net_ops *ops;
	void (*on_accept)(struct ash_net *net, struct ash_conn *conn);
	void *owner;
	struct ash_marking marking; /* in effect */
};

/* Applies to open TCP connections too. An RDMA connection keeps the class of its request. */
static inline void ash_net_mark(struct ash_net *net, struct ash_marking cluster)
{
	net->marking = net->ops->mark ? net->ops->mark(net, cluster) : cluster;
}
static inline struct ash_conn *ash_net_connect(struct ash_net *net, const struct ash_endpoint *to,
					       const struct ash_conn_events *ev, void *owner)
{
	return net->ops->connect(net, to, ev, owner);
}
static inline void ash_conn_send(struct ash_conn *conn, struct ash_msg *msg)
{
	conn->net->ops->send(conn, msg);
}
static inline void ash_conn_close(struct ash_conn *conn)
{
	conn->net->ops->close(conn);
}
/**
 * ash_conn_encrypt() - continue a connection in TLS (proto/wire/tls.h).
 * @key:   for this connection only. It is copied; the caller wipes its own copy.
 * @flags: enum ash_encrypt_flags.
 *
 * Call it at most once, inside on_msg of the peer's last plaintext message. Messages queued before
 * the call leave in plaintext. Later ones wait for the TLS handshake and leave encrypted; a close
 * drops them if the handshake is unfinished. Every byte received after that message goes to TLS, so
 * each later on_msg is authenticated by @key. The core's deadline for its own handshake covers TLS.
 *
 * Any failure ends the connection through on_down: -EKEYREJECTED if this side finds the handshake
 * invalid (a different key, say), -EBADMSG for a damaged record. The other side sees a reset.
 */
static inline void ash_conn_encrypt(struct ash_conn *conn, const uint8_t key[ASH_TLS_KEY_BYTES],
				    unsigned flags)
{
	conn->encrypted = true;
	conn->net->ops->encrypt(conn, key, flags);
}
static inline bool ash_conn_silent(struct ash_conn *conn)
{
	return conn->net->ops->silent(conn);
}
static inline uint64_t ash_conn_arrived(struct ash_conn *conn)
{
	return conn->net->ops->arrived(conn);
}
static inline uint32_t ash_conn_mtu(struct ash_conn *conn)
{
	return conn->net->ops->mtu ? conn->net->ops->mtu(conn) : 0;
}
static inline struct ash_msg *ash_msg_alloc(struct ash_net *net)
{
	return net->ops->msg_alloc(net);
}
static inline void ash_msg_free(struct ash_net *net, struct ash_msg *msg)
{
	net->ops->msg_free(net, msg);
}

#endif
