/* SPDX-License-Identifier: MIT */
/* Where clients run, for reads from the nearest replica. */
#ifndef ASHLAR_MDM_CORE_CONTROL_LOCATE_H
#define ASHLAR_MDM_CORE_CONTROL_LOCATE_H

#include "common/map/map.h"
#include "mdm/core/leader/leader.h"

/* Points into itself and into the replicated state: use it at once, and do not copy it. */
struct locate_result {
	Pb__Location location;
	uint64_t local_sds[ASH_LOCAL_SDS_MAX];
};

/* @s: of an existing SDC. @known: the last result, which counts for disconnected SDSs; or NULL. */
void locate_client(const struct mdm_session *s, const Pb__Location *known,
		   struct locate_result *ret_found);

#endif
