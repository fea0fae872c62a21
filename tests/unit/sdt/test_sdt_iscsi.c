// SPDX-License-Identifier: MIT
/* What libiscsi cannot exercise: data digests, held I/O, ownership changes and the login limits. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "tests/unit/sdt/iscsi_host.h"

static const uint8_t write_one[16] = {0x2a, [8] = 1}, read_one[16] = {0x28, [8] = 1}, ready[16];
static struct node_rig *rig;
static struct iscsi_host a, b;
static uint8_t sector[512];

static int status_of(struct iscsi_host *h)
{
	const uint8_t *header = iscsi_host_reap(h);

	return header ? header[3] : -1;
}

static void attach(struct iscsi_host *h, unsigned initiator)
{
	assert_int_equal(iscsi_host_login(rig, h, initiator, true), LOGIN_OK);
	iscsi_host_command(h, 1, ready, 0, 0, NULL, 0);
	assert_int_equal(status_of(h), SCSI_CHECK_CONDITION);
}

static int set_up(void **state)
{
	rig = iscsi_rig_new(1 << 20);
	memset(sector, 0x5a, sizeof(sector));
	attach(&a, 0);
	attach(&b, 1);
	return 0;
}

static int tear_down(void **state)
{
	node_rig_hang_up(&a.peer);
	node_rig_hang_up(&b.peer);
	node_rig_free(rig);
	return 0;
}

static void a_wrong_data_digest_closes_only_its_connection(void **state)
{
	uint8_t header[ISCSI_HEADER_BYTES + 4] = {ISCSI_COMMAND, ISCSI_FINAL | ISCSI_WRITES};
	static const uint8_t zeros[512 + 4];

	iscsi_host_command(&b, 2, write_one, ISCSI_WRITES, 512, sector, 512);
	assert_int_equal(status_of(&b), SCSI_GOOD);
	be_put(header + AT_DATA_LENGTH, 3, 512);
	be_put(header + AT_EXPECTED_LENGTH, 4, 512);
	be_put(header + AT_CMD_SN, 4, a.cmd_sn);
	memcpy(header + AT_CDB, write_one, 16);
	iscsi_put_digest(header + ISCSI_HEADER_BYTES, header, ISCSI_HEADER_BYTES);
	node_rig_send(&a.peer, header, sizeof(header));
	node_rig_send(&a.peer, zeros, sizeof(zeros));
	assert_int_equal(iscsi_host_reap(&a)[2], REJECT_DATA_DIGEST);
	assert_null(a.peer.conn);
	iscsi_host_command(&b, 3, read_one, ISCSI_READS, 512, NULL, 0);
	assert_int_equal(status_of(&b), SCSI_GOOD);
	assert_memory_equal(b.data, sector, 512);
}

static void manage(struct iscsi_host *h, uint8_t function, uint32_t tag)
{
	uint8_t header[ISCSI_HEADER_BYTES] = {ISCSI_MANAGEMENT | ISCSI_IMMEDIATE, 0x80 | function};

	be_put(header + AT_REFERENCED_TAG, 4, tag);
	iscsi_host_send(h, header, NULL, 0);
}

static void an_abort_waits_for_the_write(void **state)
{
	rig->lu->data.hold = true;
	iscsi_host_command(&a, 2, write_one, ISCSI_WRITES, 512, sector, 512);
	manage(&a, 1, 2);
	assert_null(iscsi_host_reap(&a));
	rig->lu->data.hold = false;
	node_rig_run(rig);
	assert_int_equal(iscsi_host_reap(&a)[0], ISCSI_MANAGEMENT_RESPONSE);
	assert_null(iscsi_host_reap(&a));
}

static void a_reset_stops_a_write_that_awaits_its_data(void **state)
{
	iscsi_host_command(&a, 2, write_one, ISCSI_WRITES, 512, NULL, 0);
	assert_int_equal(iscsi_host_reap(&a)[0], ISCSI_R2T);
	manage(&b, 5, ISCSI_NO_TAG);
	assert_int_equal(iscsi_host_reap(&b)[2], 0);
	iscsi_host_data(&a, 0, sector, 512);
	assert_int_equal(status_of(&a), SCSI_TASK_ABORTED);
	assert_int_equal(rig->lu->data.mem[0], 0);
}

static void a_full_pool_is_reported_and_a_fence_is_not(void **state)
{
	rig->lu->data.fail_with = -ENOSPC;
	iscsi_host_command(&a, 2, write_one, ISCSI_WRITES, 512, sector, 512);
	assert_int_equal(status_of(&a), SCSI_CHECK_CONDITION);
	assert_int_equal(be_get(a.data + 14, 2), 0x2707);
	rig->lu->data.fail_with = -ESHUTDOWN;
	iscsi_host_command(&a, 3, write_one, ISCSI_WRITES, 512, sector, 512);
	assert_null(iscsi_host_reap(&a));
	assert_null(a.peer.conn);
}

static void a_login_waits_for_a_takeover_or_is_redirected(void **state)
{
	node_rig_serve(rig, false);
	assert_int_equal(iscsi_host_login(rig, &a, 0, false), -1);
	node_rig_serve(rig, true);
	node_rig_run(rig);
	assert_int_equal(be_get(iscsi_host_reap(&a) + AT_LOGIN_STATUS, 2), LOGIN_OK);
	node_rig_serve(rig, false);
	rig->pub.owner = rig->nodes[1].sdc;
	node_rig_update(rig);
	assert_int_equal(iscsi_host_login(rig, &a, 0, false), LOGIN_MOVED_TEMPORARILY);
	assert_string_equal((const char *)a.data, "TargetAddress=192.0.2.2:4000,1");
}

static void the_security_stage_cannot_be_skipped(void **state)
{
	assert_int_equal(iscsi_host_login(rig, &a, HOST_WITH_SECRET, false),
			 LOGIN_AUTHENTICATION_FAILED);
}

static void idle_strangers_are_bounded_in_number_and_time(void **state)
{
	static struct node_rig_peer idle[SDT_ANONYMOUS_MAX + 1];

	for (size_t i = 0; i <= SDT_ANONYMOUS_MAX; i++)
		node_rig_connect(rig, &idle[i]);
	node_rig_run(rig);
	assert_null(idle[0].conn);
	assert_non_null(idle[1].conn);
	node_rig_advance(rig, SDT_LOGIN_MS + SDT_TICK_MS);
	for (size_t i = 0; i <= SDT_ANONYMOUS_MAX; i++) {
		assert_null(idle[i].conn);
		node_rig_hang_up(&idle[i]);
	}
	assert_non_null(a.peer.conn);
}

static void an_idle_session_is_pinged_once_per_answer(void **state)
{
	uint8_t answer[ISCSI_HEADER_BYTES] = {ISCSI_NOP_OUT | ISCSI_IMMEDIATE, ISCSI_FINAL};
	const uint8_t *ping;
	uint32_t stat_sn;

	node_rig_advance(rig, SDT_QUIET_MS / 2);
	ping = iscsi_host_reap(&a);
	assert_int_equal(ping[0], ISCSI_NOP_IN);
	assert_int_not_equal(be_get32(ping + AT_TRANSFER_TAG), ISCSI_NO_TAG);
	stat_sn = be_get32(ping + AT_STAT_SN);
	memcpy(answer + AT_TASK_TAG, ping + AT_TASK_TAG, 8);
	iscsi_host_send(&a, answer, NULL, 0);
	node_rig_advance(rig, SDT_QUIET_MS);
	assert_true(rig->now_ms - node_rig_unit(rig)->heard_ms < SDT_QUIET_MS);
	assert_int_equal(be_get32(iscsi_host_reap(&a) + AT_STAT_SN), stat_sn);
	assert_null(iscsi_host_reap(&a));
	assert_non_null(iscsi_host_reap(&b));
	assert_null(iscsi_host_reap(&b));
}

static void only_an_authenticated_login_accuses_the_owner(void **state)
{
	struct sdt_unit *unit = node_rig_unit(rig);

	node_rig_serve(rig, false);
	rig->pub.owner = rig->nodes[1].sdc;
	node_rig_update(rig);
	assert_int_equal(iscsi_host_login(rig, &a, HOST_WITH_SECRET, false),
			 LOGIN_MOVED_TEMPORARILY);
	assert_int_equal(iscsi_host_login(rig, &b, 1, false), LOGIN_MOVED_TEMPORARILY);
	node_rig_advance(rig, 5000);
	assert_true(sdt_unit_is_awaited(unit));
	node_rig_advance(rig, 5000);

	iscsi_host_login(rig, &a, HOST_WITH_SECRET, false);
	node_rig_advance(rig, 5000);
	assert_true(sdt_unit_is_suspected(unit) && !sdt_unit_is_awaited(unit));
	sdt_node_unreached(&rig->node, &unit->volume, 1);
	assert_false(sdt_unit_wants_proof(unit, "192.0.2.10"));
	assert_int_equal(iscsi_host_login(rig, &a, HOST_WITH_SECRET, false),
			 LOGIN_AUTHENTICATION_FAILED);
	node_rig_advance(rig, 5000);
	assert_false(sdt_unit_is_awaited(unit));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_wrong_data_digest_closes_only_its_connection),
		TEST(an_abort_waits_for_the_write),
		TEST(a_reset_stops_a_write_that_awaits_its_data),
		TEST(a_full_pool_is_reported_and_a_fence_is_not),
		TEST(a_login_waits_for_a_takeover_or_is_redirected),
		TEST(an_idle_session_is_pinged_once_per_answer),
		TEST(only_an_authenticated_login_accuses_the_owner),
		TEST(the_security_stage_cannot_be_skipped),
		TEST(idle_strangers_are_bounded_in_number_and_time),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
