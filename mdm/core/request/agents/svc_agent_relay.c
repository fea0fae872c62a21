// SPDX-License-Identifier: MIT
/*
 * Calls that wait for an agent's result. call->result_id is the order, and call->result_uuid the
 * server. call->epoch is the tag of the disk to overwrite. Orders do not pass through the log.
 */
#include <stdio.h>

#include "common/map/agents/disks.h"
#include "mdm/core/control/agents/disk_guard.h"
#include "mdm/core/request/admin.h"
#include "mdm/core/request/agents/svc_agent.h"
#include "mdm/core/state/agents/operations.h"

static const Pb__Agent *server_of(const struct svc_call *call)
{
	MDM_EACH_AGENT(call->svc->st, agent)
		if (mdm_is_uuid(&agent->uuid) && !memcmp(agent->uuid.data, call->result_uuid, 16) &&
		    mdm_agent_is_active(call->svc->st, agent))
			return agent;
	return NULL;
}

static struct ash_error give_order(struct svc_call *call, const Pb__Agent *agent,
				   Pb__AgentOrder order)
{
	if (!call->result_id)
		call->result_id = agent_order_id(call->svc);
	if (mdm_is_uuid(&agent->uuid))
		memcpy(call->result_uuid, agent->uuid.data, 16);
	order.id = call->result_id;
	return agent_order(call->svc, agent, &order);
}

static void answer(struct svc_call *call, Pb__AgentResult *result)
{
	Pb__AgentReply body = PB__AGENT_REPLY__INIT;
	Pb__Reply reply = PB__REPLY__INIT;

	agent_order_cancel(call->svc, call->result_id);
	body.result = result;
	reply.r_case = PB__REPLY__R_AGENT;
	reply.agent = &body;
	svc_call_reply(call, &reply);
}

/* ---------------------------------------------------------------- one server */

/* The agent's codes are not passed on: a client would act on "not the leader". */
static void await_result(struct svc_call *call)
{
	const Pb__Agent *agent = call->session ? server_of(call) : NULL;
	Pb__AgentResult *result =
		agent ? agent_order_take(call->svc, agent, call->result_id) : NULL;
	struct ash_error err = ash_error_make(ASH_E_NOT_FOUND, "the server was removed");

	if (agent && !result)
		return;
	if (result)
		err = ash_error_make(result->code ? ASH_E_STATE : ASH_OK, "server \"%s\": %s",
				     agent->name, result->message);
	agent_order_cancel(call->svc, call->result_id);
	if (ash_failed(&err))
		svc_call_error(call, &err);
	else
		answer(call, result);
	ash_pb_free(result);
}

static void record_loss(struct mdm_service *svc, const char *code, const Pb__Agent *agent,
			const Pb__Disk *disk, const char *action)
{
	char object[80], text[ASH_ERROR_TEXT];

	snprintf(object, sizeof(object), "server:%s", agent->name);
	snprintf(text, sizeof(text), "%s of %.200s on server \"%s\" was ordered (%.130s)", action,
		 disk->path, agent->name, *disk->reason ? disk->detail : "blank");
	proposer_raise(svc, PROPOSER_EVENT, PB__SEVERITY__SEV_WARNING, code, object, text);
}

/* An SDS that stopped a moment ago no longer holds its disks, although its devices count as up. */
static struct ash_error check_reports(const struct svc_call *call, const Pb__Agent *agent)
{
	const Pb__Sds *sds = mdm_agent_object(call->svc->st, agent, ASH_AGENT_ROLE(SDS));

	if (!agent_inventory(call->svc, agent))
		return ash_error_make(
			ASH_E_STATE,
			"server \"%s\" has not reported its disks; see `ashlar server agents`",
			agent->name);
	if (sds && sds->up && !svc_heard_since(call->svc, sds->id, call->asked_ns))
		return ash_error_make(
			ASH_E_STATE,
			"SDS \"%s\" does not answer, and may need the disk; retry shortly",
			sds->name);
	return ash_error_ok();
}

static struct ash_error order_wipe(struct svc_call *call, const Pb__Agent *agent)
{
	Pb__AgentOrder order = PB__AGENT_ORDER__INIT;
	const Pb__Disk *disk = NULL;
	struct ash_error err = disk_guard_wipe(call->svc, agent, call->epoch, &disk);

	if (ash_failed(&err))
		return err;
	order.verb = AGENT_VERB(WIPE);
	order.path = disk->path;
	order.disk_tag = call->epoch;
	err = give_order(call, agent, order);
	if (!ash_failed(&err))
		record_loss(call->svc, "DISK_WIPE", agent, disk, "a wipe");
	return err;
}

