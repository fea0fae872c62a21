// SPDX-License-Identifier: MIT
/*
 * Reads and writes of the store. A miss transfers exactly what was asked for, and a write that
 * finds no room goes to the disk instead of waiting.
 */
#include "common/base/check.h"
#include "sds/core/cache/cache_int.h"

#define SEQUENTIAL_BLOCKS 64U  /* a stream bypasses the cache from this length on */
#define FILL_SSD_OPS 64U       /* a busier SSD gets no fills */
#define STREAM_GAP_BLOCKS 512U /* about a track */
#define STREAM_WINDOW 64U      /* requests; see must_hold_back() */

/* ------------------------------------------------------------ requests and their locks */

static bool conflicts(const struct dc_request *r, uint64_t first, uint64_t end, bool shared)
{
	return r->first < end && first < r->end && !(shared && r->shared);
}

bool dc_request_is_blocked(const struct dc_request *r)
{
	for (const struct ash_list *l = r->tier->active.next; l != &r->link; l = l->next)
		if (conflicts(ash_container_of(l, struct dc_request, link), r->first, r->end,
			      r->shared))
			return true;
	return false;
}

/*
 * With the journal on the SSD a stream of writes never pauses, so the disk's scheduler would starve
 * any request that it has skipped. The stream may only get a window ahead of its oldest request.
 */
static bool must_hold_back(const struct dc_request *r)
{
	if (!r->stream || r->op->kind != ASH_DISK_WRITE)
		return false;
	for (const struct ash_list *l = r->tier->active.next; l != &r->link; l = l->next) {
		const struct dc_request *older = ash_container_of(l, struct dc_request, link);

		if (older->stream == r->stream && older->wait == DC_WAIT_DISK &&
		    older->position + STREAM_WINDOW <= r->position)
			return true;
	}
	return false;
}

struct dc_request *dc_request_get(struct dc_tier *t, uint64_t first, uint64_t end)
{
	struct ash_list *l = ash_list_pop(&t->idle);
	struct dc_request *r;

	if (!l)
		return NULL;
	r = ash_container_of(l, struct dc_request, link);
	r->op = NULL;
	r->first = first;
	r->end = end;
	r->shared = r->admit = r->absorbs = r->drains = false;
	r->wait = DC_WAIT_LOCK;
	r->stream = NULL;
	r->count = 0;
	ash_list_push_back(&t->active, &r->link);
	return r;
}

static void window_close(struct dc_request *r)
{
	struct dc_lines *l = &r->tier->lines;

	for (unsigned i = 0; i < r->count; i++) {
		struct dc_line *line;

		if (r->slot[i] == DC_NONE)
			continue;
		line = &l->line[r->slot[i]];
		line->pins--;
		assert(line->listed == (line->state == DC_DIRTY));
		if (line->state == DC_DIRTY && !line->bad && ASH_RULE(CACHE_DATA_FIRST))
			ASH_ASSERT_RULE(CACHE_UPDATE, line->durable);
		if (line->state == DC_RESERVED ||
		    (line->state == DC_CLEAN && line->bad && !line->pins))
			dc_line_set(l, r->slot[i], DC_FREE);
	}
	r->count = 0;
}

static bool is_usable(const struct dc_line *line, enum dc_line_state least)
{
	return line->state == DC_DIRTY || (line->state >= least && !line->bad);
}

/* Pins the lines whose state is at least @least. Return: their number. */
static unsigned window_open(struct dc_request *r, uint64_t at, enum dc_line_state least)
{
	struct dc_lines *l = &r->tier->lines;
	unsigned found = 0;

	window_close(r);
	r->at = at;
	r->count = r->end - at < DC_REQUEST_LINES ? (unsigned)(r->end - at) : DC_REQUEST_LINES;
	for (unsigned i = 0; i < r->count; i++) {
		uint32_t slot = dc_line_find(l, at + i);

		r->slot[i] = slot != DC_NONE && is_usable(&l->line[slot], least) ? slot : DC_NONE;
		if (r->slot[i] == DC_NONE)
			continue;
		l->line[slot].pins++;
		found++;
	}
	return found;
}

