/* SPDX-License-Identifier: MIT */
/* Status of what is known about a replication group's contents: damage and verification. */
#ifndef ASHLAR_MDM_CORE_CONTROL_GROUP_INTEGRITY_H
#define ASHLAR_MDM_CORE_CONTROL_GROUP_INTEGRITY_H

#include "mdm/core/apply/replication/verification.h"
#include "mdm/core/control/replication/replication.h"

/* Fills in @s and adds warnings. @view: the peer's, or NULL. */
void group_integrity_report(struct mdm_service *svc, Pb__QueryReply *q,
			    const Pb__ReplicationGroup *g, const Pb__GroupView *view,
			    Pb__GroupStatus *s);
/* What prevents a verification, as far as the daemons' reports show; code 0 if nothing does. */
struct ash_error group_integrity_support(struct mdm_service *svc, const Pb__ReplicationGroup *g);
/* Whether a scheduled verification should start. */
bool group_integrity_is_due(struct mdm_service *svc, const Pb__ReplicationGroup *g);

#endif
