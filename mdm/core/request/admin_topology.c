// SPDX-License-Identifier: MIT
/* The leader's part of the commands that add, move and rename the system, SDSs and devices. */
#include "common/base/uuid.h"
#include "mdm/core/control/rollback.h"
#include "mdm/core/request/admin.h"
#include "mdm/core/state/gate.h"

static void set_random_uuid(struct mdm_service *svc, ProtobufCBinaryData *field)
{
	uint64_t second_half;
	uint8_t uuid[16];

	if (field->len)
		return;
	second_half = svc->port->rand64(svc->port);
	ash_uuid_from_random(svc->port->rand64(svc->port), second_half, uuid);
	mdm_set_bytes(field, uuid, 16);
}

struct ash_error admin_system_create_resolve(struct mdm_service *svc, const Pb__Admin *r,
					     Pb__Command *cmd)
{
	set_random_uuid(svc, &cmd->system_create->uuid);
	return ash_error_ok();
}

struct ash_error admin_fault_set_add_resolve(struct mdm_service *svc, const Pb__Admin *r,
					     Pb__Command *cmd)
{
	if (*cmd->fault_set_add->site)
		return mdm_gate_require(svc->st, ASH_GATE_REPLICAS, "setting a site");
	return ash_error_ok();
}

struct ash_error admin_site_resolve(struct mdm_service *svc, const Pb__Admin *r, Pb__Command *cmd)
{
	return svc_resolve_object(svc, r, (int)cmd->site->kind, &cmd->site->id);
}

struct ash_error admin_rename_resolve(struct mdm_service *svc, const Pb__Admin *r, Pb__Command *cmd)
{
	return svc_resolve_object(svc, r, (int)cmd->rename->kind, &cmd->rename->id);
}

struct ash_error admin_device_add_resolve(struct mdm_service *svc, const Pb__Admin *r,
					  Pb__Command *cmd)
{
	set_random_uuid(svc, &cmd->device_add->uuid);
	cmd->device_add->provisional &= mdm_gate_enabled(svc->st, ASH_GATE_CONDITIONAL_CHANGES);
	cmd->device_add->blank &= mdm_gate_enabled(svc->st, ASH_GATE_AGENTS);
	if (cmd->device_add->media)
		return mdm_gate_require(svc->st, ASH_GATE_CACHES, "setting a media type");
	return ash_error_ok();
}

struct ash_error admin_device_failed_resolve(struct mdm_service *svc, const Pb__Admin *r,
					     Pb__Command *cmd)
{
	const Pb__Device *dev = mdm_device(svc->st, cmd->device_failed->device);

	cmd->device_failed->cache_lost = false;
	mdm_set_string(&cmd->device_failed->path, "");
	/* An operator means the current incarnation. */
	if (dev && !cmd->device_failed->incarnation)
		cmd->device_failed->incarnation = dev->incarnation;
	return ash_error_ok();
}

/* Before the upgrade, the replicated check demands the consent even for a pool without data. */
struct ash_error admin_accept_rollback_resolve(struct mdm_service *svc, const Pb__Admin *r,
					       Pb__Command *cmd)
{
	const Pb__Device *dev = mdm_device(svc->st, cmd->accept_rollback->device);

	if (dev && !mdm_pool(svc->st, dev->pool)->had_volume &&
	    !mdm_gate_enabled(svc->st, ASH_GATE_LABEL_WITNESSES))
		cmd->accept_rollback->accept_loss = true;
	return ash_error_ok();
}

struct ash_error admin_accept_rollback_check(const struct svc_call *call, bool *ret_wait)
{
	const Pb__Device *dev = mdm_device(call->svc->st, call->cmd->accept_rollback->device);
	struct ash_error err = rollback_check_accept(call->svc, dev);

	if (!ash_failed(&err))
		err = rollback_check_discarded(call->svc, dev);
	return ash_failed(&err) ? err : admin_check_absence(call, ret_wait);
}

/* The command needs the SDS to be down, and it may have been stopped a moment ago. */
static bool awaits_failure(const struct svc_call *call, uint64_t id)
{
	const Pb__Sds *sds = mdm_sds(call->svc->st, id);

	return sds && sds->up && !svc_heard_since(call->svc, sds->id, call->asked_ns);
}

bool admin_sds_reinstall_must_wait(const struct svc_call *call)
{
	return awaits_failure(call, call->cmd->sds_reinstall->sds);
}

bool admin_device_move_must_wait(const struct svc_call *call)
{
	const Pb__Device *dev = mdm_device(call->svc->st, call->cmd->device_move->device);

	return dev && awaits_failure(call, dev->sds);
}
