// SPDX-License-Identifier: MIT
/* Groups the daemons into servers: by the machine that they report, else by their address. */
#include <ctype.h>
#include <inttypes.h>
#include <stdlib.h>

#include "common/base/address.h"
#include "common/base/clean.h"
#include "common/base/server_id.h"
#include "mdm/core/apply/replication/replication.h"
#include "mdm/core/control/agents/servers.h"
#include "mdm/core/control/targets/targets.h"
#include "mdm/core/state/agents/agents.h"
#include "mdm/core/state/agents/operations.h"
#include "mdm/core/state/security/security.h"

#define HOSTNAME_MAX 63
#define RELEASE_MAX 31

struct survey {
	struct mdm_service *svc;
	Pb__Server found;	    /* only a list of the daemons, in the order of their rank */
	struct ash_htab sessions;   /* by the id of their SDS or SDC */
	struct ash_htab companions; /* ids of the gateways and replication daemons in @found */
	struct ash_htab by_id, by_address, by_name;
	struct census result;
};

static void put(struct ash_htab *t, uint64_t key, void *value)
{
	if (ash_htab_put(t, key, value))
		abort();
}

static char *clean_text(const char *text, size_t most, char *buf)
{
	size_t length = 0;

	for (; text[length] && length < most; length++)
		buf[length] = isalnum((unsigned char)text[length]) || strchr(".-_+~", text[length])
				      ? text[length]
				      : '_';
	buf[length] = '\0';
	return buf;
}

Pb__Machine *census_clean_report(const Pb__Machine *report)
{
	char hostname[HOSTNAME_MAX + 1], release[RELEASE_MAX + 1];
	Pb__Machine clean = PB__MACHINE__INIT;

	if (!report)
		return NULL;
	clean.id = report->id & ASH_SERVER_ID_MAX;
	clean.boot = report->boot;
	clean.certificate_expires_unix_s = report->certificate_expires_unix_s;
	clean.hostname = clean_text(report->hostname, HOSTNAME_MAX, hostname);
	clean.release = clean_text(report->release, RELEASE_MAX, release);
	return ash_pb_clone(&clean);
}

/* ---------------------------------------------------------------- the daemons */

char *census_host_of(const char *address, char buf[ASH_ADDRESS_TEXT])
{
	bool bracketed = *address == '[';

	address += bracketed;
	snprintf(buf, ASH_ADDRESS_TEXT, "%.*s", (int)strcspn(address, bracketed ? "]" : ":"),
		 address);
	return buf;
}

bool census_parse_ip(const char *text, uint8_t ret_ip[16])
{
	memcpy(ret_ip, (uint8_t[16]){[10] = 0xff, [11] = 0xff}, 16);
	return inet_pton(AF_INET, text, ret_ip + 12) == 1 || inet_pton(AF_INET6, text, ret_ip) == 1;
}

/* @d borrows. With a session its report counts, otherwise the replicated one. */
static void add(struct survey *v, Pb__Daemon d, const struct mdm_session *s)
{
	const Pb__Daemon *record = mdm_daemon_record(v->svc->st, d.kind, d.id);

	if (s)
		d.machine = s->machine;
	else if (record)
		d.machine = record->machine;
	if (!d.key.len && record)
		d.key = record->key;
	if (!*d.address && s)
		d.address = (char *)s->principal.source;
	MDM_LIST_ADD(&v->found, daemons, &d);
}

static Pb__Daemon daemon_of(Pb__DaemonKind kind, uint64_t id, const char *name, bool up)
{
	Pb__Daemon d = PB__DAEMON__INIT;

	d.kind = kind;
	d.id = id;
	d.name = (char *)name;
	d.up = up;
	return d;
}

static ProtobufCBinaryData key_of(const struct mdm_session *s, enum ash_identity_kind kind)
{
	if (!s || s->identity.kind != kind)
		return (ProtobufCBinaryData){0};
	return (ProtobufCBinaryData){ASH_KEY_BYTES, (uint8_t *)s->identity.key};
}