static void await_reports(struct svc_call *call)
{
	const Pb__Agent *agent = call->session ? server_of(call) : NULL;
	struct ash_error err =
		agent ? check_reports(call, agent)
		      : ash_error_make(ASH_E_STATE, "the server is not accepted, or is revoked");

	if (agent && ash_failed(&err) &&
	    svc_now(call->svc) < call->asked_ns + SVC_ADMIN_MS * SVC_MS)
		return;
	if (agent && !ash_failed(&err))
		err = order_wipe(call, agent);
	if (ash_failed(&err))
		svc_call_error(call, &err);
	else
		call->poll = await_result;
}

static void begin_wipe(struct svc_call *call, const Pb__Agent *agent, uint64_t tag)
{
	if (mdm_is_uuid(&agent->uuid))
		memcpy(call->result_uuid, agent->uuid.data, 16);
	call->epoch = tag;
	call->asked_ns = svc_now(call->svc);
	call->poll = await_reports;
}

/* ---------------------------------------------------------------- all servers */

static void end_inspection(struct svc_call *call)
{
	answer(call, NULL);
}

static void await_inspection(struct svc_call *call)
{
	if (!agent_order_is_open(call->svc, call->result_id))
		end_inspection(call);
}

static void inspect_all(struct svc_call *call, const Pb__AgentOrder *order)
{
	MDM_EACH_AGENT(call->svc->st, agent)
		if (!agent->client)
			give_order(call, agent, *order); /* a pending or busy server is left out */
	call->deadline_ns = svc_now(call->svc) + AGENT_INSPECT_MS * SVC_MS;
	call->poll = await_inspection;
	call->give_up = end_inspection;
}

void svc_agent_relay(struct mdm_session *s, uint64_t id, const Pb__AgentRequest *r)
{
	const Pb__Agent *agent = mdm_agent_named(s->svc->st, r->server);
	const Pb__Operation *rolling = mdm_operation_rolling(s->svc->st);
	struct svc_call *call = svc_call_new(s, id);
	struct ash_error err;

	if (r->order && r->order->verb == AGENT_VERB(INSPECT) && !*r->server) {
		inspect_all(call, r->order);
		return;
	}
	if (r->order && r->order->verb == AGENT_VERB(WIPE) && agent) {
		begin_wipe(call, agent, r->order->disk_tag);
		return;
	}
	if (!r->order || r->order->verb == AGENT_VERB(ENABLE) ||
	    r->order->data.len > ASH_AGENT_PART_BYTES)
		err = ash_error_make(ASH_E_INVALID, "the order is malformed");
	else if (!agent)
		err = ash_error_make(ASH_E_NOT_FOUND, "no server \"%.63s\" has joined", r->server);
	else if (r->order->verb == AGENT_VERB(STAGE) && rolling && *rolling->replacement)
		err = mdm_check_no_rolling(s->svc->st); /* it would overwrite that upload */
	else
		err = give_order(call, agent, *r->order);
	if (ash_failed(&err))
		svc_call_error(call, &err);
	else
		call->poll = await_result;
}

/* ---------------------------------------------------------------- formatting */

static struct disk_format format_of(const Pb__Command *cmd)
{
	const Pb__CmdCacheSet *set = cmd->parts ? cmd->parts->cache_set : NULL;

	if (cmd->c_case == PB__COMMAND__C_CACHE_SET)
		set = cmd->cache_set;
	if (cmd->c_case == PB__COMMAND__C_CACHE_ADD)
		return (struct disk_format){.sds = cmd->cache_add->sds,
					    .path = cmd->cache_add->path,
					    .force = cmd->cache_add->force};
	if (set) /* the cache may not be formatted yet */
		return (struct disk_format){.sds = set->sds, .path = set->new_path, .force = true};
	return (struct disk_format){.sds = cmd->device_add->sds,
				    .path = cmd->device_add->path,
				    .force = cmd->device_add->force,
				    .blank = cmd->device_add->blank};
}

