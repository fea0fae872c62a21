// SPDX-License-Identifier: MIT
/*
 * What each kind of step issues and waits for. A pending step whose goal is already met finishes
 * without a command, so an administrator can take a refused step by hand and resume.
 */
#include <stdio.h>

#include "common/base/plural.h"
#include "mdm/core/control/agents/operation_int.h"
#include "mdm/core/control/sealing/sealing.h"
#include "mdm/core/control/security/presence.h"
#include "mdm/core/state/migration/tables.h"
#include "mdm/core/state/redundancy.h"
#include "mdm/core/state/security/security.h"
#include "mdm/core/state/targets/targets.h"

struct step_verdict step_request(Pb__Request__RCase r_case, void *body)
{
	Pb__Request req = PB__REQUEST__INIT;

	req.r_case = r_case;
	req.admin = body; /* all members of the oneof are pointers at the same offset */
	return (struct step_verdict){.action = STEP_ISSUE, .request = ash_pb_clone(&req)};
}

struct step_verdict step_command(Pb__Command__CCase c_case, void *body)
{
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__Admin admin = PB__ADMIN__INIT;

	cmd.c_case = c_case;
	cmd.domain_add = body;
	admin.command = &cmd;
	return step_request(PB__REQUEST__R_ADMIN, &admin);
}

static struct step_verdict gone(const char *noun)
{
	return (struct step_verdict){
		.action = STEP_REFUSE,
		.why = ash_error_make(ASH_E_NOT_FOUND, "the %s was removed meanwhile", noun)};
}

/* ---------------------------------------------------------------- the new SDS and its devices */

static struct step_verdict add_sds(const struct step_context *x)
{
	Pb__CmdSdsAdd c = PB__CMD_SDS_ADD__INIT;

	if (x->sds)
		return x->sds->up ? FINISHED
				  : VERDICT(WAIT, "SDS \"%s\" has not registered", x->sds->name);
	if (x->issued)
		return gone("SDS");
	c.name = x->step->name;
	c.uuid = x->step->uuid;
	c.control_address = x->step->address;
	c.domain = x->step->domain;
	c.fault_set = x->step->fault_set;
	return step_command(PB__COMMAND__C_SDS_ADD, &c);
}

static struct step_verdict set_fault_set(const struct step_context *x)
{
	Pb__CmdSdsFaultSet c = PB__CMD_SDS_FAULT_SET__INIT;

	c.sds = x->sds->id;
	c.fault_set = x->step->fault_set;
	if (x->issued || x->sds->fault_set == c.fault_set)
		return FINISHED;
	return step_command(PB__COMMAND__C_SDS_FAULT_SET, &c);
}

static struct step_verdict move_device(const struct step_context *x)
{
	const Pb__Device *dev = mdm_device(x->st, x->step->object);
	Pb__CmdDeviceMove c = PB__CMD_DEVICE_MOVE__INIT;

	if (!dev)
		return VERDICT(SKIP, "the device was removed");
	if (dev->sds == x->sds->id && dev->state == PB__DEVICE_STATE__DEVICE_UP)
		return FINISHED;
	if (dev->sds == x->sds->id &&
	    (x->issued || !*x->step->path || !strcmp(dev->path, x->step->path)))
		return VERDICT(WAIT,
			       "SDS \"%s\" has not opened the disk at %s; if it has another path, "
			       "run `ashlar device move %s --sds %s --path PATH`",
			       x->sds->name, dev->path, dev->name, x->sds->name);
	if (x->issued)
		return VERDICT(SKIP, "the device was moved elsewhere");
	c.device = dev->id;
	c.sds = x->sds->id;
	c.path = x->step->path;
	c.cache_path = x->step->cache_path;
	return step_command(PB__COMMAND__C_DEVICE_MOVE, &c);
}

