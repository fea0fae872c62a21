/* SPDX-License-Identifier: MIT */
/* Processes and hosts that die or stand still. */
#include "tests/sim/faults/faults_int.h"

static uint64_t away_ns(struct sim_world *w)
{
	switch (sim_below(w, 8)) {
	case 0:
	case 1:
		return 5 * SIM_MS + sim_below(w, 50 * SIM_MS);
	case 2:
	case 3:
		return 50 * SIM_MS + sim_below(w, 1500 * SIM_MS);
	case 4:
		return SIM_S + sim_below(w, 8 * SIM_S);
	default:
		return SIM_S + sim_below(w, 3 * SIM_S);
	}
}

static void die(struct faults *f, struct sim_sds *s, bool power, uint64_t away)
{
	bool down[SIM_SDS_MAX] = {false};

	if (!s->p)
		return;
	if (power)
		f->c->w->n.sds_power_loss++;
	else
		f->c->w->n.sds_crash++;
	fault_rot_beware(f, FAULT_SDS_CRASH);
	down[s->index] = true;
	checks_going_down(f->checks, down, power);
	sim_sds_kill(s, power);
	if (!power)
		fault_exited(f, s);
	sim_sds_start_in(s, away);
}

void fault_crash(struct faults *f, struct sim_sds *s, bool power, bool quick)
{
	struct sim_world *w = f->c->w;
	uint64_t away = quick ? 2 * SIM_MS + sim_below(w, 60 * SIM_MS)
			      : away_ns(w) + (power ? 200 * SIM_MS : 0);

	die(f, s, power, away);
}

void fault_all_crash(struct faults *f, bool power)
{
	struct sim_world *w = f->c->w;
	bool down[SIM_SDS_MAX];

	if (power)
		w->n.all_power_loss++;
	else
		w->n.all_crash++;
	for (unsigned i = 0; i < f->c->shape.sdss; i++)
		down[i] = true;
	checks_going_down(f->checks, down, power);
	for (unsigned i = 0; i < f->c->shape.sdss; i++) {
		sim_sds_kill(&f->c->sds[i], power);
		if (!power)
			fault_exited(f, &f->c->sds[i]);
		if (!loss_has(f->opts.loss, &f->c->sds[i]))
			sim_sds_start_in(&f->c->sds[i], away_ns(w));
	}
}

/* ------------------------------------------------------------ orderly ends */

#define STOP_NS (10 * SIM_S) /* then its shell ends it all the same */

static void on_stopped(void *arg)
{
	struct stopping *x = arg;

	sim_in(x->f->c->w, &x->ended, 1); /* not from inside of its turn */
}

static void end_stopped(struct stopping *x)
{
	struct sim_world *w = x->f->c->w;
	struct sim_sds *s = x->s;
	bool down[SIM_SDS_MAX] = {false};

	x->s = NULL;
	sim_cancel(w, &x->ended);
	sim_cancel(w, &x->late);
	if (!s->p || s->p->serial != x->serial)
		return; /* it died of something else */
	fault_rot_beware(x->f, FAULT_SDS_STOP);
	down[s->index] = true;
	checks_going_down(x->f->checks, down, false);
	sim_sds_kill(s, false);
	fault_exited(x->f, s);
	sim_sds_start_in(s, away_ns(w));
}

static void on_ended(struct sim_event *event)
{
	struct stopping *x = sim_container(event, struct stopping, ended);

	x->f->c->w->n.sds_stopped++;
	end_stopped(x);
}

static void on_late(struct sim_event *event)
{
	end_stopped(sim_container(event, struct stopping, late));
}

void fault_stop(struct faults *f, struct sim_sds *s)
{
	struct stopping *x = &f->stopping;

	if (x->s || !s->p)
		return;
	sim_trace(f->c->w, "event=stop sds=%s", s->host.name);
	x->s = s;
	x->serial = s->p->serial;
	sim_sds_stop(s, on_stopped, x);
	sim_in(f->c->w, &x->late, STOP_NS);
}

/* ------------------------------------------------------------ both copies in short order */

