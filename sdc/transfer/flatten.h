/* SPDX-License-Identifier: MIT */
/* Merges a chain of increments, read newest first, so that each block is written at most once. */
#ifndef ASHLAR_SDC_TRANSFER_FLATTEN_H
#define ASHLAR_SDC_TRANSFER_FLATTEN_H

#include "sdc/transfer/bitset.h"
#include "sdc/transfer/pump.h"

struct ash_flattener {
	struct ash_bitset decided; /* blocks that a newer link has written or zeroed */
	bool oldest;		   /* the caller sets it for the last link, to save memory */
	uint64_t data_bytes;
	ash_sink_fn *sink;
	void *arg;
};

/* @sink gets only blocks that are not zeros, so its volume must start empty. */
void ash_flattener_init(struct ash_flattener *f, uint64_t size_bytes, ash_sink_fn *sink, void *arg);
void ash_flattener_done(struct ash_flattener *f);
/* The first argument is the flattener. */
ash_sink_fn ash_flatten;

#endif
