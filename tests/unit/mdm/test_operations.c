// SPDX-License-Identifier: MIT
/* Replacing devices and servers: each step, a leader change at each command, and interruptions. */
#include "mdm/core/apply/caches/caches.h"
#include "mdm/core/state/addresses.h"
#include "mdm/core/state/sites.h"
#include "mdm/core/state/targets/targets.h"
#include "server_desk.h"

#define OP MDM_OPERATION_OP
#define STATE ASH_PROCEDURE_STATE
#define NEW_PATH "/dev/new"
#define ST rack.d.c.st

static const Pb__Operation *newest(void)
{
	return mdm_operation(ST, mdm_operations(ST)->last_id);
}

static Pb__ProcedureState run_to_halt(void)
{
	for (unsigned ms = 0; ms < 200000 && newest()->state == STATE(RUNNING); ms += 100)
		rack_pass(100);
	return newest()->state;
}

static void assert_succeeds(void)
{
	if (run_to_halt() == STATE(SUCCEEDED))
		return;
	desk_ask_status(rack.cli);
	fail_msg("at \"%s\": %s%s", ash_operation_step(newest())->text, newest()->reason,
		 rack.cli->reply->query->n_operations
			 ? rack.cli->reply->query->operations[0]->waiting
			 : "");
}

static void pass_until_step(Pb__StepKind kind)
{
	for (unsigned ms = 0; ash_operation_step(newest())->kind != kind; ms += 50) {
		assert_true(ms < 20000);
		rack_pass(50);
	}
}

static int control(Pb__OperationOp op)
{
	Pb__CmdOperation c = PB__CMD_OPERATION__INIT;

	c.op = op;
	c.operation = newest()->id;
	return rack_ask(PB__COMMAND__C_OPERATION, &c);
}

/* The change of leader during the next operation, whose first command follows its start at once. */
static struct planned_change {
	enum leader_change change;
	unsigned at;
} planned;

static int start_operation(Pb__CmdOperation *c)
{
	rack.change = planned.change;
	rack.change_at = planned.at;
	planned = (struct planned_change){0};
	return rack_ask(PB__COMMAND__C_OPERATION, c);
}

static int replace_device(unsigned host, const char *path)
{
	Pb__CmdOperation c = PB__CMD_OPERATION__INIT;

	c.device = rack.d.c.dev[host];
	c.path = (char *)path;
	return start_operation(&c);
}

/* The other options of the next replace_host3(). */
static Pb__CmdOperation extras = PB__CMD_OPERATION__INIT;

/* With host4. @path: of a new disk; "" for the old one, moved; NULL for no disk. */
static int replace_host3(const char *path)
{
	Pb__DiskChoice disk = PB__DISK_CHOICE__INIT, *disks = &disk;
	Pb__MdmMember mdm = PB__MDM_MEMBER__INIT;
	Pb__CmdOperation c = extras;

	pb__cmd_operation__init(&extras);
	disk.name = (char *)"sds3-d1";
	disk.path = (char *)(path ?: "");
	mdm.client_address = (char *)"127.0.0.1:6614";
	mdm.raft_address = (char *)"127.0.0.1:9014";
	c.op = OP(REPLACE_SERVER);
	c.old_name = (char *)"host3";
	c.new_name = (char *)"host4";
	c.mdm = &mdm;
	c.new_disks = c.moved_disks = &disks;
	c.n_new_disks = path && *path;
	c.n_moved_disks = path && !*path;
	return start_operation(&c);
}

static const Pb__Device *device_named(const char *name)
{
	return mdm_find_name(ST, PB__KIND__KIND_DEVICE, name, 0, NULL);
}

static size_t devices(void)
{
	return ST->table[PB__KIND__KIND_DEVICE].count;
}

/* ---------------------------------------------------------------- whole replacements */

static void open_with_named_disk(void)
{
	Pb__CmdRename c = PB__CMD_RENAME__INIT;

	rack_open(3);
	c.kind = PB__KIND__KIND_DEVICE;
	c.id = rack.d.c.dev[0];
	c.name = (char *)"bay7";
	assert_int_equal(rack_ask(PB__COMMAND__C_RENAME, &c), 0);
	mdm_device(ST, c.id)->media = PB__MEDIA__MEDIA_HDD;
}

static void start_with_working_disk(void)
{
	open_with_named_disk();
	assert_int_equal(replace_device(0, NEW_PATH), 0);
}

