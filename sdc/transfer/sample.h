/* SPDX-License-Identifier: MIT */
/* Estimates what a volume would save as a clone of another. Samples never decide contents. */
#ifndef ASHLAR_SDC_TRANSFER_SAMPLE_H
#define ASHLAR_SDC_TRANSFER_SAMPLE_H

#include "sdc/transfer/pump.h"

#define ASH_SAMPLE_CHUNKS 256
#define ASH_SAMPLE_BLOCKS 256 /* of a chunk */

/*
 * The allocated chunks that come first in one pseudo-random order of all offsets. Samples of
 * similar volumes therefore overlap, however sparse the volumes are.
 */
struct ash_sample {
	uint64_t allocated_bytes; /* in whole chunks */
	size_t count;
	uint64_t offset[ASH_SAMPLE_CHUNKS];		     /* in that order */
	uint16_t hash[ASH_SAMPLE_CHUNKS][ASH_SAMPLE_BLOCKS]; /* 0: a block of zeros */
};

/* Fills @sample, which must be zeroed, from the whole of @volume. */
struct ash_error ash_sample_take(struct ash_sample *sample, const struct ash_delta *volume,
				 struct ash_meter *meter);
/*
 * Returns thousandths of the volume's allocation, or 0 if under a tenth is shared or saved.
 * @sealed: its chunks will be sealed, and so take only the space of their blocks.
 */
uint16_t ash_sample_saving(const struct ash_sample *volume, const struct ash_sample *base,
			   bool sealed);
/* Gives @base the data on which @a and @b agree. Returns the bytes that this takes in a clone. */
uint64_t ash_sample_outvote(struct ash_sample *base, const struct ash_sample *a,
			    const struct ash_sample *b, bool sealed);

#endif
