// SPDX-License-Identifier: MIT
/* The target's side of a transfer: fills the staging volumes, and commits them as one point. */
#include <string.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "proto/wire/wire.h"
#include "sdc/transfer/pump.h"
#include "sdr/shell/link.h"

#define CHECKPOINT_MS 3000 /* at most so much of a transfer is repeated after a crash */
#define WAIT_MS 20
#define BLOCK_BYTES 4096
#define REWRITE_SHARE                                                                              \
	(SDR_TRANSFERS_MAX + 2) /* of the room, which all transfers may claim at once */

struct receiver {
	struct sdr_task *task;
	struct sdr_link *link;
	struct ash_transfer_env env;
	Pb__ReplicationGroup *group; /* its transfer has the durable offsets */
	Pb__TransferVolume *volume;  /* being received */
	struct ash_pump *pump;	     /* NULL until the volume is written */
	uint64_t queued_bytes;	     /* offset up to which the pump has everything */
	uint64_t booked_bytes;	     /* and up to which its chunks count as allocated */
	uint64_t old_bytes;	     /* the chunks that the volume had before a full copy, */
	uint64_t counted_bytes;	     /* up to this offset */
	uint64_t passed_bytes, checkpoint_ns;
	struct ash_stream stream;
	struct ash_stream_extent next; /* read from the stream into @buffer, and not yet applied */
	bool ended;
	void *buffer;
};

static bool is_cancelled(void *arg)
{
	return ((const struct receiver *)arg)->task->cancelled;
}

static struct ash_error open_volume(struct receiver *r)
{
	struct ash_error err;

	if (r->pump)
		return ash_error_ok();
	err = sdr_task_open(r->task, 0, r->volume->volume, false);
	if (!ash_failed(&err))
		r->pump = ash_pump_new(r->task->open[0], &r->env);
	return err;
}

static struct ash_error make_durable(struct receiver *r)
{
	struct ash_error err = r->pump ? ash_pump_drain(r->pump) : ash_error_ok();

	if (r->pump && !ash_failed(&err))
		err = ash_io_status(&r->env, "flush", ash_flush(r->task->open[0]));
	if (!ash_failed(&err))
		r->volume->done_bytes = r->queued_bytes;
	return err;
}

static struct ash_error record_progress(struct receiver *r)
{
	Pb__CmdSdr c = PB__CMD_SDR__INIT;
	struct ash_error err;

	c.op = PB__SDR_OP__SDR_PROGRESS;
	c.group = r->group->id;
	c.point = r->group->transfer->point->id;
	c.transfer = r->group->transfer;
	err = sdr_daemon_command(r->task->daemon, &c);
	r->checkpoint_ns = ash_clock_ns() + CHECKPOINT_MS * SDR_MS;
	return err;
}

static struct ash_error checkpoint(struct receiver *r)
{
	struct ash_error err = make_durable(r);

	return ash_failed(&err) ? err : record_progress(r);
}

static struct ash_error discard_data(void *arg, uint64_t offset, const struct ash_change *change)
{
	struct receiver *r = arg;

	r->task->progress_ns = ash_clock_ns();
	if (change->kind != ASH_CHANGED_DATA)
		return ash_error_ok();
	return ash_pump_write(r->pump, &(struct ash_stream_extent){offset, change->bytes, NULL});
}

static struct ash_error count_chunks(void *arg, uint64_t offset, const struct ash_change *change)
{
	struct receiver *r = arg;
	uint64_t start = MAX(r->counted_bytes, offset - offset % ASH_CHUNK_BYTES);

	r->task->progress_ns = ash_clock_ns();
	if (change->kind != ASH_CHANGED_DATA)
		return ash_error_ok();
	r->counted_bytes = roundup(offset + change->bytes, (uint64_t)ASH_CHUNK_BYTES);
	r->old_bytes += r->counted_bytes - start;
	return ash_error_ok();
}

/*
 * A full stream leaves out the holes, so the volume's old data is discarded first. The recovery
 * points keep its space, though. If a second copy might not fit, the data stays, and *@ret_kept is
 * set to the range that the stream must be compared with.
 */
static struct ash_error clear_old_data(struct receiver *r, struct ash_delta *ret_kept)
{
	struct ash_delta old = {.start_bytes = MAX(r->volume->done_bytes, r->volume->seeded_bytes)};
	struct ash_error err = open_volume(r);
	struct ash_volume_info info;

