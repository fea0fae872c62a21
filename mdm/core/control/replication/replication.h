/* SPDX-License-Identifier: MIT */
/* The leader's side of replication: the daemons' heartbeats, takeover, RPO alarms and status. */
#ifndef ASHLAR_MDM_CORE_CONTROL_REPLICATION_H
#define ASHLAR_MDM_CORE_CONTROL_REPLICATION_H

#include "mdm/core/apply/replication/replication.h"
#include "mdm/core/control/control.h"
#include "mdm/core/control/hooks.h"

#define SDR_LEASE_MS 5000 /* without a heartbeat; then another daemon takes over */
#define SDR_DAEMONS_MAX ASH_PEER_ADDRESSES_MAX

struct svc_replication {
	struct sdr_record {
		Pb__SdrReport *report; /* NULL: the record is free */
		uint64_t heard_ns;
	} daemons[SDR_DAEMONS_MAX];
	struct group_stall {
		uint64_t group, cycles;
		uint64_t fine_ns; /* when it last had no obstacle */
		bool logged;
	} stalls[ASH_REPLICATION_GROUPS_MAX]; /* in the order of the groups */
	uint64_t since_ns;		      /* this leader has listened */
	uint64_t look_ns;
};

/* ---------------------------------------------------------------- ctl_replication.c */

/* Records the report, and activates its daemon if no other is active. Return: it is active. */
bool replication_heartbeat(struct mdm_service *svc, const Pb__SdrReport *report);
const Pb__SdrReport *replication_active(struct mdm_service *svc);
/* Whether a running daemon would have been heard by now. */
bool replication_is_known(struct mdm_service *svc);
/* Whether a daemon may be about to be activated. */
bool replication_is_imminent(struct mdm_service *svc);
/* The active daemon's report about that peer, or NULL. */
const Pb__PeerReport *replication_peer_report(struct mdm_service *svc, uint64_t peer);

/* ---------------------------------------------------------------- replication_status.c */

uint64_t replication_lag_ms(struct mdm_service *svc, const Pb__ReplicationGroup *g);
bool replication_violates_rpo(struct mdm_service *svc, const Pb__ReplicationGroup *g);
/* Why the group does not replicate, and what to do; code 0 if it does. */
struct ash_error replication_obstacle(struct mdm_service *svc, const Pb__ReplicationGroup *g);
/* The same, unless it is paused or another event reports the cause. */
struct ash_error replication_stall(struct mdm_service *svc, const Pb__ReplicationGroup *g);
/* The obstacle, or why it is late although nothing fails. */
struct ash_error replication_delay(struct mdm_service *svc, const Pb__ReplicationGroup *g);

#endif
