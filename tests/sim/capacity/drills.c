// SPDX-License-Identifier: MIT
/* Drills of a pool that fills up: none may cost a write its space, and those that fit must run. */
#include <string.h>
#include <sys/param.h>

#include "mdm/core/state/drills/drills.h"
#include "mdm/core/state/sites.h"
#include "tests/sim/admin/drill_outlook.h"
#include "tests/sim/admin/drills.h"
#include "tests/sim/admin/rehearsals.h"
#include "tests/sim/capacity/capacity_int.h"

#define ROUNDS 4
#define MIB (1ull << 20)
#define FITS_PCT 70 /* of what the survivors can hold */

struct filling {
	struct capacity *k;
	uint64_t pool, written; /* chunks of the thin volume */
	struct outlook_watch outlook;
	bool timed_out; /* a write during the last drill */
};

static const char thin[] = "thin";

/* ---------------------------------------------------------------- the pool */

static void add_volume(struct filling *f, const char *name, uint64_t size)
{
	Pb__CmdVolumeAdd add = PB__CMD_VOLUME_ADD__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__CmdMap map = PB__CMD_MAP__INIT;

	add.name = (char *)name;
	add.pool = f->pool;
	add.thin = name == thin;
	add.size = size / MIB * MIB;
	cmd.c_case = PB__COMMAND__C_VOLUME_ADD;
	cmd.volume_add = &add;
	if (!capacity_order(f->k, &cmd))
		return;
	map.volume = mdm_obj_id(
		mdm_find_name(capacity_state(f->k), PB__KIND__KIND_VOLUME, name, 0, NULL));
	map.sdc = f->k->c->sdc[0].id;
	cmd.c_case = PB__COMMAND__C_MAP;
	cmd.map = &map;
	capacity_order(f->k, &cmd);
}

static bool set_pool(struct filling *f, Pb__CmdPoolSet *set)
{
	Pb__Command cmd = PB__COMMAND__INIT;

	set->pool = f->pool;
	cmd.c_case = PB__COMMAND__C_POOL_SET;
	cmd.pool_set = set;
	return capacity_order(f->k, &cmd);
}

static bool set_sealing(struct filling *f, const char *code, uint32_t after_s)
{
	Pb__PoolSealing sealing = PB__POOL_SEALING__INIT;
	Pb__CmdPoolSet set = PB__CMD_POOL_SET__INIT;

	sealing.has_erasure_code = true;
	sealing.erasure_code = (char *)code;
	sealing.after_s = after_s;
	set.sealing = &sealing;
	set.force = true;
	return set_pool(f, &set);
}

/* Seals the first chunks. The later ones stay mirrored, or the pool would never fill. */
static void seal_some(struct filling *f)
{
	struct capacity *k = f->k;
	unsigned parity = ash_map_pool(k->c->map, f->pool)->replicas - 1;
	char code[24];

	snprintf(code, sizeof(code), "%u+%u", (unsigned)sim_between(k->w, 1, 3), parity);
	if (!set_sealing(f, code, 1))
		return;
	f->written = writer_fill(k, thin, 0, 64).chunks;
	capacity_pass(k, 10 * SIM_S);
	set_sealing(f, code, 86400);
}

static const Pb__CapacityUse *settle(struct filling *f)
{
	promise_completion(f->k);
	return capacity_status(f->k, f->pool)->capacity;
}

static void fill_to(struct filling *f, uint64_t pct)
{
	const Pb__CapacityUse *use = settle(f);
	uint64_t taken = use->usable - use->free, goal = use->usable / 100 * pct;

	f->written += writer_write(f->k, thin, f->written, (goal - MIN(goal, taken)) / MIB).chunks;
}

/* ---------------------------------------------------------------- one drill */

static bool loses(const struct mdm_state *st, const Pb__DrillSpec *spec, const Pb__Device *dev)
{
	if (spec->kind == MDM_DRILL_KIND(SITE))
		return !strcmp(mdm_site_of_unit(st, mdm_unit_of(st, dev->id)), spec->name);
	return mdm_belongs(st, dev, mdm_drill_target_kind(spec->kind), spec->target);
}

static uint64_t unit_of_survivor(void *arg, const Pb__Device *dev)
{
	const void *const *of = arg;

	return loses(of[0], of[1], dev) ? 0 : mdm_unit_of(of[0], dev->id);
}

/* If too few fault units remain, they still take a second replica where they can. */
static bool clearly_fits(struct filling *f, const Pb__DrillSpec *spec)
{
	const Pb__CapacityUse *use = capacity_status(f->k, f->pool)->capacity;
	const struct mdm_state *st = capacity_state(f->k);
	const Pb__Pool *pool = mdm_pool(st, f->pool);
	char shortfall[MDM_SHORTFALL_BYTES];
	const void *of[] = {st, spec};
	uint64_t room = use->usable;
	struct mdm_capacity cap;

	mdm_capacity_of(st, pool, 0, unit_of_survivor, (void *)of, &cap);
	if (spec->rehearsal && !rehearsals_have_places(st, spec))
		return false;
	if (!mdm_capacity_shortfall(pool, &cap, shortfall))
		room = MIN(room, cap.writable);
	else if (cap.units > 1)
		room = MIN(room, cap.raw / cap.devices * cap.units / 2);
	return !use->shards && use->usable - use->free <= room / 100 * FITS_PCT;
}

static bool start(struct filling *f, Pb__DrillSpec *spec)
{
	Pb__CmdDrill body = PB__CMD_DRILL__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__Drill drill = PB__DRILL__INIT;

	drill.spec = spec;
	body.drill = &drill;
	cmd.c_case = PB__COMMAND__C_DRILL;
	cmd.drill = &body;
	outlook_ask(f->k->c, &f->outlook, spec);
	return capacity_order(f->k, &cmd);
}

