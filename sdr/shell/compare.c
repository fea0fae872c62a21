// SPDX-License-Identifier: MIT
/* The source's side of a verification's slice: compares the target's digests with its own. */
#include <string.h>
#include <sys/param.h>

#include "common/base/log.h"
#include "sdr/shell/link.h"
#include "sdr/shell/scan.h"

struct comparer {
	struct sdr_task *task;
	struct sdr_link link;
	Pb__ReplicationGroup *group;
	Pb__CmdSdr *slice;
	Pb__Comparison range;
	Pb__LinkReply *batch; /* the target's last digests, */
	size_t taken;	      /* of which so many were compared */
	uint64_t deadline_ns;
	struct ash_error err;
};

static const struct sdr_chunk zeros;

static struct ash_error malformed(void)
{
	return ash_error_make(ASH_E_INVALID, "the peer's digests are malformed");
}

/* NULL, and the error in c->err. */
static Pb__LinkReply *ask(struct comparer *c, Pb__LinkRequest__RCase kind, void *body)
{
	Pb__LinkRequest request = PB__LINK_REQUEST__INIT;

	request.r_case = kind;
	request.comparison = body; /* all members of the union are messages */
	sdr_link_set_timeout(&c->link, SDR_STALL_MS);
	c->err = sdr_link_send(&c->link, &request);
	return ash_failed(&c->err) ? NULL : sdr_link_reply(&c->link, &c->err);
}

static bool fetch_batch(struct comparer *c, Pb__LinkRequest__RCase kind, void *body)
{
	ash_pb_free(c->batch);
	c->batch = ask(c, kind, body);
	c->taken = 0;
	if (c->batch && !sdr_digests_are_valid(c->batch->digests, c->slice->verification->offset,
					       c->range.size))
		c->err = malformed();
	return !ash_failed(&c->err);
}

static bool fetch_blocks(struct comparer *c, uint64_t number, struct sdr_chunk *ret_chunk)
{
	Pb__BlockQuery query = PB__BLOCK_QUERY__INIT;
	Pb__LinkReply *reply;

	query.chunk = number;
	reply = ask(c, PB__LINK_REQUEST__R_BLOCKS, &query);
	if (reply && reply->digests && reply->digests->digests.len == sizeof(*ret_chunk))
		memcpy(ret_chunk, reply->digests->digests.data, sizeof(*ret_chunk));
	else if (reply)
		c->err = malformed();
	ash_pb_free(reply);
	return !ash_failed(&c->err);
}

/* Compares the next chunk of the batch. */
static bool compare_listed(struct comparer *c, uint64_t number, const struct sdr_chunk *own)
{
	const uint8_t *digest = c->batch->digests->digests.data + c->taken++ * ASH_DIGEST_BYTES;
	uint8_t expected[ASH_DIGEST_BYTES];
	struct sdr_chunk theirs;
	bool equal;

	sdr_scan_digest(own, expected);
	equal = !memcmp(digest, expected, sizeof(expected));
	if (!equal && !fetch_blocks(c, number, &theirs))
		return false;
	sdr_slice_compare(c->slice, number, own, equal ? own : &theirs);
	return true;
}

/* Moves toward @end_bytes, past at most one chunk that either side has. */
static bool compare_next(struct comparer *c, const struct sdr_chunk *own, uint64_t end_bytes)
{
	const Pb__Digests *batch = c->batch->digests;
	uint64_t listed = c->taken < batch->n_chunks ? batch->chunks[c->taken] : UINT64_MAX;
	uint64_t last = end_bytes / ASH_CHUNK_BYTES - 1;

	if (listed <= last)
		return compare_listed(c, listed, own && listed == last ? own : &zeros);
	if (own && end_bytes <= batch->end)
		sdr_slice_compare(c->slice, last, own, &zeros);
	else
		c->slice->verification->offset = MIN(end_bytes, batch->end);
	return true;
}

