/* SPDX-License-Identifier: MIT */
/*
 * Cluster shutdown. SDSs that stop one by one would each leave the in-sync sets, until only the
 * last one could restart the pool. While a shutdown is pending, the leader therefore neither fails
 * a silent SDS nor drops its replicas, and afterwards it fails all stopped SDSs in one step.
 *
 * This only delays map changes, so it cannot lose a write: a primary acknowledges nothing without
 * all in-sync replicas. It does block I/O, which is reported and bounded by the window.
 */
#ifndef ASHLAR_MDM_CORE_CONTROL_SHUTDOWN_H
#define ASHLAR_MDM_CORE_CONTROL_SHUTDOWN_H

#include "mdm/core/leader/leader.h"

static inline bool shutdown_is_pending(const struct mdm_service *svc)
{
	return svc->st->system && svc->st->system->shutdown_version;
}

/* Proposes the end of the pending shutdown, because @sds registers as a new process. */
void shutdown_note_restart(struct mdm_service *svc, uint64_t sds);
/* Whether a reported change has to wait for the end of the shutdown. */
bool shutdown_defers(struct mdm_service *svc, const Pb__PgChange *change);
/* The descriptor's resolve function. */
struct ash_error shutdown_resolve(struct mdm_service *svc, const Pb__Admin *r, Pb__Command *cmd);
/* This leader is timing a shutdown, or has yet to notice its end. */
bool shutdown_is_timed(const struct mdm_service *svc);
/* When the last one ended under this leader, or 0. */
uint64_t shutdown_ended_ns(const struct mdm_service *svc);

#endif
