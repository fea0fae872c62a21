// SPDX-License-Identifier: MIT
/* Plans the replacement of a device or a server, and refuses one that cannot end well. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "common/base/clean.h"
#include "common/base/plural.h"
#include "common/map/agents/replacement.h"
#include "mdm/core/apply/agents/servers.h"
#include "mdm/core/apply/replication/replication.h"
#include "mdm/core/control/agents/operation_int.h"
#include "mdm/core/state/security/security.h"

#define DISKS_MAX 256

Pb__Operation *plan_begin(Pb__CmdOperation *c, Pb__ProcedureKind kind)
{
	c->plan = ash_pb_clone(&(Pb__Operation)PB__OPERATION__INIT);
	c->plan->kind = kind;
	return c->plan;
}

void plan_claim(Pb__Operation *op, uint64_t id)
{
	op->claims = ash_xrealloc(op->claims, (op->n_claims + 1) * sizeof(*op->claims));
	op->claims[op->n_claims++] = id;
}

Pb__OperationStep *plan_step(Pb__Operation *op, Pb__StepKind kind, uint64_t object, const char *fmt,
			     ...)
{
	Pb__OperationStep step = PB__OPERATION_STEP__INIT;
	char text[400];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(text, sizeof(text), fmt, ap);
	va_end(ap);
	step.kind = kind;
	step.object = object;
	step.text = text;
	return MDM_LIST_ADD(op, steps, &step);
}

static Pb__OperationStep *add_disk(const struct mdm_state *st, const Pb__CmdOperation *c,
				   const Pb__Device *old, const char *path)
{
	Pb__OperationStep *step =
		plan_step(c->plan, ASH_STEP(ADD_DEVICE), old->id, "add %.255s to pool \"%s\"", path,
			  mdm_name(st, PB__KIND__KIND_POOL, old->pool));

	step->pool = old->pool;
	step->media = old->media;
	step->force = c->force;
	mdm_set_string(&step->path, path);
	return step;
}

/* ---------------------------------------------------------------- a device */

static void rename_device(Pb__Operation *op, uint64_t id, const char *name)
{
	Pb__OperationStep *step =
		plan_step(op, ASH_STEP(RENAME_DEVICE), id, "rename the %s device to \"%s\"",
			  id ? "old" : "new", name);

	mdm_set_string(&step->name, name);
}

struct ash_error operation_plan_device(struct mdm_service *svc, Pb__CmdOperation *c)
{
	const Pb__Device *old = mdm_device(svc->st, c->device);
	Pb__Operation *op = plan_begin(c, ASH_PROCEDURE(DEVICE_REPLACEMENT));
	bool same_path = old && !strcmp(old->path, c->path);
	char name[32];

	if (!old)
		return mdm_no_such(PB__KIND__KIND_DEVICE, c->device);
	op->subject = old->id;
	mdm_set_string(&op->subject_name, old->name);
	mdm_set_string(&op->replacement, c->path);
	plan_claim(op, old->id);
	if (!same_path)
		add_disk(svc->st, c, old, c->path)->sds = old->sds;
	plan_step(op, ASH_STEP(REMOVE_DEVICE), old->id, "remove device \"%s\"", old->name)->force =
		same_path;
	if (same_path)
		add_disk(svc->st, c, old, c->path)->sds = old->sds;
	if (ash_replacement_keeps_name(old, mdm_name(svc->st, PB__KIND__KIND_SDS, old->sds))) {
		snprintf(name, sizeof(name), "replaced-%" PRIu64, old->id);
		if (!same_path)
			rename_device(op, old->id, name);
		rename_device(op, 0, old->name);
	}
	if (!same_path)
		plan_step(op, ASH_STEP(AWAIT_REMOVAL), old->id, "drain the old device");
	return ash_replacement_check(old, c->path);
}

/* ---------------------------------------------------------------- a server's SDS */

static bool runs_sds(const Pb__Server *server, uint64_t sds)
{
	SERVER_EACH(server, SDS, d)
		if (d->id == sds)
			return true;
	return false;
}

