// SPDX-License-Identifier: MIT
/* Publications, their reservation volumes, and changes of their owner. */
#include "desk.h"
#include "mdm/core/apply/targets/targets.h"
#include "mdm/core/state/gate.h"
#include "tests/unit/base/pause.h"

static struct desk d;
static uint64_t volume, nodes[2];

static void add_node(uint64_t sdc)
{
	COMMAND(add, c, TargetNode, TARGET_NODE, CMD_TARGET_NODE, target_node);
	COMMAND(report, state, TargetState, TARGET_STATE, CMD_TARGET_STATE, target_state);
	Pb__TargetNode node = PB__TARGET_NODE__INIT;
	Pb__Portal portal = PB__PORTAL__INIT;

	c.sdc = node.sdc = sdc;
	must(&d.c, &add);
	portal.protocol = PB__TARGET_PROTOCOL__TARGET_ISCSI;
	node.up = true;
	node.portals = (Pb__Portal *[]){&portal};
	node.n_portals = state.n_nodes = 1;
	state.nodes = (Pb__TargetNode *[]){&node};
	must(&d.c, &report);
}

static const Pb__Initiator *publish(char *user, char *secret, char *target_secret)
{
	COMMAND(cmd, c, Publish, PUBLISH, CMD_PUBLISH, publish);
	Pb__Initiator initiator = PB__INITIATOR__INIT;

	initiator.name = (char *)"iqn.2026-01.com.example:host";
	initiator.user = user;
	initiator.secret = (ProtobufCBinaryData){strlen(secret), (uint8_t *)secret};
	initiator.target_secret =
		(ProtobufCBinaryData){strlen(target_secret), (uint8_t *)target_secret};
	c.volume = volume;
	c.protocol = PB__TARGET_PROTOCOL__TARGET_ISCSI;
	c.initiators = (Pb__Initiator *[]){&initiator};
	c.n_initiators = 1;
	must(&d.c, &cmd);
	return mdm_publication(d.c.st, volume)->initiators[0];
}

/* v1 is published, and nodes[0] owns it. */
static int set_up(void **state)
{
	desk_cluster(&d, 3);
	for (unsigned i = 0; i < 2; i++) {
		assert_int_equal(add_sdc(&d.c, i ? "sdt2" : "sdt1", 80 + i), 0);
		nodes[i] = d.c.res.id;
		add_node(nodes[i]);
	}
	assert_int_equal(add_volume(&d.c, "v1", d.c.pool, 8 << 20, true), 0);
	volume = d.c.res.id;
	publish((char[]){"user"}, (char[]){"first-secret"}, (char[]){"target-secret"});
	return 0;
}

static int tear_down(void **state)
{
	desk_close(&d);
	return 0;
}

static void hand_over(uint64_t generation, uint64_t sdc)
{
	COMMAND(cmd, c, TargetState, TARGET_STATE, CMD_TARGET_STATE, target_state);
	Pb__OwnerChange change = PB__OWNER_CHANGE__INIT;

	change.volume = volume;
	change.generation = generation;
	change.sdc = sdc;
	c.changes = (Pb__OwnerChange *[]){&change};
	c.n_changes = 1;
	must(&d.c, &cmd);
}

static void both_volumes_move_and_a_stale_decision_is_ignored(void **state)
{
	const Pb__Publication *pub = mdm_publication(d.c.st, volume);
	uint64_t generation = pub->generation;

	assert_int_equal(pub->owner, nodes[0]);
	hand_over(generation, nodes[1]);
	hand_over(generation, nodes[0]);
	for (unsigned i = 0; i < 2; i++) {
		assert_int_equal(!!mdm_find_mapping(d.c.st, volume, nodes[i]), i);
		assert_int_equal(!!mdm_find_mapping(d.c.st, pub->reservations, nodes[i]), i);
	}
}

static void a_takeover_fences_the_former_owner(void **state)
{
	unsigned fences = 0;

	assert_int_equal(open_volume(&d.c, volume, nodes[0]), 0);
	hand_over(mdm_publication(d.c.st, volume)->generation, nodes[1]);
	MDM_EACH(d.c.st, PB__KIND__KIND_FENCE, Pb__Fence, f)
		fences += f->node == mdm_volume(d.c.st, volume)->node && f->sdc == nodes[0];
	assert_int_equal(fences, 1);
}

