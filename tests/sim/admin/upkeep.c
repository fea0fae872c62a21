/* SPDX-License-Identifier: MIT */
#include "tests/sim/admin/upkeep.h"

#include <stdlib.h>

#include "mdm/core/state/state.h"

#define AGAIN (300 * SIM_MS)

enum step { STEP_IDLE, STEP_ENTERS, STEP_AWAY, STEP_BACK };

struct upkeep {
	struct sim_cluster *c;
	struct checks *checks;
	struct sim_sds *s;
	bool whole; /* the fault set that it is in */
	bool went[SIM_SDS_MAX];
	enum step step;
	struct sim_event next;
	uint64_t end_ns, asked_ns;
};

/* Is it one of those that are, or were, in maintenance? */
static bool is_in(const struct upkeep *u, const struct sim_sds *s)
{
	const unsigned *set = u->c->shape.fault_set_of;

	return s == u->s || (u->whole && set[s->index] == set[u->s->index]);
}

static void propose(struct upkeep *u, Pb__Kind kind, uint64_t id, Pb__Maintenance mode)
{
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdMaintain c = PB__CMD_MAINTAIN__INIT;

	c.kind = kind;
	c.id = id;
	c.mode = mode;
	cmd.c_case = PB__COMMAND__C_MAINTAIN;
	cmd.maintain = &c;
	sim_trace(u->c->w, "event=maintain kind=%d id=%llu mode=%d", (int)kind,
		  (unsigned long long)id, (int)mode);
	sim_mdm_propose(u->c->mdm, &cmd);
}

/* The server, or its fault set. */
static void propose_all(struct upkeep *u, Pb__Maintenance mode)
{
	if (u->whole)
		propose(u, PB__KIND__KIND_FAULT_SET,
			u->c->fault_set[u->c->shape.fault_set_of[u->s->index]], mode);
	else
		propose(u, PB__KIND__KIND_SDS, u->s->id, mode);
}

static bool is_away(const struct upkeep *u)
{
	const struct mdm_state *st = sim_mdm_state(u->c->mdm);
	const Pb__Sds *sds = st ? mdm_sds(st, u->s->id) : NULL;

	return sds && mdm_sds_is_away(sds);
}

static void go_away(struct upkeep *u)
{
	struct sim_world *w = u->c->w;
	bool power = sim_chance(w, 400);

	for (unsigned i = 0; i < u->c->shape.sdss; i++)
		u->went[i] = is_in(u, &u->c->sds[i]) && u->c->sds[i].p;
	checks_going_down(u->checks, u->went, power);
	for (unsigned i = 0; i < u->c->shape.sdss; i++)
		if (u->went[i])
			sim_sds_kill(&u->c->sds[i], power);
	w->n.maintained++;
	w->n.set_maintained += u->whole;
	sim_in(w, &u->next, sim_between(w, 500 * SIM_MS, 8 * SIM_S));
	u->step = STEP_AWAY;
}

static void on_next(struct sim_event *event)
{
	struct upkeep *u = sim_container(event, struct upkeep, next);
	struct sim_world *w = u->c->w;

	switch (u->step) {
	case STEP_ENTERS:
		if (is_away(u) && u->s->p && !sim_scheduled(&u->s->start_event))
			go_away(u);
		else
			u->step = STEP_IDLE; /* refused, or something else happened to it */
		break;
	case STEP_AWAY:
		for (unsigned i = 0; i < u->c->shape.sdss; i++)
			if (u->went[i] && !u->c->sds[i].p &&
			    !sim_scheduled(&u->c->sds[i].start_event))
				sim_sds_start_in(&u->c->sds[i],
						 u->whole ? sim_below(w, 2 * SIM_S) : 1);
		u->step = STEP_BACK;
		sim_in(w, &u->next, sim_below(w, 2 * SIM_S));
		break;
	case STEP_BACK:
		propose_all(u, PB__MAINTENANCE__MAINTENANCE_NONE);
		u->step = STEP_IDLE;
		break;
	default:
		break;
	}
}

struct upkeep *upkeep_new(struct sim_cluster *c, struct checks *checks)
{
	struct upkeep *u = calloc(1, sizeof(*u));

	if (!u)
		abort();
	u->c = c;
	u->checks = checks;
	u->next.fn = on_next;
	return u;
}

void upkeep_free(struct upkeep *u)
{
	sim_cancel(u->c->w, &u->next);
	free(u);
}

void upkeep_begin(struct upkeep *u, struct sim_sds *s, bool whole)
{
	struct sim_world *w = u->c->w;

	if (u->step != STEP_IDLE || !s->p)
		return;
	u->s = s;
	u->step = STEP_ENTERS;
	u->whole = whole;
	propose_all(u, sim_chance(w, 500) ? PB__MAINTENANCE__MAINTENANCE_PROTECTED
					  : PB__MAINTENANCE__MAINTENANCE_INSTANT);
	sim_in(w, &u->next, sim_between(w, 20 * SIM_MS, 3 * SIM_S));
}

bool upkeep_end(struct upkeep *u)
{
	const struct mdm_state *st = sim_mdm_state(u->c->mdm);
	struct sim_world *w = u->c->w;

	sim_cancel(w, &u->next);
	/* Maintenance may have stopped SDSs after the other faults were healed. */
	for (unsigned i = 0; u->step == STEP_AWAY && i < u->c->shape.sdss; i++)
		if (u->went[i] && !u->c->sds[i].p && !sim_scheduled(&u->c->sds[i].start_event))
			sim_sds_start_in(&u->c->sds[i], 1);
	u->step = STEP_IDLE;
	if (!u->end_ns)
		u->end_ns = w->now;
	/* What was asked for may not be in the state yet: the log may have stood still. */
	if (!st || (u->s && w->now < u->end_ns + AGAIN))
		return false;
	MDM_EACH(st, PB__KIND__KIND_SDS, Pb__Sds, sds) {
		if (!mdm_sds_is_away(sds))
			continue;
		if (w->now >= u->asked_ns + AGAIN) {
			u->asked_ns = w->now;
			propose(u, PB__KIND__KIND_SDS, sds->id, PB__MAINTENANCE__MAINTENANCE_NONE);
		}
		return false;
	}
	return true;
}

bool upkeep_over(const struct upkeep *u)
{
	const struct mdm_state *st = sim_mdm_state(u->c->mdm);

	if (!st)
		return false;
	MDM_EACH(st, PB__KIND__KIND_SDS, Pb__Sds, sds)
		if (sds->maintenance != PB__MAINTENANCE__MAINTENANCE_NONE)
			return false;
	return true;
}
