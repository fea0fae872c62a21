// SPDX-License-Identifier: MIT
/* The reply to a new floating portal waits until a node holds it, or none can. */
#include "mdm/core/control/targets/targets.h"
#include "mdm/core/request/admin.h"
#include "mdm/core/request/targets/svc_targets.h"

#define FOLLOW_MS 8000

static void answer(struct svc_call *call, bool late)
{
	const Pb__FloatingPortal *f = ash_floating(mdm_targets(call->svc->st), call->result_id);
	char why[FLOATING_WHY_BYTES];

	if (!f || floating_is_held(call->svc, f))
		svc_admin_answer(call, "");
	else if (floating_explain(call->svc, f, why) || late)
		svc_admin_answer(call, why);
}

static void poll_holder(struct svc_call *call)
{
	answer(call, false);
}

static void give_up(struct svc_call *call)
{
	answer(call, true);
}

void admin_floating_applied(struct svc_call *call)
{
	call->deadline_ns = svc_now(call->svc) + FOLLOW_MS * SVC_MS;
	call->poll = poll_holder;
	call->give_up = give_up;
}
