// SPDX-License-Identifier: MIT
/*
 * FLUSH in rounds: one of the own devices, one of the peers that hold counted copies of what we
 * lead. Operations that come meanwhile share the next round. A copy that is flushed for somebody
 * else's primary waits for its own devices only, never for the network.
 *
 * These are full flushes. While roles are stable, flush_scope.c handles those of clients.
 */
#include <assert.h>
#include <errno.h>
#include <string.h>

#include "sds/core/op/flush_scope.h"

/* Clients hear of a new row sooner. */
#define LED_MS 5000u

/* A device failed and the MDM does not know. */
static bool is_untold(const struct sds *s, const struct sds_dev *dev)
{
	const struct ash_map_device *d = ash_map_device(s->map, dev->id);

	return dev->state == DEV_FAILED && d && d->state == PB__DEVICE_STATE__DEVICE_UP &&
	       d->incarnation == dev->label.incarnation;
}

/* The node is in its pool, or unknown. */
static bool may_have(const struct sds_dev *dev, uint64_t node)
{
	const struct ash_map_volume *vol = ash_map_volume_by_node(dev->s->map, node);

	return !vol || ash_map_spans(dev->s->map, vol->pool, dev->label.pool);
}

/* Nor do clients, then, that other copies of its pool take over, which we do not flush any more. */
static bool any_untold(const struct sds *s, uint64_t node)
{
	ash_list_each(l, &s->devs) {
		const struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);

		if (is_untold(s, dev) && may_have(dev, node))
			return true;
	}
	return false;
}

/* The round has gone on without a disk that has the only copy of something. Other servers do not
 * ask for that one, unless they have got another copy meanwhile. */
static bool lacks_any(const struct sds *s, const struct sds_op *op)
{
	ash_list_each(l, &s->devs) {
		const struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);

		if (dev->unflushed && (op->of_peer ? dev->shared : may_have(dev, op->h.node)))
			return true;
	}
	return false;
}

/*
 * A replica that has left may lose a write that this flush covers. After a crash it would undo the
 * write unless its checksum is durable here (store_evidence.c). A hung disk is left to lacks_any().
 */
static bool lacks_checksums(const struct sds *s, uint64_t node)
{
	ash_list_each(l, &s->devs) {
		const struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);

		if (dev->alone_flushed != dev->alone && dev->state == DEV_OPEN && dev->write_back &&
		    !dev->hangs && may_have(dev, node))
			return true;
	}
	return false;
}

static bool skips_any(const struct sds *s)
{
	ash_list_each(l, &s->devs)
		if (ash_container_of(l, struct sds_dev, link)->unflushed)
			return ASH_RULE(SCOPE_SKIPPED);
	return false;
}

void op_flush_end(struct sds_op *op)
{
	uint16_t status;

	if (op->of_peer) {
		op_finish(op, op->flush.failed ? ASH_ST_MEDIUM : ASH_ST_OK);
		return;
	}
	if (!op->flush.failed && !op->flush.repeated && lacks_checksums(op->s, op->h.node)) {
		op->flush.repeated = true;
		op->flush.left = 1;
		ash_list_push_back(&op->s->flush_next, &op->link);
		return;
	}
	if (op->flush.epoch && !op->flush.failed && !op->flush.skipped)
		flush_scope_full_done(op->s, op->flush.epoch);
	/* Opened anew meanwhile: what the old open wrote may be gone with it. */
	status = op->ses ? fence_open(op) : 0;
	op->flush.failed |= any_untold(op->s, op->h.node) || lacks_checksums(op->s, op->h.node);
	if (!status && !op->flush.failed && op_is_for_discard(&op->h))
		op_list_flushed(op);
	else
		op_finish(op, status ? status : op->flush.failed ? ASH_ST_RETRY : ASH_ST_OK);
}

static void part_over(struct sds_op *op, bool failed)
{
	assert(op->flush.left > 0);
	op->flush.failed |= failed;
	if (--op->flush.left == 0)
		op_flush_end(op);
}

/* ------------------------------------------------------------ own devices */

static void own_over(struct sds *s)
{
	struct ash_list *l;

	while ((l = ash_list_pop(&s->flush_now))) {
		struct sds_op *op = ash_container_of(l, struct sds_op, link);

		op->flush.skipped |= skips_any(s);
		part_over(op, s->flush_failed || lacks_any(s, op));
	}
}

static void device_over(struct sds_dev *dev, bool failed)
{
	struct sds *s = dev->s;

	assert(dev->flushing && s->flush_busy > 0);
	dev->flushing = false;
	s->flush_failed |= failed;
	if (--s->flush_busy == 0)
		own_over(s);
}

static void device_flushed(struct sds_store_op *sop, int status)
{
	struct sds_dev *dev = sop->owner;

	assert(dev->flush_out);
	dev->flush_out = false;
	dev->alone_flushed = dev->alone_flushing;
	if (dev->flushing)
		device_over(dev, status != 0);
	dev_op_ended(dev);
}

