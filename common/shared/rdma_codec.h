/* SPDX-License-Identifier: GPL-2.0-only OR MIT */
/*
 * Codec and credit accounting of the RDMA transport (proto/wire/rdma.h). Decoders trust nothing and
 * accept unaligned input. On failure they set *ret_why to a static string for the log, and the
 * caller closes the connection. Freestanding; the caller serializes access to a flow.
 */
#ifndef ASHLAR_COMMON_SHARED_RDMA_CODEC_H
#define ASHLAR_COMMON_SHARED_RDMA_CODEC_H

#include "common/shared/wire_codec.h"
#include "proto/wire/rdma.h"

/* Host-order forms of the structs in proto/wire/rdma.h. */
struct ash_rdma_offer {
	uint32_t fragment_bytes;
	uint16_t features, credits, keys;
};

struct ash_rdma_envelope {
	uint64_t address;
	uint32_t key, keyed_bytes;
	uint32_t length;
	uint8_t kind;
};

/**
 * struct ash_rdma_flow - negotiated limits and credits of one connection.
 * @credits:      fragments that this side may send now.
 * @peer_credits: credits given to the peer whose fragments have not arrived.
 * @owed:         buffers posted again whose credits have not been returned.
 */
struct ash_rdma_flow {
	struct ash_rdma_offer local, peer;
	uint16_t credits, peer_credits, owed;
	bool target;
};

void ash_rdma_offer_encode(const struct ash_rdma_offer *offer, struct ash_wire_rdma_offer *out);
/* @in may be NULL. Return: 0; -EBADMSG; -EPROTONOSUPPORT no common version. */
int ash_rdma_offer_decode(const void *in, size_t bytes, struct ash_rdma_offer *ret_offer,
			  const char **ret_why);

void ash_rdma_reject_encode(enum ash_rdma_reject_reason reason, struct ash_wire_rdma_reject *out);
/* Return: -EBADMSG, -EPROTONOSUPPORT or -ENOBUFS for a target's reasons; else -ECONNREFUSED. */
int ash_rdma_reject_errno(const void *in, size_t bytes);

/* Return: 0; -EBADMSG the target's offer does not answer the initiator's. */
int ash_rdma_flow_init(struct ash_rdma_flow *flow, const struct ash_rdma_offer *local,
		       const struct ash_rdma_offer *peer, bool target, const char **ret_why);

/**
 * ash_rdma_flow_send() - encode the envelope of the next SEND and return all owed credits in it.
 * Needs flow->credits > 0, or for a credit update (@env all zero) ash_rdma_flow_update_due().
 */
void ash_rdma_flow_send(struct ash_rdma_flow *flow, const struct ash_rdma_envelope *env,
			struct ash_wire_rdma_envelope *out);

/**
 * ash_rdma_flow_receive() - validate a received SEND of @bytes and account for its credits.
 * If ret_env->length is 0, post the buffer again before the next send. Otherwise call
 * ash_rdma_flow_reposted() once the buffer has been consumed and posted again.
 * Return: 0; -EBADMSG, with @flow unchanged.
 */
int ash_rdma_flow_receive(struct ash_rdma_flow *flow, const void *in, size_t bytes,
			  struct ash_rdma_envelope *ret_env, const char **ret_why);

static inline void ash_rdma_flow_reposted(struct ash_rdma_flow *flow)
{
	flow->owed++;
}

/* Ask after sending everything else that can be sent. */
static inline bool ash_rdma_flow_update_due(const struct ash_rdma_flow *flow)
{
	return flow->owed * ASH_RDMA_UPDATE_BUFFERS >= flow->local.credits;
}

/* Largest `length` of a fragment to the peer. */
static inline uint32_t ash_rdma_flow_room(const struct ash_rdma_flow *flow)
{
	return flow->peer.fragment_bytes - ASH_RDMA_ENVELOPE_BYTES;
}

/**
 * ash_rdma_keyed_check() - check a fragment that is not PLAIN against the header it starts with.
 * The caller also refuses such a fragment in the middle of a message. Return: 0; -EBADMSG.
 */
int ash_rdma_keyed_check(const struct ash_rdma_envelope *env, const struct ash_hdr *h,
			 const char **ret_why);

#endif
