// SPDX-License-Identifier: MIT
#include "gateway/v1/resources/storage.h"

static bool load(struct v1_call *c, struct gw_table *table)
{
	if (!c->r->sample->status->clock)
		return v1_fail(c, V1_UNSUPPORTED, NULL,
			       "This cluster follows the leader's clock without checks; update the "
			       "MDMs and run `ashlar system upgrade`");
	v1_insert(table, gw_view_system(c->r->view)->id, c->r->sample->status->clock);
	return true;
}

/* The gateway's own clock would be no check: it may run on the leader's host. */
static bool check_witness(struct v1_call *c, Pb__Request *req)
{
	if (v1_flag(c, "force"))
		req->admin->command->clock->caller_unix_ms = 0;
	else if (!v1_given(c, "caller_unix_ms"))
		return v1_fail(c, V1_INVALID, "caller_unix_ms",
			       "caller_unix_ms is required unless force is true");
	return true;
}

/* clang-format off */
static const struct v1_action actions[] = {
	{"accept", "Move cluster time to the leader's clock; moving back ends all logins",
	 ASH_ATTRS({"caller_unix_ms", ASH_ATTR_NUMBER,
		    "The caller's time, with which the leader's clock must agree", ASH_UNIT_UNIX_MS,
		    .min = 1, .input = "clock.caller_unix_ms"},
		   {"force", ASH_ATTR_BOOL, "Do without that check", ASH_DEFAULT(false)},
		   {"elapsed", ASH_ATTR_BOOL,
		    "The time really passed: irreversibly end the protections that are due",
		    ASH_DEFAULT(false), .input = "clock.elapsed"}),
	 "clock", ASH_GATE_CLUSTER_TIME, .prepare = check_witness},
	{0},
};
/* clang-format on */

const struct v1_resource v1_clock = {
	V1_VIEW(ash_clock_view),
	.load = load,
	.singleton = true,
	.actions = actions,
};
