// SPDX-License-Identifier: MIT
/*
 * Data commands and their range locks. A command waits for every earlier overlapping command if
 * either of them is exclusive. While no exclusive command exists, nothing is searched.
 */
#include <assert.h>
#include <errno.h>
#include <string.h>

#include "sdt/core/lu/lu_int.h"

#define ALLOCATION_QUERY_BYTES (1ull << 30)

static void start(struct sdt_cmd *cmd);

static bool changes_data(uint8_t op)
{
	return op == SDT_WRITE || op == SDT_DEALLOCATE || op == SDT_WRITE_ZEROES ||
	       op == SDT_WRITE_SAME || op == SDT_COMPARE_AND_WRITE;
}

bool sdt_cmd_allowed(const struct sdt_cmd *cmd)
{
	bool writes = changes_data(cmd->op) || cmd->op == SDT_FLUSH || cmd->op == SDT_COPY;

	return sdt_nexus_allows(cmd->nexus, writes ? SDT_ACCESS_WRITE : SDT_ACCESS_READ);
}

/* ------------------------------------------------------------ range locks */

static void make_exclusive(struct sdt_cmd *cmd)
{
	if (!cmd->exclusive)
		cmd->nexus->lu->exclusive_count++;
	cmd->exclusive = true;
}

static bool overlaps(const struct sdt_cmd *earlier, const struct sdt_cmd *cmd)
{
	return earlier->stage <= SDT_STAGE_RUNNING && earlier->lock_start < cmd->lock_end &&
	       cmd->lock_start < earlier->lock_end;
}

/* Cluster file systems renew their locks by compare-and-write, so it must not starve. */
static void make_urgent(struct sdt_lu *lu, struct sdt_cmd *cmd)
{
	cmd->urgent = true;
	for (struct ash_list *l = lu->commands.next; l != &cmd->link; l = l->next) {
		struct sdt_cmd *earlier = sdt_cmd_of(l, link);

		if (earlier->urgent || !overlaps(earlier, cmd))
			continue;
		earlier->urgent = true;
		if (earlier->stage == SDT_STAGE_RUNNING)
			sdc_request_expedite(&earlier->req);
	}
}

static bool must_wait(const struct sdt_lu *lu, const struct sdt_cmd *cmd)
{
	if (!lu->exclusive_count)
		return false;
	for (struct ash_list *l = cmd->link.prev; l != &lu->commands; l = l->prev) {
		const struct sdt_cmd *earlier = sdt_cmd_of(l, link);

		if ((earlier->exclusive || cmd->exclusive) && overlaps(earlier, cmd))
			return true;
	}
	return false;
}

static void start_unblocked(struct sdt_lu *lu)
{
	ash_list_each_safe(l, &lu->blocked) {
		struct sdt_cmd *cmd = sdt_cmd_of(l, queue_link);

		if (!must_wait(lu, cmd)) {
			ash_list_remove(l);
			start(cmd);
		}
	}
}

/* ------------------------------------------------------------ completion */

static void count(struct sdt_lu_stats *stats, const struct sdt_cmd *cmd, int status)
{
	if (status == -EBADE) {
		stats->conflicts++;
	} else if (status == -EILSEQ) {
		stats->miscompares++;
	} else if (status == -ECANCELED) {
		stats->aborts++;
	} else if (status) {
		stats->errors++;
	} else if (cmd->op == SDT_READ) {
		stats->reads++;
		stats->read_bytes += cmd->bytes;
	} else if (cmd->op == SDT_DEALLOCATE || cmd->op == SDT_WRITE_ZEROES) {
		stats->deallocations++;
	} else if (changes_data(cmd->op)) {
		stats->writes++;
		stats->write_bytes += cmd->bytes;
		stats->compare_and_writes += cmd->op == SDT_COMPARE_AND_WRITE;
	}
}

void sdt_cmd_complete(struct sdt_cmd *cmd, int status)
{
	struct sdt_lu *lu = cmd->nexus->lu;

	if (cmd->aborted)
		status = -ECANCELED;
	ash_list_remove(&cmd->link);
	lu->exclusive_count -= cmd->exclusive;
	cmd->nexus->in_flight--;
	count(&lu->stats, cmd, status);
	start_unblocked(lu);
	if (!sdt_lu_serving(lu) || !ash_list_empty(&lu->drains) || !ash_list_empty(&lu->reserving))
		sdt_lu_wake(lu);
	cmd->done(cmd, status);
}

void sdt_cmd_finish(struct sdt_cmd *cmd, int status)
{
	struct sdt_lu *lu = cmd->nexus->lu;

	cmd->status = status;
	cmd->stage = SDT_STAGE_FINISHED;
	ash_list_push_back(&lu->finished, &cmd->queue_link);
	sdt_lu_wake(lu);
}

static void conflict(struct sdt_cmd *cmd)
{
	cmd->status = -EBADE;
	sdt_reserving_add(cmd);
}

