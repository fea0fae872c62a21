/* SPDX-License-Identifier: MIT */
/*
 * Which holders of credentials have found this leader. The silence of the others means nothing
 * until the failover has had its time: they may still be connected to a leader that has lost power.
 */
#ifndef ASHLAR_MDM_CORE_CONTROL_SECURITY_PRESENCE_H
#define ASHLAR_MDM_CORE_CONTROL_SECURITY_PRESENCE_H

#include "mdm/core/leader/leader.h"

bool presence_is_connected(const struct mdm_service *svc, const Pb__Credential *c);
/* Whether the holder of @c may be running without having reached this leader yet. */
bool presence_may_be_searching(struct mdm_service *svc, const Pb__Credential *c);
/* Before @s is freed. */
void presence_note_departure(const struct mdm_session *s);

#endif
