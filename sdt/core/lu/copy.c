// SPDX-License-Identifier: MIT
/*
 * SDT_COPY. A copy consists of ordinary commands on the nexuses of its volumes, so each step is
 * subject to their reservations, range locks, limits and fences. On every other nexus that it uses,
 * it keeps an anchor: a command that does nothing, so that aborts and drains there include the
 * copy.
 */
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "sdt/core/lu/lu_int.h"

#define PIECE_BYTES (1u << 20) /* a chunk of the destination */
#define WORKERS 4
#define RUNNING_MAX 4 /* copies per logical unit, which bounds their memory */
/* Each run costs a round trip, so a smaller hole between data is written as zeros. */
#define HOLE_MIN_BYTES (64u << 10)
#define RUNS_MAX (2 * PIECE_BYTES / HOLE_MIN_BYTES + 3)

struct run {
	uint32_t bytes;
	bool data;
};

/* Copies one piece at a time: finds its holes, reads it, then writes its runs. */
struct worker {
	struct sdt_cmd cmd;
	struct sdt_copy *copy;
	bool busy;
	uint8_t *buffer;
	uint64_t at;		 /* of the piece, in its segment */
	uint32_t bytes, written; /* of the piece */
	struct run runs[RUNS_MAX];
	unsigned run_count, run_at;
};

struct sdt_copy {
	struct sdt_cmd *cmd;
	int status;
	bool running, ending;
	uint64_t claimed; /* bytes of the current segment that workers have taken */
	struct worker workers[WORKERS];
	unsigned busy;
	struct sdt_cmd *anchors;
	unsigned anchor_count, anchors_left;
};

static void advance(struct sdt_copy *copy);

static const struct sdt_segment *segment_of(const struct sdt_copy *copy)
{
	return &copy->cmd->segments[copy->cmd->segments_done];
}

/* ------------------------------------------------------------ the end */

static void start_waiting(struct sdt_lu *lu)
{
	while (lu->copies_running < RUNNING_MAX && !ash_list_empty(&lu->copies)) {
		struct sdt_copy *copy = sdt_cmd_of(ash_list_pop(&lu->copies), queue_link)->copy;

		lu->copies_running++;
		copy->running = true;
		advance(copy);
	}
}

static void release(struct sdt_copy *copy)
{
	sdt_cmd_finish(copy->cmd, copy->status);
	for (unsigned i = 0; i < WORKERS; i++)
		free(copy->workers[i].buffer);
	free(copy->anchors);
	free(copy);
}

static void on_anchor_done(struct sdt_cmd *anchor, int status)
{
	struct sdt_copy *copy = anchor->copy;

	if (!--copy->anchors_left && copy->ending)
		release(copy);
}

/* No worker is busy. The command completes last, so that its caller can then drop the nexuses. */
static void end(struct sdt_copy *copy)
{
	copy->ending = true;
	if (copy->running)
		copy->cmd->nexus->lu->copies_running--;
	else
		ash_list_remove(&copy->cmd->queue_link);
	for (unsigned i = 0; i < copy->anchor_count; i++)
		if (copy->anchors[i].stage == SDT_STAGE_COPYING)
			sdt_cmd_finish(&copy->anchors[i], 0);
	if (!copy->anchors_left)
		release(copy);
}

static void fail(struct sdt_copy *copy, int status)
{
	if (copy->status || copy->ending)
		return;
	copy->status = status;
	copy->cmd->failed_segment = copy->cmd->segments_done;
	for (unsigned i = 0; i < WORKERS; i++)
		if (copy->workers[i].busy)
			sdt_cmd_abort(&copy->workers[i].cmd);
	if (!copy->busy)
		end(copy);
}

void sdt_copy_abort(struct sdt_cmd *cmd)
{
	if (cmd->op == SDT_COPY_ANCHOR)
		sdt_cmd_finish(cmd, -ECANCELED);
	fail(cmd->copy, cmd->op == SDT_COPY ? -ECANCELED : -ENOLINK);
}

