// SPDX-License-Identifier: MIT
/* Restarts and upgrades, and the replacement of a server, with agents that the test plays. */
#include "common/map/agents/disks.h"
#include "mdm/core/apply/replication/replication.h"
#include "mdm/core/control/agents/disk_guard.h"
#include "mdm/core/control/agents/operations.h"
#include "mdm/core/state/security/security.h"
#include "server_desk.h"

#define OP MDM_OPERATION_OP
#define STATE ASH_PROCEDURE_STATE
#define ROLE ASH_AGENT_ROLE
#define ST rack.d.c.st
#define STEP_MS 100
#define SERVICES 4
#define NEW "0.5.1-1"

static const Pb__AgentRole roles[SERVICES] = {ROLE(SDS), ROLE(MDM), ROLE(AGENT), ROLE(SDR)};

/**
 * struct host
 * @broken: its SDS does not start. @mute: its agent does not poll.
 * @lazy: its agent reports its services only with a result.
 * @has_sdr, @sdr_down: of its replication daemon.
 */
static struct host {
	char name[8];
	bool upgraded, broken, mute, lazy, has_sdr, sdr_down, outdated[SERVICES];
	unsigned restarts[SERVICES];
	Pb__Disk *disk;
} hosts[HOSTS];

static char history[200]; /* of restarts, such as "2s" for the SDS of host2 */

/* ---------------------------------------------------------------- agents */

static void report_to_leader(unsigned host, const Pb__Agent *agent, Pb__AgentResult *result)
{
	Pb__AgentService service[SERVICES], *list[SERVICES];
	Pb__AgentRequest poll = PB__AGENT_REQUEST__INIT;
	Pb__Inventory inventory = PB__INVENTORY__INIT;
	const struct host *h = &hosts[host];
	char instance[SERVICES][12];

	for (unsigned i = 0; i < SERVICES; i++) {
		pb__agent_service__init(list[i] = &service[i]);
		snprintf(instance[i], sizeof(instance[i]), "%u", h->restarts[i]);
		service[i].role = roles[i];
		service[i].instance = instance[i];
		service[i].outdated = h->outdated[i];
		service[i].running = roles[i] == ROLE(SDS)   ? desk_servers[host].alive
				     : roles[i] == ROLE(MDM) ? host < MDMS
				     : roles[i] == ROLE(SDR) ? !h->sdr_down
							     : true;
		service[i].enabled = roles[i] != ROLE(MDM) || host < MDMS;
	}
	inventory.version = (char *)(h->upgraded ? NEW : "0.5.0-1");
	inventory.package_format = (char *)"deb";
	inventory.services = list;
	inventory.n_services = SERVICES - !h->has_sdr;
	poll.inventory = h->lazy && !result ? NULL : &inventory;
	inventory.disks = (Pb__Disk **)&h->disk;
	inventory.n_disks = h->disk != NULL;
	poll.result = result;
	agent_heard(rack.d.svc, agent, &poll);
}

static void check_is_prepared(unsigned host, Pb__AgentRole role)
{
	const Pb__ServerRecords *records = mdm_server_records(ST);

	if (role == ROLE(AGENT) || role == ROLE(SDR))
		return;
	assert_int_equal(records->n_holds, 1);
	assert_string_equal(records->holds[0]->server_name, hosts[host].name);
	if (role != ROLE(SDS))
		return;
	assert_true(mdm_sds_is_away(mdm_sds(ST, rack.d.c.sds[host])));
	assert_int_equal(maintain_left(rack.d.svc, PB__KIND__KIND_SDS, rack.d.c.sds[host]), 0);
}

static void obey(unsigned host, const Pb__AgentOrder *order, Pb__AgentResult *result)
{
	struct host *h = &hosts[host];

	if (order->verb == AGENT_VERB(INSTALL) && !h->upgraded) {
		h->upgraded = true;
		memset(h->outdated, true, sizeof(h->outdated));
	}
	for (unsigned i = 0; i < SERVICES && order->verb == AGENT_VERB(RESTART); i++) {
		if (roles[i] != order->role || strtoul(order->instance, NULL, 10) != h->restarts[i])
			continue;
		check_is_prepared(host, order->role);
		h->restarts[i]++;
		h->outdated[i] = false;
		snprintf(history + strlen(history), 4, "%u%c ", (host + 1) % 10, "smar"[i]);
		if (h->broken && order->role == ROLE(SDS)) {
			desk_servers[host].alive = false;
			result->code = ASH_E_STATE;
			result->message = (char *)"systemctl failed";
		}
	}
}

