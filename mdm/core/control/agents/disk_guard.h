/* SPDX-License-Identifier: MIT */
/* Whether a disk may be overwritten, by what its server's agent has reported. */
#ifndef ASHLAR_MDM_CORE_CONTROL_DISK_GUARD_H
#define ASHLAR_MDM_CORE_CONTROL_DISK_GUARD_H

#include "mdm/core/control/agents/agents.h"

/**
 * struct disk_format - a command that has an SDS format a path.
 * @blank: the disk was chosen as free, and must still be.
 * @disk_name: the agent's answer to where @path leads; NULL or empty if there is none.
 */
struct disk_format {
	uint64_t sds;
	const char *path;
	bool force, blank;
	const ProtobufCBinaryData *disk_name;
};

/* Of that SDS's server, or NULL. */
const Pb__Agent *disk_guard_agent(const struct mdm_state *st, uint64_t sds);
/* One of the exclusions of that SDS's server, even if that is forgotten or pending; or NULL. */
const char *disk_guard_exclusion(const struct mdm_state *st, uint64_t sds);
/* In the last inventory, or NULL. */
const Pb__Disk *disk_guard_find(struct mdm_service *svc, const struct disk_format *f);
/* With @f->force and without @f->blank, it refuses only a disk that may be excluded. */
struct ash_error disk_guard_format(struct mdm_service *svc, const struct disk_format *f);
struct ash_error disk_guard_wipe(struct mdm_service *svc, const Pb__Agent *agent, uint64_t tag,
				 const Pb__Disk **ret_disk);

#endif
