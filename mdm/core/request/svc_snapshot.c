// SPDX-License-Identifier: MIT
#include "mdm/core/request/svc_snapshot.h"

#include <string.h>

#include "common/base/clean.h"
#include "mdm/core/state/gate.h"

#define ANSWER_MS 15000

/* ---------------------------------------------------------------- names */

static struct ash_error look_up(const struct mdm_state *st, int kind, const char *name,
				uint64_t *id)
{
	const struct mdm_kind_info *info = mdm_kind_info(kind);
	const void *obj;

	if (*id || !*name)
		return ash_error_ok();
	obj = mdm_find_name(st, kind, name, 0, NULL);
	if (!obj)
		return ash_error_make(ASH_E_NOT_FOUND,
				      "there is no %s \"%s\"; see `ashlar %s list`", info->noun,
				      name, info->tag);
	*id = mdm_obj_id(obj);
	return ash_error_ok();
}

static struct ash_error look_up_volume(const struct mdm_state *st, const char *name, uint64_t *id)
{
	return look_up(st, PB__KIND__KIND_VOLUME, name, id);
}

static struct ash_error resolve_snapshot(const struct mdm_state *st, Pb__CmdSnapshot *c)
{
	struct ash_error err = ash_error_ok();

	c->policy = c->slot_unix_s = 0;
	for (size_t i = 0; i < c->n_defs && i < MDM_GROUP_MAX && !ash_failed(&err); i++)
		err = look_up_volume(st, c->defs[i]->volume_name, &c->defs[i]->volume);
	return err;
}

static struct ash_error resolve_revert(const struct mdm_state *st, const Pb__Admin *r,
				       Pb__CmdRevert *c)
{
	struct ash_error err = look_up_volume(st, r->name, &c->source);

	if (mdm_request_done(st, c->request)) /* it may have deleted its source */
		return ash_error_ok();
	return ash_failed(&err) ? err : look_up_volume(st, r->volume, &c->volume);
}

static struct ash_error resolve_deleted(const struct mdm_state *st, const char *name, uint64_t *id)
{
	uint64_t latest = 0;

	if (*id)
		return ash_error_ok();
	MDM_EACH(st, PB__KIND__KIND_DELETED_VOLUME, Pb__Volume, vol) {
		if (strcmp(vol->name, name) || vol->deleted_version < latest)
			continue;
		latest = vol->deleted_version;
		*id = vol->id;
	}
	if (*id)
		return ash_error_ok();
	return ash_error_make(ASH_E_NOT_FOUND,
			      "no deleted volume \"%s\" is retained; see `ashlar volume "
			      "list-deleted` and `ashlar pool set --undelete-retention`",
			      name);
}

static bool needs_feature(const Pb__Command *cmd)
{
	if (cmd->c_case == PB__COMMAND__C_POOL_SET)
		return cmd->pool_set->has_undelete || cmd->pool_set->undelete_s ||
		       cmd->pool_set->overprovision;
	return cmd->c_case >= PB__COMMAND__C_SNAPSHOT && cmd->c_case <= PB__COMMAND__C_EXPIRE;
}

struct ash_error svc_snapshot_resolve(const struct mdm_state *st, const Pb__Admin *r,
				      Pb__Command *cmd)
{
	struct ash_error err = ash_error_ok();

	if (st->system && needs_feature(cmd))
		err = mdm_gate_require(st, ASH_GATE_SNAPSHOTS, "this command");
	if (ash_failed(&err))
		return err;
	switch (cmd->c_case) {
	case PB__COMMAND__C_SNAPSHOT:
		return resolve_snapshot(st, cmd->snapshot);
	case PB__COMMAND__C_REVERT:
		return resolve_revert(st, r, cmd->revert);
	case PB__COMMAND__C_VOLUME_DELETE:
		return look_up_volume(st, r->volume, &cmd->volume_delete->volume);
	case PB__COMMAND__C_SNAPSHOT_SET:
		return look_up_volume(st, r->volume, &cmd->snapshot_set->volume);
	case PB__COMMAND__C_UNDELETE:
		return resolve_deleted(st, r->volume, &cmd->undelete->volume);
	case PB__COMMAND__C_SNAPSHOT_POLICY:
		err = look_up(st, PB__KIND__KIND_SNAPSHOT_POLICY, r->name,
			      &cmd->snapshot_policy->policy);
		return ash_failed(&err)
			       ? err
			       : look_up_volume(st, r->volume, &cmd->snapshot_policy->volume);
	case PB__COMMAND__C_CUT_STEP:
	case PB__COMMAND__C_LAYER_RETIRE:
	case PB__COMMAND__C_SLOT_FAILED:
	case PB__COMMAND__C_EXPIRE:
		return ash_error_make(ASH_E_INVALID, "not an administrative command");
	default:
		return err;
	}
}

/* ---------------------------------------------------------------- waiting for the cut */

static uint64_t *request_of(const Pb__Command *cmd)
{
	return cmd->c_case == PB__COMMAND__C_SNAPSHOT ? &cmd->snapshot->request
						      : &cmd->revert->request;
}

static void answer(struct svc_call *call, uint64_t request)
{
	const struct mdm_state *st = call->svc->st;
	Pb__AdminReply body = PB__ADMIN_REPLY__INIT;
	Pb__Reply reply = PB__REPLY__INIT;

	body.ids = ash_xcalloc(st->table[PB__KIND__KIND_VOLUME].count + 1, sizeof(*body.ids));
	MDM_EACH(st, PB__KIND__KIND_VOLUME, Pb__Volume, vol) {
		if (vol->revert_request == request)
			body.id = vol->id;
		if (vol->request != request)
			continue;
		body.ids[body.n_ids++] = vol->id;
		if (!body.id)
			body.id = vol->group;
	}
	reply.r_case = PB__REPLY__R_ADMIN;
	reply.admin = &body;
	svc_call_reply(call, &reply);
	free(body.ids);
}

static void outcome_unknown(struct svc_call *call)
{
	struct ash_error err = ash_error_make(
		ASH_E_UNREACHABLE, "the MDM lost its quorum or timed out; the change may still "
				   "take effect, check the state before retrying");

	svc_call_error(call, &err);
}

static void poll_job(struct svc_call *call)
{
	const struct cut_job *job = cut_job_find(call->svc, *request_of(call->cmd));

	if (!job)
		outcome_unknown(call);
	else if (job->finished && ash_failed(&job->err))
		svc_call_error(call, &job->err);
	else if (job->finished)
		answer(call, job->request);
}

bool svc_snapshot_start(struct svc_call *call)
{
	struct mdm_service *svc = call->svc;
	uint64_t *request;

	if (!svc->st->system || (call->cmd->c_case != PB__COMMAND__C_SNAPSHOT &&
				 call->cmd->c_case != PB__COMMAND__C_REVERT))
		return false;
	request = request_of(call->cmd);
	/* Only a request with its own number can safely be redirected to the next leader. */
	call->made = !*request;
	if (!*request)
		*request = svc->port->rand64(svc->port) | 1;
	call->deadline_ns = svc_now(svc) + ANSWER_MS * SVC_MS;
	call->poll = poll_job;
	call->give_up = outcome_unknown;
	cut_job_start(svc, &call->principal, call->cmd, *request);
	poll_job(call);
	return true;
}
