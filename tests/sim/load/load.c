/* SPDX-License-Identifier: MIT */
#include "tests/sim/load/load.h"

#include <stdlib.h>

#include "tests/sim/load/load_int.h"

#define MORE_OPS 2000
#define ROW_LAG_NS (5 * SIM_S) /* a primary may learn so late that a replica has joined */

void load_pause(struct load *load, bool paused)
{
	load->paused = paused;
	for (unsigned i = 0; i < sim_sdcs(load->c) && !paused; i++)
		for (unsigned v = 0; v < load->c->shape.volumes; v++)
			if (load->handle[i][v].vol)
				load_kick_slots(&load->handle[i][v]);
}

void load_go_on(struct load *load, uint64_t ns)
{
	uint64_t slots = load->opts.depth * load->c->shape.volumes;

	load->opts.ops = load->begun + MORE_OPS;
	load->opts.think_ns = ns * slots / MORE_OPS;
	load_pause(load, false);
}

bool load_idle(const struct load *load)
{
	for (unsigned i = 0; i < sim_sdcs(load->c); i++)
		for (unsigned v = 0; v < load->c->shape.volumes; v++) {
			const struct handle *h = &load->handle[i][v];

			if (h->opening || h->closing || h->queued || h->read_at != UINT64_MAX)
				return false;
			for (unsigned k = 0; h->slot && k <= h->depth; k++)
				if (h->slot[k].busy || h->slot[k].queued)
					return false;
		}
	return true;
}

uint64_t load_waits_ns(const struct load *load)
{
	uint64_t oldest = load->c->w->now;

	for (unsigned i = 0; i < sim_sdcs(load->c); i++)
		for (unsigned v = 0; v < load->c->shape.volumes; v++)
			for (unsigned k = 0; k < load->handle[i][v].depth; k++) {
				const struct slot *s = &load->handle[i][v].slot[k];

				if (s->busy && s->began_ns < oldest)
					oldest = s->began_ns;
			}
	return load->c->w->now - oldest;
}

bool load_open(const struct load *load)
{
	for (unsigned i = 0; i < load->c->shape.sdcs; i++)
		for (unsigned v = 0; v < load->c->shape.volumes; v++)
			if (load->c->sdc[i].p && load_mapped(load, i, v) && !load->handle[i][v].vol)
				return false;
	return true;
}

uint64_t load_done(const struct load *load)
{
	return load->done;
}

uint64_t load_transfers(const struct load *load, unsigned sdc, unsigned volume)
{
	return load->handle[sdc][volume].transfers;
}

static void expect(struct load *load, unsigned volume, uint64_t lba, uint32_t sectors, uint8_t why)
{
	if (!load->damaged[volume])
		load->damaged[volume] = calloc(load_sectors(load, volume) / 8 + 1, 1);
	for (uint64_t b = lba / 8; b <= (lba + sectors - 1) / 8; b++)
		load->damaged[volume][b] |= why;
}

void load_expect_errors(struct load *load, unsigned volume, uint64_t lba, uint32_t sectors)
{
	expect(load, volume, lba, sectors, DAMAGED | LOST);
}

static uint32_t group_of(const struct load *load, unsigned volume, uint64_t lba)
{
	struct ash_map_pool *pool;
	uint32_t pg;

	if (ash_map_locate(load->c->map, load->c->volume_node[volume], lba / 2048, &pool, &pg))
		return UINT32_MAX;
	return sim_group(load->c, pool, pg);
}

void load_note_damage(struct load *load, unsigned volume, uint64_t lba)
{
	uint32_t group = group_of(load, volume, lba);

	expect(load, volume, lba, 1, DAMAGED | (load_is_damaged(load, volume, lba, 1) ? LOST : 0));
	if (group != UINT32_MAX && !load->damaged_ns[group])
		load->damaged_ns[group] = load->c->w->now;
}

