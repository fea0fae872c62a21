// SPDX-License-Identifier: MIT
/*
 * The scenario "bad_link": under a heavy load, one network loses packets and later the other is
 * slow. Each must be demoted for that reason and carry nothing, and be used again once it heals.
 */
#include "tests/kmod/module.h"

#define LOOK_NS SIM_S
#define PHASE_NS (60 * SIM_S)
#define LOSS_PERMILLE 20
#define DELAY_NS (10 * SIM_MS)

static const struct phase {
	enum ash_path_verdict verdict; /* NONE: both networks work */
	unsigned network;
} phases[] = {
	{ASH_VERDICT_NONE, 0}, {ASH_VERDICT_LOSSY, 1}, {ASH_VERDICT_NONE, 1},
	{ASH_VERDICT_SLOW, 0}, {ASH_VERDICT_NONE, 0},
};

static const struct phase *phase = phases;
static uint64_t began_at;

static bool suffers(unsigned route, enum ash_path_verdict verdict)
{
	return phase->verdict == verdict && route / 2 == phase->network;
}

bool km_bad_link_loses(unsigned route)
{
	return suffers(route, ASH_VERDICT_LOSSY) && km_chance(LOSS_PERMILLE);
}

uint64_t km_bad_link_delay_ns(unsigned route)
{
	return suffers(route, ASH_VERDICT_SLOW) ? DELAY_NS : 0;
}

static unsigned count_demoted(void)
{
	struct ash_ctl_path *paths;
	unsigned demoted = 0;
	u32 count;

	if (ask_paths_list(&paths, &count))
		abort();
	for (const struct ash_ctl_path *p = paths; p < paths + count; p++) {
		unsigned network = p->ip[15] - 1U;

		if (!ash_verdict_demotes(p->verdict))
			continue;
		demoted++;
		if (network != phase->network || (phase->verdict && p->verdict != phase->verdict))
			sim_fail(&km_world, "demotion", "phase %td: network %u is demoted for %s",
				 phase - phases, network, ash_path_verdict_text(p->verdict));
	}
	kvfree(paths);
	return demoted;
}

static void look(struct sim_event *event)
{
	unsigned wanted = km_best_routes(), used = km_take_used_routes(), demoted = count_demoted();

	if (phase->verdict)
		wanted &= phase->network ? KM_NETWORK_0 : KM_NETWORK_1;
	if (used == wanted && !demoted == !phase->verdict) {
		sim_trace(&km_world, "event=phase_over phase=%td ms=%llu", phase - phases,
			  (unsigned long long)((km_world.now - began_at) / SIM_MS));
		if (phase + 1 == phases + sizeof(phases) / sizeof(phases[0])) {
			km_come_to_rest();
			return;
		}
		phase++;
		began_at = km_world.now;
	} else if (km_world.now > began_at + PHASE_NS) {
		sim_fail(&km_world, "demotion",
			 "phase %td: routes %#x are in use, not %#x, and %u paths are demoted",
			 phase - phases, used, wanted, demoted);
	}
	sim_in(&km_world, event, LOOK_NS);
}

void km_bad_link_start(void)
{
	static struct sim_event looks = {.fn = look};

	sim_in(&km_world, &looks, 3 * LOOK_NS);
}