	if (ash_failed(&err))
		return err;
	old.volume = r->task->open[0];
	ash_volume_info(old.volume, &info);
	old.size_bytes = info.size_bytes;
	r->counted_bytes = r->old_bytes = 0;
	/* No point holds the data of a volume that is seeding. */
	if (!r->volume->seeding && !r->volume->seeded_bytes)
		err = ash_delta_walk(&old, &r->env, count_chunks, r);
	if (r->old_bytes > sdr_intake_room(r->task->daemon, r->group->id) / REWRITE_SHARE)
		*ret_kept = old;
	else if (!ash_failed(&err))
		err = ash_delta_walk(&old, &r->env, discard_data, r);
	return ash_failed(&err) ? err : ash_pump_drain(r->pump);
}

static struct ash_error begin_stream(struct receiver *r)
{
	struct ash_stream *stream = &r->stream;
	char id[ASH_STREAM_ID_BYTES];
	struct ash_error err;

	*stream = (struct ash_stream){.io = &r->link->io, .next_offset = r->volume->done_bytes};
	r->next.bytes = 0;
	r->ended = false;
	sdr_link_next_stream(r->link);
	sdr_stream_id(r->group->transfer->point->id, r->volume->key, id);
	err = ash_stream_read_begin(stream);
	if (!ash_failed(&err) &&
	    (strcmp(stream->names.id, id) != 0 || stream->size_bytes != r->volume->size))
		return ash_error_make(ASH_E_INVALID,
				      "the stream is not that of the offered volume");
	return err;
}

/* A data extent may allocate every chunk that it touches. */
static struct ash_error await_room(struct receiver *r, const struct ash_stream_extent *extent)
{
	uint64_t start = MAX(r->booked_bytes, extent->offset - extent->offset % ASH_CHUNK_BYTES);
	uint64_t end = roundup(extent->offset + extent->bytes, (uint64_t)ASH_CHUNK_BYTES);

	if (!extent->data || end <= start)
		return ash_error_ok();
	while (!sdr_intake_book(r->task->daemon, r->group->id, end - start))
		if (!sdr_task_sleep(r->task, ash_clock_ns() + WAIT_MS * SDR_MS))
			return ash_error_make(ASH_E_STATE, "interrupted");
	r->booked_bytes = end;
	return ash_error_ok();
}

/* Return: r->next has a part of the stream. Otherwise that has ended, or *@err is set. */
static bool peek(struct receiver *r, struct ash_error *err)
{
	if (!ash_failed(err) && !r->next.bytes && !r->ended) {
		*err = ash_stream_read(&r->stream, r->buffer, &r->next);
		r->ended = !r->next.bytes;
	}
	return !ash_failed(err) && !r->ended;
}

/* Removes the part before @end_bytes from r->next. */
static struct ash_stream_extent take(struct receiver *r, uint64_t end_bytes)
{
	struct ash_stream_extent part = r->next;

	part.bytes = MIN(part.bytes, end_bytes - part.offset);
	r->next.offset += part.bytes;
	r->next.bytes -= part.bytes;
	if (part.data)
		r->next.data = (const char *)part.data + part.bytes;
	return part;
}

/* The volume has everything before @end_bytes, or the pump has. */
static struct ash_error pass(struct receiver *r, uint64_t end_bytes)
{
	/* Only the stream's end record may complete a volume. */
	if (end_bytes < r->volume->size)
		r->queued_bytes = end_bytes;
	r->task->done_bytes = r->passed_bytes + r->queued_bytes;
	return ash_clock_ns() >= r->checkpoint_ns ? checkpoint(r) : ash_error_ok();
}

static struct ash_error write_extent(struct receiver *r, struct ash_stream_extent extent)
{
	struct ash_error err = open_volume(r);

	if (!ash_failed(&err))
		err = await_room(r, &extent);
	if (!ash_failed(&err))
		err = ash_pump_write(r->pump, &extent);
	return ash_failed(&err) ? err : pass(r, extent.offset + extent.bytes);
}

static struct ash_error write_until(struct receiver *r, uint64_t end_bytes)
{
	struct ash_error err = ash_error_ok();

	while (peek(r, &err) && r->next.offset < end_bytes)
		err = write_extent(r, take(r, end_bytes));
	return err;
}

/* Applies a full stream up to the end of @old, which is data that the volume has. */
static struct ash_error replace_extent(void *arg, const struct ash_stream_extent *old)
{
	struct receiver *r = arg;
	struct ash_error err = write_until(r, old->offset);
	uint64_t at = old->offset, end = at + old->bytes;

	while (at < end && !ash_failed(&err)) {
		uint64_t hole_end = peek(r, &err) ? MIN(r->next.offset, end) : end;
		struct ash_stream_extent part = {at, hole_end - at, NULL};

		if (ash_failed(&err))
			break;
		if (!part.bytes)
			part = take(r, end);
		if (part.data &&
		    !memcmp(part.data, (const char *)old->data + (at - old->offset), part.bytes))
			err = pass(r, at + part.bytes);
		else
			err = write_extent(r, part);
		at += part.bytes;
	}
	return err;
}

