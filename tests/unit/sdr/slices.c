// SPDX-License-Identifier: MIT
#include "tests/unit/sdr/slices.h"

#include <string.h>

#define STRIDE (SITE_VOLUME_BYTES / SITE_BLOCKS)

static void hash(const void *data, size_t bytes, uint8_t ret_digest[ASH_DIGEST_BYTES])
{
	memcpy(ret_digest, data, ASH_DIGEST_BYTES); /* the tests' blocks differ only there */
}

static void describe(struct site *s, Pb__CmdSdr *c, struct sdr_chunk *ret_chunk)
{
	uint64_t block[ASH_BLOCK_BYTES / sizeof(uint64_t)] = {0};
	struct image image;

	assert_int_equal(site_daemon_command(s, c), 0);
	c->reader = sdr_slice_reader(c, site_group(s));
	image = site_read(s, c->reader);
	memset(ret_chunk, 0, sizeof(*ret_chunk));
	for (size_t i = 0; i < SITE_BLOCKS; i++) {
		block[0] = image.block[i];
		sdr_chunk_add(ret_chunk, hash, i * STRIDE, block, sizeof(block));
	}
}

bool slice_is_next(struct site *s)
{
	struct sdr_step step;

	site_poll(s);
	s->view->verification = true;
	step = sdr_plan(site_group(s), s->view, s->unix_ms);
	return sdr_slice_is_next(site_group(s), s->view, &step);
}

struct slice compare(struct site *s)
{
	Pb__Comparison request = PB__COMPARISON__INIT;
	struct slice slice = {.source = s, .own = sdr_slice_begin(site_group(s))};
	struct sdr_chunk own, theirs;
	struct ash_error err;

	assert_true(slice_is_next(s));
	request.point = slice.own->point;
	request.key = slice.own->key;
	request.size = SITE_VOLUME_BYTES;
	slice.theirs = sdr_slice_accept(site_group(s->other), &request, s->other->peer, &err);
	describe(s, slice.own, &own);
	describe(s->other, slice.theirs, &theirs);
	if (!slice.own->verification->offset)
		sdr_slice_compare(slice.own, 0, &own, &theirs);
	return slice;
}

int conclude(struct slice slice, bool at_target, bool at_source)
{
	Pb__ComparisonEnd end = sdr_slice_end(slice.own, site_group(slice.source), 1);
	int code;

	sdr_slice_accept_end(slice.theirs, at_target ? &end : NULL);
	site_daemon_command(slice.source->other, slice.theirs);
	code = at_source ? site_daemon_command(slice.source, slice.own) : 0;
	ash_pb_free(slice.own);
	ash_pb_free(slice.theirs);
	return code;
}

void site_corrupt(struct site *s, uint64_t layer, size_t block, uint64_t value)
{
	assert_int_equal(ash_htab_put(&s->blocks, layer * SITE_BLOCKS + block,
				      (void *)(uintptr_t)(value + 1)),
			 0);
}