unsigned dc_window_of_dirty(struct dc_request *r, uint64_t at)
{
	return window_open(r, at, DC_DIRTY);
}

/* Reserves and pins lines for the window's blocks that have none. Return: their number. */
static unsigned window_reserve(struct dc_request *r)
{
	struct dc_lines *l = &r->tier->lines;
	unsigned reserved = 0;

	for (unsigned i = 0; i < r->count; i++) {
		if (dc_line_find(l, r->at + i) != DC_NONE)
			continue;
		r->slot[i] = dc_line_reserve(l, r->at + i);
		if (r->slot[i] == DC_NONE)
			break;
		l->line[r->slot[i]].pins++;
		reserved++;
	}
	return reserved;
}

/* Return: how many lines had another state. */
static unsigned window_set(struct dc_request *r, enum dc_line_state state)
{
	struct dc_lines *l = &r->tier->lines;
	unsigned changed = 0;

	for (unsigned i = 0; i < r->count; i++) {
		if (r->slot[i] == DC_NONE || l->line[r->slot[i]].state == state)
			continue;
		dc_line_set(l, r->slot[i], state);
		changed++;
	}
	return changed;
}

static void window_reference(struct dc_request *r)
{
	for (unsigned i = 0; i < r->count; i++)
		if (r->slot[i] != DC_NONE)
			r->tier->lines.line[r->slot[i]].referenced = 1;
}

/* Copies the window's lines between the request and the store's buffer. */
static void window_copy(struct dc_request *r, bool to_store)
{
	uint8_t *theirs = (uint8_t *)r->op->iov->iov_base + (r->at - r->first) * ASH_BLOCK_BYTES;

	for (size_t i = 0; i < r->count; i++) {
		size_t at = i * ASH_BLOCK_BYTES;

		if (r->slot[i] != DC_NONE)
			memcpy(to_store ? theirs + at : r->data + at,
			       to_store ? r->data + at : theirs + at, ASH_BLOCK_BYTES);
	}
}

static void begin(struct dc_request *r);

static void wake(struct dc_tier *t)
{
	struct ash_disk_op *op;
	struct dc_request *r;

	for (const struct ash_list *l = t->active.next; l != &t->active;) {
		r = ash_container_of(l, struct dc_request, link);
		l = l->next;
		if (r->wait == DC_WAIT_STREAM && !must_hold_back(r))
			dc_disk_submit(r);
		if (r->wait != DC_WAIT_LOCK || dc_request_is_blocked(r))
			continue;
		if (r->op)
			begin(r);
		else
			dc_drain_start(r);
	}
	while (!ash_list_empty(&t->idle) && (op = dc_queue_pop(&t->waiting)))
		dc_submit(t, op);
	dc_drain_run(t);
}

void dc_request_end(struct dc_request *r)
{
	struct dc_tier *t = r->tier;

	if (t->stopped)
		return;
	window_close(r);
	ash_list_remove(&r->link);
	ash_list_push_front(&t->idle, &r->link); /* its buffer is warm */
	wake(t);
}

/* The store may submit or close from its callback. */
static void complete(struct dc_request *r, int result)
{
	struct ash_disk_op *op = r->op;

	r->op = NULL;
	op->done(op, result);
}

static void fail(struct dc_request *r, int result)
{
	complete(r, result);
	dc_request_end(r);
}

/*
 * If the SSD has not returned a dirty line, the read fails: the disk's block is stale. An uncached
 * read also fails for a line that the disk refuses, so that the repair gives it another place.
 */
static bool fails_for_lost_line(struct dc_request *r)
{
	for (unsigned i = 0; i < r->count; i++) {
		const struct dc_line *line =
			r->slot[i] == DC_NONE ? NULL : &r->tier->lines.line[r->slot[i]];
		bool failed = r->failed >> i & 1;

		if (!line || line->state != DC_DIRTY || (!failed && !line->refused))
			continue;
		r->op->by_cache = true;
		if (failed || r->op->uncached) {
			fail(r, -EIO);
			return true;
		}
	}
	return false;
}

