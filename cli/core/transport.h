/* SPDX-License-Identifier: MIT */
/* --transport of the verbs that do I/O through libashlar. */
#ifndef ASHLAR_CLI_TRANSPORT_H
#define ASHLAR_CLI_TRANSPORT_H

#include <stdlib.h>

#include "cli/core/cli.h"
#include "common/io/transport/opts.h"

/* In the order of enum ash_transport_mode. */
#define CLI_TRANSPORT                                                                              \
	.name = "transport", .type = CLI_CHOICE, .choices = "auto|tcp|rdma",                       \
	.help = "to the SDSs (default $ASHLAR_TRANSPORT, else auto)"

/* Passes --transport to libashlar and validates its other settings. Before any thread starts. */
static inline struct ash_error cli_transport_apply(const struct cli_args *a)
{
	const char *mode = ash_transport_mode_text((unsigned)cli_number(a, "transport"));
	struct ash_transport_opts opts;

	if (cli_given(a, "transport") && setenv("ASHLAR_TRANSPORT", mode, 1))
		return ash_error_make(ASH_E_INTERNAL, "out of memory");
	return ash_transport_opts_read(NULL, &opts);
}

#endif