static void play_agents(void)
{
	for (unsigned host = 0; host < HOSTS && !rack.d.hold; host++) {
		const Pb__Agent *agent = mdm_agent_named(ST, hosts[host].name);
		Pb__AgentResult result = PB__AGENT_RESULT__INIT;
		const Pb__AgentOrder *order;

		if (!agent || hosts[host].mute)
			continue;
		order = agent_next_order(rack.d.svc, agent);
		if (order) {
			result.id = order->id;
			obey(host, order, &result);
		}
		report_to_leader(host, agent, order ? &result : NULL);
	}
	/* The desk has one MDM, so the same service goes on as the next manager. */
	if (rack.d.transfers) {
		rack.d.transfers = 0;
		snprintf(history + strlen(history), 3, "> ");
		rack.d.svc->own_id =
			mdm_obj_id(mdm_find_name(ST, PB__KIND__KIND_MDM, "mdm2", 0, NULL));
		rack_report_mdm(1);
	}
}

static void open_hosts(unsigned count)
{
	rack_open(count);
	memset(hosts, 0, sizeof(hosts));
	*history = '\0';
	for (unsigned i = 0; i < count; i++) {
		snprintf(hosts[i].name, sizeof(hosts[i].name), "host%u", i + 1);
		rack_add_agent(i);
	}
	rack.each_step = play_agents;
	rack_pass(STEP_MS);
}

/* ---------------------------------------------------------------- the administrator */

static const Pb__Operation *newest(void)
{
	return mdm_operation(ST, mdm_operations(ST)->last_id);
}

static Pb__ProcedureState run_to_halt(void)
{
	for (unsigned ms = 0; ms < 300000 && newest()->state == STATE(RUNNING); ms += STEP_MS)
		rack_pass(STEP_MS);
	return newest()->state;
}

static void pass_until_step(Pb__StepKind kind)
{
	for (unsigned ms = 0; ash_operation_step(newest())->kind != kind; ms += 50) {
		assert_true(ms < 20000);
		rack_pass(50);
	}
}

static int start(Pb__OperationOp op, const char *release, const char *only)
{
	Pb__CmdOperation c = PB__CMD_OPERATION__INIT;

	c.op = op;
	c.release = (char *)release;
	c.settle_s = 1;
	c.servers = (char **)&only;
	c.n_servers = only != NULL;
	return rack_ask(PB__COMMAND__C_OPERATION, &c);
}

static int control(Pb__OperationOp op, uint64_t id)
{
	Pb__CmdOperation c = PB__CMD_OPERATION__INIT;

	c.op = op;
	c.operation = id;
	return rack_ask(PB__COMMAND__C_OPERATION, &c);
}

static void assert_nothing_is_away(void)
{
	assert_int_equal(mdm_server_records(ST)->n_holds, 0);
	MDM_EACH(ST, PB__KIND__KIND_SDS, Pb__Sds, sds)
		assert_false(mdm_sds_is_away(sds));
}

static void assert_succeeds(const char *restarts)
{
	if (run_to_halt() != STATE(SUCCEEDED))
		fail_msg("at \"%s\": %s", ash_operation_step(newest())->text, newest()->reason);
	assert_string_equal(history, restarts);
	assert_nothing_is_away();
	assert_int_equal(in_state(&rack.d, 2), GROUPS);
}

/* ---------------------------------------------------------------- tests */

#define ALL_THREE "2s 2m 2a 3s 3m 3a 1s > 1m 1a "

static unsigned upgrade_with(enum leader_change change, unsigned at)
{
	unsigned commands;

	open_hosts(3);
	rack.change = change;
	rack.change_at = at;
	assert_int_equal(start(OP(UPGRADE), NEW, NULL), 0);
	assert_succeeds(ALL_THREE);
	assert_int_equal(rack.changes, change != NO_CHANGE);
	assert_true(hosts[0].upgraded && hosts[1].upgraded && hosts[2].upgraded);
	commands = rack.commands;
	rack_close();
	return commands;
}

static void the_leader_changes_at_every_command(void **state)
{
	unsigned commands = upgrade_with(NO_CHANGE, 0);

	assert_true(commands >= 36);
	for (unsigned at = 1; at <= commands; at++) {
		upgrade_with(BEFORE_COMMIT, at);
		upgrade_with(AFTER_COMMIT, at);
	}
}

static void an_upgrade_without_a_release_restarts_what_is_outdated(void **state)
{
	open_hosts(4);
	assert_int_equal(start(OP(UPGRADE), "", NULL), ASH_E_STATE);
	hosts[1].outdated[2] = hosts[3].outdated[0] = true;
	assert_int_equal(start(OP(UPGRADE), "", NULL), 0);
	assert_succeeds("4s 2a ");
	assert_int_equal(rack_events("SERVER_HELD"), 1);
	rack_close();
}

