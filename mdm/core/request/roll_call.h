/* SPDX-License-Identifier: MIT */
/*
 * A roll call ends when every live SDS, target node and replication daemon has sent a report that
 * it made after the call began. See docs/internals/roll-calls.md.
 */
#ifndef ASHLAR_MDM_CORE_REQUEST_ROLL_CALL_H
#define ASHLAR_MDM_CORE_REQUEST_ROLL_CALL_H

#include "mdm/core/request/request.h"

void svc_roll_call(struct mdm_session *s, uint64_t id, const Pb__RollCall *r);
/* Call these once the report has been taken. Return: the number that the SDS is to answer, or 0. */
uint64_t roll_call_hear_sds(struct mdm_service *svc, uint64_t sds, const Pb__Heartbeat *r);
void roll_call_hear_target_node(struct mdm_service *svc, uint64_t sdc);
void roll_call_hear_sdr(struct mdm_service *svc, const Pb__SdrReport *r);

#endif
