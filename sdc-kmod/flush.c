// SPDX-License-Identifier: GPL-2.0-only
/*
 * FLUSH in rounds, one at a time; flushes submitted meanwhile share the next one. A round asks the
 * primaries of the volume's PGs that have a replica on a write-back device: all of them, or with an
 * exclusive mapping only those of the changed PGs. The rules for that choice, for completion and
 * for the FUA shortcut are in common/shared/client/flush_round.h.
 *
 * The block layer does not say whose flush it sends, nor which requests belong to one write. So
 * after a loss of caches every flush fails until all users have closed the device.
 */
#include "kmod_int.h"

#include <linux/bitmap.h>
#include <linux/mm.h>
#include <linux/slab.h>

int ask_flush_init(struct ask_dev *dev)
{
	size_t bytes = BITS_TO_LONGS(ASK_PGS_MAX) * sizeof(long); /* a split cannot fail */
	struct ask_flush *f = &dev->flush;

	INIT_LIST_HEAD(&f->next);
	INIT_LIST_HEAD(&f->now);
	INIT_LIST_HEAD(&f->slots);
	INIT_LIST_HEAD(&f->due);
	mutex_init(&f->lock);
	f->moved = READ_ONCE(dev->pool->moved) - 1; /* nobody has looked yet */
	f->colds = READ_ONCE(dev->pool->colds);
	f->dirty = kvzalloc(bytes, GFP_KERNEL);
	f->flushing = kvzalloc(bytes, GFP_KERNEL);
	f->ours = kvzalloc(bytes, GFP_KERNEL);
	if (!f->dirty || !f->flushing || !f->ours) {
		ask_flush_exit(dev);
		return -ENOMEM;
	}
	ask_flush_set(dev, &dev->told);
	return 0;
}

void ask_flush_exit(struct ask_dev *dev)
{
	struct ask_flush_slot *slot, *next;

	list_for_each_entry_safe(slot, next, &dev->flush.slots, link)
		kfree(slot);
	kvfree(dev->flush.dirty);
	kvfree(dev->flush.flushing);
	kvfree(dev->flush.ours);
}

void ask_flush_set(struct ask_dev *dev, const struct ash_ctl_volume *v)
{
	struct ask_flush *f = &dev->flush;
	u64 at;

	if (!f->needed && v->flags & ASH_CTL_VOL_NEEDS_FLUSH) {
		f->needed = true;
		f->served = false; /* look again */
	}
	/* All but small volumes have something in every group: then there is no more to find. */
	for (; f->ours_count < dev->pool->pg_count; f->chunks++) {
		at = f->chunks * ASH_CHUNK_BYTES;
		if (at >= v->size)
			return;
		if (__test_and_set_bit(ask_group(dev, at), f->ours))
			continue;
		f->ours_count++;
		f->served = false;
	}
}

/* ------------------------------------------------------------ exclusive mappings */

static void reach_all(struct ask_flush *f)
{
	ash_flush_reach_reset(&f->reach);
	WRITE_ONCE(f->shortcut, false);
}

void ask_flush_set_exclusive(struct ask_dev *dev, u64 mapping_version)
{
	struct ask_flush *f = &dev->flush;

	mutex_lock(&dev->home->worker->lock);
	if (f->exclusive != mapping_version)
		reach_all(f);
	f->exclusive = mapping_version;
	mutex_unlock(&dev->home->worker->lock);
}

void ask_flush_before(struct ask_dev *dev, struct ask_req *req)
{
	struct ask_flush *f = &dev->flush;
	u8 before = READ_ONCE(f->commits), now = ash_commits_after_change(before);

	if (now == before)
		return; /* a stream of writes leaves the cache line shared */
	WRITE_ONCE(f->commits, now);
	if (req->op == ASH_OP_WRITE && ash_commits_predict_flush(now) && READ_ONCE(f->shortcut))
		req->fua = true;
}

/* ------------------------------------------------------------ what may be lost */