static void a_broken_release_stops_at_one_server_and_resumes(void **state)
{
	open_hosts(3);
	hosts[1].broken = true;
	assert_int_equal(start(OP(UPGRADE), NEW, NULL), 0);
	assert_int_equal(run_to_halt(), STATE(PAUSED));
	assert_non_null(strstr(newest()->reason, "systemctl failed"));
	assert_nothing_is_away();
	assert_int_equal(start(OP(RESTART), "", "host3"), ASH_E_IN_USE);

	rack_pass(3000);
	assert_int_equal(control(OP(RESUME), 1), 0);
	assert_int_equal(run_to_halt(), STATE(PAUSED));
	assert_non_null(strstr(newest()->reason, "SDS \"sds2\" is down"));
	assert_int_equal(rack_events("MAINTENANCE_BEGUN"), 1);
	assert_nothing_is_away();
	assert_string_equal(history, "2s ");
	assert_false(hosts[0].upgraded || hosts[2].upgraded);
	rack_close();
}

static void a_server_that_fails_while_it_settles_is_the_last(void **state)
{
	open_hosts(3);
	assert_int_equal(start(OP(RESTART), "", NULL), 0);
	pass_until_step(ASH_STEP(AWAIT_HEALTH));
	rack.mdm_down[1] = true;
	assert_int_equal(run_to_halt(), STATE(PAUSED));
	assert_non_null(strstr(newest()->reason, "MDM \"mdm2\" is down"));
	assert_nothing_is_away();
	rack.mdm_down[1] = false;
	assert_int_equal(control(OP(RESUME), 1), 0);
	assert_succeeds(ALL_THREE);
	rack_close();
}

static void an_mdm_that_has_become_necessary_is_not_restarted(void **state)
{
	open_hosts(3);
	assert_int_equal(start(OP(RESTART), "", NULL), 0);
	pass_until_step(ASH_STEP(ENTER_MAINTENANCE));
	rack.mdm_down[2] = true;
	assert_int_equal(run_to_halt(), STATE(PAUSED));
	assert_non_null(strstr(newest()->reason, "needed for the quorum"));
	assert_string_equal(history, "2s ");
	rack.mdm_down[2] = false;
	assert_int_equal(control(OP(RESUME), 1), 0);
	assert_succeeds(ALL_THREE);
	rack_close();
}

static void a_refused_hold_is_tried_for_three_minutes(void **state)
{
	open_hosts(3);
	assert_int_equal(start(OP(UPGRADE), NEW, NULL), 0);
	rack.mdm_down[2] = true;
	rack_pass(170000);
	assert_int_equal(newest()->state, STATE(RUNNING));
	assert_int_equal(run_to_halt(), STATE(PAUSED));
	assert_non_null(strstr(newest()->reason, "cannot hold server \"host2\""));
	assert_int_equal(control(OP(RESUME), 1), 0);
	rack_pass(5000);
	rack.mdm_down[2] = false;
	assert_succeeds(ALL_THREE);
	rack_close();
}

static void a_long_wait_does_not_use_up_those_minutes(void **state)
{
	open_hosts(5);
	assert_int_equal(start(OP(UPGRADE), NEW, "host2"), 0);
	rack.mdm_down[2] = true;
	rack_pass(3000);
	assert_int_equal(ash_operation_step(newest())->kind, ASH_STEP(HOLD));
	assert_int_equal(rack_ask_server(MDM_SERVER_OP(HOLD), "host5", 200), 0);
	rack_pass(210000);
	assert_int_equal(mdm_server_records(ST)->n_holds, 0);
	rack.mdm_down[2] = false;
	assert_succeeds("2s 2m 2a ");
	rack_close();
}

static void a_reinstalled_server_is_not_waited_for_in_silence(void **state)
{
	open_hosts(3);
	assert_int_equal(start(OP(UPGRADE), NEW, NULL), 0);
	for (size_t i = 0; i < newest()->n_steps; i++)
		newest()->steps[i]->server = 0xdead;
	assert_int_equal(run_to_halt(), STATE(PAUSED));
	assert_non_null(strstr(newest()->reason, "was reinstalled"));
	rack_close();
}

/* The process may have been added again as another SDS, which is neither held nor in maintenance.
 */
static void an_sds_that_was_removed_in_its_turn_is_not_restarted(void **state)
{
	Pb__CmdRemove remove = PB__CMD_REMOVE__INIT;

	open_hosts(4);
	assert_int_equal(start(OP(RESTART), "", "host4"), 0);
	pass_until_step(ASH_STEP(ENTER_MAINTENANCE));
	rack.each_step = NULL;
	pass_until_step(ASH_STEP(RESTART));
	remove.kind = PB__KIND__KIND_SDS;
	remove.id = rack.d.c.sds[3];
	remove.force = remove.at_once = true;
	assert_int_equal(rack_ask(PB__COMMAND__C_REMOVE, &remove), 0);
	assert_null(mdm_sds(ST, remove.id));
	rack_pass(STEP_MS);
	assert_false(ash_operation_step(newest()) &&
		     ash_operation_step(newest())->kind == ASH_STEP(RESTART) &&
		     ash_operation_step(newest())->role == ROLE(SDS));
	rack_close();
}

