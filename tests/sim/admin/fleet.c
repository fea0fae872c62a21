/* SPDX-License-Identifier: MIT */
#include "tests/sim/admin/fleet.h"

#include <stdlib.h>
#include <string.h>

#include "mdm/core/apply/apply.h"
#include "mdm/core/placement/placement.h"
#include "mdm/core/state/sealing/sealing.h"
#include "tests/sim/cluster/layout.h"

#define AGAIN (300 * SIM_MS)
#define LOOK (50 * SIM_MS)

struct fleet {
	struct sim_cluster *c;
	struct sim_sds *s; /* whose devices are being added; NULL: none */
	unsigned disk;
	bool asked;
	uint64_t asked_ns;
	struct sim_event again, look;
	uint64_t refused[SIM_SDS_MAX][SIM_DISKS_MAX]; /* the last device that was not formatted */
};

/* It may have been added though nobody heard the answer. */
static uint64_t find_device(const struct sim_cluster *c, const struct sim_sds *s, unsigned d)
{
	const struct ash_map_device *dev = NULL;

	while ((dev = ash_map_next_device(c->map, dev ? dev->id : 0)))
		if (dev->sds == s->id && !strcmp(dev->path, sim_disk_path(s->disk[d])))
			return dev->id;
	return 0;
}

static void go_on(struct fleet *f);

static void answered(void *arg, int code, uint64_t id)
{
	struct fleet *f = arg;

	f->asked = false;
	sim_in(f->c->w, &f->again, code ? AGAIN : 1);
}

static uint64_t find_sds(const struct sim_cluster *c, const struct sim_sds *s)
{
	const struct mdm_state *st = sim_mdm_state(c->mdm);
	ProtobufCBinaryData uuid = {16, (uint8_t *)s->uuid};
	const Pb__Sds *sds = st ? mdm_find_sds_uuid(st, &uuid) : NULL;

	return sds ? sds->id : 0;
}

/* Return: it is part of the system. */
static bool with_sds(struct fleet *f)
{
	if (!f->s->id)
		f->s->id = find_sds(f->c, f->s);
	if (f->s->id)
		return true;
	f->asked = true;
	sim_add_sds(f->s, answered, f);
	return false;
}

static void go_on(struct fleet *f)
{
	if (!with_sds(f))
		return;
	for (; f->disk < f->c->shape.disks; f->disk++) {
		if (!f->s->device[f->disk])
			f->s->device[f->disk] = find_device(f->c, f->s, f->disk);
		if (f->s->device[f->disk])
			continue;
		f->asked = true;
		sim_add_device(f->s, f->disk, answered, f);
		return;
	}
	f->s = NULL;
}

static void on_again(struct sim_event *event)
{
	struct fleet *f = sim_container(event, struct fleet, again);

	if (f->s && !f->asked)
		go_on(f);
}

/* Can the domain that the server is in do without it? */
static bool is_spare(const struct sim_shape *s, unsigned sds)
{
	unsigned first = SIM_FAULT_SETS_MAX;

	for (unsigned i = 0; i < s->sdss; i++) {
		if (i == sds || s->domain_of[i] != s->domain_of[sds] || s->fault_set_of[i] == first)
			continue;
		if (first < SIM_FAULT_SETS_MAX)
			return true;
		first = s->fault_set_of[i];
	}
	return false;
}

/* Where there are two, a server that has left one may go to the other. Its process runs on. */
static void other_domain(struct sim_cluster *c, unsigned sds)
{
	struct sim_shape *s = &c->shape;

	if (s->domains < 2 || !is_spare(s, sds) || !sim_chance(c->w, 600))
		return;
	s->domain_of[sds] ^= 1;
	s->fault_set_of[sds] = s->domain_of[sds] * s->units + (unsigned)sim_below(c->w, s->units);
	sim_trace(c->w, "event=other_domain sds=%s", c->sds[sds].host.name);
}

