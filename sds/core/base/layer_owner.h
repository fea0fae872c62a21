/* SPDX-License-Identifier: MIT */
/* Requests between SDSs name a layer, but disk time is charged to volumes. */
#ifndef ASHLAR_SDS_CORE_BASE_LAYER_OWNER_H
#define ASHLAR_SDS_CORE_BASE_LAYER_OWNER_H

#include "sds/core/base/context.h"

/* The id of the volume that writes to @layer, or is alone in reading it; otherwise 0. */
uint64_t layer_owner(struct sds *s, uint64_t layer);
/* Call it when the map's layers have changed. */
void layer_owners_forget(struct sds *s);

#endif