static void an_sds_that_was_added_after_the_plan_is_not_restarted(void **state)
{
	Pb__CmdRemove remove = PB__CMD_REMOVE__INIT;
	struct desk_server *s = &desk_servers[3];

	open_hosts(4);
	remove.kind = PB__KIND__KIND_SDS;
	remove.id = s->id;
	remove.force = remove.at_once = true;
	assert_int_equal(rack_ask(PB__COMMAND__C_REMOVE, &remove), 0);
	rack_pass(20000);
	s->alive = true; /* its process waits to be added */
	report_to_leader(3, mdm_agent_named(ST, "host4"), NULL);
	s->alive = false;
	rack.each_step = NULL;
	assert_int_equal(start(OP(RESTART), "", "host4"), 0);
	assert_int_equal(ash_operation_step(newest())->role, ROLE(SDS));
	s->id = rack.d.c.sds[3] = add_sds(&rack.d.c, "sds4", rack.d.c.domain, rack.set[3], s->uuid);
	assert_int_equal(desk_register(&rack.d, s), 0);
	s->alive = true;
	rack.each_step = play_agents;
	assert_int_equal(run_to_halt(), STATE(SUCCEEDED));
	assert_string_equal(history, "4a ");
	rack_close();
}

static void only_the_operation_ends_its_hold(void **state)
{
	open_hosts(3);
	assert_int_equal(start(OP(RESTART), "", NULL), 0);
	pass_until_step(ASH_STEP(ENTER_MAINTENANCE));
	assert_int_equal(rack_ask_server(MDM_SERVER_OP(RELEASE), "host2", 0), ASH_E_IN_USE);
	SAYS(rack.cli, "run `ashlar operation pause 1`");
	assert_int_equal(rack_ask_server(MDM_SERVER_OP(HOLD), "host2", 1), ASH_E_IN_USE);
	assert_succeeds(ALL_THREE);
	rack_close();
}

/* Their repair may need an eviction, which is refused during a hold. */
static void it_does_not_hold_a_server_for_the_replicas_of_others(void **state)
{
	open_hosts(3);
	assert_int_equal(start(OP(RESTART), "", NULL), 0);
	pass_until_step(ASH_STEP(AWAIT_HEALTH));
	mdm_pool(ST, rack.d.c.pool)->rebuild_grace_ms = 3600000;
	rack_kill(2);
	rack.mdm_down[2] = false;
	rack_pass(10000);
	assert_true(in_state(&rack.d, 2) < GROUPS);
	assert_string_equal(ash_operation_step(newest())->text, "hold server \"host3\"");
	assert_nothing_is_away();
	rack_close();
}

static void start_with_sdr(void)
{
	open_hosts(3);
	hosts[1].has_sdr = true;
	assert_int_equal(start(OP(RESTART), "", NULL), 0);
	pass_until_step(ASH_STEP(AWAIT_HEALTH));
	hosts[1].lazy = true;
}

static void a_daemon_that_dies_unreported_stops_the_operation(void **state)
{
	start_with_sdr();
	hosts[1].sdr_down = true;
	assert_int_equal(run_to_halt(), STATE(PAUSED));
	assert_non_null(strstr(newest()->reason, "ashlar-sdr is not running"));
	assert_int_equal(control(OP(CANCEL), 1), 0);
	assert_int_equal(start(OP(RESTART), "", NULL), ASH_E_STATE);
	SAYS(rack.cli, "ashlar-sdr is enabled, but not running");
	assert_true(desk_status_says(&rack.d, "ashlar-sdr is enabled, but not running"));
	rack_close();
}

static void crash_sdr(void)
{
	hosts[1].restarts[3]++;
	play_agents();
}

static void a_daemon_that_keeps_crashing_stops_the_operation(void **state)
{
	start_with_sdr();
	rack.each_step = crash_sdr;
	assert_int_equal(run_to_halt(), STATE(PAUSED));
	assert_non_null(strstr(newest()->reason, "keep restarting"));
	assert_string_equal(history, "2s 2m 2r 2a ");
	rack_close();
}

static void a_server_that_dies_during_the_installation_stops_it(void **state)
{
	open_hosts(3);
	hosts[1].mute = true;
	assert_int_equal(start(OP(UPGRADE), NEW, NULL), 0);
	rack_pass(1000);
	assert_int_equal(agent_next_order(rack.d.svc, mdm_agent_named(ST, "host2"))->verb,
			 AGENT_VERB(INSTALL));
	rack_kill(1);
	assert_int_equal(run_to_halt(), STATE(PAUSED));
	assert_true(desk_status_says(&rack.d, "agent of server \"host2\" is not connected"));
	rack_close();
}

