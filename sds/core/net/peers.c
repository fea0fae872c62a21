// SPDX-License-Identifier: MIT
/*
 * Outgoing connections to other SDSs, and requests on them. Each peer has four, made on first use:
 * one for replication and resync, one for leases and liveness, so that those never wait behind bulk
 * data, one for what clients send by way of us, and one for shards.
 *
 * A new connection raises the path number of its queue; what the old one left unanswered is sent
 * again on it, in order. The receiver refuses what still arrives with a lower path.
 */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "sds/core/net/net.h"
#include "sds/core/store/sealing/store_seal.h"

static void on_up(struct ash_conn *conn);
static void on_msg(struct ash_conn *conn, struct ash_msg *msg);
static void on_down(struct ash_conn *conn, int reason);
static void link_timer(struct ash_timer *timer);

static const struct ash_conn_events events = {.on_up = on_up, .on_msg = on_msg, .on_down = on_down};

/* ------------------------------------------------------------ requests */

static void preq_transmit(struct sds_link *on, struct sds_preq *preq);
static void preq_sent(struct ash_msg *msg);
static void preq_timer(struct ash_timer *timer);

void preq_init(struct sds *s, struct sds_preq *preq, void *owner)
{
	memset(preq, 0, sizeof(*preq));
	preq->s = s;
	preq->owner = owner;
	preq->timer.fn = preq_timer;
	ash_list_init(&preq->link);
	if (s->preqs == s->preq_room) {
		s->preq_room = s->preq_room ? 2 * s->preq_room : 2048;
		s->preq = ash_xrealloc(s->preq, s->preq_room * sizeof(*s->preq));
	}
	preq->index = s->preqs;
	preq->seq = s->cfg.first_number;
	s->preq[s->preqs++] = preq;
}

static void link_connect(struct sds_link *link);

static void preq_queue(struct sds_link *on, struct sds_preq *preq)
{
	preq->on = on;
	if (preq->in_transport) {
		preq->state = PREQ_RETURNING;
		return;
	}
	if (on->state == LINK_UP) {
		preq_transmit(on, preq);
		return;
	}
	preq->state = PREQ_QUEUED;
	ash_list_push_back(&on->waiting, &preq->link);
	if (on->state == LINK_IDLE)
		link_connect(on);
}

void preq_send(struct sds_link *on, struct sds_preq *preq)
{
	assert(preq->state == PREQ_IDLE);
	preq_queue(on, preq);
}

static void preq_timer(struct ash_timer *timer)
{
	struct sds_preq *preq = ash_container_of(timer, struct sds_preq, timer);

	assert(preq->state == PREQ_DELAYED);
	preq_queue(preq->on, preq);
}

void preq_send_later(struct sds_link *on, struct sds_preq *preq, uint64_t delay_ns)
{
	struct sds *s = preq->s;

	assert(preq->state == PREQ_IDLE);
	preq->on = on;
	preq->state = PREQ_DELAYED;
	ash_timer_set(s->port->timers, &preq->timer, sds_now(s) + delay_ns);
}

void preq_cancel(struct sds_preq *preq)
{
	if (preq->state == PREQ_IDLE)
		return;
	ash_timer_cancel(preq->s->port->timers, &preq->timer);
	ash_list_remove(&preq->link);
	preq->state = PREQ_IDLE;
	preq->tag = 0;
}

/*
 * Once a layer's tombstone is gone, a peer cannot tell that layer from one that it has yet to learn
 * of, and answers BEHIND for good. The sender knew the layer, so it can tell.
 */
void preq_complete(struct sds_preq *preq, struct ash_msg *reply)
{
	const struct sds *s = preq->s;

	ash_list_remove(&preq->link);
	preq->state = PREQ_IDLE;
	preq->tag = 0;
	if (reply->h.status == ASH_ST_BEHIND && s->net_events->layer_deleted(s, &preq->msg.h))
		reply->h.status = ASH_ST_NOT_MAPPED;
	preq->answered(preq, reply);
}

