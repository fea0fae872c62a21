/* SPDX-License-Identifier: MIT */
/* This SDS's part in snapshot cuts: hold, drain and flush. See docs/internals/snapshots.md. */
#ifndef ASHLAR_SDS_CORE_OP_CUT_H
#define ASHLAR_SDS_CORE_OP_CUT_H

#include "sds/core/base/context.h"

#define CUT_HOLD_MS 500U

struct sds_cut {
	struct sds_cut *next; /* s->cuts */
	uint64_t id;
	Pb__CutPhase seen, done; /* in the map; completed here */
	bool failed, holding;
	struct sds_op *flush; /* in flight */
	uint64_t version;     /* of the map that brought it */
	uint64_t hold_until_ns;
	uint64_t seq; /* operations up to this one began before the switch */
};

/* Call with every new map, before any operation begins under it. */
void cut_map_changed(struct sds *s);
/* Whether changes to the volume must not begin. */
bool cut_holds(const struct sds *s, uint64_t volume);
/* Sets s->report_due when a cut has completed a phase or failed. */
void cut_turn(struct sds *s);
void cut_free_all(struct sds *s);

#endif
