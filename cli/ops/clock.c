// SPDX-License-Identifier: MIT
/* ashlar clock: cluster time and the leader's wall clock. */
#include "cli/ops/clock.h"

#include <time.h>

#include "cli/security/access.h"

static int show(const struct cli_args *a)
{
	static const struct cli_col cols[] = {
		{"Cluster time", "cluster_time", CLI_COL_TEXT},
		{"Leader's clock", "leader_time", CLI_COL_TEXT},
		{"Skewed", "skewed", CLI_COL_FLAG},
		{"SDSs", "sds", CLI_COL_NUMBER},
		{"SDSs agreeing with leader", "sds_agreeing", CLI_COL_NUMBER},
		{0},
	};
	struct ash_error err;
	Pb__Reply *reply = cli_query_layout(a, "status", &err);
	json_t *json = reply && reply->query->clock
			       ? ash_view_one(&ash_clock_view, NULL, ASH_CLI, reply->query->clock)
			       : NULL;

	if (reply && !json)
		err = ash_error_make(
			ASH_E_UNSUPPORTED,
			"this cluster follows the leader's clock without checks; update "
			"the MDMs and run `ashlar system upgrade`");
	pb__reply__free_unpacked(reply, NULL);
	return json ? cli_show_object(a, json, cols) : cli_fail(a, &err);
}

static int accept_clock(const struct cli_args *a)
{
	Pb__CmdClock c = PB__CMD_CLOCK__INIT;

	c.elapsed = cli_given(a, "elapsed");
	c.caller_unix_ms = cli_given(a, "force") ? 0 : (uint64_t)time(NULL) * 1000;
	return cli_command(a, PB__COMMAND__C_CLOCK, &c, "cluster time follows the leader's clock");
}

static const struct cli_opt accept_opts[] = {
	{.name = "elapsed",
	 .type = CLI_FLAG,
	 .help = "the time really passed: end the protections that are due, irreversibly"},
	{.name = "force", .type = CLI_FLAG, .help = "even if this host's clock disagrees"},
	{0},
};

const struct cli_verb cli_clock_verbs[] = {
	{"clock", "show", "Compare cluster time with the MDM leader's clock", NULL,
	 "ashlar clock show", NULL, show, NULL},
	{"clock", "accept", "Move cluster time to the MDM leader's clock",
	 "For a real jump, such as a long outage or the correction of a wrong clock. Secure snapshots\n"
	 "and deleted volumes keep their remaining time. Moving back ends all logins.",
	 "ashlar clock accept", accept_opts, accept_clock, NULL},
	{0},
};
