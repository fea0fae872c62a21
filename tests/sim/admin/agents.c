// SPDX-License-Identifier: MIT
#include "tests/sim/admin/agents.h"

#include <stdlib.h>

#include "common/base/clean.h"
#include "common/base/err.h"
#include "mdm/core/state/agents/agents.h"
#include "mdm/core/state/agents/operations.h"
#include "mdm/core/state/agents/servers.h"
#include "mdm/core/state/security/security.h"

#define AGENTS_MAX (SIM_SDS_MAX + SIM_MDMS)
#define LOOK_NS (20 * SIM_MS)
#define START_NS (30 * SIM_S) /* after which the service manager reports a failure */
#define OP MDM_OPERATION_OP
#define STATE ASH_PROCEDURE_STATE

/**
 * struct agent
 * @sds: NULL on the host of the MDM @member.
 * @order: in progress, or with a result to report; 0: none. @ending: the instance that it restarts.
 * @operation: the last whose current step was the restart of this daemon.
 * @was_spare: at some moment since that step began. A later fault may overtake the order.
 */
struct agent {
	struct agents *all;
	struct sim_sds *sds;
	unsigned member;
	const struct sim_host *host;
	uint8_t key[ASH_KEY_BYTES];
	struct sim_ctl *ctl;
	struct sim_event work;
	uint64_t order, ending, ordered_ns;
	uint64_t operation;
	bool was_spare;
	unsigned restarts;
};

struct agents {
	struct sim_cluster *c;
	struct checks *checks;
	struct faults *faults;
	struct agent agent[AGENTS_MAX];
	unsigned count;
	struct sim_event act, look;
	size_t steps_done;
	unsigned disturbances; /* that agents_restart_all() has yet to cause */
	bool undisturbed;
};

static struct agents *the_agents; /* for sim_run_until() */

static const Pb__Operation *newest(const struct agents *all)
{
	const struct mdm_state *st = sim_mdm_state(all->c->mdm);

	return st ? mdm_operation(st, mdm_operations(st)->last_id) : NULL;
}

/* 0 while the daemon is not running. */
static uint64_t instance_of(const struct agent *a)
{
	if (a->sds)
		return a->sds->p ? a->sds->p->serial : 0;
	return sim_mdm_instance(a->all->c->mdm, a->member);
}

/* ---------------------------------------------------------------- what may stop */

static bool serves_alone(const struct agent *a, uint32_t group)
{
	struct sim_cluster *c = a->all->c;
	const struct ash_row *row = sim_row(c, group);

	if (row->primary == ASH_NO_PRIMARY)
		return false;
	for (unsigned i = 0; i < row->replicas; i++)
		if (sim_sds_of_device(c, row->replica[i].device, NULL) != a->sds &&
		    checks_promotable(a->all->checks, group, row->replica[i].device))
			return false;
	return true;
}

static bool sds_is_spare(const struct agent *a, const struct mdm_state *st)
{
	struct sim_cluster *c = a->all->c;
	const Pb__Sds *sds = mdm_sds(st, a->sds->id);

	if (!sds)
		return true;
	if (!mdm_sds_is_away(sds) || !mdm_hold_covering(st, MDM_DAEMON(SDS), sds->id))
		return false;
	SIM_EACH_GROUP(c, g)
		if (mdm_pool(st, sim_pool_of_group(c, g))->had_volume && serves_alone(a, g))
			return false;
	return true;
}

static bool mdm_is_spare(const struct agent *a, const struct mdm_state *st)
{
	struct sim_mdm *mdm = a->all->c->mdm;

	for (unsigned i = 0; i < SIM_MDMS; i++)
		if (i != a->member && !sim_mdm_instance(mdm, i))
			return false;
	return sim_mdm_leader(mdm) != (int)a->member &&
	       mdm_hold_covering(st, MDM_DAEMON(MDM), a->member + 1);
}