/* The range is compared as zeros, so it must become zeros. The pump keeps any error. */
static void on_unreadable(void *arg, uint64_t offset, uint64_t bytes)
{
	struct receiver *r = arg;

	ash_pump_write(r->pump, &(struct ash_stream_extent){offset, bytes, NULL});
	ash_pump_drain(r->pump);
}

static void on_progress(void *arg, const struct ash_transfer_progress *progress)
{
	((struct receiver *)arg)->task->progress_ns = ash_clock_ns();
}

static struct ash_error read_stream(struct receiver *r)
{
	struct ash_error err = ash_error_ok();
	struct ash_delta old = {0};

	if (r->volume->wipe)
		err = clear_old_data(r, &old);
	if (!ash_failed(&err))
		err = begin_stream(r);
	if (!ash_failed(&err) && old.volume)
		err = ash_delta_read(&old, &(struct ash_meter){.env = &r->env}, replace_extent, r);
	return ash_failed(&err) ? err : write_until(r, UINT64_MAX);
}

/* Sets *@ret_offset to where the source has stopped. */
static struct ash_error read_seed_end(struct receiver *r, uint64_t *ret_offset)
{
	Pb__LinkRequest *request = sdr_link_request(r->link, &r->link->err);
	uint64_t offset = request && request->r_case == PB__LINK_REQUEST__R_SEED_END
				  ? request->seed_end->offset
				  : UINT64_MAX;

	ash_pb_free(request);
	if (ash_failed(&r->link->err))
		return r->link->err;
	if (offset > r->volume->size || offset % BLOCK_BYTES ||
	    offset < MAX(r->queued_bytes, r->volume->seeded_bytes))
		return ash_error_make(ASH_E_INVALID, "the end of a volume's stream is malformed");
	*ret_offset = offset;
	return ash_error_ok();
}

static struct ash_error complete_volume(struct receiver *r, uint64_t end_bytes)
{
	struct ash_error err;

	r->queued_bytes = r->volume->size;
	err = make_durable(r);
	if (ash_failed(&err))
		return err;
	r->volume->partial = end_bytes < r->volume->size;
	r->volume->partial_bytes = r->volume->partial ? end_bytes : 0;
	return ash_clock_ns() >= r->checkpoint_ns ? record_progress(r) : err;
}

static struct ash_error receive_volume(struct receiver *r, Pb__TransferVolume *v)
{
	uint64_t end_bytes = v->size;
	struct ash_error err;

	r->volume = v;
	r->queued_bytes = v->done_bytes;
	r->booked_bytes = 0;
	err = read_stream(r);
	if (!ash_failed(&err) && v->seeding)
		err = read_seed_end(r, &end_bytes);
	if (!ash_failed(&err)) {
		err = complete_volume(r, end_bytes);
	} else if (ash_failed(&r->link->err)) {
		checkpoint(r); /* every extent so far has passed its checksum */
		err = r->link->err;
	}
	if (r->pump)
		err = ash_pump_finish(r->pump, &err);
	r->pump = NULL;
	sdr_task_close(r->task);
	return err;
}

static struct ash_error commit(struct receiver *r)
{
	Pb__ReplicationTotals totals = PB__REPLICATION_TOTALS__INIT;
	struct ash_error err = record_progress(r);
	Pb__CmdSdr c = PB__CMD_SDR__INIT;

	totals.last_bytes = r->task->link_bytes;
	totals.last_ms = (ash_clock_ns() - r->task->started_ns) / SDR_MS;
	c.op = PB__SDR_OP__SDR_COMMIT;
	c.group = r->group->id;
	c.point = r->group->transfer->point->id;
	c.totals = &totals;
	return ash_failed(&err) ? err : sdr_daemon_command(r->task->daemon, &c);
}

static struct ash_error receive_volumes(struct receiver *r)
{
	const Pb__ReplicationTransfer *t = r->group->transfer;
	struct ash_error err = ash_error_ok();

	r->checkpoint_ns = ash_clock_ns() + CHECKPOINT_MS * SDR_MS;
	for (size_t i = 0; i < t->n_volumes; i++)
		r->task->size_bytes += t->volumes[i]->size;
	for (size_t i = 0; i < t->n_volumes && !ash_failed(&err); i++) {
		if (t->volumes[i]->done_bytes < t->volumes[i]->size)
			err = receive_volume(r, t->volumes[i]);
		r->passed_bytes += t->volumes[i]->size;
	}
	if (err.code == ASH_E_CAPACITY)
		return ash_error_because(ASH_CAUSE_TARGET_FULL,
					 ash_error_make(err.code, ASH_TARGET_FULL_TEXT));
	return ash_failed(&err) ? err : commit(r);
}

/* ---------------------------------------------------------------- the offer */

