// SPDX-License-Identifier: MIT
/* Transfers of lines to and from the SSD, and group commits of the table. */
#include "common/base/check.h"
#include "common/base/crc.h"
#include "sds/core/cache/cache_int.h"

/* An SSD with so many new bad lines within the period is given up. */
#define ERRORS_MAX 64U
#define ERRORS_PERIOD_NS (600000 * DC_MS)

void dc_ssd_submit(struct dc_tier *t, struct ash_disk_op *op)
{
	t->ssd_ops++;
	ash_disk_submit(t->ssd, op);
}

bool dc_ssd_completed(struct dc_tier *t, int result)
{
	assert(t->ssd_ops > 0);
	t->ssd_ops--;
	if (t->stopped)
		dc_tier_reap(t);
	else if (result)
		dc_tier_stop(t, result);
	return !t->stopped;
}

uint64_t dc_ssd_oldest_ns(const struct dc_tier *t)
{
	uint64_t oldest = t->meta_busy ? t->meta_op.submitted_ns : 0;

	ash_list_each(l, &t->active) {
		const struct dc_request *r = ash_container_of(l, struct dc_request, link);

		if (r->pending && (!oldest || r->ssd_op[0].submitted_ns < oldest))
			oldest = r->ssd_op[0].submitted_ns;
	}
	return oldest;
}

/* ------------------------------------------------------------ lines */

/* Lines that were dirty at a restart have no checksum here; the store verifies those. */
static bool verifies(const struct dc_request *r, size_t i)
{
	const struct dc_line *line = &r->tier->lines.line[r->slot[i]];

	return !line->crc_known ||
	       line->crc == ash_crc32c_block(r->data + i * ASH_BLOCK_BYTES, false);
}

static void wear(struct dc_tier *t, uint32_t slot)
{
	dc_line_set_bad(&t->lines, slot, true);
	if (t->lines.line[slot].worn)
		return;
	t->lines.line[slot].worn = 1;
	t->stats.errors++;
	if (!t->recent_errors || t->port->turn_ns >= t->errors_ns + ERRORS_PERIOD_NS) {
		t->errors_ns = t->port->turn_ns;
		t->recent_errors = 0;
	}
	t->recent_errors++;
}

/* The SSD has lost or changed it while it was not in use, which says nothing about the slot. */
static void drop_kept(struct dc_tier *t, uint32_t slot)
{
	if (t->lines.line[slot].bad)
		return;
	dc_line_set_bad(&t->lines, slot, true);
	t->stats.kept_bytes -= ASH_BLOCK_BYTES;
	t->stats.dropped_bytes += ASH_BLOCK_BYTES;
}

static void judge_lines(struct dc_request *r, const struct ash_disk_op *op)
{
	struct dc_lines *l = &r->tier->lines;

	for (unsigned i = 0; i < r->count; i++) {
		struct dc_line *line;

		if (r->slot[i] == DC_NONE)
			continue;
		line = &l->line[r->slot[i]];
		if (op->kind == ASH_DISK_READ && !(r->failed >> i & 1) && !verifies(r, i)) {
			r->failed |= 1U << i;
			if (line->kept) {
				drop_kept(r->tier, r->slot[i]);
				continue;
			}
		}
		if (r->failed >> i & 1) {
			wear(r->tier, r->slot[i]);
			continue;
		}
		line->kept = 0;
		if (op->kind == ASH_DISK_WRITE)
			line->durable = op->fua;
		if (line->state == DC_DIRTY && line->durable)
			dc_line_set_bad(l, r->slot[i], false);
	}
}

static void submit_lines(struct dc_request *r, unsigned kind, bool fua);

static void transferred(struct ash_disk_op *op, int result)
{
	struct dc_request *r = op->owner;
	struct dc_tier *t = r->tier;

	assert(r->pending > 0);
	r->pending--;
	if (result == -EIO)
		r->failed |= 1U << ((uint8_t *)op->iov1.iov_base - r->data) / ASH_BLOCK_BYTES;
	if (!dc_ssd_completed(t, result == -EIO ? 0 : result) || r->pending)
		return;
	if (r->failed && !r->singly) {
		r->singly = true;
		submit_lines(r, op->kind, op->fua);
		return;
	}
	judge_lines(r, op);
	if (t->recent_errors >= ERRORS_MAX)
		dc_tier_stop(t, -EIO);
	else
		r->then(r);
}

static void submit_lines(struct dc_request *r, unsigned kind, bool fua)
{
	struct dc_tier *t = r->tier;

	assert(!r->pending);
	r->failed = 0;
	for (size_t i = 0, run; i < r->count; i += run) {
		struct ash_disk_op *op = &r->ssd_op[r->pending];

		run = 1;
		if (r->slot[i] == DC_NONE)
			continue;
		while (!r->singly && i + run < r->count && r->slot[i + run] == r->slot[i] + run)
			run++;
		dc_op_init(op, kind, dc_line_position(t, r->slot[i]), r->data + i * ASH_BLOCK_BYTES,
			   run, fua);
		op->done = transferred;
		op->owner = r;
		r->pending++;
		dc_ssd_submit(t, op);
	}
	assert(r->pending);
}

