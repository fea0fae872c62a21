/* SPDX-License-Identifier: MIT */
/* Clients at the MDM: opening, maps that are pushed to them, unmapping under them. */
#include <errno.h>

#include "desk.h"
#include "proto/mgmt/ashlar.pb-c.h"

static void an_open_waits_until_servers_know(void **state)
{
	struct desk d;
	struct desk_client *sdc;
	uint64_t start;
	unsigned replies;

	desk_cluster(&d, 3);
	desk_volume(&d, &sdc);
	desk_pass(&d, 400);
	assert_int_equal(ask_open(sdc, "nothing"), ASH_E_NOT_FOUND);
	assert_int_equal(ask_open(sdc, "v1"), -1);
	desk_pass(&d, 450); /* two rounds of heartbeats */
	assert_int_equal(sdc->reply->r_case, PB__REPLY__R_OPEN_VOLUME);
	assert_int_equal(sdc->reply->open_volume->size, 8 << 20);
	assert_true(sdc->reply->open_volume->epoch <= d.c.st->version);
	/* One that never echoes holds it for a second only. */
	desk_servers[2].frozen = true;
	assert_int_equal(ask_open(sdc, "v1"), -1);
	start = d.now;
	while (d.now < start + 900 * DESK_MS)
		desk_pass(&d, 10);
	assert_true(sdc->reply->open_volume->epoch < d.c.st->version);
	desk_pass(&d, 200);
	assert_int_equal(sdc->reply->open_volume->epoch, d.c.st->version);
	/* One declared failed is not waited for. */
	desk_servers[2].alive = false;
	desk_pass(&d, 1500);
	replies = sdc->replies;
	assert_int_equal(ask_open(sdc, "v1"), -1);
	desk_pass(&d, 450);
	assert_int_equal(sdc->replies, replies + 1);
	desk_close(&d);
}

static const char *from_somewhere(struct mdm_port *port, struct mdm_session *s)
{
	return "10.0.0.7:1234";
}

/* Of clients, as status tells. */
static size_t sessions_told(struct desk_client *cli)
{

	desk_ask_status(cli);
	return cli->reply->query->n_sdc_sessions;
}

static void unknown_clients_hear_what_to_do(void **state)
{
	struct desk d;
	struct desk_client *c, *sdc, *cli;
	Pb__Request req = PB__REQUEST__INIT;
	Pb__SdcRegister reg = PB__SDC_REGISTER__INIT;
	Pb__GetMap get = PB__GET_MAP__INIT;
	uint8_t guid[16];

	desk_cluster(&d, 2);
	desk_volume(&d, &sdc);
	c = desk_client(&d, "sdc", 99, 1);
	uuid_of(99, guid);
	reg.guid.data = guid;
	reg.guid.len = 16;
	reg.name = (char *)"host7";
	req.r_case = PB__REQUEST__R_SDC_REGISTER;
	req.sdc_register = &reg;
	assert_int_equal(desk_ask(c, &req), ASH_E_NOT_FOUND);
	SAYS(c, "ashlar sdc add --name host7 --guid");
	assert_int_equal(ask_open(c, "v1"), ASH_E_STALE);
	req.r_case = PB__REQUEST__R_GET_MAP;
	req.get_map = &get;
	assert_int_equal(desk_ask(c, &req), ASH_E_DENIED);
	assert_int_equal(desk_ask(sdc, &req), 0);
	assert_int_equal(sdc->reply->map->n_volumes, 1);
	/* Known, but without a mapping. */
	assert_int_equal(add_sdc(&d.c, "host7", 99), 0);
	req.r_case = PB__REQUEST__R_SDC_REGISTER;
	req.sdc_register = &reg;
	assert_int_equal(desk_ask(c, &req), 0);
	assert_int_equal(ask_open(c, "v1"), ASH_E_DENIED);
	SAYS(c, "volume map");
	/* It is shown where it comes from, and no more when it is gone. */
	d.port.from = from_somewhere;
	cli = desk_client(&d, "cli", 1, 7);
	assert_int_equal(sessions_told(cli), 2); /* with the one that has the volume */
	assert_string_equal(cli->reply->query->sdc_sessions[1]->from, "10.0.0.7:1234");
	desk_hang_up(c);
	assert_int_equal(sessions_told(cli), 1);
	desk_close(&d);
}