/* A new offer replaces the group's running transfer, whose sender must be gone. */
static struct ash_error take_group(struct sdr_task *task, uint64_t uid)
{
	struct sdr_daemon *d = task->daemon;
	struct sdr_task *other;
	bool replaces;

	do {
		pthread_mutex_lock(&d->lock);
		other = sdr_task_transfer(d, uid);
		replaces = other && other->kind == SDR_TASK_RECEIVE && other->peer == task->peer;
		if (replaces)
			sdr_task_cancel(other);
		if (!other &&
		    (sdr_tasks_count(d, SDR_TASK_RECEIVE) < SDR_TRANSFERS_MAX ||
		     sdr_tasks_of_peer(d, SDR_TASK_RECEIVE, task->peer) < SDR_PEER_TRANSFERS)) {
			task->kind = SDR_TASK_RECEIVE;
			task->uid = uid;
		}
		pthread_mutex_unlock(&d->lock);
	} while (replaces && sdr_task_sleep(task, ash_clock_ns() + WAIT_MS * SDR_MS));
	return task->kind == SDR_TASK_RECEIVE
		       ? ash_error_ok()
		       : ash_error_make(ASH_E_STALE, "its daemon is busy with other transfers");
}

static void release_group(struct sdr_task *task)
{
	pthread_mutex_lock(&task->daemon->lock);
	task->kind = SDR_TASK_SERVE;
	task->uid = 0;
	pthread_mutex_unlock(&task->daemon->lock);
}

static struct ash_error accept_offer(struct receiver *r, const Pb__Offer *offer)
{
	Pb__CmdSdr *c = sdr_offer_begin(r->group, offer, r->task->peer);
	struct ash_error err = sdr_daemon_command(r->task->daemon, c);
	Pb__LinkReply reply = PB__LINK_REPLY__INIT;

	ash_pb_free(c);
	if (ash_failed(&err))
		return err;
	ash_pb_free(r->group);
	r->group = sdr_daemon_group(r->task->daemon, r->task->uid);
	reply.wanted = sdr_offer_wanted(r->group, offer);
	if (!reply.wanted)
		return ash_error_make(ASH_E_STALE, "the replication group has changed");
	pthread_mutex_lock(&r->task->daemon->lock);
	r->task->begun = true;
	pthread_mutex_unlock(&r->task->daemon->lock);
	r->link->err = sdr_link_send(r->link, &reply);
	ash_pb_free(reply.wanted);
	return ash_failed(&r->link->err) ? r->link->err : receive_volumes(r);
}

static struct ash_error handle_offer(struct receiver *r, const Pb__Offer *offer)
{
	struct sdr_daemon *d = r->task->daemon;
	struct ash_error err = sdr_daemon_refresh(d);

	if (ash_failed(&err))
		return err;
	r->group = sdr_daemon_group(d, r->task->uid);
	if (!sdr_offer_is_committed(r->group, offer, r->task->peer))
		err = accept_offer(r, offer);
	/* The source and the peer's state already tell of a lost link. */
	if (r->group && r->group->peer == r->task->peer && !ash_group_is_source(r->group) &&
	    !r->task->cancelled && r->link->err.code != ASH_E_UNREACHABLE)
		sdr_group_note(d, r->task->uid, &err);
	return err;
}

static void confirm(struct sdr_link *link, const Pb__Offer *offer)
{
	Pb__ReplicationGroup *g = sdr_daemon_group(link->task->daemon, offer->settings->uid);
	Pb__LinkReply reply = PB__LINK_REPLY__INIT;

	reply.committed = true;
	reply.seeding = sdr_offer_missing(g, offer, &reply.n_seeding);
	sdr_link_send(link, &reply);
	free(reply.seeding);
	ash_pb_free(g);
}

void sdr_receive(struct sdr_link *link, const Pb__Offer *offer)
{
	struct receiver r = {.task = link->task,
			     .link = link,
			     .env = {.queue_depth = SDR_QUEUE_DEPTH,
				     .cancelled = is_cancelled,
				     .progress = on_progress,
				     .unreadable = on_unreadable,
				     .arg = &r}};
	struct ash_error err = sdr_offer_is_valid(offer)
				       ? take_group(r.task, offer->settings->uid)
				       : ash_error_make(ASH_E_INVALID, "the offer is malformed");

	sdr_link_set_timeout(link, 0);
	if (!ash_failed(&err)) {
		r.buffer = ash_xrealloc(NULL, ASH_STREAM_DATA_MAX);
		err = handle_offer(&r, offer);
		free(r.buffer);
		ash_pb_free(r.group);
		release_group(r.task);
	}
	if (ash_failed(&err))
		sdr_link_refuse(link, &err);
	else
		confirm(link, offer);
}
