// SPDX-License-Identifier: MIT
/*
 * A primary's requests. Each is a task whose advance function derives the next steps from what is
 * known; transfers only record their results and wake it.
 */
#include <assert.h>
#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/clean.h"
#include "sds/core/shard/shard_int.h"

/* To one device. More would only queue there, and be sent again whenever it answers as busy. */
#define PACED_PUTS_MAX 2u

/* ------------------------------------------------------------ tasks */

void task_wake(struct shard_task *t)
{
	if (ash_list_empty(&t->ready))
		ash_list_push_back(&t->sh->ready, &t->ready);
	shards_wake(t->sh);
}

static void memory_freed(struct shard_waiter *waiter)
{
	task_wake(ash_container_of(waiter, struct shard_task, waiter));
}

bool task_memory(struct shard_task *t, struct shard_mem *mem, enum shard_purpose purpose,
		 size_t bytes)
{
	const struct shard_request *request = t->request;
	struct sds_shards *sh = t->sh;

	if (!shard_mem_get(mem, &sh->budget[rank_of(request->work)][purpose], bytes, &t->waiter) &&
	    (request->work != ASH_SHARD_CLIENT ||
	     !shard_mem_get_reserved(mem, &sh->task_reserves, request->layer, bytes)))
		return false;
	shard_waiter_leave(&t->waiter);
	t->progress_ns = sh->s->port->turn_ns;
	return true;
}

static struct shard_task *task_new(struct sds *s, struct shard_request *request,
				   const struct sds_stub *stub)
{
	struct sds_shards *sh = shards_of(s);
	struct ash_list *spare = ash_list_pop(&sh->spare_tasks);
	struct shard_task *t = spare ? ash_container_of(spare, struct shard_task, link)
				     : ash_xcalloc(1, sizeof(*t));

	assert(!request->task);
	*t = (struct shard_task){.sh = sh,
				 .request = request,
				 .status = shard_stub_usable(stub) ? -EINPROGRESS : -ENODATA,
				 .stub = *stub,
				 .begun_ns = sds_now(s),
				 .waiter.wake = memory_freed};
	ash_list_init(&t->ready);
	ash_list_push_back(&sh->tasks, &t->link);
	request->task = t;
	return t;
}

static void task_release(struct shard_task *t)
{
	shard_waiter_leave(&t->waiter);
	for (unsigned i = 0; i < SDS_STUB_SHARDS; i++)
		transfer_detach(&t->direct[i]);
	gather_end(t);
	shard_mem_put(&t->stream);
	ash_list_remove(&t->ready);
	ash_list_remove(&t->link);
	ash_list_push_front(&t->sh->spare_tasks, &t->link);
}

static void task_advance(struct shard_task *t)
{
	if (t->status == -EINPROGRESS)
		t->status = t->advance(t);
}

static void task_start(struct shard_task *t, int (*advance)(struct shard_task *t))
{
	t->advance = advance;
	task_advance(t);
	if (t->status != -EINPROGRESS)
		task_wake(t);
}

static int advance_read(struct shard_task *t);

static void task_finish(struct shard_task *t)
{
	struct shard_request *request = t->request;
	struct sds *s = t->sh->s;
	int status = t->status;

	assert(request->task == t);
	ASH_ASSERT_SLOW(status != -ENODATA || t->advance != advance_read || !t->damaged ||
			t->stripes.begun);
	request->destroyed = t->destroyed;
	request->failed = t->failed;
	request->useless = shard_all(&t->stub) & ~t->stripes.alive;
	request->may_return =
		(t->stripes.erring & request->useless) && count_of(t->stripes.missing) <= t->stub.m;
	memcpy(request->unreadable, t->blocks, sizeof(t->blocks));
	if (t->damaged && s->shard_events)
		s->shard_events->damaged(s, request->layer, request->chunk, t->stub.seal,
					 t->damaged);
	shard_cancel(request);
	request->done(request, status);
}

void shard_cancel(struct shard_request *request)
{
	if (request->task)
		task_release(request->task);
	request->task = NULL;
}

bool tasks_run(struct sds_shards *sh)
{
	struct ash_list batch, *l;
	bool ended = false;

	/* Callers may start requests that end at once: those wait for the next round. */
	ash_list_init(&batch);
	while ((l = ash_list_pop(&sh->ready)))
		ash_list_push_back(&batch, l);
	while ((l = ash_list_pop(&batch))) {
		struct shard_task *t = ash_container_of(l, struct shard_task, ready);

		task_advance(t);
		if (t->status == -EINPROGRESS)
			continue;
		task_finish(t);
		ended = true;
	}
	return ended;
}

