/* SPDX-License-Identifier: MIT */
/* Compares a source with a volume, byte by byte. */
#ifndef ASHLAR_SDC_TRANSFER_COMPARE_H
#define ASHLAR_SDC_TRANSFER_COMPARE_H

#include "sdc/transfer/pump.h"

/* What @read omits of @source counts as zeros, up to the volume's @size_bytes. */
struct ash_comparison {
	ash_source_fn *read;
	void *source;
	struct ash_volume *volume;
	uint64_t size_bytes;
};

/*
 * A source whose first argument is a comparison. It yields the blocks in which the two differ, as
 * the source has them. No chunk is read after that, so the sink may write them to the volume.
 */
ash_source_fn ash_compare_read;

#endif
