// SPDX-License-Identifier: MIT
/* Idempotency keys: repeats, attempts in flight, retention and snapshots. */
#include <errno.h>

#include "desk.h"
#include "mdm/core/state/clock.h"
#include "mdm/core/state/receipts.h"

#define VOLUMES (d.c.st->table[PB__KIND__KIND_VOLUME].count)
#define HOUR_MS 3600000ull

static struct desk d;
static struct desk_client *cli;
static Pb__Idempotency key;
static uint8_t fingerprint[ASH_REQUEST_HASH_BYTES];

static int set_up(void **state)
{
	desk_cluster(&d, 3);
	desk_volume(&d, NULL);
	desk_pass(&d, 500);
	cli = desk_client(&d, "cli", 0, 0);
	pb__idempotency__init(&key);
	memset(fingerprint, 0, sizeof(fingerprint));
	key.key = 1;
	key.fingerprint = (ProtobufCBinaryData){sizeof(fingerprint), fingerprint};
	return 0;
}

static int tear_down(void **state)
{
	desk_close(&d);
	return 0;
}

/* Each is a new attempt. Without @cmd it is a receipt query. */
static int ask(Pb__Command *cmd)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Admin admin = PB__ADMIN__INIT;
	Pb__Ping empty = PB__PING__INIT;

	key.attempt++;
	admin.command = cmd;
	req.idempotency = &key;
	req.r_case = cmd ? PB__REQUEST__R_ADMIN : PB__REQUEST__R_RECEIPT;
	if (cmd)
		req.admin = &admin;
	else
		req.receipt = &empty;
	return desk_ask(cli, &req);
}

static int create(const char *name)
{
	COMMAND(cmd, body, VolumeAdd, VOLUME_ADD, CMD_VOLUME_ADD, volume_add);

	body.name = (char *)name;
	body.pool = d.c.pool;
	body.size = 8 << 20;
	body.thin = true;
	return ask(&cmd);
}

static void fail_over_from_a_snapshot(void)
{
	struct mdm_state *old = d.c.st;
	struct ash_error err;
	size_t bytes;
	uint8_t *data = mdm_snapshot(old, &bytes);

	mdm_service_role(d.svc, false, "");
	d.c.st = mdm_restore(data, bytes, &err);
	assert_non_null(d.c.st);
	mdm_service_set_state(d.svc, d.c.st);
	mdm_service_role(d.svc, true, "127.0.0.1:6611");
	mdm_state_free(old);
	free(data);
}

static void a_repeat_gets_the_first_outcome(void **state)
{
	unsigned proposed;
	uint64_t id;

	assert_int_equal(ask(NULL), ASH_E_NOT_FOUND);
	assert_int_equal(create("a"), 0);
	id = cli->reply->admin->id;
	assert_false(cli->reply->admin->replayed);
	key.attempt--; /* the gateway resends it */
	assert_int_equal(create("a"), 0);
	assert_false(cli->reply->admin->replayed);
	assert_int_equal(remove_object(&d.c, PB__KIND__KIND_VOLUME, id, false), 0);
	fail_over_from_a_snapshot();
	proposed = d.proposed;
	assert_int_equal(create("a"), 0);
	assert_int_equal(cli->reply->admin->id, id);
	assert_true(cli->reply->admin->replayed);
	assert_int_equal(ask(NULL), 0);
	assert_int_equal(cli->reply->admin->id, id);
	assert_int_equal(d.proposed, proposed);
	assert_int_equal(VOLUMES, 1);
}

static void a_key_belongs_to_one_request_of_one_caller(void **state)
{
	assert_int_equal(create("v1"), ASH_E_EXISTS);
	fingerprint[0]++; /* a refusal does not use the key up */
	assert_int_equal(create("a"), 0);
	key.step++;
	assert_int_equal(create("b"), 0);
	fingerprint[0]++;
	assert_int_equal(create("c"), ASH_E_KEY_REUSED);
	key.step++;
	assert_int_equal(create("c"), ASH_E_KEY_REUSED);
	assert_int_equal(ask(NULL), ASH_E_KEY_REUSED);
	key.caller++;
	assert_int_equal(create("c"), 0);
	assert_int_equal(VOLUMES, 4);
	key.fingerprint.len--;
	assert_int_equal(create("d"), ASH_E_INVALID);
}

static void a_repeat_does_not_overtake_an_attempt_in_flight(void **state)
{
	d.hold = true;
	assert_int_equal(create("a"), -1);
	assert_int_equal(create("a"), ASH_E_UNREACHABLE);
	SAYS(cli, "still in progress");
	desk_pass(&d, 11000); /* the first call times out, but its entry is still in the log */
	assert_int_equal(ask(NULL), ASH_E_UNREACHABLE);
	d.hold = false;
	desk_run(&d);
	assert_int_equal(create("a"), 0);
	assert_true(cli->reply->admin->replayed);

	key.key++;
	d.fail_with = -EIO;
	assert_int_equal(create("b"), ASH_E_UNREACHABLE);
	d.fail_with = 0;
	assert_int_equal(create("b"), 0);
	assert_false(cli->reply->admin->replayed);
	assert_int_equal(VOLUMES, 3);
}

