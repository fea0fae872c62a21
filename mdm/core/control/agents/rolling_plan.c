// SPDX-License-Identifier: MIT
/* Plans a restart or an upgrade of the servers that have agents, one server at a time. */
#include <stdio.h>
#include <stdlib.h>

#include "common/base/clean.h"
#include "common/base/plural.h"
#include "mdm/core/control/absence_check.h"
#include "mdm/core/control/agents/operation_int.h"

#define ROLE ASH_AGENT_ROLE
#define SETTLE_MAX_S 86400
#define RELEASE_MAX_BYTES 47

/* @server is NULL if only its agent runs there. Turns are taken by @rank, then by name. */
struct turn {
	const Pb__Agent *agent;
	const Pb__Inventory *inventory;
	const Pb__Server *server;
	const Pb__Sds *sds;
	const Pb__MdmMember *mdm;
	enum { NO_MDM, TIE_BREAKER, MANAGER, LEADER, CLIENT } rank;
};

/* The agent is last, so that the others' results reach the leader. Exports and the kernel client
 * keep running. */
static const Pb__AgentRole restart_order[] = {ROLE(SDS),	 ROLE(MDM),	ROLE(SDT),
					      ROLE(SDR),	 ROLE(GATEWAY), ROLE(SNMP),
					      ROLE(EXPORT_AUTH), ROLE(AGENT)};

bool agent_runs_on(const struct mdm_state *st, const Pb__Agent *agent, const Pb__Server *server)
{
	const Pb__Sds *sds = mdm_agent_object(st, agent, ROLE(SDS));
	const Pb__MdmMember *mdm = mdm_agent_object(st, agent, ROLE(MDM));
	bool is_new = !sds && !mdm && mdm_agent_awaits(st, ASH_ID_SDS, agent->name);

	for (size_t i = 0; i < server->n_daemons && !agent->client; i++) {
		const Pb__Daemon *d = server->daemons[i];

		if (is_new && !d->up) /* it may have the name or the address of a dead server */
			continue;
		if (sds	  ? d->kind == MDM_DAEMON(SDS) && d->id == sds->id
		    : mdm ? d->kind == MDM_DAEMON(MDM) && d->id == mdm->id
			  : !strcmp(d->address, agent->address) ||
				    !strcmp(server->name, agent->name))
			return true;
	}
	return false;
}

uint32_t rolling_devices_up(const struct mdm_state *st, uint64_t sds)
{
	uint32_t count = 0;

	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		count += dev->sds == sds && dev->state == PB__DEVICE_STATE__DEVICE_UP;
	return count;
}

const Pb__Daemon *rolling_daemon_down(const Pb__Server *server)
{
	for (size_t i = 0; server && i < server->n_daemons; i++)
		if (daemon_is_member(server->daemons[i]) && !server->daemons[i]->up)
			return server->daemons[i];
	return NULL;
}

const char *rolling_daemon_noun(const Pb__Daemon *d)
{
	return d->kind == MDM_DAEMON(SDS)   ? "SDS"
	       : d->kind == MDM_DAEMON(MDM) ? "MDM"
					    : "target node";
}

/* ---------------------------------------------------------------- one server */

static struct turn turn_of(struct mdm_service *svc, const struct census *census,
			   const Pb__Agent *agent)
{
	struct turn t = {.agent = agent, .inventory = agent_inventory(svc, agent)};

	for (size_t i = 0; i < census->count && !t.server; i++)
		if (agent_runs_on(svc->st, agent, census->servers[i]))
			t.server = census->servers[i];
	if (agent->client)
		t.rank = CLIENT;
	if (!t.server)
		return t;
	t.sds = mdm_agent_object(svc->st, agent, ROLE(SDS));
	SERVER_EACH(t.server, SDS, d)
		t.sds = t.sds ?: mdm_sds(svc->st, d->id);
	SERVER_EACH(t.server, MDM, d)
		t.mdm = mdm_find(svc->st, PB__KIND__KIND_MDM, d->id);
	if (t.mdm && t.mdm->id == svc->own_id)
		t.rank = LEADER;
	else if (t.mdm)
		t.rank = t.mdm->role == PB__MDM_ROLE__MDM_MANAGER ? MANAGER : TIE_BREAKER;
	return t;
}