static void watch_step(void *arg)
{
	struct agents *all = arg;
	const struct mdm_state *st = sim_mdm_state(all->c->mdm);
	const Pb__Operation *op = newest(all);
	const Pb__OperationStep *step = op ? ash_operation_step(op) : NULL;

	if (!step || step->kind != ASH_STEP(RESTART) || op->state != STATE(RUNNING))
		return;
	for (struct agent *a = all->agent; a < all->agent + all->count; a++) {
		if (strcmp(a->host->name, step->agent) != 0)
			continue;
		a->was_spare &= a->operation == op->id;
		a->operation = op->id;
		a->was_spare |= a->sds ? sds_is_spare(a, st) : mdm_is_spare(a, st);
	}
}

/* ---------------------------------------------------------------- an agent */

static void take_order(struct agent *a, const Pb__AgentOrder *order)
{
	struct sim_world *w = a->all->c->w;
	uint64_t instance = strtoull(order->instance, NULL, 10);

	a->order = order->id;
	a->ordered_ns = w->now;
	a->ending = order->verb == PB__AGENT_VERB__VERB_RESTART ? instance : 0;
	if (!a->ending || a->ending != instance_of(a))
		return;
	sim_trace(w, "event=restart_ordered host=%s", a->host->name);
	watch_step(a->all);
	if (!a->was_spare)
		sim_fail(w, "operations", "%s is ordered to stop, but cannot be spared",
			 a->host->name);
	a->restarts++;
	*(a->sds ? &w->n.sds_restarts : &w->n.mdm_restarts) += 1;
}

static void on_reply(void *arg, int result, const Pb__Reply *reply)
{
	struct agent *a = arg;
	bool answered = !result && reply->r_case == PB__REPLY__R_AGENT;

	if (answered)
		a->order = 0;
	if (answered && reply->agent->order)
		take_order(a, reply->agent->order);
	sim_in(a->all->c->w, &a->work, answered ? 1 : 200 * SIM_MS);
}

static void poll_leader(struct agent *a)
{
	struct ash_ctl *ctl = sim_ctl_port(a->ctl);
	Pb__AgentService service = PB__AGENT_SERVICE__INIT;
	Pb__AgentRequest poll = PB__AGENT_REQUEST__INIT;
	Pb__AgentResult result = PB__AGENT_RESULT__INIT;
	Pb__Inventory inventory = PB__INVENTORY__INIT;
	Pb__Request req = PB__REQUEST__INIT;
	char instance[24];

	snprintf(instance, sizeof(instance), "%llu", (unsigned long long)instance_of(a));
	service.role = a->sds ? ASH_AGENT_ROLE(SDS) : ASH_AGENT_ROLE(MDM);
	service.enabled = true;
	service.running = instance_of(a) != 0;
	service.instance = instance;
	inventory.services = (Pb__AgentService *[]){&service};
	inventory.n_services = 1;
	result.id = a->order;
	result.code = a->ending && !service.running ? ASH_E_STATE : 0;
	poll.inventory = &inventory;
	poll.result = a->order ? &result : NULL;
	req.r_case = PB__REQUEST__R_AGENT;
	req.agent = &poll;
	ctl->ops->call(ctl, &req, 15000, on_reply, a);
}

/* Return: whether the restart is still in progress. */
static bool restart_daemon(struct agent *a)
{
	struct sim_cluster *c = a->all->c;

	if (!a->order || !a->ending)
		return false;
	if (instance_of(a) != a->ending)
		return !instance_of(a) && c->w->now < a->ordered_ns + START_NS;
	if (a->sds)
		faults_restart(a->all->faults, a->sds);
	else
		sim_mdm_restart(c->mdm, a->member);
	return true;
}

static void on_work(struct sim_event *event)
{
	struct agent *a = sim_container(event, struct agent, work);

	if (!a->host->powered)
		a->order = 0;
	if (!a->host->powered || restart_daemon(a))
		sim_in(a->all->c->w, event, LOOK_NS);
	else
		poll_leader(a);
}