static void start_with_failed_disk(void)
{
	open_with_named_disk();
	assert_int_equal(fail_device(&rack.d.c, rack.d.c.dev[0], 1), 0);
	assert_int_equal(replace_device(0, "/dev/disk/300"), 0);
}

static void check_device_replaced(void)
{
	assert_int_equal(devices(), 3);
	assert_null(mdm_device(ST, rack.d.c.dev[0]));
	assert_int_equal(device_named("bay7")->id, ash_operation_new_device(newest()));
	assert_int_equal(device_named("bay7")->media, PB__MEDIA__MEDIA_HDD);
	assert_int_equal(rack_events("DEVICE_ADDED"), 4);
}

static void open_with_new_host(void)
{
	COMMAND(cmd, c, Site, SITE, CMD_SITE, site);

	rack_open(3);
	c.kind = PB__KIND__KIND_MDM;
	c.id = mdm_obj_id(mdm_find_name(ST, PB__KIND__KIND_MDM, "mdm3", 0, NULL));
	c.site = (char *)"north";
	must(&rack.d.c, &cmd);
	rack_start_new_host();
}

static void lose_host3(void)
{
	open_with_new_host();
	rack_kill(2);
	rack_pass(3000);
}

static void start_with_dead_server(void)
{
	lose_host3();
	assert_int_equal(replace_host3(NEW_PATH), 0);
}

static void start_with_moved_disk(void)
{
	lose_host3();
	assert_int_equal(replace_host3(""), 0);
}

static void start_with_running_server(void)
{
	open_with_new_host();
	assert_int_equal(replace_host3(NEW_PATH), 0);
}

static void start_with_server_that_died_in_maintenance(void)
{
	Pb__CmdMaintain c = PB__CMD_MAINTAIN__INIT;

	open_with_new_host();
	c.kind = PB__KIND__KIND_SDS;
	c.id = rack.d.c.sds[2];
	c.mode = PB__MAINTENANCE__MAINTENANCE_INSTANT;
	assert_int_equal(rack_ask_server(MDM_SERVER_OP(HOLD), "host3", 3600), 0);
	assert_int_equal(rack_ask(PB__COMMAND__C_MAINTAIN, &c), 0);
	mdm_pool(ST, rack.d.c.pool)->rebuild_grace_ms = 86400000;
	rack_kill(2);
	rack_pass(3000);
	assert_int_equal(replace_host3(NEW_PATH), 0);
}

static void check_server_replaced(void)
{
	const Pb__MdmMember *mdm = mdm_find_name(ST, PB__KIND__KIND_MDM, "mdm4", 0, NULL);

	assert_int_equal(in_state(&rack.d, 2), GROUPS);
	assert_int_equal(devices(), 3);
	assert_int_equal(rack_events("SDS_ADDED"), 4);
	assert_null(mdm_sds(ST, rack.d.c.sds[2]));
	assert_int_equal(mdm_sds(ST, desk_servers[3].id)->fault_set, rack.set[2]);
	assert_int_equal(ST->table[PB__KIND__KIND_MDM].count, 3);
	assert_string_equal(mdm_site_of_member(ST, mdm->id), "north");
	rack_pass(1500);
	assert_null(rack_server("host3"));
	assert_int_equal(rack_server("host4")->n_daemons, 2);
	assert_int_equal(rack.cli->reply->query->health, PB__HEALTH__HEALTH_OK);
	assert_int_equal(mdm_server_records(ST)->n_daemons, 6);
	assert_int_equal(mdm_server_records(ST)->n_holds, 0);
}

/* ---------------------------------------------------------------- caches, addresses and targets */

#define RAM_BYTES (64ull << 20)
#define IP(last)                                                                                   \
	{                                                                                          \
		[10] = 0xff, 0xff, 10, 0, 1, (last)                                                \
	}

static const Pb__Sds *new_sds(void)
{
	return mdm_sds(ST, desk_servers[3].id);
}

