// SPDX-License-Identifier: MIT
/* The leader's part of the commands on pools, volumes and mappings. */
#include <stdio.h>

#include "mdm/core/request/admin.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/mapping_probe.h"

#define FENCE_WAIT_MS 1000

/* ---------------------------------------------------------------- pools */

struct ash_error admin_pool_set_resolve(struct mdm_service *svc, const Pb__Admin *r,
					Pb__Command *cmd)
{
	const Pb__CmdPoolSet *c = cmd->pool_set;

	if (svc->st->system && (c->has_undelete || c->undelete_s || c->overprovision))
		return mdm_gate_require(svc->st, ASH_GATE_SNAPSHOTS, "this command");
	return ash_error_ok();
}

bool admin_pool_set_takes_room(const Pb__Command *cmd)
{
	return cmd->pool_set->has_spare;
}

struct ash_error admin_pool_set_check(const struct svc_call *call, bool *ret_wait)
{
	return room_check_spare(call->svc, call->cmd);
}

/* ---------------------------------------------------------------- volumes */

struct ash_error admin_volume_add_resolve(struct mdm_service *svc, const Pb__Admin *r,
					  Pb__Command *cmd)
{
	if (!cmd->volume_add->unix_s)
		cmd->volume_add->unix_s = svc->port->unix_ms(svc->port) / 1000;
	return ash_error_ok();
}

bool admin_volume_add_takes_room(const Pb__Command *cmd)
{
	return !cmd->volume_add->thin;
}

bool admin_volume_set_takes_room(const Pb__Command *cmd)
{
	return cmd->volume_set->size > 0;
}

struct ash_error admin_volume_check(const struct svc_call *call, bool *ret_wait)
{
	return room_check_volume(call->svc, call->cmd);
}

/* The first volume of a pool comes when its groups have found their places for good. */
static void poll_first_volume(struct svc_call *call)
{
	if (ctl_place_settled(call->svc, call->cmd->volume_add->pool))
		svc_admin_propose(call);
}

void admin_volume_add_prepare(struct svc_call *call)
{
	struct ash_error err = mdm_check(call->svc->st, call->cmd);

	/* Devices that are still opening can resolve only these errors. */
	if ((!ash_failed(&err) || err.code == ASH_E_STATE || err.code == ASH_E_CAPACITY) &&
	    !ctl_place_settled(call->svc, call->cmd->volume_add->pool)) {
		call->poll = poll_first_volume;
		call->give_up = svc_admin_propose; /* says what is missing */
		return;
	}
	svc_admin_propose(call);
}

/* ---------------------------------------------------------------- mappings */

struct ash_error admin_map_resolve(struct mdm_service *svc, const Pb__Admin *r, Pb__Command *cmd)
{
	return mdm_probe_check(svc->st, cmd);
}

struct ash_error admin_map_set_resolve(struct mdm_service *svc, const Pb__Admin *r,
				       Pb__Command *cmd)
{
	struct ash_error err = ash_error_ok();

	if (!cmd->map_set->mapping)
		err = svc_resolve_mapping(svc, r, &cmd->map_set->mapping);
	return ash_failed(&err) ? err : mdm_probe_check(svc->st, cmd);
}

static const Pb__Fence *fence_of(const struct svc_call *call)
{
	return mdm_fence(call->svc->st, call->fence);
}

static void poll_fence(struct svc_call *call)
{
	if (!fence_of(call))
		svc_admin_answer(call, "");
}

static void fence_is_late(struct svc_call *call)
{
	const Pb__Fence *f = fence_of(call);
	char note[400];
	size_t at;

	if (!f) {
		svc_admin_answer(call, ""); /* over since the last look */
		return;
	}
	at = (size_t)snprintf(note, sizeof(note), "pending:");
	for (size_t i = 0; i < f->n_pending_sds && at + 70 < sizeof(note); i++)
		at += (size_t)snprintf(
			note + at, sizeof(note) - at, " %s",
			mdm_name(call->svc->st, PB__KIND__KIND_SDS, f->pending_sds[i]));
	svc_admin_answer(call, note);
}

/* The newest fence of that volume and SDC. */
static uint64_t find_fence(const struct mdm_state *st, const Pb__CmdUnmap *c)
{
	const Pb__Volume *vol = mdm_volume(st, c->volume);
	uint64_t found = 0;

	MDM_EACH(st, PB__KIND__KIND_FENCE, Pb__Fence, f)
		if (vol && f->node == vol->node && f->sdc == c->sdc)
			found = f->id;
	return found;
}

void admin_unmap_applied(struct svc_call *call)
{
	call->fence = find_fence(call->svc->st, call->cmd->unmap);
	if (!call->fence) {
		svc_admin_answer(call, "");
		return;
	}
	call->deadline_ns = svc_now(call->svc) + FENCE_WAIT_MS * SVC_MS;
	call->poll = poll_fence;
	call->give_up = fence_is_late;
}
