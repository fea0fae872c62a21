/* SPDX-License-Identifier: MIT */
/* Hosts that reach a target node, but not the owner of their volume or host group. */
#ifndef ASHLAR_MDM_CORE_CONTROL_STRANDED_H
#define ASHLAR_MDM_CORE_CONTROL_STRANDED_H

#include "mdm/core/control/control.h"
#include "mdm/core/control/hooks.h"
#include "mdm/core/state/targets/targets.h"

#define STRANDED_MAX 256

struct svc_stranded {
	struct stranded_census {
		uint64_t sdc, at_ns;
		Pb__HostCensus *census;
	} nodes[MDM_TARGET_NODES_MAX + 1]; /* the latest, by TargetNode.index */
	struct stranded_host {
		Pb__WaitingHost *host;
		uint64_t sdc, at_ns; /* who reported it last, and when */
	} hosts[STRANDED_MAX];
	size_t count;
	uint64_t event_ns;
};

void stranded_take(struct mdm_service *svc, const Pb__TargetNode *node,
		   const Pb__HostCensus *census);
/* Fills @t->stranded. */
void stranded_describe(struct mdm_service *svc, Pb__Targets *t);
void stranded_forget(struct svc_stranded *s);

#endif
