// SPDX-License-Identifier: MIT
#include "mdm/core/control/agents/agents.h"

#include <stdio.h>

#include "common/base/clean.h"
#include "mdm/core/control/security/presence.h"

#define ABSENT_MS (4 * AGENT_POLL_MS)
#define DOWN_MS 90000 /* longer than an inspection with a disk that hangs */
#define LONG_ORDER_MS 1800000
#define ORDERS_MAX 16
#define RESULT_KEPT_MS 60000
#define INVENTORY_MAX_BYTES (1U << 20)
#define CLIENT_INVENTORY_MAX_BYTES (64U << 10)
#define TEXT_MAX_BYTES 400

/* @deadline_ns: 0 until it was sent; with a result, until when that is kept. */
struct order {
	struct ash_list node;
	Pb__AgentOrder *pb;
	Pb__AgentResult *result;
	uint64_t deadline_ns;
};

#define LINK(it) ash_container_of(it, struct agent_link, node)
#define ORDER(it) ash_container_of(it, struct order, node)

/* ---------------------------------------------------------------- links */

static void free_order(struct order *o)
{
	ash_list_remove(&o->node);
	ash_pb_free(o->pb);
	ash_pb_free(o->result);
	free(o);
}

static void free_link(struct agent_link *link)
{
	ash_list_each_safe(it, &link->orders)
		free_order(ORDER(it));
	ash_list_remove(&link->node);
	ash_pb_free(link->inventory);
	ash_pb_free(link->backup);
	free(link);
}

static void agents_forget(struct mdm_service *svc)
{
	ash_list_each_safe(it, &agents_of(svc)->links)
		free_link(LINK(it));
	ash_list_each(it, &svc->calls) {
		struct svc_call *call = ash_container_of(it, struct svc_call, node);

		if (call->session == agents_of(svc)->session)
			call->session = NULL;
	}
	free(agents_of(svc)->session);
}

struct agent_link *agent_link(struct mdm_service *svc, const Pb__Agent *agent)
{
	struct ash_list *links = &agents_of(svc)->links;
	uint8_t key[ASH_KEY_BYTES] = {0};
	struct agent_link *link;

	if (agent->key.len == sizeof(key))
		memcpy(key, agent->key.data, sizeof(key));
	ash_list_each(it, links)
		if (!memcmp(LINK(it)->key, key, sizeof(key)))
			return LINK(it);
	link = ash_xcalloc(1, sizeof(*link));
	memcpy(link->key, key, sizeof(key));
	ash_list_init(&link->orders);
	ash_list_push_back(links, &link->node);
	return link;
}

const Pb__Inventory *agent_inventory(struct mdm_service *svc, const Pb__Agent *agent)
{
	return agent_link(svc, agent)->inventory;
}

static struct order *current(const struct agent_link *link)
{
	ash_list_each(it, &link->orders)
		if (!ORDER(it)->result)
			return ORDER(it);
	return NULL;
}

static bool is_connected(const struct agent_link *link, uint64_t now)
{
	const struct order *o = current(link);

	return link->heard_ns &&
	       (now < link->heard_ns + ABSENT_MS * SVC_MS || (o && o->deadline_ns));
}

bool agent_is_connected(struct mdm_service *svc, const Pb__Agent *agent)
{
	return is_connected(agent_link(svc, agent), svc_now(svc));
}

bool agent_is_down(struct mdm_service *svc, const Pb__Agent *agent)
{
	uint64_t last_ns = agent_link(svc, agent)->heard_ns ?: agents_of(svc)->since_ns;

	return svc_now(svc) >= last_ns + DOWN_MS * SVC_MS && !agent_is_connected(svc, agent);
}

/* ---------------------------------------------------------------- orders */

uint64_t agent_order_id(struct mdm_service *svc)
{
	struct svc_agents *all = agents_of(svc);

	/* An agent may bring the result of a former leader's order. */
	if (!all->last_order)
		all->last_order = svc->port->rand64(svc->port) >> 1;
	return ++all->last_order;
}

struct ash_error agent_order(struct mdm_service *svc, const Pb__Agent *agent,
			     const Pb__AgentOrder *order)
{
	struct agent_link *link = agent_link(svc, agent);
	size_t queued = 0;
	struct order *o;

	if (!mdm_agent_is_active(svc->st, agent))
		return ash_error_make(ASH_E_STATE, "server \"%s\" is not accepted, or is revoked",
				      agent->name);
	ash_list_each(it, &link->orders)
		queued++;
	if (queued >= ORDERS_MAX)
		return ash_error_make(ASH_E_IN_USE, "server \"%s\" is busy with other orders",
				      agent->name);
	o = ash_xcalloc(1, sizeof(*o));
	o->pb = ash_pb_clone(order);
	ash_list_push_back(&link->orders, &o->node);
	return ash_error_ok();
}