/* Have groups that we have written to lost their caches since we last looked? */
static void look_for_loss(struct ask_dev *dev)
{
	struct ask_flush *f = &dev->flush;
	/* The count first: what is raised after it is found the next time. */
	u32 colds = READ_ONCE(dev->pool->colds), pg;
	struct ask_route r;

	if (colds == f->colds)
		return;
	for (pg = 0; pg < dev->pool->pg_count; pg++) {
		if (!test_bit(pg, f->dirty) && !test_bit(pg, f->flushing))
			continue;
		ask_route_get(dev->pool, pg, &r);
		f->lost |= r.cold_seq > f->colds && r.cold_seq <= colds;
	}
	WRITE_ONCE(f->colds, colds);
}

void ask_flush_wrote(struct ask_dev *dev, struct ask_req *req)
{
	struct ask_flush *f = &dev->flush;
	u32 pg = ask_group(dev, req->offset);
	struct ask_route r;

	if (req->fua && req->op == ASH_OP_WRITE)
		return; /* durable already; the protocol promises that for no other change */
	/* No lock if nothing changes: the round that clears the bit starts after this reply. */
	ask_route_get(dev->pool, pg, &r);
	if (likely(test_bit(pg, f->dirty) && req->gen >= max(r.cold_at, dev->cold_at)))
		return;
	mutex_lock(&f->lock);
	look_for_loss(dev); /* which is about writes before this one */
	set_bit(pg, f->dirty);
	ask_route_get(dev->pool, pg, &r);
	/* The news of the loss came before the reply. */
	f->lost |= req->gen < max(r.cold_at, dev->cold_at);
	mutex_unlock(&f->lock);
}

void ask_flush_write_failed(struct ask_dev *dev, struct ask_req *req)
{
	struct ask_flush *f = &dev->flush;

	mutex_lock(&f->lock);
	look_for_loss(dev);
	set_bit(ask_group(dev, req->offset), f->dirty);
	mutex_unlock(&f->lock);
}

static int take_loss(struct ask_dev *dev)
{
	struct ask_flush *f = &dev->flush;

	look_for_loss(dev);
	if (f->lost && !READ_ONCE(f->failing)) {
		WRITE_ONCE(f->failing, true);
		pr_err("%s: event=unflushed_lost volume=%s note=\"servers lost their caches; what was written since the last flush may be gone; flushes fail until the last close\"\n",
		       dev->disk->disk_name, dev->name);
	}
	f->lost = false;
	return READ_ONCE(f->failing) ? -EIO : 0;
}

void ask_flush_last_close(struct ask_dev *dev)
{
	WRITE_ONCE(dev->flush.failing, false);
}

/* ------------------------------------------------------------ other PGs */

void ask_flush_settle(struct ask_dev *dev)
{
	look_for_loss(dev);
}

/* Chunks keep their hash, so PGs that agree in the low bits have the same chunks. */
static void regroup_bits(unsigned long *bits, u32 from, u32 to)
{
	for (u32 pg = min(from, to); pg < max(from, to); pg++) {
		if (pg < to && test_bit(pg & (from - 1), bits))
			set_bit(pg, bits);
		if (pg >= to && test_bit(pg, bits)) {
			set_bit(pg & (to - 1), bits);
			clear_bit(pg, bits);
		}
	}
}

/* The rows have no common history, so any loss that is newer than the last commit counts. */
static void look_for_loss_elsewhere(struct ask_dev *dev)
{
	struct ask_flush *f = &dev->flush;
	struct ask_route r;

	for (u32 pg = 0; pg < dev->pool->pg_count; pg++) {
		if (!test_bit(pg, f->dirty) && !test_bit(pg, f->flushing))
			continue;
		ask_route_get(dev->pool, pg, &r);
		f->lost |= max(r.cold_at, dev->cold_at) > ask_map_version();
	}
	f->colds = dev->pool->colds;
}

