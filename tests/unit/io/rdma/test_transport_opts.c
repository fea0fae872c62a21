// SPDX-License-Identifier: MIT
/* Transport settings, and RDMA on an address without an adapter. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "tests/unit/io/tcp_world.h"

static void test_flag_beats_environment_beats_default(void **state)
{
	struct ash_transport_opts opts;
	struct ash_conf conf = {0};

	clearenv();
	setenv("ASHLAR_TRANSPORT", "tcp", 1);
	setenv("ASHLAR_RDMA_MAX_SGE", "4", 1);
	setenv("ASHLAR_RDMA_CREDITS", "", 1);
	assert_int_equal(ash_transport_opts_read(NULL, &opts).code, 0);
	assert_int_equal(opts.mode, ASH_MODE_TCP);
	ash_conf_set_flag(&conf, "transport", "rdma");
	ash_conf_set_flag(&conf, "rdma-traffic-class", "106");
	assert_int_equal(ash_transport_opts_read(&conf, &opts).code, 0);
	opts = ash_transport_opts_complete(&opts);
	assert_int_equal(opts.mode, ASH_MODE_RDMA);
	assert_int_equal(opts.traffic_class, 106);
	assert_int_equal(opts.max_sge, 4);
	assert_int_equal(opts.credits, 32);
	ash_conf_done(&conf);
}

static void test_bad_values_name_their_source(void **state)
{
	static const char *const cases[][3] = {
		{"ASHLAR_TRANSPORT", "roce", "auto, rdma or tcp"},
		{"ASHLAR_RDMA_TRAFFIC_CLASS", "256", "0 to 255"},
		{"ASHLAR_RDMA_ACK_TIMEOUT", "0", "8 to 20"},
		{"ASHLAR_RDMA_CREDITS", "3", "4 to 512"},
		{"ASHLAR_RDMA_MAX_SGE", "-1", "1 to 8"},
		{"ASHLAR_RDMA_MAX_WR", "many", "8 to 2048"},
	};

	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		struct ash_transport_opts opts;
		struct ash_error err;

		clearenv();
		setenv(cases[i][0], cases[i][1], 1);
		err = ash_transport_opts_read(NULL, &opts);
		assert_int_equal(err.code, ASH_E_USAGE);
		assert_non_null(strstr(err.message, cases[i][0]));
		assert_non_null(strstr(err.message, cases[i][2]));
	}
}

static void test_connect_without_adapter_fails_in_one_turn(void **state)
{
	struct world w;

	world_init(&w, 1 << 20, 64);
	assert_int_equal(w.port->net->ops->listen(w.port->net, &w.at), ASH_TRANSPORT_TCP);
	w.at.transport = ASH_TRANSPORT_RDMA;
	w.each_turn = again;
	world_connect(&w);
	assert_true(send_random(&w));
	assert_false(w.client.down);
	ash_reactor_step(w.r, false);
	assert_int_equal(w.client.reason, -ENODEV);
	assert_int_equal(w.client.sent, 1);
	assert_int_equal(w.accepted, 0);
	world_done(&w);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_flag_beats_environment_beats_default),
		cmocka_unit_test(test_bad_values_name_their_source),
		cmocka_unit_test(test_connect_without_adapter_fails_in_one_turn),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
