// SPDX-License-Identifier: MIT
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "sds/core/repair/repair.h"
#include "tests/sim/admin/retention.h"
#include "tests/sim/admin/snapshots_int.h"

#define KEPT_BYTES (80ULL << 20) /* so that snapshots alone never fill a pool */
#define FORK_NS (5 * SIM_S)	 /* for several scans of the devices */
#define AIMED_MAX 6
#define PIN_CLIENT (HIST_CLIENTS - 1)

struct snapshot *snapshots_pick(struct snapshots *x)
{
	struct snapshot *pick = NULL;
	unsigned seen = 0;

	for (struct snapshot *s = x->snapshot; s < x->snapshot + SNAPSHOTS_MAX; s++)
		if (s->image && s != x->slip.snapshot && !sim_below(x->c->w, ++seen))
			pick = s;
	return pick;
}

void snapshots_ask_remove(struct snapshots *x, uint64_t volume,
			  void (*done)(void *arg, int code, uint64_t id))
{
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdVolumeDelete body = PB__CMD_VOLUME_DELETE__INIT;

	body.volume = volume;
	body.force = true;
	cmd.c_case = PB__COMMAND__C_VOLUME_DELETE;
	cmd.volume_delete = &body;
	sim_trace(x->c->w, "event=snapshot_delete volume=%llu", (unsigned long long)volume);
	sim_admin_ask(x->c, &cmd, done, x);
}

void snapshots_ask_map(struct snapshots *x, Pb__CmdMap *map,
		       void (*done)(void *arg, int code, uint64_t id))
{
	Pb__Command cmd = PB__COMMAND__INIT;

	cmd.c_case = PB__COMMAND__C_MAP;
	cmd.map = map;
	sim_admin_ask(x->c, &cmd, done, x);
}

/* ------------------------------------------------------------ deletion */

void snapshots_forget(struct snapshot *s)
{
	image_free(s->image);
	memset(s, 0, sizeof(*s));
}

/* A snapshot that was forgotten, or published after its request had timed out; 0 = none. */
static uint64_t find_unwanted(const struct snapshots *x)
{
	const struct ash_map_volume *vol = NULL;

	while ((vol = ash_map_next_volume(x->c->map, vol ? vol->id : 0))) {
		bool wanted = strncmp(vol->name, "snap", 4) != 0;

		for (unsigned i = 0; i < SNAPSHOTS_MAX; i++)
			wanted |= !strcmp(x->snapshot[i].name, vol->name);
		if (!wanted)
			return vol->id;
	}
	return 0;
}

static void deleted(void *arg, int code, uint64_t id)
{
	struct snapshots *x = arg;

	x->asking = false;
	x->c->w->n.snapshots_deleted += !code;
	if (!code && find_unwanted(x)) /* at once, for runs of several layers */
		sim_in(x->c->w, &x->next, 1);
}

void snapshots_leave_fork(struct snapshots *x, struct snapshot *base)
{
	if (base->users)
		return;
	snapshots_forget(base);
	x->keep_until_ns = x->c->w->now + FORK_NS;
}

static void forget_some(struct snapshots *x)
{
	if (x->c->w->now < x->keep_until_ns)
		return;
	do {
		struct snapshot *s = snapshots_pick(x);

		if (s && !s->users)
			snapshots_forget(s);
	} while (sim_chance(x->c->w, 500));
}

/* ------------------------------------------------------------ creation */

static void capture_published(struct snapshots *x)
{
	unsigned published = 0, missing = 0;

	for (struct snapshot *s = x->snapshot; s < x->snapshot + SNAPSHOTS_MAX; s++) {
		const struct ash_map_volume *vol;

		if (!s->name[0] || s->image)
			continue;
		vol = ash_map_volume_by_name(x->c->map, s->name);
		missing += !vol;
		if (!vol)
			continue;
		published++;
		s->id = vol->id;
		s->image = image_new(x->c->w, x->c->history, s->history, s->name,
				     &x->window[x->groups - 1]);
		s->verify = true;
		sim_trace(x->c->w, "event=snapshot name=%s volume=%llu layer=%llu", s->name,
			  (unsigned long long)s->id, (unsigned long long)vol->layer);
		reader_kick(x);
	}
	if (published && missing)
		sim_fail(x->c->w, "snapshot", "only a part of group %u was published", x->groups);
	x->c->w->n.snapshots += published;
}

