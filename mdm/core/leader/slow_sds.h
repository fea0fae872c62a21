/* SPDX-License-Identifier: MIT */
/*
 * Finds an SDS that responds much more slowly than its peers, because of its CPU or its network.
 *
 * Every SDS reports its mean lease round trip to each peer. A slow SDS sees all its peers as slow,
 * so an SDS is rated by the lowest figure that any peer reports for it. That is compared with the
 * median of the other fault units in its protection domain: a shared slowdown singles out nobody.
 * health.c decides on eviction.
 */
#ifndef ASHLAR_MDM_CORE_SLOW_SDS_H
#define ASHLAR_MDM_CORE_SLOW_SDS_H

#include <stdbool.h>
#include <stdint.h>

#include "proto/mgmt/session.pb-c.h"

struct mdm_service;

struct slow_sds {
	/* The current interval. */
	uint64_t first_reporter;
	bool corroborated; /* a second peer has reported */
	uint32_t best_us;
	uint64_t work; /* transfers of all its devices, from its latest heartbeat */
	uint64_t work_before;
	/* The last interval's result. */
	uint32_t rtt_us;
	uint32_t times; /* its round trip over the others'; 0 = fast, unrated or just busier */
};

void slow_sds_heartbeat(struct mdm_service *svc, uint64_t reporter, const Pb__Heartbeat *hb);

/* Ends the interval and rates every SDS. */
void slow_sds_rate(struct mdm_service *svc);

#endif