static void report_media(const Pb__Device *dev)
{
	Pb__MediaReport r = PB__MEDIA_REPORT__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;
	bool bad = dev->cache && rack.bad_path && !strcmp(dev->cache->path, rack.bad_path);

	cmd.c_case = PB__COMMAND__C_MEDIA_REPORT;
	cmd.media_report = &r;
	r.device = dev->id;
	r.detected = PB__MEDIA__MEDIA_HDD;
	r.order = dev->cache ? dev->cache->order : 0;
	r.state = bad ? PB__CACHE_STATE__CACHE_FAILED : PB__CACHE_STATE__CACHE_ACTIVE;
	r.error = (char *)(bad ? "it has a file system" : "");
	r.share_bytes = bad ? 0 : 1 << 30;
	if (dev->cache && !dev->cache->mode)
		r.state = PB__CACHE_STATE__CACHE_RELEASED;
	if (mdm_media_report_is_news(dev, &r))
		must(&rack.d.c, &cmd);
}

static void change_address(uint64_t sds, Pb__AddressAction action, Pb__SdsAddress address)
{
	COMMAND(cmd, c, SdsAddress, SDS_ADDRESS, CMD_SDS_ADDRESS, sds_address);

	c.sds = sds;
	c.action = action;
	c.address = &address;
	must(&rack.d.c, &cmd);
}

/* The SDSs have hard disks, format their SSDs, and listen on their extra addresses. */
static void play_sdss(void)
{
	MDM_EACH(ST, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->state == PB__DEVICE_STATE__DEVICE_UP && !rack.d.hold)
			report_media(dev);
	MDM_EACH(ST, PB__KIND__KIND_SDS, Pb__Sds, sds) {
		Pb__SdsAddress extra;

		if (!sds->n_extra_addresses || sds->extra_addresses[0]->transports || rack.d.hold)
			continue;
		extra = *sds->extra_addresses[0];
		extra.transports = ASH_TRANSPORT_TCP;
		change_address(sds->id, PB__ADDRESS_ACTION__ADDRESS_SET_TRANSPORTS, extra);
	}
}

static void give_host3_addresses(void)
{
	COMMAND(cmd, c, MdmAddress, MDM_ADDRESS, CMD_MDM_ADDRESS, mdm_address);
	Pb__SdsAddress address = PB__SDS_ADDRESS__INIT;

	c.mdm = mdm_obj_id(mdm_find_name(ST, PB__KIND__KIND_MDM, "mdm3", 0, NULL));
	c.client_address = (char *)"10.0.1.3:6613";
	c.raft_address = (char *)"10.0.1.3:9999";
	must(&rack.d.c, &cmd);
	address.ip = (ProtobufCBinaryData){16, (uint8_t[16])IP(3)};
	address.role = (Pb__AddressRole)ASH_ROLE_SDS;
	change_address(rack.d.c.sds[2], PB__ADDRESS_ACTION__ADDRESS_ADD, address);
	rack_pass(100);
	address = ash_sds_address_at(mdm_sds(ST, rack.d.c.sds[2]), 0);
	address.role = (Pb__AddressRole)ASH_ROLE_SDC;
	change_address(rack.d.c.sds[2], PB__ADDRESS_ACTION__ADDRESS_SET_ROLE, address);
}

static void give_host3_caches(void)
{
	Pb__CmdCacheAdd add = PB__CMD_CACHE_ADD__INIT;
	Pb__CmdCacheSet set = PB__CMD_CACHE_SET__INIT;

	add.sds = set.sds = rack.d.c.sds[2];
	add.path = (char *)"/dev/ssd";
	add.mode = PB__CACHE_MODE__CACHE_WRITE_BACK;
	add.shares = 4;
	assert_int_equal(rack_ask(PB__COMMAND__C_CACHE_ADD, &add), 0);
	set.has_ram = true;
	set.ram_bytes = RAM_BYTES;
	assert_int_equal(rack_ask(PB__COMMAND__C_CACHE_SET, &set), 0);
}

/* A host group may use only that node. */
static void give_host3_target_node(void)
{
	Pb__CmdTargetNode node = PB__CMD_TARGET_NODE__INIT;
	Pb__CmdHostGroup group = PB__CMD_HOST_GROUP__INIT;

	node.sdc = rack_start_target(2);
	assert_int_equal(rack_ask(PB__COMMAND__C_TARGET_NODE, &node), 0);
	rack_pass(500);
	group.name = (char *)"esx";
	group.protocol = PB__TARGET_PROTOCOL__TARGET_ISCSI;
	group.nodes = &node.sdc;
	group.n_nodes = 1;
	assert_int_equal(rack_ask(PB__COMMAND__C_HOST_GROUP, &group), 0);
	rack_start_target(3);
}

