// SPDX-License-Identifier: MIT
/*
 * What a client sends by way of another SDS, because it cannot reach the one that it is for. The
 * one in the middle decides nothing: it passes the message on once, with the name of the client in
 * it, and the answer back. If there is none it says NO_ROUTE, with a mark if the message may have
 * been passed on: then the client raises its path before it sends again, so that what is still
 * under way is refused when it comes.
 *
 * Two SDSs may be in the middle for one another's clients at once: so each passes on only a part of
 * what it has operations and buffers for, and the rest is told to come again.
 */
#include <string.h>

#include "common/base/check.h"
#include "sds/core/op/op.h"

/* ------------------------------------------------------------ in the middle */

/* The client has taken the answer, or is gone. */
static void relay_gone(struct sds_op *op)
{
	op->s->relays--;
	op->s->relay_bytes -= op->h.length;
}

static void relay_end(struct sds_op *op)
{
	ash_list_remove(&op->link);
	op_end(op);
}

static void no_route(struct sds_op *op)
{
	struct ash_msg answer = {.h = {.status = ASH_ST_NO_ROUTE,
				       .gen = op->h.gen,
				       .offset = op->h.offset,
				       .place_version = sds_place_version(op->s),
				       .mark = op->copy.sent_ns >= op->begun_ns}};

	op_reply_as(op, &answer);
	relay_end(op);
}

/* Or could not, or need not: RDMA may be trusted. */
static bool has_asked_to_encrypt(const struct sds_link *link)
{
	const struct ash_handshake *hs = &link->greeting.handshake;

	return hs->encrypted || ash_handshake_offers(hs, ASH_FEATURE_ENCRYPT) ||
	       !ash_handshake_offers(hs, ASH_FEATURE_TLS) || hs->transport == ASH_TRANSPORT_RDMA;
}

static void relay_prepare(struct sds_preq *preq)
{
	struct sds_op *op = preq->owner;
	const struct sds_sender *client = op->ses->sender;
	struct ash_msg *m = &preq->msg;

	ASH_ASSERT_SLOW(!preq->on->greeting.insist || has_asked_to_encrypt(preq->on));
	m->h = op->h;
	m->h.tag = preq->tag;
	m->relay = (struct ash_relay){.sdc = client->id,
				      .session = client->session,
				      .target = op->req->relay.target,
				      .queue = client->queue,
				      .reactor = op->req->relay.reactor,
				      .hops = 1};
	if ((preq->on->greeting.handshake.features & ASH_FEATURE_TLS) &&
	    encryption_protects(op->s, &op->ses->claim))
		m->relay.hops |= ASH_RELAY_PROTECTED;
	m->data = op->req->data;
	m->data_bytes = op->req->data_bytes;
	m->crc = op->req->crc;
	m->crcs = op->req->crcs;
}

/* The answer goes back as it is; its buffer with it. */
static void relay_answered(struct sds_preq *preq, struct ash_msg *reply)
{
	struct sds_op *op = preq->owner;

	if (!reply) {
		no_route(op);
		return;
	}
	op->buf = reply->buf;
	reply->buf = NULL;
	op_reply_as(op, reply);
	relay_end(op);
}

void relay_request(struct sds_session *ses, struct ash_msg *msg)
{
	struct sds *s = ses->s;
	const struct ash_map_sds *target = ash_map_sds(s->map, msg->relay.target);
	bool known = target && target->id != s->self && msg->relay.reactor < target->endpoints;
	uint16_t status = 0;
	struct sds_link *link;
	struct sds_op *op;

	if (msg->relay.hops || !known || s->stopping)
		status = ASH_ST_NO_ROUTE;
	else if (s->relays >= RELAY_OPS || s->relay_bytes + msg->h.length > RELAY_BYTES)
		status = ASH_ST_RETRY;
	if (status) {
		session_answer(ses, &msg->h, status, 0, msg->h.offset, NULL, 0);
		ash_msg_free(s->port->net, msg);
		return;
	}
	link = &peer_get(s, msg->relay.target, msg->relay.reactor)->relay;
	if (ses->claim.encrypted)
		encryption_insist(link, RELAY_MS * MS);
	op = op_of_message(ses, msg, false);
	if (!op)
		return; /* kept in the backlog */
	ASH_ASSERT_RULE(RELAY_SECOND_HOP, !ses->claim.encrypted || encryption_is_wanted(link));
	op->stage = OP_RELAY;
	op->begun_ns = sds_now(s);
	ash_list_push_back(&s->relay_ops, &op->link);
	s->relays++;
	s->relay_bytes += op->h.length;
	op->owner.released = relay_gone;
	op->copy.once = true;
	op->copy.prepare = relay_prepare;
	op->copy.answered = relay_answered;
	preq_send(link, &op->copy);
}

void relay_tick(struct sds *s, uint64_t now)
{
	ash_list_each_safe(l, &s->relay_ops) {
		struct sds_op *op = ash_container_of(l, struct sds_op, link);

		if (now < preq_idle_since(&op->copy, op->begun_ns) + RELAY_MS * MS)
			continue;
		if (op->copy.in_transport)
			link_close(op->copy.on); /* gives it back */
		no_route(op);
	}
}

/* ------------------------------------------------------------ at the end of the way */

/* An older client names no reactor, and its flush could be meant for another one's devices. */
static bool is_for_us(const struct sds *s, const struct ash_msg *msg)
{
	return msg->relay.target == s->self && msg->relay.reactor == s->cfg.reactor &&
	       ((msg->h.flags & ASH_F_REACTOR) || !dev_owners_differ(s));
}

/* The relaying SDS may not know yet that encryption is required. */
static bool has_valid_route(const struct sds *s, const struct ash_relay *relay)
{
	return relay->hops == (1 | ASH_RELAY_PROTECTED) ||
	       (relay->hops == 1 && encryption_excuses(s, relay->sdc));
}

/* Whether the client's connection to the relay would be refused if it led here. */
static bool first_hop_is_refused(const struct sds *s, const struct ash_hello *client, uint8_t hops)
{
	const struct sds_claim claim = {.hello = *client,
					.transport = ASH_TRANSPORT_TCP,
					.encrypted = hops & ASH_RELAY_PROTECTED};

	return encryption_refuses(s, &claim);
}

struct sds_sender *relay_origin(struct sds_session *ses, const struct ash_msg *msg)
{
	struct sds *s = ses->s;
	struct ash_hello client = {.sender_kind = ASH_SENDER_SDC,
				   .sender = msg->relay.sdc,
				   .session = msg->relay.session,
				   .queue = msg->relay.queue};
	struct sds_sender *origin;

	if (ses->sender->kind != ASH_SENDER_SDS || !(ses->sender->queue & RELAY_QUEUE) ||
	    !has_valid_route(s, &msg->relay) || !is_for_us(s, msg)) {
		session_answer(ses, &msg->h, ASH_ST_NO_ROUTE, 0, msg->h.offset, NULL, 0);
		return NULL;
	}
	/* The relaying SDS may not know of the revocation yet. */
	if (ash_keyring_is_revoked(&s->network->auth.keyring, client.sender)) {
		session_answer(ses, &msg->h, ASH_ST_RETRY, 0, msg->h.offset, NULL, 0);
		return NULL;
	}
	ASH_ASSERT_SLOW(!first_hop_is_refused(s, &client, msg->relay.hops));
	origin = session_sender_get(s, &client);
	if (msg->h.path > origin->path)
		origin->path = msg->h.path;
	return origin;
}
