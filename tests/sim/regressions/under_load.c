// SPDX-License-Identifier: MIT
/* Regression scenarios in which the last replica, on the first SDS, is at risk under load. */
#include "sds/core/store/store_int.h"
#include "tests/sim/checks/exposure.h"
#include "tests/sim/faults/integrity.h"
#include "tests/sim/faults/outage.h"
#include "tests/sim/regressions/regression.h"

#define WITHIN_S 120
#define REPLY_DELAY (100 * SIM_MS)

/* Keeps the clients busy meanwhile. */
static void await(const struct loaded_cluster *x, bool (*done)(struct sim_cluster *c),
		  const char *what)
{
	for (unsigned s = 0; s < WITHIN_S && !x->c->w->failed; s++) {
		load_go_on(x->load, 5 * SIM_S);
		if (sim_run_until(x->c, done, SIM_S))
			return;
	}
	sim_fail(x->c->w, "liveness", "%s takes more than %u s", what, WITHIN_S);
}

static void kill_sds(const struct loaded_cluster *x, unsigned index, bool power)
{
	bool down[SIM_SDS_MAX] = {false};

	down[index] = true;
	checks_going_down(x->checks, down, power);
	sim_sds_kill(&x->c->sds[index], power);
}

static bool has_data(struct sim_cluster *c)
{
	return c->w->n.writes >= 100;
}

static bool is_degraded(struct sim_cluster *c)
{
	return !sim_all_in_sync(c);
}

static bool has_no_redundancy(struct sim_cluster *c)
{
	SIM_EACH_GROUP(c, g)
		if (pieces_of_row(c, sim_row(c, g)).count > 1)
			return false;
	return true;
}

static bool is_unavailable(struct sim_cluster *c)
{
	return sim_row(c, 0)->primary == ASH_NO_PRIMARY;
}

/* When the journal wraps around, the store fails without disk I/O, and must report a lost cache. */
static void wear_journal_before_outage(const struct loaded_cluster *x)
{
	faults_wear_journal(x->faults, &x->c->sds[0]);
	await(x, is_degraded, "the first journal error");
	await(x, sim_all_in_sync, "the resync");
	kill_sds(x, 1, false);
	kill_sds(x, 2, false);
	await(x, is_unavailable, "the journal's return to the worn block");
}

static uint64_t lap_end;

static const struct sds_store *first_store(struct sim_cluster *c)
{
	return sim_store(&c->sds[0], c->sds[0].device[0]);
}

static bool is_open_and_in_sync(struct sim_cluster *c)
{
	const struct ash_row *row = sim_row(c, 0);

	for (unsigned i = 0; i < row->replicas; i++)
		if (!sim_replica_store(c, &row->replica[i]))
			return false;
	return sim_all_in_sync(c);
}

static bool journal_has_lapped(struct sim_cluster *c)
{
	const struct sds_store *store = first_store(c);

	if (!store)
		sim_fail(c->w, "wear", "a device fails although its wear has ended");
	return !store || store->j.durable >= lap_end;
}

/* An outage without wear relies on this: the last replica survives a whole lap of its journal. */
static void end_wear_before_outage(const struct loaded_cluster *x)
{
	faults_wear_journal(x->faults, &x->c->sds[0]);
	await(x, is_degraded, "the first journal error");
	await(x, is_open_and_in_sync, "the resync");
	faults_end_wear(x->faults);
	await(x, is_open_and_in_sync, "the resync after the wear");
	if (x->c->w->failed)
		return;
	lap_end = first_store(x->c)->j.next_seq + first_store(x->c)->j.blocks;
	kill_sds(x, 1, false);
	kill_sds(x, 2, false);
	await(x, journal_has_lapped, "a lap of the journal");
}

static bool disk_is_busy(struct sim_cluster *c)
{
	return sim_disk_inflight(c->sds[0].disk[0]) > 0;
}