/* ---------------------------------------------------------------- enrolment */

static void commit(struct sim_cluster *c, Pb__Command *cmd)
{
	sim_mdm_set_time(c->mdm, cmd);
	sim_mdm_propose(c->mdm, cmd);
	sim_await_log(c);
}

static void enrol(struct agent *a, const struct sim_ctl_id *id)
{
	Pb__SecurityChange change = PB__SECURITY_CHANGE__INIT;
	Pb__Credential credential = PB__CREDENTIAL__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdAgent body = PB__CMD_AGENT__INIT;
	char address[16];

	credential.kind = ASH_ID_SERVER;
	credential.name = body.name = (char *)a->host->name;
	credential.key = body.key = (ProtobufCBinaryData){ASH_KEY_BYTES, a->key};
	credential.uuid = (ProtobufCBinaryData){16, (uint8_t *)id->uuid};
	change.op = PB__SECURITY_OP__SECURITY_ENROL;
	change.credential = &credential;
	cmd.c_case = PB__COMMAND__C_SECURITY;
	cmd.security = &change;
	commit(a->all->c, &cmd);
	snprintf(address, sizeof(address), "10.0.0.%u", a->host->index);
	body.op = MDM_AGENT_CHANGE(JOIN);
	body.address = address;
	body.adopted = true;
	cmd.c_case = PB__COMMAND__C_AGENT;
	cmd.agent = &body;
	commit(a->all->c, &cmd);
	body.op = MDM_AGENT_CHANGE(ACCEPT);
	commit(a->all->c, &cmd);
}

static void ignore_session(void *owner, bool up)
{
}

static void add_agent(struct agents *all, const struct sim_host *host, struct sim_sds *sds,
		      unsigned member)
{
	static const struct ash_ctl_events events = {.on_session = ignore_session};
	struct agent *a = &all->agent[all->count++];
	struct sim_ctl_id id = {.role = "cli", .name = "ashlar-agent", .server_key = a->key};
	struct sim_cluster *c = all->c;

	*a = (struct agent){.all = all, .sds = sds, .member = member, .host = host};
	a->work.fn = on_work;
	sim_draw_bytes(c->w, a->key, sizeof(a->key));
	sim_draw_bytes(c->w, id.uuid, sizeof(id.uuid));
	enrol(a, &id);
	a->ctl = sim_ctl_new(c->mdm, c->operator_proc, &id);
	sim_ctl_port(a->ctl)->events = &events;
	sim_in(c->w, &a->work, 1);
}

static bool has_security(struct sim_cluster *c)
{
	return mdm_security_mode(sim_mdm_state(c->mdm)) != PB__SECURITY_MODE__SECURITY_OPEN;
}

/* A recovery leaves one member. The other hosts then follow the log, but are not in the map. */
static bool has_several_mdms(const struct sim_cluster *c)
{
	return c->shape.mdms > 1 && !c->shape.recovered;
}

struct agents *agents_new(struct sim_cluster *c, struct checks *checks)
{
	struct agents *all = the_agents = ash_xcalloc(1, sizeof(*all));

	all->c = c;
	all->checks = checks;
	if (!sim_run_until(c, has_security, 10 * SIM_S) && !c->w->failed)
		sim_fail(c->w, "setup", "security is not enabled after 10 s");
	for (unsigned i = 0; i < c->shape.sdss && !c->w->failed; i++)
		add_agent(all, &c->sds[i].host, &c->sds[i], 0);
	for (unsigned i = 0; has_several_mdms(c) && i < c->shape.mdms && !c->w->failed; i++)
		add_agent(all, sim_mdm_host(c->mdm, i), NULL, i);
	c->commit_watch[1] = (struct sim_commit_watch){watch_step, all};
	return all;
}

/* ---------------------------------------------------------------- the operator */