static struct ash_error find_sdss(struct exchange *x)
{
	unsigned heirs = 0;

	SERVER_EACH(x->old, SDS, d) {
		const Pb__Sds *sds = mdm_sds(x->st, d->id);

		x->model = x->model ?: sds;
		if (sds &&
		    (sds->domain != x->model->domain || sds->fault_set != x->model->fault_set))
			return ash_error_make(
				ASH_E_STATE,
				"the SDSs of server \"%s\" differ in protection domain or "
				"fault set; replace each with `ashlar sds add` and `ashlar "
				"sds remove`",
				x->old->name);
	}
	if (!x->model)
		return ash_error_ok();
	SERVER_EACH(x->new, SDS, d)
		if (!heirs++)
			x->heir = d;
	if (heirs != 1 || !x->heir->up)
		return ash_error_for("new_server", ASH_E_STATE,
				     "server \"%s\" must run one SDS to take over from SDS \"%s\"; "
				     "see `ashlar server show %s`",
				     x->new->name, x->model->name, x->new->name);
	x->added = mdm_sds(x->st, x->heir->id);
	if (!x->added && !strcmp(x->heir->new_address, x->model->control_address))
		return ash_error_for(
			"new_server", ASH_E_EXISTS,
			"server \"%s\" has the address of SDS \"%s\"; to let it become "
			"that SDS, run `ashlar sds reinstall %s`. Then replace the "
			"devices whose disks are gone, and repeat this for an MDM",
			x->new->name, x->model->name, x->model->name);
	if (x->added && x->added->domain != x->model->domain)
		return ash_error_invalid("new_server",
					 "SDS \"%s\" is not in the protection domain of SDS \"%s\"",
					 x->added->name, x->model->name);
	return ash_error_ok();
}

void plan_on_heir(const struct exchange *x, Pb__OperationStep *step)
{
	step->server = x->new->id;
	step->sds = x->heir->id;
	mdm_set_bytes(&step->uuid, x->heir->new_uuid.data, x->heir->new_uuid.len);
}

const char *plan_heir_name(const struct exchange *x)
{
	return *x->heir->name ? x->heir->name : x->new->name;
}

static void plan_heir(const struct exchange *x)
{
	const char *set = mdm_name(x->st, PB__KIND__KIND_FAULT_SET, x->model->fault_set);
	const char *name = plan_heir_name(x);
	Pb__OperationStep *step;

	if (x->added && (!x->model->fault_set || x->added->fault_set == x->model->fault_set))
		return;
	if (x->added)
		step = plan_step(x->c->plan, ASH_STEP(SET_FAULT_SET), 0,
				 "move SDS \"%s\" to fault set \"%s\"", name, set);
	else if (x->model->fault_set)
		step = plan_step(x->c->plan, ASH_STEP(ADD_SDS), 0,
				 "add SDS \"%s\" to fault set \"%s\"", name, set);
	else
		step = plan_step(x->c->plan, ASH_STEP(ADD_SDS), 0, "add SDS \"%s\"", name);
	plan_on_heir(x, step);
	step->domain = x->model->domain;
	step->fault_set = x->model->fault_set;
	mdm_set_string(&step->name, name);
	mdm_set_string(&step->address, x->heir->new_address);
}

/* ---------------------------------------------------------------- its disks */

static struct ash_error find_device(const struct exchange *x, Pb__DiskChoice *choice, bool moved)
{
	const char *field = moved ? "moved_disks" : "new_disks";
	const Pb__Device *dev =
		choice->device ? mdm_device(x->st, choice->device)
			       : mdm_find_name(x->st, PB__KIND__KIND_DEVICE, choice->name, 0, NULL);

