/* SPDX-License-Identifier: MIT */
/* Requests and snapshots that are damaged, or of a newer version. */
#include "common/base/prng.h"
#include "desk.h"
#include "proto/mgmt/ashlar.pb-c.h"

static void ask_everything(struct desk *d)
{
	struct desk_client *sdc, *c;
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Query q = PB__QUERY__INIT;
	Pb__DeviceFailed failed = PB__DEVICE_FAILED__INIT;
	Pb__MdmChange change = PB__MDM_CHANGE__INIT;
	Pb__MdmMember member = PB__MDM_MEMBER__INIT;
	COMMAND(cmd, b, VolumeSet, VOLUME_SET, CMD_VOLUME_SET, volume_set);
	COMMAND(rm, r, Remove, REMOVE, CMD_REMOVE, remove);
	COMMAND(pool, p, PoolSet, POOL_SET, CMD_POOL_SET, pool_set);
	ADMIN(admin, cmd);
	bool applied;

	desk_volume(d, &sdc);
	ask_open(sdc, "v1");
	report(d, &desk_servers[0], PB__PG_ACTION__PG_BUMP, 0, d->c.dev[0], &applied);
	report(d, &desk_servers[0], PB__PG_ACTION__PG_DROP, 1, d->c.dev[1], &applied);
	c = desk_client(d, "cli", 1, 1);
	b.size = 16 << 20;
	admin.volume = (char *)"v1";
	desk_admin(c, &admin);
	admin.command = &rm;
	r.kind = PB__KIND__KIND_SDS;
	admin.sds = (char *)"sds1";
	desk_admin(c, &admin);
	admin.command = &pool;
	admin.pool = (char *)"pool1";
	p.has_spare = true;
	p.spare_pct = 10;
	desk_admin(c, &admin);
	req.r_case = PB__REQUEST__R_QUERY;
	req.query = &q;
	desk_ask(c, &req);
	req.r_case = PB__REQUEST__R_DEVICE_FAILED;
	req.device_failed = &failed;
	failed.device = d->c.dev[2];
	failed.reason = (char *)"%s%n";
	desk_ask(desk_servers[2].c, &req);
	req.r_case = PB__REQUEST__R_MDM_CHANGE;
	req.mdm_change = &change;
	change.op = (char *)"add";
	change.member = &member;
	desk_ask(c, &req);
}

/* Requests bent at random, from sessions of all kinds: answered or refused, and nothing breaks. */
static void bent_requests_do_no_harm(void **state)
{
	struct desk d;
	struct ash_prng rng;
	unsigned decoded = 0;

	desk_asked_room = 96;
	desk_cluster(&d, 3);
	ask_everything(&d);
	desk_asked_room = 0;
	ash_prng_seed(&rng, 17);
	for (unsigned i = 0; i < 60000; i++) {
		struct desk_entry *e = &desk_asked[ash_prng_below(&rng, desk_asked_count)];
		struct desk_client *c = &d.client[ash_prng_below(&rng, 6)];
		uint8_t *bytes = malloc(e->bytes + 1);
		Pb__Request *req;

		memcpy(bytes, e->data, e->bytes);
		for (unsigned k = 0; e->bytes && k <= ash_prng_below(&rng, 4); k++)
			bytes[ash_prng_below(&rng, e->bytes)] = (uint8_t)ash_prng_next(&rng);
		req = pb__request__unpack(NULL, e->bytes, bytes);
		if (req && c->s) {
			decoded++;
			mdm_service_request(d.svc, c->s, req);
			desk_run(&d);
		}
		if (req)
			pb__request__free_unpacked(req, NULL);
		free(bytes);
		if (i % 64 == 0)
			desk_pass(&d, 50);
	}
	assert_true(d.proposed > 500);
	assert_true(decoded > 5000);
	check_state(d.c.st);
	for (size_t i = 0; i < desk_asked_count; i++)
		free(desk_asked[i].data);
	desk_close(&d);
}

/* As a newer program would write it: with a field more, number 1000, in the request or deep in it.
 */