static void preq_transmit(struct sds_link *on, struct sds_preq *preq)
{
	struct sds *s = preq->s;

	assert(!preq->in_transport && ash_list_empty(&preq->link));
	preq->tag = (uint64_t)++preq->seq << 24 | (preq->index + 1);
	preq->state = PREQ_SENT;
	preq->in_transport = true;
	preq->number = ++on->sent;
	preq->sent_ns = sds_now(s);
	if (!on->unanswered++)
		on->owed_ns = preq->sent_ns;
	preq->sent_real = ash_running_to_real(&s->port->clock, preq->sent_ns);
	preq->msg = (struct ash_msg){
		.h = {.path = on->path, .tag = preq->tag, .place_version = sds_place_version(s)},
		.sent = preq_sent,
		.owner = preq};
	ash_list_push_back(&on->inflight, &preq->link);
	preq->prepare(preq);
	ash_conn_send(on->conn, &preq->msg);
}

static void preq_sent(struct ash_msg *msg)
{
	struct sds_preq *preq = msg->owner;

	assert(preq->in_transport);
	preq->in_transport = false;
	if (preq->state == PREQ_RETURNING)
		preq_queue(preq->on, preq);
	else if (preq->state == PREQ_IDLE && preq->idle)
		preq->idle(preq);
}

static struct sds_preq *preq_of_tag(struct sds_link *link, uint64_t tag)
{
	struct sds *s = link->peer->s;
	uint32_t index = (uint32_t)(tag & 0xffffff);
	struct sds_preq *preq = index && index <= s->preqs ? s->preq[index - 1] : NULL;

	return preq && preq->tag == tag && preq->on == link && preq->state == PREQ_SENT ? preq
											: NULL;
}

/* ------------------------------------------------------------ connecting */

static void link_init(struct sds_link *link, struct sds_peer *peer, uint16_t queue)
{
	link->peer = peer;
	link->queue = queue;
	link->session = peer->s->session;
	link->path = peer->s->cfg.paths_used;
	ash_list_init(&link->waiting);
	ash_list_init(&link->inflight);
	link->timer.fn = link_timer;
}

static bool new_sender(struct sds_link *link)
{
	struct sds *s = link->peer->s;

	link->path = 0;
	link->used_up_at = 0;
	link->session = s->port->rand64(s->port);
	return true;
}

/*
 * All path numbers used: we become a new sender to the peer, whose numbers begin anew. Nothing that
 * the old one sent may begin there any more, so every PG that we lead with it gets a new generation
 * first.
 */
static bool path_left(struct sds_link *link)
{
	struct sds *s = link->peer->s;

	if (link->path < UINT16_MAX)
		return true;
	/* What is passed on carries its client's path, not ours. Shard requests may arrive late. */
	if (link->queue == RELAY_QUEUE || link->queue == SHARD_QUEUE)
		return new_sender(link);
	if (!link->used_up_at)
		link->used_up_at = sds_place_version(s);
	return s->net_events->paths_used_up(link) && new_sender(link);
}

static void link_connect(struct sds_link *link)
{
	struct sds_peer *peer = link->peer;
	struct sds *s = peer->s;

	assert(!link->conn);
	if (s->stopping || ash_list_empty(&link->waiting)) {
		link->state = LINK_IDLE;
		return;
	}
	if (s->silenced || !peer->monitor.paths.count || !path_left(link)) {
		link->state = LINK_BACKOFF;
		ash_timer_set(s->port->timers, &link->timer, sds_now(s) + 100 * MS);
		return;
	}
	link->state = LINK_CONNECTING;
	link->began_ns = sds_now(s);
	link->conn = ash_monitor_connect(&peer->monitor, &link->use, &events, link);
	ash_timer_set(s->port->timers, &link->timer, link->began_ns + HELLO_MS * MS);
}

