/* SPDX-License-Identifier: MIT */
/*
 * Each device grants priority up to a volume's whole minimum, so a faulty client could multiply it.
 * The leader adds up what was granted, and suspends the priority of an overdrawn volume until its
 * average is back at the minimum. Not replicated.
 */
#ifndef ASHLAR_MDM_CORE_LEADER_OVERDRAFT_H
#define ASHLAR_MDM_CORE_LEADER_OVERDRAFT_H

#include "common/base/htab.h"
#include "proto/mgmt/session.pb-c.h"

struct mdm_service;

struct overdrafts {
	struct ash_htab accounts; /* by volume */
	uint64_t *overdrawn;
	size_t count;
};

/* Counts @report, which may be NULL. The list in @reply is valid until the next call. */
void overdrafts_heartbeat(struct mdm_service *svc, const Pb__IoReport *report,
			  Pb__HeartbeatReply *reply);
/* For an object that no longer exists. */
void overdrafts_remove(struct overdrafts *o, uint64_t id);
void overdrafts_done(struct overdrafts *o);

#endif
