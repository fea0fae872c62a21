/* SPDX-License-Identifier: MIT */
/* The slices of a verification between two sites, step by step. */
#ifndef ASHLAR_TESTS_UNIT_SDR_SLICES_H
#define ASHLAR_TESTS_UNIT_SDR_SLICES_H

#include "sdr/core/slice.h"
#include "tests/unit/sdr/site.h"

/* The two commands of a slice whose chunk has been compared. */
struct slice {
	struct site *source;
	Pb__CmdSdr *own, *theirs;
};

bool slice_is_next(struct site *s);
struct slice compare(struct site *s);
/* Records the result at either site. Returns the source's code. */
int conclude(struct slice slice, bool at_target, bool at_source);
/* Changes a block without a write. */
void site_corrupt(struct site *s, uint64_t layer, size_t block, uint64_t value);

#endif
