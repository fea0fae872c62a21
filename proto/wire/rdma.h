/* SPDX-License-Identifier: GPL-2.0-only OR MIT */
/*
 * RDMA transport for the messages of wire.h, which travel unchanged with all their checksums.
 * Fields are little-endian; reserved fields are sent as zero and refused otherwise. Any violation
 * of these rules closes the connection. Codec and credit accounting: common/shared/rdma_codec.h.
 *
 * Connection. The initiator opens one reliable connected queue pair through RDMA CM (RDMA_PS_TCP)
 * to the IP address and port number on which the target, an SDS, also serves TCP. Both sides post
 * all their receive buffers, then send struct ash_wire_rdma_offer as private data: the initiator
 * with its request, the target with its accept. A reject carries struct ash_wire_rdma_reject. The
 * initiator sends the first message.
 *
 * Fragments. Each SEND is one fragment: struct ash_wire_rdma_envelope and `length` bytes, together
 * at most the receiver's fragment_bytes. A message continues over as many fragments as it needs,
 * cut anywhere after its header and relay extension, which are never split. Messages are not
 * interleaved. Each message starts a new fragment unless the receiver offered ASH_RDMA_PACKED.
 *
 * Credits. A side that offers N credits posts N + ASH_RDMA_UPDATE_BUFFERS receive buffers. A
 * fragment with length > 0 costs its sender one credit. The receiver returns the credit in any
 * later envelope, once it has posted the buffer again; it applies back-pressure by holding buffers.
 * Credits in an envelope count on arrival, even if the fragment's contents have to wait.
 *
 * A fragment with length 0 is a credit update. It costs no credit, earns none, and may come between
 * the fragments of a message. It returns at least ceil(N / ASH_RDMA_UPDATE_BUFFERS) credits, N
 * being its sender's offer, and must be sent when that many are owed and no other fragment can go.
 * Its receiver posts the buffer again before spending those credits. So the extra buffers hold all
 * updates in flight, and updates never wait for each other.
 *
 * Keyed buffers. Instead of moving a request's data in fragments, the initiator may expose it as
 * one virtually contiguous region. The target never exposes memory. A keyed fragment holds exactly
 * one message without its data, and keyed_bytes equals the length in the message header.
 *
 *   SOURCE  a WRITE request: header, [relay extension], checksum list. The target fetches the data
 *           with RDMA READ. Later messages are delivered after this one.
 *   SINK    a READ request: header, [relay extension].
 *   PLACED  the successful reply to a SINK request: header, checksum list. The data went ahead of
 *           it by RDMA WRITE. A reply with any other status is an ordinary message.
 *
 * The choice is per request: without a key, data of any size travels in fragments. A key is
 * outstanding from its request until the reply with the same tag, and until the connection ends if
 * there is no reply. At most `keys` are outstanding, with distinct tags. The target may access an
 * outstanding key at any time, so revoking one can break the queue pair.
 *
 * Remote invalidation. If both sides offered ASH_RDMA_INVALIDATE, the last fragment of each reply
 * to a keyed request, whatever its status, is a SEND WITH INVALIDATE of that request's key, unless
 * the target's driver refuses it. The initiator checks which key was invalidated, and invalidates
 * locally if none was, before it verifies or releases the memory.
 *
 * Probes. Either side may post a zero-length RDMA WRITE with key and address 0. It needs no credit,
 * and its completion shows that the remote adapter is reachable.
 */
#ifndef ASHLAR_PROTO_WIRE_RDMA_H
#define ASHLAR_PROTO_WIRE_RDMA_H

#include "proto/wire/wire.h"

#define ASH_RDMA_MAGIC 0x52687341u /* "AshR" */
#define ASH_RDMA_VERSION 1

#define ASH_RDMA_ENVELOPE_BYTES 24u
/* Holds any keyed fragment. */
#define ASH_RDMA_FRAGMENT_MIN_BYTES 2048u
#define ASH_RDMA_FRAGMENT_MAX_BYTES (1024u * 1024u)
/* Holds a whole message with ASH_RDMA_INLINE_BYTES of data. A target offers at least this. */
#define ASH_RDMA_FRAGMENT_TARGET_BYTES 8448u
#define ASH_RDMA_INLINE_BYTES 8192u
#define ASH_RDMA_CREDITS_MIN 4u
#define ASH_RDMA_CREDITS_MAX 1024u
#define ASH_RDMA_UPDATE_BUFFERS 4u
#define ASH_RDMA_KEYS_MAX 1024u

/* Unknown feature bits are ignored. */
enum ash_rdma_feature {
	ASH_RDMA_PACKED = 1u << 0,     /* this side accepts several messages in one fragment */
	ASH_RDMA_INVALIDATE = 1u << 1, /* initiator: wants remote invalidation; target: does it */
};

/*
 * CM private data; RDMA CM may pad it. An initiator that asks for keys sets responder_resources to
 * at least 1; the target limits its concurrent RDMA READs to that.
 */
struct ash_wire_rdma_offer {
	ash_le32 magic;
	uint8_t version_min;
	uint8_t version_max;
	ash_le16 features;
	ash_le32 fragment_bytes; /* size of each of this side's receive buffers */
	ash_le16 credits;	 /* the other side's initial credits */
	ash_le16 keys; /* initiator: most outstanding keys, or 0; target: the same value */
	uint8_t reserved[16];
};

enum ash_rdma_reject_reason {
	ASH_RDMA_REJECT_MALFORMED = 1,
	ASH_RDMA_REJECT_VERSION = 2,
	ASH_RDMA_REJECT_RESOURCES = 3,
};

struct ash_wire_rdma_reject {
	ash_le32 magic;
	ash_le32 reason;
};

enum ash_rdma_kind {
	ASH_RDMA_PLAIN = 0,
	ASH_RDMA_SOURCE = 1,
	ASH_RDMA_SINK = 2,
	ASH_RDMA_PLACED = 3,
};

struct ash_wire_rdma_envelope {
	uint8_t kind; /* enum ash_rdma_kind */
	uint8_t reserved;
	ash_le16 credits; /* returned to the receiver of this fragment */
	ash_le32 length;  /* bytes after the envelope; the SEND ends there */
	/* All zero in PLAIN. PLACED repeats the values of the request. */
	ash_le64 address;
	ash_le32 key;
	ash_le32 keyed_bytes;
};

ASH_WIRE_ASSERT(sizeof(struct ash_wire_rdma_offer) == 32, "offer fits InfiniBand's 56 bytes");
ASH_WIRE_ASSERT(sizeof(struct ash_wire_rdma_reject) == 8, "reject is 8 bytes");
ASH_WIRE_ASSERT(sizeof(struct ash_wire_rdma_envelope) == ASH_RDMA_ENVELOPE_BYTES, "envelope size");

#endif
