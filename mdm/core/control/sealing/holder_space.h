/* SPDX-License-Identifier: MIT */
/* Tells primaries the free space of the devices among which they choose the holders of shards. */
#ifndef ASHLAR_MDM_CORE_CONTROL_HOLDER_SPACE_H
#define ASHLAR_MDM_CORE_CONTROL_HOLDER_SPACE_H

#include "mdm/core/control/control.h"

/* Fills in holder_numbers and holder_free_bytes every few seconds. The caller frees both. */
void holder_space_tell(struct mdm_service *svc, const Pb__Sds *sds, Pb__HeartbeatReply *reply);
/* A device that is closed to new shards, if such devices leave too few places for the pool's code.
 */
const Pb__Device *holder_space_limiting(struct mdm_service *svc, const Pb__Pool *pool);
/* Whether a device that held shards of @pool is out of service, or was removed for that. */
bool holder_space_is_missing(const struct mdm_state *st, const Pb__Pool *pool);

struct ledger_limits;
/* Updates the devices' IncomingBytes.shard_limit_bytes. */
void holder_space_limit(struct mdm_service *svc, const Pb__Pool *pool,
			const struct ledger_limits *limits);

#endif