	/* An earlier attempt may have moved it. */
	if (!dev || !(runs_sds(x->old, dev->sds) || (moved && runs_sds(x->new, dev->sds))))
		return ash_error_for(
			field, ASH_E_NOT_FOUND,
			"server \"%s\" has no device \"%.63s\"; see `ashlar device list`",
			x->old->name, dev ? dev->name : choice->name);
	if ((*choice->path || !moved) && (*choice->path != '/' || strlen(choice->path) > 255))
		return ash_error_invalid(field,
					 "the path for device \"%s\" must be absolute, and "
					 "have at most 255 characters",
					 dev->name);
	if (moved && runs_sds(x->old, dev->sds) &&
	    (dev->state == PB__DEVICE_STATE__DEVICE_UP || *dev->out))
		return ash_error_for(field, ASH_E_STATE, "device \"%s\" cannot move: %s", dev->name,
				     *dev->out
					     ? "it was evicted"
					     : "it is open on the old server; stop that SDS first");
	choice->device = dev->id;
	return ash_error_ok();
}

bool plan_moves_disk(const Pb__CmdOperation *c, uint64_t device)
{
	for (size_t i = 0; i < c->n_moved_disks; i++)
		if (c->moved_disks[i]->device == device)
			return true;
	return false;
}

static struct ash_error find_devices(const struct exchange *x)
{
	Pb__CmdOperation *c = x->c;
	struct ash_error err = ash_error_ok();

	if (!x->model && c->n_new_disks + c->n_moved_disks)
		return ash_error_invalid("new_disks|moved_disks", "server \"%s\" has no SDS",
					 x->old->name);
	if (c->n_moved_disks + c->n_new_disks > DISKS_MAX)
		return ash_error_invalid("new_disks", "at most %d disks can be given", DISKS_MAX);
	for (size_t i = 0; i < c->n_moved_disks && !ash_failed(&err); i++)
		err = find_device(x, c->moved_disks[i], true);
	for (size_t i = 0; i < c->n_new_disks && !ash_failed(&err); i++)
		err = find_device(x, c->new_disks[i], false);
	return err;
}

static void plan_disks(const struct exchange *x)
{
	Pb__CmdOperation *c = x->c;

	for (size_t i = 0; i < c->n_moved_disks + c->n_new_disks; i++) {
		bool moved = i < c->n_moved_disks;
		Pb__DiskChoice *choice =
			moved ? c->moved_disks[i] : c->new_disks[i - c->n_moved_disks];
		const Pb__Device *dev = mdm_device(x->st, choice->device);
		Pb__OperationStep *step;

		step = moved ? plan_step(c->plan, ASH_STEP(MOVE_DEVICE), dev->id,
					 "move device \"%s\" to server \"%s\"", dev->name,
					 x->new->name)
			     : add_disk(x->st, c, dev, choice->path);
		mdm_set_string(&step->path, choice->path);
		plan_on_heir(x, step);
	}
}

static bool heir_serves_pool(const struct exchange *x, uint64_t pool)
{
	for (size_t i = 0; i < x->c->plan->n_steps; i++) {
		const Pb__OperationStep *step = x->c->plan->steps[i];

		if (step->pool == pool || (step->kind == ASH_STEP(MOVE_DEVICE) &&
					   mdm_device(x->st, step->object)->pool == pool))
			return true;
	}
	MDM_EACH(x->st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->sds == x->heir->id && dev->pool == pool && !dev->leaving &&
		    dev->state != PB__DEVICE_STATE__DEVICE_FAILED)
			return true;
	return false;
}

static struct ash_error check_old_device(const struct exchange *x, const Pb__Device *dev)
{
	uint32_t needed = mdm_device_usable(x->st, dev) ? 0 : mdm_device_needed(x->st, dev);
	struct ash_error awaited = mdm_check_not_awaited(x->st, dev);