static void a_client_that_dies_during_the_installation_stops_it(void **state)
{
	Pb__AgentService *service;
	Pb__Credential *c;
	Pb__Agent *agent;

	open_hosts(4);
	agent = mdm_agent_named(ST, "host4");
	c = mdm_credential_named(ST, ASH_ID_SDS, "sds4");
	agent->client = true;
	agent->daemons[0]->role = ROLE(EXPORT_AUTH);
	c->kind = ASH_ID_SDC;
	rack_pass(STEP_MS);
	hosts[3].mute = true;
	assert_int_equal(start(OP(UPGRADE), NEW, "host4"), 0);
	rack_pass(1000);
	assert_int_equal(agent_next_order(rack.d.svc, agent)->verb, AGENT_VERB(INSTALL));
	service = agent_inventory(rack.d.svc, agent)->services[0];
	service->role = ROLE(EXPORT_AUTH);
	memcpy(rack.cli->s->identity.key, c->key.data, ASH_KEY_BYTES);
	rack_pass(100000);
	assert_int_equal(newest()->state, STATE(RUNNING));
	memset(rack.cli->s->identity.key, 0, ASH_KEY_BYTES);
	rack_pass(1000);
	assert_int_equal(newest()->state, STATE(PAUSED));
	rack_close();
}

static void report_client(unsigned number, const char *version)
{
	Pb__AgentRequest poll = PB__AGENT_REQUEST__INIT;
	Pb__Inventory inventory = PB__INVENTORY__INIT;
	Pb__AgentService own = PB__AGENT_SERVICE__INIT, *services = &own;
	const Pb__Agent *agent = mdm_agents(ST)->agents[3 + number];

	own.role = ROLE(AGENT);
	own.running = true;
	inventory.version = (char *)version;
	inventory.package_format = (char *)"deb";
	inventory.services = &services;
	inventory.n_services = 1;
	poll.inventory = &inventory;
	agent_heard(rack.d.svc, agent, &poll);
	agent_link(rack.d.svc, agent)->has_package = true;
}

/* Return: the number of the last client in the plan. */
static unsigned plan_upgrade(char note[ASH_ERROR_TEXT])
{
	Pb__CmdOperation request = PB__CMD_OPERATION__INIT, *c;
	unsigned last;

	request.op = OP(UPGRADE);
	request.release = (char *)NEW;
	c = ash_pb_clone(&request);
	assert_string_equal(operation_plan_rolling(rack.d.svc, c).message, "");
	assert_in_range(c->plan->n_steps, 1, MDM_OPERATION_STEPS_MAX);
	operation_describe_rolling(rack.d.svc, c, note, ASH_ERROR_TEXT);
	last = (unsigned)strtoul(c->plan->steps[c->plan->n_steps - 1]->agent + 2, NULL, 10);
	ash_pb_free(c);
	return last;
}

static void clients_beyond_the_step_limit_are_left_to_a_repetition(void **state)
{
	char name[8], note[ASH_ERROR_TEXT];
	uint8_t key[ASH_KEY_BYTES];
	Pb__Agent a = PB__AGENT__INIT;
	unsigned last;

	open_hosts(3);
	a.key = (ProtobufCBinaryData){ASH_KEY_BYTES, key};
	a.name = name;
	a.accepted = a.client = true;
	for (unsigned i = 0; i < 1400; i++) {
		snprintf(name, sizeof(name), "hv%u", i);
		rack_enrol(key, ASH_ID_CLIENT, i, name);
		MDM_LIST_ADD(ST->secrets->agents, agents, &a);
		report_client(i, "0.5.0-1");
	}
	last = plan_upgrade(note);
	assert_in_range(last, 1300, 1398);
	assert_non_null(strstr(note, "repeat it"));
	for (unsigned i = 0; i <= last; i++)
		report_client(i, NEW);
	assert_int_equal(plan_upgrade(note), 1399);
	assert_string_equal(note, "");
	rack_close();
}

static int change_agent(Pb__AgentChange op, const char *name, const char *serial)
{
	Pb__CmdAgent c = PB__CMD_AGENT__INIT;

	c.op = op;
	c.name = (char *)name;
	c.serial = (char *)serial;
	return rack_ask(PB__COMMAND__C_AGENT, &c);
}

static void a_server_that_loses_its_agent_is_not_left_out(void **state)
{
	open_hosts(3);
	assert_int_equal(start(OP(UPGRADE), NEW, NULL), 0);
	assert_int_equal(change_agent(MDM_AGENT_CHANGE(REMOVE), "host3", ""), 0);
	assert_int_equal(run_to_halt(), STATE(PAUSED));
	assert_non_null(strstr(newest()->reason, "the server has no agent"));
	assert_false(hosts[0].upgraded);
	rack_close();
}