static void a_restarted_owner_is_fenced_from_its_earlier_io(void **state)
{
	const struct mdm_table *fences = &d.c.st->table[PB__KIND__KIND_FENCE];
	size_t before;

	assert_int_equal(open_volume(&d.c, volume, nodes[0]), 0);
	before = fences->count;
	assert_int_equal(open_volume(&d.c, volume, nodes[0]), 0);
	assert_int_equal(fences->count, before + 1);
}

static void only_orphan_reservation_volumes_are_swept(void **state)
{
	const uint64_t replication_group = 1000;
	uint64_t ids[3];

	for (unsigned i = 0; i < 3; i++) {
		assert_int_equal(
			add_volume(&d.c, (char[]){(char)('a' + i), 0}, d.c.pool, 1 << 20, true), 0);
		ids[i] = d.c.res.id;
	}
	mdm_volume(d.c.st, ids[1])->owner = ids[0];
	mdm_volume(d.c.st, ids[2])->owner = replication_group;
	hand_over(0, 0);
	assert_non_null(mdm_volume(d.c.st, mdm_publication(d.c.st, volume)->reservations));
	assert_null(mdm_volume(d.c.st, ids[1]));
	assert_non_null(mdm_volume(d.c.st, ids[2]));
}

static void a_new_secret_keeps_the_other_settings_and_awaits_the_owner(void **state)
{
	const Pb__Publication *pub = mdm_publication(d.c.st, volume);
	const Pb__Initiator *now;
	char none[] = "";

	publish(none, (char[]){"first-secret"}, none);
	assert_int_equal(pub->revoked, 0);
	now = publish(none, (char[]){"second-secret"}, none);
	assert_string_equal(now->user, "user");
	assert_memory_equal(now->secret.data, "second-secret", 13);
	assert_memory_equal(now->target_secret.data, "target-secret", 13);
	hand_over(pub->generation, 0);
	assert_int_not_equal(pub->revoked, 0);
	hand_over(pub->generation, nodes[1]);
	assert_int_equal(pub->revoked, 0);
}

static struct desk_client *connect_node(uint64_t id)
{
	struct desk_client *c = desk_client(&d, "sdc", id, id);
	Pb__SdcRegister reg = PB__SDC_REGISTER__INIT;
	Pb__Request req = PB__REQUEST__INIT;
	uint8_t guid[16];

	uuid_of(id, guid);
	reg.guid = (ProtobufCBinaryData){sizeof(guid), guid};
	req.r_case = PB__REQUEST__R_SDC_REGISTER;
	req.sdc_register = &reg;
	assert_int_equal(desk_ask(c, &req), 0);
	return c;
}

/* For @ms, each node of @speaking (a bit per node) sends heartbeats. */
static void pass(struct desk_client *clients[2], unsigned speaking, unsigned ms)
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
	for (unsigned passed = 0; passed < ms; passed += 200) {
		for (unsigned i = 0; i < 2; i++)
			if (speaking >> i & 1)
				assert_int_equal(desk_ask(clients[i], &req), 0);
		desk_pass(&d, ms < 200 ? ms : 200);
	}
}

static void an_owner_is_not_fenced_for_a_node_that_is_silent_too(void **state)
{
	const Pb__Publication *pub = mdm_publication(d.c.st, volume);
	struct desk_client *clients[2] = {connect_node(80), connect_node(81)};
	uint64_t generation = pub->generation;

	pass(clients, 3, 1000);
	pass(clients, 2, 400);
	pass(clients, 0, 5000);
	assert_false(mdm_target_node(d.c.st, nodes[0])->up);
	assert_int_equal(pub->generation, generation);
	pass(clients, 2, 1000);
	assert_int_equal(pub->owner, nodes[1]);
}

static const Pb__RollCallReply *call_roll(struct desk_client *cli, uint64_t number)
{
	Pb__RollCall body = PB__ROLL_CALL__INIT;
	Pb__Request req = PB__REQUEST__INIT;

	body.number = number;
	req.r_case = PB__REQUEST__R_ROLL_CALL;
	req.roll_call = &body;
	desk_ask(cli, &req);
	desk_pass(&d, 60);
	return cli->reply->roll_call;
}

