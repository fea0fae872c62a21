// SPDX-License-Identifier: MIT
#include "server_desk.h"

#include <errno.h>

#include "mdm/core/apply/replication/replication.h"
#include "mdm/core/state/agents/agents.h"
#include "mdm/core/state/security/security.h"

#define STEP_MS 50

struct rack rack;

static struct mdm_port plain; /* the desk's own functions */
static Pb__Machine machines[HOSTS];

static struct question {
	void (*done)(void *arg, const Pb__HelloReply *hello);
	void *arg;
	unsigned host;
} questions[4];

/* ---------------------------------------------------------------- the other MDMs */

static unsigned host_of(const Pb__MdmMember *m)
{
	return (unsigned)(strtoul(strrchr(m->client_address, ':') + 1, NULL, 10) - 6611);
}

static void member_status(struct mdm_port *port, Pb__MdmStatus *s)
{
	s->reachable = !rack.mdm_down[host_of(mdm_find(rack.d.c.st, PB__KIND__KIND_MDM, s->id))];
}

/* The log follows the list of members at once. */
static size_t peers(struct mdm_port *port, struct mdm_peer *ret_peers, size_t room)
{
	size_t count = 0;

	MDM_EACH(rack.d.c.st, PB__KIND__KIND_MDM, Pb__MdmMember, m)
		ret_peers[count++] = (struct mdm_peer){.id = m->id,
						       .part = MDM_PART_VOTES,
						       .recent = !rack.mdm_down[host_of(m)],
						       .address = m->raft_address};
	return count;
}

static void greet(struct mdm_port *port, const Pb__MdmMember *m, bool only_ask, mdm_port_done done,
		  void *arg)
{
	struct ash_error err = ash_error_make(ASH_E_UNREACHABLE, "no MDM answers");

	done(arg, rack.mdm_down[host_of(m)] ? &err : &(struct ash_error){0});
}

static void check_address(struct mdm_port *port, const Pb__MdmMember *m,
			  const Pb__CmdMdmAddress *cmd, mdm_port_done done, void *arg)
{
	greet(port, m, true, done, arg);
}

static void member_hello(struct mdm_port *port, const Pb__MdmMember *m,
			 void (*done)(void *arg, const Pb__HelloReply *hello), void *arg)
{
	struct question *q = questions;

	while (q->done)
		q++;
	*q = (struct question){done, arg, host_of(m)};
}

static void answer_questions(void)
{
	for (size_t i = 0; i < sizeof(questions) / sizeof(questions[0]); i++) {
		struct question q = questions[i];
		Pb__HelloReply hello = PB__HELLO_REPLY__INIT;
		char name[16];

		if (!q.done)
			continue;
		questions[i].done = NULL;
		snprintf(name, sizeof(name), "mdm%u", q.host + 1);
		hello.mdm_name = name;
		hello.system = rack.d.c.st->system->uuid;
		hello.machine = &machines[q.host];
		hello.state = mdm_find_name(rack.d.c.st, PB__KIND__KIND_MDM, name, 0, NULL)
				      ? (char *)"follower"
				      : (char *)"uninitialised";
		q.done(q.arg, rack.mdm_down[q.host] ? NULL : &hello);
	}
}

static void add_mdms(void)
{
	Pb__MdmMember m[MDMS], *list[MDMS];
	char text[MDMS][3][24];
	COMMAND(cmd, c, MdmSet, MDM_SET, CMD_MDM_SET, mdm_set);

	for (unsigned i = 0; i < MDMS; i++) {
		snprintf(text[i][0], sizeof(text[i][0]), "mdm%u", i + 1);
		snprintf(text[i][1], sizeof(text[i][1]), "127.0.0.1:%u", 6611 + i);
		snprintf(text[i][2], sizeof(text[i][2]), "127.0.0.1:%u", 9011 + i);
		pb__mdm_member__init(list[i] = &m[i]);
		m[i].id = i ? rack.d.c.st->next_id + i : 1;
		m[i].name = text[i][0];
		m[i].client_address = text[i][1];
		m[i].raft_address = text[i][2];
	}
	c.members = list;
	c.n_members = MDMS;
	must(&rack.d.c, &cmd);
}

