// SPDX-License-Identifier: MIT
/* The progress of a request that the peer has yet to read. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/sds/auth_rig.h"

static struct auth_rig rig;
static struct ash_net_ops ops;
static struct sds_preq request;
static struct sds_link *data;
static uint64_t acknowledged;

static uint64_t conn_arrived(struct ash_conn *conn)
{
	return acknowledged;
}

/* A write of 1 MiB has just been sent on a new connection, a second after its last progress. */
static int set_up(void **state)
{
	const struct ash_endpoint peer = {.port = 1};

	rig_init(&rig);
	ops = *rig.net.ops;
	ops.arrived = conn_arrived;
	rig.net.ops = &ops;
	rig.dialled.conn.net = &rig.net;
	rig.port.turn_ns = rig.now_ns = 10 * SEC;
	data = &peer_get(rig.s, RIG_SDS + 1, 0)->data;
	ash_monitor_update(&data->peer->monitor, &peer);
	data->use.id = ash_paths_choose(&data->peer->monitor.paths, 0);
	data->state = LINK_UP;
	data->conn = &rig.dialled.conn;
	request = (struct sds_preq){.s = rig.s,
				    .number = 1,
				    .sent_ns = rig.now_ns,
				    .progress_ns = 9 * SEC,
				    .msg.data_bytes = ASH_CHUNK_BYTES};
	ash_list_push_back(&data->inflight, &request.link);
	acknowledged = 100;
	return 0;
}

static int tear_down(void **state)
{
	rig_done(&rig);
	return 0;
}

static void ticks(unsigned count, uint64_t bytes_per_tick)
{
	while (count--) {
		rig.port.turn_ns = rig.now_ns += TICK_MS * MS;
		acknowledged += bytes_per_tick;
		progress_credit_unread(data, rig.now_ns);
	}
}

static uint64_t path_heard_ns(void)
{
	return ash_paths_get(&data->peer->monitor.paths, data->use.id)->heard_ms * MS;
}

static void delivered_data_advances_a_resent_request_and_keeps_its_path(void **state)
{
	ticks(2, 1500);
	assert_int_equal(request.progress_ns, rig.now_ns);
	assert_int_equal(path_heard_ns(), rig.now_ns);
}

static void earlier_deliveries_do_not_count(void **state)
{
	ticks(10, 0);
	assert_int_equal(request.progress_ns, 9 * SEC);
	assert_int_equal(path_heard_ns(), 0);
}

/* The kernel of a stopped process still acknowledges. */
static void only_bulk_data_to_a_responsive_peer_is_progress(void **state)
{
	request.msg.data_bytes = ASH_BLOCK_BYTES;
	ticks(5, 100);
	assert_int_equal(request.progress_ns, 9 * SEC);
	request.msg.data_bytes = ASH_CHUNK_BYTES;
	ticks(100, 1500);
	assert_in_range(request.progress_ns, 10 * SEC, 10 * SEC + SILENT_MS * MS);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(delivered_data_advances_a_resent_request_and_keeps_its_path),
		TEST(earlier_deliveries_do_not_count),
		TEST(only_bulk_data_to_a_responsive_peer_is_progress),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