static void pushes_come_once_per_turn(void **state)
{
	struct desk d;
	struct desk_client *sdc;
	unsigned sds_pushes, sdc_pushes;
	COMMAND(cmd, b, DomainAdd, DOMAIN_ADD, CMD_DOMAIN_ADD, domain_add);
	ADMIN(admin, cmd);
	char name[8];

	desk_cluster(&d, 2);
	desk_volume(&d, &sdc);
	desk_pass(&d, 100);
	sds_pushes = desk_servers[0].c->pushes;
	sdc_pushes = sdc->pushes;
	assert_int_equal(sdc->map->n_volumes, 1); /* the first push had all */
	/* Twenty changes that commit in one turn. */
	d.hold = true;
	for (unsigned i = 0; i < 10; i++) {
		struct desk_client *c = desk_client(&d, "cli", 1, 1);

		snprintf(name, sizeof(name), "pd%u", i + 10);
		b.name = name;
		assert_int_equal(desk_admin(c, &admin), -1);
	}
	d.hold = false;
	desk_run(&d);
	assert_int_equal(desk_servers[0].c->pushes, sds_pushes + 1);
	assert_int_equal(desk_servers[0].c->map->version, d.c.st->version);
	assert_int_equal(sdc->pushes, sdc_pushes); /* nothing of it concerns a client */
	desk_close(&d);
}

/* The volume's servers have not confirmed its end yet. Return: who asked for it, and waits. */
static struct desk_client *unmap_under_client(struct desk *d)
{
	struct desk_client *sdc, *c;
	COMMAND(cmd, b, Unmap, UNMAP, CMD_UNMAP, unmap);
	ADMIN(admin, cmd);

	desk_cluster(d, 2);
	desk_volume(d, &sdc);
	assert_int_equal(ask_open(sdc, "v1"), -1);
	desk_pass(d, 500);
	c = desk_client(d, "cli", 1, 1);
	admin.volume = (char *)"v1";
	admin.sdc = (char *)"sdc1";
	assert_int_equal(desk_admin(c, &admin), -1);
	return c;
}

/* The server says that the client gets nothing more from it. */
static int confirm_fence(struct desk *d, unsigned server)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Confirm confirm = PB__CONFIRM__INIT;

	confirm.fence = mdm_obj_id(d->c.st->table[PB__KIND__KIND_FENCE].obj[0]);
	req.r_case = PB__REQUEST__R_CONFIRM;
	req.confirm = &confirm;
	return desk_ask(desk_servers[server].c, &req);
}

static void unmap_says_who_is_pending(void **state)
{
	struct desk d;
	struct desk_client *c;

	c = unmap_under_client(&d);
	assert_int_equal(confirm_fence(&d, 0), 0);
	assert_int_equal(confirm_fence(&d, 0), 0);		      /* repeats do no harm, */
	assert_int_equal(d.of_case[PB__COMMAND__C_CONFIRMATIONS], 1); /* and cost no entry */
	desk_pass(&d, 1200);
	assert_int_equal(c->reply->r_case, PB__REPLY__R_ADMIN);
	assert_string_equal(c->reply->admin->note, "pending: sds2");
	assert_true(desk_status_says(&d, "unmap of volume \"v1\" from SDC \"sdc1\""));
	assert_int_equal(confirm_fence(&d, 1), 0);
	assert_int_equal(d.c.st->table[PB__KIND__KIND_FENCE].count, 0);
	desk_close(&d);
}

/* Thousands of volumes may be deleted at a time, and each server repeats itself. */
static void confirm_a_deletion(uint64_t without_features, Pb__Command__CCase command)
{
	struct desk d;
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Confirm confirm = PB__CONFIRM__INIT;
	uint64_t vol;

	desk_cluster(&d, 2);
	d.c.st->system->features &= ~without_features;
	d.c.st->system->created_features &= ~without_features;
	assert_int_equal(add_volume(&d.c, "v1", d.c.pool, 8 << 20, true), 0);
	vol = d.c.res.id;
	confirm.node = mdm_volume(d.c.st, vol)->node;
	assert_int_equal(remove_object(&d.c, PB__KIND__KIND_VOLUME, vol, false), 0);
	req.r_case = PB__REQUEST__R_CONFIRM;
	req.confirm = &confirm;
	confirm.n_devices = 1;
	for (unsigned i = 0; i < 2; i++) {
		assert_non_null(mdm_tombstone(d.c.st, confirm.node));
		confirm.devices = &d.c.dev[i];
		for (unsigned k = 0; k < 3; k++)
			assert_int_equal(desk_ask(desk_servers[i].c, &req), 0);
		assert_int_equal(d.of_case[command], i + 1);
	}
	assert_null(mdm_tombstone(d.c.st, confirm.node));
	desk_close(&d);
}

