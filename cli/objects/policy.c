// SPDX-License-Identifier: MIT
/* Policies of a pool: how fast data is rebuilt and rebalanced. */
#include <string.h>

#include "cli/core/cli.h"
#include "cli/objects/policy.h"
#include "simulate/simulate.h"

#define POLICY_HELP "throttling policy; limits may follow, as in favor-app,concurrent=2"
#define MIN_BANDWIDTH (128u << 10)
#define DEFAULT_KIB_PER_S 10240
#define DEFAULT_QUIET_MS 10000

static const char *const names[] = {"unlimited", "limit-concurrent", "favor-app", "dynamic",
				    "latency-target"};

const struct cli_opt cli_policy_opts[] = {
	{CLI_SUBJECT("pool", "pool to change")},
	{CLI_DOMAIN_IF_SEVERAL},
	{.name = "policy",
	 .type = CLI_CHOICE,
	 .arg = "POLICY",
	 .choices = "unlimited|limit-concurrent|favor-app|dynamic|latency-target",
	 .settings = true,
	 .help = POLICY_HELP,
	 .required = true},
	{.name = "concurrent",
	 .type = CLI_NUMBER,
	 .arg = "N",
	 .min = 1,
	 .max = 1024,
	 .help = "concurrent copy I/Os per device (default 1; latency-target: up to 8)"},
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
	{.name = "max-p99",
	 .type = CLI_TEXT,
	 .arg = "MS",
	 .help = "application p99 latency to stay within, such as 10ms or 500us"},
	{.name = "min-bandwidth",
	 .type = CLI_RATE,
	 .arg = "RATE",
	 .help = "copy rate per device even if --max-p99 is exceeded (default 1MiB/s)"},
	{0},
};

/* Options that mean something with a policy. */
static bool means_something(const char *option, Pb__PolicyKind kind)
{
	if (!strcmp(option, "concurrent"))
		return kind >= PB__POLICY_KIND__POLICY_LIMIT_CONCURRENT;
	if (!strcmp(option, "bandwidth"))
		return kind == PB__POLICY_KIND__POLICY_FAVOR_APP ||
		       kind == PB__POLICY_KIND__POLICY_DYNAMIC_BW;
	if (!strcmp(option, "max-p99") || !strcmp(option, "min-bandwidth"))
		return kind == PB__POLICY_KIND__POLICY_LATENCY_TARGET;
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

struct ash_error cli_policy_max_p99(const struct cli_args *a, uint32_t *ret_us)
{
	struct ash_error err = simulate_max_p99(cli_text(a, "max-p99"), ret_us);

	if (ash_failed(&err))
		ash_error_wrap(&err, "%s %s: --", a->verb->noun, a->verb->verb);
	return err;
}

static struct ash_error read_latency_target(const struct cli_args *a, Pb__Policy *p)
{
	struct ash_error err = check_size(a, "min-bandwidth");

	if (!cli_given(a, "max-p99"))
		return ash_error_make(
			ASH_E_USAGE,
			"pool %s: --policy latency-target needs --max-p99, such as 10ms",
			a->verb->verb);
	if (!cli_given(a, "concurrent"))
		p->concurrent_per_device = SIMULATE_TARGET_CONCURRENT;
	p->min_kib_per_s = cli_given(a, "min-bandwidth")
				   ? (uint32_t)(cli_number(a, "min-bandwidth") >> 10)
				   : SIMULATE_TARGET_MIN_KIB_PER_S;
	return ash_failed(&err) ? err : cli_policy_max_p99(a, &p->max_p99_us);
}

struct ash_error cli_policy_read(const struct cli_args *a, Pb__Policy *ret_policy)
{
	static const char *const options[] = {"concurrent",    "bandwidth", "app-iops",
					      "app-bandwidth", "quiet-ms",  "max-p99",
					      "min-bandwidth"};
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
	if (kind == PB__POLICY_KIND__POLICY_LATENCY_TARGET)
		return read_latency_target(a, ret_policy);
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
	return json_pack(
		"{s:s, s:o, s:o, s:o, s:o, s:o, s:o, s:o}", "policy",
		(unsigned)kind < sizeof(names) / sizeof(names[0]) ? names[kind] : "unknown",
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
		"quiet_ms", number_if(means_something("quiet-ms", kind), p->quiet_ms), "max_p99_us",
		number_if(p->max_p99_us, p->max_p99_us), "min_bandwidth_bytes",
		number_if(p->min_kib_per_s, (uint64_t)p->min_kib_per_s << 10));
}

static const char *format(const Pb__Policy *p, bool as_options, char buf[CLI_POLICY_TEXT])
{
	const struct {
		const char *option;
		uint32_t value, factor;
		const char *unit, *larger_unit;
	} limits[] = {
		{"max-p99", p->max_p99_us, 1000, "us", "ms"},
		{"min-bandwidth", p->min_kib_per_s, 1024, "KiB", "MiB"},
		{"concurrent", p->concurrent_per_device, 1, "", ""},
		/* The API's 0, no limit, has no spelling here: the maximum is equivalent. */
		{"bandwidth", p->bw_kib_per_s ? p->bw_kib_per_s : 3u << 30, 1024, "KiB", "MiB"},
		{"app-iops", p->app_iops_threshold, 1, "", ""},
		{"app-bandwidth", p->app_bw_kib_per_s, 1024, "KiB", "MiB"},
		{"quiet-ms", p->quiet_ms, 1, "", ""},
	};

	snprintf(buf, CLI_POLICY_TEXT, "%s%s", as_options ? "--policy " : "",
		 (unsigned)p->kind < sizeof(names) / sizeof(names[0]) ? names[p->kind] : "unknown");
	for (size_t i = 0; i < sizeof(limits) / sizeof(limits[0]); i++) {
		bool whole = limits[i].value % limits[i].factor == 0;
		size_t at = strlen(buf);

		if (means_something(limits[i].option, p->kind) &&
		    (limits[i].value || !strcmp(limits[i].option, "quiet-ms")))
			snprintf(buf + at, CLI_POLICY_TEXT - at,
				 as_options ? " --%s %u%s" : ",%s=%u%s", limits[i].option,
				 limits[i].value / (whole ? limits[i].factor : 1),
				 whole ? limits[i].larger_unit : limits[i].unit);
	}
	return buf;
}

const char *cli_policy_text(const Pb__Policy *p, char buf[CLI_POLICY_TEXT])
{
	return format(p, false, buf);
}

const char *cli_policy_options(const Pb__Policy *p, char buf[CLI_POLICY_TEXT])
{
	return format(p, true, buf);
}