static void note_progress(struct shard_task *t, struct shard_transfer *const *transfers)
{
	each_position(i, transfers_running(transfers))
		t->progress_ns = MAX(t->progress_ns, transfers[i]->preq.progress_ns);
}

void tasks_tick(struct sds_shards *sh, uint64_t now)
{
	ash_list_each(l, &sh->tasks) {
		struct shard_task *t = ash_container_of(l, struct shard_task, link);
		bool expired;

		note_progress(t, t->direct);
		note_progress(t, t->gather.transfer);
		expired = !work_is_paced(t->request->work) &&
			  now >= MAX(t->begun_ns, t->progress_ns) + 2 * dev_deadline_ns(sh->s);
		if (t->status == -EINPROGRESS && (expired || sh->s->stopping)) {
			t->failed |= t->missing;
			t->status = -EAGAIN;
		}
		task_wake(t);
	}
}

void tasks_free(struct sds_shards *sh)
{
	ash_list_each_safe(running, &sh->tasks)
		task_release(ash_container_of(running, struct shard_task, link));
	ash_list_each_safe(l, &sh->spare_tasks)
		free(ash_container_of(l, struct shard_task, link));
}

/* ------------------------------------------------------------ their transfers */

uint64_t task_device(struct shard_task *t, unsigned position)
{
	const struct sds *s = t->sh->s;
	const struct ash_map_device *device =
		ash_map_device_by_number(s->map, t->stub.device[position]);

	if (holder_is_up(s, device))
		return device->id;
	/* A row may be ahead of the map, and so may the stubs that came with it. */
	if (device || sds_place_version(s) > ash_map_version(s->map))
		t->failed |= 1u << position;
	else
		t->destroyed |= 1u << position;
	return 0;
}

void task_note(struct shard_task *t, unsigned position, enum transfer_result result)
{
	if (result == TRANSFER_FAILED)
		t->failed |= 1u << position;
	if (result == TRANSFER_MISSING || result == TRANSFER_DAMAGED ||
	    result == TRANSFER_UNREADABLE)
		t->damaged |= 1u << position;
	t->destroyed |= t->damaged;
	task_wake(t);
}

static void direct_done(const struct transfer_order *order, enum transfer_result result)
{
	struct shard_task *t = order->owner;

	if (result == TRANSFER_OK)
		t->missing &= ~(1u << order->key.position);
	task_note(t, order->key.position, result);
}

struct transfer_order task_order(struct shard_task *t, uint8_t op, unsigned position,
				 uint64_t device)
{
	const struct shard_request *request = t->request;

	return (struct transfer_order){
		.op = op,
		.work = request->work,
		.key = {request->layer, request->chunk, t->stub.seal, (uint8_t)position},
		.device = device,
		.gen = t->gen,
		.span = {0, shard_bytes(&t->stub)},
		.handle = &t->direct[position],
		.done = direct_done,
		.owner = t};
}

unsigned transfers_running(struct shard_transfer *const *transfers)
{
	unsigned running = 0;

	for (unsigned i = 0; i < SDS_STUB_SHARDS; i++)
		running |= transfers[i] ? 1u << i : 0;
	return running;
}

unsigned transfers_on_time(struct shard_transfer *const *transfers, uint64_t now)
{
	unsigned on_time = 0;

	each_position(i, transfers_running(transfers))
		on_time |= transfer_is_late(transfers[i], now) ? 0 : 1u << i;
	return on_time;
}

/* ------------------------------------------------------------ reads */

/* The part of a read's span that lies in a shard, as offsets in that shard. */
static struct shard_span piece_of(const struct shard_task *t, unsigned position)
{
	uint32_t begin = shard_offset(&t->stub, position), end = begin + shard_bytes(&t->stub);

	return (struct shard_span){MAX(t->span.begin, begin) - begin,
				   MIN(t->span.end, end) - begin};
}

static uint8_t *piece_in_stream(const struct shard_task *t, unsigned position)
{
	return t->stream.base +
	       (shard_offset(&t->stub, position) + piece_of(t, position).begin - t->span.begin);
}

/* With k = 1: a local copy, else the first of those that respond. */
static unsigned best_copy(struct shard_task *t)
{
	const struct sds *s = t->sh->s;
	unsigned best = 0, best_rank = 0;

	each_position(i, shard_all(&t->stub)) {
		const struct ash_map_device *d =
			ash_map_device_by_number(s->map, t->stub.device[i]);
		unsigned rank;

		if (!holder_is_up(s, d))
			continue;
		rank = holder_of(t->sh, d->id)->suspect ? 1
		       : d->sidelined			? 2
							: 3 + (d->sds == s->self);
		if (rank > best_rank) {
			best = i;
			best_rank = rank;
		}
	}
	return best;
}