/* Of an SDC's several processes the target daemon counts, else the first. */
static bool stands_for_sdc(struct survey *v, const struct mdm_session *s)
{
	const Pb__TargetNode *node = mdm_target_node(v->svc->st, s->sdc);

	if (node)
		return !memcmp(targets_record(v->svc, node)->process, s->process, 16);
	return !ash_htab_get(&v->sessions, s->sdc);
}

static void index_sessions(struct survey *v)
{
	ash_list_each(it, &v->svc->sessions) {
		struct mdm_session *s = ash_container_of(it, struct mdm_session, node);
		const Pb__Sds *sds = mdm_sds(v->svc->st, s->sds);

		if (sds && svc_is_process_of(s, sds))
			put(&v->sessions, s->sds, s);
		else if (s->sdc && stands_for_sdc(v, s))
			put(&v->sessions, s->sdc, s);
	}
}

static void add_sdss(struct survey *v)
{
	MDM_EACH(v->svc->st, PB__KIND__KIND_SDS, Pb__Sds, sds) {
		Pb__Daemon d = daemon_of(MDM_DAEMON(SDS), sds->id, sds->name, sds->up);
		char endpoint[ASH_ADDRESS_TEXT], host[ASH_ADDRESS_TEXT];

		d.address = census_host_of(
			sds->n_endpoints ? ash_address_text(sds->endpoints[0]->ip.data, 0, endpoint)
					 : sds->control_address,
			host);
		add(v, d, ash_htab_get(&v->sessions, sds->id));
	}
}

bool census_mdm_is_up(struct mdm_service *svc, const Pb__MdmMember *m)
{
	Pb__MdmStatus *s;
	bool up;

	if (!svc->port->member_status || m->id == svc->own_id)
		return true;
	s = ash_pb_clone(&(Pb__MdmStatus)PB__MDM_STATUS__INIT);
	s->id = m->id;
	s->role = m->role;
	svc->port->member_status(svc->port, s);
	up = s->reachable && strcmp(s->state, "joining") != 0;
	ash_pb_free(s);
	return up;
}

static void add_mdms(struct survey *v)
{
	MDM_EACH(v->svc->st, PB__KIND__KIND_MDM, Pb__MdmMember, m) {
		Pb__Daemon d =
			daemon_of(MDM_DAEMON(MDM), m->id, m->name, census_mdm_is_up(v->svc, m));
		const Pb__Machine *report;
		char host[ASH_ADDRESS_TEXT];

		d.address = census_host_of(m->client_address, host);
		if (!servers_mdm_report(v->svc, m->id, &report)) {
			add(v, d, NULL);
			continue;
		}
		d.machine = (Pb__Machine *)report;
		MDM_LIST_ADD(&v->found, daemons, &d);
	}
}

static void add_target_nodes(struct survey *v)
{
	const Pb__Targets *t = mdm_targets(v->svc->st);

	for (size_t i = 0; i < t->n_nodes; i++) {
		const Pb__TargetNode *node = t->nodes[i];
		const struct mdm_session *s = ash_htab_get(&v->sessions, node->sdc);
		Pb__Daemon d =
			daemon_of(MDM_DAEMON(TARGET), node->sdc,
				  mdm_name(v->svc->st, PB__KIND__KIND_SDC, node->sdc), node->up);

		d.key = key_of(s, ASH_ID_SDC);
		if (!s && node->n_portals)
			d.address = node->portals[0]->host;
		add(v, d, s);
	}
}

static void add_new_sds(struct survey *v, const struct mdm_session *s)
{
	Pb__Daemon d = daemon_of(MDM_DAEMON(SDS), 0, s->name, true);
	char host[ASH_ADDRESS_TEXT], name[HOSTNAME_MAX + 1];

	d.name = clean_text(s->identity.kind == ASH_ID_SDS ? s->identity.name : s->name,
			    HOSTNAME_MAX, name);
	d.new_uuid = (ProtobufCBinaryData){16, (uint8_t *)s->uuid};
	d.new_address = (char *)s->sds_address;
	d.address = census_host_of(s->sds_address, host);
	if (!mdm_find_sds_uuid(v->svc->st, &d.new_uuid))
		add(v, d, s);
}

