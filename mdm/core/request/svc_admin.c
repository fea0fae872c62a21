/* SPDX-License-Identifier: MIT */
/* Requests of administrators. Each is answered within a bounded time. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/plural.h"
#include "common/base/uuid.h"
#include "mdm/core/control/rollback.h"
#include "mdm/core/request/request.h"
#include "mdm/core/request/svc_snapshot.h"
#include "mdm/core/state/mapping_probe.h"

#define FENCE_WAIT_MS 1000
#define MAINTAIN_WAIT_MS 8000

/* ---------------------------------------------------------------- answers */

static void answer(struct svc_call *call, const char *note)
{
	Pb__Reply reply = PB__REPLY__INIT;
	Pb__AdminReply body = PB__ADMIN_REPLY__INIT;

	body.id = call->result_id;
	body.uuid.data = call->result_uuid;
	body.uuid.len = 16;
	body.note = (char *)note;
	reply.r_case = PB__REPLY__R_ADMIN;
	reply.admin = &body;
	svc_call_reply(call, &reply);
}

void svc_give_up(struct svc_call *call)
{
	struct ash_error err = ash_error_make(
		ASH_E_UNREACHABLE,
		"no MDM quorum within %d s; the change may still take effect, check the "
		"state before retrying",
		SVC_ADMIN_MS / 1000);

	svc_call_error(call, &err);
}

/* ---------------------------------------------------------------- unmap waits for its fence */

static const Pb__Fence *fence_of(const struct svc_call *call)
{
	return mdm_fence(call->svc->st, call->fence);
}

static void poll_fence(struct svc_call *call)
{
	if (!fence_of(call))
		answer(call, "");
}

