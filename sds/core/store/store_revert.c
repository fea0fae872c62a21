// SPDX-License-Identifier: MIT
/*
 * Between two label writes, a reverted disk is exposed by checksum pages that are older than their
 * entries say. An entry from before 0.5.0, or from a crash, names no page. Its page is therefore
 * used only after a later read of the label has shown that the disk is current. A page that is
 * missing waits in the same way for the boundary marker (store_boundary.c).
 */
#include "sds/core/store/store_int.h"

bool sds_label_is_older(const struct sds_store *s, const uint8_t *block, uint64_t seq)
{
	struct sds_label_full found;

	return !sds_label_decode(block, &found) &&
	       !memcmp(found.label.device_uuid, s->label.label.device_uuid, 16) && found.seq < seq;
}

void sds_revert_adopt_page(struct sds_store *s, uint32_t ext, uint64_t seq)
{
	struct sds_entry *e = &s->ext[ext].e;

	if (!e->distrust)
		e->intact = (uint32_t)seq; /* stored with the entry's next image */
	s->revert.wanted = s->revert.started + 1;
	sds_kick(s);
}

void sds_revert_note_lost_page(struct sds_store *s)
{
	if (!s->label.has_marker || !ASH_RULE(PAGE_BOUNDARY))
		return;
	s->revert.marker_wanted = true;
	s->revert.wanted = s->revert.started + 1;
	sds_kick(s);
}

bool sds_revert_holds_pages(const struct sds_store *s)
{
	return (s->revert.marker_wanted || s->revert.reading_marker) && !s->failed;
}

bool sds_revert_holds_read(struct sds_store *s, struct sds_store_op *op)
{
	if (sds_opx(op)->page->label_check <= s->revert.passed || s->failed)
		return false;
	sds_queue_add(&s->revert.readers, op);
	return true;
}

static void resume_readers(struct sds_store *s)
{
	struct sds_store_op *op = s->revert.readers.head;

	s->revert.readers.head = s->revert.readers.tail = NULL;
	while (op) {
		struct sds_store_op *next = op->next;

		sds_read_page_ready(s, op);
		op = next;
	}
}

static uint8_t *label_block(const struct sds_store *s)
{
	return s->label_buf + 2UL * ASH_BLOCK_BYTES;
}

static void label_read(struct ash_disk_op *d, int result)
{
	struct sds_store *s = d->owner;
	struct sds_revert_check *check = &s->revert;

	if (sds_io_end(s, &check->io))
		return;
	check->in_flight = false;
	if (s->label_step)
		sds_label_begin(s);
	if (s->failed || result || !sds_label_is_older(s, label_block(s), check->label_seq)) {
		check->passed = check->started;
		resume_readers(s);
	} else if (!s->label_step) {
		sds_label_write(s); /* which finds the same, and fails the store */
	}
	sds_store_turn(s);
}

static void read_block(struct sds_store *s, uint64_t offset,
		       void (*done)(struct ash_disk_op *d, int result))
{
	struct sds_io *io = &s->revert.io;

	io->d.buf_index = -1;
	io->d.uncached = true;
	sds_io_submit(s, io, ASH_DISK_READ, offset, label_block(s), ASH_BLOCK_BYTES, false, done);
}

/* After a complete label write, the first copy shows any revert that the write has missed. */
static void read_label(struct sds_store *s)
{
	unsigned copy = !s->label_copy_seq[0];

	s->revert.label_seq = s->label_copy_seq[copy];
	read_block(s, copy ? SDS_LABEL_B_OFFSET : SDS_LABEL_A_OFFSET, label_read);
}

/* The next open finds out whether the discard has reached data. */
static void marker_read(struct ash_disk_op *d, int result)
{
	struct sds_store *s = d->owner;

	if (sds_io_end(s, &s->revert.io))
		return;
	s->revert.reading_marker = false;
	if (!result && !sds_is_marker(label_block(s)))
		sds_fail(s, -EBADMSG, "boundary marker");
	read_label(s);
	sds_store_turn(s);
}

void sds_revert_run(struct sds_store *s)
{
	struct sds_revert_check *check = &s->revert;

	if (check->in_flight || s->label_step)
		return;
	check->started++;
	check->in_flight = true;
	check->reading_marker = check->marker_wanted;
	check->marker_wanted = false;
	if (check->reading_marker)
		read_block(s, sds_geo_marker_offset(&s->label.geo), marker_read);
	else
		read_label(s);
}

void sds_revert_fail(struct sds_store *s)
{
	resume_readers(s);
}
