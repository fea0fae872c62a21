// SPDX-License-Identifier: MIT
/* The source's side of a transfer: offers the pending point, and streams what the target lacks. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/log.h"
#include "sdc/transfer/pump.h"
#include "sdr/shell/link.h"

#define FLUSH_MS 1000 /* the target hears from us at least so often while changes are listed */
#define LAST_WORD_MS 1000

struct sender {
	struct sdr_task *task;
	struct sdr_link link;
	struct ash_transfer_env env;
	struct ash_stream stream;
	Pb__ReplicationGroup *group;
	const Pb__TransferVolume *volume; /* being sent */
	uint64_t passed_bytes;		  /* the sizes of those before it */
	struct ash_error unreadable;
	uint64_t seeding_ns;	 /* deadline of the volumes that are seeding; 0 before the first */
	uint64_t repaired_bytes; /* offset up to which a repair was sent */
	uint64_t end_bytes;	 /* of the stream: below the volume's size once that has passed */
	Pb__LinkReply *committed;
};

static bool is_cancelled(void *arg)
{
	const struct sender *s = arg;

	return s->task->cancelled || ash_failed(&s->unreadable) || ash_failed(&s->link.err);
}

static void on_progress(void *arg, const struct ash_transfer_progress *progress)
{
	struct sender *s = arg;

	s->task->done_bytes = s->passed_bytes + progress->done_bytes;
	if (!is_cancelled(s) && ash_clock_ns() > s->link.sent_ns + FLUSH_MS * SDR_MS)
		s->link.err = sdr_link_flush(&s->link);
}

static void on_unreadable(void *arg, uint64_t offset, uint64_t bytes)
{
	struct sender *s = arg;
	const Pb__ReplicationMember *m = ASH_PB_FIND(s->group, members, key, s->volume->key);
	bool named = m && *m->name; /* not before feature replication-recovery */

	if (!ash_failed(&s->unreadable))
		s->unreadable = ash_error_make(
			ASH_E_STATE,
			"no replica can read %" PRIu64 " bytes at offset %" PRIu64 " of %s \"%s\"; "
			"bring back any SDS or device that is down, or else "
			"overwrite or discard them, and run `ashlar replication sync %s --restart`",
			bytes, offset, named ? "volume" : "the source of the peer's volume",
			named ? m->name
			: m   ? m->remote_name
			      : "?",
			s->group->name);
}

/* An unreadable range arrives here as zeros, which must never reach the target. */
static struct ash_error write_extent(void *arg, const struct ash_stream_extent *extent)
{
	struct sender *s = arg;

	return ash_failed(&s->unreadable) ? s->unreadable : ash_stream_write(&s->stream, extent);
}

static struct ash_error write_until_deadline(void *arg, const struct ash_stream_extent *extent)
{
	struct sender *s = arg;

	if (!s->volume->seeding || ash_clock_ns() < s->seeding_ns)
		return write_extent(s, extent);
	s->end_bytes = extent->offset;
	return ash_error_make(ASH_E_STALE, "the rest follows with the next point");
}

static void start_seeding(struct sender *s)
{
	Pb__SdrReply *info = sdr_daemon_info(s->task->daemon);
	uint64_t ms = sdr_seeding_ms(s->group, info->unix_ms);

	s->seeding_ns = ms == UINT64_MAX ? ms : ash_clock_ns() + ms * SDR_MS;
	ash_pb_free(info);
}

static struct ash_error write_zeros_until(struct sender *s, uint64_t offset)
{
	const struct ash_stream_extent hole = {s->repaired_bytes, offset - s->repaired_bytes, NULL};

	return hole.bytes ? write_extent(s, &hole) : ash_error_ok();
}

/* The target may have data where the source has holes. */
static struct ash_error write_repair(void *arg, const struct ash_stream_extent *extent)
{
	struct sender *s = arg;
	struct ash_error err = write_zeros_until(s, extent->offset);

	s->repaired_bytes = extent->offset + extent->bytes;
	return ash_failed(&err) ? err : write_extent(s, extent);
}

/* The changes of @delta, and in full the ranges in which the target's base differs. */
static struct ash_error write_changes(struct sender *s, struct ash_delta delta,
				      struct ash_meter *meter)
{
	const Pb__PointVolume *base = ash_point_volume(
		ash_group_point(s->group, s->group->transfer->base_point), s->volume->key);
	struct ash_error err = ash_error_ok();