	if (ash_failed(&awaited) && !plan_moves_disk(x->c, dev->id))
		return awaited;
	if (needed && !plan_moves_disk(x->c, dev->id))
		return ash_error_make(
			ASH_E_IN_USE,
			"device \"%s\" holds the only current replica of %u PG%s; bring "
			"it back, or put the disk into server \"%s\" and add "
			"--moved-disk %s",
			dev->name, ASH_PLURAL(needed), x->new->name, dev->name);
	if (dev->incarnation && !heir_serves_pool(x, dev->pool))
		return ash_error_for(
			"new_disks", ASH_E_STATE,
			"server \"%s\" would have no device in pool \"%s\"; add "
			"--new-disk %s=PATH for an empty disk, or --moved-disk %s if that "
			"disk was moved",
			x->new->name, mdm_name(x->st, PB__KIND__KIND_POOL, dev->pool), dev->name,
			dev->name);
	return ash_error_ok();
}

static struct ash_error plan_storage(const struct exchange *x)
{
	struct ash_error err;

	plan_heir(x);
	inherit_plan_before_disks(x);
	plan_disks(x);
	err = inherit_plan_moves(x);
	MDM_EACH(x->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		if (ash_failed(&err) || !runs_sds(x->old, dev->sds))
			continue;
		plan_claim(x->c->plan, dev->id);
		err = check_old_device(x, dev);
	}
	if (x->added)
		plan_claim(x->c->plan, x->added->id);
	return err;
}

/* ---------------------------------------------------------------- its MDM */

static void move_address(char **address, const char *host)
{
	const char *port = strrchr(*address, ':');
	char moved[200];

	snprintf(moved, sizeof(moved), strchr(host, ':') ? "[%s]%s" : "%s%s", host, port ?: "");
	mdm_set_string(address, moved);
}

const Pb__Agent *plan_agent_of(const struct exchange *x, const Pb__Server *server)
{
	MDM_EACH_AGENT(x->st, agent)
		if (agent->accepted && agent_runs_on(x->st, agent, server))
			return agent;
	return NULL;
}

/* An earlier attempt may have assigned it. */
bool plan_can_start_mdm(const struct exchange *x, const Pb__Agent *agent)
{
	const Pb__AgentDaemon *d = ash_agent_daemon(agent, ASH_AGENT_ROLE(MDM));
	bool tie_breaker = x->old_mdm->role == PB__MDM_ROLE__MDM_TIE_BREAKER;

	return agent->mdm_eligible && (d ? d->pending && d->tie_breaker == tie_breaker
					 : agent_can_take(x->svc, agent, ASH_AGENT_ROLE(MDM)));
}

/* The new server's agent, if that is to start the MDM. */
static const Pb__Agent *plan_mdm_start(const struct exchange *x, const Pb__MdmMember *old)
{
	const Pb__Agent *agent = x->c->mdm ? NULL : plan_agent_of(x, x->new);
	bool tie_breaker = old->role == PB__MDM_ROLE__MDM_TIE_BREAKER;
	Pb__OperationStep *step;

	if (!agent || !plan_can_start_mdm(x, agent))
		return NULL;
	step = plan_step(x->c->plan, ASH_STEP(START_MDM), 0, "start an MDM on server \"%s\"",
			 x->new->name);
	step->server = x->new->id;
	step->tie_breaker = tie_breaker;
	mdm_set_string(&step->agent, agent->name);
	return agent;
}

static void place_mdm(Pb__OperationStep *step, const Pb__Agent *agent)
{
	char address[MDM_AGENT_ADDRESS_TEXT];

	mdm_set_string(&step->agent, agent->name);
	mdm_set_string(&step->mdm->name, agent->name);
	mdm_set_string(&step->mdm->client_address,
		       mdm_agent_address(agent, MDM_AGENT_CLIENT_PORT, address));
	mdm_set_string(&step->mdm->raft_address,
		       mdm_agent_address(agent, MDM_AGENT_RAFT_PORT, address));
}

struct ash_error plan_find_mdm(struct exchange *x)
{
	SERVER_EACH(x->old, MDM, d) {
		if (x->old_mdm)
			return ash_error_make(ASH_E_STATE,
					      "server \"%s\" runs several MDMs; first replace them "
					      "with `ashlar mdm replace`",
					      x->old->name);
		x->old_mdm = mdm_find(x->st, PB__KIND__KIND_MDM, d->id);
	}
	return ash_error_ok();
}

