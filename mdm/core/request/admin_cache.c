// SPDX-License-Identifier: MIT
#include "mdm/core/request/admin_cache.h"

#include "common/base/uuid.h"

struct ash_error admin_cache_add_resolve(struct mdm_service *svc, const Pb__Admin *r,
					 Pb__Command *cmd)
{
	uint8_t uuid[16];

	ash_uuid_from_random(svc->port->rand64(svc->port), svc->port->rand64(svc->port), uuid);
	mdm_set_bytes(&cmd->cache_add->uuid, uuid, sizeof(uuid));
	return ash_error_ok();
}

bool admin_cache_add_must_wait(const struct svc_call *call)
{
	MDM_EACH(call->svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->sds == call->cmd->cache_add->sds && !dev->detected_media &&
		    dev->state == PB__DEVICE_STATE__DEVICE_UP)
			return true;
	return false;
}
