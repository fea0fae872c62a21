// SPDX-License-Identifier: MIT
#include "tests/unit/io/rdma/rdma_world.h"

#include <stdio.h>

#include "common/base/clock.h"

#define WINDOW 8
#define DEADLINE_NS (120000 * NS_PER_MS)

const struct ash_transport_opts default_limits = {0};
const struct ash_transport_opts small_limits = {.max_sge = 4, .max_wr = 8, .max_reads = 1};

static struct ash_endpoint address;
static uint64_t deadline_ns;

void rdma_world_arguments(int argc, char **argv)
{
	struct ash_error err;

	if (argc < 2 || ash_endpoint_parse_numeric(argv[1], 1, &address, &err)) {
		fprintf(stderr, "usage: %s ADAPTER-IP [TEST-PATTERN]\n", argv[0]);
		exit(2);
	}
	if (argc > 2)
		cmocka_set_test_filter(argv[2]);
	address.port = 0;
	address.transport = ASH_TRANSPORT_RDMA;
}

static void check_deadline(struct world *w)
{
	assert_true(ash_clock_ns() < deadline_ns);
}

void rdma_world_init(struct world *w, const struct ash_transport_opts *opts, uint32_t messages)
{
	struct ash_error err;

	world_init(w, 24u << 20, messages);
	deadline_ns = ash_clock_ns() + DEADLINE_NS;
	w->each_turn = check_deadline;
	io_stack_of(w->r)->rdma->opts = ash_transport_opts_complete(opts);
	w->at = address;
	assert_int_equal(ash_reactor_listen(w->r, &w->at, &w->at.port, &err), 0);
	world_connect(w);
	STEP_UNTIL(w, w->client.up || w->client.down);
	assert_int_equal(w->client.reason, 0);
	assert_int_equal(w->served[0].conn->transport, ASH_TRANSPORT_RDMA);
	if (world_encrypts)
		STEP_UNTIL(w, qp_of_end(&w->served[0])->tls->established);
}

static void on_wake(struct ash_timer *timer)
{
}

void rdma_world_step(struct world *w)
{
	struct ash_timer wake = {.fn = on_wake};

	ash_timer_set(w->port->timers, &wake, w->port->now_ns(w->port) + 2 * NS_PER_MS);
	ash_reactor_step(w->r, true);
	ash_timer_cancel(w->port->timers, &wake);
}

void rdma_world_echo(struct world *w, unsigned count)
{
	unsigned asked = w->client.received, goal = asked + count;

	while (w->client.received < goal || w->client.owed) {
		assert_false(w->client.down);
		while (asked < goal && asked - w->client.received < WINDOW && send_random(w))
			asked++;
		ash_reactor_step(w->r, true);
	}
}
