// SPDX-License-Identifier: MIT
/*
 * Keeps the clean lines across a clean restart.
 *
 * After the store has closed, a list of the clean lines and their checksums is written into the
 * last lines that are not dirty. The share's header then names that list, and the label that the
 * store has left on the disk. Every opening, by any release, changes the label before anything
 * else, so a matching label proves that the disk is unchanged. The header forgets the list before
 * a line is written again, which proves the same for the SSD.
 */
#include <sys/param.h>

#include "sds/core/cache/cache_int.h"

#define DEPTH 16U
/* A list that takes longer is cut short. systemd allows 30 s for a stop. */
#define SAVE_NS (5000 * DC_MS)
#define LOAD_NS (10000 * DC_MS)
#define SAVE_END_NS (8000 * DC_MS) /* including the flushes and the header */

static struct sds_share_stop stop_of(const struct sds_label *label)
{
	struct sds_share_stop stop = {.label_seq = label->durable_seq,
				      .disk_bytes = label->disk_bytes}; /* growing keeps the rest */

	memcpy(stop.device_uuid, label->device_uuid, sizeof(stop.device_uuid));
	memcpy(stop.nonce, label->nonce, sizeof(stop.nonce));
	return stop;
}

/* ------------------------------------------------------------ transfers of the list */

static bool may_hold_list(const struct dc_tier *t, uint32_t slot)
{
	return t->lines.line[slot].state != DC_DIRTY || !ASH_RULE(CACHE_WARM_DIRTY);
}

/* The list's next blocks that are adjacent on the SSD: r->count from r->at. NULL: none may start.
 */
static struct dc_request *next_piece(struct dc_tier *t, unsigned kind)
{
	struct dc_warm *w = &t->warm;
	struct dc_request *r;
	uint32_t count = 0;

	if (w->inflight == DEPTH || t->port->turn_ns >= w->cut_ns)
		return NULL;
	while (w->slot < t->lines.count && !may_hold_list(t, w->slot))
		w->slot++;
	while (count < DC_REQUEST_LINES && w->at + count < w->list.blocks &&
	       w->slot + count < t->lines.count && may_hold_list(t, w->slot + count))
		count++;
	r = count ? dc_request_get(t, 0, 0) : NULL;
	if (!r)
		return NULL;
	r->wait = DC_WAIT_SSD;
	r->at = w->at;
	r->pending = 1;
	dc_op_init(r->ssd_op, kind, dc_line_position(t, w->slot), r->data, count, false);
	r->ssd_op->owner = r;
	w->at += count;
	w->slot += count;
	w->inflight++;
	return r;
}

/* A bad sector only costs the lines that its piece lists. NULL if the tier has stopped. */
static struct dc_request *piece_completed(struct ash_disk_op *op, int result)
{
	struct dc_request *r = op->owner;

	r->pending = 0;
	r->tier->warm.inflight--;
	r->tier->warm.progress_ns = r->tier->port->turn_ns;
	return dc_ssd_completed(r->tier, result == -EIO ? 0 : result) ? r : NULL;
}

/* ------------------------------------------------------------ saving */

static void header_written(struct ash_disk_op *op, int result)
{
	struct dc_tier *t = dc_meta_completed(op, result);

	if (t)
		dc_tier_stop(t, 0);
}

static void write_header(struct dc_tier *t)
{
	dc_versions_put_in_header(t);
	sds_share_header_encode(&t->header, t->meta);
	if (t->warm.list.clean_lines)
		sds_share_list_encode(&t->warm.list, t->meta);
	dc_meta_submit(t, ASH_DISK_WRITE, 0, 1, header_written);
}

static void ssd_flushed(struct ash_disk_op *op, int result)
{
	struct dc_tier *t = dc_meta_completed(op, result);

	if (t)
		write_header(t);
}

static void disk_flushed(struct ash_disk_op *op, int result)
{
	struct dc_request *r = op->owner;
	struct dc_tier *t = r->tier;

	if (!dc_disk_completed(r, result))
		return;
	dc_request_end(r);
	if (result)
		dc_tier_stop(t, result);
	else
		dc_meta_submit(t, ASH_DISK_FLUSH, 0, 0, ssd_flushed);
}

/* Neither fills nor the writes that they copy were forced to the medium. */
static void flush_both(struct dc_tier *t)
{
	struct dc_request *r = dc_request_get(t, 0, 0);

	dc_op_init(&r->disk_op, ASH_DISK_FLUSH, 0, NULL, 0, false);
	r->disk_op.done = disk_flushed;
	dc_disk_submit(r);
}

