/* SPDX-License-Identifier: MIT */
/* The options of ashlar-sdc. ashlar-scini is started with the same flags and file. */
#ifndef ASHLAR_SDC_LIB_AGENT_OPTIONS_H
#define ASHLAR_SDC_LIB_AGENT_OPTIONS_H

#include "common/base/options.h"

static const struct ash_option sdc_agent_options[] = {
	{"mdm", "HOST:PORT,...", .help = "MDM addresses (default $ASHLAR_MDM)"},
	{"guid", "GUID", .help = "act as the SDC with this GUID"},
	{"sdc-name", "NAME", .help = "act as the SDC with this name"},
	{"state-dir", "DIR", .help = "identity, credentials and MDM addresses"},
	{"io-timeout", "MS",
	 .help = "fail I/O that has waited this long (default: wait indefinitely)"},
	{"transport", "MODE",
	 .help = "auto (RDMA, else TCP), rdma or tcp (default $ASHLAR_TRANSPORT, else auto)"},
	{0},
};

#endif
