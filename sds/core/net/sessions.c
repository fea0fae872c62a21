// SPDX-License-Identifier: MIT
/*
 * Incoming connections: HELLO, who sends, and the backlog. The highest path of each sender's
 * queue is kept beyond its connections, so that a late one cannot bring back what was superseded.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/shared/chunk_pg.h"
#include "sds/core/net/net.h"

static void on_msg(struct ash_conn *conn, struct ash_msg *msg);
static void on_down(struct ash_conn *conn, int reason);
static void on_up(struct ash_conn *conn)
{
}

static const struct ash_conn_events events = {.on_up = on_up, .on_msg = on_msg, .on_down = on_down};

/* ------------------------------------------------------------ senders */

struct sds_sender *session_sender_get(struct sds *s, const struct ash_hello *h)
{
	uint64_t key = ash_mix64(h->session ^ ash_mix64(h->sender) ^ h->queue);
	struct ash_list *bucket = &s->sender_bucket[key % SENDER_BUCKETS];
	struct sds_sender *x;

	ash_list_each(l, bucket) {
		x = ash_container_of(l, struct sds_sender, in_bucket);
		if (x->kind != h->sender_kind || x->id != h->sender || x->session != h->session ||
		    x->queue != h->queue || x->to != s->self)
			continue;
		if (!x->refs++) {
			ash_list_remove(&x->idle);
			s->senders_idle_count--;
		}
		return x;
	}
	x = ash_xcalloc(1, sizeof(*x));
	x->kind = h->sender_kind;
	x->id = h->sender;
	x->session = h->session;
	x->to = s->self;
	x->queue = h->queue;
	x->refs = 1;
	ash_list_init(&x->idle);
	ash_list_push_back(bucket, &x->in_bucket);
	return x;
}

void session_sender_put(struct sds *s, struct sds_sender *x)
{
	if (!x || --x->refs)
		return;
	x->idle_ns = sds_now(s);
	ash_list_push_back(&s->senders_idle, &x->idle);
	s->senders_idle_count++;
	while (s->senders_idle_count > SENDERS_IDLE_MAX) {
		struct sds_sender *old = ash_list_first(&s->senders_idle, struct sds_sender, idle);

		if (x->idle_ns < old->idle_ns + SENDER_KEEP_NS)
			return;
		s->senders_idle_count--;
		ash_list_remove(&old->idle);
		ash_list_remove(&old->in_bucket);
		free(old);
	}
}

/* ------------------------------------------------------------ answers without an operation */

static void answer_sent(struct ash_msg *msg)
{
	ash_msg_free(msg->owner, msg);
}

void session_answer(struct sds_session *ses, const struct ash_hdr *req, uint16_t status,
		    uint16_t flags, uint64_t offset, struct ash_buf *buf, uint32_t bytes)
{
	struct sds *s = ses->s;
	struct ash_msg *m = ses->conn && !ses->closing ? ash_msg_alloc(s->port->net) : NULL;

	if (!m) {
		ash_buf_put(buf); /* it asks again */
		return;
	}
	m->h = *req;
	m->h.flags = (uint16_t)(flags | ASH_F_REPLY);
	m->h.status = status;
	m->h.offset = offset;
	m->h.length = bytes;
	m->h.place_version = sds_place_version(s);
	m->h.mark = 0;
	m->buf = buf;
	m->data = buf ? buf->base : NULL;
	m->data_bytes = bytes;
	m->sent = answer_sent;
	m->owner = s->port->net;
	ash_conn_send(ses->conn, m);
}

static void grant_sent(struct ash_msg *msg)
{
	struct sds_session *ses = msg->owner;

	ses->grant_out = false;
	session_put(ses);
}

void session_grant(struct sds_session *ses, const struct ash_hdr *req, const struct ash_lease *l)
{
	if (ses->grant_out || !ses->conn || ses->closing)
		return;
	ash_lease_encode(l, &ses->grant_wire);
	ses->grant = (struct ash_msg){.h = *req, .sent = grant_sent, .owner = ses};
	ses->grant.h.flags = ASH_F_REPLY | ASH_F_LEASE;
	ses->grant.h.status = ASH_ST_OK;
	ses->grant.h.length = sizeof(ses->grant_wire);
	ses->grant.h.place_version = sds_place_version(ses->s);
	ses->grant.data = (uint8_t *)&ses->grant_wire;
	ses->grant.data_bytes = sizeof(ses->grant_wire);
	ses->grant_out = true;
	ses->refs++;
	ash_conn_send(ses->conn, &ses->grant);
}