static void fence_is_late(struct svc_call *call)
{
	const Pb__Fence *f = fence_of(call);
	char note[400];
	size_t at;

	if (!f) {
		answer(call, ""); /* over since the last look */
		return;
	}
	at = (size_t)snprintf(note, sizeof(note), "pending:");
	for (size_t i = 0; i < f->n_pending_sds && at + 70 < sizeof(note); i++)
		at += (size_t)snprintf(
			note + at, sizeof(note) - at, " %s",
			mdm_name(call->svc->st, PB__KIND__KIND_SDS, f->pending_sds[i]));
	answer(call, note);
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

/* ---------------------------------------------------------------- room for it */

static bool takes_room(const Pb__Command *cmd)
{
	switch (cmd->c_case) {
	case PB__COMMAND__C_VOLUME_ADD:
		return !cmd->volume_add->thin;
	case PB__COMMAND__C_VOLUME_SET:
		return cmd->volume_set->size > 0;
	case PB__COMMAND__C_UNDELETE:
		return !cmd->undelete->purge;
	case PB__COMMAND__C_POOL_SET:
		return cmd->pool_set->has_spare;
	case PB__COMMAND__C_REMOVE:
		return !cmd->remove->force && (cmd->remove->kind == PB__KIND__KIND_DEVICE ||
					       cmd->remove->kind == PB__KIND__KIND_SDS);
	case PB__COMMAND__C_LEAVE:
		return !cmd->leave->stay;
	case PB__COMMAND__C_SDS_FAULT_SET:
		return true;
	case PB__COMMAND__C_MAINTAIN:
		return cmd->maintain->mode == PB__MAINTENANCE__MAINTENANCE_PROTECTED;
	default:
		return false;
	}
}

static void check_and_propose(struct svc_call *call);

/* Room is looked for in the map as it is, and what a command under way takes is not in it yet: two
 * that come together would both get the same. Apply would not mind: it does not know what is in
 * use. */
static bool waits_for_room(struct svc_call *call)
{
	if (!takes_room(call->cmd) || !call->svc->taking_room)
		return false;
	if (call->poll != check_and_propose)
		call->deadline_ns = svc_now(call->svc) + SVC_ADMIN_MS * SVC_MS;
	call->poll = check_and_propose;
	call->give_up = svc_give_up;
	return true;
}

static void room_is_taken(struct mdm_service *svc)
{
	svc->taking_room = false;
	ash_list_each_safe(it, &svc->calls) {
		struct svc_call *call = ash_container_of(it, struct svc_call, node);

		if (svc->taking_room || svc->closing)
			return;
		if (!call->answered && call->poll == check_and_propose)
			check_and_propose(call);
	}
}

/* ---------------------------------------------------------------- copies that go at once */

/* Whose copies are gone, or away, as soon as the command is applied; KIND_NONE = nobody's. */
static int parts_at_once(const Pb__Command *cmd, uint64_t *ret_id)
{
	if (cmd->c_case == PB__COMMAND__C_REMOVE && cmd->remove->force &&
	    (cmd->remove->kind == PB__KIND__KIND_DEVICE ||
	     cmd->remove->kind == PB__KIND__KIND_SDS)) {
		*ret_id = cmd->remove->id;
		return (int)cmd->remove->kind;
	}
	if (cmd->c_case == PB__COMMAND__C_MAINTAIN &&
	    cmd->maintain->mode != PB__MAINTENANCE__MAINTENANCE_NONE) {
		*ret_id = cmd->maintain->id;
		return (int)cmd->maintain->kind;
	}
	return PB__KIND__KIND_NONE;
}

/* Copies that are away come back, and those that are not named may be fine. What is removed is
 * gone. */
static struct ash_error trusts_damaged(const struct svc_call *call, int kind, uint64_t id,
				       const struct health_others *others)
{
	bool removes = call->cmd->c_case == PB__COMMAND__C_REMOVE;
	uint32_t groups = removes ? others->damaged : others->named;

	if (!groups || (!removes && call->cmd->maintain->force))
		return ash_error_ok();
	return ash_error_make(
		ASH_E_IN_USE,
		"%s \"%s\" is needed: the other replicas of %u of its PGs have damaged "
		"blocks; `ashlar scrub start --pool %s` repairs them, then try again; or %s",
		mdm_kind_info(kind)->noun, mdm_name(call->svc->st, kind, id), groups,
		others->pool->name,
		removes ? "remove it without --force: its data moves first"
			: "use --force: these blocks are unreadable while it is down");
}

/* While its server restarts a copy that is the only current one is not in sync, and the command
 * itself does not see it (apply_maintain.c). */
static struct ash_error ends_others(const struct svc_call *call, int kind, uint64_t id)
{
	const struct mdm_state *st = call->svc->st;
	uint32_t groups = 0;

	if (call->cmd->c_case != PB__COMMAND__C_MAINTAIN || call->cmd->maintain->force)
		return ash_error_ok();
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (mdm_belongs(st, dev, kind, id) && dev->state != PB__DEVICE_STATE__DEVICE_FAILED)
			groups += mdm_device_needed(st, dev);
	if (!groups)
		return ash_error_ok();
	return ash_error_make(
		ASH_E_IN_USE,
		"%s \"%s\" holds the only current replica of %u PG%s; wait until they are "
		"in sync elsewhere (`ashlar rebuild list`), or use --force if it is already down",
		mdm_kind_info(kind)->noun, mdm_name(st, kind, id), ASH_PLURAL(groups));
}

/* The other copies are trusted from then on, and what these are like only the leader knows. */
static struct ash_error check_others(const struct svc_call *call, bool *ret_silent)
{
	uint64_t id = 0;
	int kind = parts_at_once(call->cmd, &id);
	struct health_others others;
	struct ash_error err;

	if (kind == PB__KIND__KIND_NONE)
		return ash_error_ok();
	err = ends_others(call, kind, id);
	if (ash_failed(&err))
		return err;
	/* What is removed is gone, and who has the rest may have died a moment ago. Maintenance
	 * looks again before any copy leaves. */
	health_look_at_others(call->svc, kind, id,
			      call->cmd->c_case == PB__COMMAND__C_REMOVE ? call->asked_ns : 0,
			      &others);
	*ret_silent = others.silent != 0;
	if (others.silent)
		return ash_error_make(
			ASH_E_IN_USE,
			"%s \"%s\" is needed: the other replicas of %u of its PGs are on "
			"unresponsive SDSs; retry shortly",
			mdm_kind_info(kind)->noun, mdm_name(call->svc->st, kind, id),
			others.silent);
	return others.damaged ? trusts_damaged(call, kind, id, &others) : ash_error_ok();
}

/* ---------------------------------------------------------------- the common way */

static void device_note(struct svc_call *call)
{
	const Pb__Sds *sds = mdm_sds(call->svc->st, call->cmd->device_add->sds);
	char note[160] = "";

	if (sds && !sds->up)
		snprintf(note, sizeof(note),
			 "SDS \"%s\" is not up; the device is formatted when it is", sds->name);
	answer(call, note);
}

/* ---------------------------------------------------------------- the way into maintenance */

static uint32_t copies_left(const struct svc_call *call)
{
	const Pb__CmdMaintain *c = call->cmd->maintain;

	return maintain_left(call->svc, (int)c->kind, c->id);
}

static void poll_maintenance(struct svc_call *call)
{
	if (!copies_left(call))
		answer(call, "");
}

static void maintenance_goes_on(struct svc_call *call)
{
	char note[200];

	snprintf(note, sizeof(note),
		 "%u replica%s still in use; do not stop it until its maintenance "
		 "disappears from `ashlar rebuild list`",
		 ASH_PLURAL(copies_left(call)));
	answer(call, note);
}

/* Whoever ends the maintenance before the server runs is told what that means. */
static const char *return_note(struct mdm_service *svc, const Pb__CmdMaintain *c)
{
	MDM_EACH(svc->st, PB__KIND__KIND_SDS, Pb__Sds, sds)
		if (!sds->up && (c->kind == PB__KIND__KIND_SDS ? sds->id : sds->fault_set) == c->id)
			return "it is not fully up: start `ashlar-sds`, or its replicas "
			       "are rebuilt elsewhere after the grace period";
	return "";
}

/* What could not go at once. */
static const char *leaving_note(struct mdm_service *svc, const Pb__Command *cmd)
{
	const Pb__CmdRemove *c = cmd->c_case == PB__COMMAND__C_REMOVE ? cmd->remove : NULL;

	if (c && (c->kind == PB__KIND__KIND_DEVICE || c->kind == PB__KIND__KIND_SDS) &&
	    mdm_find(svc->st, (int)c->kind, c->id))
		return "draining its replicas first; see `ashlar rebuild list` for "
		       "progress, or stop with --cancel";
	return "";
}

static void answer_applied(struct svc_call *call, const struct mdm_result *res)
{
	struct mdm_service *svc = call->svc;

	call->result_id = res->id;
	memcpy(call->result_uuid, res->uuid, 16);
	if (call->cmd->c_case == PB__COMMAND__C_UNMAP)
		call->fence = find_fence(svc->st, call->cmd->unmap);
	call->made = true;
	if (call->fence) {
		call->deadline_ns = svc_now(svc) + FENCE_WAIT_MS * SVC_MS;
		call->poll = poll_fence;
		call->give_up = fence_is_late;
	} else if (call->cmd->c_case == PB__COMMAND__C_DEVICE_ADD) {
		device_note(call);
	} else if (call->cmd->c_case == PB__COMMAND__C_MAINTAIN &&
		   call->cmd->maintain->mode != PB__MAINTENANCE__MAINTENANCE_NONE) {
		call->deadline_ns = svc_now(svc) + MAINTAIN_WAIT_MS * SVC_MS;
		call->poll = poll_maintenance;
		call->give_up = maintenance_goes_on;
	} else if (call->cmd->c_case == PB__COMMAND__C_MAINTAIN) {
		answer(call, return_note(svc, call->cmd->maintain));
	} else {
		answer(call, leaving_note(svc, call->cmd));
	}
}

static void on_applied(struct mdm_service *svc, void *arg, int result, const struct mdm_result *res)
{
	struct svc_call *call = arg;
	bool took_room = takes_room(call->cmd);

	if (svc_call_passed(call, result, res))
		answer_applied(call, res);
	if (took_room)
		room_is_taken(svc);
}

/* The command needs an SDS to be down, and that may have been stopped a moment ago. */
static bool awaits_failure(const struct svc_call *call)
{
	const struct mdm_state *st = call->svc->st;
	const Pb__Command *cmd = call->cmd;
	const Pb__Sds *sds = NULL;

	if (cmd->c_case == PB__COMMAND__C_SDS_REINSTALL)
		sds = mdm_sds(st, cmd->sds_reinstall->sds);
	if (cmd->c_case == PB__COMMAND__C_DEVICE_MOVE && mdm_device(st, cmd->device_move->device))
		sds = mdm_sds(st, mdm_device(st, cmd->device_move->device)->sds);
	return sds && sds->up && !svc_heard_since(call->svc, sds->id, call->asked_ns);
}

static void check_and_propose(struct svc_call *call)
{
	const Pb__Command *cmd = call->cmd;
	struct ash_error err;
	bool silent = awaits_failure(call);

	if (waits_for_room(call))
		return;
	err = mdm_check(call->svc->st, cmd);
	if (!ash_failed(&err) && cmd->c_case == PB__COMMAND__C_ACCEPT_ROLLBACK)
		err = rollback_check_accept(
			call->svc, mdm_device(call->svc->st, cmd->accept_rollback->device));
	if (!ash_failed(&err))
		err = check_others(call, &silent);
	/* Who misses some heartbeats is soon heard again, or known to be dead. */
	if (silent && svc_now(call->svc) < call->deadline_ns) {
		call->poll = call->give_up = check_and_propose;
		return;
	}
	if (!ash_failed(&err) && cmd->c_case == PB__COMMAND__C_REMOVE && !cmd->remove->force)
		err = leave_check_room(call->svc, (int)cmd->remove->kind, cmd->remove->id);
	if (!ash_failed(&err) && cmd->c_case == PB__COMMAND__C_LEAVE && !cmd->leave->stay)
		err = leave_check_room(call->svc, (int)cmd->leave->kind, cmd->leave->id);
	if (!ash_failed(&err) && cmd->c_case == PB__COMMAND__C_MAINTAIN)
		err = maintain_check_room(call->svc, cmd->maintain);
	if (!ash_failed(&err))
		err = room_check_volume(call->svc, cmd);
	if (!ash_failed(&err))
		err = room_check_spare(call->svc, cmd);
	if (!ash_failed(&err))
		err = layer_use_check(call->svc, cmd);
	if (!ash_failed(&err) && cmd->c_case == PB__COMMAND__C_SDS_FAULT_SET)
		err = room_check_fault_set(call->svc, cmd->sds_fault_set);
	call->poll = NULL;
	call->give_up = svc_give_up;
	call->deadline_ns = svc_now(call->svc) + SVC_ADMIN_MS * SVC_MS; /* it may have waited */
	if (ash_failed(&err)) {
		svc_call_error(call, &err);
		return;
	}
	call->svc->taking_room |= takes_room(cmd);
	svc_call_propose(call, call->cmd, on_applied);
}

/* ---------------------------------------------------------------- pools without volumes */

static bool has_volume(const struct mdm_state *st, uint64_t pool)
{
	MDM_EACH(st, PB__KIND__KIND_VOLUME, Pb__Volume, vol)
		if (vol->pool == pool)
			return true;
	MDM_EACH(st, PB__KIND__KIND_DELETED_VOLUME, Pb__Volume, vol)
		if (vol->pool == pool)
			return true;
	return false;
}

/* A pool that the command takes a device from, and whose groups seem to hold something though the
 * last volume is gone. 0 = none. */
static uint64_t idle_pool(const struct mdm_state *st, const Pb__Command *cmd)
{
	const Pb__CmdRemove *r = cmd->c_case == PB__COMMAND__C_REMOVE ? cmd->remove : NULL;
	const Pb__CmdLeave *l = cmd->c_case == PB__COMMAND__C_LEAVE ? cmd->leave : NULL;

	if (!r && (!l || l->stay))
		return 0;
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (mdm_pool(st, dev->pool)->had_volume &&
		    mdm_belongs(st, dev, (int)(r ? r->kind : l->kind), r ? r->id : l->id) &&
		    !has_volume(st, dev->pool))
			return dev->pool;
	return 0;
}

static void forget_data(struct svc_call *call);

static void on_forgotten(struct mdm_service *svc, void *arg, int result,
			 const struct mdm_result *res)
{
	if (svc_call_passed(arg, result, res))
		forget_data(arg);
}

/* Else the last two fault sets could never go: two copies of nothing would need them. */
static void forget_data(struct svc_call *call)
{
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdLeave c = PB__CMD_LEAVE__INIT;

	c.kind = PB__KIND__KIND_POOL;
	c.id = idle_pool(call->svc->st, call->cmd);
	if (!c.id) {
		check_and_propose(call);
		return;
	}
	cmd.c_case = PB__COMMAND__C_LEAVE;
	cmd.leave = &c;
	call->give_up = svc_give_up;
	svc_call_propose(call, &cmd, on_forgotten);
}

/* ---------------------------------------------------------------- requests */

/* The first volume of a pool comes when its groups have found their places for good. */
static void poll_first_volume(struct svc_call *call)
{
	if (ctl_place_settled(call->svc, call->cmd->volume_add->pool))
		check_and_propose(call);
}

/* Commands that administrators may give; the rest belongs to SDSs and controllers. */
static bool is_for_people(Pb__Command__CCase c)
{
	switch (c) {
	case PB__COMMAND__C_SDS_REGISTER:
	case PB__COMMAND__C_SDS_STATE:
	case PB__COMMAND__C_DEVICE_OPENED:
	case PB__COMMAND__C_OPEN:
	case PB__COMMAND__C_FENCE_DONE:
	case PB__COMMAND__C_TOMBSTONE_DONE:
	case PB__COMMAND__C_PG_BATCH:
	case PB__COMMAND__C_MDM_SET:
	case PB__COMMAND__C_MDM_ADDRESS:
	case PB__COMMAND__C_ACCESS:
	case PB__COMMAND__C_EVENT:
	case PB__COMMAND__C_LABEL_SEQS:
	case PB__COMMAND__C_RECOVER:
	case PB__COMMAND__C_UPGRADE:
	case PB__COMMAND__C_SECURITY:
		return false;
	default:
		return true;
	}
}

static void set_random_uuid(struct mdm_service *svc, ProtobufCBinaryData *field)
{
	uint8_t uuid[16];

	if (field->len)
		return;
	ash_uuid_from_random(svc->port->rand64(svc->port), svc->port->rand64(svc->port), uuid);
	mdm_set_bytes(field, uuid, 16);
}

/* Whatever apply must not make up by itself. */
static void stamp(struct mdm_service *svc, Pb__Command *cmd)
{
	const Pb__Device *dev;

	switch (cmd->c_case) {
	case PB__COMMAND__C_SYSTEM_CREATE:
		set_random_uuid(svc, &cmd->system_create->uuid);
		break;
	case PB__COMMAND__C_DEVICE_ADD:
		set_random_uuid(svc, &cmd->device_add->uuid);
		break;
	case PB__COMMAND__C_DEVICE_FAILED:
		/* An operator means the opening that is there now. */
		dev = mdm_device(svc->st, cmd->device_failed->device);
		if (dev && !cmd->device_failed->incarnation)
			cmd->device_failed->incarnation = dev->incarnation;
		break;
	case PB__COMMAND__C_REMOVE:
		cmd->remove->at_once = true;
		break;
	case PB__COMMAND__C_VOLUME_ADD:
		if (!cmd->volume_add->unix_s)
			cmd->volume_add->unix_s = svc->port->unix_ms(svc->port) / 1000;
		break;
	default:
		break;
	}
}

static void begin(struct svc_call *call)
{
	struct mdm_service *svc = call->svc;
	struct ash_error err = mdm_check(svc->st, call->cmd);

	call->poll = NULL;
	/* Only what devices on their way can mend is worth waiting for. */
	if (call->cmd->c_case == PB__COMMAND__C_VOLUME_ADD &&
	    (!ash_failed(&err) || err.code == ASH_E_STATE || err.code == ASH_E_CAPACITY) &&
	    !ctl_place_settled(svc, call->cmd->volume_add->pool)) {
		call->poll = poll_first_volume;
		call->give_up = check_and_propose; /* says what is missing */
		return;
	}
	forget_data(call);
}

/* ---------------------------------------------------------------- what is in use has to be known
 */

static void room_is_unknown(struct svc_call *call)
{
	struct ash_error err = ash_error_make(
		ASH_E_STATE, "not all SDSs have reported their usage to the MDM leader "
			     "yet; try again in a moment");

	svc_call_error(call, &err);
}

/* A new leader hears it with the first heartbeats. */
static void poll_room(struct svc_call *call)
{
	if (!takes_room(call->cmd) || room_known(call->svc))
		begin(call);
}

void svc_admin(struct mdm_session *s, uint64_t id, const Pb__Admin *r)
{
	struct mdm_service *svc = s->svc;
	struct svc_call *call;
	struct ash_error err;

	if (!r->command || !is_for_people(r->command->c_case)) {
		err = ash_error_make(ASH_E_INVALID, "not an administrative command");
		svc_reply_error(s, id, &err);
		return;
	}
	call = svc_call_new(s, id);
	call->asked_ns = svc_now(svc);
	call->deadline_ns = call->asked_ns + SVC_ADMIN_MS * SVC_MS;
	call->cmd = mdm_pb_clone(r->command);
	err = svc_resolve(svc, r, call->cmd);
	if (!ash_failed(&err))
		err = mdm_probe_check(svc->st, call->cmd);
	if (!ash_failed(&err))
		err = svc_snapshot_resolve(svc->st, r, call->cmd);
	if (ash_failed(&err)) {
		svc_call_error(call, &err);
		return;
	}
	stamp(svc, call->cmd);
	if (svc_snapshot_start(call))
		return;
	call->poll = poll_room;
	call->give_up = room_is_unknown;
	poll_room(call);
}
