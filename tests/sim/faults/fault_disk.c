/* SPDX-License-Identifier: MIT */
/* Disks: damaged, slow, stuck, pulled out. */
#include <string.h>

#include "common/base/coverage.h"
#include "sds/core/store/store_int.h"
#include "tests/sim/faults/faults_int.h"
#include "tests/sim/world/medium.h"

/* From the history's volume to the one in use; false: that one is deleted. */
static bool place_of(const struct faults *f, unsigned *volume)
{
	for (unsigned v = 0; v < f->c->shape.volumes; v++)
		if (f->c->volume_history[v] == *volume) {
			*volume = v;
			return true;
		}
	return false;
}

static bool is_client_data(void *arg, const uint8_t page[4096])
{
	struct faults *f = arg;
	unsigned volume;
	uint64_t lba;

	for (unsigned s = 0; s < 8; s++)
		if (hist_recognise(f->c->history, page + s * 512, &volume, &lba) &&
		    place_of(f, &volume))
			return true;
	return false;
}

bool fault_is_no_client_data(void *arg, const uint8_t page[SIM_PAGE])
{
	const struct faults *f = arg;
	unsigned volume;
	uint64_t lba;

	for (unsigned s = 0; s < 8; s++)
		if (hist_recognise(f->c->history, page + s * 512, &volume, &lba))
			return false;
	return memcmp(page, page + 1, SIM_PAGE - 1) != 0; /* zeros may be a client's */
}

static void identify(struct faults *f, struct sim_disk *disk, uint64_t at, unsigned *ret_volume,
		     uint64_t *ret_lba)
{
	uint8_t page[4096];

	sim_disk_peek(disk, at, page);
	for (unsigned s = 0; s < 8; s++)
		if (hist_recognise(f->c->history, page + s * 512, ret_volume, ret_lba) &&
		    place_of(f, ret_volume))
			break;
}

uint64_t fault_pick_block(struct faults *f, struct sim_disk *disk)
{
	uint64_t at = sim_disk_pick_page(disk, is_client_data, f), lba = 0;
	unsigned volume = 0;

	if (at == UINT64_MAX)
		return at;
	identify(f, disk, at, &volume, &lba);
	sim_trace(f->c->w, "event=damage disk=%s offset=%llu volume=%u lba=%llu",
		  sim_disk_path(disk), (unsigned long long)at, volume, (unsigned long long)lba);
	load_note_damage(f->load, volume, lba);
	fault_rot_damaged(f, volume, lba);
	return at;
}

static void make_unreadable(struct faults *f, struct sim_disk *disk, uint64_t at)
{
	unsigned volume = 0;
	uint64_t lba = 0;

	identify(f, disk, at, &volume, &lba);
	sim_disk_medium_error(disk, at);
	load_note_unreadable(f->load, volume, lba);
	fault_rot_damaged(f, volume, lba);
}

void fault_medium_error(struct faults *f)
{
	struct sim_disk *disk = fault_any_disk(f);
	unsigned n = (unsigned)sim_between(f->c->w, 1, 4);

	while (n--) {
		uint64_t at = fault_pick_block(f, disk);

		if (at == UINT64_MAX)
			return;
		f->c->w->n.medium_error++;
		make_unreadable(f, disk, at);
	}
}

void fault_disk_loses_cache(struct faults *f, const struct sim_disk *disk)
{
	for (unsigned i = 0; i < f->c->shape.sdss; i++)
		for (unsigned d = 0; d < f->c->shape.disks; d++)
			if (f->c->sds[i].disk[d] == disk)
				checks_disk_going(f->checks, &f->c->sds[i], d);
}

/* Whoever wrote what @op brings may hear of it, where there is no other copy. */
static void expect_refusals(void *arg, const struct ash_disk_op *op)
{
	struct faults *f = arg;
	unsigned volume;
	uint64_t lba;

	for (unsigned i = 0; i < op->iovcnt; i++)
		for (size_t at = 0; at < op->iov[i].iov_len; at += SIM_SECTOR)
			if (hist_recognise(f->c->history, (const uint8_t *)op->iov[i].iov_base + at,
					   &volume, &lba) &&
			    place_of(f, &volume))
				load_expect_refusal(f->load, volume, lba);
}

/* Of what clients write. */
static bool refuses(void *arg, const struct sim_disk *disk, const struct ash_disk_op *op)
{
	const uint8_t *data = op->iov[0].iov_base;
	struct faults *f = arg;

	if (!f->refusals || !is_client_data(f, data) || !sim_chance(f->c->w, 300))
		return false;
	f->refusals--;
	f->c->w->n.write_error++;
	/* Was it forced to the medium, and the disk takes it when it is not, the cache is gone. */
	if (op->fua)
		fault_disk_loses_cache(f, disk);
	expect_refusals(f, op);
	return true;
}

void faults_keep_wear(struct faults *f)
{
	for (unsigned i = 0; i < f->c->shape.sdss; i++)
		for (unsigned d = 0; d < f->c->shape.disks; d++)
			sim_disk_watch_worn(f->c->sds[i].disk[d], expect_refusals, f);
}

