// SPDX-License-Identifier: MIT
/* The records of server agents. */
#include "mdm/core/apply/apply.h"

static struct ash_error check(const struct mdm_state *st, const void *body)
{
	return ash_error_make(ASH_E_UNSUPPORTED, "this MDM does not manage server agents");
}

static void apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
}

const struct mdm_verb mdm_verb_agent = {check, apply};
