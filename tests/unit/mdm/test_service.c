/* SPDX-License-Identifier: MIT */
/* The service, with a log and a clock that do as they are told. */
#include <errno.h>

#include "desk.h"
#include "proto/mgmt/ashlar.pb-c.h"

/* ---------------------------------------------------------------- sessions, set-up */

static void hello_comes_first(void **state)
{
	struct desk d;
	struct desk_client *c;
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Query q = PB__QUERY__INIT;
	Pb__Hello hello = PB__HELLO__INIT;
	uint8_t other[16];

	desk_open(&d);
	c = &d.client[0];
	c->desk = &d;
	c->s = mdm_session_new(d.svc, c);
	q.what = (char *)"status";
	req.r_case = PB__REQUEST__R_QUERY;
	req.query = &q;
	assert_int_equal(desk_ask(c, &req), ASH_E_STATE);
	req.r_case = PB__REQUEST__R_HELLO;
	req.hello = &hello;
	hello.version_min = hello.version_max = 9;
	assert_int_equal(desk_ask(c, &req), ASH_E_UNSUPPORTED);
	hello.version_min = 1;
	uuid_of(12345, other);
	hello.system.data = other;
	hello.system.len = 16;
	assert_int_equal(desk_ask(c, &req), ASH_E_DENIED);
	SAYS(c, "sys");
	hello.system.len = 0;
	assert_int_equal(desk_ask(c, &req), 0);
	assert_true(c->reply->hello->leader);
	assert_string_equal(c->reply->hello->mdm_name, "mdm1");
	desk_close(&d);
}

static void followers_name_the_leader(void **state)
{
	struct desk d;
	struct desk_client *c;
	COMMAND(cmd, b, DomainAdd, DOMAIN_ADD, CMD_DOMAIN_ADD, domain_add);
	ADMIN(admin, cmd);

	desk_open(&d);
	c = desk_client(&d, "cli", 1, 1);
	mdm_service_role(d.svc, false, "10.0.0.2:6611");
	b.name = (char *)"pd";
	assert_int_equal(desk_admin(c, &admin), ASH_E_NOT_LEADER);
	assert_string_equal(c->reply->leader_address, "10.0.0.2:6611");
	SAYS(c, "10.0.0.2:6611");
	desk_ask_status(c);
	assert_string_equal(c->reply->query->leader, "10.0.0.2:6611");
	assert_int_equal(d.proposed, 0);
	desk_close(&d);
}

static void names_become_ids(void **state)
{
	struct desk d;
	struct desk_client *c;
	COMMAND(fs, f, FaultSetAdd, FAULT_SET_ADD, CMD_FAULT_SET_ADD, fault_set_add);
	COMMAND(sds, s, SdsAdd, SDS_ADD, CMD_SDS_ADD, sds_add);
	COMMAND(rm, r, Remove, REMOVE, CMD_REMOVE, remove);
	ADMIN(admin, fs);

	desk_open(&d);
	c = desk_client(&d, "cli", 1, 1);
	f.name = (char *)"fs1";
	admin.domain = (char *)"pd1";
	assert_int_equal(desk_admin(c, &admin), ASH_E_NOT_FOUND);
	SAYS(c, "\"pd1\"");
	add_domain(&d.c, "pd1");
	assert_int_equal(desk_admin(c, &admin), 0);
	assert_int_equal(c->reply->admin->id,
			 mdm_obj_id(d.c.st->table[PB__KIND__KIND_FAULT_SET].obj[0]));
	admin.command = &sds;
	s.name = (char *)"sds1";
	s.control_address = (char *)"10.0.0.9:7072";
	admin.fault_set = (char *)"fs1";
	assert_int_equal(desk_admin(c, &admin), 0);
	assert_int_not_equal(mdm_sds(d.c.st, c->reply->admin->id)->fault_set, 0);
	admin.command = &rm;
	r.kind = PB__KIND__KIND_FAULT_SET;
	assert_int_equal(desk_admin(c, &admin), ASH_E_IN_USE);
	SAYS(c, "sds1");
	r.kind = PB__KIND__KIND_SDS;
	admin.name = (char *)"sds1";
	assert_int_equal(desk_admin(c, &admin), 0);
	assert_int_equal(d.c.st->table[PB__KIND__KIND_SDS].count, 0);
	desk_close(&d);
}