void fault_write_error(struct faults *f, struct sim_disk *disk)
{
	struct sim_world *w = f->c->w;

	if (sim_chance(w, 500)) {
		uint64_t at = fault_pick_block(f, disk);

		w->n.write_error += at != UINT64_MAX;
		if (at != UINT64_MAX)
			sim_disk_wear(disk, at);
		sim_disk_watch_worn(disk, expect_refusals, f); /* the place may be used anew */
		if (at != UINT64_MAX && sim_chance(w, 500))
			make_unreadable(f, disk, at);
		return;
	}
	f->refusals += (unsigned)sim_between(w, 1, 4);
	sim_trace(w, "event=refuse_writes disk=%s", sim_disk_path(disk));
	sim_disk_refuse(disk, w->now + 100 * SIM_MS + sim_below(w, 3 * SIM_S), refuses, f);
}

void fault_rot_disk(struct faults *f, struct sim_disk *disk)
{
	unsigned n = (unsigned)sim_between(f->c->w, 1, 4);

	while (n--) {
		uint64_t at = fault_pick_block(f, disk), lba = 0;
		unsigned volume = 0;

		if (at == UINT64_MAX)
			return;
		identify(f, disk, at, &volume, &lba);
		fault_rot_block(f, disk, at, volume, lba);
	}
}

void fault_bitrot(struct faults *f)
{
	fault_rot_disk(f, f->c->sds[f->rot_sds].disk[sim_below(f->c->w, f->c->shape.disks)]);
}

void fault_slow_disk(struct faults *f, struct sim_disk *disk)
{
	struct sim_world *w = f->c->w;
	unsigned factor = (unsigned)sim_between(w, 10, 200);

	w->n.slow_disk++;
	sim_disk_slow(disk, w->now + sim_below(w, 2 * SIM_S), factor);
}

void fault_stuck_disk(struct faults *f, struct sim_disk *disk)
{
	struct sim_world *w = f->c->w;

	w->n.stuck_disk++;
	sim_disk_stick(disk, w->now + 200 * SIM_MS + sim_below(w, 4 * SIM_S));
}

/* ------------------------------------------------------------ away, and back */

#define SCAN_NS (2 * SIM_S) /* as the shell of an SDS looks for disks */

static bool is_missed(const struct sim_sds *s, unsigned d)
{
	const struct ash_map_device *dev = ash_map_device(s->c->map, s->device[d]);

	return s->p && !s->p->paused && dev && !dev->out && !sim_store(s, s->device[d]) &&
	       !sim_disk_is_open(s->disk[d]);
}

/* A device that failed is let go, and one that was pulled out comes back: both are found again. */
static void on_look(struct sim_event *event)
{
	struct faults *f = sim_container(event, struct faults, look);
	struct sim_cluster *c = f->c;

	for (unsigned i = 0; i < c->shape.sdss; i++)
		for (unsigned d = 0; d < c->shape.disks; d++)
			if (is_missed(&c->sds[i], d))
				sim_sds_scan_disk(&c->sds[i], d);
	sim_in(c->w, &f->look, SCAN_NS);
}

static void on_plug(struct sim_event *event)
{
	struct faults *f = sim_container(event, struct faults, plug);

	sim_disk_pull(f->pulled->disk[f->pulled_disk], false);
}

/* One disk in each seed. */
void fault_pull_disk(struct faults *f, struct sim_sds *s)
{
	struct sim_world *w = f->c->w;
	unsigned d = (unsigned)sim_below(w, f->c->shape.disks);

	if (f->pulled)
		return;
	w->n.pulled_disk++;
	sim_trace(w, "event=pull disk=%s", sim_disk_path(s->disk[d]));
	checks_disk_going(f->checks, s, d);
	sim_disk_pull(s->disk[d], true);
	f->pulled = s;
	f->pulled_disk = d;
	/* Its process may die of something else before it can tell anybody. */
	if (sim_chance(w, 250))
		fault_crash(f, s, false, true);
	sim_in(w, &f->plug, 10 * SIM_MS + sim_below(w, sim_chance(w, 500) ? SIM_S : 12 * SIM_S));
}

void fault_disk_init(struct faults *f)
{
	const uint64_t kinds = 1ull << FAULT_PULL_DISK | 1ull << FAULT_META_ERROR |
			       1ull << FAULT_WRITE_ERROR | 1ull << FAULT_FLUSH_ERROR;

	f->plug.fn = on_plug;
	f->look.fn = on_look;
	if (f->opts.kinds & kinds || f->opts.drills || f->c->sds[0].share[0])
		sim_in(f->c->w, &f->look, SCAN_NS);
}

void fault_disk_heal(struct faults *f)
{
	f->refusals = 0;
	if (f->pulled)
		sim_in(f->c->w, &f->plug, 1);
}

/*
 * A store fails at a journal block that its open could not rewrite, even if the disk has recovered
 * since. An open that is still in progress may have found such a block.
 */
static bool remembers_wear(const struct meta_fault *m)
{
	const struct sds_store *store = sim_store(m->s, m->s->device[m->disk]);

	return store ? store->j.worn != 0 : sim_disk_is_open(m->s->disk[m->disk]);
}

void faults_end_wear(struct faults *f)
{
	f->meta.left = 0;
	f->meta.place = UINT64_MAX;
	for (unsigned i = 0; i < f->c->shape.sdss; i++)
		for (unsigned d = 0; d < f->c->shape.disks; d++)
			medium_end_wear(sim_disk_medium(f->c->sds[i].disk[d]));
	if (f->meta.s && remembers_wear(&f->meta)) {
		ASH_COVER("sds_restarts_to_forget_wear");
		fault_crash(f, f->meta.s, false, true);
	}
}
