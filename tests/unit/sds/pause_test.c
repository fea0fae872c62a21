// SPDX-License-Identifier: MIT
/* How an SDS judges its peers after its own pause. The deadline of an operation is 2 s. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "sds/core/layers_int.h"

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

/* Return: whether a timeout may be reported in a turn that follows the last one by @gap_ms. */
static bool turn(struct rig *r, uint64_t gap_ms)
{
	uint64_t last = r->port.turn_ns;

	r->port.turn_ns += gap_ms * MS;
	pause_check(r->s, last, r->port.turn_ns);
	return paths_may_report(r->s, 1);
}

static void timeouts_wait_for_half_a_deadline(void **state)
{
	struct rig *r = *state;

	assert_false(turn(r, 6000));
	for (unsigned ms = TICK_MS; ms < 1000; ms += TICK_MS)
		assert_false(turn(r, TICK_MS));
	assert_true(turn(r, TICK_MS));
	assert_false(turn(r, 6000));
}

static void only_silence_before_the_pause_counts(void **state)
{
	struct rig *r = *state;

	turn(r, 6000);
	assert_true(peer_silent(&r->dead, r->port.turn_ns));
	assert_false(peer_silent(&r->live, r->port.turn_ns));
	turn(r, SILENT_MS);
	assert_true(peer_silent(&r->live, r->port.turn_ns));
}

static void a_slow_turn_is_no_pause(void **state)
{
	struct rig *r = *state;

	assert_true(turn(r, 999));
	assert_true(peer_silent(&r->live, r->port.turn_ns));
}

static void repeated_pauses_hide_no_fault(void **state)
{
	struct rig *r = *state;

	assert_false(turn(r, 1500));
	assert_true(turn(r, 1500));
	assert_true(peer_silent(&r->live, r->port.turn_ns));
}

/* In a starved SDS, every round trip spans a pause, so silence takes longer than one turn. */
static void repeated_pauses_restart_a_silence_once(void **state)
{
	struct rig *r = *state;

	r->live.way_ns = 1500 * MS;
	turn(r, 1500);
	turn(r, 1500);
	turn(r, 1500);
	assert_true(turn(r, 1500));
	assert_true(peer_silent(&r->live, r->port.turn_ns));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(timeouts_wait_for_half_a_deadline),
		TEST(only_silence_before_the_pause_counts),
		TEST(a_slow_turn_is_no_pause),
		TEST(repeated_pauses_hide_no_fault),
		TEST(repeated_pauses_restart_a_silence_once),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