static Pb__Request *from_the_future(Pb__Request *req, bool deep)
{
	static const uint8_t field[] = {0xc0, 0x3e, 0x01};
	static ProtobufCMessageUnknownField unknown = {.tag = 1000,
						       .wire_type = PROTOBUF_C_WIRE_TYPE_VARINT,
						       .len = 1,
						       .data = (uint8_t *)field + 2};
	ProtobufCMessage *m = deep ? &req->admin->command->domain_add->base : &req->base;
	uint8_t bytes[512];
	Pb__Request *made;

	m->n_unknown_fields = 1;
	m->unknown_fields = &unknown;
	assert_true(pb__request__get_packed_size(req) <= sizeof(bytes));
	made = pb__request__unpack(NULL, pb__request__pack(req, bytes), bytes);
	assert_non_null(made);
	assert_false(mdm_pb_is_known(made));
	return made;
}

static void what_is_not_understood_wholly_is_not_done(void **state)
{
	struct desk d;
	struct desk_client *c;
	Pb__Request req = PB__REQUEST__INIT, *sent;
	Pb__Admin admin = PB__ADMIN__INIT;
	Pb__Heartbeat beat = PB__HEARTBEAT__INIT;
	COMMAND(cmd, add, DomainAdd, DOMAIN_ADD, CMD_DOMAIN_ADD, domain_add);

	desk_cluster(&d, 3);
	c = desk_client(&d, "cli", 0, 0);
	add.name = (char *)"pd9";
	admin.command = &cmd;
	req.r_case = PB__REQUEST__R_ADMIN;
	req.admin = &admin;
	sent = from_the_future(&req, true);
	mdm_service_request(d.svc, c->s, sent);
	desk_run(&d);
	assert_int_equal(c->reply->error->code, ASH_E_UNSUPPORTED);
	assert_null(mdm_find_name(d.c.st, PB__KIND__KIND_DOMAIN, "pd9", 0, NULL));
	/* What can be taken out harms nobody. */
	mdm_pb_forget_unknown(sent);
	assert_true(mdm_pb_is_known(sent));
	mdm_service_request(d.svc, c->s, sent);
	desk_run(&d);
	assert_non_null(mdm_find_name(d.c.st, PB__KIND__KIND_DOMAIN, "pd9", 0, NULL));
	pb__request__free_unpacked(sent, NULL);
	pb__request__init(&req);
	req.r_case = PB__REQUEST__R_HEARTBEAT;
	req.heartbeat = &beat;
	sent = from_the_future(&req, false);
	mdm_service_request(d.svc, c->s, sent);
	assert_true(mdm_pb_is_known(sent));
	pb__request__free_unpacked(sent, NULL);
	desk_close(&d);
}

/* A number without a name, alone and in a list of messages. */
static void values_of_a_newer_version_are_noticed(void **state)
{
	COMMAND(cmd, c, Maintain, MAINTAIN, CMD_MAINTAIN, maintain);
	Pb__Command other = PB__COMMAND__INIT;
	Pb__CmdPgBatch batch = PB__CMD_PG_BATCH__INIT;
	Pb__PgChange change = PB__PG_CHANGE__INIT, *list = &change;

	c.mode = PB__MAINTENANCE__MAINTENANCE_INSTANT;
	assert_true(mdm_pb_is_known(&cmd));
	c.mode = (Pb__Maintenance)99;
	assert_false(mdm_pb_is_known(&cmd));
	batch.n_changes = 1;
	batch.changes = &list;
	other.c_case = PB__COMMAND__C_PG_BATCH;
	other.pg_batch = &batch;
	assert_true(mdm_pb_is_known(&other));
	change.action = (Pb__PgAction)99;
	assert_false(mdm_pb_is_known(&other));
}

/* It is sound, and nobody may be told to throw it away. */
static void a_snapshot_of_a_newer_version_is_no_damage(void **state)
{
	static const uint8_t field[] = {0x80, 0x7d, 1}; /* number 2000 */
	struct cluster c;
	struct ash_error err;
	uint8_t *data;
	size_t bytes;

	new_system(&c);
	data = mdm_snapshot(c.st, &bytes);
	data = realloc(data, bytes + sizeof(field));
	memcpy(data + bytes, field, sizeof(field));
	assert_null(mdm_restore(data, bytes + sizeof(field), &err));
	assert_int_equal(err.code, ASH_E_UNSUPPORTED);
	assert_non_null(strstr(err.message, "update this one"));
	assert_null(mdm_restore(data, bytes - 1, &err));
	assert_int_equal(err.code, ASH_E_INVALID);
	free(data);
	free_cluster(&c);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(bent_requests_do_no_harm),
		cmocka_unit_test(what_is_not_understood_wholly_is_not_done),
		cmocka_unit_test(values_of_a_newer_version_are_noticed),
		cmocka_unit_test(a_snapshot_of_a_newer_version_is_no_damage),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
