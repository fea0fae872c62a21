// SPDX-License-Identifier: MIT
/* Transfers of lines to and from the SSD, and group commits of the table. */
#include "common/base/crc.h"
#include "sds/core/cache/cache_int.h"

void dc_ssd_submit(struct dc_tier *t, struct ash_disk_op *op)
{
	t->ssd_ops++;
	ash_disk_submit(t->ssd, op);
}

bool dc_ssd_completed(struct dc_tier *t, int result)
{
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
static bool window_verifies(const struct dc_request *r)
{
	for (size_t i = 0; i < r->count; i++) {
		const struct dc_line *line;

		if (r->slot[i] == DC_NONE)
			continue;
		line = &r->tier->lines.line[r->slot[i]];
		if (line->crc_known &&
		    line->crc != ash_crc32c_block(r->data + i * ASH_BLOCK_BYTES, false))
			return false;
	}
	return true;
}

static void transferred(struct ash_disk_op *op, int result)
{
	struct dc_request *r = op->owner;

	r->pending--;
	if (!dc_ssd_completed(r->tier, result) || r->pending)
		return;
	if (op->kind == ASH_DISK_READ && !window_verifies(r))
		dc_tier_stop(r->tier, -EBADMSG);
	else
		r->then(r);
}

static void transfer(struct dc_request *r, unsigned kind, bool fua,
		     void (*then)(struct dc_request *r))
{
	struct dc_tier *t = r->tier;
	uint64_t first_line = 1 + (uint64_t)sds_share_table_blocks(t->lines.count);

	r->wait = DC_WAIT_SSD;
	r->then = then;
	for (size_t i = 0, run; i < r->count; i += run) {
		struct ash_disk_op *op = &r->ssd_op[r->pending];

		run = 1;
		if (r->slot[i] == DC_NONE)
			continue;
		while (i + run < r->count && r->slot[i + run] == r->slot[i] + run)
			run++;
		dc_op_init(op, kind, first_line + r->slot[i], r->data + i * ASH_BLOCK_BYTES, run,
			   fua);
		op->done = transferred;
		op->owner = r;
		r->pending++;
		dc_ssd_submit(t, op);
	}
	assert(r->pending);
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
	}
	r->tier->changed |= durable;
	transfer(r, ASH_DISK_WRITE, durable && ASH_RULE(CACHE_DATA_FIRST), then);
}

/* ------------------------------------------------------------ the table */

void dc_table_encode(const struct dc_tier *t, uint32_t index, uint8_t out[ASH_BLOCK_BYTES])
{
	uint64_t blocks[SDS_SHARE_TABLE_LINES] = {0};
	uint32_t first = index * SDS_SHARE_TABLE_LINES;

	for (uint32_t i = 0; t->lines.dirty && i < SDS_SHARE_TABLE_LINES; i++)
		if (first + i < t->lines.count && t->lines.line[first + i].state == DC_DIRTY)
			blocks[i] = t->lines.line[first + i].block;
	sds_share_table_encode(t->header.binding, index, blocks, out);
}

static void commit_run(struct dc_tier *t);

static void committed(struct ash_disk_op *op, int result)
{
	struct dc_tier *t = op->owner;
	struct dc_request *r = t->commit.batch, *next;

	t->commit.pending--;
	if (!dc_ssd_completed(t, result) || t->commit.pending)
		return;
	commit_run(t);
	for (; r && !t->stopped; r = next) {
		next = r->next_commit;
		r->then(r);
	}
}

static void add_table_blocks(const struct dc_request *r, uint32_t *list, unsigned *count)
{
	for (unsigned i = 0; i < r->count; i++) {
		uint32_t index = r->slot[i] / SDS_SHARE_TABLE_LINES;
		unsigned k = *count;

		while (k > 0 && list[k - 1] != index)
			k--;
		if (!k && r->slot[i] != DC_NONE)
			list[(*count)++] = index;
	}
}

/* One batch at a time, so that two versions of a table block are never in flight together. */
static void commit_run(struct dc_tier *t)
{
	struct dc_request *r = t->commit.head, *last = NULL;
	uint32_t list[DC_COMMIT_BLOCKS];
	unsigned count = 0;

	if (t->commit.pending)
		return;
	for (; r && count + r->count <= DC_COMMIT_BLOCKS; r = r->next_commit) {
		add_table_blocks(r, list, &count);
		last = r;
	}
	if (!last)
		return;
	t->commit.batch = t->commit.head;
	t->commit.head = r;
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
	commit_run(t);
}
