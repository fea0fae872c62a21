/* SPDX-License-Identifier: MIT */
/* The plans of operations, and what their steps do. See docs/internals/servers.md. */
#ifndef ASHLAR_MDM_CORE_CONTROL_OPERATIONS_H
#define ASHLAR_MDM_CORE_CONTROL_OPERATIONS_H

#include "mdm/core/control/control.h"
#include "mdm/core/state/agents/operations.h"

/* ---------------------------------------------------------------- operation_plan.c */

/* Both set @c->plan, also if they refuse. The new MDM's name may remain empty. */
struct ash_error operation_plan_device(struct mdm_service *svc, Pb__CmdOperation *c);
struct ash_error operation_plan_server(struct mdm_service *svc, Pb__CmdOperation *c);

/* ---------------------------------------------------------------- removal_plan.c */

struct ash_error operation_plan_removal(struct mdm_service *svc, Pb__CmdOperation *c);

/* ---------------------------------------------------------------- maintenance.c */

/* The entry or the exit. @c->plan is NULL for an unknown server. */
struct ash_error operation_plan_maintenance(struct mdm_service *svc, Pb__CmdOperation *c);
/* server_check_stop() of the server that @op takes into maintenance. */
struct ash_error operation_check_entry(struct mdm_service *svc, const Pb__Operation *op,
				       uint64_t since_ns, bool *ret_wait);

/* ---------------------------------------------------------------- inherit_step.c */

/* The steps for which the request has named no successor. */
size_t operation_planned_manual(const Pb__Operation *plan);

/* ---------------------------------------------------------------- rolling_plan.c */

/* A restart or upgrade, from the agents' present inventories. It sets @c->plan likewise. */
struct ash_error operation_plan_rolling(struct mdm_service *svc, Pb__CmdOperation *c);
/* What it leaves out; possibly nothing. */
void operation_describe_rolling(struct mdm_service *svc, const Pb__CmdOperation *c, char *text,
				size_t room);

/* ---------------------------------------------------------------- operation_step.c */

enum step_action {
	STEP_WAIT,
	STEP_TROUBLE, /* a wait that ends in a refusal if it lasts or recurs */
	STEP_ISSUE,
	STEP_ORDER,
	STEP_ASSIGN, /* an MDM to the agent */
	STEP_FINISH,
	STEP_SKIP,
	STEP_MANUAL, /* it is left to the administrator, and the operation continues */
	STEP_REFUSE,
	STEP_CANCEL, /* an administrator has undone it */
};

/**
 * struct step_verdict
 * @why: the text for all but STEP_ISSUE and STEP_FINISH, and the code for STEP_REFUSE.
 * @request: for STEP_ISSUE, an admin, mdm_change or security request. The caller frees it.
 * @agent: for STEP_ORDER and STEP_ASSIGN. It and @order borrow.
 * @settle_s: with @agent, STEP_FINISH counts once it has been the verdict for this long with the
 *	same @instances, and still is after the agent has inspected its server again.
 */
struct step_verdict {
	enum step_action action;
	struct ash_error why;
	Pb__Request *request;
	const Pb__Agent *agent;
	Pb__AgentOrder order;
	uint32_t settle_s;
	uint64_t instances;
};

/*
 * Decides from the state and the reports what @step needs next, so that any leader can continue.
 * @obeyed: its last STEP_ORDER has succeeded.
 */
struct step_verdict operation_judge(struct mdm_service *svc, const Pb__Operation *op,
				    const Pb__OperationStep *step, bool obeyed);

#endif
