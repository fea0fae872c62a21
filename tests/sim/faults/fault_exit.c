// SPDX-License-Identifier: MIT
/* Exit reports of SDS hosts: prompt, late, missing or repeated after a restart. */
#include <string.h>

#include "tests/sim/faults/faults_int.h"

static void ignore_reply(void *arg, int result, const Pb__Reply *reply)
{
}

static void send_report(struct exit_report *report)
{
	struct ash_ctl *ctl = sim_ctl_port(report->s->c->operator_ctl);
	Pb__Request req = PB__REQUEST__INIT;
	Pb__SdsExit body = PB__SDS_EXIT__INIT;

	sim_trace(report->s->c->w, "event=exit_report sds=%s", report->s->host.name);
	body.uuid = (ProtobufCBinaryData){16, report->s->uuid};
	body.session = (ProtobufCBinaryData){16, report->session};
	req.r_case = PB__REQUEST__R_SDS_EXIT;
	req.sds_exit = &body;
	ctl->ops->call(ctl, &req, 1000, ignore_reply, NULL);
}

static void on_report(struct sim_event *event)
{
	send_report(sim_container(event, struct exit_report, event));
}

void fault_exited(struct faults *f, struct sim_sds *s)
{
	struct sim_world *w = f->c->w;
	const struct ash_map_sds *sds = ash_map_sds(f->c->map, s->id);
	struct exit_report *report = &f->exit[s->index];

	if (!sds || sim_chance(w, 400))
		return;
	report->s = s;
	report->event.fn = on_report;
	memcpy(report->session, sds->session, sizeof(report->session));
	sim_in(w, &report->event, 1 + sim_below(w, sim_chance(w, 800) ? 30 * SIM_MS : 3 * SIM_S));
}

/* The successor of the reported process keeps serving clients that have an old map. */
void fault_old_exit(struct faults *f)
{
	struct sim_cluster *c = f->c;
	struct sim_sds *s = fault_any_sds(f);
	uint64_t until = c->w->now + SIM_S + sim_below(c->w, 2 * SIM_S);

	for (unsigned i = 0; i < c->shape.sdss && !(s->p && f->exit[s->index].s); i++)
		s = &c->sds[i];
	if (!s->p || !f->exit[s->index].s)
		return;
	send_report(&f->exit[s->index]);
	sim_ctl_deafen(s->ctl, until);
	for (unsigned i = 0; i < c->shape.sdss; i++)
		if (i != s->index)
			sim_net_hold(&c->fabric, &c->sds[i].host, &s->host, until);
	for (unsigned i = 0; i < c->shape.sdcs; i++)
		if (c->sdc[i].ctl && sim_chance(c->w, 500))
			sim_ctl_deafen(c->sdc[i].ctl, until);
}

void fault_exit_cancel(struct faults *f)
{
	for (unsigned i = 0; i < SIM_SDS_MAX; i++)
		sim_cancel(f->c->w, &f->exit[i].event);
}
