/* SPDX-License-Identifier: MIT */
/* The leader's view of target nodes: failure detection, takeover, planned moves and balance. */
#ifndef ASHLAR_MDM_CORE_CONTROL_TARGETS_H
#define ASHLAR_MDM_CORE_CONTROL_TARGETS_H

#include "mdm/core/control/control.h"
#include "mdm/core/control/hooks.h"
#include "mdm/core/control/targets/floating.h"
#include "mdm/core/control/targets/stranded.h"
#include "mdm/core/state/targets/targets.h"

struct svc_target_node {
	uint64_t sdc;
	Pb__TargetHeartbeat *report;  /* the latest; NULL if this leader has none */
	struct ash_htab reservations; /* volume -> Pb__ReservationState that matches the report */
	uint8_t process[16];	      /* that sent it */
	uint64_t features;	      /* that the process supports */
	uint64_t heard_ns;	      /* or when this record was made */
	uint64_t steady_ns;	      /* since when it is up and not stopping; 0: it is not */
	uint64_t stalled_ns;	      /* since when it reports a stall in an available pool */
};

struct svc_targets {
	struct svc_target_node nodes[MDM_TARGET_NODES_MAX + 1]; /* by TargetNode.index */
	struct ash_htab moves; /* target -> time at which this leader first saw its planned move */
	uint64_t look_ns;
	bool reconciled;
	Pb__Targets *view; /* for heartbeat replies */
	uint64_t view_version;
	Pb__Targets *spaces; /* has only those, as of @spaces_ns */
	uint64_t spaces_ns;
	struct svc_floating floating;
	struct svc_stranded stranded;
};

CONTROLLER_STATE(targets, svc_targets)

struct svc_target_node *targets_record(struct mdm_service *svc, const Pb__TargetNode *node);
/* Whether the process that last reported still has a session and is not overdue. */
bool targets_node_is_alive(struct mdm_service *svc, const struct svc_target_node *record);

/* target_reports.c */
bool targets_is_awaited(const Pb__TargetHeartbeat *report, uint64_t target);
/* What the owner last said about this generation of @pub; NULL if nothing. */
const Pb__UnitReport *targets_unit_report(struct mdm_service *svc, const Pb__Publication *pub);

/* Replaces the record's report with a sorted copy of @r. */
void targets_take_report(struct svc_target_node *record, const Pb__TargetHeartbeat *r);
/* Fills @ret_volumes with up to @room volumes whose reservations the record lacks; counts them. */
size_t targets_wanted(const struct svc_target_node *record, uint64_t *ret_volumes, size_t room);
/* NULL unless the owner serves @pub and has sent their present state. */
const Pb__ReservationState *targets_reservations(struct mdm_service *svc,
						 const Pb__Publication *pub);
void targets_record_clear(struct svc_target_node *record);

/* target_space.c: lends the usage of the pools to @answer, until the next call. */
void targets_tell_spaces(struct mdm_service *svc, Pb__Targets *answer);

#endif