static void exclusions_outlast_their_server(void **state)
{
	open_hosts(3);
	assert_int_equal(change_agent(MDM_AGENT_CHANGE(EXCLUDE), "host3", "VM"), 0);
	assert_int_equal(change_agent(MDM_AGENT_CHANGE(REMOVE), "host3", ""), 0);
	assert_int_equal(change_agent(MDM_AGENT_CHANGE(REMOVE), "", ""), ASH_E_NOT_FOUND);
	rack_pass(1000);
	assert_true(mdm_serial_is_excluded(ST, "VM"));
	assert_int_equal(change_agent(MDM_AGENT_CHANGE(INCLUDE), "host2", "VM"), 0);
	assert_false(mdm_serial_is_excluded(ST, "VM"));
	rack_close();
}

static void a_server_has_the_name_of_its_agent(void **state)
{
	open_hosts(3);
	mdm_set_string(&mdm_agent_named(ST, "host2")->name, "store2");
	assert_null(rack_server("host2"));
	assert_int_equal(rack_ask_server(MDM_SERVER_OP(CAN_STOP), "store2", 0), 0);
	rack_close();
}

static void make_eligible(const char *name)
{
	Pb__Agent *agent = mdm_agent_named(ST, name);
	const Pb__Sds *sds = mdm_agent_object(ST, agent, ROLE(SDS));
	char address[ASH_ADDRESS_TEXT], host[ASH_ADDRESS_TEXT];

	agent->adopted = false;
	agent->mdm_eligible = true;
	assert_true(desk_status_says(&rack.d, "it joined with the address 127.0.0.9"));
	ash_address_text(sds->endpoints[0]->ip.data, 0, address);
	mdm_set_string(&agent->address, census_host_of(address, host));
}

static bool awaits_mdm(const char *name)
{
	return mdm_agent_awaits(ST, ASH_ID_MDM, name);
}

static void the_quorum_grows_only_when_whole_and_without_a_dead_joiner(void **state)
{
	open_hosts(6);
	ST->secrets->agents->mdm_count = 5;
	ST->secrets->security->phase = PB__TRUST_PHASE__TRUST_STABLE;
	rack.mdm_down[2] = true;
	make_eligible("host4");
	make_eligible("host5");
	make_eligible("host6");
	rack_pass(3000);
	assert_false(awaits_mdm("host4"));
	rack.mdm_down[2] = false;
	rack_pass(3000);
	assert_true(awaits_mdm("host4") && awaits_mdm("host5") && !awaits_mdm("host6"));
	hosts[3].mute = true;
	rack_pass(95000);
	assert_true(!awaits_mdm("host4") && awaits_mdm("host5") && awaits_mdm("host6"));
	assert_false(ash_agent_daemon(mdm_agent_named(ST, "host6"), ROLE(MDM))->tie_breaker);
	rack_close();
}

static void status_says_how_to_drop_an_mdm_that_is_no_member(void **state)
{
	Pb__AgentDaemon mdm = PB__AGENT_DAEMON__INIT;
	uint8_t key[ASH_KEY_BYTES];

	open_hosts(4);
	make_eligible("host4");
	rack_enrol(key, ASH_ID_MDM, 3, "host4");
	mdm.role = ROLE(MDM);
	mdm.name = (char *)"host4";
	mdm.key = (ProtobufCBinaryData){sizeof(key), key};
	mdm.pending = true;
	MDM_LIST_ADD(mdm_agent_named(ST, "host4"), daemons, &mdm);
	rack_pass(1000);
	assert_true(desk_status_says(&rack.d, "`ashlar security revoke --kind mdm --name host4`"));
	mdm_credential_named(ST, ASH_ID_MDM, "host4")->revoked = true;
	rack_pass(1000);
	assert_false(awaits_mdm("host4") || desk_status_says(&rack.d, "is no member"));
	rack_close();
}

static void status_names_the_new_path_of_a_disk(void **state)
{
	Pb__Disk disk = PB__DISK__INIT;
	Pb__Device *dev;

	open_hosts(3);
	dev = mdm_device(ST, rack.d.c.dev[1]);
	disk.device_uuid = dev->uuid;
	disk.path = (char *)"/dev/other";
	hosts[1].disk = &disk;
	rack_pass(STEP_MS);
	assert_false(desk_status_says(&rack.d, "/dev/other"));
	dev->state = PB__DEVICE_STATE__DEVICE_DOWN;
	assert_true(desk_status_says(&rack.d, "device move sds2-d1 --sds sds2 --path /dev/other`"));
	dev->state = PB__DEVICE_STATE__DEVICE_UP;
	rack_close();
}