void load_note_degraded(struct load *load, uint32_t group, bool degraded)
{
	if (degraded)
		load->degraded_ns[group] = UINT64_MAX;
	else if (load->degraded_ns[group] == UINT64_MAX)
		load->degraded_ns[group] = load->c->w->now + ROW_LAG_NS;
}

void load_note_regrouped(struct load *load, uint32_t to, uint32_t from, bool merged)
{
	uint64_t damaged = load->damaged_ns[from];

	if (!merged || !load->damaged_ns[to] || (damaged && damaged < load->damaged_ns[to]))
		load->damaged_ns[to] = damaged;
	if (!merged || load->degraded_ns[from] > load->degraded_ns[to])
		load->degraded_ns[to] = load->degraded_ns[from];
}

void load_expect_refusal(struct load *load, unsigned volume, uint64_t lba)
{
	expect(load, volume, lba, 1, REFUSED);
}

void load_note_unreadable(struct load *load, unsigned volume, uint64_t lba)
{
	expect(load, volume, lba, 1, UNREADABLE);
}

bool load_is_unreadable(const struct load *load, unsigned volume, uint64_t lba)
{
	return load->damaged[volume] && load->damaged[volume][lba / 8] & UNREADABLE;
}

bool load_was_refused(const struct load *load, unsigned volume, uint64_t lba)
{
	return load->damaged[volume] && load->damaged[volume][lba / 8] & REFUSED;
}

bool load_copies_may_differ(const struct load *load, unsigned volume, uint64_t lba)
{
	return load->damaged[volume] && load->damaged[volume][lba / 8] & DAMAGED;
}

bool load_errors_expected(const struct load *load, unsigned volume, uint64_t lba, uint32_t sectors)
{
	if (!load_is_damaged(load, volume, lba, sectors))
		return false;
	for (uint64_t b = lba / 8; b <= (lba + sectors - 1) / 8; b++) {
		uint32_t group = group_of(load, volume, b * 8);
		uint8_t why = load->damaged[volume][b];

		if (why && ((why & (LOST | REFUSED)) || group == UINT32_MAX ||
			    load->degraded_ns[group] >= load->damaged_ns[group]))
			return true;
	}
	return false;
}

bool load_is_damaged(const struct load *load, unsigned volume, uint64_t lba, uint32_t sectors)
{
	if (!load->damaged[volume] || !sectors)
		return false;
	for (uint64_t b = lba / 8; b <= (lba + sectors - 1) / 8; b++)
		if (load->damaged[volume][b])
			return true;
	return false;
}

bool load_is_damaged_twice(const struct load *load, unsigned volume, uint64_t lba)
{
	return load->damaged[volume] && (load->damaged[volume][lba / 8] & (LOST | REFUSED));
}

bool load_group_damaged(const struct load *load, uint32_t group)
{
	const struct sim_cluster *c = load->c;
	struct ash_map_pool *pool;
	uint32_t pg;

	for (unsigned v = 0; v < c->shape.volumes; v++)
		for (uint64_t chunk = 0; chunk < c->shape.volume_bytes[v] >> 20; chunk++)
			if (load_is_damaged(load, v, chunk * 2048, 2048) &&
			    !ash_map_locate(c->map, c->volume_node[v], chunk, &pool, &pg) &&
			    sim_group(c, pool, pg) == group)
				return true;
	return false;
}

void load_look_at_room(struct load *load)
{
	room_look(load->c, &load->room);
}

bool load_fill(struct load *load)
{
	const struct sim_shape *shape = &load->c->shape;

	for (unsigned v = 0; v < shape->volumes; v++) {
		if (!shape->sparse[v])
			continue;
		load->fill = FILL;
		load->refused = 0;
		if (load->handle[shape->mapped_to[v]][v].vol)
			load_kick_slots(&load->handle[shape->mapped_to[v]][v]);
		return true;
	}
	return false;
}

