// SPDX-License-Identifier: MIT
#include "mdm/core/request/caches/admin_cache.h"

#include "common/base/uuid.h"
#include "mdm/core/apply/caches/caches.h"
#include "mdm/core/state/gate.h"

struct ash_error admin_cache_add_resolve(struct mdm_service *svc, const Pb__Admin *r,
					 Pb__Command *cmd)
{
	uint64_t second_half = svc->port->rand64(svc->port);
	uint8_t uuid[16];

	ash_uuid_from_random(svc->port->rand64(svc->port), second_half, uuid);
	mdm_set_bytes(&cmd->cache_add->uuid, uuid, sizeof(uuid));
	cmd->cache_add->provisional &= mdm_gate_enabled(svc->st, ASH_GATE_CONDITIONAL_CHANGES);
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

/* Without the feature, commands cannot carry an ID, but paths are unique. */
static struct ash_error resolve_id(const struct mdm_state *st, uint64_t sds_id, uint64_t *id,
				   char **path)
{
	const Pb__Sds *sds = mdm_sds(st, sds_id);
	Pb__Cache *cache = NULL;
	struct ash_error err;

	if (!sds || !*id || mdm_gate_enabled(st, ASH_GATE_CACHE_RECOVERY))
		return ash_error_ok();
	err = mdm_cache_find_id(sds, *id, &cache);
	if (cache) {
		mdm_set_string(path, cache->path);
		*id = 0;
	}
	return err;
}

struct ash_error admin_cache_set_resolve(struct mdm_service *svc, const Pb__Admin *r,
					 Pb__Command *cmd)
{
	Pb__CmdCacheSet *c = cmd->cache_set;

	return resolve_id(svc->st, c->sds, &c->id, &c->path);
}

struct ash_error admin_cache_remove_resolve(struct mdm_service *svc, const Pb__Admin *r,
					    Pb__Command *cmd)
{
	Pb__CmdCacheRemove *c = cmd->cache_remove;

	return resolve_id(svc->st, c->sds, &c->id, &c->path);
}

/* Just after a restart, an SSD may have a path that its SDS has yet to report. */
static bool paths_are_unconfirmed(struct mdm_service *svc, uint64_t sds)
{
	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->sds == sds && dev->cache && dev->state == PB__DEVICE_STATE__DEVICE_UP &&
		    svc_dev(svc, dev->id)->cache_located != dev->incarnation)
			return true;
	return false;
}

bool admin_cache_set_must_wait(const struct svc_call *call)
{
	const Pb__CmdCacheSet *c = call->cmd->cache_set;

	return !c->id && *c->path && paths_are_unconfirmed(call->svc, c->sds);
}

bool admin_cache_remove_must_wait(const struct svc_call *call)
{
	const Pb__CmdCacheRemove *c = call->cmd->cache_remove;

	return !c->id && paths_are_unconfirmed(call->svc, c->sds);
}