static bool visit(void *arg, const struct sdr_chunk *own, uint64_t end_bytes)
{
	struct comparer *c = arg;
	const Pb__Verification *pass = c->slice->verification;

	while (pass->offset < end_bytes) {
		if (pass->offset > c->range.offset && ash_clock_ns() >= c->deadline_ns)
			return false;
		if (pass->offset == c->batch->digests->end &&
		    !fetch_batch(c, PB__LINK_REQUEST__R_MORE_DIGESTS,
				 &(Pb__MoreDigests)PB__MORE_DIGESTS__INIT))
			return false;
		if (!compare_next(c, own, end_bytes))
			return false;
	}
	return true;
}

static struct ash_error compare(struct comparer *c)
{
	const Pb__RecoveryPoint *point = ash_group_point(c->group, c->slice->point);
	struct ash_error err = sdr_peer_connect(&c->link);

	pb__comparison__init(&c->range);
	c->range.uid = c->group->uid;
	c->range.point = point->id;
	c->range.key = c->slice->key;
	c->range.size = ash_point_volume(point, c->slice->key)->size;
	c->range.offset = c->slice->verification->offset;
	c->range.gentle = !c->slice->verification->requested;
	c->link.paced = true;
	if (!ash_failed(&err))
		err = sdr_scan_open(c->task, c->slice, c->group->uid);
	if (ash_failed(&err))
		return err;
	if (fetch_batch(c, PB__LINK_REQUEST__R_COMPARISON, &c->range)) {
		c->deadline_ns = ash_clock_ns() + sdr_slice_ms(c->group) * SDR_MS;
		err = sdr_scan(c->task, &c->range, visit, c);
	}
	return ash_failed(&c->err) ? c->err : err;
}

/* What a failed slice has found counts too, but a pass completes only once the target knows. */
static struct ash_error conclude(struct comparer *c, struct ash_error err)
{
	Pb__ComparisonEnd end = sdr_slice_end(c->slice, c->group, c->task->link_bytes);
	struct ash_error recorded;

	if (c->batch && !ash_failed(&c->err))
		ash_pb_free(ask(c, PB__LINK_REQUEST__R_COMPARISON_END, &end));
	if (!c->batch || ash_failed(&c->err))
		c->slice->complete = false;
	recorded = sdr_daemon_command(c->task->daemon, c->slice);
	return ash_failed(&err) ? err : ash_failed(&c->err) ? c->err : recorded;
}

/* A scheduled pass rests for as long as it has worked. */
static void note_outcome(const struct comparer *c, const struct ash_error *err)
{
	struct sdr_daemon *d = c->task->daemon;
	uint64_t now = ash_clock_ns();
	struct sdr_group *record;

	pthread_mutex_lock(&d->lock);
	record = sdr_group_record(d, c->task->uid);
	if (record && !ash_failed(err)) {
		record->slice = (struct sdr_slice_record){
			.next_ns = now + (c->range.gentle ? now - c->task->started_ns : 0)};
	} else if (record && sdr_daemon_may_compare(d, c->task->uid)) {
		if (strcmp(record->slice.err.message, err->message) != 0)
			ash_log(ASH_LOG_WARN, "event=comparison_failed group=%s why=\"%s\"",
				c->group->name, err->message);
		record->slice.err = *err;
		record->slice.hung = now > c->task->progress_ns + SDR_IDLE_MS * SDR_MS;
		record->slice.next_ns = now + sdr_backoff_ms(record->slice.failures++) * SDR_MS;
	}
	pthread_mutex_unlock(&d->lock);
}

void sdr_compare(struct sdr_task *task)
{
	struct comparer c = {.task = task, .group = sdr_daemon_group(task->daemon, task->uid)};
	struct ash_error err;

	c.slice = c.group ? sdr_slice_begin(c.group) : NULL;
	if (c.slice) {
		sdr_link_init(&c.link, task, -1);
		err = compare(&c);
		sdr_task_close(task);
		if (c.slice->reader)
			err = conclude(&c, err);
		sdr_link_done(&c.link);
		if (ash_failed(&err) && task->cancelled)
			err = ash_error_make(
				ASH_E_STATE,
				"the comparison was interrupted or too slow; check the "
				"link, and `ashlar status` on both clusters");
		note_outcome(&c, &err);
	}
	ash_pb_free(c.batch);
	ash_pb_free(c.slice);
	ash_pb_free(c.group);
}
