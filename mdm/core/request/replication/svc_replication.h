/* SPDX-License-Identifier: MIT */
/* The requests of ashlar-sdr, and the leader's part of the commands on peers and groups. */
#ifndef ASHLAR_MDM_CORE_REQUEST_SVC_REPLICATION_H
#define ASHLAR_MDM_CORE_REQUEST_SVC_REPLICATION_H

#include "mdm/core/control/replication/replication.h"
#include "mdm/core/request/admin.h"

void svc_sdr_report(struct mdm_session *s, uint64_t id, const Pb__SdrReport *r);
void svc_sdr(struct mdm_session *s, uint64_t id, const Pb__CmdSdr *r);

/* Members of struct mdm_command. */
struct ash_error admin_peer_resolve(struct mdm_service *svc, const Pb__Admin *r, Pb__Command *cmd);
struct ash_error admin_peer_check(const struct svc_call *call, bool *ret_wait);
void admin_peer_applied(struct svc_call *call);
struct ash_error admin_replication_resolve(struct mdm_service *svc, const Pb__Admin *r,
					   Pb__Command *cmd);
struct ash_error admin_replication_check(const struct svc_call *call, bool *ret_wait);
bool admin_replication_must_wait(const struct svc_call *call);
void admin_replication_applied(struct svc_call *call);
/* For CmdVolumeSet: warns if a target has outgrown its source. */
void admin_replica_resized(struct svc_call *call);

#endif