static void on_doomed(struct sim_event *event)
{
	struct doomed *d = sim_container(event, struct doomed, event);

	die(d->f, d->s, d->power, d->away);
}

/* @away: for how long. */
static void doom(struct faults *f, unsigned i, struct sim_sds *s, uint64_t in, uint64_t away)
{
	f->doomed[i].s = s;
	f->doomed[i].away = away;
	f->doomed[i].power = sim_chance(f->c->w, 400);
	sim_in(f->c->w, &f->doomed[i].event, in);
}

/* The disk of one is slow before, so that it has less of what was under way than the other. */
void fault_pair_crash(struct faults *f, const struct subject *x)
{
	struct sim_world *w = f->c->w;
	uint64_t first = sim_below(w, 30 * SIM_MS);
	uint64_t apart = sim_below(w, sim_chance(w, 600) ? 3 * SIM_MS : 1500 * SIM_MS);
	bool p_first = sim_chance(w, 500);

	if (!x->p || !x->o || sim_scheduled(&f->doomed[0].event) ||
	    sim_scheduled(&f->doomed[1].event))
		return;
	w->n.pair_crash++;
	sim_trace(w, "event=pair_crash primary=%s other=%s", x->p->host.name, x->o->host.name);
	if (sim_chance(w, 600)) {
		struct sim_sds *slow = sim_chance(w, 700) ? x->p : x->o;

		for (unsigned d = 0; d < f->c->shape.disks; d++)
			sim_disk_slow(slow->disk[d], w->now + 200 * SIM_MS,
				      (unsigned)sim_between(w, 20, 400));
	}
	doom(f, 0, x->p, first + (p_first ? 0 : apart), away_ns(w));
	doom(f, 1, x->o, first + (p_first ? apart : 0), away_ns(w));
}

/* ------------------------------------------------------------ half done */

static void kill_client(struct faults *f, uint64_t in);

/*
 * What the primary begins does not reach the other copy; then one of the two dies, and is back
 * soon. Where the client dies with the primary, nobody repeats what only that one has. A primary
 * that lives on may hear of nothing before the other is being built again.
 */
void fault_half_write(struct faults *f, const struct subject *x)
{
	struct sim_world *w = f->c->w;
	uint64_t in = SIM_MS + sim_below(w, 60 * SIM_MS);
	bool p_dies = sim_chance(w, 800);

	if (!x->p || !x->o || sim_scheduled(&f->doomed[0].event))
		return;
	w->n.half_write++;
	sim_trace(w, "event=half_write primary=%s other=%s", x->p->host.name, x->o->host.name);
	sim_net_hold(&f->c->fabric, &x->p->host, &x->o->host, w->now + in + sim_below(w, SIM_S));
	doom(f, 0, p_dies ? x->p : x->o, in, 2 * SIM_MS + sim_below(w, 30 * SIM_MS));
	if (!p_dies)
		fault_miss_rows(f, x->p);
	else if (sim_chance(w, 800))
		kill_client(f, in);
}

/*
 * A primary's last writes reach only some secondaries, or wait in one's disk, when it dies. Mostly
 * the client dies too, so nobody repeats them. The successor may die while it reconciles.
 */
void fault_diverge(struct faults *f)
{
	struct sim_cluster *c = f->c;
	struct sim_world *w = c->w;
	const struct ash_row *row = sim_row(c, sim_any_group(c));
	struct sim_sds *primary = NULL, *other[ASH_ROW_REPLICAS_MAX], *slow;
	uint64_t in = SIM_MS + sim_below(w, 200 * SIM_MS), held_until;
	unsigned others = 0;

	for (unsigned i = 0; i < row->replicas; i++) {
		struct sim_sds *s = sim_sds_of_device(c, row->replica[i].device, NULL);

		if (i == row->primary)
			primary = s;
		else if (s && row->replica[i].state == ASH_REPLICA_IN_SYNC)
			other[others++] = s;
	}
	if (!primary || others < 2 || sim_scheduled(&f->doomed[0].event) ||
	    sim_scheduled(&f->doomed[1].event))
		return;
	sim_trace(w, "event=diverge primary=%s", primary->host.name);
	held_until = w->now + in + SIM_S + sim_below(w, 2 * SIM_S);
	sim_net_hold(&c->fabric, &primary->host, &other[sim_below(w, others)]->host, held_until);
	slow = sim_chance(w, 500) ? other[sim_below(w, others)] : NULL;
	for (unsigned d = 0; slow && d < c->shape.disks; d++)
		sim_disk_stick(slow->disk[d], w->now + sim_below(w, 2500 * SIM_MS));
	doom(f, 0, primary, in, away_ns(w));
	if (sim_chance(w, 400)) {
		uint64_t away = away_ns(w);

		doom(f, 1, other[0], in + sim_below(w, 3 * SIM_S), away);
	}
	if (sim_chance(w, 800))
		kill_client(f, in);
}

