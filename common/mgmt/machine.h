/* SPDX-License-Identifier: MIT */
/* The machine that this process runs on, as it is reported to the MDM. */
#ifndef ASHLAR_COMMON_MGMT_MACHINE_H
#define ASHLAR_COMMON_MGMT_MACHINE_H

#include "proto/mgmt/server.pb-c.h"

/*
 * Read once, by any thread; never NULL. $ASHLAR_MACHINE replaces both /etc/machine-id and the
 * hostname, for containers and for several servers on one test machine.
 */
const Pb__Machine *ash_machine(void);
/* For a gateway, before it starts threads. */
void ash_machine_set_certificate(uint64_t expires_unix_s);

#endif
