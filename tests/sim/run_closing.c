// SPDX-License-Identifier: MIT
/* The scenarios that follow a seed's faults, each on a cluster at rest. */
#include "tests/sim/faults/cut_off.h"
#include "tests/sim/faults/divergence.h"
#include "tests/sim/faults/integrity.h"
#include "tests/sim/faults/multipath.h"
#include "tests/sim/faults/outage.h"
#include "tests/sim/faults/scrub.h"
#include "tests/sim/load/greedy.h"
#include "tests/sim/run_int.h"
#include "tests/sim/run_shape.h"

static bool calm(struct sim_cluster *c)
{
	return c->w->now >= the_run->calm_ns;
}

/* What the servers have to find by themselves. One that was hardly heard of before the faults ended
 * may be declared failed a second later: not in the midst of this, when the other copy is damaged.
 */
static void without_clients(struct run *r)
{
	bool full = false;

	r->calm_ns = r->w.now + 2 * SIM_S;
	if (!r->w.failed)
		sim_run_until(r->c, calm, 10 * SIM_S);
	rest(r);
	/* Copies on a device that fails are given up: not beside damaged ones. */
	if (r->w.journal_worn)
		return;
	for (unsigned v = 0; v < r->c->shape.volumes; v++)
		full |= r->c->shape.sparse[v];
	if (!r->w.failed && sim_chance(&r->w, 200))
		scrub_heals(r->c, r->checks);
	if (!r->w.failed && sim_chance(&r->w, 100))
		scrub_reads_heal(r->c, r->load);
	if (!r->w.failed && layout_has_spare_set(r->c) && !full && sim_chance(&r->w, 150))
		scrub_fails_out(r->c, at_rest);
	else if (!r->w.failed && layout_has_spare_set(r->c) && !full && sim_chance(&r->w, 120))
		scrub_moves_on(r->c, r->load);
}

static void without_network(struct run *r)
{
	if (!(r->kinds & 1ull << FAULT_CUT_OFF) || has_worn_disks(r) ||
	    !sim_chance(&r->w, few_kinds(r->kinds) ? 1000 : 100))
		return;
	rest(r);
	if (!r->w.failed)
		cut_off_is_noticed(r->c, r->load);
}

static void with_small_mtu(struct run *r)
{
	if (r->kinds != 1ull << FAULT_MTU || has_worn_disks(r))
		return;
	rest(r);
	if (!r->w.failed)
		mtu_mismatch_is_noticed(r->c, r->load);
}

/* Half of the seeds with worn disks keep the wear. Return: whether this one does. */
static bool prepare_outage(struct run *r)
{
	bool worn = has_worn_disks(r) && sim_chance(&r->w, 500);

	if (worn)
		faults_keep_wear(r->faults);
	else
		faults_end_wear(r->faults);
	even_out(r);
	return worn;
}

static void with_outage(struct run *r)
{
	bool worn;

	if (!(r->kinds & 1ull << FAULT_OUTAGE) || layout_is_pairs(&r->c->shape) ||
	    !sim_chance(&r->w, few_kinds(r->kinds) ? 1000 : 300))
		return;
	write_minimum_set(&r->write_minimum, 1); /* the scenario writes to a last replica */
	worn = prepare_outage(r);
	if (!r->w.failed)
		outage_is_survived(r->c, r->load, r->checks, worn);
}

static void with_stranded_writes(struct run *r)
{
	bool worn;

	if (!(r->kinds & 1ull << FAULT_DIVERGE) || layout_is_pairs(&r->c->shape) ||
	    !sim_chance(&r->w, few_kinds(r->kinds) ? 1000 : 300))
		return;
	worn = prepare_outage(r);
	write_minimum_set(&r->write_minimum, 2);
	if (!r->w.failed)
		outage_strands_writes(r->c, r->load, r->checks, worn);
}

static void with_restart(struct run *r)
{
	if (!(r->kinds & 1ull << FAULT_RESTART) || has_worn_disks(r) ||
	    !sim_chance(&r->w, few_kinds(r->kinds) ? 1000 : 200))
		return;
	write_minimum_set(&r->write_minimum, 1); /* the scenario writes to a last replica */
	even_out(r);
	if (!r->w.failed)
		outage_after_restart(r->c, r->load, r->checks);
}