/* ---------------------------------------------------------------- the leader */

static uint64_t unix_ms(struct mdm_port *port)
{
	return plain.unix_ms(port) + (uint64_t)rack.wall_offset_ms;
}

static void propose(struct mdm_port *port, const uint8_t *data, size_t bytes,
		    void (*done)(void *arg, int result, const struct mdm_result *res), void *arg)
{
	Pb__Command *cmd = pb__command__unpack(NULL, bytes, data);
	bool by_operation =
		cmd->step || (cmd->c_case == PB__COMMAND__C_OPERATION && !*cmd->operation->actor);

	if (by_operation && ++rack.commands == rack.change_at && rack.change)
		rack.d.hold = true;
	ash_pb_free(cmd);
	plain.propose(port, data, bytes, done, arg);
}

void rack_change_leader(void)
{
	mdm_service_role(rack.d.svc, false, NULL);
	rack.d.fail_with = rack.change == BEFORE_COMMIT ? -EIO : 0;
	rack.d.hold = false;
	desk_run(&rack.d);
	rack.d.fail_with = 0;
	mdm_service_role(rack.d.svc, true, "127.0.0.1:6611");
	rack.changes++;
}

/* ---------------------------------------------------------------- target nodes */

uint64_t rack_start_target(unsigned host)
{
	Pb__SdcRegister reg = PB__SDC_REGISTER__INIT;
	Pb__Request req = PB__REQUEST__INIT;
	uint8_t guid[16];
	char name[16];

	snprintf(name, sizeof(name), "sdt%u", host + 1);
	assert_int_equal(add_sdc(&rack.d.c, name, 80 + host), 0);
	rack.targets[host] = desk_client(&rack.d, "sdc", 80 + host, 80 + host);
	rack_report(rack.targets[host], host);
	uuid_of(80 + host, guid);
	reg.guid = (ProtobufCBinaryData){sizeof(guid), guid};
	req.r_case = PB__REQUEST__R_SDC_REGISTER;
	req.sdc_register = &reg;
	assert_int_equal(desk_ask(rack.targets[host], &req), 0);
	return rack.targets[host]->s->sdc;
}

static void send_target_heartbeats(void)
{
	Pb__TargetHeartbeat beat = PB__TARGET_HEARTBEAT__INIT;
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Portal portal = PB__PORTAL__INIT;

	portal.protocol = PB__TARGET_PROTOCOL__TARGET_ISCSI;
	portal.host = (char *)"192.0.2.1";
	portal.port = 3260;
	beat.portals = (Pb__Portal *[]){&portal};
	beat.n_portals = 1;
	req.r_case = PB__REQUEST__R_TARGET_HEARTBEAT;
	req.target_heartbeat = &beat;
	for (unsigned i = 0; i < HOSTS && !rack.d.hold; i++)
		if (rack.targets[i])
			desk_ask(rack.targets[i], &req);
}

/* ---------------------------------------------------------------- agents */

void rack_enrol(uint8_t key[ASH_KEY_BYTES], enum ash_identity_kind kind, unsigned host,
		const char *name)
{
	Pb__Credential c = PB__CREDENTIAL__INIT;

	memset(key, 0, ASH_KEY_BYTES);
	key[0] = (uint8_t)kind;
	key[1] = (uint8_t)host;
	key[2] = (uint8_t)(host >> 8);
	c.key = (ProtobufCBinaryData){ASH_KEY_BYTES, key};
	c.kind = kind;
	c.name = (char *)name;
	if (!rack.d.c.st->secrets->security)
		rack.d.c.st->secrets->security = ash_pb_clone(mdm_security(rack.d.c.st));
	MDM_LIST_ADD(rack.d.c.st->secrets->security, credentials, &c);
}

