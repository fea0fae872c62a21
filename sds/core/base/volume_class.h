/* SPDX-License-Identifier: MIT */
/* Gives each volume's flow the weight and minimum of its service class. */
#ifndef ASHLAR_SDS_CORE_BASE_VOLUME_CLASS_H
#define ASHLAR_SDS_CORE_BASE_VOLUME_CLASS_H

#include "proto/mgmt/session.pb-c.h"
#include "sds/core/base/queue.h"

struct sds;

void volume_class_apply(const struct sds *s, struct sds_flow *flow);
void volume_class_heartbeat_reply(struct sds *s, const Pb__HeartbeatReply *reply);

/* Like sds_queue_flow(). */
static inline struct sds_flow *volume_class_flow(const struct sds *s, struct sds_fair_queue *q,
						 uint64_t volume)
{
	struct sds_flow *flow = sds_queue_flow(q, volume);

	if (!flow->class_known)
		volume_class_apply(s, flow);
	return flow;
}

#endif
