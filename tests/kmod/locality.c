/* SPDX-License-Identifier: MIT */
/*
 * The scenario "locality": reads go to the nearest replica, leave it while it is slow, and return.
 * Server 1 is on the client's host and server 2 at its site.
 */
#include "tests/kmod/kmod_sim.h"

#define LOCAL_SDS 1
#define READ_NS (300 * SIM_US)
#define SETTLE_NS (2 * SIM_S)
#define OBSERVE_NS (2 * SIM_S)
/* A delay in the network drives reads away briefly. Ignoring a rule misplaces 25%. */
#define MISPLACED_PERCENT 5

static const struct phase {
	uint64_t local_delay_ns; /* of each read at the local server */
	bool only_as_secondary;
	uint64_t settle_ns;
} phases[] = {
	{0, false, SETTLE_NS},	      {20 * SIM_MS, false, SETTLE_NS}, {0, false, SETTLE_NS},
	{4 * SIM_S, true, SETTLE_NS}, /* longer than the plan lets a request take */
	{0, false, 20 * SIM_S},
};

static unsigned step; /* two for each phase */
static uint64_t reads, misplaced;

static const struct phase *phase(void)
{
	return &phases[step / 2];
}

static bool is_slow(unsigned sds, unsigned group)
{
	return sds == LOCAL_SDS && phase()->local_delay_ns &&
	       (!phase()->only_as_secondary || sds != km_map.row[group].primary);
}

/* 0: either. A server that is slow only as a secondary delays the client's primary reads too. */
static unsigned expected_server(unsigned group)
{
	unsigned primary = km_map.row[group].primary, secondary = km_secondary_of(&km_map, group);

	if (phase()->only_as_secondary && (primary == LOCAL_SDS || secondary == LOCAL_SDS))
		return 0;
	if (is_slow(primary, group) != is_slow(secondary, group))
		return is_slow(primary, group) ? secondary : primary;
	return km_sds[secondary].distance < km_sds[primary].distance ? secondary : primary;
}

uint64_t km_locality_read(unsigned sds, unsigned group)
{
	unsigned expected = expected_server(group);

	reads++;
	misplaced += expected && sds != expected;
	return is_slow(sds, group) ? phase()->local_delay_ns : READ_NS;
}

static void next_step(struct sim_event *event)
{
	bool observed = step % 2;

	if (observed && (reads < 100 || 100 * misplaced > MISPLACED_PERCENT * reads))
		sim_fail(&km_world, "locality", "phase %u: %llu of %llu reads are misplaced",
			 step / 2, (unsigned long long)misplaced, (unsigned long long)reads);
	reads = misplaced = 0;
	if (step + 1 == 2 * sizeof(phases) / sizeof(phases[0])) {
		km_come_to_rest();
		return;
	}
	step++;
	sim_in(&km_world, event, observed ? phase()->settle_ns : OBSERVE_NS);
}

void km_locality_start(void)
{
	static struct sim_event steps = {.fn = next_step};

	sim_in(&km_world, &steps, phase()->settle_ns);
}
