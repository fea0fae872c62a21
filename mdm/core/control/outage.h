/* SPDX-License-Identifier: MIT */
/*
 * Events about outages: an MDM down, a new leader, a lost quorum, unavailable data.
 *
 * The leader compares what it sees with the last event about the same object, so each change is
 * reported once, also across a failover. Nothing can be committed without a quorum: each MDM that
 * finds no leader raises a local notice for syslog, and the next leader records the outage.
 */
#ifndef ASHLAR_MDM_CORE_CONTROL_OUTAGE_H
#define ASHLAR_MDM_CORE_CONTROL_OUTAGE_H

#include "mdm/core/leader/leader.h"

void outage_init(struct mdm_service *svc);
void outage_done(struct mdm_service *svc);
/* After svc->leader or svc->leader_address has changed. */
void outage_role(struct mdm_service *svc, bool was_leader);
/* On a new leader: when the last outage that outlasted an election ended; 0 if there was none. */
uint64_t outage_ended_ns(struct mdm_service *svc);
/* The local notice, if it is newer than *@cursor, which is then advanced. Borrowed. */
const Pb__Event *outage_next_notice(const struct mdm_service *svc, uint64_t *cursor);
/* For a status: since when this MDM has known no leader. */
void outage_describe(struct mdm_service *svc, Pb__QueryReply *q);

#endif
