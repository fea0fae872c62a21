/* SPDX-License-Identifier: MIT */
/*
 * The built-in fault of a drill, on one reactor. The cluster has to detect it like a real one.
 *
 * A silenced SDS discards every data message and sends the MDM nothing but its polls. It still
 * takes maps and keys. A held device hangs above its caches. Neither discards anything that the SDS
 * has acknowledged, and the end is that of a network outage or of a hang.
 *
 * Only the reply to a poll begins or prolongs a fault, and both limits count from the sending of
 * that poll, so a delayed message can do neither. Nothing is stored: a restart ends the fault.
 */
#ifndef ASHLAR_SDS_CORE_CONTROL_FAULT_H
#define ASHLAR_SDS_CORE_CONTROL_FAULT_H

#include "proto/mgmt/drill.pb-c.h"
#include "sds/core/base/context.h"

struct sds_fault {
	/* Of the last order that was accepted; see pb.FaultOrder. */
	uint64_t token, drill, device;
	Pb__FaultEnd ended;
	struct ash_real_time deadline, confirmed;
	bool polls; /* periodically: the fault is in force, or the MDM may think so */
	bool poll_due, in_flight;
	struct ash_real_time sent;
};

static inline bool sds_fault_is_active(const struct sds_fault *fault)
{
	return fault->token && !fault->ended;
}

void sds_fault_poll_soon(struct sds *s);
void sds_fault_turn(struct sds *s);
void sds_fault_tick(struct sds *s);
/* Ends the fault, if there is one. Must precede a graceful stop. */
void sds_fault_stop(struct sds *s);

#endif