static void a_repeated_unmap_still_waits_for_the_fence(void **state)
{
	const Pb__Mapping *m = d.c.st->table[PB__KIND__KIND_MAPPING].obj[0];
	COMMAND(cmd, body, Unmap, UNMAP, CMD_UNMAP, unmap);
	COMMAND(confirm, done, FenceDone, FENCE_DONE, CMD_FENCE_DONE, fence_done);

	key.memo = (char *)"first";
	body.volume = m->volume;
	body.sdc = m->sdc;
	assert_int_equal(open_volume(&d.c, body.volume, body.sdc), 0);
	assert_int_equal(ask(&cmd), -1);
	desk_pass(&d, 1200);
	key.memo = (char *)"";
	assert_int_equal(ask(NULL), -1);
	desk_pass(&d, 1200);
	assert_true(cli->reply->admin->replayed);
	assert_string_equal(cli->reply->admin->memo, "first");
	assert_non_null(strstr(cli->reply->admin->note, "pending: sds1"));
	done.fence = mdm_obj_id(d.c.st->table[PB__KIND__KIND_FENCE].obj[0]);
	for (unsigned i = 0; i < d.c.sdss; i++) {
		done.sds = d.c.sds[i];
		must(&d.c, &confirm);
	}
	assert_int_equal(ask(&cmd), 0);
	assert_string_equal(cli->reply->admin->note, "");
}

static void keys_need_the_upgrade(void **state)
{
	unsigned proposed = d.proposed;

	d.c.st->system->features &= ~ASH_GATE_IDEMPOTENCY;
	assert_int_equal(create("a"), ASH_E_UNSUPPORTED);
	SAYS(cli, "ashlar system upgrade");
	assert_int_equal(d.proposed, proposed);
}

/* Applies a command that changes nothing else. */
static int record(uint64_t owner, uint64_t id, uint64_t unix_ms)
{
	Pb__ReceiptStep step = PB__RECEIPT_STEP__INIT, *steps = &step;
	Pb__AccessChange note = PB__ACCESS_CHANGE__INIT;
	Pb__Receipt receipt = PB__RECEIPT__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;
	struct mdm_result res;

	receipt.id = id;
	receipt.owner = owner;
	receipt.fingerprint = key.fingerprint;
	receipt.steps = &steps;
	receipt.n_steps = 1;
	cmd.c_case = PB__COMMAND__C_ACCESS;
	cmd.access = &note;
	cmd.receipt = &receipt;
	cmd.unix_ms = unix_ms;
	mdm_apply(d.c.st, &cmd, ++d.c.index, &res);
	return res.err.code;
}

static void a_flood_displaces_only_its_own_keys(void **state)
{
	for (uint64_t id = 1; id <= 100; id++)
		assert_int_equal(record(1, id, HOUR_MS), 0);
	assert_int_equal(record(1, 1, HOUR_MS), ASH_E_UNREACHABLE);
	for (uint64_t id = 1000; id < 2000 + MDM_RECEIPTS_WEIGHT; id++)
		assert_int_equal(record(2, id, HOUR_MS), 0);
	fail_over_from_a_snapshot();
	assert_int_equal(d.c.st->receipts.count, MDM_RECEIPTS_WEIGHT);
	for (uint64_t id = 1; id <= 100; id++)
		assert_non_null(mdm_receipt(d.c.st, id));
	assert_null(mdm_receipt(d.c.st, 2099));
	assert_non_null(mdm_receipt(d.c.st, 2100));
}

static void keys_last_a_day_whatever_the_date(void **state)
{
	COMMAND(cmd, body, Clock, CLOCK, CMD_CLOCK, clock);

	assert_int_equal(record(1, 1, HOUR_MS), 0);
	body.op = PB__CLOCK_OP__CLOCK_ACCEPT;
	body.offset_ms = 1000 * HOUR_MS;
	must(&d.c, &cmd);
	assert_int_equal(record(2, 2, 25 * HOUR_MS), 0);
	assert_true(d.c.st->unix_ms > 1000 * HOUR_MS);
	assert_non_null(mdm_receipt(d.c.st, 1));
	assert_int_equal(record(2, 3, 26 * HOUR_MS), 0);
	assert_null(mdm_receipt(d.c.st, 1));
	assert_non_null(mdm_receipt(d.c.st, 2));
	assert_int_equal(d.c.st->secrets->n_receipts, 1);
}

#define TEST(fn) cmocka_unit_test_setup_teardown(fn, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_repeat_gets_the_first_outcome),
		TEST(a_key_belongs_to_one_request_of_one_caller),
		TEST(a_repeat_does_not_overtake_an_attempt_in_flight),
		TEST(a_repeated_unmap_still_waits_for_the_fence),
		TEST(keys_need_the_upgrade),
		TEST(a_flood_displaces_only_its_own_keys),
		TEST(keys_last_a_day_whatever_the_date),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