/* ------------------------------------------------------------ pieces */

static void submit(struct worker *w, enum sdt_op op, uint32_t at, uint32_t bytes,
		   void (*done)(struct sdt_cmd *cmd, int status))
{
	const struct sdt_segment *s = segment_of(w->copy);
	bool source = op == SDT_ALLOCATION || op == SDT_READ;

	w->cmd.op = op;
	w->cmd.offset = (source ? s->from_offset : s->to_offset) + w->at + at;
	w->cmd.bytes = bytes;
	w->cmd.data = op == SDT_READ || op == SDT_WRITE ? w->buffer + at : NULL;
	w->cmd.done = done;
	sdt_cmd_submit(source ? s->from : s->to, &w->cmd);
}

static int status_of(const struct worker *w, int status)
{
	if ((status == -ESHUTDOWN || status == -ECANCELED) && w->cmd.nexus != w->copy->cmd->nexus)
		return -ENOLINK;
	if (status == -EIO && (w->cmd.op == SDT_ALLOCATION || w->cmd.op == SDT_READ))
		return -ENODATA;
	return status;
}

static void end_piece(struct worker *w, int status)
{
	struct sdt_copy *copy = w->copy;
	struct sdt_lu *lu = copy->cmd->nexus->lu;

	w->busy = false;
	if (status)
		fail(copy, status_of(w, status));
	else if (!copy->status)
		copy->cmd->copied_bytes += w->bytes;
	copy->busy--;
	advance(copy);
	start_waiting(lu);
}

static void write_next(struct sdt_cmd *cmd, int status)
{
	struct worker *w = ash_container_of(cmd, struct worker, cmd);
	const struct run *run = &w->runs[w->run_at];

	if (status || w->copy->status || w->run_at == w->run_count) {
		end_piece(w, status);
		return;
	}
	w->run_at++;
	w->written += run->bytes;
	submit(w, run->data ? SDT_WRITE : SDT_WRITE_ZEROES, w->written - run->bytes, run->bytes,
	       write_next);
}

static void add_run(struct worker *w, uint32_t bytes, bool data)
{
	struct run *runs = w->runs;

	if (data && w->run_count > 1 && !runs[w->run_count - 1].data &&
	    runs[w->run_count - 1].bytes < HOLE_MIN_BYTES)
		bytes += runs[--w->run_count].bytes;
	if (w->run_count && runs[w->run_count - 1].data == data)
		runs[w->run_count - 1].bytes += bytes;
	else
		runs[w->run_count++] = (struct run){bytes, data};
}

static void on_allocation(struct sdt_cmd *cmd, int status)
{
	struct worker *w = ash_container_of(cmd, struct worker, cmd);
	uint32_t left = w->bytes;

	if (status || w->copy->status) {
		end_piece(w, status);
		return;
	}
	for (unsigned i = 0; i < cmd->extent_count && left; i++) {
		uint32_t bytes = (uint32_t)MIN(cmd->extents[i].bytes, left);

		add_run(w, bytes, cmd->extents[i].data);
		left -= bytes;
	}
	if (left)
		add_run(w, left, true);
	if (w->run_count == 1 && !w->runs[0].data) {
		write_next(cmd, 0);
		return;
	}
	if (!w->buffer)
		w->buffer = aligned_alloc(4096, PIECE_BYTES);
	if (w->buffer)
		submit(w, SDT_READ, 0, w->bytes, write_next);
	else
		end_piece(w, -ENOMEM);
}

/* ------------------------------------------------------------ segments */

static bool overlaps_itself(const struct sdt_segment *s)
{
	return s->from->lu == s->to->lu && s->from_offset < s->to_offset + s->bytes &&
	       s->to_offset < s->from_offset + s->bytes;
}

