/* SPDX-License-Identifier: MIT */
/* The leader's side of volume backups: status, health and the events of overdue ones. */
#ifndef ASHLAR_MDM_CORE_CONTROL_BACKUPS_H
#define ASHLAR_MDM_CORE_CONTROL_BACKUPS_H

#include "mdm/core/apply/backups/backups.h"
#include "mdm/core/control/replication/replication.h"

void backups_tick(struct mdm_service *svc, uint64_t unix_s);
/* The snapshots for a requested backup could not be taken. */
void backups_missed(struct mdm_service *svc, uint64_t policy, const char *error);
/* Fails unless the active daemon can run backups. */
struct ash_error backups_check_daemon(struct mdm_service *svc);
/* Adds the targets and jobs to @q. */
void backups_list(struct mdm_service *svc, Pb__QueryReply *q);
/* The same, with warnings and each volume's last backup. Follows the reports of the pools. */
void backups_report(struct mdm_service *svc, Pb__QueryReply *q);

#endif
