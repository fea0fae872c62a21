/* SPDX-License-Identifier: MIT */
/*
 * Replicates the model and serial number that an SDS reports for a disk, so that they are still
 * known when the disk or its server is dead. Disks that were opened before the feature was enabled
 * are recorded after it is.
 */
#ifndef ASHLAR_MDM_CORE_CONTROL_DEVICE_IDENTITY_H
#define ASHLAR_MDM_CORE_CONTROL_DEVICE_IDENTITY_H

#include "mdm/core/leader/leader.h"

/* SDS @sds has reported @found as open. */
void device_identity_note(struct mdm_service *svc, uint64_t sds, const Pb__FoundDevice *found);

#endif
