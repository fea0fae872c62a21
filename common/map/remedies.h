/* SPDX-License-Identifier: MIT */
/*
 * Phrases in health reasons that name a remedy which only the MDM leader knows to apply. An alert's
 * next step is chosen by them. Released MDMs send the first two, so they must not change.
 */
#ifndef ASHLAR_COMMON_MAP_REMEDIES_H
#define ASHLAR_COMMON_MAP_REMEDIES_H

#define ASH_START_ORIGINAL "start the original server or disk"
#define ASH_SEE_ACCEPT_ROLLBACK "see `ashlar device accept-rollback --help`"
#define ASH_IF_REINSTALLED "if its server was reinstalled"

#endif
