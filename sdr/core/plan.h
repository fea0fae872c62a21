/* SPDX-License-Identifier: MIT */
/*
 * Decides the next step of a replication group from its replicated state and the peer's view.
 *
 * The daemon keeps no state of its own, so any step can be repeated, also by another daemon. The
 * MDM checks each step again: an outdated view can delay a group, but not damage it.
 */
#ifndef ASHLAR_SDR_CORE_PLAN_H
#define ASHLAR_SDR_CORE_PLAN_H

#include "common/map/replication/verification.h"

enum sdr_action {
	SDR_IDLE,
	SDR_COMMAND,  /* send @command to the MDM, with the daemon's SDC */
	SDR_ANNOUNCE, /* tell the peer the settings and members of @command.version */
	SDR_SEND,     /* offer the pending point, @command.point, to the peer */
};

struct sdr_step {
	enum sdr_action action;
	Pb__CmdSdr command; /* holds no pointers */
};

/* @peer: NULL while the peer is not connected. @unix_ms: cluster time. */
struct sdr_step sdr_plan(const Pb__ReplicationGroup *g, const Pb__PeerView *peer, uint64_t unix_ms);

/* The step for a handover that the peer has sent with its poll. No other step results from it. */
struct sdr_step sdr_plan_handover(const Pb__ReplicationGroup *g, const Pb__GroupView *view);

/* For how much longer the pending point's transfer may copy volumes that are seeding. */
uint64_t sdr_seeding_ms(const Pb__ReplicationGroup *g, uint64_t unix_ms);

/* What the peer may know of a group. Borrows @error. */
Pb__GroupView sdr_group_view(const Pb__ReplicationGroup *g, const char *error);

/* Whether contact with @peer, whose daemons are at @addresses, must be recorded. */
bool sdr_peer_has_news(const Pb__Peer *peer, char *const *addresses, size_t count);

/* The pause after @failures attempts in a row have failed. */
uint32_t sdr_backoff_ms(unsigned failures);

/*
 * Books @bytes against a limit of @bytes_per_s (0: none) that several senders share. *@clock_ns
 * starts at 0. Returns the time before which they must not be sent.
 */
uint64_t sdr_rate_take(uint64_t *clock_ns, uint64_t now_ns, uint64_t bytes_per_s, uint32_t bytes);

#define SDR_INTAKE_SECONDS 4 /* after three, the SDSs have reported an allocation */

/* What the daemon has recently allocated in a pool. It starts zeroed. */
struct sdr_intake {
	uint64_t second; /* of bytes[0] */
	uint64_t bytes[SDR_INTAKE_SECONDS];
};

/* What the pool's reported usage may still lack. */
uint64_t sdr_intake_unreported(struct sdr_intake *intake, uint64_t now_ns);
/* Call it after sdr_intake_unreported(). */
void sdr_intake_add(struct sdr_intake *intake, uint64_t bytes);

#endif
