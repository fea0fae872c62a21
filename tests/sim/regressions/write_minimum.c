// SPDX-License-Identifier: MIT
/* Scenarios in which a pool with a write minimum of two loses replicas, and nobody overrides it. */
#include "sds/core/op/op.h"
#include "tests/sim/checks/acks.h"
#include "tests/sim/faults/accepted_loss.h"
#include "tests/sim/faults/long_comparison.h"
#include "tests/sim/regressions/regression.h"

#define HOUR_S 3600
#define WITHIN (60 * SIM_S)

/* For sim_run_until(). */
static const struct load *clients;
static uint64_t writes_wanted;

/* The grace period would not let an ordinary rebuild begin in time. */
static void begin(const struct loaded_cluster *x)
{
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdPoolSet set = PB__CMD_POOL_SET__INIT;

	clients = x->load;
	set.pool = x->c->pool[0];
	set.min_write_replicas = 2;
	set.rebuild_grace_ms = HOUR_S * 1000;
	cmd.c_case = PB__COMMAND__C_POOL_SET;
	cmd.pool_set = &set;
	sim_admin(x->c, &cmd, NULL);
	acks_watch(x->c);
	load_go_on(x->load, 2 * SIM_S);
	sim_run_for(x->c, SIM_S);
}

/* Nothing reports a power loss, so writes are in flight when the replicas leave. */
static void lose_power(const struct loaded_cluster *x, unsigned first)
{
	bool down[SIM_SDS_MAX] = {false};

	for (unsigned i = first; i < x->c->shape.sdss; i++)
		down[i] = true;
	checks_going_down(x->checks, down, true);
	for (unsigned i = first; i < x->c->shape.sdss; i++)
		sim_sds_kill(&x->c->sds[i], true);
}

static bool has_written(struct sim_cluster *c)
{
	return c->w->n.writes >= writes_wanted && load_waits_ns(clients) < SIM_S;
}

static void await_writes(const struct loaded_cluster *x)
{
	writes_wanted = x->c->w->n.writes + 50;
	load_go_on(x->load, 5 * SIM_S);
	if (!sim_run_until(x->c, has_written, WITHIN) && !x->c->w->failed)
		sim_fail(x->c->w, "minimum", "writes do not resume with a second replica");
}

static bool awaits_secondaries(struct sim_cluster *c)
{
	const struct sds *s = c->sds[0].reactor[0].core;

	for (unsigned i = 0; i < s->clients_made; i++)
		if (s->client_ops[i]->stage == OP_BEGUN && s->client_ops[i]->change.running)
			return true;
	return false;
}

static uint64_t changes_begun(const struct sim_cluster *c)
{
	uint64_t sum = 0;

	for (uint32_t pg = 0; pg < c->shape.pg_count; pg++)
		sum += pg_at(c->sds[0].reactor[0].core, c->pool[0], pg)->change_number;
	return sum;
}

/* Readers and snapshots would see what only the last replica has. */
static void expect_no_change(struct sim_cluster *c, uint64_t ns)
{
	uint64_t before = changes_begun(c);

	sim_run_for(c, ns);
	if (!c->w->failed && changes_begun(c) != before)
		sim_fail(c->w, "minimum", "a change has begun below the write minimum");
}

static void lose_two_of_three(const struct loaded_cluster *x)
{
	begin(x);
	sim_run_until(x->c, awaits_secondaries, 5 * SIM_S);
	lose_power(x, 1);
	sim_run_for(x->c, 10 * SIM_S);
	expect_no_change(x->c, 30 * SIM_S);
	sim_sds_start(&x->c->sds[1]);
	await_writes(x);
}

static void lose_two_of_four(const struct loaded_cluster *x)
{
	begin(x);
	lose_power(x, 2);
	await_writes(x);
}

static void restart_two_of_three(const struct loaded_cluster *x)
{
	begin(x);
	lose_power(x, 0);
	sim_run_for(x->c, 15 * SIM_S);
	long_comparison(x->c, HOUR_S * SIM_S);
	sim_sds_start(&x->c->sds[0]);
	sim_run_for(x->c, 5 * SIM_S);
	accepted_loss_activate(x->c); /* or the lone replica would wait for the second */
	sim_run_for(x->c, 15 * SIM_S);
	sim_sds_start(&x->c->sds[1]);
	await_writes(x);
	long_comparison(x->c, 0);
}

const struct regression regressions_of_write_minimum[] = {
	{.name = "writes_wait_for_a_second_replica",
	 .marks = {"change_waits_for_minimum", "change_ends_below_minimum"},
	 .shape = {.sdss = 3, .replicas = 3, .pg_count = 16},
	 .inject = lose_two_of_three},
	{.name = "waiting_writes_end_the_grace_period",
	 .marks = {"rebuild_for_waiting_writes"},
	 .shape = {.sdss = 4, .replicas = 3, .pg_count = 16},
	 .inject = lose_two_of_four},
	{.name = "writes_wait_for_a_late_replica",
	 .marks = {"change_waits_for_minimum", "promotable_replica_meets_minimum"},
	 .shape = {.sdss = 3, .replicas = 3, .pg_count = 16},
	 .inject = restart_two_of_three},
	{0},
};