static void complete_hit(struct dc_request *r)
{
	struct sds_dcache *c = r->tier->cache;

	c->served_work += 1 + r->op->bytes / SDS_HEALTH_WORK_BYTES;
	c->served_wait_ns += c->port->turn_ns - r->op->submitted_ns;
	r->op->by_cache = true;
	complete(r, 0);
	dc_request_end(r);
}

/* ------------------------------------------------------------ through the disk */

void dc_disk_submit(struct dc_request *r)
{
	struct dc_tier *t = r->tier;

	r->wait = DC_WAIT_DISK;
	r->disk_op.owner = r;
	t->disk_ops++;
	t->cache->disk_ops++;
	ash_disk_submit(t->cache->lower, &r->disk_op);
}

bool dc_disk_completed(struct dc_request *r, int result)
{
	struct dc_tier *t = r->tier;

	t->disk_ops--;
	t->cache->disk_ops--;
	r->wait = DC_WAIT_SSD;
	if (!t->stopped)
		return true;
	if (r->op)
		complete(r, t->cache->failed ? -ENODEV : result);
	dc_tier_reap(t);
	return false;
}

static void filled(struct dc_request *r)
{
	window_set(r, DC_CLEAN);
	dc_request_end(r);
}

/* The store does not wait for the fill. */
static void complete_and_fill(struct dc_request *r)
{
	struct dc_tier *t = r->tier;
	bool fill = r->admit && t->ssd_ops < FILL_SSD_OPS;

	window_close(r);
	if (fill) {
		r->at = r->first;
		r->count = (unsigned)(r->end - r->first);
		memset(r->slot, 0xff, sizeof(r->slot));
		fill = window_reserve(r) > 0;
	}
	if (fill) {
		window_copy(r, false);
		dc_flash_write(r, false, filled);
	}
	complete(r, 0);
	if (!fill)
		dc_request_end(r);
}

static void window_read(struct dc_request *r);
static void window_written(struct dc_request *r);
static void pass(struct dc_request *r);

/* Dirty lines override what a read got from the disk, and a write must update them. */
static void next_dirty_window(struct dc_request *r, uint64_t at)
{
	bool read = r->op->kind == ASH_DISK_READ;

	for (; r->tier->lines.dirty && at < r->end; at += DC_REQUEST_LINES) {
		if (!dc_window_of_dirty(r, at))
			continue;
		for (unsigned i = 0; !read && i < r->count; i++) {
			if (r->slot[i] == DC_NONE)
				continue;
			r->tier->lines.line[r->slot[i]].durable = 0;
			r->tier->lines.line[r->slot[i]].refused = 0;
		}
		if (!read && !ASH_RULE(CACHE_UPDATE))
			continue;
		if (read) {
			dc_flash_read(r, window_read);
		} else {
			window_copy(r, false);
			dc_flash_write(r, true, window_written);
		}
		return;
	}
	complete_and_fill(r);
}

static void window_read(struct dc_request *r)
{
	if (fails_for_lost_line(r))
		return;
	window_copy(r, true);
	next_dirty_window(r, r->at + r->count);
}

/* Return: the first line of the window that is dirty in a worn slot, or r->count. */
static unsigned window_find_worn(const struct dc_request *r)
{
	const struct dc_line *lines = r->tier->lines.line;
	unsigned i = 0;

	while (i < r->count && (r->slot[i] == DC_NONE || !lines[r->slot[i]].worn ||
				lines[r->slot[i]].state != DC_DIRTY))
		i++;
	return i;
}

static void window_written(struct dc_request *r)
{
	unsigned worn = window_find_worn(r);

	if (worn < r->count)
		dc_drain_evict(r, worn);
	else
		next_dirty_window(r, r->at + r->count);
}

void dc_write_evicted(struct dc_request *r, int result)
{
	if (result)
		fail(r, result);
	else
		window_written(r);
}

static void read_hit(struct dc_request *r)
{
	if (fails_for_lost_line(r))
		return;
	if (r->failed) {
		pass(r);
		return;
	}
	window_copy(r, true);
	complete_hit(r);
}

/* Pins the lines that may answer the read. Return: their number. */
static unsigned window_of_read(struct dc_request *r)
{
	if (r->end - r->first >= DC_REQUEST_LINES)
		return 0;
	return window_open(r, r->first, r->op->uncached ? DC_DIRTY : DC_CLEAN);
}

