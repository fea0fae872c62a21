// SPDX-License-Identifier: MIT
/* --reactors and --cpus. */
#include <ctype.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include "sds/shell/options.h"

#define BLANKS " \t"
#define AUTO_MAX 4U /* connections between SDSs grow with the square */

static bool read_number(const char **text, unsigned long limit, unsigned *ret_value)
{
	char *end;
	unsigned long value = strtoul(*text, &end, 10);

	if (!isdigit((unsigned char)**text) || value > limit)
		return false;
	*text = end;
	*ret_value = (unsigned)value;
	return true;
}

/* Reads "2" or "2-5", and the blanks around it. */
static bool read_range(const char **text, unsigned *ret_first, unsigned *ret_last)
{
	*text += strspn(*text, BLANKS);
	if (!read_number(text, CPU_SETSIZE - 1, ret_first))
		return false;
	*ret_last = *ret_first;
	if (**text == '-') {
		++*text;
		if (!read_number(text, CPU_SETSIZE - 1, ret_last))
			return false;
	}
	*text += strspn(*text, BLANKS);
	return *ret_first <= *ret_last;
}

/* The list syntax of taskset and of systemd's CPUAffinity: commas or blanks separate the ranges. */
static bool read_cpus(const char *text, cpu_set_t allowed, struct sds_options *opts)
{
	for (;;) {
		unsigned cpu, last;

		if (!read_range(&text, &cpu, &last))
			return false;
		for (; cpu <= last; cpu++) {
			if (opts->cpus == SDS_REACTORS_MAX || !CPU_ISSET(cpu, &allowed))
				return false;
			CPU_CLR(cpu, &allowed);
			opts->cpu[opts->cpus++] = cpu;
		}
		if (!*text)
			return true;
		text += *text == ',';
	}
}

/* Half of the CPUs are left to the kernel and to applications. */
static unsigned auto_limit(const struct sds_options *opts, unsigned cpus)
{
	unsigned ports = UINT16_MAX + 1U - MAX(opts->listen.port, opts->advertise.port);

	return opts->listen.port ? MIN(MIN(MAX(cpus / 2, 1), AUTO_MAX), ports) : 1;
}

struct ash_error sds_options_read_reactors(struct sds_options *opts)
{
	const char *count = ash_conf_get(&opts->conf, "reactors", NULL);
	const char *cpus = ash_conf_get(&opts->conf, "cpus", NULL);
	cpu_set_t allowed;

	if (sched_getaffinity(0, sizeof(allowed), &allowed)) /* more CPUs than the set holds */
		memset(&allowed, 0xff, sizeof(allowed));
	if (cpus && !read_cpus(cpus, allowed, opts))
		return ash_error_make(
			ASH_E_USAGE,
			"--cpus must list up to %u different CPUs that this process may use, such as 2,3 or 4-7",
			SDS_REACTORS_MAX);
	opts->auto_reactors = count ? strcasecmp(count, "auto") == 0 : !cpus;
	if (!count || opts->auto_reactors)
		opts->reactors =
			cpus ? opts->cpus : auto_limit(opts, (unsigned)CPU_COUNT(&allowed));
	else if (!read_number(&count, SDS_REACTORS_MAX, &opts->reactors) || *count ||
		 !opts->reactors)
		return ash_error_make(ASH_E_USAGE, "--reactors must be auto or 1 to %u",
				      SDS_REACTORS_MAX);
	if (cpus && opts->cpus != opts->reactors)
		return ash_error_make(ASH_E_USAGE,
				      "--cpus must list one CPU for each of the %u reactors",
				      opts->reactors);
	if (opts->reactors > 1 &&
	    (!opts->listen.port ||
	     MAX(opts->listen.port, opts->advertise.port) + opts->reactors - 1 > UINT16_MAX))
		return ash_error_make(
			ASH_E_USAGE,
			"%u reactors need consecutive ports; choose a port from 1 to %u",
			opts->reactors, UINT16_MAX + 1 - opts->reactors);
	return ash_error_ok();
}
