// SPDX-License-Identifier: MIT
/* The cluster's RoCE traffic class and TCP DSCP. */
#include "common/port/net.h"
#include "mdm/core/apply/apply.h"

static struct ash_error marking_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdMarking *c = body;

	if (c->rdma_traffic_class > UINT8_MAX)
		return ash_error_invalid("rdma_traffic_class", "a traffic class is at most %d",
					 UINT8_MAX);
	if (c->tcp_dscp > ASH_DSCP_MAX)
		return ash_error_invalid("tcp_dscp", "a DSCP is at most %d", ASH_DSCP_MAX);
	return ash_error_ok();
}

static void marking_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdMarking *c = body;
	Pb__System *system = st->system;

	if (c->has_rdma_traffic_class)
		system->rdma_traffic_class = c->rdma_traffic_class;
	if (c->has_tcp_dscp)
		system->tcp_dscp = c->tcp_dscp;
	system->version = st->making;
	st->changed = true;
	mdm_event(st, PB__SEVERITY__SEV_INFO, "TRAFFIC_CLASSES_SET", 0, system->name,
		  "the RoCE traffic class is now %u, and the TCP DSCP %u",
		  system->rdma_traffic_class, system->tcp_dscp);
}

const struct mdm_verb mdm_verb_marking = {marking_check, marking_apply};