void rack_add_agent(unsigned host)
{
	Pb__AgentDaemon sds = PB__AGENT_DAEMON__INIT;
	Pb__Agent a = PB__AGENT__INIT, *agent;
	uint8_t key[ASH_KEY_BYTES];
	char name[8];

	snprintf(name, sizeof(name), "host%u", host + 1);
	rack_enrol(key, ASH_ID_SERVER, host, name);
	a.key = sds.key = (ProtobufCBinaryData){ASH_KEY_BYTES, key};
	a.name = name;
	a.address = (char *)"127.0.0.9";
	a.accepted = a.adopted = true;
	if (!rack.d.c.st->secrets->agents)
		rack.d.c.st->secrets->agents = ash_pb_clone(mdm_agents(rack.d.c.st));
	agent = MDM_LIST_ADD(rack.d.c.st->secrets->agents, agents, &a);
	snprintf(name, sizeof(name), "sds%u", host + 1);
	rack_enrol(key, ASH_ID_SDS, host, name);
	sds.role = ASH_AGENT_ROLE(SDS);
	sds.name = name;
	MDM_LIST_ADD(agent, daemons, &sds);
}

/* ---------------------------------------------------------------- the SDSs */

void rack_report(struct desk_client *c, unsigned host)
{
	ash_pb_free(c->s->machine);
	c->s->machine = census_clean_report(&machines[host]);
}

void rack_report_mdm(unsigned host)
{
	rack.d.port.machine = &machines[host];
}

static void open_disks(struct desk_server *s)
{
	struct mdm_state *st = rack.d.c.st;

	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		bool adding = dev->state == PB__DEVICE_STATE__DEVICE_ADDING;

		if (dev->sds != s->id || !(adding || dev->relocated) || rack.slow_disks)
			continue;
		if (rack.bad_path && !strcmp(dev->path, rack.bad_path))
			assert_int_equal(fail_device(&rack.d.c, dev->id, 0), 0);
		else
			assert_int_equal(
				desk_open_device(&rack.d, s, dev->id, dev->incarnation + 1), 0);
		return;
	}
}

/* moves.c finds a server by the one device that it knows of it. */
static void build_replicas(void)
{
	for (uint32_t pg = 0; pg < GROUPS; pg++) {
		const struct mdm_row *r = row(&rack.d, pg);
		const Pb__Device *primary =
			r->primary ? mdm_device(rack.d.c.st, r->replica[r->primary - 1].device)
				   : NULL;
		bool applied;

		for (struct desk_server *s = desk_servers; s < desk_servers + HOSTS; s++) {
			if (!primary || s->id != primary->sds || !s->alive || rack.d.hold)
				continue;
			if (r->handover)
				report(&rack.d, s, PB__PG_ACTION__PG_HANDED, pg,
				       r->replica[r->handover - 1].device, &applied);
			else if (third(r))
				report(&rack.d, s, PB__PG_ACTION__PG_JOIN, pg, third(r)->device,
				       &applied);
		}
	}
}

static void serve(struct desk_server *s)
{
	uint8_t uuid[16];
	const Pb__Sds *sds;

	uuid_of(s->uuid, uuid);
	sds = mdm_find_sds_uuid(rack.d.c.st, &(ProtobufCBinaryData){16, uuid});
	if (sds && s->c && !s->id) {
		s->id = sds->id;
		assert_int_equal(desk_register(&rack.d, s), 0);
	}
	s->alive &= sds != NULL;
	if (s->alive)
		open_disks(s);
}

void rack_pass(unsigned ms)
{
	for (unsigned t = 0; t < ms; t += STEP_MS) {
		desk_pass(&rack.d, STEP_MS);
		if (rack.d.hold && rack.change)
			rack_change_leader();
		answer_questions();
		for (unsigned i = 0; i < HOSTS && !rack.d.hold; i++)
			serve(&desk_servers[i]);
		build_replicas();
		send_target_heartbeats();
		if (rack.each_step)
			rack.each_step();
	}
}