static bool installs(const Pb__CmdOperation *c, const struct turn *t)
{
	return *c->release && strcmp(c->release, t->inventory->version) != 0;
}

static const Pb__AgentService *to_restart(const Pb__CmdOperation *c, const struct turn *t,
					  Pb__AgentRole role)
{
	const Pb__AgentService *s = ash_agent_service(t->inventory, role);
	bool all = c->op == MDM_OPERATION_OP(RESTART) || installs(c, t);

	return s && s->running && (all || s->outdated) ? s : NULL;
}

static bool needs_hold(const Pb__CmdOperation *c, const struct turn *t)
{
	return t->server && (to_restart(c, t, ROLE(SDS)) || to_restart(c, t, ROLE(MDM)) ||
			     to_restart(c, t, ROLE(SDT)));
}

static struct ash_error check_ready(struct mdm_service *svc, const Pb__CmdOperation *c,
				    const struct turn *t)
{
	const Pb__Daemon *down = rolling_daemon_down(t->server);

	if (!agent_is_connected(svc, t->agent) || !t->inventory || *t->inventory->error)
		return ash_error_make(ASH_E_STATE, "its agent is not ready");
	if (down)
		return ash_error_make(ASH_E_STATE, "its %s \"%s\" is down",
				      rolling_daemon_noun(down), down->name);
	for (size_t i = 0; i < t->inventory->n_services; i++)
		if (agent_service_has_stopped(t->inventory->services[i]))
			return ash_error_make(ASH_E_STATE,
					      "its ashlar-%s is enabled, but not running",
					      ash_agent_role_name(t->inventory->services[i]->role));
	if (t->sds && (t->sds->maintenance || t->sds->leaving))
		return ash_error_make(ASH_E_STATE, "its SDS is %s",
				      t->sds->leaving ? "being removed" : "in maintenance");
	if (t->server && t->server->cloned)
		return ash_error_make(ASH_E_STATE, "several machines have its /etc/machine-id");
	if (installs(c, t) && !*t->inventory->package_format)
		return ash_error_make(ASH_E_STATE, "it does not run a signed release");
	return ash_error_ok();
}

/* The data is checked when its turn comes. Quorum and targets would only be refused again. */
static struct ash_error check_turn(struct mdm_service *svc, const Pb__CmdOperation *c,
				   const struct turn *t)
{
	struct ash_error err = check_ready(svc, c, t);
	bool wait = false;
	Pb__Hold *hold;

	if (ash_failed(&err)) {
		ash_error_wrap(&err, "server \"%s\" cannot restart: ", t->agent->name);
		return ash_error_make(err.code,
				      "%.400s; fix that, or name the others with --server",
				      err.message);
	}
	if (!needs_hold(c, t))
		return err;
	hold = server_hold_for(t->server);
	hold->n_sdss = 0;
	server_hold_for_restart(svc->st, hold);
	err = server_check_stop(svc, hold, 0, &wait);
	ash_pb_free(hold);
	return err;
}

static void plan_turn(struct mdm_service *svc, Pb__CmdOperation *c, const struct turn *t)
{
	const Pb__Sds *sds = to_restart(c, t, ROLE(SDS)) ? t->sds : NULL;
	const char *name = t->agent->name, *noun = ash_agent_noun(t->agent);
	Pb__Operation *op = c->plan;
	size_t first = op->n_steps;
	Pb__OperationStep *step;

	if (installs(c, t))
		plan_step(op, ASH_STEP(INSTALL), 0, "install %s on %s \"%s\"", c->release, noun,
			  name);
	if (needs_hold(c, t))
		plan_step(op, ASH_STEP(HOLD), 0, "hold server \"%s\"", name);
	if (sds)
		plan_step(op, ASH_STEP(ENTER_MAINTENANCE), sds->id,
			  "put SDS \"%s\" into maintenance", sds->name);
	for (size_t i = 0; i < sizeof(restart_order) / sizeof(restart_order[0]); i++) {
		const Pb__AgentService *s = to_restart(c, t, restart_order[i]);

		if (!s)
			continue;
		step = plan_step(op, ASH_STEP(RESTART), 0, "restart ashlar-%s on %s \"%s\"",
				 ash_agent_role_name(s->role), noun, name);
		step->role = s->role;
		step->object = s->role == ROLE(MDM) && t->mdm ? t->mdm->id : 0;
		mdm_set_string(&step->instance, s->instance);
	}
	if (op->n_steps == first)
		return;
	if (sds)
		plan_step(op, ASH_STEP(END_MAINTENANCE), sds->id, "resynchronize SDS \"%s\"",
			  sds->name);
	step = plan_step(op, ASH_STEP(AWAIT_HEALTH), 0, "confirm the health of %s \"%s\"", noun,
			 name);
	step->sds = t->sds ? t->sds->id : 0;
	step->devices_up = rolling_devices_up(svc->st, step->sds);
	if (needs_hold(c, t))
		plan_step(op, ASH_STEP(RELEASE), 0, "release server \"%s\"", name);
	for (size_t i = first; i < op->n_steps; i++) {
		op->steps[i]->server = t->server ? t->server->id : 0;
		mdm_set_string(&op->steps[i]->agent, name);
	}
}

