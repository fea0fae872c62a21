// SPDX-License-Identifier: MIT
#include "sdc/transfer/sample.h"

#include <sys/param.h>
#include <xxhash.h>

#include "common/base/clean.h"
#include "sdc/transfer/disk.h"

#define CHUNK_BYTES ASH_STREAM_DATA_MAX
#define BLOCK_BYTES (CHUNK_BYTES / ASH_SAMPLE_BLOCKS)
#define SMALL_CHUNK_BLOCKS 64 /* a clone's mirrored chunk with more takes a whole extent */
#define WORTHWHILE_PART 10

struct listing {
	struct ash_sample *sample;
	struct ash_meter *meter;
	uint64_t end_bytes; /* of the last chunk counted */
};

static uint64_t rank(uint64_t offset)
{
	return XXH3_64bits(&offset, sizeof(offset));
}

static void offer_chunk(struct ash_sample *s, uint64_t offset)
{
	size_t at = s->count;

	s->allocated_bytes += CHUNK_BYTES;
	s->count = MIN(s->count + 1, ASH_SAMPLE_CHUNKS);
	for (; at && rank(s->offset[at - 1]) > rank(offset); at--)
		if (at < s->count)
			s->offset[at] = s->offset[at - 1];
	if (at < s->count)
		s->offset[at] = offset;
}

static struct ash_error offer_range(void *arg, uint64_t offset, const struct ash_change *change)
{
	struct listing *l = arg;

	l->end_bytes = MAX(l->end_bytes, offset - offset % CHUNK_BYTES);
	for (; change->kind == ASH_CHANGED_DATA && l->end_bytes < offset + change->bytes;
	     l->end_bytes += CHUNK_BYTES)
		offer_chunk(l->sample, l->end_bytes);
	ash_meter_advance(l->meter, &(struct ash_stream_extent){offset, change->bytes, NULL});
	return ash_error_ok();
}

static uint16_t hash_block(const char *block)
{
	return ash_block_is_zero(block) ? 0 : 1 + XXH3_64bits(block, BLOCK_BYTES) % UINT16_MAX;
}

struct ash_error ash_sample_take(struct ash_sample *sample, const struct ash_delta *volume,
				 struct ash_meter *meter)
{
	struct listing listing = {.sample = sample, .meter = meter};
	struct ash_error err = ash_delta_walk(volume, meter->env, offer_range, &listing);
	ash_auto_free char *chunk = ash_xcalloc(1, CHUNK_BYTES);

	for (size_t i = 0; i < sample->count && !ash_failed(&err); i++) {
		int status = ash_pread(volume->volume, chunk, CHUNK_BYTES, sample->offset[i]);

		err = ash_io_status(meter->env, "reading a sample", status);
		for (size_t b = 0; b < ASH_SAMPLE_BLOCKS; b++)
			sample->hash[i][b] = hash_block(chunk + b * BLOCK_BYTES);
	}
	return err;
}

/* In blocks. */
struct tally {
	unsigned data, shared, space, saved;
};

static void tally_chunk(struct tally *t, const uint16_t *volume, const uint16_t *base, bool sealed)
{
	unsigned data = 0, own = 0;

	for (size_t b = 0; b < ASH_SAMPLE_BLOCKS; b++) {
		data += volume[b] != 0;
		own += (volume[b] != 0) & (volume[b] != base[b]);
	}
	t->data += data;
	t->shared += data - own;
	t->space += ASH_SAMPLE_BLOCKS;
	if (sealed || own <= SMALL_CHUNK_BLOCKS)
		t->saved += ASH_SAMPLE_BLOCKS - own;
}

uint16_t ash_sample_saving(const struct ash_sample *volume, const struct ash_sample *base,
			   bool sealed)
{
	static const uint16_t hole[ASH_SAMPLE_BLOCKS];
	struct tally t = {0};

	for (size_t v = 0, b = 0; v < volume->count; v++) {
		bool in_both;

		while (b < base->count && rank(base->offset[b]) < rank(volume->offset[v]))
			b++;
		if (b == base->count && base->allocated_bytes > b * CHUNK_BYTES)
			break; /* the base's sample says nothing about the later chunks */
		in_both = b < base->count && base->offset[b] == volume->offset[v];
		tally_chunk(&t, volume->hash[v], in_both ? base->hash[b] : hole, sealed);
	}
	if (!t.shared || t.shared * WORTHWHILE_PART < t.data || t.saved * WORTHWHILE_PART < t.space)
		return 0;
	return (uint16_t)(1000 * t.saved / t.space);
}

static const uint16_t *hashes_at(const struct ash_sample *sample, uint64_t offset)
{
	for (size_t i = 0; i < sample->count; i++)
		if (sample->offset[i] == offset)
			return sample->hash[i];
	return NULL;
}

uint64_t ash_sample_outvote(struct ash_sample *base, const struct ash_sample *a,
			    const struct ash_sample *b, bool sealed)
{
	uint64_t blocks = 0;

	for (size_t i = 0; i < base->count; i++) {
		const uint16_t *x = hashes_at(a, base->offset[i]),
			       *y = hashes_at(b, base->offset[i]);
		unsigned changed = 0;

		for (size_t at = 0; x && y && at < ASH_SAMPLE_BLOCKS; at++) {
			if (!x[at] || x[at] != y[at] || x[at] == base->hash[i][at])
				continue;
			base->hash[i][at] = x[at];
			changed++;
		}
		blocks += sealed || changed <= SMALL_CHUNK_BLOCKS ? changed : ASH_SAMPLE_BLOCKS;
	}
	return blocks ? base->allocated_bytes / ASH_SAMPLE_BLOCKS * blocks / base->count : 0;
}
