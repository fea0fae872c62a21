/* SPDX-License-Identifier: MIT */
/*
 * A controller decides from the applied state, which lacks its proposals in flight. Its proposer
 * counts those, so that it does not decide twice, and delays it after proposals that achieve
 * nothing. Each leadership starts with idle proposers.
 */
#ifndef ASHLAR_MDM_CORE_LEADER_PROPOSER_H
#define ASHLAR_MDM_CORE_LEADER_PROPOSER_H

#include "mdm/core/mdm.h"

enum proposer_id {
	/* These have at most one proposal in flight. */
	PROPOSER_REPAIR,
	PROPOSER_LEAVE,
	PROPOSER_MAINTAIN,
	PROPOSER_REGROUP,
	PROPOSER_SEAL,
	PROPOSER_SIDELINE,
	PROPOSER_SHUTDOWN,
	PROPOSER_CLOCK,
	PROPOSER_SECURITY,
	PROPOSER_DATA_KEYS,
	PROPOSER_TARGETS,
	PROPOSER_FLOATING,
	PROPOSER_DRILL_SCHEDULE,
	PROPOSER_SERVERS,
	PROPOSER_OPERATIONS,
	PROPOSER_AGENTS,
	PROPOSER_CONFIRMATIONS,
	PROPOSER_WINDOWS,
	PROPOSER_DISSENT,
	PROPOSER_MDM_BACKUPS,
	PROPOSER_PURGE,
	PROPOSER_EXCUSE,
	PROPOSER_LOANS,
	PROPOSERS_SERIAL,
	/* These may have several. */
	PROPOSER_PLACE = PROPOSERS_SERIAL,
	PROPOSER_DRILL,
	PROPOSER_SNAPSHOTS,
	PROPOSER_REPLICATION,
	PROPOSER_LOCATE,
	PROPOSER_IDENTITY,
	PROPOSER_OUTAGE,
	PROPOSER_FENCES,
	PROPOSER_SWEPT,
	PROPOSER_CALIBRATE,
	/* These never wait for a proposal about another object. */
	PROPOSER_DETECT,
	PROPOSER_EVICTION,
	PROPOSER_ROLLBACK,
	PROPOSER_MEDIA,
	PROPOSER_SPARE,
	PROPOSER_CREDENTIALS,
	PROPOSER_EVENT,
	PROPOSERS
};

struct svc_backoff {
	uint64_t until_ns;
	uint32_t ms;
};

struct proposer {
	unsigned in_flight;
	struct svc_backoff backoff;
};

typedef void (*svc_done)(struct mdm_service *svc, void *arg, int result,
			 const struct mdm_result *res);

/* Like svc_propose(). The proposer is updated before @done runs. */
void proposer_submit(struct mdm_service *svc, enum proposer_id id, Pb__Command *cmd, svc_done done,
		     void *arg);
/* Proposes an event. Unlike one raised in apply, it is the same on MDMs of every release. */
void proposer_raise(struct mdm_service *svc, enum proposer_id id, Pb__Severity severity,
		    const char *code, const char *object, const char *message);
unsigned proposer_in_flight(const struct mdm_service *svc, enum proposer_id id);
bool proposer_backs_off(const struct mdm_service *svc, enum proposer_id id, uint64_t now);
/* Neither of the above. */
bool proposer_is_ready(const struct mdm_service *svc, enum proposer_id id, uint64_t now);
/* Proposals that are still in flight will call back, but no longer count. */
void proposers_reset(struct mdm_service *svc);

#endif
