// SPDX-License-Identifier: MIT
/* What returns is read against its image or history, as if it had never been deleted. */
#include "common/base/err.h"
#include "tests/sim/admin/retention.h"
#include "tests/sim/admin/snapshots_int.h"

#define DELETED_MOST_NS (2 * SIM_S)

static void answered(void *arg, int code, uint64_t id)
{
	struct snapshots *x = arg;
	struct sim_world *w = x->c->w;
	struct slip *s = &x->slip;
	bool returned;

	sim_cluster_follow(x->c);
	sim_trace(w, "event=slip volume=%llu deleted=%d code=%d", (unsigned long long)s->volume,
		  s->deleted, code);
	if (code && code != ASH_E_NOT_FOUND && code != ASH_E_CAPACITY) {
		sim_in(w, &s->next, 50 * SIM_MS);
	} else if (!s->deleted) {
		s->deleted = true;
		sim_in(w, &s->next, 1 + sim_below(w, DELETED_MOST_NS));
	} else {
		returned = ash_map_volume(x->c->map, s->volume);
		w->n.undeletes += returned;
		w->n.gave_way += !returned;
		s->volume = 0;
		s->done(x, returned);
	}
}

static void on_next(struct sim_event *event)
{
	struct snapshots *x = sim_container(event, struct snapshots, slip.next);

	if (x->slip.deleted)
		retention_ask_undelete(x->c, x->slip.volume, answered, x);
	else
		snapshots_ask_remove(x, x->slip.volume, answered);
}

bool slip_volume(struct snapshots *x, uint64_t volume,
		 void (*done)(struct snapshots *x, bool returned))
{
	if (x->lossy_log || x->slip.volume || !retention_is_on(x->c) || !sim_chance(x->c->w, 300))
		return false;
	x->slip = (struct slip){.next.fn = on_next, .volume = volume, .done = done};
	sim_in(x->c->w, &x->slip.next, 1);
	return true;
}

static void snapshot_done(struct snapshots *x, bool returned)
{
	struct snapshot *s = x->slip.snapshot;

	x->slip.snapshot = NULL;
	if (!returned) {
		snapshots_forget(s);
		return;
	}
	s->verify = true;
	reader_kick(x);
}

bool slip_snapshot(struct snapshots *x, struct snapshot *s)
{
	if (s->users || !slip_volume(x, s->id, snapshot_done))
		return false;
	x->slip.snapshot = s;
	s->verify = false;
	return true;
}