static void people_cannot_forge_reports(void **state)
{
	struct desk d;
	struct desk_client *c;
	COMMAND(cmd, b, PgBatch, PG_BATCH, CMD_PG_BATCH, pg_batch);
	ADMIN(admin, cmd);
	Pb__Admin empty = PB__ADMIN__INIT;

	desk_open(&d);
	c = desk_client(&d, "cli", 1, 1);
	assert_int_equal(desk_admin(c, &admin), ASH_E_INVALID);
	assert_int_equal(desk_admin(c, &empty), ASH_E_INVALID);
	assert_int_equal(d.proposed, 0);
	desk_close(&d);
}

/* It comes from an MDM that has asked all data servers, or from nobody. */
static void people_cannot_forge_a_recovery(void **state)
{
	struct desk d;
	struct desk_client *c;
	Pb__MdmMember m = PB__MDM_MEMBER__INIT;
	COMMAND(cmd, b, Recover, RECOVER, CMD_RECOVER, recover);
	ADMIN(admin, cmd);

	desk_open(&d);
	c = desk_client(&d, "cli", 1, 1);
	m.id = (1ull << MDM_EPOCH_SHIFT) + 1;
	m.name = (char *)"mdm9";
	b.dr_epoch = 1;
	b.member = &m;
	assert_int_equal(desk_admin(c, &admin), ASH_E_INVALID);
	assert_int_equal(d.c.st->system->dr_epoch, 0);
	desk_close(&d);
}

static void first_volume_waits_for_places(void **state)
{
	struct desk d;
	struct desk_client *c;
	uint64_t dev;
	COMMAND(cmd, b, VolumeAdd, VOLUME_ADD, CMD_VOLUME_ADD, volume_add);
	ADMIN(admin, cmd);

	desk_cluster(&d, 2);
	assert_int_equal(in_state(&d, 2), 16);
	/* A third comes; the volume is asked for before it is open. */
	dev = add_device(&d.c, d.c.sds[1], d.c.pool, 399);
	c = desk_client(&d, "cli", 1, 1);
	b.name = (char *)"v";
	b.size = 1 << 20;
	b.thin = true;
	admin.pool = (char *)"pool1";
	assert_int_equal(desk_admin(c, &admin), -1);
	assert_int_equal(desk_open_device(&d, &desk_servers[1], dev, 1), 0);
	desk_pass(&d, 1000);
	assert_int_equal(c->reply->r_case, PB__REPLY__R_ADMIN);
	assert_null(c->reply->error);
	{
		unsigned on = 0;

		for (uint32_t pg = 0; pg < 16; pg++)
			on += mdm_row_find(row(&d, pg), dev) >= 0;
		assert_int_equal(on, 8); /* it took its share before the volume came */
	}
	/* What is plainly wrong is said at once. */
	b.name = (char *)"w";
	b.size = 5;
	assert_int_equal(desk_admin(c, &admin), ASH_E_INVALID);
	desk_close(&d);
}

static void waiting_for_places_is_bounded(void **state)
{
	struct desk d;
	struct desk_client *c;
	COMMAND(cmd, b, VolumeAdd, VOLUME_ADD, CMD_VOLUME_ADD, volume_add);
	ADMIN(admin, cmd);

	desk_cluster(&d, 1);
	c = desk_client(&d, "cli", 1, 1);
	add_device(&d.c, d.c.sds[0], d.c.pool, 399); /* never opens */
	b.name = (char *)"v";
	b.size = 1 << 20;
	b.pool = d.c.pool;
	assert_int_equal(desk_admin(c, &admin), -1);
	desk_pass(&d, 9000);
	assert_null(c->reply->error);
	desk_pass(&d, 1500);
	assert_int_equal(c->reply->error->code, ASH_E_CAPACITY);
	SAYS(c, "fault unit");
	desk_close(&d);
}

static void devices_in_numbers_are_placed_once(void **state)
{
	struct desk d;
	unsigned before;

	desk_cluster(&d, 3);
	before = d.of_case[PB__COMMAND__C_PG_BATCH];
	for (unsigned i = 0; i < 8; i++) {
		uint64_t dev = add_device(&d.c, d.c.sds[i % 3], d.c.pool, 390 + i);

		assert_int_equal(desk_open_device(&d, &desk_servers[i % 3], dev, 1), 0);
		desk_pass(&d, 100);
	}
	desk_pass(&d, 2000);
	assert_int_equal(d.of_case[PB__COMMAND__C_PG_BATCH], before + 1);
	desk_close(&d);
}