/* Clients hear nothing from it; or its disks are slow, and the other copy is before it. */
static void owe_answers(struct faults *f, struct sim_sds *s)
{
	struct sim_cluster *c = f->c;
	struct sim_world *w = c->w;

	for (unsigned i = 0; i < c->shape.sdcs && sim_chance(w, 500); i++)
		sim_net_hold(&c->fabric, &s->host, &c->sdc[i].host, w->now + SIM_S);
	for (unsigned d = 0; d < c->shape.disks && sim_chance(w, 700); d++)
		sim_disk_slow(s->disk[d], w->now + 200 * SIM_MS,
			      (unsigned)sim_between(w, 100, 1000));
}

/*
 * It dies when the other copy has what it has not answered yet. If all data servers hear late who
 * leads now, the clients, who know, send again in any order: each request after a pause of its own.
 */
void fault_slow_death(struct faults *f, const struct subject *x)
{
	struct sim_cluster *c = f->c;
	struct sim_world *w = c->w;
	uint64_t in = SIM_MS + sim_below(w, 60 * SIM_MS);
	uint64_t deaf = w->now + in + SIM_S + sim_below(w, 800 * SIM_MS);

	if (!x->p || sim_scheduled(&f->doomed[0].event))
		return;
	w->n.slow_death++;
	sim_trace(w, "event=slow_death sds=%s", x->p->host.name);
	owe_answers(f, x->p);
	doom(f, 0, x->p, in, 2 * SIM_S + away_ns(w));
	if (sim_chance(w, 400))
		return;
	w->n.rows_late++;
	for (unsigned i = 0; i < c->shape.sdss; i++)
		if (c->sds[i].ctl)
			sim_ctl_deafen(c->sds[i].ctl, deaf);
}

/* ------------------------------------------------------------ pauses */

void fault_pause(struct faults *f, struct sim_sds *s)
{
	struct sim_world *w = f->c->w;
	uint64_t ns = 20 * SIM_MS + sim_below(w, sim_chance(w, 500) ? 600 * SIM_MS : 4 * SIM_S);

	if (!s->p || s->p->paused)
		return;
	w->n.sds_pause++;
	sim_trace(w, "event=pause sds=%s ms=%llu", s->host.name, (unsigned long long)(ns / SIM_MS));
	sim_sds_pause(s, ns);
}

/*
 * When it goes on it may hear of what was decided meanwhile later than of a client that has not
 * heard of it either: who has sent something to a host that does not answer tries again, less and
 * less often, and servers talk all the time.
 */
