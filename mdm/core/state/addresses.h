/* SPDX-License-Identifier: MIT */
/* The addresses of an SDS as one list: index 0 is the primary address, the extra ones follow. */
#ifndef ASHLAR_MDM_CORE_ADDRESSES_H
#define ASHLAR_MDM_CORE_ADDRESSES_H

#include "common/map/hardware.h"
#include "common/shared/client/path.h"
#include "mdm/core/state/state.h"

/* Return: the index, or -1. */
int mdm_address_find(const Pb__Sds *sds, const ProtobufCBinaryData *ip, uint32_t port);
/* The SDS with the extra address @text (IP:PORT), or NULL. */
const Pb__Sds *mdm_extra_address_owner(const struct mdm_state *st, const char *text);
bool mdm_address_valid(const Pb__SdsAddress *address);
/* For snapshots. */
bool mdm_addresses_valid(const Pb__Sds *sds);

#endif