/* ------------------------------------------------------------ who is reached */

static bool is_client(const struct sds_session *ses)
{
	return ses->sender && ses->sender->kind == ASH_SENDER_SDC && ses->conn && !ses->closing &&
	       !ses->refused && !ses->is_probe;
}

/* An answer to nothing. Clients of any version pass over it, and their hosts confirm it. */
static void ping(struct sds_session *ses, bool full_size)
{
	if (ses->grant_out)
		return;
	ses->grant = (struct ash_msg){
		.h = {.op = ASH_OP_PING, .flags = ASH_F_REPLY}, .sent = grant_sent, .owner = ses};
	if (full_size && (ses->features & ASH_FEATURE_PROBE)) {
		ses->grant.h.length = ses->grant.data_bytes = ASH_PROBE_BYTES;
		ses->grant.data = ash_probe_payload;
	}
	ses->grant_out = true;
	ses->refs++;
	ash_conn_send(ses->conn, &ses->grant);
}

unsigned session_ask_clients(struct sds *s)
{
	bool full_size = paths_any_mtu_blocked(s);
	unsigned n = 0;

	ash_list_each(l, &s->sessions) {
		struct sds_session *ses = ash_container_of(l, struct sds_session, link);

		if (!is_client(ses))
			continue;
		ses->arrived = ash_conn_arrived(ses->conn);
		ping(ses, full_size);
		n++;
	}
	return n;
}

/* One that has several connections is reached if one of them stands. */
void session_count_clients(struct sds *s, uint32_t *ret_reached, uint32_t *ret_lost)
{
	struct ash_htab seen = {0};
	uint32_t count[2] = {0};

	for (unsigned lost = 0; lost < 2; lost++)
		ash_list_each(l, &s->sessions) {
			struct sds_session *ses = ash_container_of(l, struct sds_session, link);

			if (!is_client(ses) || ash_htab_get(&seen, ses->sender->id) ||
			    (!lost && ash_conn_arrived(ses->conn) == ses->arrived))
				continue;
			if (ash_htab_put(&seen, ses->sender->id, ses))
				abort(); /* control plane: nothing sensible is left to do */
			count[lost]++;
		}
	ash_htab_done(&seen);
	*ret_reached = count[0];
	*ret_lost = count[1];
}

/* ------------------------------------------------------------ HELLO */

static const char *check_hello(struct sds *s, const struct ash_msg *msg, struct ash_hello *h)
{
	int err;

	if (msg->h.op != ASH_OP_HELLO || (msg->h.flags & ASH_F_REPLY))
		return "the first message has to be HELLO";
	err = ash_hello_decode(msg->data, msg->data_bytes, h);
	if (err)
		return err == -EPROTONOSUPPORT ? "no common version of the protocol"
					       : "malformed HELLO";
	if (!s->self || s->stopping)
		return s->stopping ? "this SDS is stopping"
				   : "this SDS is not part of a system yet";
	if (memcmp(h->system, ash_map_system_uuid(s->map), 16))
		return "this SDS is part of another system";
	/* Removed and added again it has another number, and its peers count their paths anew.
	 * Those of the old one must not be taken for newer. */
	if (msg->h.node && msg->h.node != s->self) {
		mdm_want_map(s);
		return "wrong SDS id";
	}
	if (h->auth_kind || h->auth_bytes)
		return "this SDS does not support authentication";
	if (h->sender_kind != ASH_SENDER_SDC && h->sender_kind != ASH_SENDER_SDS)
		return "unknown kind of sender";
	if (h->reactor != s->cfg.reactor)
		return "wrong reactor";
	if (h->sender_kind == ASH_SENDER_SDS && !ash_map_sds(s->map, h->sender)) {
		mdm_want_map(s);
		return "the sending SDS is not in our map";
	}
	return NULL;
}