static void a_deletion_is_confirmed_once(void **state)
{
	confirm_a_deletion(0, PB__COMMAND__C_CONFIRMATIONS);
	confirm_a_deletion(ASH_GATE_LARGE_CLUSTERS, PB__COMMAND__C_TOMBSTONE_DONE);
}

static void confirm_node(struct desk *d, unsigned server, uint64_t node, uint64_t device)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Confirm confirm = PB__CONFIRM__INIT;

	confirm.node = node;
	confirm.devices = &device;
	confirm.n_devices = 1;
	req.r_case = PB__REQUEST__R_CONFIRM;
	req.confirm = &confirm;
	assert_int_equal(desk_ask(desk_servers[server].c, &req), 0);
}

static void confirmations_share_an_entry(void **state)
{
	uint64_t node[20];
	struct desk d;

	desk_cluster(&d, 3);
	for (unsigned i = 0; i < 20; i++) {
		assert_int_equal(add_volume(&d.c, "v1", d.c.pool, 8 << 20, true), 0);
		node[i] = mdm_volume(d.c.st, d.c.res.id)->node;
		assert_int_equal(remove_object(&d.c, PB__KIND__KIND_VOLUME, d.c.res.id, false), 0);
	}
	d.hold = true;
	/* With repetitions. The last deletion is never confirmed by the first device's own SDS. */
	for (unsigned i = 0; i < 20 * 3 * 10; i++)
		confirm_node(&d, i % 20 == 19 && i % 3 == 0 ? 1 : i % 3, node[i % 20],
			     d.c.dev[i % 3]);
	d.hold = false;
	desk_run(&d);
	assert_int_equal(d.of_case[PB__COMMAND__C_CONFIRMATIONS], 2);
	assert_int_equal(d.c.st->table[PB__KIND__KIND_TOMBSTONE].count, 1);
	assert_int_equal(mdm_tombstone(d.c.st, node[19])->n_pending_devices, 1);
	d.fail_with = -EIO;
	confirm_node(&d, 0, node[19], d.c.dev[0]);
	assert_non_null(mdm_tombstone(d.c.st, node[19]));
	d.fail_with = 0;
	confirm_node(&d, 0, node[19], d.c.dev[0]);
	assert_null(mdm_tombstone(d.c.st, node[19]));
	desk_close(&d);
}

/* It would be asked for again at the next leader, which knows of no mapping. */
static void unmap_is_told_when_its_leader_goes(void **state)
{
	struct desk d;
	struct desk_client *c;

	c = unmap_under_client(&d);
	mdm_service_role(d.svc, false, "127.0.0.1:7010");
	assert_non_null(c->reply);
	assert_null(c->reply->error);
	assert_string_equal(c->reply->admin->note, "pending: sds1 sds2");
	desk_close(&d);
}

static void nobody_is_pending_when_the_fence_is_over(void **state)
{
	struct desk d;
	struct desk_client *c;

	c = unmap_under_client(&d);
	for (unsigned i = 0; i < 2; i++)
		assert_int_equal(confirm_fence(&d, i), 0);
	mdm_service_role(d.svc, false, "127.0.0.1:7010");
	assert_string_equal(c->reply->admin->note, "");
	desk_close(&d);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(an_open_waits_until_servers_know),
		cmocka_unit_test(unknown_clients_hear_what_to_do),
		cmocka_unit_test(pushes_come_once_per_turn),
		cmocka_unit_test(unmap_says_who_is_pending),
		cmocka_unit_test(a_deletion_is_confirmed_once),
		cmocka_unit_test(confirmations_share_an_entry),
		cmocka_unit_test(unmap_is_told_when_its_leader_goes),
		cmocka_unit_test(nobody_is_pending_when_the_fence_is_over),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