void fault_vm_pause(struct faults *f, struct sim_sds *s)
{
	struct sim_cluster *c = f->c;
	struct sim_world *w = c->w;
	/* Mostly until another copy serves, and clients have not yet looked for another way. */
	uint64_t ns = sim_chance(w, 700) ? SIM_S + sim_below(w, 1500 * SIM_MS)
					 : 20 * SIM_MS + sim_below(w, 9 * SIM_S);
	uint64_t end = w->now + ns;

	if (!s->p || s->p->paused || sim_host_stands(&s->host))
		return;
	w->n.vm_pause++;
	sim_trace(w, "event=vm_pause sds=%s ms=%llu", s->host.name,
		  (unsigned long long)(ns / SIM_MS));
	sim_host_stand(&s->host, ns);
	sim_sds_pause(s, ns);
	sim_ctl_deafen(s->ctl, end + sim_below(w, ns));
	for (unsigned i = 0; i < c->shape.sdss; i++)
		sim_net_hold(&c->fabric, &c->sds[i].host, &s->host, end + sim_below(w, ns));
	for (unsigned i = 0; i < sim_sdcs(c); i++) {
		struct sim_sdc *sdc = &c->sdc[i];

		sim_net_hold(&c->fabric, &sdc->host, &s->host,
			     end + (sim_chance(w, 700) ? 0 : sim_below(w, ns)));
		if (sdc->ctl && sim_chance(w, 500))
			sim_ctl_deafen(sdc->ctl, end + sim_below(w, ns));
	}
}

/* ------------------------------------------------------------ clients */

static void on_sdc_return(struct sim_event *event)
{
	struct faults *f = sim_container(event, struct faults, sdc_return);
	struct sim_sdc *s = f->away;

	f->away = NULL;
	sim_sdc_start(s);
	load_start(f->load, s);
}

static void on_sdc_death(struct sim_event *event)
{
	struct faults *f = sim_container(event, struct faults, sdc_death);
	struct sim_world *w = f->c->w;

	w->n.sdc_crash++;
	sim_sdc_kill(f->away);
	load_killed(f->load, f->away);
	sim_in(w, &f->sdc_return, SIM_MS + sim_below(w, SIM_S));
}

static void kill_client(struct faults *f, uint64_t in)
{
	struct sim_sdc *s = &f->c->sdc[sim_below(f->c->w, f->c->shape.sdcs)];

	if (f->away || !s->p)
		return;
	f->away = s;
	sim_in(f->c->w, &f->sdc_death, in);
}

/* As when its host is suspended. What others decided meanwhile it hears of late, after it went on
 * with what it had begun. */
void fault_sdc_pause(struct faults *f)
{
	struct sim_world *w = f->c->w;
	struct sim_sdc *s = &f->c->sdc[sim_below(w, f->c->shape.sdcs)];

	if (!s->p || s->p->paused)
		return;
	w->n.sdc_pause++;
	sim_trace(w, "event=pause sdc=%s", s->host.name);
	sim_proc_pause(s->p,
		       20 * SIM_MS + sim_below(w, sim_chance(w, 500) ? 2 * SIM_S : 40 * SIM_S));
}

/* What a process has sent before it dies may be on its way for long. */
void fault_sdc_crash(struct faults *f)
{
	struct sim_world *w = f->c->w;
	struct sim_sdc *s = &f->c->sdc[sim_below(w, f->c->shape.sdcs)];
	uint64_t in = 0;

	if (f->away || !s->p)
		return;
	if (sim_chance(w, 600)) {
		w->n.sdc_late++;
		in = sim_below(w, 40 * SIM_MS);
		sim_net_hold(&f->c->fabric, &s->host, NULL, w->now + in + sim_below(w, 3 * SIM_S));
	}
	f->away = s;
	sim_in(w, &f->sdc_death, in);
}

/* ------------------------------------------------------------ life */

void fault_sds_init(struct faults *f)
{
	f->sdc_return.fn = on_sdc_return;
	f->sdc_death.fn = on_sdc_death;
	f->stopping = (struct stopping){.ended = {.fn = on_ended}, .late = {.fn = on_late}, .f = f};
	for (unsigned i = 0; i < 2; i++) {
		f->doomed[i].f = f;
		f->doomed[i].event.fn = on_doomed;
	}
}

void fault_sds_free(struct faults *f)
{
	sim_cancel(f->c->w, &f->stopping.ended);
	sim_cancel(f->c->w, &f->stopping.late);
}

void fault_sds_cancel(struct faults *f)
{
	for (unsigned i = 0; i < 2; i++)
		sim_cancel(f->c->w, &f->doomed[i].event);
	if (sim_scheduled(&f->sdc_death))
		f->away = NULL;
	sim_cancel(f->c->w, &f->sdc_death);
}
