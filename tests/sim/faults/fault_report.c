/* SPDX-License-Identifier: MIT */
/*
 * A primary's report that a copy is up to date arrives when that copy has been taken out of the
 * group, and is built anew: a connection that the primary has given up still delivers it.
 *
 * The report is caught while the copy is built; the primary reports again on another connection,
 * and the copy joins. Then its SDS stands still for so long that it is taken for dead, and goes on
 * as the same process. When its copy is being built again, the old report arrives.
 */
#include "tests/sim/faults/faults_int.h"

#define AWAY_NS (1500 * SIM_MS) /* longer than it takes to be declared failed */
#define GIVE_UP_NS (8 * SIM_S)

static void give_up(struct faults *f)
{
	struct old_report *r = &f->report;

	if (r->step != REPORT_NONE && r->x.p->ctl)
		sim_ctl_release(r->x.p->ctl);
	r->step = REPORT_NONE;
	sim_cancel(f->c->w, &r->next);
}

void fault_old_report(struct faults *f, const struct subject *x)
{
	struct sim_world *w = f->c->w;
	struct old_report *r = &f->report;

	if (!x->p || !x->o || x->p == x->o || !x->p->ctl || r->step != REPORT_NONE ||
	    !sim_ctl_catch(x->p->ctl, w->now + GIVE_UP_NS))
		return;
	r->x = *x;
	r->step = REPORT_CAUGHT;
	sim_trace(w, "event=report_caught of=%s about=%s", x->p->host.name, x->o->host.name);
	sim_in(w, &r->next, 10 * SIM_MS + sim_below(w, 150 * SIM_MS));
}

static void on_next(struct sim_event *event)
{
	struct faults *f = sim_container(event, struct faults, report.next);
	struct sim_world *w = f->c->w;
	struct old_report *r = &f->report;

	switch (r->step) {
	case REPORT_CAUGHT:
		/* It asks again by another connection. */
		if (r->x.p->ctl && sim_ctl_hold(r->x.p->ctl, w->now + GIVE_UP_NS)) {
			r->step = REPORT_JOINED;
			sim_in(w, &r->next, 100 * SIM_MS + sim_below(w, 400 * SIM_MS));
		} else {
			give_up(f);
		}
		break;
	case REPORT_JOINED:
		if (!r->x.o->p || r->x.o->p->paused) {
			give_up(f);
			break;
		}
		r->step = REPORT_AWAY;
		sim_proc_pause(r->x.o->p, AWAY_NS);
		sim_in(w, &r->next, GIVE_UP_NS / 2);
		break;
	default:
		give_up(f);
		break;
	}
}

void fault_report_row(struct faults *f, enum row_event event, const struct subject *x)
{
	struct old_report *r = &f->report;

	if (r->step != REPORT_AWAY || event != ROW_BUILDS || x->p != r->x.p || x->o != r->x.o)
		return;
	f->c->w->n.old_report++;
	give_up(f);
}

void fault_report_init(struct faults *f)
{
	f->report.next.fn = on_next;
}

void fault_report_cancel(struct faults *f)
{
	give_up(f);
}