/* Those that have left can be added again. */
static void forget_gone(struct fleet *f)
{
	for (unsigned i = 0; i < f->c->shape.sdss; i++) {
		struct sim_sds *s = &f->c->sds[i];

		if (s->id && !ash_map_sds(f->c->map, s->id)) {
			sim_trace(f->c->w, "event=removed sds=%s", s->host.name);
			f->c->w->n.sds_removed++;
			s->id = 0;
			other_domain(f->c, i);
		}
		for (unsigned d = 0; d < f->c->shape.disks; d++) {
			uint64_t *id = &s->device[d];

			if (!*id || ash_map_device(f->c->map, *id))
				continue;
			sim_trace(f->c->w, "event=shrunk device=%llu", (unsigned long long)*id);
			f->c->w->n.shrunk++;
			*id = 0;
		}
	}
}

static void propose_leave(struct fleet *f, Pb__Kind kind, uint64_t id, bool stay)
{
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdLeave c = PB__CMD_LEAVE__INIT;

	c.kind = kind;
	c.id = id;
	c.stay = stay;
	cmd.c_case = PB__COMMAND__C_LEAVE;
	cmd.leave = &c;
	sim_trace(f->c->w, "event=leave kind=%d id=%llu stay=%d", (int)kind, (unsigned long long)id,
		  stay);
	sim_mdm_propose(f->c->mdm, &cmd);
}

static void ignore_answer(void *arg, int code, uint64_t id)
{
}

/* By force it goes at once, if nothing needs it. */
static void propose_remove(struct fleet *f, Pb__Kind kind, uint64_t id, bool force)
{
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdRemove c = PB__CMD_REMOVE__INIT;

	c.kind = kind;
	c.id = id;
	c.force = force;
	c.at_once = true;
	cmd.c_case = PB__COMMAND__C_REMOVE;
	cmd.remove = &c;
	sim_trace(f->c->w, "event=remove kind=%d id=%llu force=%d", (int)kind,
		  (unsigned long long)id, force);
	if (f->c->shape.sealing) /* only the leader knows what the shards need */
		sim_admin_ask(f->c, &cmd, ignore_answer, NULL);
	else
		sim_mdm_propose(f->c->mdm, &cmd);
}

/* A disk that cannot be formatted twice, as with a worn label, is exchanged for a sound one. */
static void note_refusal(struct fleet *f, uint64_t device)
{
	unsigned disk;
	const struct sim_sds *s = sim_sds_of_device(f->c, device, &disk);

	if (!s)
		return;
	if (f->refused[s->index][disk] && f->refused[s->index][disk] != device)
		sim_disk_fail(s->disk[disk], NULL, NULL);
	f->refused[s->index][disk] = device;
}

/* A disk that was away when it was to be added is refused for good: the operator takes it out, by
 * force because the rest of the pool may be too little for two copies. */
static void take_out_refused(struct fleet *f)
{
	const struct mdm_state *st = sim_mdm_state(f->c->mdm);

	if (!st)
		return;
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->state == PB__DEVICE_STATE__DEVICE_FAILED && !dev->incarnation &&
		    !dev->leaving) {
			note_refusal(f, dev->id);
			propose_remove(f, PB__KIND__KIND_DEVICE, dev->id, true);
		}
}

/* A device that is being removed adds no usable capacity. */
static bool is_leaving(const struct sim_cluster *c, uint64_t device)
{
	const struct mdm_state *st = sim_mdm_state(c->mdm);
	const Pb__Device *dev = st ? mdm_device(st, device) : NULL;

	return dev && dev->leaving;
}

static bool has_enough_units(const struct sim_cluster *c, unsigned pool)
{
	const struct ash_map_device *dev = NULL;
	unsigned used = 0;

	while ((dev = ash_map_next_device(c->map, dev ? dev->id : 0)))
		for (unsigned set = 0; set < c->shape.fault_sets; set++)
			if (dev->pool == c->pool[pool] && !is_leaving(c, dev->id) &&
			    ash_map_sds(c->map, dev->sds)->fault_set == c->fault_set[set])
				used |= 1U << set;
	return layout_fits(c, pool, used);
}