/* One that an earlier attempt at the server's replacement has added. */
static const Pb__Device *added_before(const struct step_context *x)
{
	MDM_EACH(x->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (x->op->kind == ASH_PROCEDURE(SERVER_REPLACEMENT) && dev->sds == x->sds->id &&
		    dev->pool == x->step->pool && dev->state != PB__DEVICE_STATE__DEVICE_FAILED &&
		    !strcmp(dev->path, x->step->path))
			return dev;
	return NULL;
}

static struct step_verdict add_device(const struct step_context *x)
{
	const Pb__Device *dev = x->issued ? mdm_device(x->st, x->step->result) : added_before(x);
	Pb__CmdDeviceAdd c = PB__CMD_DEVICE_ADD__INIT;

	if (dev && dev->state == PB__DEVICE_STATE__DEVICE_ADDING)
		return VERDICT(WAIT, "SDS \"%s\" is %s", x->sds->name,
			       x->sds->up ? "formatting the disk" : "down");
	if (dev && dev->state == PB__DEVICE_STATE__DEVICE_FAILED)
		return VERDICT(REFUSE,
			       "device \"%s\" failed: %.300s; `ashlar device remove --device %s` "
			       "clears the entry",
			       dev->name, dev->failure, dev->name);
	if (dev || x->issued)
		return dev ? FINISHED : gone("device");
	c.sds = x->sds->id;
	c.pool = x->step->pool;
	c.path = x->step->path;
	c.media = x->step->media;
	c.force = x->step->force;
	c.provisional = true;
	return step_command(PB__COMMAND__C_DEVICE_ADD, &c);
}

static struct step_verdict rename_device(const struct step_context *x)
{
	Pb__CmdRename c = PB__CMD_RENAME__INIT;

	c.kind = PB__KIND__KIND_DEVICE;
	c.id = x->step->object ?: ash_operation_new_device(x->op);
	c.name = x->step->name;
	if (x->issued)
		return FINISHED;
	if (x->step->object && !mdm_device(x->st, c.id))
		return VERDICT(SKIP, "it is already removed");
	return step_command(PB__COMMAND__C_RENAME, &c);
}

struct step_verdict step_await_rebuild(const struct step_context *x)
{
	uint64_t chunks = 0;
	uint32_t pgs = 0;

	MDM_EACH(x->st, PB__KIND__KIND_POOL, Pb__Pool, pool) {
		const struct mdm_rows *rows = mdm_rows(x->st, pool->id);
		bool concerned = !x->sds;

		MDM_EACH(x->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
			concerned = concerned ||
				    (dev->sds == x->sds->id && mdm_table_spans(pool, dev->pool));
		if (!concerned || !pool->had_volume)
			continue;
		for (uint32_t pg = 0; pg < rows->pg_count; pg++)
			pgs += !mdm_row_is_protected(pool, &rows->row[pg]);
		if (!mdm_sealing_in_use(pool) || !seal_refresh(x->svc))
			continue;
		if (!seal_is_current(seal_table(x->svc, pool->id)))
			return VERDICT(WAIT, "not all SDSs have reported their shards yet");
		chunks += seal_table(x->svc, pool->id)->sum.to_repair;
	}
	if (pgs)
		return VERDICT(WAIT, "%u PG%s degraded; see `ashlar status`", ASH_PLURAL(pgs));
	return chunks ? VERDICT(WAIT, "sealed chunks lack shards; see `ashlar status`") : FINISHED;
}

/* ---------------------------------------------------------------- the old SDS or device */

static struct step_verdict end_maintenance(const struct step_context *x)
{
	const Pb__Sds *sds = mdm_sds(x->st, x->step->object);
	Pb__CmdMaintain c = PB__CMD_MAINTAIN__INIT;

	if (!sds || !sds->maintenance)
		return FINISHED;
	/* A dead SDS that is being replaced need not be awaited for the grace period. */
	c.over = !sds->up && ash_operation_retires_server(x->op);
	if (x->issued || (sds->maintenance_ends && !c.over))
		return VERDICT(WAIT, "SDS \"%s\" is leaving maintenance; see `ashlar rebuild list`",
			       sds->name);
	c.kind = PB__KIND__KIND_SDS;
	c.id = sds->id;
	return step_command(PB__COMMAND__C_MAINTAIN, &c);
}

static struct step_verdict begin_removal(const struct step_context *x)
{
	const Pb__Device *dev = mdm_device(x->st, x->step->object);
	const Pb__Sds *sds = mdm_sds(x->st, x->step->object);
	Pb__CmdRemove c = PB__CMD_REMOVE__INIT;

	if (x->issued || (!dev && (!sds || sds->leaving)))
		return FINISHED;
	c.kind = dev ? PB__KIND__KIND_DEVICE : PB__KIND__KIND_SDS;
	c.id = x->step->object;
	c.force = x->step->force;
	return step_command(PB__COMMAND__C_REMOVE, &c);
}

static struct step_verdict await_removal(const struct step_context *x)
{
	const Pb__Device *old = mdm_device(x->st, x->step->object);
	const Pb__Sds *sds = mdm_sds(x->st, x->step->object);
	uint32_t replicas = 0;

	if (!old && !sds)
		return FINISHED;
	if (!(old ? old->leaving : sds->leaving))
		return VERDICT(CANCEL, "the removal of %s \"%s\" was cancelled",
			       old ? "device" : "SDS", old ? old->name : sds->name);
	MDM_EACH(x->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		if (dev != old && dev->sds != x->step->object)
			continue;
		if (leave_held_up(x->svc, dev))
			return VERDICT(WAIT,
				       "thick volumes need the capacity of device \"%s\"; see "
				       "`ashlar status`",
				       dev->name);
		replicas += groups_naming(x->svc, dev->id);
	}
	if (!replicas)
		return VERDICT(WAIT, "it is still needed; see `ashlar rebuild list`");
	return VERDICT(WAIT, "%u replica%s left; see `ashlar rebuild list`", ASH_PLURAL(replicas));
}

/* ---------------------------------------------------------------- other daemons */

static struct step_verdict start_mdm(const struct step_context *x)
{
	const Pb__AgentDaemon *d =
		x->agent ? ash_agent_daemon(x->agent, ASH_AGENT_ROLE(MDM)) : NULL;

	if (!x->agent)
		return gone("agent");
	if (d && d->key.len)
		return FINISHED;
	if (!agent_is_connected(x->svc, x->agent) || !agent_inventory(x->svc, x->agent))
		return VERDICT(WAIT, "its agent is not connected");
	if (d)
		return VERDICT(WAIT, "%s", agent_link(x->svc, x->agent)->problem);
	if (!agent_can_take(x->svc, x->agent, ASH_AGENT_ROLE(MDM)))
		return VERDICT(REFUSE, "it already runs an MDM, or another MDM has its name");
	return (struct step_verdict){.action = STEP_ASSIGN, .agent = x->agent};
}

static struct step_verdict forget_agent(const struct step_context *x)
{
	Pb__CmdAgent c = PB__CMD_AGENT__INIT;

	if (x->issued || !mdm_agent_named(x->st, x->step->agent))
		return FINISHED;
	c.op = MDM_AGENT_CHANGE(REMOVE);
	c.name = x->step->agent;
	return step_command(PB__COMMAND__C_AGENT, &c);
}

/* A step without a new member removes a second one, `old_node`, so that the count stays odd. */
static struct step_verdict replace_mdm(const struct step_context *x)
{
	const Pb__MdmMember *old = mdm_find(x->st, PB__KIND__KIND_MDM, x->step->object);
	const Pb__MdmMember *partner = mdm_find(x->st, PB__KIND__KIND_MDM, x->step->old_node);
	Pb__MdmMember *add = x->step->mdm;
	const Pb__MdmMember *new =
		add ? mdm_find_name(x->st, PB__KIND__KIND_MDM, add->name, 0, NULL) : NULL;
	Pb__MdmChange c = PB__MDM_CHANGE__INIT;

	if (ctl_members_left(x->svc)) {
		const char *why = new ? ctl_members_why(x->svc, new->id) : "";

		return VERDICT(WAIT, "the MDM membership is changing%s%s", *why ? ": " : "", why);
	}
	if (!old)
		return FINISHED;
	c.op = (char *)"switch";
	c.add = &add;
	c.n_add = add != NULL;
	c.remove = (char *[]){old->name, partner ? partner->name : NULL};
	c.n_remove = 1 + (partner != NULL);
	return step_request(PB__REQUEST__R_MDM_CHANGE, &c);
}

static struct step_verdict change_target_node(const struct step_context *x)
{
	const Pb__TargetNode *node = mdm_target_node(x->st, x->step->object);
	bool drain = x->step->kind == ASH_STEP(DRAIN_TARGET_NODE), owns = false;
	Pb__CmdTargetNode c = PB__CMD_TARGET_NODE__INIT;

	MDM_EACH_TARGET(x->st, target)
		owns |= target->owner == x->step->object || target->next_owner == x->step->object;
	if (!node || (drain ? node->drained && !owns : x->issued))
		return FINISHED;
	if (drain && (x->issued || node->drained))
		return VERDICT(WAIT, "it still owns targets; see `ashlar target list-nodes`");
	c.op = drain ? PB__TARGET_NODE_OP__NODE_DRAIN : PB__TARGET_NODE_OP__NODE_REMOVE;
	c.sdc = node->sdc;
	return step_command(PB__COMMAND__C_TARGET_NODE, &c);
}

/* Clients and replication daemons may be at work for others. */
static bool leaves_with_server(const struct step_context *x, const Pb__Credential *holder)
{
	return x->op->kind == ASH_PROCEDURE(SERVER_REMOVAL) &&
	       (holder->kind == ASH_ID_GATEWAY || x->step->object);
}

static struct step_verdict revoke(const struct step_context *x)
{
	const Pb__Credential *holder = x->step->key.len == ASH_KEY_BYTES
					       ? mdm_credential_by_key(x->st, x->step->key.data)
					       : NULL;
	Pb__SecurityChange c = PB__SECURITY_CHANGE__INIT;
	Pb__Credential which = PB__CREDENTIAL__INIT;

	if (!holder || holder->revoked)
		return FINISHED;
	/* A holder that ran when the operation began may merely be looking for a new leader. */
	if ((x->step->force || presence_is_connected(x->svc, holder)) &&
	    !leaves_with_server(x, holder))
		return VERDICT(
			MANUAL,
			"it is still running; after stopping it, run `ashlar security revoke "
			"--kind %s --name %s`",
			ash_identity_kind_name(holder->kind), mdm_credential_name(x->st, holder));
	if (!leaves_with_server(x, holder) && presence_may_be_searching(x->svc, holder))
		return VERDICT(WAIT, "it may be looking for the new MDM leader");
	which.key = holder->key;
	which.kind = holder->kind;
	which.name = holder->name;
	c.op = PB__SECURITY_OP__SECURITY_REVOKE;
	c.credential = &which;
	return step_request(PB__REQUEST__R_SECURITY, &c);
}

struct step_verdict operation_judge(struct mdm_service *svc, const Pb__Operation *op,
				    const Pb__OperationStep *step, bool obeyed)
{
	static const struct {
		struct step_verdict (*judge)(const struct step_context *x);
		bool needs_sds;
	} kinds[] = {
		[ASH_STEP(ADD_SDS)] = {add_sds, false},
		[ASH_STEP(SET_FAULT_SET)] = {set_fault_set, true},
		[ASH_STEP(MOVE_DEVICE)] = {move_device, true},
		[ASH_STEP(ADD_DEVICE)] = {add_device, true},
		[ASH_STEP(RENAME_DEVICE)] = {rename_device, false},
		[ASH_STEP(REMOVE_DEVICE)] = {begin_removal, false},
		[ASH_STEP(REMOVE_SDS)] = {begin_removal, false},
		[ASH_STEP(AWAIT_REMOVAL)] = {await_removal, false},
		[ASH_STEP(END_MAINTENANCE)] = {end_maintenance, false},
		[ASH_STEP(REPLACE_MDM)] = {replace_mdm, false},
		[ASH_STEP(REMOVE_TARGET_NODE)] = {change_target_node, false},
		[ASH_STEP(REVOKE)] = {revoke, false},
		[ASH_STEP(AWAIT_REBUILD)] = {step_await_rebuild, true},
		[ASH_STEP(DRAIN_TARGET_NODE)] = {change_target_node, false},
		[ASH_STEP(FORGET_AGENT)] = {forget_agent, false},
		[ASH_STEP(START_MDM)] = {start_mdm, false},
		[ASH_STEP(INSTALL)] = {rolling_install, false},
		[ASH_STEP(HOLD)] = {rolling_hold, false},
		[ASH_STEP(ENTER_MAINTENANCE)] = {rolling_enter_maintenance, false},
		[ASH_STEP(RESTART)] = {rolling_restart, false},
		[ASH_STEP(AWAIT_HEALTH)] = {rolling_await_health, false},
		[ASH_STEP(RELEASE)] = {rolling_release, false},
		[ASH_STEP(ADD_CACHE)] = {inherit_cache, true},
		[ASH_STEP(SET_RAM_CACHE)] = {inherit_ram_cache, true},
		[ASH_STEP(ADD_SDS_ADDRESS)] = {inherit_sds_address, true},
		[ASH_STEP(SET_SDS_ADDRESS)] = {inherit_primary_role, true},
		[ASH_STEP(ADD_MDM_ADDRESS)] = {inherit_mdm_address, false},
		[ASH_STEP(ADD_TARGET_NODE)] = {inherit_target_node, false},
		[ASH_STEP(SWAP_GROUP_NODE)] = {inherit_group_node, false},
		[ASH_STEP(ADVISE)] = {inherit_advise, false},
		[ASH_STEP(BEGIN_HOLD)] = {maintenance_begin_hold, false},
		[ASH_STEP(END_HOLD)] = {maintenance_end_hold, false},
		[ASH_STEP(HAND_OVER)] = {maintenance_hand_over, false},
		[ASH_STEP(CONFIRM_STOP)] = {maintenance_confirm_stop, false},
		[ASH_STEP(AWAIT_DAEMONS)] = {maintenance_await_daemons, false},
		[ASH_STEP(RESUME_TARGET_NODE)] = {maintenance_resume_target_node, false},
	};
	struct step_context x = {.svc = svc,
				 .st = svc->st,
				 .op = op,
				 .step = step,
				 .sds = mdm_sds(svc->st, step->sds),
				 .issued = step->state == ASH_STEP_STATE(ISSUED),
				 .obeyed = obeyed};
	const Pb__Agent *agent = mdm_agent_named(svc->st, step->agent);

	x.agent = mdm_agent_is_active(svc->st, agent) ? agent : NULL;
	if (!x.sds && mdm_is_uuid(&step->uuid))
		x.sds = mdm_find_sds_uuid(svc->st, &step->uuid);
	if ((size_t)step->kind >= sizeof(kinds) / sizeof(kinds[0]))
		return VERDICT(WAIT, "a newer MDM has planned this step, and must lead to take it");
	if (ash_operation_is_rolling(op) && !x.agent && step->kind != ASH_STEP(RELEASE) &&
	    !(step->kind == ASH_STEP(END_MAINTENANCE) && mdm_operation_maintains(op, step)))
		return rolling_without_agent(&x);
	if (kinds[step->kind].needs_sds && !x.sds)
		return gone("SDS");
	return kinds[step->kind].judge(&x);
}