static void link_timer(struct ash_timer *timer)
{
	struct sds_link *link = ash_container_of(timer, struct sds_link, timer);

	if (link->state == LINK_BACKOFF) {
		link_connect(link);
	} else if (link->state == LINK_CONNECTING || link->state == LINK_HELLO) {
		ash_monitor_failed(&link->peer->monitor, &link->use, -ETIMEDOUT);
		link_close(link);
	}
}

void link_close(struct sds_link *link)
{
	if (!link->conn || link->state == LINK_CLOSING)
		return;
	link->state = LINK_CLOSING;
	ash_timer_cancel(link->peer->s->port->timers, &link->timer);
	ash_conn_close(link->conn);
}

static void on_up(struct ash_conn *conn)
{
	struct sds_link *link = conn->owner;
	struct ash_hello hello = ash_monitor_identity(&link->peer->monitor);

	if (link->state != LINK_CONNECTING)
		return;
	conn->buf_class = ASH_BUF_PEER;
	hello.session = link->session;
	hello.queue |= link->queue;
	assert(link->path < UINT16_MAX);
	hello.path = ++link->path;
	link->state = LINK_HELLO;
	ash_greeting_start(&link->greeting, &link->peer->monitor, conn, &hello);
}

/* ------------------------------------------------------------ receiving */

static void on_hello(struct sds_link *link, struct ash_msg *msg)
{
	struct sds *s = link->peer->s;
	char why[ASH_GREETING_ERROR_BYTES] = "its credentials were revoked";
	int err = ash_greeting_receive(&link->greeting, link->conn, msg, why);
	struct ash_list *l;

	if (err == -EINPROGRESS)
		return;
	if (err || ash_keyring_is_revoked(&s->network->auth.keyring, link->peer->sds)) {
		sds_trace(s, ASH_LOG_INFO, "event=peer_hello_failed peer=%llu status=%u why=\"%s\"",
			  (unsigned long long)link->peer->sds, msg->h.status, why);
		mdm_want_map(s);
		ash_monitor_failed(&link->peer->monitor, &link->use, -EPROTO);
		link_close(link);
		return;
	}
	link->state = LINK_UP;
	if (!link->queue)
		ash_monitor_greeted(&link->peer->monitor, &link->use, link->conn);
	link->failures = 0;
	link->peer->same_host = link->conn->same_host;
	link->peer->features = link->peer->monitor.features = link->greeting.handshake.features;
	ash_monitor_heard(&link->peer->monitor, &link->use);
	s->network->report_due = true;
	ash_timer_cancel(s->port->timers, &link->timer);
	link->peer->heard_ns = sds_now(s);
	while ((l = ash_list_pop(&link->waiting)))
		preq_transmit(link, ash_container_of(l, struct sds_preq, link));
}

/* The pool or migration table that a request is about; 0 = unknown. */
static uint64_t table_of(const struct ash_map *map, const struct ash_hdr *request)
{
	struct ash_map_pool *table;
	uint32_t pg;

	switch (request->op) {
	case ASH_OP_SYNC_BEGIN:
	case ASH_OP_SYNC_END:
	case ASH_OP_INVENTORY:
	case ASH_OP_CHANGES:
	case ASH_OP_REDO:
		return ash_map_pool(map, request->node) ? request->node : 0;
	default:
		return ash_map_locate(map, sds_twin_layer(request->node), 0, &table, &pg)
			       ? 0
			       : table->id;
	}
}

static void note_unflushed(struct sds_peer *peer, const struct ash_hdr *request)
{
	const struct ash_map *map = peer->s->map;
	uint64_t table = 0;

	for (struct sds_peer_flush *f = peer->flushes; f; f = f->next) {
		if (f->unflushed)
			continue;
		table = table ?: table_of(map, request);
		f->unflushed = !table || ash_map_spans(map, table, f->pool);
	}
}