static struct ash_error check_format(struct svc_call *call, const Pb__Agent *agent,
				     const Pb__AgentResult *result)
{
	struct disk_format f = format_of(call->cmd);
	bool fresh = result && !result->code;
	const Pb__Disk *disk;
	struct ash_error err;

	/* An old report still identifies a disk. The SDS checks its contents and users itself. */
	f.disk_name = fresh ? &result->data : NULL;
	f.blank &= fresh;
	f.force |= !fresh;
	disk = disk_guard_find(call->svc, &f);
	err = disk_guard_format(call->svc, &f);
	if (ash_failed(&err) || !agent)
		return err;
	if (!fresh && disk_guard_exclusion(call->svc->st, f.sds) &&
	    !(disk && !strcmp(disk->path, f.path)))
		return ash_error_for(
			"path", ASH_E_STATE,
			"%.200s may be an excluded disk, and the agent of server \"%s\" does not answer; check that ashlar-agent runs there, and try again",
			f.path, agent->name);
	if (disk && !format_of(call->cmd).force)
		call->epoch = ash_disk_tag(disk);
	if (disk && call->epoch && !strcmp(disk->reason, "not-blank") &&
	    !mdm_check(call->svc->st, call->cmd).code)
		record_loss(call->svc, "DISK_OVERWRITE", agent, disk, "a format");
	return err;
}

static void end_format_check(struct svc_call *call)
{
	const Pb__Agent *agent = disk_guard_agent(call->svc->st, format_of(call->cmd).sds);
	Pb__AgentResult *result =
		agent ? agent_order_take(call->svc, agent, call->result_id) : NULL;
	struct ash_error err = check_format(call, agent, result);

	ash_pb_free(result);
	agent_order_cancel(call->svc, call->result_id);
	call->result_id = 0;
	call->deadline_ns = svc_now(call->svc) + SVC_ADMIN_MS * SVC_MS;
	if (!svc_serves(call->svc))
		err = svc_not_leader(call->svc);
	if (ash_failed(&err))
		svc_call_error(call, &err);
	else
		svc_admin_propose(call);
}

static void await_format_check(struct svc_call *call)
{
	if (!agent_order_is_open(call->svc, call->result_id))
		end_format_check(call);
}

void admin_format_prepare(struct svc_call *call)
{
	struct disk_format f = format_of(call->cmd);
	const Pb__Agent *agent = *f.path ? disk_guard_agent(call->svc->st, f.sds) : NULL;
	Pb__AgentOrder inspect = PB__AGENT_ORDER__INIT;

	if (!agent) {
		struct ash_error err = *f.path ? disk_guard_format(call->svc, &f) : ash_error_ok();

		if (ash_failed(&err))
			svc_call_error(call, &err);
		else
			svc_admin_propose(call);
		return;
	}
	inspect.path = (char *)f.path;
	/* For the sake of exclusions, a new leader waits for the agent to find it. */
	if (agent_is_connected(call->svc, agent) || disk_guard_exclusion(call->svc->st, f.sds))
		give_order(call, agent, inspect);
	call->deadline_ns = svc_now(call->svc) + AGENT_INSPECT_MS * SVC_MS;
	call->poll = await_format_check;
	call->give_up = end_format_check;
	await_format_check(call);
}

static void warn_of_disk(const struct svc_call *call, const struct disk_format *f, char *note,
			 size_t room)
{
	const Pb__Agent *agent = call->epoch ? disk_guard_agent(call->svc->st, f->sds) : NULL;
	const Pb__Inventory *inventory = agent ? agent_inventory(call->svc, agent) : NULL;
	char condition[ASH_DISK_CONDITION_TEXT];

	for (size_t i = 0; inventory && i < inventory->n_disks; i++) {
		const Pb__Disk *disk = inventory->disks[i];

		if (ash_disk_tag(disk) != call->epoch)
			continue;
		if (!strcmp(disk->reason, "not-blank"))
			snprintf(note, room, "disk %.32s %.160s, which is overwritten", disk->name,
				 disk->detail);
		else if (ash_disk_condition(disk, condition))
			snprintf(note, room, "disk %.32s %s", disk->name, condition);
	}
}

/* Also for the device of a cache. */
void admin_device_add_applied(struct svc_call *call)
{
	struct disk_format f = format_of(call->cmd);
	const Pb__Sds *sds = mdm_sds(call->svc->st, f.sds);
	char note[ASH_ERROR_TEXT] = "";
	size_t used;

	warn_of_disk(call, &f, note, sizeof(note));
	used = strlen(note);
	if (sds && !sds->up && call->cmd->c_case == PB__COMMAND__C_DEVICE_ADD) {
		snprintf(note + used, sizeof(note) - used,
			 "%sSDS \"%s\" is not up; the device is formatted when it is",
			 used ? "; " : "", sds->name);
		call->note_cause = ASH_CAUSE_SDS_NOT_UP;
	}
	svc_admin_answer(call, note);
}
