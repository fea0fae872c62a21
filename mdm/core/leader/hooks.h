/* SPDX-License-Identifier: MIT */
/* All that the storage core may use of this layer's features. */
#ifndef ASHLAR_MDM_CORE_LEADER_HOOKS_H
#define ASHLAR_MDM_CORE_LEADER_HOOKS_H

#include "common/base/htab.h"
#include "proto/mgmt/session.pb-c.h"

struct mdm_service;

/* ---------------------------------------------------------------- classes */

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
