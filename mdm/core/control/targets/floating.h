/* SPDX-License-Identifier: MIT */
/* The leader's choice of the target node that holds each floating portal. */
#ifndef ASHLAR_MDM_CORE_CONTROL_FLOATING_H
#define ASHLAR_MDM_CORE_CONTROL_FLOATING_H

#include "common/map/targets/floating.h"
#include "mdm/core/control/control.h"
#include "mdm/core/control/hooks.h"

#define FLOATING_WHY_BYTES 300

struct svc_floating {
	/* By position: since when hosts have looked for that portal at another node. */
	struct {
		uint64_t portal, since_ns;
	} sought[ASH_FLOATING_MAX];
};

void floating_tick(struct mdm_service *svc, uint64_t now);
/* Fills in what queries add to the floating portals of @t, a copy of the state. */
void floating_describe(struct mdm_service *svc, Pb__Targets *t);
bool floating_is_held(struct mdm_service *svc, const Pb__FloatingPortal *f);
/* For a portal that is not held. Return: true if every node that is up has said why it cannot. */
bool floating_explain(struct mdm_service *svc, const Pb__FloatingPortal *f,
		      char why[FLOATING_WHY_BYTES]);

#endif