/* A gateway, SNMP agent or replication daemon. Once security is enforced, a name alone proves
 * nothing. */
static void add_companion(struct survey *v, const struct mdm_session *s, Pb__DaemonKind kind,
			  enum ash_identity_kind identity)
{
	Pb__Daemon d = daemon_of(kind, 0, s->name + strlen("ashlar-"), true);

	d.key = key_of(s, identity);
	if (d.key.len) {
		d.name = (char *)s->identity.name;
		d.id = ash_hash64(d.key.data, d.key.len);
	} else if (s->identity.kind != ASH_ID_MDM &&
		   mdm_security_mode(v->svc->st) == PB__SECURITY_MODE__SECURITY_ENFORCED) {
		return;
	} else {
		d.id = ash_server_id(d.name, s->principal.source) ^
		       (s->machine ? s->machine->id : 0);
	}
	d.id = (d.id & ASH_SERVER_ID_MAX) ?: 1;
	if (ash_htab_get(&v->companions, d.id))
		return;
	put(&v->companions, d.id, v);
	add(v, d, s);
}

static void add_other_sessions(struct survey *v)
{
	ash_list_each(it, &v->svc->sessions) {
		const struct mdm_session *s = ash_container_of(it, struct mdm_session, node);

		if (*s->sds_address && !mdm_sds(v->svc->st, s->sds))
			add_new_sds(v, s);
		else if (s->role == SVC_CLI &&
			 (!strcmp(s->name, "ashlar-gateway") || !strcmp(s->name, "ashlar-snmp")))
			add_companion(v, s, MDM_DAEMON(GATEWAY), ASH_ID_GATEWAY);
		else if (s->role == SVC_CLI && !strcmp(s->name, "ashlar-sdr"))
			add_companion(v, s, MDM_DAEMON(SDR), ASH_ID_SDR);
	}
}

/* ---------------------------------------------------------------- grouping */

static uint64_t machine_of(const Pb__Daemon *d)
{
	return d->machine ? d->machine->id : 0;
}

static uint64_t address_id(const char *address)
{
	return ash_server_id("address", address);
}

/* The only server with a daemon at that address, or NULL. */
static Pb__Server *server_at(struct survey *v, const char *address)
{
	void *server = *address ? ash_htab_get(&v->by_address, address_id(address)) : NULL;

	return server == v ? NULL : server;
}

static Pb__Server *server_with_id(struct survey *v, uint64_t id)
{
	Pb__Server *server = ash_htab_get(&v->by_id, id);

	if (server)
		return server;
	server = ash_pb_clone(&(Pb__Server)PB__SERVER__INIT);
	server->id = id;
	put(&v->by_id, id, server);
	v->result.servers = mdm_list_grow(v->result.servers, v->result.count);
	v->result.servers[v->result.count++] = server;
	return server;
}

static void join(Pb__Server *server, Pb__Daemon *d)
{
	server->daemons = mdm_list_grow(server->daemons, server->n_daemons);
	server->daemons[server->n_daemons++] = d;
	server->by_address |= daemon_is_member(d) && !machine_of(d);
}

static void group(struct survey *v)
{
	for (size_t i = 0; i < v->found.n_daemons; i++) {
		const Pb__Daemon *d = v->found.daemons[i];
		Pb__Server *server = machine_of(d) ? server_with_id(v, machine_of(d)) : NULL;
		void *other = ash_htab_get(&v->by_address, address_id(d->address));

		if (server) /* @v marks an address that several machines have */
			put(&v->by_address, address_id(d->address),
			    other && other != server ? (void *)v : server);
	}
	for (size_t i = 0; i < v->found.n_daemons; i++) {
		Pb__Daemon *d = v->found.daemons[i];
		uint64_t id = machine_of(d);

		if (!id && server_at(v, d->address))
			id = server_at(v, d->address)->id;
		else if (!id)
			id = address_id(*d->address ? d->address : d->name);
		join(server_with_id(v, id), d);
	}
	v->found.n_daemons = 0;
}