static void with_body(Pb__Command *cmd, Pb__CmdOperation *body, Pb__OperationOp op, uint64_t id)
{
	pb__command__init(cmd);
	pb__cmd_operation__init(body);
	body->op = op;
	body->operation = id;
	cmd->c_case = PB__COMMAND__C_OPERATION;
	cmd->operation = body;
}

static void ignore_answer(void *arg, int code, uint64_t id)
{
}

static void ask(struct agents *all, Pb__OperationOp op, uint64_t id)
{
	Pb__CmdOperation body;
	Pb__Command cmd;

	with_body(&cmd, &body, op, id);
	sim_admin_ask(all->c, &cmd, ignore_answer, NULL);
}

/* The simulated log has no transfer of leadership. */
static bool leads(const struct agent *a)
{
	return !a->sds && sim_mdm_leader(a->all->c->mdm) == (int)a->member;
}

static void ask_for_restart(struct agents *all, unsigned permille)
{
	char *names[AGENTS_MAX];
	Pb__CmdOperation body;
	Pb__Command cmd;

	with_body(&cmd, &body, OP(RESTART), 0);
	body.servers = names;
	body.settle_s = sim_chance(all->c->w, 300);
	for (struct agent *a = all->agent; a < all->agent + all->count; a++)
		if (!leads(a) && sim_chance(all->c->w, permille))
			names[body.n_servers++] = (char *)a->host->name;
	if (body.n_servers)
		sim_admin_ask(all->c, &cmd, ignore_answer, NULL);
}

static void on_act(struct sim_event *event)
{
	struct agents *all = sim_container(event, struct agents, act);
	const Pb__Operation *op = newest(all);
	struct sim_world *w = all->c->w;

	if (!op || ash_operation_has_ended(op))
		ask_for_restart(all, 400);
	else if (op->state == STATE(PAUSED))
		ask(all, sim_chance(w, 700) ? OP(RESUME) : OP(CANCEL), op->id);
	else if (sim_chance(w, 50))
		ask(all, sim_chance(w, 700) ? OP(PAUSE) : OP(CANCEL), op->id);
	sim_in(w, event, 1 + sim_below(w, 600 * SIM_MS));
}

static void disturb(struct agents *all)
{
	struct sim_cluster *c = all->c;

	all->disturbances--;
	c->w->n.restarts_disturbed++;
	if (sim_chance(c->w, 300))
		sim_mdm_failover(c->mdm, sim_chance(c->w, 700));
	else
		faults_crash(all->faults, &c->sds[sim_below(c->w, c->shape.sdss)]);
}

static void check_availability(struct agents *all)
{
	SIM_EACH_GROUP(all->c, g)
		if (sim_row(all->c, g)->primary == ASH_NO_PRIMARY)
			sim_fail(all->c->w, "operations",
				 "a restart leaves PG %u without a primary", g);
}

/* Faults are aimed at the beginning of a step. */
static void on_look(struct sim_event *event)
{
	struct agents *all = sim_container(event, struct agents, look);
	const Pb__Operation *op = newest(all);
	struct sim_world *w = all->c->w;

	sim_in(w, event, LOOK_NS);
	watch_step(all);
	if (all->undisturbed)
		check_availability(all);
	if (!op || ash_operation_steps_done(op) == all->steps_done)
		return;
	all->steps_done = ash_operation_steps_done(op);
	if (all->disturbances && sim_chance(w, 200))
		disturb(all);
	else if (!faults_over(all->faults) && sim_chance(w, 300))
		faults_hasten(all->faults, 1);
}

void agents_start(struct agents *all, struct faults *faults)
{
	all->faults = faults;
	all->act.fn = on_act;
	all->look.fn = on_look;
	sim_in(all->c->w, &all->act, 1);
	sim_in(all->c->w, &all->look, 1);
}

static bool agents_are_idle(struct sim_cluster *c)
{
	for (unsigned i = 0; i < the_agents->count; i++)
		if (the_agents->agent[i].order)
			return false;
	return true;
}