void load_drain(struct load *load)
{
	const struct sim_shape *shape = &load->c->shape;

	if (load->fill != FULL && load->fill != FILL)
		return;
	load->fill = DRAIN;
	load->fill_chunk = 0;
	for (unsigned v = 0; v < shape->volumes; v++)
		if (shape->sparse[v] && load->handle[shape->mapped_to[v]][v].vol)
			load_kick_slots(&load->handle[shape->mapped_to[v]][v]);
}

void load_drain_again(struct load *load)
{
	if (load->fill == EMPTY && load->c->w->n.full_pool)
		load->fill = FULL;
	load_drain(load);
}

bool load_drained(const struct load *load)
{
	return load->fill != DRAIN;
}

static void make_handle(struct load *load, unsigned sdc, unsigned volume)
{
	struct handle *h = &load->handle[sdc][volume];

	h->load = load;
	h->sdc = &load->c->sdc[sdc];
	h->volume = volume;
	h->depth = load->opts.depth;
	if (load->c->shape.greedy && !volume && sdc == load->c->shape.mapped_to[0])
		h->depth += GREEDY_DEPTH;
	h->read_at = UINT64_MAX;
	h->revoked = sdc == load->c->shape.sdcs; /* the twin comes when it is told to */
	load_init_handle(h);
	load_make_slots(h);
}

/* On some shared volumes one client looks after what the others write. */
static void draw_moods(struct load *load, unsigned v)
{
	const struct sim_shape *shape = &load->c->shape;
	/* Often the one that had it alone at first. */
	unsigned flushes =
		sim_chance(load->c->w, 500) ? 0 : (unsigned)sim_below(load->c->w, shape->sdcs);

	if (!shape->shared[v] || !sim_chance(load->c->w, 400))
		return;
	for (unsigned i = 0; i < shape->sdcs; i++)
		load->handle[i][v].mood = i == flushes ? MOOD_FLUSHES : MOOD_WRITES;
}

static void draw_hot(struct load *load, unsigned v)
{
	struct sim_world *w = load->c->w;
	uint64_t total = load_sectors(load, v), chunks = total / 2048;

	/* Some just before a chunk border. */
	for (unsigned i = 0; i < HOT_PLACES; i++)
		load->hot[v][i] = sim_chance(w, 500) ? sim_below(w, total - 200)
						     : 2048 * sim_between(w, 1, chunks - 1) - 50;
}

void load_renew(struct load *load, unsigned volume)
{
	free(load->damaged[volume]);
	load->damaged[volume] = NULL;
	draw_hot(load, volume);
}

struct load *load_new(struct sim_cluster *c, const struct load_opts *opts)
{
	struct load *load = calloc(1, sizeof(*load));

	if (!load)
		abort();
	load->c = c;
	load->opts = *opts;
	load->damaged_ns = calloc(SIM_GROUPS_MAX, sizeof(*load->damaged_ns));
	load->degraded_ns = calloc(SIM_GROUPS_MAX, sizeof(*load->degraded_ns));
	for (unsigned v = 0; v < c->shape.volumes; v++) {
		draw_hot(load, v);
		for (unsigned i = 0; i < sim_sdcs(c); i++)
			make_handle(load, i, v);
		draw_moods(load, v);
	}
	return load;
}

void load_free(struct load *load)
{
	for (unsigned i = 0; i < sim_sdcs(load->c); i++)
		for (unsigned v = 0; v < load->c->shape.volumes; v++) {
			struct handle *h = &load->handle[i][v];

			sim_cancel(load->c->w, &h->reopen);
			for (unsigned k = 0; k <= h->depth; k++) {
				sim_cancel(load->c->w, &h->slot[k].think);
				free(h->slot[k].data);
			}
			free(h->slot);
		}
	for (unsigned v = 0; v < SIM_VOLUMES_MAX; v++)
		free(load->damaged[v]);
	free(load->damaged_ns);
	free(load->degraded_ns);
	free(load);
}
