// SPDX-License-Identifier: MIT
/* Regression scenarios in which processes are paused together under a checked load. */
#include "tests/sim/faults/pauses.h"
#include "common/base/coverage.h"
#include "tests/sim/regressions/regression.h"

#define RUN_NS (50 * SIM_MS)

static bool is_degraded(struct sim_cluster *c)
{
	return !sim_all_in_sync(c);
}

/* Return: whether a replica was dropped during the series, or within @after_ns of its end. */
static bool drops_replica(const struct loaded_cluster *x, unsigned count, uint64_t pause_ns,
			  uint64_t after_ns)
{
	struct pauses series = {
		.c = x->c, .who = PAUSE_ALL, .left = count, .pause_ns = pause_ns, .run_ns = RUN_NS};
	uint64_t total_ns = count * (pause_ns + RUN_NS) + after_ns;
	bool dropped;

	load_go_on(x->load, total_ns);
	pauses_start(&series);
	dropped = sim_run_until(x->c, is_degraded, total_ns);
	sim_cancel(x->c->w, &series.next);
	return dropped;
}

static bool disk_is_busy(struct sim_cluster *c)
{
	return sim_disk_inflight(c->sds[0].disk[0]) > 0;
}

static void pause_healthy_cluster(const struct loaded_cluster *x)
{
	static const struct {
		unsigned count, ms;
	} rounds[] = {{1, 900}, {1, 12000}, {12, 450}, {6, 2500}};
	struct sim_cluster *c = x->c;

	for (size_t i = 0; i < sizeof(rounds) / sizeof(rounds[0]) && !c->w->failed; i++) {
		uint64_t pause_ns = rounds[i].ms * SIM_MS;

		/* One disk is suspended too, and resumes last. */
		load_go_on(x->load, 5 * SIM_S);
		sim_disk_stick(c->sds[0].disk[0], c->w->now + pause_ns + 4 * RUN_NS);
		if (sim_run_until(c, disk_is_busy, 2 * RUN_NS))
			ASH_COVER("cluster_pauses_during_disk_io");
		if (drops_replica(x, rounds[i].count, pause_ns, 3 * SIM_S))
			sim_fail(c->w, "pause", "%u common pauses of %u ms dropped a replica",
				 rounds[i].count, rounds[i].ms);
	}
}

/* A power loss closes no connection and sends no exit report, so only timeouts can find it. */
static void pause_after_power_loss(const struct loaded_cluster *x)
{
	bool down[SIM_SDS_MAX] = {true};

	checks_going_down(x->checks, down, true);
	sim_sds_kill(&x->c->sds[0], true);
	if (drops_replica(x, 10, 450 * SIM_MS, 0))
		ASH_COVER("sds_fails_between_pauses");
	else
		sim_fail(x->c->w, "pause", "repeated pauses hide a dead SDS");
}

const struct regression regressions_of_pauses[] = {
	{.name = "common_pauses_drop_no_replica",
	 .marks = {"cluster_pauses_during_disk_io"},
	 .shape = {.sdss = 3, .pg_count = 16},
	 .inject = pause_healthy_cluster},
	{.name = "repeated_pauses_hide_no_death",
	 .marks = {"sds_fails_between_pauses"},
	 .shape = {.sdss = 3, .pg_count = 16},
	 .inject = pause_after_power_loss},
	{0},
};