void flush_answer(struct sds_peer *peer, const struct ash_hdr *request)
{
	peer->unequal |= (request->op <= ASH_OP_REPL_UNDO && request->op != ASH_OP_REPL_FLUSH) ||
			 request->op == ASH_OP_REPL_STUB || request->op == ASH_OP_REPL_STRIP;
	if (request->op == ASH_OP_MARK || request->op == ASH_OP_EQUAL)
		return;
	/* Noted with the acknowledge: a change that a flush overtook was not covered by it. */
	if (request->op != ASH_OP_REPL_FLUSH &&
	    !(request->op == ASH_OP_REPL_WRITE && request->flags & ASH_F_FUA))
		note_unflushed(peer, request);
}

static void on_msg(struct ash_conn *conn, struct ash_msg *msg)
{
	struct sds_link *link = conn->owner;
	struct sds *s = link->peer->s;
	struct sds_preq *preq;
	bool notice;

	if (link->state == LINK_HELLO) {
		on_hello(link, msg);
	} else if (link->state == LINK_UP && (msg->h.flags & ASH_F_REPLY)) {
		link->peer->heard_ns = link->heard_ns = s->port->turn_ns;
		ash_monitor_heard(&link->peer->monitor, &link->use);
		if (link != &link->peer->ctl)
			ash_monitor_carried(&link->peer->monitor, &link->use, conn);
		notice = !msg->h.tag && msg->h.op == ASH_OP_FLUSH;
		link->unanswered -= !notice && link->unanswered;
		preq = preq_of_tag(link, notice ? msg->h.offset : msg->h.tag);
		if (preq)
			link->received = MAX(link->received, preq->number);
		if (preq && notice) {
			progress_received(preq, &msg->h);
		} else if (preq && preq->msg.h.op == msg->h.op) {
			if (link == &link->peer->data)
				flush_answer(link->peer, &preq->msg.h);
			preq_complete(preq, msg);
		}
	}
	ash_msg_free(conn->net, msg);
}

/* ------------------------------------------------------------ the end of a connection */

static void end_requests(struct sds_link *link)
{
	struct ash_list ended, *l;

	ash_list_init(&ended);
	/* Unanswered requests go first, in their order. */
	while (!ash_list_empty(&link->inflight)) {
		struct sds_preq *p = ash_container_of(link->inflight.prev, struct sds_preq, link);

		assert(!p->in_transport);
		ash_list_remove(&p->link);
		if (p->once) {
			ash_list_push_front(&ended, &p->link);
			continue;
		}
		p->state = PREQ_QUEUED;
		ash_list_push_front(&link->waiting, &p->link);
	}
	/* Those that count only at once are of no use later either. */
	ash_list_each_safe(w, &link->waiting) {
		struct sds_preq *p = ash_container_of(w, struct sds_preq, link);

		if (!p->once)
			continue;
		ash_list_remove(&p->link);
		ash_list_push_back(&ended, &p->link);
	}
	while ((l = ash_list_pop(&ended))) {
		struct sds_preq *p = ash_container_of(l, struct sds_preq, link);

		p->state = PREQ_IDLE;
		p->tag = 0;
		p->answered(p, NULL);
	}
}