static void passed(struct ash_disk_op *op, int result)
{
	struct dc_request *r = op->owner;

	if (!dc_disk_completed(r, result))
		return;
	dc_drain_note_served(r->tier);
	r->op->by_cache = op->by_cache;
	if (result == -EIO && op->kind == ASH_DISK_READ && window_of_read(r) == r->end - r->first) {
		dc_flash_read(r, read_hit); /* it went to the disk only to keep a stream whole */
		return;
	}
	if (result || op->kind == ASH_DISK_PUNCH) {
		complete(r, result);
		dc_request_end(r);
		return;
	}
	next_dirty_window(r, r->first);
}

static void pass(struct dc_request *r)
{
	window_close(r);
	r->disk_op = *r->op;
	r->disk_op.done = passed;
	if (must_hold_back(r))
		r->wait = DC_WAIT_STREAM;
	else
		dc_disk_submit(r);
}

/* ------------------------------------------------------------ admission */

/* Return: whether @r continues a stream that is long enough to count as sequential. */
static bool join_stream(struct dc_tier *t, struct dc_request *r)
{
	struct dc_stream *s = t->stream;

	while (s < t->stream + DC_STREAMS && s->end != r->first)
		s++;
	if (s == t->stream + DC_STREAMS) {
		s = &t->stream[t->next_stream++ % DC_STREAMS];
		s->blocks = s->hits_from = 0;
	}
	s->end = r->end;
	s->blocks += r->end - r->first;
	if (s->blocks <= SEQUENTIAL_BLOCKS)
		return false;
	r->stream = s;
	r->position = s->requests++;
	return true;
}

static bool missed_before(const struct dc_request *r)
{
	bool again = false;

	for (uint64_t block = r->first; block < r->end; block++)
		again |= dc_line_missed(&r->tier->lines, block);
	return again;
}

static bool is_metadata(const struct dc_request *r)
{
	const struct sds_store *store = r->tier->cache->store;

	return !store || sds_store_is_metadata(store, r->op->offset);
}

/* Cells are allocated in sequence, however scattered their writes are. */
static bool is_in_cells(const struct dc_request *r)
{
	return sds_store_is_shared(r->tier->cache->store, r->op->offset);
}

/* A fault that hit dirty data and its checksums together would leave nothing to reveal it. */
static bool must_write_through(const struct dc_request *r)
{
	const struct sds_dcache *c = r->tier->cache;

	return r->op->offset - c->pages_offset < c->pages_bytes && ASH_RULE(CACHE_PAGES);
}

/* ------------------------------------------------------------ reads */

/* Leaves no trace in the lines, the streams or the counters. */
static void begin_uncached(struct dc_request *r)
{
	if (window_of_read(r) == r->end - r->first)
		dc_flash_read(r, read_hit);
	else
		pass(r);
}

/* A short gap in a stream saves the disk no time, and may cost it a revolution. */
static bool leaves_short_gap(struct dc_request *r, bool cached)
{
	if (r->stream && !cached)
		r->stream->hits_from = r->end + STREAM_GAP_BLOCKS;
	return r->stream && r->first < r->stream->hits_from;
}

static void begin_read(struct dc_request *r, bool small, bool random)
{
	struct dc_tier *t = r->tier;
	unsigned found = window_of_read(r);
	bool cached = small && found == r->count;

	if (random)
		window_reference(r);
	if (!leaves_short_gap(r, cached) && cached) {
		t->stats.read_hits++;
		dc_flash_read(r, read_hit);
		return;
	}
	t->stats.read_misses++;
	r->admit = random && (missed_before(r) || found || !t->lines.wrapped);
	pass(r);
}

/* ------------------------------------------------------------ writes */

static void invalidate(struct dc_request *r);

static bool label_names_share(const struct dc_tier *t)
{
	const struct sds_store *store = t->cache->store;

	return dc_is_bound(t) &&
	       (!store || sds_store_label(store)->durable_cache.binding == t->header.binding);
}