static void created(void *arg, int code, uint64_t id)
{
	struct snapshots *x = arg;

	sim_cluster_follow(x->c);
	capture_published(x);
	sim_trace(x->c->w, "event=snapshot_reply group=%u code=%d", x->groups, code);
	for (struct snapshot *s = x->snapshot; s < x->snapshot + SNAPSHOTS_MAX; s++) {
		if (!s->name[0] || s->image)
			continue;
		if (!code)
			sim_fail(x->c->w, "snapshot", "%s was acknowledged but does not exist",
				 s->name);
		snapshots_forget(s);
	}
	x->c->w->n.snapshots_failed += code != 0;
	hist_end(x->c->history, x->pin, 0, NULL, false);
	x->asking = false;
}

static struct snapshot *reserve(struct snapshots *x, unsigned slot)
{
	uint64_t bytes = x->c->shape.volume_bytes[slot];
	struct snapshot *unused = NULL;

	for (struct snapshot *s = x->snapshot; s < x->snapshot + SNAPSHOTS_MAX; s++) {
		if (s->name[0])
			bytes += x->c->shape.volume_bytes[s->slot];
		else
			unused = s;
	}
	if (!unused || bytes > KEPT_BYTES)
		return NULL;
	snprintf(unused->name, sizeof(unused->name), "snap%u.vol%u", x->groups + 1, slot + 1);
	unused->slot = slot;
	unused->history = x->c->volume_history[slot];
	return unused;
}

static bool create(struct snapshots *x)
{
	struct sim_cluster *c = x->c;
	Pb__SnapshotDef def[SIM_VOLUMES_MAX], *defs[SIM_VOLUMES_MAX];
	Pb__CmdSnapshot body = PB__CMD_SNAPSHOT__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;

	for (unsigned v = 0; v < c->shape.volumes; v++) {
		const struct ash_map_volume *vol =
			ash_map_volume_by_node(c->map, c->volume_node[v]);
		struct snapshot *s = vol && sim_chance(c->w, v ? 400 : 900) ? reserve(x, v) : NULL;

		if (!s)
			continue;
		pb__snapshot_def__init(&def[v]);
		def[v].volume = vol->id;
		def[v].name = s->name;
		defs[body.n_defs++] = &def[v];
	}
	if (!body.n_defs)
		return false;
	x->pin = hist_begin(c->history, HIST_READ, 0, PIN_CLIENT, 0, 0, false);
	x->window[x->groups++] = (struct cut_window){x->pin->start, UINT64_MAX};
	body.defs = defs;
	body.request = sim_rand(c->w) | 1;
	cmd.c_case = PB__COMMAND__C_SNAPSHOT;
	cmd.snapshot = &body;
	x->asking = true;
	sim_admin_ask(c, &cmd, created, x);
	return true;
}

/* ------------------------------------------------------------ timing */

/* Cuts and merges take milliseconds, so faults and late maps are aimed at them. */
static void aim_fault(struct snapshots *x, unsigned of_1000, uint64_t within_ns)
{
	if (x->stopped || x->aimed == AIMED_MAX || !sim_chance(x->c->w, of_1000))
		return;
	x->aimed++;
	faults_hasten(x->faults, sim_below(x->c->w, within_ns));
}

/* When a merge or prune step has just begun a change; most often where it clears layers. */
static void after_turn(void *arg, const struct sim_reactor *reactor)
{
	const struct sds *core = reactor->core;
	const struct sds_merges *merges = &core->repair->merges;
	struct snapshots *x = arg;

	for (unsigned i = 0; (merges->runs || merges->branches) && i < core->clients_made; i++) {
		const struct sds_op *op = core->client_ops[i];

		if (op->stage != OP_BEGUN || !op->change.running ||
		    op->change.step_ns != core->port->turn_ns)
			continue;
		x->c->w->n.zero_marks += op->change.step[op->change.at].kind == SDS_STORE_MASK;
		if (op->ses || !(op->h.flags & ASH_F_MERGE))
			continue;
		x->c->w->n.prunes += !op->change.done;
		if (!op->change.done)
			aim_fault(arg, 300, 3 * SIM_MS);
		else if (op->layer == op->target)
			aim_fault(arg, 2, SIM_MS);
		else if (op->layer == op->h.node)
			aim_fault(arg, 15, 2 * SIM_MS);
		else
			aim_fault(arg, 300, 200 * SIM_US);
	}
}

static void disturb(struct snapshots *x)
{
	struct sim_world *w = x->c->w;
	struct sim_sds *s = &x->c->sds[sim_below(w, x->c->shape.sdss)];

	if (s->ctl && sim_chance(w, 200))
		sim_ctl_deafen(s->ctl,
			       w->now + sim_below(w, (sim_chance(w, 100) ? 900 : 60) * SIM_MS));
	aim_fault(x, 25, (sim_chance(w, 500) ? 3 : 40) * SIM_MS);
}