static void a_refused_heartbeat_does_not_answer_a_roll_call(void **state)
{
	struct desk_client *clients[2] = {connect_node(80), connect_node(81)};
	struct desk_client *cli = desk_client(&d, "cli", 900, 901);
	Pb__TargetHeartbeat beat = PB__TARGET_HEARTBEAT__INIT;
	Pb__Portal no_address = PB__PORTAL__INIT;
	Pb__Request req = PB__REQUEST__INIT;
	uint64_t number;
	size_t missing;

	pass(clients, 3, 1000);
	for (unsigned i = 0; i < sizeof(desk_servers) / sizeof(desk_servers[0]); i++)
		desk_servers[i].alive = false;
	number = call_roll(cli, 0)->number;
	missing = cli->reply->roll_call->n_missing;
	beat.portals = (Pb__Portal *[]){&no_address};
	beat.n_portals = 1;
	req.r_case = PB__REQUEST__R_TARGET_HEARTBEAT;
	req.target_heartbeat = &beat;
	for (unsigned i = 0; i < 2; i++)
		assert_int_equal(desk_ask(clients[0], &req), ASH_E_INVALID);
	assert_int_equal(call_roll(cli, number)->n_missing, missing);
	pass(clients, 1, 10);
	pass(clients, 1, 10);
	assert_int_equal(call_roll(cli, number)->n_missing, missing - 1);
}

static void a_slow_leader_fails_only_the_dead_node(void **state)
{
	struct desk_client *clients[2] = {connect_node(80), connect_node(81)};

	pass(clients, 3, 1000);
	pause_turn(&d.port.clock, &d.now, 60000 * DESK_MS);
	desk_pass(&d, 200);
	assert_true(mdm_target_node(d.c.st, nodes[0])->up);
	for (unsigned i = 0; i < 20; i++) {
		pause_turn(&d.port.clock, &d.now, 450 * DESK_MS);
		pass(clients, 2, 50);
		assert_true(mdm_target_node(d.c.st, nodes[1])->up);
	}
	assert_false(mdm_target_node(d.c.st, nodes[0])->up);
	assert_int_equal(mdm_publication(d.c.st, volume)->owner, nodes[1]);
}

/* The node gets a plain NVMe/TCP portal, and with @tls also one with TLS. */
static void offer_nvme(uint64_t sdc, bool tls)
{
	COMMAND(report, state, TargetState, TARGET_STATE, CMD_TARGET_STATE, target_state);
	Pb__TargetNode node = PB__TARGET_NODE__INIT;
	Pb__Portal portal = PB__PORTAL__INIT;

	portal.protocol = PB__TARGET_PROTOCOL__TARGET_NVME_TCP;
	node.sdc = sdc;
	node.up = true;
	node.portals = node.tls_portals = (Pb__Portal *[]){&portal};
	node.n_portals = state.n_nodes = 1;
	node.n_tls_portals = tls;
	state.nodes = (Pb__TargetNode *[]){&node};
	must(&d.c, &report);
}

static void a_tls_key_needs_the_feature_and_an_owner_with_a_tls_portal(void **state)
{
	char key[] = "NVMeTLSkey-1:01:VRLbtnN9AQb2WXW3c9+wEf/DRLz0QuLdbYvEhwtdWwNf9LrZ:";
	COMMAND(cmd, c, Publish, PUBLISH, CMD_PUBLISH, publish);
	Pb__Initiator host = PB__INITIATOR__INIT;
	const Pb__Publication *pub;

	assert_int_equal(add_volume(&d.c, "v2", d.c.pool, 8 << 20, true), 0);
	host.name = (char *)"nqn.2026-01.com.example:host";
	host.secret = (ProtobufCBinaryData){strlen(key), (uint8_t *)key};
	c.volume = d.c.res.id;
	c.protocol = PB__TARGET_PROTOCOL__TARGET_NVME_TCP;
	c.initiators = (Pb__Initiator *[]){&host};
	c.n_initiators = 1;
	offer_nvme(nodes[1], false);
	d.c.st->system->features &= ~ASH_GATE_ENCRYPTION;
	assert_int_equal(mdm_verb_publish.check(d.c.st, &c).code, ASH_E_UNSUPPORTED);
	d.c.st->system->features |= ASH_GATE_ENCRYPTION;
	assert_int_equal(mdm_verb_publish.check(d.c.st, &c).code, ASH_E_STATE);
	offer_nvme(nodes[0], true);
	must(&d.c, &cmd);
	pub = mdm_publication(d.c.st, c.volume);
	assert_int_equal(pub->owner, nodes[0]); /* although it has more volumes */
	assert_false(mdm_node_can_serve(d.c.st, mdm_target_node(d.c.st, nodes[1]), pub));
}