/* As memmove() does, it runs backwards if it would otherwise overwrite what it has yet to read. */
static void begin_piece(struct worker *w, const struct sdt_segment *s)
{
	struct sdt_copy *copy = w->copy;
	uint64_t left = s->bytes - copy->claimed;

	if (overlaps_itself(s) && s->to_offset > s->from_offset) {
		w->bytes = (uint32_t)MIN(left, (s->to_offset + left - 1) % PIECE_BYTES + 1);
		w->at = left - w->bytes;
	} else {
		w->at = copy->claimed;
		w->bytes = (uint32_t)MIN(left, PIECE_BYTES - (s->to_offset + w->at) % PIECE_BYTES);
	}
	copy->claimed += w->bytes;
	copy->busy++;
	w->busy = true;
	w->written = w->run_count = w->run_at = 0;
	submit(w, SDT_ALLOCATION, 0, w->bytes, on_allocation);
}

/* A segment may read what an earlier one wrote, so they run one after the other. */
static void advance(struct sdt_copy *copy)
{
	struct sdt_cmd *cmd = copy->cmd;

	while (!copy->status && cmd->segments_done < cmd->segment_count) {
		const struct sdt_segment *s = segment_of(copy);
		unsigned workers = overlaps_itself(s) ? 1 : WORKERS;

		for (unsigned i = 0; i < workers && copy->claimed < s->bytes; i++)
			if (!copy->workers[i].busy)
				begin_piece(&copy->workers[i], s);
		if (copy->busy)
			return;
		cmd->segments_done++;
		copy->claimed = 0;
	}
	if (!copy->busy)
		end(copy);
}

/* ------------------------------------------------------------ the start */

static bool fits(const struct sdt_nexus *nexus, uint64_t offset, uint64_t bytes)
{
	uint64_t size_bytes = nexus->lu->data->size_bytes;

	return offset <= size_bytes && bytes <= size_bytes - offset;
}

static int validate(const struct sdt_segment *s)
{
	if (!sdt_lu_serving(s->from->lu) || !sdt_lu_serving(s->to->lu))
		return -ENOLINK;
	if (s->to->lu->data->read_only)
		return -EROFS;
	if (!fits(s->from, s->from_offset, s->bytes) || !fits(s->to, s->to_offset, s->bytes))
		return -ERANGE;
	return (s->from_offset | s->to_offset | s->bytes) % SDT_SECTOR_BYTES ? -EINVAL : 0;
}

static void anchor(struct sdt_copy *copy, struct sdt_nexus *nexus)
{
	struct sdt_cmd *cmd;

	if (nexus == copy->cmd->nexus)
		return;
	for (unsigned i = 0; i < copy->anchor_count; i++)
		if (copy->anchors[i].nexus == nexus)
			return;
	if (!copy->anchors)
		copy->anchors = ash_xcalloc(2 * (size_t)copy->cmd->segment_count, sizeof(*cmd));
	cmd = &copy->anchors[copy->anchor_count++];
	copy->anchors_left++;
	cmd->op = SDT_COPY_ANCHOR;
	cmd->copy = copy;
	cmd->done = on_anchor_done;
	sdt_cmd_submit(nexus, cmd);
}

void sdt_copy_begin(struct sdt_cmd *cmd)
{
	struct sdt_lu *lu = cmd->nexus->lu;
	struct sdt_copy *copy;

	cmd->stage = SDT_STAGE_COPYING;
	if (cmd->op == SDT_COPY_ANCHOR)
		return;
	for (unsigned i = 0; i < cmd->segment_count; i++) {
		int r = validate(&cmd->segments[i]);

		if (r < 0) {
			cmd->failed_segment = i;
			sdt_cmd_finish(cmd, r);
			return;
		}
	}
	copy = cmd->copy = ash_xcalloc(1, sizeof(*copy));
	copy->cmd = cmd;
	for (unsigned i = 0; i < WORKERS; i++)
		copy->workers[i].copy = copy;
	for (unsigned i = 0; i < cmd->segment_count; i++) {
		anchor(copy, cmd->segments[i].from);
		anchor(copy, cmd->segments[i].to);
	}
	ash_list_push_back(&lu->copies, &cmd->queue_link);
	start_waiting(lu);
}
