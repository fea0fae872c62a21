/* SPDX-License-Identifier: MIT */
/*
 * Phrases in health reasons that name a remedy which only the MDM leader or an SDS knows to apply.
 * An alert's next step is chosen by them. Released daemons send most, so they must not change.
 */
#ifndef ASHLAR_COMMON_MAP_REMEDIES_H
#define ASHLAR_COMMON_MAP_REMEDIES_H

#define ASH_START_ORIGINAL "start the original server or disk"
#define ASH_SEE_ACCEPT_ROLLBACK "see `ashlar device accept-rollback --help`"
#define ASH_IF_REINSTALLED "if its server was reinstalled"
#define ASH_RUN_WIPEFS "verify the path and run `wipefs"
#define ASH_ATTACH_OWN_DISK "device's disk exists, attach it"
#define ASH_TO_REBUILD_ALL "to rebuild them all"

#endif
