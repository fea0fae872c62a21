/* SPDX-License-Identifier: MIT */
/* Starting without the primary address, as after the failure of its adapter and a reboot. */
#ifndef ASHLAR_SDS_SHELL_ABSENT_ADDRESS_H
#define ASHLAR_SDS_SHELL_ABSENT_ADDRESS_H

#include "common/port/net.h"

/*
 * Lets the SDS @uuid listen on @listen although the host lacks that address, if the saved map has
 * it as its primary address and the host has one of its extra addresses. Any other missing address
 * is a mistake in the options. Blocks; call it before any thread starts.
 */
void sds_allow_absent_address(const char *state_dir, const uint8_t uuid[16],
			      const struct ash_endpoint *listen);

#endif