void rack_start_new_host(void)
{
	unsigned host = rack.d.c.sdss++;
	struct desk_server *s = &desk_servers[host];

	*s = (struct desk_server){.uuid = 100 + host, .process = 200 + host};
	pb__pg_progress__init(&s->resync);
	pb__device_stats__init(&s->stats);
	assert_int_equal(desk_register(&rack.d, s), ASH_E_NOT_FOUND);
	rack_report(s->c, host);
}

void rack_kill(unsigned host)
{
	desk_servers[host].alive = false;
	desk_hang_up(desk_servers[host].c);
	desk_servers[host].c = NULL;
	rack.mdm_down[host] = true;
	if (rack.targets[host])
		desk_hang_up(rack.targets[host]);
	rack.targets[host] = NULL;
}

void rack_open(unsigned hosts)
{
	static char names[HOSTS][8];
	struct desk *d = &rack.d;

	memset(&rack, 0, sizeof(rack));
	memset(questions, 0, sizeof(questions));
	for (unsigned i = 0; i < HOSTS; i++) {
		snprintf(names[i], sizeof(names[i]), "host%u", i + 1);
		pb__machine__init(&machines[i]);
		machines[i].id = 1000 + i;
		machines[i].hostname = names[i];
		machines[i].release = (char *)"0.5.0";
	}
	desk_open(d);
	plain = d->port;
	d->port.machine = &machines[0];
	d->port.unix_ms = unix_ms;
	d->port.propose = propose;
	d->port.peers = peers;
	d->port.greet = greet;
	d->port.check_address = check_address;
	d->port.member_status = member_status;
	d->port.member_hello = member_hello;
	add_mdms();
	d->c.domain = add_domain(&d->c, "pd1");
	d->c.pool = add_pool(&d->c, "pool1", d->c.domain, GROUPS);
	for (unsigned i = 0; i < hosts; i++) {
		add_server(d, rack.set[i] = add_fault_set(&d->c, names[i], d->c.domain));
		rack_report(desk_servers[i].c, i);
	}
	rack_pass(1000);
	desk_volume(d, NULL);
	rack.cli = desk_client(d, "cli", 55, 56);
	rack_pass(2000);
	assert_int_equal(in_state(d, 2), GROUPS);
}

void rack_close(void)
{
	desk_close(&rack.d);
}

/* ---------------------------------------------------------------- the administrator */

int rack_ask(Pb__Command__CCase c_case, void *body)
{
	unsigned before = rack.cli->replies;
	Pb__Command cmd = PB__COMMAND__INIT;
	ADMIN(admin, cmd);

	cmd.c_case = c_case;
	cmd.domain_add = body;
	desk_admin(rack.cli, &admin);
	for (unsigned ms = 0; rack.cli->replies == before; ms += STEP_MS) {
		assert_true(ms <= SVC_ADMIN_MS + STEP_MS);
		rack_pass(STEP_MS);
	}
	return rack.cli->reply->error ? rack.cli->reply->error->code : 0;
}

int rack_ask_server(Pb__ServerOp op, const char *name, uint32_t hold_s)
{
	Pb__CmdServer c = PB__CMD_SERVER__INIT;

	c.op = op;
	c.name = (char *)name;
	c.hold_s = hold_s;
	return rack_ask(PB__COMMAND__C_SERVER, &c);
}

const Pb__Server *rack_server(const char *name)
{
	desk_ask_status(rack.cli);
	for (size_t i = 0; i < rack.cli->reply->query->n_servers; i++)
		if (!strcmp(rack.cli->reply->query->servers[i]->name, name))
			return rack.cli->reply->query->servers[i];
	return NULL;
}

unsigned rack_events(const char *code)
{
	unsigned count = 0;

	for (size_t i = 0; i < rack.d.c.st->events_count; i++)
		count += !strcmp(rack.d.c.st->events[i]->code, code);
	return count;
}
