/* SPDX-License-Identifier: MIT */
/* What endangers a replication group without stalling it: links, handovers, names and space. */
#ifndef ASHLAR_MDM_CORE_CONTROL_GROUP_HEALTH_H
#define ASHLAR_MDM_CORE_CONTROL_GROUP_HEALTH_H

#include "mdm/core/control/hooks.h"
#include "mdm/core/control/replication/replication.h"

/* An outage that cluster time may not have counted, and when it ended; 0 if there is none. */
uint64_t group_health_outage_ms(struct mdm_service *svc, uint64_t *ret_end_unix_ms);
/* Fails if @link works, but the peer has not polled this cluster for @limit_ms. */
struct ash_error group_health_two_way(const Pb__PeerReport *link, const char *peer,
				      uint64_t limit_ms);
/* What a planned failover waits for, once it is overdue; otherwise code 0. */
struct ash_error group_health_failover(struct mdm_service *svc, const Pb__ReplicationGroup *g,
				       const Pb__GroupView *view);
/* Adds the warnings, and fills in the names of @s that they refer to. */
void group_health_report(struct mdm_service *svc, Pb__QueryReply *q, const Pb__ReplicationGroup *g,
			 Pb__GroupStatus *s);

bool group_health_has_unavailable_pgs(const struct mdm_rows *rows);
/* A pool or migration table that has unavailable PGs and a volume of @g, or NULL. */
const Pb__Pool *group_health_unavailable(const struct mdm_state *st, const Pb__ReplicationGroup *g);
/* Appends the ids of all such groups. */
void group_health_list_unavailable(const struct mdm_state *st, uint64_t **ids, size_t *count);

#endif