static void on_down(struct ash_conn *conn, int reason)
{
	struct sds_link *link = conn->owner;
	struct sds_peer *peer = link->peer;
	struct sds *s = peer->s;
	uint64_t ms = link->failures > 7 ? 1000 : 4ull << link->failures;

	sds_trace(s, ASH_LOG_INFO, "event=peer_down peer=%llu queue=%x path=%u reason=%d",
		  (unsigned long long)peer->sds, link->queue, link->path, reason);
	handshake_note_down(s, conn, peer->sds, reason);
	ash_timer_cancel(s->port->timers, &link->timer);
	ash_monitor_count(&peer->monitor, &link->use, conn);
	if (link->state != LINK_CLOSING &&
	    !(link->state == LINK_UP && ash_greeting_expects_close(&link->greeting)))
		ash_monitor_failed(&peer->monitor, &link->use, reason);
	if (link->state == LINK_UP)
		lease_note_connection(s);
	link->conn = NULL;
	link->unanswered = 0;
	link->state = LINK_BACKOFF;
	link->failures++;
	if (!link->queue)
		s->net_events->link_down(peer);
	end_requests(link);
	if (s->stopping)
		return;
	if (ms > 500)
		ms = 500;
	ms += s->port->rand64(s->port) % (ms / 2 + 1);
	ash_timer_set(s->port->timers, &link->timer, sds_now(s) + ms * MS);
}

/* ------------------------------------------------------------ peers */

static uint64_t peer_key(uint64_t sds, unsigned reactor)
{
	return sds * (REACTOR_MASK + 1) + reactor;
}

struct sds_peer *peer_find(const struct sds *s, uint64_t sds, unsigned reactor)
{
	return sds == s->self ? NULL : ash_htab_get(&s->peer_by_id, peer_key(sds, reactor));
}

static struct sds_peer *find_or_add(struct sds *s, uint64_t sds, unsigned reactor)
{
	struct sds_peer *peer = ash_htab_get(&s->peer_by_id, peer_key(sds, reactor));

	if (peer)
		return peer;
	peer = ash_xcalloc(1, sizeof(*peer));
	if (ash_htab_put(&s->peer_by_id, peer_key(sds, reactor), peer))
		abort(); /* one per SDS, not per I/O */
	peer->s = s;
	peer->sds = sds;
	peer->reactor = (uint8_t)reactor;
	if (reactor >= s->peer_reactors)
		s->peer_reactors = reactor + 1;
	peer->heard_ns = sds_now(s);
	link_init(&peer->data, peer, 0);
	link_init(&peer->ctl, peer, CONTROL_QUEUE);
	link_init(&peer->relay, peer, RELAY_QUEUE);
	link_init(&peer->shard, peer, SHARD_QUEUE);
	lease_init_peer(peer);
	peer->next = s->peers;
	s->peers = peer;
	paths_init_peer(peer);
	if (s->silenced)
		ash_monitor_stop(&peer->monitor);
	ash_monitor_update(&peer->monitor, NULL);
	return peer;
}

struct sds_peer *peer_get(struct sds *s, uint64_t sds, unsigned reactor)
{
	return sds && sds != s->self ? find_or_add(s, sds, reactor) : NULL;
}

struct sds_link *peer_shard_link(struct sds *s, uint64_t sds, unsigned reactor)
{
	if (sds == s->self && reactor == s->cfg.reactor)
		return NULL;
	return &find_or_add(s, sds, reactor)->shard;
}

struct sds_peer *peer_of_replica(struct sds *s, const struct ash_replica *replica)
{
	return peer_get(s, replica->sds, replica->reactor);
}

struct sds_peer *peer_of_sender(struct sds *s, const struct sds_sender *sender)
{
	return peer_get(s, sender->id, sender->queue & REACTOR_MASK);
}

bool peer_is_in_map(const struct sds_peer *peer)
{
	const struct ash_map_sds *sds = ash_map_sds(peer->s->map, peer->sds);

	return sds && (!peer->reactor || peer->reactor < sds->endpoints);
}

bool peer_holds(const struct sds_peer *peer, const struct ash_replica *replica)
{
	return replica->sds == peer->sds && replica->reactor == peer->reactor;
}

bool peer_silent(const struct sds_peer *peer, uint64_t now)
{
	const struct sds_link *link = &peer->ctl;
	bool rdma = link->state == LINK_UP && link->conn->transport == ASH_TRANSPORT_RDMA;
	uint64_t limit_ms = SILENT_MS + (rdma ? RDMA_RESEND_MS : 0);

	return peer->mtu_blocked_ns || ((!peer->dormant || peer->missed) &&
					now >= peer->heard_ns + peer->way_ns + limit_ms * MS);
}

