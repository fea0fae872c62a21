// SPDX-License-Identifier: MIT
/* The leader speaks to MDMs that are no members: it asks them to join (join.c is the other side),
 * or tells them that the system went on without them. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/io/host/endpoint.h"
#include "common/mgmt/mgmt.h"
#include "mdm/shell/security.h"
#include "mdm/shell/shell_int.h"

#define ANSWER_MS 2500

/* @timer: the connection cannot be freed where its answer arrives. */
struct greeting {
	struct ash_list node;
	struct ash_timer timer;
	struct mdm_shell *sh;
	struct ash_mgmt *mgmt;
	unsigned life;
	mdm_port_done done;
	void *arg;
	struct ash_error err;
	char name[64], address[64];
	Pb__MdmMember *joiner; /* owned; asked to enter once its features are checked */
	bool only_ask;
	struct ash_gate_set features;
	Pb__Component *ret_member;
	void (*got_hello)(void *arg, const Pb__HelloReply *hello); /* instead of @done */
	Pb__HelloReply *hello;					   /* for that; owned */
};

static void free_greeting(struct greeting *g)
{
	ash_mgmt_free(g->mgmt);
	if (g->joiner)
		ash_pb_free(g->joiner);
	ash_pb_free(g->hello);
	ash_list_remove(&g->node);
	free(g);
}

static void on_over(struct ash_timer *timer)
{
	struct greeting *g = ash_container_of(timer, struct greeting, timer);
	struct ash_error err = g->err;
	bool awaited = g->sh->svc && g->life == g->sh->life;
	mdm_port_done done = awaited ? g->done : NULL;
	void *arg = g->arg;

	if (awaited && g->got_hello)
		g->got_hello(arg, g->hello);
	if (done && g->ret_member && !ash_failed(&err)) {
		g->ret_member->features = g->features.bits;
		g->ret_member->level = g->features.level;
	}
	free_greeting(g);
	if (done)
		done(arg, &err);
}

static void over(struct greeting *g)
{
	g->timer.fn = on_over;
	ash_timer_set(&g->sh->timers, &g->timer, g->sh->port.now_ns(&g->sh->port));
}

static void on_answer(void *arg, int result, const Pb__Reply *reply)
{
	struct greeting *g = arg;

	if (result && g->sh->security->own->epoch)
		g->err = ash_error_make(
			ASH_E_UNREACHABLE,
			"no enrolled MDM answers at %s; start \"%s\" there with a token from `ashlar token create --kind mdm --name %s` in /etc/ashlar/mdm.token",
			g->address, g->name, g->name);
	else if (result)
		g->err = ash_error_make(
			ASH_E_UNREACHABLE,
			"no MDM answers at %s; start \"%s\" there, or correct its address",
			g->address, g->name);
	else if (reply->error && reply->error->code)
		g->err = ash_error_for(reply->error->field, reply->error->code, "%s",
				       reply->error->message);
	over(g);
}

static void send(struct greeting *g, Pb__MdmChange *c)
{
	struct ash_ctl *ctl = ash_mgmt_ctl(g->mgmt);
	Pb__Request req = PB__REQUEST__INIT;

	req.r_case = PB__REQUEST__R_MDM_CHANGE;
	req.mdm_change = c;
	ctl->ops->call(ctl, &req, ANSWER_MS, on_answer, g);
}

static void ask(struct greeting *g, const Pb__MdmMember *m, bool only_ask)
{
	const struct mdm_state *st = g->sh->st;
	const struct mdm_table *t = &st->table[PB__KIND__KIND_MDM];
	Pb__MdmChange c = PB__MDM_CHANGE__INIT;

	c.op = (char *)"enter";
	c.member = (Pb__MdmMember *)m;
	c.only_ask = only_ask;
	c.system = st->system->uuid;
	c.system_name = st->system->name;
	c.n_members = t->count;
	c.members = (Pb__MdmMember **)t->obj;
	send(g, &c);
}

/* @m (may be NULL): the member at @address; whichever of its addresses answers first is used. */
static struct greeting *begin(struct mdm_shell *sh, const char *address, const Pb__MdmMember *m)
{
	char all[MDM_ADDRESSES_MAX * 64];
	struct ash_mgmt_opts opts = {
		.mdms = all, .role = "cli", .any = true, .own = sh->security->own};
	struct greeting *g = ash_xcalloc(1, sizeof(*g));
	struct ash_endpoint ep;

	g->sh = sh;
	g->life = sh->life;
	snprintf(g->address, sizeof(g->address), "%s", address);
	ash_list_push_back(&sh->greetings, &g->node);
	snprintf(all, sizeof(all), "%s", address);
	for (size_t i = 0; m && i < mdm_extra_addresses(m); i++)
		snprintf(all + strlen(all), sizeof(all) - strlen(all), ",%s",
			 m->extra_client_addresses[i]);
	/* Numbers only: no name server may be asked from the loop. */
	if (!ash_endpoint_parse_numeric(address, 6611, &ep, &g->err))
		g->mgmt = ash_mgmt_new(sh->loop, &opts, &g->err);
	return g;
}