static void a_shared_serial_number_does_not_blame_a_device(void **state)
{
	Pb__Disk other = PB__DISK__INIT, own = PB__DISK__INIT, *both[] = {&other, &own};
	Pb__AgentRequest poll = PB__AGENT_REQUEST__INIT;
	Pb__Inventory inventory = PB__INVENTORY__INIT;
	Pb__DiskSmart smart = PB__DISK_SMART__INIT;
	Pb__Device *dev;

	open_hosts(3);
	dev = mdm_device(ST, rack.d.c.dev[1]);
	other.serial = own.serial = (char *)"BAY";
	other.path = own.path = (char *)"/dev/elsewhere";
	mdm_set_string(&dev->serial, "BAY");
	own.device_uuid = dev->uuid;
	smart.health = PB__SMART_HEALTH__SMART_FAILING;
	other.smart = &smart;
	inventory.disks = both;
	poll.inventory = &inventory;
	for (inventory.n_disks = 2; inventory.n_disks; inventory.n_disks--) {
		bool alone = inventory.n_disks == 1;

		agent_heard(rack.d.svc, mdm_agent_named(ST, "host2"), &poll);
		assert_true(desk_status_says(&rack.d, "is failing"));
		assert_int_equal(desk_status_says(&rack.d, "device replace sds2-d1"), alone);
	}
	rack_close();
}

static bool may_wipe(unsigned host, const char *serial)
{
	const Pb__Agent *agent = mdm_agent_named(ST, hosts[host].name);
	Pb__Disk disk = PB__DISK__INIT;
	const Pb__Disk *found;
	struct ash_error err;

	disk.serial = (char *)serial;
	disk.reason = (char *)"partitions";
	hosts[host].disk = &disk;
	report_to_leader(host, agent, NULL);
	err = disk_guard_wipe(rack.d.svc, agent, ash_disk_tag(&disk), &found);
	hosts[host].disk = NULL;
	report_to_leader(host, agent, NULL);
	return !ash_failed(&err);
}

static void a_disk_that_may_hide_a_device_is_not_wiped(void **state)
{
	Pb__Device *dev;
	Pb__Agent *agent;

	open_hosts(3);
	dev = mdm_device(ST, rack.d.c.dev[1]);
	dev->state = PB__DEVICE_STATE__DEVICE_DOWN;
	assert_false(may_wipe(1, "SPARE"));
	mdm_set_string(&dev->serial, "OWN");
	assert_true(may_wipe(1, "SPARE"));
	assert_false(may_wipe(1, "OWN"));
	assert_false(may_wipe(2, "OWN"));
	assert_true(may_wipe(2, ""));
	/* A reinstalled server, whose SDS has yet to enrol. */
	agent = mdm_agent_named(ST, "host2");
	MDM_LIST_DROP(agent, daemons, agent->daemons[0]);
	snprintf(hosts[1].name, sizeof(hosts[1].name), "sds2");
	mdm_set_string(&agent->name, hosts[1].name);
	assert_false(may_wipe(1, ""));
	dev->state = PB__DEVICE_STATE__DEVICE_UP;
	rack_close();
}

static void a_pending_server_expires(void **state)
{
	open_hosts(3);
	mdm_agent_named(ST, "host3")->accepted = false;
	mdm_agent_named(ST, "host3")->joined_unix_ms =
		svc_unix_ms(rack.d.svc) - 7 * 86400000ull + 2000;
	/* It was accepted with --no-mdm, and has joined again. */
	mdm_agent_named(ST, "host2")->accepted = mdm_agent_named(ST, "host2")->adopted = false;
	mdm_agent_named(ST, "host2")->joined_unix_ms = mdm_agent_named(ST, "host3")->joined_unix_ms;
	rack_pass(1000);
	assert_non_null(mdm_agent_named(ST, "host3"));
	rack_pass(2000);
	assert_null(mdm_agent_named(ST, "host3"));
	assert_non_null(mdm_agent_named(ST, "host2"));
	rack_close();
}

static void a_pause_at_any_step_gives_the_server_back(void **state)
{
	for (size_t done = 0; done < 8; done++) {
		open_hosts(3);
		assert_int_equal(start(OP(RESTART), "", NULL), 0);
		while (ash_operation_steps_done(newest()) < done)
			rack_pass(50);
		assert_int_equal(control(OP(PAUSE), 1), 0);
		assert_nothing_is_away();
		rack_pass(done % 2 ? 3000 : 0);
		assert_int_equal(control(OP(RESUME), 1), 0);
		assert_succeeds(ALL_THREE);
		rack_close();
	}
}

static void a_cancellation_withdraws_the_order(void **state)
{
	open_hosts(3);
	assert_int_equal(start(OP(RESTART), "", NULL), 0);
	hosts[1].mute = true;
	pass_until_step(ASH_STEP(RESTART));
	rack_pass(1000);
	assert_int_equal(control(OP(CANCEL), 1), 0);
	rack_pass(STEP_MS);
	hosts[1].mute = false;
	rack_pass(3000);
	assert_nothing_is_away();
	assert_string_equal(history, "");
	rack_close();
}

static void it_waits_for_another_hold(void **state)
{
	open_hosts(5);
	assert_int_equal(rack_ask_server(MDM_SERVER_OP(HOLD), "host5", 3600), 0);
	assert_int_equal(start(OP(RESTART), "", "host4"), 0);
	rack_pass(10000);
	assert_string_equal(history, "");
	assert_int_equal(rack_ask_server(MDM_SERVER_OP(RELEASE), "host5", 0), 0);
	assert_succeeds("4s 4a ");
	rack_close();
}