/* ---------------------------------------------------------------- RDMA portals */

static struct {
	struct desk_client *clients[2];
	unsigned without_tcp, without_rdma; /* a bit per node */
	uint64_t volumes[2];
	unsigned count;
} fabric;

static void beat_with_rdma(unsigned i, bool failed)
{
	Pb__TargetHeartbeat beat = PB__TARGET_HEARTBEAT__INIT;
	Pb__Portal tcp = PB__PORTAL__INIT, rdma;
	Pb__Request req = PB__REQUEST__INIT;
	Pb__UnitReport units[2], *list[2];

	tcp.protocol = PB__TARGET_PROTOCOL__TARGET_NVME_TCP;
	tcp.host = (char *)"192.0.2.1";
	tcp.port = 4420;
	rdma = tcp;
	rdma.problem = (char *)(failed ? "no adapter" : "");
	beat.portals = (Pb__Portal *[]){&tcp};
	beat.rdma_portals = (Pb__Portal *[]){&rdma};
	beat.n_portals = !(fabric.without_tcp >> i & 1);
	beat.n_rdma_portals = !(fabric.without_rdma >> i & 1);
	beat.units = list;
	for (unsigned v = 0; v < fabric.count; v++) {
		const Pb__Publication *pub = mdm_publication(d.c.st, fabric.volumes[v]);

		pb__unit_report__init(&units[v]);
		units[v].volume = pub->volume;
		units[v].generation = pub->generation;
		units[v].served = !pub->next_owner;
		units[v].released = pub->next_owner != 0;
		if (pub->owner == nodes[i])
			list[beat.n_units++] = &units[v];
	}
	req.r_case = PB__REQUEST__R_TARGET_HEARTBEAT;
	req.target_heartbeat = &beat;
	assert_int_equal(desk_ask(fabric.clients[i], &req), 0);
}

/* For @ms, the nodes serve. The RDMA portals of @failed (a bit per node) are down. */
static void pass_with_rdma(unsigned failed, unsigned ms)
{
	for (unsigned passed = 0; passed < ms; passed += 200) {
		for (unsigned i = 0; i < 2; i++)
			beat_with_rdma(i, failed >> i & 1);
		desk_pass(&d, 200);
	}
}

static int set_up_fabric(void **state)
{
	COMMAND(cmd, c, Unpublish, UNPUBLISH, CMD_UNPUBLISH, unpublish);

	set_up(state);
	c.volume = volume;
	must(&d.c, &cmd);
	memset(&fabric, 0, sizeof(fabric));
	for (unsigned i = 0; i < 2; i++)
		fabric.clients[i] = connect_node(80 + i);
	return 0;
}

static void publish_nvme(unsigned count)
{
	COMMAND(cmd, c, Publish, PUBLISH, CMD_PUBLISH, publish);
	Pb__Initiator host = PB__INITIATOR__INIT;

	pass_with_rdma(0, 20000);
	host.name = (char *)"nqn.2026-01.com.example:host";
	c.protocol = PB__TARGET_PROTOCOL__TARGET_NVME_TCP;
	c.initiators = (Pb__Initiator *[]){&host};
	c.n_initiators = 1;
	for (; fabric.count < count; fabric.count++) {
		assert_int_equal(
			add_volume(&d.c, fabric.count ? "n2" : "n1", d.c.pool, 8 << 20, true), 0);
		c.volume = fabric.volumes[fabric.count] = d.c.res.id;
		must(&d.c, &cmd);
	}
}

