/* SPDX-License-Identifier: MIT */
/*
 * The leader's side of merges: retiring runs and splicing out their empty layers.
 *
 * Whether a run must wait depends on the map alone, so the runs are classified once per map
 * version. Only those that may proceed are compared with the SDSs' reports, on every tick; no
 * report has to wake them. See docs/internals/snapshots.md.
 */
#ifndef ASHLAR_MDM_CORE_CONTROL_MERGES_H
#define ASHLAR_MDM_CORE_CONTROL_MERGES_H

#include "mdm/core/control/control.h"
#include "mdm/core/state/snapshots/vtree.h"

struct merge_ids {
	uint64_t *id;
	size_t count, room;
};

/* A pool or migration table that has runs. */
struct merge_table {
	struct mdm_pool_facts facts;
	struct merge_ids
		sdss; /* that are up and have a device there; known once a layer needs them */
	struct merge_ids inner; /* layers that may be spliced out once they are empty, ascending */
	bool sdss_known;
};

struct svc_merges {
	uint64_t version;	 /* of the map that the rest describes */
	struct merge_ids layers; /* all that merge into another, ascending */
	struct ash_htab tables;	 /* struct merge_table */
	struct merge_ids ready;	 /* the newest layers of the runs that need not wait, ascending */
	size_t *laggard;	 /* for each: the index of the SDS that was last found not done */
	size_t waiting;		 /* the other runs */
	uint64_t steps; /* layers, PGs and reports examined; tests assert that it stays flat */
};

/* An SDS's pb.MergeReport. */
struct merge_done {
	uint64_t layer, as_of;
};

void merges_forget(struct svc_merges *m);
/* Proposes to retire the runs, and to splice out the layers, that every SDS has reported empty. */
void merges_tick(struct mdm_service *svc);
/* The merge reports of @hb, ascending by layer; free() them. */
struct merge_done *merges_of_heartbeat(const Pb__Heartbeat *hb);
/* Asks the SDS not to report the runs that wait. @reply borrows until the next tick. */
void merges_tell_sds(struct mdm_service *svc, Pb__HeartbeatReply *reply);

#endif
