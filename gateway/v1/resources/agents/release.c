// SPDX-License-Identifier: MIT
/*
 * Uploads a release. Each request has one part of one file, which goes straight to the agents, so
 * the gateway keeps nothing and any gateway can take the next part. The servers verify the release.
 */
#include <sodium.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/map/agents/agent_roles.h"
#include "gateway/v1/resources/agents/agent.h"

#define SENDERS 16 /* the leader relays a part on its tick, so one sender would mostly wait */

struct delivery {
	const Pb__AgentStatus *server;
	bool optional; /* a client that was not named; the upgrade leaves it out if this fails */
	struct ash_error err;
};

struct upload {
	const struct gw_request *r;
	Pb__AgentOrder order;
	struct delivery *deliveries;
	size_t count;
	atomic_size_t next;
	atomic_bool failed;
};

static void *send_parts(void *arg)
{
	struct upload *u = arg;
	struct gw_request r = {.gw = u->r->gw, .peer = u->r->peer, .user = u->r->user};
	Pb__AgentRequest body = PB__AGENT_REQUEST__INIT;
	Pb__Request req = PB__REQUEST__INIT;

	body.op = PB__AGENT_OP__AGENT_RELAY;
	body.order = &u->order;
	req.r_case = PB__REQUEST__R_AGENT;
	req.agent = &body;
	for (size_t i; !u->failed && (i = u->next++) < u->count;) {
		struct ash_error err;
		Pb__Reply *reply;

		body.server = u->deliveries[i].server->agent->name;
		reply = gw_call(&r, &req, &err);
		if (!reply)
			u->deliveries[i].err = err;
		if (!reply && !u->deliveries[i].optional)
			u->failed = true;
		ash_pb_free(reply);
	}
	return NULL;
}

/* The calling thread sends too, so a thread that cannot start only costs time. */
static bool deliver(struct v1_call *c, struct upload *u)
{
	pthread_t threads[SENDERS - 1];
	size_t started = 0;
	json_t *names;

	while (started + 1 < MIN(u->count, SENDERS) &&
	       !pthread_create(&threads[started], NULL, send_parts, u))
		started++;
	send_parts(u);
	while (started)
		pthread_join(threads[--started], NULL);
	for (size_t i = 0; i < u->count; i++)
		if (ash_failed(&u->deliveries[i].err) && !u->deliveries[i].optional)
			return v1_fail_refused(c, &u->deliveries[i].err);
	names = json_array();
	for (size_t i = 0; i < u->count; i++)
		if (!ash_failed(&u->deliveries[i].err))
			json_array_append_new(names,
					      gw_json_text(u->deliveries[i].server->agent->name));
	gw_set(c->result, "servers", names);
	return true;
}

static bool is_named(const json_t *names, const char *name)
{
	for (size_t i = 0; i < json_array_size(names); i++)
		if (!strcmp(json_string_value(json_array_get(names, i)), name))
			return true;
	return false;
}

static bool check_names(struct v1_call *c, const struct gw_table *agents, const json_t *names)
{
	for (size_t i = 0; i < json_array_size(names); i++) {
		const char *name = json_string_value(json_array_get(names, i));
		bool known = false;

		for (size_t k = 0; k < agents->count && !known; k++) {
			const Pb__Agent *agent =
				((const Pb__AgentStatus *)agents->objects[k]->pb)->agent;

			known = agent->accepted && !strcmp(agent->name, name);
		}
		if (!known)
			return v1_fail(c, V1_INVALID, "names",
				       "No accepted server is called \"%s\"", name);
	}
	return true;
}

static bool check_ready(struct v1_call *c, const Pb__AgentStatus *s)
{
	/* Also right after a change of leader, so the caller should try again. */
	if (!s->connected || !s->inventory || *s->inventory->error)
		return v1_fail(c, V1_WRONG_STATE, NULL, "The agent of server \"%s\" is not ready",
			       s->agent->name);
	return *s->inventory->package_format ||
	       v1_fail(c, V1_UNSUPPORTED, NULL,
		       "Server \"%s\" does not run a signed release; install one there by hand first",
		       s->agent->name);
}

/* A package goes only to the servers of its format. */
static bool choose_servers(struct v1_call *c, const struct gw_table *agents, struct upload *u)
{
	const json_t *names = json_object_get(c->args, "names");
	bool any = false;

	if (!check_names(c, agents, names))
		return false;
	for (size_t i = 0; i < agents->count; i++) {
		const Pb__AgentStatus *s = agents->objects[i]->pb;

		if (json_array_size(names) ? !is_named(names, s->agent->name) : !s->agent->accepted)
			continue;
		if (!json_array_size(names) &&
		    ash_agent_skips_release(s->agent, s->connected, s->inventory))
			continue;
		if (!check_ready(c, s))
			return false;
		any = true;
		if (u->order.file != PB__STAGED_FILE__STAGED_PACKAGE ||
		    !strcmp(s->inventory->package_format, v1_text(c, "file")))
			u->deliveries[u->count++] = (struct delivery){
				.server = s,
				.optional = s->agent->client && !json_array_size(names)};
	}
	return any || v1_fail(c, V1_WRONG_STATE, NULL, "No server has an agent");
}

static Pb__StagedFile staged_file(const char *name)
{
	if (!strcmp(name, "manifest"))
		return PB__STAGED_FILE__STAGED_MANIFEST;
	return strcmp(name, "signature") ? PB__STAGED_FILE__STAGED_PACKAGE
					 : PB__STAGED_FILE__STAGED_SIGNATURE;
}

bool v1_upload_release(struct v1_call *c)
{
	struct upload u = {.r = c->r, .order = PB__AGENT_ORDER__INIT};
	ash_auto_free uint8_t *data = ash_xcalloc(1, V1_RELEASE_PART_BYTES);
	ash_auto_free struct delivery *deliveries = NULL;
	const char *text = v1_text(c, "data");
	enum ash_user_role role = c->r->user.role;
	const struct gw_table *agents;

	/* The MDM checks this too, but the refusals below would come first. */
	if (role != ASH_USER_ADMINISTRATOR && role != ASH_USER_SUPERUSER)
		return v1_fail(c, V1_FORBIDDEN, NULL,
			       "Permission denied: an upload needs the role Administrator");
	if (sodium_base642bin(data, V1_RELEASE_PART_BYTES, text, strlen(text), NULL,
			      &u.order.data.len, NULL, sodium_base64_VARIANT_ORIGINAL))
		return v1_fail(c, V1_INVALID, "data", "data must be Base64, with padding");
	agents = v1_objects(c, &v1_agent);
	if (!agents)
		return false;
	u.order.verb = PB__AGENT_VERB__VERB_STAGE;
	u.order.file = staged_file(v1_text(c, "file"));
	u.order.offset = v1_number(c, "offset");
	u.order.data.data = data;
	deliveries = ash_xcalloc(agents->count + 1, sizeof(*deliveries));
	u.deliveries = deliveries;
	return choose_servers(c, agents, &u) && deliver(c, &u);
}
