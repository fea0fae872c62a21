// SPDX-License-Identifier: MIT
#include "tests/sim/admin/sideline.h"

#include <string.h>

#include "mdm/core/state/sideline.h"
#include "mdm/core/state/sites.h"
#include "tests/sim/checks/room.h"

#define RETRY_S 5
#define HOLD_S 3600 /* a retry delay that outlasts a phase */
#define STRIKES_MAX 3
#define OVERLOAD (16 * SIM_S)
#define FOUND_WITHIN (20 * SIM_S)
#define ACTED_WITHIN (120 * SIM_S)

/* For sim_run_until(). */
static struct {
	struct sideline *x;
	uint64_t device;
} subject;

/* ------------------------------------------------------------ commands */

static void set_pools(struct sim_cluster *c, Pb__SidelineMode mode, uint32_t retry_s)
{
	Pb__CmdPoolSet body = PB__CMD_POOL_SET__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__Budget budget = PB__BUDGET__INIT;

	budget.slow_times = 10;
	budget.slow_s = 86400; /* the run ends with every device in service */
	body.budget = &budget;
	body.has_sideline = true;
	body.sideline = mode;
	body.sideline_retry_s = retry_s;
	cmd.c_case = PB__COMMAND__C_POOL_SET;
	cmd.pool_set = &body;
	for (unsigned i = 0; i < c->shape.pools; i++) {
		body.pool = c->pool[i];
		sim_mdm_propose(c->mdm, &cmd);
	}
}