void ask_flush_regroup(struct ask_dev *dev, u32 old_count, bool moved)
{
	struct ask_flush *f = &dev->flush;
	struct ask_flush_slot *slot;

	regroup_bits(f->dirty, old_count, dev->pool->pg_count);
	regroup_bits(f->flushing, old_count, dev->pool->pg_count);
	bitmap_zero(f->ours, ASK_PGS_MAX);
	f->ours_count = 0;
	f->chunks = 0;
	ask_flush_set(dev, &dev->told);
	/* A small volume has no chunk in some parts of a split PG, and nothing to lose there. */
	bitmap_and(f->dirty, f->dirty, f->ours, dev->pool->pg_count);
	bitmap_and(f->flushing, f->flushing, f->ours, dev->pool->pg_count);
	f->served = false;
	reach_all(f);
	f->reach.whole = true; /* the round in flight, too */
	if (!moved)
		return;
	look_for_loss_elsewhere(dev);
	f->moved = dev->pool->moved;
	list_for_each_entry(slot, &f->slots, link)
		slot->target.took_over = true;
}

/* ------------------------------------------------------------ rounds */

static struct ask_flush_slot *slot_of(struct ask_dev *dev, const struct ask_route *r)
{
	struct ask_conn *c = ask_conn_of(dev->home->worker, dev->pool->servers, r);
	struct ask_flow *flow = c ? ask_flow_of(dev->home, c) : NULL;
	struct ask_flush_slot *slot;

	if (!flow)
		return NULL;
	if (flow->flush)
		return flow->flush;
	slot = kzalloc(sizeof(*slot), ASK_GFP);
	if (!slot)
		return NULL;
	slot->conn = c;
	ask_req_init(&slot->req);
	slot->req.lane = dev->home;
	slot->req.op = ASH_OP_FLUSH;
	list_add_tail(&slot->link, &dev->flush.slots);
	flow->flush = slot;
	return slot;
}

static void cancel(struct ask_flush_slot *slot)
{
	struct ask_req *req = &slot->req;

	slot->target.state = ASH_FLUSH_UNSENT;
	if (req->state == ASK_WAITING || req->state == ASK_SENT) {
		ask_flow_recall(req);
	} else if (req->state == ASK_LATER) {
		list_del_init(&req->link);
		req->state = ASK_FREE;
	}
}

void ask_flush_retry(struct ask_req *req)
{
	struct ask_flush_slot *slot = container_of(req, struct ask_flush_slot, req);

	if (slot->target.state == ASH_FLUSH_IN_FLIGHT) {
		req->gen = slot->target.gen;
		ask_flow_enqueue(slot->conn, req);
		return;
	}
	req->state = ASK_FREE; /* cancelled; the next round may be waiting for the slot */
	ask_flush_schedule(req->lane->dev);
}

static void end_all(struct list_head *list, int status)
{
	struct ask_req *req, *next;

	list_for_each_entry_safe(req, next, list, link) {
		list_del_init(&req->link);
		ask_req_end(req, status);
	}
}

static void round_end(struct ask_dev *dev, int status)
{
	struct ask_flush *f = &dev->flush;
	struct ask_flush_slot *slot;
	int loss;

	list_for_each_entry(slot, &f->slots, link)
		cancel(slot);
	mutex_lock(&f->lock);
	loss = status ? 0 : take_loss(dev);
	/* What was not made durable must not be forgotten. */
	if (status || loss)
		bitmap_or(f->dirty, f->dirty, f->flushing, dev->pool->pg_count);
	bitmap_zero(f->flushing, dev->pool->pg_count);
	mutex_unlock(&f->lock);
	if (status || loss) {
		reach_all(f);
	} else {
		ash_flush_reach_succeeded(&f->reach);
		WRITE_ONCE(f->shortcut, f->needed && f->exclusive && f->reach.covered);
	}
	end_all(&f->now, status ? status : loss);
	/* Those that came while it was found out have not heard of it either. */
	if (loss)
		end_all(&f->next, loss);
	ask_flush_schedule(dev);
}

/* May a copy of the group lie in a volatile cache? */
static bool may_owe(const struct ask_dev *dev, const struct ask_route *r)
{
	return r->flags & ASH_CTL_ROW_WRITE_BACK || (!r->sds && dev->flush.needed);
}