const Pb__MdmMember *plan_partner_of(const struct exchange *x)
{
	const Pb__MdmMember *partner = NULL;

	MDM_EACH(x->st, PB__KIND__KIND_MDM, Pb__MdmMember, m)
		if (m->role != x->old_mdm->role && m->id != x->svc->own_id &&
		    (!partner || census_mdm_is_up(x->svc, partner)))
			partner = m;
	return partner;
}

static const Pb__MdmMember *find_partner(const struct exchange *x)
{
	size_t agents = 0;

	MDM_EACH_AGENT(x->st, agent)
		agents += !agent->client && mdm_agent_is_active(x->st, agent);
	if (x->st->table[PB__KIND__KIND_MDM].count != 5 || agents > 5 ||
	    !plan_agent_of(x, x->new) || x->c->mdm)
		return NULL;
	return plan_partner_of(x);
}

void plan_mdm_pair_removal(const struct exchange *x, const Pb__MdmMember *partner)
{
	Pb__OperationStep *step = plan_step(x->c->plan, ASH_STEP(REPLACE_MDM), x->old_mdm->id,
					    "remove MDMs \"%s\" and \"%s\", which leaves three",
					    x->old_mdm->name, partner->name);

	step->old_node = partner->id;
	step = plan_step(x->c->plan, ASH_STEP(ADVISE), 0,
			 "leave to the administrator: the removed MDM \"%s\"", partner->name);
	mdm_set_string(&step->advice, "stop and disable ashlar-mdm on its server");
}

/* Accepting a fifth server grows the quorum onto it, and four servers cannot keep five MDMs. */
static struct ash_error plan_shrinking(const struct exchange *x, const Pb__Daemon *present)
{
	const Pb__MdmMember *partner = find_partner(x);

	if (!partner)
		return ash_error_for(
			"new_server", ASH_E_STATE,
			"server \"%s\" already runs MDM \"%s\"; first move MDM \"%s\" to "
			"another server with `ashlar mdm replace`",
			x->new->name, present->name, x->old_mdm->name);
	plan_mdm_pair_removal(x, partner);
	return ash_error_ok();
}

/* Why the new server's agent cannot start the MDM, if it is meant to. */
static struct ash_error check_mdm_start(const struct exchange *x)
{
	const Pb__Agent *agent = x->c->mdm ? NULL : plan_agent_of(x, x->new);
	struct ash_error err;

	if (!agent || !agent->mdm_eligible)
		return ash_error_ok();
	err = agent_check_address(x->st, agent);
	if (ash_failed(&err))
		ash_error_wrap(&err, "server \"%s\": ", agent->name);
	else if (!strcmp(agent->name, x->old_mdm->name))
		err = ash_error_make(ASH_E_EXISTS,
				     "the new MDM needs the name of the old one; first run `ashlar "
				     "mdm rename %s %.50s-old`",
				     agent->name, agent->name);
	return ash_error_in("new_server", err);
}

struct ash_error plan_mdm(const struct exchange *x)
{
	const Pb__MdmMember *old = x->old_mdm, *given = x->c->mdm;
	const Pb__Agent *agent;
	Pb__OperationStep *step;
	struct ash_error err;

	if (!old)
		return given ? ash_error_invalid("mdm", "server \"%s\" has no MDM", x->old->name)
			     : ash_error_ok();
	SERVER_EACH(x->new, MDM, d)
		return plan_shrinking(x, d);
	err = check_mdm_start(x);
	if (ash_failed(&err))
		return err;
	agent = plan_mdm_start(x, old);
	step = plan_step(x->c->plan, ASH_STEP(REPLACE_MDM), old->id, "replace MDM \"%s\"",
			 old->name);
	step->server = x->new->id;
	step->mdm = ash_pb_clone(&(Pb__MdmMember)PB__MDM_MEMBER__INIT);
	step->mdm->role = old->role;
	mdm_set_string(&step->name, mdm_site_of_member(x->st, old->id));
	mdm_set_string(&step->mdm->name, given ? given->name : "");
	mdm_set_string(&step->mdm->client_address, (given ?: old)->client_address);
	mdm_set_string(&step->mdm->raft_address, (given ?: old)->raft_address);
	if (agent) {
		place_mdm(step, agent);
	} else if (!given) {
		move_address(&step->mdm->client_address, x->new->daemons[0]->address);
		move_address(&step->mdm->raft_address, x->new->daemons[0]->address);
	}
	return ash_error_ok();
}