static void refuse(struct sds_session *ses, struct ash_msg *msg, const char *why)
{
	struct sds *s = ses->s;
	struct ash_buf *buf = ash_buf_get(s->port->bufs, 4096, ASH_BUF_PEER);

	sds_trace(s, ASH_LOG_INFO, "event=hello_refused why=\"%s\"", why);
	if (buf) {
		memcpy(buf->base, why, strlen(why));
		session_answer(ses, &msg->h, ASH_ST_REFUSED, 0, 0, buf, (uint32_t)strlen(why));
	}
	/* It reads the reason and closes; if it goes on instead, we do. */
	ses->refused = true;
}

/* The sender has left them, perhaps without a word: what they keep is of its share. */
static void close_earlier(const struct sds_session *ses)
{
	ash_list_each(l, &ses->s->sessions) {
		struct sds_session *x = ash_container_of(l, struct sds_session, link);

		if (x == ses || x->sender != ses->sender || !x->conn || x->closing)
			continue;
		x->closing = true;
		ash_conn_close(x->conn);
	}
}

static void on_hello(struct sds_session *ses, struct ash_msg *msg)
{
	struct sds *s = ses->s;
	struct ash_hello h;
	const char *why = check_hello(s, msg, &h);
	struct ash_wire_hello wire;
	struct ash_buf *buf;

	if (why) {
		refuse(ses, msg, why);
		return;
	}
	ses->sender = session_sender_get(s, &h);
	if (h.path < ses->sender->path) {
		refuse(ses, msg, "a newer connection of this sender exists");
		return;
	}
	ses->sender->path = h.path;
	ses->features = h.features & ASH_FEATURES_KNOWN;
	if (ASH_RULE(FENCE_PATH))
		close_earlier(ses);
	if (h.sender_kind == ASH_SENDER_SDS && !(h.queue & RELAY_QUEUE))
		ses->conn->buf_class = ASH_BUF_COPIES;
	ses->is_probe = (h.queue & ASH_QUEUE_PROBE) && (h.features & ASH_FEATURE_PROBE);
	if (ses->is_probe) /* must not wait for the buffers that writes hold */
		ses->conn->buf_class = ASH_BUF_PEER;
	buf = ash_buf_get(s->port->bufs, 4096, ASH_BUF_PEER);
	if (!buf) {
		ses->closing = true;
		ash_conn_close(ses->conn);
		return;
	}
	h = (struct ash_hello){.version_min = ASH_WIRE_VERSION_MIN,
			       .version_max = ASH_WIRE_VERSION,
			       .sender_kind = ASH_SENDER_SDS,
			       .dr_epoch = ash_map_dr_epoch(s->map),
			       .sender = s->self,
			       .session = s->session,
			       .features = ses->features,
			       .queue = s->cfg.reactor,
			       .reactor = h.reactor,
			       .path = h.path};
	memcpy(h.system, ash_map_system_uuid(s->map), 16);
	ash_hello_encode(&h, &wire);
	memcpy(buf->base, &wire, sizeof(wire));
	session_answer(ses, &msg->h, ASH_ST_OK, 0, 0, buf, sizeof(wire));
}

/* ------------------------------------------------------------ messages */

static void on_msg(struct ash_conn *conn, struct ash_msg *msg)
{
	struct sds_session *ses = conn->owner;

	if (ses->refused && !ses->closing) {
		ses->closing = true;
		ash_conn_close(conn);
	}
	if (ses->closing || (msg->h.flags & ASH_F_REPLY)) {
		ash_msg_free(conn->net, msg);
		return;
	}
	if (!ses->sender) {
		on_hello(ses, msg);
		ash_msg_free(conn->net, msg);
		return;
	}
	if (ses->is_probe) {
		paths_answer_probe(ses, msg);
		return;
	}
	if (ses->backlog) {
		msg->next = NULL;
		*ses->backlog_end = msg;
		ses->backlog_end = &msg->next;
		return;
	}
	ses->s->net_events->message(ses, msg);
}

/* Messages for which there was no operation left; in order. Return: one has got one. */
static bool take_backlog(struct sds_session *ses)
{
	struct ash_msg *first = ses->backlog, *msg, *next;

	ses->backlog = NULL;
	ses->backlog_end = &ses->backlog;
	for (msg = first; msg; msg = next) {
		next = msg->next;
		msg->next = NULL;
		if (ses->backlog) {
			*ses->backlog_end = msg;
			ses->backlog_end = &msg->next;
		} else {
			ses->s->net_events->message(ses, msg);
		}
	}
	return ses->backlog != first;
}

