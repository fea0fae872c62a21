/* SPDX-License-Identifier: MIT */
/* How long a daemon or client takes to find a new MDM leader. Every release has these values. */
#ifndef ASHLAR_COMMON_BASE_FAILOVER_H
#define ASHLAR_COMMON_BASE_FAILOVER_H

/* TCP ends a control connection whose peer acknowledges nothing, also an idle one. */
#define ASH_FAILOVER_DEAD_PEER_MS 10000
/* To connect to an MDM and get its answer to HELLO. */
#define ASH_FAILOVER_ATTEMPT_MS 2000
/* The longest pause before the next attempt, to which jitter adds up to half. */
#define ASH_FAILOVER_BACK_OFF_MS 2000

/* From the start of a leadership until every running peer has connected. Idle ones are the last. */
#define ASH_FAILOVER_MS                                                                            \
	(ASH_FAILOVER_DEAD_PEER_MS + ASH_FAILOVER_ATTEMPT_MS + ASH_FAILOVER_BACK_OFF_MS * 3 / 2)

#endif