bool peer_is_unreachable(const struct sds_peer *peer, uint64_t now)
{
	return peer->shared && peer->owed_ns &&
	       now >= MAX(peer->owed_ns, peer->heard_ns) + dev_deadline_ns(peer->s);
}

void peer_watch(struct sds_peer *peer)
{
	if (peer->shared || peer->sds == peer->s->self)
		return;
	peer->shared = true;
	peer->heard_ns = sds_now(peer->s); /* nobody asked it meanwhile */
}

static void link_reset_backoff(struct sds_link *link)
{
	struct sds *s = link->peer->s;

	link->failures = 0;
	if (link->state == LINK_BACKOFF && !s->stopping)
		ash_timer_set(s->port->timers, &link->timer, sds_now(s));
}

void peer_reset_backoff(struct sds_peer *peer)
{
	for (unsigned i = 0; i < PEER_LINKS; i++)
		link_reset_backoff(peer_link(peer, i));
}

void peer_refresh(struct sds *s)
{
	s->peers_stale = true;
	for (struct sds_peer *p = s->peers; p; p = p->next)
		ash_monitor_update(&p->monitor, NULL);
}

/*
 * Cancelled requests count too. They leave the transport in retransmission backoff, which would
 * make the first requests after a partition time out.
 */
static bool is_stuck(const struct sds_link *link, uint64_t now)
{
	uint64_t limit_ns = dev_deadline_ns(link->peer->s) + SEC;

	if (link->state != LINK_UP)
		return false;
	if (ash_list_empty(&link->inflight))
		return link->unanswered && now > MAX(link->owed_ns, link->heard_ns) + limit_ns;
	return link == &link->peer->data && now > link_idle_since(link) + limit_ns;
}

void peer_tick(struct sds *s, uint64_t now)
{
	if (s->peers_stale) {
		s->peers_stale = false;
		s->net_events->mark_shared(s);
	}
	/* A connection on which nothing moves: a new one, and what it holds comes back. */
	for (struct sds_peer *p = s->peers; p; p = p->next) {
		for (unsigned i = 0; i < PEER_LINKS; i++)
			progress_credit_unread(peer_link(p, i), now);
		paths_check_stall(p, now);
		encryption_tick(&p->relay, now);
		for (unsigned i = 0; i < PEER_LINKS; i++)
			if (is_stuck(peer_link(p, i), now))
				link_close(peer_link(p, i));
	}
}

void peer_close_all(struct sds *s)
{
	for (struct sds_peer *p = s->peers; p; p = p->next) {
		for (unsigned i = 0; i < PEER_LINKS; i++)
			link_close(peer_link(p, i));
		if (s->stopping || s->silenced)
			ash_monitor_stop(&p->monitor);
	}
}

void peer_resume_all(struct sds *s)
{
	for (struct sds_peer *p = s->peers; p; p = p->next) {
		p->heard_ns = sds_now(s);
		ash_monitor_resume(&p->monitor);
		peer_reset_backoff(p);
	}
}

void peer_free_all(struct sds *s)
{
	struct sds_peer *p;

	while ((p = s->peers)) {
		s->peers = p->next;
		for (unsigned i = 0; i < PEER_LINKS; i++)
			ash_timer_cancel(s->port->timers, &peer_link(p, i)->timer);
		ash_timer_cancel(s->port->timers, &p->ask.timer);
		ash_timer_cancel(s->port->timers, &p->rows.timer);
		while (p->flushes) {
			struct sds_peer_flush *f = p->flushes;

			p->flushes = f->next;
			ash_timer_cancel(s->port->timers, &f->preq.timer);
			free(f);
		}
		ash_monitor_done(&p->monitor);
		free(p);
	}
}