void sdt_cmd_abort(struct sdt_cmd *cmd)
{
	cmd->aborted = true;
	if (cmd->stage == SDT_STAGE_BLOCKED || cmd->stage == SDT_STAGE_QUEUED) {
		ash_list_remove(&cmd->queue_link);
		sdt_cmd_finish(cmd, -ECANCELED);
	} else if (cmd->stage == SDT_STAGE_RUNNING) {
		if (changes_data(cmd->op))
			make_exclusive(cmd);
		sdc_request_cancel(&cmd->req);
	} else if (cmd->stage == SDT_STAGE_COPYING) {
		sdt_copy_abort(cmd);
	}
}

/* ------------------------------------------------------------ execution */

static void issue(struct sdt_cmd *cmd, uint8_t kind, uint64_t offset, uint64_t bytes, uint8_t *data,
		  void (*done)(struct sdc_request *req, int status))
{
	struct sdc_io *io = &cmd->req.io;

	io->kind = kind;
	io->fua = kind == SDC_WRITE;
	io->no_unmap = kind == SDC_WRITE_ZEROES && cmd->no_unmap;
	io->offset = offset;
	io->bytes = bytes;
	io->iov1 = (struct iovec){data, bytes};
	io->iov = data ? &io->iov1 : NULL;
	io->iovcnt = data != NULL;
	cmd->req.done = done;
	sdc_session_submit(&cmd->nexus->lu->session, &cmd->req);
	if (cmd->urgent)
		sdc_request_expedite(&cmd->req);
}

static void on_last_step(struct sdc_request *req, int status)
{
	sdt_cmd_complete(sdt_cmd_of(req, req), status);
}

/* Return: true if the step that ended with @status was the command's last. */
static bool interrupted(struct sdt_cmd *cmd, int status)
{
	if (status || cmd->aborted)
		sdt_cmd_complete(cmd, status);
	else if (!sdt_cmd_allowed(cmd))
		sdt_cmd_complete(cmd, -EBADE);
	else
		return false;
	return true;
}

/*
 * FUA covers only writes of data. The flush is free unless a device has a volatile cache. It also
 * fails if another command's flush has reported a loss since this command started.
 */
static void flush_then_complete(struct sdc_request *req, int status)
{
	struct sdt_cmd *cmd = sdt_cmd_of(req, req);

	if (status || cmd->aborted) {
		sdt_cmd_complete(cmd, status);
		return;
	}
	req->done = on_last_step;
	sdc_session_flush_since(&cmd->nexus->lu->session, req, cmd->losses);
}

static void deallocate_next(struct sdc_request *req, int status)
{
	struct sdt_cmd *cmd = sdt_cmd_of(req, req);
	uint64_t offset, bytes;

	while (cmd->range_at < cmd->range_count &&
	       cmd->progress == cmd->ranges[cmd->range_at].bytes) {
		cmd->range_at++;
		cmd->progress = 0;
	}
	if (cmd->range_at == cmd->range_count) {
		flush_then_complete(req, status);
	} else if (!interrupted(cmd, status)) {
		offset = cmd->ranges[cmd->range_at].offset + cmd->progress;
		bytes = cmd->ranges[cmd->range_at].bytes - cmd->progress;
		/* Steps end at chunk boundaries, so that every whole chunk is freed. */
		if (bytes > SDT_DEALLOCATE_BYTES)
			bytes = SDT_DEALLOCATE_BYTES - offset % SDT_DEALLOCATE_BYTES;
		cmd->progress += bytes;
		issue(cmd, SDC_DISCARD, offset, bytes, NULL, deallocate_next);
	}
}

static void write_same_next(struct sdc_request *req, int status)
{
	struct sdt_cmd *cmd = sdt_cmd_of(req, req);
	uint64_t offset = cmd->offset + cmd->progress, left = cmd->bytes - cmd->progress;
	uint64_t bytes = left < cmd->data_bytes ? left : cmd->data_bytes;

	if (interrupted(cmd, status))
		return;
	cmd->progress += bytes;
	issue(cmd, SDC_WRITE, offset, bytes, cmd->data,
	      bytes == left ? on_last_step : write_same_next);
}

static void write_same(struct sdt_cmd *cmd)
{
	assert(cmd->data_bytes && cmd->data_bytes % SDT_SECTOR_BYTES == 0);
	for (uint32_t at = SDT_SECTOR_BYTES; at < cmd->data_bytes && at < cmd->bytes;
	     at += SDT_SECTOR_BYTES)
		memcpy(cmd->data + at, cmd->data, SDT_SECTOR_BYTES);
	write_same_next(&cmd->req, 0);
}

static void compare(struct sdc_request *req, int status)
{
	struct sdt_cmd *cmd = sdt_cmd_of(req, req);

	if (!status && cmd->expected && memcmp(cmd->scratch, cmd->expected, cmd->bytes) != 0) {
		cmd->mismatch = 0;
		while (cmd->scratch[cmd->mismatch] == cmd->expected[cmd->mismatch])
			cmd->mismatch++;
		status = -EILSEQ;
	}
	if (cmd->op == SDT_COMPARE)
		sdt_cmd_complete(cmd, status);
	else if (!interrupted(cmd, status))
		issue(cmd, SDC_WRITE, cmd->offset, cmd->bytes, cmd->data, on_last_step);
}