static Pb__AgentResult *failure(const char *why)
{
	Pb__AgentResult result = PB__AGENT_RESULT__INIT;

	result.code = ASH_E_UNREACHABLE;
	result.message = (char *)why;
	return ash_pb_clone(&result);
}

Pb__AgentResult *agent_order_take(struct mdm_service *svc, const Pb__Agent *agent, uint64_t id)
{
	ash_list_each(it, &agent_link(svc, agent)->orders) {
		Pb__AgentResult *result = ORDER(it)->result;

		if (ORDER(it)->pb->id != id)
			continue;
		ORDER(it)->result = NULL;
		if (result)
			free_order(ORDER(it));
		return result;
	}
	return failure("the order was dropped");
}

bool agent_order_is_open(struct mdm_service *svc, uint64_t id)
{
	ash_list_each(at, &agents_of(svc)->links)
		ash_list_each(it, &LINK(at)->orders)
			if (ORDER(it)->pb->id == id && !ORDER(it)->result)
				return true;
	return false;
}

static void track_upload(struct agent_link *link, const Pb__AgentOrder *order, bool succeeded)
{
	if (order->verb == (succeeded ? AGENT_VERB(INSTALL) : AGENT_VERB(STAGE)))
		link->has_package = false;
	else if (order->verb == AGENT_VERB(STAGE) &&
		 order->file == PB__STAGED_FILE__STAGED_PACKAGE && !order->offset)
		link->has_package = true;
}

void agent_order_cancel(struct mdm_service *svc, uint64_t id)
{
	ash_list_each(at, &agents_of(svc)->links)
		ash_list_each_safe(it, &LINK(at)->orders) {
			if (ORDER(it)->pb->id != id)
				continue;
			if (!ORDER(it)->result)
				track_upload(LINK(at), ORDER(it)->pb, false);
			free_order(ORDER(it));
		}
}

/* Longer than the helper's own limits. */
static uint64_t limit_ms(const Pb__AgentOrder *order)
{
	Pb__AgentVerb verb = order->verb;

	if (verb == AGENT_VERB(ENABLE) && order->role == ASH_AGENT_ROLE(SDC))
		return LONG_ORDER_MS; /* it compiles the module */
	if (verb == AGENT_VERB(INSTALL) || verb == AGENT_VERB(BUNDLE) || verb == AGENT_VERB(WIPE))
		return LONG_ORDER_MS;
	return verb == AGENT_VERB(ENABLE) || verb == AGENT_VERB(RESTART) ? 240000 : 120000;
}

Pb__AgentOrder *agent_next_order(struct mdm_service *svc, const Pb__Agent *agent)
{
	struct order *o = current(agent_link(svc, agent));

	if (o && !o->deadline_ns)
		o->deadline_ns = svc_now(svc) + limit_ms(o->pb) * SVC_MS;
	return o ? o->pb : NULL;
}

static void finish(struct agent_link *link, struct order *o, Pb__AgentResult *result, uint64_t now)
{
	track_upload(link, o->pb, !result->code);
	o->result = result;
	o->deadline_ns = now + RESULT_KEPT_MS * SVC_MS;
}

/* Some ran at its last report, and none has a session. Keepalives end those of a dead host. */
static bool has_lost_clients(struct mdm_service *svc, const Pb__Agent *agent,
			     const Pb__Inventory *inventory)
{
	bool ran = false;

	for (size_t i = 0; i < agent->n_daemons; i++) {
		const Pb__AgentService *s = ash_agent_service(inventory, agent->daemons[i]->role);
		const Pb__Credential *c = mdm_daemon_credential(svc->st, agent->daemons[i]);

		if (!c || c->revoked)
			continue;
		if (presence_is_connected(svc, c))
			return false;
		ran |= s && s->running;
	}
	return ran;
}

/* An agent does not poll while it works, so only its daemons show that the host has died. */
static bool died_at_work(struct mdm_service *svc, const struct agent_link *link, uint64_t now)
{
	const struct order *o = current(link);
	const Pb__Agent *agent;
	const Pb__Sds *sds;

	if (!o || limit_ms(o->pb) != LONG_ORDER_MS || now < link->heard_ns + DOWN_MS * SVC_MS)
		return false;
	agent = mdm_agent_by_key(svc->st, link->key);
	if (agent->client)
		return has_lost_clients(svc, agent, link->inventory);
	sds = mdm_agent_object(svc->st, agent, ASH_AGENT_ROLE(SDS));
	return sds && !sds->up;
}