static void open_with_everything(bool dead)
{
	open_with_new_host();
	rack.each_step = play_sdss;
	give_host3_addresses();
	give_host3_caches();
	give_host3_target_node();
	rack_pass(1000);
	if (dead)
		rack_kill(2);
	rack_pass(3000);
}

/* @ssd: the path of a new SSD, "" for the old one, moved. */
static void name_successors(const char *ssd, const char *ip)
{
	static Pb__AddressChoice address, *addresses = &address;
	static Pb__CacheChoice cache, *caches = &cache;

	pb__address_choice__init(&address);
	address.old_ip = (char *)"10.0.1.3";
	address.new_ip = (char *)ip;
	pb__cache_choice__init(&cache);
	cache.name = (char *)"/dev/ssd";
	cache.path = (char *)ssd;
	extras.new_addresses = &addresses;
	extras.n_new_addresses = 1;
	extras.new_caches = extras.moved_caches = &caches;
	*(*ssd ? &extras.n_new_caches : &extras.n_moved_caches) = 1;
	extras.new_target_name = (char *)"sdt4";
}

static void start_with_new_ssd_and_address(void)
{
	open_with_everything(false);
	name_successors("/dev/ssd2", "10.0.1.4");
	assert_int_equal(replace_host3(NEW_PATH), 0);
}

static void start_with_moved_ssd_and_old_address(void)
{
	open_with_everything(true);
	name_successors("", "10.0.1.3");
	assert_int_equal(replace_host3(""), 0);
}

static void check_inherited(void)
{
	const Pb__MdmMember *mdm = mdm_find_name(ST, PB__KIND__KIND_MDM, "mdm4", 0, NULL);
	const Pb__Targets *targets = mdm_targets(ST);
	const Pb__Sds *sds = new_sds();
	bool moved = device_named("sds3-d1");

	assert_int_equal(in_state(&rack.d, 2), GROUPS);
	assert_int_equal(sds->n_caches, 1);
	assert_string_equal(sds->caches[0]->path, moved ? "/dev/ssd" : "/dev/ssd2");
	assert_int_equal(sds->caches[0]->mode, PB__CACHE_MODE__CACHE_WRITE_BACK);
	assert_int_equal(sds->caches[0]->shares, 4);
	assert_int_equal(sds->caches[0]->automatic, !moved);
	assert_int_equal(mdm_cache_users(ST, sds->caches[0]), 1);
	assert_int_equal(sds->ram_cache_bytes, RAM_BYTES);

	assert_int_equal(sds->n_extra_addresses, 1);
	assert_memory_equal(sds->extra_addresses[0]->ip.data, (uint8_t[16])IP(moved ? 3 : 4), 16);
	assert_int_equal(sds->extra_addresses[0]->role, ASH_ROLE_SDS);
	assert_int_equal(sds->primary_role, ASH_ROLE_SDC);
	assert_int_equal(mdm->n_extra_client_addresses, 1);
	assert_string_equal(mdm->extra_client_addresses[0],
			    moved ? "10.0.1.3:6614" : "10.0.1.4:6614");
	assert_string_equal(mdm->extra_raft_addresses[0],
			    moved ? "10.0.1.3:9999" : "10.0.1.4:9999");

	assert_int_equal(targets->n_nodes, 1);
	assert_int_equal(targets->nodes[0]->sdc, rack.targets[3]->s->sdc);
	assert_int_equal(targets->groups[0]->n_nodes, 1);
	assert_int_equal(targets->groups[0]->nodes[0], targets->nodes[0]->sdc);
	assert_int_equal(targets->groups[0]->target->owner, targets->nodes[0]->sdc);
}

static bool leaves(const char *advice)
{
	for (size_t i = 0; i < newest()->n_steps; i++)
		if (newest()->steps[i]->state == ASH_STEP_STATE(MANUAL) &&
		    strstr(newest()->steps[i]->note, advice))
			return true;
	return false;
}

