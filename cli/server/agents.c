// SPDX-License-Identifier: MIT
/* Questions and orders to server agents, through the MDM leader. */
#include "cli/server/agents.h"

#include <unistd.h>

#define QUIET_MS 1500 /* longer than the leader takes to assign the next daemon */
#define ATTEMPTS 3

struct cli_args cli_step(const struct cli_args *a, uint32_t seconds)
{
	struct cli_args step = *a;

	if (!a->timeout_given)
		step.timeout_ms = seconds * 1000;
	step.deadline_ms = cli_now_ms() + step.timeout_ms;
	return step;
}

bool cli_is_interactive(const struct cli_args *a)
{
	return !a->json && tcgetpgrp(STDIN_FILENO) == getpgrp() && isatty(fileno(a->out)) &&
	       isatty(STDERR_FILENO);
}

static Pb__Reply *relay(const struct cli_args *a, const char *server, Pb__AgentOrder *order,
			struct ash_error *ret_err)
{
	Pb__AgentRequest body = PB__AGENT_REQUEST__INIT;
	Pb__Request req = PB__REQUEST__INIT;

	body.op = PB__AGENT_OP__AGENT_RELAY;
	body.server = (char *)server;
	body.order = order;
	req.r_case = PB__REQUEST__R_AGENT;
	req.agent = &body;
	return cli_ask(a, NULL, &req, false, ret_err);
}

Pb__Reply *cli_agent_order(const struct cli_args *a, const char *server, Pb__AgentOrder *order,
			   struct ash_error *ret_err)
{
	Pb__Reply *reply = relay(a, server, order, ret_err);

	for (int i = 1;
	     i < ATTEMPTS && !reply && ret_err->code == ASH_E_UNREACHABLE && cli_pause(a); i++)
		reply = relay(a, server, order, ret_err);
	if (!reply || (reply->r_case == PB__REPLY__R_AGENT && reply->agent->result))
		return reply;
	*ret_err = ash_error_make(ASH_E_INTERNAL, "the MDM's reply has no result");
	ash_pb_free(reply);
	return NULL;
}

Pb__Reply *cli_agents(const struct cli_args *a, bool inspect, struct ash_error *ret_err)
{
	Pb__AgentOrder order = PB__AGENT_ORDER__INIT;
	Pb__Reply *reply = cli_query(a, "agents", ret_err);
	struct ash_error refusal;
	Pb__Reply *inspected;

	if (!reply || !inspect || !reply->query->n_agents)
		return reply;
	inspected = relay(a, "", &order, &refusal);
	if (!inspected)
		return reply;
	ash_pb_free(inspected);
	ash_pb_free(reply);
	return cli_query(a, "agents", ret_err);
}

const Pb__AgentStatus *cli_agent_named(const Pb__QueryReply *q, const char *name)
{
	for (size_t i = 0; i < q->n_agents; i++)
		if (!strcmp(q->agents[i]->agent->name, name))
			return q->agents[i];
	return NULL;
}

bool cli_agent_has_report(const Pb__AgentStatus *s)
{
	return s->connected && s->inventory && !*s->inventory->error;
}

bool cli_agent_is_selected(const struct cli_args *a, const Pb__AgentStatus *s)
{
	const struct cli_value *names = cli_value(a, "server");

	for (size_t i = 0; i < names->count; i++)
		if (!strcmp(names->list[i], s->agent->name))
			return true;
	return !names->count;
}

struct ash_error cli_agents_check_selection(const struct cli_args *a, const Pb__QueryReply *q)
{
	const struct cli_value *names = cli_value(a, "server");

	for (size_t i = 0; i < names->count; i++)
		if (!cli_agent_named(q, names->list[i]))
			return ash_error_make(
				ASH_E_NOT_FOUND,
				"no server \"%s\" has joined; see `ashlar server agents`",
				names->list[i]);
	return ash_error_ok();
}

struct ash_error cli_agent_change(const struct cli_args *a, Pb__CmdAgent *c)
{
	struct ash_error err = ash_error_ok();

	ash_pb_free(cli_change(a, PB__COMMAND__C_AGENT, c, &err));
	return err;
}

/* What was already stuck on another server is not this command's concern. */
static bool is_awaited(const Pb__QueryReply *earlier, const Pb__AgentStatus *s,
		       const Pb__AgentDaemon *d)
{
	const Pb__AgentStatus *old = earlier ? cli_agent_named(earlier, s->agent->name) : NULL;
	const Pb__AgentDaemon *was = old ? ash_agent_daemon(old->agent, d->role) : NULL;

	return d->pending && !ash_agent_role_is_optional(d->role) && !(was && was->pending);
}

static struct ash_error not_ready(const Pb__AgentStatus *s, const Pb__AgentDaemon *d)
{
	return ash_error_make(ASH_E_UNREACHABLE, "ashlar-%s of server \"%s\" is not ready: %s",
			      ash_agent_role_name(d->role), s->agent->name,
			      *s->problem    ? s->problem
			      : s->connected ? "it is being set up"
					     : "its agent is not connected");
}

/* MDMs join in pairs, so one that has enrolled waits for the other. */
static struct ash_error explain(const Pb__QueryReply *q, const Pb__AgentStatus *s,
				const Pb__AgentDaemon *d)
{
	for (size_t i = 0; i < q->n_agents && d->role == ASH_AGENT_ROLE(MDM) && d->key.len; i++) {
		const Pb__AgentDaemon *other = ash_agent_daemon(q->agents[i]->agent, d->role);

		if (other && other->pending && (!other->key.len || *q->agents[i]->problem))
			return not_ready(q->agents[i], other);
	}
	return not_ready(s, d);
}

static struct ash_error find_pending(const Pb__QueryReply *q, const Pb__QueryReply *earlier)
{
	for (size_t i = 0; i < q->n_agents; i++) {
		const Pb__AgentStatus *s = q->agents[i];

		for (size_t k = 0; k < s->agent->n_daemons; k++)
			if (is_awaited(earlier, s, s->agent->daemons[k]))
				return explain(q, s, s->agent->daemons[k]);
	}
	return ash_error_ok();
}

struct ash_error cli_agents_wait(const struct cli_args *a, const Pb__QueryReply *earlier)
{
	uint64_t busy_ms = cli_now_ms();
	struct ash_error err;

	do {
		cli_auto_reply Pb__Reply *reply = cli_query(a, "agents", &err);

		if (!reply)
			return err;
		err = find_pending(reply->query, earlier);
		if (ash_failed(&err))
			busy_ms = cli_now_ms();
	} while (cli_now_ms() < busy_ms + QUIET_MS && cli_pause(a));
	if (ash_failed(&err))
		ash_error_wrap(&err, "the cluster keeps trying, but after %u s ",
			       a->timeout_ms / 1000);
	return err;
}