	for (size_t i = 0; base && i < base->n_repairs && !ash_failed(&err); i++) {
		const Pb__Difference *r = base->repairs[i];
		struct ash_delta before = delta;
		const struct ash_delta repair = {delta.volume, NULL,
						 MIN(r->offset + r->bytes, delta.size_bytes),
						 MAX(r->offset, delta.start_bytes)};

		if (repair.start_bytes >= repair.size_bytes)
			continue;
		before.size_bytes = s->repaired_bytes = repair.start_bytes;
		err = ash_delta_read(&before, meter, write_extent, s);
		if (!ash_failed(&err))
			err = ash_delta_read(&repair, meter, write_repair, s);
		if (!ash_failed(&err))
			err = write_zeros_until(s, repair.size_bytes);
		delta.start_bytes = repair.size_bytes;
	}
	return ash_failed(&err) ? err : ash_delta_read(&delta, meter, write_extent, s);
}

/* The changes in the part of which the target has the base, then the data after it. */
static struct ash_error write_extents(struct sender *s, const Pb__TransferVolume *v)
{
	uint64_t based_bytes = !v->incremental ? 0 : v->seeded_bytes ? v->seeded_bytes : v->size;
	struct ash_delta delta = {s->task->open[0], s->task->open[1], based_bytes, v->done_bytes};
	struct ash_meter meter = {.env = &s->env};
	struct ash_error err = write_changes(s, delta, &meter);

	s->end_bytes = v->size;
	if (ash_failed(&err) || based_bytes == v->size)
		return err;
	if (v->seeding && !s->seeding_ns)
		start_seeding(s);
	delta = (struct ash_delta){delta.volume, NULL, v->size, MAX(based_bytes, v->done_bytes)};
	err = ash_delta_read(&delta, &meter, write_until_deadline, s);
	return s->end_bytes < v->size ? ash_error_ok() : err;
}

static struct ash_error end_volume(struct sender *s)
{
	Pb__LinkRequest request = PB__LINK_REQUEST__INIT;
	struct ash_error err = sdr_link_end_stream(&s->link);
	Pb__SeedEnd end = PB__SEED_END__INIT;

	end.offset = s->end_bytes;
	request.r_case = PB__LINK_REQUEST__R_SEED_END;
	request.seed_end = &end;
	return ash_failed(&err) || !s->volume->seeding ? err : sdr_link_send(&s->link, &request);
}

static struct ash_error send_volume(struct sender *s, const Pb__TransferVolume *v)
{
	struct ash_error err = sdr_task_open(s->task, 0, v->volume, true);

	if (!ash_failed(&err) && v->incremental)
		err = sdr_task_open(s->task, 1, v->base_volume, true);
	s->volume = v;
	s->stream = (struct ash_stream){.io = &s->link.io, .size_bytes = v->size};
	sdr_stream_id(s->task->step.point, v->key, s->stream.names.id);
	if (!ash_failed(&err))
		err = ash_stream_write_begin(&s->stream);
	if (!ash_failed(&err))
		err = write_extents(s, v);
	sdr_task_close(s->task);
	if (ash_failed(&s->unreadable))
		return s->unreadable;
	if (!ash_failed(&err))
		err = ash_stream_write_end(&s->stream);
	if (!ash_failed(&err))
		s->link.err = end_volume(s);
	return ash_failed(&s->link.err) ? s->link.err : err;
}

/* Replaces s->group by a copy that has the transfer. */
static struct ash_error attach(struct sender *s, const Pb__Offer *offer,
			       const Pb__ReplicationTransfer *wanted)
{
	Pb__CmdSdr *c = sdr_offer_attach(s->group, offer, wanted);
	Pb__ReplicationGroup *g;
	struct ash_error err;

	if (!c)
		return ash_error_make(ASH_E_INVALID, "the peer's answer does not fit the offer");
	err = sdr_daemon_command(s->task->daemon, c);
	ash_pb_free(c);
	if (ash_failed(&err))
		return err;
	g = sdr_daemon_group(s->task->daemon, s->task->uid);
	if (!g || !ash_group_is_source(g) || !g->transfer ||
	    g->transfer->point->id != s->task->step.point) {
		ash_pb_free(g);
		return ash_error_make(ASH_E_STALE, "the replication group has changed");
	}
	ash_pb_free(s->group);
	s->group = g;
	return err;
}

static struct ash_error send_volumes(struct sender *s)
{
	const Pb__ReplicationTransfer *t = s->group->transfer;
	struct ash_error err = ash_error_ok();

	s->link.paced = true;
	for (size_t i = 0; i < t->n_volumes; i++)
		s->task->size_bytes += t->volumes[i]->size;
	for (size_t i = 0; i < t->n_volumes && !ash_failed(&err); i++) {
		s->task->done_bytes = s->passed_bytes + t->volumes[i]->done_bytes;
		if (t->volumes[i]->done_bytes < t->volumes[i]->size)
			err = send_volume(s, t->volumes[i]);
		s->passed_bytes += t->volumes[i]->size;
	}
	return err;
}

