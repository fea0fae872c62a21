/* SPDX-License-Identifier: MIT */
/*
 * CmdReplication.forward. The command is logged for the audit, but changes nothing here. Its call
 * then waits while the daemons relay it to the peer as a PeerOrder. Nothing is repeated, so an
 * order takes effect at most once.
 */
#ifndef ASHLAR_MDM_CORE_REQUEST_GROUP_ORDERS_H
#define ASHLAR_MDM_CORE_REQUEST_GROUP_ORDERS_H

#include "mdm/core/control/replication/replication.h"
#include "mdm/core/request/admin.h"

/* Whether the peer of @g is known to accept orders. */
struct ash_error group_orders_check(struct mdm_service *svc, const Pb__ReplicationGroup *g,
				    bool *ret_wait);
/* Takes over a call whose command has been logged. */
void group_orders_hold(struct svc_call *call);
/* For a heartbeat of the active daemon. The caller frees reply->orders and its elements. */
void group_orders_exchange(struct mdm_service *svc, const Pb__SdrReport *report,
			   Pb__SdrReply *reply);

#endif