/* The primary is paused, so that it gets the disk's error and then the reply in a single turn. */
static void pull_disk_during_inventory(const struct loaded_cluster *x)
{
	struct sim_cluster *c = x->c;
	struct sim_sds *primary = &c->sds[0], *target = &c->sds[1];
	uint64_t until;

	await(x, has_data, "the first writes");
	kill_sds(x, target->index, false);
	await(x, has_no_redundancy, "the failover");
	sim_sds_start(target);
	until = c->w->now + WITHIN_S * SIM_S;
	while (!regression_hits("resync_requests_inventory"))
		if (!sim_step(c->w) || c->w->now > until)
			return;
	sim_proc_pause(target->p, REPLY_DELAY);
	sim_disk_die(primary->disk[0], true);
	await(x, disk_is_busy, "the next disk I/O");
	sim_proc_pause(primary->p, 2 * REPLY_DELAY);
	checks_disk_going(x->checks, primary, 0);
	c->w->n.pulled_disk++;
	sim_disk_pull(primary->disk[0], true);
	sim_disk_pull(primary->disk[0], false);
	sim_disk_die(primary->disk[0], false);
}

/* The survivor never learns that the volatile replica was dropped, so a flush may fail. */
static void cut_power_before_takeover(const struct loaded_cluster *x)
{
	await(x, has_data, "the first writes");
	kill_sds(x, 1, true);
	sim_ctl_deafen(x->c->sds[0].ctl, x->c->w->now + WITHIN_S * SIM_S);
	await(x, has_no_redundancy, "the failover");
	kill_sds(x, 0, true);
}

static void accept_loss_after_restart(const struct loaded_cluster *x)
{
	await(x, has_data, "the first writes");
	outage_ends_in_loss(x->c, x->load, x->checks);
}

static void lose_journal_ends_in_power_cuts(const struct loaded_cluster *x)
{
	await(x, has_data, "the first writes");
	for (unsigned cut = 0; cut < 4 && !x->c->w->failed; cut++) {
		load_pause(x->load, true);
		x->integrity->settle();
		integrity_lose_journal_end(x->integrity, true);
	}
}

const struct regression regressions_under_load[] = {
	{.name = "journal_wears_out_in_an_outage",
	 .marks = {"last_replica_fails_without_disk_error", "journal_reaches_worn_block"},
	 .shape = {.sdss = 3, .replicas = 3, .pg_count = 16, .write_back = {{true}}},
	 .inject = wear_journal_before_outage},
	{.name = "journal_wear_ends_before_an_outage",
	 .marks = {"sds_restarts_to_forget_wear"},
	 .shape = {.sdss = 3, .replicas = 3, .pg_count = 16},
	 .inject = end_wear_before_outage},
	{.name = "disk_is_pulled_during_an_inventory",
	 .marks = {"inventory_arrives_without_device", "resync_requests_inventory"},
	 .shape = {.sdss = 2, .pg_count = 32},
	 .inject = pull_disk_during_inventory},
	{.name = "last_replica_fails_before_its_takeover",
	 .marks = {"survivor_fell_before_barrier"},
	 .shape = {.sdss = 2, .pg_count = 16, .write_back = {{false}, {true}}},
	 .inject = cut_power_before_takeover},
	{.name = "loss_is_accepted_after_a_restart",
	 .marks = {"promotable_replica_departs_before_a_loss"},
	 .shape = {.sdss = 3, .replicas = 3, .pg_count = 16},
	 .inject = accept_loss_after_restart},
	{.name = "journal_end_is_lost_before_a_staggered_boot",
	 .marks = {"change_is_redone"},
	 .shape = {.sdss = 2, .pg_count = 16},
	 .inject = lose_journal_ends_in_power_cuts},
	{.name = "journal_end_is_lost_on_mixed_disks",
	 .marks = {"change_is_redone"},
	 .shape = {.sdss = 2, .pg_count = 16, .write_back = {{false}, {true}}},
	 .inject = lose_journal_ends_in_power_cuts},
	{0},
};
