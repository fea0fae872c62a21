// SPDX-License-Identifier: MIT
/* One exchange with a holder or a primary, on its shard link or within this reactor. */
#include <string.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/base/crc.h"
#include "sds/core/shard/shard_int.h"

#define LATE_NS (250 * MS)
#define LATE_FACTOR 4 /* when all holders are slow, more reads would only add to the load */
#define REFUSAL_NS (2 * SEC)

static bool moves_shard(const struct transfer_order *order)
{
	return order->op == ASH_OP_SHARD_GET || order->op == ASH_OP_SHARD_PUT;
}

static void release(struct shard_transfer *x)
{
	shard_mem_put(&x->order.payload);
	ash_list_remove(&x->link);
	ash_list_push_front(&x->sh->spare_transfers, &x->link);
}

static void end(struct shard_transfer *x, enum transfer_result result)
{
	const struct transfer_order order = x->order;

	preq_cancel(&x->preq);
	x->serial = 0;
	x->over = true;
	if (order.op == ASH_OP_SHARD_PUT) {
		holder_of(x->sh, order.device)->puts[rank_of(order.work)]--;
		tasks_wake_puts(x->sh);
	}
	if (!x->preq.in_transport)
		release(x);
	if (order.handle)
		*order.handle = NULL;
	if (order.done)
		order.done(&order, result);
}

static void fail(struct shard_transfer *x)
{
	if (moves_shard(&x->order))
		holder_suspect(x->sh, x->order.device);
	end(x, TRANSFER_FAILED);
}

/* ------------------------------------------------------------ sending */

/* No message crosses the first MiB of a shard. */
static uint32_t part_bytes(const struct shard_transfer *x)
{
	uint32_t end = x->order.span.end;

	return (x->at < ASH_CHUNK_BYTES ? MIN(end, ASH_CHUNK_BYTES) : end) - x->at;
}

static void fill(struct shard_transfer *x, struct ash_msg *msg)
{
	const struct transfer_order *order = &x->order;
	struct ash_hdr *h = &msg->h;

	h->op = order->op;
	h->status = (uint16_t)(order->key.position | order->work << ASH_SHARD_WORK_SHIFT |
			       order->flags | (x->at >= ASH_CHUNK_BYTES ? ASH_SHARD_TAIL : 0));
	h->gen = order->gen;
	h->node = order->key.layer;
	h->offset = order->key.chunk * ASH_CHUNK_BYTES + x->at % ASH_CHUNK_BYTES;
	h->length = part_bytes(x);
	h->place_version = order->device;
	h->mark = order->key.seal;
	if (!order->payload.base)
		return;
	msg->data = order->payload.base + x->at;
	msg->data_bytes = h->length;
	if (order->op != ASH_OP_SHARD_PUT)
		return;
	h->flags = x->at + h->length < order->span.end ? ASH_F_MORE : 0;
	ash_crc32c_pieces(msg->data, 0, h->length, x->crc);
	msg->crc = x->crc;
	msg->crcs = h->length / ASH_BLOCK_BYTES;
}

static void prepare(struct sds_preq *preq)
{
	fill(preq->owner, &preq->msg);
}

static void send_part(struct shard_transfer *x)
{
	struct sds *s = x->sh->s;
	const struct ash_map_device *device = ash_map_device(s->map, x->order.device);
	struct sds_link *link;

	if (!holder_is_up(s, device) || s->stopping) {
		end(x, TRANSFER_FAILED);
		return;
	}
	x->serial = ++x->sh->serial;
	x->sent_ns = sds_now(s);
	x->resend_ns = 0;
	link = peer_shard_link(s, device->sds, device->reactor);
	if (link) {
		preq_send(link, &x->preq);
	} else {
		struct ash_msg msg = {0};

		fill(x, &msg);
		shard_receive(x->sh, &(struct shard_asker){.transfer = x, .serial = x->serial},
			      &msg);
	}
}

/* ------------------------------------------------------------ answers */

static bool take_payload(struct shard_transfer *x, const struct ash_msg *reply)
{
	const struct transfer_order *order = &x->order;
	uint32_t bytes = part_bytes(x);

	if (!order->to)
		return true;
	if (order->op == ASH_OP_SHARD_CHECK)
		bytes /= sizeof(struct ash_wire_shard);
	if (reply->data_bytes != bytes)
		return false;
	/* A mismatch arose in transit, and says nothing about the shard. */
	if (order->op == ASH_OP_SHARD_GET &&
	    ash_crc32c_check(reply->data, 0, bytes, reply->crc) >= 0)
		return false;
	memcpy(order->to + (x->at - order->span.begin), reply->data, bytes);
	return true;
}

static void note_answer(struct shard_transfer *x)
{
	struct sds_shards *sh = x->sh;

	if (moves_shard(&x->order))
		holder_of(sh, x->order.device)->suspect = false;
	if (x->order.op == ASH_OP_SHARD_GET && x->order.work == ASH_SHARD_CLIENT)
		sh->read_ns = (sh->read_ns * 31 + (sds_now(sh->s) - x->sent_ns)) / 32;
}

static void succeeded(struct shard_transfer *x, const struct ash_msg *reply)
{
	if (!take_payload(x, reply)) {
		fail(x);
		return;
	}
	note_answer(x);
	x->at += part_bytes(x);
	if (x->at < x->order.span.end && x->order.done)
		send_part(x);
	else
		end(x, TRANSFER_OK);
}

static uint64_t busy_pause_ns(const struct shard_transfer *x)
{
	struct sds *s = x->sh->s;
	uint64_t unit_ns = dev_deadline_ns(s) / (work_is_paced(x->order.work) ? 8 : 64);

	return unit_ns + s->port->rand64(s->port) % (2 * unit_ns);
}