static void committed(void *arg)
{
	struct snapshots *x = arg;
	const struct ash_map_layer *layer = NULL;
	const struct ash_map_cut *cut;
	uint64_t newest;

	capture_published(x);
	cut = ash_map_next_cut(x->c->map, 0);
	newest = cut ? cut->version : 0;
	if (newest > x->event_version)
		sim_trace(x->c->w, "event=cut id=%llu phase=%u", (unsigned long long)cut->id,
			  cut->phase);
	while ((layer = ash_map_next_layer(x->c->map, layer ? layer->id : 0))) {
		if (layer->version <= x->event_version)
			continue;
		sim_trace(x->c->w, "event=layer id=%llu parent=%llu merge_into=%llu",
			  (unsigned long long)layer->id, (unsigned long long)layer->parent_id,
			  (unsigned long long)layer->merge_into);
		x->c->w->n.merges += layer->merge_since > x->event_version;
		newest = layer->version > newest ? layer->version : newest;
	}
	if (newest <= x->event_version)
		return;
	x->event_version = newest;
	if (!x->stopped)
		disturb(x);
}

static void act(struct snapshots *x)
{
	struct snapshot *s = snapshots_pick(x);
	uint64_t draw = sim_below(x->c->w, 100);

	if (s && draw >= 20 && slip_snapshot(x, s))
		return;
	if (s && draw < (retention_is_on(x->c) ? 20 : 8) && !x->lossy_log) {
		restore_start(x, s);
	} else if (s && draw < 25) {
		s->verify = true;
		reader_kick(x);
	} else if (draw < 45 || !create(x)) {
		forget_some(x);
	}
}

static void on_next(struct sim_event *event)
{
	struct snapshots *x = sim_container(event, struct snapshots, next);
	uint64_t unwanted;

	sim_in(x->c->w, &x->next, 1 + sim_below(x->c->w, 2 * x->gap_ns));
	if (x->asking)
		return;
	if (!x->stopped && x->groups < GROUPS_MAX && x->restore.step == RESTORE_IDLE &&
	    !find_unwanted(x))
		act(x);
	unwanted = x->asking ? 0 : find_unwanted(x);
	if (!unwanted)
		return;
	x->asking = true;
	snapshots_ask_remove(x, unwanted, deleted);
}

/* ------------------------------------------------------------ life */

struct snapshots *snapshots_new(struct sim_cluster *c, struct load *load, struct change *change,
				bool lossy_log)
{
	struct snapshots *x = ash_xcalloc(1, sizeof(*x));

	x->c = c;
	x->load = load;
	x->change = change;
	x->lossy_log = lossy_log;
	x->gap_ns = sim_between(c->w, 50, 400) * SIM_MS;
	x->next.fn = on_next;
	reader_init(x);
	return x;
}

void snapshots_start(struct snapshots *x, struct faults *faults)
{
	x->faults = faults;
	x->c->turn_watch[0] = (struct sim_turn_watch){after_turn, x};
	x->c->commit_watch[0] = (struct sim_commit_watch){committed, x};
	sim_in(x->c->w, &x->next, x->gap_ns);
}

void snapshots_stop(struct snapshots *x)
{
	if (!x)
		return;
	x->stopped = true;
	reader_kick(x);
}

bool snapshots_idle(const struct snapshots *x)
{
	const struct ash_map_layer *layer = NULL;

	if (!x)
		return true;
	while ((layer = ash_map_next_layer(x->c->map, layer ? layer->id : 0)))
		if (layer->merge_into)
			return false;
	return !x->asking && !x->slip.volume && x->restore.step == RESTORE_IDLE &&
	       !x->reader.sdc.p && !sim_scheduled(&x->reader.next) &&
	       !ash_map_next_cut(x->c->map, 0) && !find_unwanted(x);
}

void snapshots_verify_all(struct snapshots *x)
{
	for (struct snapshot *s = x->snapshot; s < x->snapshot + SNAPSHOTS_MAX; s++)
		s->verify = s->image;
	reader_kick(x);
}

void snapshots_delete_all(struct snapshots *x)
{
	for (struct snapshot *s = x->snapshot; s < x->snapshot + SNAPSHOTS_MAX; s++)
		snapshots_forget(s);
}

void snapshots_free(struct snapshots *x)
{
	if (!x)
		return;
	sim_cancel(x->reader.sdc.host.w, &x->next);
	reader_done(x);
	snapshots_delete_all(x);
	free(x);
}
