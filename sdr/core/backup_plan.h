/* SPDX-License-Identifier: MIT */
/* Chooses the next work in a backup target. A target does one thing at a time. */
#ifndef ASHLAR_SDR_CORE_BACKUP_PLAN_H
#define ASHLAR_SDR_CORE_BACKUP_PLAN_H

#include "common/base/htab.h"
#include "common/map/backups/backup.h"

struct sdr_backup_work {
	uint64_t target, policy; /* the policy only of WORK_BACKUP */
	Pb__BackupWork kind;
	uint64_t ticket;
	uint64_t last_ns; /* of its last attempt; the oldest goes first */
};

/* @attempts starts zeroed. Returns false if nothing is due. */
bool sdr_backup_plan(const struct ash_htab *attempts, const Pb__Backups *state,
		     const Pb__BackupTarget *t, uint64_t unix_s, uint64_t now_ns,
		     struct sdr_backup_work *ret_work);
/* A failure delays the next attempt, unless there is a new request. */
void sdr_backup_note(struct ash_htab *attempts, const struct sdr_backup_work *work, bool failed,
		     uint64_t now_ns);
void sdr_backup_forget(struct ash_htab *attempts);

#endif