/* The places of a large pool fill the log: not anew for each device, as long as no volume waits. */
static void large_pools_are_placed_seldom(void **state)
{
	struct desk d;
	struct desk_client *c;
	uint64_t pool;
	unsigned before;
	COMMAND(cmd, b, VolumeAdd, VOLUME_ADD, CMD_VOLUME_ADD, volume_add);
	ADMIN(admin, cmd);

	desk_cluster(&d, 3);
	c = desk_client(&d, "cli", 1, 1);
	pool = add_pool(&d.c, "large", d.c.domain, 8192);
	before = d.of_case[PB__COMMAND__C_PG_BATCH];
	for (unsigned i = 0; i < 30; i++) {
		uint64_t dev = add_device(&d.c, d.c.sds[i % 3], pool, 390 + i);

		assert_int_equal(desk_open_device(&d, &desk_servers[i % 3], dev, 1), 0);
		desk_pass(&d, 1000);
	}
	/* Two entries each time, and three times. */
	assert_int_equal(d.of_case[PB__COMMAND__C_PG_BATCH], before + 6);
	b.name = (char *)"v";
	b.size = 1 << 20;
	b.pool = pool;
	assert_int_equal(desk_admin(c, &admin), -1);
	desk_pass(&d, 300);
	assert_non_null(c->reply->admin);
	assert_int_equal(d.of_case[PB__COMMAND__C_PG_BATCH], before + 8);
	desk_close(&d);
}

static void placement_comes_to_rest(void **state)
{
	struct desk d;
	unsigned before;

	desk_cluster(&d, 4);
	before = d.proposed;
	desk_pass(&d, 20000);
	assert_int_equal(d.proposed, before);
	/* The failure of one moves its groups to the others. */
	desk_servers[3].alive = false;
	desk_pass(&d, 3000);
	assert_false(mdm_sds(d.c.st, d.c.sds[3])->up);
	assert_int_equal(in_state(&d, 2), 16);
	for (uint32_t pg = 0; pg < 16; pg++)
		assert_int_equal(mdm_row_find(row(&d, pg), d.c.dev[3]), -1);
	desk_close(&d);
}

/* ---------------------------------------------------------------- the log fails */

static void failed_log_is_told(void **state)
{
	struct desk d;
	struct desk_client *c;
	COMMAND(cmd, b, DomainAdd, DOMAIN_ADD, CMD_DOMAIN_ADD, domain_add);
	ADMIN(admin, cmd);

	desk_open(&d);
	c = desk_client(&d, "cli", 1, 1);
	b.name = (char *)"pd";
	d.fail_with = -EIO;
	assert_int_equal(desk_admin(c, &admin), ASH_E_UNREACHABLE);
	SAYS(c, "is unknown");
	d.fail_with = -ENOTSUP;
	assert_int_equal(desk_admin(c, &admin), ASH_E_NOT_LEADER);
	d.fail_with = 0;
	d.hold = true; /* no majority: nothing is ever answered */
	assert_int_equal(desk_admin(c, &admin), -1);
	desk_pass(&d, 11000);
	assert_int_equal(c->reply->error->code, ASH_E_UNREACHABLE);
	SAYS(c, "quorum");
	d.hold = false;
	desk_run(&d); /* the late outcome finds nobody, and nothing breaks */
	assert_int_equal(d.c.st->table[PB__KIND__KIND_DOMAIN].count, 1);
	desk_close(&d);
}

static void heartbeats_do_not_wait_for_the_log(void **state)
{
	struct desk d;
	unsigned before;

	desk_cluster(&d, 3);
	d.hold = true;
	before = desk_servers[1].c->replies;
	desk_servers[0].alive = false;
	desk_pass(&d, 4000);
	assert_true(desk_servers[1].c->replies >= before + 19);
	/* One proposal about the silent one, however long it takes. */
	assert_int_equal(d.of_case[PB__COMMAND__C_SDS_STATE], 1);
	desk_close(&d);
}

static void failing_proposals_are_not_repeated_hotly(void **state)
{
	struct desk d;
	unsigned before;

	desk_cluster(&d, 3);
	desk_volume(&d, NULL);
	desk_servers[0].alive = false;
	desk_pass(&d, 1300);
	desk_servers[0].process = 900;
	assert_int_equal(desk_register(&d, &desk_servers[0]), 0);
	assert_int_equal(desk_open_device(&d, &desk_servers[0], d.c.dev[0], 2), 0);
	d.fail_with = -EIO;
	desk_servers[1].alive = false;
	before = d.proposed;
	desk_pass(&d, 20000);
	assert_true(d.proposed - before > 3);
	assert_true(d.proposed - before < 60);
	d.fail_with = 0;
	desk_pass(&d, 6000);
	assert_false(mdm_sds(d.c.st, d.c.sds[1])->up);
	desk_close(&d);
}