/* ---------------------------------------------------------------- daemons that make no server */

static Pb__Server *server_of_session(struct survey *v, const struct mdm_session *s)
{
	if (s->machine && s->machine->id)
		return ash_htab_get(&v->by_id, s->machine->id);
	return server_at(v, s->principal.source)
		       ?: ash_htab_get(&v->by_id, address_id(s->principal.source));
}

static void attach(struct survey *v, Pb__Server *server, Pb__Daemon d, const struct mdm_session *s)
{
	add(v, d, s);
	join(server, v->found.daemons[--v->found.n_daemons]);
}

static void add_clients(struct survey *v)
{
	MDM_EACH(v->svc->st, PB__KIND__KIND_SDC, Pb__Sdc, sdc) {
		const struct mdm_session *s = ash_htab_get(&v->sessions, sdc->id);
		Pb__Server *server = s && !sdc->temporary ? server_of_session(v, s) : NULL;
		Pb__Daemon d = daemon_of(MDM_DAEMON(CLIENT), sdc->id, sdc->name, true);

		d.key = key_of(s, ASH_ID_SDC);
		if (server && !mdm_target_node(v->svc->st, sdc->id))
			attach(v, server, d, s);
	}
}

/* A replacement of their server must still revoke their credentials. */
static void add_absent_holders(struct survey *v)
{
	const struct mdm_state *st = v->svc->st;
	const Pb__ServerRecords *records = mdm_server_records(st);

	for (size_t i = mdm_daemon_place(st, MDM_DAEMON(GATEWAY), 0); i < records->n_daemons; i++) {
		const Pb__Daemon *r = records->daemons[i];
		Pb__Server *server = ash_htab_get(&v->by_id, machine_of(r));
		const Pb__Credential *c =
			r->key.len == ASH_KEY_BYTES ? mdm_credential_by_key(st, r->key.data) : NULL;
		bool client = r->kind == MDM_DAEMON(CLIENT);

		if (!server || !census_has_members(server) || !c || c->revoked ||
		    ash_htab_get(client ? &v->sessions : &v->companions, r->id) ||
		    (client && mdm_target_node(st, r->id)))
			continue;
		attach(v, server, daemon_of(r->kind, r->id, mdm_credential_name(st, c), false),
		       NULL);
	}
}

/* ---------------------------------------------------------------- the servers */

bool census_has_members(const Pb__Server *server)
{
	for (size_t i = 0; i < server->n_daemons; i++)
		if (daemon_is_member(server->daemons[i]))
			return true;
	return false;
}

/* A server with an agent has the agent's name, so that all commands take the same one. */
static void name_after_agents(struct survey *v)
{
	const struct mdm_state *st = v->svc->st;
	struct ash_htab by_sds = {0};

	for (size_t i = 0; i < v->result.count && mdm_agents(st)->n_agents; i++)
		SERVER_EACH(v->result.servers[i], SDS, d)
			if (daemon_is_member(d))
				put(&by_sds, d->id, v->result.servers[i]);
	MDM_EACH_AGENT(st, agent) {
		const Pb__Sds *sds =
			agent->accepted ? mdm_agent_object(st, agent, ASH_AGENT_ROLE(SDS)) : NULL;
		Pb__Server *server = sds ? ash_htab_get(&by_sds, sds->id) : NULL;

		if (!server || *server->name)
			continue;
		mdm_set_string(&server->name, agent->name);
		put(&v->by_name, ash_server_id("name", agent->name), server);
	}
	ash_htab_done(&by_sds);
}

