/* SPDX-License-Identifier: MIT */
/*
 * Cluster time: the only date by which the MDM sets and judges deadlines.
 *
 * It starts at the time of the last log entry and advances with the monotonic clock, so it cannot
 * overtake real time. The leader steers it toward its wall clock while the two agree, by at most
 * the tolerance at once and 1% of the elapsed time in the long run. It never steps back. A larger
 * offset is skew: the wall clock is ignored until it returns or a pb.CmdClock accepts it.
 *
 * A forward step of more than 2 s would shorten the periods of secure snapshots and deleted
 * volumes. While there are any, it goes through the log, which moves their deadlines too.
 */
#ifndef ASHLAR_MDM_CORE_LEADER_CLOCK_H
#define ASHLAR_MDM_CORE_LEADER_CLOCK_H

#include "common/base/running_clock.h"
#include "mdm/core/state/clock.h"

struct svc_clock {
	int64_t base_us; /* cluster time at @base, without pb.Clock.shift_ms */
	struct ash_real_time base;
	bool known;
	int64_t spent_us;      /* of the allowance for forward steps */
	int64_t step_ms;       /* a forward step that waits for its pb.CmdClock */
	bool continuous;       /* no outage can explain an offset that appears now */
	int64_t offset_ms;     /* the leader's wall clock minus cluster time */
	uint64_t skewed_since; /* map version; 0 while the clocks agree */
	struct ash_real_time skewed_at;
	uint64_t skewed_ns; /* the same moment in running time */
	uint64_t next_ns;   /* ctl_clock.c: no proposal before */
};

/* Cluster time; the wall clock until feature cluster-time is enabled. */
uint64_t svc_unix_ms(struct mdm_service *svc);
/* Starts from the time recorded in a state that came from a snapshot. */
void svc_clock_load(struct mdm_service *svc);
void svc_clock_applied(struct mdm_service *svc, const Pb__Command *cmd);
/* Sets the leader's fields of @c from its current reading. */
void svc_clock_describe(struct mdm_service *svc, Pb__CmdClock *c);

#endif
