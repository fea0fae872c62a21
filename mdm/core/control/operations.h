/* SPDX-License-Identifier: MIT */
/* The plans of operations, and what their steps do. See docs/internals/servers.md. */
#ifndef ASHLAR_MDM_CORE_CONTROL_OPERATIONS_H
#define ASHLAR_MDM_CORE_CONTROL_OPERATIONS_H

#include "mdm/core/control/control.h"
#include "mdm/core/state/operations.h"

/* ---------------------------------------------------------------- operation_plan.c */

/* Both set @c->plan, also if they refuse. The new MDM's name may remain empty. */
struct ash_error operation_plan_device(struct mdm_service *svc, Pb__CmdOperation *c);
struct ash_error operation_plan_server(struct mdm_service *svc, Pb__CmdOperation *c);

/* ---------------------------------------------------------------- operation_step.c */

enum step_action {
	STEP_WAIT,
	STEP_ISSUE,
	STEP_FINISH,
	STEP_SKIP,
	STEP_REFUSE,
	STEP_CANCEL, /* an administrator has undone it */
};

/**
 * struct step_verdict
 * @why: the text for all but STEP_ISSUE and STEP_FINISH, and the code for STEP_REFUSE.
 * @request: for STEP_ISSUE, an admin, mdm_change or security request. The caller frees it.
 */
struct step_verdict {
	enum step_action action;
	struct ash_error why;
	Pb__Request *request;
};

/* Decides from the state alone what @step needs next, so that any leader can continue. */
struct step_verdict operation_judge(struct mdm_service *svc, const Pb__Operation *op,
				    const Pb__OperationStep *step);

#endif
