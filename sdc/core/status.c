// SPDX-License-Identifier: MIT
/* Block status and changed-block listing: requested chunk by chunk, assembled at the end. */
#include <errno.h>
#include <stdlib.h>

#include "common/base/bitmap.h"
#include "common/base/clean.h"
#include "sdc/core/sdc_int.h"

struct status_call {
	struct sdc_io io;
	uint64_t first_block;
	uint64_t *data, *zeroed; /* a bit per block */
	const struct sdc_vol *base;
	bool identical; /* compared with itself */
	bool marks;	/* reports zero marks */
	void (*done)(void *arg, int status, const struct sdc_extent *ext, unsigned n);
	void *arg;
};

const struct sdc_vol *sdc_status_base(const struct sdc_io *io)
{
	return ash_container_of(io, struct status_call, io)->base;
}

void sdc_status_reply(struct sdc_req *req, const uint8_t *states, uint32_t blocks)
{
	struct status_call *c = ash_container_of(req->io, struct status_call, io);
	uint64_t first = req->offset / ASH_BLOCK_BYTES - c->first_block;

	for (uint32_t i = 0; i < blocks && !c->identical; i++)
		/* A bad block is not zeros either: who reads it shall hear of it. */
		if (states[i] == ASH_BLK_DATA || states[i] == ASH_BLK_BAD)
			ash_bit_set(c->data, first + i);
		else if ((c->base || c->marks) && states[i] == ASH_BLK_ZERO)
			ash_bit_set(c->zeroed, first + i);
}

/* Length of the run of equal blocks from @at on, cut to the range asked for. */
static uint64_t run_bytes(const struct status_call *c, uint64_t at, struct sdc_extent *ret)
{
	uint64_t end = c->io.offset + c->io.bytes, to = at;

	ret->zeroed = ash_bit_get(c->zeroed, at / ASH_BLOCK_BYTES - c->first_block);
	ret->data = ash_bit_get(c->data, at / ASH_BLOCK_BYTES - c->first_block);
	do {
		to = (to / ASH_BLOCK_BYTES + 1) * ASH_BLOCK_BYTES;
	} while (to < end &&
		 ash_bit_get(c->data, to / ASH_BLOCK_BYTES - c->first_block) == ret->data &&
		 ash_bit_get(c->zeroed, to / ASH_BLOCK_BYTES - c->first_block) == ret->zeroed);
	return (to < end ? to : end) - at;
}

static void status_done(struct sdc_io *io, int status)
{
	struct status_call *c = ash_container_of(io, struct status_call, io);
	uint64_t at = io->offset, end = io->offset + io->bytes;
	ash_auto_free struct sdc_extent *ext = NULL;
	unsigned n = 0, room = 0;

	while (!status && at < end) {
		if (n == room) {
			room = room ? 2 * room : 64;
			ext = ash_xrealloc(ext, room * sizeof(*ext));
		}
		ext[n].bytes = run_bytes(c, at, &ext[n]);
		at += ext[n++].bytes;
	}
	c->done(c->arg, status, ext, n);
	free(c->data);
	free(c->zeroed);
	free(c);
}

int sdc_check_base(const struct sdc_vol *vol, const struct sdc_vol *base)
{
	const struct ash_map_volume *a = ash_map_volume_by_node(vol->sdc->map, vol->node);
	const struct ash_map_volume *b = ash_map_volume_by_node(vol->sdc->map, base->node);

	if (!a || !b || vol->dead || base->dead)
		return -ESHUTDOWN;
	return a->vtree == b->vtree ? 0 : -EXDEV;
}

static void query(struct sdc_vol *vol, const struct sdc_vol *base, bool marks, uint64_t offset,
		  uint64_t bytes,
		  void (*done)(void *arg, int status, const struct sdc_extent *ext, unsigned n),
		  void *arg)
{
	struct status_call *c = ash_xcalloc(1, sizeof(*c));
	uint64_t blocks = 1;

	if (bytes && bytes <= vol->size && offset <= vol->size - bytes)
		blocks = (offset + bytes - 1) / ASH_BLOCK_BYTES - offset / ASH_BLOCK_BYTES + 1;
	c->first_block = offset / ASH_BLOCK_BYTES;
	c->data = ash_xcalloc(ASH_BITMAP_WORDS(blocks), sizeof(uint64_t));
	c->zeroed = ash_xcalloc(ASH_BITMAP_WORDS(blocks), sizeof(uint64_t));
	/* Only a second volume in the vtree proves that the SDSs know DIFF. */
	c->identical = base && base->node == vol->node;
	c->base = c->identical ? NULL : base;
	c->marks = marks;
	c->done = done;
	c->arg = arg;
	c->io = (struct sdc_io){
		.kind = STATUS_INTERNAL, .offset = offset, .bytes = bytes, .done = status_done};
	sdc_submit(vol, &c->io);
}

void sdc_block_status(struct sdc_vol *vol, uint64_t offset, uint64_t bytes,
		      void (*done)(void *arg, int status, const struct sdc_extent *ext, unsigned n),
		      void *arg)
{
	query(vol, NULL, false, offset, bytes, done, arg);
}

void sdc_block_marks(struct sdc_vol *vol, uint64_t offset, uint64_t bytes,
		     void (*done)(void *arg, int status, const struct sdc_extent *ext, unsigned n),
		     void *arg)
{
	query(vol, NULL, true, offset, bytes, done, arg);
}

void sdc_changed_blocks(
	struct sdc_vol *vol, const struct sdc_vol *base, uint64_t offset, uint64_t bytes,
	void (*done)(void *arg, int status, const struct sdc_extent *ext, unsigned n), void *arg)
{
	query(vol, base, false, offset, bytes, done, arg);
}