/* A running daemon knows of a renamed host. Of two namesakes, the older keeps the plain name. */
static void choose_name(struct survey *v, Pb__Server *server)
{
	const Pb__Daemon *first = server->daemons[0], *source = NULL;
	char name[100];

	for (size_t i = 0; i < server->n_daemons; i++) {
		const Pb__Daemon *d = server->daemons[i];

		if (d->machine && *d->machine->hostname && d->kind != MDM_DAEMON(CLIENT) &&
		    (!source || (!source->up && d->up)))
			source = d;
	}
	snprintf(name, sizeof(name), "%.63s",
		 source		   ? source->machine->hostname
		 : *first->address ? first->address
				   : first->name);
	if (ash_htab_get(&v->by_name, ash_server_id("name", name)))
		snprintf(name + strlen(name), sizeof(name) - strlen(name), "-%06" PRIx64,
			 server->id & 0xffffff);
	put(&v->by_name, ash_server_id("name", name), server);
	mdm_set_string(&server->name, name);
}

static void complete(struct survey *v, Pb__Server *server)
{
	const struct mdm_state *st = v->svc->st;
	const Pb__Operation *op = mdm_operation_on_server(st, server->id);
	const Pb__Hold *hold = mdm_hold(st, server->id);
	uint64_t boot = 0;

	if (!*server->name)
		choose_name(v, server);
	for (size_t i = 0; i < server->n_daemons; i++) {
		const Pb__Daemon *d = server->daemons[i];
		uint64_t its = d->up && machine_of(d) && d->kind <= MDM_DAEMON(TARGET)
				       ? d->machine->boot
				       : 0;

		server->cloned |= boot && its && boot != its;
		boot = boot ?: its;
		hold = hold ?: mdm_hold_covering(st, d->kind, d->id);
	}
	server->operation = op ? op->id : 0;
	server->hold = ash_pb_clone(hold);
	if (hold && !hold->maintenance) {
		int64_t left_ms = hold->until_ms - mdm_hold_time(st, svc_unix_ms(v->svc));

		server->hold->left_s = left_ms > 0 ? (uint32_t)((left_ms + 999) / 1000) : 0;
	}
}

static int by_id(const void *a, const void *b)
{
	uint64_t x = (*(Pb__Server *const *)a)->id, y = (*(Pb__Server *const *)b)->id;

	return (x > y) - (x < y);
}

struct census census_take(struct mdm_service *svc)
{
	struct survey v = {.svc = svc};

	index_sessions(&v);
	add_sdss(&v);
	add_mdms(&v);
	add_target_nodes(&v);
	add_other_sessions(&v);
	group(&v);
	add_clients(&v);
	add_absent_holders(&v);
	name_after_agents(&v);
	for (size_t i = 0; i < v.result.count; i++)
		complete(&v, v.result.servers[i]);
	if (v.result.count)
		qsort(v.result.servers, v.result.count, sizeof(*v.result.servers), by_id);
	free(v.found.daemons);
	ash_htab_done(&v.sessions);
	ash_htab_done(&v.companions);
	ash_htab_done(&v.by_id);
	ash_htab_done(&v.by_address);
	ash_htab_done(&v.by_name);
	return v.result;
}

void census_done(struct census *c)
{
	for (size_t i = 0; i < c->count; i++)
		ash_pb_free(c->servers[i]);
	free(c->servers);
	*c = (struct census){0};
}

struct ash_error census_find(const struct census *c, uint64_t id, const char *name,
			     const Pb__Server **ret_server)
{
	for (size_t i = 0; i < c->count; i++)
		if (id ? c->servers[i]->id == id : !strcmp(c->servers[i]->name, name)) {
			*ret_server = c->servers[i];
			return ash_error_ok();
		}
	if (id)
		return ash_error_make(ASH_E_NOT_FOUND, "there is no server with id %" PRIu64, id);
	if (!*name)
		return ash_error_make(ASH_E_INVALID, "no server is named");
	return ash_error_make(ASH_E_NOT_FOUND,
			      "there is no server \"%.100s\"; see `ashlar server list`", name);
}