void transfer_answered(struct shard_transfer *x, const struct ash_msg *reply)
{
	uint64_t now = sds_now(x->sh->s);
	uint16_t status = reply->h.status;

	x->serial = 0;
	if (status == ASH_ST_OK) {
		succeeded(x, reply);
	} else if (status == ASH_ST_RETRY && (reply->h.flags & ASH_F_THROTTLE)) {
		x->at = x->order.span.begin;
		x->sent_ns = now;
		x->resend_ns = now + busy_pause_ns(x);
	} else if (x->order.op == ASH_OP_SHARD_GET &&
		   (status == ASH_ST_NOT_MAPPED || status == ASH_ST_MEDIUM)) {
		note_answer(x);
		end(x, status != ASH_ST_MEDIUM		     ? TRANSFER_MISSING
		       : reply->h.flags & SHARD_F_DISK_READS ? TRANSFER_DAMAGED
							     : TRANSFER_UNREADABLE);
	} else if (status == ASH_ST_NOSPACE) {
		holder_of(x->sh, x->order.device)->avoid_ns = now + REFUSAL_NS;
		end(x, TRANSFER_FAILED);
	} else if (status == ASH_ST_BEHIND) {
		end(x, TRANSFER_FAILED); /* its map or ours: the layer may be deleted */
	} else {
		fail(x);
	}
}

static void answered(struct sds_preq *preq, struct ash_msg *reply)
{
	struct shard_transfer *x = preq->owner;

	if (reply) {
		transfer_answered(x, reply);
		return;
	}
	/* If it is this SDS that is cut off, the MDM moves its PGs to other primaries. */
	if (x->order.op == ASH_OP_SHARD_GET)
		peer_watch(preq->on->peer);
	fail(x);
}

static void memory_back(struct sds_preq *preq)
{
	struct shard_transfer *x = preq->owner;

	if (x->over)
		release(x);
}

/* ------------------------------------------------------------ life cycle */

static struct shard_transfer *transfer_get(struct sds_shards *sh)
{
	struct ash_list *spare = ash_list_pop(&sh->spare_transfers);
	struct shard_transfer *x;

	if (spare)
		return ash_container_of(spare, struct shard_transfer, link);
	x = ash_xcalloc(1, sizeof(*x));
	x->sh = sh;
	preq_init(sh->s, &x->preq, x);
	x->preq.once = true;
	x->preq.prepare = prepare;
	x->preq.answered = answered;
	x->preq.idle = memory_back;
	return x;
}

void transfer_start(struct sds_shards *sh, const struct transfer_order *order)
{
	struct shard_transfer *x = transfer_get(sh);

	x->order = *order;
	x->at = order->span.begin;
	x->begun_ns = sh->used_ns = sds_now(sh->s);
	x->over = false;
	ash_list_push_back(&sh->transfers, &x->link);
	if (order->handle)
		*order->handle = x;
	if (order->op == ASH_OP_SHARD_PUT)
		holder_of(sh, order->device)->puts[rank_of(order->work)]++;
	send_part(x);
}

void transfer_detach(struct shard_transfer **handle)
{
	struct shard_transfer *x = *handle;

	if (!x)
		return;
	x->order.done = NULL;
	x->order.to = NULL;
	x->order.handle = NULL;
	*handle = NULL;
}

bool transfer_is_late(const struct shard_transfer *x, uint64_t now)
{
	return x->order.op == ASH_OP_SHARD_GET && !work_is_paced(x->order.work) &&
	       now >= x->begun_ns + MAX(LATE_NS, LATE_FACTOR * x->sh->read_ns);
}

/* A busy holder answers paced work within the deadline, and may do so any number of times. */
static bool is_overdue(const struct shard_transfer *x, uint64_t now)
{
	uint64_t since = work_is_paced(x->order.work) || x->over ? x->sent_ns : x->begun_ns;

	return now >= preq_idle_since(&x->preq, since) + dev_deadline_ns(x->sh->s);
}

/* Closing also returns the memory of messages that the peer does not read. */
static void close_if_stuck(struct shard_transfer *x)
{
	struct sds_link *link = x->preq.on;
	bool unheard = x->preq.state != PREQ_IDLE && link->heard_ns < x->sent_ns;

	if (unheard && x->order.op == ASH_OP_SHARD_GET)
		peer_watch(link->peer);
	if (x->preq.in_transport || (unheard && x->preq.state == PREQ_SENT))
		link_close(link);
}

static void look_at(struct shard_transfer *x, uint64_t now)
{
	struct sds *s = x->sh->s;

	if (is_overdue(x, now)) {
		close_if_stuck(x);
		if (!x->over)
			fail(x);
	} else if (x->over) {
		return;
	} else if (s->stopping || (x->resend_ns && !x->order.done) ||
		   !holder_is_up(s, ash_map_device(s->map, x->order.device))) {
		end(x, TRANSFER_FAILED);
	} else if (x->resend_ns && now >= x->resend_ns) {
		send_part(x);
	} else if (transfer_is_late(x, now)) {
		holder_suspect(x->sh, x->order.device);
	}
}

void transfers_tick(struct sds_shards *sh, uint64_t now)
{
	ash_list_each_safe(l, &sh->transfers)
		look_at(ash_container_of(l, struct shard_transfer, link), now);
}

void transfers_free(struct sds_shards *sh)
{
	ash_list_each_safe(running, &sh->transfers)
		release(ash_container_of(running, struct shard_transfer, link));
	ash_list_each_safe(l, &sh->spare_transfers) {
		struct shard_transfer *x = ash_container_of(l, struct shard_transfer, link);

		ash_timer_cancel(sh->s->port->timers, &x->preq.timer);
		free(x);
	}
}