static void own_begin(struct sds *s)
{
	struct ash_list *l;

	assert(ash_list_empty(&s->flush_now));
	while ((l = ash_list_pop(&s->flush_next)))
		ash_list_push_back(&s->flush_now, l);
	s->flush_failed = false;
	s->flush_busy = 1; /* until all are submitted */
	ash_list_each(d, &s->devs) {
		struct sds_dev *dev = ash_container_of(d, struct sds_dev, link);

		/* A flush must not succeed by forgetting it. */
		s->flush_failed |= dev->write_back && is_untold(s, dev);
		if (dev->flush_out)
			dev_look_at_copies(dev);
		dev->unflushed = dev->state == DEV_OPEN && dev->flush_out && dev->current;
		if (dev->state != DEV_OPEN || !dev->write_back || dev->flush_out)
			continue; /* out: see own_tick() */
		dev->alone_flushing = dev->alone;
		dev->flush = (struct sds_store_op){.kind = SDS_STORE_FLUSH,
						   .building = dev->alone != dev->alone_flushed,
						   .buf_index = -1,
						   .done = device_flushed,
						   .owner = dev};
		dev->flushing = dev->flush_out = true;
		dev->ops++;
		s->flush_busy++;
		sds_store_submit(dev->store, &dev->flush);
	}
	if (--s->flush_busy == 0)
		own_over(s);
}

/* ------------------------------------------------------------ peers */

/* A device that was opened again since our map may have its cache switched on. */
bool flush_is_volatile(const struct sds *s, uint64_t device, uint64_t incarnation)
{
	const struct ash_map_device *d = ash_map_device(s->map, device);

	return !d || d->write_back || d->incarnation < incarnation;
}

/* Who flushes a volume knows of it, and so do we by then (fence_open()). Copies in a pool that has
 * none are not taken out of it when their server is cut off: a flush would wait for them. */
static bool may_hold_data(const struct sds *s, const struct sds_pg *pg)
{
	const struct ash_map_pool *pool = ash_map_pool(s->map, pg->pool->id);

	return !pool || pool->had_volume;
}

/*
 * We lead it, as far as the client may know. One that was handed over a moment ago may come back
 * before we answer: then the client never hears that another led it, and asks only us.
 */
static bool leads(const struct sds_pg *pg, uint64_t now)
{
	return pg->role == ROLE_PRIMARY ||
	       (pg->role == ROLE_SECONDARY && pg->led_ns && now < pg->led_ns + LED_MS * MS);
}

/* The peer holds counted copies of PGs that we lead. */
static bool peer_needed(const struct sds *s, const struct sds_peer *peer, uint64_t now)
{
	ash_list_each(l, &s->local_pgs) {
		const struct sds_pg *pg = ash_container_of(l, struct sds_pg, local);

		for (unsigned i = 0; leads(pg, now) && i < pg->row.replicas; i++)
			if (i != pg->me && peer_holds(peer, &pg->row.replica[i]) &&
			    pg_needs(pg, i) &&
			    flush_is_volatile(s, pg->row.replica[i].device,
					      pg->row.replica[i].incarnation) &&
			    may_hold_data(s, pg))
				return true;
	}
	return false;
}

static void peers_over(struct sds *s)
{
	struct ash_list *l;

	while ((l = ash_list_pop(&s->pflush_now)))
		part_over(ash_container_of(l, struct sds_op, begun), s->pflush_failed);
}

/*
 * Its caches may hold something that a flush of ours has to answer for: changes that we sent, or,
 * since a row has changed, what an earlier primary had sent or written there. All its devices are
 * flushed at a time, so one answer is good for every group.
 */
static bool peer_unflushed(const struct sds_peer *peer)
{
	return peer->unflushed || peer->rows_flushed != peer->s->rows_seen;
}

/* @flushed: it said so. */
static void peer_over(struct sds_peer *peer, bool flushed, bool failed)
{
	struct sds *s = peer->s;

	assert(peer->flushing && s->pflush_busy > 0);
	if (flushed)
		peer->rows_flushed = peer->rows_flushing;
	else
		peer->unflushed = true;
	peer->flushing = false;
	s->flushes_said -= peer->flush_said_ns != 0;
	peer->flush_said_ns = 0;
	s->pflush_failed |= failed;
	if (--s->pflush_busy == 0)
		peers_over(s);
}

static void flush_prepare(struct sds_preq *preq)
{
	preq->msg.h.op = ASH_OP_REPL_FLUSH;
}

static void flush_answered(struct sds_preq *preq, struct ash_msg *m)
{
	struct sds_peer *peer = preq->owner;
	struct sds *s = peer->s;

	/* It may have been started anew, without what its caches held. Then it has newer rows,
	 * which tell the client what is lost: without them we cannot say that all is safe. */
	if (m->h.status == ASH_ST_OK && m->h.place_version > ash_map_place_version(s->map)) {
		mdm_want_map(s);
		peer->flush_version = m->h.place_version;
		peer->flush_said_ns = sds_now(s);
		s->flushes_said++;
	} else if (m->h.status == ASH_ST_RETRY || m->h.status == ASH_ST_BEHIND) {
		preq_send_later(&peer->data, preq, RETRY_MS * MS);
	} else {
		peer_over(peer, m->h.status == ASH_ST_OK, m->h.status != ASH_ST_OK);
	}
}

