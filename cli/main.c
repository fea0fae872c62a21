// SPDX-License-Identifier: MIT
#include <signal.h>
#include <stdlib.h>

#include "cli/core/cli.h"
#include "cli/core/host_mdms.h"
#include "common/base/log.h"

/* sudo, cron and `ssh HOST COMMAND` read no profile. Every client library reads the variable. */
static void find_mdms(void)
{
	static const char *const directories[] = {"/etc/default", "/etc/sysconfig"};
	const char *given = getenv("ASHLAR_MDM");
	char *mdms = NULL, *members;

	if (given && *given)
		return;
	for (size_t i = 0; i < sizeof(directories) / sizeof(directories[0]) && !mdms; i++)
		mdms = cli_host_mdms(directories[i]);
	if (!mdms)
		return;
	members = cli_host_members(mdms, "/var/lib/ashlar/sds");
	setenv("ASHLAR_MDM", members, 1);
	free(members);
	free(mdms);
}

int main(int argc, char **argv)
{
	signal(SIGPIPE, SIG_IGN);
	ash_log_init("ashlar");
	find_mdms();
	return cli_run(argc, argv, stdout);
}
