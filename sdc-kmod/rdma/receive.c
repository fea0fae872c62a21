// SPDX-License-Identifier: GPL-2.0-only
/* Incoming fragments: validation, and reassembly into replies. A violation fails the link. */
#include "rdma_int.h"

static_assert(sizeof_field(struct asr_message, body) >= ASK_AUX_BYTES);

void asr_receive_queue(struct asr_link *link, struct asr_buffer *buffer)
{
	buffer->receive = (struct ib_recv_wr){
		.next = link->rx.consumed,
		.wr_id = asr_work_id(ASR_RECEIVE, buffer - link->rx.buffers),
		.sg_list = &buffer->sge,
		.num_sge = 1,
	};
	link->rx.consumed = &buffer->receive;
}

int asr_receive_post(struct asr_link *link)
{
	struct ib_recv_wr *first = link->rx.consumed;

	link->rx.consumed = NULL;
	return first ? ib_post_recv(link->qp, first, NULL) : 0;
}

static bool inside_message(const struct asr_receiver *rx)
{
	return rx->body_left || rx->stream.left;
}

static struct asr_key *key_of(const struct ask_reply *reply)
{
	return reply->xfer ? reply->xfer->context : NULL;
}

/* Does the reply fit the way its request was sent? */
static int check_reply(struct asr_link *link, const struct ash_rdma_envelope *env,
		       const struct ask_reply *reply)
{
	const struct asr_key *key = key_of(reply);

	if (reply->xfer && reply->xfer == link->tx.stream.xfer)
		return asr_error(link, -EPROTO, "reply to a partly sent request");
	if (key && key->answered)
		return asr_error(link, -EPROTO, "second reply to a request");
	if (env->kind == ASH_RDMA_PLAIN)
		return key && reply->crcs ? asr_error(link, -EPROTO, "read data was not placed")
					  : 0;
	if (!key || env->key != key->mr->rkey || env->address != key->mr->iova)
		return asr_error(link, -EPROTO, "read data was placed with the wrong key");
	return ash_rdma_keyed_check(env, &reply->h, &link->base.error);
}

static int begin_message(struct asr_link *link, const struct ash_rdma_envelope *env,
			 const u8 *header)
{
	struct asr_receiver *rx = &link->rx;
	struct ask_reply *reply = &rx->message.reply;
	int err = ask_link_match(&link->base, header, reply);

	if (!err)
		err = check_reply(link, env, reply);
	if (err)
		return err;
	reply->body = rx->message.body;
	rx->body_at = 0;
	if (reply->crcs) {
		rx->body_left = reply->crcs * sizeof(ash_le32);
		asr_stream_start(&rx->stream, reply->xfer,
				 env->kind == ASH_RDMA_PLACED ? 0 : reply->bytes);
	} else {
		rx->body_left = min_t(u32, reply->bytes, ASK_AUX_BYTES);
		asr_stream_start(&rx->stream, NULL, reply->bytes - rx->body_left);
	}
	return 0;
}

/* Return: how many of the @bytes belong to the current message. */
static u32 continue_message(struct asr_receiver *rx, u8 *from, u32 bytes)
{
	u32 body = min(bytes, rx->body_left);
	u32 data = min(bytes - body, rx->stream.left);

	memcpy((u8 *)rx->message.body + rx->body_at, from, body);
	rx->body_at += body;
	rx->body_left -= body;
	asr_stream_copy(&rx->stream, from + body, data);
	return body + data;
}

static int end_message(struct asr_link *link)
{
	struct asr_receiver *rx = &link->rx;
	struct asr_key *key = key_of(&rx->message.reply);
	bool invalidated;

	if (!key)
		return ask_link_reply(&link->base, &rx->message.reply);
	invalidated = rx->invalidated && rx->rkey == key->mr->rkey;
	if (invalidated)
		rx->invalidated = false;
	asr_key_answered(link, key, &rx->message, invalidated);
	return 0;
}

static int parse_messages(struct asr_link *link, const struct ash_rdma_envelope *env, u8 *at)
{
	struct asr_receiver *rx = &link->rx;
	const u8 *end = at + env->length;
	int err = 0;

	if (env->kind != ASH_RDMA_PLAIN && inside_message(rx))
		return asr_error(link, -EPROTO, "keyed fragment inside a message");
	while (at < end && !err) {
		if (!inside_message(rx)) {
			if (end - at < ASH_HDR_BYTES)
				return asr_error(link, -EPROTO, "message header is split");
			err = begin_message(link, env, at);
			if (err)
				return err;
			at += ASH_HDR_BYTES;
		}
		at += continue_message(rx, at, end - at);
		if (!inside_message(rx))
			err = end_message(link);
	}
	return err;
}

int asr_receive(struct asr_link *link, struct asr_buffer *buffer, const struct ib_wc *wc)
{
	struct ash_rdma_envelope env;
	int err;

	/* An RDMA WRITE with immediate data consumes a buffer without filling it. */
	if (wc->opcode != IB_WC_RECV || wc->byte_len > ASR_BUFFER_BYTES)
		return asr_error(link, -EPROTO, "received an operation other than SEND");
	link->rx.invalidated = wc->wc_flags & IB_WC_WITH_INVALIDATE;
	link->rx.rkey = wc->ex.invalidate_rkey;
	ib_dma_sync_single_for_cpu(link->device, buffer->sge.addr, wc->byte_len, DMA_FROM_DEVICE);
	err = ash_rdma_flow_receive(&link->flow, buffer->data, wc->byte_len, &env,
				    &link->base.error);
	if (!err)
		err = parse_messages(link, &env, buffer->data + ASH_RDMA_ENVELOPE_BYTES);
	if (err)
		return err;
	if (link->rx.invalidated)
		return asr_error(link, -EPROTO, "the SDS invalidated the wrong key");
	ib_dma_sync_single_for_device(link->device, buffer->sge.addr, wc->byte_len,
				      DMA_FROM_DEVICE);
	asr_receive_queue(link, buffer);
	if (env.length)
		ash_rdma_flow_reposted(&link->flow);
	return 0;
}
