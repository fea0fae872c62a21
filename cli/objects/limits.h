/* SPDX-License-Identifier: MIT */
#ifndef ASHLAR_CLI_LIMITS_H
#define ASHLAR_CLI_LIMITS_H

#include "cli/core/cli.h"

/* Options of the verbs that set limits; 0 takes one away. */
#define CLI_LIMIT_OPTS                                                                             \
	{.name = "iops-limit",                                                                     \
	 .type = CLI_NUMBER,                                                                       \
	 .arg = "N",                                                                               \
	 .help = "IOPS limit, at least 10; 0: no limit"},                                          \
		{.name = "bandwidth-limit",                                                        \
		 .type = CLI_RATE,                                                                 \
		 .arg = "RATE",                                                                    \
		 .help = "bandwidth limit, at least 1MiB/s; 0: no limit"},                         \
		{.name = "iops-per-gib",                                                           \
		 .type = CLI_NUMBER,                                                               \
		 .arg = "N",                                                                       \
		 .help = "IOPS limit per GiB of volume size; 0: no limit"},                        \
	{                                                                                          \
		.name = "bandwidth-per-gib", .type = CLI_RATE, .arg = "RATE",                      \
		.help = "bandwidth limit per GiB, at least 1KiB/s; 0: no limit"                    \
	}

/* What the options say; 0 where one is not given. */
void cli_limits_read(const struct cli_args *a, Pb__Limits *ret_limits);
/* Adds to the mapping's @row the limits in force, and what was given for them. */
void cli_limits_add(json_t *row, const Pb__Map *map, const Pb__Mapping *m);
/* Limits in force of what cli_mapped() lists, for people. */
json_t *cli_limits_of(const struct cli_facts *f, uint64_t id);

#define CLI_PROBE_OPT                                                                              \
	{                                                                                          \
		.name = "probe", .type = CLI_CHOICE, .choices = "off|on",                          \
		.help = "let a kernel client's host scan for partitions, labels, LVM and RAID"     \
	}

static inline Pb__MappingProbe cli_probe_read(const struct cli_args *a)
{
	if (!cli_given(a, "probe"))
		return PB__MAPPING_PROBE__PROBE_UNSET;
	return cli_number(a, "probe") ? PB__MAPPING_PROBE__PROBE_ON : PB__MAPPING_PROBE__PROBE_OFF;
}

#endif