/* The rows come with a map or, while no MDM leads, with the next lease. */
static void look_at_said(struct sds *s)
{
	for (struct sds_peer *p = s->peers; s->flushes_said && p; p = p->next)
		if (p->flush_said_ns && (p->flush_version <= ash_map_place_version(s->map) ||
					 lease_confirms(&p->lease, p->flush_said_ns)))
			peer_over(p, true, false);
}

void flush_init_peer(struct sds_peer *peer)
{
	preq_init(peer->s, &peer->flush, peer);
	peer->flush.prepare = flush_prepare;
	peer->flush.answered = flush_answered;
}

static void peers_begin(struct sds *s)
{
	uint64_t now = sds_now(s);
	struct ash_list *l;

	assert(ash_list_empty(&s->pflush_now));
	while ((l = ash_list_pop(&s->pflush_next)))
		ash_list_push_back(&s->pflush_now, l);
	s->pflush_failed = s->reactors_unsure;
	s->pflush_busy = 1;
	for (struct sds_peer *p = s->peers; p && ASH_RULE(FLUSH_PEERS); p = p->next) {
		if (!peer_unflushed(p) || !peer_needed(s, p, now))
			continue;
		assert(!p->flushing);
		p->flushing = true;
		p->unflushed = false;
		p->rows_flushing = s->rows_seen;
		p->flush_ns = now;
		s->pflush_busy++;
		preq_send(&p->data, &p->flush);
	}
	if (--s->pflush_busy == 0)
		peers_over(s);
}

void flush_turn(struct sds *s)
{
	flush_scope_turn(s);
	look_at_said(s);
	if (!s->flush_busy && !ash_list_empty(&s->flush_next))
		own_begin(s);
	if (!s->pflush_busy && !ash_list_empty(&s->pflush_next))
		peers_begin(s);
	if (!s->flush_busy && !ash_list_empty(&s->flush_next)) /* those that are repeated */
		own_begin(s);
}

/* A disk that does not answer holds up the round until it has no copy that counts beside another
 * one, or will. Clients whose data may be on it alone are told to ask again; all others go on. */
static void own_tick(struct sds *s)
{
	ash_list_each(l, &s->devs) {
		struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);

		if (!dev->flushing || !dev->hangs || dev->shared || dev->built)
			continue;
		dev->unflushed = dev->current;
		device_over(dev, false);
	}
}

void flush_report_overdue(const struct sds_peer *peer, uint64_t since, uint64_t now)
{
	/* Twice: one disk that hangs is for its own server to take out, for all others there are
	 * good. */
	if (now > since + 2 * dev_deadline_ns(peer->s))
		pg_accuse(peer->s, peer->sds, 0, "flush timed out");
}

void flush_tick(struct sds *s, uint64_t now)
{
	flush_scope_tick(s, now);
	own_tick(s);
	for (struct sds_peer *p = s->peers; p; p = p->next) {
		if (!p->flushing)
			continue;
		/* A lease that is asked at once tells what it had to say. */
		if (p->flush_said_ns && p->ask.state == PREQ_IDLE &&
		    p->asked_ns <= p->flush_said_ns)
			p->asked_ns = 0;
		if (!peer_needed(s, p, now)) {
			/* Its copies do not count any more. */
			preq_cancel(&p->flush);
			peer_over(p, false, false);
		} else if (!p->flush_said_ns) {
			flush_report_overdue(p, preq_idle_since(&p->flush, p->flush_ns), now);
		}
	}
}

/* ------------------------------------------------------------ requests */

void op_flush(struct sds_op *op)
{
	struct sds *s = op->s;
	uint16_t status = fence_open(op);

	/* A group that was handed to us: its other copies are flushed only if we know of it. */
	if (!status && op->h.gen > ash_map_place_version(s->map)) {
		mdm_want_map(s);
		status = ASH_ST_BEHIND;
	}
	if (status) {
		op_finish(op, status);
		return;
	}
	if (!flush_scope_begin(op))
		op_flush_all(op);
}

void op_flush_all(struct sds_op *op)
{
	struct sds *s = op->s;

	assert(ash_list_empty(&op->link) && ash_list_empty(&op->begun));
	op->stage = OP_BEGUN;
	op->flush = (struct sds_op_flush){.left = 2, .epoch = flush_scope_full_begins(s)};
	ash_list_push_back(&s->flush_next, &op->link);
	ash_list_push_back(&s->pflush_next, &op->begun);
}

void op_repl_flush(struct sds_op *op)
{
	if (op->h.path < op->ses->sender->path) {
		op_finish(op, ASH_ST_STALE);
		return;
	}
	if (op->h.op == ASH_OP_REPL_FLUSH && op->h.status == ASH_FLUSH_DEVICE) {
		flush_scope_serve(op);
		return;
	}
	op->stage = OP_BEGUN;
	op->flush.left = 1;
	ash_list_push_back(&op->s->flush_next, &op->link);
}