static void encode_block(struct dc_tier *t, uint32_t index, uint8_t out[ASH_BLOCK_BYTES])
{
	struct sds_kept_line kept[SDS_SHARE_LIST_LINES] = {0};
	uint32_t first = index * SDS_SHARE_LIST_LINES;

	for (uint32_t i = 0; i < SDS_SHARE_LIST_LINES && first + i < t->warm.list.first; i++) {
		const struct dc_line *line = &t->lines.line[first + i];

		if (line->state != DC_CLEAN || line->bad || line->worn || !line->crc_known)
			continue;
		kept[i] = (struct sds_kept_line){line->block, line->crc, line->referenced};
		t->warm.listed++;
	}
	sds_share_kept_encode(t->warm.list.tag, index, kept, out);
}

static void write_list(struct dc_tier *t);

static void piece_written(struct ash_disk_op *op, int result)
{
	struct dc_request *r = piece_completed(op, result);

	if (!r)
		return;
	dc_request_end(r);
	write_list(r->tier);
}

static void write_list(struct dc_tier *t)
{
	struct dc_warm *w = &t->warm;
	struct dc_request *r;

	while ((r = next_piece(t, ASH_DISK_WRITE))) {
		for (size_t i = 0; i < w->at - r->at; i++)
			encode_block(t, (uint32_t)(r->at + i), r->data + i * ASH_BLOCK_BYTES);
		r->ssd_op->done = piece_written;
		dc_ssd_submit(t, r->ssd_op);
	}
	if (w->inflight)
		return;
	w->list.blocks = w->at;
	if (ASH_RULE(CACHE_WARM_FLUSH))
		flush_both(t);
	else
		write_header(t);
}

/* The list takes the last lines, which are unused until the cache is full. */
static void begin_list(struct dc_tier *t)
{
	const struct dc_lines *l = &t->lines;
	struct sds_share_list *list = &t->warm.list;

	t->warm.state = DC_WARM_SAVING;
	list->clean_lines = l->used - l->dirty;
	if (!list->clean_lines) {
		if (dc_is_bound(t) && !dc_versions_are_in_header(t))
			write_header(t);
		else
			dc_tier_stop(t, 0);
		return;
	}
	list->tag = t->port->rand64(t->port);
	list->lines = list->first = l->count;
	list->hand = l->hand;
	list->wrapped = l->wrapped;
	while (list->first && list->blocks < howmany(l->high, SDS_SHARE_LIST_LINES))
		list->blocks += may_hold_list(t, --list->first);
	t->warm.slot = list->first;
	write_list(t);
}

/* Then the table on the SSD lists exactly the dirty lines, and no line will be written. */
static bool is_idle(const struct dc_tier *t)
{
	if (!ASH_RULE(CACHE_WARM_IDLE))
		return !t->meta_busy;
	return !t->meta_busy && !t->commit.pending && ash_list_empty(&t->active);
}

void dc_warm_save(struct dc_tier *t, const struct sds_label *label)
{
	t->warm = (struct dc_warm){.state = DC_WARM_WAITING,
				   .list.stop = stop_of(label),
				   .cut_ns = t->port->turn_ns + SAVE_NS,
				   .end_ns = t->port->turn_ns + SAVE_END_NS};
	dc_warm_pulse(t);
}

void dc_warm_pulse(struct dc_tier *t)
{
	if (t->port->turn_ns >= t->warm.end_ns)
		dc_tier_stop(t, -ETIMEDOUT);
	else if (t->warm.state == DC_WARM_WAITING && is_idle(t))
		begin_list(t);
}

/* ------------------------------------------------------------ loading */

void dc_warm_expect(struct dc_tier *t, const struct sds_label *label)
{
	struct dc_warm *w = &t->warm;

	w->state = DC_WARM_LOADING;
	w->stop = stop_of(label);
	if (t->cache->store)
		w->verdict = SDS_WARM_LATE;
	else if (!label->clean && ASH_RULE(CACHE_WARM_LABEL))
		w->verdict = SDS_WARM_OUTDATED;
	/* An opening may have reached only the copy that cannot be read now. */
	else if (!label->copies_agree && ASH_RULE(CACHE_WARM_COPIES))
		w->verdict = SDS_WARM_UNCERTAIN;
	else
		w->verdict = SDS_WARM_KEPT;
}

void dc_warm_note_header(struct dc_tier *t, const uint8_t header[ASH_BLOCK_BYTES])
{
	t->warm.found = !sds_share_list_decode(header, &t->warm.list);
}

static enum sds_warm judge(const struct dc_tier *t)
{
	const struct dc_warm *w = &t->warm;

	if (!w->found || memcmp(w->list.stop.device_uuid, w->stop.device_uuid, 16) != 0)
		return SDS_WARM_NO_LIST;
	if (w->verdict != SDS_WARM_KEPT)
		return w->verdict;
	if (memcmp(&w->list.stop, &w->stop, sizeof(w->stop)) != 0 && ASH_RULE(CACHE_WARM_LABEL))
		return SDS_WARM_OUTDATED;
	if (w->list.lines != t->lines.count || t->cache->table_damaged)
		return SDS_WARM_UNCERTAIN;
	return SDS_WARM_KEPT;
}