/* A target that gives up says why before it closes the connection. */
static struct ash_error await_commit(struct sender *s, struct ash_error err)
{
	bool broken = ash_failed(&s->link.err);
	struct ash_error answer;
	Pb__LinkReply *reply;

	if (ash_failed(&err) && !broken)
		return err;
	sdr_link_set_timeout(&s->link, broken ? LAST_WORD_MS : 0);
	reply = sdr_link_reply(&s->link, &answer);
	if (reply && (broken || !reply->committed))
		answer = ash_error_make(ASH_E_INVALID, "the peer's answer is malformed");
	s->committed = reply;
	return answer;
}

static struct ash_error offer_and_send(struct sender *s)
{
	Pb__SdrReply *info = sdr_daemon_info(s->task->daemon);
	Pb__LinkRequest request = PB__LINK_REQUEST__INIT;
	Pb__LinkReply *reply = NULL;
	struct ash_error err;

	request.r_case = PB__LINK_REQUEST__R_OFFER;
	info->unix_ms += ash_outage_since(ash_group_newest(s->group)->unix_ms, info->unix_ms,
					  info->outage_ms, info->outage_end_unix_ms);
	request.offer = sdr_offer_make(s->group, info->unix_ms);
	sdr_link_set_timeout(&s->link, 0);
	err = sdr_link_send(&s->link, &request);
	if (!ash_failed(&err))
		reply = sdr_link_reply(&s->link, &err);
	if (reply && !reply->committed) {
		err = attach(s, request.offer, reply->wanted);
		if (!ash_failed(&err))
			err = await_commit(s, send_volumes(s));
	} else {
		s->committed = ash_pb_clone(reply);
	}
	ash_pb_free(reply);
	ash_pb_free(request.offer);
	ash_pb_free(info);
	return err;
}

static struct ash_error record_delivery(struct sender *s)
{
	Pb__ReplicationTotals totals = PB__REPLICATION_TOTALS__INIT;
	Pb__CmdSdr c = s->task->step;

	totals.last_bytes = s->task->link_bytes;
	totals.last_ms = (ash_clock_ns() - s->task->started_ns) / SDR_MS;
	c.op = PB__SDR_OP__SDR_DELIVERED;
	c.totals = &totals;
	c.seeding = s->committed->seeding;
	c.n_seeding = MIN(s->committed->n_seeding, s->group->n_members);
	ash_log(ASH_LOG_INFO,
		"event=point_sent group=%s point=%" PRIu64 " bytes=%" PRIu64 " ms=%" PRIu64,
		s->group->name, ash_group_newest(s->group)->number, totals.last_bytes,
		totals.last_ms);
	return sdr_daemon_command(s->task->daemon, &c);
}

/* The target has these blocks in its base, unless they are among the changes. */
static struct ash_error withdraw_full_copy(struct sender *s)
{
	const Pb__RecoveryPoint *base = ash_group_point(s->group, s->group->common);
	Pb__CmdSdr c = s->task->step;

	c.op = PB__SDR_OP__SDR_UNREADABLE;
	c.key = s->volume->key;
	if (!ash_point_volume_is_resent(ash_point_volume(base, c.key)) ||
	    sdr_daemon_command(s->task->daemon, &c).code)
		return s->unreadable;
	return ash_error_make(ASH_E_STALE, "the transfer starts again, with the changes only");
}

void sdr_send(struct sdr_task *task)
{
	struct sender s = {.task = task,
			   .env = {.queue_depth = SDR_QUEUE_DEPTH,
				   .cancelled = is_cancelled,
				   .progress = on_progress,
				   .unreadable = on_unreadable,
				   .arg = &s},
			   .group = sdr_daemon_group(task->daemon, task->uid)};
	const Pb__RecoveryPoint *pending = s.group ? ash_group_pending(s.group) : NULL;
	struct ash_error err = ash_error_make(ASH_E_STALE, "the replication group has changed");

	sdr_link_init(&s.link, task, -1);
	if (pending && pending->id == task->step.point)
		err = sdr_peer_connect(&s.link);
	if (!ash_failed(&err))
		err = offer_and_send(&s);
	if (err.code == ASH_E_UNREACHABLE)
		ash_error_wrap(&err, "the transfer was interrupted, and will resume: ");
	sdr_link_done(&s.link);
	if (ash_failed(&s.unreadable))
		err = withdraw_full_copy(&s);
	if (!ash_failed(&err))
		err = record_delivery(&s);
	if (!task->cancelled || !ash_failed(&err))
		sdr_group_note(task->daemon, task->uid, &err);
	ash_pb_free(s.committed);
	ash_pb_free(s.group);
}