static void absorbed(struct dc_request *r)
{
	if (r->failed) {
		invalidate(r);
		pass(r);
	} else if (window_set(r, DC_DIRTY)) {
		ASH_ASSERT_RULE(CACHE_BIND, label_names_share(r->tier) || !ASH_RULE(CACHE_UNBIND));
		dc_flash_commit(r, complete_hit);
	} else {
		complete_hit(r);
	}
}

/* @found of the window's blocks have lines. */
static bool may_absorb(struct dc_request *r, unsigned found, bool random, bool hot)
{
	struct dc_tier *t = r->tier;
	unsigned fresh = r->count;

	if (window_find_worn(r) < r->count)
		return false;
	for (unsigned i = 0; i < r->count; i++) {
		if (r->slot[i] == DC_NONE)
			continue;
		if (t->lines.line[r->slot[i]].refused)
			return false; /* the store must see the disk's error */
		fresh -= t->lines.line[r->slot[i]].state == DC_DIRTY;
	}
	if (!fresh)
		return true;
	return random && dc_absorbs(t) && dc_drain_admits(t, fresh, hot) &&
	       found + window_reserve(r) == r->count;
}

static void invalidate(struct dc_request *r)
{
	struct dc_lines *l = &r->tier->lines;

	window_close(r);
	for (uint64_t block = r->first; l->used > l->dirty && block < r->end; block++) {
		uint32_t slot = dc_line_find(l, block);

		if (slot != DC_NONE && l->line[slot].state == DC_CLEAN)
			dc_line_set(l, slot, DC_FREE);
	}
}

static void begin_write(struct dc_request *r, bool small, bool random, bool metadata)
{
	struct dc_tier *t = r->tier;
	unsigned found = small ? window_open(r, r->first, DC_CLEAN) : 0;
	bool hot = random && (found || metadata || missed_before(r));
	bool through = must_write_through(r);

	if (random)
		window_reference(r);
	if (small && !through && may_absorb(r, found, random, hot)) {
		t->stats.write_hits++;
		r->absorbs = true;
		window_copy(r, false);
		dc_flash_write(r, true, absorbed);
		return;
	}
	t->stats.write_misses++;
	if (ASH_RULE(CACHE_INVALIDATE))
		invalidate(r);
	r->admit = hot && (!metadata || through);
	pass(r);
}

/* ------------------------------------------------------------ start */

static void begin(struct dc_request *r)
{
	struct dc_tier *t = r->tier;
	bool small = r->end - r->first < DC_REQUEST_LINES, metadata, random;

	if (r->op->kind == ASH_DISK_PUNCH) { /* the contents become undefined, so lines may stay */
		pass(r);
		return;
	}
	if (r->op->uncached && r->op->kind == ASH_DISK_READ) {
		begin_uncached(r);
		return;
	}
	if (r->op->uncached) {
		if (ASH_RULE(CACHE_INVALIDATE))
			invalidate(r);
		pass(r);
		return;
	}
	metadata = is_metadata(r);
	random = (metadata || is_in_cells(r) || !join_stream(t, r)) && small && t->ready;
	if (r->op->kind == ASH_DISK_READ)
		begin_read(r, small, random);
	else
		begin_write(r, small, random, metadata);
}

void dc_forget(struct dc_tier *t, uint64_t block, uint32_t crc)
{
	uint32_t slot = dc_line_find(&t->lines, block);
	struct dc_line *line = slot == DC_NONE ? NULL : &t->lines.line[slot];

	if (!line || line->state == DC_DIRTY || (line->crc_known && line->crc != crc))
		return;
	if (line->pins)
		line->bad = 1;
	else
		dc_line_set(&t->lines, slot, DC_FREE);
}

void dc_submit(struct dc_tier *t, struct ash_disk_op *op)
{
	uint64_t first = op->offset / ASH_BLOCK_BYTES;
	struct dc_request *r = dc_request_get(t, first, first + op->bytes / ASH_BLOCK_BYTES);

	if (!r) {
		dc_queue_push(&t->waiting, op);
		return;
	}
	assert(op->kind == ASH_DISK_PUNCH || op->iovcnt == 1);
	r->op = op;
	r->shared = op->kind == ASH_DISK_READ;
	if (!dc_request_is_blocked(r))
		begin(r);
}