/* Who has got something goes behind those who have not, or few would have all. */
static void serve(struct sds *s, struct ash_list *waiting, uint32_t most)
{
	struct ash_list *last = waiting->prev, *l = waiting->next, *next;

	for (bool more = l != waiting; more && s->clients_ops < most; l = next) {
		struct sds_session *ses = ash_container_of(l, struct sds_session, waits);

		more = l != last;
		next = l->next;
		if (ses->closing || !take_backlog(ses))
			continue;
		ash_list_remove(l);
		if (ses->backlog) {
			ash_list_push_back(waiting, l);
		} else if (ses->paused && ses->conn) {
			ses->paused = false;
			ses->conn->net->ops->pause(ses->conn, false);
		}
	}
}

void session_turn(struct sds *s)
{
	if (!s->backlog_due)
		return;
	s->backlog_due = false;
	serve(s, &s->waiting[1], UINT32_MAX);
	serve(s, &s->waiting[0], CLIENT_OPS);
}

/* ------------------------------------------------------------ life */

void session_accept(struct ash_net *net, struct ash_conn *conn)
{
	struct sds *s = net->owner;
	struct sds_session *ses = ash_xcalloc(1, sizeof(*ses));

	ses->s = s;
	ses->conn = conn;
	ses->refs = 1;
	ses->since_ns = sds_now(s);
	ses->backlog_end = &ses->backlog;
	ash_list_init(&ses->waits);
	conn->events = &events;
	conn->owner = ses;
	conn->buf_class = ASH_BUF_SENT;
	ash_list_push_back(&s->sessions, &ses->link);
	if (s->stopping) {
		ses->closing = true;
		ash_conn_close(conn);
	}
}

/* Each holds a descriptor. Without an end to that, whoever connects and says nothing would keep
 * clients and other SDSs out in the end. */
void session_tick(struct sds *s, uint64_t now)
{
	if (now < s->strangers_ns)
		return;
	s->strangers_ns = now + SEC;
	ash_list_each(l, &s->sessions) {
		struct sds_session *ses = ash_container_of(l, struct sds_session, link);

		if ((ses->sender && !ses->refused) || ses->closing || !ses->conn ||
		    now < ses->since_ns + STRANGER_MS * MS)
			continue;
		ses->closing = true;
		ash_conn_close(ses->conn);
	}
}

void session_put(struct sds_session *ses)
{
	struct sds *s = ses->s;

	if (--ses->refs)
		return;
	session_sender_put(s, ses->sender);
	ash_list_remove(&ses->link);
	free(ses);
}

static void drop_backlog(struct sds_session *ses)
{
	struct ash_msg *msg;

	while ((msg = ses->backlog)) {
		ses->backlog = msg->next;
		ash_msg_free(ses->s->port->net, msg);
	}
	ses->backlog_end = &ses->backlog;
	ash_list_remove(&ses->waits);
}

static void on_down(struct ash_conn *conn, int reason)
{
	struct sds_session *ses = conn->owner;

	ses->conn = NULL;
	ses->closing = true;
	if (ses->is_probe && !ses->probed)
		paths_survey(ses->s);
	drop_backlog(ses);
	ses->s->net_events->session_gone(ses);
	session_put(ses);
}

void session_close_all(struct sds *s)
{
	ash_list_each(l, &s->sessions) {
		struct sds_session *ses = ash_container_of(l, struct sds_session, link);

		if (ses->conn && !ses->closing) {
			ses->closing = true;
			ash_conn_close(ses->conn);
		}
	}
}

void session_free_all(struct sds *s)
{
	struct ash_list *l;

	while ((l = ash_list_pop(&s->sessions)))
		free(ash_container_of(l, struct sds_session, link));
	for (unsigned i = 0; s->sender_bucket && i < SENDER_BUCKETS; i++)
		while ((l = ash_list_pop(&s->sender_bucket[i])))
			free(ash_container_of(l, struct sds_sender, in_bucket));
}
