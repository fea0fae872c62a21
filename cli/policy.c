// SPDX-License-Identifier: MIT
/* Policies of a pool: how fast data is rebuilt and rebalanced. */
#include <string.h>

#include "cli/cli.h"
#include "cli/policy.h"

#define POLICY_HELP "throttling policy"
#define MIN_BANDWIDTH (128u << 10)
#define DEFAULT_KIB_PER_S 10240
#define DEFAULT_QUIET_MS 10000

static const char *const names[] = {"unlimited", "limit-concurrent", "favor-app", "dynamic"};

const struct cli_opt cli_policy_opts[] = {
	{CLI_SUBJECT("pool", "pool to change")},
	{CLI_DOMAIN_IF_SEVERAL},
	{.name = "policy",
	 .type = CLI_CHOICE,
	 .arg = "POLICY",
	 .choices = "unlimited|limit-concurrent|favor-app|dynamic",
	 .help = POLICY_HELP,
	 .required = true},
	{.name = "concurrent",
	 .type = CLI_NUMBER,
	 .arg = "N",
	 .min = 1,
	 .max = 1024,
	 .help = "concurrent copy I/Os per device (default 1)"},
	{.name = "bandwidth",
	 .type = CLI_RATE,
	 .arg = "RATE",
	 .help = "bandwidth limit per device (default 10MiB/s)"},
	{.name = "app-iops",
	 .type = CLI_NUMBER,
	 .arg = "N",
	 .min = 1,
	 .max = 100000000,
	 .help = "application IOPS per device that trigger throttling"},
	{.name = "app-bandwidth",
	 .type = CLI_RATE,
	 .arg = "RATE",
	 .help = "application bandwidth per device that does so (default: any I/O)"},
	{.name = "quiet-ms",
	 .type = CLI_NUMBER,
	 .arg = "MS",
	 .min = 0,
	 .max = 86400000,
	 .help = "idle time before throttling ends (default 10000)"},
	{0},
};

/* Options that mean something with a policy, and with those after it in the list. */
static bool means_something(const char *option, Pb__PolicyKind kind)
{
	if (!strcmp(option, "concurrent"))
		return kind >= PB__POLICY_KIND__POLICY_LIMIT_CONCURRENT;
	if (!strcmp(option, "bandwidth"))
		return kind >= PB__POLICY_KIND__POLICY_FAVOR_APP;
	return kind == PB__POLICY_KIND__POLICY_DYNAMIC_BW;
}

static struct ash_error check_size(const struct cli_args *a, const char *option)
{
	if (!cli_given(a, option))
		return ash_error_ok();
	if (cli_number(a, option) < MIN_BANDWIDTH || cli_number(a, option) >> 10 > UINT32_MAX)
		return ash_error_make(ASH_E_USAGE,
				      "pool %s: --%s %s is out of range: 128KiB/s to 3TiB/s",
				      a->verb->verb, option, cli_text(a, option));
	return ash_error_ok();
}

struct ash_error cli_policy_read(const struct cli_args *a, Pb__Policy *ret_policy)
{
	static const char *const options[] = {"concurrent", "bandwidth", "app-iops",
					      "app-bandwidth", "quiet-ms"};
	Pb__PolicyKind kind = (Pb__PolicyKind)cli_number(a, "policy");
	struct ash_error err = check_size(a, "bandwidth");

	for (unsigned i = 0; i < sizeof(options) / sizeof(options[0]); i++)
		if (cli_given(a, options[i]) && !means_something(options[i], kind))
			return ash_error_make(ASH_E_USAGE,
					      "pool %s: --%s does not apply to --policy %s",
					      a->verb->verb, options[i], names[kind]);
	if (!ash_failed(&err))
		err = check_size(a, "app-bandwidth");
	if (ash_failed(&err))
		return err;
	pb__policy__init(ret_policy);
	ret_policy->kind = kind;
	ret_policy->concurrent_per_device =
		cli_given(a, "concurrent") ? (uint32_t)cli_number(a, "concurrent") : 1;
	if (means_something("bandwidth", kind))
		ret_policy->bw_kib_per_s = cli_given(a, "bandwidth")
						   ? (uint32_t)(cli_number(a, "bandwidth") >> 10)
						   : DEFAULT_KIB_PER_S;
	ret_policy->app_iops_threshold = (uint32_t)cli_number(a, "app-iops");
	ret_policy->app_bw_kib_per_s = (uint32_t)(cli_number(a, "app-bandwidth") >> 10);
	if (kind == PB__POLICY_KIND__POLICY_DYNAMIC_BW)
		ret_policy->quiet_ms = cli_given(a, "quiet-ms")
					       ? (uint32_t)cli_number(a, "quiet-ms")
					       : DEFAULT_QUIET_MS;
	return ash_error_ok();
}

static json_t *number_if(bool there, uint64_t number)
{
	return there ? cli_json_number(number) : json_null();
}

json_t *cli_policy_json(const Pb__Policy *p)
{
	static const Pb__Policy none = PB__POLICY__INIT;
	Pb__PolicyKind kind;

	p = p ? p : &none;
	kind = p->kind;
	return json_pack("{s:s, s:o, s:o, s:o, s:o, s:o}", "policy",
			 (unsigned)kind < sizeof(names) / sizeof(names[0]) ? names[kind]
									   : "unknown",
			 "concurrent",
			 number_if(means_something("concurrent", kind), p->concurrent_per_device),
			 "bandwidth_bytes",
			 number_if(means_something("bandwidth", kind) && p->bw_kib_per_s,
				   (uint64_t)p->bw_kib_per_s << 10),
			 "app_iops",
			 number_if(means_something("app-iops", kind) && p->app_iops_threshold,
				   p->app_iops_threshold),
			 "app_bandwidth_bytes",
			 number_if(means_something("app-bandwidth", kind) && p->app_bw_kib_per_s,
				   (uint64_t)p->app_bw_kib_per_s << 10),
			 "quiet_ms", number_if(means_something("quiet-ms", kind), p->quiet_ms));
}
