// SPDX-License-Identifier: MIT
/* Policies of a pool: how fast data is rebuilt and rebalanced. */
#include <string.h>

#include "cli/core/settings.h"
#include "cli/objects/policy.h"
#include "simulate/simulate.h"

struct ash_error cli_policy_max_p99(const struct cli_args *a, uint32_t *ret_us)
{
	struct ash_error err = simulate_max_p99(cli_text(a, "max-p99"), ret_us);

	if (ash_failed(&err))
		ash_error_wrap(&err, "%s %s: --", a->verb->noun, a->verb->verb);
	return err;
}

const char *cli_policy_text(const Pb__Policy *p, char buf[CLI_POLICY_TEXT])
{
	return simulate_policy_text(p, buf);
}

const char *cli_policy_options(const Pb__Policy *p, char buf[CLI_POLICY_TEXT])
{
	char text[SIMULATE_POLICY_TEXT], *rest = text, *limit;

	simulate_policy_text(p, text);
	snprintf(buf, CLI_POLICY_TEXT, "--policy %.32s", strsep(&rest, ","));
	while ((limit = strsep(&rest, ","))) {
		const char *option = strsep(&limit, "=");
		size_t at = strlen(buf);

		snprintf(buf + at, CLI_POLICY_TEXT - at, " --%s %s", option, limit);
	}
	return buf;
}
