// SPDX-License-Identifier: MIT
/*
 * Progress notices, which let deadlines measure a lack of progress instead of a request's age.
 *
 * A notice is a FLUSH reply with tag 0, which answers no request. `offset` is the tag of the
 * request that waits, and `gen` the nanoseconds since it last made progress. Clients and older SDSs
 * only conclude that the connection works.
 */
#include <sys/param.h>

#include "sds/core/net/net.h"

/* A sender that reads nothing must not exhaust the message pool. The others follow with a tick. */
#define UNSENT_MAX 128U
#define BULK_BYTES (256U << 10)

static void notice_sent(struct ash_msg *msg)
{
	struct sds_session *ses = msg->owner;

	ses->notices_out--;
	ash_msg_free(ses->s->port->net, msg);
	session_put(ses);
}

static bool send_notice(struct sds_session *ses, const struct ash_hdr *h)
{
	bool may = ses->conn && !ses->closing && ses->notices_out < UNSENT_MAX;
	struct ash_msg *msg = may ? ash_msg_alloc(ses->s->port->net) : NULL;

	if (!msg)
		return false;
	msg->h = *h;
	msg->sent = notice_sent;
	msg->owner = ses;
	ses->refs++;
	ses->notices_out++;
	ash_conn_send(ses->conn, msg);
	return true;
}

bool progress_is_due(const struct sds *s, uint64_t since_ns, uint64_t now)
{
	return now >= since_ns + MIN(dev_deadline_ns(s) / 4, SEC / 2);
}

void progress_notify(struct sds_session *ses, uint64_t tag, uint64_t progress_ns,
		     uint64_t *noticed_ns)
{
	uint64_t now = sds_now(ses->s);
	const struct ash_hdr h = {.op = ASH_OP_FLUSH,
				  .flags = ASH_F_REPLY,
				  .status = ASH_ST_RETRY,
				  .offset = tag,
				  .gen = progress_ns ? now - MIN(now, progress_ns) : UINT64_MAX};

	/* To a peer, a notice without progress still shows that the network is not the cause. */
	if (ses->sender->kind == ASH_SENDER_SDC &&
	    (progress_ns <= *noticed_ns || !progress_is_due(ses->s, ses->noticed_ns, now)))
		return;
	if (send_notice(ses, &h))
		*noticed_ns = ses->noticed_ns = now;
}

void progress_received(struct sds_preq *preq, const struct ash_hdr *notice)
{
	uint64_t now = preq->s->port->turn_ns;

	preq->progress_ns = MAX(preq->progress_ns, now - MIN(now, notice->gen));
}

static bool awaits_reply(const struct sds_link *link, uint64_t now)
{
	const struct sds_preq *oldest = ash_list_first(&link->inflight, struct sds_preq, link);

	return link->state == LINK_UP && now >= MAX(link->heard_ns, oldest->sent_ns) + TICK_MS * MS;
}

static bool has_bulk_unread(const struct sds_link *link)
{
	uint64_t bytes = 0;

	for (struct ash_list *l = link->inflight.prev; l != &link->inflight; l = l->prev) {
		const struct sds_preq *preq = ash_container_of(l, struct sds_preq, link);

		if (preq->number <= link->received || bytes >= BULK_BYTES)
			break;
		bytes += preq->msg.data_bytes;
	}
	return bytes >= BULK_BYTES;
}

/*
 * The peer cannot speak for requests that it has yet to read, on a saturated network or while it
 * lacks memory. They advance as long as it answers earlier ones, or its host receives bulk data.
 * That applies from the start, because a request that was sent again has little time left.
 */
void progress_credit_unread(struct sds_link *link, uint64_t now)
{
	uint64_t progress_ns = link->heard_ns;

	if (ash_list_empty(&link->inflight))
		return;
	if (awaits_reply(link, now) &&
	    ash_monitor_watch(&link->peer->monitor, &link->use, link->conn) &&
	    has_bulk_unread(link) && !peer_silent(link->peer, now))
		progress_ns = now;
	for (struct ash_list *l = link->inflight.prev; l != &link->inflight; l = l->prev) {
		struct sds_preq *preq = ash_container_of(l, struct sds_preq, link);

		if (preq->number <= link->received)
			break;
		preq->progress_ns = MAX(preq->progress_ns, progress_ns);
	}
}