static bool lacks_places_for_shards(const struct sim_cluster *c, unsigned index)
{
	const struct mdm_state *st = sim_mdm_state(c->mdm);
	const Pb__Pool *pool = st ? mdm_pool(st, c->pool[index]) : NULL;
	char missing[MDM_SEAL_TEXT_BYTES];

	return pool && mdm_seal_shortfall(st, pool, NULL, missing);
}

static bool is_being_removed(const struct sim_cluster *c, const struct sim_sds *s)
{
	const struct mdm_state *st = sim_mdm_state(c->mdm);
	const Pb__Sds *sds = st ? mdm_sds(st, s->id) : NULL;

	return sds && sds->leaving;
}

/* An SDS that is being removed takes no device, and may wait for the unit that another brings. */
static void pass_over_leaving(struct fleet *f)
{
	if (!f->s || f->asked || !is_being_removed(f->c, f->s))
		return;
	for (struct sim_sds *s = f->c->sds; s < f->c->sds + f->c->shape.sdss; s++)
		for (unsigned d = 0; d < f->c->shape.disks; d++)
			if (!s->device[d] && !is_being_removed(f->c, s)) {
				f->s = s;
				f->disk = 0;
				return;
			}
}

static void on_look(struct sim_event *event)
{
	struct fleet *f = sim_container(event, struct fleet, look);

	forget_gone(f);
	take_out_refused(f);
	/* Else no volume can be made, and all clients may wait for one; nor is the pool at rest. */
	for (unsigned i = 0; i < f->c->shape.pools; i++)
		if (!has_enough_units(f->c, i) || lacks_places_for_shards(f->c, i)) {
			pass_over_leaving(f);
			fleet_grow(f);
			break;
		}
	sim_in(f->c->w, &f->look, LOOK);
}

struct fleet *fleet_new(struct sim_cluster *c)
{
	struct fleet *f = calloc(1, sizeof(*f));

	if (!f)
		abort();
	f->c = c;
	f->again.fn = on_again;
	f->look.fn = on_look;
	sim_in(c->w, &f->look, LOOK);
	return f;
}

void fleet_free(struct fleet *f)
{
	sim_cancel(f->c->w, &f->again);
	sim_cancel(f->c->w, &f->look);
	free(f);
}

void fleet_grow(struct fleet *f)
{
	for (unsigned i = 0; i < f->c->shape.sdss && !f->s; i++)
		for (unsigned d = 0; d < f->c->shape.disks && !f->s; d++)
			if (!f->c->sds[i].device[d])
				f->s = &f->c->sds[i];
	if (!f->s || f->asked || sim_scheduled(&f->again))
		return;
	f->c->w->n.grown++;
	sim_trace(f->c->w, "event=grow sds=%s", f->s->host.name);
	f->disk = 0;
	go_on(f);
}

static uint64_t one_leaving(const struct fleet *f)
{
	const struct mdm_state *st = sim_mdm_state(f->c->mdm);

	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->leaving)
			return dev->id;
	return 0;
}

/* With all its disks. The process knows of nothing, and is itself admitted again later. */
static void remove_sds(struct fleet *f, const struct sim_sds *s)
{
	propose_remove(f, PB__KIND__KIND_SDS, s->id,
		       sim_chance(f->c->w, s->p ? 300 : 900) && !f->c->shape.shards_rot);
}

/* All servers of it, with all their disks. */
static void remove_set(struct fleet *f, uint64_t id)
{
	const struct mdm_state *st = sim_mdm_state(f->c->mdm);

	f->c->w->n.set_left += st && !mdm_check_leave(st, PB__KIND__KIND_FAULT_SET, id).code;
	propose_leave(f, PB__KIND__KIND_FAULT_SET, id, false);
}