static unsigned pieces_of(struct shard_task *t)
{
	uint32_t bytes = shard_bytes(&t->stub);

	if (t->stub.k == 1)
		return 1u << t->copy;
	return (2u << (t->span.end - 1) / bytes) - (1u << t->span.begin / bytes);
}

static void request_pieces(struct shard_task *t)
{
	each_position(i, t->missing) {
		uint64_t device = task_device(t, i);
		struct transfer_order order = task_order(t, ASH_OP_SHARD_GET, i, device);

		order.span = piece_of(t, i);
		order.to = piece_in_stream(t, i);
		if (device && !holder_is_shunned(t->sh, device))
			transfer_start(t->sh, &order);
	}
}

/* The code works byte by byte, so the same range of k other shards yields a piece. */
static void gather_missing_pieces(struct shard_task *t)
{
	struct shard_span window = {UINT32_MAX, 0};

	each_position(i, t->missing) {
		window.begin = MIN(window.begin, piece_of(t, i).begin);
		window.end = MAX(window.end, piece_of(t, i).end);
	}
	t->sh->degraded_reads += t->request->work == ASH_SHARD_CLIENT;
	gather_begin(t, window, false);
}

static void decode_missing_pieces(struct shard_task *t)
{
	const struct shard_gather *g = &t->gather;
	uint32_t bytes = g->window.end - g->window.begin;

	shard_recover(&t->stub, g->area, g->have, bytes);
	each_position(i, t->missing) {
		struct shard_span piece = piece_of(t, i);

		memcpy(piece_in_stream(t, i), gather_place(t, i) + (piece.begin - g->window.begin),
		       piece.end - piece.begin);
	}
	t->missing = 0;
}

/* Return: 0 when the stream is complete. */
static int complete_stream(struct shard_task *t)
{
	int err;

	if (!t->missing)
		return 0;
	if (!t->gather.begun) {
		if (transfers_on_time(t->direct, sds_now(t->sh->s)))
			return -EINPROGRESS;
		gather_missing_pieces(t);
	}
	err = gather_advance(t);
	if (!err)
		decode_missing_pieces(t);
	return err;
}

/* A frame is wrong, and only the holders can tell which shard is at fault. */
static int distrust_stream(struct shard_task *t)
{
	for (unsigned i = 0; i < SDS_STUB_SHARDS; i++)
		transfer_detach(&t->direct[i]);
	t->missing = pieces_of(t);
	task_wake(t);
	if (t->gather.verify)
		return gather_reject(t);
	gather_begin(t, (struct shard_span){0, shard_bytes(&t->stub)}, true);
	return -EINPROGRESS;
}

static int read_stream(struct shard_task *t)
{
	int err;

	if (!t->stream.base) {
		t->span = shard_locate(&t->stub, t->blocks);
		if (!task_memory(t, &t->stream, MEM_STREAM, t->span.end - t->span.begin))
			return -EINPROGRESS;
		t->copy = t->stub.k == 1 ? best_copy(t) : 0;
		t->missing = pieces_of(t);
		request_pieces(t);
	}
	err = complete_stream(t);
	if (err)
		return err;
	if (shard_unpack(shard_codec_of(t->sh->s), &t->stub, t->stream.base, t->blocks, t->first,
			 t->data, t->crc))
		return distrust_stream(t);
	gather_accept(t);
	memset(t->blocks, 0, sizeof(t->blocks));
	return 0;
}

static int advance_read(struct shard_task *t)
{
	int err;

	if (t->stripes.begun)
		return stripes_advance(t);
	err = read_stream(t);
	if (!err || err == -EINPROGRESS || !(t->damaged || t->gather.verify) ||
	    !ASH_RULE(SHARD_STRIPES))
		return err;
	return stripes_advance(t);
}

void shard_read(struct sds *s, struct shard_request *request, const struct sds_stub *stub,
		const uint64_t *blocks, unsigned first, uint8_t *data, uint32_t *crc)
{
	struct shard_task *t = task_new(s, request, stub);

	memcpy(t->blocks, blocks, sizeof(t->blocks));
	t->first = first;
	t->data = data;
	t->crc = crc;
	task_start(t, advance_read);
}

/* ------------------------------------------------------------ whole shards */

static bool holder_has_enough(const struct shard_task *t, uint64_t device)
{
	enum shard_rank rank = rank_of(t->request->work);

	return rank != RANK_UNPACED && holder_of(t->sh, device)->puts[rank] >= PACED_PUTS_MAX;
}