static void with_accepted_loss(struct run *r)
{
	if (!(r->kinds & 1ull << FAULT_RESTART) || has_worn_disks(r) ||
	    layout_is_pairs(&r->c->shape) || !sim_chance(&r->w, few_kinds(r->kinds) ? 1000 : 200))
		return;
	even_out(r);
	write_minimum_set(&r->write_minimum, 2);
	if (!r->w.failed)
		outage_ends_in_loss(r->c, r->load, r->checks);
}

static void with_shards_away(struct run *r)
{
	if (!r->sealing)
		return;
	even_out(r);
	sealing_outage(r->sealing);
}

static void with_drill(struct run *r)
{
	if (!r->drills || has_worn_disks(r))
		return;
	even_out(r);
	if (!r->w.failed)
		drills_alone(r->drills);
}

static void with_slow_disk(struct run *r)
{
	if (!r->sideline.c || has_worn_disks(r))
		return;
	even_out(r);
	if (!r->w.failed)
		sideline_slow_disk(&r->sideline);
}

static void with_greedy_volume(struct run *r)
{
	if (!r->c->shape.greedy || has_worn_disks(r))
		return;
	even_out(r);
	if (!r->w.failed)
		greedy_harms_nobody(r->c, r->load);
}

static void with_rolling_restart(struct run *r)
{
	if (!r->agents || has_worn_disks(r))
		return;
	even_out(r);
	if (!r->w.failed)
		agents_restart_all(r->agents);
}

static void with_iops_limit(struct run *r)
{
	if (!r->classes.c)
		return;
	even_out(r);
	if (!r->w.failed)
		classes_limit_holds(&r->classes);
}

/* Failing disks take replicas and checksum pages away at any time: then no good one may be left. */
static void while_down(struct run *r)
{
	const struct integrity t = {r->c, r->load, r->checks, settle, read_all};
	bool worn = r->w.n.write_error || r->w.n.meta_error;

	if (r->w.failed || worn || !(r->kinds & 1ull << FAULT_BITROT))
		return;
	switch (sim_below(&r->w, few_kinds(r->kinds) ? 5 : 20)) {
	case 0:
		integrity_rot_after_crash(&t);
		break;
	case 1:
		integrity_rot_without_checksums(&t);
		break;
	case 2:
		integrity_rollback(&t);
		break;
	case 3:
		integrity_revert_while_open(&t);
		break;
	case 4:
		integrity_clone(&t);
		break;
	default:
		break;
	}
	if (!r->w.failed)
		integrity_damage_in_outage(&t);
	if (!r->w.failed && sim_chance(&r->w, few_kinds(r->kinds) ? 1000 : 300))
		integrity_lose_journal_end(&t, sim_chance(&r->w, 500));
}

/* At rest, or a job would spread the primary's version before the scrub. */
static void with_divergence(struct run *r)
{
	for (unsigned v = 0; v < r->c->shape.volumes; v++)
		if (r->c->shape.sparse[v])
			return;
	if (r->w.failed || has_worn_disks(r) || !ash_map_has_feature(r->c->map, ASH_GATE_OUTAGES) ||
	    !(r->kinds & 1ull << FAULT_BITROT) ||
	    !sim_chance(&r->w, few_kinds(r->kinds) ? 1000 : 200))
		return;
	even_out(r);
	sealing_settle(r->sealing);
	if (!r->w.failed)
		divergence_is_outvoted(r->c, r->checks);
	read_everything(r);
}

static void closing_scenarios(struct run *r)
{
	while_down(r);
	with_divergence(r);
	without_clients(r);
	without_network(r);
	with_small_mtu(r);
	with_outage(r);
	with_stranded_writes(r);
	with_restart(r);
	with_accepted_loss(r);
}

void run_scenarios_at_rest(struct run *r)
{
	if (r->closes)
		closing_scenarios(r);
	with_shards_away(r);
	with_drill(r);
	with_slow_disk(r);
	with_greedy_volume(r);
	with_rolling_restart(r);
	with_iops_limit(r);
}