static void what_has_no_successor_is_left_with_its_command(void **state)
{
	open_with_everything(true);
	assert_int_equal(replace_host3(""), ASH_E_IN_USE);
	SAYS(rack.cli, "only target node \"sdt3\"");
	extras.new_target_name = (char *)"sdt3";
	assert_int_equal(replace_host3(""), ASH_E_NOT_FOUND);
	extras.new_target_name = (char *)"sdt4";
	assert_int_equal(replace_host3(""), ASH_E_IN_USE);
	SAYS(rack.cli, "add --moved-cache");
	name_successors("", "10.0.1.4");
	assert_int_equal(replace_host3(NEW_PATH), ASH_E_INVALID);
	SAYS(rack.cli, "only with one of its disks");
	name_successors("/dev/ssd2", "10.0.1.4:7072");
	assert_int_equal(replace_host3(NEW_PATH), ASH_E_INVALID);

	extras.new_target_name = (char *)"sdt4";
	assert_int_equal(replace_host3(NEW_PATH), 0);
	assert_string_equal(rack.cli->reply->admin->note, "it leaves 4 steps to the administrator");
	assert_succeeds();
	assert_true(leaves("--address IP --role sds`") && leaves("--role sdc`"));
	assert_true(leaves("add-address --name mdm4 --address IP`"));
	assert_true(leaves("--path PATH --mode write-back --shares 4`"));
	assert_int_equal(new_sds()->n_caches + new_sds()->primary_role, 0);
	rack_close();
}

static void a_refused_ssd_pauses_the_replacement(void **state)
{
	open_with_everything(true);
	rack.bad_path = "/dev/ssd2";
	name_successors(rack.bad_path, "10.0.1.4");
	assert_int_equal(replace_host3(NEW_PATH), 0);
	assert_int_equal(run_to_halt(), STATE(PAUSED));
	assert_non_null(strstr(newest()->reason, "it has a file system"));
	rack.bad_path = NULL;
	assert_int_equal(control(OP(RESUME)), 0);
	assert_succeeds();
	check_inherited();
	rack_close();
}

/* ---------------------------------------------------------------- changes of leader */

static const struct scenario {
	void (*start)(void), (*check)(void);
} scenarios[] = {
	{start_with_working_disk, check_device_replaced},
	{start_with_failed_disk, check_device_replaced},
	{start_with_dead_server, check_server_replaced},
	{start_with_moved_disk, check_server_replaced},
	{start_with_running_server, check_server_replaced},
	{start_with_server_that_died_in_maintenance, check_server_replaced},
	{start_with_new_ssd_and_address, check_inherited},
	{start_with_moved_ssd_and_old_address, check_inherited},
};

/* Return: the commands that the operation has proposed. */
static unsigned play(const struct scenario *s, enum leader_change change, unsigned at)
{
	unsigned commands;

	planned = (struct planned_change){change, at};
	s->start();
	assert_succeeds();
	assert_int_equal(rack.changes, change != NO_CHANGE);
	s->check();
	commands = rack.commands;
	rack_close();
	return commands;
}

static void the_leader_changes_at_every_command(void **state)
{
	for (size_t i = 0; i < sizeof(scenarios) / sizeof(scenarios[0]); i++) {
		unsigned commands = play(&scenarios[i], NO_CHANGE, 0);

		assert_true(commands >= 6);
		for (unsigned at = 1; at <= commands; at++) {
			play(&scenarios[i], BEFORE_COMMIT, at);
			play(&scenarios[i], AFTER_COMMIT, at);
		}
	}
}

/* ---------------------------------------------------------------- refusals */

static void a_refused_disk_fails_a_device_replacement_and_leaves_no_device(void **state)
{
	rack_open(3);
	rack.bad_path = NEW_PATH;
	assert_int_equal(replace_device(0, "new"), ASH_E_INVALID);
	SAYS(rack.cli, "device \"sds1-d1\" stays");
	assert_int_equal(mdm_operations(ST)->n_operations, 0);

	assert_int_equal(replace_device(0, NEW_PATH), 0);
	assert_int_equal(run_to_halt(), STATE(FAILED));
	assert_non_null(strstr(newest()->reason, "device \"sds1-d1\" stays"));
	assert_int_equal(devices(), 3);
	assert_false(device_named("sds1-d1")->leaving);
	assert_int_equal(control(OP(RESUME)), ASH_E_STATE);
	rack_close();
}

static void a_refused_step_pauses_a_server_replacement_until_it_is_resumed(void **state)
{
	lose_host3();
	rack.bad_path = NEW_PATH;
	assert_int_equal(replace_host3(NEW_PATH), 0);
	assert_int_equal(run_to_halt(), STATE(PAUSED));
	assert_true(desk_status_says(&rack.d, "ashlar operation resume 1"));
	assert_non_null(mdm_sds(ST, rack.d.c.sds[2]));
	rack.bad_path = NULL;
	assert_int_equal(control(OP(RESUME)), 0);
	assert_succeeds();
	check_server_replaced();
	rack_close();
}