/* ---------------------------------------------------------------- all of them */

static struct ash_error check_request(const struct mdm_state *st, const Pb__CmdOperation *c)
{
	if (c->settle_s > SETTLE_MAX_S)
		return ash_error_invalid("settle_s", "a server settles for at most a day");
	if (strlen(c->release) > RELEASE_MAX_BYTES ||
	    c->release[strspn(c->release, "0123456789.-")] ||
	    (*c->release && c->op != MDM_OPERATION_OP(UPGRADE)))
		return ash_error_invalid("release",
					 "only an upgrade has a release, such as 0.5.1-1");
	for (size_t i = 0; i < c->n_servers; i++)
		if (!mdm_agent_is_active(st, mdm_agent_named(st, c->servers[i])))
			return ash_error_for("servers", ASH_E_NOT_FOUND,
					     "no accepted server is called \"%.63s\"; see `ashlar "
					     "server agents`",
					     c->servers[i]);
	return ash_error_ok();
}

static bool skips_client(struct mdm_service *svc, const Pb__CmdOperation *c, const Pb__Agent *agent)
{
	const Pb__Inventory *inventory = agent_inventory(svc, agent);
	bool connected = agent_is_connected(svc, agent);

	if (*c->release) /* a dry run precedes the upload */
		return ash_agent_skips_release(agent, connected, inventory) ||
		       (agent->client && !c->dry_run && !agent_link(svc, agent)->has_package &&
			strcmp(c->release, inventory->version) != 0);
	return agent->client && (c->op == MDM_OPERATION_OP(RESTART) || !connected || !inventory ||
				 *inventory->error);
}

static bool is_chosen(struct mdm_service *svc, const Pb__CmdOperation *c, const Pb__Agent *agent)
{
	for (size_t i = 0; i < c->n_servers; i++)
		if (!strcmp(c->servers[i], agent->name))
			return true;
	return !c->n_servers && mdm_agent_is_active(svc->st, agent) && !skips_client(svc, c, agent);
}

static int by_rank(const void *a, const void *b)
{
	const struct turn *x = a, *y = b;

	return (int)x->rank - (int)y->rank ?: strverscmp(x->agent->name, y->agent->name);
}

static void name_subject(Pb__CmdOperation *c, const struct turn *turns, size_t count)
{
	char text[100] = "all servers";

	if (c->n_servers && count == 1)
		snprintf(text, sizeof(text), "server %s", turns->agent->name);
	else if (c->n_servers)
		snprintf(text, sizeof(text), "%zu servers", count);
	mdm_set_string(&c->plan->subject_name, text);
	mdm_set_string(&c->plan->replacement, c->release);
	c->plan->settle_s = c->settle_s;
}

/* Unlike the other obstacles to a hold, this one does not pass by itself. */
static struct ash_error check_disks(struct mdm_service *svc, const Pb__Operation *plan)
{
	struct ash_error err = ash_error_ok();

	for (size_t i = 0; i < plan->n_steps && !ash_failed(&err); i++) {
		const struct absence a = {.action = ABSENCE_MAINTENANCE,
					  .kind = PB__KIND__KIND_SDS,
					  .id = plan->steps[i]->object};

		if (plan->steps[i]->kind == ASH_STEP(ENTER_MAINTENANCE))
			err = absence_check_disks(svc, &a);
		if (ash_failed(&err))
			ash_error_wrap(&err, "server \"%s\" cannot stop: ", plan->steps[i]->agent);
	}
	return err;
}