/* A host that was copied after its data server had run there. */
static void a_copied_server_leaves_the_first_alone(void **state)
{
	struct desk_server *first = &desk_servers[0], *twin = &desk_servers[7];
	struct desk d;

	desk_cluster(&d, 3);
	desk_pass(&d, 400);
	*twin = (struct desk_server){.uuid = first->uuid, .process = 900};
	assert_int_equal(desk_register(&d, twin), ASH_E_IN_USE);
	SAYS(twin->c, "\"uuid\"");
	desk_pass(&d, 1000);
	assert_int_equal(mdm_device(d.c.st, d.c.dev[0])->state, PB__DEVICE_STATE__DEVICE_UP);
	/* While the first is restarted. */
	first->alive = false;
	desk_hang_up(first->c);
	first->c = NULL;
	desk_pass(&d, 500);
	assert_int_equal(desk_register(&d, twin), ASH_E_IN_USE);
	first->process = 901;
	assert_int_equal(desk_register(&d, first), 0);
	desk_close(&d);
}

/* A new leader has heard nobody yet, and the copy is quicker. */
static void a_copied_server_does_not_win_by_a_new_leader(void **state)
{
	struct desk_server *first = &desk_servers[0], *twin = &desk_servers[7];
	struct desk d;

	desk_cluster(&d, 3);
	mdm_service_role(d.svc, false, "10.0.0.2:6611");
	mdm_service_role(d.svc, true, "127.0.0.1:6611");
	*twin = (struct desk_server){.uuid = first->uuid, .process = 900};
	assert_int_equal(desk_register(&d, twin), -1);
	for (unsigned i = 3; i-- > 0;) {
		desk_pass(&d, 100);
		assert_int_equal(desk_register(&d, &desk_servers[i]), 0);
	}
	desk_pass(&d, 100);
	SAYS(twin->c, "\"uuid\"");
	assert_int_equal(mdm_device(d.c.st, d.c.dev[0])->state, PB__DEVICE_STATE__DEVICE_UP);
	desk_close(&d);
}

/* That its predecessor is gone was not noticed yet. */
static void a_successor_is_no_copy(void **state)
{
	struct desk_server *old = &desk_servers[0], *next = &desk_servers[7];
	struct desk d;

	desk_cluster(&d, 3);
	desk_pass(&d, 400);
	old->alive = false;
	*next = (struct desk_server){.uuid = old->uuid, .process = 900};
	assert_int_equal(desk_register(&d, next), ASH_E_IN_USE);
	desk_pass(&d, 400);
	assert_int_equal(desk_register(&d, next), 0);
	desk_close(&d);
}

/* The network has delayed the predecessor's last heartbeats. */
static void a_successor_is_not_remembered_as_a_clone(void **state)
{
	struct desk_server *old = &desk_servers[0], *next = &desk_servers[7];
	struct desk d;

	desk_cluster(&d, 3);
	desk_pass(&d, 400);
	old->replies_late = true;
	*next = (struct desk_server){.uuid = old->uuid, .process = 900};
	assert_int_equal(desk_register(&d, next), ASH_E_IN_USE);
	desk_pass(&d, 1000);
	old->alive = false;
	desk_pass(&d, 400);
	assert_int_equal(desk_register(&d, next), 0);
	desk_close(&d);
}

static void everything_may_be_freed_at_any_time(void **state)
{
	struct desk d;
	struct desk_client *sdc, *c;
	Pb__Request req = PB__REQUEST__INIT;
	Pb__OpenVolume open = PB__OPEN_VOLUME__INIT;
	COMMAND(cmd, b, DomainAdd, DOMAIN_ADD, CMD_DOMAIN_ADD, domain_add);
	ADMIN(admin, cmd);

	desk_cluster(&d, 3);
	desk_volume(&d, &sdc);
	c = desk_client(&d, "cli", 1, 1);
	d.hold = true;
	b.name = (char *)"pd";
	assert_int_equal(desk_admin(c, &admin), -1);
	open.volume = (char *)"v1";
	req.r_case = PB__REQUEST__R_OPEN_VOLUME;
	req.open_volume = &open;
	assert_int_equal(desk_ask(sdc, &req), -1);
	desk_servers[0].process = 900;
	assert_int_equal(desk_register(&d, &desk_servers[0]), -1);
	desk_hang_up(c); /* with a request on its way */
	desk_close(&d);
}

static mdm_port_done transfer_done;
static void *transfer_arg;

static void hold_transfer(struct mdm_port *port, uint64_t to, mdm_port_done done, void *arg)
{
	transfer_done = done;
	transfer_arg = arg;
}

static size_t no_peers(struct mdm_port *port, struct mdm_peer *ret_peers, size_t room)
{
	return 0;
}