/* ---------------------------------------------------------------- the old server's end */

void plan_revocation(const struct exchange *x, const Pb__Daemon *d)
{
	static const char *const nouns[] = {[MDM_DAEMON(TARGET)] = "target node",
					    [MDM_DAEMON(GATEWAY)] = "gateway",
					    [MDM_DAEMON(SDR)] = "replication daemon",
					    [MDM_DAEMON(CLIENT)] = "client"};
	Pb__OperationStep *step;

	if (!d->key.len || d->kind < MDM_DAEMON(TARGET) || d->kind > MDM_DAEMON(CLIENT))
		return;
	step = OLD_STEP(x, REVOKE, d->kind == MDM_DAEMON(TARGET) ? d->id : 0,
			"revoke the credentials of %s \"%s\"", nouns[d->kind], d->name);
	/* A target node counts as up for a while after its death, and is removed before this step.
	 */
	step->force = d->up && d->kind != MDM_DAEMON(TARGET);
	mdm_set_bytes(&step->key, d->key.data, d->key.len);
}

static bool is_alive(const Pb__Server *server)
{
	for (size_t i = 0; i < server->n_daemons; i++)
		if (server->daemons[i]->up)
			return true;
	return false;
}

static bool lists_key(const Pb__Server *server, const ProtobufCBinaryData *key)
{
	for (size_t i = 0; i < server->n_daemons; i++)
		if (mdm_bytes_equal(&server->daemons[i]->key, key))
			return true;
	return false;
}

/* The census lacks daemons that never registered, such as the SDC of exports that never ran. */
void plan_role_revocations(const struct exchange *x)
{
	const Pb__Agent *agent = plan_agent_of(x, x->old);

	for (size_t i = 0; agent && i < agent->n_daemons; i++) {
		const Pb__Credential *c = mdm_valid_credential(x->st, &agent->daemons[i]->key);
		Pb__Daemon d = PB__DAEMON__INIT;

		if (!c || !ash_agent_role_is_optional(agent->daemons[i]->role) ||
		    lists_key(x->old, &c->key))
			continue;
		d.kind = c->kind == ASH_ID_SDC	 ? MDM_DAEMON(CLIENT)
			 : c->kind == ASH_ID_SDR ? MDM_DAEMON(SDR)
						 : MDM_DAEMON(GATEWAY);
		d.name = (char *)mdm_credential_name(x->st, c);
		d.key = c->key;
		d.up = is_alive(x->old);
		plan_revocation(x, &d);
	}
}

/* That of a dead server goes before its MDM, like the other absent holders of credentials. */
void plan_agent_removal(const struct exchange *x, bool running)
{
	const Pb__Agent *agent = plan_agent_of(x, x->old);

	if (agent && is_alive(x->old) == running)
		mdm_set_string(&OLD_STEP(x, FORGET_AGENT, 0, "revoke the agent of server \"%s\"",
					 agent->name)
					->agent,
			       agent->name);
}

Pb__OperationStep *plan_sds_removal(const struct exchange *x, const Pb__Sds *sds)
{
	plan_claim(x->c->plan, sds->id);
	if (sds->maintenance)
		OLD_STEP(x, END_MAINTENANCE, sds->id, "end the maintenance of SDS \"%s\"",
			 sds->name);
	return OLD_STEP(x, REMOVE_SDS, sds->id, "remove SDS \"%s\"", sds->name);
}

