/* SPDX-License-Identifier: MIT */
/* Aggregates the SDSs' I/O reports on the leader. Not replicated: a new leader starts from zero. */
#ifndef ASHLAR_MDM_CORE_IOSTAT_H
#define ASHLAR_MDM_CORE_IOSTAT_H

#include "common/map/iostat/iostat.h"
#include "mdm/core/leader/hooks.h"
#include "proto/mgmt/admin.pb-c.h"

struct mdm_service;

struct mdm_iostat {
	struct ash_iostat totals;
	struct ash_htab reports; /* the latest of each SDS */
	uint64_t sweep_ns;
	struct overdrafts overdrafts;
	/* For control/classes/service_levels.c. The values are plain allocations. */
	struct ash_htab volume_levels, mapping_levels;
	uint64_t levels_due_ns;
};

/* @report may be NULL. */
void mdm_iostat_take(struct mdm_service *svc, uint64_t sds, const Pb__IoReport *report);
/* Fills the empty table @rates. Unless @only_pool is 0, volumes' shares count that pool alone. */
void mdm_iostat_current(struct mdm_service *svc, uint64_t only_pool, struct ash_iostat *rates);
/* These fill q->io. */
void mdm_iostat_rates(struct mdm_service *svc, Pb__QueryReply *q);
void mdm_iostat_totals(struct mdm_service *svc, Pb__QueryReply *q);
void mdm_iostat_forget(struct mdm_iostat *io);

#endif