/* Nobody waits for the answer: it is told again and again. */
void shell_tell_former(struct mdm_shell *sh)
{
	const Pb__System *sys = sh->leads && !sh->recovery ? sh->st->system : NULL;
	const char *address = sys && sys->n_former ? sys->former[sh->told++ % sys->n_former] : NULL;
	Pb__MdmChange c = PB__MDM_CHANGE__INIT;
	struct greeting *g;

	MDM_EACH(sh->st, PB__KIND__KIND_MDM, Pb__MdmMember, m)
		if (address && !strcmp(m->client_address, address))
			address = NULL; /* it is somebody else by now */
	if (!address)
		return;
	g = begin(sh, address, NULL);
	if (!g->mgmt) {
		over(g);
		return;
	}
	c.op = (char *)"outdated";
	c.system = sys->uuid;
	c.mode = sys->dr_epoch;
	send(g, &c);
}

static void on_features(void *arg, int result, const Pb__Reply *reply)
{
	struct greeting *g = arg;

	if (result || reply->r_case != PB__REPLY__R_HELLO) {
		on_answer(g, result, reply);
		return;
	}
	g->features = ASH_GATE_OF(reply->hello);
	if (g->got_hello)
		g->hello = ash_pb_try_clone(reply->hello);
	if (g->joiner)
		g->err = mdm_gate_admit(g->sh->st, ASH_GATE_MDM, g->name, g->features);
	if (g->joiner && !ash_failed(&g->err))
		ask(g, g->joiner, g->only_ask);
	else
		over(g);
}

static struct greeting *query_features(struct mdm_shell *sh, const Pb__MdmMember *m,
				       mdm_port_done done, void *arg)
{
	struct greeting *g = begin(sh, m->client_address, m);
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Hello hello = PB__HELLO__INIT;
	struct ash_ctl *ctl;

	g->done = done;
	g->arg = arg;
	snprintf(g->name, sizeof(g->name), "%s", m->name);
	if (!g->mgmt) {
		over(g);
		return g;
	}
	hello.version_min = hello.version_max = 1;
	hello.role = (char *)"cli";
	req.r_case = PB__REQUEST__R_HELLO;
	req.hello = &hello;
	ctl = ash_mgmt_ctl(g->mgmt);
	ctl->ops->call(ctl, &req, ANSWER_MS, on_features, g);
	return g;
}

void shell_greet(struct mdm_port *port, const Pb__MdmMember *m, bool only_ask, mdm_port_done done,
		 void *arg)
{
	struct greeting *g = query_features(port->shell, m, done, arg);

	g->joiner = ash_pb_clone(m);
	g->only_ask = only_ask;
}

void shell_member_features(struct mdm_port *port, const Pb__MdmMember *m, Pb__Component *ret_member,
			   mdm_port_done done, void *arg)
{
	query_features(port->shell, m, done, arg)->ret_member = ret_member;
}

void shell_member_hello(struct mdm_port *port, const Pb__MdmMember *m,
			void (*done)(void *arg, const Pb__HelloReply *hello), void *arg)
{
	query_features(port->shell, m, NULL, arg)->got_hello = done;
}

void shell_check_address(struct mdm_port *port, const Pb__MdmMember *m,
			 const Pb__CmdMdmAddress *cmd, mdm_port_done done, void *arg)
{
	struct greeting *g = begin(port->shell, m->client_address, m);
	Pb__MdmMember asked = PB__MDM_MEMBER__INIT;
	Pb__MdmChange c = PB__MDM_CHANGE__INIT;

	g->done = done;
	g->arg = arg;
	snprintf(g->name, sizeof(g->name), "%s", m->name);
	asked.client_address = cmd->client_address;
	asked.raft_address = cmd->raft_address;
	c.op = (char *)"check-address";
	c.member = &asked;
	if (g->mgmt)
		send(g, &c);
	else
		over(g);
}

void shell_confirm_epoch(struct mdm_shell *sh, const Pb__MdmMember *leader, uint64_t epoch,
			 mdm_port_done done, void *arg)
{
	struct greeting *g = begin(sh, leader->client_address, leader);
	struct ash_ctl *ctl = g->mgmt ? ash_mgmt_ctl(g->mgmt) : NULL;
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Renew renew = PB__RENEW__INIT;

	g->done = done;
	g->arg = arg;
	renew.epoch = epoch;
	req.r_case = PB__REQUEST__R_RENEW;
	req.renew = &renew;
	if (ctl)
		ctl->ops->call(ctl, &req, ANSWER_MS, on_answer, g);
	else
		over(g);
}

void shell_greetings_end(struct mdm_shell *sh)
{
	while (!ash_list_empty(&sh->greetings)) {
		struct greeting *g = ash_list_first(&sh->greetings, struct greeting, node);

		ash_timer_cancel(&sh->timers, &g->timer);
		free_greeting(g);
	}
}