/* Return: how many volumes nodes[0] has after that time. */
static unsigned owned_after(unsigned failed, unsigned ms)
{
	unsigned count = 0;

	pass_with_rdma(failed, ms);
	for (unsigned v = 0; v < fabric.count; v++)
		count += mdm_publication(d.c.st, fabric.volumes[v])->owner == nodes[0];
	return count;
}

static void drain(uint64_t sdc)
{
	COMMAND(cmd, c, TargetNode, TARGET_NODE, CMD_TARGET_NODE, target_node);

	c.op = PB__TARGET_NODE_OP__NODE_DRAIN;
	c.sdc = sdc;
	must(&d.c, &cmd);
}

static void rdma_portals_need_the_feature_and_volumes_leave_a_failed_one(void **state)
{
	const Pb__Publication *pub;
	uint64_t generation;

	d.c.st->system->features &= ~ASH_GATE_NVME_RDMA;
	pass_with_rdma(0, 1000);
	assert_int_equal(mdm_target_node(d.c.st, nodes[0])->n_rdma_portals, 0);
	d.c.st->system->features |= ASH_GATE_NVME_RDMA;
	publish_nvme(1);
	assert_int_equal(mdm_target_node(d.c.st, nodes[0])->n_rdma_portals, 1);

	pub = mdm_publication(d.c.st, fabric.volumes[0]);
	generation = pub->generation;
	pass_with_rdma(2, 1000);
	assert_int_equal(owned_after(3, 5000), 1);
	assert_int_equal(pub->generation, generation); /* no node is better */
	assert_int_equal(owned_after(1, 5000), 0);
	generation = pub->generation;
	pass_with_rdma(1, 20000);
	assert_int_equal(pub->generation, generation);
}

static void a_drained_node_is_preferred_to_one_whose_rdma_has_failed(void **state)
{
	publish_nvme(1);
	pass_with_rdma(2, 1000);
	drain(nodes[0]);
	assert_int_equal(owned_after(2, 20000), 1);
	assert_int_equal(owned_after(0, 2000), 0);
	for (unsigned i = 0; i < 10; i++)
		assert_int_equal(owned_after(2, 2000), 1);
}

static void balance_waits_until_a_portal_has_been_up_for_a_while(void **state)
{
	publish_nvme(2);
	for (unsigned i = 0; i < 5; i++) {
		assert_int_equal(owned_after(1, 2000), 0);
		assert_int_equal(owned_after(0, 4000), 0);
	}
	assert_int_equal(owned_after(0, 15000), 1);
}

static void balance_continues_if_every_portal_is_down(void **state)
{
	publish_nvme(2);
	assert_int_equal(owned_after(1, 2000), 0);
	assert_int_equal(owned_after(3, 2000), 1);
}

static void no_optional_move_takes_a_transport_from_the_hosts(void **state)
{
	publish_nvme(2);
	fabric.without_tcp = 2;
	assert_int_equal(owned_after(1, 5000), 1);
	fabric.without_tcp = 0;
	assert_int_equal(owned_after(1, 2000), 0);
	fabric.without_rdma = 1;
	assert_int_equal(owned_after(0, 30000), 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
#define FABRIC_TEST(name) cmocka_unit_test_setup_teardown(name, set_up_fabric, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(both_volumes_move_and_a_stale_decision_is_ignored),
		TEST(a_new_secret_keeps_the_other_settings_and_awaits_the_owner),
		TEST(a_tls_key_needs_the_feature_and_an_owner_with_a_tls_portal),
		FABRIC_TEST(rdma_portals_need_the_feature_and_volumes_leave_a_failed_one),
		FABRIC_TEST(a_drained_node_is_preferred_to_one_whose_rdma_has_failed),
		FABRIC_TEST(balance_waits_until_a_portal_has_been_up_for_a_while),
		FABRIC_TEST(balance_continues_if_every_portal_is_down),
		FABRIC_TEST(no_optional_move_takes_a_transport_from_the_hosts),
		TEST(a_takeover_fences_the_former_owner),
		TEST(a_restarted_owner_is_fenced_from_its_earlier_io),
		TEST(only_orphan_reservation_volumes_are_swept),
		TEST(an_owner_is_not_fenced_for_a_node_that_is_silent_too),
		TEST(a_refused_heartbeat_does_not_answer_a_roll_call),
		TEST(a_slow_leader_fails_only_the_dead_node),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
