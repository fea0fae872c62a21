// SPDX-License-Identifier: MIT
#include "mdm/core/leader/absence.h"

#include "mdm/core/apply/apply.h"
#include "mdm/core/state/hooks.h"

static struct absence of_removal(const struct mdm_state *st, const Pb__CmdRemove *c)
{
	if ((c->kind != PB__KIND__KIND_DEVICE && c->kind != PB__KIND__KIND_SDS) ||
	    !mdm_find(st, (int)c->kind, c->id) || mdm_remove_drains(st, c))
		return (struct absence){0};
	return (struct absence){.action = c->force ? ABSENCE_FORCED_REMOVAL : ABSENCE_REMOVAL,
				.kind = (int)c->kind,
				.id = c->id,
				.accept_loss = c->accept_loss};
}

static struct absence of_maintenance(const Pb__CmdMaintain *c)
{
	if (c->mode == PB__MAINTENANCE__MAINTENANCE_NONE)
		return (struct absence){0};
	return (struct absence){.action = c->mode == PB__MAINTENANCE__MAINTENANCE_PROTECTED
						  ? ABSENCE_PROTECTED_MAINTENANCE
						  : ABSENCE_MAINTENANCE,
				.kind = (int)c->kind,
				.id = c->id,
				.force = c->force};
}

static struct absence of_failure(const struct mdm_state *st, const Pb__CmdDeviceFailed *c)
{
	const Pb__Device *dev = mdm_device(st, c->device);

	if (!dev || dev->state == PB__DEVICE_STATE__DEVICE_FAILED)
		return (struct absence){0};
	return (struct absence){.action = c->out ? ABSENCE_MANUAL_EVICTION : ABSENCE_FAILURE,
				.kind = PB__KIND__KIND_DEVICE,
				.id = c->device};
}

struct absence absence_of(const struct mdm_state *st, const Pb__Command *cmd)
{
	switch (cmd->c_case) {
	case PB__COMMAND__C_REMOVE:
		return of_removal(st, cmd->remove);
	case PB__COMMAND__C_MAINTAIN:
		return of_maintenance(cmd->maintain);
	case PB__COMMAND__C_DEVICE_FAILED:
		return of_failure(st, cmd->device_failed);
	case PB__COMMAND__C_ACCEPT_ROLLBACK:
		return (struct absence){.action = ABSENCE_ROLLBACK,
					.kind = PB__KIND__KIND_DEVICE,
					.id = cmd->accept_rollback->device,
					.accept_loss = cmd->accept_rollback->accept_loss};
	case PB__COMMAND__C_SHUTDOWN:
		return (struct absence){.action = cmd->shutdown->op == PB__CMD_SHUTDOWN__OP__BEGIN
							  ? ABSENCE_SHUTDOWN
							  : ABSENCE_NONE};
	case PB__COMMAND__C_SERVER:
		if (cmd->server->op != MDM_SERVER_OP(HOLD) || !cmd->server->hold)
			return (struct absence){0};
		return (struct absence){.action = ABSENCE_HOLD, .hold = cmd->server->hold};
	default:
		return (struct absence){0};
	}
}

bool absence_takes(const struct mdm_state *st, const struct absence *a, const Pb__Device *dev)
{
	if (a->hold)
		return mdm_hold_covers(a->hold, MDM_DAEMON(SDS), dev->sds);
	return a->drill ? mdm_drill_hits(a->drill, dev) : mdm_belongs(st, dev, a->kind, a->id);
}