static void transfer(struct dc_request *r, unsigned kind, bool fua,
		     void (*then)(struct dc_request *r))
{
	r->wait = DC_WAIT_SSD;
	r->then = then;
	r->singly = false;
	submit_lines(r, kind, fua);
}

void dc_flash_read(struct dc_request *r, void (*then)(struct dc_request *r))
{
	transfer(r, ASH_DISK_READ, false, then);
}

void dc_flash_write(struct dc_request *r, bool durable, void (*then)(struct dc_request *r))
{
	for (size_t i = 0; i < r->count; i++) {
		struct dc_line *line;

		if (r->slot[i] == DC_NONE)
			continue;
		line = &r->tier->lines.line[r->slot[i]];
		line->crc = ash_crc32c_block(r->data + i * ASH_BLOCK_BYTES, false);
		line->crc_known = 1;
		line->durable = line->kept = 0;
	}
	r->tier->changed |= durable;
	transfer(r, ASH_DISK_WRITE, durable && ASH_RULE(CACHE_DATA_FIRST), then);
}

/* ------------------------------------------------------------ the table */

void dc_table_encode(struct dc_tier *t, uint32_t index, uint8_t out[ASH_BLOCK_BYTES])
{
	uint64_t blocks[SDS_SHARE_TABLE_LINES] = {0};
	uint32_t first = index * SDS_SHARE_TABLE_LINES;

	for (uint32_t i = 0; t->lines.dirty && i < SDS_SHARE_TABLE_LINES; i++)
		if (first + i < t->lines.count && t->lines.line[first + i].state == DC_DIRTY)
			blocks[i] = t->lines.line[first + i].block;
	sds_share_table_encode(t->header.binding, index, blocks, dc_versions_advance(t, index),
			       out);
}

static void note_listed(const struct dc_request *r)
{
	for (unsigned i = 0; i < r->count; i++) {
		struct dc_line *line =
			r->slot[i] == DC_NONE ? NULL : &r->tier->lines.line[r->slot[i]];

		if (line)
			line->listed = line->state == DC_DIRTY;
	}
}

static void committed(struct ash_disk_op *op, int result)
{
	struct dc_tier *t = op->owner;
	struct dc_request *r = t->commit.batch, *next;

	assert(t->commit.pending > 0);
	t->commit.pending--;
	if (!dc_ssd_completed(t, result) || t->commit.pending)
		return;
	ASH_ASSERT_RULE(CACHE_COMMIT, op->fua);
	dc_flash_run_commits(t);
	for (; r && !t->stopped; r = next) {
		next = r->next_commit;
		note_listed(r);
		r->then(r);
	}
}

static void add_table_block(uint32_t index, uint32_t *list, unsigned *count)
{
	unsigned k = *count;

	while (k > 0 && list[k - 1] != index)
		k--;
	if (!k)
		list[(*count)++] = index;
}

/* One batch at a time, so that two versions of a table block are never in flight together. */
void dc_flash_run_commits(struct dc_tier *t)
{
	struct dc_request *r = t->commit.head, *last = NULL;
	uint32_t list[DC_COMMIT_BLOCKS];
	unsigned count = 0;

	if (t->commit.pending)
		return;
	if (t->next_header == DC_HEADER_DUE)
		dc_binding_write_due_header(t);
	if (t->next_header)
		return;
	for (; r && count + r->count <= DC_COMMIT_BLOCKS; r = r->next_commit) {
		for (unsigned i = 0; i < r->count; i++)
			if (r->slot[i] != DC_NONE)
				add_table_block(r->slot[i] / SDS_SHARE_TABLE_LINES, list, &count);
		last = r;
	}
	while (t->cache->store && t->commit.mend_at < t->commit.mend_end &&
	       count < DC_COMMIT_BLOCKS)
		add_table_block(t->commit.mend_at++, list, &count);
	if (!count && !last)
		return;
	if (!count) /* requests without lines also wait for a write */
		add_table_block(0, list, &count);
	t->commit.batch = last ? t->commit.head : NULL;
	t->commit.head = r;
	if (last)
		last->next_commit = NULL;
	t->commit.pending = count;
	t->changed = true;
	for (size_t i = 0; i < count; i++) {
		struct ash_disk_op *op = &t->commit.op[i];
		uint8_t *data = t->commit.data + i * ASH_BLOCK_BYTES;

		dc_table_encode(t, list[i], data);
		dc_op_init(op, ASH_DISK_WRITE, 1 + (uint64_t)list[i], data, 1,
			   ASH_RULE(CACHE_COMMIT));
		op->done = committed;
		op->owner = t;
		dc_ssd_submit(t, op);
	}
}

void dc_flash_commit(struct dc_request *r, void (*then)(struct dc_request *r))
{
	struct dc_tier *t = r->tier;

	r->wait = DC_WAIT_SSD;
	r->then = then;
	r->next_commit = NULL;
	*(t->commit.head ? &t->commit.tail->next_commit : &t->commit.head) = r;
	t->commit.tail = r;
	dc_flash_run_commits(t);
}
