/* SPDX-License-Identifier: MIT */
/*
 * Collects the SDSs' confirmations of fences and tombstones, and proposes them in batches. Needs
 * the feature large-clusters. A confirmation may be lost: the SDS repeats it until its map shows
 * it.
 */
#ifndef ASHLAR_MDM_CORE_CONTROL_CONFIRMATIONS_H
#define ASHLAR_MDM_CORE_CONTROL_CONFIRMATIONS_H

#include "mdm/core/control/control.h"

void confirmations_take(struct mdm_service *svc, uint64_t sds, const Pb__Confirm *r);

#endif