static void cancel(struct agents *all)
{
	struct sim_cluster *c = all->c;
	Pb__CmdOperation body;
	Pb__Command cmd;

	if (sim_await_log(c) && newest(all) && !ash_operation_has_ended(newest(all))) {
		with_body(&cmd, &body, OP(CANCEL), newest(all)->id);
		sim_admin_insist(c, &cmd, ASH_E_STATE);
	}
	if (sim_await_log(c) && mdm_server_records(sim_mdm_state(c->mdm))->n_holds)
		sim_fail(c->w, "operations", "a hold outlasts its operation");
	if (!c->w->failed && !sim_run_until(c, agents_are_idle, 2 * START_NS) && !c->w->failed)
		sim_fail(c->w, "liveness", "an agent cannot finish its order");
}

void agents_calm(struct agents *all)
{
	if (!all)
		return;
	sim_cancel(all->c->w, &all->act);
	sim_admin_await(all->c);
	cancel(all);
}

static bool has_halted(struct sim_cluster *c)
{
	return newest(the_agents) && newest(the_agents)->state != STATE(RUNNING);
}

static uint64_t newest_id(struct agents *all)
{
	return sim_await_log(all->c) && newest(all) ? newest(all)->id : 0;
}

/* The leader refuses until each agent has reported its running daemon. */
static void start_restart(struct agents *all)
{
	uint64_t last = newest_id(all), until = all->c->w->now + 30 * SIM_S;

	while (newest_id(all) == last && !all->c->w->failed) {
		ask_for_restart(all, 1000);
		sim_admin_await(all->c);
		if (newest_id(all) == last)
			sim_run_for(all->c, SIM_S);
		if (all->c->w->now > until)
			sim_fail(all->c->w, "liveness",
				 "a restart cannot start on a cluster at rest");
	}
}

static void check_outcome(struct agents *all, bool disturbed)
{
	const Pb__Operation *op = newest(all);
	struct sim_world *w = all->c->w;

	if (!disturbed && op->state != STATE(SUCCEEDED))
		sim_fail(w, "operations", "an undisturbed restart halts: %s", op->reason);
	for (const struct agent *a = all->agent; a < all->agent + all->count; a++)
		if (a->restarts > 1 || (!disturbed && !a->restarts && !leads(a)))
			sim_fail(w, "operations", "%s was restarted %u times", a->host->name,
				 a->restarts);
	w->n.restarts_completed += op->state == STATE(SUCCEEDED);
}

void agents_restart_all(struct agents *all)
{
	struct sim_cluster *c = all->c;
	bool disturbed = sim_chance(c->w, 600);

	for (unsigned i = 0; i < all->count; i++)
		all->agent[i].restarts = 0;
	start_restart(all);
	all->disturbances = disturbed ? (unsigned)sim_between(c->w, 1, 4) : 0;
	all->undisturbed = !disturbed;
	load_go_on(checks_load(all->checks), 5 * SIM_S * all->count);
	if (!c->w->failed && !sim_run_until(c, has_halted, 600 * SIM_S) && !c->w->failed)
		sim_fail(c->w, "liveness",
			 "a restart neither ends nor pauses within 600 s, at \"%s\"",
			 newest(all) ? ash_operation_step(newest(all))->text : "");
	all->disturbances = 0;
	all->undisturbed = false;
	load_pause(checks_load(all->checks), true);
	if (!c->w->failed)
		check_outcome(all, disturbed);
	sim_mdm_heal(c->mdm);
	cancel(all);
}

void agents_free(struct agents *all)
{
	if (!all)
		return;
	all->c->commit_watch[1].fn = NULL;
	sim_cancel(all->c->w, &all->look);
	for (unsigned i = 0; i < all->count; i++) {
		sim_cancel(all->c->w, &all->agent[i].work);
		sim_ctl_kill(all->agent[i].ctl);
	}
	free(all);
}