/* As the shell of an SDS does from time to time. */
static void scan_for_closed_disks(struct sim_cluster *c)
{
	for (struct sim_sds *s = c->sds; s < c->sds + c->shape.sdss; s++)
		for (unsigned d = 0; d < c->shape.disks; d++)
			if (!sim_disk_is_open(s->disk[d]))
				sim_sds_scan_disk(s, d);
}

/*
 * Grows the thin volume by @chunks, 1% of the pool per second, and at some point adds a thick one.
 * Return: a refused chunk, plus one.
 */
static uint64_t write_during_drill(struct filling *f, uint64_t usable, uint64_t chunks,
				   uint64_t thick_bytes)
{
	struct capacity *k = f->k;
	uint64_t refused = 0, thick_ns = k->w->now + sim_below(k->w, 8 * SIM_S);
	char name[32];

	outlook_watch(k->c, &f->outlook);
	f->timed_out = false;
	while (mdm_drill_running(capacity_state(k)) && !k->w->failed) {
		uint64_t count = refused ? 0 : MIN(chunks, usable / MIB / 400 + 1);
		struct written result = writer_write(k, thin, f->written, count);

		f->written += count;
		chunks -= count;
		f->timed_out |= result.timed_out;
		if (!refused && !result.refused) /* it may be sealed */
			result = writer_write(k, thin, sim_below(k->w, MIN(f->written, 64)), 1);
		f->timed_out |= result.timed_out;
		if (result.refused)
			refused = result.refused_chunk + 1;
		if (!refused && thick_bytes >= MIB && k->w->now >= thick_ns) {
			snprintf(name, sizeof(name), "thick%llu",
				 (unsigned long long)f->outlook.drill);
			add_volume(f, name, thick_bytes);
			thick_bytes = 0;
		}
		scan_for_closed_disks(k->c);
		outlook_watch(k->c, &f->outlook);
		capacity_pass(k, 250 * SIM_MS);
	}
	return refused;
}

static void check_outcome(struct filling *f, uint64_t refused)
{
	struct capacity *k = f->k;
	const Pb__Drills *all = mdm_drills(capacity_state(k));
	const Pb__Drill *d = all->drills[all->n_drills - 1];

	drills_judge(k->c, d);
	outlook_compare(k->c, &f->outlook, d);
	k->w->n.drills_when_full++;
	k->w->n.drills_out_of_room += d->state == MDM_DRILL_STATE(ABORTED);
	if ((refused || f->timed_out) && d->state == MDM_DRILL_STATE(PASSED))
		sim_fail(k->w, "drill", "a drill has passed although a write failed");
	else if (!refused && !(f->timed_out && k->c->sdc[0].short_timeout) &&
		 d->state != MDM_DRILL_STATE(PASSED) &&
		 (d->n_problems || !strcasestr(d->abort_reason, "storage pool")))
		sim_fail(k->w, "drill", "an undisturbed drill has %s: %s",
			 ash_drill_state_name(d->state),
			 d->n_problems ? d->problems[0] : d->abort_reason);
	if (!refused || k->w->failed)
		return;
	settle(f);
	if (!writer_write(k, thin, refused - 1, 1).refused)
		sim_fail(k->w, PROMISE_FREE, "chunk %llu got ENOSPC only during a drill",
			 (unsigned long long)refused - 1);
}

static void try_drill(struct filling *f)
{
	struct capacity *k = f->k;
	const Pb__CapacityUse *use = settle(f);
	uint64_t usable = use->usable, growth = use->free / MIB * sim_below(k->w, 60) / 100;
	uint64_t thick_bytes =
		sim_chance(k->w, 300) ? sim_below(k->w, use->free - growth * MIB + 1) : 0;
	Pb__DrillSpec spec = drills_draw_spec(k->c);
	Pb__CmdPoolSet set = PB__CMD_POOL_SET__INIT;
	bool fits = clearly_fits(f, &spec);

	spec.deadline_s = 0;
	set.rebuild_grace_ms = sim_chance(k->w, 700) ? 1000 : 20000;
	set_pool(f, &set);
	sim_trace(k->w, "event=drill_asked kind=%s outage_s=%u grace_ms=%u fits=%d",
		  ash_drill_kind_name(spec.kind), spec.outage_s, set.rebuild_grace_ms, fits);
	if (start(f, &spec)) {
		uint64_t refused = write_during_drill(f, usable, growth, thick_bytes);

		if (!k->w->failed)
			check_outcome(f, refused);
	} else if (fits && !k->w->failed) {
		sim_fail(k->w, "drill", "a drill that fits is refused");
	} else {
		k->w->n.drills_refused++;
	}
}

void capacity_drills(struct capacity *k, bool sealing)
{
	struct filling f = {.k = k, .pool = k->c->pool[0]};
	Pb__CmdPoolSet set = PB__CMD_POOL_SET__INIT;
	uint64_t usable, pct = 30;

	set.has_spare = true;
	set.spare_pct = sim_chance(k->w, 300) ? capacity_advised_spare(k, f.pool)
					      : (uint32_t)sim_below(k->w, 20);
	set_pool(&f, &set);
	usable = capacity_status(k, f.pool)->capacity->usable;
	add_volume(&f, thin, 2 * usable);
	if (sim_chance(k->w, 300))
		add_volume(&f, "thick", usable / 100 * sim_between(k->w, 5, 30));
	if (sealing)
		seal_some(&f);
	outlook_begin(k->c, &f.outlook);
	for (unsigned i = 0; i < ROUNDS && !k->w->failed; i++) {
		pct = sim_between(k->w, pct, MIN(pct + 35, 97));
		fill_to(&f, pct);
		try_drill(&f);
	}
	outlook_end(k->c);
}
