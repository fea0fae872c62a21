// SPDX-License-Identifier: MIT
/* The leader's part of the commands on mappings. */
#include <stdio.h>

#include "common/map/classes.h"
#include "mdm/core/request/admin.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/hooks.h"
#include "mdm/core/state/index.h"
#include "mdm/core/state/mapping_probe.h"

#define FENCE_WAIT_MS 1000

/* ---------------------------------------------------------------- waiting for a fence */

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
	call->note_cause = ASH_CAUSE_FENCE_PENDING;
	svc_admin_answer(call, note);
}

/* The newest fence of that volume and SDC. */
static uint64_t find_fence(const struct mdm_state *st, uint64_t volume, uint64_t sdc)
{
	const Pb__Volume *vol = mdm_volume(st, volume);
	uint64_t found = 0;

	MDM_EACH(st, PB__KIND__KIND_FENCE, Pb__Fence, f)
		if (vol && f->node == vol->node && f->sdc == sdc)
			found = f->id;
	return found;
}

static void answer_after_fence(struct svc_call *call, uint64_t volume, uint64_t sdc)
{
	call->fence = find_fence(call->svc->st, volume, sdc);
	if (!call->fence) {
		svc_admin_answer(call, "");
		return;
	}
	call->deadline_ns = svc_now(call->svc) + FENCE_WAIT_MS * SVC_MS;
	call->poll = poll_fence;
	call->give_up = fence_is_late;
}

/* ---------------------------------------------------------------- map, unmap, move */

/* The leader does this, so that members of every release apply the same command. */
static void inherit_limits(const struct mdm_state *st, Pb__CmdMap *c)
{
	Pb__Limits lowest = PB__LIMITS__INIT;

	MDM_EACH_BY(st, MDM_MAPPINGS_BY_VOLUME, c->volume, Pb__Mapping, m)
		lowest = mdm_lower_limits(&lowest, ash_own_limits(m));
	c->limits = ash_pb_clone(&lowest);
}

struct ash_error admin_map_resolve(struct mdm_service *svc, const Pb__Admin *r, Pb__Command *cmd)
{
	if (cmd->map->shared && !cmd->map->limits)
		inherit_limits(svc->st, cmd->map);
	if (cmd->tenant_id && !cmd->map->probe) /* an upgraded cluster would probe */
		cmd->map->probe = PB__MAPPING_PROBE__PROBE_OFF;
	return mdm_probe_check(svc->st, cmd);
}

void admin_unmap_applied(struct svc_call *call)
{
	answer_after_fence(call, call->cmd->unmap->volume, call->cmd->unmap->sdc);
}

struct ash_error admin_map_move_resolve(struct mdm_service *svc, const Pb__Admin *r,
					Pb__Command *cmd)
{
	return svc_resolve_name(svc, r, PB__KIND__KIND_SDC, r->name, &cmd->map_move->from_sdc);
}

void admin_map_move_applied(struct svc_call *call)
{
	answer_after_fence(call, call->cmd->map_move->volume, call->cmd->map_move->from_sdc);
}

/* ---------------------------------------------------------------- settings */

struct ash_error admin_map_set_resolve(struct mdm_service *svc, const Pb__Admin *r,
				       Pb__Command *cmd)
{
	Pb__CmdMapSet *c = cmd->map_set;
	struct ash_error err =
		c->mapping ? ash_error_ok() : svc_resolve_mapping(svc, r, &c->mapping);

	if (!ash_failed(&err) && (c->read_only || c->exclusive))
		err = mdm_gate_require(svc->st, ASH_GATE_ATTACHMENTS,
				       "changing the mode of a mapping");
	return ash_failed(&err) ? err : mdm_probe_check(svc->st, cmd);
}

/* A running SDS that may still accept writes from an earlier client of the volume, or NULL. */
static const Pb__Sds *unfenced_sds(const struct mdm_state *st, const Pb__Mapping *m)
{
	MDM_EACH(st, PB__KIND__KIND_FENCE, Pb__Fence, f) {
		for (size_t i = 0; f->node == m->node && i < f->n_pending_sds; i++) {
			const Pb__Sds *sds = mdm_sds(st, f->pending_sds[i]);

			if (sds && sds->up)
				return sds;
		}
	}
	return NULL;
}

static bool runs_old_client(const struct mdm_service *svc, uint64_t sdc)
{
	ash_list_each(it, &svc->sessions) {
		const struct mdm_session *s = ash_container_of(it, struct mdm_session, node);

		if (s->sdc == sdc && !(s->features & ASH_GATE_ATTACHMENTS))
			return true;
	}
	return false;
}

/*
 * An exclusive client flushes only what it wrote itself. It covers the writes of the former clients
 * with one more full flush, so those writes must have ended, and the client must know that rule.
 */
struct ash_error admin_map_set_check(const struct svc_call *call, bool *ret_wait)
{
	const struct mdm_state *st = call->svc->st;
	const Pb__Mapping *m = mdm_mapping(st, call->cmd->map_set->mapping);
	const Pb__Sds *sds = unfenced_sds(st, m);

	if (!call->cmd->map_set->exclusive || !m->shared)
		return ash_error_ok();
	if (runs_old_client(call->svc, m->sdc))
		return ash_error_make(
			ASH_E_UNSUPPORTED,
			"SDC \"%s\" is too old to leave sharing while it runs; update "
			"it, or unmap the volume and map it again",
			mdm_name(st, PB__KIND__KIND_SDC, m->sdc));
	if (!sds)
		return ash_error_ok();
	*ret_wait = true;
	return ash_error_make(
		ASH_E_STATE,
		"SDS \"%s\" has not confirmed the last unmap of volume \"%s\"; try again",
		sds->name, mdm_name(st, PB__KIND__KIND_VOLUME, m->volume));
}

void admin_map_set_applied(struct svc_call *call)
{
	const Pb__Mapping *m = mdm_mapping(call->svc->st, call->cmd->map_set->mapping);

	if (m && call->cmd->map_set->read_only == PB__TOGGLE__TOGGLE_ON)
		answer_after_fence(call, m->volume, m->sdc);
	else
		svc_admin_answer(call, "");
}
