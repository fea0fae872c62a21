// SPDX-License-Identifier: MIT
/* Policies of a pool: how fast data is rebuilt and rebalanced. */
#include <string.h>

#include "cli/core/settings.h"
#include "cli/objects/policy.h"
#include "simulate/simulate.h"

static const struct ash_attr *members(void)
{
	return ash_setting_row(&ash_pool_table, "rebuild")->members;
}

struct ash_error cli_policy_max_p99(const struct cli_args *a, uint32_t *ret_us)
{
	struct ash_error err = simulate_max_p99(cli_text(a, "max-p99"), ret_us);

	if (ash_failed(&err))
		ash_error_wrap(&err, "%s %s: --", a->verb->noun, a->verb->verb);
	return err;
}

json_t *cli_policy_json(const Pb__Policy *p)
{
	static const Pb__Policy none = PB__POLICY__INIT;
	json_t *json = ash_attrs_read(members(), p ? p : &none, NULL);

	if (json_is_null(json_object_get(json, "policy")))
		json_object_set_new(json, "policy", json_string("unknown"));
	if (json_is_null(json_object_get(json, "concurrent")))
		json_object_set(json, "concurrent", json_object_get(json, "max_concurrent"));
	json_object_del(json, "max_concurrent");
	return json;
}

static bool applies(const char *option, const json_t *policy)
{
	for (const struct ash_attr *m = members(); m->name; m++)
		if (!strcmp(m->option, option) && ash_attr_applies(members(), m, policy))
			return true;
	return false;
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
	json_auto_t *policy = cli_policy_json(p);

	snprintf(buf, CLI_POLICY_TEXT, "%s%s", as_options ? "--policy " : "",
		 json_string_value(json_object_get(policy, "policy")));
	for (size_t i = 0; i < sizeof(limits) / sizeof(limits[0]); i++) {
		bool whole = limits[i].value % limits[i].factor == 0;
		size_t at = strlen(buf);

		if (applies(limits[i].option, policy) &&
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