static void a_replacement_that_cannot_end_well_does_not_start(void **state)
{
	open_with_new_host();
	assert_int_equal(replace_host3(NULL), ASH_E_STATE);
	SAYS(rack.cli, "--new-disk sds3-d1=PATH");
	assert_int_equal(replace_host3(""), ASH_E_STATE);
	SAYS(rack.cli, "open on the old server");
	rack.mdm_down[3] = true;
	assert_int_equal(replace_host3(NEW_PATH), ASH_E_STATE);
	SAYS(rack.cli, "no MDM answers at 127.0.0.1:6614");
	rack.mdm_down[3] = false;

	assert_int_equal(fail_device(&rack.d.c, rack.d.c.dev[1], 1), 0);
	rack_kill(2);
	rack_pass(3000);
	assert_int_equal(replace_host3(NEW_PATH), ASH_E_IN_USE);
	SAYS(rack.cli, "only current replica");
	assert_int_equal(mdm_operations(ST)->n_operations, 0);
	assert_int_equal(replace_host3(""), 0);
	assert_succeeds();
	assert_int_equal(in_state(&rack.d, 2), GROUPS);
	rack_close();
}

static void a_held_server_stays_held_until_it_is_replaced(void **state)
{
	open_with_new_host();
	rack.bad_path = NEW_PATH;
	assert_int_equal(rack_ask_server(MDM_SERVER_OP(HOLD), "host3", 3600), 0);
	assert_int_equal(replace_host3(NEW_PATH), 0);
	assert_int_equal(run_to_halt(), STATE(PAUSED));
	assert_int_equal(rack_ask_server(MDM_SERVER_OP(CAN_STOP), "host2", 0), ASH_E_IN_USE);
	rack.bad_path = NULL;
	assert_int_equal(control(OP(RESUME)), 0);
	assert_succeeds();
	check_server_replaced();
	rack_close();
}

static void two_operations_never_share_a_device(void **state)
{
	lose_host3();
	assert_int_equal(replace_device(2, NEW_PATH), 0);
	assert_int_equal(replace_device(2, "/dev/other"), ASH_E_IN_USE);
	assert_int_equal(replace_host3(NEW_PATH), ASH_E_IN_USE);
	SAYS(rack.cli, "run `ashlar operation cancel 1`");
	assert_int_equal(control(OP(CANCEL)), 0);
	assert_int_equal(replace_host3(NEW_PATH), 0);
	assert_succeeds();
	check_server_replaced();
	rack_close();
}

static void an_administrator_cannot_forge_a_plan_or_a_step(void **state)
{
	Pb__Operation plan = PB__OPERATION__INIT;
	Pb__StepClaim claim = PB__STEP_CLAIM__INIT;
	COMMAND(cmd, c, Operation, OPERATION, CMD_OPERATION, operation);
	ADMIN(admin, cmd);

	start_with_working_disk();
	assert_int_equal(control(OP(ADVANCE)), ASH_E_INVALID);
	c.plan = &plan;
	assert_int_equal(desk_admin(rack.cli, &admin), ASH_E_INVALID);
	c.plan = NULL;
	c.op = OP(PAUSE);
	c.operation = claim.operation = 1;
	cmd.step = &claim;
	assert_int_equal(desk_admin(rack.cli, &admin), ASH_E_INVALID);
	rack_close();
}

/* ---------------------------------------------------------------- interruptions */

static void a_command_in_flight_does_not_outlast_a_pause(void **state)
{
	COMMAND(cmd, c, Operation, OPERATION, CMD_OPERATION, operation);

	start_with_working_disk();
	rack.d.hold = true;
	desk_pass(&rack.d, 100);
	assert_int_equal(rack.commands, 1);
	c.op = OP(PAUSE);
	c.operation = 1;
	must(&rack.d.c, &cmd);
	rack.d.hold = false;
	rack_pass(5000);
	assert_int_equal(devices(), 3);
	assert_int_equal(control(OP(RESUME)), 0);
	assert_succeeds();
	check_device_replaced();
	rack_close();
}