static void load_block(struct dc_tier *t, uint32_t index, const uint8_t in[ASH_BLOCK_BYTES])
{
	struct sds_kept_line kept[SDS_SHARE_LIST_LINES];
	uint64_t first = (uint64_t)index * SDS_SHARE_LIST_LINES, tag;
	struct dc_lines *l = &t->lines;

	if (sds_share_kept_decode(index, in, &tag, kept) ||
	    (tag != t->warm.list.tag && ASH_RULE(CACHE_WARM_TAG)))
		return;
	for (uint32_t i = 0; i < SDS_SHARE_LIST_LINES; i++)
		dc_line_prefetch(l, kept[i].block);
	for (uint32_t i = 0; i < SDS_SHARE_LIST_LINES && first + i < t->warm.list.first; i++) {
		uint32_t slot = (uint32_t)first + i;
		struct dc_line *line = &l->line[slot];

		if (!dc_is_cacheable(t, kept[i].block) || line->state != DC_FREE ||
		    dc_line_find(l, kept[i].block) != DC_NONE)
			continue;
		dc_line_reserve_at(l, slot, kept[i].block);
		dc_line_set(l, slot, DC_CLEAN);
		line->crc = kept[i].crc;
		line->crc_known = ASH_RULE(CACHE_WARM_VERIFY);
		line->referenced = kept[i].referenced;
		line->kept = 1;
		t->stats.kept_bytes += ASH_BLOCK_BYTES;
	}
}

static void loaded(struct dc_tier *t)
{
	uint64_t listed_bytes = (uint64_t)t->warm.list.clean_lines * ASH_BLOCK_BYTES;

	t->warm.state = DC_WARM_DONE;
	t->stats.warm = t->warm.verdict;
	if (t->warm.verdict != SDS_WARM_NO_LIST && listed_bytes > t->stats.kept_bytes)
		t->stats.dropped_bytes = listed_bytes - t->stats.kept_bytes;
	if (!t->opening)
		return;
	t->opening = false;
	t->ready = true;
	if (t->binding == DC_LOADING)
		t->binding = DC_BOUND;
	t->cache->recovered(t->cache->recovered_arg, 0);
}

static void forgotten(struct ash_disk_op *op, int result)
{
	struct dc_tier *t = dc_meta_completed(op, result);

	if (t)
		loaded(t);
}

/*
 * Unless the share is bound, its header is written even if it shows no list: it may be only
 * temporarily unreadable, or have been rewritten only in the SSD's volatile cache.
 */
static void forget_list(struct dc_tier *t)
{
	if ((dc_is_bound(t) && !t->warm.found) || !ASH_RULE(CACHE_WARM_ONCE)) {
		loaded(t);
		return;
	}
	sds_share_header_encode(&t->header, t->meta);
	dc_meta_submit(t, ASH_DISK_WRITE, 0, 1, forgotten);
}

static void read_list(struct dc_tier *t);

static void piece_read(struct ash_disk_op *op, int result)
{
	struct dc_request *r = piece_completed(op, result);

	if (!r)
		return;
	for (size_t i = 0; !result && i < op->bytes / ASH_BLOCK_BYTES; i++)
		load_block(r->tier, (uint32_t)(r->at + i), r->data + i * ASH_BLOCK_BYTES);
	dc_request_end(r);
	read_list(r->tier);
}

static void read_list(struct dc_tier *t)
{
	const struct dc_warm *w = &t->warm;
	struct dc_lines *l = &t->lines;
	struct dc_request *r;
	uint64_t covered;

	while ((r = next_piece(t, ASH_DISK_READ))) {
		r->ssd_op->done = piece_read;
		dc_ssd_submit(t, r->ssd_op);
	}
	if (w->inflight)
		return;
	/* If lines are free behind the listed ones, allocation goes on there. */
	covered = (uint64_t)w->at * SDS_SHARE_LIST_LINES;
	l->wrapped = w->list.wrapped && covered >= w->list.first;
	l->hand = l->wrapped ? w->list.hand : (uint32_t)MIN(covered, l->high) % l->count;
	forget_list(t);
}

void dc_warm_load(struct dc_tier *t)
{
	struct dc_warm *w = &t->warm;

	w->verdict = judge(t);
	if (w->verdict != SDS_WARM_KEPT) {
		forget_list(t);
		return;
	}
	w->slot = w->list.first;
	w->cut_ns = t->port->turn_ns + LOAD_NS;
	read_list(t);
}

static void header_read(struct ash_disk_op *op, int result)
{
	struct dc_tier *t = dc_meta_completed(op, result == -EIO ? 0 : result);

	if (!t)
		return;
	if (!result)
		dc_warm_note_header(t, t->meta);
	dc_warm_load(t);
}

void dc_warm_load_unbound(struct dc_tier *t)
{
	dc_meta_submit(t, ASH_DISK_READ, 0, 1, header_read);
}
