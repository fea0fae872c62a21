/* SPDX-License-Identifier: MIT */
/* The echo server and client of the TCP tests, connected through an RDMA adapter. */
#ifndef ASHLAR_TESTS_UNIT_IO_RDMA_RDMA_WORLD_H
#define ASHLAR_TESTS_UNIT_IO_RDMA_RDMA_WORLD_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/io/rdma/rdma_int.h"
#include "common/io/stack_int.h"
#include "tests/unit/io/tcp_world.h"

extern const struct ash_transport_opts default_limits, small_limits;

/* Takes the adapter's IP address and an optional test name pattern, or exits. */
void rdma_world_arguments(int argc, char **argv);
/* Returns with w->client connected; its other end is w->served[0]. */
void rdma_world_init(struct world *w, const struct ash_transport_opts *opts, uint32_t messages);
/* One turn of the reactor, which sleeps for a few milliseconds at most. */
void rdma_world_step(struct world *w);
/* Sends @count random requests and waits for their replies. */
void rdma_world_echo(struct world *w, unsigned count);

#define STEP_UNTIL(w, condition)                                                                   \
	do {                                                                                       \
		while (!(condition))                                                               \
			rdma_world_step(w);                                                        \
	} while (0)

static inline struct qp *qp_of_end(const struct end *end)
{
	return ash_container_of(end->conn, struct qp, c);
}

#endif
