// SPDX-License-Identifier: MIT
/*
 * Calls that wait for an agent's result. call->result_id is the order, and call->result_uuid the
 * server. Nothing here passes through the log.
 */
#include <stdio.h>

#include "common/base/disk_serial.h"
#include "mdm/core/request/admin.h"
#include "mdm/core/request/svc_agent.h"
#include "mdm/core/state/operations.h"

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

/* ---------------------------------------------------------------- device add */

static bool is_disk_at(const Pb__Disk *disk, const char *path)
{
	return !strcmp(path, disk->path) ||
	       (!strncmp(path, "/dev/", 5) && !strcmp(path + 5, disk->name));
}

static bool is_seen_elsewhere(struct mdm_service *svc, const Pb__Inventory *own,
			      const Pb__Disk *disk)
{
	MDM_EACH_AGENT(svc->st, agent) {
		const Pb__Inventory *other = agent->accepted ? agent_inventory(svc, agent) : NULL;

		for (size_t i = 0; other && other != own && i < other->n_disks; i++)
			if (!ash_disk_serial_compare(other->disks[i]->serial, disk->serial))
				return true;
	}
	return false;
}

/* A disk that was chosen as free must still be. Any other must only not be open. */
static struct ash_error check_disk(struct mdm_service *svc, const Pb__Inventory *inventory,
				   const Pb__CmdDeviceAdd *c)
{
	for (size_t i = 0; i < inventory->n_disks; i++) {
		const Pb__Disk *disk = inventory->disks[i];

		if (!is_disk_at(disk, c->path))
			continue;
		if (c->blank && *disk->reason)
			return ash_error_for("path", ASH_E_IN_USE,
					     "%.200s is no longer free: %.160s", c->path,
					     disk->detail);
		if (c->blank && mdm_serial_is_excluded(svc->st, disk->serial))
			return ash_error_for("path", ASH_E_IN_USE, "%.200s is excluded", c->path);
		if (c->blank && is_seen_elsewhere(svc, inventory, disk))
			return ash_error_for(
				"path", ASH_E_IN_USE,
				"%.200s is no longer free: another server has a disk with "
				"its serial number",
				c->path);
		if (!strcmp(disk->reason, "open"))
			return ash_error_for(
				"path", ASH_E_IN_USE,
				"%.200s is %.100s; to overwrite it, add the device with "
				"--force",
				c->path, disk->detail);
	}
	return ash_error_ok();
}

static void add_unless_open(struct svc_call *call)
{
	const Pb__Agent *agent = server_of(call);
	bool fresh = agent && !agent_order_is_open(call->svc, call->result_id);
	const Pb__Inventory *inventory = fresh ? agent_inventory(call->svc, agent) : NULL;
	struct ash_error err = inventory ? check_disk(call->svc, inventory, call->cmd->device_add)
					 : ash_error_ok();

	agent_order_cancel(call->svc, call->result_id);
	call->result_id = 0;
	if (ash_failed(&err))
		svc_call_error(call, &err);
	else
		svc_admin_propose(call);
}

static void await_open_check(struct svc_call *call)
{
	if (!agent_order_is_open(call->svc, call->result_id))
		add_unless_open(call);
}

void admin_device_add_prepare(struct svc_call *call)
{
	const Pb__CmdDeviceAdd *c = call->cmd->device_add;
	const Pb__Sds *sds = c->force ? NULL : mdm_sds(call->svc->st, c->sds);
	const Pb__Agent *agent =
		sds ? mdm_agent_of_daemon(call->svc->st, ASH_AGENT_ROLE(SDS), sds->name) : NULL;
	Pb__AgentOrder inspect = PB__AGENT_ORDER__INIT;

	if (!agent || !agent_is_connected(call->svc, agent) ||
	    give_order(call, agent, inspect).code) {
		svc_admin_propose(call);
		return;
	}
	call->deadline_ns = svc_now(call->svc) + AGENT_INSPECT_MS * SVC_MS;
	call->poll = await_open_check;
	call->give_up = add_unless_open;
}
