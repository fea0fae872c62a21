// SPDX-License-Identifier: GPL-2.0-only OR MIT
#include "common/shared/rdma_codec.h"

#ifdef __KERNEL__
#include <linux/errno.h>
#include <linux/string.h>
#else
#include <errno.h>
#include <string.h>
#endif

static int malformed(const char **ret_why, const char *why)
{
	*ret_why = why;
	return -EBADMSG;
}

void ash_rdma_offer_encode(const struct ash_rdma_offer *offer, struct ash_wire_rdma_offer *out)
{
	*out = (struct ash_wire_rdma_offer){
		.magic = ash_put32(ASH_RDMA_MAGIC),
		.version_min = ASH_RDMA_VERSION,
		.version_max = ASH_RDMA_VERSION,
		.features = ash_put16(offer->features),
		.fragment_bytes = ash_put32(offer->fragment_bytes),
		.credits = ash_put16(offer->credits),
		.keys = ash_put16(offer->keys),
	};
}

int ash_rdma_offer_decode(const void *in, size_t bytes, struct ash_rdma_offer *ret_offer,
			  const char **ret_why)
{
	static const struct ash_wire_rdma_offer zero;
	struct ash_wire_rdma_offer w;
	struct ash_rdma_offer offer;

	if (!in || bytes < sizeof(w))
		return malformed(ret_why, "private data is too short");
	memcpy(&w, in, sizeof(w));
	if (ash_get32(w.magic) != ASH_RDMA_MAGIC)
		return malformed(ret_why, "peer does not use the Ashlar RDMA protocol");
	if (w.version_min > ASH_RDMA_VERSION || w.version_max < ASH_RDMA_VERSION) {
		*ret_why = "no common RDMA protocol version";
		return -EPROTONOSUPPORT;
	}
	if (memcmp(w.reserved, zero.reserved, sizeof(w.reserved)) != 0)
		return malformed(ret_why, "reserved field is set in the offer");
	offer = (struct ash_rdma_offer){
		.fragment_bytes = ash_get32(w.fragment_bytes),
		.features = ash_get16(w.features),
		.credits = ash_get16(w.credits),
		.keys = ash_get16(w.keys),
	};
	if (offer.fragment_bytes < ASH_RDMA_FRAGMENT_MIN_BYTES ||
	    offer.fragment_bytes > ASH_RDMA_FRAGMENT_MAX_BYTES)
		return malformed(ret_why, "offered fragment size is out of range");
	if (offer.credits < ASH_RDMA_CREDITS_MIN || offer.credits > ASH_RDMA_CREDITS_MAX)
		return malformed(ret_why, "offered credits are out of range");
	if (offer.keys > ASH_RDMA_KEYS_MAX)
		return malformed(ret_why, "offered key count is out of range");
	*ret_offer = offer;
	return 0;
}

void ash_rdma_reject_encode(enum ash_rdma_reject_reason reason, struct ash_wire_rdma_reject *out)
{
	out->magic = ash_put32(ASH_RDMA_MAGIC);
	out->reason = ash_put32(reason);
}

int ash_rdma_reject_errno(const void *in, size_t bytes)
{
	struct ash_wire_rdma_reject w;

	if (!in || bytes < sizeof(w))
		return -ECONNREFUSED;
	memcpy(&w, in, sizeof(w));
	if (ash_get32(w.magic) != ASH_RDMA_MAGIC)
		return -ECONNREFUSED;
	switch (ash_get32(w.reason)) {
	case ASH_RDMA_REJECT_MALFORMED:
		return -EBADMSG;
	case ASH_RDMA_REJECT_VERSION:
		return -EPROTONOSUPPORT;
	case ASH_RDMA_REJECT_RESOURCES:
		return -ENOBUFS;
	default:
		return -ECONNREFUSED;
	}
}

int ash_rdma_flow_init(struct ash_rdma_flow *flow, const struct ash_rdma_offer *local,
		       const struct ash_rdma_offer *peer, bool target, const char **ret_why)
{
	if (!target && peer->fragment_bytes < ASH_RDMA_FRAGMENT_TARGET_BYTES)
		return malformed(ret_why, "target's fragment size is too small");
	if (peer->keys != local->keys)
		return malformed(ret_why, "target changed the key count");
	*flow = (struct ash_rdma_flow){
		.local = *local,
		.peer = *peer,
		.credits = peer->credits,
		.peer_credits = local->credits,
		.target = target,
	};
	return 0;
}