static void on_allocation(struct sdc_request *req, int status)
{
	struct sdt_cmd *cmd = sdt_cmd_of(req, req);

	cmd->extents = req->extents;
	cmd->extent_count = req->extent_count;
	sdt_cmd_complete(cmd, status);
}

static void start(struct sdt_cmd *cmd)
{
	uint64_t offset = cmd->offset, bytes = cmd->bytes;

	if (!sdt_cmd_allowed(cmd)) {
		conflict(cmd);
		return;
	}
	cmd->stage = SDT_STAGE_RUNNING;
	cmd->losses = cmd->nexus->lu->data->losses;
	switch (cmd->op) {
	case SDT_READ:
		issue(cmd, SDC_READ, offset, bytes, cmd->data, on_last_step);
		break;
	case SDT_WRITE:
		issue(cmd, SDC_WRITE, offset, bytes, cmd->data, on_last_step);
		break;
	case SDT_DEALLOCATE:
		deallocate_next(&cmd->req, 0);
		break;
	case SDT_WRITE_ZEROES:
		issue(cmd, SDC_WRITE_ZEROES, offset, bytes, NULL, flush_then_complete);
		break;
	case SDT_WRITE_SAME:
		write_same(cmd);
		break;
	case SDT_COMPARE:
	case SDT_COMPARE_AND_WRITE:
		issue(cmd, SDC_READ, offset, bytes, cmd->scratch, compare);
		break;
	default:
		assert(cmd->op == SDT_ALLOCATION);
		issue(cmd, SDC_BLOCK_STATUS, offset,
		      bytes < ALLOCATION_QUERY_BYTES ? bytes : ALLOCATION_QUERY_BYTES, NULL,
		      on_allocation);
	}
}

/* ------------------------------------------------------------ submission */

/* Validates one range and widens the command's lock to cover it. */
static int add_range(struct sdt_cmd *cmd, uint64_t size_bytes, uint64_t offset, uint64_t bytes)
{
	if (offset > size_bytes || bytes > size_bytes - offset)
		return -ERANGE;
	if ((offset | bytes) % SDT_SECTOR_BYTES)
		return -EINVAL;
	if (bytes && offset < cmd->lock_start)
		cmd->lock_start = offset;
	if (bytes && offset + bytes > cmd->lock_end)
		cmd->lock_end = offset + bytes;
	return 0;
}

static int validate(struct sdt_cmd *cmd, const struct sdc_export *data)
{
	int r = 0;

	if (data->read_only && changes_data(cmd->op))
		return -EROFS;
	if (cmd->op == SDT_FLUSH)
		return 0;
	if (cmd->op != SDT_DEALLOCATE)
		return add_range(cmd, data->size_bytes, cmd->offset, cmd->bytes);
	for (unsigned i = 0; i < cmd->range_count && r == 0; i++)
		r = add_range(cmd, data->size_bytes, cmd->ranges[i].offset, cmd->ranges[i].bytes);
	return r;
}

void sdt_cmd_submit(struct sdt_nexus *nexus, struct sdt_cmd *cmd)
{
	struct sdt_lu *lu = nexus->lu;
	int r;

	assert(nexus->active);
	nexus->in_flight++;
	cmd->nexus = nexus;
	cmd->sequence = lu->sequence++;
	cmd->progress = cmd->lock_end = 0;
	cmd->lock_start = UINT64_MAX;
	cmd->exclusive = cmd->aborted = cmd->urgent = false;
	cmd->status = 0;
	cmd->extent_count = cmd->range_at = cmd->segments_done = 0;
	cmd->copied_bytes = 0;
	ash_list_push_back(&lu->commands, &cmd->link);

	/* Another nexus's lost() callback may submit before this one has been ended. */
	if (!sdt_lu_serving(lu)) {
		sdt_cmd_finish(cmd, -ESHUTDOWN);
		return;
	}
	if (cmd->op == SDT_PR_IN || cmd->op == SDT_PR_OUT) {
		sdt_reserving_add(cmd);
		return;
	}
	if (cmd->op != SDT_COPY_ANCHOR && !sdt_cmd_allowed(cmd)) {
		conflict(cmd);
		return;
	}
	if (cmd->op == SDT_COPY || cmd->op == SDT_COPY_ANCHOR) {
		sdt_copy_begin(cmd);
		return;
	}
	r = validate(cmd, lu->data);
	if (r < 0 || !cmd->lock_end) {
		sdt_cmd_finish(cmd, r);
		return;
	}
	if (cmd->op == SDT_COMPARE_AND_WRITE) {
		make_exclusive(cmd);
		make_urgent(lu, cmd);
	}
	if (must_wait(lu, cmd)) {
		cmd->stage = SDT_STAGE_BLOCKED;
		ash_list_push_back(&lu->blocked, &cmd->queue_link);
	} else {
		start(cmd);
	}
}
