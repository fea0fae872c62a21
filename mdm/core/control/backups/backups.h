/* SPDX-License-Identifier: MIT */
/* The leader's side of volume backups: status, health and the events of overdue ones. */
#ifndef ASHLAR_MDM_CORE_CONTROL_BACKUPS_H
#define ASHLAR_MDM_CORE_CONTROL_BACKUPS_H

#include "mdm/core/apply/backups/backups.h"
#include "mdm/core/control/hooks.h"
#include "mdm/core/control/replication/replication.h"

/* Fails unless the active daemon can run backups. */
struct ash_error backups_check_daemon(struct mdm_service *svc);
/* Sets reply->unavailable_readers, which the caller frees. */
void backups_list_unavailable(const struct mdm_state *st, Pb__SdrReply *reply);

#endif