void plan_target_node_removal(const struct exchange *x, const Pb__Daemon *d)
{
	inherit_plan_groups(x, d, false);
	OLD_STEP(x, DRAIN_TARGET_NODE, d->id, "drain target node \"%s\"", d->name);
	inherit_plan_groups(x, d, true);
	OLD_STEP(x, REMOVE_TARGET_NODE, d->id, "remove target node \"%s\"", d->name);
	plan_revocation(x, d);
}

/* The old SDS keeps its credentials until it is removed: it may yet be needed for its data. */
static void plan_retirement(const struct exchange *x)
{
	SERVER_EACH(x->old, SDS, d)
		if (mdm_sds(x->st, d->id))
			plan_sds_removal(x, mdm_sds(x->st, d->id));
	inherit_plan_new_node(x);
	SERVER_EACH(x->old, TARGET, d)
		plan_target_node_removal(x, d);
	inherit_plan_during_drain(x);
	SERVER_EACH(x->old, SDS, d)
		if (daemon_is_member(d))
			OLD_STEP(x, AWAIT_REMOVAL, d->id, "move the replicas off SDS \"%s\"",
				 d->name);
	inherit_plan_after_drain(x);
	if (x->model)
		plan_on_heir(x, plan_step(x->c->plan, ASH_STEP(AWAIT_REBUILD), 0,
					  "restore full redundancy"));
}

static struct ash_error check_pair(const struct exchange *x)
{
	if (x->old == x->new)
		return ash_error_invalid("new_server",
					 "server \"%s\" cannot replace itself; for a reinstalled "
					 "server, see `ashlar sds reinstall --help`",
					 x->old->name);
	if (!census_has_members(x->old))
		return ash_error_make(ASH_E_STATE,
				      "server \"%s\" has no SDS, MDM or target node in the cluster",
				      x->old->name);
	if (x->old->cloned || x->new->cloned)
		return ash_error_make(ASH_E_STATE,
				      "several machines have the /etc/machine-id of server \"%s\"; "
				      "give each its own, and restart their daemons",
				      (x->old->cloned ? x->old : x->new)->name);
	return ash_error_ok();
}

static struct ash_error resolve_request(struct exchange *x)
{
	struct ash_error err = check_pair(x);

	if (!ash_failed(&err))
		err = find_sdss(x);
	if (!ash_failed(&err))
		err = find_devices(x);
	if (!ash_failed(&err))
		err = plan_find_mdm(x);
	return ash_failed(&err) ? err : inherit_check(x);
}

struct ash_error operation_plan_server(struct mdm_service *svc, Pb__CmdOperation *c)
{
	Pb__Operation *op = plan_begin(c, ASH_PROCEDURE(SERVER_REPLACEMENT));
	census_auto struct census census = census_take(svc);
	struct exchange x = {.svc = svc, .st = svc->st, .c = c};
	struct ash_error err = census_find(&census, c->old_server, c->old_name, &x.old);

	if (!ash_failed(&err))
		err = ash_error_in("new_server",
				   census_find(&census, c->new_server, c->new_name, &x.new));
	if (ash_failed(&err))
		return err;
	op->subject = x.old->id;
	mdm_set_string(&op->subject_name, x.old->name);
	mdm_set_string(&op->replacement, x.new->name);
	err = mdm_check_no_overlap(x.st, op);
	if (ash_failed(&err))
		return err;
	err = resolve_request(&x);
	if (!ash_failed(&err) && x.model)
		err = plan_storage(&x);
	/* The MDM's removal starts a CA rotation, which would wait for absent holders. */
	for (size_t i = 0; i < x.old->n_daemons; i++)
		if (x.old->daemons[i]->kind > MDM_DAEMON(TARGET))
			plan_revocation(&x, x.old->daemons[i]);
	plan_role_revocations(&x);
	plan_agent_removal(&x, false);
	if (!ash_failed(&err))
		err = plan_mdm(&x);
	if (!ash_failed(&err))
		plan_retirement(&x);
	plan_agent_removal(&x, true);
	return err;
}