static void give_verdict(struct sim_cluster *c, const Pb__Device *slow, bool by_server)
{
	Pb__CmdSideline body = PB__CMD_SIDELINE__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;
	uint64_t devices[SIM_DISKS_MAX];

	MDM_EACH(sim_mdm_state(c->mdm), PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if ((dev == slow || (by_server && dev->sds == slow->sds)) &&
		    body.n_devices < SIM_DISKS_MAX)
			devices[body.n_devices++] = dev->id;
	body.devices = devices;
	body.stage = MDM_SIDELINE(ACTIVE);
	body.as_of = sim_mdm_state(c->mdm)->version;
	body.by_server = by_server;
	body.times = 100;
	cmd.c_case = PB__COMMAND__C_SIDELINE;
	cmd.sideline = &body;
	sim_trace(c->w, "event=sideline device=%llu server=%d", (unsigned long long)slow->id,
		  by_server);
	sim_mdm_set_time(c->mdm, &cmd);
	sim_mdm_propose(c->mdm, &cmd);
}

void sideline_hold(struct sim_cluster *c, uint64_t device)
{
	set_pools(c, PB__SIDELINE_MODE__SIDELINE_REPLICAS, HOLD_S);
	give_verdict(c, mdm_device(sim_mdm_state(c->mdm), device), false);
}

void sideline_readmit(struct sim_cluster *c, uint64_t device)
{
	Pb__CmdDeviceReadmit body = PB__CMD_DEVICE_READMIT__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;

	body.device = device;
	cmd.c_case = PB__COMMAND__C_DEVICE_READMIT;
	cmd.device_readmit = &body;
	sim_mdm_propose(c->mdm, &cmd);
}

/* ------------------------------------------------------------ among the faults */

static bool commit_had_accusations(const struct mdm_state *st)
{
	for (size_t i = st->events_count; i && st->events[i - 1]->unix_ms == st->unix_ms; i--)
		if (!strcmp(st->events[i - 1]->code, "COPIES_DROPPED"))
			return true;
	return false;
}

/* The replica that the last commit has dropped only for being sidelined; 0 = none. */
static uint64_t dropped_by_sideline(const struct mdm_state *st, const struct mdm_row *row)
{
	uint64_t dropped = 0;

	for (const struct mdm_replica *r = row->replica; r < row->replica + row->replicas; r++) {
		const Pb__Device *dev = mdm_device(st, r->device);

		if (r->state != ASH_REPLICA_ABSENT || r->left_gen != st->version)
			continue;
		if (!mdm_is_sidelined(dev) || !mdm_device_usable(st, dev) ||
		    dev->incarnation != r->incarnation || mdm_is_away(st, dev->id))
			return 0;
		dropped = dev->id;
	}
	return commit_had_accusations(st) ? 0 : dropped;
}

static void on_row(void *arg, struct ash_map_pool *changed, uint32_t pg, const struct ash_row *old)
{
	struct sim_cluster *c = ((struct sideline *)arg)->c;
	const struct mdm_state *st = sim_mdm_state(c->mdm);
	const Pb__Pool *pool = st ? mdm_pool(st, changed->id) : NULL;
	const struct mdm_row *row = pool ? &mdm_rows(st, pool->id)->row[pg] : NULL;
	uint64_t dropped = row && old && row->primary ? dropped_by_sideline(st, row) : 0;
	int site = dropped ? mdm_pool_site_of(st, pool, dropped) : -1;

	/* A failover may take a survivor out too. */
	if (!dropped || old->primary == ASH_NO_PRIMARY ||
	    old->replica[old->primary].device != row->replica[row->primary - 1].device)
		return;
	c->w->n.sideline_drops++;
	if (mdm_row_in_sync(row) < 2)
		sim_fail(c->w, "sideline", "pg %u has one replica left after a sideline", pg);
	if (site >= 0 && !mdm_row_at_site(st, pool, row, site))
		sim_fail(c->w, "sideline", "pg %u has left a site because of a sideline", pg);
}

static void check_one_unit(struct sim_cluster *c)
{
	MDM_EACH(sim_mdm_state(c->mdm), PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (mdm_is_sidelined(dev) && mdm_sideline_rival(sim_mdm_state(c->mdm), dev))
			sim_fail(c->w, "sideline", "two fault units of a pool are sidelined");
}

static void inject(struct sideline *x)
{
	struct sim_cluster *c = x->c;
	const struct mdm_table *devices = &sim_mdm_state(c->mdm)->table[PB__KIND__KIND_DEVICE];
	const Pb__Device *dev = devices->obj[sim_below(c->w, devices->count)];
	uint64_t choice = sim_below(c->w, 20);

	check_one_unit(c);
	if (choice == 0)
		set_pools(c, (Pb__SidelineMode)sim_below(c->w, 3), RETRY_S);
	else if (choice < 4)
		set_pools(c, PB__SIDELINE_MODE__SIDELINE_REPLICAS, RETRY_S);
	else if (mdm_is_sidelined(dev) && (choice < 10 || dev->sideline->strikes >= STRIKES_MAX))
		sideline_readmit(c, dev->id);
	else if (!dev->sideline || dev->sideline->strikes < STRIKES_MAX)
		give_verdict(c, dev, choice > 15);
}

static void step(struct sim_event *event)
{
	struct sideline *x = sim_container(event, struct sideline, next);

	if (sim_mdm_state(x->c->mdm))
		inject(x);
	sim_in(x->c->w, &x->next, sim_between(x->c->w, 100 * SIM_MS, 1500 * SIM_MS));
}

void sideline_start(struct sideline *x, struct sim_cluster *c, struct checks *checks)
{
	*x = (struct sideline){.c = c, .checks = checks, .next.fn = step};
	c->row_watch[2] = (struct sim_row_watch){.changed = on_row, .arg = x};
	set_pools(c, PB__SIDELINE_MODE__SIDELINE_REPLICAS, RETRY_S);
	sim_in(c->w, &x->next, sim_below(c->w, SIM_S));
}

static bool none_sidelined(struct sim_cluster *c)
{
	if (!sim_mdm_state(c->mdm))
		return false;
	MDM_EACH(sim_mdm_state(c->mdm), PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (mdm_is_sidelined(dev))
			return false;
	return true;
}

void sideline_calm(struct sideline *x)
{
	if (!x->c)
		return;
	sim_cancel(x->c->w, &x->next);
	if (!sim_mdm_state(x->c->mdm) || sim_chance(x->c->w, 500))
		return;
	MDM_EACH(sim_mdm_state(x->c->mdm), PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (mdm_is_sidelined(dev))
			sideline_readmit(x->c, dev->id);
}

/* ------------------------------------------------------------ a slow disk */

static void expect(struct sim_cluster *c, bool (*done)(struct sim_cluster *c), const char *what)
{
	if (!c->w->failed && !sim_run_until(c, done, ACTED_WITHIN) && !c->w->failed)
		sim_fail(c->w, "sideline", "%s", what);
}

static void slow_all(struct sim_cluster *c, uint64_t until, unsigned factor)
{
	for (unsigned i = 0; i < c->shape.sdss; i++)
		for (unsigned d = 0; d < c->shape.disks; d++)
			sim_disk_slow(c->sds[i].disk[d], until, factor);
}

static bool any_sidelined(struct sim_cluster *c)
{
	return sim_mdm_state(c->mdm) && !none_sidelined(c);
}

static bool subject_sidelined(struct sim_cluster *c)
{
	const struct ash_map_device *dev = ash_map_device(c->map, subject.device);

	return dev && dev->sidelined;
}

static bool leads_nothing(struct sim_cluster *c)
{
	SIM_EACH_GROUP(c, g) {
		const struct ash_row *row = sim_row(c, g);

		if (row->primary != ASH_NO_PRIMARY &&
		    ash_map_pool(c->map, sim_pool_of_group(c, g))->had_volume &&
		    row->replica[row->primary].device == subject.device &&
		    !load_group_damaged(checks_load(subject.x->checks), g))
			return false;
	}
	return true;
}

/* The failure has been noticed, and no PG is down to one replica for want of the subject's. */
static bool recalled(struct sim_cluster *c)
{
	SIM_EACH_GROUP(c, g) {
		const struct ash_row *row = sim_row(c, g);
		unsigned in_sync = 0;
		bool missed = false;

		for (unsigned i = 0; i < row->replicas; i++) {
			uint64_t device = row->replica[i].device;
			bool current = row->replica[i].state == ASH_REPLICA_IN_SYNC;

			if (current && !sim_sds_of_device(c, device, NULL)->p)
				return false;
			in_sync += current;
			missed |= device == subject.device && !current;
		}
		if (missed && in_sync < 2)
			return room_is_out(c);
	}
	return true;
}

static void lose_another(struct sideline *x, const struct sim_sds *slow)
{
	struct sim_cluster *c = x->c;
	struct sim_sds *other = &c->sds[sim_below(c->w, c->shape.sdss)];
	bool down[SIM_SDS_MAX] = {false};

	if (c->w->failed || other == slow)
		return;
	down[other->index] = true;
	checks_going_down(x->checks, down, false);
	sim_sds_kill(other, false);
	expect(c, recalled, "a sidelined replica does not return after a second failure");
	c->w->n.sideline_recalls++;
	sim_sds_start_in(other, 0);
}

static bool never(struct sim_cluster *c)
{
	return false;
}

static void find_slow_disk(struct sideline *x, struct sim_disk *disk)
{
	struct sim_cluster *c = x->c;

	sim_disk_slow(disk, UINT64_MAX, 200);
	load_go_on(checks_load(x->checks), FOUND_WITHIN);
	sim_run_until(c, any_sidelined, FOUND_WITHIN);
	c->w->n.sidelines_found += subject_sidelined(c);
	if (any_sidelined(c) && !subject_sidelined(c))
		sim_fail(c->w, "sideline", "a sound device was sidelined");
	/* The load may not have reached the disk, or enough of its peers. */
	if (!subject_sidelined(c))
		give_verdict(c, mdm_device(sim_mdm_state(c->mdm), subject.device), false);
	expect(c, subject_sidelined, "a verdict is refused");
	expect(c, leads_nothing, "a sidelined device keeps its primaries");
	sim_run_until(c, never, SIM_S);
}

void sideline_slow_disk(struct sideline *x)
{
	struct sim_cluster *c = x->c;
	struct sim_sds *s = &c->sds[sim_below(c->w, c->shape.sdss)];
	unsigned disk = (unsigned)sim_below(c->w, c->shape.disks);

	expect(c, none_sidelined, "a sideline does not end");
	if (c->w->failed || !s->device[disk])
		return;
	subject.x = x;
	subject.device = s->device[disk];
	set_pools(c, PB__SIDELINE_MODE__SIDELINE_REPLICAS, HOLD_S);
	slow_all(c, c->w->now + OVERLOAD, 50);
	load_go_on(checks_load(x->checks), OVERLOAD);
	if (sim_run_until(c, any_sidelined, OVERLOAD))
		sim_fail(c->w, "sideline", "a device was sidelined although all are slow");
	if (!c->w->failed)
		find_slow_disk(x, s->disk[disk]);
	lose_another(x, s);
	sim_disk_slow(s->disk[disk], 0, 1);
	load_pause(checks_load(x->checks), true);
	if (c->w->failed)
		return;
	sideline_readmit(c, subject.device);
	set_pools(c, PB__SIDELINE_MODE__SIDELINE_REPLICAS, RETRY_S);
	expect(c, none_sidelined, "a sideline does not end by hand");
}