/* Marks who is needed. Between whole rounds that seldom changes, so mostly it is known. */
static void mark_needed(struct ask_dev *dev)
{
	struct ask_flush *f = &dev->flush;
	u32 moved = READ_ONCE(dev->pool->moved), seen = f->moved, pg;
	const unsigned long *pgs = f->reach.whole ? f->ours : f->flushing;
	struct ask_flush_slot *slot;
	struct ask_route r;

	if (moved == f->moved && f->served)
		return;
	f->moved = moved;
	f->served = true;
	list_for_each_entry(slot, &f->slots, link)
		slot->target.needed = false;
	for_each_set_bit(pg, pgs, dev->pool->pg_count) {
		ask_route_get(dev->pool, pg, &r);
		if (!r.gen)
			continue; /* nothing can have been written */
		if (!may_owe(dev, &r))
			continue;
		slot = r.sds ? slot_of(dev, &r) : NULL;
		if (slot)
			ash_flush_need(&slot->target, r.gen, (s32)(r.lead_seq - seen) > 0);
		else
			f->served = false;
	}
}

static void ask(struct ask_flush_slot *slot)
{
	struct ask_req *req = &slot->req;

	if (req->state != ASK_FREE)
		return; /* the transport still holds a cancelled one */
	ash_flush_sent(&slot->target);
	req->lane->count.flush_requests++;
	req->tries = 0;
	req->begun_at = jiffies;
	ask_flush_retry(req);
}

/* Return: the round is complete. */
static bool round_advance(struct ask_dev *dev)
{
	struct ask_flush *f = &dev->flush;
	/* First the version, then its rows: rows may be newer than it, never older. */
	u64 version = ask_map_version();
	struct ask_flush_slot *slot;
	bool complete;

	mark_needed(dev);
	complete = f->served;
	list_for_each_entry(slot, &f->slots, link) {
		enum ash_flush_step step = ash_flush_next(&slot->target, version);

		if (step == ASH_FLUSH_CANCEL)
			cancel(slot);
		else if (step == ASH_FLUSH_SEND)
			ask(slot);
		if (step == ASH_FLUSH_SEND || step == ASH_FLUSH_WAIT)
			complete = false;
	}
	if (version >= f->need_version)
		return complete;
	ask_event(ASH_CTL_EV_WANT_MAP);
	return false;
}

static void round_begin(struct ask_dev *dev)
{
	struct ask_flush *f = &dev->flush;
	bool was_whole = f->reach.whole;

	list_splice_tail_init(&f->next, &f->now);
	ash_flush_reach_begin(&f->reach, !f->exclusive);
	if (!was_whole || !f->reach.whole)
		f->served = false; /* other PGs than last time */
	mutex_lock(&f->lock);
	bitmap_or(f->flushing, f->flushing, f->dirty, dev->pool->pg_count);
	bitmap_zero(f->dirty, dev->pool->pg_count);
	mutex_unlock(&f->lock);
	smp_mb(); /* ask_flush_wrote() sees the cleared bits before any FLUSH is sent */
	f->need_version = 0;
	f->error = 0;
}

void ask_flush_eval(struct ask_dev *dev)
{
	struct ask_flush *f = &dev->flush;

	if (list_empty(&f->now)) {
		if (list_empty(&f->next))
			return;
		round_begin(dev);
	}
	if (READ_ONCE(dev->dead))
		f->error = -EIO;
	if (f->error || round_advance(dev))
		round_end(dev, f->error);
}

void ask_flush_schedule(struct ask_dev *dev)
{
	if (list_empty(&dev->flush.due))
		list_add_tail(&dev->flush.due, &dev->home->worker->flushes);
}

void ask_flush_submit(struct ask_dev *dev, struct ask_req *req)
{
	WRITE_ONCE(dev->flush.commits, ash_commits_after_flush(READ_ONCE(dev->flush.commits)));
	req->state = ASK_HELD;
	list_add_tail(&req->link, &dev->flush.next);
	ask_flush_schedule(dev);
}

void ask_flush_reply(struct ask_req *req, int status, u64 place_version)
{
	struct ask_flush_slot *slot = container_of(req, struct ask_flush_slot, req);
	struct ask_flush *f = &req->lane->dev->flush;

	req->state = ASK_FREE;
	f->replied_at = jiffies;
	if (status)
		f->error = status;
	ash_flush_replied(&slot->target, place_version);
	f->need_version = max(f->need_version, place_version);
	ask_flush_schedule(req->lane->dev);
}