/* Puts that wait behind those of a failing holder would each fail in turn. */
static bool has_failed_meanwhile(const struct shard_task *t, uint64_t device)
{
	const struct shard_holder *holder = holder_of(t->sh, device);

	return holder->suspect && holder->failed_ns > t->begun_ns;
}

void tasks_wake_puts(struct sds_shards *sh)
{
	ash_list_each(l, &sh->tasks) {
		struct shard_task *t = ash_container_of(l, struct shard_task, link);

		if (t->source && t->unsent)
			task_wake(t);
	}
}

static int advance_put(struct shard_task *t)
{
	each_position(i, t->unsent) {
		uint64_t device = task_device(t, i);
		struct transfer_order order = task_order(t, ASH_OP_SHARD_PUT, i, device);

		if (device && has_failed_meanwhile(t, device))
			device = 0;
		if (device && holder_has_enough(t, device))
			continue;
		if (device && !task_memory(t, &order.payload, MEM_PUT, order.span.end))
			return -EINPROGRESS;
		t->unsent &= ~(1u << i);
		if (!device)
			continue;
		memcpy(order.payload.base, t->source + shard_offset(&t->stub, i), order.span.end);
		transfer_start(t->sh, &order);
	}
	shard_waiter_leave(&t->waiter);
	if (t->unsent || (transfers_running(t->direct) && ASH_RULE(SHARD_PUT_ALL)))
		return -EINPROGRESS;
	t->missing &= ~transfers_running(t->direct);
	t->failed = t->missing;
	return t->missing ? -EAGAIN : 0;
}

void shard_put(struct sds *s, struct shard_request *request, const struct sds_stub *stub,
	       unsigned positions, uint64_t gen, const uint8_t *area)
{
	struct shard_task *t = task_new(s, request, stub);

	t->unsent = t->missing = positions;
	t->gen = gen;
	t->source = area;
	task_start(t, advance_put);
}

/* @area NULL: without their data. */
static void request_verified(struct shard_task *t, uint8_t *area)
{
	each_position(i, t->unsent) {
		uint64_t device = task_device(t, i);
		struct transfer_order order = task_order(t, ASH_OP_SHARD_GET, i, device);

		order.flags = ASH_SHARD_VERIFY | (area ? 0 : ASH_SHARD_NO_DATA);
		if (area)
			order.to = area + shard_offset(&t->stub, i);
		else
			order.span.end = ASH_BLOCK_BYTES;
		if (device)
			transfer_start(t->sh, &order);
	}
	t->unsent = 0;
}

static int advance_fetch(struct shard_task *t)
{
	struct shard_gather *g = &t->gather;
	int err;

	if (!g->begun) {
		request_verified(t, g->area);
		if (!t->missing)
			return 0;
		if (transfers_running(t->direct))
			return -EINPROGRESS;
		gather_begin(t, (struct shard_span){0, shard_bytes(&t->stub)}, true);
	}
	err = gather_advance(t);
	if (err)
		return err;
	if (shard_rebuild(&t->stub, g->area, g->have)) {
		task_wake(t);
		return gather_reject(t);
	}
	gather_accept(t);
	return 0;
}

void shard_fetch(struct sds *s, struct shard_request *request, const struct sds_stub *stub,
		 unsigned positions, unsigned avoid, uint8_t *area)
{
	struct shard_task *t = task_new(s, request, stub);

	t->missing = positions;
	t->unsent = count_of(positions) == 1 && stub->k > 1 ? positions & ~avoid : 0;
	t->avoid = avoid;
	t->gather.area = area;
	task_start(t, advance_fetch);
}

static int advance_verify(struct shard_task *t)
{
	int err;

	request_verified(t, NULL);
	if (transfers_running(t->direct))
		return -EINPROGRESS;
	if (t->request->work != ASH_SHARD_SCRUB || count_of(t->destroyed) <= t->stub.m)
		return 0;
	if (!t->stripes.begun)
		memcpy(t->blocks, t->stub.visible, sizeof(t->blocks));
	err = ASH_RULE(SHARD_STRIPES) ? stripes_advance(t) : 0;
	if (err == -EAGAIN) /* a holder that returns may supply the rest */
		memset(t->blocks, 0, sizeof(t->blocks));
	return err == -EINPROGRESS ? err : 0;
}

void shard_verify(struct sds *s, struct shard_request *request, const struct sds_stub *stub,
		  unsigned positions)
{
	struct shard_task *t = task_new(s, request, stub);

	t->unsent = t->missing = positions;
	task_start(t, advance_verify);
}