static void expire_orders(struct mdm_service *svc, struct agent_link *link, uint64_t now)
{
	bool silent =
		!is_connected(link, now) && now >= agents_of(svc)->since_ns + ABSENT_MS * SVC_MS;

	if (died_at_work(svc, link, now))
		finish(link, current(link),
		       failure("its agent is silent, and its SDS or clients are down"), now);
	ash_list_each_safe(it, &link->orders) {
		struct order *o = ORDER(it);
		bool late = o->deadline_ns && now >= o->deadline_ns;

		if (o->result && late)
			free_order(o);
		else if (late)
			finish(link, o, failure("its agent has not finished the order in time"),
			       now);
		else if (silent && !o->result)
			finish(link, o, failure("its agent is not connected"), now);
	}
}

void agents_sweep(struct mdm_service *svc, uint64_t now)
{
	ash_list_each_safe(it, &agents_of(svc)->links) {
		if (mdm_agent_by_key(svc->st, LINK(it)->key))
			expire_orders(svc, LINK(it), now);
		else
			free_link(LINK(it));
	}
}

/* ---------------------------------------------------------------- polls */

/* What an agent sends ends up in messages and on terminals. */
static void make_printable(char *text)
{
	for (size_t i = 0; text[i]; i++) {
		if (i == TEXT_MAX_BYTES) {
			text[i] = '\0';
			return;
		}
		if (text[i] < ' ' || text[i] > '~')
			text[i] = '?';
	}
}

static void clean_strings(void *message)
{
	const ProtobufCMessageDescriptor *d = ((ProtobufCMessage *)message)->descriptor;

	for (const ProtobufCFieldDescriptor *f = d->fields; f < d->fields + d->n_fields; f++) {
		bool many = f->label == PROTOBUF_C_LABEL_REPEATED;
		void **item = (void **)((char *)message + f->offset);
		size_t count = many ? *(size_t *)((char *)message + f->quantifier_offset) : 1;

		if (f->type != PROTOBUF_C_TYPE_STRING && f->type != PROTOBUF_C_TYPE_MESSAGE)
			continue;
		for (item = many ? *item : item; count--; item++) {
			if (f->type == PROTOBUF_C_TYPE_STRING)
				make_printable(*item);
			else if (*item)
				clean_strings(*item);
		}
	}
}

static void *clean_copy(const void *message)
{
	void *copy = ash_pb_clone(message);

	clean_strings(copy);
	return copy;
}

static void note_stopped(struct agent_link *link)
{
	for (unsigned role = 0; role < ASH_AGENT_ROLES; role++) {
		const Pb__AgentService *s = ash_agent_service(link->inventory, role);

		if (!s || !agent_service_has_stopped(s))
			link->stopped_ns[role] = 0;
		else if (!link->stopped_ns[role])
			link->stopped_ns[role] = link->inventory_ns;
	}
}

/* A client's report must not affect the servers' disks, nor put their daemons into a plan. */
static void confine(Pb__Inventory *inventory)
{
	while (inventory->n_disks)
		ash_pb_free(inventory->disks[--inventory->n_disks]);
	for (size_t i = inventory->n_services; i-- > 0;) {
		Pb__AgentService *s = inventory->services[i];

		if (ash_agent_role_is_client(s->role) || s->role == ASH_AGENT_ROLE(AGENT))
			continue;
		inventory->services[i] = inventory->services[--inventory->n_services];
		ash_pb_free(s);
	}
}

void agent_heard(struct mdm_service *svc, const Pb__Agent *agent, const Pb__AgentRequest *poll)
{
	struct agent_link *link = agent_link(svc, agent);
	Pb__Inventory too_large = PB__INVENTORY__INIT;
	struct order *o = current(link);

	link->heard_ns = svc_now(svc);
	snprintf(link->version, sizeof(link->version), "%s", poll->version);
	make_printable(link->version);
	ash_pb_free(link->backup);
	link->backup = !agent->client && poll->backup && poll->backup->header
			       ? clean_copy(poll->backup)
			       : NULL;
	if (poll->inventory) {
		bool fits = pb__inventory__get_packed_size(poll->inventory) <=
			    (agent->client ? CLIENT_INVENTORY_MAX_BYTES : INVENTORY_MAX_BYTES);

		too_large.error = (char *)"the inventory is too large";
		ash_pb_free(link->inventory);
		link->inventory = clean_copy(fits ? poll->inventory : &too_large);
		if (agent->client)
			confine(link->inventory);
		link->inventory_ns = link->heard_ns;
		note_stopped(link);
		link->judged = false;
	}
	if (o && poll->result && poll->result->id == o->pb->id)
		finish(link, o, clean_copy(poll->result), link->heard_ns);
}

static void agents_start(struct mdm_service *svc)
{
	ash_list_init(&agents_of(svc)->links);
	agents_of(svc)->since_ns = svc_now(svc);
}

const struct controller agents_controller = {
	.state_bytes = sizeof(struct svc_agents),
	.start = agents_start,
	.release = agents_forget,
	.tick = ctl_agents,
	.report = agents_health,
};
