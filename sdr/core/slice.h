/* SPDX-License-Identifier: MIT */
/*
 * One slice of a verification: when it runs, and its result. The result is built in the command
 * that reports it, whose verification->offset is the position. Commands are for ash_pb_free().
 */
#ifndef ASHLAR_SDR_CORE_SLICE_H
#define ASHLAR_SDR_CORE_SLICE_H

#include "common/base/err.h"
#include "sdr/core/digest.h"
#include "sdr/core/plan.h"

/* ---------------------------------------------------------------- the source */

/* Whether the group has a running pass and a point that it can compare. @peer may be NULL. */
bool sdr_slice_is_possible(const Pb__ReplicationGroup *g, const Pb__PeerView *peer);
/* Whether a slice goes before @step of the plan. A group that is never idle gets one per cycle. */
bool sdr_slice_is_next(const Pb__ReplicationGroup *g, const Pb__PeerView *peer,
		       const struct sdr_step *step);
/* For how long a slice may delay the group's next point. */
uint32_t sdr_slice_ms(const Pb__ReplicationGroup *g);

/* The SDR_COMPARE of the next slice; NULL if there is nothing to compare. */
Pb__CmdSdr *sdr_slice_begin(const Pb__ReplicationGroup *g);
/* Counts the chunk @number, which is at or after the position, and moves past it. */
void sdr_slice_compare(Pb__CmdSdr *slice, uint64_t number, const struct sdr_chunk *own,
		       const struct sdr_chunk *theirs);
/* Makes it the SDR_COMPARED, and returns what the target is told. That borrows from @slice. */
Pb__ComparisonEnd sdr_slice_end(Pb__CmdSdr *slice, const Pb__ReplicationGroup *g,
				uint64_t link_bytes);

/* ---------------------------------------------------------------- the target */

/* The SDR_COMPARE for a request of @peer; NULL and the error. @g: has its uid, or is NULL. */
Pb__CmdSdr *sdr_slice_accept(const Pb__ReplicationGroup *g, const Pb__Comparison *request,
			     uint64_t peer, struct ash_error *ret_err);
/* Makes it the SDR_COMPARED. @end: NULL if the source has not ended the slice. */
void sdr_slice_accept_end(Pb__CmdSdr *slice, const Pb__ComparisonEnd *end);

/* ---------------------------------------------------------------- both */

/* The hidden volume that the slice's SDR_COMPARE has created; 0 if @g no longer has it. */
uint64_t sdr_slice_reader(const Pb__CmdSdr *slice, const Pb__ReplicationGroup *g);

#endif