static void a_transfer_is_answered_before_its_session_is_redirected(void **state)
{
	Pb__MdmChange change = PB__MDM_CHANGE__INIT;
	const struct ash_error ok = ash_error_ok();
	Pb__Request req = PB__REQUEST__INIT;

	change.op = (char *)"transfer";
	req.r_case = PB__REQUEST__R_MDM_CHANGE;
	req.mdm_change = &change;
	for (unsigned asks = 0; asks < 2; asks++) {
		struct desk_client *c;
		struct desk d;

		desk_open(&d);
		c = desk_client(&d, "cli", 1, 1);
		c->replies = 0;
		d.port.transfer = hold_transfer;
		d.port.peers = no_peers;
		desk_ask(c, &req);
		mdm_service_role(d.svc, false, NULL);
		assert_int_equal(c->replies, 0);
		req.id++;
		if (asks)
			mdm_service_request(d.svc, c->s, &req);
		else
			mdm_service_role(d.svc, false, "127.0.0.2:6611");
		assert_int_equal(c->replies, 1 + asks);
		assert_int_equal(c->reply->error->code, asks ? ASH_E_NOT_LEADER : 0);
		transfer_done(transfer_arg, &ok);
		assert_int_equal(c->replies, 1 + asks);
		desk_close(&d);
	}
}

static void tie_breaker_hands_on(void **state)
{
	struct desk d;
	struct desk_client *c;
	COMMAND(cmd, b, DomainAdd, DOMAIN_ADD, CMD_DOMAIN_ADD, domain_add);
	ADMIN(admin, cmd);

	desk_open(&d);
	mdm_service_free(d.svc);
	d.svc = mdm_service_new(&d.port, d.c.st, 1, true);
	mdm_service_role(d.svc, true, "127.0.0.1:6611");
	c = desk_client(&d, "cli", 1, 1);
	assert_false(c->reply->hello->leader);
	b.name = (char *)"pd";
	assert_int_equal(desk_admin(c, &admin), ASH_E_NOT_LEADER);
	SAYS(c, "tie-breaker");
	desk_pass(&d, 60000);
	assert_in_range(d.transfers, 4, 10); /* again and again, ever more slowly */
	desk_close(&d);
}

/* A server listens elsewhere now: its old address is free for another one, its new one is not. */
static void a_server_moves_to_another_address(void **state)
{
	struct cluster c;
	COMMAND(cmd, b, SdsAdd, SDS_ADD, CMD_SDS_ADD, sds_add);

	new_system(&c);
	b.domain = add_domain(&c, "pd1");
	b.name = (char *)"sds1";
	b.control_address = (char *)"10.0.0.1";
	must(&c, &cmd);
	assert_int_equal(register_sds_at(&c, 9, 1, 7072), 0);
	assert_int_equal(register_sds_at(&c, 9, 2, 7075), 0);
	b.name = (char *)"sds2";
	b.control_address = (char *)"10.0.0.1:7075";
	assert_int_equal(run(&c, &cmd), ASH_E_EXISTS);
	b.control_address = (char *)"10.0.0.1:7072";
	must(&c, &cmd);
	assert_int_equal(register_sds_at(&c, 10, 1, 7072), 0);
	free_cluster(&c);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(hello_comes_first),
		cmocka_unit_test(followers_name_the_leader),
		cmocka_unit_test(names_become_ids),
		cmocka_unit_test(people_cannot_forge_reports),
		cmocka_unit_test(people_cannot_forge_a_recovery),
		cmocka_unit_test(first_volume_waits_for_places),
		cmocka_unit_test(waiting_for_places_is_bounded),
		cmocka_unit_test(devices_in_numbers_are_placed_once),
		cmocka_unit_test(large_pools_are_placed_seldom),
		cmocka_unit_test(placement_comes_to_rest),
		cmocka_unit_test(failed_log_is_told),
		cmocka_unit_test(heartbeats_do_not_wait_for_the_log),
		cmocka_unit_test(failing_proposals_are_not_repeated_hotly),
		cmocka_unit_test(a_copied_server_leaves_the_first_alone),
		cmocka_unit_test(a_copied_server_does_not_win_by_a_new_leader),
		cmocka_unit_test(a_successor_is_no_copy),
		cmocka_unit_test(a_successor_is_not_remembered_as_a_clone),
		cmocka_unit_test(everything_may_be_freed_at_any_time),
		cmocka_unit_test(tie_breaker_hands_on),
		cmocka_unit_test(a_transfer_is_answered_before_its_session_is_redirected),
		cmocka_unit_test(a_server_moves_to_another_address),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