void fleet_shrink(struct fleet *f)
{
	struct sim_world *w = f->c->w;
	const struct sim_sds *s = &f->c->sds[sim_below(w, f->c->shape.sdss)];
	uint64_t device = s->device[sim_below(w, f->c->shape.disks)];

	if (sim_mdm_state(f->c->mdm) && one_leaving(f) && sim_chance(w, 400))
		propose_leave(f, PB__KIND__KIND_DEVICE, one_leaving(f), true);
	else if (s->id && sim_chance(w, 400))
		remove_sds(f, s);
	else if (f->c->shape.units > 2 && sim_chance(w, 400))
		remove_set(f, f->c->fault_set[f->c->shape.fault_set_of[s->index]]);
	else if (device)
		propose_leave(f, PB__KIND__KIND_DEVICE, device, false);
}

static bool may_be_full(const struct fleet *f)
{
	bool sparse = false;

	for (unsigned v = 0; v < f->c->shape.volumes; v++)
		sparse |= f->c->shape.sparse[v];
	return sparse;
}

/* Another one was removed by force since: two copies need two fault units. */
static bool has_no_place(const struct fleet *f)
{
	const struct mdm_state *st = sim_mdm_state(f->c->mdm);
	const Pb__Device *dev = mdm_device(st, one_leaving(f));

	return mdm_check_rest(st, mdm_pool(st, dev->pool), PB__KIND__KIND_DEVICE, dev->id).code;
}

bool fleet_complete(struct fleet *f)
{
	if (!sim_mdm_state(f->c->mdm))
		return false;
	if (one_leaving(f)) {
		/* What was written meanwhile may not fit into the rest. */
		if ((may_be_full(f) || has_no_place(f)) && f->c->w->now >= f->asked_ns + AGAIN) {
			f->asked_ns = f->c->w->now;
			propose_leave(f, PB__KIND__KIND_DEVICE, one_leaving(f), true);
		}
		return false;
	}
	forget_gone(f);
	fleet_grow(f);
	return !f->s;
}

/* ------------------------------------------------------------ balance */

static size_t list_devices(const struct mdm_state *st, const Pb__Pool *pool,
			   struct mdm_place_device *list)
{
	size_t n = 0;

	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->pool == pool->id)
			list[n++] = mdm_place_device_of(st, pool, dev);
	return n;
}

static bool pool_balanced(struct sim_cluster *c, uint64_t id)
{
	const struct ash_map_pool *pool = ash_map_pool(c->map, id);
	struct mdm_place_device list[SIM_SDS_MAX * SIM_DISKS_MAX];
	struct mdm_place_row *row = calloc(pool->pg_count, sizeof(*row));
	const struct mdm_state *st = sim_mdm_state(c->mdm);
	size_t count = list_devices(st, mdm_pool(st, id), list);
	bool there = true;

	for (uint32_t pg = 0; pg < pool->pg_count && there; pg++) {
		const struct ash_row *r = &pool->rows[pg];

		there = r->replicas == pool->replicas && r->primary < r->replicas &&
			r->handover == ASH_NO_PRIMARY;
		if (!there)
			break;
		for (unsigned i = 0; i < r->replicas; i++)
			row[pg].device[i] = r->replica[(r->primary + i) % r->replicas].device;
	}
	/* What is as it should be is left alone. */
	there = there && !mdm_placement_plan(mdm_pool_rule(mdm_pool(st, id)), list, count, row,
					     pool->pg_count, 1);
	for (uint32_t pg = 0; pg < pool->pg_count && there; pg++)
		there = row[pg].device[0] == pool->rows[pg].replica[pool->rows[pg].primary].device;
	free(row);
	return there;
}

bool fleet_balanced(struct sim_cluster *c)
{
	for (unsigned i = 0; i < c->shape.pools; i++)
		if (!sim_mdm_state(c->mdm) || !pool_balanced(c, c->pool[i]))
			return false;
	return true;
}