static void it_waits_for_an_sds_that_is_down(void **state)
{
	rack_open(3);
	rack_kill(0);
	rack_pass(3000);
	assert_int_equal(replace_device(0, NEW_PATH), 0);
	rack_pass(5000);
	desk_ask_status(rack.cli);
	assert_string_equal(rack.cli->reply->query->operations[0]->waiting, "SDS \"sds1\" is down");
	assert_int_equal(devices(), 4);
	assert_int_equal(control(OP(CANCEL)), 0);
	assert_int_equal(devices(), 3);
	rack_close();
}

static void cancelling_stops_the_drain(void **state)
{
	start_with_running_server();
	pass_until_step(ASH_STEP(AWAIT_REMOVAL));
	assert_int_equal(control(OP(CANCEL)), 0);
	rack_pass(20000);
	assert_false(mdm_sds(ST, rack.d.c.sds[2])->leaving || device_named("sds3-d1")->leaving);
	assert_int_equal(in_state(&rack.d, 2), GROUPS);
	rack_close();
}

static void keeping_the_old_device_cancels_the_operation(void **state)
{
	Pb__CmdLeave c = PB__CMD_LEAVE__INIT;

	start_with_working_disk();
	pass_until_step(ASH_STEP(RENAME_DEVICE));
	c.kind = PB__KIND__KIND_DEVICE;
	c.id = rack.d.c.dev[0];
	c.stay = true;
	assert_int_equal(rack_ask(PB__COMMAND__C_LEAVE, &c), 0);
	assert_int_equal(run_to_halt(), STATE(CANCELLED));
	rack_close();
}

static void a_recovery_cancels_operations_and_ends_holds(void **state)
{
	Pb__MdmMember self;
	COMMAND(cmd, c, Recover, RECOVER, CMD_RECOVER, recover);

	rack_open(3);
	rack.slow_disks = true;
	assert_int_equal(replace_device(0, NEW_PATH), 0);
	assert_int_equal(rack_ask_server(MDM_SERVER_OP(HOLD), "host2", 600), 0);
	self = *(Pb__MdmMember *)mdm_find(ST, PB__KIND__KIND_MDM, 1);
	self.id = 1ull << MDM_EPOCH_SHIFT;
	c.dr_epoch = 1;
	c.member = ash_pb_clone(&self);
	must(&rack.d.c, &cmd);
	ash_pb_free(c.member);
	assert_int_equal(newest()->state, STATE(CANCELLED));
	assert_int_equal(mdm_server_records(ST)->n_holds, 0);
	rack_close();
}

static void the_history_is_bounded_and_survives_a_snapshot(void **state)
{
	struct mdm_state *copy;
	struct ash_error err;
	uint8_t *snapshot;
	size_t bytes;

	rack_open(3);
	rack.slow_disks = true;
	assert_int_equal(replace_device(1, NEW_PATH), 0);
	for (unsigned i = 0; i < 2 * MDM_OPERATIONS_KEPT; i++)
		assert_int_equal(replace_device(0, NEW_PATH) | control(OP(CANCEL)), 0);
	snapshot = mdm_snapshot(ST, &bytes);
	copy = mdm_restore(snapshot, bytes, &err);
	assert_int_equal(mdm_operations(copy)->n_operations, MDM_OPERATIONS_KEPT + 2);
	assert_int_equal(mdm_operation(copy, 1)->state, STATE(RUNNING));
	mdm_state_free(copy);
	free(snapshot);
	rack_close();
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_leader_changes_at_every_command),
		cmocka_unit_test(a_refused_disk_fails_a_device_replacement_and_leaves_no_device),
		cmocka_unit_test(a_refused_step_pauses_a_server_replacement_until_it_is_resumed),
		cmocka_unit_test(a_replacement_that_cannot_end_well_does_not_start),
		cmocka_unit_test(what_has_no_successor_is_left_with_its_command),
		cmocka_unit_test(a_refused_ssd_pauses_the_replacement),
		cmocka_unit_test(a_held_server_stays_held_until_it_is_replaced),
		cmocka_unit_test(two_operations_never_share_a_device),
		cmocka_unit_test(an_administrator_cannot_forge_a_plan_or_a_step),
		cmocka_unit_test(a_command_in_flight_does_not_outlast_a_pause),
		cmocka_unit_test(it_waits_for_an_sds_that_is_down),
		cmocka_unit_test(cancelling_stops_the_drain),
		cmocka_unit_test(keeping_the_old_device_cancels_the_operation),
		cmocka_unit_test(a_recovery_cancels_operations_and_ends_holds),
		cmocka_unit_test(the_history_is_bounded_and_survives_a_snapshot),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