/* Clients come last, and those that are up to date need no step, so a repetition continues. */
static bool lacks_room_for_client(const Pb__CmdOperation *c)
{
	size_t most = 2 + sizeof(restart_order) / sizeof(restart_order[0]);

	return c->plan && !c->n_servers && c->op == MDM_OPERATION_OP(UPGRADE) &&
	       c->plan->n_steps + most > MDM_OPERATION_STEPS_MAX;
}

static void describe_skipped(struct mdm_service *svc, const Pb__CmdOperation *c, char *text,
			     size_t room)
{
	size_t count = 0, at = strlen(text);
	const char *example = NULL;

	MDM_EACH_AGENT(svc->st, agent)
		if (mdm_agent_is_active(svc->st, agent) && skips_client(svc, c, agent) && !count++)
			example = agent->name;
	if (count && !c->n_servers && c->op == MDM_OPERATION_OP(UPGRADE))
		snprintf(
			text + at, room - at,
			"%sit leaves out %zu client%s without a ready agent, a signed release or the upload, such as \"%s\"",
			at ? "; " : "", ASH_PLURAL(count), example);
}

struct ash_error operation_plan_rolling(struct mdm_service *svc, Pb__CmdOperation *c)
{
	ash_auto_free struct turn *turns =
		ash_xcalloc(mdm_agents(svc->st)->n_agents + 1, sizeof(*turns));
	census_auto struct census census = census_take(svc);
	struct ash_error err = check_request(svc->st, c);
	size_t count = 0;

	plan_begin(c, c->op == MDM_OPERATION_OP(RESTART) ? ASH_PROCEDURE(RESTART)
							 : ASH_PROCEDURE(UPGRADE));
	MDM_EACH_AGENT(svc->st, agent)
		if (is_chosen(svc, c, agent))
			turns[count++] = turn_of(svc, &census, agent);
	qsort(turns, count, sizeof(*turns), by_rank);
	name_subject(c, turns, count);
	if (!ash_failed(&err))
		err = mdm_check_no_rolling(svc->st);
	if (!ash_failed(&err) && !count)
		return ash_error_make(ASH_E_STATE,
				      "no server has an agent; see `ashlar join --help`");
	for (size_t i = 0; i < count && !ash_failed(&err); i++) {
		if (turns[i].agent->client && lacks_room_for_client(c))
			break;
		err = check_turn(svc, c, &turns[i]);
		if (!ash_failed(&err))
			plan_turn(svc, c, &turns[i]);
	}
	if (!ash_failed(&err) && !c->plan->n_steps) {
		err = ash_error_make(ASH_E_STATE, "all daemons already run the installed release");
		describe_skipped(svc, c, err.message, sizeof(err.message));
	}
	return ash_failed(&err) ? err : check_disks(svc, c->plan);
}

void operation_describe_rolling(struct mdm_service *svc, const Pb__CmdOperation *c, char *text,
				size_t room)
{
	census_auto struct census census = census_take(svc);
	const char *example = NULL;
	size_t without = 0, clients = 0, at = 0;

	MDM_EACH_AGENT(svc->st, agent)
		if (is_chosen(svc, c, agent) && agent_inventory(svc, agent))
			clients += agent_inventory(svc, agent)->n_clients;
	for (size_t i = 0; i < census.count && !c->n_servers; i++) {
		bool covered = !census_has_members(census.servers[i]);

		MDM_EACH_AGENT(svc->st, agent)
			covered = covered || (mdm_agent_is_active(svc->st, agent) &&
					      agent_runs_on(svc->st, agent, census.servers[i]));
		if (!covered && !without++)
			example = census.servers[i]->name;
	}
	*text = '\0';
	if (lacks_room_for_client(c))
		at = (size_t)snprintf(
			text, room,
			"it reaches the step limit at \"%s\", so repeat it for the remaining clients",
			c->plan->steps[c->plan->n_steps - 1]->agent);
	if (without && at < room)
		at += (size_t)snprintf(
			text + at, room - at,
			"%sit leaves out %zu server%s without an agent, such as \"%s\"",
			at ? "; " : "", ASH_PLURAL(without), example);
	if (clients && at < room)
		snprintf(text + at, room - at, "%sit does not restart %zu client service%s",
			 at ? "; " : "", ASH_PLURAL(clients));
	describe_skipped(svc, c, text, room);
}