static void what_cannot_end_well_does_not_start(void **state)
{
	open_hosts(4);
	assert_int_equal(start(OP(RESTART), "", "host9"), ASH_E_NOT_FOUND);
	assert_int_equal(start(OP(RESTART), NEW, NULL), ASH_E_INVALID);
	assert_int_equal(start(OP(UPGRADE), "1 `x`", NULL), ASH_E_INVALID);
	rack.mdm_down[2] = true;
	assert_int_equal(start(OP(RESTART), "", "host3"), ASH_E_STATE);
	assert_int_equal(start(OP(RESTART), "", "host2"), ASH_E_IN_USE);
	assert_int_equal(mdm_operations(ST)->n_operations, 0);
	assert_int_equal(start(OP(RESTART), "", "host4"), 0);
	assert_succeeds("4s 4a ");
	rack_close();
}

static void a_server_is_replaced_during_a_paused_upgrade(void **state)
{
	Pb__DiskChoice disk = PB__DISK_CHOICE__INIT, *disks = &disk;
	Pb__CmdOperation c = PB__CMD_OPERATION__INIT;

	open_hosts(4);
	hosts[3].broken = true;
	assert_int_equal(start(OP(UPGRADE), NEW, NULL), 0);
	assert_int_equal(run_to_halt(), STATE(PAUSED));
	rack_kill(3);
	hosts[3].mute = true;
	rack_start_new_host();
	rack_pass(3000);
	disk.name = (char *)"sds4-d1";
	disk.path = (char *)"/dev/new";
	c.op = OP(REPLACE_SERVER);
	c.old_name = (char *)"host4";
	c.new_name = (char *)"host5";
	c.new_disks = &disks;
	c.n_new_disks = 1;
	assert_int_equal(rack_ask(PB__COMMAND__C_OPERATION, &c), 0);
	assert_succeeds("4s ");
	assert_null(mdm_agent_named(ST, "host4"));

	assert_int_equal(control(OP(RESUME), 1), 0);
	rack_pass(30000);
	assert_int_equal(mdm_operation(ST, 1)->state, STATE(SUCCEEDED));
	assert_string_equal(history, "4s " ALL_THREE);
	rack_close();
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_leader_changes_at_every_command),
		cmocka_unit_test(an_upgrade_without_a_release_restarts_what_is_outdated),
		cmocka_unit_test(a_broken_release_stops_at_one_server_and_resumes),
		cmocka_unit_test(a_server_that_fails_while_it_settles_is_the_last),
		cmocka_unit_test(an_mdm_that_has_become_necessary_is_not_restarted),
		cmocka_unit_test(a_refused_hold_is_tried_for_three_minutes),
		cmocka_unit_test(a_long_wait_does_not_use_up_those_minutes),
		cmocka_unit_test(a_reinstalled_server_is_not_waited_for_in_silence),
		cmocka_unit_test(an_sds_that_was_removed_in_its_turn_is_not_restarted),
		cmocka_unit_test(an_sds_that_was_added_after_the_plan_is_not_restarted),
		cmocka_unit_test(only_the_operation_ends_its_hold),
		cmocka_unit_test(it_does_not_hold_a_server_for_the_replicas_of_others),
		cmocka_unit_test(a_daemon_that_dies_unreported_stops_the_operation),
		cmocka_unit_test(a_daemon_that_keeps_crashing_stops_the_operation),
		cmocka_unit_test(a_server_that_dies_during_the_installation_stops_it),
		cmocka_unit_test(a_client_that_dies_during_the_installation_stops_it),
		cmocka_unit_test(a_server_that_loses_its_agent_is_not_left_out),
		cmocka_unit_test(clients_beyond_the_step_limit_are_left_to_a_repetition),
		cmocka_unit_test(exclusions_outlast_their_server),
		cmocka_unit_test(a_server_has_the_name_of_its_agent),
		cmocka_unit_test(the_quorum_grows_only_when_whole_and_without_a_dead_joiner),
		cmocka_unit_test(status_says_how_to_drop_an_mdm_that_is_no_member),
		cmocka_unit_test(status_names_the_new_path_of_a_disk),
		cmocka_unit_test(a_shared_serial_number_does_not_blame_a_device),
		cmocka_unit_test(a_disk_that_may_hide_a_device_is_not_wiped),
		cmocka_unit_test(a_pending_server_expires),
		cmocka_unit_test(a_pause_at_any_step_gives_the_server_back),
		cmocka_unit_test(a_cancellation_withdraws_the_order),
		cmocka_unit_test(it_waits_for_another_hold),
		cmocka_unit_test(what_cannot_end_well_does_not_start),
		cmocka_unit_test(a_server_is_replaced_during_a_paused_upgrade),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
