// SPDX-License-Identifier: MIT
/* How an SDS judges its peers after its own pause. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "sds/core/layers_int.h"
#include "tests/unit/base/pause.h"

#define START (100 * SEC)

struct rig {
	struct sds *s;
	struct ash_port port;
	struct sds_peer live, dead;
};

static int setup(void **state)
{
	struct rig *r = calloc(1, sizeof(*r));

	r->s = sds_alloc();
	r->s->port = &r->port;
	r->s->map = ash_map_new();
	r->s->peers = &r->live;
	r->live = (struct sds_peer){.s = r->s, .next = &r->dead, .heard_ns = START - 100 * MS};
	r->dead = (struct sds_peer){.s = r->s, .heard_ns = START - SEC};
	r->port.turn_ns = START;
	*state = r;
	return 0;
}

static int teardown(void **state)
{
	struct rig *r = *state;

	ash_map_free(r->s->map);
	free(r->s);
	free(r);
	return 0;
}

static void pause_ms(struct rig *r, uint64_t ms)
{
	pause_turn(&r->port.clock, &r->port.turn_ns, ms * MS);
}

static void only_silence_outside_the_pause_counts(void **state)
{
	struct rig *r = *state;

	pause_ms(r, 6000);
	assert_true(peer_silent(&r->dead, r->port.turn_ns));
	assert_false(peer_silent(&r->live, r->port.turn_ns));
	assert_true(peer_silent(&r->live, r->port.turn_ns + 300 * MS));
}

static void repeated_pauses_hide_no_fault(void **state)
{
	struct rig *r = *state;

	for (unsigned i = 0; i < 4; i++) {
		assert_false(peer_silent(&r->live, r->port.turn_ns));
		pause_ms(r, 1500);
	}
	assert_true(peer_silent(&r->live, r->port.turn_ns));
	assert_true(paths_may_report(r->s, 1));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(only_silence_outside_the_pause_counts),
		TEST(repeated_pauses_hide_no_fault),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