void ash_rdma_flow_send(struct ash_rdma_flow *flow, const struct ash_rdma_envelope *env,
			struct ash_wire_rdma_envelope *out)
{
	*out = (struct ash_wire_rdma_envelope){
		.kind = env->kind,
		.credits = ash_put16(flow->owed),
		.length = ash_put32(env->length),
		.address = ash_put64(env->address),
		.key = ash_put32(env->key),
		.keyed_bytes = ash_put32(env->keyed_bytes),
	};
	flow->peer_credits += flow->owed;
	flow->owed = 0;
	if (env->length)
		flow->credits--;
}

static const char *key_violation(const struct ash_rdma_flow *flow,
				 const struct ash_rdma_envelope *env)
{
	if (env->kind == ASH_RDMA_PLAIN)
		return env->address || env->key || env->keyed_bytes ? "key in a plain fragment"
								    : NULL;
	if (env->kind > ASH_RDMA_PLACED)
		return "unknown fragment kind";
	if (!flow->local.keys)
		return "keyed buffers were not negotiated";
	if (flow->target == (env->kind == ASH_RDMA_PLACED))
		return "keyed fragment in the wrong direction";
	if (env->length < ASH_HDR_BYTES)
		return "keyed fragment has no message header";
	if (!env->keyed_bytes || env->keyed_bytes > ASH_CHUNK_BYTES ||
	    env->address + (env->keyed_bytes - 1) < env->address)
		return "keyed buffer is out of range";
	return NULL;
}

static const char *credit_violation(const struct ash_rdma_flow *flow, uint32_t length,
				    uint32_t returned)
{
	if (flow->credits + returned > flow->peer.credits)
		return "peer returned more credits than were spent";
	if (length && !flow->peer_credits)
		return "peer sent a fragment without a credit";
	if (!length && returned * ASH_RDMA_UPDATE_BUFFERS < flow->peer.credits)
		return "credit update returns too few credits";
	return NULL;
}

int ash_rdma_flow_receive(struct ash_rdma_flow *flow, const void *in, size_t bytes,
			  struct ash_rdma_envelope *ret_env, const char **ret_why)
{
	struct ash_wire_rdma_envelope w;
	struct ash_rdma_envelope env;
	const char *why;

	if (bytes < sizeof(w) || bytes > flow->local.fragment_bytes)
		return malformed(ret_why, "fragment size is out of range");
	memcpy(&w, in, sizeof(w));
	env = (struct ash_rdma_envelope){
		.address = ash_get64(w.address),
		.key = ash_get32(w.key),
		.keyed_bytes = ash_get32(w.keyed_bytes),
		.length = ash_get32(w.length),
		.kind = w.kind,
	};
	if (w.reserved)
		return malformed(ret_why, "reserved field is set in the envelope");
	if (env.length != bytes - sizeof(w))
		return malformed(ret_why, "envelope length differs from the bytes received");
	why = key_violation(flow, &env);
	if (!why)
		why = credit_violation(flow, env.length, ash_get16(w.credits));
	if (why)
		return malformed(ret_why, why);
	flow->credits += ash_get16(w.credits);
	if (env.length)
		flow->peer_credits--;
	*ret_env = env;
	return 0;
}

int ash_rdma_keyed_check(const struct ash_rdma_envelope *env, const struct ash_hdr *h,
			 const char **ret_why)
{
	uint32_t head = h->flags & ASH_F_RELAY ? ASH_HDR_MAX_BYTES : ASH_HDR_BYTES;
	uint8_t op = env->kind == ASH_RDMA_SOURCE ? ASH_OP_WRITE : ASH_OP_READ;
	bool reply = h->flags & ASH_F_REPLY;

	if (h->op != op || reply != (env->kind == ASH_RDMA_PLACED) || h->status != ASH_ST_OK)
		return malformed(ret_why, "fragment kind does not match the message");
	if (env->keyed_bytes != h->length)
		return malformed(ret_why, "keyed buffer length differs from the message length");
	if (env->kind != ASH_RDMA_SINK)
		head += ash_pieces(h->offset, h->length) * 4;
	if (env->length != head)
		return malformed(ret_why, "keyed fragment does not hold exactly one message");
	return 0;
}
