/* SPDX-License-Identifier: MIT */
/* Replicates cluster time, resumes it after an outage, and reports skew. */
#ifndef ASHLAR_MDM_CORE_CONTROL_CLOCK_H
#define ASHLAR_MDM_CORE_CONTROL_CLOCK_H

#include "mdm/core/leader/leader.h"

/* Remembers the wall clock that a peer reported in its HELLO; 0 if it did not. */
void ctl_clock_note_peer(struct mdm_session *s, uint64_t unix_ms);
/* False if most connected SDSs that told their time contradict this MDM's wall clock. */
bool ctl_clock_is_plausible(struct mdm_service *svc);
/* The descriptor's resolve function, for `ashlar clock accept`. */
struct ash_error ctl_clock_resolve(struct mdm_service *svc, const Pb__Admin *r, Pb__Command *cmd);

#endif
